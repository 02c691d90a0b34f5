//! Queue settings: service order, agent selection, offers, limits and time-based actions.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::classification::Requirement;
use crate::ids::{CalendarId, QueueId, SkillName};
use crate::limits::{LAST_AGENT_WAIT_MS, PRIORITIES, RINGS_MAX, SKILL_LEVELS};
use crate::util::json_encoding::{self, Duration, PositiveDuration};

/// The order in which a queue's conversations are served. Ties go to the conversation that arrived first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Order {
    /// Serves higher priorities first, regardless of wait time. Lower priorities can starve under sustained load.
    StrictPriority,
    /// Serves the longest-waiting conversation first, after adding a fixed bonus to its wait time for each priority
    /// level.
    LinearAging {
        /// The extra wait time credited to a conversation for each priority level, in milliseconds.
        #[schema(value_type = Duration)]
        step_ms: u64,
    },
    /// Serves the conversation with the most credit. Waiting conversations earn credit at a rate that depends on their
    /// priority (Kleinrock, 1964; Stanford, Taylor and Ziedins, 2014).
    ///
    /// This limits how long newer conversations can jump ahead. If a conversation's total wait is W, only those that
    /// arrive within W × (1 − its rate / the highest rate) after it can overtake it.
    AccumulatingPriority {
        /// The credit earned per millisecond of waiting, for priorities 0 to 9. At least one rate must be above 0, and
        /// rates must not decrease as the priority rises.
        #[schema(min_items = 10, max_items = 10)]
        rates: [u32; PRIORITIES],
    },
    /// Serves the conversation with the earliest deadline. The deadline is the time that it started waiting plus the
    /// target wait for its priority.
    EarliestDeadline {
        /// The target wait in milliseconds, for priorities 0 to 9. An entry of 0 selects the queue's
        /// `sla_threshold_ms`.
        #[schema(min_items = 10, max_items = 10)]
        targets_ms: [u64; PRIORITIES],
    },
    /// Serves the conversation whose SLA deadline is the earliest. Conversations without a running SLA clock follow, by
    /// priority and then by wait time. They can starve under sustained load.
    NearestSlaBreach,
}

impl Default for Order {
    /// Returns the default order: longest wait first, with one extra minute credited per priority level. This keeps low
    /// priorities from starving.
    fn default() -> Self {
        Self::LinearAging { step_ms: 60_000 }
    }
}

/// The method that selects one of the eligible agents for a conversation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AssignmentMethod {
    /// Selects the agent who has gone longest without a new conversation.
    #[default]
    LongestIdle,
    /// Selects the agent who is using the smallest fraction of their capacity. Ties go to the agent who has been idle
    /// longest.
    LeastLoaded,
    /// Selects the agent with the highest sum of levels in the conversation's required and preferred skills. Ties go to
    /// the agent who has been idle longest.
    MostSkilled,
    /// Selects agents in rotation, in order of their IDs.
    RoundRobin,
    /// Selects agents in the order configured for the queue's members: lowest `tier` first, then lowest `position`.
    /// Ties go to the agent who has been idle longest.
    FixedOrder,
    /// Selects an agent at random, in proportion to their `weight` in the queue. The choice is deterministic, because
    /// it is seeded with the conversation's ID and its `epoch` counter.
    WeightedRandom,
    /// Selects the agent with the fewest assignments today, in the tenant's time zone. Ties go to the agent who has
    /// been idle longest.
    FewestHandledToday,
    /// Selects the agent whose other conversations would be slowed least, based on observed handle times. Ties go to
    /// the agent with the fewest concurrent conversations, and then to the one who has been idle longest.
    LeastSlowdown,
    /// Selects the least skilled agent who qualifies, to keep specialists free. Agents are compared by the sum of their
    /// levels in the requested skills. Ties go to the agent who has been idle longest.
    LeastSkilled,
}

/// The wrap-up (after-contact work) period that an agent gets after a conversation is closed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum WrapUp {
    /// There is no wrap-up. The agent's capacity is released immediately.
    #[default]
    None,
    /// Wrap-up ends after a fixed time. The agent can finish it early or extend it.
    Timed {
        /// The duration of wrap-up before any extension, in milliseconds.
        #[schema(value_type = Duration)]
        length_ms: u64,
        /// The maximum total time by which the agent can extend wrap-up, in milliseconds.
        #[serde(default)]
        #[schema(value_type = Duration)]
        extension_max_ms: u64,
    },
    /// Wrap-up lasts until the agent finishes it or a time limit is reached.
    Manual {
        /// The time after which wrap-up ends automatically, in milliseconds.
        #[schema(value_type = Duration)]
        longest_ms: u64,
    },
}

