use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

/// An AI agent: a language model that answers customers from public articles and calls tools. A `bot` puts it to work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AiAgent {
    /// The name of the `llm_provider`.
    #[schema(min_length = 1, max_length = 64)]
    pub llm_provider: String,
    /// Guidance for the model, such as the tone and the topics to hand off. Customers may get the model to repeat it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(max_length = 4000)]
    pub instructions: String,
    /// The names of the `ai_tool` resources that the model may use.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 32)]
    pub tools: Vec<String>,
    /// The message that opens a conversation, by language code. Other languages get a built-in text.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub greeting: BTreeMap<String, String>,
    /// The message that announces a handoff, by language code. Other languages get a built-in text.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub handoff_message: BTreeMap<String, String>,
    /// The time for one reply, including model calls and lookups, in milliseconds. The AI agent then hands off.
    #[serde(default = "deadline_ms")]
    #[schema(minimum = 100, maximum = 600_000)]
    pub deadline_ms: u64,
    /// The number of input and output tokens that one conversation may use.
    #[serde(default = "tokens_per_conversation")]
    #[schema(minimum = 1, maximum = 10_000_000)]
    pub tokens_per_conversation: u64,
    /// The number of tokens that all conversations may use per UTC day. Unverified customers can use 80% of it.
    #[serde(default = "tokens_per_day")]
    #[schema(minimum = 1)]
    pub tokens_per_day: u64,
    /// The saved questions of the test bench. They do not affect conversations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 100)]
    pub tests: Vec<AiTestCase>,
}

fn deadline_ms() -> u64 {
    30_000
}

fn tokens_per_conversation() -> u64 {
    50_000
}

fn tokens_per_day() -> u64 {
    5_000_000
}

/// A question for an AI agent, and what its reply must satisfy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AiTestCase {
    /// The customer's message.
    #[schema(min_length = 1, max_length = 2000)]
    pub question: String,
    /// The customer's verified details, such as `id` and `email`. Without any, the customer is anonymous.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub contact: BTreeMap<String, String>,
    /// How the turn must end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<AiOutcome>,
    /// The name of an article that the reply must cite.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub article: Option<String>,
    /// The name of a tool that the AI agent must call or propose.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub tool: Option<String>,
    /// Text that the reply must contain, in any letter case.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 200)]
    pub contains: Option<String>,
}

/// How a turn of an AI agent ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AiOutcome {
    /// It answered from articles or tool results.
    Answer,
    /// It greeted the customer or asked for details.
    Question,
    /// It proposed an action, which awaits the customer's confirmation or an agent's approval.
    Action,
    /// It handed the conversation to a person.
    Handoff,
    /// It closed the conversation, because the customer needs nothing else.
    Resolved,
}

impl Resource for AiAgent {
    const KIND: &'static str = "ai_agent";
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        let is_invalid = |text: &String| text.trim().is_empty() || text.chars().count() > 1000;
        [("greeting", &self.greeting), ("handoff_message", &self.handoff_message)]
            .into_iter()
            .find(|(_, texts)| texts.values().any(is_invalid))
            .map(|(field, _)| (field, "each text must have 1 to 1,000 characters".to_owned()))
    }
}
