//! Agent settings: skills, queue memberships and capacity.
//!
//! An agent has two independent capacity pools. Interruptible channels use `Capacity::interruptible`, and all others
//! use `Capacity::total`. Each channel is also limited by its `concurrent_max`.
//!
//! A conversation on an exclusive channel requires that the agent has no other work except interruptible work. While it
//! lasts, the agent receives no offers from either pool. Interrupted conversations stay assigned. A channel cannot be
//! both exclusive and interruptible.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::ids::{Channel, QueueId, SkillName};
use crate::payload::Value;
use crate::settings::resources::ResourceId;
use crate::settings::roles;
use crate::util::json_encoding::{self, PositiveDuration};

/// An agent's capacity limits for one channel.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChannelCapacity {
    /// The maximum number of simultaneous conversations on this channel.
    #[schema(minimum = 1, maximum = 1000)]
    pub concurrent_max: u16,
    /// The number of capacity units that each conversation on this channel uses.
    #[serde(default = "one")]
    pub cost: u32,
    /// Whether a conversation on this channel needs the agent's full attention, as a call does. Only interruptible work
    /// can stay assigned during it.
    #[serde(default)]
    pub exclusive: bool,
    /// Whether conversations on this channel can be interrupted by work that needs the agent's full attention, such as
    /// a call. If so, they use the agent's `interruptible` capacity instead of `total`.
    #[serde(default)]
    pub interruptible: bool,
}

/// The limits for channels that an agent's settings do not list. They apply if [`Capacity::other_channels`] is set, and
/// impose no limit beyond the agent's total capacity.
const OTHER_CHANNEL: ChannelCapacity = ChannelCapacity::shared(u16::MAX);
/// The same for an agent who has interruptible capacity. It keeps a backlog of email from blocking chats and calls.
const OTHER_INTERRUPTIBLE_CHANNEL: ChannelCapacity = ChannelCapacity {
    interruptible: true,
    ..OTHER_CHANNEL
};

impl ChannelCapacity {
    /// Returns the limits for an ordinary channel that allows up to `concurrent_max` conversations. Each uses one unit
    /// of the agent's total capacity and can run alongside other work.
    const fn shared(concurrent_max: u16) -> Self {
        Self {
            concurrent_max,
            cost: 1,
            exclusive: false,
            interruptible: false,
        }
    }
}

/// The amount of work that an agent can handle at once. A channel that is not listed is handled only if
/// `other_channels` is true.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Capacity {
    /// The capacity units available for conversations that are not interruptible.
    pub total: u32,
    /// The capacity units available for interruptible conversations, in addition to `total`.
    pub interruptible: u32,
    /// The limits for each channel that the agent handles, by channel name.
    pub channels: BTreeMap<Channel, ChannelCapacity>,
    /// Whether the agent also handles text channels that are not listed in `channels`, including channels added later.
    /// Each such conversation uses one unit of `interruptible`, or of `total` if that is 0. The `voice` channel must
    /// always be listed explicitly.
    #[serde(default, skip_serializing_if = "json_encoding::is_default")]
    pub other_channels: bool,
}

impl Capacity {
    /// The default number of simultaneous conversations for a new agent.
    pub const DEFAULT_TOTAL: u32 = 3;

    /// Returns the default capacity for a new agent: up to `total` web chats or one voice call, and in addition up to
    /// `total` conversations on other channels, such as email.
    pub fn every_channel(total: u32) -> Self {
        let chat = ChannelCapacity::shared(total.clamp(1, 1_000) as u16);
        let call = ChannelCapacity {
            exclusive: true,
            ..ChannelCapacity::shared(1)
        };
        Self {
            total,
            interruptible: total,
            channels: [("web_chat", chat), ("voice", call)]
                .map(|(name, limits)| (Channel(name.to_owned()), limits))
                .into(),
            other_channels: true,
        }
    }

    /// Returns the limits that apply to `channel`, or `None` if the agent does not take it.
    pub fn of(&self, channel: &Channel) -> Option<&ChannelCapacity> {
        let other = || self.unlisted().filter(|_| !channel.is_spoken());
        self.channels.get(channel).or_else(other)
    }

    /// Returns the limits of each listed channel, followed by the limits for unlisted channels if the agent handles
    /// any.
    pub(crate) fn limits(&self) -> impl Iterator<Item = &ChannelCapacity> {
        self.channels.values().chain(self.unlisted())
    }

    /// Returns the limits for text channels that are not listed, or `None` if the agent does not take them.
    pub(crate) fn unlisted(&self) -> Option<&ChannelCapacity> {
        self.other_channels.then_some(match self.interruptible {
            0 => &OTHER_CHANNEL,
            _ => &OTHER_INTERRUPTIBLE_CHANNEL,
        })
    }

    /// Returns whether the agent, when idle, has the capacity for one conversation on `channel`.
    pub fn serves(&self, channel: &Channel) -> bool {
        self.of(channel).is_some_and(|wanted| {
            let pool = match wanted.interruptible {
                true => self.interruptible,
                false => self.total,
            };
            wanted.concurrent_max > 0 && wanted.cost <= pool
        })
    }

