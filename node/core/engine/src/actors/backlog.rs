//! Splits a queue's unassigned conversations into live and asynchronous ones, which need different alerts.

use std::time::Duration;

use routing::ids::{Millis, QueueId};
use routing::state::Tenant;
use runtime::metrics;

/// The maximum number of conversations to examine in one queue, because the state is locked meanwhile.
const SCAN_MAX: usize = 10_000;
/// The number of live conversations that ends a scan, so that a rush of chats does not delay routing.
const LIVE_SCAN_MAX: u64 = 100;

/// The waiting and offered conversations of one queue.
#[derive(Debug, Default)]
pub struct Backlog {
    /// The number of chats and calls. It includes the conversations that were not examined, so that no alert is missed.
    pub live: u64,
    /// The number of asynchronous conversations, such as emails.
    pub asynchronous: u64,
    /// When the oldest asynchronous conversation began to wait, in Unix milliseconds.
    pub oldest_since_ms: Option<Millis>,
}

impl Backlog {
    /// Counts a queue's conversations, starting with the oldest.
    pub fn of(tenant: &Tenant, queue: QueueId) -> Self {
        let mut backlog = Self::default();
        for (since_ms, id) in tenant.longest_waiting(queue, SCAN_MAX) {
            // Most asynchronous conversations have an address, which is much cheaper to read than a view.
            if tenant.reach(id).is_some() || tenant.conversation(id).is_some_and(|view| !view.live) {
                backlog.asynchronous += 1;
                backlog.oldest_since_ms = backlog.oldest_since_ms.or(Some(since_ms));
            } else {
                backlog.live += 1;
            }
            if backlog.live == LIVE_SCAN_MAX {
                break;
            }
        }
        let classes = tenant.waiting_classes().filter(|((of, _), _)| *of == queue);
        let total: u64 = classes.map(|(_, class)| u64::from(class.waiting)).sum();
        backlog.live = total.saturating_sub(backlog.asynchronous);
        backlog
    }

    /// Sets the gauges of the queue with this name.
    pub(super) fn report(&self, tenant: &str, queue: &str, now_ms: Millis) {
        metrics::queue_unassigned(tenant, queue, "live", self.live);
        metrics::queue_unassigned(tenant, queue, "asynchronous", self.asynchronous);
        let age_ms = now_ms.saturating_sub(self.oldest_since_ms.unwrap_or(now_ms));
        metrics::queue_backlog_age_seconds(tenant, queue, Duration::from_millis(age_ms));
    }
}
