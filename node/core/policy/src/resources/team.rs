use protocol::access::Permission;
use routing::ids::QueueId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

/// A group of agents. A team can limit which queues, conversations, contacts and reports its members see.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Team {
    /// What the team does.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(max_length = 1000, example = "Handles invoices and refunds.")]
    pub description: String,
    /// The queues that the team's members are limited to, together with their own queues and those of their other
    /// teams. If omitted, the team sets no limit, but members whom it limited before stay limited to their own queues.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_items = 64)]
    pub queues: Option<Vec<QueueId>>,
    /// The name of the corresponding group in the identity provider, if it differs from the team's name. SCIM sets it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 256)]
    pub display_name: Option<String>,
    /// The ID of the corresponding group in the identity provider. SCIM sets it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 256)]
    pub external_id: Option<String>,
}

impl Resource for Team {
    const KIND: &'static str = routing::settings::roles::TEAM_KIND;
    const WRITE_PERMISSION: Permission = Permission::MembersWrite;
    const SCOPE: ResourceScope = ResourceScope::Shared;
    const STAFF_FIELDS: StaffFields = StaffFields::None;
}
