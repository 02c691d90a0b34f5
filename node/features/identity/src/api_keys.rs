//! The routes that manage a tenant's API keys. No key ever has more access than the caller who obtained its secret.

use std::collections::BTreeSet;
use std::iter::successors;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::header::CACHE_CONTROL;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use engine::http::api_key::{confine_scopes, current_access, queues_of_team, scopes_of};
use engine::http::caller::{Administrator, bearer};
use engine::http::input::{JsonBody, PathParams, unknown_tenant};
use engine::metadata::ClusterMetadata;
use engine::metadata::accounts::{AccountCommand, ApiKey, TokenHash};
use engine::service::credentials::new_api_key_secret;
use engine::{AppState, Reply, routes};
use protocol::access::{Identity, IdentityKind, Permission, Permissions, QueueScope};
use routing::command::Principal;
use routing::ids::{ApiKeyId, QueueId, TenantId};
use runtime::clock;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// The maximum length of a key's name, in bytes.
const NAME_MAX_BYTES: usize = 64;

/// Returns the admin routes that list, create, rotate and revoke API keys.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list_api_keys, create_api_key))
        .routes(routes!(rotate_api_key))
        .routes(routes!(revoke_api_key))
}

/// An API key, without its secret.
#[derive(Debug, Serialize, ToSchema)]
pub struct ApiKeySummary {
    /// The key's ID.
    pub id: ApiKeyId,
    /// The key's name.
    pub name: String,
    /// The last four characters of the secret.
    pub last_four: String,
    /// What the key may do.
    pub scopes: Vec<Permission>,
    /// The scopes that have effect now. They are fewer than `scopes` if the creator has lost permissions, and none if
    /// the creator is disabled.
    pub effective_scopes: Vec<Permission>,
    /// The teams to whose queues the key is limited. If empty, teams do not limit it.
    pub teams: Vec<String>,
    /// The queues to which the key is limited because its creator was, or `null` if the creator had no limit.
    pub queues: Option<Vec<QueueId>>,
    /// The creator: an agent's ID, `api_key:` and the name of an API key, or the name of the operator's key. A member
    /// or operator who rotates the key becomes its creator.
    pub created_by: String,
    /// The time of creation, in Unix milliseconds.
    pub created_at_ms: u64,
    /// The expiry time in Unix milliseconds, or `null` if the key does not expire.
    pub expires_at_ms: Option<u64>,
    /// The time of the last use in Unix milliseconds, accurate to ten minutes, or `null` if it was never used.
    pub last_used_at_ms: Option<u64>,
    /// The time until which the secret before the last rotation works, in Unix milliseconds, or `null` if it had no
    /// grace period.
    pub previous_secret_expires_at_ms: Option<u64>,
}

impl ApiKeySummary {
    fn of(key: &ApiKey) -> Self {
        Self {
            id: key.id,
            name: key.name.clone(),
            last_four: key.last_four.clone(),
            scopes: scopes_of(key).iter().collect(),
            effective_scopes: scopes_of(key).iter().collect(),
            teams: key.teams.iter().cloned().collect(),
            queues: key.queues.as_ref().map(|queues| queues.iter().copied().collect()),
            created_by: key.created_by.clone(),
            created_at_ms: key.created_at_ms,
            expires_at_ms: key.expires_at_ms,
            last_used_at_ms: key.last_used_at_ms,
            previous_secret_expires_at_ms: key.previous.map(|(_, until_ms)| until_ms),
        }
    }
}

/// A tenant's API keys.
#[derive(Debug, Serialize, ToSchema)]
pub struct ApiKeyList {
    /// The keys, including expired ones, ordered by name.
    pub api_keys: Vec<ApiKeySummary>,
}

/// An API key with its new secret.
#[derive(Debug, Serialize, ToSchema)]
pub struct IssuedApiKey {
    /// The key.
    pub api_key: ApiKeySummary,
    /// The value to send in `Authorization: Bearer`. It is never shown again.
    pub secret: String,
}

