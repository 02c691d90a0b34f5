//! A queue: order, choice, offers, and what happens as time passes.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::classification::Requirement;
use crate::ids::{CalendarId, QueueId, SkillName};
use crate::json_encoding::{self, Duration, PositiveDuration};
use crate::limits::{LAST_AGENT_WAIT_MS, PRIORITIES, RINGS_MAX, SKILL_LEVELS};

/// In which order a queue's conversations are served. Ties go to the older, then to the earlier command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Order {
    /// The higher priority first, regardless of age. While such customers keep coming, the others never get their turn.
    StrictPriority,
    /// Each step of priority is worth so much age.
    LinearAging {
        /// Age that one step of priority outweighs.
        #[schema(value_type = Duration)]
        step_ms: u64,
    },
    /// Each priority earns credit at its own rate while it waits; the most credit goes first (Kleinrock 1964; Stanford,
    /// Taylor and Ziedins 2014). Who is served after waiting W was overtaken by nobody of its queue who came later than
    /// W × (1 − its rate / the highest rate) after it.
    AccumulatingPriority {
        /// Credit per millisecond of waiting, by priority 0–9. At least one is above 0, and none falls with the priority.
        #[schema(min_items = 10, max_items = 10)]
        rates: [u32; PRIORITIES],
    },
    /// Who must be answered first goes first: began to wait + the target of its priority.
    EarliestDeadline {
        /// By priority 0–9; 0 stands for the queue's `sla_threshold_ms`.
        #[schema(min_items = 10, max_items = 10)]
        targets_ms: [u64; PRIORITIES],
    },
}

impl Default for Order {
    /// Important ones go first, and everybody gets their turn: who is nine steps more important was not more than nine minutes later.
    fn default() -> Self {
        Self::LinearAging { step_ms: 60_000 }
    }
}

/// Who gets a conversation, among those who may.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AssignmentMethod {
    /// Who has been without new work for longest.
    #[default]
    LongestIdle,
    /// Lowest ratio of used to total capacity; tie: longest idle.
    LeastLoaded,
    /// Highest sum of levels in the skills asked for (required and preferred); tie: longest idle.
    MostSkilled,
    /// In turn, by id.
    RoundRobin,
    /// By tier, then position of the membership; tie: longest idle.
    FixedOrder,
    /// Drawn, by weight of the membership; the seed is the conversation's id and the number of its offers, which the log has.
    WeightedRandom,
    /// Who was given fewest today (of the tenant's day); tie: longest idle.
    FewestHandledToday,
    /// Where one more slows the agent's others down least, by the speeds learned of each agent; tie: fewest at once, then
    /// longest idle.
    LeastSlowdown,
    /// Lowest sum of levels in the skills asked for, so that specialists stay free; tie: longest idle.
    LeastSkilled,
}

/// What follows the end of an assignment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum WrapUp {
    /// Capacity is free at once.
    #[default]
    None,
    /// Ends by itself, or earlier by hand.
    Timed {
        /// Length.
        #[schema(value_type = Duration)]
        length_ms: u64,
        /// All extensions together.
        #[serde(default)]
        #[schema(value_type = Duration)]
        extension_max_ms: u64,
    },
    /// Ends by hand, or at the latest after so long.
    Manual {
        /// Longest length.
        #[schema(value_type = Duration)]
        longest_ms: u64,
    },
}

/// What happens to who comes when the queue is full.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum WhenFull {
    /// The conversation is refused (`queue_full`), or goes to the next queue that the command names. Email and messages from
    /// other asynchronous channels are never refused: they wait in the first queue.
    #[default]
    Reject,
    /// The conversation is kept, closed with outcome `offline`, and this text is its first entry.
    Offline {
        /// Said to the customer.
        #[schema(max_length = 32768)]
        text: String,
    },
}

/// What happens to who has waited for long, or when the queue is long.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Escalation {
    /// When.
    pub when: EscalateWhen,
    /// What.
    pub action: EscalateAction,
}

/// When an escalation step is due.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum EscalateWhen {
    /// The conversation has waited for so long in this queue.
    WaitedMs(u64),
    /// More than so many wait in the queue at the moment when the conversation joins it.
    LongerThan(u32),
}

/// What an escalation step does. Age and place are kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum EscalateAction {
    /// Sets the priority, if it is lower.
    RaisePriority(u8),
    /// Moves the conversation to another queue.
    MoveQueue(QueueId),
    /// Closes it with these words; outcome `cancelled`, or `answered` if it had an agent before.
    Close {
        /// Said to the customer.
        #[schema(min_length = 1, max_length = 32768)]
        text: String,
    },
    /// Asks for other skills from here on; priority and place stay.
    Reclassify {
        /// Needed.
        #[serde(default)]
        required: Vec<Requirement>,
        /// Wished.
        #[serde(default)]
        preferred: Vec<Requirement>,
    },
}

