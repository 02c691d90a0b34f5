//! Gives staff read access to configuration resources such as canned responses. Administrators manage them through
//! [`crate::admin::resources`].

use axum::extract::State;
use engine::http::caller::Staff;
use engine::http::input::{PathParams, QueryParams};
use engine::{AppState, Reply, routes};
use utoipa_axum::router::OpenApiRouter;

use crate::admin::resources::{AnyResourcePage, ResourceListParams, known_of, page};

/// Returns the routes that let staff read configuration resources.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(list))
}

/// Lists resources of one kind that staff can read, ordered by name.
///
/// # Errors
/// Returns `forbidden` if the caller is a customer. Returns `unknown_kind` if the kind does not exist or is not
/// available to staff.
#[utoipa::path(
    get, path = "/v1/resources/{kind}", tag = "resources",
    params(("kind" = String, Path, description = "The kind of resource, such as `canned_response` or `disposition`."), ResourceListParams),
    responses((status = 200, body = AnyResourcePage)),
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none")))
)]
pub async fn list(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(kind): PathParams<String>,
    QueryParams(params): QueryParams<ResourceListParams>,
) -> Reply<AnyResourcePage> {
    known_of(&kind, |kind| kind.for_staff)?;
    page(&state, identity.tenant, kind, params).await
}
