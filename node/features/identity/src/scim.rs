//! Provisioning with SCIM 2.0 (RFC 7643 and RFC 7644).
//!
//! An identity provider manages a tenant's agents through `/scim/v2/{tenant}/Users`, and its teams through `/Groups`.
//! A disabled agent's sessions end, and their WebSocket connections close immediately.
//!
//! Requests have the current permissions of whoever set the SCIM token, and never those of an owner. Attributes that
//! kaiwa does not store are ignored.

mod directory;
mod discovery;
mod groups;
mod users;
mod wire;

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{DefaultBodyLimit, Path, Request, State};
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post, put};
use axum::{Extension, Router};
use engine::AppState;
use engine::http::audit::{AuditedCaller, audited};
use engine::http::caller::{bearer, ensure_revocations_known};
use engine::metadata::SsoConfig;
use protocol::access::Permission;
use routing::ids::TenantId;
use runtime::cache::Cache;
use runtime::limits::REQUEST_MAX_BYTES;
use runtime::metrics;
use runtime::problem::Problem;
use runtime::secrets::{hash_token, is_same_secret};
use tokio::sync::Mutex;

use self::directory::{Context, Directory};
use self::wire::{Params, ScimError, ScimResult};

/// One lock per tenant. Providers change several groups in parallel, and each change rewrites its members' settings.
type WriteLocks = Cache<TenantId, Arc<Mutex<()>>>;

/// Returns the router that serves the SCIM API at `/scim/v2/{tenant}` on the public listener.
pub fn router(state: AppState) -> Router {
    let locks: WriteLocks = Cache::builder().time_to_idle(Duration::from_secs(3_600)).build();
    let change_user = put(users::replace).patch(users::patch).delete(users::remove);
    let change_group = put(groups::replace).patch(groups::patch).delete(groups::remove);
    let routes = Router::new()
        .route(
            "/ServiceProviderConfig",
            audited("none", get(discovery::service_provider_config)),
        )
        .route("/ResourceTypes", audited("none", get(discovery::resource_types)))
        .route("/ResourceTypes/{id}", audited("none", get(discovery::resource_type)))
        .route("/Schemas", audited("none", get(discovery::schemas)))
        .route("/Schemas/{id}", audited("none", get(discovery::schema)))
        .route("/.search", audited("read: read_directory", post(search)))
        .route("/Users", audited("read: read_directory", get(users::list)))
        .route("/Users", audited("always: put_agent", post(users::create)))
        .route("/Users/.search", audited("read: read_directory", post(users::search)))
        .route("/Users/{id}", audited("read: read_directory", get(users::show)))
        .route(
            "/Users/{id}",
            audited(
                "sometimes: put_agent | change_email | disable_agent | enable_agent | remove_agent",
                change_user,
            ),
        )
        .route("/Groups", audited("read: read_directory", get(groups::list)))
        .route("/Groups", audited("always: change_resources", post(groups::create)))
        .route("/Groups/.search", audited("read: read_directory", post(groups::search)))
        .route("/Groups/{id}", audited("read: read_directory", get(groups::show)))
        .route(
            "/Groups/{id}",
            audited("sometimes: change_resources | put_agent", change_group),
        )
        .fallback(not_found)
        .layer(from_fn_with_state((state, locks), authenticate))
        .layer(DefaultBodyLimit::max(REQUEST_MAX_BYTES));
    Router::new().nest("/scim/v2/{tenant}", routes)
}

/// Returns the tenant and its settings if the request presents the tenant's SCIM token.
fn identify(state: &AppState, tenant: &str, token: Option<&str>) -> Option<(TenantId, SsoConfig)> {
    let tenant: TenantId = tenant.parse().ok()?;
    let metadata = state.backend.metadata();
    let config = metadata.logins.get(&tenant)?;
    let is_valid = is_same_secret(&hash_token(token?), config.settings.scim_token.as_deref()?);
    is_valid.then(|| (tenant, config.clone()))
}

async fn authenticate(
    State((state, locks)): State<(AppState, WriteLocks)>,
    Path(path): Path<Vec<(String, String)>>,
    mut request: Request,
    next: Next,
) -> Response {
    if let Err(problem) = ensure_revocations_known(&*state.backend) {
        return ScimError::from(problem).into_response();
    }
    let tenant = path.iter().find(|(name, _)| name == "tenant");
    let found = tenant.and_then(|(_, tenant)| identify(&state, tenant, bearer(request.headers())));
    let Some((tenant, config)) = found else {
        metrics::auth_failure("provisioning");
        let detail = "the SCIM token is missing or invalid: send it as `Authorization: Bearer …`";
        return ScimError::new(StatusCode::UNAUTHORIZED, None, detail).into_response();
    };
    let who = match crate::author::delegate(&state, tenant, &config, "scim").await {
        Ok(who) => who,
        Err(problem) => return ScimError::from(problem).into_response(),
    };
    if !who.has(Permission::SecurityWrite) {
        metrics::auth_failure("provisioning");
        let detail =
            "whoever set the SCIM token no longer has access: save the single sign-on settings with a new token";
        return ScimError::new(StatusCode::UNAUTHORIZED, None, detail).into_response();
    }
    if let Err(error) = state.check_request_quota(who.tenant) {
        return ScimError::from(Problem::from(error)).into_response();
    }
    let (lock, is_safe) = (locks.get_with(who.tenant, Arc::default), request.method().is_safe());
    let _guard = if is_safe { None } else { Some(lock.lock().await) };
    request
        .extensions_mut()
        .insert(AuditedCaller(state.clone(), who.clone()));
    request.extensions_mut().insert(Context { state, who });
    next.run(request).await
}

async fn search(Extension(context): Extension<Context>, body: String) -> ScimResult {
    let params = Params::from_body(&body)?;
    let directory = Directory::load(&context).await?;
    params.list([directory.users(&context), directory.all_groups(&context)].concat())
}

async fn not_found() -> ScimError {
    ScimError::not_found("SCIM endpoint")
}
