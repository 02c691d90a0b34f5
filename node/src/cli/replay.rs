//! `kaiwa replay`: exports past traffic and simulates it under other routing policies.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::{Args, Subcommand};
use routing::ids::{AgentId, Millis};
use routing::settings::AgentSettings;
use routing::view::Presence;

use super::admin::{Admin, AdminArgs, read};
use super::tenant::{get_with_retry, named};
use super::{CliError, block_on, duration, print_json, print_line, read_file};
use policy::tenant_file::{Existing, TenantFile};
use replay::imported::{Assumptions, infer};
use replay::metrics::{RunMetrics, recorded};
use replay::people::People;
use replay::simulation::{Plan, plan_from_file, recorded_plan, simulate};
use replay::trace::{Setting, TRACE_FORMAT, Trace};
use replay::{plot, table, waits};
use reports::kpis::history_export::{HistoryExportPage, PresencePage};
use runtime::clock;

/// The number of rows to request per page of the history export.
const PAGE: usize = 500;

#[derive(Debug, Subcommand)]
pub(super) enum ReplayCommand {
    /// Export a tenant's traffic over a period of time to a trace file for simulation.
    ///
    /// The trace contains conversation arrival times, wait times, handling times and agent presence. It contains no
    /// message content.
    Export(ExportArgs),
    /// Simulate the traffic in a trace file under its original routing policy and under other policies, and compare the
    /// results
    Run(RunArgs),
}

#[derive(Debug, Args)]
pub(super) struct ExportArgs {
    /// Tenant name or ID (`ten_…`)
    #[arg(long, value_name = "TENANT")]
    tenant: String,
    /// Start of the period, as an RFC 3339 timestamp (`2026-11-20T09:00:00Z`) or a duration before now (`24h`)
    #[arg(long, value_name = "WHEN", default_value = "24h")]
    from: String,
    /// End of the period, in the same format as `--from`. `0s` means now
    #[arg(long, value_name = "WHEN", default_value = "0s")]
    to: String,
    /// Trace file to write
    #[arg(long, short, value_name = "FILE", default_value = "trace.json")]
    out: PathBuf,
    #[command(flatten)]
    admin: AdminArgs,
}

#[derive(Debug, Args)]
pub(super) struct RunArgs {
    /// Trace file written by `kaiwa replay export`
    #[arg(value_name = "TRACE")]
    trace: PathBuf,
    /// Policy or tenant file to simulate. Repeat to compare several policies
    #[arg(long = "policy", value_name = "FILE")]
    policies: Vec<PathBuf>,
    /// Time that simulated agents take to accept an offer
    #[arg(long, value_name = "DURATION", default_value = "2s", value_parser = duration)]
    accept_after: Duration,
    /// For imported history: the work that one reply takes
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = duration)]
    reply_time: Duration,
    /// For imported history: the longest time without a reply that still belongs to an agent's shift
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = duration)]
    shift_gap: Duration,
    /// Write each conversation's wait in every run to this CSV file
    #[arg(long, value_name = "FILE")]
    waits: Option<PathBuf>,
    /// Write a chart of the comparison to this SVG file
    #[arg(long, value_name = "FILE")]
    plot: Option<PathBuf>,
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
}

pub(super) fn run(command: ReplayCommand) -> Result<(), CliError> {
    match command {
        ReplayCommand::Export(args) => block_on(export(&args))?,
        ReplayCommand::Run(args) => compare(&args),
    }
}

/// Parses an RFC 3339 timestamp, or a duration before `now_ms` such as `24h`, into Unix milliseconds.
pub(super) fn moment(text: &str, now_ms: Millis) -> Result<Millis, CliError> {
    if let Ok(ago) = duration(text) {
        return Ok(now_ms.saturating_sub(ago.as_millis() as Millis));
    }
    let format = &time::format_description::well_known::Rfc3339;
    let parsed = time::OffsetDateTime::parse(text, format);
    parsed
        .map(|at| (at.unix_timestamp_nanos() / 1_000_000).max(0) as Millis)
        .map_err(|_| {
            CliError::Usage(format!(
                "invalid time `{text}`: expected a timestamp such as 2026-11-20T09:00:00Z, or a duration before now such as 24h"
            ))
        })
}

