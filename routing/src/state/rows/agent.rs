//! The stored state of an agent, and the stream of events that is sent to them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::command::{Due, Timer};
use crate::event::{AgentItem, AgentItemKind, OfferOutcome};
use crate::ids::{AgentId, Channel, ConversationId, CustomerId, Millis};
use crate::limits;
use crate::settings::AgentSettings;
use crate::view::{HandleTimes, Presence, Supply};

/// A read-only snapshot of an agent's settings, presence and workload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AgentView {
    /// The ID of the agent that this view describes.
    pub agent: AgentId,
    /// The agent's configuration, including queues, skills and capacity.
    pub settings: Arc<AgentSettings>,
    /// The agent's current status, such as available, away or offline.
    pub presence: Presence,
    /// The time at which the agent entered this status. Losing and regaining the connection does not change it.
    pub presence_since_ms: Millis,
    /// The number of conversations that use the agent's capacity, by channel. It includes pending offers, assignments
    /// and wrap-ups.
    pub load: BTreeMap<Channel, u16>,
    /// The number of the agent's capacity units in use. Conversations on interruptible channels are excluded, because
    /// they have a separate capacity limit.
    pub used: u32,
    /// The time at which the agent last received a conversation or signed in.
    pub idle_since_ms: Millis,
    /// The position of the latest item in the agent's event stream, or 0 if the stream is empty.
    pub agent_seq: u64,
}

/// An error returned when a requested position is outside the retained part of an agent's event stream.
///
/// The reader should reload the agent's current state and continue from `last`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the requested position is outside the agent's event stream, which retains positions {first} to {last}")]
pub struct StreamGap {
    /// The position of the oldest item that is still retained.
    pub first: u64,
    /// The position of the latest item, or 0 if there has been none.
    pub last: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Agent {
    pub settings: Arc<AgentSettings>,
    pub presence: Presence,
    pub presence_since_ms: Millis,
    /// The number of conversations per channel. Channels with none are omitted.
    pub load: BTreeMap<Channel, u16>,
    pub idle_since_ms: Millis,
    pub agent_seq: u64,
    /// The number of offers that have timed out since the agent last responded to one.
    pub timeouts_in_a_row: u8,
    /// Whether the agent's capacity was lowered below their current load, or was waived. The agent gets no new work
    /// until their load is within capacity again.
    pub over_capacity: bool,
    /// Whether the agent's account is disabled, in which case no conversation waits for them.
    pub disabled: bool,
    /// The time when the agent signed in. It starts the warm-up period, during which their capacity increases
    /// gradually.
    pub signed_in_at_ms: Millis,
    /// The times of the agent's recent automatic offers, oldest first, used to enforce their offer rate limit. Empty if
    /// the agent has no rate limit.
    pub recent: Vec<Millis>,
    /// The number of conversations assigned to the agent today.
    pub handled_today: u32,
    pub today_since_ms: Millis,
    /// The agent's mean handle times, by number of concurrent conversations.
    pub speeds: Arc<HandleTimes>,
}

impl Agent {
    /// Returns the timer that takes a disconnected agent offline after the grace period, or `None` if the agent is not
    /// disconnected.
    pub(crate) fn lease_timer(&self, agent: AgentId) -> Option<Due> {
        match self.presence {
            Presence::Disconnected { until_ms, .. } => Some(Due {
                at_ms: until_ms,
                timer: Timer::LeaseEnd { agent },
            }),
            _ => None,
        }
    }

    pub(crate) fn new(settings: Arc<AgentSettings>, at_ms: Millis) -> Self {
        Self {
            settings,
            presence: Presence::Offline,
            presence_since_ms: at_ms,
            load: BTreeMap::new(),
            idle_since_ms: at_ms,
            agent_seq: 0,
            timeouts_in_a_row: 0,
            over_capacity: false,
            disabled: false,
            signed_in_at_ms: 0,
            recent: Vec::new(),
            handled_today: 0,
            today_since_ms: 0,
            speeds: Arc::default(),
        }
    }

    pub(crate) fn used(&self) -> u32 {
        let capacity = &self.settings.capacity;
        self.load.iter().fold(0u32, |sum, (channel, &n)| {
            let limits = capacity.of(channel).filter(|c| !c.interruptible);
            let cost = limits.map_or(0, |c| c.cost);
            sum.saturating_add(cost.saturating_mul(u32::from(n)))
        })
    }

    pub(crate) fn take(&mut self, channel: &Channel) {
        match self.load.get_mut(channel) {
            Some(n) => *n = n.saturating_add(1),
            None => _ = self.load.insert(channel.clone(), 1),
        }
    }

    pub(crate) fn release(&mut self, channel: &Channel) {
        if let Some(n) = self.load.get_mut(channel) {
            *n = n.saturating_sub(1);
            if *n == 0 {
                self.load.remove(channel);
            }
        }
    }

    /// Counts an automatic offer against the agent's rate limit.
    pub(crate) fn paced(&mut self, at_ms: Millis) {
        if let Some(rate) = self.settings.rate {
            self.recent
                .retain(|made_ms| made_ms.saturating_add(rate.window_ms) > at_ms);
            self.recent.push(at_ms);
        }
        self.trim_recent();
    }

    /// Trims the agent's list of recent offer times to the number of offers that their rate limit allows per window.
    /// The oldest times are dropped first.
    pub(crate) fn trim_recent(&mut self) {
        let counted = self.settings.rate.map_or(0, |rate| usize::from(rate.max));
        let surplus = self.recent.len().saturating_sub(counted);
        self.recent.drain(..surplus);
    }

