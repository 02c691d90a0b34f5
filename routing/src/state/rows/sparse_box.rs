//! An optional heap allocation for fields that usually hold their default value. An empty box takes one pointer, and is
//! read, compared and serialized as the default.

use std::ops::{Deref, DerefMut};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A type with a static default value, which an empty [`SparseBox`] dereferences to.
pub(crate) trait SharedDefault: Clone + PartialEq + 'static {
    fn shared_default() -> &'static Self;
}

/// Implements [`SharedDefault`] for each listed type, using its `Default` value.
macro_rules! impl_shared_default {
    ($($part:ty),+) => {$(
        impl $crate::state::rows::sparse_box::SharedDefault for $part {
            fn shared_default() -> &'static Self {
                static DEFAULT: std::sync::LazyLock<$part> = std::sync::LazyLock::new(<$part>::default);
                &DEFAULT
            }
        }
    )+};
}
pub(crate) use impl_shared_default;

#[derive(Clone, Debug)]
pub(crate) struct SparseBox<T>(Option<Box<T>>);

impl<T: SharedDefault> SparseBox<T> {
    pub(crate) const DEFAULT: Self = Self(None);

    /// Frees the allocation if the value equals the default.
    pub(crate) fn compact(&mut self) {
        self.0.take_if(|stored| **stored == *T::shared_default());
    }
}

impl<T: SharedDefault> Default for SparseBox<T> {
    fn default() -> Self {
        Self::DEFAULT
    }
}

impl<T: SharedDefault> Deref for SparseBox<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.as_deref().unwrap_or_else(|| T::shared_default())
    }
}

impl<T: SharedDefault> DerefMut for SparseBox<T> {
    fn deref_mut(&mut self) -> &mut T {
        self.0.get_or_insert_with(|| Box::new(T::shared_default().clone()))
    }
}

impl<T: SharedDefault> PartialEq for SparseBox<T> {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl<T: SharedDefault + Eq> Eq for SparseBox<T> {}

impl<T: SharedDefault + Serialize> Serialize for SparseBox<T> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        (**self).serialize(to)
    }
}

impl<'de, T: SharedDefault + Deserialize<'de>> Deserialize<'de> for SparseBox<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        T::deserialize(from).map(|read| Self((read != *T::shared_default()).then(|| Box::new(read))))
    }
}
