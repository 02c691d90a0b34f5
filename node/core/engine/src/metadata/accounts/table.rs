//! A copy-on-write map with a secondary index.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use routing::ids::Millis;
use routing::util::chunked_map::ChunkedMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use xxhash_rust::xxh3::xxh3_64;

/// A key in the index of a [`Table`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Term {
    Expiry(Millis),
    /// The hash of a value. Hashes can collide, so the caller must check the rows that it finds.
    Hash(u64),
}

impl Term {
    pub(super) fn of(value: &[u8]) -> Self {
        Self::Hash(xxh3_64(value))
    }
}

/// A row of a [`Table`].
pub(super) trait Indexed {
    /// Returns the terms by which the row can be found.
    fn terms(&self) -> Vec<Term>;
}

/// Rows by ID. A clone shares them in chunks. It is serialized as a map, without the index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Table<V> {
    rows: ChunkedMap<u128, V>,
    index: ChunkedMap<(Term, u128), ()>,
}

impl<V> Default for Table<V> {
    fn default() -> Self {
        Self {
            rows: ChunkedMap::default(),
            index: ChunkedMap::default(),
        }
    }
}

impl<V: Indexed> Table<V> {
    pub(super) fn get(&self, id: u128) -> Option<&Arc<V>> {
        self.rows.get(&id)
    }

    /// Returns the rows that have one of `terms`, ordered by term and then by ID.
    pub(super) fn find(&self, terms: RangeInclusive<Term>) -> impl Iterator<Item = (u128, &Arc<V>)> {
        let (first, last) = terms.into_inner();
        let entries = self.index.iter_from((first, 0)).map(|(entry, _)| *entry);
        entries
            .take_while(move |entry| entry.0 <= last)
            .filter_map(move |(_, id)| self.rows.get(&id).map(|row| (id, row)))
    }

    /// Adds or replaces a row.
    pub(super) fn insert(&mut self, id: u128, row: V) {
        self.remove(id);
        for term in row.terms() {
            self.index.put((term, id), Arc::new(()));
        }
        self.rows.put(id, Arc::new(row));
    }

    /// Removes a row, and returns whether it existed.
    pub(super) fn remove(&mut self, id: u128) -> bool {
        let Some(row) = self.rows.remove(&id) else {
            return false;
        };
        for term in row.terms() {
            self.index.remove(&(term, id));
        }
        true
    }

    /// Removes the selected rows among those that have one of `terms`, and returns whether there were any.
    pub(super) fn remove_where(&mut self, terms: RangeInclusive<Term>, is_selected: &dyn Fn(&V) -> bool) -> bool {
        let mut ids = Vec::new();
        for (id, row) in self.find(terms) {
            if is_selected(row) {
                ids.push(id);
            }
        }
        for id in &ids {
            self.remove(*id);
        }
        !ids.is_empty()
    }
}

impl<V: Serialize> Serialize for Table<V> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        // The binary encoding needs the length first.
        let rows: Vec<_> = self.rows.iter().collect();
        to.collect_map(rows)
    }
}

impl<'de, V: Indexed + Deserialize<'de>> Deserialize<'de> for Table<V> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let mut table = Self::default();
        for (id, row) in BTreeMap::<u128, V>::deserialize(from)? {
            table.insert(id, row);
        }
        Ok(table)
    }
}
