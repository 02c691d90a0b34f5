//! Lets tests inject faults into a running node. The route exists only in builds that have failpoints.

use axum::extract::Path;
use engine::http::caller::Administrator;
use engine::http::input::JsonBody;
use engine::{AppState, Reply, routes};
use runtime::problem::Problem;
use runtime::workers::failpoints_changed;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// Returns the route that configures failpoints.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(put))
}

/// The fault to inject at a failpoint, which is a named location in the server's code.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FailpointBody {
    /// The actions to run, in the syntax of the `fail` crate, such as `1*panic`, `50%sleep(100)` or `off`.
    #[schema(example = "1*panic")]
    pub actions: String,
}

/// Configures a failpoint on the node that receives the request.
///
/// The setting lasts until it is replaced. This endpoint exists only in test builds.
///
/// # Errors
/// Returns `invalid_failpoint` if `actions` cannot be parsed.
#[utoipa::path(
    put, path = "/v1/admin/failpoints/{name}", tag = "cluster", request_body = FailpointBody,
    params(("name" = String, Path, description = "The name of the failpoint, such as `actors::queue_manager`.")),
    responses((status = 200, body = FailpointBody)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn put(
    Path(name): Path<String>,
    _: Administrator,
    JsonBody(body): JsonBody<FailpointBody>,
) -> Reply<FailpointBody> {
    fail::cfg(name.as_str(), &body.actions).map_err(|why| Problem::invalid("invalid_failpoint", "/actions", why))?;
    failpoints_changed();
    tracing::warn!(name, actions = body.actions, "configured a failpoint");
    Ok(axum::Json(body))
}