/// The handling of new conversations when a queue is full.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum WhenFull {
    /// The conversation is routed to the next queue in its routing rule, or is rejected with `queue_full` if there is
    /// none. Email and other asynchronous messages are never rejected. They wait in the rule's first queue instead.
    #[default]
    Reject,
    /// The customer receives an offline message. The conversation is queued once there is space, or is closed if
    /// `close_when_offline` is set.
    Offline {
        /// The message to send to the customer.
        #[schema(max_length = 32768)]
        text: String,
    },
}

/// An action that is taken when a conversation waits too long or joins a long queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Escalation {
    /// The condition that triggers the escalation.
    pub when: EscalateWhen,
    /// The action to take on the waiting conversation.
    pub action: EscalateAction,
}

/// The condition that triggers an escalation step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum EscalateWhen {
    /// The conversation has waited in this queue for this many milliseconds.
    WaitedMs(u64),
    /// More than this many conversations are in the queue when the conversation joins it.
    LongerThan(u32),
}

/// The action of an escalation step. The conversation keeps its accumulated wait time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum EscalateAction {
    /// Raises the conversation's priority to this value, unless it is already higher.
    RaisePriority(u8),
    /// Moves the conversation to another queue.
    MoveQueue(QueueId),
    /// Sends a message and closes the conversation. The outcome is `canceled`, or `answered` if an agent has already
    /// replied.
    Close {
        /// The message to send to the customer.
        #[schema(min_length = 1, max_length = 32768)]
        text: String,
    },
    /// Replaces the conversation's skill requirements. Its priority and queue position do not change.
    Reclassify {
        /// The skills that an agent must have.
        #[serde(default)]
        required: Vec<Requirement>,
        /// The skills that make an agent a better match but are not required.
        #[serde(default)]
        preferred: Vec<Requirement>,
    },
}

/// A step that relaxes a conversation's skill requirements after it has waited for a given time. Its queue position
/// does not change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Relaxation {
    /// How long a conversation must wait in this queue before the skill requirement is relaxed, in milliseconds.
    /// Relaxation steps must be listed in ascending order of this value.
    #[schema(value_type = Duration)]
    pub after_ms: u64,
    /// The required skill to relax. If omitted, all required skills are relaxed.
    pub skill: Option<SkillName>,
    /// The change to make to the skill requirement.
    pub change: SkillChange,
}

impl Relaxation {
    /// Returns the requirements that remain after applying this step to `required`.
    pub fn lowered(&self, required: &[Requirement]) -> Vec<Requirement> {
        let after = |one: &Requirement| match self.change {
            _ if self.skill.as_ref().is_some_and(|skill| *skill != one.skill) => Some(one.clone()),
            SkillChange::LowerBy(by) => Some(Requirement {
                skill: one.skill.clone(),
                level: one.level.saturating_sub(by).max(*SKILL_LEVELS.start()),
            }),
            SkillChange::Prefer | SkillChange::Drop => None,
        };
        required.iter().filter_map(after).collect()
    }
}

/// The way in which a required skill is relaxed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SkillChange {
    /// Lowers the required level by this many levels, but not below level 1.
    LowerBy(u8),
    /// Makes the skill preferred instead of required.
    Prefer,
    /// Removes the skill from the conversation's requirements.
    Drop,
}

/// A group of backup agents (an overflow ring) who can take a queue's conversations once a condition is met.
///
/// Ring n, counted from 1, consists of the queue's members with `tier` n. Members in tier 0, or in a tier that has no
/// ring, are always eligible.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Ring {
    /// The condition under which the overflow ring's backup agents become eligible.
    pub opens: RingOpens,
}

/// The set of agent tiers that may currently serve a conversation, stored as a bit mask with bit n for tier n. Tier 0
/// holds the primary agents and is always included. Higher tiers hold backup agents (overflow rings).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Rings(u8);

impl Rings {
    /// Returns this set of eligible agent tiers with the tiers in `bits` added. Bit n stands for tier n.
    pub fn and(self, bits: u8) -> Self {
        Self(self.0 | bits)
    }

    /// Returns whether this set allows agents in `tier` to serve a conversation. The primary agents (tier 0) are always
    /// allowed.
    pub fn serve(self, tier: u8) -> bool {
        tier == 0 || tier >= u8::BITS as u8 || self.0 & (1 << tier) != 0
    }
}

