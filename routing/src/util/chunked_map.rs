//! A sorted copy-on-write map of shared rows, split into shared chunks.
//!
//! A clone costs one reference count per chunk, so capturing a million rows takes about a millisecond. A later write copies one chunk and
//! one row.

use std::collections::BTreeMap;
use std::sync::Arc;

/// The maximum number of rows per chunk. It balances the cost of copying a chunk against the number of chunks.
const CHUNK_MAX: usize = 64;

type Chunk<K, V> = Vec<(K, Arc<V>)>;

/// A sorted copy-on-write map. Chunk boundaries depend on the order of past operations, but are not visible to readers.
#[derive(Debug)]
pub struct ChunkedMap<K, V> {
    /// The chunks of rows. Each chunk's key is less than or equal to every row key in that chunk.
    chunks: BTreeMap<K, Arc<Chunk<K, V>>>,
    len: usize,
}

impl<K: Clone, V> Clone for ChunkedMap<K, V> {
    fn clone(&self) -> Self {
        Self {
            chunks: self.chunks.clone(),
            len: self.len,
        }
    }
}

impl<K, V> Default for ChunkedMap<K, V> {
    fn default() -> Self {
        Self {
            chunks: BTreeMap::new(),
            len: 0,
        }
    }
}

impl<K: Ord + Clone, V: PartialEq> PartialEq for ChunkedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl<K: Ord + Clone, V: Eq> Eq for ChunkedMap<K, V> {}

impl<K: Ord + Clone, V> FromIterator<(K, V)> for ChunkedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(rows: I) -> Self {
        let mut map = Self::default();
        for (key, row) in rows {
            map.put(key, Arc::new(row));
        }
        map
    }
}

