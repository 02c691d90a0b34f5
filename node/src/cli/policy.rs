//! `kaiwa policy`: lints, compares, applies and rolls back a tenant's routing policy.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use reqwest::Method;
use routing::ids::TenantId;
use routing::settings::{AgentSettings, Policy};
use serde_json::{Value, json};

use super::admin::{Admin, AdminArgs, read};
use super::tenant::{escaped, existing, get_with_retry, lint_file, named, parse, print_changes};
use super::{CliError, block_on, counted, print_json, print_line};
use policy::settings::PolicyBody;
use policy::tenant_file::Named;
use runtime::limits::POLICY_MAX_BYTES;

#[derive(Debug, Subcommand)]
pub(super) enum PolicyCommand {
    /// Check a tenant or policy file for routing problems. Exits with code 1 if the linter finds errors
    Lint(LintArgs),
    /// Show the changes that a file would make, or the changes between two policy versions
    Diff(DiffArgs),
    /// Atomically replace a tenant's routing policy with the one in a file. Anything that the file omits is removed
    /// from the policy
    Apply(ApplyArgs),
    /// Print a tenant's routing policy as a TOML policy file or as JSON
    Show(ShowArgs),
    /// List the most recent versions of a tenant's routing policy
    Versions(TenantArgs),
    /// Restore an earlier routing policy by saving it as a new version
    Rollback(RollbackArgs),
}

#[derive(Debug, Args)]
pub(super) struct LintArgs {
    /// Tenant or policy file to check
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Print the findings as JSON
    #[arg(long)]
    json: bool,
    /// Also exit with code 1 if the linter finds warnings
    #[arg(long)]
    deny_warnings: bool,
}

#[derive(Debug, Args)]
pub(super) struct TenantArgs {
    /// Tenant name or ID (`ten_…`)
    #[arg(long, value_name = "TENANT")]
    tenant: String,
    #[command(flatten)]
    admin: AdminArgs,
}

#[derive(Debug, Args)]
pub(super) struct DiffArgs {
    /// Tenant or policy file to compare with the active policy
    #[arg(value_name = "FILE", conflicts_with_all = ["from", "to"])]
    file: Option<PathBuf>,
    /// Older policy version to compare. Defaults to the version before `--to`
    #[arg(long, value_name = "VERSION")]
    from: Option<u64>,
    /// Newer policy version to compare. Defaults to the latest version
    #[arg(long, value_name = "VERSION")]
    to: Option<u64>,
    #[command(flatten)]
    of: TenantArgs,
}

#[derive(Debug, Args)]
pub(super) struct ApplyArgs {
    /// Tenant or policy file to apply. Agents and keys in the file are ignored
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Fail unless this policy version is the active one, to avoid overwriting a concurrent change
    #[arg(long, value_name = "VERSION")]
    expected_version: Option<u64>,
    /// Description of the change, stored in the version history
    #[arg(long, default_value = "")]
    note: String,
    /// Apply the policy even if the linter finds errors
    #[arg(long)]
    force: bool,
    /// Print the changes without applying them
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    of: TenantArgs,
}

#[derive(Debug, Args)]
pub(super) struct ShowArgs {
    /// Policy version to print. Defaults to the active version
    #[arg(value_name = "VERSION")]
    version_number: Option<u64>,
    /// Print the API response as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    of: TenantArgs,
}

#[derive(Debug, Args)]
pub(super) struct RollbackArgs {
    /// Policy version to restore
    #[arg(value_name = "VERSION")]
    version_number: u64,
    /// Reason for the rollback, stored in the version history
    #[arg(long)]
    note: Option<String>,
    /// Roll back even if the linter finds errors
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    of: TenantArgs,
}

pub(super) fn run(command: PolicyCommand) -> Result<(), CliError> {
    match command {
        PolicyCommand::Lint(args) => lint_command(&args),
        PolicyCommand::Diff(args) => block_on(diff(&args))?,
        PolicyCommand::Apply(args) => block_on(apply(&args))?,
        PolicyCommand::Show(args) => block_on(show(&args))?,
        PolicyCommand::Versions(args) => block_on(versions(&args))?,
        PolicyCommand::Rollback(args) => block_on(rollback(&args))?,
    }
}

