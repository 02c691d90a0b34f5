//! Admin routes that read, replace, lint and compare versions of a tenant's routing policy. The policy contains all
//! routing configuration except agents.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams, if_match};
use engine::http::tenant_routes::for_tenant;
use engine::service::cpu_slots::lint;
use engine::service::reads::{channel_findings, routing_config, trust_findings};
use engine::service::references;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use policy::calendars::prepare;
use policy::diff::{Change, changes, with_names};
use policy::lint::{Agents, Finding, FindingBody, FindingSubject, Severity};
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

use super::unroutable;
use crate::policy_versions::{self, PolicyVersionSummary, policy, records};

/// Returns the admin routes that manage the routing policy.
pub fn routes() -> OpenApiRouter<AppState> {
    let shared = |routes| for_tenant(routes, "policy", "settings:read");
    OpenApiRouter::new()
        .routes(shared(routes!(policy_versions::own_policy)))
        .routes(routes!(put))
        .routes(routes!(lint_current, lint_submitted))
        .routes(shared(routes!(policy_versions::own_versions)))
        .routes(routes!(version))
}

/// The options for replacing a routing policy.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct SavePolicyParams {
    /// If `true`, the policy is not saved. The response only previews the changes and the linter's findings.
    pub dry_run: bool,
    /// The version that you expect to be active. If a different version is active, the request fails with
    /// `stale_version`. You can use the `If-Match` header instead.
    pub expected_version: Option<u64>,
    /// If `true`, saves the policy even if it has lint errors, would leave waiting conversations without an eligible
    /// agent, or omits an SLA policy that a report schedule names.
    pub force: bool,
    /// The reason for the change, at most 512 bytes. It is shown in the version history.
    pub note: String,
}

/// The result of saving a routing policy, or of a dry run.
#[derive(Debug, Serialize, ToSchema)]
pub struct SavePolicyResponse {
    /// The number of the policy version that is now active. `null` if the policy was saved but its version number could
    /// not be read afterward.
    pub version: Option<u64>,
    /// Whether this was a dry run, in which case nothing was saved.
    pub dry_run: bool,
    /// The differences from the previously active policy.
    pub changes: Vec<Change>,
    /// The linter's findings for the submitted policy.
    pub findings: Vec<FindingBody>,
}

/// The result of linting a routing policy.
#[derive(Debug, Serialize, ToSchema)]
pub struct LintResponse {
    /// The number of errors. A policy with errors is rejected when you save it, unless you set `force`.
    pub errors: usize,
    /// The number of warnings. A warning points out a setting that may be unintended, and does not prevent saving.
    pub warnings: usize,
    /// The findings, with errors before warnings.
    pub findings: Vec<FindingBody>,
}

/// A version of the routing policy, with its full contents and changes.
#[derive(Debug, Serialize, ToSchema)]
pub struct PolicyVersionView {
    /// The version's number, author and other metadata.
    #[serde(flatten)]
    pub header: PolicyVersionSummary,
    /// The contents of the policy at this version.
    pub policy: PolicyBody,
    /// The differences from the version given by `since`, or from the previous version. Empty if the previous version
    /// is no longer retained.
    pub changes: Vec<Change>,
}

/// Parameters that select the baseline for comparing policy versions.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct PolicyDiffParams {
    /// The version to compare against. Defaults to the previous version.
    pub since: Option<u64>,
}

/// Lints `policy` and checks it against the tenant's channel accounts and flows. Returns all findings.
async fn all_findings(
    state: &AppState,
    tenant: TenantId,
    policy: &Policy,
    agents: &Agents,
) -> Result<Vec<Finding>, Problem> {
    let mut findings = lint(tenant, policy, agents, now_ms()).await?;
    findings.extend(channel_findings(state, tenant, policy, agents).await?);
    findings.extend(trust_findings(state, tenant, policy).await?);
    Ok(findings)
}

/// Returns the differences between two policies. Queues and calendars are identified by name where the name is
/// unambiguous.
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
    // A name may belong to different objects in the two policies. Those objects keep their IDs.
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

