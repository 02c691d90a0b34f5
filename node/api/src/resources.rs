//! Resources, as staff reads them: canned answers, for one. They are written by administrators ([`crate::admin::resources`]).

use axum::extract::State;
use engine::http::caller::Staff;
use engine::http::input::{PathParams, QueryParams};
use engine::{AppState, Reply};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::admin::resources::{AnyResourcePage, ResourcesAsked, known_of, page};

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(list))
}

/// Resources of a kind by name, for agents and supervisors.
#[utoipa::path(
    get, path = "/v1/resources/{kind}", tag = "resources",
    params(("kind" = String, Path, description = "`canned_response`, `disposition`, …"), ResourcesAsked),
    responses((status = 200, body = AnyResourcePage))
)]
pub async fn list(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(kind): PathParams<String>,
    QueryParams(wanted): QueryParams<ResourcesAsked>,
) -> Reply<AnyResourcePage> {
    known_of(&kind, |kind| kind.for_staff)?;
    page(&state, identity.tenant, kind, wanted).await
}
