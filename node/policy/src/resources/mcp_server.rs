use routing::resources::Needed;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, Secret, id_of};

/// A Model Context Protocol server with the Streamable HTTP transport. AI agents can use only those of its tools that
/// an `ai_tool` names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct McpServer {
    /// The server's MCP endpoint.
    #[schema(min_length = 1, max_length = 2000, example = "https://shop.example/mcp")]
    pub url: String,
    /// The name of the secret that is sent as the bearer token. If omitted, no token is sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub key: Option<String>,
}

impl Resource for McpServer {
    const KIND: &'static str = "mcp_server";

    fn needs(&self) -> Vec<Needed> {
        let key = self.key.as_deref().map(id_of::<Secret>);
        key.map(Needed::Resource).into_iter().collect()
    }

    fn validation_error(&self) -> Option<(&'static str, String)> {
        super::webhook::url_error(&self.url).map(|message| ("url", message))
    }
}
