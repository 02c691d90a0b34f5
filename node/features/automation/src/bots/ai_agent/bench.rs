//! The admin routes for setting up an AI agent: the test bench, its usage, and checks of providers and MCP servers.

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::measures::HandoffReason;
use engine::{AppState, Reply, routes};
use policy::language::folded;
use policy::resources::{AiAgent, AiTestCase, LlmProvider, McpServer, Secret};
use protocol::access::Permission;
use routing::ids::TenantId;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use super::budget::AiUsage;
use super::identity::VerifiedContact;
use super::mcp::{McpToolOffer, Session};
use super::prompt::{AiMessage, Allowed, Context, Step};
use super::reasoning::{Situation, respond};
use super::trace::{AiStep, AiTrace, AiTurn};

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(test_ai_agent))
        .routes(routes!(read_ai_usage))
        .routes(routes!(test_llm_provider))
        .routes(routes!(test_mcp_server))
}

/// A request to test one turn of an AI agent.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct AiTestRequest {
    /// The configuration to test. It does not need to be saved, but its provider and tools do.
    agent: AiAgent,
    /// The question and the expectations.
    test: AiTestCase,
    /// The messages before the question, oldest first.
    #[serde(default)]
    #[schema(max_items = 60)]
    history: Vec<AiMessage>,
}

/// The result of testing one turn of an AI agent.
#[derive(Debug, Serialize, ToSchema)]
struct AiTestResult {
    /// What the AI agent did.
    turn: AiTurn,
    /// The unmet expectations: `outcome`, `article`, `tool` or `contains`. `error` means that the model, a tool or a
    /// limit ended the turn.
    failures: Vec<String>,
}

fn failures(test: &AiTestCase, turn: &AiTurn) -> Vec<String> {
    let called = |name: &String| {
        turn.steps
            .iter()
            .any(|step| matches!(step, AiStep::Tool { call } if call.tool == *name))
    };
    let cited = |name: &String| turn.citations.iter().any(|article| article.name == *name);
    let reason = turn.handoff.as_ref().map(|handoff| handoff.reason);
    let checks = [
        (
            "error",
            !matches!(reason, Some(HandoffReason::Error | HandoffReason::Limit)),
        ),
        ("outcome", test.outcome.is_none_or(|outcome| outcome == turn.outcome)),
        ("article", test.article.as_ref().is_none_or(cited)),
        ("tool", test.tool.as_ref().is_none_or(called)),
        (
            "contains",
            test.contains
                .as_ref()
                .is_none_or(|text| folded(&turn.reply).contains(&folded(text))),
        ),
    ];
    checks
        .into_iter()
        .filter(|(_, is_met)| !is_met)
        .map(|(name, _)| name.to_owned())
        .collect()
}

/// Tests one turn of an AI agent.
///
/// The model and read-only tools are really called. Actions are only proposed. Nothing is stored, and the tokens do not
/// count toward the daily budget. A test with a `contact` reads that contact's data in other systems, so it also
/// requires `events:read` and is audited.
///
/// # Errors
///
/// Returns 422 `invalid_value` if the provider or a tool does not exist.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/ai-agents/try", tag = "automation", request_body = AiTestRequest,
    params(("tenant" = String, Path, description = "`ten_…`")), responses((status = 200, body = AiTestResult)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("sometimes: try_ai_agent_as_contact")))
)]
async fn test_ai_agent(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(AiTestRequest {
        agent,
        test,
        mut history,
    }): JsonBody<AiTestRequest>,
) -> Reply<AiTestResult> {
    if !test.contact.is_empty() && !agent.tools.is_empty() {
        let identity = admin.within(tenant);
        identity.require(Permission::EventsRead)?;
        state
            .audit_change(&identity, "try_ai_agent_as_contact", agent.tools.join(", "))
            .await?;
    }
    knowledge::catalog::refresh(&state, tenant).await?;
    history.push(AiMessage {
        from_customer: true,
        text: test.question.clone(),
    });
    let contact = VerifiedContact::new(
        test.contact
            .iter()
            .map(|(path, value)| (path.clone(), json!(value)))
            .collect(),
    );
    let situation = Situation {
        agent: &agent,
        contact: &contact,
        language: history
            .iter()
            .find_map(|message| nlu::language::detect(&message.text))
            .unwrap_or("en"),
        history,
        messages: std::slice::from_ref(&test.question),
        earlier: &AiTrace::default(),
        decided: None,
        tokens_left: agent.tokens_per_conversation,
    };
    let (turn, _) = respond(&state, tenant, situation).await?;
    Ok(axum::Json(AiTestResult {
        failures: failures(&test, &turn),
        turn,
    }))
}

