//! Returns the outcomes of many commands to one task, which then needs no future or channel for each.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;

use crate::error::ProposeError;
use crate::raft::frames::Proposed;

/// The result of proposing a command. See [`Shards::propose`](crate::shards::Shards::propose).
pub type Outcome = Result<Proposed, ProposeError>;

/// A queue that receives exactly one outcome for each command that was [enqueued](crate::shards::Shards::enqueue) with
/// it. Once it is dropped, its commands are no longer retried.
#[derive(Default)]
pub struct Outcomes {
    arrived: Arc<Mutex<Arrived>>,
    tickets: u64,
}

#[derive(Default)]
struct Arrived {
    outcomes: VecDeque<(u64, Outcome)>,
    reader: Option<Waker>,
}

impl Outcomes {
    /// Returns `Ready` if [`Self::pop`] has an outcome. Otherwise the task is woken when it has.
    pub fn poll_ready(&self, context: &Context<'_>) -> Poll<()> {
        let mut arrived = self.arrived.lock();
        if !arrived.outcomes.is_empty() {
            return Poll::Ready(());
        }
        let waker = context.waker();
        if !arrived.reader.as_ref().is_some_and(|reader| reader.will_wake(waker)) {
            arrived.reader = Some(waker.clone());
        }
        Poll::Pending
    }

    /// Removes the outcome that arrived first, and returns it with its command's ticket number.
    pub fn pop(&self) -> Option<(u64, Outcome)> {
        self.arrived.lock().outcomes.pop_front()
    }

    pub(super) fn ticket(&mut self) -> Ticket {
        self.tickets += 1;
        Ticket {
            number: self.tickets,
            arrived: Arc::downgrade(&self.arrived),
        }
    }
}

/// The destination of one command's outcome.
pub(super) struct Ticket {
    pub(super) number: u64,
    arrived: Weak<Mutex<Arrived>>,
}

impl Ticket {
    /// Returns whether the queue has been dropped.
    pub(super) fn is_closed(&self) -> bool {
        self.arrived.strong_count() == 0
    }

    pub(super) fn send(self, outcome: Outcome) {
        let reader = self.arrived.upgrade().and_then(|arrived| {
            let mut arrived = arrived.lock();
            arrived.outcomes.push_back((self.number, outcome));
            arrived.reader.take()
        });
        if let Some(reader) = reader {
            reader.wake();
        }
    }
}