/// What a conversation asks for is lowered after it has waited in its queue; its place stays.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Relaxation {
    /// After so long in this queue. Steps are in order of this.
    #[schema(value_type = Duration)]
    pub after_ms: u64,
    /// Which required skill; `None`: every one.
    pub skill: Option<SkillName>,
    /// What becomes of it.
    pub change: SkillChange,
}

impl Relaxation {
    /// What is still required of what was.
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

/// What becomes of a required skill.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SkillChange {
    /// So many levels less are asked for, at least 1.
    LowerBy(u8),
    /// It adds to the score, and is not needed.
    Prefer,
    /// It is not asked for.
    Drop,
}

/// A further group of agents: the members of this queue whose tier is the ring's position, counted from 1. Members of tier
/// 0 serve from the start; who is of another tier is offered a conversation once that ring has opened for it or is shared. A tier
/// beyond the queue's rings is only a place in a fixed order and serves from the start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Ring {
    /// When it serves.
    pub opens: RingOpens,
}

/// A set of rings, as bits (bit n: tier n); tier 0 is always in it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Rings(u8);

impl Rings {
    /// With these as well.
    pub fn and(self, bits: u8) -> Self {
        Self(self.0 | bits)
    }

    /// Whether agents of this tier serve.
    pub fn serve(self, tier: u8) -> bool {
        tier == 0 || tier >= u8::BITS as u8 || self.0 & (1 << tier) != 0
    }
}

/// When a ring serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RingOpens {
    /// For each conversation, after so long in this queue.
    AfterMs(u64),
    /// For all of the queue, while a rule holds.
    While(ShareRule),
}

/// When agents are lent to a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ShareRule {
    /// While the oldest has waited longer than this.
    LongestWaitAboveMs(u64),
    /// While more than so many wait.
    LengthAbove(u32),
    /// While, over this and the last quarter hour, the service level (abandon ignored) is below so many percent.
    ServiceLevelBelow(u8),
    /// While the estimated wait (P50) of who would come now is above this.
    EstimatedWaitAboveMs(u64),
}

/// A paused conversation goes on while its owner has no room for it or is not here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ReturnWhenFull {
    /// It waits, in its old place, for the owner alone for so long, then for anybody.
    WaitForAssigneeMs(u64),
    /// It waits, in its old place, for anybody.
    AnyAgent,
    /// It stays paused until the owner has room, and then goes on by itself.
    StayPaused,
}

/// What becomes of who comes, is transferred or reopens while the queue's calendar says that it is closed. Whoever is in the
/// queue is served whenever an agent is there for it, open or closed: at closing time nobody is sent away.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum WhenClosed {
    /// The next queue that the command names; refused (`queue_closed`) when there is none. Email and messages from other
    /// asynchronous channels are never refused: they wait for the first queue to open.
    #[default]
    Reject,
    /// Kept, closed with outcome `offline`, and this text is its first entry. What is transferred or reopened is refused.
    Offline {
        /// Said to the customer.
        #[schema(max_length = 32768)]
        text: String,
    },
    /// Goes to another queue (one that bots serve, say), by that one's hours and caps.
    MoveQueue(QueueId),
    /// Waits, within the queue's caps: usually for the opening, because nobody is there before.
    Wait,
}

/// What becomes of those who wait when the queue closes. Who is offered or has an agent is not concerned.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct AtClosing {
    /// What happens.
    pub then: ClosingAction,
    /// Said to each of them; empty: nothing.
    #[schema(max_length = 32768)]
    pub text: String,
}

/// What becomes of who waits at closing time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ClosingAction {
    /// They keep their place and are served as long as somebody is there.
    #[default]
    Serve,
    /// They are put off until the queue opens, and need not stay.
    Snooze,
    /// They go to another queue, as soon as that one admits them.
    MoveQueue(QueueId),
}

/// What the choice among queues knows of this queue; see the tenant's `cross_queue`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct CrossQueueTerms {
    /// `weighted`: share of service.
    #[schema(minimum = 1)]
    pub weight: u32,
    /// `strict_rank`: the lower goes first.
    #[schema(maximum = 255)]
    pub rank: u8,
    /// `fixed_queue_ratio`: share of all that wait that should wait here, at least 1 in all.
    pub ratio: u32,
    /// `generalized_cmu`: cost of waiting: each waiting conversation costs `cost` × wait².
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

/// What happens when the agent does not answer a customer's message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NoReply {
    /// After so long without an agent's message.
    #[schema(value_type = PositiveDuration)]
    pub after_ms: u64,
    /// The agent is not offered it again for so long.
    #[serde(default)]
    #[schema(value_type = Duration)]
    pub exclude_ms: u64,
}

