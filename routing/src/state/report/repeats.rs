//! Measures first contact resolution (FCR). A resolved conversation does not count toward FCR if its customer makes
//! contact again within the tenant's configured window.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

use super::{Report, ReportFold};
use crate::ids::{AgentId, Channel, CustomerId, Millis, QueueId};
use crate::limits;
use crate::report::{Subject, quarter_hour_of};
use crate::state::rows::chunked_map::ChunkedMap;
use crate::state::rows::conversation::Conversation;

/// A hash of a customer ID, used so that the state does not retain the ID after the customer's conversations are
/// archived.
pub(crate) type CustomerKey = u128;

fn key_of(customer: &CustomerId) -> CustomerKey {
    xxh3_128(customer.0.as_bytes())
}

/// A record of a customer's most recently resolved conversation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Resolution {
    at_ms: Millis,
    queue: Option<QueueId>,
    channel: Arc<Channel>,
    agent: Option<AgentId>,
}

/// Each customer's most recently resolved conversation, indexed by customer and by time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Resolutions {
    by_customer: ChunkedMap<CustomerKey, Resolution>,
    by_age: ChunkedMap<(Millis, CustomerKey), ()>,
}

impl Resolutions {
    /// Returns each customer's most recently resolved conversation, as stored in snapshots.
    pub(crate) fn rows(&self) -> &ChunkedMap<CustomerKey, Resolution> {
        &self.by_customer
    }

    /// Builds the collection from the per-customer records in a snapshot, and rebuilds its index by time.
    pub(crate) fn of(by_customer: ChunkedMap<CustomerKey, Resolution>) -> Self {
        let mut by_age = ChunkedMap::default();
        for (customer, last) in by_customer.iter() {
            by_age.put((last.at_ms, *customer), Arc::new(()));
        }
        Self { by_customer, by_age }
    }

    /// Returns whether the index by customer and the index by time contain the same records.
    pub(crate) fn is_consistent(&self) -> bool {
        self.by_customer.len() == self.by_age.len()
            && (self.by_customer.iter()).all(|(customer, last)| self.by_age.contains(&(last.at_ms, *customer)))
    }

    fn take(&mut self, customer: CustomerKey) -> Option<Arc<Resolution>> {
        let last = self.by_customer.remove(&customer)?;
        self.by_age.remove(&(last.at_ms, customer));
        Some(last)
    }

    /// Removes the record of the customer's last resolved conversation, if there is one.
    pub(crate) fn erase(&mut self, customer: &CustomerId) {
        self.take(key_of(customer));
    }

    fn put(&mut self, customer: CustomerKey, last: Resolution) {
        self.take(customer);
        self.by_age.put((last.at_ms, customer), Arc::new(()));
        self.by_customer.put(customer, Arc::new(last));
        while self.by_customer.len() > limits::RESOLUTIONS_MAX {
            self.evict_oldest();
        }
    }

    fn oldest(&self) -> Option<(Millis, CustomerKey)> {
        self.by_age.iter().next().map(|(key, _)| *key)
    }

    fn evict_oldest(&mut self) {
        if let Some((_, customer)) = self.oldest() {
            self.take(customer);
        }
    }
}

impl Report {
    /// Removes the records of conversations resolved before `before_ms`, which are too old to be followed by a repeat
    /// contact.
    pub(super) fn expire_resolutions(&mut self, before_ms: Millis) {
        while (self.resolutions.oldest()).is_some_and(|(at_ms, _)| at_ms < before_ms) {
            self.resolutions.evict_oldest();
        }
    }
}

impl ReportFold<'_> {
    fn window_ms(&self) -> u64 {
        match self.routing.fcr_window_ms {
            0 => limits::FCR_WINDOW_MS,
            given => given,
        }
    }

    pub(super) fn helped(&mut self, row: &Conversation, agent: Option<AgentId>) {
        let last = Resolution {
            at_ms: self.at_ms,
            queue: row.queue,
            channel: row.channel.clone(),
            agent,
        };
        self.report.resolutions.put(key_of(&row.customer), last);
    }

    /// Counts a repeat contact if the customer had a conversation resolved within the first contact resolution (FCR)
    /// window. The repeat is attributed to the reporting interval of that resolution, and each resolution is counted at
    /// most once.
    pub(super) fn record_repeat_contact(&mut self, customer: &CustomerId) {
        let Some(last) = self.report.resolutions.take(key_of(customer)) else {
            return;
        };
        if self.at_ms.saturating_sub(last.at_ms) > self.window_ms() {
            return;
        }
        let quarter_ms = quarter_hour_of(last.at_ms);
        let (queue, channel) = (last.queue, last.channel.clone());
        self.book(quarter_ms, Subject::Queue { queue, channel }, |row| {
            row.work.repeated += 1
        });
        if let Some(agent) = last.agent {
            let channel = last.channel.clone();
            self.book(quarter_ms, Subject::Agent { agent, channel }, |row| {
                row.work.repeated += 1
            });
        }
    }

    pub(super) fn expire_resolutions(&mut self) {
        let before_ms = self.at_ms.saturating_sub(self.window_ms());
        self.report.expire_resolutions(before_ms);
    }
}
