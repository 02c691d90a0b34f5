//! Serves the handler of a public route under `/v1/admin/tenants/{tenant}` too, where the operator can call it.

use axum::extract::{FromRequestParts, Request};
use axum::http::request::Parts;
use axum::middleware::map_request;
use routing::ids::TenantId;
use runtime::problem::Problem;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use utoipa::PartialSchema;
use utoipa::openapi::path::{Operation, ParameterBuilder, ParameterIn};
use utoipa::openapi::{RefOr, Required};
use utoipa_axum::router::UtoipaMethodRouter;

use super::caller::{Administrator, Caller};
use super::input::PathParams;
use super::routes::{PERMISSION_EXTENSION, WORKSPACE_PREFIX, operations};
use crate::service::AppState;

/// Turns the routes of `/v1/X` into those of `/v1/admin/tenants/{tenant}/X`, for a feature's `admin_routes`.
///
/// The new operations have the same handlers and schemas, but their own `tag` and `permission` (their `x-permission`).
/// A handler's [`Caller`] can then also be the operator, acting in the tenant of the path. If its path has a parameter,
/// it must read it with [`PathId`].
///
/// # Panics
/// Panics if a path does not start with `/v1`.
pub fn for_tenant(
    (schemas, mut paths, handlers): UtoipaMethodRouter<AppState>,
    tag: &str,
    permission: &str,
) -> UtoipaMethodRouter<AppState> {
    for (path, mut item) in std::mem::take(&mut paths.paths) {
        for (method, operation) in operations(&mut item) {
            if let Some(operation) = operation {
                describe(operation, &format!("{method} {path}"), tag, permission);
            }
        }
        let rest = path.strip_prefix("/v1").expect("a public route starts with /v1");
        paths.paths.insert(format!("{WORKSPACE_PREFIX}{rest}"), item);
    }
    (schemas, paths, handlers.route_layer(map_request(insert_caller)))
}

fn describe(operation: &mut Operation, public_route: &str, tag: &str, permission: &str) {
    if let Some(summary) = &mut operation.summary {
        *summary = format!("{} (admin).", summary.trim_end_matches('.'));
    }
    let origin = format!("This is the admin equivalent of `{public_route}`, for callers that have `{permission}`.");
    operation.description = Some(match &operation.description {
        Some(details) => format!("{origin}\n\n{details}"),
        None => origin,
    });
    operation.tags = Some(vec![tag.to_owned()]);
    let extensions = operation.extensions.get_or_insert_default();
    extensions.insert(PERMISSION_EXTENSION.to_owned(), permission.into());
    let tenant = ParameterBuilder::new()
        .name("tenant")
        .parameter_in(ParameterIn::Path)
        .required(Required::True)
        .description(Some("The ID of the tenant."))
        .schema(Some(String::schema()));
    let parameters = operation.parameters.get_or_insert_default();
    parameters.insert(0, RefOr::T(tenant.build()));
}

#[derive(Deserialize)]
struct TenantPath {
    tenant: TenantId,
}

async fn insert_caller(
    admin: Administrator,
    PathParams(path): PathParams<TenantPath>,
    mut request: Request,
) -> Request {
    request.extensions_mut().insert(Caller(admin.within(path.tenant)));
    request
}

/// An extractor like [`PathParams`] for the only parameter of a public route. It skips the tenant that [`for_tenant`]
/// adds to the path.
pub struct PathId<T>(pub T);

impl<T: DeserializeOwned + Send> FromRequestParts<AppState> for PathId<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &AppState) -> Result<Self, Problem> {
        if parts.extensions.get::<Administrator>().is_some() {
            let PathParams((_, id)) = PathParams::<(TenantId, T)>::from_request_parts(parts, state).await?;
            return Ok(Self(id));
        }
        let PathParams(id) = PathParams::from_request_parts(parts, state).await?;
        Ok(Self(id))
    }
}
