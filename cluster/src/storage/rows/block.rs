//! A decompressed block of sorted pairs. Each key and each value follows its length, which has 4 big-endian bytes.

use std::ops::Range;

use sled::IVec;

use super::pairs::Pair;

pub(super) struct Block {
    bytes: Vec<u8>,
    /// The positions of each key and its value in `bytes`.
    pairs: Vec<(Range<usize>, Range<usize>)>,
}

impl Block {
    pub(super) fn parse(bytes: Vec<u8>) -> Option<Self> {
        let (mut pairs, mut at) = (Vec::new(), 0);
        while at < bytes.len() {
            let key = part_at(&bytes, at)?;
            let value = part_at(&bytes, key.end)?;
            at = value.end;
            pairs.push((key, value));
        }
        pairs.shrink_to_fit();
        Some(Self { bytes, pairs })
    }

    /// Returns the approximate memory use.
    pub(super) fn memory_bytes(&self) -> usize {
        self.bytes.len() + size_of_val(&self.pairs[..])
    }

    /// Returns the number of keys that sort before `key`.
    pub(super) fn rank(&self, key: &[u8]) -> usize {
        self.pairs.partition_point(|(at, _)| self.bytes[at.clone()] < *key)
    }

    pub(super) fn last_key(&self) -> &[u8] {
        self.pairs.last().map_or(&[], |(key, _)| &self.bytes[key.clone()])
    }

    pub(super) fn key(&self, position: usize) -> Option<&[u8]> {
        self.pairs.get(position).map(|(key, _)| &self.bytes[key.clone()])
    }

    pub(super) fn pair(&self, position: usize) -> Option<Pair> {
        let (key, value) = self.pairs.get(position)?.clone();
        Some((IVec::from(&self.bytes[key]), IVec::from(&self.bytes[value])))
    }
}

/// Returns the position of the bytes whose length is stored at `at`.
pub(super) fn part_at(bytes: &[u8], at: usize) -> Option<Range<usize>> {
    let (length, rest) = bytes.get(at..)?.split_first_chunk::<4>()?;
    let length = u32::from_be_bytes(*length) as usize;
    (length <= rest.len()).then_some(at + 4..at + 4 + length)
}

pub(super) fn put_part(bytes: &mut Vec<u8>, part: &[u8]) {
    // Keys and values are far below 4 GiB.
    bytes.extend_from_slice(&(part.len() as u32).to_be_bytes());
    bytes.extend_from_slice(part);
}
