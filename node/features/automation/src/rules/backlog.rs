//! The route that counts the conversations on which an elapsed-time rule would run as soon as it is saved.

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::{AppState, Reply, query};
use policy::resources::{AutomationRule, AutomationTrigger};
use routing::ids::{ConversationId, Millis, TenantId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::dry_run::{clock_of, holds_on_states, unsaved_rule};
use super::occurrence::Signal;
use super::rule::Context;

/// The number of conversations at which counting stops.
const COUNT_MAX: u32 = 10_000;

/// A request to count a rule's backlog.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct RuleBacklogRequest {
    /// The rule, which need not be saved or enabled.
    pub rule: AutomationRule,
    /// The name of the saved rule that it replaces. Conversations in which that rule has already run do not count.
    #[serde(default)]
    #[schema(max_length = 64)]
    pub name: Option<String>,
}

/// The existing conversations on which a rule would run at once.
#[derive(Debug, Default, Serialize, ToSchema)]
pub(super) struct RuleBacklog {
    /// The number of unresolved conversations in which the rule's time has passed and its conditions hold.
    pub count: u32,
    /// Whether counting stopped at 10,000, so that there may be more.
    pub truncated: bool,
    /// The value of the rule's `ignore_before_ms` that skips all conversations in which its time has passed.
    pub ignore_before_ms: Millis,
}

/// Counts the conversations on which an automation rule would run as soon as it is saved and enabled.
///
/// Only a rule with the trigger `elapsed` has such a backlog.
///
/// # Errors
/// Returns `forbidden` unless the caller may read all conversations and contacts.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/automation/backlog/preview", tag = "automation",
    request_body = RuleBacklogRequest,
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = RuleBacklog)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
pub(super) async fn preview_rule_backlog(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(request): JsonBody<RuleBacklogRequest>,
) -> Reply<RuleBacklog> {
    let rule = unsaved_rule(&admin.within(tenant), request.rule)?;
    let mut backlog = RuleBacklog::default();
    let AutomationTrigger::Elapsed {
        since,
        after_ms,
        calendar,
    } = rule.definition.trigger
    else {
        return Ok(axum::Json(backlog));
    };
    if !holds_on_states(&state, tenant).await? {
        return Ok(axum::Json(backlog));
    }
    let now_ms = runtime::clock::now_ms();
    let policy = match calendar {
        Some(_) => state.query(tenant, query::Policy { version: None }).await?.policy,
        None => None,
    };
    backlog.ignore_before_ms = clock_of(policy.as_deref(), calendar)?.started_before_ms(now_ms, after_ms);
    let name = request.name.unwrap_or_default();
    let signal = Signal::Overdue(name.clone());
    let mut next = Some(ConversationId(0));
    while let Some(first) = next.filter(|_| backlog.count < COUNT_MAX) {
        let due = query::RuleBacklog {
            rule: name.clone(),
            since,
            from_ms: rule.definition.ignore_before_ms.unwrap_or(0),
            before_ms: backlog.ignore_before_ms,
            first,
        };
        let page = state.query(tenant, due).await?;
        for (view, is_open) in page.found {
            backlog.count += u32::from(rule.matches(&signal, &Context::of(view, is_open)) == Ok(true));
        }
        next = page.next;
        tokio::task::yield_now().await;
    }
    backlog.truncated = next.is_some() || backlog.count > COUNT_MAX;
    backlog.count = backlog.count.min(COUNT_MAX);
    Ok(axum::Json(backlog))
}
