//! Binary encoding for logs, snapshots and frames. No other module of this crate uses bincode.
//!
//! The encoding is little-endian, with variable-length integers and no trailing bytes. It must never change, because
//! each release reads the data of the previous one. Golden tests enforce this.
//!
//! RUSTSEC-2025-0141 reports that bincode is unmaintained, which is not a vulnerability. Version 1.3.3 is complete, has
//! a documented format, and is pinned deliberately (2.x and 3.x are effectively different crates). The advisory is
//! ignored because only this module calls bincode, every decode has a size limit, and lengths in the input are never
//! trusted.

use std::cell::Cell;

use bincode::{DefaultOptions, Options, Serializer};
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// An error from decoding a value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// The input exceeds the caller's size limit.
    #[error("cannot decode the data: its size of {bytes} bytes exceeds the limit of {limit} bytes")]
    TooLarge {
        /// The size of the input in bytes.
        bytes: usize,
        /// The maximum allowed size in bytes.
        limit: usize,
    },
    /// The input is not a valid encoding of the requested type. Holds the decoder's message.
    #[error("malformed data: {0}")]
    Malformed(String),
}

/// bincode's defaults are the encoding. Any other option, even with the same effect, is another type of serializer, for
/// which the compiler would generate the code of every stored type again.
fn options() -> DefaultOptions {
    DefaultOptions::new()
}

/// The capacity that a thread's encoding buffer keeps between uses, in bytes.
const BUFFER_RETAINED_BYTES: usize = 16 << 10;

