//! Versions: how a log is written, and who can read it.
//!
//! ```text
//!   every member reads n ──► switched on: by an operator, or after a while ──► an entry of version n
//!                                                                                      │
//!   a build that reads less than n stops there, and goes on when it is replaced  ◄─────┴──► all later entries are of n
//! ```
//!
//! One number stands for all that a build may propose: the user's commands and what they do, and this crate's own formats. Each
//! entry begins with the version that was in force when it was proposed, so a replica knows what it cannot read before it
//! reads it. What is in force never falls, and is the same on all replicas at the same index. Until a version is switched
//! on, nothing of it is in a log or a snapshot, and every node may go back to the build before.

use std::io;

use serde::{Deserialize, Serialize};

/// The format of builds from before formats were recorded. Their backups and handshakes contain this number.
pub(crate) const UNRECORDED: u16 = 1;

/// The version at which every cluster starts.
pub const FIRST: u16 = 1;

/// What a build can read, and propose once it is switched on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versions {
    /// The oldest.
    pub oldest: u16,
    /// The newest.
    pub newest: u16,
}

impl Versions {
    /// All from the first to `newest`.
    pub const fn up_to(newest: u16) -> Self {
        // The codec writes it in one byte, which is read before anything else.
        assert!(newest <= 250, "versions end at 250");
        Self { oldest: FIRST, newest }
    }

    /// Whether this one is among them.
    pub fn include(self, version: u16) -> bool {
        (self.oldest..=self.newest).contains(&version)
    }

    /// Refuses what is of another version.
    pub(crate) fn must_include(self, version: u16) -> io::Result<()> {
        if self.include(version) {
            return Ok(());
        }
        let (needs, reads) = (version, self);
        Err(Unreadable::Version { needs, reads }.into())
    }
}

impl std::fmt::Display for Versions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.oldest == self.newest {
            true => write!(f, "{}", self.newest),
            false => write!(f, "{}–{}", self.oldest, self.newest),
        }
    }
}

/// The part of a log or a snapshot that this build cannot read. The replica stops before it and keeps its data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Unreadable {
    /// An entry or a snapshot has a version that this build does not support.
    #[error(
        "the log is of version {needs} and this build reads {reads}: run a build that reads {needs}, the data are kept"
    )]
    Version {
        /// The version of the entry or snapshot.
        needs: u16,
        /// The versions that this build supports.
        reads: Versions,
    },
    /// A committed entry has a supported version, but one of its commands does not decode.
    #[error(
        "this build cannot decode a command in log entry {index} ({reason}): the entry was not applied and the data is kept; \
         run the build that wrote it or a newer one"
    )]
    Entry {
        /// The log index of the entry.
        index: u64,
        /// The decoder's error.
        reason: String,
    },
    /// An intact snapshot has a supported version, but its state does not decode.
    #[error(
        "this build cannot decode the snapshot at log index {index} ({reason}): the data is kept; \
         run the build that wrote it or a newer one"
    )]
    Snapshot {
        /// The last log index that the snapshot covers.
        index: u64,
        /// The decoder's error.
        reason: String,
    },
}

impl Unreadable {
    /// Found in an error of storage.
    pub(crate) fn within(error: &io::Error) -> Option<Self> {
        error.get_ref()?.downcast_ref().cloned()
    }
}

impl From<Unreadable> for io::Error {
    fn from(unreadable: Unreadable) -> Self {
        Self::new(io::ErrorKind::Unsupported, unreadable)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_read_says_what_is_needed() {
        let reads = Versions::up_to(2);
        assert!(reads.must_include(1).is_ok() && reads.must_include(2).is_ok());
        let error = reads.must_include(3).unwrap_err();
        assert_eq!(
            Unreadable::within(&error),
            Some(Unreadable::Version { needs: 3, reads })
        );
        assert_eq!(
            error.to_string(),
            "the log is of version 3 and this build reads 1–2: run a build that reads 3, the data are kept"
        );
        assert_eq!(Unreadable::within(&io::Error::other("else")), None);
        assert_eq!(Versions::up_to(FIRST).to_string(), "1");
    }
}
