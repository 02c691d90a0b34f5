//! The position up to which an IMAP folder has been imported.
//!
//! Normally every email above [`ImapCursor::last_uid`] is new, whatever its flags and its age. UIDs say nothing about
//! the emails that a folder holds when it is first connected, or after the server has renumbered it. These emails are
//! the *backlog*, and are judged by their arrival time, their `\Seen` flag and their content.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The maximum age of the unread email that the first synchronization imports, in seconds.
const FIRST_SYNC_AGE_S: i64 = 7 * 24 * 3_600;
/// The number of imported emails that are remembered by their content.
const RECENT_MAX: usize = 128;

/// The progress of importing one folder. Times are in Unix seconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ImapCursor {
    /// The user and folder that the cursor belongs to.
    pub folder: String,
    /// The host and `UIDVALIDITY` for which the UIDs are valid (RFC 9051, section 2.3.1.1).
    pub numbering: String,
    /// Every email up to this UID is imported, skipped or in `deferred`.
    pub last_uid: u32,
    /// The highest UID of the backlog.
    pub backlog_end: u32,
    /// The emails whose import failed, in the order in which they are retried.
    pub deferred: VecDeque<u32>,
    /// Unread email of the backlog is imported if it arrived after this time.
    pub unread_after_s: i64,
    /// Read email of the backlog is imported if it arrived after this time. `recent` has every import since then.
    pub read_after_s: i64,
    /// The fingerprint and arrival time of the latest imports, oldest first.
    recent: VecDeque<(u64, i64)>,
}

impl ImapCursor {
    pub(super) fn new(folder: String, now_s: i64) -> Self {
        Self {
            folder,
            unread_after_s: now_s - FIRST_SYNC_AGE_S,
            read_after_s: now_s,
            ..Self::default()
        }
    }

    /// Forgets all UIDs, and treats the emails up to `highest_uid` as the backlog.
    pub(super) fn restart(&mut self, highest_uid: u32) {
        (self.last_uid, self.backlog_end) = (0, highest_uid);
        self.deferred.clear();
    }

    /// Returns whether an email predates the mailbox's connection, or was imported long ago under another UID.
    pub(super) fn is_history(&self, uid: u32, arrived_s: i64, is_read: bool) -> bool {
        let threshold_s = if is_read {
            self.read_after_s
        } else {
            self.unread_after_s
        };
        uid <= self.backlog_end && arrived_s <= threshold_s
    }

    pub(super) fn has_imported(&self, fingerprint: u64) -> bool {
        self.recent.iter().any(|(known, _)| *known == fingerprint)
    }

    pub(super) fn remember(&mut self, fingerprint: u64, arrived_s: i64) {
        self.recent.push_back((fingerprint, arrived_s));
        if self.recent.len() > RECENT_MAX
            && let Some((_, forgotten_s)) = self.recent.pop_front()
        {
            self.read_after_s = self.read_after_s.max(forgotten_s);
        }
    }
}

/// Returns a hash of a raw email.
pub(super) fn fingerprint(raw: &[u8]) -> u64 {
    let digest = Sha256::digest(raw);
    u64::from_be_bytes(std::array::from_fn(|index| digest[index]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_synchronization_takes_only_recent_unread_email() {
        let mut cursor = ImapCursor::new(String::new(), 0);
        cursor.restart(10);
        assert!(!cursor.is_history(10, -60, false));
        assert!(cursor.is_history(10, -60, true));
        assert!(cursor.is_history(10, -2 * FIRST_SYNC_AGE_S, false));
        assert!(
            !cursor.is_history(11, -2 * FIRST_SYNC_AGE_S, true),
            "moved into the folder later"
        );
    }

    #[test]
    fn every_import_is_recognized_after_renumbering() {
        let mut cursor = ImapCursor::new(String::new(), 0);
        for number in 1..=1_000_u32 {
            cursor.remember(number.into(), number.into());
        }
        cursor.restart(1_001);
        let is_new = |number: &u32| {
            !cursor.is_history(*number, (*number).into(), true) && !cursor.has_imported((*number).into())
        };
        assert_eq!((1..=1_001).filter(is_new).collect::<Vec<_>>(), [1_001]);
    }
}
