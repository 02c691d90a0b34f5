use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::url::url_error;
use super::{OAuthClient, Resource, ResourceScope, StaffFields};

/// The headers that control the connection, which a webhook cannot set.
const RESERVED_HEADERS: [&str; 8] = [
    "connection",
    "expect",
    "host",
    "keep-alive",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];
/// The prefixes of the headers that describe the body, address a proxy or carry the signature.
const RESERVED_PREFIXES: [&str; 3] = ["content-", "proxy-", "webhook-"];

/// An HTTP endpoint that receives the tenant's events. Requests are signed according to the Standard Webhooks
/// specification.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Webhook {
    /// The URL that receives the events in POST requests.
    #[schema(min_length = 1, max_length = 2000, example = "https://crm.example.org/kaiwa")]
    pub url: String,
    /// The names of the signing secrets. Use one normally, and two while rotating the secret.
    #[schema(min_items = 1, max_items = 2)]
    pub secrets: Vec<String>,
    /// Custom headers to send with every request.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 16)]
    pub headers: Vec<WebhookHeader>,
    /// The OAuth client whose access token is sent in the `Authorization` header.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oauth: Option<OAuthClient>,
    /// The event types to send. A prefix such as `conversation` selects all types that start with it. Empty means all
    /// types.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64, example = json!(["conversation.message", "conversation.closed"]))]
    pub types: Vec<String>,
    /// The maximum number of events per request. If it is set, the body of every request is a JSON array of events.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 500)]
    pub batch_size: Option<u16>,
    /// The maximum number of concurrent requests. By default, it is 64 and rises to 256 while the receiver responds
    /// quickly.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 256)]
    pub concurrency: Option<u16>,
    /// Whether delivery is paused. When delivery resumes, missed events from the last seven days are sent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,
}

/// A custom header of a webhook's requests. Set exactly one of `value` and `secret`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct WebhookHeader {
    /// The header's name. `Host`, `Expect`, hop-by-hop headers, and names that start with `Content-`, `Proxy-` or
    /// `Webhook-` are reserved.
    #[schema(min_length = 1, max_length = 128, example = "X-Api-Key")]
    pub name: String,
    /// A value that is not confidential. The API returns it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 1024)]
    pub value: Option<String>,
    /// The name of the secret that holds the whole value. Its `hosts` must list the webhook's host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub secret: Option<String>,
}

impl Webhook {
    /// Returns the invalid field of the header at `index`, and a message.
    fn header_error(&self, index: usize) -> Option<(&'static str, &'static str)> {
        let header = &self.headers[index];
        let name = header.name.to_ascii_lowercase();
        if !name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
        {
            return Some((
                "name",
                "a header name can contain only letters, digits, `-`, `_` and `.`",
            ));
        }
        if RESERVED_HEADERS.contains(&name.as_str()) || RESERVED_PREFIXES.iter().any(|start| name.starts_with(start)) {
            return Some(("name", "this header name is reserved"));
        }
        if self.headers[..index]
            .iter()
            .any(|other| other.name.eq_ignore_ascii_case(&name))
        {
            return Some(("name", "another header has this name"));
        }
        if name == "authorization" && self.oauth.is_some() {
            return Some(("name", "this header already carries the OAuth access token"));
        }
        match (&header.value, &header.secret) {
            (Some(_), None) if matches!(name.as_str(), "authorization" | "cookie") => Some((
                "value",
                "this header carries a credential, so its value must be a secret",
            )),
            (Some(value), None) if value.contains(char::is_control) => {
                Some(("value", "a header value cannot contain control characters"))
            }
            (Some(_), None) | (None, Some(_)) => None,
            _ => Some(("value", "set exactly one of `value` and `secret`")),
        }
    }
}

impl Resource for Webhook {
    const KIND: &'static str = "webhook";
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        url_error(&self.url).map(|right| ("url", right))
    }

    fn nested_error(&self) -> Option<(String, String)> {
        for index in 0..self.headers.len() {
            if let Some((field, message)) = self.header_error(index) {
                return Some((format!("headers/{index}/{field}"), message.to_owned()));
            }
        }
        self.oauth.as_ref()?.error_at("oauth")
    }
}
