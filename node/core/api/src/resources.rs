//! Gives staff read access to configuration resources such as canned responses. Administrators manage them through
//! [`crate::admin::resources`].

use axum::extract::State;
use engine::http::caller::Staff;
use engine::http::input::{PathParams, QueryParams};
use engine::service::resource_checks::check_read_scope;
use engine::{AppState, Reply, routes};
use policy::resources::StaffFields;
use serde_json::Value;
use utoipa_axum::router::OpenApiRouter;

use crate::admin::resources::{AnyResource, AnyResourcePage, ResourceListParams, known_of, page};

/// Returns the routes that let staff read configuration resources.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(list))
}

/// Lists resources of one kind that staff can read, ordered by name.
///
/// Without `settings:read`, an `integration` or `webrtc` resource has no fields, an `assistant` has only its switches, and
/// a `widget` has only `origins` and `cobrowse`.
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
    let known = known_of(&kind, |kind| kind.staff_fields != StaffFields::None)?;
    check_read_scope(&identity, &known)?;
    let mut listed = page(&state, identity.tenant, kind, params).await?;
    if let StaffFields::Only(readable) = known.staff_fields
        && identity.check(known.read_requirement()).is_err()
    {
        for version in &mut listed.0.resources {
            version.note.clear();
            if let Some(AnyResource(Value::Object(fields))) = &mut version.resource {
                fields.retain(|name, _| readable.contains(&name.as_str()));
            }
        }
    }
    Ok(listed)
}
