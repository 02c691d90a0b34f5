//! `kaiwa plan schedule`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use clap::Args;
use jiff::tz::TimeZone;
use planning::LocalDate;
use planning::schedule::{
    self, Contract, GroupCoverage, Requirement, ScheduleAgent, ScheduleProblem, Shift, ShiftPreferences, SolveOptions,
};
use serde::Deserialize;
use serde_json::json;

use super::files::{date_at, intervals_in, invalid, midnight_ms, parse_file, time_zone, write_file, zone_name};
use super::progress::{note, with_progress};
use super::remote::{Remote, RemoteArgs};
use crate::cli::status::table;
use crate::cli::{CliError, block_on, counted};

/// The allowance for breaks, and for shifts that cannot follow the requirement exactly, when agents are assumed.
const ASSUMED_OVERHEAD: f64 = 1.25;
/// One more than the solver accepts, so that it reports an excessive requirement.
const ASSUMED_AGENTS_MAX: usize = 10_001;

#[derive(Debug, Args)]
pub(in crate::cli) struct ScheduleArgs {
    /// CSV file written by `kaiwa plan staff`. With `--url`, the ID of a staffing plan
    #[arg(value_name = "STAFFING")]
    staffing: String,
    /// CSV file of agents with their skill groups, contracts, time off and preferences. Without it, full-time agents are
    /// assumed
    #[arg(long, value_name = "FILE", conflicts_with = "url")]
    agents: Option<PathBuf>,
    /// First day of the week, such as `2027-01-04`. The default is that of the staffing plan
    #[arg(long, value_name = "DATE")]
    start: Option<LocalDate>,
    /// IANA time zone of the files and contracts. Required unless the staffing plan starts at midnight UTC
    #[arg(long, value_name = "ZONE", conflicts_with = "url")]
    time_zone: Option<String>,
    /// Schedule of the previous or next week, so that rest rules hold across weeks. Repeat to give both
    #[arg(long, value_name = "FILE", conflicts_with = "url")]
    adjacent: Vec<PathBuf>,
    /// Length of the search, from 1 to 100
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=100))]
    effort: Option<u32>,
    /// Seed of the search. Equal inputs and seeds give equal schedules
    #[arg(long, value_name = "N", default_value_t = 0)]
    seed: u32,
    /// CSV file to write, with one row per shift
    #[arg(long, short, value_name = "FILE", default_value = "schedule.csv")]
    out: PathBuf,
    #[command(flatten)]
    remote: RemoteArgs,
}

struct Week {
    start: LocalDate,
    zone: TimeZone,
    shifts: Vec<Shift>,
    coverage: Vec<GroupCoverage>,
}

pub(super) fn run(args: &ScheduleArgs) -> Result<(), CliError> {
    let week = match args.remote.client()? {
        Some(remote) => block_on(on_cluster(args, &remote))??,
        None => from_files(args)?,
    };
    let row = |group: &GroupCoverage| {
        let hours = [group.required_hours, group.understaffed_hours, group.overstaffed_hours];
        [group.group.clone()]
            .into_iter()
            .chain(hours.map(|hours| format!("{hours:.1}")))
            .collect()
    };
    let rows: Vec<Vec<String>> = week.coverage.iter().map(row).collect();
    note(table(&["SKILL GROUP", "REQUIRED HOURS", "UNDERSTAFFED", "OVERSTAFFED"], &rows).trim_end());
    let agents: BTreeSet<&String> = week.shifts.iter().map(|shift| &shift.agent).collect();
    note(format!(
        "{} for {} in the week from {}",
        counted(week.shifts.len(), "shift"),
        counted(agents.len(), "agent"),
        week.start
    ));
    write_file(&args.out, &schedule::write_shifts(&week.shifts, &week.zone))
}

