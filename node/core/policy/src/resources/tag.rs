use protocol::access::Permission;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

/// A label that staff add to conversations for searching and reporting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Tag {
    /// Guidance on when to apply this tag.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(max_length = 1000, example = "An inquiry from the press.")]
    pub description: String,
    /// Whether the tag is archived. An archived tag stays on existing conversations but can no longer be added.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub archived: bool,
}

impl Resource for Tag {
    const KIND: &'static str = routing::settings::resources::TAG_KIND;
    const WRITE_PERMISSION: Permission = Permission::ContentWrite;
    const SCOPE: ResourceScope = ResourceScope::Shared;
    const STAFF_FIELDS: StaffFields = StaffFields::All;
}
