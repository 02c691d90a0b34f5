//! The JSON representation of an agent's settings.

use std::collections::{BTreeMap, BTreeSet};

use routing::ids::{Channel, QueueId, SkillName};
use routing::settings::{AgentSettings, AssignmentRate, Capacity, ChannelCapacity, Membership};
use routing::util::json_encoding::{Duration, SkillLevel};
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

use protocol::attribute::{AttributeOrNull, Attributes, attributes_in, attributes_out, without_nulls};

/// How long an agent's conversations stay assigned after the agent disconnects, by default.
const DISCONNECT_GRACE_DEFAULT_MS: u64 = 30_000;

/// An agent's settings. Only `name` is required.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct AgentBody {
    /// The agent's name, which is unique within the tenant and is the `sub` claim of the agent's tokens.
    #[schema(required, min_length = 1, max_length = 64, example = "aiko")]
    pub name: String,
    /// The agent's proficiency levels, by skill name.
    #[schema(value_type = BTreeMap<SkillName, SkillLevel>)]
    pub skills: BTreeMap<SkillName, u8>,
    /// The queues from which the agent receives conversations.
    pub queues: Vec<QueueId>,
    /// The agent's limits on concurrent conversations. If `channels` is omitted, the agent accepts every channel, up to
    /// `total` conversations (3 by default) or one call.
    #[serde(deserialize_with = "capacity_with_defaults")]
    pub capacity: Capacity,
    /// Whether the agent may pick a waiting conversation and assign it to themselves.
    pub can_self_assign: bool,
    /// The agent's role: `owner`, `administrator`, `supervisor`, `shared_inbox_agent`, `agent`, `read_only` or the name
    /// of a `role` resource. Unlike `agent`, `shared_inbox_agent` also works on colleagues' conversations in its queues.
    /// If the `staff_policy` has `shared_inbox`, as in a new workspace, the default is `shared_inbox_agent` instead,
    /// except for a bot and for a member who already has the role `agent`.
    // An omitted role is empty, so that the workspace can choose it.
    #[serde(default)]
    #[schema(min_length = 1, max_length = 64, default = "agent")]
    pub role: String,
    /// The names of the agent's teams. Teams that list queues limit the agent to those queues and their own. An agent who
    /// leaves the last such team stays limited, until you save them with the attribute `all_queues` set to `true`.
    #[schema(value_type = Vec<String>, max_items = 32)]
    pub teams: BTreeSet<String>,
    /// How long the agent's conversations stay assigned after the agent's last connection closes, in milliseconds.
    #[schema(value_type = Duration)]
    pub disconnect_grace_ms: u64,
    /// Overrides the agent's backup tier, position and weight for individual queues. The agent serves every queue
    /// listed here, even if it is not in `queues`.
    pub memberships: BTreeMap<QueueId, Membership>,
    /// A limit on how quickly new conversations are assigned to the agent.
    pub rate: Option<AssignmentRate>,
    /// The length of the warm-up period after sign-in, in milliseconds. During this period, the agent's capacity rises
    /// from one conversation to its full value. 0 disables warm-up.
    #[schema(value_type = Duration)]
    pub warm_up_ms: u64,
    /// The agent's attributes, on which routing rules can set conditions. Use them for properties that agents share,
    /// such as a site or license, and not for unique identifiers.
    #[serde(deserialize_with = "without_nulls")]
    #[schema(value_type = BTreeMap<String, AttributeOrNull>)]
    pub attributes: Attributes,
}

/// Deserializes an agent's [`Capacity`]. If `channels` is omitted, the agent accepts every channel. If it is an empty
/// map, the agent accepts none.
fn capacity_with_defaults<'de, D: Deserializer<'de>>(from: D) -> Result<Capacity, D::Error> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Provided {
        #[serde(deserialize_with = "not_null")]
        total: Option<u32>,
        #[serde(deserialize_with = "not_null")]
        interruptible: Option<u32>,
        #[serde(deserialize_with = "not_null")]
        channels: Option<BTreeMap<Channel, ChannelCapacity>>,
        #[serde(deserialize_with = "not_null")]
        other_channels: Option<bool>,
    }
    let given = Provided::deserialize(from)?;
    let defaults = match given.channels {
        Some(channels) => Capacity {
            total: given.total.unwrap_or(0),
            channels,
            ..Capacity::default()
        },
        None => Capacity::every_channel(given.total.unwrap_or(Capacity::DEFAULT_TOTAL)),
    };
    Ok(Capacity {
        interruptible: given.interruptible.unwrap_or(defaults.interruptible),
        other_channels: given.other_channels.unwrap_or(defaults.other_channels),
        ..defaults
    })
}

fn not_null<'de, T: Deserialize<'de>, D: Deserializer<'de>>(from: D) -> Result<Option<T>, D::Error> {
    T::deserialize(from).map(Some)
}

impl Default for AgentBody {
    fn default() -> Self {
        Self::from(&AgentSettings {
            capacity: Capacity::every_channel(Capacity::DEFAULT_TOTAL),
            disconnect_grace_ms: DISCONNECT_GRACE_DEFAULT_MS,
            ..AgentSettings::default()
        })
    }
}

impl From<&AgentSettings> for AgentBody {
    fn from(from: &AgentSettings) -> Self {
        let memberships = from.queues.iter().filter(|(_, how)| **how != Membership::default());
        Self {
            name: from.name.clone(),
            skills: from.skills.clone(),
            queues: from.queues.keys().copied().collect(),
            capacity: from.capacity.clone(),
            can_self_assign: from.can_self_assign,
            role: from.role.clone(),
            teams: from.teams.clone(),
            disconnect_grace_ms: from.disconnect_grace_ms,
            memberships: memberships.map(|(queue, how)| (*queue, *how)).collect(),
            rate: from.rate,
            warm_up_ms: from.warm_up_ms,
            attributes: attributes_out(&from.attributes),
        }
    }
}

impl From<AgentBody> for AgentSettings {
    fn from(from: AgentBody) -> Self {
        let mut queues = Membership::plain(from.queues);
        queues.extend(from.memberships);
        Self {
            name: from.name,
            skills: from.skills,
            queues,
            capacity: from.capacity,
            can_self_assign: from.can_self_assign,
            role: match from.role.is_empty() {
                true => routing::settings::roles::AGENT.to_owned(),
                false => from.role,
            },
            teams: from.teams,
            disconnect_grace_ms: from.disconnect_grace_ms,
            rate: from.rate,
            warm_up_ms: from.warm_up_ms,
            attributes: attributes_in(from.attributes),
        }
    }
}