/// Returns a `policy_rejected` error if `findings` contains errors. Errors about agents are ignored, because agents are
/// not part of the policy.
fn lint_problem(findings: &[Finding]) -> Option<Problem> {
    let of_policy =
        |one: &&Finding| one.severity == Severity::Error && !matches!(one.spot.thing, FindingSubject::Agent(_));
    let errors: Vec<&Finding> = findings.iter().filter(of_policy).collect();
    let first = errors.first()?;
    let detail = format!("{}: {}", first.of, first.message);
    let mut problem = Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "policy_rejected", detail);
    let field = |one: &&Finding| FieldProblem {
        pointer: one.spot.pointer(),
        code: one.code,
        detail: format!("{}: {}: {}", one.code, one.of, one.message),
    };
    problem.errors = errors.iter().map(field).collect();
    Some(problem)
}

/// Replaces a tenant's entire routing policy atomically.
///
/// Conversations that are already offered to an agent keep using the previous policy version until the offer ends.
///
/// # Errors
/// Unless `force` is set, returns `policy_rejected` if the linter finds an error, and `would_be_unroutable` if a
/// waiting conversation would be left without an eligible agent. Returns `in_use` if the policy omits a queue, skill,
/// calendar or SLA policy that is still in use, `stale_version` if the expected version is not the active one, and
/// `too_large` if the policy exceeds the size limit.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/policy", tag = "policy", request_body = PolicyBody,
    params(
        ("tenant" = String, Path, description = "The ID of the tenant."), SavePolicyParams,
        ("If-Match" = Option<String>, Header, description = "The version that the active policy must have.", pattern = "^\"?[0-9]{1,15}\"?$")
    ),
    responses((status = 200, body = SavePolicyResponse)),
    extensions(
        ("x-permission" = json!("settings:write")),
        ("x-audit" = json!("sometimes: activate_policy | change_resources"))
    )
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
            format!("`note` must be at most {REMARK_MAX_BYTES} bytes"),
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
    let identity = admin.within(tenant);
    // A stale policy lacks whatever was added since, and its author needs to hear that it is stale.
    if !saving.dry_run && expected.is_none_or(|expected| expected == current) {
        references::check_policy(&state, &identity, (&before, &policy), saving.force).await?;
    }
    let changes = diff(&before, &policy);
    let made = prepare(&mut policy, Some(&before), now_ms());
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
    // The policy is already saved, so a failure to read its version must not fail the request.
    let records = records(&state, tenant).await.ok();
    let version = records.map(|records| records.last().map_or(0, |last| last.version));
    Ok(axum::Json(SavePolicyResponse {
        version,
        dry_run: false,
        changes,
        findings: render_findings(&findings),
    }))
}

/// Lints a tenant's active routing policy.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/policy/lint", tag = "policy",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = LintResponse)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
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

/// Lints a routing policy without saving it.
///
/// The policy is checked against the tenant's current agents and channel accounts.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist. Lint errors are reported in the response and do not fail the
/// request.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/policy/lint", tag = "policy", request_body = PolicyBody,
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = LintResponse)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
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

/// Retrieves a version of the routing policy and its changes.
///
/// To roll back, save the returned policy again.
///
/// # Errors
/// Returns `unknown_version` if `version` or `since` does not exist or is no longer retained.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/policy/versions/{version}", tag = "policy",
    params(
        ("tenant" = String, Path, description = "The ID of the tenant."), ("version" = u64, Path, description = "The version number, starting at 1."), PolicyDiffParams
    ),
    responses((status = 200, body = PolicyVersionView)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
pub async fn version(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, version)): PathParams<(TenantId, u64)>,
    QueryParams(PolicyDiffParams { since }): QueryParams<PolicyDiffParams>,
) -> Reply<PolicyVersionView> {
    let unknown = |version| {
        Problem::not_found(
            "unknown_version",
            format!("policy version {version} was not found; old versions may have been deleted"),
        )
    };
    let records = records(&state, tenant).await?;
    // Versions have gaps after a restore.
    let previous = records
        .iter()
        .map(|record| record.version)
        .rfind(|earlier| *earlier < version);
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
        None if previous.is_some() => policy(&state, tenant, previous).await?.1,
        None => None,
    };
    Ok(axum::Json(PolicyVersionView {
        header,
        changes: before.map(|before| diff(&before, &found)).unwrap_or_default(),
        policy: (&found).into(),
    }))
}