/// The name of a saved provider, MCP server or AI agent.
#[derive(Debug, Deserialize, IntoParams, ToSchema)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
struct AiResourceName {
    /// The resource's name.
    #[schema(max_length = 64)]
    name: String,
}

fn not_found(name: &str) -> Problem {
    Problem::not_found("unknown_resource", format!("`{name}` was not found"))
}

/// Returns the tokens that an AI agent has used today.
///
/// # Errors
///
/// Returns 404 `unknown_resource` if the AI agent does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/ai-agents/usage", tag = "automation",
    params(("tenant" = String, Path, description = "`ten_…`"), AiResourceName), responses((status = 200, body = AiUsage)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
async fn read_ai_usage(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(AiResourceName { name }): QueryParams<AiResourceName>,
) -> Reply<AiUsage> {
    Ok(axum::Json(AiUsage::read(&state, tenant, &name).await?))
}

/// The result of a test request to an LLM provider.
#[derive(Debug, Serialize, ToSchema)]
struct LlmProviderCheck {
    /// The response time, in milliseconds.
    duration_ms: u64,
    /// Whether the response followed the JSON schema, as AI agents require.
    structured_output: bool,
    /// Why the request failed.
    error: Option<String>,
}

/// Sends a short test request to a saved LLM provider.
///
/// # Errors
///
/// Returns 404 `unknown_resource` if the provider does not exist.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/llm-providers/try", tag = "automation", request_body = AiResourceName,
    params(("tenant" = String, Path, description = "`ten_…`")), responses((status = 200, body = LlmProviderCheck)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("request: test_connection")))
)]
async fn test_llm_provider(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(AiResourceName { name }): JsonBody<AiResourceName>,
) -> Reply<LlmProviderCheck> {
    let provider: LlmProvider = state.resource(tenant, &name).await?.ok_or_else(|| not_found(&name))?;
    let key: Option<Secret> = match &provider.key {
        Some(key) => state.resource(tenant, key).await?,
        None => None,
    };
    let context = Context {
        conversation: vec![AiMessage {
            from_customer: true,
            text: "Do you sell gift cards?".to_owned(),
        }],
        ..Context::default()
    };
    let request = context.step_request(
        "",
        &[],
        Allowed {
            search: true,
            ask: false,
            resolve: false,
        },
    );
    let began_ms = now_ms();
    let result = request.send(&state.egress, &provider, key.as_ref()).await;
    Ok(axum::Json(LlmProviderCheck {
        duration_ms: now_ms().saturating_sub(began_ms),
        structured_output: result
            .as_ref()
            .is_ok_and(|completion| Step::parse(&completion.text).is_ok()),
        error: result.err(),
    }))
}

/// The tools of an MCP server.
#[derive(Debug, Serialize, ToSchema)]
struct McpToolOffers {
    /// The tools, in the server's order.
    tools: Vec<McpToolOffer>,
}

/// Connects to a saved MCP server and lists its tools.
///
/// # Errors
///
/// Returns 404 `unknown_resource` if the server does not exist, or 502 `integration_unavailable` if it fails.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/mcp-servers/try", tag = "automation", request_body = AiResourceName,
    params(("tenant" = String, Path, description = "`ten_…`")), responses((status = 200, body = McpToolOffers)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("request: test_connection")))
)]
async fn test_mcp_server(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(AiResourceName { name }): JsonBody<AiResourceName>,
) -> Reply<McpToolOffers> {
    state
        .resource::<McpServer>(tenant, &name)
        .await?
        .ok_or_else(|| not_found(&name))?;
    let unavailable = |error: String| Problem::new(StatusCode::BAD_GATEWAY, "integration_unavailable", error);
    let session = Session::open(&state, tenant, &name).await.map_err(unavailable)?;
    Ok(axum::Json(McpToolOffers {
        tools: session.tools().await.map_err(unavailable)?,
    }))
}
