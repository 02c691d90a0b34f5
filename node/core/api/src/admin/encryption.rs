//! The operator's route that rotates the key that protects tenants' secrets.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Administrator;
use engine::http::input::JsonBody;
use engine::metadata::MetadataCommand;
use engine::{AppState, Reply, routes};
use routing::ids::TenantId;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::handling::EmptyRequest;

/// Returns the operator's route that rotates the encryption key.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(rotate_key))
}

/// The result of rotating the encryption key.
#[derive(Debug, Serialize, ToSchema)]
pub struct KeyRotation {
    /// The name of the key that now protects the data keys: the first in this node's `encryption.keys`.
    pub primary: String,
    /// The number of data keys that this request encrypted again.
    pub rewrapped: u64,
    /// The number of tenants that depend on each encryption key, by its name. Keys that are not listed can be removed.
    pub keys_in_use: BTreeMap<String, u64>,
    /// The tenants whose data key this node cannot decrypt. Their data keys are unchanged.
    pub unavailable: Vec<TenantId>,
}

/// Encrypts all tenants' data keys with this node's first encryption key.
///
/// Every node must have that key beforehand. The request is idempotent.
///
/// # Errors
/// Returns `no_encryption_key` if this node has no encryption key.
#[utoipa::path(
    post, path = "/v1/admin/cluster/rotate-key", tag = "cluster", request_body = EmptyRequest,
    responses((status = 200, body = KeyRotation)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn rotate_key(
    State(state): State<AppState>,
    _: Administrator,
    JsonBody(EmptyRequest {}): JsonBody<EmptyRequest>,
) -> Reply<KeyRotation> {
    let keyring = state.backend.keyring();
    let primary = keyring.primary().ok_or_else(|| {
        let detail = "this node has no encryption key; set `encryption.keys` on all nodes";
        Problem::new(StatusCode::CONFLICT, "no_encryption_key", detail)
    })?;
    state.backend.refresh_metadata().await?;
    let (mut rewrapped, mut unavailable) = (0_u64, Vec::new());
    let before = state.backend.metadata();
    for (&tenant, current) in &before.data_keys {
        match keyring.rewrap(tenant, current) {
            Ok(key) if key == *current => {}
            Ok(key) => {
                let replaces = Some(current.clone());
                state
                    .backend
                    .update_metadata(MetadataCommand::PutDataKey { tenant, key, replaces })
                    .await?;
                rewrapped += 1;
            }
            Err(_) => unavailable.push(tenant),
        }
    }
    let mut keys_in_use = BTreeMap::new();
    let after = state.backend.metadata();
    for name in after.data_keys.values().filter_map(|key| key.wrapped_by.clone()) {
        *keys_in_use.entry(name).or_default() += 1;
    }
    tracing::info!(key = %primary, rewrapped, unavailable = unavailable.len(), "rotated the encryption key");
    Ok(axum::Json(KeyRotation {
        primary,
        rewrapped,
        keys_in_use,
        unavailable,
    }))
}
