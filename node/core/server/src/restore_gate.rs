//! Keeps a restored node from the outside while it has data that the cluster is about to erase or redact again.
//!
//! That data could otherwise be sent out, and new input could be acknowledged and then erased with its contact. The node
//! therefore refuses requests and delays the workers of features. The engine delays their sinks.
//!
//! The gate covers whole routers, because each protocol names its tenant differently. The sinks that remove the data call
//! the engine directly. Only a restore leaves [such data](engine::repeated_erasures::pending), so a node that starts
//! without any has no gate.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use engine::Engine;
use runtime::problem::Problem;
use runtime::workers::Workers;

const RETRY_AFTER_MS: u64 = 1_000;
/// How often delayed workers check whether anything is still due.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Clone)]
struct Gate {
    engine: Engine,
    /// Returns whether the gate applies to a path.
    covers: fn(&str) -> bool,
    /// Set once nothing is due, so that later requests do not examine the tenants.
    is_open: Arc<AtomicBool>,
}

/// Returns the public and the admin router, behind the gate if it is needed. `engine` must have opened its replicas.
pub(crate) fn guard(engine: &Engine, public: Router, admin: Router) -> [Router; 2] {
    if !engine.has_due_removals() {
        return [public, admin];
    }
    let guarded = |router: Router, covers: fn(&str) -> bool| -> Router {
        let gate = Gate {
            engine: engine.clone(),
            covers,
            is_open: Arc::default(),
        };
        router.layer(from_fn_with_state(gate, refuse_while_due))
    };
    [guarded(public, is_not_probe), guarded(admin, is_of_tenant)]
}

/// Returns the group for the workers of features, such as the LMTP server. They run once nothing is due. `engine` must
/// have opened its replicas.
pub(crate) fn workers(engine: &Engine) -> Workers {
    let watched = engine.clone();
    engine.workers().child_after(async move {
        while watched.has_due_removals() {
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    })
}

fn is_not_probe(path: &str) -> bool {
    !matches!(path, "/livez" | "/readyz" | "/readyz/active")
}

/// The operator can still manage the cluster, which may be needed before the sinks can run.
fn is_of_tenant(path: &str) -> bool {
    path.starts_with("/v1/admin/tenants/")
}

async fn refuse_while_due(State(gate): State<Gate>, request: Request, next: Next) -> Response {
    // A browser sends no request if its preflight fails, and so would not see the refusal. No `OPTIONS` route has data.
    let is_preflight = request.method() == Method::OPTIONS;
    if !gate.is_open.load(Ordering::Acquire) && !is_preflight && (gate.covers)(request.uri().path()) {
        if gate.engine.has_due_removals() {
            let detail = "the restored cluster is still repeating erasures and redactions; try again";
            let problem = Problem {
                retry_after_ms: Some(RETRY_AFTER_MS),
                ..Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not_ready", detail)
            };
            // The gate is outside the CORS layers, whose policies differ. The refusal is the same for everyone, so any
            // page may read it.
            let cors = [
                (header::ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
                (header::ACCESS_CONTROL_EXPOSE_HEADERS, "retry-after"),
            ];
            return (cors, problem).into_response();
        }
        gate.is_open.store(true, Ordering::Release);
    }
    next.run(request).await
}
