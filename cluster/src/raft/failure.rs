//! Why a replica ended: what its storage told openraft, which keeps no kind of error.

use std::io;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::storage::is_full;
use crate::version::Unreadable;

/// The first failure of a replica's storage. Clones are the same.
#[derive(Clone, Default)]
pub(crate) struct FailureSlot(Arc<Mutex<Option<FailureCause>>>);

/// What it was.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FailureCause {
    /// No room: as good as before once there is room again.
    Full,
    /// This build cannot read an entry or a snapshot. A build that can read it resumes from there.
    Unreadable(Unreadable),
    /// A fault of this program, and none of the disk.
    Fault,
    /// Anything else; what the system said.
    Broken(String),
}

/// The state machine panicked.
#[derive(Debug, thiserror::Error)]
#[error("the state machine panicked")]
pub(crate) struct Panicked;

impl FailureSlot {
    /// Notes a failure on its way to openraft.
    pub(crate) fn note<T>(&self, result: io::Result<T>) -> io::Result<T> {
        if let Err(error) = &result {
            self.0.lock().get_or_insert_with(|| FailureCause::of(error));
        }
        result
    }

    /// The first, if there was one.
    pub(crate) fn cause(&self) -> Option<FailureCause> {
        self.0.lock().clone()
    }
}

impl FailureCause {
    /// What an error stands for.
    pub(crate) fn of(error: &io::Error) -> Self {
        match Unreadable::within(error) {
            Some(unreadable) => Self::Unreadable(unreadable),
            None if is_full(error) => Self::Full,
            None if error.get_ref().is_some_and(|inner| inner.is::<Panicked>()) => Self::Fault,
            None => Self::Broken(error.to_string()),
        }
    }
}
