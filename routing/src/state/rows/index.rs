//! Indexes derived from the rows for fast lookups. Snapshots omit them, and they are rebuilt on restore.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::agent::Agent;
use super::conversation::{Conversation, RoutingRequirements};
use super::interned::Interned;
use super::queue::Queue;
use crate::command::Value;
use crate::conversation::channels::ChannelAddress;
use crate::event::Phase;
use crate::ids::{AgentId, Channel, ConversationId, CustomerId, Millis, QueueId};

/// The number of conversations in each lifecycle phase.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PhaseCounts {
    /// The number of conversations that are waiting in a queue with no pending offer.
    pub waiting: u32,
    /// The number of conversations with a pending offer to an agent.
    pub offered: u32,
    /// The number of conversations that an agent is actively handling.
    pub assigned: u32,
    /// The number of conversations that are assigned but paused, and use none of the agent's capacity.
    pub paused: u32,
    /// The number of conversations that have ended and whose agent is still in wrap-up.
    pub wrap_up: u32,
    /// The number of conversations that are closed but still in memory.
    pub closed: u32,
    /// The number of conversations that are snoozed or scheduled to enter a queue later.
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

    /// Returns the number of waiting and offered conversations. A queue's length limit applies to this number.
    pub fn in_queue(&self) -> u32 {
        self.waiting + self.offered
    }

    /// Returns the number of conversations in all phases except closed.
    pub fn open(&self) -> u32 {
        self.in_queue() + self.assigned + self.paused + self.wrap_up + self.scheduled
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct InQueue {
    pub counts: PhaseCounts,
    /// The waiting and offered conversations by priority, oldest first. Priorities with none are omitted.
    pub classes: BTreeMap<u8, BTreeSet<WaitingKey>>,
}

/// The conversations that are waiting to enter a queue that cannot accept them yet, grouped by that queue.
pub(crate) type DeferredByQueue = BTreeMap<QueueId, BTreeSet<WaitingKey>>;

/// The sort key of a waiting conversation: the time that it began to wait, its arrival number as a tie-breaker, and its
/// ID.
pub(crate) type WaitingKey = (Millis, u64, ConversationId);

impl InQueue {
    /// Returns the longest-waiting conversation across all priorities.
    pub(crate) fn oldest(&self) -> Option<WaitingKey> {
        self.classes.values().filter_map(|class| class.first()).min().copied()
    }

    /// Returns up to `most` of the longest-waiting conversations across all priorities, oldest first.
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
    /// Returns whether the queue can accept another conversation, given its limits on length and longest wait. Both
    /// waiting and offered conversations count toward the limits.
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
    pub numbers: BTreeSet<(u64, ConversationId)>,
    /// The conversations that include an external participant (a third party reached over a channel such as SMS), by
    /// that participant's address.
    pub external_participants: BTreeSet<(ChannelAddress, ConversationId)>,
    /// The conversations that each agent is involved in. See [`Conversation::involved`].
    pub owners: BTreeSet<(AgentId, ConversationId)>,
    /// The paused conversations that resume once their assignee has capacity, by assignee and then oldest first.
    pub returning: BTreeSet<(AgentId, Millis, u64, ConversationId)>,
    pub queues: BTreeMap<QueueId, InQueue>,
    /// The conversations that are waiting for one specific agent, by agent.
    pub awaited: BTreeSet<(AgentId, ConversationId)>,
    pub deferred: DeferredByQueue,
    /// The transferred conversations that must not yet be offered back to an agent who transferred them.
    pub transferred: BTreeSet<ConversationId>,
    /// The conversations with files that must still be downloaded.
    pub downloading: BTreeSet<ConversationId>,
    pub counts: PhaseCounts,
    pub agent_names: BTreeMap<String, AgentId>,
    pub queue_members: BTreeSet<(QueueId, AgentId)>,
    pub team_members: BTreeSet<(String, AgentId)>,
    /// The number of open conversations of anonymous visitors.
    pub open_for_visitors: usize,
    pub queue_names: BTreeMap<String, QueueId>,
    /// For each channel, the number of agents whose capacity settings list it.
    pub served: BTreeMap<Channel, u32>,
    /// The number of agents who accept any channel, including those not listed in their capacity settings.
    pub serving_other_channels: u32,
    pub channels: Interned<Channel>,
    pub needs: Interned<RoutingRequirements>,
    pub rules: Interned<String>,
    no_attributes: Arc<BTreeMap<String, Value>>,
}

impl Index {
    /// Returns the attribute map `given`, or a shared empty map if `given` is empty. This saves an allocation for each
    /// conversation without attributes.
    pub(crate) fn attributes(&self, given: Arc<BTreeMap<String, Value>>) -> Arc<BTreeMap<String, Value>> {
        if given.is_empty() {
            self.no_attributes.clone()
        } else {
            given
        }
    }

    /// Updates the indexes after a conversation is added, changed or removed. Only indexes whose keys changed are
    /// touched, which for most messages is none.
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
        let (mut moved, mut changed_hands, mut needs_changed, mut is_another) = (true, true, true, true);
        if let (Some(a), Some(b)) = (before, after) {
            moved = place(a) != place(b);
            changed_hands =
                whose(a) != whose(b) || a.offers.also_offered != b.offers.also_offered || a.extras != b.extras;
            needs_changed = !Arc::ptr_eq(&a.needs, &b.needs);
            is_another =
                !Arc::ptr_eq(&a.customer, &b.customer) || !Arc::ptr_eq(&a.channel, &b.channel) || a.rule != b.rule;
        }
        let [numbered, renumbered] = [before, after].map(|row| row.map(|row| (row.tracking.number, row.id)));
        if numbered != renumbered {
            if let Some(key) = numbered {
                self.numbers.remove(&key);
            }
            self.numbers.extend(renumbered);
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
        let is_downloading = |row: &&Conversation| !row.delivery().downloads.is_empty();
        match (before.filter(is_downloading), after.filter(is_downloading)) {
            (None, Some(row)) => _ = self.downloading.insert(row.id),
            (Some(row), None) => _ = self.downloading.remove(&row.id),
            _ => {}
        }
        if moved || is_another {
            let count = |row: Option<&Conversation>| {
                usize::from(row.is_some_and(|row| row.open() && row.customer.is_visitor()))
            };
            self.open_for_visitors = self.open_for_visitors + count(after) - count(before);
        }
        // Remove all old entries before inserting new ones, because an old and a new entry may be equal.
        if let Some(row) = before {
            if moved {
                self.leave(row);
            }
            if changed_hands {
                self.disown(row);
            }
            if needs_changed {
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
        if needs_changed {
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
        self.memberships(id, before, after);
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

    fn memberships(&mut self, id: AgentId, before: Option<&Agent>, after: Option<&Agent>) {
        if let Some(Agent { settings, .. }) = before {
            for queue in settings.queues.keys() {
                self.queue_members.remove(&(*queue, id));
            }
            for team in &settings.teams {
                self.team_members.remove(&(team.clone(), id));
            }
        }
        if let Some(Agent { settings, .. }) = after {
            self.queue_members
                .extend(settings.queues.keys().map(|queue| (*queue, id)));
            self.team_members
                .extend(settings.teams.iter().map(|team| (team.clone(), id)));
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

/// Updates a name-to-ID index when the name of `id` changes. The old name is removed only if it still maps to `id`,
/// because the same command may have given that name to another agent or queue.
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
