//! Reference-counted sharing of equal values between rows.

use std::collections::BTreeMap;
use std::sync::Arc;

/// A pool that stores one allocation per distinct value, with a count of the rows that use it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Interned<T: ?Sized + Ord>(BTreeMap<Arc<T>, usize>);

impl<T: ?Sized + Ord> Default for Interned<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T: ?Sized + Ord> Interned<T> {
    /// Returns the shared copy of `value` if one is already stored, and otherwise `value` itself.
    pub(crate) fn share(&self, value: Arc<T>) -> Arc<T> {
        self.0.get_key_value(&value).map_or(value, |(held, _)| held.clone())
    }

    pub(super) fn hold(&mut self, value: &Arc<T>) {
        match self.0.get_mut(value) {
            Some(holders) => *holders += 1,
            None => _ = self.0.insert(value.clone(), 1),
        }
    }

    pub(super) fn drop_one(&mut self, value: &Arc<T>) {
        if let Some(holders) = self.0.get_mut(value) {
            *holders -= 1;
            if *holders == 0 {
                self.0.remove(value);
            }
        }
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &Arc<T>> {
        self.0.keys()
    }
}
