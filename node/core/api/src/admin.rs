//! The admin API, which manages the cluster and the configuration of tenants. The operator calls it on the admin
//! port. The routes that administer one workspace are also served on the public port.

mod access_review;
pub mod agents;
pub mod archive;
pub mod audit;
pub mod backup_index;
pub mod backup_key;
pub mod backups;
pub mod balance;
pub mod calendars;
pub mod cluster;
pub mod conversations;
pub mod customers;
pub mod encryption;
pub mod failpoints;
pub mod feed;
pub mod holiday_import;
pub mod import;
pub mod keys;
pub mod policy;
pub mod policy_edit;
pub mod queues;
pub mod references;
pub mod resources;
pub mod retention;
pub mod roles;
pub mod rule_tester;
pub mod rules;
pub mod search_index;
pub mod sharding;
pub mod sites;
pub mod skills;
pub mod tenant_export;
pub mod tenant_lifecycle;
pub mod tenants;
pub mod unroutable;

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Administrator;
use engine::http::input::JsonBody;
use engine::{AppState, Reply, routes};
use protocol::status::ReloadBody;
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::drain::{DrainAction, DrainBody, DrainResponse};
use crate::health::NodeControl;

/// Returns all routes under `/v1/admin` that this crate defines.
pub fn routes() -> OpenApiRouter<AppState> {
    let routes = OpenApiRouter::new()
        .merge(cluster::routes())
        .merge(archive::routes())
        .merge(backups::routes())
        .merge(balance::routes())
        .merge(sharding::routes())
        .merge(sites::routes())
        .merge(encryption::routes())
        .merge(tenants::routes())
        .merge(tenant_lifecycle::routes())
        .merge(tenant_export::routes())
        .merge(search_index::routes())
        .merge(import::routes())
        .merge(keys::routes())
        .merge(queues::routes())
        .merge(skills::routes())
        .merge(agents::routes())
        .merge(roles::routes())
        .merge(access_review::routes())
        .merge(rules::routes())
        .merge(rule_tester::routes())
        .merge(calendars::routes())
        .merge(holiday_import::routes())
        .merge(policy::routes())
        .merge(unroutable::routes())
        .merge(references::routes())
        .merge(resources::routes())
        .merge(retention::routes())
        .merge(feed::routes())
        .merge(audit::routes())
        .merge(customers::routes())
        .merge(conversations::routes())
        .routes(routes!(drain, drain_progress, cancel_drain))
        .routes(routes!(reload));
    if ::cluster::failpoints::ENABLED {
        return routes.merge(failpoints::routes());
    }
    routes
}

/// Drains the node that receives the request.
///
/// The node fails its readiness check, transfers leadership one shard at a time, and asks its clients to reconnect to
/// other nodes over `period_s`. The response does not wait for the drain to finish. If the node is already draining, it
/// continues with the new options.
///
/// # Errors
/// Returns `quorum_at_risk` if stopping the node would leave a shard without a quorum, unless `force` is set. Returns
/// `invalid_value` if a duration is too long, and `stopping` if the node is shutting down.
#[utoipa::path(
    post, path = "/v1/admin/node/drain", tag = "cluster", request_body = DrainBody,
    responses((status = 202, body = DrainResponse)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn drain(
    State(state): State<AppState>,
    _: Administrator,
    JsonBody(options): JsonBody<DrainBody>,
) -> Result<(StatusCode, axum::Json<DrainResponse>), Problem> {
    options.validate()?;
    let progress = (state.extension::<NodeControl>().drain)(DrainAction::Start(options)).await?;
    Ok((StatusCode::ACCEPTED, axum::Json(progress)))
}

/// Retrieves the progress of this node's drain.
///
/// The node probes its peers for each request, even if it is not draining. This can take a few seconds.
///
/// # Errors
/// Returns `unauthenticated` or `api_key_invalid` if the API key is missing or invalid.
#[utoipa::path(
    get, path = "/v1/admin/node/drain", tag = "cluster",
    responses((status = 200, body = DrainResponse)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn drain_progress(State(state): State<AppState>, _: Administrator) -> Reply<DrainResponse> {
    let progress = (state.extension::<NodeControl>().drain)(DrainAction::Inspect).await?;
    Ok(axum::Json(progress))
}

/// Cancels this node's drain.
///
/// The node accepts connections and leadership again. The request has no effect if the node is not draining.
///
/// # Errors
/// Returns `stopping` if the node is shutting down.
#[utoipa::path(
    delete, path = "/v1/admin/node/drain", tag = "cluster",
    responses((status = 200, body = DrainResponse)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn cancel_drain(State(state): State<AppState>, _: Administrator) -> Reply<DrainResponse> {
    let progress = (state.extension::<NodeControl>().drain)(DrainAction::Cancel).await?;
    Ok(axum::Json(progress))
}

/// The options for reloading a node's configuration.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ReloadRequest {
    /// Whether to only report the changes, without applying them.
    pub dry_run: bool,
}

/// Reloads the configuration of the node that receives the request.
///
/// This is equivalent to sending `SIGHUP`. The response lists the settings that changed.
///
/// # Errors
/// Returns `invalid_configuration` if the new configuration is invalid. The node then continues with its current
/// configuration.
#[utoipa::path(
    post, path = "/v1/admin/node/reload", tag = "cluster", request_body = ReloadRequest,
    responses((status = 200, body = ReloadBody)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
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

/// Returns a `missing_field` error if `name` is empty.
fn require_name(name: &str) -> Result<(), Problem> {
    if name.is_empty() {
        return Err(Problem::invalid("missing_field", "/name", "missing field `name`"));
    }
    Ok(())
}
