//! A client for Model Context Protocol servers. Each call has its own session, so customers share no server state.

mod transport;

use std::time::Duration;

use engine::AppState;
use engine::service::reads::load_oauth;
use policy::resources::{AiToolParameter, McpServer, Secret};
use rmcp::model::{CallToolRequestParams, ProtocolVersion};
use rmcp::service::{
    ClientInitializeError, ClientLifecycleMode, RoleClient, RunningService, serve_client_with_lifecycle,
};
use rmcp::transport::streamable_http_client::{StreamableHttpClientTransport, StreamableHttpClientTransportConfig};
use routing::ids::TenantId;
use runtime::http_client::TokenSource;
use runtime::template_secrets::check_destination;
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::timeout;
use utoipa::ToSchema;

use self::transport::GuardedClient;
use super::trace::{AiCallStatus, Arguments, clip};

/// The time for connecting, and for listing tools.
const TIMEOUT: Duration = Duration::from_secs(12);
const PAGES_MAX: usize = 10;

/// A tool that an MCP server offers.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct McpToolOffer {
    /// The server's name for the tool.
    name: String,
    /// The server's description of the tool.
    description: String,
    /// Whether the server claims that the tool changes nothing.
    read_only: bool,
    /// The parameters that are strings, numbers or booleans.
    parameters: Vec<AiToolParameter>,
    /// The required parameters of other types. A tool that has any cannot be used.
    unsupported: Vec<String>,
}

/// A connection to an MCP server. Dropping it ends the session.
pub(super) struct Session {
    service: RunningService<RoleClient, ()>,
    key: Option<String>,
}

/// Removes the bearer token from text that a server wrote.
fn scrub(key: Option<&str>, text: String) -> String {
    match key {
        Some(key) if key.len() >= 4 => text.replace(key, "[redacted]"),
        _ => text,
    }
}

/// Returns an error's message without the Rust type names that rmcp puts before a transport error.
fn describe(key: Option<&str>, error: impl ToString) -> String {
    let text = scrub(key, error.to_string());
    let cause = text.rsplit("Client error: ").next().unwrap_or_default();
    clip(cause.split(", when send").next().unwrap_or_default(), 300)
}

impl Session {
    /// Connects to the `mcp_server` called `name`.
    pub(super) async fn open(state: &AppState, tenant: TenantId, name: &str) -> Result<Self, String> {
        let server: Option<McpServer> = state.resource(tenant, name).await.map_err(|problem| problem.detail)?;
        let server = server.ok_or_else(|| format!("the MCP server `{name}` was not found"))?;
        let oauth = load_oauth(state, tenant, server.oauth.as_ref()).await;
        if let Some(oauth) = oauth.map_err(|problem| problem.detail)? {
            return Self::connect_with_oauth(state, &server.url, &oauth).await;
        }
        let key: Option<Secret> = match &server.key {
            Some(key) => state.resource(tenant, key).await.map_err(|problem| problem.detail)?,
            None => None,
        };
        if let Some(key) = &key {
            check_destination(key, &server.url)?;
        }
        Self::connect(state, &server.url, key.map(|key| key.value)).await
    }

    /// Connects with the cached access token, and again with a new one if the server refuses it.
    async fn connect_with_oauth(state: &AppState, url: &str, oauth: &TokenSource) -> Result<Self, String> {
        let token = oauth.token_for(url).await.map_err(|error| error.to_string())?;
        let session = Self::connect(state, url, Some(token.clone())).await;
        let is_refused = matches!(&session, Err(error) if error.contains("HTTP 401"));
        if !is_refused || !oauth.discard(&token).await {
            return session;
        }
        let token = oauth.token_for(url).await.map_err(|error| error.to_string())?;
        Self::connect(state, url, Some(token)).await
    }

