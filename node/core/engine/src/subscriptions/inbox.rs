//! A queue of live updates for one WebSocket. It is used instead of a Tokio channel, which would preallocate room for
//! 32 items (3 KiB) even for an idle socket.

use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;
use runtime::limits::PUSHES_PENDING_MAX;

use super::Push;

/// A bounded multi-producer, single-consumer queue of live updates for one WebSocket. Clones share the same queue.
#[derive(Clone, Default)]
pub struct Inbox(Arc<Mutex<(Pushed, Option<Waker>)>>);

/// The live updates that arrived in an [`Inbox`] since it was last polled.
#[derive(Default)]
pub struct Pushed {
    /// The pushes in arrival order. There are at most [`PUSHES_PENDING_MAX`].
    pub pushes: Vec<Push>,
    /// Whether any updates were dropped because the inbox was full.
    pub lost: bool,
}

impl Inbox {
    /// Queues a push without waiting. If the inbox is full, drops the push and sets [`Pushed::lost`].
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

    /// Takes all queued pushes, or registers the task to be woken when one arrives.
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
    fn overflow_drops_pushes_and_is_reported_once() {
        let inbox = Inbox::default();
        let after = |pushes| {
            (0..pushes).for_each(|_| inbox.put(Push::Drain(None)));
            std::future::poll_fn(|context| inbox.poll_take(context))
                .now_or_never()
                .map(|batch| (batch.pushes.len(), batch.lost))
        };
        assert_eq!(after(PUSHES_PENDING_MAX + 1), Some((PUSHES_PENDING_MAX, true)));
        assert_eq!(after(PUSHES_PENDING_MAX), Some((PUSHES_PENDING_MAX, false)));
        assert_eq!(after(0), None);
    }
}
