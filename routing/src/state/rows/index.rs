//! Indexes derived from the rows for fast lookups. Snapshots omit them, and they are rebuilt on restore.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::agent::Agent;
use super::conversation::{Conversation, RoutingRequirements};
use super::interned::Interned;
use super::queue::Queue;
use crate::channels::ChannelAddress;
use crate::command::Value;
use crate::event::Phase;
use crate::ids::{AgentId, Channel, ConversationId, CustomerId, Millis, QueueId};

/// Conversations per phase.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct PhaseCounts {
    pub waiting: u32,
    pub offered: u32,
    pub assigned: u32,
    pub paused: u32,
    pub wrap_up: u32,
    pub closed: u32,
    pub scheduled: u32,
}

impl PhaseCounts {
    fn of(&mut self, phase: Phase) -> &mut u32 {
        match phase {
            Phase::Waiting => &mut self.waiting,
            Phase::Offered => &mut self.offered,
            Phase::Assigned => &mut self.assigned,
            Phase::Paused => &mut self.paused,
            Phase::WrapUp => &mut self.wrap_up,
            Phase::Closed => &mut self.closed,
            Phase::Scheduled => &mut self.scheduled,
        }
    }

    /// Waiting and offered: what the cap on a queue's length counts.
    pub fn in_queue(&self) -> u32 {
        self.waiting + self.offered
    }

