//! Writes the audit records that routes declare.
//!
//! A route of `routes!` declares its action in `x-audit`. Any other route wraps its handler in [`audited`], and a test
//! refuses one that does not.

use axum::extract::{MatchedPath, Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use axum::routing::MethodRouter;
use protocol::access::{Audit, Identity};
use runtime::problem::Problem;

use crate::service::AppState;

/// The caller of a route outside `routes!`. The router's authentication adds it to the request's extensions.
#[derive(Clone)]
pub struct AuditedCaller(pub AppState, pub Identity);

/// Declares what `handler` leaves in the audit log, in the text form of [`Audit`]. With `read`, `request` or `batch`,
/// the declaration itself writes the record, and refuses a request that has no [`AuditedCaller`].
///
/// # Panics
/// Panics if the declaration is invalid.
pub fn audited<S: Clone + Send + Sync + 'static>(declaration: &str, handler: MethodRouter<S>) -> MethodRouter<S> {
    let audit = Audit::parse(declaration).unwrap_or_else(|| panic!("`{declaration}` is not an audit declaration"));
    match audit.is_written_by_layer() {
        true => handler.route_layer(from_fn_with_state(audit, record_route)),
        false => handler,
    }
}

async fn record_route(
    State(audit): State<Audit>,
    route: MatchedPath,
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let caller = request.extensions().get::<AuditedCaller>().cloned();
    let AuditedCaller(state, by) = caller.ok_or_else(Problem::internal)?;
    let target = format!("{} {}", request.method(), route.as_str());
    record(&state, &audit, (&by, target), request, next).await
}

/// Runs an admitted request, and writes the record that `audit` leaves to the layer. `target` is its `to` field.
///
/// # Errors
/// Fails if the record cannot be committed, such as while the tenant is frozen or its leader is out of reach. The error
/// then replaces the response of a read, and any other handler does not run.
pub async fn record(
    state: &AppState,
    audit: &Audit,
    (by, target): (&Identity, String),
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    match audit {
        Audit::Request(action) if by.customer().is_none() => state.audit_change(by, action, target.clone()).await?,
        Audit::Batch(action) => state.audit_read(by, action, target.clone()).await?,
        _ => {}
    }
    let response = next.run(request).await;
    // Not only a 2xx response sends data: the feed also streams after a WebSocket upgrade.
    let has_failed = response.status().is_client_error() || response.status().is_server_error();
    if let Audit::Read(action) = audit
        && !has_failed
    {
        state.audit_read(by, action, target).await?;
    }
    Ok(response)
}
