//! Compares the hourly abandonment in a call log with the simulation and with Erlang A.
//!
//! Both are fits with hindsight. They get each interval's calls and mean talk time, the agents' presence, and one
//! patience and wrap-up time for the whole log. Erlang A is applied both to whole hours and to the same intervals.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use jiff::tz::TimeZone;
use planning::erlang::Station;
use planning::staffing::{
    self, ContactCenter, Demand, DemandSeries, DutyPeriod, StaffingGoals, StaffingOptions, VolumeUncertainty,
};
use planning::{Control, CsvReader};
use routing::settings::AgentSettings;

const HOUR_MS: u64 = 3_600_000;
/// A call log has no sign-ins, so an agent counts as present across gaps of up to this length.
const PRESENCE_GAP_MS: u64 = 600_000;
/// The fewest calls of an hour that is compared.
const CALLS_MIN: f64 = 30.0;

struct Call {
    arrival_ms: u64,
    wait_ms: u64,
    talk_ms: u64,
    abandoned: bool,
    agent: String,
}

#[derive(Clone, Copy, Default)]
struct Period {
    length_s: f64,
    calls: f64,
    abandoned: f64,
    /// The mean talk time.
    talk_s: f64,
    /// The mean number of agents present.
    agents: f64,
}

impl Period {
    /// Returns Erlang A's abandonment, interpolated between whole numbers of agents.
    fn erlang_a(&self, wrap_up_s: f64, patience_s: f64) -> f64 {
        let (lambda, mu, theta) = (
            self.calls / self.length_s,
            1.0 / (self.talk_s + wrap_up_s),
            1.0 / patience_s,
        );
        let with = |servers| match servers {
            0 => 1.0,
            _ => {
                Station {
                    lambda,
                    mu,
                    theta,
                    servers,
                }
                .long_run()
                .abandonment
            }
        };
        with(self.agents as u32) * (1.0 - self.agents.fract()) + with(self.agents as u32 + 1) * self.agents.fract()
    }
}

/// Returns whether the simulation's mean absolute error is at most that of Erlang A on whole hours.
pub(super) fn run(file: &Path, interval_minutes: u32, wrap_up_s: f64, sample_size: u32) -> Result<bool> {
    ensure!(
        60_u32.is_multiple_of(interval_minutes),
        "--interval must divide an hour"
    );
    let per_hour = 60 / interval_minutes as usize;
    let calls = read(file).with_context(|| file.display().to_string())?;
    let abandoned = calls.iter().filter(|call| call.abandoned).count();
    ensure!(abandoned > 0, "the log has no abandoned calls");
    // The maximum likelihood estimate for exponential patience, which an answer censors.
    let patience_s = calls.iter().map(|call| call.wait_ms as f64 / 1e3).sum::<f64>() / abandoned as f64;
    let start_ms = calls
        .iter()
        .map(|call| call.arrival_ms / HOUR_MS * HOUR_MS)
        .min()
        .unwrap_or(0);
    let presence = presence(&calls);
    let [hours, intervals] =
        [HOUR_MS, HOUR_MS / per_hour as u64].map(|length_ms| periods(&calls, &presence, start_ms, length_ms));
    let goals = StaffingGoals {
        patience_s: Some(patience_s),
        wrap_up_s,
        ..StaffingGoals::default()
    };
    let options = StaffingOptions {
        goals,
        sample_size,
        threads: 2,
        ..StaffingOptions::default()
    };
    let simulated = simulate(&intervals, presence, start_ms, interval_minutes, &options)?;

    let compared: Vec<_> = (0..hours.len())
        .filter(|at| hours[*at].calls >= CALLS_MIN && hours[*at].agents >= 1.0)
        .collect();
    ensure!(!compared.is_empty(), "no hour has {CALLS_MIN} calls and an agent");
    let total: f64 = compared.iter().map(|at| hours[*at].calls).sum();
    let mut out = std::io::stdout();
    writeln!(
        out,
        "{} hours, {total} calls, mean patience {patience_s:.0} s",
        compared.len()
    )?;
    writeln!(out, "{:24}{:>10}{:>24}", "", "abandoned", "error per hour, points")?;
    let actual = |at: usize| hours[at].abandoned / hours[at].calls;
    let mut score = |name: &str, rate: &dyn Fn(usize) -> f64| {
        let overall = 100.0 * compared.iter().map(|at| rate(*at) * hours[*at].calls).sum::<f64>() / total;
        let error =
            100.0 * compared.iter().map(|at| (rate(*at) - actual(*at)).abs()).sum::<f64>() / compared.len() as f64;
        writeln!(out, "{name:24}{overall:>9.1}%{error:>24.2}").map(|()| error)
    };
    score("log", &actual)?;
    let baseline = score("Erlang A by hour", &|at| hours[at].erlang_a(wrap_up_s, patience_s))?;
    let hourly = |hour: usize, rate: &dyn Fn(usize) -> f64| {
        let parts = (0..intervals.len())
            .skip(hour * per_hour)
            .take(per_hour)
            .filter(|at| intervals[*at].calls > 0.0);
        parts.map(|at| rate(at) * intervals[at].calls).sum::<f64>() / hours[hour].calls
    };
    score("Erlang A by interval", &|hour| {
        hourly(hour, &|at| intervals[at].erlang_a(wrap_up_s, patience_s))
    })?;
    Ok(score("simulation by interval", &|hour| hourly(hour, &|at| simulated[at]))? <= baseline)
}

