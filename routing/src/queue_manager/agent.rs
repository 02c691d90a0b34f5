//! The queue manager's record of an agent: current load, pending offers and remaining capacity.

use std::sync::Arc;

use super::pool::FreeKey;
use super::profile::{ChannelShape, Profile};
use super::slowdown::Slowdown;
use crate::ids::{AgentId, Millis};
use crate::limits::CHANNELS_MAX;
use crate::settings::AgentSettings;
use crate::view::{HandleTimes, NoCapacity, Pace, Presence};

/// An agent's [`Presence`] without associated data such as the away reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PresenceKind {
    Offline,
    Available,
    Away,
    Draining,
    Disconnected,
}

impl PresenceKind {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Offline => "offline",
            Self::Available => "available",
            Self::Away => "away",
            Self::Draining => "finishing current work and not accepting new conversations",
            Self::Disconnected => "disconnected",
        }
    }
}

impl From<&Presence> for PresenceKind {
    fn from(presence: &Presence) -> Self {
        match presence {
            Presence::Offline => Self::Offline,
            Presence::Available => Self::Available,
            Presence::Away(_) => Self::Away,
            Presence::Draining => Self::Draining,
            Presence::Disconnected { .. } => Self::Disconnected,
        }
    }
}

/// An agent's workload, in conversations and capacity units. Used both for the current load and for the load reserved
/// by pending offers.
#[derive(Debug, Default)]
pub(super) struct AgentLoad {
    /// The number of conversations on each channel, indexed by the channel's position in the agent's profile. The extra
    /// element is for channels that the profile does not list.
    pub(super) by_channel: [u16; CHANNELS_MAX + 1],
    /// The number of conversations on channels that the agent no longer handles.
    pub(super) others: u32,
    /// The capacity units used by work that is not interruptible.
    pub(super) units: u32,
    /// The capacity units used by interruptible work.
    pub(super) interruptible: u32,
    /// The number of offers that count toward the agent's rate limit.
    pub(super) paced: u32,
}

impl AgentLoad {
    pub(super) fn conversations(&self) -> u32 {
        let known = self.by_channel.iter().map(|&count| u32::from(count));
        known.sum::<u32>().saturating_add(self.others)
    }
}

#[derive(Debug)]
pub(super) struct Agent {
    pub(super) id: AgentId,
    pub(super) settings: Arc<AgentSettings>,
    pub(super) profile: u32,
    pub(super) presence: PresenceKind,
    /// The load recorded in the replicated state.
    pub(super) held: AgentLoad,
    /// The load reserved by offers that have been decided but not yet applied.
    pub(super) reserved: AgentLoad,
    pub(super) idle_since_ms: Millis,
    /// The number of conversations assigned to the agent since `today_since_ms`.
    pub(super) handled_today: u32,
    pub(super) today_since_ms: Millis,
    pub(super) speeds: Arc<HandleTimes>,
    /// Whether offers to this agent are delayed after a rejected offer. The delay ends early if the agent's state
    /// changes.
    pub(super) in_backoff: bool,
    /// The queue manager's event count when this agent was last updated. Used to tell whether the agent changed after
    /// an offer was decided.
    pub(super) changed: u64,
    /// The channels on which the agent can receive an offer now, as one bit per channel of the agent's profile.
    pub(super) free: u32,
    /// A bit mask of the channels on which the agent has spare capacity, ignoring their rate limit and warm-up period.
    /// It is used for conversations reserved for this agent, which are exempt from both.
    pub(super) room: u32,
    /// The time when the agent signed in. Their warm-up period starts at this time.
    pub(super) signed_in_at_ms: Millis,
    pub(super) recent: Vec<Millis>,
    /// The time when the agent's rate limit or warm-up period stops blocking automatic offers, or `None` if offers are
    /// not blocked.
    pub(super) paced_until_ms: Option<Millis>,
    /// The values used to rank this agent against other free agents. They may be stale while the agent is not free.
    pub(super) key: FreeKey,
}

impl Agent {
    pub(super) fn used(&self) -> u32 {
        self.held.units.saturating_add(self.reserved.units)
    }

    /// Returns the agent's number of concurrent conversations across all channels, including pending offers.
    pub(super) fn at_once(&self) -> u32 {
        self.held.conversations().saturating_add(self.reserved.conversations())
    }

    pub(super) fn count(&self, slot: usize) -> u16 {
        self.held.by_channel[slot].saturating_add(self.reserved.by_channel[slot])
    }

