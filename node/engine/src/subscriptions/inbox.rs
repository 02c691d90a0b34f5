//! Pushes that wait for one socket's task. A channel of tokio keeps room for 32 of them, 3 KiB, also for a socket that gets none.

use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;
use runtime::limits::PUSHES_PENDING_MAX;

use super::Push;

/// Filled by many, emptied by one. Clones are the same.
#[derive(Clone, Default)]
pub struct Inbox(Arc<Mutex<(Pushed, Option<Waker>)>>);

/// What came since the last look.
#[derive(Default)]
pub struct Pushed {
    /// In order; at most [`PUSHES_PENDING_MAX`].
    pub pushes: Vec<Push>,
    /// More came than there was room for.
    pub lost: bool,
}

impl Inbox {
    /// Never waits: without room the push is lost, and the reader is told so.
    pub fn put(&self, push: Push) {
        let reader = {
            let (pushed, reader) = &mut *self.0.lock();
            match pushed.pushes.len() < PUSHES_PENDING_MAX {
                true => pushed.pushes.push(push),
                false => pushed.lost = true,
            }
            reader.take()
        };
        if let Some(reader) = reader {
            reader.wake();
        }
    }

    /// Takes all there is, or has the task woken when there is something.
    pub fn poll_take(&self, context: &Context<'_>) -> Poll<Pushed> {
        let (pushed, reader) = &mut *self.0.lock();
        if pushed.pushes.is_empty() {
            *reader = Some(context.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(std::mem::take(pushed))
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn what_has_no_room_is_lost_and_that_is_told_once() {
        let inbox = Inbox::default();
        let after = |pushes| {
            (0..pushes).for_each(|_| inbox.put(Push::Drain(None)));
            std::future::poll_fn(|context| inbox.poll_take(context))
                .now_or_never()
                .map(|came| (came.pushes.len(), came.lost))
        };
        assert_eq!(after(PUSHES_PENDING_MAX + 1), Some((PUSHES_PENDING_MAX, true)));
        assert_eq!(after(PUSHES_PENDING_MAX), Some((PUSHES_PENDING_MAX, false)));
        assert_eq!(after(0), None);
    }
}