    /// Returns whether the agent's load is within their current capacity.
    pub(crate) fn fits(&self) -> bool {
        let capacity = &self.settings.capacity;
        let (mut lasting, mut interruptible) = (0u32, 0u32);
        for (channel, &n) in &self.load {
            match capacity.of(channel).filter(|c| c.interruptible) {
                Some(limits) => interruptible = interruptible.saturating_add(limits.cost.saturating_mul(n.into())),
                None => lasting += u32::from(n),
            }
        }
        self.used() <= capacity.total
            && interruptible <= capacity.interruptible
            && self.load.iter().all(|(channel, &n)| {
                capacity
                    .of(channel)
                    .is_some_and(|c| n <= c.concurrent_max && (!c.exclusive || lasting == 1))
            })
    }

    /// Returns whether the agent could take a conversation on `channel` if they had no other work.
    pub(crate) fn serves(&self, channel: &Channel) -> bool {
        self.settings.capacity.serves(channel)
    }

    /// Returns whether the agent is signed in and not disconnected.
    pub(crate) fn is_connected(&self) -> bool {
        !matches!(self.presence, Presence::Offline | Presence::Disconnected { .. })
    }

    pub(crate) fn supply(&self, agent: AgentId) -> Supply {
        Supply {
            agent,
            settings: self.settings.clone(),
            presence: self.presence.clone(),
            load: self.load.clone(),
            used: self.used(),
            idle_since_ms: self.idle_since_ms,
            signed_in_at_ms: self.signed_in_at_ms,
            recent: self.recent.clone(),
            handled_today: self.handled_today,
            today_since_ms: self.today_since_ms,
            speeds: self.speeds.clone(),
        }
    }

    /// Returns whether the agent's presence, load, settings or other inputs to routing decisions differ from `before`.
    pub(crate) fn supply_changed(&self, before: &Self) -> bool {
        self.presence != before.presence
            || self.load != before.load
            || self.idle_since_ms != before.idle_since_ms
            || self.signed_in_at_ms != before.signed_in_at_ms
            || self.recent != before.recent
            || self.handled_today != before.handled_today
            || self.today_since_ms != before.today_since_ms
            || self.speeds != before.speeds
            || (!Arc::ptr_eq(&self.settings, &before.settings) && self.settings != before.settings)
    }

    pub(crate) fn view(&self, agent: AgentId) -> AgentView {
        AgentView {
            agent,
            settings: self.settings.clone(),
            presence: self.presence.clone(),
            presence_since_ms: self.presence_since_ms,
            load: self.load.clone(),
            used: self.used(),
            idle_since_ms: self.idle_since_ms,
            agent_seq: self.agent_seq,
        }
    }
}

/// Returns the name of a presence status for use in rejection messages.
pub(crate) fn presence_name(presence: &Presence) -> &'static str {
    match presence {
        Presence::Offline => "offline",
        Presence::Available => "available",
        Presence::Away(_) => "away",
        Presence::Draining => "draining",
        Presence::Disconnected { .. } => "disconnected",
    }
}

/// The most recent items of an agent's event stream.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AgentStream {
    items: VecDeque<AgentItem>,
}

impl AgentStream {
    pub(crate) fn push(&mut self, item: AgentItem) {
        if self.items.len() == limits::AGENT_STREAM_WINDOW {
            self.items.pop_front();
        }
        self.items.push_back(item);
    }

    /// Returns whether any item in the agent's event stream refers to one of `customers`.
    pub(crate) fn names(&self, customers: &[CustomerId]) -> bool {
        let mut named = self.items.iter().filter_map(|item| item.kind.customer());
        named.any(|customer| customers.contains(customer))
    }

    /// Erases `customers` from the agent's event stream by replacing their IDs with empty strings.
    pub(crate) fn erase(&mut self, customers: &[CustomerId]) {
        let named = self.items.iter_mut().filter_map(|item| item.kind.customer_mut());
        named
            .filter(|customer| customers.contains(customer))
            .for_each(|customer| customer.0.clear());
    }

    /// Returns whether the agent gave a reason for declining a conversation that `is_erased`.
    pub(crate) fn has_reason(&self, is_erased: impl Fn(ConversationId) -> bool) -> bool {
        self.items.iter().any(|item| match &item.kind {
            AgentItemKind::OfferEnded {
                conversation,
                outcome: OfferOutcome::Declined { reason },
                ..
            } => !reason.is_empty() && is_erased(*conversation),
            _ => false,
        })
    }

    /// Clears the reasons that [`Self::has_reason`] finds.
    pub(crate) fn clear_reasons(&mut self, is_erased: impl Fn(ConversationId) -> bool) {
        for item in &mut self.items {
            if let AgentItemKind::OfferEnded {
                conversation,
                outcome: OfferOutcome::Declined { reason },
                ..
            } = &mut item.kind
                && is_erased(*conversation)
            {
                reason.clear();
            }
        }
    }

    pub(crate) fn items(&self) -> impl Iterator<Item = &AgentItem> {
        self.items.iter()
    }

    pub(crate) fn after(&self, after: u64, last: u64) -> Result<Vec<AgentItem>, StreamGap> {
        let first = self.items.front().map_or(last + 1, |item| item.agent_seq);
        if after > last || after + 1 < first {
            return Err(StreamGap { first, last });
        }
        Ok(self.items.iter().skip((after + 1 - first) as usize).cloned().collect())
    }
}
