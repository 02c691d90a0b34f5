//! The ranges of conversation IDs that a rebuild skipped because their segments could not be read.

use std::ops::Range;

use routing::platform::archive::ObjectKind;
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use crate::query::Replica;

/// The number of ranges that are kept apart. They are stored with every position of the index.
const RANGES_MAX: usize = 64;

/// Returns the IDs that a segment covers, if `error` says that it cannot be read.
pub(super) fn unreadable_ids(replica: &Replica<'_>, error: &EngineError) -> Option<Range<u128>> {
    let (EngineError::ArchiveUnavailable(id) | EngineError::ArchiveCorrupt(id)) = error else {
        return None;
    };
    let catalog = replica.catalog().ok()?;
    match catalog.get(*id)?.kind {
        ObjectKind::Conversations { first, last, .. } => Some(first.0..last.0.saturating_add(1)),
        _ => None,
    }
}

/// Disjoint ranges of IDs in ascending order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Gaps(pub Vec<Range<u128>>);

impl Gaps {
    /// Adds a range. If there are too many, the two closest become one that also covers the IDs between them.
    pub(super) fn add(&mut self, ids: Range<u128>) {
        self.0.push(ids);
        self.0.sort_unstable_by_key(|gap| gap.start);
        loop {
            let distances = self.0.windows(2).map(|pair| pair[1].start.saturating_sub(pair[0].end));
            match distances.enumerate().min_by_key(|(_, distance)| *distance) {
                Some((at, distance)) if distance == 0 || self.0.len() > RANGES_MAX => {
                    let next = self.0.remove(at + 1);
                    self.0[at].end = self.0[at].end.max(next.end);
                }
                _ => return,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_merged_and_bounded_without_losing_an_id() {
        let mut gaps = Gaps::default();
        for ids in [20..30, 5..6, 22..25, 28..40] {
            gaps.add(ids);
        }
        assert_eq!(gaps.0, [5..6, 20..40]);

        let squares = || (10..200_u128).map(|number| number * number);
        squares().for_each(|id| gaps.add(id..id + 1));
        assert_eq!(gaps.0.len(), RANGES_MAX);
        assert!(squares().all(|id| gaps.0.iter().any(|gap| gap.contains(&id))));
    }
}
