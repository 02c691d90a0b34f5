//! Indexes waiting conversations for matching. Conversations with identical requirements are grouped into classes.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use super::bits::BitSet;
use super::hashing::IdMap;
use super::index::{Index, Relation, SharedChannel};
use super::order::{self, OrderInput, OrderKey};
use super::slab::NONE;
use crate::command::WaitEstimate;
use crate::ids::{AgentId, ConversationId, Millis};
use crate::limits::RETAINED_ESTIMATES_MAX;
use crate::settings::{Order, Requirement, Selector};
use crate::view::Demand;

/// The cleanup threshold for empty classes (groups of conversations with identical requirements), which stay cached
/// because they often fill again. Cleanup runs when the number of empty classes exceeds this value plus half the total
/// number of classes.
const RETAINED_EMPTY_CLASSES: usize = 256;

/// A waiting conversation. The struct is compact because there can be a million of them.
#[derive(Debug)]
pub(super) struct Waiting {
    pub(super) conversation: ConversationId,
    pub(super) since_ms: Millis,
    pub(super) arrival: u64,
    pub(super) sla_due_ms: Option<std::num::NonZeroU64>,
    pub(super) class: u32,
    /// The conversation's epoch, a counter that increases with each offer and assignment. It seeds weighted random
    /// assignment.
    pub(super) offers: u32,
    pub(super) priority: u8,
    pub(super) expedited: bool,
    /// Whether the conversation is on hold because the customer has disconnected.
    pub(super) held: bool,
    /// Whether the conversation arrived outside business hours. It has a position but is not offered until the queue
    /// opens.
    pub(super) awaits_opening: bool,
    /// Whether the conversation is left for an agent to pick.
    pub(super) awaits_pick: bool,
    /// Whether the automation rules must be evaluated on the conversation first.
    pub(super) awaits_rules: bool,
    /// The handle of a preferred agent who was skipped because they could not be available in time, or [`NONE`].
    pub(super) skipped_agent: u32,
    /// Whether an offer of the conversation has been proposed and is still pending.
    pub(super) proposed: bool,
    /// Whether offers of this conversation are delayed because the last attempt failed. An update to the conversation
    /// ends the delay early.
    pub(super) in_backoff: bool,
    /// The wait estimate made when the conversation entered the queue, kept for comparison with its actual wait.
    pub(super) remembered: RecordedEstimate,
}

/// A conversation's initial wait estimate, stored compactly for comparison with its actual wait.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum RecordedEstimate {
    /// No estimate was possible, or the conversation began to wait before this queue manager started.
    #[default]
    Nothing,
    /// The conversation has just arrived and has no estimate yet. If it is offered immediately, its estimate is only
    /// the time to accept an offer.
    New,
    Estimate {
        p50_ms: u32,
        p90_ms: u32,
    },
}

impl From<Option<WaitEstimate>> for RecordedEstimate {
    fn from(estimate: Option<WaitEstimate>) -> Self {
        let short = |ms: u64| u32::try_from(ms).unwrap_or(u32::MAX);
        estimate.map_or(Self::Nothing, |estimate| Self::Estimate {
            p50_ms: short(estimate.p50_ms),
            p90_ms: short(estimate.p90_ms),
        })
    }
}

impl RecordedEstimate {
    pub(super) fn estimate(self) -> Option<WaitEstimate> {
        match self {
            Self::Nothing => None,
            Self::New => None,
            Self::Estimate { p50_ms, p90_ms } => Some(WaitEstimate {
                p50_ms: p50_ms.into(),
                p90_ms: p90_ms.into(),
            }),
        }
    }
}

/// A conversation's initial wait estimate, its queue's handle, and the time at which it was offered.
type StoredEstimate = (RecordedEstimate, u32, Millis);

