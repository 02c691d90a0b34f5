//! The admin route through which a backup gets the key of its location.

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Administrator;
use engine::http::input::QueryParams;
use engine::{AppState, Reply, routes};
use runtime::problem::Problem;
use runtime::wrapping::WrappingKeys;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

/// Returns the route that unwraps a location's key.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(backup_key))
}

/// Parameters that select the key of a backup location.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct BackupKeyParams {
    /// The line in the location's file `backup-key`. Omit it to get a new key.
    pub wrapped: Option<String>,
}

/// The key of a backup location.
#[derive(Default, Serialize, Deserialize, ToSchema)]
pub struct BackupLocationKey {
    /// The passphrase that encrypts the location's files, or `null` if the node has no wrapping key.
    pub passphrase: Option<String>,
    /// The same key under the node's current wrapping key, for the file `backup-key`, or `null` if it has none.
    pub wrapped: Option<String>,
}

/// Creates or unwraps the key of a backup location.
///
/// `kaiwa backup create` calls this, so that it needs no access to the wrapping key. The node stores nothing.
///
/// # Errors
/// Returns `encryption_key_unavailable` if none of the node's wrapping keys fits, or if the key service fails.
#[utoipa::path(
    get, path = "/v1/admin/cluster/backup-key", tag = "cluster", params(BackupKeyParams),
    responses((status = 200, body = BackupLocationKey)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn backup_key(
    State(state): State<AppState>,
    _: Administrator,
    QueryParams(BackupKeyParams { wrapped }): QueryParams<BackupKeyParams>,
) -> Reply<BackupLocationKey> {
    let keys = state.extensions.get::<WrappingKeys>();
    let Some(keys) = keys.filter(|keys| keys.current().is_some()) else {
        return Ok(axum::Json(BackupLocationKey::default()));
    };
    let key = keys.backup_key(wrapped.as_deref()).await.map_err(|error| {
        let detail = format!("the node cannot provide the backup location's key: {error:#}");
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "encryption_key_unavailable", detail)
    })?;
    Ok(axum::Json(BackupLocationKey {
        passphrase: Some(key.passphrase),
        wrapped: Some(key.wrapped),
    }))
}
