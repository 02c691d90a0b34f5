use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Resource;

/// A word that staff puts on conversations, to find and to count them by.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Tag {
    /// When to use it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(max_length = 1000, example = "Somebody from the press asks.")]
    pub description: String,
    /// It is on conversations, but put on none any more.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub archived: bool,
}

impl Resource for Tag {
    const KIND: &'static str = "tag";
    const STAFF_READABLE: bool = true;
}