fn lint_command(args: &LintArgs) -> Result<(), CliError> {
    let file = parse(&args.file)?;
    let mut findings = Vec::new();
    let errors = lint_file(&file, |finding| findings.push(finding));
    let warnings = findings.len() - errors;
    if args.json {
        let whole = json!({ "errors": errors, "warnings": warnings, "findings": findings });
        print_json(&whole)?;
    } else {
        findings.iter().for_each(|finding| print_line(&finding.to_string()));
    }
    let summary = format!(
        "{}: {}, {}",
        args.file.display(),
        counted(errors, "error"),
        counted(warnings, "warning")
    );
    if errors > 0 || (args.deny_warnings && warnings > 0) {
        return Err(CliError::Failed(anyhow::anyhow!(summary)));
    }
    if !args.json {
        print_line(&summary);
    }
    Ok(())
}

/// An admin API client together with the tenant whose policy it manages.
struct TenantApi {
    admin: Admin,
    tenant: TenantId,
    name: String,
    base: String,
}

async fn ask(args: &TenantArgs) -> Result<TenantApi, CliError> {
    let admin = Admin::new(&args.admin)?;
    let row = named(&admin, &args.tenant).await?;
    Ok(TenantApi {
        admin,
        tenant: row.id,
        base: format!("/v1/admin/tenants/{}/policy", row.id),
        name: row.name,
    })
}

/// Checks that a policy is within the admin API's request size limit. The check runs locally because a node rejects an
/// oversized request without reading it, and the client may never receive that error.
fn fits(body: &Value) -> Result<(), CliError> {
    let bytes = body.to_string().len();
    if bytes > POLICY_MAX_BYTES {
        let what =
            format!("the policy is too large: its JSON is {bytes} bytes, but nodes accept at most {POLICY_MAX_BYTES}");
        return Err(CliError::Usage(what));
    }
    Ok(())
}

/// Reads a policy file and returns it as an API request body, with names resolved to the tenant's existing IDs.
async fn body_of(asked: &TenantApi, path: &Path) -> Result<Value, CliError> {
    let file = parse(path)?;
    let existing = existing(&asked.admin, asked.tenant).await?;
    let plan = file.plan(&existing).map_err(|error| CliError::Failed(error.into()))?;
    Ok(json!(PolicyBody::from(&plan.policy)))
}

fn print_findings(findings: &Value) {
    for one in findings.as_array().into_iter().flatten() {
        let word = |key: &str| one[key].as_str().unwrap_or_default().to_owned();
        print_line(&format!(
            "{}[{}]: {}: {}",
            word("severity"),
            word("code"),
            word("of"),
            word("message")
        ));
    }
}

async fn diff(args: &DiffArgs) -> Result<(), CliError> {
    let of = ask(&args.of).await?;
    let answer = match &args.file {
        Some(file) => {
            let body = body_of(&of, file).await?;
            fits(&body)?;
            let path = format!("{}?dry_run=true", of.base);
            of.admin.call_until_done(Method::PUT, &path, Some(&body)).await?
        }
        None => {
            let newest = get_with_retry(&of.admin, &of.base).await?["version"]
                .as_u64()
                .unwrap_or(0);
            let since = args.from.map_or_else(String::new, |from| format!("?since={from}"));
            get_with_retry(
                &of.admin,
                &format!("{}/versions/{}{since}", of.base, args.to.unwrap_or(newest)),
            )
            .await?
        }
    };
    if answer["changes"].as_array().is_some_and(Vec::is_empty) {
        print_line("no changes");
    }
    print_changes(&answer["changes"], &print_line);
    print_findings(&answer["findings"]);
    Ok(())
}

