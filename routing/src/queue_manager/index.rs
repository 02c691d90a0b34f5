//! The index that matches conversations to agents.
//!
//! Conversations with the same requirements form a *class*, and interchangeable agents form a *profile*. A bit matrix
//! records which profiles can serve which classes.
//!
//! ```text
//!   conversation ∈ class ── spec (queue, channel, skills) ──┐ row: pools that can serve it
//!                                                           ├─ compatibility, a bit matrix
//!   agent ∈ profile ─── pool (profile, channel) ────────────┘ row: classes that it can serve
//! ```
//!
//! The tests check these invariants against a naive quadratic implementation:
//!
//! 1. A conversation is in its class's `order` if and only if it can be offered now. It must not be held, proposed, in
//!    backoff or waiting for the queue to open.
//! 2. An agent is in a pool if and only if they can take another conversation on that channel, counting reservations.
//! 3. After [`Index::next_choice`] returns `None`, no conversation that can be offered has a free agent. Only new
//!    conversations (`fresh_classes`) and newly free agents (`fresh_pools`) can change that, so only those are
//!    examined.
//! 4. Each choice equals the naive one. Every queue nominates its first conversation that a free agent can take, the
//!    cross-queue policy (`cross.rs`) selects a nominee, and the queue's assignment method selects the agent.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::agent::Agent;
use super::bits::BitSet;
use super::choice::Choice;
use super::hashing::IdMap;
use super::heads::QueueHeads;
use super::lanes::Lanes;
use super::order::{self, OrderKey};
use super::overtaking::RecentArrivals;
use super::pool::{Pool, Unions};
use super::profile::{Profile, ProfileKey};
use super::sharing;
use super::slab::Slab;
use super::waiting::{Class, ClassKey, Spec, SpecKey, StoredEstimates, Waiting};
use crate::ids::{AgentId, ConversationId, Millis, QueueId};
use crate::limits::PARALLEL_OFFERS_MAX;
use crate::settings::{AssignmentMethod, CrossQueueTerms, Order, QueueSettings, Rings, RoutingSettings, ShareRule};
use crate::view::{QueueRates, QueueView, RotationState};

/// A queue's settings and statistics, as needed for matching.
#[derive(Debug)]
pub(super) struct Queue {
    pub(super) id: QueueId,
    /// Whether the queue exists, meaning that its settings were received and it has not been deleted.
    pub(super) known: bool,
    /// The rule for ordering the queue's conversations. Unset deadline targets are replaced by the queue's SLA
    /// threshold.
    pub(super) order: Order,
    pub(super) choice: AssignmentMethod,
    pub(super) terms: CrossQueueTerms,
    pub(super) sla_threshold_ms: Millis,
    /// The measured mean handle time in milliseconds, or 0 if there is no data yet.
    pub(super) handle_ms: Millis,
    /// The number of agents who receive an offer at once. At least 1, and exactly 1 if offers are accepted
    /// automatically.
    pub(super) at_once: usize,
    /// The agent who had the last round-robin turn.
    pub(super) last_turn: Option<AgentId>,
    /// The virtual start time of the queue's next turn under weighted (stride) scheduling. The queue with the lowest
    /// value is served first.
    pub(super) pass: u128,
    /// The number of conversations that can be offered now.
    pub(super) listed: u32,
    /// The rings (tiers of agents) that may serve every conversation in the queue.
    pub(super) rings: Rings,
    /// The tiers of agents that may serve every conversation in the queue, not counting backup tiers that were added
    /// because of high load.
    pub(super) rings_unshared: Rings,
    /// A bit mask of the tiers of backup agents that currently serve the whole queue because of high load.
    pub(super) shared_rings: u8,
    /// The conditions under which additional tiers of agents serve the whole queue, as `(tier, rule)`.
    pub(super) share_rules: Vec<(u8, ShareRule)>,
    /// Whether the queue is within its business hours.
    pub(super) open: bool,
    /// The queue's observed handle time, customer patience and service level.
    pub(super) rates: QueueRates,
    /// The moving average of the time that agents take to accept an offer, in milliseconds, as measured by this queue
    /// manager.
    pub(super) answer_ms: u64,
    /// Recent arrivals by priority, for wait estimates.
    pub(super) recent_arrivals: RecentArrivals,
    /// The waiting conversations by priority and age, for position lookups.
    pub(super) lanes: Lanes,
    pub(super) settings: Arc<QueueSettings>,
    pub(super) profiles: BTreeSet<u32>,
    pub(super) specs: BTreeSet<u32>,
    pub(super) classes: BitSet,
}