/// A request to create an API key.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateApiKeyRequest {
    /// A unique, permanent name, which identifies the key in transcripts and the audit log. The `display_name` resource
    /// `api_key/NAME` changes what people see.
    #[schema(min_length = 1, max_length = 64, example = "crm-sync")]
    pub name: String,
    /// What the key may do. The caller must have each of these permissions.
    #[schema(min_items = 1, max_items = 64)]
    pub scopes: Vec<Permission>,
    /// The teams to whose queues the key is limited. Each must list queues.
    #[serde(default)]
    #[schema(max_items = 16)]
    pub teams: Vec<String>,
    /// The expiry time, in Unix milliseconds. By default the key does not expire, or expires with the API key that
    /// creates it.
    #[serde(default)]
    pub expires_at_ms: Option<u64>,
}

/// A request to replace an API key's secret.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RotateApiKeyRequest {
    /// How long the old secret keeps working, in seconds. Defaults to 0, and can be at most seven days.
    #[serde(default)]
    #[schema(maximum = 604800, example = 3600)]
    pub grace_period_s: u32,
}

/// Returns the current metadata, so that a change made through another node is visible.
async fn current_metadata(state: &AppState, tenant: TenantId) -> Result<Arc<ClusterMetadata>, Problem> {
    state.backend.refresh_metadata().await?;
    let metadata = state.backend.metadata();
    if !metadata.tenants.contains_key(&tenant) {
        return Err(unknown_tenant());
    }
    Ok(metadata)
}

fn find(metadata: &ClusterMetadata, tenant: TenantId, id: ApiKeyId) -> Result<&Arc<ApiKey>, Problem> {
    let key = metadata.accounts.api_key(tenant, id);
    key.ok_or_else(|| Problem::not_found("unknown_api_key", format!("API key {id} was not found")))
}

/// Returns the API key that sent the request, or `None` if the caller is a person or the operator.
fn calling_key(metadata: &ClusterMetadata, by: &Identity, headers: &HeaderMap) -> Result<Option<Arc<ApiKey>>, Problem> {
    if !matches!(by.who, IdentityKind::ApiKey(_)) {
        return Ok(None);
    }
    // A secret in its grace period must not obtain another one, which would outlast the rotation.
    let hash = bearer(headers).map(TokenHash::of);
    let key = metadata.accounts.api_keys(by.tenant).find(|key| Some(key.hash) == hash);
    let key =
        key.ok_or_else(|| Problem::forbidden("an access token or a replaced secret cannot create or rotate API keys"))?;
    Ok(Some(Arc::clone(key)))
}

fn creator_name(by: &Identity) -> Result<String, Problem> {
    match by.principal() {
        Principal::Agent(agent) => Ok(agent.to_string()),
        Principal::Admin(name) => Ok(name),
        Principal::Customer(_) => Err(Problem::forbidden("customers cannot create API keys")),
    }
}

fn last_four(secret: &str) -> String {
    secret[secret.len() - 4..].to_owned()
}

fn issued(status: StatusCode, key: &ApiKey, secret: String) -> Response {
    let api_key = ApiKeySummary::of(key);
    (
        status,
        [(CACHE_CONTROL, "no-store")],
        Json(IssuedApiKey { api_key, secret }),
    )
        .into_response()
}

