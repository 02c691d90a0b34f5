//! `/livez`, `/readyz`, `/metrics`: for those who run the node.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use engine::{AppState, Engine};
use futures::future::BoxFuture;
use moka::future::Cache;
use protocol::status::ChangeBody;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;

/// How long a shard may take to confirm that its quorum is there.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long an answer is good, so that many who ask cost no more than one.
const PROBE_TTL: Duration = Duration::from_millis(500);

/// The operations on the node itself that the admin API exposes.
#[derive(Clone)]
pub struct NodeControl {
    /// Answers `/readyz`.
    pub readiness: ReadinessProbe,
    /// Renders `/metrics`.
    pub metrics: Arc<dyn Fn() -> String + Send + Sync>,
    /// Starts draining the node and returns immediately.
    pub drain: Arc<dyn Fn() + Send + Sync>,
    /// Reloads the configuration.
    pub reload: ReloadFn,
    /// The default number of shards of a cluster that is initialized on this node.
    pub shard_count: u32,
}

/// Whether this node should receive traffic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Readiness {
    /// The reasons why it should not. Empty when the node is ready.
    pub reasons: Vec<String>,
}

/// Checks whether this node is ready. See [`probe`].
pub type ReadinessProbe = Arc<dyn Fn() -> BoxFuture<'static, Readiness> + Send + Sync>;
/// Rereads the configuration and returns the changes. If the argument is `true`, nothing is applied.
pub type ReloadFn = Arc<dyn Fn(bool) -> Result<Vec<ChangeBody>, String> + Send + Sync>;

/// A node that is well.
#[derive(Debug, Serialize, ToSchema)]
pub struct Health {
    /// `ok`.
    #[schema(example = "ok")]
    pub status: String,
}

fn ok() -> axum::Json<Health> {
    axum::Json(Health {
        status: "ok".to_owned(),
    })
}

/// Whether the process runs.
#[utoipa::path(get, path = "/livez", tag = "health", responses((status = 200, body = Health)))]
pub async fn livez() -> axum::Json<Health> {
    ok()
}

/// Whether this node should be sent traffic: every shard with a replica here has a leader that its quorum confirms, this
/// replica is caught up with it, there is room on the disk, no background worker keeps failing, and the node does not drain.
/// 503 otherwise.
#[utoipa::path(get, path = "/readyz", tag = "health", responses((status = 200, body = Health)))]
pub async fn readyz(State(state): State<AppState>) -> Result<axum::Json<Health>, Problem> {
    let Readiness { reasons } = (state.extension::<NodeControl>().readiness)().await;
    if reasons.is_empty() {
        return Ok(ok());
    }
    let detail = reasons.join("; ");
    Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not_ready", detail))
}

/// Metrics in the text format of Prometheus.
#[utoipa::path(
    get, path = "/metrics", tag = "health",
    responses((status = 200, body = String, content_type = "text/plain"))
)]
pub async fn metrics(State(state): State<AppState>) -> Response {
    let Readiness { reasons } = (state.extension::<NodeControl>().readiness)().await;
    runtime::metrics::ready(reasons.is_empty());
    let text = (state.extension::<NodeControl>().metrics)();
    (
        [(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")],
        text,
    )
        .into_response()
}

/// Is this node ready? A read barrier on each local shard tells more than a known leader: it fails on a node that is
/// cut off from the quorum, and on a replica that lags.
pub async fn probe(engine: &Engine) -> Readiness {
    let mut reasons = Vec::new();
    if engine.draining() {
        reasons.push("the node drains".to_owned());
    }
    let failing = engine.workers().failing();
    reasons.extend(failing.iter().map(|name| format!("worker {name} keeps failing")));
    let shards = engine.shards();
    if shards.disk_low() {
        reasons.push("the disk is nearly full".to_owned());
    }
    let closed = shards.closed_shards();
    reasons.extend(
        closed
            .iter()
            .map(|(shard, why)| format!("shard {shard} is closed: {why}")),
    );
    let local = shards.local_shards();
    if local.is_empty() && closed.is_empty() {
        reasons.push("the node has no shard; is the cluster initialised?".to_owned());
    }
    let asked = local.into_iter().map(|shard| async move {
        shards
            .read_barrier(shard, PROBE_TIMEOUT)
            .await
            .err()
            .map(|why| format!("shard {shard}: {why}"))
    });
    reasons.extend(futures::future::join_all(asked).await.into_iter().flatten());
    Readiness { reasons }
}

/// [`probe`] for [`NodeControl::readiness`], asked at most every half second.
pub fn cached_readiness(engine: Engine) -> ReadinessProbe {
    let cache: Cache<(), Readiness> = Cache::builder().time_to_live(PROBE_TTL).build();
    Arc::new(move || {
        let (engine, cache) = (engine.clone(), cache.clone());
        Box::pin(async move { cache.get_with((), probe(&engine)).await })
    })
}
