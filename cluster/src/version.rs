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

/// That of the first logs, and of builds that do not know of versions.
pub const FIRST: u16 = 1;

/// Members may have host names as their addresses.
pub(crate) const NAMED_ADDRESSES: u16 = 3;
/// Nodes say what they hold, and may lack some shards.
pub(crate) const PLACED: u16 = 3;
/// Commands travel in bundles, a follower vouches for its own reads, and voters ask each other whether their leader is silent.
pub(crate) const SHORT_WAYS: u16 = 3;

/// What a build can read, and propose once it is switched on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versions {
    /// The oldest.
    pub oldest: u16,
    /// The newest.
    pub newest: u16,
}

impl Versions {
    /// Of a build that does not know of versions.
    pub const UNTOLD: Self = Self {
        oldest: FIRST,
        newest: FIRST,
    };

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
        Err(io::Error::new(
            io::ErrorKind::Unsupported,
            Unreadable {
                needs: version,
                reads: self,
            },
        ))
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

/// A log or a snapshot is of a version that this build does not read. Nothing is damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error(
    "the log is of version {needs} and this build reads {reads}: run a build that reads {needs}, the data are kept"
)]
pub struct Unreadable {
    /// The version.
    pub needs: u16,
    /// What this build reads.
    pub reads: Versions,
}

impl Unreadable {
    /// Found in an error of storage.
    pub(crate) fn within(error: &io::Error) -> Option<Self> {
        error.get_ref()?.downcast_ref().copied()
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
        assert_eq!(Unreadable::within(&error), Some(Unreadable { needs: 3, reads }));
        assert_eq!(
            error.to_string(),
            "the log is of version 3 and this build reads 1–2: run a build that reads 3, the data are kept"
        );
        assert_eq!(Unreadable::within(&io::Error::other("else")), None);
        assert_eq!(Versions::UNTOLD.to_string(), "1");
    }
}
