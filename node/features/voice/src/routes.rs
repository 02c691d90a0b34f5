//! The HTTP routes that the SIP bridge (`kaiwa bridge`) uses to report calls and upload recordings. The bridge
//! authenticates with its voice line's secret as a bearer token. See [`crate::calls`].

use std::time::Duration;

use axum::extract::{FromRequestParts, Request};
use axum::http::StatusCode;
use axum::http::request::Parts;
use call_control::{CallPlan, CallReport};
use engine::http::body_budget::{BodyCharge, opaque};
use engine::http::caller::bearer;
use engine::http::input::{JsonBody, PathParams, QueryParams, deadline, whole};
use engine::{AppState, Reply, routes};
use policy::resources::{Secret, VoiceLine};
use protocol::weak_secret::check_inbound_secret;
use routing::ids::{ConversationId, TenantId};
use routing::limits::FILE_MAX_BYTES;
use runtime::problem::Problem;
use runtime::secrets::is_same_secret;
use serde::Deserialize;
use tokio::time::{Instant, sleep};
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;

use crate::calls::{AuthenticatedLine, change_marker};

/// The longest time that a long poll waits for a call to change.
const WAIT_MAX: Duration = Duration::from_secs(4);
/// How often a long-polling request checks the local replica for changes to a call.
const LOCAL_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How often a long-polling request asks the shard's leader for changes to a call, if this node has no local replica.
const REMOTE_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Returns the HTTP routes that the SIP bridge uses to report calls, wait for changes and upload recordings.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(report))
        .routes(routes!(changes))
        .routes(routes!(recording))
}

impl FromRequestParts<AppState> for AuthenticatedLine {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &AppState) -> Result<Self, Problem> {
        let refused = || {
            let detail = "the voice line was not found, or the bearer token does not match its secret";
            Problem::unauthenticated("unauthenticated", detail)
        };
        let given = bearer(&parts.headers).ok_or_else(refused)?.to_owned();
        let PathParams((tenant, name)) = PathParams::<(TenantId, String)>::from_request_parts(parts, state).await?;
        if !state.backend.metadata().tenants.contains_key(&tenant) {
            return Err(refused());
        }
        let settings: VoiceLine = state.resource(tenant, &name).await?.ok_or_else(refused)?;
        let secret: Secret = state.resource(tenant, &settings.secret).await?.ok_or_else(refused)?;
        let state = state.clone();
        (is_same_secret(&given, &secret.value) && check_inbound_secret(&secret.value).is_ok())
            .then_some(Self {
                state,
                tenant,
                name,
                settings,
                fence: None,
            })
            .inspect(|_| BodyCharge::assign_to_tenant(&parts.extensions, tenant))
            .ok_or_else(refused)
    }
}

/// Reports the state of a call's legs and returns the desired state.
///
/// `kaiwa bridge` uses this endpoint. The request is idempotent and can be retried on any node. If the call is
/// rejected, the returned plan has the stage `over`.
///
/// # Errors
/// Returns `unauthenticated` if the voice line does not exist or the bearer token is not its secret.
#[utoipa::path(
    post, path = "/v1/voice-lines/{tenant}/{line}/calls", tag = "channels", request_body = CallReport,
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("line" = String, Path, description = "The name of the voice line.")),
    responses((status = 200, body = CallPlan)),
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("none")))
)]
pub async fn report(mut line: AuthenticatedLine, JsonBody(report): JsonBody<CallReport>) -> Reply<CallPlan> {
    line.report(&report).await.map(axum::Json)
}

/// The query parameters for waiting until the desired state (plan) of a call changes.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct PlanChangesParams {
    /// The ID of the call's conversation.
    #[param(value_type = String)]
    pub conversation: ConversationId,
    /// The `mark` (version identifier) from the last call plan that the bridge received. The request waits until it
    /// changes.
    pub mark: String,
}

/// Waits until the desired state of a call changes (long polling).
///
/// `kaiwa bridge` uses this endpoint. It responds when the call's plan no longer matches `mark`, or after four seconds.
///
/// # Errors
/// Returns `unauthenticated` if the bearer token is not the voice line's secret, and `unknown_conversation` if the
/// conversation is not a call on this line.
#[utoipa::path(
    get, path = "/v1/voice-lines/{tenant}/{line}/changes", tag = "channels",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("line" = String, Path, description = "The name of the voice line."), PlanChangesParams),
    responses((status = 204)),
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("none")))
)]
pub async fn changes(
    line: AuthenticatedLine,
    QueryParams(known): QueryParams<PlanChangesParams>,
) -> Result<StatusCode, Problem> {
    let until = Instant::now() + WAIT_MAX;
    while Instant::now() < until {
        let here = line.state.backend.local_view(line.tenant, known.conversation);
        let (view, pause) = match here.filter(|view| line.has(view)) {
            Some(view) => (view, LOCAL_POLL_INTERVAL),
            None => (line.call(known.conversation).await?, REMOTE_POLL_INTERVAL),
        };
        if change_marker(&view) != known.mark {
            break;
        }
        sleep(pause).await;
    }
    Ok(StatusCode::NO_CONTENT)
}

/// Parameters that identify a segment of a call recording.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct RecordingParams {
    /// The ID of the call's conversation.
    #[param(value_type = String)]
    pub conversation: ConversationId,
    /// The time at which the segment started, in Unix milliseconds.
    pub at_ms: u64,
}

/// Uploads a voicemail or a segment of a call recording in WAV format.
///
/// `kaiwa bridge` uses this endpoint. Each segment is stored only once, and is transcribed later if the voice line
/// sets `transcribe_with`.
///
/// # Errors
/// Returns `unknown_conversation` if the conversation is not a call or voicemail on this line, and `forbidden` if
/// recording is disabled for the line.
#[utoipa::path(
    post, path = "/v1/voice-lines/{tenant}/{line}/files", tag = "channels",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("line" = String, Path, description = "The name of the voice line."), RecordingParams),
    request_body(content = Vec<u8>, content_type = "application/octet-stream"),
    responses((status = 204)),
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("none")))
)]
pub async fn recording(
    line: AuthenticatedLine,
    QueryParams(part): QueryParams<RecordingParams>,
    request: Request,
) -> Result<StatusCode, Problem> {
    let most = FILE_MAX_BYTES as usize;
    let wav = whole(opaque(request), most, deadline(most)).await?;
    line.store_recording(part.conversation, part.at_ms, wav).await?;
    Ok(StatusCode::NO_CONTENT)
}
