//! What a replica remembers of its states, to be compared with the others'.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

use crate::limits::DIGESTS_RETAINED;
use crate::state_machine::SnapshotWriter;

/// A digest, and the index at which it was taken.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DigestAt {
    pub(crate) index: u64,
    pub(crate) digest: u64,
}

/// The digests of the last states of one replica, and the hash of the whole state at the last checkpoint. Clones are the same.
#[derive(Clone, Default)]
pub(crate) struct Digests(Arc<Mutex<DigestHistory>>);

#[derive(Default)]
struct DigestHistory {
    /// Ascending.
    recent: VecDeque<DigestAt>,
    whole: Option<DigestAt>,
}

impl Digests {
    /// After each entry, and after a restore.
    pub(crate) fn note(&self, at: DigestAt) {
        let recent = &mut self.0.lock().recent;
        if recent.back().is_some_and(|last| last.index >= at.index) {
            // Restored: what was noted is of another life.
            recent.clear();
        }
        if recent.len() == DIGESTS_RETAINED {
            recent.pop_front();
        }
        recent.push_back(at);
    }

    /// Of the whole state at a checkpoint; an older one that took longer changes nothing.
    pub(crate) fn record_full(&self, at: DigestAt) {
        let whole = &mut self.0.lock().whole;
        if whole.is_none_or(|known| known.index < at.index) {
            *whole = Some(at);
        }
    }

    /// After the entry `index`, if that is remembered.
    pub(crate) fn at(&self, index: u64) -> Option<u64> {
        let kept = self.0.lock();
        let found = kept.recent.binary_search_by_key(&index, |at| at.index).ok()?;
        Some(kept.recent[found].digest)
    }

    /// Of the whole state at the last checkpoint.
    pub(crate) fn whole(&self) -> Option<DigestAt> {
        self.0.lock().whole
    }
}

/// The hash of a captured state, over the bytes that a snapshot of it would have. Takes as long as writing one, without the disk.
pub(crate) fn hash_of(state: SnapshotWriter) -> io::Result<u64> {
    struct Hashed(Xxh3);
    impl Write for Hashed {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.update(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let mut hash = Hashed(Xxh3::new());
    // Rows are small, and the hash is fastest in larger pieces.
    let mut to = io::BufWriter::with_capacity(64 << 10, &mut hash);
    state(&mut to)?;
    to.flush()?;
    drop(to);
    Ok(hash.0.digest())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_are_found_by_their_index() {
        let digests = Digests::default();
        let at = |index| DigestAt {
            index,
            digest: index * 7,
        };
        // Entries of openraft's own leave no gap, a snapshot does.
        (1..=10)
            .chain(50..=50 + DIGESTS_RETAINED as u64)
            .for_each(|index| digests.note(at(index)));
        assert_eq!(digests.at(10), None, "forgotten");
        assert_eq!(digests.at(60), Some(420));
        assert_eq!(digests.at(u64::MAX), None);
        digests.note(at(30));
        assert_eq!((digests.at(60), digests.at(30)), (None, Some(210)));
    }

    #[test]
    fn a_state_is_hashed_by_its_bytes_however_they_come() {
        let hash = |pieces: &'static [&'static [u8]]| {
            hash_of(Box::new(move |to| {
                pieces.iter().try_for_each(|piece| to.write_all(piece))
            }))
            .unwrap()
        };
        assert_eq!(hash(&[b"one", b"two"]), hash(&[b"onetwo"]));
        assert_ne!(hash(&[b"one"]), hash(&[b"two"]));
    }
}
