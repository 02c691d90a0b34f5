//! What the queue manager is told: complete small pictures, so that it needs no look at the state.
//!
//! The state gives the same pictures twice: in its events, as things change, and by iterators over all there is
//! ([`crate::state::Tenant::views`]), from which a new leader's queue manager starts. Both must lead to equal indexes; a test says so.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::command::Due;
use crate::ids::{AgentId, Channel, ConversationId, Millis, QueueId, Seq};
use crate::settings::{AgentSettings, QueueSettings, Requirement, RoutingSettings, Selector};

/// A conversation that waits: all that matching needs to know.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Demand {
    /// Which.
    pub conversation: ConversationId,
    /// Where it waits.
    pub queue: QueueId,
    /// Its channel.
    pub channel: Channel,
    /// 0–9.
    pub priority: u8,
    /// To the front, before every priority, or requeued after its agent was lost.
    pub expedited: bool,
    /// Original age: when it first began to wait. Kept through offers, transfers, requeues.
    pub since_ms: Millis,
    /// Tie after age: grows with each conversation started in the tenant.
    pub arrival: u64,
    /// Needed; sorted.
    pub required: Arc<[Requirement]>,
    /// Wished; sorted.
    pub preferred: Arc<[Requirement]>,
    /// Only this agent, until the timer fires. Named in person, so neither queue nor skills are asked of them:
    /// only presence, exclusion and room.
    pub only: Option<AgentId>,
    /// Not these (declined, timed out, lost), until the timer fires; sorted.
    pub excluded: Vec<AgentId>,
    /// The customer is gone: keeps its place, is not offered.
    pub held: bool,
    /// Rings that have opened for it, as bits (bit n: tier n). Tier 0 always serves.
    pub rings: u8,
    /// What the agent must be; sorted.
    pub selectors: Arc<[Selector]>,
    /// Offers of it so far: with its id the seed of a weighted random choice.
    pub offers: u64,
    /// Offered to nobody before its queue opens.
    pub awaits_opening: bool,
    /// Who was asked for and not waited for, because they could not come in time.
    pub skipped_agent: Option<AgentId>,
}

/// What an agent's slot looks like now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Supply {
    /// Which.
    pub agent: AgentId,
    /// Skills, queues, capacity (shared with the state: unchanged settings are the same allocation).
    pub settings: Arc<AgentSettings>,
    /// Presence.
    pub presence: Presence,
    /// How many of each channel it holds: offers outstanding, assignments, wrap-ups.
    pub load: BTreeMap<Channel, u16>,
    /// Units of the total in use.
    pub used: u32,
    /// Since when without new work: the last assignment's end of being new (sign-in, or the last offer that was accepted).
    pub idle_since_ms: Millis,
    /// Since when signed in.
    pub signed_in_at_ms: Millis,
    /// When offers and assignments within the rate's window were made; ascending; empty without a rate.
    pub recent: Vec<Millis>,
    /// Conversations given to them since `today_since_ms`.
    pub handled_today: u32,
    /// Start of the day that `handled_today` counts.
    pub today_since_ms: Millis,
    /// What has been observed of their speed.
    pub speeds: Arc<HandleTimes>,
}

/// Levels of concurrency that speeds are kept for: 1, 2, … and the last for all above.
pub const SPEED_LEVELS: usize = 8;

/// How long one conversation takes an agent who has so many at once. Learned as conversations are handled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct HandleTimes {
    /// Mean handling time by concurrency 1–8 in milliseconds, exponentially smoothed (weight 1/8); 0: not observed.
    pub handle_ms: [u64; SPEED_LEVELS],
    /// How many were observed.
    pub seen: [u32; SPEED_LEVELS],
}

/// What has been observed of a queue's service: exponentially smoothed, weight 1/16; 0: not observed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueRates {
    /// Which.
    pub queue: QueueId,
    /// Mean time that a conversation takes a slot of an agent's, in milliseconds: pauses are not in it.
    pub handle_ms: u64,
    /// Mean patience: waiting time per abandonment, in milliseconds.
    pub patience_ms: u64,
    /// How often an agent had one, all in all.
    pub handled: u64,
    /// Conversations answered of those that came in this and the last quarter hour, and of them within the target (abandon
    /// ignored): the service level of [`crate::settings::ShareRule::ServiceLevelBelow`].
    pub recent_offered: u32,
    /// Answered within the target.
    pub recent_within: u32,
}

