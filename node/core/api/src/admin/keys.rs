//! Admin routes that manage a tenant's token signing keys. Key material can be uploaded but is never returned.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::{Administrator, token_permissions};
use engine::http::input::{JsonBody, PathParams, unknown_tenant};
use engine::{AppState, Reply, routes};
use protocol::access::QueueScope;
use protocol::token::{KeyAlgorithm, KeyError, Role, STAFF_KEY_PURPOSE, TenantKey, check_key, is_personal_key};
use routing::ids::TenantId;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// Returns the admin routes that manage token signing keys.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(list)).routes(routes!(put, remove))
}

/// A token signature algorithm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub enum SigningAlgorithm {
    /// HMAC with SHA-256 and a shared secret of at least 32 bytes.
    #[serde(rename = "HS256")]
    Hs256,
    /// Ed25519 signatures, verified with a PEM-encoded public key.
    #[serde(rename = "EdDSA")]
    EdDsa,
}

/// A token signing key, without its key material.
#[derive(Debug, Serialize, ToSchema)]
pub struct SigningKeyInfo {
    /// The key ID, which is unique within the tenant.
    pub kid: String,
    /// The key's signature algorithm. Tokens that use this key with any other algorithm are rejected.
    pub algorithm: SigningAlgorithm,
}

/// The list of a tenant's token signing keys.
#[derive(Debug, Serialize, ToSchema)]
pub struct SigningKeyList {
    /// The keys, ordered by `kid`.
    pub keys: Vec<SigningKeyInfo>,
}

/// Returns the ID under which the API shows and deletes `key`. The personal keys of all staff count as one key.
fn listed_id(tenant: TenantId, key: &TenantKey) -> String {
    if is_personal_key(&key.kid) {
        format!("{STAFF_KEY_PURPOSE}.{tenant}")
    } else {
        key.kid.clone()
    }
}

/// Lists a tenant's token signing keys.
///
/// Key material is never returned. The list comes from this node's copy of the cluster metadata, which can lag
/// slightly.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/keys", tag = "tenants",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = SigningKeyList)),
    extensions(("x-permission" = json!("security:write")), ("x-audit" = json!("none")))
)]
pub async fn list(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<SigningKeyList> {
    let directory = state.backend.metadata();
    if !directory.tenants.contains_key(&tenant) {
        return Err(unknown_tenant());
    }
    let listed: BTreeMap<String, &TenantKey> = directory
        .keys_of(tenant)
        .map(|key| (listed_id(tenant, key), key))
        .collect();
    let keys = listed.into_iter().map(|(kid, key)| SigningKeyInfo {
        kid,
        algorithm: match key.algorithm {
            KeyAlgorithm::Hs256 => SigningAlgorithm::Hs256,
            KeyAlgorithm::EdDsa => SigningAlgorithm::EdDsa,
        },
    });
    Ok(axum::Json(SigningKeyList { keys: keys.collect() }))
}

/// A token signing key to store.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SigningKeyRequest {
    /// The key's signature algorithm. Tokens that use this key with any other algorithm are rejected.
    pub algorithm: SigningAlgorithm,
    /// The shared secret for `HS256`, or the PEM-encoded public key for `EdDSA`.
    pub material: String,
}

/// Creates or replaces a token signing key.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist. Returns `too_large` if it already has 32 keys,
/// `bad_id` if the key ID is malformed or reserved, and `invalid` if the key material is not valid for the algorithm.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/keys/{kid}", tag = "tenants", request_body = SigningKeyRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("kid" = String, Path, pattern = "^[A-Za-z0-9._-]{1,64}$", description = "The key ID.")),
    responses((status = 204)),
    extensions(("x-permission" = json!("security:write")), ("x-audit" = json!("always: put_key")))
)]
pub async fn put(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, kid)): PathParams<(TenantId, String)>,
    JsonBody(SigningKeyRequest { algorithm, material }): JsonBody<SigningKeyRequest>,
) -> Result<StatusCode, Problem> {
    // Anyone with a token key can sign a token for any supervisor.
    if !admin
        .clone()
        .within(tenant)
        .includes(token_permissions(Role::Supervisor), &QueueScope::All)
    {
        return Err(Problem::forbidden(
            "adding a token key requires all permissions of the supervisor role, in all queues",
        ));
    }
    let directory = state.backend.metadata();
    if !directory.tenants.contains_key(&tenant) {
        return Err(unknown_tenant());
    }
    let algorithm = match algorithm {
        SigningAlgorithm::Hs256 => KeyAlgorithm::Hs256,
        SigningAlgorithm::EdDsa => KeyAlgorithm::EdDsa,
    };
    let key = TenantKey {
        kid,
        algorithm,
        material,
    };
    check_key(&key).map_err(|error| match error {
        KeyError::KidInvalid | KeyError::KidReserved => Problem::bad_request("bad_id", error.to_string()),
        _ => Problem::invalid("invalid", "/material", error.to_string()),
    })?;
    state.audit_change(&admin.within(tenant), "put_key", &key.kid).await?;
    state.backend.put_key(tenant, key).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Deletes a token signing key.
///
/// Tokens that were signed with the key are no longer accepted. Deleting `staff.ten_…` revokes the tokens that were
/// issued for all staff.
///
/// # Errors
/// Returns `unknown_key` if the tenant has no key with this ID.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/keys/{kid}", tag = "tenants",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("kid" = String, Path, pattern = "^[A-Za-z0-9._-]{1,64}$", description = "The key ID.")),
    responses((status = 204)),
    extensions(("x-permission" = json!("security:write")), ("x-audit" = json!("always: remove_key")))
)]
pub async fn remove(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, kid)): PathParams<(TenantId, String)>,
) -> Result<StatusCode, Problem> {
    // Another node may have just created a personal key.
    state.backend.refresh_metadata().await?;
    let directory = state.backend.metadata();
    let stored_ids: Vec<String> = directory
        .keys_of(tenant)
        .filter(|key| listed_id(tenant, key) == kid)
        .map(|key| key.kid.clone())
        .collect();
    if stored_ids.is_empty() {
        return Err(Problem::not_found(
            "unknown_key",
            format!("signing key `{kid}` was not found"),
        ));
    }
    state.audit_change(&admin.within(tenant), "remove_key", &kid).await?;
    for stored_id in stored_ids {
        state.backend.remove_key(tenant, stored_id).await?;
    }
    Ok(StatusCode::NO_CONTENT)
}
