//! The pairs of the current journal, sorted in memory.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use parking_lot::RwLock;
use sled::IVec;

use super::super::pairs::Pair;

/// The number of pairs that are inserted before readers get another turn.
const INSERT_STEP: usize = 128;

/// A sorted map whose lock is never held for long, or during I/O, so that any thread can read it.
#[derive(Default)]
pub(in super::super) struct Memtable(RwLock<BTreeMap<IVec, IVec>>);

impl Memtable {
    pub(super) fn len(&self) -> usize {
        self.0.read().len()
    }

    pub(super) fn insert(&self, pairs: &[Pair]) {
        for step in pairs.chunks(INSERT_STEP) {
            self.0.write().extend(step.iter().cloned());
        }
    }

    /// Returns the last pair whose key sorts before `until`.
    pub(in super::super) fn before(&self, until: &[u8]) -> Option<Pair> {
        let pairs = self.0.read();
        let mut earlier = pairs.range::<[u8], _>((Bound::Unbounded, Bound::Excluded(until)));
        earlier.next_back().map(|(key, value)| (key.clone(), value.clone()))
    }

    /// Returns the pairs from the first key that does not sort before `from`. Later insertions may or may not appear.
    pub(in super::super) fn pairs_from(self: Arc<Self>, from: &[u8]) -> impl Iterator<Item = Pair> + use<> {
        let mut start = Bound::Included(IVec::from(from));
        std::iter::from_fn(move || {
            let pairs = self.0.read();
            let (key, value) = pairs.range::<IVec, _>((start.as_ref(), Bound::Unbounded)).next()?;
            start = Bound::Excluded(key.clone());
            Some((key.clone(), value.clone()))
        })
    }
}