async fn export(args: &ExportArgs) -> Result<(), CliError> {
    let now_ms = clock::now_ms();
    let (from_ms, until_ms) = (moment(&args.from, now_ms)?, moment(&args.to, now_ms)?);
    if from_ms >= until_ms {
        return Err(CliError::Usage(
            "the period is empty: --from must be earlier than --to".to_owned(),
        ));
    }
    let admin = Admin::new(&args.admin)?;
    let tenant = named(&admin, &args.tenant).await?;
    let base = format!("/v1/admin/tenants/{}/history", tenant.id);
    let setting: Setting = read(get_with_retry(&admin, &format!("{base}/settings")).await?)?;
    let presences = presences(&admin, &base, until_ms).await?;
    let mut conversations = Vec::new();
    let mut cursor = String::new();
    loop {
        let path = format!("{base}/conversations?from_ms={from_ms}&until_ms={until_ms}&limit={PAGE}{cursor}");
        let page: HistoryExportPage = read(get_with_retry(&admin, &path).await?)?;
        conversations.extend(page.conversations);
        let Some(next) = page.next_cursor else { break };
        cursor = format!("&cursor={next}");
    }
    conversations.sort_by_key(|conversation| (conversation.started_at_ms, conversation.conversation));
    let trace = Trace {
        kaiwa_trace: TRACE_FORMAT,
        tenant: tenant.name,
        from_ms,
        until_ms,
        setting,
        presences,
        conversations,
    };
    let text = serde_json::to_string(&trace).map_err(anyhow::Error::from)?;
    write(&args.out, &text)?;
    print_line(&format!(
        "{}: {} closed conversations, {} agents, {} presence changes",
        args.out.display(),
        trace.conversations.len(),
        trace.setting.agents.len(),
        trace.presences.len()
    ));
    Ok(())
}

/// Fetches all agent presence changes before `until_ms`, as `(agent, time, presence)`.
///
/// Changes from before the exported period are included because they determine who was online when it began.
async fn presences(admin: &Admin, base: &str, until_ms: Millis) -> Result<Vec<(AgentId, Millis, Presence)>, CliError> {
    let mut all: Vec<(AgentId, Millis, Presence)> = Vec::new();
    let mut from_ms = 0;
    loop {
        let path = format!("{base}/presences?from_ms={from_ms}&until_ms={until_ms}&limit={PAGE}");
        let page: PresencePage = read(get_with_retry(admin, &path).await?)?;
        let last_ms = page.presences.last().map(|one| one.at_ms);
        all.retain(|(_, at_ms, _)| *at_ms < from_ms);
        all.extend(
            page.presences
                .into_iter()
                .map(|one| (one.agent, one.at_ms, one.presence)),
        );
        match last_ms {
            Some(last_ms) if page.more && last_ms > from_ms => from_ms = last_ms,
            // One millisecond has more changes than fit on a page. Skip the rest of them.
            Some(last_ms) if page.more => from_ms = last_ms + 1,
            _ => return Ok(all),
        }
    }
}

