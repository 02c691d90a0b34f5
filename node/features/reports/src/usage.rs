//! The routes that count and report the use of canned responses and macros. See [`engine::service::usage`].

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::service::receipt::Empty;
use engine::service::usage;
use engine::{AppState, Reply, routes};
use policy::resources::{CannedResponse, Macro, Resource, id_of};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(count_canned_response_use))
        .routes(routes!(report_usage))
}

/// A request to count a use. It has no fields.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct CountUseRequest {}

/// Counts a use of a shared canned response.
///
/// The web application calls this when an agent inserts one. A macro is counted when it is applied.
///
/// # Errors
/// Returns 404 `unknown_resource` if the canned response does not exist.
#[utoipa::path(
    post, path = "/v1/canned-responses/{name}/uses", tag = "resources", request_body = CountUseRequest,
    params(("name" = String, Path, description = "The name of the `canned_response` resource.")),
    responses((status = 200, body = Empty)),
    extensions(("x-permission" = json!("conversations:handle | conversations:write")), ("x-audit" = json!("none")))
)]
async fn count_canned_response_use(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(name): PathParams<String>,
    _: JsonBody<CountUseRequest>,
) -> Reply<Empty> {
    usage::count(&state, identity.tenant, &id_of::<CannedResponse>(&name)).await?;
    Ok(Json(Empty {}))
}

/// A kind of resource whose uses are counted.
#[derive(Clone, Copy, Debug, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum UsageKind {
    CannedResponse,
    Macro,
}

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
struct UsageParams {
    /// The kind of resource.
    #[param(inline)]
    kind: UsageKind,
}

/// How often the resources of one kind were used.
#[derive(Debug, Serialize, ToSchema)]
struct UsageReport {
    /// The number of uses today and on the 29 days before in UTC, by the resource's name.
    uses: BTreeMap<String, u64>,
}

/// Retrieves how often each shared canned response or macro was used in the last 30 days.
///
/// The counts cover all queues.
///
/// # Errors
/// Returns 400 `bad_parameter` if `kind` is invalid.
#[utoipa::path(
    get, path = "/v1/reports/usage", tag = "reports", params(UsageParams),
    responses((status = 200, body = UsageReport)),
    extensions(("x-permission" = json!("reports:read")), ("x-audit" = json!("none")))
)]
async fn report_usage(
    State(state): State<AppState>,
    Caller(identity): Caller,
    QueryParams(UsageParams { kind }): QueryParams<UsageParams>,
) -> Reply<UsageReport> {
    let kind = match kind {
        UsageKind::CannedResponse => CannedResponse::KIND,
        UsageKind::Macro => Macro::KIND,
    };
    let uses = usage::recent(&state, identity.tenant, kind).await?;
    Ok(Json(UsageReport { uses }))
}