/// The initial wait estimates of offered conversations. Holds at most [`RETAINED_ESTIMATES_MAX`] entries and evicts the
/// oldest first.
#[derive(Debug, Default)]
pub(super) struct StoredEstimates {
    by_conversation: IdMap<ConversationId, (u64, StoredEstimate)>,
    in_order: VecDeque<(u64, ConversationId)>,
    last: u64,
}

impl StoredEstimates {
    fn insert(&mut self, conversation: ConversationId, kept: StoredEstimate) {
        self.last += 1;
        self.by_conversation.insert(conversation, (self.last, kept));
        self.in_order.push_back((self.last, conversation));
        if self.in_order.len() > RETAINED_ESTIMATES_MAX
            && let Some((number, conversation)) = self.in_order.pop_front()
            && self
                .by_conversation
                .get(&conversation)
                .is_some_and(|(kept, _)| *kept == number)
        {
            self.by_conversation.remove(&conversation);
        }
    }

    /// Removes and returns a conversation's estimate, when the conversation returns to the queue or is assigned.
    pub(super) fn take(&mut self, conversation: ConversationId) -> Option<StoredEstimate> {
        self.by_conversation.remove(&conversation).map(|(_, kept)| kept)
    }
}

impl Waiting {
    pub(super) fn place(&self) -> OrderInput {
        OrderInput {
            expedited: self.expedited,
            priority: self.priority,
            since_ms: self.since_ms,
            arrival: self.arrival,
            sla_due_ms: self.sla_due_ms.map(u64::from),
        }
    }

    pub(super) fn may_be_offered(&self) -> bool {
        self.has_place() && !self.awaits_opening
    }

    /// Returns whether this conversation is counted when computing the queue positions of the conversations behind it.
    fn has_place(&self) -> bool {
        !self.held && !self.awaits_pick && !self.awaits_rules && !self.proposed && !self.in_backoff
    }
}

/// The requirements that an agent must meet to take a conversation. Conversations with equal keys share one cached
/// eligibility result (`Spec`).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SpecKey {
    pub(super) queue: u32,
    pub(super) channel: SharedChannel,
    pub(super) required: Arc<[Requirement]>,
    pub(super) preferred: Arc<[Requirement]>,
    /// The conditions on the agent's attributes, sorted.
    pub(super) selectors: Arc<[Selector]>,
    /// A bit mask of the tiers of backup agents that have become eligible for this particular conversation. Excludes
    /// tiers that serve the whole queue.
    pub(super) rings: u8,
}

#[derive(Debug)]
pub(super) struct Spec {
    pub(super) key: SpecKey,
    pub(super) classes: Vec<u32>,
    /// Whether each of the queue's agent profiles (groups of interchangeable agents) meets these requirements, sorted
    /// by profile handle.
    pub(super) relations: Vec<Relation>,
    /// The handles of the pools (groups of interchangeable agents) that meet these requirements.
    pub(super) row: BitSet,
}

/// The key that groups waiting conversations into a class. Conversations in a class have identical requirements and can
/// be offered to the same agents.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ClassKey {
    pub(super) spec: u32,
    /// The preferred agent for whom the conversations are reserved, if any.
    pub(super) only: Option<AgentId>,
    /// The agents who are temporarily excluded, for example after declining an offer. Sorted by ID.
    pub(super) excluded: Box<[AgentId]>,
    /// The priority of the conversations, if the queue's order sorts each priority separately.
    pub(super) band: Option<u8>,
}

#[derive(Debug)]
pub(super) struct Class {
    pub(super) key: ClassKey,
    /// The number of waiting conversations in this group, including those that cannot be offered to an agent now.
    pub(super) members: u32,
    /// The conversations that can be offered now, as `(sort key, handle)`.
    pub(super) order: BTreeSet<(OrderKey, u32)>,
}

