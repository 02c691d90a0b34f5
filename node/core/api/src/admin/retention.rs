//! Shows what a change to a retention rule or to the retention policy would erase, before it is saved.

use std::collections::{BTreeMap, BTreeSet};

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::query::{self, RetentionCounts};
use engine::service::scope::require_all_queues;
use engine::store::report_rows::DAY_MS;
use engine::{AppState, Reply, routes};
use policy::resources::{RetentionPolicy, RetentionRule};
use protocol::limits::PAGE_MAX;
use routing::ids::{Millis, TenantId};
use routing::platform::keys::RuleNumber;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// Returns the admin routes that preview a retention rule and the retention policy.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(preview_retention))
        .routes(routes!(preview_retention_policy))
}

/// A proposed change to a retention rule.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RetentionChange {
    /// The name of the `retention_rule` resource.
    #[schema(min_length = 1, example = "default")]
    pub name: String,
    /// The new content of the rule. Omit it to preview the rule's deletion.
    pub rule: Option<RetentionRule>,
}

/// The effect of a retention rule on the existing conversations.
#[derive(Debug, Default, Serialize, ToSchema)]
pub struct RetentionPreview {
    /// The period that would apply, in days, or `null` if there would be none. It differs from the proposed period if
    /// another default rule is shorter, or takes over from a deleted one.
    pub retention_days: Option<u32>,
    /// The start time before which conversations would have expired, in Unix milliseconds.
    pub cutoff_ms: Option<u64>,
    /// The number of conversations that would be permanently erased, usually within a minute.
    pub erased_now: u64,
    /// The number of expired conversations that would be erased once they are closed and cannot be reopened.
    pub erased_after_closing: u64,
    /// The number of expired conversations that a legal hold protects until it is released.
    pub held: u64,
    /// The number of newer conversations that would be erased as they reach the end of the period.
    pub erased_later: u64,
    /// The time at which the first of the newer conversations would expire, in Unix milliseconds.
    pub next_expiry_ms: Option<u64>,
    /// The number of conversations that the change would leave without a rule, and that would be kept indefinitely.
    pub kept_indefinitely: u64,
}

/// Counts the conversations that saving or deleting a retention rule would erase.
///
/// This changes nothing. The counts are exact and include archived conversations. A conversation stays under the rule
/// that it had when it started, so a new rule with queues or channels covers no existing conversation.
///
/// # Errors
/// Returns `invalid` if the name is empty or the period is out of range, and `forbidden` if your teams limit you to some
/// queues.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/retention/preview", tag = "settings", request_body = RetentionChange,
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = RetentionPreview)),
    extensions(("x-permission" = json!("data:erase")), ("x-audit" = json!("none")))
)]
pub async fn preview_retention(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(RetentionChange { name, rule }): JsonBody<RetentionChange>,
) -> Reply<RetentionPreview> {
    require_all_queues(&admin.within(tenant))?;
    crate::admin::require_name(&name)?;
    if rule
        .as_ref()
        .is_some_and(|rule| !(1..=36_500).contains(&rule.retention_days))
    {
        let detail = "the period must be from 1 to 36500 days";
        return Err(Problem::invalid("invalid", "/rule/retention_days", detail));
    }
    let saved = state.query(tenant, query::Rules).await?.retention;
    let mut rules: BTreeMap<String, RetentionRule> = saved
        .iter()
        .filter_map(|one| {
            Some((
                one.resource.name.clone(),
                serde_json::from_str(one.body.as_deref()?).ok()?,
            ))
        })
        .collect();
    let previous = rules.remove(&name).map(|rule| rule.number(&name));
    let proposed = rule.as_ref().map(|rule| rule.number(&name));
    rules.extend(rule.map(|rule| (name, rule)));

    let mut preview = RetentionPreview::default();
    if let Some(number) = proposed.or(previous)
        && let Some(rule) = shortest(&rules, number)
    {
        let cutoff_ms = rule.cutoff_ms(now_ms());
        let counts = count(&state, tenant, number, cutoff_ms).await?;
        preview = RetentionPreview {
            retention_days: Some(rule.retention_days),
            cutoff_ms: Some(cutoff_ms),
            erased_now: counts.erasable,
            erased_after_closing: counts.open,
            held: counts.held,
            erased_later: counts.unexpired,
            next_expiry_ms: counts.oldest_unexpired_ms.map(|at_ms| rule.expires_at_ms(at_ms)),
            kept_indefinitely: 0,
        };
    }
    if let Some(number) = previous.filter(|number| shortest(&rules, *number).is_none()) {
        preview.kept_indefinitely = count(&state, tenant, number, 0).await?.unexpired;
    }
    Ok(axum::Json(preview))
}

