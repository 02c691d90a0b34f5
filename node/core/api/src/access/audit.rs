//! Writes the audit records of the routes whose `x-audit` is `read`, `request` or `batch`.

use axum::body::Body;
use axum::extract::{FromRequestParts, RawPathParams, Request};
use axum::http::request::Parts;
use axum::middleware::Next;
use axum::response::Response;
use engine::AppState;
use engine::http::audit::record;
use engine::http::caller::{Administrator, Caller};
use engine::http::routes::AUDIT_EXTENSION;
use protocol::access::{Audit, Identity};
use routing::ids::TenantId;
use runtime::problem::Problem;
use utoipa::openapi::path::Operation;

/// The path parameters whose values a record includes. The audit log cannot be erased, so any other parameter, such as
/// a customer ID, stays a placeholder. The query and the body are never recorded.
const RECORDED_PARAMETERS: [&str; 7] = ["agent", "campaign", "conversation", "file", "kind", "name", "queue"];

/// Returns an operation's declaration if the access layer must write its record.
pub(super) fn written_by_layer(operation: &Operation) -> Option<Audit> {
    let declared = operation.extensions.as_ref()?.get(AUDIT_EXTENSION)?.as_str()?;
    Audit::parse(declared).filter(Audit::is_written_by_layer)
}

/// Runs an admitted request for the route pattern `route`, and records it. If the record cannot be committed, the error
/// replaces the response of a read, and any other handler does not run.
pub(super) async fn run(
    state: &AppState,
    audit: &Audit,
    route: &str,
    (mut parts, body): (Parts, Body),
    next: Next,
) -> Result<Response, Problem> {
    let (identity, target) = describe(&mut parts, state, route).await?;
    record(
        state,
        audit,
        (&identity, target),
        Request::from_parts(parts, body),
        next,
    )
    .await
}

/// Returns the caller, and the record's `to` field, such as `GET /v1/changes/resources/tag`.
async fn describe(parts: &mut Parts, state: &AppState, route: &str) -> Result<(Identity, String), Problem> {
    let params = RawPathParams::from_request_parts(parts, state).await;
    let params = params.map_err(|error| Problem::bad_request("bad_id", error.body_text()))?;
    let (mut target, mut tenant) = (format!("{} {route}", parts.method), None);
    for (name, value) in &params {
        if name == "tenant" {
            tenant = value.parse::<TenantId>().ok();
        } else if RECORDED_PARAMETERS.contains(&name) {
            target = target.replace(&format!("{{{name}}}"), value);
        }
    }
    if let Some(Caller(identity)) = parts.extensions.get::<Caller>() {
        return Ok((identity.clone(), target));
    }
    // A public route has no caller, so it cannot leave its record to this layer.
    let operator = parts.extensions.get::<Administrator>().ok_or_else(Problem::internal)?;
    let tenant = tenant.ok_or_else(|| Problem::bad_request("bad_id", "the tenant ID in the path is invalid"))?;
    Ok((operator.clone().within(tenant), target))
}