impl Index {
    /// Adds or updates a waiting conversation. `proposed` is whether it has a pending offer.
    pub(super) fn put_demand(&mut self, demand: &Demand, proposed: bool) {
        let class = self.class(demand);
        let slot = match self.waiting_of.get(&demand.conversation) {
            Some(&slot) => {
                self.delist(slot);
                self.leave_class(slot);
                slot
            }
            None => {
                let kept = self.estimates.take(demand.conversation);
                if kept.is_none() {
                    self.newcomers.push(demand.conversation);
                    let queue = self.queue_of_class[class as usize];
                    self.queues[queue as usize]
                        .recent_arrivals
                        .add(demand.priority, self.now_ms);
                }
                let slot = self.waiting.insert(Waiting {
                    conversation: demand.conversation,
                    since_ms: 0,
                    arrival: 0,
                    sla_due_ms: None,
                    class,
                    offers: 0,
                    priority: 0,
                    expedited: false,
                    held: false,
                    awaits_opening: false,
                    awaits_pick: false,
                    awaits_rules: false,
                    skipped_agent: NONE,
                    proposed: false,
                    in_backoff: false,
                    remembered: kept.map_or(RecordedEstimate::New, |(remembered, ..)| remembered),
                });
                self.waiting_of.insert(demand.conversation, slot);
                slot
            }
        };
        let skipped_agent = demand.skipped_agent.and_then(|agent| self.agent_of.get(&agent));
        let skipped_agent = skipped_agent.copied().unwrap_or(NONE);
        let waiting = &mut self.waiting[slot];
        waiting.since_ms = demand.since_ms;
        waiting.arrival = demand.arrival;
        waiting.sla_due_ms = demand.sla_due_ms.and_then(std::num::NonZeroU64::new);
        waiting.offers = u32::try_from(demand.offers).unwrap_or(u32::MAX);
        waiting.priority = demand.priority;
        waiting.expedited = demand.expedited;
        waiting.held = demand.held;
        waiting.awaits_pick = demand.awaits_pick;
        waiting.awaits_rules = demand.awaits_rules;
        waiting.awaits_opening = demand.awaits_opening;
        waiting.skipped_agent = skipped_agent;
        waiting.proposed = proposed;
        waiting.in_backoff = false;
        self.join_class(slot, class);
    }

    fn join_class(&mut self, slot: u32, class: u32) {
        self.waiting[slot].class = class;
        self.classes[class].members += 1;
        self.empty_classes.remove(&class);
        self.enlist(slot);
    }

    /// Removes all of a queue's conversations from their classes (groups with identical requirements), and returns
    /// their handles for [`Self::join_bands`].
    pub(super) fn leave_bands(&mut self, queue: u32) -> Vec<u32> {
        let slots = self.waiting.iter();
        let slots: Vec<u32> = slots
            .filter(|(_, waiting)| self.queue_of_class[waiting.class as usize] == queue)
            .map(|(slot, _)| slot)
            .collect();
        for &slot in &slots {
            self.delist(slot);
            self.leave_class(slot);
        }
        slots
    }

    /// Regroups conversations into classes (groups with identical requirements) after their queue's ordering rule
    /// changed. `slots` holds the conversations' handles.
    pub(super) fn join_bands(&mut self, slots: Vec<u32>) {
        for slot in slots {
            let waiting = &self.waiting[slot];
            let key = ClassKey {
                band: order::band(self.order_of(waiting.class), waiting.priority),
                ..self.classes[waiting.class].key.clone()
            };
            let class = self.class_of_key(key);
            self.join_class(slot, class);
        }
    }

    /// Removes a conversation that is no longer waiting, and saves its initial estimate in case it returns.
    pub(super) fn end_demand(&mut self, conversation: ConversationId) {
        let Some(slot) = self.waiting_of.remove(&conversation) else {
            return;
        };
        self.delist(slot);
        self.leave_class(slot);
        let waiting = &self.waiting[slot];
        let queue = self.queue_of_class[waiting.class as usize];
        self.estimates
            .insert(conversation, (waiting.remembered, queue, self.observed_at_ms));
        self.waiting.remove(slot);
        if self.empty_classes.len() > RETAINED_EMPTY_CLASSES + self.classes.len() / 2 {
            self.sweep_classes();
        }
    }

