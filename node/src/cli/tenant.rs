//! `kaiwa tenant`: creates, validates, loads, shows and exports tenants.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::path::PathBuf;

use backon::{ConstantBuilder, Retryable};
use clap::{Args, Subcommand};
use futures::future::BoxFuture;
use reqwest::Method;
use routing::helpdesk::CONVERSATION_FIELD_KIND;
use routing::ids::{AgentId, TenantId};
use routing::settings::references::{of_rule, of_sla};
use routing::settings::resources::{Needed, ResourceId};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::admin::{Admin, AdminArgs, KeyArg, read};
use super::{CliError, block_on, counted, print_json, print_line, read_file, sharding, tenant_lifecycle};
use policy::diff::Change;
use policy::lint::{FindingBody, Severity, lint, lint_channels, lint_trust};
use policy::resources::{KINDS, Resource, StaffPolicy, references};
use policy::settings::{AgentBody, PolicyBody};
use policy::tenant_file::{Existing, Named, Plan, TenantFile};
use protocol::token::KeyAlgorithm;
use routing::settings::AgentSettings;
use routing::settings::roles::{OWNER, ROLE_KIND, TEAM_KIND};
use runtime::clock;

/// The number of rows to request per page of a list endpoint.
const PAGE: usize = 500;
/// The maximum number of resources in one request.
const RESOURCES_AT_ONCE: usize = 50;
/// The size of JSON up to which resources share a request. A request becomes one command of limited size.
const RESOURCE_BATCH_BYTES: usize = 100 << 10;

