//! Lets a leader finish side effects that cannot be repeated, such as sending an email, before a planned transfer of
//! leadership or a shutdown.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::{OwnedRwLockReadGuard, RwLock, RwLockWriteGuard};

/// The longest time that a planned transfer waits.
const GRACE_PERIOD: Duration = Duration::from_secs(4);

/// Delays planned transfers of a shard's leadership by up to four seconds, until it is dropped.
#[derive(Debug)]
pub struct LeadershipHold {
    _guard: OwnedRwLockReadGuard<()>,
}

#[derive(Default)]
pub(crate) struct Handover {
    /// Tokio's lock is fair, so a waiting transfer already prevents new holds.
    lock: Arc<RwLock<()>>,
    is_closed: AtomicBool,
}

impl Handover {
    pub(crate) fn hold(&self) -> Option<LeadershipHold> {
        let guard = Arc::clone(&self.lock).try_read_owned().ok()?;
        (!self.is_closed.load(Ordering::SeqCst)).then_some(LeadershipHold { _guard: guard })
    }

    /// Waits for the holds to end, and refuses new ones until the result is dropped. Returns `None` on a timeout.
    pub(crate) async fn begin(&self) -> Option<RwLockWriteGuard<'_, ()>> {
        tokio::time::timeout(GRACE_PERIOD, self.lock.write()).await.ok()
    }

    /// Waits for the holds like [`Self::begin`], and refuses new ones for good.
    pub(crate) async fn close(&self) {
        self.is_closed.store(true, Ordering::SeqCst);
        self.begin().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_transfer_waits_for_holds_but_not_forever() {
        let handover = Handover::default();
        let hold = handover.hold().unwrap();
        assert!(handover.begin().await.is_none());
        let (transfer, ()) = tokio::join!(handover.begin(), async {
            tokio::time::sleep(GRACE_PERIOD / 2).await;
            assert!(handover.hold().is_none());
            drop(hold);
        });
        assert!(transfer.is_some() && handover.hold().is_none());
        drop(transfer);
        assert!(handover.hold().is_some());
    }
}
