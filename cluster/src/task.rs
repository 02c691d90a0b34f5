//! Spawns Tokio tasks without compiling Tokio's task machinery for each of them.
//!
//! Tokio generates up to 250 functions for each type of future that it spawns. The functions here box the future first,
//! so that all tasks with the same output share them. That costs one allocation for each task.

use std::any::Any;
use std::ops::Deref;

use futures::FutureExt;
use tokio::runtime::Handle;
use tokio::task::{JoinError, JoinHandle};

/// Spawns a task like [`tokio::spawn`].
#[track_caller]
pub fn spawn<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(future.boxed())
}

/// Starts `work` on the blocking pool like [`tokio::task::spawn_blocking`]. It runs even if the result is not awaited.
///
/// # Errors
///
/// The future returns an error if `work` panics or the runtime shuts down before it starts.
#[track_caller]
pub fn spawn_blocking<T, F>(work: F) -> impl Future<Output = Result<T, JoinError>> + Send + Unpin + 'static
where
    T: Send + 'static,
    F: FnOnce() -> T + Send + 'static,
{
    let work: Box<dyn FnOnce() -> Box<dyn Any + Send> + Send> = Box::new(move || Box::new(work()));
    tokio::task::spawn_blocking(work).map(downcast::<T>)
}

fn downcast<T: 'static>(result: Result<Box<dyn Any + Send>, JoinError>) -> Result<T, JoinError> {
    Ok(*result?.downcast().expect("the task returns this type"))
}

/// A [`tokio_util::task::TaskTracker`] that boxes the futures that it spawns.
#[derive(Clone, Debug, Default)]
pub(crate) struct TaskTracker(tokio_util::task::TaskTracker);

impl TaskTracker {
    #[track_caller]
    pub(crate) fn spawn<T: Send + 'static>(&self, future: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
        self.0.spawn(future.boxed())
    }

    #[track_caller]
    pub(crate) fn spawn_on(
        &self,
        future: impl Future<Output = ()> + Send + 'static,
        runtime: &Handle,
    ) -> JoinHandle<()> {
        self.0.spawn_on(future.boxed(), runtime)
    }
}

impl Deref for TaskTracker {
    type Target = tokio_util::task::TaskTracker;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}