/// The matching index of one tenant's queues, waiting conversations and agents.
#[derive(Debug, Default)]
pub(super) struct Index {
    pub(super) queues: Vec<Queue>,
    pub(super) queue_of: BTreeMap<QueueId, u32>,

    /// The handles of the queues that must be rechecked to see whether they should gain or lose backup agents.
    pub(super) touched: BTreeSet<u32>,

    pub(super) waiting: Slab<Waiting>,
    /// Conversations that began to wait since the last call to `decide`.
    pub(super) newcomers: Vec<ConversationId>,
    /// The conversations assigned since the last call to `decide`. Each is paired with the time when its offer was
    /// accepted, if there was an offer. Used to measure how quickly agents accept.
    pub(super) answered: Vec<(ConversationId, Option<Millis>)>,
    /// The timestamp of the most recent agent event.
    pub(super) observed_at_ms: Millis,
    /// The initial wait estimates of conversations that have left the queue but may return if their offer is not
    /// accepted.
    pub(super) estimates: StoredEstimates,
    pub(super) waiting_of: IdMap<ConversationId, u32>,
    pub(super) specs: Slab<Spec>,
    pub(super) spec_of: BTreeMap<SpecKey, u32>,
    pub(super) classes: Slab<Class>,
    pub(super) class_of: BTreeMap<ClassKey, u32>,
    /// The classes of conversations that are reserved for a preferred agent, keyed by that agent.
    pub(super) only_classes: BTreeMap<AgentId, Vec<u32>>,
    /// The conversation classes (groups with identical requirements) that are empty and will be removed by the next
    /// cleanup.
    pub(super) empty_classes: BTreeSet<u32>,
    /// The sort key of the first conversation in each class (group with identical requirements), indexed by class
    /// handle.
    pub(super) heads: Vec<OrderKey>,
    /// Maps each conversation class (group with identical requirements) to the handle of its queue.
    pub(super) queue_of_class: Vec<u32>,
    /// The conversation classes (groups with identical requirements) that contain a conversation ready to be offered.
    pub(super) nonempty: BitSet,
    /// The conversation classes (groups with identical requirements) whose sort keys are valid only within their own
    /// queue. They cannot be compared directly with classes of other queues.
    pub(super) apart: BitSet,
    /// The tenant-wide routing settings.
    pub(super) routing: Arc<RoutingSettings>,
    /// The version of the active routing policy, for explanations.
    pub(super) policy_version: u64,
    /// The conversation-agent pairs from the current batch match that have not been returned yet.
    pub(super) batch: VecDeque<Choice>,
    /// The start of the tenant's current day.
    pub(super) today_ms: Millis,
    /// The tenant-wide virtual time for weighted (stride) scheduling: the start of the most recent turn of any queue.
    pub(super) pass: u128,

    pub(super) agents: Slab<Agent>,
    pub(super) agent_of: IdMap<AgentId, u32>,
    pub(super) profiles: Slab<Profile>,
    pub(super) profile_of: BTreeMap<ProfileKey, u32>,
    /// The profiles (groups of agents with identical routing settings) that have no agents left and will be removed by
    /// the next cleanup.
    pub(super) empty_profiles: BTreeSet<u32>,
    pub(super) pools: Slab<Pool>,
    /// For each pool (group of interchangeable free agents), the time when its longest-idle agent became idle. Lets a
    /// search skip pools without loading them.
    pub(super) idlest_ms: Vec<Millis>,

    /// Agents who are blocked by their rate limit or warm-up, sorted by the time at which the block ends.
    pub(super) paces: BTreeSet<(Millis, AgentId)>,
    pub(super) now_ms: Millis,

