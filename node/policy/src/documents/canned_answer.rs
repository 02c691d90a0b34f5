use std::collections::BTreeMap;

use routing::documents::Needed;
use routing::ids::QueueId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Document;

/// A canned answer: what agents say often, and choose by its name. They may change it before they send it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Macro {
    /// What it says. `{customer}` and `{agent}` stand for the names of those who talk.
    #[schema(
        min_length = 1,
        max_length = 8000,
        example = "Good day, {customer}. How can I help you?"
    )]
    pub text: String,
    /// Answers that the customer may give with one click.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 12, example = json!(["Yes", "No"]))]
    pub choices: Vec<String>,
    /// A place, by latitude and longitude; the text says what is there. Messengers show it on a map.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64, example = "35.6812, 139.7671")]
    pub place: Option<String>,
    /// A sticker that goes instead of the text, by channel, as its service knows it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(example = json!({"line": "446 1988"}))]
    pub sticker: BTreeMap<String, String>,
    /// Only for conversations of these queues; of all, if none is named.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64)]
    pub queues: Vec<QueueId>,
}

impl Document for Macro {
    const KIND: &'static str = "macro";
    const FOR_STAFF: bool = true;

    fn needs(&self) -> Vec<Needed> {
        self.queues.iter().copied().map(Needed::Queue).collect()
    }
}
