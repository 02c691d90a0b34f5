//! Routes for a tenant's quotas and for deleting a tenant.

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams, unknown_tenant};
use engine::metadata::MetadataCommand;
use engine::{AppState, Reply, query, routes};
use routing::command::Command;
use routing::ids::TenantId;
use runtime::metrics;
use runtime::problem::Problem;
use runtime::quotas::Quotas;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

/// Returns the routes that manage quotas and delete tenants.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(get_quotas, put_quotas))
        .routes(routes!(delete))
}

/// A tenant's quotas and how much of them it uses.
#[derive(Debug, Serialize, ToSchema)]
pub struct TenantQuotas {
    /// The quotas in effect, including the cluster's defaults.
    pub quotas: Quotas,
    /// The quotas that the operator has set for this tenant.
    pub overrides: Quotas,
    /// The tenant's current usage.
    pub usage: QuotaUsage,
}

/// How much of its quotas a tenant uses.
#[derive(Debug, Serialize, ToSchema)]
pub struct QuotaUsage {
    /// The number of agents.
    pub agents: u64,
    /// The number of conversations that have not ended.
    pub open_conversations: u64,
    /// The total size of files in bytes, including incomplete uploads.
    pub file_bytes: u64,
    /// The number of configuration resources.
    pub resources: u64,
    /// The number of API keys.
    pub api_keys: u64,
}

/// Retrieves a tenant's quotas and usage.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/quotas", tag = "tenants",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = TenantQuotas)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
pub async fn get_quotas(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<TenantQuotas> {
    let used = state.query(tenant, query::Usage).await?;
    let metadata = state.backend.metadata();
    Ok(axum::Json(TenantQuotas {
        quotas: state.tenant_quotas(tenant),
        overrides: metadata.quotas.get(&tenant).copied().unwrap_or_default(),
        usage: QuotaUsage {
            agents: used.agents,
            open_conversations: used.open_conversations,
            file_bytes: used.file_bytes,
            resources: used.resources,
            api_keys: metadata.accounts.api_keys(tenant).count() as u64,
        },
    }))
}

/// Replaces a tenant's quotas.
///
/// The cluster's defaults apply to the quotas that are omitted. A tenant that is above a new quota keeps its data, but
/// cannot add more.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist, and `invalid_value` if `requests_per_second` is 0.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/quotas", tag = "tenants", request_body = Quotas,
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 204)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("always: put_quotas")))
)]
pub async fn put_quotas(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(quotas): JsonBody<Quotas>,
) -> Result<StatusCode, Problem> {
    if quotas.requests_per_second == Some(0) {
        let detail = "`requests_per_second` must be at least 1";
        return Err(Problem::invalid("invalid_value", "/requests_per_second", detail));
    }
    state
        .audit_change(&admin.within(tenant), "put_quotas", serde_json::json!(quotas))
        .await?;
    state
        .backend
        .update_metadata(MetadataCommand::PutQuotas { tenant, quotas })
        .await?;
    // The shard's leader would do this within a second, but the caller expects the quotas to apply on return.
    let quotas = state.tenant_quotas(tenant).for_state();
    state
        .backend
        .command(tenant, None, Command::SetQuotas { quotas })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

/// The confirmation of a tenant's deletion.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct DeleteTenantParams {
    /// The tenant's name, exactly as it is stored.
    pub confirm: String,
}

/// Permanently deletes a tenant and all of its data.
///
/// All of its credentials stop working at once, and its data is removed in the background. Its ID cannot be used
/// again. Existing backups are not changed.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist, and `confirmation_mismatch` if `confirm` is not its name.
/// Returns `legal_hold` while the tenant has a legal hold.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}", tag = "tenants",
    params(("tenant" = String, Path, description = "The ID of the tenant."), DeleteTenantParams),
    responses((status = 204)),
    extensions(("x-permission" = json!("workspace:own")), ("x-audit" = json!("none")))
)]
pub async fn delete(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(DeleteTenantParams { confirm }): QueryParams<DeleteTenantParams>,
) -> Result<StatusCode, Problem> {
    let metadata = state.backend.metadata();
    if metadata.tenants.get(&tenant).ok_or_else(unknown_tenant)?.name != confirm {
        let detail = "`confirm` must be the name of the tenant";
        return Err(Problem::unprocessable("confirmation_mismatch", detail));
    }
    if !state.query(tenant, query::Holds).await?.is_empty() {
        let detail = "the tenant has legal holds; release them before deleting it";
        return Err(Problem::new(StatusCode::CONFLICT, "legal_hold", detail));
    }
    let by = crate::policy_versions::author_name(admin.within(tenant).principal());
    state
        .backend
        .update_metadata(MetadataCommand::DeleteTenant { tenant })
        .await?;
    // The tenant's audit log is deleted with it, so the node's log is the record.
    tracing::warn!(%tenant, name = ?confirm, ?by, "deleted a tenant");
    metrics::tenant_deleted();
    Ok(StatusCode::NO_CONTENT)
}
