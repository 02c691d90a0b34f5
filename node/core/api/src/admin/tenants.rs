//! Admin routes that create, rename and inspect tenants.

use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use cluster::state_machine::ShardId;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, unknown_tenant};
use engine::metadata::TenantRecord;
use engine::service::request_key::RequestKey;
use engine::service::workspace;
use engine::store::tables;
use engine::{AppState, Reply, routes};
use protocol::access::IdentityKind;
use routing::ids::TenantId;
use routing::limits::NAME_MAX_BYTES;
use runtime::error::EngineError;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// Returns the admin routes that manage tenants.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list))
        .routes(routes!(get, put))
        .routes(routes!(disk))
}

/// A tenant, which is an isolated workspace with its own agents, queues and conversations.
#[derive(Debug, Serialize, ToSchema)]
pub struct Tenant {
    /// The ID of the tenant.
    pub id: TenantId,
    /// The tenant's display name.
    pub name: String,
    /// The ID of the shard that stores the tenant's data. Only the cluster's operator sees it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shard: Option<u32>,
}

impl From<&TenantRecord> for Tenant {
    fn from(place: &TenantRecord) -> Self {
        Self {
            id: place.tenant,
            name: place.name.clone(),
            shard: Some(place.shard),
        }
    }
}

/// The list of all tenants in the cluster.
#[derive(Debug, Serialize, ToSchema)]
pub struct TenantList {
    /// The tenants, ordered by ID.
    pub tenants: Vec<Tenant>,
}

/// Lists all tenants.
///
/// The list comes from this node's copy of the cluster metadata, which can lag slightly.
///
/// # Errors
/// Returns `unauthenticated` or `api_key_invalid` if the API key is missing or invalid.
#[utoipa::path(
    get, path = "/v1/admin/tenants", tag = "tenants", responses((status = 200, body = TenantList)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn list(State(state): State<AppState>, _: Administrator) -> Reply<TenantList> {
    let directory = state.backend.metadata();
    let tenants = directory.tenants.values().map(Tenant::from).collect();
    Ok(axum::Json(TenantList { tenants }))
}

/// Retrieves a tenant.
///
/// The result comes from this node's copy of the cluster metadata, which can lag slightly.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}", tag = "tenants",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = Tenant)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
pub async fn get(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<Tenant> {
    let directory = state.backend.metadata();
    let place = directory.tenants.get(&tenant).ok_or_else(unknown_tenant)?;
    let mut shown = Tenant::from(place);
    if !matches!(admin.within(tenant).who, IdentityKind::Operator(_)) {
        shown.shard = None;
    }
    Ok(axum::Json(shown))
}

/// A tenant's disk usage per replica, broken down by kind of data. Raft logs and snapshots are not included.
#[derive(Debug, Serialize, ToSchema)]
pub struct DiskUsage {
    /// The storage used by transcript entries, such as messages and notes.
    pub entries: StorageUsage,
    /// The storage used by the records of closed conversations.
    pub conversations: StorageUsage,
    /// The storage used by the history of agent presence.
    pub presences: StorageUsage,
    /// The storage used by report metrics.
    pub reports: StorageUsage,
    /// The storage used by configuration resources and their version history.
    pub resources: StorageUsage,
    /// The storage used by the event feed.
    pub feed: StorageUsage,
    /// The storage used by contacts and their lists of conversations.
    pub customers: StorageUsage,
    /// The storage used by the index for looking up contacts by address, such as an email address.
    pub addresses: StorageUsage,
    /// The storage used by file contents.
    pub files: StorageUsage,
    /// The storage used by the audit log.
    pub audit: StorageUsage,
    /// The storage used by ratings, survey responses and orders.
    pub feedback: StorageUsage,
    /// The storage used by archived conversations with their transcripts, in each node's directory or once in the bucket.
    pub archived_conversations: StorageUsage,
    /// The storage used by archived report metrics and agent presence.
    pub archived_reports: StorageUsage,
}

/// The storage used by one kind of record.
#[derive(Debug, Default, Serialize, ToSchema)]
pub struct StorageUsage {
    /// The number of records.
    pub records: u64,
    /// The total size of the records and their keys, in bytes. This approximates their size on disk.
    pub bytes: u64,
}

/// Measures a tenant's disk usage per node.
///
/// This reads all of the tenant's records, which can take several minutes.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist. Returns `shard_not_local` if this node has no replica of the
/// tenant's shard.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/disk-usage", tag = "tenants",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = DiskUsage)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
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
        let why =
            format!("this node has no replica of the tenant's shard {shard}; send the request to a node that does");
        return Err(Problem::new(StatusCode::CONFLICT, "shard_not_local", why));
    }
    let kept = async |table| {
        let backend = Arc::clone(&backend);
        let counted = runtime::task::spawn_blocking(move || backend.count_rows(shard, table, &tenant.0.to_be_bytes()));
        let counted = counted.await.map_err(std::io::Error::other).and_then(|counted| counted);
        let (records, bytes) = counted.map_err(|error| EngineError::Internal(error.to_string()))?;
        Ok::<_, Problem>(StorageUsage { records, bytes })
    };
    let archived = state.backend.query(tenant, engine::query::ArchiveUsage).await?;
    let usage = |(records, bytes)| StorageUsage { records, bytes };
    Ok(axum::Json(DiskUsage {
        archived_conversations: usage(archived.conversations),
        archived_reports: usage(archived.reports),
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

/// The settings of a tenant to create or rename.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TenantBody {
    /// The tenant's display name, 1 to 64 bytes.
    #[schema(min_length = 1, max_length = 64)]
    pub name: String,
}

/// Creates or renames a tenant.
///
/// A new tenant is placed on the shard with the fewest tenants, avoiding busy shards. The request is idempotent.
///
/// # Errors
/// Returns `invalid` if the name is empty or longer than 64 bytes.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}", tag = "tenants", request_body = TenantBody,
    params(("tenant" = String, Path, description = "The ID of the tenant: `ten_` followed by 32 hexadecimal digits of your choice.")),
    responses((status = 204)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("always: put_tenant")))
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
            format!("the tenant name must be 1 to {NAME_MAX_BYTES} bytes long"),
        ));
    }
    let RequestKey { instance, number } = RequestKey::own();
    let key = admin.within(tenant).key(instance, number);
    state.backend.put_tenant(tenant, Some(key), name).await?;
    // In every release, the data key is the last step of a creation. A retry therefore completes one that was
    // interrupted, and a tenant that release 1.0 created keeps its defaults.
    state.backend.refresh_metadata().await?;
    let is_complete = state.backend.metadata().data_keys.contains_key(&tenant);
    if !is_complete && workspace::is_unused(&state, tenant).await? {
        workspace::mark_as_new(&state, tenant).await?;
    }
    // Created now, so that it has reached every node by the time that the first secret is read.
    state.backend.ensure_data_key(tenant).await?;
    Ok(StatusCode::NO_CONTENT)
}