    /// The pools (groups of interchangeable agents) that contain at least one free agent.
    pub(super) free_pools: BitSet,
    /// The pools (groups of interchangeable agents) that gained a free agent since matching last ran to completion.
    pub(super) fresh_pools: BitSet,
    /// The classes (groups of conversations with identical requirements) that gained a conversation since matching last
    /// ran to completion.
    pub(super) fresh_classes: BitSet,
    /// The conversation classes (groups with identical requirements) that newly free agents might be able to serve. The
    /// set may contain false positives, but no false negatives.
    pub(super) reach: BitSet,
    /// The pools (groups of interchangeable agents) whose eligible conversations have already been added to `reach`. It
    /// prevents a pool from being processed twice.
    pub(super) reached: BitSet,
    /// The conversation classes (groups with identical requirements) for which no free agent was found. Reset when an
    /// agent becomes free and may be able to serve them.
    pub(super) unmatchable: BitSet,
    /// The number of failed searches for a free agent since the set of matchable conversations (`reach`) was last
    /// computed.
    pub(super) misses: u32,
    /// The cached order in which to serve conversation classes, valid during one call to `decide`.
    pub(super) queue_heads: QueueHeads,
    /// A cache of the conversations that free agents are eligible for, which speeds up recomputing `reach`. It is valid
    /// during one call to `decide`.
    pub(super) unions: Unions,
}

impl Index {
    /// Returns a queue's handle. If the queue is not in the index yet, adds a placeholder with default settings.
    pub(super) fn queue(&mut self, id: QueueId) -> u32 {
        if let Some(&queue) = self.queue_of.get(&id) {
            return queue;
        }
        let queue = self.queues.len() as u32;
        self.queues.push(Queue {
            id,
            known: false,
            order: Order::default(),
            choice: AssignmentMethod::default(),
            terms: CrossQueueTerms::default(),
            sla_threshold_ms: 0,
            handle_ms: 0,
            at_once: 1,
            last_turn: None,
            pass: 0,
            listed: 0,
            rings: QueueSettings::named("").rings_always(0),
            rings_unshared: QueueSettings::named("").rings_always(0),
            shared_rings: 0,
            share_rules: Vec::new(),
            open: true,
            rates: QueueRates::default(),
            answer_ms: 0,
            recent_arrivals: RecentArrivals::default(),
            lanes: Lanes::default(),
            settings: Arc::new(QueueSettings::named("")),
            profiles: BTreeSet::new(),
            specs: BTreeSet::new(),
            classes: BitSet::default(),
        });
        self.queue_of.insert(id, queue);
        queue
    }

    /// Adds or updates a queue. Sorts its conversations and free agents again if its order or assignment method
    /// changed.
    pub(super) fn put_queue(&mut self, view: &QueueView) {
        let handle = self.queue(view.queue);
        let order = order::resolved(&view.settings);
        let queue = &mut self.queues[handle as usize];
        queue.known = true;
        queue.terms = view.settings.cross_queue;
        queue.sla_threshold_ms = view.settings.sla_threshold_ms;
        let rechosen = queue.choice != view.settings.assignment_method;
        queue.choice = view.settings.assignment_method;
        queue.rings_unshared = view.settings.rings_always(0);
        queue.shared_rings = view.shared_rings;
        queue.share_rules = sharing::rules(&view.settings);
        queue.open = view.open;
        queue.settings = Arc::clone(&view.settings);
        let rings = view.settings.rings_always(view.shared_rings);
        let opened = std::mem::replace(&mut queue.rings, rings) != rings;
        queue.at_once = match view.settings.auto_accept {
            true => {
                queue.answer_ms = 0;
                1
            }
            false => usize::from(view.settings.parallel_offers).clamp(1, PARALLEL_OFFERS_MAX),
        };
        if queue.order != order {
            self.put_order(handle, order);
        }
        if rechosen {
            let profiles: Vec<u32> = self.queues[handle as usize].profiles.iter().copied().collect();
            for profile in profiles {
                self.reorder_pools(profile);
            }
        }
        if opened {
            self.rebuild_relations(handle);
        }
        self.touch(handle);
    }

