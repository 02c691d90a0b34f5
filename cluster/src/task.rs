//! Spawns Tokio tasks without compiling Tokio's task machinery for each of them.
//!
//! Tokio generates up to 250 functions for each type of future that it spawns. The functions here box the future first,
//! so that all tasks with the same output share them. That costs one allocation for each task.

use std::any::Any;
use std::cell::OnceCell;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Wake, Waker};

use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::coop::unconstrained;
use tokio::task::{JoinError, JoinHandle};

thread_local! {
    static DELEGATE: OnceCell<Handle> = const { OnceCell::new() };
}

/// Makes the calling thread spawn its tasks on `runtime` from now on. A low-priority thread needs this, because a task
/// can serve many callers, as one that submits a bundle does. Only a thread's first call has an effect.
pub fn delegate_to(runtime: Handle) {
    DELEGATE.with(|delegate| drop(delegate.set(runtime)));
}

/// Returns whether the calling thread has called [`delegate_to`].
pub fn has_delegate() -> bool {
    DELEGATE.try_with(|delegate| delegate.get().is_some()).unwrap_or(false)
}

fn delegate() -> Option<Handle> {
    DELEGATE.try_with(|delegate| delegate.get().cloned()).ok().flatten()
}

/// Spawns a task like [`tokio::spawn`], unless the thread has called [`delegate_to`].
#[track_caller]
pub fn spawn<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    match delegate() {
        Some(runtime) => runtime.spawn(future.boxed()),
        None => tokio::spawn(future.boxed()),
    }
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

/// Runs `future` without a task. It is polled before this returns, and again by each thread that wakes it.
///
/// Use it to attach a callback to an operation that only has an async interface. Calls start their operations in order,
/// and each step saves a trip through the scheduler. The future must do little work, and must not take a lock that its
/// waker may hold.
pub(crate) fn run_inline(future: impl Future<Output = ()> + Send + 'static) {
    let inline = Inline {
        // The waking task's budget must not postpone a step.
        future: Mutex::new(Some(unconstrained(future).boxed())),
        wakeups: AtomicUsize::new(0),
    };
    Arc::new(inline).wake();
}

struct Inline {
    future: Mutex<Option<BoxFuture<'static, ()>>>,
    /// The wakeups that no finished poll has served. The thread that raises it from 0 polls until it is 0 again.
    wakeups: AtomicUsize,
}

impl Wake for Inline {
    fn wake(self: Arc<Self>) {
        if self.wakeups.fetch_add(1, Ordering::AcqRel) > 0 {
            return;
        }
        let (waker, mut served) = (Waker::from(self.clone()), 1);
        while served > 0 {
            let is_done =
                |future: &mut BoxFuture<'_, ()>| future.poll_unpin(&mut Context::from_waker(&waker)).is_ready();
            self.future.lock().take_if(is_done);
            served = self.wakeups.fetch_sub(served, Ordering::AcqRel) - served;
        }
    }
}

/// A [`tokio_util::task::TaskTracker`] that boxes its futures, and spawns them on one runtime from any thread.
#[derive(Clone, Debug)]
pub(crate) struct TaskTracker {
    tracker: tokio_util::task::TaskTracker,
    runtime: Handle,
}

impl TaskTracker {
    /// Creates a tracker for the calling runtime.
    pub(crate) fn new() -> Self {
        Self {
            tracker: tokio_util::task::TaskTracker::new(),
            runtime: Handle::current(),
        }
    }

    /// Returns a handle to the same tracker that spawns on `runtime`.
    pub(crate) fn on(&self, runtime: &Handle) -> Self {
        Self {
            tracker: self.tracker.clone(),
            runtime: runtime.clone(),
        }
    }

    #[track_caller]
    pub(crate) fn spawn<T: Send + 'static>(&self, future: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
        self.tracker.spawn_on(future.boxed(), &self.runtime)
    }

    /// Spawns a task on the calling runtime or its delegate instead.
    #[track_caller]
    pub(crate) fn spawn_here(&self, future: impl Future<Output = ()> + Send + 'static) {
        let runtime = delegate().unwrap_or_else(Handle::current);
        self.tracker.spawn_on(future.boxed(), &runtime);
    }
}

impl Deref for TaskTracker {
    type Target = tokio_util::task::TaskTracker;

    fn deref(&self) -> &Self::Target {
        &self.tracker
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[test]
    fn inline_future_advances_in_its_waker() {
        let ((first, first_sent), (second, second_sent)) = (oneshot::channel(), oneshot::channel::<()>());
        let steps = Arc::new(AtomicUsize::new(0));
        let counted = steps.clone();
        run_inline(async move {
            counted.fetch_add(1, Ordering::Relaxed);
            let added = first_sent.await.unwrap();
            // This wakes the future while it is being polled.
            crate::scheduling::yield_now().await;
            counted.fetch_add(added, Ordering::Relaxed);
            second_sent.await.unwrap_err();
        });
        assert_eq!(steps.load(Ordering::Relaxed), 1);
        first.send(2).unwrap();
        assert_eq!((steps.load(Ordering::Relaxed), Arc::strong_count(&steps)), (3, 2));
        drop(second);
        assert_eq!(Arc::strong_count(&steps), 1, "a finished future is dropped");
    }
}
