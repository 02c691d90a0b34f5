//! Keys that verify a tenant's tokens. Their material goes in and never comes out.

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, unknown_tenant};
use engine::{AppState, Reply};
use protocol::token::{KeyAlgorithm, KeyError, TenantKey, check_key};
use routing::ids::TenantId;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(list)).routes(routes!(put, remove))
}

/// How tokens are signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub enum SigningAlgorithm {
    /// HMAC with SHA-256 and a shared secret of at least 32 bytes.
    #[serde(rename = "HS256")]
    Hs256,
    /// Ed25519; the public key in PEM.
    #[serde(rename = "EdDSA")]
    EdDsa,
}

/// A key, without its material.
#[derive(Debug, Serialize, ToSchema)]
pub struct SigningKeyInfo {
    /// Key id, unique in the cluster.
    pub kid: String,
    /// Its only algorithm.
    pub algorithm: SigningAlgorithm,
}

/// A tenant's keys.
#[derive(Debug, Serialize, ToSchema)]
pub struct SigningKeyList {
    /// By kid.
    pub keys: Vec<SigningKeyInfo>,
}

/// A tenant's keys, as this node's copy of the directory has them.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/keys", tag = "tenants",
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = SigningKeyList))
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
    let keys = directory
        .keys
        .values()
        .filter(|(owner, _)| *owner == tenant)
        .map(|(_, key)| SigningKeyInfo {
            kid: key.kid.clone(),
            algorithm: match key.algorithm {
                KeyAlgorithm::Hs256 => SigningAlgorithm::Hs256,
                KeyAlgorithm::EdDsa => SigningAlgorithm::EdDsa,
            },
        });
    Ok(axum::Json(SigningKeyList { keys: keys.collect() }))
}

/// A key.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SigningKeyRequest {
    /// Its only algorithm.
    pub algorithm: SigningAlgorithm,
    /// The secret (HS256), or the public key in PEM (EdDSA).
    pub material: String,
}

/// Makes or replaces a key of a tenant.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/keys/{kid}", tag = "tenants", request_body = SigningKeyRequest,
    params(("tenant" = String, Path, description = "`ten_…`"), ("kid" = String, Path, description = "Key id")),
    responses((status = 204))
)]
pub async fn put(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, kid)): PathParams<(TenantId, String)>,
    JsonBody(SigningKeyRequest { algorithm, material }): JsonBody<SigningKeyRequest>,
) -> Result<StatusCode, Problem> {
    let directory = state.backend.metadata();
    if !directory.tenants.contains_key(&tenant) {
        return Err(unknown_tenant());
    }
    if directory.keys.get(&kid).is_some_and(|(owner, _)| *owner != tenant) {
        return Err(Problem::new(
            StatusCode::CONFLICT,
            "already_exists",
            "this kid is taken; choose another",
        ));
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
        KeyError::KidInvalid => Problem::bad_request("bad_id", error.to_string()),
        _ => Problem::invalid("invalid", "/material", error.to_string()),
    })?;
    state.audit_change(&admin.within(tenant), "put_key", &key.kid).await?;
    state.backend.put_key(tenant, key).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Removes a key: tokens that it signed are refused from now on.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/keys/{kid}", tag = "tenants",
    params(("tenant" = String, Path, description = "`ten_…`"), ("kid" = String, Path, description = "Key id")),
    responses((status = 204))
)]
pub async fn remove(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, kid)): PathParams<(TenantId, String)>,
) -> Result<StatusCode, Problem> {
    let directory = state.backend.metadata();
    if directory.keys.get(&kid).is_none_or(|(owner, _)| *owner != tenant) {
        return Err(Problem::not_found("unknown_key", "the tenant has no such key"));
    }
    state.audit_change(&admin.within(tenant), "remove_key", &kid).await?;
    state.backend.remove_key(tenant, kid).await?;
    Ok(StatusCode::NO_CONTENT)
}
