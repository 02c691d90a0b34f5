use std::collections::BTreeMap;

use routing::limits::NAME_MAX_BYTES;
use routing::resources::Needed;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{LlmProvider, RedactionRule, Resource, Tag, id_of};

const INTENTS_MAX: usize = 32;
const MEANING_MAX_BYTES: usize = 300;

/// Settings for AI features: conversation classification, suggested replies, summaries and translation. If a tenant has
/// several assistants, only the first by name is used.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Assistant {
    /// Whether to detect the language of the first message and store it in the `language` attribute for routing rules.
    /// Does not require an LLM.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub detect_language: bool,
    /// The name of the LLM provider. Required for all features except `detect_language`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub llm_provider: Option<String>,
    /// The language codes from which the LLM chooses when the built-in detector cannot identify the language.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 32, example = json!(["en", "fr", "pt"]))]
    pub languages: Vec<String>,
    /// Intent labels and their descriptions. The LLM stores the best label, or `other`, in a new conversation's
    /// `intent` attribute.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(example = json!({"billing": "payments, invoices, refunds"}))]
    pub intents: BTreeMap<String, String>,
    /// The minimum priority given to a conversation whose customer writes angrily while waiting or while talking to a
    /// bot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(maximum = 9)]
    pub negative_sentiment_priority: Option<u8>,
    /// The maximum time that a new conversation waits for the LLM to classify it, in milliseconds. It is then routed
    /// without labels.
    #[serde(default = "classification_timeout_ms")]
    #[schema(minimum = 100, maximum = 60_000)]
    pub classification_timeout_ms: u64,
    /// Whether the LLM writes suggested replies. Otherwise the text of the best-matching article is suggested.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub suggestions: bool,
    /// Whether the LLM summarizes a conversation when it is handed off and when it ends.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub summaries: bool,
    /// The names of tags that the LLM may apply, based on their descriptions, when a conversation is handed off and
    /// when it ends.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 16, example = json!(["churn risk"]))]
    pub tags: Vec<String>,
    /// Whether staff can use the LLM to translate messages and knowledge base articles.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub translation: bool,
    /// The tenant's daily limit of LLM requests across all nodes. Resets at midnight UTC.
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
                "`llm_provider` is required for all features except `detect_language`".to_owned(),
            ));
        }
        if self.languages.iter().any(|code| !crate::language::is_code(code)) {
            return Some((
                "languages",
                "languages must be codes such as `fr` or `pt-BR`".to_owned(),
            ));
        }
        let is_long =
            |(label, meaning): (&String, &String)| label.len() > NAME_MAX_BYTES || meaning.len() > MEANING_MAX_BYTES;
        if self.intents.len() > INTENTS_MAX || self.intents.iter().any(is_long) {
            let right = format!(
                "at most {INTENTS_MAX} intents are allowed, with labels of up to {NAME_MAX_BYTES} bytes and \
                    descriptions of up to {MEANING_MAX_BYTES} bytes"
            );
            return Some(("intents", right));
        }
        self.redact
            .iter()
            .find_map(RedactionRule::validation_error)
            .map(|(_, why)| ("redact", why))
    }
}