    /// Returns the number of simultaneous conversations that the agent ramps up to during warm-up after sign-in. It is
    /// the sum of the per-channel maximums, capped at the agent's capacity units if `other_channels` is set.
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

/// An agent's membership in a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Membership {
    /// The agent's tier in the queue. Tier 0 is eligible immediately, and higher tiers hold the queue's backup agents
    /// (overflow rings). With `fixed_order` assignment, lower tiers are chosen first.
    #[schema(maximum = 7)]
    pub tier: u8,
    /// The agent's position within the tier for `fixed_order` assignment. Lower positions are chosen first.
    #[schema(maximum = 65535)]
    pub position: u16,
    /// The agent's relative chance of being chosen with `weighted_random` assignment.
    #[schema(minimum = 1, maximum = 65535)]
    pub weight: u16,
}

impl Membership {
    /// Returns a default membership (tier 0, position 0, weight 1) for each of the queues.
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

/// A sliding-window limit on how many new conversations an agent is offered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct AssignmentRate {
    /// The maximum number of new conversations per window.
    #[schema(minimum = 1, maximum = 32)]
    pub max: u8,
    /// The length of the rate limit's sliding window, in milliseconds.
    #[schema(value_type = PositiveDuration)]
    pub window_ms: u64,
}

/// The name of the agent attribute that is `true` for bots.
pub const BOT: &str = "bot";

/// The name of the agent attribute that is `false` for a person who sees only their own queues even if no team limits
/// them. The service layer sets and interprets it.
pub const ALL_QUEUES: &str = "all_queues";

/// An agent's skills, queue memberships, capacity, role and teams.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentSettings {
    /// The agent's name, unique within the tenant. It is the `sub` claim of the agent's tokens.
    pub name: String,
    /// The agent's skills, each with a level from 1 (lowest) to 10 (highest).
    pub skills: BTreeMap<SkillName, u8>,
    /// The queues that the agent is a member of, with the agent's tier, position and weight in each.
    pub queues: BTreeMap<QueueId, Membership>,
    /// The amount of work that the agent can handle at once.
    pub capacity: Capacity,
    /// Whether the agent may pick a waiting conversation and assign it to themselves.
    pub can_self_assign: bool,
    /// The name of the agent's role, which is built in or defined by a `role` resource.
    pub role: String,
    /// The names of the agent's teams, each of which is a `team` resource.
    pub teams: BTreeSet<String>,
    /// How long a disconnected agent keeps their conversations before being signed out, in milliseconds.
    pub disconnect_grace_ms: u64,
    /// The rate limit for automatic offers, or `None` for no limit. Self-assignments and conversations that are
    /// directed to this agent do not count.
    pub rate: Option<AssignmentRate>,
    /// The length of the warm-up period after sign-in, in milliseconds. During warm-up, the number of conversations
    /// that the agent can be offered rises gradually from one to their full capacity. 0 disables warm-up.
    pub warm_up_ms: u64,
    /// Custom agent attributes that routing conditions (selectors) can test. Prefer values that many agents share, such
    /// as a site. Routing is faster with them, because agents with equal attributes are indexed together.
    pub attributes: BTreeMap<String, Value>,
}

impl Default for AgentSettings {
    fn default() -> Self {
        Self {
            name: String::new(),
            skills: BTreeMap::new(),
            queues: BTreeMap::new(),
            capacity: Capacity::default(),
            can_self_assign: false,
            role: roles::AGENT.to_owned(),
            teams: BTreeSet::new(),
            disconnect_grace_ms: 0,
            rate: None,
            warm_up_ms: 0,
            attributes: BTreeMap::new(),
        }
    }
}

impl AgentSettings {
    /// Returns the resources that these settings refer to: the role, unless it is built in, and the teams.
    pub fn resources(&self) -> impl Iterator<Item = ResourceId> {
        let custom = Some(&self.role).filter(|role| !roles::BUILT_IN.contains(&role.as_str()));
        let role = custom.map(|role| (roles::ROLE_KIND, role));
        let teams = self.teams.iter().map(|team| (roles::TEAM_KIND, team));
        role.into_iter().chain(teams).map(|(kind, name)| ResourceId {
            kind: kind.to_owned(),
            name: name.clone(),
        })
    }

    /// Returns whether `resource` is the agent's role or one of their teams.
    pub fn refers_to(&self, resource: &ResourceId) -> bool {
        match resource.kind.as_str() {
            roles::ROLE_KIND => self.role == resource.name,
            roles::TEAM_KIND => self.teams.contains(&resource.name),
            _ => false,
        }
    }

    /// Returns whether the agent is limited to some queues regardless of their teams. See [`ALL_QUEUES`].
    pub fn is_always_limited(&self) -> bool {
        self.attributes.get(ALL_QUEUES) == Some(&Value::Bool(false))
    }

    /// Returns whether the agent's role is [`roles::SHARED_INBOX_AGENT`].
    pub fn shares_inbox(&self) -> bool {
        self.role == roles::SHARED_INBOX_AGENT
    }

    /// Returns whether the agent is a bot, which is the case if its [`BOT`] attribute is `true`.
    pub fn is_bot(&self) -> bool {
        self.attributes.get(BOT) == Some(&Value::Bool(true))
    }
}
