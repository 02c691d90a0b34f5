//! Admin routes that add shards, and that move, pin and isolate tenants.

use std::cmp::Reverse;

use axum::extract::State;
use axum::http::StatusCode;
use cluster::state_machine::ShardId;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::metadata::{ClusterMetadata, MetadataCommand, MovePhase, PlacementMode, SHARDS_MAX, TenantMove};
use engine::{AppState, Reply, routes};
use routing::ids::TenantId;
use runtime::error::EngineError;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// The most shards that one request adds. Shards cannot be removed, so this limits the damage of a typo.
const ADDED_MAX: u32 = 32;

/// Returns the routes for shards and tenant placement.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(get_shard_count, set_shard_count))
        .routes(routes!(list_tenant_moves))
        .routes(routes!(get_tenant_move, start_tenant_move, cancel_tenant_move))
        .routes(routes!(set_placement_mode))
}

/// The number of tenant shards, not counting the metadata shard.
#[derive(Debug, Serialize, ToSchema)]
pub struct ShardCount {
    /// The number of shards that accept tenants. Their IDs start at 1 and have no gaps.
    pub count: u32,
    /// The number of further shards that are being created.
    pub pending: u32,
}

fn shard_count(state: &AppState) -> ShardCount {
    let count = state.backend.active_shards();
    let pending = state.backend.metadata().growth.last().saturating_sub(count);
    ShardCount { count, pending }
}

/// Retrieves the number of tenant shards.
///
/// # Errors
/// Returns `no_leader` if the metadata shard is unavailable.
#[utoipa::path(
    get, path = "/v1/admin/cluster/shards", tag = "cluster",
    responses((status = 200, body = ShardCount)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn get_shard_count(State(state): State<AppState>, _: Administrator) -> Reply<ShardCount> {
    state.backend.refresh_metadata().await?;
    Ok(axum::Json(shard_count(&state)))
}

/// The desired number of tenant shards.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetShardCountRequest {
    /// The new total, at most 32 more than now. Shards cannot be removed.
    #[schema(minimum = 1, maximum = 1024)]
    pub count: u32,
}

/// Adds tenant shards.
///
/// The cluster creates the shards in the background, and continues after failures. The request is idempotent.
///
/// # Errors
/// Returns `invalid` if the count is out of range, and `shards_pending` if an earlier request has not finished.
#[utoipa::path(
    put, path = "/v1/admin/cluster/shards", tag = "cluster", request_body = SetShardCountRequest,
    responses((status = 202, body = ShardCount)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn set_shard_count(
    State(state): State<AppState>,
    _: Administrator,
    JsonBody(SetShardCountRequest { count }): JsonBody<SetShardCountRequest>,
) -> Result<(StatusCode, axum::Json<ShardCount>), Problem> {
    state.backend.refresh_metadata().await?;
    let before = shard_count(&state);
    let least = before.count + before.pending;
    let most = SHARDS_MAX.min(least + ADDED_MAX);
    if !(least..=most).contains(&count) {
        let why = format!(
            "the count must be from {least} to {most}: shards cannot be removed, and a request adds at most {ADDED_MAX}"
        );
        return Err(Problem::invalid("invalid", "/count", why));
    }
    if count > least {
        state.backend.add_shards(count).await?;
    }
    let after = shard_count(&state);
    if after.count + after.pending < count {
        let why = "other shards are still being created; repeat the request when they are ready";
        return Err(Problem::new(StatusCode::CONFLICT, "shards_pending", why));
    }
    Ok((StatusCode::ACCEPTED, axum::Json(after)))
}

/// A move of a tenant to another shard.
#[derive(Debug, Serialize, ToSchema)]
pub struct TenantMoveResponse {
    /// The ID of the tenant.
    pub tenant: String,
    /// The tenant's name.
    pub name: String,
    /// A number that increases with each move of the tenant.
    pub epoch: u64,
    /// The ID of the source shard.
    pub from: u32,
    /// The ID of the target shard.
    pub to: u32,
    /// Why the move was started: `manual`, `load` or `isolation`.
    pub reason: String,
    /// The move's progress. `completed` and `rolled_back` are final.
    pub phase: MovePhase,
    /// When the move started, in Unix milliseconds.
    pub started_at_ms: u64,
    /// When it finished, in Unix milliseconds.
    pub finished_at_ms: Option<u64>,
    /// The bytes copied so far.
    pub copied_bytes: u64,
    /// How long the tenant's requests were paused, in milliseconds, if that was measured.
    pub pause_ms: Option<u64>,
    /// Why the move was rolled back.
    pub error: Option<String>,
}

fn describe(metadata: &ClusterMetadata, tenant: TenantId, record: &TenantMove) -> TenantMoveResponse {
    let name = metadata.tenants.get(&tenant).map(|tenant| tenant.name.clone());
    TenantMoveResponse {
        tenant: tenant.to_string(),
        name: name.unwrap_or_default(),
        epoch: record.epoch,
        from: record.from,
        to: record.to,
        reason: record.reason.clone(),
        phase: record.phase,
        started_at_ms: record.started_at_ms,
        finished_at_ms: record.finished_at_ms,
        copied_bytes: record.copied_bytes,
        pause_ms: record.pause_ms,
        error: record.error.clone(),
    }
}

/// The latest move of each tenant that has had one.
#[derive(Debug, Serialize, ToSchema)]
pub struct TenantMoveList {
    /// The moves, newest first.
    pub moves: Vec<TenantMoveResponse>,
}

/// Lists the latest move of each tenant.
///
/// The node answers from its local state, so this endpoint works without a quorum.
///
/// # Errors
/// Returns `unauthenticated` or `api_key_invalid` if the API key is missing or invalid.
#[utoipa::path(
    get, path = "/v1/admin/cluster/moves", tag = "cluster",
    responses((status = 200, body = TenantMoveList)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn list_tenant_moves(State(state): State<AppState>, _: Administrator) -> Reply<TenantMoveList> {
    let metadata = state.backend.metadata();
    let records = metadata.moves.iter();
    let mut moves: Vec<_> = records
        .map(|(tenant, record)| describe(&metadata, *tenant, record))
        .collect();
    moves.sort_by_key(|record| Reverse(record.started_at_ms));
    Ok(axum::Json(TenantMoveList { moves }))
}

/// Retrieves a tenant's running or latest move.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist, and `unknown_move` if it has never been moved.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/move", tag = "tenants",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = TenantMoveResponse)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn get_tenant_move(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<TenantMoveResponse> {
    state.backend.refresh_metadata().await?;
    let metadata = state.backend.metadata();
    metadata.shard_of(tenant).ok_or(EngineError::UnknownTenant)?;
    let missing = || Problem::not_found("unknown_move", "the tenant has never been moved");
    let record = metadata.moves.get(&tenant).ok_or_else(missing)?;
    Ok(axum::Json(describe(&metadata, tenant, record)))
}

/// The target of a tenant move.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MoveTenantRequest {
    /// The ID of the target shard.
    #[schema(minimum = 1)]
    pub shard: u32,
}