async fn save(of: &TenantApi, body: &Value, saving: &[(&str, String)]) -> Result<(), CliError> {
    fits(body)?;
    let query: Vec<String> = saving
        .iter()
        .map(|(key, value)| format!("{key}={}", escaped(value)))
        .collect();
    let path = format!("{}?{}", of.base, query.join("&"));
    let saved = of.admin.call_until_done(Method::PUT, &path, Some(body)).await?;
    print_changes(&saved["changes"], &print_line);
    print_findings(&saved["findings"]);
    let count = saved["changes"].as_array().map_or(0, Vec::len);
    let changes = counted(count, "change");
    let done = match (saved["dry_run"].as_bool(), count) {
        _ if saved["version"].is_null() => format!("saved: {changes}"),
        (Some(true), _) => format!("{changes} would be made to version {}", saved["version"]),
        (_, 0) => format!("no changes; version {} is still active", saved["version"]),
        _ => format!("version {} is now active: {changes}", saved["version"]),
    };
    print_line(&done);
    Ok(())
}

async fn apply(args: &ApplyArgs) -> Result<(), CliError> {
    let of = ask(&args.of).await?;
    let body = body_of(&of, &args.file).await?;
    let mut saving = vec![
        ("note", args.note.clone()),
        ("force", args.force.to_string()),
        ("dry_run", args.dry_run.to_string()),
    ];
    saving.extend(
        args.expected_version
            .map(|expected| ("expected_version", expected.to_string())),
    );
    save(&of, &body, &saving).await
}

async fn show(args: &ShowArgs) -> Result<(), CliError> {
    let of = ask(&args.of).await?;
    let path = match args.version_number {
        Some(version) => format!("{}/versions/{version}", of.base),
        None => of.base.clone(),
    };
    let mut answer = get_with_retry(&of.admin, &path).await?;
    if args.json {
        return print_json(&answer);
    }
    let body: PolicyBody = read(answer["policy"].take())?;
    let policy: Policy = body.into();
    let agents = existing(&of.admin, of.tenant).await?.agents.into_iter();
    let agents = agents.map(|(name, id)| {
        let agent = AgentSettings {
            name,
            ..AgentSettings::default()
        };
        (id, agent)
    });
    let text = Named {
        tenant: &of.name,
        policy: &policy,
        agents: &agents.collect(),
        with_agents: false,
        resources: &[],
    };
    print_line(text.write().trim_end());
    Ok(())
}

async fn versions(args: &TenantArgs) -> Result<(), CliError> {
    let of = ask(args).await?;
    let answer = get_with_retry(&of.admin, &format!("{}/versions", of.base)).await?;
    for one in answer["versions"].as_array().into_iter().flatten() {
        let at = one["at_ms"]
            .as_i64()
            .and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
        let changed: Vec<&str> = one["changed"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(Value::as_str)
            .collect();
        print_line(&format!(
            "{:>6}  {}  {:<20} {}",
            one["version"],
            at.map_or_else(String::new, |at| at.to_string()),
            one["by"].as_str().unwrap_or("-"),
            one["note"].as_str().unwrap_or_default()
        ));
        print_line(&format!("        {}", shortened(&changed)));
    }
    Ok(())
}

fn shortened(parts: &[&str]) -> String {
    const SHOWN: usize = 8;
    let more = parts.len().saturating_sub(SHOWN);
    let shown = parts[..parts.len() - more].join(", ");
    if more > 0 {
        format!("{shown} and {more} more")
    } else {
        shown
    }
}

async fn rollback(args: &RollbackArgs) -> Result<(), CliError> {
    let of = ask(&args.of).await?;
    let answer = get_with_retry(&of.admin, &format!("{}/versions/{}", of.base, args.version_number)).await?;
    let note = args.note.clone();
    let saving = [
        (
            "note",
            note.unwrap_or_else(|| format!("rollback to version {}", args.version_number)),
        ),
        ("force", args.force.to_string()),
    ];
    save(&of, &answer["policy"], &saving).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oversized_policy_is_rejected_before_sending() {
        assert!(fits(&json!({ "skills": {} })).is_ok());
        let error = fits(&json!({ "skills": { "a": "x".repeat(POLICY_MAX_BYTES) } })).expect_err("too large");
        assert!(
            matches!(&error, CliError::Usage(text) if text.contains("at most 2097152")),
            "{error}"
        );
    }
}
