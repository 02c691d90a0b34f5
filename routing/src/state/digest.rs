//! Chained hashes for comparing replicas. Replicas that apply the same log compute the same digest.

use std::io::{self, Write};

use bincode::{DefaultOptions, Options, Serializer};
use serde::Serialize;
use xxhash_rust::xxh3::{Xxh3, xxh3_64_with_seed};

use crate::util::binary_encoding::with_buffer;

/// A writer that feeds its input into an XXH3 hash.
pub(crate) struct HashWriter(pub Xxh3);

impl Write for HashWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns the XXH3 hash of the bincode encoding of `value`, seeded with the previous digest `before`.
///
/// If encoding fails, which it cannot for this crate's types, only the bytes written so far are hashed.
pub(crate) fn chain<T: Serialize>(before: u64, value: &T) -> u64 {
    // Hashing one buffer is much faster than hashing field by field.
    with_buffer(|bytes| {
        // Unlike `bincode::serialize_into`, which has the same output, this does not also compile a pass that counts bytes.
        let options = DefaultOptions::new().with_fixint_encoding();
        let _ = value.serialize(&mut Serializer::new(&mut *bytes, options));
        xxh3_64_with_seed(bytes, before)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffered_hash_equals_streaming_hash() {
        for length in [0, 1, 16, 17, 128, 240, 241, 1_000, 40_000] {
            let value = (7u64, vec![3u8; length], Some("kaiwa"));
            let mut hash = HashWriter(Xxh3::with_seed(5));
            bincode::serialize_into(&mut hash, &value).unwrap();
            assert_eq!(chain(5, &value), hash.0.digest(), "{length}");
        }
    }
}