    async fn connect(state: &AppState, url: &str, key: Option<String>) -> Result<Self, String> {
        let mut config = StreamableHttpClientTransportConfig::with_uri(url).reinit_on_expired_session(false);
        if let Some(key) = &key {
            config = config.auth_header(key.clone());
        }
        let transport = StreamableHttpClientTransport::with_client(GuardedClient(state.egress.clone()), config);
        let lifecycle = ClientLifecycleMode::Auto {
            preferred_versions: vec![ProtocolVersion::LATEST],
            legacy_version: Some(ProtocolVersion::LATEST_WITH_INITIALIZE),
        };
        let service = timeout(TIMEOUT, Box::pin(serve_client_with_lifecycle((), transport, lifecycle))).await;
        let service = service.map_err(|_| "the MCP server did not respond")?;
        let service = service.map_err(|error| match error {
            // This variant's message omits both causes.
            ClientInitializeError::LegacyFallbackFailed { fallback, .. } => describe(key.as_deref(), fallback),
            other => describe(key.as_deref(), other),
        })?;
        Ok(Self { service, key })
    }

    pub(super) async fn tools(&self) -> Result<Vec<McpToolOffer>, String> {
        let listed = timeout(TIMEOUT, self.service.peer().list_all_tools_with_max_pages(PAGES_MAX)).await;
        let listed = listed.map_err(|_| "the MCP server did not respond")?;
        let listed = listed.map_err(|error| describe(self.key.as_deref(), error))?;
        let text = scrub(self.key.as_deref(), json!(listed.items).to_string());
        let tools: Vec<Value> = serde_json::from_str(&text).map_err(|error| error.to_string())?;
        Ok(tools.iter().map(offer).collect())
    }

    /// Calls a tool once, and returns the outcome with the result or the error.
    pub(super) async fn call(
        &self,
        tool: &str,
        arguments: &Arguments,
        idempotency_key: Option<&str>,
    ) -> (AiCallStatus, Value) {
        let mut request = json!({ "name": tool, "arguments": arguments });
        if let Some(key) = idempotency_key {
            request["_meta"] = json!({ "kaiwa/idempotency-key": key });
        }
        let request: CallToolRequestParams = match serde_json::from_value(request) {
            Ok(request) => request,
            Err(error) => return (AiCallStatus::Failed, json!(error.to_string())),
        };
        let result = match self.service.peer().call_tool(request).await {
            Ok(result) => json!(result),
            Err(error) => return (AiCallStatus::Unknown, json!(describe(self.key.as_deref(), error))),
        };
        let blocks = result["content"].as_array().into_iter().flatten();
        let text = match result.get("structuredContent") {
            Some(structured) => structured.to_string(),
            None => Vec::from_iter(blocks.filter_map(|block| block["text"].as_str())).join("\n"),
        };
        let text = scrub(self.key.as_deref(), text);
        let status = match result["isError"].as_bool() {
            Some(true) => AiCallStatus::Rejected,
            _ => AiCallStatus::Succeeded,
        };
        (status, serde_json::from_str(&text).unwrap_or_else(|_| json!(text)))
    }
}

fn offer(tool: &Value) -> McpToolOffer {
    let (schema, mut parameters, mut unsupported) = (&tool["inputSchema"], Vec::new(), Vec::new());
    for (name, property) in schema["properties"].as_object().into_iter().flatten() {
        let is_required = schema["required"]
            .as_array()
            .is_some_and(|names| names.contains(&json!(name)));
        // Pydantic writes an optional value as `anyOf` with `null` last, and an enum as a reference.
        let typed = property["anyOf"].get(0).unwrap_or(property);
        let target = typed["$ref"]
            .as_str()
            .and_then(|path| schema.pointer(path.trim_start_matches('#')));
        let typed = target.unwrap_or(typed);
        let values = typed["enum"].as_array().into_iter().flatten();
        let parameter = json!({
            "name": name,
            "description": clip(property["description"].as_str().unwrap_or_default(), 299),
            "type": typed["type"].get(0).unwrap_or(&typed["type"]),
            "optional": !is_required,
            "values": Vec::from_iter(values.filter_map(Value::as_str)),
        });
        match serde_json::from_value(parameter) {
            Ok(parameter) => parameters.push(parameter),
            Err(_) if is_required => unsupported.push(name.clone()),
            Err(_) => {}
        }
    }
    McpToolOffer {
        name: tool["name"].as_str().unwrap_or_default().to_owned(),
        description: clip(tool["description"].as_str().unwrap_or_default().trim(), 999),
        read_only: tool["annotations"]["readOnlyHint"].as_bool().unwrap_or(false),
        parameters,
        unsupported,
    }
}