    /// Restores the round-robin positions and the weighted scheduling state from the replicated state.
    pub(super) fn put_turns(&mut self, turns: &RotationState) {
        self.pass = turns.pass;
        for (&id, &pass) in &turns.passes {
            let queue = self.queue(id);
            self.queues[queue as usize].pass = pass;
        }
        for (&id, &agent) in &turns.last {
            let queue = self.queue(id);
            self.queues[queue as usize].last_turn = Some(agent);
        }
    }

    /// Schedules a check of whether the queue should gain or lose backup agents. Does nothing if the queue has no rules
    /// for that.
    pub(super) fn touch(&mut self, queue: u32) {
        if !self.queues[queue as usize].share_rules.is_empty() {
            self.touched.insert(queue);
        }
    }

    /// Recomputes which agents are eligible for each of a queue's conversations. Called when the tiers of agents that
    /// serve the queue change.
    fn rebuild_relations(&mut self, queue: u32) {
        let specs: Vec<u32> = self.queues[queue as usize].specs.iter().copied().collect();
        for handle in specs {
            let spec = &mut self.specs[handle];
            spec.relations.clear();
            let row = std::mem::take(&mut spec.row);
            for &class in &spec.classes {
                for pool in row.iter() {
                    self.pools[pool].row.remove(class);
                }
                self.unmatchable.remove(class);
                if self.nonempty.contains(class) {
                    self.fresh_classes.insert(class);
                }
            }
            self.relate_spec(handle);
        }
    }

    fn put_order(&mut self, handle: u32, order: Order) {
        let queue = &self.queues[handle as usize];
        let other_bands = order::band(&queue.order, 0) != order::band(&order, 0);
        let moved = if other_bands {
            self.leave_bands(handle)
        } else {
            Vec::new()
        };
        let queue = &mut self.queues[handle as usize];
        queue.order = order;
        let specs = queue.specs.iter();
        let classes: Vec<u32> = specs.flat_map(|&spec| &self.specs[spec].classes).copied().collect();
        classes.into_iter().for_each(|class| self.reorder_class(class));
        self.join_bands(moved);
    }

    pub(super) fn end_queue(&mut self, id: QueueId) {
        if let Some(&queue) = self.queue_of.get(&id) {
            self.queues[queue as usize].known = false;
            self.queues[queue as usize].share_rules.clear();
        }
    }

    /// Computes the compatibility of a spec (set of conversation requirements) with every agent profile in its queue.
    /// Incompatible profiles are recorded too, for routing explanations.
    pub(super) fn relate_spec(&mut self, spec: u32) {
        let profiles: Vec<u32> = self.queues[self.specs[spec].key.queue as usize]
            .profiles
            .iter()
            .copied()
            .collect();
        for profile in profiles {
            self.relate(spec, profile);
        }
    }

    /// Computes and stores whether one agent profile meets one set of conversation requirements.
    pub(super) fn relate(&mut self, spec_handle: u32, profile_handle: u32) {
        let spec = &mut self.specs[spec_handle];
        let queue = &self.queues[spec.key.queue as usize];
        let rings = queue.rings.and(spec.key.rings);
        let relation = self.profiles[profile_handle].relation(profile_handle, &spec.key, queue.id, rings);
        let at = spec.relations.partition_point(|r| r.profile < profile_handle);
        spec.relations.insert(at, relation);
        if !relation.compatible() {
            return;
        }
        spec.row.insert(relation.pool);
        self.reached.remove(relation.pool);
        let pool = &mut self.pools[relation.pool];
        for &class in spec
            .classes
            .iter()
            .filter(|&&class| self.classes[class].key.only.is_none())
        {
            pool.row.insert(class);
        }
    }

