//! Marks customers as gone whose connections ended together with an earlier leader.
//!
//! The state records which customers are present because of a connection. When this node begins to serve a tenant, it
//! gives nodes and clients time to report their connections, and then sweeps the tenant once for the missing ones.

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use routing::ids::{ConversationId, TenantId};
use routing::state::State;
use runtime::limits::LISTENER_TIMEOUT;

use crate::actors::presence::FAILOVER_GRACE;

/// The maximum number of departures that a shard's sweep has in flight, and that it begins per tick.
const IN_FLIGHT_MAX: usize = 512;

type Key = (TenantId, ConversationId);

/// The progress of the sweeps in one leadership term.
#[derive(Default)]
pub(super) struct MissingCustomers {
    /// When each tenant that has not been swept yet is due.
    due: BTreeMap<TenantId, Instant>,
    /// The end of the pause for a node that has more subscriptions to report.
    paused_until: Option<Instant>,
    /// The conversations that the sweeps have found, until their customers are reported or recorded as gone.
    found: VecDeque<Key>,
}

impl MissingCustomers {
    /// Schedules the sweep of a tenant that this node has begun to serve.
    pub(super) fn schedule(&mut self, tenant: TenantId, now: Instant) {
        self.found.retain(|key| key.0 != tenant);
        self.due.insert(tenant, now + FAILOVER_GRACE);
    }

    /// Pauses the sweeps, because a node has reported only a part of its subscriptions.
    pub(super) fn pause(&mut self, now: Instant) {
        self.paused_until = Some(now + LISTENER_TIMEOUT);
    }

    /// Returns the conversations whose customers must be recorded as gone now. A conversation is returned again until
    /// that has happened or `is_reported` holds for it, so lost messages and failed actors only cause a delay.
    pub(super) fn advance(&mut self, now: Instant, state: &State, is_reported: impl Fn(Key) -> bool) -> Vec<Key> {
        if self.paused_until.is_some_and(|until| now < until) {
            return Vec::new();
        }
        for (&tenant, _) in self.due.iter().filter(|(_, due)| **due <= now) {
            // A tenant that is moving is scheduled again if it stays.
            let Some(served) = state.tenant(tenant) else { continue };
            let keys = served.conversations_with_connected_customer().map(|id| (tenant, id));
            self.found.extend(keys.filter(|key| !is_reported(*key)));
        }
        self.due.retain(|_, due| *due > now);
        let mut missing = Vec::new();
        while missing.len() < IN_FLIGHT_MAX
            && let Some(key) = self.found.pop_front()
        {
            if state.tenant(key.0).is_some_and(|of| of.is_customer_connected(key.1)) && !is_reported(key) {
                missing.push(key);
            }
        }
        for key in missing.iter().rev() {
            self.found.push_front(*key);
        }
        missing
    }
}