impl QueueRates {
    /// Whether anything has been observed.
    pub fn observed(&self) -> bool {
        let nothing = Self {
            queue: self.queue,
            ..Self::default()
        };
        *self != nothing
    }
}

/// An agent's presence.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Presence {
    /// Signed out.
    #[default]
    Offline,
    /// Ready for work.
    Available,
    /// Not ready, for a reason.
    Away(String),
    /// Finishing, then away.
    Draining,
    /// Connections gone; held until `until_ms`, then offline. `was` comes back with the connections.
    Disconnected {
        /// End of the hold.
        until_ms: Millis,
        /// Before.
        #[schema(no_recursion)]
        was: Box<Presence>,
    },
}

impl Supply {
    /// Why one more conversation of `channel` does not fit now, `None` when it fits.
    pub fn no_capacity_for(&self, channel: &Channel) -> Option<NoCapacity> {
        let capacity = &self.settings.capacity;
        let Some(wanted) = capacity.of(channel) else {
            return Some(NoCapacity::ChannelNotServed);
        };
        if self.load.get(channel).copied().unwrap_or(0) >= wanted.concurrent_max {
            return Some(NoCapacity::ChannelFull);
        }
        let held = || self.load.iter().filter(|(_, n)| **n > 0);
        if wanted.interruptible {
            let used = held().filter_map(|(held, &n)| {
                let limits = capacity.of(held).filter(|c| c.interruptible)?;
                Some(limits.cost.saturating_mul(u32::from(n)))
            });
            if used.fold(wanted.cost, u32::saturating_add) > capacity.interruptible {
                return Some(NoCapacity::InterruptibleFull);
            }
        } else if self.used.saturating_add(wanted.cost) > capacity.total {
            return Some(NoCapacity::TotalFull);
        }
        let lasting = |held: &Channel| capacity.of(held).is_none_or(|c| !c.interruptible);
        if wanted.exclusive && held().any(|(held, _)| lasting(held)) {
            return Some(NoCapacity::ExclusiveNeedsAll);
        }
        let exclusive_held = held().any(|(held, _)| capacity.of(held).is_some_and(|c| c.exclusive));
        exclusive_held.then_some(NoCapacity::ExclusiveHeld)
    }

    /// The same for an offer that comes of itself: the agent's pace as well.
    pub fn no_capacity_at(&self, channel: &Channel, now_ms: Millis) -> Option<NoCapacity> {
        self.no_capacity_for(channel).or_else(|| {
            let pace = Pace {
                settings: &self.settings,
                signed_in_at_ms: self.signed_in_at_ms,
                recent: &self.recent,
                in_flight_offers: 0,
                held: self.load.values().map(|&n| u32::from(n)).sum(),
            };
            pace.closed_until(now_ms).map(|(why, _)| why)
        })
    }
}

/// Whether an agent may be offered one more now, of what comes of itself.
///
/// - Rate: fewer than `max` offers were made within the last `window_ms` (an offer made at t counts before t + `window_ms`), each
///   counted once, whatever became of it.
/// - Warm-up: until `warm_up_ms` after the sign-in, an agent holds at most 1 + ⌊(slots − 1) × elapsed / `warm_up_ms`⌋
///   conversations, where slots is the sum over the channels of how many of each alone would fit.
///
/// Both only open as time passes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pace<'a> {
    pub settings: &'a AgentSettings,
    pub signed_in_at_ms: Millis,
    /// Ascending.
    pub recent: &'a [Millis],
    /// Decided and not made yet.
    pub in_flight_offers: usize,
    /// Conversations of any channel, with what is on its way.
    pub held: u32,
}