    /// Returns a canonical dump of the index. Tests use it to check that an incrementally updated index equals one
    /// rebuilt from a snapshot.
    pub(super) fn canonical_state(&self) -> String {
        use std::fmt::Write as _;
        let mut lines = Vec::new();
        for (handle, class) in self.classes.iter().filter(|(_, class)| class.members > 0) {
            let spec = &self.specs[class.key.spec];
            let queue = &self.queues[spec.key.queue as usize];
            let order: Vec<_> = class
                .order
                .iter()
                .map(|(key, slot)| (key, self.waiting[*slot].conversation))
                .collect();
            let head = class.order.first().map_or(OrderKey::LAST, |(key, _)| *key);
            assert_eq!(
                head, self.heads[handle as usize],
                "the cached head of a class differs from its first conversation"
            );
            assert_eq!(self.nonempty.contains(handle), !class.order.is_empty());
            let mut serving = Vec::new();
            for pool in spec.row.iter() {
                let profile = &self.profiles[self.pools[pool].profile];
                assert_eq!(self.pools[pool].row.contains(handle), class.key.only.is_none());
                if profile.agents > 0 {
                    serving.push(&profile.key);
                }
            }
            serving.sort();
            lines.push(format!(
                "class {} {:?} {:?} {:?} rings {:b} only {:?} excluded {:?} band {:?}: {} members {order:?} served by {serving:?}",
                queue.id,
                spec.key.channel,
                spec.key.required,
                spec.key.preferred,
                spec.key.rings,
                class.key.only,
                class.key.excluded,
                class.key.band,
                class.members
            ));
        }
        for (handle, pool) in self.pools.iter() {
            assert_eq!(self.free_pools.contains(handle), !pool.by_idle.is_empty());
            let profile = &self.profiles[pool.profile];
            if profile.agents > 0 {
                let free: Vec<_> = pool.by_idle.iter().map(|(idle, id, _)| (idle, id)).collect();
                let by_load: Option<Vec<_>> = pool
                    .by_load
                    .as_ref()
                    .map(|set| set.iter().map(|(used, idle, id, _)| (used, idle, id)).collect());
                let by_id: Option<Vec<_>> = pool.by_id.as_ref().map(|set| set.iter().map(|(id, _)| id).collect());
                let by_today: Option<Vec<_>> = pool
                    .by_today
                    .as_ref()
                    .map(|set| set.iter().map(|(today, idle, id, _)| (today, idle, id)).collect());
                let by_slowdown: Option<Vec<_>> = (pool.by_slowdown.as_ref())
                    .map(|set| set.iter().map(|(slowdown, idle, id, _)| (slowdown, idle, id)).collect());
                let ranked: Option<Vec<_>> = (pool.ranked.as_ref()).map(|set| set.iter().map(|(id, _)| id).collect());
                lines.push(format!(
                    "pool {:?} {} of {} available, slot {}: {free:?} {by_load:?} {by_id:?} {by_today:?} {by_slowdown:?} {ranked:?}",
                    profile.key, profile.available, profile.agents, pool.slot
                ));
            }
        }
        for queue in self.queues.iter().filter(|queue| queue.known) {
            lines.push(format!(
                "queue {} {:?} {:?} at once {} {:?} {} {} {} {:?} {:?}",
                queue.id,
                queue.order,
                queue.choice,
                queue.at_once,
                queue.terms,
                queue.sla_threshold_ms,
                queue.handle_ms,
                queue.listed,
                queue.rings,
                queue.share_rules
            ));
        }
        lines.push(format!("{:?}, day {}", self.routing, self.today_ms));
        lines.sort();
        lines.iter().fold(String::new(), |mut all, line| {
            let _ = writeln!(all, "{line}");
            all
        })
    }
}

/// The compatibility of an agent profile with a set of conversation requirements (a spec).
#[derive(Clone, Copy, Debug)]
pub(super) struct Relation {
    pub(super) profile: u32,
    /// The handle of the pool (group of free agents) for this agent profile on the conversation's channel.
    pub(super) pool: u32,
    pub(super) fails: Mismatch,
    /// The sum of the agent profile's levels in the conversation's required and preferred skills.
    pub(super) score: u32,
}

impl Relation {
    pub(super) fn compatible(&self) -> bool {
        self.fails == Mismatch::Nothing
    }
}

/// The first of a conversation's requirements that an agent profile does not meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mismatch {
    Nothing,
    /// The agents belong to a ring (tier) that is not yet eligible for the conversation.
    Ring,
    /// The agents' attributes do not match the conversation's selector at this index.
    Selector(u8),
    /// The profile does not have the required skill at this index, or its level is too low.
    Skill(u8),
    Channel,
}

/// A reference-counted channel name that is cheap to clone.
pub(super) type SharedChannel = Arc<crate::ids::Channel>;
