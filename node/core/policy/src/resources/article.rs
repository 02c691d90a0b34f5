use std::collections::BTreeMap;

use protocol::access::Permission;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

const TITLE_MAX_CHARS: usize = 1_000;
const LANGUAGES_MAX: usize = 64;
/// The maximum number of example questions in one language.
const QUESTIONS_MAX: usize = 200;

/// A knowledge base article, for the help center, the chat widget, agents and bots. Its texts are keyed by language
/// code: `{ en = "Returns", ja = "返品" }`. All translations together can take up to 120 KiB.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Article {
    /// The article's title, by language code.
    #[schema(example = json!({"en": "Returning an item"}))]
    pub title: BTreeMap<String, String>,
    /// The article's body as Markdown, by language code. Line breaks are kept. Must have the same languages as `title`.
    #[schema(example = json!({"en": "You can send back any item within **30 days**."}))]
    pub text: BTreeMap<String, String>,
    /// Up to 200 examples of questions that the article answers, by language code. They improve search and are not
    /// displayed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(example = json!({"en": ["Can I send this back?"]}))]
    pub questions: BTreeMap<String, Vec<String>>,
    /// Additional search terms, such as synonyms, in any language. They are not displayed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64)]
    pub keywords: Vec<String>,
    /// Whether the article is visible only to staff, and hidden from customers, bots and LLMs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub internal: bool,
    /// The name of an `article_category` resource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 64)]
    pub category: Option<String>,
    /// The article's place in its category, lowest first. Articles without one follow, ordered by title.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(maximum = 1_000_000)]
    pub position: Option<u32>,
}

impl Resource for Article {
    const KIND: &'static str = "article";
    const WRITE_PERMISSION: Permission = Permission::ContentWrite;
    const SCOPE: ResourceScope = ResourceScope::Shared;
    const STAFF_FIELDS: StaffFields = StaffFields::All;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        if !self.title.keys().eq(self.text.keys()) {
            return Some(("text", "`title` and `text` must have the same languages".to_owned()));
        }
        for (language, questions) in &self.questions {
            if !self.title.contains_key(language) {
                return Some(("questions", format!("the article has no title in `{language}`")));
            }
            if questions.len() > QUESTIONS_MAX {
                let message = format!("there are more than {QUESTIONS_MAX} questions in `{language}`");
                return Some(("questions", message));
            }
        }
        title_error(&self.title)
    }
}

/// A group of articles in the help center. It is shown in the languages in which it has a public article.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ArticleCategory {
    /// The category's title, by language code.
    #[schema(example = json!({"en": "Orders and shipping"}))]
    pub title: BTreeMap<String, String>,
    /// A sentence about the category, by language code.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub description: BTreeMap<String, String>,
    /// The category's place on the home page, lowest first. Categories without one follow, ordered by name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(maximum = 1_000_000)]
    pub position: Option<u32>,
}

impl Resource for ArticleCategory {
    const KIND: &'static str = "article_category";
    const WRITE_PERMISSION: Permission = Permission::ContentWrite;
    const SCOPE: ResourceScope = ResourceScope::Shared;
    const STAFF_FIELDS: StaffFields = StaffFields::All;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        title_error(&self.title)
    }
}

/// Checks a `title` field, whose keys become part of URLs.
pub(super) fn title_error(titles: &BTreeMap<String, String>) -> Option<(&'static str, String)> {
    if !(1..=LANGUAGES_MAX).contains(&titles.len()) {
        return Some((
            "title",
            format!("a title is required, in 1 to {LANGUAGES_MAX} languages"),
        ));
    }
    for (language, title) in titles {
        if !is_language_tag(language) {
            let message = format!("`{language}` is not a language code, such as `en` or `pt-BR`");
            return Some(("title", message));
        }
        if title.trim().is_empty() || title.chars().count() > TITLE_MAX_CHARS {
            let message = format!("the title in `{language}` must have 1 to {TITLE_MAX_CHARS} characters");
            return Some(("title", message));
        }
    }
    None
}

fn is_language_tag(tag: &str) -> bool {
    let is_language = |part: &str| (2..=3).contains(&part.len()) && part.bytes().all(|b| b.is_ascii_lowercase());
    let is_subtag = |part: &str| (2..=8).contains(&part.len()) && part.bytes().all(|b| b.is_ascii_alphanumeric());
    let mut parts = tag.split('-');
    tag.len() <= 35 && parts.next().is_some_and(is_language) && parts.all(is_subtag)
}
