use std::collections::BTreeMap;
use std::sync::LazyLock;

use protocol::access::Permission;
use regex::Regex;
use routing::ids::QueueId;
use serde::{Deserialize, Serialize};
use text::template::Template;
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

/// Matches the `{{ customer }}` and `{{ agent }}` placeholders in a canned response. The agent workspace substitutes
/// them without a template engine, so keep this in sync with `node/web/app/composer/canned/placeholders.ts`.
static PLACEHOLDER: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"\{\{ *(customer|agent)(_first_name)? *\}\}").expect("the pattern is valid"));

/// A saved reply that agents pick by name. They can edit it before they send it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CannedResponse {
    /// The text of the reply. `{{ customer }}` and `{{ agent }}` are replaced with the customer's and the agent's name.
    /// `{{ customer_first_name }}` and `{{ agent_first_name }}` give its first word. No other template syntax is supported.
    #[schema(
        min_length = 1,
        max_length = 8000,
        example = "Good day, {{ customer }}. How can I help you?"
    )]
    pub text: String,
    /// Whether `text` is Markdown instead of plain text.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub markdown: bool,
    /// The files that are attached when the response is inserted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 10)]
    pub files: Vec<CannedFile>,
    /// Quick replies that the customer can select with one click.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 12, example = json!(["Yes", "No"]))]
    pub choices: Vec<String>,
    /// A location as latitude and longitude. Messaging apps show it on a map, with the text as its description.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64, example = "35.6812, 139.7671")]
    pub location: Option<String>,
    /// A sticker to send instead of the text. Maps each channel name to the provider's sticker ID.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(example = json!({"line": "446 1988"}))]
    pub sticker: BTreeMap<String, String>,
    /// The queues in which this response is available. Empty means all queues.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64)]
    pub queues: Vec<QueueId>,
}

/// An attachment of a canned response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CannedFile {
    /// The SHA-256 digest of the content, as `POST /v1/canned-responses/files` returns it.
    #[schema(
        pattern = "^[0-9a-f]{64}$",
        example = "2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824"
    )]
    pub sha256: String,
    /// The file name that the customer sees.
    #[schema(min_length = 1, max_length = 255, example = "returns.pdf")]
    pub name: String,
    /// The size that clients show before they download the file, in bytes.
    #[schema(maximum = 10_485_760)]
    pub bytes: u32,
}

impl CannedFile {
    /// Returns whether `text` is a SHA-256 digest in lowercase hexadecimal.
    pub fn is_digest(text: &str) -> bool {
        text.len() == 64 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
    }
}

impl Resource for CannedResponse {
    const KIND: &'static str = "canned_response";
    const WRITE_PERMISSION: Permission = Permission::ContentWrite;
    const SCOPE: ResourceScope = ResourceScope::ListedQueues;
    const STAFF_FIELDS: StaffFields = StaffFields::All;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        if !self.files.iter().all(|file| CannedFile::is_digest(&file.sha256)) {
            let error = "`sha256` must be the digest that the upload of the file returned";
            return Some(("files", error.to_owned()));
        }
        if let Err(error) = Template::parse(&self.text) {
            return Some(("text", error.to_string()));
        }
        let rest = PLACEHOLDER.replace_all(&self.text, " ");
        let has_other_tags = ["{{", "{%", "{#"].into_iter().any(|tag| rest.contains(tag));
        let error = "a canned response supports only `{{ customer }}` and `{{ agent }}`, with or without `_first_name`";
        has_other_tags.then(|| ("text", error.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_of(text: &str) -> Option<String> {
        let response: CannedResponse = serde_json::from_value(serde_json::json!({ "text": text })).unwrap();
        response.validation_error().map(|(_, error)| error)
    }

    #[test]
    fn only_placeholders_that_the_workspace_fills_are_accepted() {
        assert_eq!(error_of("Hello, {{ customer }}. I am {{agent}}."), None);
        assert_eq!(error_of("Hi {{ customer_first_name }}. {{ agent_first_name }}"), None);
        assert!(
            error_of("Hello, {customer}.")
                .unwrap()
                .contains("write `{{ customer }}`")
        );
        for text in ["{{ order }}", "{{ agent | upper }}", "{% if agent %}x{% endif %}"] {
            assert!(error_of(text).unwrap().contains("supports only"), "{text}");
        }
    }
}
