//! Administration, on a listener of its own, by API key: the cluster, and what tenants are set to.

pub mod agents;
pub mod audit;
pub mod calendars;
pub mod cluster;
pub mod conversations;
pub mod customers;
pub mod failpoints;
pub mod feed;
pub mod history;
pub mod keys;
pub mod policy;
pub mod policy_edit;
pub mod queues;
pub mod reports;
pub mod resources;
pub mod rule_tester;
pub mod rules;
pub mod skills;
pub mod tenants;
pub mod unroutable;

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Administrator;
use engine::http::input::JsonBody;
use engine::{AppState, Reply};
use protocol::status::ReloadBody;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::health::NodeControl;

/// The routes of administration.
pub fn routes() -> OpenApiRouter<AppState> {
    let routes = OpenApiRouter::new()
        .merge(cluster::routes())
        .merge(tenants::routes())
        .merge(keys::routes())
        .merge(queues::routes())
        .merge(skills::routes())
        .merge(agents::routes())
        .merge(rules::routes())
        .merge(rule_tester::routes())
        .merge(calendars::routes())
        .merge(policy::routes())
        .merge(unroutable::routes())
        .merge(resources::routes())
        .merge(feed::routes())
        .merge(audit::routes())
        .merge(customers::routes())
        .merge(conversations::routes())
        .merge(history::routes())
        .merge(reports::routes())
        .routes(routes!(drain))
        .routes(routes!(reload));
    if fail::has_failpoints() {
        return routes.merge(failpoints::routes());
    }
    routes
}

/// Nothing to say.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DrainBody {}

/// A drain that has begun.
#[derive(Debug, Serialize, ToSchema)]
pub struct DrainResponse {
    /// `true`.
    pub draining: bool,
}

/// Drains this node: not ready any more, leaderships handed over, clients told to go elsewhere. Returns at once.
#[utoipa::path(
    post, path = "/v1/admin/node/drain", tag = "cluster", request_body = DrainBody,
    responses((status = 202, body = DrainResponse))
)]
pub async fn drain(
    State(state): State<AppState>,
    _: Administrator,
    JsonBody(DrainBody {}): JsonBody<DrainBody>,
) -> Result<(StatusCode, axum::Json<DrainResponse>), Problem> {
    (state.extension::<NodeControl>().drain)();
    Ok((StatusCode::ACCEPTED, axum::Json(DrainResponse { draining: true })))
}

/// How the configuration is read again.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ReloadRequest {
    /// Only shows what has changed.
    pub dry_run: bool,
}

/// Reads this node's configuration again, as SIGHUP does, and shows what has changed. Refused (`invalid_configuration`) when anything is
/// wrong with it: the node goes on as it was.
#[utoipa::path(
    post, path = "/v1/admin/node/reload", tag = "cluster", request_body = ReloadRequest,
    responses((status = 200, body = ReloadBody))
)]
pub async fn reload(
    State(state): State<AppState>,
    _: Administrator,
    JsonBody(ReloadRequest { dry_run }): JsonBody<ReloadRequest>,
) -> Reply<ReloadBody> {
    match (state.extension::<NodeControl>().reload)(dry_run) {
        Ok(changes) => Ok(axum::Json(ReloadBody { changes })),
        Err(why) => Err(Problem::unprocessable("invalid_configuration", why)),
    }
}

/// A name that must be there.
fn require_name(name: &str) -> Result<(), Problem> {
    if name.is_empty() {
        return Err(Problem::invalid("missing_field", "/name", "missing field `name`"));
    }
    Ok(())
}