    /// Applies `change` to the flags that prevent a conversation from being offered, and updates the index to match.
    pub(super) fn withhold(&mut self, conversation: ConversationId, change: impl FnOnce(&mut Waiting)) {
        if let Some(&slot) = self.waiting_of.get(&conversation) {
            self.delist(slot);
            change(&mut self.waiting[slot]);
            self.enlist(slot);
        }
    }

    fn leave_class(&mut self, slot: u32) {
        let handle = self.waiting[slot].class;
        let class = &mut self.classes[handle];
        class.members -= 1;
        if class.members == 0 {
            self.empty_classes.insert(handle);
        }
    }

    pub(super) fn order_of(&self, class: u32) -> &Order {
        &self.queues[self.queue_of_class[class as usize] as usize].order
    }

    /// Adds a conversation to its queue's position index and, if it can be offered now, makes it available for
    /// matching. `slot` is the conversation's handle.
    pub(super) fn enlist(&mut self, slot: u32) {
        let waiting = &self.waiting[slot];
        if waiting.has_place() {
            self.list(slot, true);
        }
        let waiting = &self.waiting[slot];
        if !waiting.may_be_offered() {
            return;
        }
        let class = waiting.class;
        let key = OrderKey::within(self.order_of(class), &waiting.place());
        self.classes[class].order.insert((key, slot));
        if key < self.heads[class as usize] {
            self.heads[class as usize] = key;
            self.queue_heads.moved(class);
        } else {
            self.queue_heads.review(class);
        }
        self.nonempty.insert(class);
        self.fresh_classes.insert(class);
    }

    /// Adds a conversation to its queue's position index if `on` is true, and removes it otherwise. Also updates the
    /// queue's length. `slot` is the conversation's handle.
    fn list(&mut self, slot: u32, on: bool) {
        let waiting = &self.waiting[slot];
        let handle = self.queue_of_class[waiting.class as usize];
        let queue = &mut self.queues[handle as usize];
        let offered = u32::from(!waiting.awaits_opening);
        if on {
            queue.listed += offered;
            queue.lanes.insert(&waiting.place());
        } else {
            queue.listed -= offered;
            queue.lanes.remove(&waiting.place());
        }
        self.touch(handle);
    }

    /// Removes a conversation from its queue's position index and makes it unavailable for matching. `slot` is the
    /// conversation's handle.
    pub(super) fn delist(&mut self, slot: u32) {
        let waiting = &self.waiting[slot];
        if waiting.has_place() {
            self.list(slot, false);
        }
        let waiting = &self.waiting[slot];
        if !waiting.may_be_offered() {
            return;
        }
        let handle = waiting.class;
        let key = OrderKey::within(self.order_of(handle), &waiting.place());
        self.classes[handle].order.remove(&(key, slot));
        self.renew_head(handle);
    }

    /// Removes the first conversation of a class (group with identical requirements) from the queue, so that it is not
    /// matched again.
    pub(super) fn pop_head(&mut self, handle: u32) {
        if let Some((_, slot)) = self.classes[handle].order.pop_first() {
            self.list(slot, false);
        }
        self.renew_head(handle);
    }

    fn renew_head(&mut self, handle: u32) {
        let class = &self.classes[handle];
        let head = class.order.first().map_or(OrderKey::LAST, |(key, _)| *key);
        self.heads[handle as usize] = head;
        self.queue_heads.moved(handle);
        if class.order.is_empty() {
            self.nonempty.remove(handle);
        }
    }

    /// Re-sorts a class (group of conversations with identical requirements) after its queue's ordering rule changed.
    pub(super) fn reorder_class(&mut self, handle: u32) {
        let order = self.order_of(handle).clone();
        if order::is_common(&order) {
            self.apart.remove(handle);
        } else {
            self.apart.insert(handle);
        }
        let class = &mut self.classes[handle];
        let slots: Vec<u32> = class.order.iter().map(|(_, slot)| *slot).collect();
        class.order = slots
            .into_iter()
            .map(|slot| (OrderKey::within(&order, &self.waiting[slot].place()), slot))
            .collect();
        let head = class.order.first().map_or(OrderKey::LAST, |(key, _)| *key);
        self.heads[handle as usize] = head;
    }

