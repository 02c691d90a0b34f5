//! The liveness, readiness and metrics endpoints: `/livez`, `/readyz` and `/metrics`.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use cluster::sites::SiteRole;
use engine::{AppState, Engine};
use futures::FutureExt;
use futures::future::BoxFuture;
use protocol::status::ChangeBody;
use runtime::cache::TtlCache;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;

use crate::drain::DrainFn;

/// How long the readiness check waits for each shard to confirm that it has a quorum.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the result of a readiness check is cached. Caching keeps frequent probes from adding load.
const PROBE_TTL: Duration = Duration::from_millis(500);

/// Callbacks that let the health and admin routes inspect and control the local node.
#[derive(Clone)]
pub struct NodeControl {
    /// The readiness check behind `/readyz`.
    pub readiness: ReadinessProbe,
    /// A function that renders the Prometheus metrics for `/metrics`.
    pub metrics: Arc<dyn Fn() -> String + Send + Sync>,
    /// A function that starts, inspects or cancels the node's drain.
    pub drain: DrainFn,
    /// A function that reloads the node's configuration.
    pub reload: ReloadFn,
    /// The number of shards to create if a new cluster is initialized on this node without an explicit shard count.
    pub shard_count: u32,
    /// The node's handle to the archive, or `None` if the node runs without a cluster, as in tests.
    pub archive: Option<engine::archive::Archive>,
}

/// The result of checking whether this node should receive traffic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Readiness {
    /// The reasons why the node is not ready. Empty if it is ready.
    pub reasons: Vec<String>,
    /// Whether the node belongs to a standby site.
    pub is_standby: bool,
}

/// A function that checks whether this node is ready for traffic. See [`probe`].
pub type ReadinessProbe = Arc<dyn Fn() -> BoxFuture<'static, Readiness> + Send + Sync>;
/// A function that reloads the node's configuration and returns the changed settings or an error message. Pass `true`
/// for a dry run, which applies nothing.
pub type ReloadFn = Arc<dyn Fn(bool) -> Result<Vec<ChangeBody>, String> + Send + Sync>;

/// The response to a successful health check.
#[derive(Debug, Serialize, ToSchema)]
pub struct Health {
    /// The health status. Always `ok`.
    #[schema(example = "ok")]
    pub status: String,
}

fn ok() -> axum::Json<Health> {
    axum::Json(Health {
        status: "ok".to_owned(),
    })
}

/// Checks that the process is running (liveness probe).
#[utoipa::path(
    get, path = "/livez", tag = "health", responses((status = 200, body = Health)),
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("none")))
)]
pub async fn livez() -> axum::Json<Health> {
    ok()
}

/// Checks that this node is ready for traffic (readiness probe).
///
/// A node is ready when each of its shard replicas has caught up with the shard's leader, and that leader has a quorum.
/// The node must also have enough disk space, have no repeatedly failing background worker, and not be draining.
///
/// # Errors
/// Returns `not_ready` with status 503 if the node is not ready. The error's `detail` lists the reasons.
#[utoipa::path(
    get, path = "/readyz", tag = "health", responses((status = 200, body = Health)),
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("none")))
)]
pub async fn readyz(State(state): State<AppState>) -> Result<axum::Json<Health>, Problem> {
    let Readiness { reasons, .. } = (state.extension::<NodeControl>().readiness)().await;
    if reasons.is_empty() {
        return Ok(ok());
    }
    let detail = reasons.join("; ");
    Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not_ready", detail))
}

/// Checks that this node is ready and belongs to the active site.
///
/// Use it for a load balancer or DNS failover in front of both sites. Without a standby site, it equals `/readyz`.
///
/// # Errors
/// Returns `not_ready` with status 503 if the node is not ready or is a standby.
#[utoipa::path(
    get, path = "/readyz/active", tag = "health", responses((status = 200, body = Health)),
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("none")))
)]
pub async fn readyz_active(State(state): State<AppState>) -> Result<axum::Json<Health>, Problem> {
    if (state.extension::<NodeControl>().readiness)().await.is_standby {
        let detail = "the node belongs to the standby site";
        return Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not_ready", detail));
    }
    readyz(State(state)).await
}

