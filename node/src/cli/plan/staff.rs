//! `kaiwa plan staff`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use jiff::tz::TimeZone;
use planning::staffing::{
    self, ContactCenter, Demand, RateEstimate, StaffingInterval, StaffingOptions, StaffingPlan, WhatIf,
};
use planning::{CsvWriter, LocalDate};
use serde::Deserialize;
use serde_json::json;

use super::files::{
    date_at, intervals_in, invalid, midnight_ms, parse_file, read_center, time_zone, write_file, zone_name,
};
use super::progress::{note, with_progress};
use super::remote::{Remote, RemoteArgs};
use crate::cli::status::table;
use crate::cli::{CliError, block_on, duration};

#[derive(Debug, Args)]
pub(in crate::cli) struct StaffArgs {
    /// CSV file written by `kaiwa plan forecast`. With `--url`, the ID of a forecast
    #[arg(value_name = "FORECAST")]
    forecast: String,
    /// First day, such as `2027-01-04`. The default is that of the forecast
    #[arg(long, value_name = "DATE")]
    start: Option<LocalDate>,
    /// Number of days. The default is the whole file, or 7 with `--url`
    #[arg(long, value_name = "N")]
    days: Option<u16>,
    /// What-if: multiply all volumes. `1.2` means 20% more
    #[arg(long, value_name = "FACTOR")]
    volume_factor: Option<f64>,
    /// What-if: multiply all handle times
    #[arg(long, value_name = "FACTOR")]
    handle_time_factor: Option<f64>,
    /// What-if: predict the service when this many of the required agents are absent at the peak
    #[arg(long, value_name = "N")]
    absent: Option<u32>,
    /// What-if with `--url`: simulate this saved version of the routing policy
    #[arg(long, value_name = "N", requires = "url")]
    policy_version: Option<u64>,
    /// CSV file to write, with the required agents per interval and skill group
    #[arg(long, short, value_name = "FILE", default_value = "staffing.csv")]
    out: PathBuf,
    /// Also write a CSV file with each interval's predicted service, beside Erlang C and Erlang A
    #[arg(long, value_name = "FILE")]
    summary: Option<PathBuf>,
    #[command(flatten)]
    local: LocalStaffArgs,
    #[command(flatten)]
    remote: RemoteArgs,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Options without a cluster")]
#[group(conflicts_with_all = ["url", "policy_version"])]
struct LocalStaffArgs {
    /// Tenant file with the routing policy and the agents. Without it, each queue and channel has its own agents
    #[arg(long, value_name = "FILE")]
    policy: Option<PathBuf>,
    /// Write the policy's agents and their skill groups to this CSV file, for `kaiwa plan schedule --agents`
    #[arg(long, value_name = "FILE", requires = "policy")]
    agents_out: Option<PathBuf>,
    /// IANA time zone of the files. The default is the tenant's, or UTC
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
    /// Share of conversations to answer within the threshold. The default is 80%
    #[arg(long, value_name = "SHARE", value_parser = share)]
    service_level: Option<f64>,
    /// Threshold for chats and calls, such as `20s`. The default is each queue's SLA threshold
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    threshold: Option<Duration>,
    /// Highest share of customers who abandon. The default is no limit
    #[arg(long, value_name = "SHARE", value_parser = share)]
    max_abandonment: Option<f64>,
    /// Highest share of agent capacity in use. The default is 85%
    #[arg(long, value_name = "SHARE", value_parser = share)]
    max_occupancy: Option<f64>,
    /// Mean time that customers wait before they abandon. The default is `5m`
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    patience: Option<Duration>,
    /// Assume that customers never abandon, as Erlang C does
    #[arg(long, conflicts_with = "patience")]
    no_abandonment: bool,
    /// Share of scheduled time that is lost to absence and meetings. The default is 0%
    #[arg(long, value_name = "SHARE", value_parser = share)]
    shrinkage: Option<f64>,
    /// Concurrent chats per agent, without `--policy`. The default is 1
    #[arg(long, value_name = "N", conflicts_with = "policy", value_parser = clap::value_parser!(u16).range(1..))]
    chats: Option<u16>,
    /// JSON file with the API's `StaffingOptions`, such as goals per queue. Other options take precedence
    #[arg(long, value_name = "FILE")]
    options: Option<PathBuf>,
}

fn share(text: &str) -> Result<f64, &'static str> {
    let (number, whole) = text.strip_suffix('%').map_or((text, 1.0), |number| (number, 100.0));
    let share = number.parse::<f64>().ok().map(|number| number / whole);
    share
        .filter(|share| (0.0..=1.0).contains(share))
        .ok_or("expected a share such as 80% or 0.8")
}

impl StaffArgs {
    fn what_if(&self, base: &WhatIf) -> WhatIf {
        WhatIf {
            volume_factor: self.volume_factor.unwrap_or(base.volume_factor),
            handle_time_factor: self.handle_time_factor.unwrap_or(base.handle_time_factor),
            absent_agents: self.absent.unwrap_or(base.absent_agents),
        }
    }

