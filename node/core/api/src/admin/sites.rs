//! Admin routes for a cluster with a standby site.
//!
//! They must work while no shard has a quorum. Admin keys come from the node's configuration, and these routes need
//! only the local copy of the cluster metadata.

pub mod model;

use std::path::PathBuf;
use std::time::Duration;

use axum::extract::State;
use axum::http::StatusCode;
use cluster::recovery::diverged_dirs;
use cluster::shards::Shards;
use cluster::sites::{PromoteOptions, SiteError};
use engine::http::caller::Administrator;
use engine::http::input::JsonBody;
use engine::{AppState, Reply, routes};
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use self::model::{PromotionBody, RejoinBody, SitesBody};
use crate::handling::EmptyRequest;

/// The state that the site routes need. Only a node with a `site.name` installs it.
#[derive(Clone)]
pub struct SiteControl {
    /// The handle to the cluster.
    pub shards: Shards,
    /// The node's data directory.
    pub data_dir: PathBuf,
}

/// Returns the admin routes for sites.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(site_status))
        .routes(routes!(switch_site))
        .routes(routes!(promote_site))
        .routes(routes!(rejoin_site))
}

fn control(state: &AppState) -> Result<&SiteControl, Problem> {
    let control = state.extensions.get::<SiteControl>();
    control.ok_or_else(|| problem(SiteError::NotConfigured))
}

fn problem(error: SiteError) -> Problem {
    let detail = error.to_string();
    match error {
        SiteError::NotConfigured => Problem::new(StatusCode::CONFLICT, "site_not_configured", detail),
        SiteError::UnknownSite(_) => Problem::invalid("invalid", "/site", detail),
        SiteError::ActiveSiteAvailable => Problem::new(StatusCode::CONFLICT, "site_available", detail),
        SiteError::ConfirmationRequired(_) => Problem::new(StatusCode::CONFLICT, "site_not_confirmed_down", detail),
        SiteError::NoQuorum { .. } | SiteError::NoReplica(_) | SiteError::LostLogs { .. } => {
            Problem::new(StatusCode::CONFLICT, "site_incomplete", detail)
        }
        SiteError::Fenced => Problem::new(StatusCode::CONFLICT, "site_fenced", detail),
        SiteError::Interrupted(_) => Problem::new(StatusCode::SERVICE_UNAVAILABLE, "site_change_interrupted", detail),
        SiteError::Membership(error) => error.into(),
    }
}

/// Runs an operation in its own task, so that it finishes even if the operator's connection breaks.
async fn detached<T: Send + 'static>(
    operation: impl Future<Output = Result<T, SiteError>> + Send + 'static,
) -> Result<T, Problem> {
    let result = runtime::task::spawn(operation).await.map_err(|_| Problem::internal())?;
    result.map_err(problem)
}

/// Writes a request to the node's log, because the audit log needs a quorum.
fn log_request(admin: &Administrator, operation: &str) {
    if let Administrator::Operator(key) = admin {
        tracing::warn!(%key, operation, "an operator requested a site change");
    }
}

/// Retrieves the state of the sites.
///
/// # Errors
/// Returns `site_not_configured` if the node has no `site.name`.
#[utoipa::path(
    get, path = "/v1/admin/cluster/sites", tag = "cluster",
    responses((status = 200, body = SitesBody)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn site_status(State(state): State<AppState>, _: Administrator) -> Reply<SitesBody> {
    let SiteControl { shards, data_dir } = control(&state)?;
    let status = shards.site_status().ok_or_else(|| problem(SiteError::NotConfigured))?;
    let unavailable = shards
        .all_shards()
        .into_iter()
        .filter(|shard| !status.shards.contains_key(shard));
    let unavailable = unavailable.map(|shard| shard.0).collect();
    let diverged = diverged_dirs(data_dir)
        .iter()
        .map(|path| path.display().to_string())
        .collect();
    Ok(axum::Json(SitesBody::new(
        status,
        &state.backend.metadata(),
        unavailable,
        diverged,
    )))
}

/// The options of a switchover.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SwitchoverRequest {
    /// The site that becomes active.
    pub site: String,
}

