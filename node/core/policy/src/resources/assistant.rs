use std::collections::BTreeMap;

use routing::limits::NAME_MAX_BYTES;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{RedactionRule, Resource, ResourceScope, StaffFields};

const INTENTS_MAX: usize = 32;
const MEANING_MAX_BYTES: usize = 300;
const EXAMPLES_PER_INTENT_MAX: usize = 50;

/// Settings for AI features: conversation classification, suggested replies, summaries and translation. If a tenant
/// defines several assistants, only the one whose name sorts first is used.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Assistant {
    /// Whether to detect the language of the first message and store it in the `language` attribute for routing rules.
    /// Does not require an LLM.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub detect_language: bool,
    /// The name of the LLM provider. Required for all features except `detect_language` and `intent_examples`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub llm_provider: Option<String>,
    /// The candidate languages for the LLM, as language codes. The LLM picks one when the built-in detector cannot
    /// identify a message's language.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 32, example = json!(["en", "fr", "pt"]))]
    pub languages: Vec<String>,
    /// The customer intents that the LLM can recognize, as a map from label to description. The best-matching label, or
    /// `other`, is stored in each new conversation's `intent` attribute.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(example = json!({"billing": "payments, invoices, refunds"}))]
    pub intents: BTreeMap<String, String>,
    /// Example messages for each intent, by label. The label whose examples are most similar to the first message is
    /// stored in the conversation's `intent` attribute. If none is similar enough, the LLM chooses from `intents`, or
    /// the label is `other`. Does not require an LLM.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(example = json!({"billing": ["I was charged twice", "Where is my invoice?"]}))]
    pub intent_examples: BTreeMap<String, Vec<String>>,
    /// The confidence, in percent, that a bot needs to answer with an article, and that an intent from
    /// `intent_examples` needs to be assigned. A higher value gives fewer wrong answers and more handoffs. Defaults
    /// to 50.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 99)]
    pub confidence_threshold: Option<u8>,
    /// Raises a conversation to at least this priority if the customer writes angrily while waiting in a queue or
    /// talking to a bot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(maximum = 9)]
    pub negative_sentiment_priority: Option<u8>,
    /// The maximum time to wait for the LLM to classify a new conversation, in milliseconds. After this timeout, the
    /// conversation is routed without the LLM's labels.
    #[serde(default = "classification_timeout_ms")]
    #[schema(minimum = 100, maximum = 60_000)]
    pub classification_timeout_ms: u64,
    /// Whether the LLM drafts suggested replies for agents. If false, the best-matching knowledge base article is
    /// suggested instead.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub suggestions: bool,
    /// Whether the LLM summarizes a conversation when it is handed off and when it ends.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub summaries: bool,
    /// The names of the tags that the LLM may add to a conversation at handoff and at the end. The LLM chooses tags by
    /// their descriptions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 16, example = json!(["churn risk"]))]
    pub tags: Vec<String>,
    /// Whether staff can use the LLM to translate messages and knowledge base articles.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub translation: bool,
    /// The tenant's daily limit of LLM requests across all nodes. Resets at midnight UTC.
    #[serde(default = "requests_per_day")]
    pub requests_per_day: u32,
    /// Additional redaction rules for text that is sent to the LLM. Card numbers and matches of the tenant's redaction
    /// rules are always redacted.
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

impl Assistant {
    /// Returns why `examples` is not a valid value of `intent_examples`, or `None` if it is valid.
    pub fn intent_examples_error(examples: &BTreeMap<String, Vec<String>>) -> Option<String> {
        if examples.len() > INTENTS_MAX {
            return Some(format!("at most {INTENTS_MAX} intents are allowed"));
        }
        let fits = |text: &str, max_bytes: usize| !text.trim().is_empty() && text.len() <= max_bytes;
        examples.iter().find_map(|(label, messages)| {
            if !fits(label, NAME_MAX_BYTES) {
                return Some(format!("a label must have 1 to {NAME_MAX_BYTES} bytes"));
            }
            let is_valid = (1..=EXAMPLES_PER_INTENT_MAX).contains(&messages.len())
                && messages.iter().all(|message| fits(message, MEANING_MAX_BYTES));
            (!is_valid).then(|| {
                format!("`{label}` needs 1 to {EXAMPLES_PER_INTENT_MAX} examples of 1 to {MEANING_MAX_BYTES} bytes")
            })
        })
    }
}

impl Resource for Assistant {
    const KIND: &'static str = "assistant";
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields =
        StaffFields::Only(&["detect_language", "suggestions", "summaries", "translation"]);

    fn validation_error(&self) -> Option<(&'static str, String)> {
        let labels =
            !self.intents.is_empty() || !self.languages.is_empty() || self.negative_sentiment_priority.is_some();
        if self.llm_provider.is_none()
            && (labels || !self.tags.is_empty() || self.suggestions || self.summaries || self.translation)
        {
            return Some((
                "llm_provider",
                "`llm_provider` is required for all features except `detect_language` and `intent_examples`".to_owned(),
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
        if let Some(why) = Self::intent_examples_error(&self.intent_examples) {
            return Some(("intent_examples", why));
        }
        if self
            .confidence_threshold
            .is_some_and(|percent| !(1..=99).contains(&percent))
        {
            return Some((
                "confidence_threshold",
                "the threshold must be 1 to 99 percent".to_owned(),
            ));
        }
        self.redact
            .iter()
            .find_map(RedactionRule::validation_error)
            .map(|(_, why)| ("redact", why))
    }
}
