//! A box for a part of a row that few rows use. An absent value costs one pointer, and is read, compared and encoded as the default.

use std::ops::{Deref, DerefMut};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// What most rows have.
pub(crate) trait Usual: Clone + PartialEq + 'static {
    fn usual() -> &'static Self;
}

/// Most rows have the default of these.
macro_rules! usually_default {
    ($($part:ty),+) => {$(
        impl $crate::state::rows::sparse_box::Usual for $part {
            fn usual() -> &'static Self {
                static USUAL: std::sync::LazyLock<$part> = std::sync::LazyLock::new(<$part>::default);
                &USUAL
            }
        }
    )+};
}
pub(crate) use usually_default;

#[derive(Clone, Debug)]
pub(crate) struct Seldom<T>(Option<Box<T>>);

impl<T: Usual> Seldom<T> {
    pub(crate) const USUAL: Self = Self(None);

    /// Gives its memory back, if it is as usual again.
    pub(crate) fn tidy(&mut self) {
        self.0.take_if(|kept| **kept == *T::usual());
    }
}

impl<T: Usual> Deref for Seldom<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.as_deref().unwrap_or_else(|| T::usual())
    }
}

impl<T: Usual> DerefMut for Seldom<T> {
    fn deref_mut(&mut self) -> &mut T {
        self.0.get_or_insert_with(|| Box::new(T::usual().clone()))
    }
}

impl<T: Usual> PartialEq for Seldom<T> {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl<T: Usual + Eq> Eq for Seldom<T> {}

impl<T: Usual + Serialize> Serialize for Seldom<T> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        (**self).serialize(to)
    }
}

impl<'de, T: Usual + Deserialize<'de>> Deserialize<'de> for Seldom<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        T::deserialize(from).map(|read| Self((read != *T::usual()).then(|| Box::new(read))))
    }
}
