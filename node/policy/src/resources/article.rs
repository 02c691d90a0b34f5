use std::collections::BTreeMap;

use protocol::access::Permission;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Resource;

/// The maximum combined size in bytes of an article's title and text in one language. The limit ensures that the
/// article can be sent as one chat message.
const TEXT_MAX_BYTES: usize = 24_000;

/// A knowledge base article, searchable by the chat widget, agents and bots. Its texts are keyed by language code:
/// `{ en = "Returns", ja = "返品" }`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Article {
    /// The article's title, by language code.
    #[schema(example = json!({"en": "Returning an item"}))]
    pub title: BTreeMap<String, String>,
    /// The article's body as plain text, by language code. Must have the same languages as `title`.
    #[schema(example = json!({"en": "You can send back any item within 30 days."}))]
    pub text: BTreeMap<String, String>,
    /// Additional search terms, such as synonyms, in any language. They are not displayed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64)]
    pub keywords: Vec<String>,
    /// Whether the article is visible only to staff, and hidden from customers, bots and LLMs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub internal: bool,
}

impl Resource for Article {
    const KIND: &'static str = "article";
    const WRITE_PERMISSION: Permission = Permission::ContentWrite;
    const STAFF_READABLE: bool = true;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        if self.title.is_empty() || !self.title.keys().eq(self.text.keys()) {
            return Some((
                "text",
                "`title` and `text` must be given in the same languages, and at least one language is required"
                    .to_owned(),
            ));
        }
        let mut both = self.title.values().zip(self.text.values());
        both.any(|(title, text)| title.len() + text.len() > TEXT_MAX_BYTES)
            .then(|| {
                (
                    "text",
                    format!("the title and text exceed {TEXT_MAX_BYTES} bytes in one language; split the article"),
                )
            })
    }
}
