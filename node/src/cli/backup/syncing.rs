//! A file that is synced while it is written. One large sync at the end would stall the Raft log of a node that shares
//! the disk.

use std::fs::File;
use std::io::{self, Write};

const SYNC_INTERVAL_BYTES: usize = 1 << 20;

/// Syncs `file` after every [`SYNC_INTERVAL_BYTES`]. The caller must sync the remainder.
pub(super) struct SyncingFile {
    pub file: File,
    unsynced: usize,
}

impl SyncingFile {
    pub(super) fn new(file: File) -> Self {
        Self { file, unsynced: 0 }
    }
}

impl Write for SyncingFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.unsynced == SYNC_INTERVAL_BYTES {
            self.file.sync_data()?;
            self.unsynced = 0;
        }
        let length = bytes.len().min(SYNC_INTERVAL_BYTES - self.unsynced);
        let written = self.file.write(&bytes[..length])?;
        self.unsynced += written;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}
