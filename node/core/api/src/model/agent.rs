//! The JSON representations of agents and of the authenticated caller.

use std::collections::BTreeMap;

use engine::query::AgentRecord;
use policy::settings::AgentBody;
use protocol::access::Permission;
use protocol::frames::Conversation;
use routing::ids::{AgentId, Channel};
use routing::view::Presence;
use serde::Serialize;
use utoipa::ToSchema;

/// An agent, with their settings, presence and current load.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Agent {
    /// The ID of the agent.
    pub id: AgentId,
    /// The agent's settings.
    pub settings: AgentBody,
    /// The agent's current presence, such as available or away.
    pub presence: Presence,
    /// The number of conversations that the agent is handling, keyed by channel.
    pub load: BTreeMap<String, u16>,
    /// How much of the agent's capacity is in use, in capacity units.
    pub used: u32,
    /// The sequence number of the latest event in the agent's event stream.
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

/// A page of agents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct AgentPage {
    /// The agents, ordered by ID.
    pub agents: Vec<Agent>,
    /// The value to pass as `cursor` to get the next page, or `null` if there are no more results.
    pub next_cursor: Option<String>,
}

/// The role of an authenticated caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RoleName {
    /// A customer, who can access only their own conversations.
    Customer,
    /// An agent, who handles conversations from their queues.
    Agent,
    /// An agent who can also view and manage all of the tenant's conversations.
    Supervisor,
    /// An API key, which has no conversations of its own.
    ApiKey,
}

/// The API key that authenticated a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct CurrentApiKey {
    /// The name of the key.
    pub name: String,
    /// The key's scopes, limited to the current permissions of its creator.
    pub scopes: Vec<Permission>,
}

/// The authenticated caller and their current conversations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Me {
    /// The caller's role.
    pub role: RoleName,
    /// The ID of the caller's tenant.
    pub tenant: String,
    /// The caller's customer ID. Present only for customers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub customer: Option<String>,
    /// The caller's agent record. Present only for agents and supervisors.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent: Option<Agent>,
    /// The caller's API key. Present only for API keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub api_key: Option<CurrentApiKey>,
    /// The caller's conversations. For an agent, these are the offered, assigned, paused and wrap-up conversations. For
    /// a customer, this is the first page of all their conversations.
    pub conversations: Vec<Conversation>,
    /// The `cursor` to pass to `GET /v1/conversations` for a customer's remaining conversations. Omitted if there are
    /// no more.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
}
