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