#[derive(Debug, Subcommand)]
pub(super) enum TenantCommand {
    /// Create a tenant, and print a link with which its owner creates an account and sets it up in the browser.
    ///
    /// The link works once within 7 days. Until it is used, repeating the command prints a new link for the same tenant.
    Create {
        /// Name of the tenant. The owner chooses the final name during the setup
        #[arg(value_name = "NAME")]
        name: String,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Validate a tenant file, and print either all errors or a summary of its contents
    Check {
        /// Tenant file to validate
        #[arg(value_name = "FILE")]
        file: PathBuf,
    },
    /// Create or update a tenant from a tenant file. Objects that the file omits are left unchanged and listed in the
    /// output
    Load(LoadArgs),
    /// Print a tenant's configuration as JSON, or list all tenants
    Show {
        /// Tenant name or ID (`ten_…`). Omit it to list all tenants
        #[arg(value_name = "TENANT")]
        tenant: Option<String>,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Print a tenant's configuration, without keys and secrets, as a file that `kaiwa tenant load` accepts
    Export {
        /// Tenant name or ID (`ten_…`)
        #[arg(value_name = "TENANT")]
        tenant: String,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Show a tenant's quotas and usage, or change its quotas
    Quotas {
        /// Tenant name or ID (`ten_…`)
        #[arg(value_name = "TENANT")]
        tenant: String,
        /// Quota to change, such as `agents=50`, or `agents=default` for the cluster's default. Repeat for each quota
        #[arg(long, value_name = "NAME=VALUE")]
        set: Vec<String>,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Move a tenant to another shard while it keeps working, and show the progress.
    ///
    /// The command fails if the move is rolled back. Interrupting it does not cancel the move.
    Move {
        /// Tenant name or ID (`ten_…`)
        #[arg(value_name = "TENANT")]
        tenant: String,
        #[command(flatten)]
        options: sharding::MoveArgs,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Pin a tenant to its shard, isolate it on a shard of its own, or leave its placement to the balancer
    Placement {
        /// Tenant name or ID (`ten_…`)
        #[arg(value_name = "TENANT")]
        tenant: String,
        /// How the balancer treats the tenant
        #[arg(value_name = "MODE", value_parser = ["auto", "pinned", "isolated"])]
        mode: String,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Write a tenant's data to a file as newline-delimited JSON, except secrets and file contents
    Dump {
        /// Tenant name or ID (`ten_…`)
        #[arg(value_name = "TENANT")]
        tenant: String,
        /// File to create. It must not exist
        #[arg(long, value_name = "FILE")]
        output: PathBuf,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Permanently delete a tenant and all of its data
    Delete {
        /// Tenant name or ID (`ten_…`)
        #[arg(value_name = "TENANT")]
        tenant: String,
        /// Name of the tenant, as a confirmation
        #[arg(long, value_name = "NAME")]
        confirm: String,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Show the disk space that each tenant uses per replica, largest first. This scans all stored data
    DiskUsage {
        #[command(flatten)]
        admin: AdminArgs,
    },
}

#[derive(Debug, Args)]
pub(super) struct LoadArgs {
    /// Tenant file to load
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// ID of the tenant to create or update. By default, the tenant is found by the name in the file, and created if it
    /// does not exist
    #[arg(long, value_name = "ID")]
    tenant: Option<TenantId>,
    /// Print the changes without applying them
    #[arg(long)]
    dry_run: bool,
    /// Load the file even if the linter finds errors or waiting conversations would become unroutable
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    admin: AdminArgs,
}

#[derive(Debug, Deserialize)]
pub(super) struct TenantRow {
    pub(super) id: TenantId,
    pub(super) name: String,
    pub(super) shard: u32,
}

pub(super) fn run(command: TenantCommand) -> Result<(), CliError> {
    match command {
        TenantCommand::Create { name, admin } => block_on(create(&name, &admin))?,
        TenantCommand::Check { file } => {
            print_line(parse(&file)?.to_string().trim_end());
            Ok(())
        }
        TenantCommand::Load(args) => block_on(load(&args))?,
        TenantCommand::Show { tenant, admin } => block_on(show(tenant.as_deref(), &admin))?,
        TenantCommand::Export { tenant, admin } => block_on(export(&tenant, &admin))?,
        TenantCommand::DiskUsage { admin } => block_on(disk(&admin))?,
        TenantCommand::Quotas { tenant, set, admin } => block_on(async {
            let (admin, tenant) = connect(&admin, &tenant).await?;
            tenant_lifecycle::quotas(&admin, &tenant, &set).await
        })?,
        TenantCommand::Move { tenant, options, admin } => block_on(async {
            let (admin, tenant) = connect(&admin, &tenant).await?;
            sharding::move_tenant(&admin, &tenant, &options).await
        })?,
        TenantCommand::Placement { tenant, mode, admin } => block_on(async {
            let (admin, tenant) = connect(&admin, &tenant).await?;
            sharding::set_mode(&admin, &tenant, &mode).await
        })?,
        TenantCommand::Dump { tenant, output, admin } => block_on(async {
            let (admin, tenant) = connect(&admin, &tenant).await?;
            tenant_lifecycle::dump(&admin, &tenant, &output).await
        })?,
        TenantCommand::Delete { tenant, confirm, admin } => block_on(async {
            let (admin, tenant) = connect(&admin, &tenant).await?;
            tenant_lifecycle::delete(&admin, &tenant, &confirm).await
        })?,
    }
}

/// Returns a client for the admin API, and the ID of the tenant with the given name or ID.
async fn connect(args: &AdminArgs, tenant: &str) -> Result<(Admin, String), CliError> {
    let admin = Admin::new(args)?;
    let id = named(&admin, tenant).await?.id.to_string();
    Ok((admin, id))
}

pub(super) fn parse(path: &std::path::Path) -> Result<TenantFile, CliError> {
    let text = read_file(path)?;
    let left_out = |line: &str| ["YOUR-", "\"…\"", "ten_…"].iter().any(|gap| line.contains(gap));
    let says =
        |(_, line): &(usize, &str)| !line.trim_start().starts_with('#') && line.split(" #").take(1).any(left_out);
    if let Some((line, text)) = (1..).zip(text.lines()).find(says) {
        let (path, text) = (path.display(), text.trim());
        return Err(CliError::Usage(format!(
            "{path}: line {line} contains a placeholder that you must replace: {text}"
        )));
    }
    Ok(TenantFile::parse(&path.display().to_string(), &text, std::env::vars())?)
}

async fn load(args: &LoadArgs) -> Result<(), CliError> {
    let file = parse(&args.file)?;
    let errors = lint_file(&file, |finding| print_line(&finding.to_string()));
    if errors > 0 && !args.force {
        let what = format!(
            "{}: {}; nothing was changed (use --force to load the file anyway)",
            args.file.display(),
            counted(errors, "error")
        );
        return Err(CliError::Failed(anyhow::anyhow!(what)));
    }
    let admin = Admin::new(&args.admin)?;
    let how = LoadOptions {
        dry_run: args.dry_run,
        force: args.force,
    };
    let (tenant, existing) = apply(&admin, &file, args.tenant, how, print_line).await?;
    left(&file, &existing)
        .iter()
        .for_each(|what| print_line(&format!("not in the file, left unchanged: {what}")));
    if let Some(words) = maybe_renamed(&file, &existing) {
        print_line(&words);
    }
    let named: BTreeSet<&ResourceId> = file.resources.iter().map(|written| &written.resource).collect();
    for kind in KINDS {
        // In a dry run, a new tenant does not exist yet, so this request fails.
        let there = resources(&admin, tenant, kind.word).await.unwrap_or_default();
        let is_left = |name: &String| !named.iter().any(|one| one.kind == kind.word && one.name == *name);
        let names: Vec<String> = there.into_keys().filter(is_left).collect();
        if !names.is_empty() {
            print_line(&format!(
                "not in the file, left unchanged: {} {}",
                kind.word,
                names.join(", ")
            ));
        }
    }
    let done = if args.dry_run { "would match" } else { "now matches" };
    print_line(&format!("{tenant} {done} {}", args.file.display()));
    Ok(())
}

async fn export(tenant: &str, args: &AdminArgs) -> Result<(), CliError> {
    let admin = Admin::new(args)?;
    let row = named(&admin, tenant).await?;
    let mut answer = get_with_retry(&admin, &format!("/v1/admin/tenants/{}/policy", row.id)).await?;
    let policy: PolicyBody = read(answer["policy"].take())?;
    let mut contents = Vec::new();
    let mut secrets = Vec::new();
    for kind in KINDS {
        let resources = resources(&admin, row.id, kind.word).await?.into_iter();
        if !kind.hidden.is_empty() {
            secrets.extend(resources.map(|(name, _)| format!("{} {name:?}", kind.word)));
            continue;
        }
        let kind = kind.word.to_owned();
        contents.extend(resources.map(|(name, resource)| {
            (
                ResourceId {
                    kind: kind.clone(),
                    name,
                },
                resource,
            )
        }));
    }
    let agents = agents::<AgentBody>(&admin, row.id).await?.into_iter();
    let text = Named {
        tenant: &row.name,
        policy: &policy.into(),
        agents: &agents.map(|row| (row.id, row.settings.into())).collect(),
        with_agents: true,
        resources: &contents,
    };
    print_line(text.write().trim_end());
    if !secrets.is_empty() {
        let there = secrets.join(", ");
        print_line(&format!(
            "\n# Not exported, because secret values cannot be read back: {there}."
        ));
    }
    Ok(())
}

async fn disk(admin: &AdminArgs) -> Result<(), CliError> {
    /// The number and total size of a tenant's stored records of one kind.
    #[derive(Deserialize)]
    struct StorageUsage {
        records: u64,
        bytes: u64,
    }
    let admin = Admin::new(admin)?;
    let mut all = Vec::new();
    for tenant in tenants(&admin).await? {
        let path = format!("/v1/admin/tenants/{}/disk-usage", tenant.id);
        let kept: BTreeMap<String, StorageUsage> = read(admin.call(Method::GET, &path, None).await?)?;
        all.push((kept.values().map(|kept| kept.bytes).sum::<u64>(), tenant, kept));
    }
    all.sort_by_key(|(bytes, tenant, _)| (std::cmp::Reverse(*bytes), tenant.id));
    for (bytes, tenant, kept) in all {
        let megabytes = bytes as f64 / f64::from(1 << 20);
        let records = |kind: &str| kept.get(kind).map_or(0, |kept| kept.records);
        print_line(&format!(
            "{megabytes:>10.1} MiB  {} entries, {} closed conversations, {} archived  {} {}",
            records("entries"),
            records("conversations"),
            records("archived_conversations"),
            tenant.id,
            tenant.name
        ));
    }
    Ok(())
}

/// Applies a tenant file like `kaiwa tenant load`, but prints nothing. `kaiwa demo` uses this function as its
/// [`demo::TenantLoader`].
pub(super) fn load_file(url: String, key: String, file: TenantFile) -> BoxFuture<'static, anyhow::Result<TenantId>> {
    let args = AdminArgs {
        admin: url,
        key: KeyArg { key: Some(key) },
    };
    Box::pin(async move {
        let admin = Admin::new(&args)?;
        let (tenant, _) = apply(&admin, &file, None, LoadOptions::default(), |_| {}).await?;
        anyhow::Ok(tenant)
    })
}

/// The `--dry-run` and `--force` flags of `kaiwa tenant load`.
#[derive(Clone, Copy, Default)]
struct LoadOptions {
    dry_run: bool,
    force: bool,
}

async fn apply(
    admin: &Admin,
    file: &TenantFile,
    wanted: Option<TenantId>,
    LoadOptions { dry_run, force }: LoadOptions,
    report: impl Fn(&str),
) -> Result<(TenantId, Existing), CliError> {
    let rows = match (tenants(admin).await, wanted) {
        // Only the operator can list tenants.
        (Err(CliError::Refused(refusal)), Some(tenant)) if refusal.code() == "unknown_route" => {
            vec![named(admin, &tenant.to_string()).await?]
        }
        (rows, _) => rows?,
    };
    let called = |name: &str| rows.iter().filter(|row| row.name == name).collect::<Vec<_>>();
    let same_name = match (called(&file.name), &file.were.tenant) {
        (rows, Some(was)) if rows.is_empty() => called(was),
        (rows, _) => rows,
    };
    let tenant = match (wanted, same_name.as_slice()) {
        (Some(tenant), _) => tenant,
        (None, []) => TenantId(uuid::Uuid::now_v7().as_u128()),
        (None, [row]) => row.id,
        (None, _) => {
            let wrong = format!(
                "several tenants are named {:?}: select one by ID with --tenant",
                file.name
            );
            return Err(CliError::Usage(wrong));
        }
    };
    let known = rows.iter().find(|row| row.id == tenant);
    // Validate against the current state before changing anything.
    let before = match known {
        Some(_) => Some(existing(admin, tenant).await?),
        None => None,
    };
    if let Some(before) = &before {
        let plan = file.plan(before).map_err(|error| CliError::Failed(error.into()))?;
        check_routable(admin, tenant, file, (before, &plan), (dry_run, force), &report).await?;
    }
    references_resolved(admin, known.map(|row| row.id), file, before.as_ref(), &report).await?;
    if known.is_none_or(|row| row.name != file.name) {
        if !dry_run {
            let path = format!("/v1/admin/tenants/{tenant}");
            admin
                .call_until_done(Method::PUT, &path, Some(&json!({ "name": file.name })))
                .await?;
        }
        report(&format!("tenant {}", file.name));
    }
    let there = known.is_some() || !dry_run;
    let existing = match before {
        Some(before) => before,
        None if there => existing(admin, tenant).await?,
        None => Existing::default(),
    };
    for (kind, old, new) in file.renames(&existing) {
        report(&format!("{kind} {old} renamed to {new}"));
    }
    let plan = file.plan(&existing).map_err(|error| CliError::Failed(error.into()))?;
    load_policy(admin, (tenant, there), file, &plan, dry_run, &report).await?;
    // Agents depend on roles, teams and the staff policy, and other resources may refer to agents.
    let (membership, others): (Vec<_>, Vec<_>) = (plan.resources.iter())
        .partition(|(resource, _)| [ROLE_KIND, TEAM_KIND, StaffPolicy::KIND].contains(&resource.kind.as_str()));
    load_resources(admin, (tenant, there), &membership, dry_run, &report).await?;
    for (path, body, what) in calls(tenant, file, &plan) {
        if !dry_run {
            admin
                .call_until_done(Method::PUT, &path, Some(&body))
                .await
                .map_err(|error| within(&what, error))?;
        }
        report(&what);
    }
    load_resources(admin, (tenant, there), &others, dry_run, &report).await?;
    Ok((tenant, existing))
}

/// Saves the resources in `wanted` that are new or have changed. Other resources are left unchanged.
async fn load_resources(
    admin: &Admin,
    (tenant, there): (TenantId, bool),
    wanted: &[&(ResourceId, Value)],
    dry_run: bool,
    report: &impl Fn(&str),
) -> Result<(), CliError> {
    let kinds: BTreeSet<&str> = wanted.iter().map(|(resource, _)| resource.kind.as_str()).collect();
    let mut known = BTreeMap::new();
    for kind in kinds.into_iter().filter(|_| there) {
        for (name, content) in resources(admin, tenant, kind).await? {
            let kind = kind.to_owned();
            known.insert(ResourceId { kind, name }, content);
        }
    }
    let changed = wanted.iter().copied();
    let changed: Vec<_> = changed
        .filter(|(resource, content)| known.get(resource) != Some(content))
        .collect();
    let mut rest = changed.as_slice();
    while !dry_run && !rest.is_empty() {
        let mut bytes = 0;
        let fitting = rest.iter().take(RESOURCES_AT_ONCE).take_while(|(_, body)| {
            bytes += body.to_string().len();
            bytes <= RESOURCE_BATCH_BYTES
        });
        let (some, later) = rest.split_at(fitting.count().max(1));
        rest = later;
        let change = |(resource, content): &&(ResourceId, Value)| json!({ "kind": resource.kind, "name": resource.name, "resource": content });
        let changes: Vec<Value> = some.iter().map(change).collect();
        let body = json!({ "changes": changes, "note": "kaiwa tenant load" });
        let path = format!("/v1/admin/tenants/{tenant}/resources");
        let saved = admin.call_until_done(Method::POST, &path, Some(&body)).await;
        saved.map_err(|error| within("resources", error))?;
    }
    changed.iter().for_each(|(resource, _)| report(&resource.to_string()));
    Ok(())
}

/// Checks for dangling references between configuration resources, such as a mailbox that names a missing secret. Each
/// referenced resource must be in the tenant file or already exist in the tenant. A condition on a missing team or
/// field gets only a warning, because release 1.0 loads such a file.
async fn references_resolved(
    admin: &Admin,
    tenant: Option<TenantId>,
    file: &TenantFile,
    existing: Option<&Existing>,
    report: &impl Fn(&str),
) -> Result<(), CliError> {
    let plan = match existing {
        Some(existing) => file.plan(existing),
        None => file.plan(&Existing::default()),
    };
    let plan = plan.map_err(|error| CliError::Failed(error.into()))?;
    // Each use is its user, its target, and whether the target must exist.
    let mut uses: Vec<(String, Needed, bool)> = Vec::new();
    for (resource, content) in &plan.resources {
        for reference in references::of(&resource.kind, content) {
            uses.push((resource.to_string(), reference.target, reference.is_required));
        }
    }
    for rule in &plan.policy.rules {
        for target in of_rule(rule) {
            uses.push((format!("rule `{}`", rule.name), target, false));
        }
    }
    for sla in &plan.policy.slas {
        for target in of_sla(sla) {
            uses.push((format!("sla `{}`", sla.name), target, false));
        }
    }
    for (user, needed, is_required) in uses {
        let Needed::Resource(needed) = needed else { continue };
        if !is_required && ![TEAM_KIND, CONVERSATION_FIELD_KIND].contains(&needed.kind.as_str()) {
            continue;
        }
        let is_there = plan.resources.iter().any(|(other, _)| *other == needed)
            || match tenant {
                Some(tenant) => resources(admin, tenant, &needed.kind).await?.contains_key(&needed.name),
                None => false,
            };
        if !is_there {
            let what = format!("{user} refers to {needed}, which is neither in the file nor in the cluster");
            if is_required {
                return Err(CliError::Failed(anyhow::anyhow!("{what}; nothing was changed")));
            }
            report(&format!("warning: {what}"));
        }
    }
    Ok(())
}

/// Fetches all of a tenant's resources of one kind, as JSON keyed by name.
async fn resources(admin: &Admin, tenant: TenantId, kind: &str) -> Result<BTreeMap<String, Value>, CliError> {
    #[derive(Deserialize)]
    struct Row {
        name: String,
        resource: Value,
    }
    let path = format!("/v1/admin/tenants/{tenant}/resources/{kind}");
    let rows: Vec<Row> = listed(admin, &path, "resources").await?;
    Ok(rows.into_iter().map(|row| (row.name, row.resource)).collect())
}

/// Checks that loading the file would leave no waiting conversation without eligible agents. With `dry_run` or `force`,
/// violations are only reported as warnings.
async fn check_routable(
    admin: &Admin,
    tenant: TenantId,
    file: &TenantFile,
    (existing, plan): (&Existing, &Plan),
    (dry_run, force): (bool, bool),
    report: &impl Fn(&str),
) -> Result<(), CliError> {
    let base = format!("/v1/admin/tenants/{tenant}/policy");
    let mut policy = json!(PolicyBody::from(&plan.policy));
    keep_unnamed(&mut policy, &get_with_retry(admin, &base).await?["policy"], file);
    let agents = plan.agents.iter();
    let agents: BTreeMap<String, AgentBody> = agents.map(|(id, agent)| (id.to_string(), agent.into())).collect();
    let would_be = json!({ "policy": policy, "agents": agents });
    let path = format!("{base}/unroutable");
    let answer = admin.call_until_done(Method::POST, &path, Some(&would_be)).await?;
    let mut stranded: Vec<String> = read(answer["unroutable"].clone())?;
    if stranded.is_empty() {
        return Ok(());
    }
    stranded.extend(maybe_renamed(file, existing));
    if dry_run || force {
        stranded.iter().for_each(|one| report(&format!("warning: {one}")));
        return Ok(());
    }
    let what = format!(
        "{}\nnothing was changed (use --force to load the file anyway)",
        stranded.join("\n")
    );
    Err(CliError::Failed(anyhow::anyhow!(what)))
}

/// Returns a hint if the tenant file adds a new queue and omits an existing one, which suggests an attempted rename.
/// The hint explains how to rename a queue with the `was` key.
fn maybe_renamed(file: &TenantFile, existing: &Existing) -> Option<String> {
    let quoted = |names: Vec<&String>| {
        names
            .iter()
            .map(|name| format!("{name:?}"))
            .collect::<Vec<_>>()
            .join(", ")
    };
    let gone: Vec<&String> = existing.queues.keys().filter(|name| !names_queue(file, name)).collect();
    let is_new = |name: &&String| !existing.queues.contains_key(*name) && !file.were.queues.contains_key(*name);
    let new: Vec<&String> = file.queues.iter().map(|queue| &queue.name).filter(is_new).collect();
    let first = gone.first()?.as_str();
    (!new.is_empty()).then(|| {
        format!(
            "the file adds {} and omits {}: to rename a queue, add was = {first:?} below its new name",
            quoted(new),
            quoted(gone.clone())
        )
    })
}

/// Returns whether the file has a queue whose current or previous name is `name`.
fn names_queue(file: &TenantFile, name: &str) -> bool {
    file.queues.iter().any(|queue| queue.name == name) || file.were.queues.values().any(|was| was == name)
}

/// Fills in the settings that the tenant file omits, by copying them from the active policy `in_force` into the request
/// `body`.
///
/// Routing rules are ordered and cannot be merged. The rules and the fallback are therefore either all preserved or all
/// replaced. The same goes for SLA policies.
fn keep_unnamed(body: &mut Value, in_force: &Value, file: &TenantFile) {
    for part in ["skills", "queues", "calendars"] {
        for (key, value) in in_force[part].as_object().into_iter().flatten() {
            if body[part].get(key).is_none() {
                body[part][key] = value.clone();
            }
        }
    }
    let rules = mentions_rules(file);
    let unspoken = [
        ("routing", file.places.line("routing").is_none()),
        ("rules", !rules),
        ("fallback", !rules),
        ("slas", file.slas.is_empty() && in_force["slas"].is_array()),
    ];
    for (part, _) in unspoken.iter().filter(|(_, unspoken)| *unspoken) {
        body[*part] = in_force[*part].clone();
    }
}

/// Saves the tenant file's routing policy atomically, preserving any settings of the active policy that the file omits.
///
/// The request uses `force=true` to skip server-side validation, which could fail because the file's agents have not
/// been saved yet. The linter has already checked the policy and the agents together.
async fn load_policy(
    admin: &Admin,
    (tenant, there): (TenantId, bool),
    file: &TenantFile,
    plan: &Plan,
    dry_run: bool,
    report: &impl Fn(&str),
) -> Result<(), CliError> {
    if !there {
        report("policy would be created");
        return Ok(());
    }
    let mut body = json!(PolicyBody::from(&plan.policy));
    let now = get_with_retry(admin, &format!("/v1/admin/tenants/{tenant}/policy")).await?;
    keep_unnamed(&mut body, &now["policy"], file);
    let path = format!("/v1/admin/tenants/{tenant}/policy?force=true&dry_run={dry_run}&note=kaiwa%20tenant%20load");
    let saved = admin
        .call_until_done(Method::PUT, &path, Some(&body))
        .await
        .map_err(|error| within("policy", error))?;
    let changes = counted(saved["changes"].as_array().map_or(0, Vec::len), "change");
    let version = saved["version"].as_u64().map(|version| format!(" version {version}"));
    report(&format!("policy{}: {changes}", version.unwrap_or_default()));
    if dry_run {
        print_changes(&saved["changes"], report);
    }
    Ok(())
}

fn within(what: &str, error: CliError) -> CliError {
    match error {
        CliError::Refused(refusal) => CliError::Failed(anyhow::anyhow!("{what}: {refusal}")),
        other => other,
    }
}

/// Returns the PUT requests that save the agents, signing keys and SSO settings from a tenant file, as
/// `(path, body, description)`.
fn calls(tenant: TenantId, file: &TenantFile, plan: &Plan) -> Vec<(String, Value, String)> {
    let base = format!("/v1/admin/tenants/{tenant}");
    let mut calls: Vec<(String, Value, String)> = Vec::new();
    // Owners come first, so that a file can appoint a new owner and demote the only one.
    let mut agents: Vec<_> = plan.agents.iter().collect();
    agents.sort_by_key(|(_, settings)| settings.role != OWNER);
    calls.extend(agents.into_iter().map(|(agent, settings)| {
        let mut body = json!(AgentBody::from(settings));
        if let Some(fields) = body.as_object_mut().filter(|_| !file.has_role_for(&settings.name)) {
            fields.remove("role");
        }
        (
            // `check_routable` has already checked the combined effect of all changes.
            format!("{base}/agents/{agent}?force=true"),
            body,
            format!("agent {} ({agent})", settings.name),
        )
    }));
    calls.extend(plan.keys.iter().map(|key| {
        let algorithm = match key.algorithm {
            KeyAlgorithm::Hs256 => "HS256",
            KeyAlgorithm::EdDsa => "EdDSA",
        };
        let body = json!({ "algorithm": algorithm, "material": key.material });
        (
            format!("{base}/keys/{}", escaped(&key.kid)),
            body,
            format!("key {}", key.kid),
        )
    }));
    calls.extend(plan.login.iter().map(|login| {
        let what = format!("SSO login with {}", login.issuer);
        (format!("{base}/login"), json!(login), what)
    }));
    calls
}

/// Percent-encodes `name` for use as a URL path segment or query value.
pub(super) fn escaped(name: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    let mut text = String::new();
    for byte in name.bytes() {
        if plain(byte) {
            text.push(char::from(byte));
        } else {
            text.push_str(&format!("%{byte:02X}"));
        }
    }
    text
}

fn mentions_rules(file: &TenantFile) -> bool {
    !file.rules.is_empty() || file.fallback.is_some()
}

fn left(file: &TenantFile, existing: &Existing) -> Vec<String> {
    let queues = existing
        .queues
        .keys()
        .filter(|name| !file.queues.iter().any(|queue| queue.name == **name));
    let agents = existing
        .agents
        .keys()
        .filter(|name| !file.agents.iter().any(|agent| agent.name == **name));
    let renamed = file.renames(existing);
    let is_renamed = |kind: &str, name: &str| renamed.iter().any(|(of, old, _)| *of == kind && *old == name);
    let queues = queues.filter(|name| !is_renamed("queue", name));
    let agents = agents.filter(|name| !is_renamed("agent", name));
    let queues = queues.map(|name| format!("queue {name}"));
    let rules = (!mentions_rules(file)).then(|| "rules and fallback".to_owned());
    queues
        .chain(agents.map(|name| format!("agent {name}")))
        .chain(rules)
        .collect()
}

pub(super) async fn tenants(admin: &Admin) -> Result<Vec<TenantRow>, CliError> {
    let mut answer = admin.call_until_done(Method::GET, "/v1/admin/tenants", None).await?;
    read(answer["tenants"].take())
}

async fn create(name: &str, admin: &AdminArgs) -> Result<(), CliError> {
    let admin = Admin::new(admin)?;
    let rows = tenants(&admin).await?;
    let tenant = match rows.iter().any(|row| row.name == name) {
        true => one_of(rows, name)?.id,
        false => create_empty(&admin, name).await?,
    };
    let link = setup_link(&admin, tenant).await?.ok_or_else(|| {
        anyhow::anyhow!("tenant `{name}` already exists and has an owner; to add a person, run `kaiwa user invite`")
    })?;
    print_line(&link);
    Ok(())
}

/// Creates a tenant that has no settings or people.
pub(super) async fn create_empty(admin: &Admin, name: &str) -> Result<TenantId, CliError> {
    let tenant = TenantId(clock::new_id());
    let (path, body) = (format!("/v1/admin/tenants/{tenant}"), json!({"name": name}));
    admin.call_until_done(Method::PUT, &path, Some(&body)).await?;
    Ok(tenant)
}

/// Returns a new link with which the tenant's owner creates an account, or `None` if an owner already has one.
pub(super) async fn setup_link(admin: &Admin, tenant: TenantId) -> Result<Option<String>, CliError> {
    let path = format!("/v1/admin/tenants/{tenant}/invitations");
    let body = json!({"name": "Owner", "role": "owner"});
    match admin.call_until_done(Method::POST, &path, Some(&body)).await {
        Ok(invitation) => Ok(invitation["url"].as_str().map(str::to_owned)),
        Err(CliError::Refused(refusal)) if refusal.status == 409 => Ok(None),
        Err(error) => Err(error),
    }
}

/// Looks up a tenant by name or ID, and fails unless exactly one tenant matches.
pub(super) async fn named(admin: &Admin, wanted: &str) -> Result<TenantRow, CliError> {
    // Only the operator can list tenants, but an API key can retrieve its own by ID.
    if let Ok(tenant) = wanted.parse::<TenantId>()
        && let Ok(row) = admin
            .call_until_done(Method::GET, &format!("/v1/admin/tenants/{tenant}"), None)
            .await
    {
        return read(row);
    }
    one_of(tenants(admin).await?, wanted)
}

fn one_of(rows: Vec<TenantRow>, wanted: &str) -> Result<TenantRow, CliError> {
    let mut found = rows
        .into_iter()
        .filter(|row| row.name == wanted || row.id.to_string() == wanted);
    match (found.next(), found.next()) {
        (Some(one), None) => Ok(one),
        (None, _) => Err(CliError::Usage(format!(
            "tenant `{wanted}` was not found; run `kaiwa tenant show` to list all tenants"
        ))),
        (Some(_), Some(_)) => Err(CliError::Usage(format!(
            "several tenants are named `{wanted}`; specify the ID instead, which `kaiwa tenant show` lists"
        ))),
    }
}

#[derive(Deserialize)]
struct Row<T> {
    id: AgentId,
    settings: T,
}

#[derive(Deserialize)]
struct Settings {
    name: String,
}

/// Fetches all agents of a tenant, deserializing the settings of each as `T`.
async fn agents<T: DeserializeOwned>(admin: &Admin, tenant: TenantId) -> Result<Vec<Row<T>>, CliError> {
    listed(admin, &format!("/v1/admin/tenants/{tenant}/agents"), "agents").await
}

/// Fetches every page of a list endpoint, and returns the items of the response field named `rows`.
async fn listed<T: DeserializeOwned>(admin: &Admin, path: &str, rows: &str) -> Result<Vec<T>, CliError> {
    let (mut all, mut cursor) = (Vec::new(), String::new());
    loop {
        let mut answer = get_with_retry(admin, &format!("{path}?limit={PAGE}{cursor}")).await?;
        let page: Vec<T> = read(answer[rows].take())?;
        all.extend(page);
        match answer["next_cursor"].as_str() {
            Some(next) => cursor = format!("&cursor={}", escaped(next)),
            None => return Ok(all),
        }
    }
}

pub(super) async fn existing(admin: &Admin, tenant: TenantId) -> Result<Existing, CliError> {
    let mut answer = get_with_retry(admin, &format!("/v1/admin/tenants/{tenant}/policy")).await?;
    let policy: PolicyBody = read(answer["policy"].take())?;
    let agents = agents::<Settings>(admin, tenant).await?.into_iter();
    Ok(Existing {
        queues: policy.queues.into_iter().map(|(id, queue)| (queue.name, id)).collect(),
        calendars: (policy.calendars.into_iter())
            .map(|(id, calendar)| (calendar.name, id))
            .collect(),
        agents: agents.map(|row| (row.settings.name, row.id)).collect(),
    })
}

/// Sends a GET request, and retries for about five seconds on `unknown_tenant`. A newly created tenant may not be in
/// the node's copy of the cluster metadata yet.
pub(super) async fn get_with_retry(admin: &Admin, path: &str) -> Result<Value, CliError> {
    let backoff = ConstantBuilder::new()
        .with_delay(std::time::Duration::from_millis(100))
        .with_max_times(50);
    let attempt = || admin.call_until_done(Method::GET, path, None);
    attempt
        .retry(backoff)
        .when(|error| matches!(error, CliError::Refused(refusal) if refusal.code() == "unknown_tenant"))
        .await
}

async fn show(tenant: Option<&str>, args: &AdminArgs) -> Result<(), CliError> {
    let admin = Admin::new(args)?;
    let Some(wanted) = tenant else {
        let rows = tenants(&admin).await?;
        if rows.is_empty() {
            let hint = "run `kaiwa cluster init` if the cluster is not initialized, then `kaiwa tenant load FILE`";
            let _ = writeln!(std::io::stderr(), "no tenants found: {hint}");
        }
        for row in rows {
            print_line(&format!("{}  shard {:<4} {}", row.id, row.shard, row.name));
        }
        return Ok(());
    };
    let row = named(&admin, wanted).await?;
    let base = format!("/v1/admin/tenants/{}", row.id);
    let mut whole = json!({ "id": row.id, "name": row.name, "shard": row.shard });
    for (name, path) in [
        ("queues", "queues"),
        ("skills", "skills"),
        ("rules", "rules"),
        ("keys", "keys"),
    ] {
        let answer = get_with_retry(&admin, &format!("{base}/{path}")).await?;
        whole[name] = if answer[name].is_null() {
            answer
        } else {
            answer[name].clone()
        };
    }
    let agents = existing(&admin, row.id).await?.agents;
    whole["agents"] = json!(
        agents
            .iter()
            .map(|(name, id)| json!({ "id": id, "name": name }))
            .collect::<Vec<_>>()
    );
    print_json(&whole)
}

/// Lints a tenant file's policy and agents without contacting a cluster. Passes each finding to `report`, and returns the
/// number of errors.
pub(super) fn lint_file(file: &TenantFile, mut report: impl FnMut(FindingBody)) -> usize {
    let plan = file.standalone_plan();
    let (accounts, flows, automation) = (plan.channel_accounts(), plan.resources_of(), plan.resources_of());
    let agents: BTreeMap<AgentId, AgentSettings> = plan.agents.into_iter().collect();
    let mut findings = lint(&plan.policy, &agents, clock::now_ms());
    findings.extend(lint_trust(&plan.policy, &flows, &automation));
    if !agents.is_empty() {
        findings.extend(lint_channels(&plan.policy, &agents, &accounts));
    }
    findings
        .iter()
        .for_each(|finding| report(finding.to_body_with_line(&file.places)));
    findings.iter().filter(|one| one.severity == Severity::Error).count()
}

pub(super) fn print_changes(changes: &Value, report: &impl Fn(&str)) {
    for change in changes.as_array().into_iter().flatten() {
        let change = Change {
            path: change["path"].as_str().unwrap_or_default().to_owned(),
            before: change.get("before").cloned(),
            after: change.get("after").cloned(),
        };
        report(&change.to_string());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tenant_is_found_by_id_or_unique_name() {
        let row = |id: u128, name: &str| TenantRow {
            id: TenantId(id),
            name: name.to_owned(),
            shard: 1,
        };
        let all = || vec![row(1, "acme"), row(2, "twin"), row(3, "twin")];
        let found = |wanted: &str| one_of(all(), wanted).map(|row| row.id);
        assert_eq!(found("acme").ok(), Some(TenantId(1)));
        assert_eq!(found(&TenantId(3).to_string()).ok(), Some(TenantId(3)));
        for (wanted, word) in [("twin", "several"), ("nobody", "was not found")] {
            let error = found(wanted).expect_err(wanted);
            assert!(
                matches!(&error, CliError::Usage(text) if text.contains(word)),
                "{error}"
            );
        }
    }

    #[test]
    fn policy_parts_omitted_from_the_file_are_preserved() {
        let in_force = json!({
            "skills": {"billing": "", "old": ""},
            "queues": {"que_1": {"name": "kept"}},
            "calendars": {},
            "routing": {"batch_max": 16},
            "rules": [{"name": "kept"}],
            "fallback": {"queues": ["kept"]},
        });
        let kept = |text: &str| {
            let file = TenantFile::parse("t", text, []).expect("a file");
            let mut body = json!({"skills": {"billing": "new"}, "queues": {}, "calendars": {}, "rules": [], "fallback": null, "routing": {}});
            keep_unnamed(&mut body, &in_force, &file);
            (body, left(&file, &Existing::default()))
        };
        let (body, left) = kept("[tenant]\nname = \"t\"\n[[skill]]\nname = \"billing\"\n");
        assert_eq!(body["skills"], json!({"billing": "new", "old": ""}));
        for part in ["queues", "routing", "rules", "fallback"] {
            assert_eq!(body[part], in_force[part], "{part}");
        }
        assert_eq!(left, ["rules and fallback"]);
        let (body, left) = kept(
            "[tenant]\nname = \"t\"\n[routing]\nbatch_max = 2\n[[queue]]\nname = \"q\"\n[fallback]\nqueues = [\"q\"]\n",
        );
        for part in ["routing", "rules", "fallback"] {
            assert_ne!(body[part], in_force[part], "{part}");
        }
        assert_eq!(left, Vec::<String>::new());
    }
}
