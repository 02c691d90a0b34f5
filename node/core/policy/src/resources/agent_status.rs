use protocol::access::Permission;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

/// A reason for being away that agents can choose, such as `Lunch`. The resource's name is the label.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = CustomAgentStatus)]
pub struct AgentStatus {
    /// Guidance on when to use this status.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(max_length = 1000, example = "A one-on-one with your team lead.")]
    pub description: String,
}

impl AgentStatus {
    /// The statuses of a tenant that defines none.
    pub const DEFAULTS: [&'static str; 4] = ["Break", "Lunch", "Meeting", "Training"];
}

impl Resource for AgentStatus {
    const KIND: &'static str = "agent_status";
    const WRITE_PERMISSION: Permission = Permission::ContentWrite;
    const SCOPE: ResourceScope = ResourceScope::Shared;
    const STAFF_FIELDS: StaffFields = StaffFields::All;
}
