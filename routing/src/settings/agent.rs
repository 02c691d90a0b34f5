//! An agent: skills, memberships, capacity.
//!
//! Interruptible work draws on its own pool, `Capacity::interruptible`; all other work on `Capacity::total`. Neither takes of
//! the other, and each channel has its own `concurrent_max` as well. Exclusive work asks for nothing else that is not
//! interruptible: it comes beside interruptible work, and interrupts it. While an agent holds exclusive work nothing is offered
//! to them, of either pool. What is interrupted stays assigned, and its deadlines (no reply, idle, wrap-up) run on: the agent may be
//! interrupted, but what a queue promises its customers holds. Queues of interruptible work have long deadlines. A channel
//! cannot be exclusive and interruptible.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::ids::{Channel, QueueId, SkillName};
use crate::json_encoding::{self, PositiveDuration};
use crate::payload::Value;

/// What one channel takes of an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChannelCapacity {
    /// At most so many at once.
    #[schema(minimum = 1, maximum = 1000)]
    pub concurrent_max: u16,
    /// Units of the agent's total that one takes.
    #[serde(default = "one")]
    pub cost: u32,
    /// Nothing else beside it.
    #[serde(default)]
    pub exclusive: bool,
    /// Draws on the interruptible pool; exclusive work comes beside it and interrupts it.
    #[serde(default)]
    pub interruptible: bool,
}

/// The limits of a channel that an agent takes through [`Capacity::other_channels`]. Only the agent's total bounds it.
pub(crate) const OTHER_CHANNEL: ChannelCapacity = ChannelCapacity::shared(u16::MAX);

impl ChannelCapacity {
    /// Returns limits for conversations that cost one unit of the total and can run beside others.
    const fn shared(concurrent_max: u16) -> Self {
        Self {
            concurrent_max,
            cost: 1,
            exclusive: false,
            interruptible: false,
        }
    }
}

/// An agent's capacity. A channel that is not listed is served only if `other_channels` is true.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Capacity {
    /// Units in all, of what is not interruptible.
    pub total: u32,
    /// Units in all, of what is interruptible.
    pub interruptible: u32,
    /// Per channel.
    pub channels: BTreeMap<Channel, ChannelCapacity>,
    /// Whether the agent also takes every text channel that `channels` does not list, including channels added later. Each such
    /// conversation costs one unit of `total`. `voice` must be listed.
    #[serde(default, skip_serializing_if = "json_encoding::is_default")]
    pub other_channels: bool,
}

impl Capacity {
    /// The number of simultaneous conversations of a new agent.
    pub const DEFAULT_TOTAL: u32 = 3;

    /// Returns the capacity of a new agent: `total` conversations on any text channels, or one call.
    pub fn every_channel(total: u32) -> Self {
        let chat = ChannelCapacity::shared(total.clamp(1, 1_000) as u16);
        let call = ChannelCapacity {
            exclusive: true,
            ..ChannelCapacity::shared(1)
        };
        Self {
            total,
            interruptible: 0,
            channels: [("web_chat", chat), ("voice", call)]
                .map(|(name, limits)| (Channel(name.to_owned()), limits))
                .into(),
            other_channels: true,
        }
    }

    /// Returns the limits that apply to `channel`, or `None` if the agent does not take it.
    pub fn of(&self, channel: &Channel) -> Option<&ChannelCapacity> {
        let other = || (self.other_channels && !channel.is_spoken()).then_some(&OTHER_CHANNEL);
        self.channels.get(channel).or_else(other)
    }

    /// Returns the limits of each listed channel, followed by those that all other channels share.
    pub(crate) fn limits(&self) -> impl Iterator<Item = &ChannelCapacity> {
        let other = self.other_channels.then_some(&OTHER_CHANNEL);
        self.channels.values().chain(other)
    }

    /// Returns whether one conversation of `channel` fits when the agent has nothing else.
    pub fn serves(&self, channel: &Channel) -> bool {
        self.of(channel).is_some_and(|wanted| {
            let pool = match wanted.interruptible {
                true => self.interruptible,
                false => self.total,
            };
            wanted.concurrent_max > 0 && wanted.cost <= pool
        })
    }

    /// Conversations that would fit of each channel alone, added up: what a warm-up grows to.
    pub fn slots(&self) -> u32 {
        let of = |limits: &ChannelCapacity| {
            let pool = if limits.interruptible {
                self.interruptible
            } else {
                self.total
            };
            let fit = pool.checked_div(limits.cost).unwrap_or(u32::MAX);
            let most = u32::from(limits.concurrent_max).min(fit);
            if limits.exclusive { most.min(1) } else { most }
        };
        let slots = self.limits().map(of).fold(0, u32::saturating_add);
        match self.other_channels {
            // Other channels can fill the total alone, so adding up would count it twice.
            true => slots.min(self.total.saturating_add(self.interruptible)),
            false => slots,
        }
    }
}

fn one() -> u32 {
    1
}

/// How an agent belongs to a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Membership {
    /// 0 serves from the start and goes first in a fixed order; 1 and above are the queue's rings.
    #[schema(maximum = 7)]
    pub tier: u8,
    /// Place within the tier in a fixed order.
    #[schema(maximum = 65535)]
    pub position: u16,
    /// Share of a weighted random choice.
    #[schema(minimum = 1, maximum = 65535)]
    pub weight: u16,
}

impl Membership {
    /// Memberships without distinction.
    pub fn plain(queues: impl IntoIterator<Item = QueueId>) -> BTreeMap<QueueId, Self> {
        queues.into_iter().map(|queue| (queue, Self::default())).collect()
    }
}

impl Default for Membership {
    fn default() -> Self {
        Self {
            tier: 0,
            position: 0,
            weight: 1,
        }
    }
}

/// At most so many new assignments within a window that slides.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct AssignmentRate {
    /// At most so many.
    #[schema(minimum = 1, maximum = 32)]
    pub max: u8,
    /// Within so long.
    #[schema(value_type = PositiveDuration)]
    pub window_ms: u64,
}

/// The attribute of agents that are programs: `true`.
pub const BOT: &str = "bot";

/// An agent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentSettings {
    /// Name, unique within the tenant; the `sub` of the agent's tokens.
    pub name: String,
    /// Skills and levels 1–10.
    pub skills: BTreeMap<SkillName, u8>,
    /// Queues that the agent serves.
    pub queues: BTreeMap<QueueId, Membership>,
    /// How much they can do at once.
    pub capacity: Capacity,
    /// May take a chosen waiting conversation.
    pub can_self_assign: bool,
    /// May assign by hand, override, and act on others' conversations.
    pub supervisor: bool,
    /// How long conversations are held for an agent whose connections are gone.
    pub disconnect_grace_ms: u64,
    /// How fast new work may come; offers that come of themselves count, pulls and hand-overs by name do not.
    pub rate: Option<AssignmentRate>,
    /// After a sign-in the room for offers grows from one conversation to all of it over so long (0: at once).
    pub warm_up_ms: u64,
    /// What selectors test. Agents with equal attributes are matched together, so keep to what many share (a site, a
    /// licence), not what makes each another (a number of their own).
    pub attributes: BTreeMap<String, Value>,
}

impl AgentSettings {
    /// Whether it is a program, and no person.
    pub fn is_bot(&self) -> bool {
        self.attributes.get(BOT) == Some(&Value::Bool(true))
    }
}