impl<K: Ord + Clone, V> ChunkedMap<K, V> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Returns the row with this key.
    pub fn get(&self, key: &K) -> Option<&Arc<V>> {
        let (_, chunk) = self.chunks.range(..=key).next_back()?;
        let at = chunk.binary_search_by(|(k, _)| k.cmp(key)).ok()?;
        Some(&chunk[at].1)
    }

    pub(crate) fn contains(&self, key: &K) -> bool {
        self.get(key).is_some()
    }

    /// Returns a mutable reference to a row, first copying the chunk and the row if a clone of the map shares them.
    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V>
    where
        V: Clone,
    {
        let (_, chunk) = self.chunks.range_mut(..=key).next_back()?;
        let at = chunk.binary_search_by(|(k, _)| k.cmp(key)).ok()?;
        Some(Arc::make_mut(&mut Arc::make_mut(chunk)[at].1))
    }

    /// Updates a row, inserting a default one first if the key is absent.
    pub(crate) fn change(&mut self, key: K, change: impl FnOnce(&mut V))
    where
        V: Clone + Default,
    {
        if let Some(row) = self.get_mut(&key) {
            return change(row);
        }
        let mut row = V::default();
        change(&mut row);
        self.put(key, Arc::new(row));
    }

    /// Inserts or replaces a row, and returns the previous one.
    pub fn put(&mut self, key: K, row: Arc<V>) -> Option<Arc<V>> {
        let bound = match self.chunks.range(..=&key).next_back() {
            Some((bound, _)) => bound.clone(),
            None => {
                let first = self.chunks.pop_first().map(|(_, chunk)| chunk).unwrap_or_default();
                self.chunks.insert(key.clone(), first);
                key.clone()
            }
        };
        let chunk = Arc::make_mut(self.chunks.entry(bound).or_default());
        let at = match chunk.binary_search_by(|(k, _)| k.cmp(&key)) {
            Ok(at) => return Some(std::mem::replace(&mut chunk[at].1, row)),
            Err(at) => at,
        };
        if chunk.len() == chunk.capacity() {
            // Grow in small steps, because doubling could leave half of the memory unused.
            chunk.reserve_exact(CHUNK_MAX / 8);
        }
        chunk.insert(at, (key, row));
        self.len += 1;
        if chunk.len() > CHUNK_MAX {
            // IDs increase over time, so an append starts a new chunk and leaves the previous one full.
            let cut = if at + 1 == chunk.len() { at } else { chunk.len() / 2 };
            let right = chunk.split_off(cut);
            chunk.shrink_to_fit();
            self.chunks.insert(right[0].0.clone(), Arc::new(right));
        }
        None
    }

    /// Removes a row, and returns it.
    pub fn remove(&mut self, key: &K) -> Option<Arc<V>> {
        let (bound, chunk) = self.chunks.range_mut(..=key).next_back()?;
        let at = chunk.binary_search_by(|(k, _)| k.cmp(key)).ok()?;
        let bound = bound.clone();
        let chunk = Arc::make_mut(chunk);
        let (_, row) = chunk.remove(at);
        self.len -= 1;
        if chunk.len() < CHUNK_MAX / 4 {
            self.join_with_neighbour(bound);
        }
        Some(row)
    }

    /// Merges a small chunk into its predecessor if both fit in half a chunk, or removes it if it is empty.
    fn join_with_neighbour(&mut self, bound: K) {
        let small = self.chunks.get(&bound).map_or(0, |chunk| chunk.len());
        if small == 0 {
            self.chunks.remove(&bound);
            return;
        }
        let fits = |chunk: &Arc<Chunk<K, V>>| chunk.len() + small <= CHUNK_MAX / 2;
        if self
            .chunks
            .range(..&bound)
            .next_back()
            .is_none_or(|(_, before)| !fits(before))
        {
            return;
        }
        let Some(moved) = self.chunks.remove(&bound) else {
            return;
        };
        if let Some((_, before)) = self.chunks.range_mut(..&bound).next_back() {
            Arc::make_mut(before).extend(moved.iter().map(|(key, row)| (key.clone(), row.clone())));
        }
    }

    /// Returns all rows in ascending order of key.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &Arc<V>)> {
        self.chunks
            .values()
            .flat_map(|chunk| chunk.iter())
            .map(|(key, row)| (key, row))
    }

    /// Returns the row with the greatest key that is less than `key`.
    pub(crate) fn last_before(&self, key: &K) -> Option<(&K, &Arc<V>)> {
        let mut chunks = self.chunks.range(..key).rev();
        let last = chunks.find_map(|(_, chunk)| chunk[..chunk.partition_point(|(k, _)| k < key)].last());
        last.map(|(key, row)| (key, row))
    }

    /// Returns the rows with keys greater than `key`, in ascending order.
    pub(crate) fn iter_after(&self, key: K) -> impl Iterator<Item = (&K, &Arc<V>)> {
        self.iter_from(key.clone()).skip_while(move |(k, _)| **k == key)
    }

    /// Returns the rows with keys greater than or equal to `key`, in ascending order.
    pub fn iter_from(&self, key: K) -> impl Iterator<Item = (&K, &Arc<V>)> {
        let bound = self
            .chunks
            .range(..=&key)
            .next_back()
            .map_or_else(|| key.clone(), |(bound, _)| bound.clone());
        self.chunks
            .range(bound..)
            .flat_map(|(_, chunk)| chunk.iter())
            .skip_while(move |(k, _)| *k < key)
            .map(|(key, row)| (key, row))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        /// Compares the map with a `BTreeMap`, and checks that later writes do not affect clones.
        #[test]
        fn chunked_map_matches_btree_map(steps in proptest::collection::vec((any::<bool>(), 0u32..400, any::<u8>()), 1..800)) {
            let (mut rows, mut model) = (ChunkedMap::<u32, u8>::default(), BTreeMap::<u32, u8>::new());
            let mut captures = Vec::new();
            for (n, (put, key, value)) in steps.into_iter().enumerate() {
                if put {
                    let was = rows.put(key, Arc::new(value));
                    prop_assert_eq!(was.map(|v| *v), model.insert(key, value));
                } else {
                    prop_assert_eq!(rows.remove(&key).map(|v| *v), model.remove(&key));
                }
                if n % 100 == 0 {
                    captures.push((rows.clone(), model.clone()));
                }
            }
            captures.push((rows, model));
            for (rows, model) in captures {
                prop_assert_eq!(rows.len(), model.len());
                prop_assert!(rows.iter().map(|(k, v)| (*k, **v)).eq(model.iter().map(|(k, v)| (*k, *v))));
                for key in [0, 7, 200, 399] {
                    prop_assert_eq!(rows.get(&key).map(|v| **v), model.get(&key).copied());
                    prop_assert_eq!(rows.last_before(&key).map(|(k, _)| k), model.range(..key).next_back().map(|(k, _)| k));
                    prop_assert!(rows.iter_from(key).map(|(k, _)| *k).eq(model.range(key..).map(|(k, _)| *k)));
                    prop_assert!(rows.iter_after(key).map(|(k, _)| *k).eq(model.range(key + 1..).map(|(k, _)| *k)));
                }
            }
        }

        #[test]
        fn ascending_inserts_fill_chunks(count in 1usize..2000) {
            let mut rows = ChunkedMap::<usize, ()>::default();
            for key in 0..count {
                rows.put(key, Arc::new(()));
            }
            prop_assert!(rows.chunks.len() <= count.div_ceil(CHUNK_MAX));
        }
    }
}
