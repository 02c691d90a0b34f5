use protocol::access::Permission;
use routing::ids::QueueId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

/// A conversation outcome that agents select when they close a conversation or finish wrap-up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Disposition {
    /// Guidance for agents on when to select this disposition.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(max_length = 1000, example = "The customer received a refund.")]
    pub description: String,
    /// The queues in which this disposition is available. Empty means all queues.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64)]
    pub queues: Vec<QueueId>,
}

impl Resource for Disposition {
    const KIND: &'static str = routing::settings::resources::DISPOSITION_KIND;
    const WRITE_PERMISSION: Permission = Permission::ContentWrite;
    const SCOPE: ResourceScope = ResourceScope::ListedQueues;
    const STAFF_FIELDS: StaffFields = StaffFields::All;
}
