//! The access review: the settings and API keys that outlast the access of the person behind them.

use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use engine::authorship::{self, ActsFor, CONFIRMATIONS, Confirmation};
use engine::executor::list_resources;
use engine::http::api_key::{current_access, scopes_of};
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::metadata::accounts::ApiKey;
use engine::service::accounts::REVOKED_KEYS;
use engine::service::records::KeyRange;
use engine::{AppState, Reply, query, routes};
use policy::resources::{KINDS, Kind};
use protocol::access::{Identity, IdentityKind, QueueScope};
use routing::command::Principal;
use routing::ids::TenantId;
use routing::settings::resources::ResourceId;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::handling::EmptyRequest;

/// The `kind` of an API key in the review.
const API_KEY: &str = "api_key";
/// The `kind` of an API key that was revoked when its creator's sessions were ended.
const REVOKED_API_KEY: &str = "revoked_api_key";

pub(super) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list_access_review))
        .routes(routes!(confirm_access))
}

/// A setting or an API key that needs a decision.
#[derive(Serialize, ToSchema)]
struct AccessReviewItem {
    /// The kind of resource, `api_key` or `revoked_api_key`.
    kind: String,
    /// The name of the resource or key.
    name: String,
    /// Its author: an agent's ID, or the name of an API key.
    author: String,
    /// Whether it has stopped working. Otherwise it works until it is deleted.
    is_stopped: bool,
}

/// The items of the access review.
#[derive(Serialize, ToSchema)]
struct AccessReview {
    /// The settings by kind and name, and then the API keys.
    items: Vec<AccessReviewItem>,
}

fn confirmation_key(key: &ApiKey) -> String {
    format!("{API_KEY}/{}", key.id)
}

/// Returns whether a key that needs a review has stopped working, or `None` if it needs none.
async fn review_of_key(state: &AppState, tenant: TenantId, key: &ApiKey) -> Result<Option<bool>, Problem> {
    if key.expires_at_ms.is_some_and(|expiry_ms| expiry_ms <= now_ms()) {
        return Ok(None);
    }
    if current_access(&*state.backend, tenant, key).await?.is_none() {
        return Ok(Some(true));
    }
    let Some(creator) = key.creator() else { return Ok(None) };
    let confirmed = state.records(tenant).get(CONFIRMATIONS, &confirmation_key(key)).await?;
    let known_ms = confirmed.map_or(key.created_at_ms, |record| record.value.at_ms);
    let metadata = state.backend.metadata();
    Ok(metadata
        .has_signed_out_since(tenant, creator, known_ms * 1_000)
        .then_some(false))
}

