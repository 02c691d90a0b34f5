use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

/// A large language model (LLM) served by an OpenAI-compatible API. No requests are sent until a feature, such as the
/// assistant, is configured to use it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LlmProvider {
    /// The API's base URL, without `/chat/completions`.
    #[schema(min_length = 1, max_length = 2000, example = "http://127.0.0.1:8080/v1")]
    pub url: String,
    /// The provider's name for the model.
    #[schema(min_length = 1, max_length = 200, example = "qwen2.5-7b-instruct")]
    pub model: String,
    /// The name of the secret that is sent as the bearer token. If omitted, no token is sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub key: Option<String>,
    /// The maximum time to wait for the model's response, in milliseconds.
    #[serde(default = "timeout_ms")]
    #[schema(minimum = 100, maximum = 600_000)]
    pub timeout_ms: u64,
    /// Whether this is a reasoning model. Its requests have no `temperature`, and `max_completion_tokens` with an
    /// allowance for reasoning replaces `max_tokens`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reasoning: bool,
}

fn timeout_ms() -> u64 {
    10_000
}

impl LlmProvider {
    /// Returns the full URL for an API path such as `chat/completions`.
    pub fn endpoint(&self, path: &str) -> String {
        format!("{}/{path}", self.url.trim_end_matches('/'))
    }
}

impl Resource for LlmProvider {
    const KIND: &'static str = "llm_provider";
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        super::url::url_error(&self.url).map(|right| ("url", right))
    }
}
