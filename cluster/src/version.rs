//! Log versions, which make rolling upgrades possible.
//!
//! A log version covers everything that a build may propose: the application's commands, their behavior, and this
//! crate's own formats.
//!
//! 1. Every member is upgraded to a build that supports version `n`.
//! 2. An operator or a timer enables `n`, which appends an entry of that version. All later entries have version `n`.
//! 3. A build that does not support `n` stops at that entry, and resumes once it is upgraded.
//!
//! Each entry starts with the version that was enabled when it was proposed, so a replica can reject it before decoding
//! it. The enabled version never decreases and is the same on all replicas at the same index. Until a version is
//! enabled, no log or snapshot uses it, and any node can roll back to the previous build.

use std::io;

use serde::{Deserialize, Serialize};

/// The data format number of old builds that did not record a format in the data directory. Their backups and
/// handshakes contain this number.
pub(crate) const UNRECORDED: u16 = 1;

/// The version of the log format at which every log starts.
pub const FIRST: u16 = 1;

/// The version from which the row store keeps the append-only tables in a journal and sorted files instead of sled.
pub const ROW_JOURNAL: u16 = 2;

/// The version from which a cluster can have [non-voting nodes](crate::config::Config::non_voting).
pub const NON_VOTING_NODES: u16 = 2;

/// The version from which a leader's commit notices get no response.
pub const ONE_WAY_COMMITS: u16 = 2;

/// The version from which a replica votes before it has copied the shard's history.
pub const EARLY_VOTES: u16 = 2;

/// The version from which a state machine learns where a promotion or a recovery has cut its log.
pub(crate) const LOG_CUTS: u16 = 2;

/// The inclusive range of Raft log format versions that a build can read and write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versions {
    /// The oldest supported version of the log format.
    pub oldest: u16,
    /// The newest supported version of the log format.
    pub newest: u16,
}

impl Versions {
    /// Returns the range from [`FIRST`] to `newest`.
    ///
    /// # Panics
    ///
    /// Panics if `newest` is greater than 250.
    pub const fn up_to(newest: u16) -> Self {
        // The version must encode as one byte, which is read before anything else.
        assert!(newest <= 250, "a log version must not exceed 250");
        Self { oldest: FIRST, newest }
    }

    /// Returns whether `version` is in the supported range.
    pub fn include(self, version: u16) -> bool {
        (self.oldest..=self.newest).contains(&version)
    }

    /// Fails with [`Unreadable::Version`] if `version` is not supported.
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

/// An error for a log entry or snapshot that this build cannot read. The replica stops without applying it and keeps
/// its data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Unreadable {
    /// An entry or a snapshot has a version that this build does not support.
    #[error(
        "the log has format version {needs}, but this build supports {reads}: the data is unchanged; run a build that supports version {needs}"
    )]
    Version {
        /// The log format version in which the entry or snapshot was written.
        needs: u16,
        /// The log format versions that this build supports.
        reads: Versions,
    },
    /// A committed entry has a supported version, but one of its commands does not decode.
    #[error(
        "this build cannot decode a command in log entry {index} ({reason}): the entry was not applied and the data is unchanged; \
         run the build that wrote it or a newer one"
    )]
    Entry {
        /// The log index of the entry that could not be decoded.
        index: u64,
        /// The error message from decoding the command.
        reason: String,
    },
    /// An intact snapshot has a supported version, but its state does not decode.
    #[error(
        "this build cannot decode the snapshot at log index {index} ({reason}): the data is unchanged; \
         run the build that wrote it or a newer one"
    )]
    Snapshot {
        /// The last log index that the snapshot covers.
        index: u64,
        /// The error message from decoding the snapshot's state.
        reason: String,
    },
}

impl Unreadable {
    /// Extracts the `Unreadable` that a storage error wraps, if any.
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
    fn unsupported_version_error_names_required_version() {
        let reads = Versions::up_to(2);
        assert!(reads.must_include(1).is_ok() && reads.must_include(2).is_ok());
        let error = reads.must_include(3).unwrap_err();
        assert_eq!(
            Unreadable::within(&error),
            Some(Unreadable::Version { needs: 3, reads })
        );
        assert_eq!(
            error.to_string(),
            "the log has format version 3, but this build supports 1–2: the data is unchanged; run a build that supports version 3"
        );
        assert_eq!(Unreadable::within(&io::Error::other("else")), None);
        assert_eq!(Versions::up_to(FIRST).to_string(), "1");
    }
}
