//! Spares a task that waits for several sources the polls of those that have not woken it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

/// Polls one future or stream only if it can make progress.
pub(super) struct WakeFilter {
    state: Arc<State>,
    waker: Waker,
}

struct State {
    may_be_ready: AtomicBool,
    task: Waker,
}

impl Wake for State {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.may_be_ready.store(true, Ordering::Release);
        self.task.wake_by_ref();
    }
}

impl WakeFilter {
    /// Creates a filter that always wakes `task`. It must not move to another task.
    pub(super) fn new(task: Waker) -> Self {
        let may_be_ready = AtomicBool::new(true);
        let state = Arc::new(State { may_be_ready, task });
        let waker = Waker::from(Arc::clone(&state));
        Self { state, waker }
    }

    /// Calls `poll`, unless it last returned `Pending` and has not used its waker since.
    pub(super) fn poll<T>(&self, poll: impl FnOnce(&mut Context<'_>) -> Poll<T>) -> Poll<T> {
        if !self.state.may_be_ready.swap(false, Ordering::Acquire) {
            return Poll::Pending;
        }
        let polled = poll(&mut Context::from_waker(&self.waker));
        if polled.is_ready() {
            self.state.may_be_ready.store(true, Ordering::Release);
        }
        polled
    }
}

#[cfg(test)]
mod tests {
    use futures::StreamExt;

    use super::*;

    #[test]
    fn source_is_polled_until_it_is_pending_and_again_once_it_has_woken_the_task() {
        let task = WakeFilter::new(Waker::noop().clone());
        let is_task_woken = || task.state.may_be_ready.swap(false, Ordering::Relaxed);
        let filter = WakeFilter::new(task.waker.clone());
        let (sender, mut source) = futures::channel::mpsc::unbounded::<u8>();
        let mut polls = 0;
        let mut next = || {
            filter.poll(|context| {
                polls += 1;
                source.poll_next_unpin(context)
            })
        };
        is_task_woken();
        assert_eq!([next(), next()], [Poll::Pending; 2]);
        assert!(!is_task_woken());
        sender.unbounded_send(1).unwrap();
        sender.unbounded_send(2).unwrap();
        assert!(is_task_woken());
        assert_eq!([next(), next()], [Poll::Ready(Some(1)), Poll::Ready(Some(2))]);
        assert_eq!([next(), next()], [Poll::Pending; 2]);
        assert_eq!(polls, 4);
    }
}
