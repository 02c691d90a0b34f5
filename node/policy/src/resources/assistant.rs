use std::collections::BTreeMap;

use routing::limits::NAME_MAX_BYTES;
use routing::resources::Needed;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{LlmProvider, RedactionRule, Resource, Tag, id_of};

const INTENTS_MAX: usize = 32;
const MEANING_MAX_BYTES: usize = 300;

/// What is found out about conversations, and what a model may be asked for. A tenant needs one; of several, the first by name counts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Assistant {
    /// The language of the first message becomes the attribute `language`, for rules. It needs no model.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub detect_language: bool,
    /// The name of the LLM provider for all features below.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub llm_provider: Option<String>,
    /// Where the detector does not know the language, the model chooses among these codes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 32, example = json!(["en", "fr", "pt"]))]
    pub languages: Vec<String>,
    /// Labels and what they mean. One of them, or `other`, becomes the attribute `intent` of a new conversation.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(example = json!({"billing": "payments, invoices, refunds"}))]
    pub intents: BTreeMap<String, String>,
    /// Who writes angrily while they wait, or to a bot, gets at least this priority.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(maximum = 9)]
    pub negative_sentiment_priority: Option<u8>,
    /// A new conversation waits so long for its labels, and is then routed without them.
    #[serde(default = "classification_timeout_ms")]
    #[schema(minimum = 100, maximum = 60_000)]
    pub classification_timeout_ms: u64,
    /// It words suggested replies; otherwise they are the text of the best article.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub suggestions: bool,
    /// It sums a conversation up when that is handed over, and at its end.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub summaries: bool,
    /// Names of tags. When a conversation is handed over, and at its end, it gets those whose description fits it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 16, example = json!(["may leave"]))]
    pub tags: Vec<String>,
    /// It translates at the desk, and articles for their authors.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub translation: bool,
    /// The tenant's budget: calls of all nodes together, from midnight UTC.
    #[serde(default = "requests_per_day")]
    pub requests_per_day: u32,
    /// Rules that redact text before it is sent to the model, in addition to card numbers and the tenant's redaction rules.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 16)]
    pub redact: Vec<RedactionRule>,
}

fn classification_timeout_ms() -> u64 {
    2_000
}

fn requests_per_day() -> u32 {
    10_000
}

impl Resource for Assistant {
    const KIND: &'static str = "assistant";
    const STAFF_READABLE: bool = true;

    fn needs(&self) -> Vec<Needed> {
        let model = self.llm_provider.as_deref().map(id_of::<LlmProvider>);
        let tags = self.tags.iter().map(|name| id_of::<Tag>(name));
        tags.chain(model).map(Needed::Resource).collect()
    }

    fn validation_error(&self) -> Option<(&'static str, String)> {
        let labels =
            !self.intents.is_empty() || !self.languages.is_empty() || self.negative_sentiment_priority.is_some();
        if self.llm_provider.is_none()
            && (labels || !self.tags.is_empty() || self.suggestions || self.summaries || self.translation)
        {
            return Some((
                "llm_provider",
                "all but `detect_language` needs `llm_provider`".to_owned(),
            ));
        }
        if self.languages.iter().any(|code| !crate::language::is_code(code)) {
            return Some(("languages", "they are written as codes: `fr`, `pt-BR`".to_owned()));
        }
        let is_long =
            |(label, meaning): (&String, &String)| label.len() > NAME_MAX_BYTES || meaning.len() > MEANING_MAX_BYTES;
        if self.intents.len() > INTENTS_MAX || self.intents.iter().any(is_long) {
            let right =
                format!("at most {INTENTS_MAX}, of {NAME_MAX_BYTES} bytes each, explained in {MEANING_MAX_BYTES}");
            return Some(("intents", right));
        }
        self.redact
            .iter()
            .find_map(RedactionRule::validation_error)
            .map(|(_, why)| ("redact", why))
    }
}