impl Pace<'_> {
    /// Why not, and until when if nothing else changes (`u64::MAX`: until something does).
    pub(crate) fn closed_until(&self, now_ms: Millis) -> Option<(NoCapacity, Millis)> {
        let rate = self
            .rate_until(now_ms)
            .map(|until_ms| (NoCapacity::RateReached, until_ms));
        let warm = self
            .warm_until(now_ms)
            .map(|until_ms| (NoCapacity::WarmingUp, until_ms));
        rate.into_iter().chain(warm).max_by_key(|(_, until_ms)| *until_ms)
    }

    fn rate_until(&self, now_ms: Millis) -> Option<Millis> {
        let rate = self.settings.rate?;
        let out_ms = |made_ms: &Millis| made_ms.saturating_add(rate.window_ms);
        let within: Vec<Millis> = self
            .recent
            .iter()
            .map(out_ms)
            .filter(|out_ms| *out_ms > now_ms)
            .collect();
        // So many of the oldest must slide out of the window.
        let too_many = (within.len() + self.in_flight_offers + 1).checked_sub(usize::from(rate.max))?;
        let last = too_many.checked_sub(1)?;
        Some(within.get(last).copied().unwrap_or(Millis::MAX))
    }

    fn warm_until(&self, now_ms: Millis) -> Option<Millis> {
        let warm_up_ms = self.settings.warm_up_ms;
        let elapsed_ms = now_ms.saturating_sub(self.signed_in_at_ms);
        if elapsed_ms >= warm_up_ms || self.held == 0 {
            return None;
        }
        let steps = u64::from(self.settings.capacity.slots().saturating_sub(1));
        let (held, steps) = (u128::from(self.held), u128::from(steps));
        let needed_ms = match steps {
            0 => u128::from(warm_up_ms),
            steps => (held * u128::from(warm_up_ms))
                .div_ceil(steps)
                .min(u128::from(warm_up_ms)),
        };
        let needed_ms = u64::try_from(needed_ms).unwrap_or(warm_up_ms);
        (elapsed_ms < needed_ms).then(|| self.signed_in_at_ms.saturating_add(needed_ms))
    }
}

/// Why one more does not fit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoCapacity {
    /// The agent's capacity does not name the channel.
    ChannelNotServed,
    /// The channel has as many as it takes.
    ChannelFull,
    /// All units are in use.
    TotalFull,
    /// It is exclusive, and something else is there.
    ExclusiveNeedsAll,
    /// Something exclusive is there.
    ExclusiveHeld,
    /// All units for interruptible work are in use.
    InterruptibleFull,
    /// New work has come as fast as it may.
    RateReached,
    /// They have signed in a moment ago.
    WarmingUp,
}

/// A queue as it is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueView {
    /// Which.
    pub queue: QueueId,
    /// As set.
    pub settings: Arc<QueueSettings>,
    /// Grows with each change of the settings: the index of the last.
    pub version: u64,
    /// Rings that are shared, as bits.
    pub shared_rings: u8,
    /// Open by its calendar.
    pub open: bool,
}

/// All there is of one tenant at one index: from this a new leader's queue manager starts. Each list in any order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Views {
    /// Every queue.
    pub queues: Vec<QueueView>,
    /// Every agent, whatever their presence.
    pub supplies: Vec<Supply>,
    /// Every conversation that waits.
    pub demands: Vec<Demand>,
    /// Every deadline that is set.
    pub timers: Vec<Due>,
    /// What holds for all.
    pub routing: Arc<RoutingSettings>,
    /// What has been observed of each queue.
    pub rates: Vec<QueueRates>,
    /// Version of the policy in force; 0: none was ever given.
    pub policy_version: u64,
    /// What earlier choices left behind.
    pub turns: RotationState,
}

/// Where an agent is asked to look.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mention {
    /// Position in the agent's own stream.
    pub agent_seq: u64,
    /// When.
    pub at_ms: Millis,
    /// At which conversation.
    pub conversation: ConversationId,
    /// The note.
    pub seq: Seq,
    /// Whose it is.
    pub by: AgentId,
}

/// What a choice remembers of those before it. Only that is kept which the settings ask for, so most tenants have nothing here.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RotationState {
    /// Round robin: who had the last turn of each queue.
    pub last: BTreeMap<QueueId, AgentId>,
    /// Stride scheduling: where the next turn of each queue begins.
    pub passes: BTreeMap<QueueId, u128>,
    /// Where the last turn of all queues began.
    pub pass: u128,
    /// Since when rings (by queue and tier) are shared.
    pub shared_since_ms: BTreeMap<(QueueId, u8), Millis>,
}

/// Stride scheduling: a queue at `pass` has its turn, where the last one began at `all`: where this one begins, and the next of
/// this queue.
pub(crate) fn stride(pass: u128, all: u128, weight: u32) -> (u128, u128) {
    /// Of a queue of weight 1.
    const STRIDE: u128 = 1 << 32;
    let start = pass.max(all);
    (start, start.saturating_add(STRIDE / u128::from(weight.max(1))))
}