/// A queue. Only the name is needed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct QueueSettings {
    /// Unique within the tenant.
    #[schema(required, min_length = 1, max_length = 64, example = "support")]
    pub name: String,
    /// In which order its conversations are served.
    pub order: Order,
    /// Who gets a conversation, among those who may.
    pub assignment_method: AssignmentMethod,
    /// How long an agent may think about an offer.
    #[schema(value_type = Duration)]
    pub offer_timeout_ms: u64,
    /// Assigned without asking.
    pub auto_accept: bool,
    /// Not offered again to who declined it, or let it time out, for so long.
    #[schema(value_type = Duration)]
    pub reoffer_delay_ms: u64,
    /// The agent goes away after so many timeouts in a row (0: never).
    #[schema(maximum = 255)]
    pub auto_away_after_timeouts: u8,
    /// Longest length (0: no cap).
    pub length_max: u32,
    /// Nobody is admitted while the oldest has waited longer than this (0: no cap).
    #[schema(value_type = Duration)]
    pub wait_max_ms: u64,
    /// What happens to who comes when it is full.
    pub when_full: WhenFull,
    /// What happens when an agent does not answer.
    pub no_reply: Option<NoReply>,
    /// What happens to who has waited for long, in order.
    #[schema(max_items = 8)]
    pub escalations: Vec<Escalation>,
    /// What follows the end of an assignment.
    pub wrap_up: WrapUp,
    /// How long a customer who left keeps the place. Does not apply if they left an unanswered message: that waits for an agent.
    #[schema(value_type = Duration)]
    pub abandon_hold_ms: u64,
    /// Who leaves earlier than this counts as a short abandon.
    #[schema(value_type = Duration)]
    pub short_abandon_ms: u64,
    /// A closed conversation may be reopened for so long.
    #[schema(value_type = Duration)]
    pub reopen_window_ms: u64,
    /// Service-level target, for the KPIs and for deadlines.
    #[schema(value_type = Duration)]
    pub sla_threshold_ms: u64,
    /// Offered to so many at once; the first to accept has it.
    #[schema(minimum = 1, maximum = 8)]
    pub parallel_offers: u8,
    /// How less is asked for as time passes, in order of time.
    #[schema(max_items = 8)]
    pub relaxations: Vec<Relaxation>,
    /// Further groups of agents: ring 1, ring 2, …
    #[schema(max_items = 7)]
    pub rings: Vec<Ring>,
    /// What becomes of a paused conversation that goes on while its owner has no room for it or is not here.
    pub return_when_full: ReturnWhenFull,
    /// Paused by itself after so long without a word from either side (0: never).
    #[schema(value_type = Duration)]
    pub idle_pause_ms: u64,
    /// Closed as silently abandoned when the customer, who has said nothing since it was assigned, does not answer the agent's
    /// first word for so long (0: never). Shorter than `idle_pause_ms`, if it is to come before that.
    #[schema(value_type = Duration)]
    pub silent_abandon_ms: u64,
    /// Business hours; none: always open.
    pub calendar: Option<CalendarId>,
    /// What happens to who comes while it is closed.
    pub when_closed: WhenClosed,
    /// What the choice among queues knows of this one.
    pub cross_queue: CrossQueueTerms,
    /// Said to a customer whose conversation starts by waiting here; empty: nothing.
    #[serde(default, skip_serializing_if = "json_encoding::is_default")]
    #[schema(max_length = 32768)]
    pub greeting: String,
    /// What becomes of those who wait when it closes.
    #[serde(default, skip_serializing_if = "json_encoding::is_default")]
    pub at_closing: AtClosing,
    /// Who was told the `offline` text is done with; otherwise they are served once the queue opens or has room.
    #[serde(default, skip_serializing_if = "json_encoding::is_default")]
    pub close_when_offline: bool,
    /// Where a customer goes who has had a bot here and wants a person; none: they stay in this queue.
    #[serde(default, skip_serializing_if = "json_encoding::is_default")]
    pub handoff_queue: Option<QueueId>,
}

impl Default for QueueSettings {
    /// Those that suit a chat queue, without a name.
    fn default() -> Self {
        Self::named("")
    }
}

impl QueueSettings {
    /// Settings that suit a chat queue; only the name is the caller's.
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
        }
    }

    /// Rings that serve every conversation: those that are shared, and tiers that have no ring.
    pub fn rings_always(&self, shared_rings: u8) -> Rings {
        let ringed = (1..)
            .take(self.rings.len().min(RINGS_MAX))
            .fold(0, |bits, tier| bits | 1 << tier);
        Rings(!ringed | shared_rings)
    }
}
