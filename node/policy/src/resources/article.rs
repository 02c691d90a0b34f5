use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Resource;

/// So that it fits into one message.
const TEXT_MAX_BYTES: usize = 24_000;

/// An answer to a common question, found by the widget, the desk and bots. Its texts are by language: `{ en = "Returns", ja = "返品" }`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Article {
    /// Its heading, by language.
    #[schema(example = json!({"en": "Returning an item"}))]
    pub title: BTreeMap<String, String>,
    /// What it says, in plain text, in the same languages.
    #[schema(example = json!({"en": "You can send back any item within 30 days."}))]
    pub text: BTreeMap<String, String>,
    /// Other words by which customers ask for it, in any language. They are searched, and not shown.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64)]
    pub keywords: Vec<String>,
    /// Only staff finds it: not customers, bots or models.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub internal: bool,
}

impl Resource for Article {
    const KIND: &'static str = "article";
    const STAFF_READABLE: bool = true;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        if self.title.is_empty() || !self.title.keys().eq(self.text.keys()) {
            return Some((
                "text",
                "`title` and `text` need the same languages, and at least one".to_owned(),
            ));
        }
        let mut both = self.title.values().zip(self.text.values());
        both.any(|(title, text)| title.len() + text.len() > TEXT_MAX_BYTES)
            .then(|| {
                (
                    "text",
                    format!("at most {TEXT_MAX_BYTES} bytes in each language: split it"),
                )
            })
    }
}