/// The condition that makes a group of backup agents (an overflow ring) eligible for a queue's conversations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RingOpens {
    /// The backup agents become eligible for each conversation after it has waited in this queue for this many
    /// milliseconds.
    AfterMs(u64),
    /// The backup agents are eligible for all of the queue's conversations while this load condition holds.
    While(ShareRule),
}

/// A condition that indicates that a queue is overloaded. While it holds, a group of backup agents can serve any of the
/// queue's conversations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ShareRule {
    /// The oldest conversation has waited longer than this many milliseconds.
    LongestWaitAboveMs(u64),
    /// More than this many conversations are waiting.
    LengthAbove(u32),
    /// The queue's service level (the percentage of conversations answered within the SLA threshold) is below this
    /// value. It is measured over the current and previous 15-minute intervals, ignoring customers who left within the
    /// threshold.
    ServiceLevelBelow(u8),
    /// The median estimated wait for a new conversation exceeds this many milliseconds.
    EstimatedWaitAboveMs(u64),
}

/// The handling of a paused conversation that resumes while its assignee is at capacity or disconnected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ReturnWhenFull {
    /// The conversation returns to its original queue position. For this many milliseconds, only its previous agent can
    /// take it.
    WaitForAssigneeMs(u64),
    /// The conversation is requeued at its original position for any eligible agent.
    AnyAgent,
    /// The conversation stays paused and resumes automatically when the assignee has capacity.
    StayPaused,
}

/// The handling of conversations that start, are transferred or are reopened outside a queue's business hours. For
/// conversations that are already waiting, see `at_closing`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum WhenClosed {
    /// The conversation is routed to the next queue in its routing rule, or is rejected with `queue_closed` if there is
    /// none. Email and other asynchronous messages are never rejected. They wait for the rule's first queue to open
    /// instead.
    #[default]
    Reject,
    /// The customer receives an offline message. The conversation is queued when the queue opens, or is closed if
    /// `close_when_offline` is set. Transfers are rejected.
    Offline {
        /// The message to send to the customer.
        #[schema(max_length = 32768)]
        text: String,
    },
    /// The conversation goes to another queue, such as one served by bots, subject to that queue's hours and limits.
    MoveQueue(QueueId),
    /// The conversation waits until the queue opens, subject to the queue's limits.
    Wait,
}

/// The handling of conversations that are still waiting when a queue's business hours end. Offers and assigned
/// conversations continue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct AtClosing {
    /// The action to take on each waiting conversation.
    pub then: ClosingAction,
    /// A message to send to each waiting customer. If it is empty, only customers in a live chat get one: the offline
    /// message of `when_closed`, or else a built-in text that says what happens next.
    #[schema(max_length = 32768)]
    pub text: String,
}

/// The action to take on waiting conversations when a queue's business hours end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ClosingAction {
    /// The conversations stay in the queue and are served as long as agents are available.
    #[default]
    Serve,
    /// The conversations are snoozed until the queue opens. Customers need not stay connected.
    Snooze,
    /// The waiting conversations move to the given queue as soon as it can accept them.
    MoveQueue(QueueId),
}

/// A queue's parameters for the tenant's `cross_queue` strategy, which decides which queue an agent serves next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct CrossQueueTerms {
    /// The queue's relative share of service under the `weighted` strategy.
    #[schema(minimum = 1)]
    pub weight: u32,
    /// The queue's rank under the `strict_rank` strategy. Lower ranks are served first.
    #[schema(maximum = 255)]
    pub rank: u8,
    /// The queue's target share of all waiting conversations, relative to the `ratio` of other queues. It applies to
    /// the `fixed_queue_ratio` strategy. At least one queue must have a ratio above 0.
    pub ratio: u32,
    /// The queue's waiting cost factor under the `generalized_cmu` strategy. The cost of a waiting conversation is this
    /// factor times the square of its wait time.
    #[schema(minimum = 1)]
    pub cost: u32,
}

impl Default for CrossQueueTerms {
    fn default() -> Self {
        Self {
            weight: 1,
            rank: 0,
            ratio: 1,
            cost: 1,
        }
    }
}

/// A timeout that requeues a conversation when its assignee does not reply to the customer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NoReply {
    /// How long the assignee has to reply to a customer's message, in milliseconds.
    #[schema(value_type = PositiveDuration)]
    pub after_ms: u64,
    /// How long to avoid offering the requeued conversation to the agent who failed to reply, in milliseconds.
    #[serde(default)]
    #[schema(value_type = Duration)]
    pub exclude_ms: u64,
}