    fn class(&mut self, demand: &Demand) -> u32 {
        let spec = self.spec(demand);
        let key = ClassKey {
            spec,
            only: demand.only,
            excluded: demand.excluded.as_slice().into(),
            band: order::band(&self.queues[self.specs[spec].key.queue as usize].order, demand.priority),
        };
        self.class_of_key(key)
    }

    fn class_of_key(&mut self, key: ClassKey) -> u32 {
        let spec = key.spec;
        if let Some(&class) = self.class_of.get(&key) {
            return class;
        }
        let class = self.classes.insert(Class {
            key: key.clone(),
            members: 0,
            order: BTreeSet::new(),
        });
        self.queues[self.specs[spec].key.queue as usize].classes.insert(class);
        if self.queue_of_class.len() <= class as usize {
            self.queue_of_class.resize(class as usize + 1, NONE);
            self.heads.resize(class as usize + 1, OrderKey::LAST);
        }
        self.queue_of_class[class as usize] = self.specs[spec].key.queue;
        self.empty_classes.insert(class);
        self.specs[spec].classes.push(class);
        match key.only {
            Some(agent) => self.only_classes.entry(agent).or_default().push(class),
            None => {
                for pool in self.specs[spec].row.iter() {
                    self.pools[pool].row.insert(class);
                    self.reached.remove(pool);
                }
            }
        }
        if !order::is_common(self.order_of(class)) {
            self.apart.insert(class);
        }
        self.class_of.insert(key, class);
        class
    }

    fn spec(&mut self, demand: &Demand) -> u32 {
        let queue = self.queue(demand.queue);
        let key = SpecKey {
            queue,
            channel: Arc::new(demand.channel.clone()),
            required: Arc::clone(&demand.required),
            preferred: Arc::clone(&demand.preferred),
            selectors: Arc::clone(&demand.selectors),
            rings: demand.rings,
        };
        if let Some(&spec) = self.spec_of.get(&key) {
            return spec;
        }
        let spec = self.specs.insert(Spec {
            key: key.clone(),
            classes: Vec::new(),
            relations: Vec::new(),
            row: BitSet::default(),
        });
        self.queues[queue as usize].specs.insert(spec);
        self.spec_of.insert(key, spec);
        self.relate_spec(spec);
        spec
    }

    /// Frees cached classes (groups of conversations with identical requirements) that are empty, along with any
    /// requirement sets that become unused.
    pub(super) fn sweep_classes(&mut self) {
        for handle in std::mem::take(&mut self.empty_classes) {
            let Some(class) = self.classes.remove(handle) else {
                continue;
            };
            self.class_of.remove(&class.key);
            for bits in [
                &mut self.fresh_classes,
                &mut self.reach,
                &mut self.unmatchable,
                &mut self.apart,
                &mut self.queues[self.queue_of_class[handle as usize] as usize].classes,
            ] {
                bits.remove(handle);
            }
            if let Some(agent) = class.key.only
                && let Some(classes) = self.only_classes.get_mut(&agent)
            {
                classes.retain(|&other| other != handle);
                if classes.is_empty() {
                    self.only_classes.remove(&agent);
                }
            }
            let spec = &mut self.specs[class.key.spec];
            for pool in spec.row.iter() {
                self.pools[pool].row.remove(handle);
            }
            spec.classes.retain(|&other| other != handle);
            if spec.classes.is_empty()
                && let Some(spec) = self.specs.remove(class.key.spec)
            {
                self.queues[spec.key.queue as usize].specs.remove(&class.key.spec);
                self.spec_of.remove(&spec.key);
            }
        }
    }
}