/// Returns this node's metrics in the Prometheus text format.
#[utoipa::path(
    get, path = "/metrics", tag = "health",
    responses((status = 200, body = String, content_type = "text/plain")),
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("none")))
)]
pub async fn metrics(State(state): State<AppState>) -> Response {
    let Readiness { reasons, .. } = (state.extension::<NodeControl>().readiness)().await;
    runtime::metrics::ready(reasons.is_empty());
    let text = (state.extension::<NodeControl>().metrics)();
    (
        [(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")],
        text,
    )
        .into_response()
}

/// Checks whether this node is ready for traffic.
///
/// This runs a read barrier on each local shard, which waits for the replica to catch up with the leader. Merely
/// checking that a leader is known would not detect a network partition or a lagging replica.
pub async fn probe(engine: &Engine) -> Readiness {
    let mut reasons = Vec::new();
    if engine.draining() {
        reasons.push("the node is draining".to_owned());
    }
    if engine.metadata().restores.is_pending() {
        reasons.push("the restored cluster has not begun its timeline yet".to_owned());
    }
    let failing = engine.workers().failing();
    reasons.extend(
        failing
            .iter()
            .map(|name| format!("background worker {name} keeps failing")),
    );
    let shards = engine.shards();
    let site_problem = match shards.site_role() {
        Some(SiteRole::Fenced) => Some("the node is fenced because another site was promoted; run `kaiwa site rejoin`"),
        Some(SiteRole::Promoting) => Some("the node's site is being promoted"),
        Some(SiteRole::Rejoining) => Some("the node is rejoining"),
        _ if !shards.is_serving() => Some("the node has no lease from the witness or the other site"),
        _ => None,
    };
    reasons.extend(site_problem.map(str::to_owned));
    if shards.disk_low() {
        reasons.push("the disk is nearly full".to_owned());
    }
    let closed = shards.closed_shards();
    reasons.extend(
        closed
            .iter()
            .map(|(shard, why)| format!("shard {shard} is closed: {why}")),
    );
    let repairing = shards
        .repairing()
        .into_iter()
        .filter(|shard| !closed.contains_key(shard));
    reasons.extend(repairing.map(|shard| format!("shard {shard} is being repaired")));
    let (mut local, metadata) = (shards.local_shards(), engine.metadata());
    local.retain(|shard| !metadata.growth.is_pending(shard.0));
    // Other nodes answer for a replica that is still copying its rows.
    local.retain(|shard| !shards.lacks_rows(*shard));
    if local.is_empty() && closed.is_empty() && shards.repairing().is_empty() {
        let causes = "the cluster is not initialized, or this node is empty and waits for the others";
        reasons.push(format!("the node has no shards: {causes}; run `kaiwa doctor`"));
    }
    if shards.is_non_voting(shards.node()) {
        // It would forward these shards' reads to the leader, which it is meant to relieve.
        let mut missing = shards.status().remote_shards.into_iter();
        let missing = missing.find(|shard| !metadata.growth.is_pending(shard.0));
        reasons.extend(missing.map(|shard| format!("the node has not joined shard {shard} yet")));
    }
    let asked = local.into_iter().map(|shard| async move {
        shards
            .read_barrier(shard, PROBE_TIMEOUT)
            .await
            .err()
            .map(|why| format!("shard {shard}: {why}"))
    });
    reasons.extend(futures::future::join_all(asked).await.into_iter().flatten());
    if engine.has_due_removals() {
        reasons.push("the restored cluster is still repeating erasures and redactions".to_owned());
    }
    let is_standby = shards.site_role() == Some(SiteRole::Standby);
    Readiness { reasons, is_standby }
}

/// Returns a function for [`NodeControl::readiness`] that runs [`probe`] and caches the result for 500 ms.
pub fn cached_readiness(engine: Engine) -> ReadinessProbe {
    let cache = TtlCache::new(PROBE_TTL);
    Arc::new(move || {
        let (engine, cache) = (engine.clone(), cache.clone());
        Box::pin(async move {
            let Ok(readiness) = cache.try_get_with((), probe(&engine).never_error()).await;
            readiness
        })
    })
}