thread_local! {
    static BUFFER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// Encodes a value with bincode.
///
/// # Panics
///
/// Panics if the type's `Serialize` implementation fails or writes a sequence of unknown length. Derived
/// implementations do neither.
pub fn encode<T: Serialize>(value: &T) -> Bytes {
    encode_after(&[], value)
}

/// Encodes a value into a buffer that starts with the bytes of `head`.
///
/// # Panics
///
/// Panics in the same cases as [`encode`].
pub fn encode_after<T: Serialize>(head: &[u8], value: &T) -> Bytes {
    // Computing the size first would compile a second serializer for every type.
    with_buffer(|buffer| {
        buffer.extend_from_slice(head);
        encode_into(buffer, value);
        take_bytes(buffer)
    })
}

/// Calls `work` with an empty buffer that the thread reuses, which saves an allocation.
pub fn with_buffer<T>(work: impl FnOnce(&mut Vec<u8>) -> T) -> T {
    let mut buffer = BUFFER.take();
    let result = work(&mut buffer);
    keep(buffer);
    result
}

fn keep(mut buffer: Vec<u8>) {
    if buffer.capacity() <= BUFFER_RETAINED_BYTES {
        buffer.clear();
        BUFFER.set(buffer);
    }
}

/// Returns the contents of the buffer of [`with_buffer`], without spare capacity.
pub fn take_bytes(buffer: &mut Vec<u8>) -> Bytes {
    match buffer.capacity() > BUFFER_RETAINED_BYTES {
        true => std::mem::take(buffer).into_boxed_slice().into(),
        false => Bytes::copy_from_slice(buffer),
    }
}

/// Encodes each value separately. The returned buffers share one allocation.
///
/// # Panics
///
/// Panics in the same cases as [`encode`].
pub fn encode_each<T: Serialize>(values: &[T]) -> Vec<Bytes> {
    if let [value] = values {
        return vec![encode(value)];
    }
    let mut all = Vec::with_capacity(size_of_val(values));
    let mut lengths = Vec::with_capacity(values.len());
    for value in values {
        let before = all.len();
        encode_into(&mut all, value);
        lengths.push(all.len() - before);
    }
    let mut all = Bytes::from(all);
    lengths.into_iter().map(|length| all.split_to(length)).collect()
}

/// Appends the encoding of a value to `out`.
///
/// # Panics
///
/// Panics in the same cases as [`encode`].
pub fn encode_into<T: Serialize>(out: &mut Vec<u8>, value: &T) {
    let written = value.serialize(&mut Serializer::new(out, options()));
    written.expect("a derived Serialize implementation should not fail");
}

/// Decodes a value that occupies all of `bytes`.
///
/// Memory use is proportional to the input size, provided that `T` contains no sequence of zero-sized elements.
///
/// # Errors
///
/// Returns [`CodecError::TooLarge`] if `bytes` is longer than `limit`, and [`CodecError::Malformed`] if it is not a
/// valid `T` or has trailing bytes.
pub fn decode<T: DeserializeOwned>(bytes: &[u8], limit: usize) -> Result<T, CodecError> {
    if bytes.len() > limit {
        return Err(CodecError::TooLarge {
            bytes: bytes.len(),
            limit,
        });
    }
    decode_borrowed(bytes)
}

/// Works like [`decode`] for a value that refers to `bytes`, whose size the caller has limited.
pub(crate) fn decode_borrowed<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, CodecError> {
    options()
        .deserialize(bytes)
        .map_err(|error| CodecError::Malformed(error.to_string()))
}

/// Decodes only the `u16` at the start of `bytes`, such as a version number that determines the layout of the remaining
/// bytes.
pub(crate) fn leading_u16(bytes: &[u8]) -> Result<u16, CodecError> {
    let number = options().allow_trailing_bytes().deserialize(bytes);
    number.map_err(|error| CodecError::Malformed(error.to_string()))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde::Deserialize;

    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Shape {
        Empty,
        Pair(u64, Option<u8>),
        Named {
            text: String,
            list: Vec<u32>,
            map: BTreeMap<u16, i64>,
        },
    }

    fn named() -> Shape {
        Shape::Named {
            text: "né".into(),
            list: vec![0, 251, 70_000],
            map: BTreeMap::from([(9, -1)]),
        }
    }

    #[test]
    fn encoding_matches_golden_bytes() {
        assert_eq!(&encode(&Shape::Empty)[..], [0]);
        assert_eq!(&encode(&Shape::Pair(250, None))[..], [1, 250, 0]);
        assert_eq!(&encode(&Shape::Pair(251, Some(7)))[..], [1, 251, 251, 0, 1, 7]);
        assert_eq!(
            &encode(&Shape::Pair(1 << 40, None))[..],
            [1, 253, 0, 0, 0, 0, 0, 1, 0, 0, 0]
        );
        let bytes = [
            2, 3, b'n', 0xc3, 0xa9, 3, 0, 251, 251, 0, 252, 0x70, 0x11, 1, 0, 1, 9, 1,
        ];
        assert_eq!(&encode(&named())[..], bytes);
        assert_eq!(decode::<Shape>(&bytes, 100).unwrap(), named());
    }

    #[test]
    fn encode_each_matches_encode() {
        let shapes = [named(), Shape::Empty, Shape::Pair(1 << 40, None), named()];
        assert_eq!(encode_each(&shapes), shapes.each_ref().map(encode));
        assert!(encode_each::<Shape>(&[]).is_empty());
    }

    #[test]
    fn encode_after_prepends_prefix() {
        assert_eq!(
            encode_after(b"head", &named())[..],
            [b"head", &encode(&named())[..]].concat()
        );
    }

    #[test]
    fn truncated_input_and_trailing_bytes_are_rejected() {
        let bytes = encode(&named());
        for cut in 0..bytes.len() {
            assert!(decode::<Shape>(&bytes[..cut], 100).is_err(), "cut at {cut}");
        }
        let mut longer = bytes.to_vec();
        longer.push(0);
        assert!(matches!(decode::<Shape>(&longer, 100), Err(CodecError::Malformed(_))));
    }

    #[test]
    fn size_limit_is_enforced() {
        let bytes = encode(&named());
        assert_eq!(decode::<Shape>(&bytes, bytes.len()).unwrap(), named());
        let error = decode::<Shape>(&bytes, bytes.len() - 1).unwrap_err();
        assert_eq!(
            error,
            CodecError::TooLarge {
                bytes: bytes.len(),
                limit: bytes.len() - 1
            }
        );
    }

    #[test]
    fn oversized_length_prefix_does_not_allocate() {
        // A vector and a string that claim 2^62 elements in a dozen bytes.
        let claim = [253, 0, 0, 0, 0, 0, 0, 0, 0x40, 1, 2, 3];
        assert!(decode::<Vec<u64>>(&claim, 1 << 20).is_err());
        assert!(decode::<String>(&claim, 1 << 20).is_err());
        assert!(decode::<bytes::Bytes>(&claim, 1 << 20).is_err());
    }
}