    /// Returns the capacity limit, if any, that stops the agent from taking another conversation on a channel. `slot`
    /// is the channel's index in `profile`. Unlike `Supply::no_capacity_for`, this also counts pending offers.
    pub(super) fn no_capacity_for(&self, profile: &Profile, slot: usize) -> Option<NoCapacity> {
        let shape = &profile.channels()[slot];
        if self.count(slot) >= shape.concurrent_max {
            return Some(NoCapacity::ChannelFull);
        }
        if self.used_like(shape).saturating_add(shape.cost) > profile.pool_of(shape) {
            return Some(match shape.interruptible {
                true => NoCapacity::InterruptibleFull,
                false => NoCapacity::TotalFull,
            });
        }
        let mut held = (0..profile.channels().len()).filter(|&other| self.count(other) > 0);
        let lasting = held.clone().any(|other| !profile.channels()[other].interruptible);
        let busy = lasting || self.held.others > 0 || self.reserved.others > 0;
        if shape.exclusive && busy {
            return Some(NoCapacity::ExclusiveNeedsAll);
        }
        held.any(|other| profile.channels()[other].exclusive)
            .then_some(NoCapacity::ExclusiveHeld)
    }

    /// Returns a bit mask of the channels where the agent has spare capacity. If the rate limit or warm-up currently
    /// blocks offers, also returns the time when the block ends.
    pub(super) fn capacity_and_pace(&self, profile: &Profile, now_ms: Millis) -> (u32, Option<Millis>) {
        let mut room = 0u32;
        if self.presence == PresenceKind::Available && !self.in_backoff {
            for slot in 0..profile.channels().len() {
                room |= u32::from(self.no_capacity_for(profile, slot).is_none()) << slot;
            }
        }
        (room, if room == 0 { None } else { self.closed_until(now_ms) })
    }

    /// Returns the values used to rank this agent against other free agents. `today_ms` is the start of the current
    /// day, for the daily conversation count.
    pub(super) fn free_key(&self, today_ms: Millis) -> FreeKey {
        let handled = if self.today_since_ms >= today_ms {
            self.handled_today
        } else {
            0
        };
        FreeKey {
            used: self.used(),
            idle_since_ms: self.idle_since_ms,
            today: self.reserved.conversations().saturating_add(handled),
            slowdown: Slowdown::of(&self.speeds, self.at_once()),
        }
    }

    /// Returns the number of capacity units that the agent is using for interruptible work if the channel `shape` is
    /// interruptible, or for other work if it is not. Pending offers are included.
    pub(super) fn used_like(&self, shape: &ChannelShape) -> u32 {
        match shape.interruptible {
            true => self.held.interruptible.saturating_add(self.reserved.interruptible),
            false => self.used(),
        }
    }

    /// Returns the time at which the rate limit and warm-up allow another offer, or `None` if they allow one now.
    pub(super) fn closed_until(&self, now_ms: Millis) -> Option<Millis> {
        if self.settings.rate.is_none() && self.settings.warm_up_ms == 0 {
            return None;
        }
        let pace = Pace {
            settings: &self.settings,
            signed_in_at_ms: self.signed_in_at_ms,
            recent: &self.recent,
            in_flight_offers: self.reserved.paced as usize,
            held: self.at_once(),
        };
        pace.closed_until(now_ms).map(|(_, until_ms)| until_ms)
    }

    pub(super) fn paced_until_ms(&self) -> Option<Millis> {
        self.paced_until_ms
    }

    /// Predicts when the agent's rate limit will allow further offers. Returns up to `most` times, starting at
    /// `until_ms`, and assumes that each rate limit window repeats the last one.
    pub(super) fn openings_ms(&self, until_ms: Millis, most: usize) -> impl Iterator<Item = Millis> {
        let window_ms = self.settings.rate.map(|rate| rate.window_ms);
        let out_ms = self
            .recent
            .iter()
            .map(|made_ms| made_ms.saturating_add(window_ms.unwrap_or(0)));
        let mut round: Vec<Millis> = out_ms.filter(|out_ms| *out_ms >= until_ms).collect();
        if round.first() != Some(&until_ms) {
            round.insert(0, until_ms);
        }
        let rounds = if window_ms.is_some() { most } else { 1 };
        (0..rounds as u64)
            .flat_map(move |n| round.clone().into_iter().map(move |at_ms| (at_ms, n)))
            .map(move |(at_ms, n)| at_ms.saturating_add(n * window_ms.unwrap_or(0)))
            .take(most)
    }

    /// Returns whether the agent has capacity on the profile's channel at index `slot`, ignoring the rate limit and
    /// warm-up.
    pub(super) fn has_capacity(&self, slot: usize) -> bool {
        self.room & (1 << slot) != 0
    }

    pub(super) fn is_free(&self, slot: usize) -> bool {
        self.free & (1 << slot) != 0
    }
}
