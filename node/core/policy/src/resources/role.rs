use protocol::access::Permission;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

/// A named set of permissions that can be given to agents, in addition to the built-in roles.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CustomRole {
    /// Who the role is meant for.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(max_length = 1000, example = "Reviews conversations for quality.")]
    pub description: String,
    /// What agents with this role may do.
    #[schema(max_items = 64, example = json!(["conversations:read", "reports:read"]))]
    pub permissions: Vec<Permission>,
}

impl Resource for CustomRole {
    const KIND: &'static str = routing::settings::roles::ROLE_KIND;
    const WRITE_PERMISSION: Permission = Permission::MembersWrite;
    const SCOPE: ResourceScope = ResourceScope::Shared;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        let why = "only the built-in `owner` role can have `workspace:own`";
        let owns = self.permissions.contains(&Permission::WorkspaceOwn);
        owns.then(|| ("permissions", why.to_owned()))
    }
}
