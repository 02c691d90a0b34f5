//! The payload of a Raft log entry: a batch of commands with one timestamp and one log format version.
//!
//! An entry without commands is a checkpoint. Replicas hash their entire state when they apply it, and the hashes are
//! compared (see `shards/maintenance/consistency_check.rs`). The entry that enables a new log format version is also a
//! checkpoint.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};

/// The size of a batch header in bytes: log format version (`u16`), timestamp (`u64`) and command count (`u32`).
const HEADER_BYTES: usize = 2 + 8 + 4;

/// A timestamped batch of commands. The proposer encodes it once, and it is stored and replicated as opaque bytes.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CommandBatch(Bytes);

impl CommandBatch {
    /// Encodes `commands` as one batch. `version` is the enabled log format version, and `at_ms` is the leader's
    /// timestamp in Unix milliseconds.
    pub(crate) fn new<'a>(
        version: u16,
        at_ms: u64,
        commands: impl ExactSizeIterator<Item = &'a Bytes> + Clone,
    ) -> Self {
        let bytes: usize = commands.clone().map(|command| 4 + command.len()).sum();
        let mut out = BytesMut::with_capacity(HEADER_BYTES + bytes);
        out.put_u16_le(version);
        out.put_u64_le(at_ms);
        out.put_u32_le(commands.len() as u32);
        for command in commands {
            out.put_u32_le(command.len() as u32);
            out.put_slice(command);
        }
        Self(out.freeze())
    }

    /// Returns the log format version that the batch was encoded with, or `None` if the batch is too short to contain
    /// one.
    pub(crate) fn version(&self) -> Option<u16> {
        self.0.first_chunk().copied().map(u16::from_le_bytes)
    }

    /// Decodes the batch into its timestamp in Unix milliseconds and its commands, which share the batch's buffer.
    ///
    /// Returns `None` if the batch is truncated or has trailing bytes. The caller must check [`Self::version`] first.
    pub(crate) fn decode(&self) -> Option<(u64, Vec<Bytes>)> {
        let mut rest = self.0.clone();
        if rest.len() < HEADER_BYTES {
            return None;
        }
        rest.advance(size_of::<u16>());
        let at_ms = rest.get_u64_le();
        let count = rest.get_u32_le() as usize;
        let mut commands = Vec::with_capacity(count.min(rest.len() / 4 + 1));
        for _ in 0..count {
            if rest.len() < 4 {
                return None;
            }
            let length = rest.get_u32_le() as usize;
            if rest.len() < length {
                return None;
            }
            commands.push(rest.split_to(length));
        }
        rest.is_empty().then_some((at_ms, commands))
    }
}

impl From<Bytes> for CommandBatch {
    fn from(encoded: Bytes) -> Self {
        Self(encoded)
    }
}

impl std::fmt::Debug for CommandBatch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "CommandBatch({} bytes)", self.0.len())
    }
}

impl std::fmt::Display for CommandBatch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "batch of {} bytes", self.0.len())
    }
}

/// The result of applying a log entry: one reply per command. Empty for openraft's internal entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Replies(pub(crate) Vec<Bytes>);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batch_round_trips_with_a_stable_encoding() {
        let commands = [Bytes::from_static(b"a"), Bytes::new(), Bytes::from_static(b"bcd")];
        let batch = CommandBatch::new(1, 0x0102, commands.iter());
        assert_eq!(
            &batch.0[..],
            [
                1, 0, 2, 1, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 1, 0, 0, 0, b'a', 0, 0, 0, 0, 3, 0, 0, 0, b'b', b'c', b'd'
            ]
        );
        assert_eq!(batch.decode(), Some((0x0102, commands.to_vec())));
        assert_eq!(batch.version(), Some(1));
    }

    #[test]
    fn truncated_or_padded_batch_is_rejected() {
        let commands = [Bytes::from_static(b"abc"), Bytes::from_static(b"d")];
        let bytes = CommandBatch::new(2, 9, commands.iter()).0;
        for cut in 0..bytes.len() {
            assert_eq!(CommandBatch(bytes.slice(..cut)).decode(), None, "truncated at {cut}");
        }
        let mut longer = bytes.to_vec();
        longer.push(0);
        assert_eq!(CommandBatch(longer.into()).decode(), None);
    }
}
