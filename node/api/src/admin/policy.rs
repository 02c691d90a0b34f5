//! A tenant's policy as a whole: all that decides routing but the agents; its versions, what differs, what the linter says.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams, if_match};
use engine::service::reads::{channel_findings, routing_config};
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply};
use policy::calendars::prepare;
use policy::diff::{Change, changes, with_names};
use policy::lint::{Agents, Finding, FindingBody, FindingSubject, Severity, lint};
use policy::settings::PolicyBody;
use routing::command::Command;
use routing::ids::TenantId;
use routing::limits::REMARK_MAX_BYTES;
use routing::rejection::Rejection;
use routing::settings::Policy;
use runtime::clock::now_ms;
use runtime::error::EngineError;
use runtime::limits::POLICY_MAX_BYTES;
use runtime::problem::{FieldProblem, Problem};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::unroutable;
use crate::policy_versions::{
    PolicyVersionList, PolicyVersionSummary, PolicyView, current_policy, last_versions, policy, records,
};

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(get, put))
        .routes(routes!(lint_current, lint_submitted))
        .routes(routes!(versions))
        .routes(routes!(version))
}

/// How a policy is saved.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct SavePolicyParams {
    /// Says what the linter finds and what would differ, and changes nothing.
    pub dry_run: bool,
    /// Refused (`stale_version`) when another version is in force. `If-Match` says the same.
    pub expected_version: Option<u64>,
    /// Saved although the linter finds errors, or somebody would wait for ever.
    pub force: bool,
    /// What the change is for, at most 512 bytes.
    pub note: String,
}

/// A policy that was saved, or would be.
#[derive(Debug, Serialize, ToSchema)]
pub struct SavePolicyResponse {
    /// The version in force now; `null` when it was saved, and nobody could be asked for its number any more.
    pub version: Option<u64>,
    /// Nothing was changed: it was asked only.
    pub dry_run: bool,
    /// What differs from the version before.
    pub changes: Vec<Change>,
    /// What the linter says.
    pub findings: Vec<FindingBody>,
}

/// What the linter says.
#[derive(Debug, Serialize, ToSchema)]
pub struct LintResponse {
    /// A policy with errors is refused when it is saved.
    pub errors: usize,
    /// What may be meant.
    pub warnings: usize,
    /// Errors first.
    pub findings: Vec<FindingBody>,
}

/// One version, whole.
#[derive(Debug, Serialize, ToSchema)]
pub struct PolicyVersionView {
    /// Of the version.
    #[serde(flatten)]
    pub header: PolicyVersionSummary,
    /// What it says.
    pub policy: PolicyBody,
    /// What differs from `since`, if that is kept.
    pub changes: Vec<Change>,
}

/// Since which version.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct PolicyDiffParams {
    /// Changes are told from this one; the one before, unless given.
    pub since: Option<u64>,
}

/// Returns all findings about `policy`, including those about the tenant's channel accounts.
async fn all_findings(
    state: &AppState,
    tenant: TenantId,
    policy: &Policy,
    agents: &Agents,
) -> Result<Vec<Finding>, Problem> {
    let mut findings = lint(policy, agents, now_ms());
    findings.extend(channel_findings(state, tenant, policy, agents).await?);
    Ok(findings)
}

/// What differs, by names.
pub fn diff(before: &Policy, after: &Policy) -> Vec<Change> {
    let tree = |policy: &Policy| serde_json::to_value(PolicyBody::from(policy)).unwrap_or(Value::Null);
    let mut names: BTreeMap<String, String> = BTreeMap::new();
    for policy in [before, after] {
        names.extend(
            policy
                .queues
                .iter()
                .map(|(id, queue)| (id.to_string(), queue.name.clone())),
        );
        let calendars = policy.calendars.iter();
        names.extend(calendars.map(|(id, calendar)| (id.to_string(), calendar.settings.name.clone())));
    }
    // Two things may have had one name in turn: then ids tell them apart.
    let mut holders: BTreeMap<&String, usize> = BTreeMap::new();
    names.values().for_each(|name| *holders.entry(name).or_default() += 1);
    let alone: BTreeMap<String, String> = names
        .iter()
        .filter(|(_, name)| holders.get(name) == Some(&1))
        .map(|(id, name)| (id.clone(), name.clone()))
        .collect();
    changes(&with_names(&tree(before), &alone), &with_names(&tree(after), &alone))
}

pub(super) fn render_findings(findings: &[Finding]) -> Vec<FindingBody> {
    findings.iter().map(Finding::to_body).collect()
}

fn count_findings(findings: &[Finding]) -> LintResponse {
    let errors = findings.iter().filter(|one| one.severity == Severity::Error).count();
    LintResponse {
        errors,
        warnings: findings.len() - errors,
        findings: render_findings(findings),
    }
}

/// Errors of the policy itself: an agent's capacity is none of it.
fn lint_problem(findings: &[Finding]) -> Option<Problem> {
    let of_policy =
        |one: &&Finding| one.severity == Severity::Error && !matches!(one.spot.thing, FindingSubject::Agent(_));
    let errors: Vec<&Finding> = findings.iter().filter(of_policy).collect();
    let first = errors.first()?;
    let detail = format!("{}: {}", first.of, first.message);
    let mut problem = Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "policy_rejected", detail);
    let field = |one: &&Finding| FieldProblem {
        pointer: one.spot.pointer(),
        detail: format!("{}: {}: {}", one.code, one.of, one.message),
    };
    problem.errors = errors.iter().map(field).collect();
    Some(problem)
}

