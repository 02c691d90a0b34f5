//! The routes that set up and check a voice line's SIP trunk.

mod configuration;

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use call_control::{BridgeStatus, TestCall, TestCallState, TestDial};
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::{AppState, Reply, routes};
use futures::future::join_all;
use policy::resources::VoiceLine;
use routing::ids::TenantId;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use self::configuration::VoiceConfiguration;
use crate::bridges::{self, BridgeRecord, BridgeState, VoiceLineProblem};

const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum number of digits in the extension of a SIP phone.
const EXTENSION_MAX: usize = 6;

pub(crate) fn admin_routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(voice_line_configuration))
        .routes(routes!(voice_line_health))
        .routes(routes!(place_test_call))
}

async fn settings(state: &AppState, tenant: TenantId, name: &str) -> Result<VoiceLine, Problem> {
    let line = state.resource(tenant, name).await?;
    line.ok_or_else(|| Problem::not_found("unknown_resource", format!("voice line `{name}` was not found")))
}

/// Generates the configuration of a voice line's machine.
///
/// The files configure Kamailio, rtpengine and the bridges for the line's `trunk`. They contain no secrets.
///
/// # Errors
/// Returns `unknown_resource` if the line does not exist, and `invalid_value` if it has no `trunk`.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/voice-lines/{name}/configuration", tag = "channels",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the voice line.")),
    responses((status = 200, body = VoiceConfiguration)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
async fn voice_line_configuration(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
) -> Reply<VoiceConfiguration> {
    let line = settings(&state, tenant, &name).await?;
    let missing = || Problem::unprocessable("invalid_value", "set the voice line's `trunk` first");
    configuration::generate(tenant, &name, &line, &state.public_url)
        .map(Json)
        .ok_or_else(missing)
}

/// The health of a voice line.
#[derive(Debug, Serialize, ToSchema)]
struct VoiceLineHealth {
    /// The line's faults. Empty if the line is healthy.
    problems: Vec<VoiceLineProblem>,
    /// The running bridges, and those that failed in the last 24 hours.
    bridges: Vec<BridgeHealth>,
    /// The time at which the last inbound call reached one of them, in Unix milliseconds.
    last_inbound_ms: Option<u64>,
    /// The latest test call.
    test_call: Option<TestCall>,
}

/// The health of one bridge.
#[derive(Debug, Serialize, ToSchema)]
struct BridgeHealth {
    /// Whether the bridge takes calls.
    state: BridgeState,
    /// The time of the last heartbeat, in Unix milliseconds.
    seen_ms: u64,
    /// The reason why this node cannot connect to the bridge, if it cannot.
    connection_error: Option<String>,
    /// The content of the last heartbeat.
    status: BridgeStatus,
}

async fn probe(state: &AppState, tenant: TenantId, line: &str, bridge: BridgeRecord) -> BridgeHealth {
    let mut health = BridgeHealth {
        state: bridge.state(),
        seen_ms: bridge.seen_ms,
        connection_error: None,
        status: bridge.status,
    };
    if health.state == BridgeState::Down {
        if let Some(call) = health
            .status
            .test_call
            .as_mut()
            .filter(|call| call.state != TestCallState::Completed)
        {
            call.state = TestCallState::Failed;
        }
        return health;
    }
    let request = bridges::post::<String>(state, tenant, line, Some(&health.status.instance), "ping", &());
    health.connection_error = match tokio::time::timeout(PROBE_TIMEOUT, request).await {
        Ok(Ok(name)) if name == health.status.name => None,
        Ok(Ok(_)) => Some("its URL leads to another bridge; start each bridge with its own --url".to_owned()),
        Ok(Err(problem)) => Some(problem.detail),
        Err(_) => Some("the connection timed out; check the bridge's URL and the firewall".to_owned()),
    };
    health
}

/// Retrieves the health of a voice line's bridges, SIP proxy, media relay and carrier.
///
/// # Errors
/// Returns `unknown_resource` if the line does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/voice-lines/{name}/health", tag = "channels",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the voice line.")),
    responses((status = 200, body = VoiceLineHealth)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
async fn voice_line_health(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
) -> Reply<VoiceLineHealth> {
    settings(&state, tenant, &name).await?;
    let records = bridges::list(&state, tenant, &name).await?;
    let problems = bridges::problems(&records);
    let bridges = join_all(records.into_iter().map(|bridge| probe(&state, tenant, &name, bridge))).await;
    let is_unreachable = bridges.iter().any(|bridge| bridge.connection_error.is_some());
    let problems = problems
        .into_iter()
        .chain([(VoiceLineProblem::BridgeUnreachable, is_unreachable)]);
    let test_calls = bridges.iter().filter_map(|bridge| bridge.status.test_call.clone());
    Ok(Json(VoiceLineHealth {
        problems: problems
            .filter_map(|(problem, is_present)| is_present.then_some(problem))
            .collect(),
        last_inbound_ms: bridges.iter().filter_map(|bridge| bridge.status.last_inbound_ms).max(),
        test_call: test_calls.max_by_key(|call| call.started_ms),
        bridges,
    }))
}

/// The destination of a test call.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct TestCallRequest {
    /// A phone number, or the name or extension of a registered SIP phone.
    #[schema(min_length = 1, max_length = 64, example = "+819012345678")]
    to: String,
}

/// Places a test call on a voice line.
///
/// The called person hears two seconds of music, and then their own voice for eight seconds. The result appears as
/// `test_call` in the line's health. The call starts no conversation. The number must be in `allowed_destinations`.
///
/// # Errors
/// Returns `unknown_resource` if the line does not exist, `invalid_phone_number` if `to` is invalid,
/// `phone_number_not_allowed` if the line may not dial it, `in_use` during another test call, and
/// `bridge_unavailable` with status 502 if no bridge is ready.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/voice-lines/{name}/test-call", tag = "channels", request_body = TestCallRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the voice line.")),
    responses((status = 200, body = TestCall)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("request: test_connection")))
)]
async fn place_test_call(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    JsonBody(TestCallRequest { to }): JsonBody<TestCallRequest>,
) -> Reply<TestCall> {
    let line = settings(&state, tenant, &name).await?;
    // Only a destination with a plus sign reaches the carrier.
    let is_sip_phone = to.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
        && (to.len() <= EXTENSION_MAX || to.chars().any(|c| c.is_ascii_alphabetic()));
    let to = match is_sip_phone {
        true => to,
        false => crate::destinations::check(&line, &to).map_err(|problem| problem.at("/to"))?,
    };
    if !is_sip_phone {
        crate::destinations::count_call(&state, tenant, (&name, &line), &now_ms().to_string()).await?;
    }
    let from = line.trunk.and_then(|trunk| trunk.number).unwrap_or_default();
    let dial = TestDial {
        from,
        to,
        started_ms: now_ms(),
    };
    let bridge = bridges::require_ready(&state, tenant, &name).await?;
    let call: Option<TestCall> = bridges::post(&state, tenant, &name, Some(&bridge), "test-call", &dial).await?;
    let busy = || {
        Problem::new(
            axum::http::StatusCode::CONFLICT,
            "in_use",
            "another test call is in progress",
        )
    };
    call.map(Json).ok_or_else(busy)
}
