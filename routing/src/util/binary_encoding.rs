//! The bincode encoding of rows and snapshots: little-endian, with variable-length integers.
//!
//! The compiler generates the code of every stored type again for each type of serializer, and each of bincode's
//! options and shortcuts is another type. These functions use the same types as `cluster::codec`, so that the engine
//! shares this crate's code.

use std::cell::Cell;

use bincode::{DefaultOptions, Options, Serializer};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The capacity that a thread's buffer keeps between uses, in bytes, so that one large value does not hold on to memory.
const BUFFER_RETAINED_BYTES: usize = 64 << 10;

thread_local! {
    static BUFFER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// Calls `work` with an empty buffer that the thread reuses, which saves an allocation.
pub(crate) fn with_buffer<T>(work: impl FnOnce(&mut Vec<u8>) -> T) -> T {
    let mut buffer = BUFFER.take();
    let result = work(&mut buffer);
    buffer.clear();
    buffer.shrink_to(BUFFER_RETAINED_BYTES);
    BUFFER.set(buffer);
    result
}

/// Appends the encoding of `value` to `out`.
pub(crate) fn append<T: Serialize + ?Sized>(out: &mut Vec<u8>, value: &T) -> bincode::Result<()> {
    value.serialize(&mut Serializer::new(out, DefaultOptions::new()))
}

/// Returns the size of the encoding of `value` in bytes, or `usize::MAX` if it has none.
pub(crate) fn encoded_len<T: Serialize + ?Sized>(value: &T) -> usize {
    with_buffer(|bytes| append(bytes, value).map_or(usize::MAX, |()| bytes.len()))
}

/// Decodes a value that occupies all of `bytes`.
pub(crate) fn read<T: DeserializeOwned>(bytes: &[u8]) -> bincode::Result<T> {
    DefaultOptions::new().deserialize(bytes)
}