/// The policy in force.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/policy", tag = "policy",
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = PolicyView))
)]
pub async fn get(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<PolicyView> {
    current_policy(&state, tenant).await
}

/// Replaces the whole policy at one index of the log. What is out meanwhile (offers) ends under the version it was made with.
/// Refused when the linter finds an error (`policy_rejected`), when somebody who waits could be served by nobody any more
/// (`would_be_unroutable`), when something that vanishes is in use, when another version
/// is in force than was expected (`stale_version`), or when it is too large for one command of the log (`too_large`).
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/policy", tag = "policy", request_body = PolicyBody,
    params(("tenant" = String, Path, description = "`ten_…`"), SavePolicyParams),
    responses((status = 200, body = SavePolicyResponse))
)]
pub async fn put(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(saving): QueryParams<SavePolicyParams>,
    headers: HeaderMap,
    key: RequestKey,
    JsonBody(body): JsonBody<PolicyBody, POLICY_MAX_BYTES>,
) -> Reply<SavePolicyResponse> {
    if saving.note.len() > REMARK_MAX_BYTES {
        return Err(Problem::bad_request(
            "invalid",
            format!("a note has at most {REMARK_MAX_BYTES} bytes"),
        ));
    }
    let expected = if_match(&headers)?.or(saving.expected_version);
    let (current, _) = policy(&state, tenant, None).await?;
    let (before, agents) = routing_config(&state, tenant).await?;
    let mut policy: Policy = body.into();
    let findings = all_findings(&state, tenant, &policy, &agents).await?;
    if let Some(problem) = lint_problem(&findings).filter(|_| !saving.force && !saving.dry_run) {
        return Err(problem);
    }
    if !saving.force && !saving.dry_run {
        unroutable::reject_if_unroutable(&state, tenant, (&before, &agents), (&policy, &agents)).await?;
    }
    let changes = diff(&before, &policy);
    let made = prepare(&mut policy, Some(&before), now_ms());
    let identity = admin.within(tenant);
    let command = Command::ActivatePolicy {
        policy: Box::new(policy),
        expected,
        by: identity.principal(),
        note: saving.note,
    };
    if saving.dry_run {
        if let Some(expected) = expected.filter(|expected| *expected != current) {
            return Err(EngineError::Rejected(Rejection::StaleVersion { expected, current }).into());
        }
        if made.is_ok() {
            let key = Some(identity.key(key.instance, key.number));
            state.backend.check_command_size(tenant, key, command).await?;
        }
        return Ok(axum::Json(SavePolicyResponse {
            version: Some(current),
            dry_run: true,
            changes,
            findings: render_findings(&findings),
        }));
    }
    made.map_err(|(calendar, error)| {
        Problem::new(
            StatusCode::UNPROCESSABLE_ENTITY,
            "policy_rejected",
            format!("calendar `{calendar}`: {error}"),
        )
    })?;
    let axum::Json(_) = state.submit(&identity, key, command).await?;
    // It is saved, whatever becomes of this question.
    let records = records(&state, tenant).await.ok();
    let version = records.map(|records| records.last().map_or(0, |last| last.version));
    Ok(axum::Json(SavePolicyResponse {
        version,
        dry_run: false,
        changes,
        findings: render_findings(&findings),
    }))
}

/// What the linter says of the policy in force.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/policy/lint", tag = "policy",
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = LintResponse))
)]
pub async fn lint_current(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<LintResponse> {
    let (policy, agents) = routing_config(&state, tenant).await?;
    let findings = all_findings(&state, tenant, &policy, &agents).await?;
    Ok(axum::Json(count_findings(&findings)))
}

/// What the linter says of a policy that is given, with the tenant's agents. Changes nothing.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/policy/lint", tag = "policy", request_body = PolicyBody,
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = LintResponse))
)]
pub async fn lint_submitted(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(body): JsonBody<PolicyBody, POLICY_MAX_BYTES>,
) -> Reply<LintResponse> {
    let (_, agents) = routing_config(&state, tenant).await?;
    let findings = all_findings(&state, tenant, &body.into(), &agents).await?;
    Ok(axum::Json(count_findings(&findings)))
}

/// The last versions of the policy, newest first.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/policy/versions", tag = "policy",
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = PolicyVersionList))
)]
pub async fn versions(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<PolicyVersionList> {
    last_versions(&state, tenant).await
}

/// One of the last versions, whole, and what it changed. To go back to it, put it again.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/policy/versions/{version}", tag = "policy",
    params(
        ("tenant" = String, Path, description = "`ten_…`"), ("version" = u64, Path, description = "From 1"), PolicyDiffParams
    ),
    responses((status = 200, body = PolicyVersionView))
)]
pub async fn version(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, version)): PathParams<(TenantId, u64)>,
    QueryParams(PolicyDiffParams { since }): QueryParams<PolicyDiffParams>,
) -> Reply<PolicyVersionView> {
    let unknown = |version| Problem::not_found("unknown_version", format!("version {version} is not kept"));
    let records = records(&state, tenant).await?;
    let record = records.into_iter().find(|record| record.version == version);
    let header = record.ok_or_else(|| unknown(version))?.into();
    let (_, found) = policy(&state, tenant, Some(version)).await?;
    let found = found.ok_or_else(|| unknown(version))?;
    let before = match since {
        Some(since) => Some(
            policy(&state, tenant, Some(since))
                .await?
                .1
                .ok_or_else(|| unknown(since))?,
        ),
        None if version == 1 => Some(Policy::default()),
        None => policy(&state, tenant, Some(version - 1)).await?.1,
    };
    Ok(axum::Json(PolicyVersionView {
        header,
        changes: before.map(|before| diff(&before, &found)).unwrap_or_default(),
        policy: (&found).into(),
    }))
}