/// Returns the rule that decides when the conversations under `number` expire. All default rules share one number.
fn shortest(rules: &BTreeMap<String, RetentionRule>, number: RuleNumber) -> Option<&RetentionRule> {
    let sharing = rules.iter().filter(|(name, rule)| rule.number(name) == number);
    sharing.map(|(_, rule)| rule).min_by_key(|rule| rule.retention_days)
}

async fn count(
    state: &AppState,
    tenant: TenantId,
    rule: RuleNumber,
    before_ms: Millis,
) -> Result<RetentionCounts, Problem> {
    let mut progress = RetentionCounts::default();
    loop {
        let request = query::CountRetained {
            rule,
            before_ms,
            progress,
        };
        progress = state.query(tenant, request).await?;
        if progress.next.is_none() {
            return Ok(progress);
        }
    }
}

/// The effect of a retention policy on the existing data.
#[derive(Debug, Default, Serialize, ToSchema)]
pub struct RetentionPolicyPreview {
    /// The time before which a contact's last activity would have to be, in Unix milliseconds, or `null` without a period.
    pub contact_cutoff_ms: Option<u64>,
    /// The number of contacts that would be permanently erased now.
    pub contacts_erased_now: u64,
    /// The number of inactive contacts that a legal hold protects until it is released.
    pub contacts_held: u64,
    /// The number of inactive contacts that would be erased only after their conversations.
    pub contacts_with_conversations: u64,
    /// The number of expired contacts that would be kept until the operator raises `quotas.erased_contacts`.
    pub contacts_over_quota: u64,
    /// The time before which report data would be removed, in Unix milliseconds, or `null` without a period.
    pub report_cutoff_ms: Option<u64>,
    /// The number of UTC days whose report data would be permanently removed now.
    pub report_days_removed: u64,
}

/// Counts the contacts and the days of report data that saving a retention policy would remove.
///
/// This changes nothing. It reads all contacts, so it takes longer in a large workspace.
///
/// # Errors
/// Returns `invalid` if a period is out of range, and `forbidden` if your teams limit you to some queues. Returns
/// `feature_not_enabled` for a period of contacts before log version 2.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/retention/policy-preview", tag = "settings", request_body = RetentionPolicy,
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = RetentionPolicyPreview)),
    extensions(("x-permission" = json!("data:erase")), ("x-audit" = json!("none")))
)]
pub async fn preview_retention_policy(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(policy): JsonBody<RetentionPolicy>,
) -> Reply<RetentionPolicyPreview> {
    require_all_queues(&admin.within(tenant))?;
    for (pointer, days) in [
        ("/contact_days", policy.contact_days),
        ("/report_days", policy.report_days),
    ] {
        if days.is_some_and(|days| !(1..=36_500).contains(&days)) {
            return Err(Problem::invalid(
                "invalid",
                pointer,
                "the period must be from 1 to 36500 days",
            ));
        }
    }
    let mut preview = RetentionPolicyPreview {
        contact_cutoff_ms: policy.contact_cutoff_ms(now_ms()),
        report_cutoff_ms: policy.report_cutoff_ms(now_ms()),
        ..RetentionPolicyPreview::default()
    };
    if let Some(before_ms) = preview.contact_cutoff_ms {
        let (mut after, mut room) = (None, None);
        loop {
            let limit = PAGE_MAX;
            let mut page = state
                .query(
                    tenant,
                    query::InactiveContacts {
                        before_ms,
                        after,
                        limit,
                    },
                )
                .await?;
            let left = room.get_or_insert(state.quotas.room_to_expire(page.erased_ids));
            preview.contacts_over_quota += page.fit(left) as u64;
            preview.contacts_erased_now += page.expired.len() as u64;
            preview.contacts_held += page.held;
            preview.contacts_with_conversations += page.with_conversations;
            after = page.last;
            if after.is_none() {
                break;
            }
        }
    }
    if let Some(cutoff_ms) = preview.report_cutoff_ms {
        let stored = *state.query(tenant, query::StoredDays { since_index: 0 }).await?;
        let mut days: BTreeSet<u32> = stored.reports.into_keys().collect();
        days.extend(stored.conversations.into_iter().chain(stored.presence));
        days.retain(|day| u64::from(*day) * DAY_MS < cutoff_ms);
        preview.report_days_removed = days.len() as u64;
    }
    Ok(axum::Json(preview))
}