/// The handling of an asynchronous conversation, such as an email, whose assignee is offline.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AbsentAssignee {
    /// The conversation stays assigned.
    #[default]
    Keep,
    /// The conversation returns to its queue when the customer writes.
    RequeueOnReply,
    /// The conversation returns to its queue after it has been open with an offline assignee for this many
    /// milliseconds.
    RequeueAfterMs(u64),
}

/// The settings of a queue. Only `name` is required.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct QueueSettings {
    /// The queue's name, unique within the tenant.
    #[schema(required, min_length = 1, max_length = 64, example = "support")]
    pub name: String,
    /// The order in which waiting conversations are served.
    pub order: Order,
    /// The method that selects one of the eligible agents for a conversation.
    pub assignment_method: AssignmentMethod,
    /// How long an agent has to accept or decline an offer, in milliseconds.
    #[schema(value_type = Duration)]
    pub offer_timeout_ms: u64,
    /// Whether chats and calls are assigned immediately, without an offer for the agent to accept.
    pub auto_accept: bool,
    /// The delay before a conversation can be offered again to an agent who declined or missed it, in milliseconds.
    #[schema(value_type = Duration)]
    pub reoffer_delay_ms: u64,
    /// The number of consecutive missed offers after which an agent is set to away. 0 disables this.
    #[schema(maximum = 255)]
    pub auto_away_after_timeouts: u8,
    /// The queue's maximum length, counting both waiting and offered conversations. The queue is full when it reaches
    /// this length. 0 means no limit.
    pub length_max: u32,
    /// The queue counts as full while its oldest conversation has waited longer than this many milliseconds. 0 means no
    /// limit.
    #[schema(value_type = Duration)]
    pub wait_max_ms: u64,
    /// The handling of new conversations when the queue is full.
    pub when_full: WhenFull,
    /// An optional timeout that requeues a live conversation when its assignee does not reply to the customer.
    pub no_reply: Option<NoReply>,
    /// The actions to take when a conversation waits too long or joins a long queue, in order.
    #[schema(max_items = 8)]
    pub escalations: Vec<Escalation>,
    /// The wrap-up (after-contact work) period that an agent gets after a conversation is closed.
    pub wrap_up: WrapUp,
    /// How long a disconnected customer keeps their queue position before the conversation is abandoned, in
    /// milliseconds. If the customer left a message that is still unanswered, the conversation stays queued even after
    /// this time.
    #[schema(value_type = Duration)]
    pub abandon_hold_ms: u64,
    /// The threshold for short abandons, in milliseconds. Reports count a conversation as a short abandon if its
    /// customer left after waiting less than this.
    #[schema(value_type = Duration)]
    pub short_abandon_ms: u64,
    /// How long after closing a conversation can still be reopened, in milliseconds.
    #[schema(value_type = Duration)]
    pub reopen_window_ms: u64,
    /// The target wait time (SLA threshold) in milliseconds, used for the service level and for deadline-based
    /// ordering.
    #[schema(value_type = Duration)]
    pub sla_threshold_ms: u64,
    /// How many agents are offered the same conversation at once. The first agent to accept gets the conversation.
    #[schema(minimum = 1, maximum = 8)]
    pub parallel_offers: u8,
    /// The steps that relax a conversation's skill requirements as it waits, in order of time.
    #[schema(max_items = 8)]
    pub relaxations: Vec<Relaxation>,
    /// The groups of backup agents (overflow rings), each with the condition that makes it eligible. The first entry
    /// applies to the queue's members with `tier` 1, the second to those with `tier` 2, and so on.
    #[schema(max_items = 7)]
    pub rings: Vec<Ring>,
    /// The handling of a paused conversation that resumes while its assignee is at capacity or disconnected.
    pub return_when_full: ReturnWhenFull,
    /// How long an assigned conversation can go without messages before it is paused automatically, in milliseconds. 0
    /// disables automatic pausing.
    #[schema(value_type = Duration)]
    pub idle_pause_ms: u64,
    /// How long a customer has to answer the agent's first message before the conversation is closed as silently
    /// abandoned, in milliseconds. It applies only if the customer has not written since the assignment. 0 disables
    /// this. Set it below `idle_pause_ms`, or the conversation is paused first.
    #[schema(value_type = Duration)]
    pub silent_abandon_ms: u64,
    /// The calendar that defines the queue's business hours. If omitted, the queue is always open.
    pub calendar: Option<CalendarId>,
    /// The handling of conversations that arrive outside business hours.
    pub when_closed: WhenClosed,
    /// This queue's weight, rank, ratio and cost. The tenant's `cross_queue` strategy uses them to decide which queue
    /// an agent serves next.
    pub cross_queue: CrossQueueTerms,
    /// A message to send to the customer when a new conversation starts waiting in this queue. Empty means no greeting.
    #[serde(default, skip_serializing_if = "json_encoding::is_default")]
    #[schema(max_length = 32768)]
    pub greeting: String,
    /// The handling of conversations that are still waiting when business hours end.
    #[serde(default, skip_serializing_if = "json_encoding::is_default")]
    pub at_closing: AtClosing,
    /// Whether a conversation is closed after its customer receives the `offline` message. If false, it is served once
    /// the queue is open and has space.
    #[serde(default, skip_serializing_if = "json_encoding::is_default")]
    pub close_when_offline: bool,
    /// The destination queue when a customer who is talking to a bot asks for a human agent. If omitted, the
    /// conversation stays in this queue.
    #[serde(default, skip_serializing_if = "json_encoding::is_default")]
    pub handoff_queue: Option<QueueId>,
    /// Whether email and messaging conversations wait until an agent picks them or they are assigned by hand. If false,
    /// they are also assigned automatically within capacity. Chats and calls are always offered.
    #[serde(default, skip_serializing_if = "json_encoding::is_default")]
    pub pick_only: bool,
    /// The handling of email and messaging conversations whose assignee is offline.
    #[serde(default, skip_serializing_if = "json_encoding::is_default")]
    pub absent_assignee: AbsentAssignee,
    /// The service level goal: the percentage of conversations that should be answered within `sla_threshold_ms`. Reports
    /// and the wallboard compare against it. Omitted if it is 80, the default. Other values need log version 2.
    #[serde(skip_serializing_if = "is_default_goal")]
    #[schema(minimum = 1, maximum = 100)]
    pub service_level_goal_percent: u8,
    /// Whether a person must select a disposition before they resolve a conversation. `true` needs log version 2.
    #[serde(default, skip_serializing_if = "json_encoding::is_default")]
    pub requires_disposition: bool,
}

