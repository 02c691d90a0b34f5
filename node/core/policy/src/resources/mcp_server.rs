use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{OAuthClient, Resource, ResourceScope, StaffFields};

/// A Model Context Protocol server with the Streamable HTTP transport. AI agents can use only those of its tools that
/// an `ai_tool` names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct McpServer {
    /// The server's MCP endpoint.
    #[schema(min_length = 1, max_length = 2000, example = "https://shop.example/mcp")]
    pub url: String,
    /// The name of the secret that is sent as the bearer token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub key: Option<String>,
    /// The OAuth client whose access token is sent instead of a `key`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oauth: Option<OAuthClient>,
}

impl Resource for McpServer {
    const KIND: &'static str = "mcp_server";
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn nested_error(&self) -> Option<(String, String)> {
        self.oauth.as_ref()?.error_at("oauth")
    }

    fn validation_error(&self) -> Option<(&'static str, String)> {
        if self.key.is_some() && self.oauth.is_some() {
            return Some(("key", "set either `key` or `oauth`".to_owned()));
        }
        super::url::url_error(&self.url).map(|message| ("url", message))
    }
}