fn compare(args: &RunArgs) -> Result<(), CliError> {
    let text = read_file(&args.trace)?;
    let mut trace: Trace = serde_json::from_str(&text)
        .map_err(|error| CliError::Usage(format!("{} is not a valid trace file: {error}", args.trace.display())))?;
    if !(1..=TRACE_FORMAT).contains(&trace.kaiwa_trace) {
        let (is, reads) = (trace.kaiwa_trace, TRACE_FORMAT);
        let wrong = format!(
            "{} has trace format {is}, but this build supports formats 1 to {reads}",
            args.trace.display()
        );
        return Err(CliError::Usage(wrong));
    }
    let assumptions = Assumptions {
        reply_ms: args.reply_time.as_millis() as u64,
        shift_gap_ms: args.shift_gap.as_millis() as u64,
    };
    let inference = infer(&mut trace, assumptions);
    let people = People::of(&trace.conversations);
    let mut plans = vec![recorded_plan(&trace).map_err(failed)?];
    for file in &args.policies {
        plans.push(plan(&trace, file)?);
    }
    if let Some(inference) = &inference {
        plans.iter_mut().for_each(|plan| inference.limit_capacity(plan));
    }
    let accept_ms = args.accept_after.as_millis() as u64;
    let mut runs: Vec<RunMetrics> = vec![recorded(&trace)];
    for plan in &plans {
        let metrics = simulate(&trace, &people, plan, accept_ms);
        runs.push(metrics.map_err(failed)?);
    }
    if args.json {
        print_json(&runs)?;
    } else {
        print_line(&table::table(&runs));
        // The current policy is compared with what happened, and every other one with both.
        for (position, run) in runs.iter().enumerate() {
            for before in &runs[..position.min(2)] {
                print_line(&waits::table(&trace, before, run));
            }
        }
    }
    match inference {
        Some(inference) if args.json => eprint(&inference.to_string()),
        Some(inference) => print_line(&format!("\n{inference}")),
        None => {}
    }
    if let Some(file) = &args.waits {
        write_waits(file, &trace, &runs).map_err(|error| anyhow::anyhow!("{}: {error}", file.display()))?;
    }
    if let Some(file) = &args.plot {
        let title = format!("{}: {} conversations", trace.tenant, trace.conversations.len());
        let picture = plot::svg(&title, &runs).map_err(anyhow::Error::from)?;
        write(file, &picture)?;
        if !args.json {
            print_line(&format!("chart written to {}", file.display()));
        }
    }
    Ok(())
}

/// Writes a row for each conversation. A wait is empty if the conversation was not answered in that run.
fn write_waits(path: &Path, trace: &Trace, runs: &[RunMetrics]) -> csv::Result<()> {
    let mut csv = csv::Writer::from_path(path)?;
    let columns = [
        "conversation",
        "external_id",
        "started_at_ms",
        "queue",
        "channel",
        "priority",
    ]
    .map(str::to_owned);
    csv.write_record(
        columns
            .into_iter()
            .chain(runs.iter().map(|run| format!("wait_ms ({})", run.name))),
    )?;
    for one in &trace.conversations {
        let waits_ms: Vec<_> = runs.iter().map(|run| run.answered.get(&one.conversation)).collect();
        let queue = waits::queue_name(trace, one);
        csv.serialize((
            one.conversation.to_string(),
            one.external_id(),
            one.started_at_ms,
            queue,
            &one.channel.0,
            one.priority,
            waits_ms,
        ))?;
    }
    Ok(csv.flush()?)
}

fn failed(error: impl Into<anyhow::Error>) -> CliError {
    CliError::Failed(error.into())
}

/// Builds a simulation plan from the routing policy and agents in the tenant or policy file at `path`. Queues, agents
/// and calendars are matched by name to those in the recorded traffic `trace`, and keep their IDs.
fn plan(trace: &Trace, path: &Path) -> Result<Plan, CliError> {
    let text = read_file(path)?;
    let file = TenantFile::parse(&path.display().to_string(), &text, std::env::vars())?;
    let queues = trace.setting.policy.queues.iter();
    let agents = trace.setting.agents.iter();
    let calendars = trace.setting.policy.calendars.iter();
    let existing = Existing {
        queues: queues.map(|(id, s)| (s.name.clone(), *id)).collect(),
        agents: agents.map(|(id, s)| (s.name.clone(), *id)).collect(),
        calendars: calendars.map(|(id, c)| (c.settings.name.clone(), *id)).collect(),
    };
    let planned = file.plan(&existing).map_err(failed)?;
    let name = path
        .file_stem()
        .map_or_else(|| "policy".into(), |stem| stem.to_string_lossy());
    let agents = planned.agents.into_iter();
    let agents: Vec<(AgentId, Arc<AgentSettings>)> = agents.map(|(id, agent)| (id, Arc::new(agent))).collect();
    let (plan, lost) = plan_from_file(trace, &name, planned.policy, agents).map_err(failed)?;
    lost.iter().for_each(|what| eprint(&format!("note: {what}")));
    Ok(plan)
}

/// Prints a line to standard error, ignoring write errors.
fn eprint(line: &str) {
    use std::io::Write;
    let _ = writeln!(std::io::stderr(), "{line}");
}

fn write(path: &Path, text: &str) -> Result<(), CliError> {
    std::fs::write(path, text).map_err(|error| CliError::Failed(anyhow::anyhow!("{}: {error}", path.display())))
}
