//! What the bridge of a telephone line calls ([`crate::calls`]). Its bearer token is the line's secret.

use std::time::Duration;

use axum::body::Body;
use axum::extract::FromRequestParts;
use axum::http::StatusCode;
use axum::http::request::Parts;
use engine::http::caller::bearer;
use engine::http::input::{JsonBody, PathParams, QueryParams, deadline, whole};
use engine::query::{self, ConversationFilter, is_full};
use engine::{AppState, Reply};
use policy::resources::{Secret, VoiceLine};
use protocol::bridge::{CallPlan, CallReport, OpenCalls};
use protocol::limits::PAGE_MAX;
use routing::event::Phase;
use routing::ids::{ConversationId, TenantId};
use routing::limits::FILE_MAX_BYTES;
use runtime::problem::Problem;
use runtime::secrets::is_same_secret;
use serde::Deserialize;
use tokio::time::{Instant, sleep};
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::calls::{AuthenticatedLine, DIALED, PHONE, change_marker, string_attribute};

/// For so long a change is waited for.
const WAIT_MAX: Duration = Duration::from_secs(4);
/// Between two looks at this node's replica.
const LOCAL_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Between two questions of a node that has none.
const REMOTE_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(report, open))
        .routes(routes!(changes))
        .routes(routes!(recording))
}

impl FromRequestParts<AppState> for AuthenticatedLine {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &AppState) -> Result<Self, Problem> {
        let refused = || {
            let detail = "this tenant has no telephone of this name whose secret is the bearer token";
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
        is_same_secret(&given, &secret.value)
            .then_some(Self {
                state,
                tenant,
                name,
                settings,
            })
            .ok_or_else(refused)
    }
}

/// For `kaiwa bridge`: tells how the lines of a call stand, and is told how they should. It may be repeated on any node.
#[utoipa::path(
    post, path = "/v1/voice-lines/{tenant}/{line}/calls", tag = "channels", request_body = CallReport,
    params(("tenant" = String, Path, description = "`ten_…`"), ("line" = String, Path, description = "The name of its resource")),
    responses((status = 200, body = CallPlan))
)]
pub async fn report(line: AuthenticatedLine, JsonBody(report): JsonBody<CallReport>) -> Reply<CallPlan> {
    line.report(&report).await.map(axum::Json)
}

/// For `kaiwa bridge`, when it starts: the calls that are open.
#[utoipa::path(
    get, path = "/v1/voice-lines/{tenant}/{line}/calls", tag = "channels",
    params(("tenant" = String, Path, description = "`ten_…`"), ("line" = String, Path, description = "The name of its resource")),
    responses((status = 200, body = OpenCalls))
)]
pub async fn open(line: AuthenticatedLine) -> Reply<OpenCalls> {
    let (mut calls, mut after) = (Vec::new(), None);
    loop {
        let (filter, limit) = (ConversationFilter::All, PAGE_MAX);
        let question = query::Conversations { filter, after, limit };
        let page = line.state.query(line.tenant, question).await?;
        let open = page
            .iter()
            .filter(|view| line.has(view) && !matches!(view.phase, Phase::Closed | Phase::WrapUp));
        calls.extend(open.map(|view| {
            CallReport {
                call: format!("{:032x}", { view.conversation.0 }),
                conversation: Some(view.conversation),
                from: string_attribute(view, PHONE)
                    .unwrap_or_default()
                    .chars()
                    .take(16)
                    .collect(),
                to: string_attribute(view, DIALED)
                    .unwrap_or_default()
                    .chars()
                    .take(16)
                    .collect(),
                ..CallReport::default()
            }
        }));
        if !is_full(&page, limit) {
            return Ok(axum::Json(OpenCalls { calls }));
        }
        after = page.last().map(|view| view.conversation);
    }
}

/// The plan that a bridge has.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct PlanChangesParams {
    /// Of which call.
    #[param(value_type = String)]
    pub conversation: ConversationId,
    /// Its mark.
    pub mark: String,
}

/// For `kaiwa bridge`: answers when the plan of a call has changed, and after a few seconds in any case.
#[utoipa::path(
    get, path = "/v1/voice-lines/{tenant}/{line}/changes", tag = "channels",
    params(("tenant" = String, Path, description = "`ten_…`"), ("line" = String, Path, description = "The name of its resource"), PlanChangesParams),
    responses((status = 204))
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

/// Which part of a recording.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct RecordingParams {
    /// Of which call.
    #[param(value_type = String)]
    pub conversation: ConversationId,
    /// When it began.
    pub at_ms: u64,
}

/// For `kaiwa bridge`: a part of a recording, as WAV. It is kept once, and transcribed if the line says so; after 502 `llm_unavailable` it is sent again.
#[utoipa::path(
    post, path = "/v1/voice-lines/{tenant}/{line}/files", tag = "channels",
    params(("tenant" = String, Path, description = "`ten_…`"), ("line" = String, Path, description = "The name of its resource"), RecordingParams),
    request_body(content = Vec<u8>, content_type = "application/octet-stream"),
    responses((status = 204))
)]
pub async fn recording(
    line: AuthenticatedLine,
    QueryParams(part): QueryParams<RecordingParams>,
    body: Body,
) -> Result<StatusCode, Problem> {
    let most = FILE_MAX_BYTES as usize;
    let wav = whole(body, most, deadline(most)).await?;
    line.store_recording(part.conversation, part.at_ms, wav).await?;
    Ok(StatusCode::NO_CONTENT)
}