/// Starts to move a tenant to another shard.
///
/// The tenant keeps working, except for a short pause. The move runs in the background, and either completes or rolls
/// back. Repeating the request returns the running or completed move.
///
/// # Errors
/// Returns `invalid` if the shard does not exist, is reserved for an isolated tenant or already holds this one. Returns
/// `already_exists` if the tenant is moving to another shard.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/move", tag = "tenants", request_body = MoveTenantRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 202, body = TenantMoveResponse)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn start_tenant_move(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(MoveTenantRequest { shard }): JsonBody<MoveTenantRequest>,
) -> Result<(StatusCode, axum::Json<TenantMoveResponse>), Problem> {
    state.backend.refresh_metadata().await?;
    let metadata = state.backend.metadata();
    let current = metadata.tenants.get(&tenant).ok_or(EngineError::UnknownTenant)?;
    let is_bound_there = metadata.destination(current) == shard;
    if !is_bound_there && metadata.reserved_shards().contains(&shard) {
        let why =
            format!("shard {shard} is reserved for an isolated tenant; change that tenant's placement mode first");
        return Err(Problem::invalid("invalid", "/shard", why));
    }
    let record = match metadata.moves.get(&tenant) {
        Some(last) if is_bound_there && last.to == shard => last.clone(),
        _ => state.backend.start_move(tenant, ShardId(shard)).await?,
    };
    Ok((StatusCode::ACCEPTED, axum::Json(describe(&metadata, tenant, &record))))
}

/// Cancels a tenant's move.
///
/// The move rolls back in the background.
///
/// # Errors
/// Returns `invalid` if the tenant is not moving, or if its move is already committed.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/move", tag = "tenants",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = TenantMoveResponse)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn cancel_tenant_move(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<TenantMoveResponse> {
    let record = state.backend.cancel_move(tenant).await?;
    Ok(axum::Json(describe(&state.backend.metadata(), tenant, &record)))
}

/// A tenant's new placement mode.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PlacementModeRequest {
    /// How the balancer treats the tenant.
    pub mode: PlacementMode,
}

/// Pins, isolates or releases a tenant.
///
/// A move that is running continues.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/placement", tag = "tenants", request_body = PlacementModeRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 204)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn set_placement_mode(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(PlacementModeRequest { mode }): JsonBody<PlacementModeRequest>,
) -> Result<StatusCode, Problem> {
    let command = MetadataCommand::SetPlacementMode { tenant, mode };
    state.backend.update_metadata(command).await?;
    Ok(StatusCode::NO_CONTENT)
}