/// Switches to another site without losing data.
///
/// Both sites must be up. The shards move one at a time. After an error, repeat the request with either site.
///
/// # Errors
/// Returns `invalid` if no node is at the site, `quorum_at_risk` if too few of its nodes are up, and
/// `site_change_interrupted` or `no_leader` if the switchover did not finish.
#[utoipa::path(
    post, path = "/v1/admin/cluster/sites/switchover", tag = "cluster", request_body = SwitchoverRequest,
    responses((status = 204)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn switch_site(
    State(state): State<AppState>,
    admin: Administrator,
    JsonBody(SwitchoverRequest { site }): JsonBody<SwitchoverRequest>,
) -> Result<StatusCode, Problem> {
    let shards = control(&state)?.shards.clone();
    log_request(&admin, "switchover");
    refuse_drained(&state, &shards, &site).await?;
    detached(async move { shards.switch_over(&site).await }).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Fails if all nodes of `site` are drained, because neither site would pass `/readyz/active` after a switchover.
async fn refuse_drained(state: &AppState, shards: &Shards, site: &str) -> Result<(), Problem> {
    // A drain may have just started or ended. Without a quorum, the local copy has to do.
    let _ = tokio::time::timeout(Duration::from_secs(2), state.backend.refresh_metadata()).await;
    let status = shards.site_status().ok_or_else(|| problem(SiteError::NotConfigured))?;
    let at_site = status
        .nodes
        .iter()
        .filter(|(_, node)| node.site.as_deref() == Some(site));
    let nodes: Vec<u64> = at_site.map(|(id, _)| id.0).collect();
    let metadata = state.backend.metadata();
    if nodes.is_empty() || nodes.iter().any(|node| !metadata.draining.contains(node)) {
        return Ok(());
    }
    let detail = format!(
        "all nodes of site {site} are drained, so it would accept no clients; \
         first run `kaiwa cluster drain --cancel --admin URL` for nodes {nodes:?}"
    );
    Err(Problem::new(StatusCode::CONFLICT, "quorum_at_risk", detail))
}

/// The options of a promotion.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct PromoteRequest {
    /// Whether to promote the site. Otherwise the request only estimates the report.
    pub accept_data_loss: bool,
    /// The confirmation that the other site is down and stays down. It is required unless a witness responds.
    pub confirm_down: bool,
    /// Whether to continue although too few intact replicas take part. This can lose writes that this site had confirmed.
    pub accept_lost_logs: bool,
}

/// Promotes the responding node's site after a disaster.
///
/// Writes that have not reached this site are lost. Without `accept_data_loss`, this is a dry run. Repeat the request
/// to resume an interrupted promotion.
///
/// # Errors
/// Returns `site_available` if the active site still works, `site_not_confirmed_down` if no witness can stop it,
/// `site_incomplete` if this site lacks a majority of its nodes or enough intact replicas of a shard, `site_fenced` if the
/// node is fenced, and `site_change_interrupted` if the promotion did not finish.
#[utoipa::path(
    post, path = "/v1/admin/cluster/sites/promote", tag = "cluster", request_body = PromoteRequest,
    responses((status = 200, body = PromotionBody)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn promote_site(
    State(state): State<AppState>,
    admin: Administrator,
    JsonBody(request): JsonBody<PromoteRequest>,
) -> Reply<PromotionBody> {
    let shards = control(&state)?.shards.clone();
    let options = PromoteOptions {
        confirm_down: request.confirm_down,
        accept_lost_logs: request.accept_lost_logs,
        dry_run: !request.accept_data_loss,
    };
    if request.accept_data_loss {
        log_request(&admin, "promote");
    }
    let report = detached(async move { shards.promote_site(options).await }).await?;
    if request.accept_data_loss {
        // The reopened replica may still be replaying its log. A failure costs the report only the tenants' names.
        let _ = state.backend.refresh_metadata().await;
    }
    Ok(axum::Json(PromotionBody::new(report, &state.backend.metadata())))
}

/// Makes all reachable fenced nodes rejoin the cluster.
///
/// Each of them restarts, sets its data aside and copies the active site's. The response does not wait for that.
///
/// # Errors
/// Returns `site_not_configured` if the node has no `site.name`.
#[utoipa::path(
    post, path = "/v1/admin/cluster/sites/rejoin", tag = "cluster", request_body = EmptyRequest,
    responses((status = 202, body = RejoinBody)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn rejoin_site(
    State(state): State<AppState>,
    admin: Administrator,
    JsonBody(EmptyRequest {}): JsonBody<EmptyRequest>,
) -> Result<(StatusCode, axum::Json<RejoinBody>), Problem> {
    let shards = control(&state)?.shards.clone();
    log_request(&admin, "rejoin");
    let nodes = detached(async move { shards.rejoin_site().await }).await?;
    let nodes = nodes.iter().map(|node| node.0).collect();
    Ok((StatusCode::ACCEPTED, axum::Json(RejoinBody { nodes })))
}