    /// All but the closed.
    pub fn open(&self) -> u32 {
        self.in_queue() + self.assigned + self.paused + self.wrap_up + self.scheduled
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct InQueue {
    pub counts: PhaseCounts,
    /// Waiting and offered, by priority, oldest first. Without empty ones.
    pub classes: BTreeMap<u8, BTreeSet<WaitingKey>>,
}

/// By the queue that they want into.
pub(crate) type DeferredByQueue = BTreeMap<QueueId, BTreeSet<WaitingKey>>;

/// Since when, tie, who.
pub(crate) type WaitingKey = (Millis, u64, ConversationId);

impl InQueue {
    /// Of all priorities.
    pub(crate) fn oldest(&self) -> Option<WaitingKey> {
        self.classes.values().filter_map(|class| class.first()).min().copied()
    }

    /// So many of the oldest of all priorities, oldest first.
    pub(crate) fn oldest_of_all(&self, most: usize) -> Vec<WaitingKey> {
        let of_each = self.classes.values().flat_map(|class| class.iter().take(most));
        let mut oldest: Vec<WaitingKey> = of_each.copied().collect();
        oldest.sort_unstable();
        oldest.truncate(most);
        oldest
    }

    fn put(&mut self, row: &Conversation) {
        let class = self.classes.entry(row.priority).or_default();
        class.insert((row.since_ms, row.arrival, row.id));
    }

    fn take(&mut self, row: &Conversation) {
        if let Some(class) = self.classes.get_mut(&row.priority) {
            class.remove(&(row.since_ms, row.arrival, row.id));
            if class.is_empty() {
                self.classes.remove(&row.priority);
            }
        }
    }
}

impl Queue {
    /// Whether one more may come: the length counts who waits and who is offered, the age is that of the oldest of them.
    pub(crate) fn admits(&self, now: Option<&InQueue>, at_ms: Millis) -> bool {
        let Some(now) = now else { return true };
        let (length_max, wait_max_ms) = (self.settings.length_max, self.settings.wait_max_ms);
        let short = length_max == 0 || now.counts.in_queue() < length_max;
        let quick = || {
            now.oldest()
                .is_none_or(|(since_ms, ..)| at_ms.saturating_sub(since_ms) <= wait_max_ms)
        };
        short && (wait_max_ms == 0 || quick())
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Index {
    pub customers: BTreeSet<(Arc<CustomerId>, ConversationId)>,
    /// The conversations of each external participant, by address.
    pub external_participants: BTreeSet<(ChannelAddress, ConversationId)>,
    /// Whoever has to do with it: offered, owner, participant, invited, waited for until they return.
    pub owners: BTreeSet<(AgentId, ConversationId)>,
    /// Paused, and go on by themselves once their owner has room; of each owner the oldest first.
    pub returning: BTreeSet<(AgentId, Millis, u64, ConversationId)>,
    pub queues: BTreeMap<QueueId, InQueue>,
    /// Who is waited for alone, and by whom.
    pub awaited: BTreeSet<(AgentId, ConversationId)>,
    pub deferred: DeferredByQueue,
    /// Conversations that exclude an agent because of a transfer.
    pub transferred: BTreeSet<ConversationId>,
    pub counts: PhaseCounts,
    pub agent_names: BTreeMap<String, AgentId>,
    pub queue_names: BTreeMap<String, QueueId>,
    /// Channels that agents serve, and how many of them.
    pub served: BTreeMap<Channel, u32>,
    /// The number of agents that also take channels they do not list.
    pub serving_other_channels: u32,
    pub channels: Interned<Channel>,
    pub needs: Interned<RoutingRequirements>,
    pub rules: Interned<String>,
    no_attributes: Arc<BTreeMap<String, Value>>,
}

impl Index {
    /// As rows hold them: one allocation for all that have none.
    pub(crate) fn attributes(&self, given: Arc<BTreeMap<String, Value>>) -> Arc<BTreeMap<String, Value>> {
        if given.is_empty() {
            self.no_attributes.clone()
        } else {
            given
        }
    }

    /// Each part moves only when what it is made of does: the usual command, a message in a chat, moves none.
    pub(crate) fn conversation(&mut self, before: Option<&Conversation>, after: Option<&Conversation>) {
        let place = |c: &Conversation| (c.stage.phase(), c.queue, c.since_ms, c.arrival, c.priority);
        let whose = |c: &Conversation| {
            (
                c.stage.agent(),
                c.returns,
                c.offers.only,
                c.deferred(),
                c.since_ms,
                c.arrival,
            )
        };
        let (mut moved, mut changed_hands, mut asks_anew, mut is_another) = (true, true, true, true);
        if let (Some(a), Some(b)) = (before, after) {
            moved = place(a) != place(b);
            changed_hands =
                whose(a) != whose(b) || a.offers.also_offered != b.offers.also_offered || a.extras != b.extras;
            asks_anew = !Arc::ptr_eq(&a.needs, &b.needs);
            is_another =
                !Arc::ptr_eq(&a.customer, &b.customer) || !Arc::ptr_eq(&a.channel, &b.channel) || a.rule != b.rule;
        }
        let [had, has] =
            [before, after].map(|row| row.map_or(&[][..], |row| &row.features().external_participants[..]));
        if let Some(id) = before.or(after).map(|row| row.id).filter(|_| had != has) {
            for participant in had {
                self.external_participants.remove(&(participant.reach.clone(), id));
            }
            let added = has.iter().map(|participant| (participant.reach.clone(), id));
            self.external_participants.extend(added);
        }
        let is_transferred = |row: &&Conversation| !row.transferred_by().is_empty();
        match (before.filter(is_transferred), after.filter(is_transferred)) {
            (None, Some(row)) => _ = self.transferred.insert(row.id),
            (Some(row), None) => _ = self.transferred.remove(&row.id),
            _ => {}
        }
        // All that goes before all that comes: parts of a row may stand in both.
        if let Some(row) = before {
            if moved {
                self.leave(row);
            }
            if changed_hands {
                self.disown(row);
            }
            if asks_anew {
                self.needs.drop_one(&row.needs);
            }
            if is_another {
                self.customers.remove(&(row.customer.clone(), row.id));
                self.channels.drop_one(&row.channel);
                row.rule.iter().for_each(|rule| self.rules.drop_one(rule));
            }
        }
        let Some(row) = after else { return };
        if moved {
            self.enter(row);
        }
        if changed_hands {
            self.owners.extend(row.involved().map(|agent| (agent, row.id)));
            self.returning.extend(row.returning());
            self.awaited.extend(row.offers.only.map(|agent| (agent, row.id)));
            if let Some((queue, place)) = row.deferred() {
                self.deferred.entry(queue).or_default().insert(place);
            }
        }
        if asks_anew {
            self.needs.hold(&row.needs);
        }
        if is_another {
            self.customers.insert((row.customer.clone(), row.id));
            self.channels.hold(&row.channel);
            row.rule.iter().for_each(|rule| self.rules.hold(rule));
        }
    }

    fn enter(&mut self, row: &Conversation) {
        *self.counts.of(row.stage.phase()) += 1;
        if let Some(queue) = row.queue {
            let queue = self.queues.entry(queue).or_default();
            *queue.counts.of(row.stage.phase()) += 1;
            if row.in_queue() {
                queue.put(row);
            }
        }
    }

    fn leave(&mut self, row: &Conversation) {
        *self.counts.of(row.stage.phase()) -= 1;
        if let Some(id) = row.queue
            && let Some(queue) = self.queues.get_mut(&id)
        {
            *queue.counts.of(row.stage.phase()) -= 1;
            if row.in_queue() {
                queue.take(row);
            }
            if queue.counts == PhaseCounts::default() {
                self.queues.remove(&id);
            }
        }
    }

    fn disown(&mut self, row: &Conversation) {
        for agent in row.involved() {
            self.owners.remove(&(agent, row.id));
        }
        if let Some(place) = row.returning() {
            self.returning.remove(&place);
        }
        if let Some(agent) = row.offers.only {
            self.awaited.remove(&(agent, row.id));
        }
        if let Some((queue, place)) = row.deferred()
            && let Some(deferred) = self.deferred.get_mut(&queue)
        {
            deferred.remove(&place);
            if deferred.is_empty() {
                self.deferred.remove(&queue);
            }
        }
    }

    pub(crate) fn agent(&mut self, id: AgentId, before: Option<&Agent>, after: Option<&Agent>) {
        rename(
            &mut self.agent_names,
            id,
            before.map(|a| &*a.settings.name),
            after.map(|a| &*a.settings.name),
        );
        if let (Some(before), Some(after)) = (before, after)
            && Arc::ptr_eq(&before.settings, &after.settings)
        {
            return;
        }
        let channels = |agent: Option<&'_ Agent>| {
            agent.map_or_else(Vec::new, |agent| {
                agent.settings.capacity.channels.keys().cloned().collect()
            })
        };
        let takes_others = |agent: Option<&Agent>| agent.is_some_and(|agent| agent.settings.capacity.other_channels);
        self.serving_other_channels += u32::from(takes_others(after));
        self.serving_other_channels -= u32::from(takes_others(before));
        for channel in channels(after) {
            *self.served.entry(channel).or_default() += 1;
        }
        for channel in channels(before) {
            if let Some(agents) = self.served.get_mut(&channel) {
                *agents -= 1;
                if *agents == 0 {
                    self.served.remove(&channel);
                }
            }
        }
    }

    pub(crate) fn queue(&mut self, id: QueueId, before: Option<&Queue>, after: Option<&Queue>) {
        rename(
            &mut self.queue_names,
            id,
            before.map(|q| &*q.settings.name),
            after.map(|q| &*q.settings.name),
        );
    }
}

/// Within one command a name may go from one row to another: only whoever has it loses it.
fn rename<Id: PartialEq>(names: &mut BTreeMap<String, Id>, id: Id, before: Option<&str>, after: Option<&str>) {
    if before == after {
        return;
    }
    if let Some(name) = before
        && names.get(name) == Some(&id)
    {
        names.remove(name);
    }
    if let Some(name) = after {
        names.insert(name.to_owned(), id);
    }
}