/// Lists a tenant's API keys.
///
/// # Errors
/// Returns 404 `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/api-keys", tag = "tenants",
    extensions(("x-permission" = json!("security:write")), ("x-audit" = json!("none"))),
    params(("tenant" = String, Path, description = "The tenant ID (`ten_…`)")),
    responses((status = 200, body = ApiKeyList))
)]
pub async fn list_api_keys(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<ApiKeyList> {
    let metadata = current_metadata(&state, tenant).await?;
    let (keys, mut api_keys) = (Vec::from_iter(metadata.accounts.api_keys(tenant)), Vec::new());
    for key in keys {
        let access = current_access(&*state.backend, tenant, key).await?;
        let permissions = access.map_or(Permissions::NONE, |access| access.permissions);
        api_keys.push(ApiKeySummary {
            effective_scopes: permissions.iter().collect(),
            ..ApiKeySummary::of(key)
        });
    }
    api_keys.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(Json(ApiKeyList { api_keys }))
}

/// Creates an API key.
///
/// The response contains the key's secret, which cannot be retrieved later. If the caller is limited to some queues, so
/// is the key. A key that another API key creates expires no later than that key, and is revoked with it.
///
/// # Errors
/// Returns 403 `forbidden` if a scope exceeds the caller's own access, 409 `already_exists` if the name is
/// taken, and 422 `invalid` if the name, a team or the expiry time is invalid.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/api-keys", tag = "tenants", request_body = CreateApiKeyRequest,
    extensions(("x-permission" = json!("security:write")), ("x-audit" = json!("always: create_api_key"))),
    params(("tenant" = String, Path, description = "The tenant ID (`ten_…`)")),
    responses((status = 201, body = IssuedApiKey))
)]
pub async fn create_api_key(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    headers: HeaderMap,
    JsonBody(request): JsonBody<CreateApiKeyRequest>,
) -> Result<Response, Problem> {
    let (by, now_ms) = (admin.within(tenant), clock::now_ms());
    let metadata = current_metadata(&state, tenant).await?;
    let parent = calling_key(&metadata, &by, &headers)?;
    let name = request.name.trim().to_owned();
    if name.is_empty() || name.len() > NAME_MAX_BYTES || name.contains(char::is_control) {
        let detail = format!("the name must have 1 to {NAME_MAX_BYTES} bytes and no control characters");
        return Err(Problem::invalid("invalid", "/name", detail));
    }
    // Entries name the key that wrote them, and clients show those of these authors as kaiwa's own.
    if [protocol::audio_notes::ACTOR, routing::platform::automation::ACTOR].contains(&name.as_str()) {
        return Err(Problem::invalid(
            "invalid",
            "/name",
            format!("the name `{name}` is reserved"),
        ));
    }
    if metadata.accounts.api_key_named(tenant, &name).is_some() {
        let detail = format!("API key `{name}` already exists");
        return Err(Problem::new(StatusCode::CONFLICT, "already_exists", detail).at("/name"));
    }
    for scope in &request.scopes {
        by.require(*scope)?;
    }
    check_teams(&state, tenant, &request).await?;
    let count = metadata.accounts.api_keys(tenant).count() as u64;
    if let Some(max) = state.tenant_quotas(tenant).api_keys.filter(|max| count >= *max) {
        let quota = "api_keys".to_owned();
        let error = runtime::error::EngineError::Rejected(routing::rejection::Rejection::QuotaExceeded { quota, max });
        runtime::metrics::request_failed(&error);
        return Err(error.into());
    }
    let latest_ms = parent.as_ref().and_then(|parent| parent.expires_at_ms);
    let expires_at_ms = request.expires_at_ms.or(latest_ms);
    if expires_at_ms.is_some_and(|at_ms| at_ms <= now_ms || at_ms > latest_ms.unwrap_or(u64::MAX)) {
        let detail = "the expiry time must be in the future, and not after that of the API key that sends the request";
        return Err(Problem::invalid("invalid", "/expires_at_ms", detail));
    }
    let secret = new_api_key_secret(tenant);
    let key = ApiKey {
        id: ApiKeyId(rand::random()),
        name,
        hash: TokenHash::of(&secret),
        last_four: last_four(&secret),
        previous: None,
        scopes: request.scopes.iter().map(Permission::to_string).collect(),
        teams: request.teams.into_iter().collect(),
        queues: match &by.queues {
            QueueScope::All => None,
            QueueScope::Only(queues) => Some(BTreeSet::clone(queues)),
        },
        parent: parent.map(|parent| parent.id),
        created_by: creator_name(&by)?,
        created_at_ms: now_ms,
        expires_at_ms,
        last_used_at_ms: None,
    };
    let scopes = Vec::from_iter(key.scopes.iter().map(String::as_str)).join(" ");
    let record = format!("{} ({}): {scopes}", key.id, key.name);
    state.audit_change(&by, "create_api_key", record).await?;
    let create = AccountCommand::CreateApiKey(key.clone());
    state.change_accounts(tenant, create).await?;
    Ok(issued(StatusCode::CREATED, &key, secret))
}

/// Checks that the teams of a new key list queues, and that they can limit each of its scopes.
async fn check_teams(state: &AppState, tenant: TenantId, request: &CreateApiKeyRequest) -> Result<(), Problem> {
    for (index, team) in request.teams.iter().enumerate() {
        if queues_of_team(&*state.backend, tenant, team).await?.is_none() {
            let detail = "the team does not exist or lists no queues";
            return Err(Problem::invalid("invalid", format!("/teams/{index}"), detail));
        }
    }
    let limitable = confine_scopes(&QueueScope::only([]), Permissions::ALL);
    match request.scopes.iter().find(|scope| !limitable.contains(**scope)) {
        Some(scope) if !request.teams.is_empty() => {
            let detail = format!("`{scope}` reaches all queues, so it cannot be limited to teams");
            Err(Problem::invalid("invalid", "/scopes", detail))
        }
        _ => Ok(()),
    }
}

