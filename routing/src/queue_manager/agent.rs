//! An agent, as the queue manager sees one: what they hold, what is on its way to them, and what fits.

use std::sync::Arc;

use super::pool::FreeKey;
use super::profile::{ChannelShape, Profile};
use super::slowdown::Slowdown;
use crate::ids::{AgentId, Millis};
use crate::limits::CHANNELS_MAX;
use crate::settings::AgentSettings;
use crate::view::{HandleTimes, NoCapacity, Pace, Presence};

/// Presence without its words.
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
            Self::Draining => "finishing, and takes nothing new",
            Self::Disconnected => "without a connection",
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

/// Conversations that an agent holds or is about to hold, by the profile's channels.
#[derive(Debug, Default)]
pub(super) struct AgentLoad {
    /// By position of the channel in the profile, with one more slot for the channels that it does not list.
    pub(super) by_channel: [u16; CHANNELS_MAX + 1],
    /// Of channels that the settings no longer name.
    pub(super) others: u32,
    /// Units of the total.
    pub(super) units: u32,
    /// Of the interruptible pool.
    pub(super) interruptible: u32,
    /// Offers that come of themselves.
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
    /// As the state says.
    pub(super) held: AgentLoad,
    /// Offered by decisions that are on their way.
    pub(super) reserved: AgentLoad,
    pub(super) idle_since_ms: Millis,
    /// Since `today_since_ms`.
    pub(super) handled_today: u32,
    pub(super) today_since_ms: Millis,
    pub(super) speeds: Arc<HandleTimes>,
    /// An offer to them was refused, and nothing has been heard since.
    pub(super) in_backoff: bool,
    /// When the last picture came, on the queue manager's count of events.
    pub(super) changed: u64,
    /// Channels, by position, whose pool they are in.
    pub(super) free: u32,
    /// Channels, by position, of which one more fits, whatever their pace: for who asks for them by name.
    pub(super) room: u32,
    /// Since when they are here: room grows from then on.
    pub(super) signed_in_at_ms: Millis,
    pub(super) recent: Vec<Millis>,
    /// Nothing comes of itself until then.
    pub(super) paced_until_ms: Option<Millis>,
    /// Kept up while they are in a pool.
    pub(super) key: FreeKey,
}

impl Agent {
    pub(super) fn used(&self) -> u32 {
        self.held.units.saturating_add(self.reserved.units)
    }

    /// Conversations of all channels.
    pub(super) fn at_once(&self) -> u32 {
        self.held.conversations().saturating_add(self.reserved.conversations())
    }

    pub(super) fn count(&self, slot: usize) -> u16 {
        self.held.by_channel[slot].saturating_add(self.reserved.by_channel[slot])
    }

    /// [`Supply::no_capacity_for`], with what is reserved counted.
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

    /// What [`Self::room`] and [`Self::paced_until_ms`] should be.
    pub(super) fn capacity_and_pace(&self, profile: &Profile, now_ms: Millis) -> (u32, Option<Millis>) {
        let mut room = 0u32;
        if self.presence == PresenceKind::Available && !self.in_backoff {
            for slot in 0..profile.channels().len() {
                room |= u32::from(self.no_capacity_for(profile, slot).is_none()) << slot;
            }
        }
        (room, if room == 0 { None } else { self.closed_until(now_ms) })
    }

    /// Where they stand among the free, on the day that began at `today_ms`.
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

    /// Units of the pool that a channel draws on, in use.
    pub(super) fn used_like(&self, shape: &ChannelShape) -> u32 {
        match shape.interruptible {
            true => self.held.interruptible.saturating_add(self.reserved.interruptible),
            false => self.used(),
        }
    }

    /// When new work may come again, if the rate is reached.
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

    /// Until when their pace allows no more.
    pub(super) fn paced_until_ms(&self) -> Option<Millis> {
        self.paced_until_ms
    }

    /// When they may be offered the next, and those after it, given that nothing comes of itself before `until_ms`: their rate lets in
    /// as many in each window as in the last.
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

    /// Whether one more fits of what they are asked for by name.
    pub(super) fn has_capacity(&self, slot: usize) -> bool {
        self.room & (1 << slot) != 0
    }

    pub(super) fn is_free(&self, slot: usize) -> bool {
        self.free & (1 << slot) != 0
    }
}