    fn options(&self) -> Result<StaffingOptions, CliError> {
        let local = &self.local;
        let file = local
            .options
            .as_deref()
            .map(|path| parse_file(path, |text| serde_json::from_str(text)));
        let mut options: StaffingOptions = file.transpose()?.unwrap_or_default();
        let seconds = |duration: Option<Duration>| duration.map(|duration| duration.as_secs_f64());
        let goals = &mut options.goals;
        goals.service_level = local.service_level.unwrap_or(goals.service_level);
        goals.threshold_s = seconds(local.threshold).or(goals.threshold_s);
        goals.max_abandonment = local.max_abandonment.or(goals.max_abandonment);
        goals.max_occupancy = local.max_occupancy.unwrap_or(goals.max_occupancy);
        goals.patience_s = seconds(local.patience)
            .or(goals.patience_s)
            .filter(|_| !local.no_abandonment);
        options.shrinkage = local.shrinkage.unwrap_or(options.shrinkage);
        options.what_if = self.what_if(&options.what_if);
        options.threads = std::thread::available_parallelism().map_or(1, usize::from);
        Ok(options)
    }
}

pub(super) fn run(args: &StaffArgs) -> Result<(), CliError> {
    let (plan, zone) = match args.remote.client()? {
        Some(remote) => block_on(on_cluster(args, &remote))??,
        None => from_files(args)?,
    };
    summarize(&plan);
    write_file(&args.out, &staffing::write_requirements(&plan, &zone))?;
    if let Some(path) = &args.summary {
        write_file(path, &staffing::write_summary(&plan, &zone))?;
    }
    if let Some(path) = &args.local.agents_out {
        write_file(path, &agents_csv(&plan))?;
    }
    Ok(())
}

fn from_files(args: &StaffArgs) -> Result<(StaffingPlan, TimeZone), CliError> {
    let center = args.local.policy.as_deref().map(read_center).transpose()?;
    let zone = time_zone(zone_name(args.local.time_zone.as_deref(), center.as_ref()))?;
    let (demand, options) = (read_demand(args, &zone)?, args.options()?);
    let mut center = center.unwrap_or_else(|| ContactCenter::dedicated(&demand, args.local.chats.unwrap_or(1)));
    policy::calendars::prepare(&mut center.policy, None, demand.start_ms)
        .map_err(|(name, error)| invalid(format!("calendar `{name}`: {error}")))?;
    let plan = with_progress("simulating", |control| {
        staffing::plan(&center, &demand, &options, control)
    });
    Ok((plan.map_err(invalid)?, zone))
}

/// Reads the selected days of the forecast.
fn read_demand(args: &StaffArgs, zone: &TimeZone) -> Result<Demand, CliError> {
    let mut demand = parse_file(Path::new(&args.forecast), |csv| staffing::read_demand(csv, zone))?;
    let start = args.start.unwrap_or(date_at(demand.start_ms, zone)?);
    let end_ms = args
        .days
        .map_or(Ok(u64::MAX), |days| midnight_ms(start.plus_days(days.into()), zone))?;
    let selected = intervals_in(
        &(midnight_ms(start, zone)?..end_ms),
        demand.start_ms,
        demand.interval_minutes,
        demand.intervals(),
    )?;
    demand.start_ms = demand.start_of(selected.start);
    for series in &mut demand.series {
        series.volume = series.volume[selected.clone()].to_vec();
        series.handle_time_s = series.handle_time_s[selected.clone()].to_vec();
    }
    Ok(demand)
}

async fn on_cluster(args: &StaffArgs, remote: &Remote) -> Result<(StaffingPlan, TimeZone), CliError> {
    #[derive(Deserialize)]
    struct Response {
        plan: StaffingPlan,
    }
    let scenario = json!({"what_if": args.what_if(&WhatIf::default()), "policy_version": args.policy_version});
    let request = json!({"forecast": args.forecast, "start": args.start, "days": args.days, "scenario": scenario});
    let (stored, Response { plan }) = remote.create("staffing-plans", request).await?;
    Ok((plan, time_zone(&stored.time_zone)?))
}

fn agents_csv(plan: &StaffingPlan) -> String {
    let mut csv = CsvWriter::new(["agent", "groups"]);
    for group in &plan.groups {
        let groups = [std::slice::from_ref(&group.name), &group.covers].concat().join("|");
        group.agents.iter().for_each(|agent| csv.row([agent, &groups]));
    }
    csv.finish()
}

fn summarize(plan: &StaffingPlan) {
    let row = |name: &str, agents: fn(&StaffingInterval) -> u32| {
        let counts = || plan.intervals.iter().map(agents);
        let hours = counts().map(f64::from).sum::<f64>() * f64::from(plan.interval_minutes) / 60.0;
        vec![
            name.to_owned(),
            counts().max().unwrap_or(0).to_string(),
            format!("{hours:.1}"),
        ]
    };
    let rows = [
        row("simulation", |interval| interval.required),
        row("with shrinkage", |interval| interval.with_shrinkage),
        row("Erlang C", |interval| interval.erlang_c),
        row("Erlang A", |interval| interval.erlang_a),
    ];
    note(table(&["MODEL", "PEAK AGENTS", "AGENT HOURS"], &rows).trim_end());
    if let Some(service) = plan.service {
        let [level, abandonment] =
            [service.service_level, service.abandonment].map(|RateEstimate { mean, low, high }| {
                format!("{:.1}% ({:.1}% to {:.1}%)", 100.0 * mean, 100.0 * low, 100.0 * high)
            });
        note(format!(
            "service level {level}, abandonment {abandonment}, with 95% confidence intervals"
        ));
    }
    plan.warnings
        .iter()
        .for_each(|warning| note(format!("warning: {warning}")));
}