/// Returns the calls in the order in which their waits ended.
fn read(file: &Path) -> Result<Vec<Call>> {
    let text = std::fs::read_to_string(file)?;
    let mut reader = CsvReader::new(&text)?;
    let column = |name| reader.required_column(&[name]);
    let (arrival, outcome, agent) = (column("arrival")?, column("outcome")?, column("agent")?);
    let (wait, talk) = (column("wait_s")?, column("talk_s")?);
    let mut calls = Vec::new();
    while let Some(row) = reader.next_row()? {
        let millis = |column| {
            row.number(column, 0.0..=86_400.0)
                .map(|seconds: f64| (seconds * 1e3) as u64)
        };
        calls.push(Call {
            arrival_ms: row.time(arrival, &TimeZone::UTC)?,
            wait_ms: millis(wait)?,
            talk_ms: millis(talk)?,
            abandoned: row.text(outcome) == "abandoned",
            agent: row.text(agent).to_owned(),
        });
    }
    calls.sort_by_key(|call| call.arrival_ms + call.wait_ms);
    Ok(calls)
}

/// An agent's uninterrupted series of calls.
struct Presence {
    /// The time from the first answer to the last. A simulated agent finishes the last call after it.
    duty: DutyPeriod,
    last_call_end_ms: u64,
}

fn presence(calls: &[Call]) -> Vec<Presence> {
    let mut agents: BTreeMap<&str, Vec<Presence>> = BTreeMap::new();
    for call in calls.iter().filter(|call| !call.abandoned && !call.agent.is_empty()) {
        let start_ms = call.arrival_ms + call.wait_ms;
        let (end_ms, last_call_end_ms) = (start_ms + 1_000, start_ms + call.talk_ms);
        let periods = agents.entry(&call.agent).or_default();
        match periods
            .last_mut()
            .filter(|last| start_ms <= last.last_call_end_ms + PRESENCE_GAP_MS)
        {
            Some(last) => {
                (last.duty.end_ms, last.last_call_end_ms) = (end_ms, last_call_end_ms.max(last.last_call_end_ms))
            }
            None => periods.push(Presence {
                duty: DutyPeriod {
                    agent: call.agent.clone(),
                    start_ms,
                    end_ms,
                },
                last_call_end_ms,
            }),
        }
    }
    agents.into_values().flatten().collect()
}

fn periods(calls: &[Call], presence: &[Presence], start_ms: u64, length_ms: u64) -> Vec<Period> {
    let index = |at_ms: u64| ((at_ms - start_ms) / length_ms) as usize;
    let last = calls
        .iter()
        .map(|call| index(call.arrival_ms + call.wait_ms + call.talk_ms))
        .max();
    let mut periods = vec![
        Period {
            length_s: length_ms as f64 / 1e3,
            ..Period::default()
        };
        last.unwrap_or(0) + 1
    ];
    for call in calls {
        let period = &mut periods[index(call.arrival_ms)];
        period.calls += 1.0;
        match call.abandoned {
            true => period.abandoned += 1.0,
            false => period.talk_s += call.talk_ms as f64 / 1e3,
        }
    }
    let mut mean_s = 1.0;
    for period in &mut periods {
        // A period without an answered call keeps the previous mean.
        if period.talk_s > 0.0 {
            mean_s = period.talk_s / (period.calls - period.abandoned);
        }
        period.talk_s = mean_s;
    }
    for stay in presence {
        let mut at_ms = stay.duty.start_ms;
        while at_ms < stay.last_call_end_ms {
            let next_ms = (at_ms + 1).next_multiple_of(length_ms).min(stay.last_call_end_ms);
            periods[index(at_ms)].agents += (next_ms - at_ms) as f64 / length_ms as f64;
            at_ms = next_ms;
        }
    }
    periods
}

/// Returns the simulated abandonment of each period.
fn simulate(
    periods: &[Period],
    presence: Vec<Presence>,
    start_ms: u64,
    interval_minutes: u32,
    options: &StaffingOptions,
) -> Result<Vec<f64>> {
    let series = DemandSeries {
        queue: "calls".to_owned(),
        channel: "voice".to_owned(),
        volume: periods.iter().map(|period| period.calls).collect(),
        handle_time_s: periods.iter().map(|period| period.talk_s).collect(),
    };
    let demand = Demand {
        start_ms,
        interval_minutes,
        series: vec![series],
    };
    let schedule: Vec<_> = presence.into_iter().map(|period| period.duty).collect();
    let mut center = ContactCenter::dedicated(&demand, 1);
    let template = center.agents.remove(0);
    for periods in schedule.chunk_by(|a, b| a.agent == b.agent) {
        center.agents.push(AgentSettings {
            name: periods[0].agent.clone(),
            ..template.clone()
        });
    }
    let result = staffing::evaluate(
        &center,
        &demand,
        options,
        &schedule,
        VolumeUncertainty::Observed,
        &Control::default(),
    )?;
    Ok(result
        .intervals
        .iter()
        .map(|service| service.map_or(0.0, |service| service.abandonment.mean))
        .collect())
}
