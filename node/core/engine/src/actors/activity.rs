//! The cancellation of a tenant's subscriptions and side effects.

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

/// A value that each of a tenant's subscriptions and side effects holds while it runs. A move waits until none is left.
pub(super) struct Activity {
    term_ended: CancellationToken,
    canceled: Mutex<CancellationToken>,
}

impl Activity {
    pub(super) fn new(term_ended: &CancellationToken) -> Self {
        Self {
            term_ended: term_ended.clone(),
            canceled: Mutex::new(term_ended.child_token()),
        }
    }

    /// Returns the token on which work that starts now must be dropped. The end of the leadership term also cancels it.
    pub(super) fn token(&self) -> CancellationToken {
        self.canceled.lock().clone()
    }

    /// Cancels all work that has started, if `is_due` returns `true`. Work that starts after that call is not affected,
    /// so a tenant whose move rolls back keeps its sinks.
    pub(super) fn cancel_if(&self, is_due: impl FnOnce() -> bool) {
        let mut canceled = self.canceled.lock();
        if is_due() {
            std::mem::replace(&mut *canceled, self.term_ended.child_token()).cancel();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cancellation_spares_later_work_and_the_end_of_the_term_does_not() {
        let term_ended = CancellationToken::new();
        let activity = Activity::new(&term_ended);
        let earlier = activity.token();
        activity.cancel_if(|| false);
        assert!(!earlier.is_cancelled());

        activity.cancel_if(|| true);
        let later = activity.token();
        assert!(earlier.is_cancelled() && !later.is_cancelled() && !term_ended.is_cancelled());
        term_ended.cancel();
        assert!(later.is_cancelled());
    }
}
