use routing::ids::QueueId;
use routing::resources::Needed;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Resource;

/// One of the ways in which a conversation can end, for agents to choose from when they close it or finish their wrap-up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Disposition {
    /// When to choose it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(max_length = 1000, example = "The customer has their money back.")]
    pub description: String,
    /// Only for conversations of these queues; of all, if none is named.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64)]
    pub queues: Vec<QueueId>,
}

impl Resource for Disposition {
    const KIND: &'static str = "disposition";
    const STAFF_READABLE: bool = true;

    fn needs(&self) -> Vec<Needed> {
        self.queues.iter().copied().map(Needed::Queue).collect()
    }
}
