use routing::ids::QueueId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

/// A preview dialing campaign: agents see one contact of a list at a time, and decide when to call. Add contacts with
/// `POST /v1/call-campaigns/NAME/contacts`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CallCampaign {
    /// The name that agents see.
    #[schema(min_length = 1, max_length = 100, example = "Renewals")]
    pub title: String,
    /// The name of the `voice_line` resource that places the calls.
    #[schema(min_length = 1, max_length = 64, example = "main")]
    pub line: String,
    /// The queue whose members work on the list. The calls belong to it and use its caller ID.
    pub queue: QueueId,
    /// The talking points that agents see with each contact, as plain text.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(max_length = 4096)]
    pub script: String,
    /// The maximum number of calls to a contact who is not reached.
    #[serde(default = "attempts_max")]
    #[schema(minimum = 1, maximum = 20)]
    pub attempts_max: u32,
    /// The time before a contact who was not reached is offered again, in milliseconds.
    #[serde(default = "retry_after_ms")]
    #[schema(minimum = 1000, maximum = 2_000_000_000)]
    pub retry_after_ms: u64,
    /// The time for which a contact is reserved for an agent who is not calling them, in milliseconds.
    #[serde(default = "reserve_for_ms")]
    #[schema(minimum = 1000, maximum = 3_600_000)]
    pub reserve_for_ms: u64,
    /// The number of days after which a finished contact is removed from the list.
    #[serde(default = "retention_days")]
    #[schema(minimum = 1, maximum = 3650)]
    pub retention_days: u32,
    /// Whether dialing is paused. Calls in progress continue.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,
}

fn attempts_max() -> u32 {
    3
}

fn retry_after_ms() -> u64 {
    4 * 3_600_000
}

fn reserve_for_ms() -> u64 {
    600_000
}

fn retention_days() -> u32 {
    90
}

impl Resource for CallCampaign {
    const KIND: &'static str = "call_campaign";
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;
}