const DEFAULT_GOAL_PERCENT: u8 = 80;

fn is_default_goal(percent: &u8) -> bool {
    *percent == DEFAULT_GOAL_PERCENT
}

impl Default for QueueSettings {
    /// Returns the default settings for a chat queue, with an empty name.
    fn default() -> Self {
        Self::named("")
    }
}

impl QueueSettings {
    /// Returns the default settings for a chat queue with the given name.
    pub fn named(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            order: Order::default(),
            assignment_method: AssignmentMethod::default(),
            offer_timeout_ms: 20_000,
            auto_accept: false,
            reoffer_delay_ms: 60_000,
            auto_away_after_timeouts: 3,
            length_max: 0,
            wait_max_ms: 0,
            when_full: WhenFull::default(),
            no_reply: None,
            escalations: Vec::new(),
            wrap_up: WrapUp::default(),
            abandon_hold_ms: 60_000,
            short_abandon_ms: 5_000,
            reopen_window_ms: 24 * 3_600_000,
            sla_threshold_ms: 30_000,
            parallel_offers: 1,
            relaxations: Vec::new(),
            rings: Vec::new(),
            return_when_full: ReturnWhenFull::WaitForAssigneeMs(LAST_AGENT_WAIT_MS),
            idle_pause_ms: 0,
            silent_abandon_ms: 0,
            calendar: None,
            when_closed: WhenClosed::default(),
            cross_queue: CrossQueueTerms::default(),
            greeting: String::new(),
            at_closing: AtClosing::default(),
            close_when_offline: false,
            handoff_queue: None,
            pick_only: false,
            absent_assignee: AbsentAssignee::Keep,
            service_level_goal_percent: DEFAULT_GOAL_PERCENT,
            requires_disposition: false,
        }
    }

    /// Returns the log version from which every node can decode these settings.
    pub(crate) fn since(&self) -> u16 {
        match is_default_goal(&self.service_level_goal_percent) && !self.requires_disposition {
            true => 1,
            false => 2,
        }
    }

    /// Returns the tiers (groups of agents) that can serve this queue's conversations without a minimum wait.
    ///
    /// A tier is included if the `rings` setting places no condition on it. A backup tier is also included if its bit
    /// is set in `shared_rings`, which marks the tiers that are helping because the queue is overloaded.
    pub fn rings_always(&self, shared_rings: u8) -> Rings {
        let ringed = (1..)
            .take(self.rings.len().min(RINGS_MAX))
            .fold(0, |bits, tier| bits | 1 << tier);
        Rings(!ringed | shared_rings)
    }
}
