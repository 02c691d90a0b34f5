//! Records the error that stopped a replica. openraft's own error omits the I/O error kind, which is needed to tell a
//! full disk from other failures.

use std::io;

use tokio::sync::watch;

use crate::storage::is_full;
use crate::version::Unreadable;

/// A shared cell that records the first failure of a replica's storage or state machine.
#[derive(Clone, Default)]
pub(crate) struct FailureSlot(watch::Sender<Option<FailureCause>>);

/// The kind of failure that stopped a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FailureCause {
    /// The disk is full. The replica can reopen once space is available.
    Full,
    /// This build cannot decode a log entry or a snapshot. The replica resumes once the node runs a build that can.
    Unreadable(Unreadable),
    /// An internal error, such as a panic in the state machine. The replica's data on disk is undamaged.
    Fault,
    /// Any other storage error, with its message.
    Broken(String),
}

/// The error that reports a panic in the state machine.
#[derive(Debug, thiserror::Error)]
#[error("the state machine panicked")]
pub(crate) struct Panicked;

impl FailureSlot {
    /// Records the error in `result` unless an earlier failure is already recorded, and returns `result` unchanged.
    pub(crate) fn note<T>(&self, result: io::Result<T>) -> io::Result<T> {
        if let Err(error) = &result {
            self.0
                .send_modify(|first| _ = first.get_or_insert_with(|| FailureCause::of(error)));
        }
        result
    }

    /// Returns the first recorded failure, or `None` if there was none.
    pub(crate) fn cause(&self) -> Option<FailureCause> {
        self.0.borrow().clone()
    }

    /// Waits until a failure is recorded.
    pub(crate) async fn failed(&self) {
        let _ = self.0.subscribe().wait_for(Option::is_some).await;
    }
}

impl FailureCause {
    /// Classifies an I/O error.
    pub(crate) fn of(error: &io::Error) -> Self {
        match Unreadable::within(error) {
            Some(unreadable) => Self::Unreadable(unreadable),
            None if is_full(error) => Self::Full,
            None if error.get_ref().is_some_and(|inner| inner.is::<Panicked>()) => Self::Fault,
            None => Self::Broken(error.to_string()),
        }
    }
}
