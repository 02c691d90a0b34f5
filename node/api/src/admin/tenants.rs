//! Tenants.

use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use cluster::state_machine::ShardId;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, unknown_tenant};
use engine::metadata::TenantRecord;
use engine::service::request_key::RequestKey;
use engine::store::tables;
use engine::{AppState, Reply};
use routing::ids::TenantId;
use routing::limits::NAME_MAX_BYTES;
use runtime::error::EngineError;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list))
        .routes(routes!(get, put))
        .routes(routes!(disk))
}

/// A tenant.
#[derive(Debug, Serialize, ToSchema)]
pub struct Tenant {
    /// Which.
    pub id: TenantId,
    /// Its name.
    pub name: String,
    /// The shard that holds it.
    pub shard: u32,
}

impl From<&TenantRecord> for Tenant {
    fn from(place: &TenantRecord) -> Self {
        Self {
            id: place.tenant,
            name: place.name.clone(),
            shard: place.shard,
        }
    }
}

/// All tenants.
#[derive(Debug, Serialize, ToSchema)]
pub struct TenantList {
    /// By id.
    pub tenants: Vec<Tenant>,
}

/// Every tenant, as this node's copy of the directory has it.
#[utoipa::path(get, path = "/v1/admin/tenants", tag = "tenants", responses((status = 200, body = TenantList)))]
pub async fn list(State(state): State<AppState>, _: Administrator) -> Reply<TenantList> {
    let directory = state.backend.metadata();
    let tenants = directory.tenants.values().map(Tenant::from).collect();
    Ok(axum::Json(TenantList { tenants }))
}

/// A tenant, as this node's copy of the directory has it.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}", tag = "tenants",
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = Tenant))
)]
pub async fn get(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<Tenant> {
    let directory = state.backend.metadata();
    let place = directory.tenants.get(&tenant).ok_or_else(unknown_tenant)?;
    Ok(axum::Json(place.into()))
}

/// What is kept of a tenant on each node, beside logs and snapshots.
#[derive(Debug, Serialize, ToSchema)]
pub struct DiskUsage {
    /// What was said and done in conversations.
    pub entries: StorageUsage,
    /// Closed conversations.
    pub conversations: StorageUsage,
    /// When agents were there.
    pub presences: StorageUsage,
    /// Figures of reports.
    pub reports: StorageUsage,
    /// All that resources have said.
    pub resources: StorageUsage,
    /// The feed.
    pub feed: StorageUsage,
    /// What is known of customers, and what they began.
    pub customers: StorageUsage,
    /// Whose which address is.
    pub addresses: StorageUsage,
    /// Files, in parts.
    pub files: StorageUsage,
    /// The audit log.
    pub audit: StorageUsage,
    /// Ratings, answers to surveys, orders.
    pub feedback: StorageUsage,
}

/// Records of one kind.
#[derive(Debug, Default, Serialize, ToSchema)]
pub struct StorageUsage {
    /// How many.
    pub records: u64,
    /// With their keys. What they take on the disk is about as much.
    pub bytes: u64,
}

/// What a tenant needs on the disk of each node. All of its rows are read for that, which may take minutes.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/disk-usage", tag = "tenants",
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = DiskUsage))
)]
pub async fn disk(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<DiskUsage> {
    let place = state
        .backend
        .metadata()
        .tenants
        .get(&tenant)
        .cloned()
        .ok_or_else(unknown_tenant)?;
    let (shard, backend) = (ShardId(place.shard), Arc::clone(&state.backend));
    if backend.status().remote_shards.contains(&shard) {
        let why = format!("other nodes hold shard {shard}, in which this tenant is: ask one of them");
        return Err(Problem::new(StatusCode::CONFLICT, "shard_not_local", why));
    }
    let kept = async |table| {
        let backend = Arc::clone(&backend);
        let counted = tokio::task::spawn_blocking(move || backend.count_rows(shard, table, &tenant.0.to_be_bytes()));
        let counted = counted.await.map_err(std::io::Error::other).and_then(|counted| counted);
        let (records, bytes) = counted.map_err(|error| EngineError::Internal(error.to_string()))?;
        Ok::<_, Problem>(StorageUsage { records, bytes })
    };
    Ok(axum::Json(DiskUsage {
        entries: kept(tables::ENTRIES).await?,
        conversations: kept(tables::CLOSED).await?,
        presences: kept(tables::PRESENCES).await?,
        reports: kept(tables::REPORTS).await?,
        resources: kept(tables::RESOURCES).await?,
        feed: kept(tables::FEED).await?,
        customers: kept(tables::CUSTOMERS).await?,
        addresses: kept(tables::ADDRESSES).await?,
        files: kept(tables::FILE_PARTS).await?,
        audit: kept(tables::AUDIT).await?,
        feedback: kept(tables::FEEDBACK).await?,
    }))
}

/// A tenant to be made or renamed.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TenantBody {
    /// The tenant's display name, 1 to 64 bytes.
    #[schema(min_length = 1, max_length = 64)]
    pub name: String,
}

/// Makes a tenant, in the shard with the fewest, or renames it. Repeating it changes nothing.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}", tag = "tenants", request_body = TenantBody,
    params(("tenant" = String, Path, description = "`ten_…` and 32 hexadecimal digits of the caller's choice")),
    responses((status = 204))
)]
pub async fn put(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(TenantBody { name }): JsonBody<TenantBody>,
) -> Result<StatusCode, Problem> {
    if name.is_empty() || name.len() > NAME_MAX_BYTES {
        return Err(Problem::invalid(
            "invalid",
            "/name",
            format!("a name has 1 to {NAME_MAX_BYTES} bytes"),
        ));
    }
    let RequestKey { instance, number } = RequestKey::own();
    let key = admin.within(tenant).key(instance, number);
    state.backend.put_tenant(tenant, Some(key), name).await?;
    Ok(StatusCode::NO_CONTENT)
}
