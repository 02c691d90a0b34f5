//! A Raft log whose entries are encrypted with the storage key. Positions and votes are not.

use std::io;

use bytes::Bytes;

use crate::storage::encryption::{StorageKey, is_encrypted};
use crate::storage::log::WalLog;
use crate::storage::{LogEngine, LogPosition, LogState, OnFlushed};

pub(super) struct EncryptedLog {
    pub(super) log: WalLog,
    pub(super) key: StorageKey,
}

impl LogEngine for EncryptedLog {
    fn state(&self) -> io::Result<LogState> {
        self.log.state()
    }

    fn append(&self, mut entries: Vec<(LogPosition, Bytes)>, flushed: OnFlushed) -> io::Result<()> {
        for (position, bytes) in &mut entries {
            *bytes = self.key.encrypt(&position.index.to_be_bytes(), &bytes[..]).into();
        }
        self.log.append(entries, flushed)
    }

    fn truncate_after(&self, position: Option<LogPosition>, flushed: OnFlushed) -> io::Result<()> {
        self.log.truncate_after(position, flushed)
    }

    fn purge(&self, position: LogPosition, flushed: OnFlushed) -> io::Result<()> {
        self.log.purge(position, flushed)
    }

    fn save_vote(&self, vote: Bytes, flushed: OnFlushed) -> io::Result<()> {
        self.log.save_vote(vote, flushed)
    }

    fn save_committed(&self, position: Option<LogPosition>) -> io::Result<()> {
        self.log.save_committed(position)
    }

    fn read(&self, from: u64, until: u64) -> io::Result<Vec<(LogPosition, Bytes)>> {
        let mut entries = self.log.read(from, until)?;
        // An entry from before the key starts with its schema version, which is never the magic number.
        for (position, bytes) in entries.iter_mut().filter(|(_, bytes)| is_encrypted(bytes)) {
            *bytes = self.key.decrypt(&position.index.to_be_bytes(), &bytes[..])?.into();
        }
        Ok(entries)
    }

    fn begin_file(&self) -> io::Result<()> {
        self.log.begin_file()
    }

    fn verify(&self) -> io::Result<()> {
        self.log.verify()
    }

    fn bytes(&self) -> u64 {
        self.log.bytes()
    }

    fn awaits_encryption(&self) -> bool {
        let purged = self.log.state().ok().and_then(|state| state.purged);
        let first = purged.map_or(0, |purged| purged.index + 1);
        // A log that was never purged starts at index 0 or 1.
        let oldest = self.log.read(first, first + 2).unwrap_or_default();
        oldest.iter().any(|(_, bytes)| !is_encrypted(bytes))
    }
}
