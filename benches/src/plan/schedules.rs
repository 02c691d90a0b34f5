//! The scheduler on a generated contact center.
//!
//! The requirement is the coverage of a hidden, valid schedule, so the optimum has no understaffing and no agent to spare.

use std::io::Write;

use anyhow::{Result, ensure};
use jiff::ToSpan;
use jiff::civil::{Date, date};
use jiff::tz::TimeZone;
use planning::Control;
use planning::schedule::{
    self, Contract, GroupCoverage, Requirement, ScheduleAgent, ScheduleProblem, Shift, ShiftBreak, ShiftPreferences,
    SolveOptions,
};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::cpu_seconds;

const MONDAY: Date = date(2027, 1, 4);
const AGENTS_PER_GROUP: usize = 50;

/// Schedules a week for each number of agents, and prints the deviation from the requirement.
pub(super) fn run(sizes: &[usize], options: &SolveOptions) -> Result<()> {
    let mut out = std::io::stdout();
    writeln!(
        out,
        "| Agents | Skill groups | Required hours | Understaffed | Overstaffed | CPU seconds |\n|---|---|---|---|---|---|"
    )?;
    for &size in sizes {
        let problem = problem(size, &mut ChaCha8Rng::seed_from_u64(options.seed))?;
        let started = cpu_seconds();
        let shifts = schedule::solve(&problem, options, &Control::default())?;
        let seconds = cpu_seconds() - started;
        let groups = schedule::coverage(&problem, &shifts);
        let total = |hours: fn(&GroupCoverage) -> f64| groups.iter().map(hours).sum::<f64>();
        let required = total(|group| group.required_hours);
        let under = 100.0 * total(|group| group.understaffed_hours) / required;
        let over = 100.0 * total(|group| group.overstaffed_hours) / required;
        writeln!(
            out,
            "| {size} | {} | {required:.0} | {under:.2} % | {over:.2} % | {seconds:.1} |",
            groups.len()
        )?;
    }
    Ok(())
}

fn problem(size: usize, rng: &mut ChaCha8Rng) -> Result<ScheduleProblem> {
    let groups = size.div_ceil(AGENTS_PER_GROUP);
    let start_ms = MONDAY
        .yesterday()?
        .to_zoned(TimeZone::UTC)?
        .timestamp()
        .as_millisecond() as u64;
    let requirement = |group: usize| Requirement {
        group: group.to_string(),
        start_ms,
        interval_minutes: 15,
        agents: vec![0.0; 9 * 96],
    };
    let mut problem = ScheduleProblem {
        week_start: MONDAY,
        time_zone: TimeZone::UTC,
        requirements: (0..groups).map(requirement).collect(),
        agents: (0..size)
            .map(|index| agent(index, groups, rng))
            .collect::<Result<_>>()?,
        adjacent_shifts: Vec::new(),
    };
    let mut hidden = Vec::new();
    for agent in &problem.agents {
        hidden.extend(random_week(agent, rng)?);
    }
    ensure!(
        schedule::check(&problem, &hidden).is_empty(),
        "the hidden schedule is invalid"
    );
    for (group, requirement) in schedule::coverage(&problem, &hidden)
        .into_iter()
        .zip(&mut problem.requirements)
    {
        requirement.agents = group.scheduled;
    }
    Ok(problem)
}

/// Returns an agent. A quarter each work part time, have a second skill group, and live in another time zone.
fn agent(index: usize, groups: usize, rng: &mut ChaCha8Rng) -> Result<ScheduleAgent> {
    let contract = match rng.random_bool(0.25) {
        true => Contract {
            max_weekly_minutes: 1500,
            min_shift_minutes: 240,
            max_shift_minutes: 360,
            ..Contract::default()
        },
        false => Contract {
            min_weekly_minutes: 2400,
            ..Contract::default()
        },
    };
    let skills = groups.min(1 + usize::from(rng.random_bool(0.25)));
    Ok(ScheduleAgent {
        id: index.to_string(),
        groups: (0..skills)
            .map(|skill| ((index + skill) % groups).to_string())
            .collect(),
        time_zone: TimeZone::get(if rng.random_bool(0.25) {
            "America/New_York"
        } else {
            "Europe/London"
        })?,
        contract,
        preferences: ShiftPreferences::default(),
        time_off: Vec::new(),
    })
}

fn random_week(agent: &ScheduleAgent, rng: &mut ChaCha8Rng) -> Result<Vec<Shift>> {
    let ms = |minutes: u32| u64::from(minutes) * 60_000;
    let length = agent.contract.min_shift_minutes.max(300);
    let (first_day, usual_start) = (rng.random_range(0..7), rng.random_range(10..28));
    let shift = |day: i32| {
        let midnight = (MONDAY + (day % 7).days()).to_zoned(agent.time_zone.clone())?;
        let start_ms = midnight.timestamp().as_millisecond() as u64 + ms(30 * (usual_start + rng.random_range(0..4)));
        let breaks = agent
            .contract
            .breaks
            .iter()
            .filter(|rule| length >= rule.min_shift_minutes)
            .map(|rule| {
                let after = 15 * rng.random_range(rule.earliest_after_minutes / 15..=rule.latest_after_minutes / 15);
                ShiftBreak {
                    start_ms: start_ms + ms(after),
                    end_ms: start_ms + ms(after + rule.minutes),
                    paid: rule.paid,
                }
            });
        Ok(Shift {
            agent: agent.id.clone(),
            group: agent.groups[0].clone(),
            start_ms,
            end_ms: start_ms + ms(length),
            breaks: breaks.collect(),
        })
    };
    (first_day..first_day + 5).map(shift).collect()
}