/// Replaces an API key's secret.
///
/// The key keeps its ID, scopes and expiry time. A member who rotates it becomes its creator.
/// An API key can rotate only itself and the keys that descend from it.
///
/// # Errors
/// Returns 404 `unknown_api_key` if the key does not exist, 403 `forbidden` if it has more access than the caller, and
/// 422 `invalid` if it has expired.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/api-keys/{api_key}/rotate", tag = "tenants",
    request_body = RotateApiKeyRequest,
    extensions(("x-permission" = json!("security:write")), ("x-audit" = json!("always: rotate_api_key"))),
    params(
        ("tenant" = String, Path, description = "The tenant ID (`ten_…`)"),
        ("api_key" = String, Path, description = "The API key ID (`key_…`)"),
    ),
    responses((status = 200, body = IssuedApiKey))
)]
pub async fn rotate_api_key(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, id)): PathParams<(TenantId, ApiKeyId)>,
    headers: HeaderMap,
    JsonBody(RotateApiKeyRequest { grace_period_s }): JsonBody<RotateApiKeyRequest>,
) -> Result<Response, Problem> {
    let (by, now_ms) = (admin.within(tenant), clock::now_ms());
    let metadata = current_metadata(&state, tenant).await?;
    let key = find(&metadata, tenant, id)?;
    let is_within_reach = match calling_key(&metadata, &by, &headers)? {
        Some(caller) => successors(Some(key), |key| metadata.accounts.api_key(tenant, key.parent?))
            .any(|ancestor| ancestor.id == caller.id),
        None => {
            let limit = key.queues.clone();
            let queues = limit.map_or(QueueScope::All, |queues| QueueScope::Only(Arc::new(queues)));
            scopes_of(key).is_subset(by.permissions) && queues.is_subset(&by.queues)
        }
    };
    if !is_within_reach {
        return Err(Problem::forbidden("the new secret would exceed your own access"));
    }
    if key.expires_at_ms.is_some_and(|at_ms| at_ms <= now_ms) {
        return Err(Problem::unprocessable(
            "invalid",
            "the API key has expired: create a new one",
        ));
    }
    let record = format!("{id} ({}) with a grace period of {grace_period_s} s", key.name);
    state.audit_change(&by, "rotate_api_key", record).await?;
    let secret = new_api_key_secret(tenant);
    let rotate = AccountCommand::RotateApiKey {
        id,
        from: key.hash,
        to: TokenHash::of(&secret),
        last_four: last_four(&secret),
        grace_until_ms: (grace_period_s > 0).then(|| now_ms + u64::from(grace_period_s) * 1_000),
        created_by: match by.who {
            IdentityKind::ApiKey(_) => key.created_by.clone(),
            _ => creator_name(&by)?,
        },
    };
    state.change_accounts(tenant, rotate).await?;
    let metadata = state.backend.metadata();
    let rotated = find(&metadata, tenant, id)?;
    Ok(issued(StatusCode::OK, rotated, secret))
}

/// Revokes an API key, and all keys that were created with it.
///
/// Their requests, WebSockets and event streams stop on every node within a second.
///
/// # Errors
/// Returns 404 `unknown_api_key` if the key does not exist.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/api-keys/{api_key}", tag = "tenants",
    extensions(("x-permission" = json!("security:write")), ("x-audit" = json!("always: revoke_api_key"))),
    params(
        ("tenant" = String, Path, description = "The tenant ID (`ten_…`)"),
        ("api_key" = String, Path, description = "The API key ID (`key_…`)"),
    ),
    responses((status = 204, description = "The key was revoked."))
)]
pub async fn revoke_api_key(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, id)): PathParams<(TenantId, ApiKeyId)>,
) -> Result<StatusCode, Problem> {
    let metadata = current_metadata(&state, tenant).await?;
    let record = format!("{id} ({})", find(&metadata, tenant, id)?.name);
    state
        .audit_change(&admin.within(tenant), "revoke_api_key", record)
        .await?;
    state.change_accounts(tenant, AccountCommand::RevokeApiKey(id)).await?;
    Ok(StatusCode::NO_CONTENT)
}
