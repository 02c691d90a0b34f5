//! Merges the sorted layers of the row store into one sequence. An empty value hides the key in all older layers.

use sled::IVec;

/// A key and its value.
pub(super) type Pair = (IVec, IVec);
/// The pairs of one layer, in ascending order of their keys.
pub(super) type Source = Box<dyn Iterator<Item = sled::Result<Pair>>>;

/// The newest pair of each key in several layers, including those with an empty value.
pub(super) struct Merged {
    /// The layers, newest first. Each is `None` once it is exhausted.
    sources: Vec<Option<Source>>,
    /// The next pair of each layer, if it has been read.
    heads: Vec<Option<Pair>>,
    until: Option<IVec>,
}

impl Merged {
    /// Merges `sources`, which are ordered newest first, up to but not including the key `until`.
    pub(super) fn new(sources: Vec<Source>, until: Option<IVec>) -> Self {
        Self {
            heads: vec![None; sources.len()],
            sources: sources.into_iter().map(Some).collect(),
            until,
        }
    }

    fn look_ahead(&mut self) -> sled::Result<()> {
        for (source, head) in self.sources.iter_mut().zip(&mut self.heads) {
            if let (Some(pairs), None) = (source.as_mut(), head.as_ref()) {
                let next = pairs.next().transpose()?;
                *head = next.filter(|(key, _)| self.until.as_ref().is_none_or(|until| key < until));
                if head.is_none() {
                    *source = None;
                }
            }
        }
        Ok(())
    }
}

impl Iterator for Merged {
    type Item = sled::Result<Pair>;

    fn next(&mut self) -> Option<Self::Item> {
        if let Err(error) = self.look_ahead() {
            return Some(Err(error));
        }
        // Among equal keys, `min_by_key` returns the first.
        let (key, value) = self.heads.iter().flatten().min_by_key(|(key, _)| key)?.clone();
        for head in &mut self.heads {
            head.take_if(|(other, _)| *other == key);
        }
        Some(Ok((key, value)))
    }
}

/// Returns the pair with the higher key, or the newer one if the keys are equal.
pub(super) fn last_of(newer: Option<Pair>, older: Option<Pair>) -> Option<Pair> {
    match (newer, older) {
        (Some(newer), Some(older)) if older.0 > newer.0 => Some(older),
        (newer, older) => newer.or(older),
    }
}