fn from_files(args: &ScheduleArgs) -> Result<Week, CliError> {
    let zone = time_zone(zone_name(args.time_zone.as_deref(), None))?;
    let requirements = parse_file(Path::new(&args.staffing), |csv| schedule::read_requirements(csv, &zone))?;
    let first_day = date_at(requirements[0].start_ms, &zone)?;
    if args.time_zone.is_none() && midnight_ms(first_day, &zone)? != requirements[0].start_ms {
        return Err(invalid(
            "the staffing plan does not start at midnight UTC; pass its --time-zone",
        ));
    }
    let start = args.start.unwrap_or(first_day);
    let weekly = within_week(&requirements, start, &zone)?;
    let agents = match &args.agents {
        Some(path) => parse_file(path, |csv| schedule::read_agents(csv, &zone))?,
        None => assumed_agents(&weekly, &zone),
    };
    let groups: BTreeSet<&String> = agents.iter().flat_map(|agent| &agent.groups).collect();
    for unknown in groups
        .into_iter()
        .filter(|group| weekly.iter().all(|known| known.group != **group))
    {
        note(format!(
            "warning: agents have the skill group `{unknown}`, but the staffing plan does not"
        ));
    }
    let mut adjacent_shifts = Vec::new();
    for path in &args.adjacent {
        adjacent_shifts.extend(parse_file(path, |csv| schedule::read_shifts(csv, &zone))?);
    }
    // The solver also sees the requirement after the week, into which the last night shifts reach.
    let problem = ScheduleProblem {
        week_start: start.0,
        time_zone: zone.clone(),
        requirements,
        agents,
        adjacent_shifts,
    };
    let options = SolveOptions {
        seed: args.seed.into(),
        effort: args.effort.unwrap_or(SolveOptions::default().effort),
    };
    let shifts = with_progress("scheduling", |control| schedule::solve(&problem, &options, control))
        .map_err(anyhow::Error::from)?;
    let coverage = schedule::coverage(
        &ScheduleProblem {
            requirements: weekly,
            ..problem
        },
        &shifts,
    );
    Ok(Week {
        start,
        zone,
        shifts,
        coverage,
    })
}

fn within_week(requirements: &[Requirement], start: LocalDate, zone: &TimeZone) -> Result<Vec<Requirement>, CliError> {
    let week = midnight_ms(start, zone)?..midnight_ms(start.plus_days(7), zone)?;
    let cut = |all: &Requirement| {
        let selected = intervals_in(&week, all.start_ms, all.interval_minutes, all.agents.len())?;
        Ok(Requirement {
            start_ms: all.start_ms.max(week.start),
            agents: all.agents[selected].to_vec(),
            ..all.clone()
        })
    };
    requirements.iter().map(cut).collect()
}

/// Returns enough agents with the default contract for each group's hours and peak.
fn assumed_agents(requirements: &[Requirement], zone: &TimeZone) -> Vec<ScheduleAgent> {
    let contract = Contract::default();
    let groups = requirements.iter().flat_map(|requirement| {
        let minutes = requirement.agents.iter().sum::<f64>() * f64::from(requirement.interval_minutes);
        let least = requirement
            .agents
            .iter()
            .copied()
            .fold(minutes / f64::from(contract.max_weekly_minutes), f64::max);
        std::iter::repeat_n(&requirement.group, (least * ASSUMED_OVERHEAD).ceil() as usize)
    });
    let agent = |(group, number): (&String, usize)| ScheduleAgent {
        id: format!("agent-{number}"),
        groups: vec![group.clone()],
        time_zone: zone.clone(),
        contract: contract.clone(),
        preferences: ShiftPreferences::default(),
        time_off: Vec::new(),
    };
    let agents: Vec<ScheduleAgent> = groups.zip(1..=ASSUMED_AGENTS_MAX).map(agent).collect();
    note(format!(
        "note: assuming {}; pass --agents to schedule your own",
        counted(agents.len(), "full-time agent")
    ));
    agents
}

async fn on_cluster(args: &ScheduleArgs, remote: &Remote) -> Result<Week, CliError> {
    #[derive(Deserialize)]
    struct Agent {
        id: String,
        name: String,
    }
    #[derive(Deserialize)]
    struct Response {
        agents: Vec<Agent>,
        shifts: Vec<Shift>,
        coverage: Vec<GroupCoverage>,
    }
    let request =
        json!({"staffing_plan": args.staffing, "start": args.start, "effort": args.effort, "seed": args.seed});
    let (
        stored,
        Response {
            agents,
            mut shifts,
            coverage,
        },
    ) = remote.create("schedules", request).await?;
    let names: BTreeMap<String, String> = agents.into_iter().map(|agent| (agent.id, agent.name)).collect();
    for shift in &mut shifts {
        shift.agent = names.get(&shift.agent).unwrap_or(&shift.agent).clone();
    }
    Ok(Week {
        start: stored.start,
        zone: time_zone(&stored.time_zone)?,
        shifts,
        coverage,
    })
}
