//! The route that reports how often rules have run and failed.

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::PathParams;
use engine::{AppState, Reply, query};
use routing::ids::{Millis, TenantId};
use routing::platform::automation::RuleFailure;
use serde::Serialize;
use utoipa::ToSchema;

/// The statistics of a tenant's automation rules.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct AutomationStats {
    /// All rules, by name.
    pub rules: Vec<AutomationRuleStats>,
}

/// The statistics of a rule since it was created.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct AutomationRuleStats {
    /// The name of the `automation_rule` resource.
    pub name: String,
    /// The number of runs.
    pub runs: u64,
    /// The number of runs in which an action failed.
    pub failures: u64,
    /// The time of the last run, in milliseconds since the Unix epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_run_at_ms: Option<Millis>,
    /// The latest failure. It names the conversation only for a caller who may read all conversations.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_failure: Option<RuleFailure>,
}

/// Returns the number of runs and the last failure of each automation rule.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/automation/stats", tag = "automation",
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = AutomationStats)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
pub(super) async fn get_automation_stats(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<AutomationStats> {
    let sees_all = admin.within(tenant).sees_all_conversations();
    let rules = state
        .query(tenant, query::RuleStates)
        .await?
        .into_iter()
        .map(|(name, rule)| AutomationRuleStats {
            name,
            runs: rule.runs,
            failures: rule.failures,
            last_run_at_ms: rule.last_run_at_ms,
            last_failure: rule.last_failure.map(|failure| RuleFailure {
                conversation: failure.conversation.filter(|_| sees_all),
                ..failure
            }),
        });
    Ok(axum::Json(AutomationStats { rules: rules.collect() }))
}
