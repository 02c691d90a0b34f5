//! A replica's recent state digests, which the leader compares across replicas to detect divergence.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

use crate::limits::DIGESTS_RETAINED;
use crate::state_machine::SnapshotWriter;

/// A state digest and the log index at which it was computed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DigestAt {
    pub(crate) index: u64,
    pub(crate) digest: u64,
}

/// The checksums used to compare a replica's state with other replicas. Holds a digest for each recently applied log
/// entry, and a hash of the entire state at the last checkpoint. Clones share the same history.
#[derive(Clone, Default)]
pub(crate) struct Digests(Arc<Mutex<DigestHistory>>);

#[derive(Default)]
struct DigestHistory {
    /// The digests of recent entries, in ascending index order.
    recent: VecDeque<DigestAt>,
    whole: Option<DigestAt>,
}

impl Digests {
    /// Records the state digest after an entry was applied or a snapshot was restored.
    pub(crate) fn note(&self, at: DigestAt) {
        let recent = &mut self.0.lock().recent;
        if recent.back().is_some_and(|last| last.index >= at.index) {
            // The index did not advance, so the state was restored and the history is obsolete.
            recent.clear();
        }
        if recent.len() == DIGESTS_RETAINED {
            recent.pop_front();
        }
        recent.push_back(at);
    }

    /// Records the hash of the replica's entire state at a checkpoint entry in the log. Ignored if a newer checkpoint
    /// is already recorded.
    pub(crate) fn record_full(&self, at: DigestAt) {
        let whole = &mut self.0.lock().whole;
        if whole.is_none_or(|known| known.index < at.index) {
            *whole = Some(at);
        }
    }

    /// Returns the state digest after the entry at `index`, or `None` if it is not in the history.
    pub(crate) fn at(&self, index: u64) -> Option<u64> {
        let kept = self.0.lock();
        let found = kept.recent.binary_search_by_key(&index, |at| at.index).ok()?;
        Some(kept.recent[found].digest)
    }

    /// Returns the full-state hash at the last checkpoint, or `None` if none has been computed yet.
    pub(crate) fn whole(&self) -> Option<DigestAt> {
        self.0.lock().whole
    }
}

/// Computes the XXH3 hash of a replica's entire state by serializing it as a snapshot. This takes as much CPU time as
/// writing a snapshot, but performs no disk I/O.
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
    // The state is written in small pieces, and XXH3 is faster on large ones.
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
    fn recent_digests_are_found_by_index() {
        let digests = Digests::default();
        let at = |index| DigestAt {
            index,
            digest: index * 7,
        };
        // openraft's internal entries leave no gap in the indexes, but installing a snapshot does.
        (1..=10)
            .chain(50..=50 + DIGESTS_RETAINED as u64)
            .for_each(|index| digests.note(at(index)));
        assert_eq!(digests.at(10), None, "old digests are evicted");
        assert_eq!(digests.at(60), Some(420));
        assert_eq!(digests.at(u64::MAX), None);
        digests.note(at(30));
        assert_eq!((digests.at(60), digests.at(30)), (None, Some(210)));
    }

    #[test]
    fn state_hash_is_independent_of_write_boundaries() {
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
