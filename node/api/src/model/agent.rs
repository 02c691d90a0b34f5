//! Agents as shown, and presence.

use std::collections::BTreeMap;

use engine::query::AgentRecord;
use policy::settings::AgentBody;
use protocol::frames::Conversation;
use routing::ids::{AgentId, Channel};
use routing::view::Presence;
use serde::Serialize;
use utoipa::ToSchema;

/// An agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Agent {
    /// Which.
    pub id: AgentId,
    /// As set.
    pub settings: AgentBody,
    /// Presence.
    pub presence: Presence,
    /// Conversations held, per channel.
    pub load: BTreeMap<String, u16>,
    /// Units of capacity in use.
    pub used: u32,
    /// Last item of the agent's stream.
    pub agent_seq: u64,
}

impl From<&AgentRecord> for Agent {
    fn from(record: &AgentRecord) -> Self {
        Self {
            id: record.agent,
            settings: AgentBody::from(&*record.settings),
            presence: record.presence.clone(),
            load: record
                .load
                .iter()
                .map(|(Channel(channel), count)| (channel.clone(), *count))
                .collect(),
            used: record.used,
            agent_seq: record.agent_seq,
        }
    }
}

/// A page of agents, by id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct AgentPage {
    /// These.
    pub agents: Vec<Agent>,
    /// Give this as `cursor` to get more; absent: there are no more.
    pub next_cursor: Option<String>,
}

/// As what somebody calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs)]
pub enum RoleName {
    Customer,
    Agent,
    Supervisor,
}

/// Who the caller is, and what is before them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Me {
    /// As what.
    pub role: RoleName,
    /// The tenant.
    pub tenant: String,
    /// A customer's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub customer: Option<String>,
    /// An agent's record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent: Option<Agent>,
    /// An agent's desk (offered, assigned, paused, in wrap-up), or a customer's first conversations.
    pub conversations: Vec<Conversation>,
    /// A customer has more: give this as `cursor` to `GET /v1/conversations`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
}
