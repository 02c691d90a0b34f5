//! The bincode encoding of rows and snapshots: little-endian, with variable-length integers.
//!
//! The compiler generates the code of every stored type again for each type of serializer, and each of bincode's
//! options and shortcuts is another type. These functions use the same types as `cluster::codec`, so that the engine
//! shares this crate's code.

use bincode::{DefaultOptions, Options, Serializer};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Appends the encoding of `value` to `out`.
pub(crate) fn append<T: Serialize + ?Sized>(out: &mut Vec<u8>, value: &T) -> bincode::Result<()> {
    value.serialize(&mut Serializer::new(out, DefaultOptions::new()))
}

/// Returns the size of the encoding of `value` in bytes, or `usize::MAX` if it has none.
pub(crate) fn encoded_len<T: Serialize + ?Sized>(value: &T) -> usize {
    let mut bytes = Vec::new();
    append(&mut bytes, value).map_or(usize::MAX, |()| bytes.len())
}

/// Decodes a value that occupies all of `bytes`.
pub(crate) fn read<T: DeserializeOwned>(bytes: &[u8]) -> bincode::Result<T> {
    DefaultOptions::new().deserialize(bytes)
}
