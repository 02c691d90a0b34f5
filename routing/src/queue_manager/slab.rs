//! A slab allocator. Its handles are small integers that can index bit sets and vectors. Routing decisions never depend
//! on the order of the handles.

use std::ops::{Index, IndexMut};

/// The sentinel for a missing handle.
pub(super) const NONE: u32 = u32::MAX;

/// A collection of values addressed by integer handles. The handles of removed values are reused.
#[derive(Debug)]
pub(super) struct Slab<T> {
    values: Vec<Option<T>>,
    vacant: Vec<u32>,
}

impl<T> Default for Slab<T> {
    fn default() -> Self {
        Self {
            values: Vec::new(),
            vacant: Vec::new(),
        }
    }
}

impl<T> Slab<T> {
    pub(super) fn insert(&mut self, value: T) -> u32 {
        if let Some(handle) = self.vacant.pop() {
            self.values[handle as usize] = Some(value);
            return handle;
        }
        self.values.push(Some(value));
        (self.values.len() - 1) as u32
    }

    pub(super) fn remove(&mut self, handle: u32) -> Option<T> {
        let value = self.values.get_mut(handle as usize)?.take();
        if value.is_some() {
            self.vacant.push(handle);
        }
        value
    }

    pub(super) fn len(&self) -> usize {
        self.values.len() - self.vacant.len()
    }

    pub(super) fn values_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.values.iter_mut().flatten()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (u32, &T)> {
        self.values
            .iter()
            .enumerate()
            .filter_map(|(handle, value)| Some((handle as u32, value.as_ref()?)))
    }
}

/// Indexing panics if the handle's value has been removed, which indicates a bug in the caller.
impl<T> Index<u32> for Slab<T> {
    type Output = T;

    fn index(&self, handle: u32) -> &T {
        self.values[handle as usize]
            .as_ref()
            .expect("slab handle was used after its value was removed")
    }
}

impl<T> IndexMut<u32> for Slab<T> {
    fn index_mut(&mut self, handle: u32) -> &mut T {
        self.values[handle as usize]
            .as_mut()
            .expect("slab handle was used after its value was removed")
    }
}