/// Lists the settings and API keys that outlast the access of the person behind them.
///
/// A setting is listed while its last author could not save it again. A report schedule then stops. Any other setting,
/// such as a webhook, a stream, a rule or a campaign, belongs to the workspace and keeps running.
///
/// An API key is listed, and has stopped, while its creator is disabled. It is also listed, and keeps working, after
/// its creator's sessions were ended or their password was changed. A key that was revoked with those sessions is listed
/// as `revoked_api_key` until it is confirmed.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/access-review", tag = "settings",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = AccessReview)),
    extensions(("x-permission" = json!("security:write")), ("x-audit" = json!("none")))
)]
async fn list_access_review(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<AccessReview> {
    let mut items = Vec::new();
    for kind in KINDS {
        let Some(acts_for) = ActsFor::of(&kind) else { continue };
        let all = list_resources(&*state.backend, tenant, kind.word).await?;
        for stored in authorship::lapsed(&state, tenant, &kind, all).await? {
            items.push(AccessReviewItem {
                kind: stored.resource.kind,
                name: stored.resource.name,
                author: match stored.by {
                    Principal::Agent(agent) => agent.to_string(),
                    Principal::Admin(name) => name,
                    Principal::Customer(_) => String::new(),
                },
                is_stopped: acts_for == ActsFor::Person,
            });
        }
    }
    let keys: Vec<Arc<ApiKey>> = state.backend.metadata().accounts.api_keys(tenant).cloned().collect();
    for key in keys {
        if let Some(is_stopped) = review_of_key(&state, tenant, &key).await? {
            items.push(AccessReviewItem {
                kind: API_KEY.to_owned(),
                name: key.name.clone(),
                author: key.created_by.clone(),
                is_stopped,
            });
        }
    }
    let revoked = state.records(tenant).all(REVOKED_KEYS, KeyRange::all()).await?;
    items.extend(revoked.into_iter().map(|record| AccessReviewItem {
        kind: REVOKED_API_KEY.to_owned(),
        name: record.key,
        author: record.value.to_string(),
        is_stopped: true,
    }));
    Ok(axum::Json(AccessReview { items }))
}

/// Confirms that a setting or an API key is still wanted.
///
/// The caller becomes responsible for a setting, and a stopped one runs again. A stopped API key must be rotated instead.
/// A revoked API key only leaves the list.
///
/// # Errors
/// Returns `unknown_resource` if there is no such setting or key, and `forbidden` if the caller could not save the
/// setting, or lacks a permission of the key.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/access-review/{kind}/{name}", tag = "settings", request_body = EmptyRequest,
    params(
        ("tenant" = String, Path, description = "The ID of the tenant."),
        ("kind" = String, Path, description = "The kind of resource, `api_key` or `revoked_api_key`."),
        ("name" = String, Path, description = "The name of the resource or key.")
    ),
    responses((status = 204, description = "The item is confirmed.")),
    extensions(("x-permission" = json!("security:write")), ("x-audit" = json!("always: confirm_access")))
)]
async fn confirm_access(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, kind, name)): PathParams<(TenantId, String, String)>,
    JsonBody(EmptyRequest {}): JsonBody<EmptyRequest>,
) -> Result<StatusCode, Problem> {
    let by = admin.within(tenant);
    if kind == API_KEY {
        confirm_key(&state, &by, &name).await?;
        return Ok(StatusCode::NO_CONTENT);
    }
    if kind == REVOKED_API_KEY {
        let records = state.records(tenant);
        if records.version(REVOKED_KEYS, &name).await? == 0 {
            return Err(unknown_item());
        }
        state
            .audit_change(&by, "confirm_access", format!("revoked API key `{name}`"))
            .await?;
        records.delete(REVOKED_KEYS, &name).await?;
        return Ok(StatusCode::NO_CONTENT);
    }
    if Kind::named(&kind).is_none_or(|known| ActsFor::of(&known).is_none()) {
        return Err(unknown_item());
    }
    let (id, version) = (ResourceId { kind, name }, None);
    let stored = state.query(tenant, query::Resource { id, version }).await?;
    let stored = stored.filter(|stored| stored.body.is_some()).ok_or_else(unknown_item)?;
    authorship::confirm(&state, &by, &stored).await?;
    Ok(StatusCode::NO_CONTENT)
}

fn unknown_item() -> Problem {
    Problem::not_found("unknown_resource", "the access review has no such setting or API key")
}

async fn confirm_key(state: &AppState, by: &Identity, name: &str) -> Result<(), Problem> {
    let key = state
        .backend
        .metadata()
        .accounts
        .api_key_named(by.tenant, name)
        .cloned();
    let key = key.ok_or_else(unknown_item)?;
    // A stolen key could otherwise hide itself.
    if matches!(by.who, IdentityKind::ApiKey(_)) || !by.includes(scopes_of(&key), &QueueScope::All) {
        return Err(Problem::forbidden(
            "only a member who has all permissions of an API key can confirm it",
        ));
    }
    state
        .audit_change(by, "confirm_access", format!("API key `{name}`"))
        .await?;
    let (records, confirmation) = (state.records(by.tenant), Confirmation::new(by, 0));
    records
        .put(CONFIRMATIONS, &confirmation_key(&key), &confirmation)
        .await?;
    Ok(())
}
