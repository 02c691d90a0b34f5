//! Forecasts, staffs and schedules a week, runs it on a real cluster, and checks the predicted service level.
//!
//! The planning steps see only a random history, never the rates behind it or the week's own arrivals. The week runs
//! in compressed time and without its nights. Compression magnifies the cluster's latency, so a short pilot run
//! measures it, and the plan treats it as the time that agents take to accept a chat.

use std::fmt::Write;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use clap::Args;
use jiff::tz::TimeZone;
use planning::forecast::{self, ForecastOptions, SeriesForecast, VolumeHistory, VolumeObservation};
use planning::schedule::{self, Contract, Requirement, ScheduleAgent, ScheduleProblem, Shift, SolveOptions};
use planning::staffing::{
    self, ContactCenter, Demand, DutyPeriod, StaffingGoals, StaffingOptions, StaffingPlan, VolumeUncertainty,
};
use planning::{Control, LocalDate};
use policy::tenant_file::{Existing, TenantFile};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rand_distr::Exp1;
use routing::ids::{Channel, Millis};

use crate::report::{Report, Verdict};
use crate::run::{Job, TargetArgs, make, runtime, say};
use crate::scenario::arrivals::{Arrivals, Rate};
use crate::scenario::tenants::{agent_name, tenant_file};
use crate::scenario::{ArrivalPattern, Scenario};

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;
const WEEK_MS: u64 = 7 * DAY_MS;
const INTERVAL_MS: u64 = HOUR_MS / 2;
const MONDAY: jiff::civil::Date = jiff::civil::date(2027, 1, 4);
const MONDAY_MS: Millis = 1_799_020_800_000;
const OPENS_MS: u64 = 9 * HOUR_MS;
const OPEN_FOR_MS: u64 = 8 * HOUR_MS;
/// The part of each day that is run, which includes an hour for the last chats to end.
const PLAYED_MS: u64 = OPEN_FOR_MS + HOUR_MS;
/// The real time in which the first customers connect.
const LEAD_MS: u64 = 2_000;
const PILOT_MS: u64 = 15_000;
// Long chats keep the jitter of a debug build small beside the compressed times.
const HANDLE_S: f64 = 1_800.0;
const PATIENCE_S: f64 = 1_800.0;
const THRESHOLD_S: f64 = 480.0;
/// Each queue with its chats per hour at the peak.
const QUEUES: [(&str, f64); 2] = [("sales", 12.0), ("support", 20.0)];
/// Each team's size and queues.
const TEAMS: [(usize, &[&str]); 3] = [(3, &["sales"]), (5, &["support"]), (5, &["sales", "support"])];

/// Arguments of `kaiwa-bench plan closed-loop`.
#[derive(Debug, Args)]
pub(crate) struct ClosedLoopArgs {
    #[command(flatten)]
    place: TargetArgs,
    /// The seed of the history and of the week's customers. About one seed in 20 falls outside a 95% interval
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// How many times faster than real time the week runs
    #[arg(long, default_value_t = 900, value_parser = clap::value_parser!(u64).range(10..=3_600))]
    speed: u64,
}

/// Returns whether the measured service level lies in the predicted interval.
pub(super) fn run(args: &ClosedLoopArgs) -> Result<bool> {
    let (mut random, control) = (ChaCha8Rng::seed_from_u64(args.seed), Control::default());
    let forecasts = QUEUES
        .iter()
        .map(|(queue, peak)| forecast_from_history(queue, *peak, &mut random))
        .collect::<Result<Vec<_>>>()?;
    let demand = Demand::from_forecasts(&forecasts, MONDAY_MS, MONDAY_MS + WEEK_MS)?;
    let expected: f64 = demand.series.iter().flat_map(|series| &series.volume).sum();
    say(&format!("forecast: {expected:.0} chats\n"))?;

    let mut week = scenario(args.speed, &mut random)?;
    let pilot = Scenario {
        length_ms: PILOT_MS,
        ..scenario(args.speed, &mut random)?
    };
    let pilot_ms = latency_ms(&play(args, pilot)?)?;
    let accept_s = pilot_ms * args.speed as f64 / 1e3;
    say(&format!(
        "pilot: an assignment takes {pilot_ms:.1} ms, or {accept_s:.0} s of the week\n"
    ))?;
    ensure!(
        accept_s < THRESHOLD_S / 4.0,
        "the cluster is too slow for this compression; lower --speed"
    );

    let center = center(&week)?;
    let goals = StaffingGoals {
        threshold_s: Some(THRESHOLD_S),
        patience_s: Some(PATIENCE_S),
        accept_s,
        ..StaffingGoals::default()
    };
    let mut options = StaffingOptions {
        goals,
        sample_size: 6_000,
        threads: 2,
        ..StaffingOptions::default()
    };
    let cpu_before = super::cpu_seconds();
    let plan = staffing::plan(&center, &demand, &options, &control)?;
    let required = plan.intervals.iter().map(|interval| interval.required).sum::<u32>() / 2;
    say(&format!(
        "staffing: {required} agent hours, in {:.1} s of CPU\n",
        super::cpu_seconds() - cpu_before
    ))?;
    let shifts = schedule::solve(&schedule_problem(&plan), &SolveOptions::default(), &control)?;
    let duties: Vec<_> = shifts.iter().flat_map(duty_periods).collect();
    let hours = duties.iter().map(|duty| duty.end_ms - duty.start_ms).sum::<u64>() / HOUR_MS;
    say(&format!(
        "schedule: {} shifts, {hours} agent hours without breaks\n",
        shifts.len()
    ))?;

    // A prediction interval from few replications is so wide that it would prove little.
    options.sample_size = 25_000;
    let uncertainty = VolumeUncertainty::from_forecasts(&forecasts);
    let evaluation = staffing::evaluate(&center, &demand, &options, &duties, uncertainty, &control)?;
    let predicted = evaluation.service.context("no chats are forecast")?;
    say(&format!(
        "predicted: service level {}, abandonment {}\n",
        predicted.service_level, predicted.abandonment
    ))?;

    for agent in &mut week.agents {
        let own = duties.iter().filter(|duty| duty.agent == agent_name(agent, 0));
        agent.duty_ms = Some(
            own.map(|duty| compress(duty.start_ms, args.speed)..compress(duty.end_ms, args.speed))
                .collect(),
        );
    }
    let report = play(args, week)?;
    let (level, abandonment) = report
        .service_level
        .zip(report.abandonment)
        .context("no customers arrived")?;
    let is_inside = predicted.service_level.contains(level);
    say(&format!(
        "measured: service level {:.1}%, abandonment {:.1}%, {} chats, {:.1} ms per assignment\n\
         the service level is {} the 95% prediction interval\n",
        100.0 * level,
        100.0 * abandonment,
        report.counts["arrivals"],
        latency_ms(&report)?,
        if is_inside { "within" } else { "OUTSIDE" },
    ))?;
    Ok(is_inside)
}

/// Draws a week's Poisson arrivals, which peak at midday and decline from Monday to Friday.
fn arrivals(monday_ms: Millis, peak_per_hour: f64, random: &mut ChaCha8Rng) -> Vec<Millis> {
    let mut arrivals = Vec::new();
    for day in 0..5 {
        let mut open_ms = 0;
        loop {
            open_ms += (random.sample::<f64, _>(Exp1) * HOUR_MS as f64 / peak_per_hour) as u64;
            if open_ms >= OPEN_FOR_MS {
                break;
            }
            let profile = 0.5 + 0.5 * (std::f64::consts::PI * open_ms as f64 / OPEN_FOR_MS as f64).sin();
            if random.random_bool(profile * (1.0 - 0.06 * day as f64)) {
                arrivals.push(monday_ms + day * DAY_MS + OPENS_MS + open_ms);
            }
        }
    }
    arrivals
}

fn forecast_from_history(queue: &str, peak_per_hour: f64, random: &mut ChaCha8Rng) -> Result<SeriesForecast> {
    let past: Vec<_> = (1..=12)
        .flat_map(|weeks| arrivals(MONDAY_MS - weeks * WEEK_MS, peak_per_hour, random))
        .collect();
    let observations = past.into_iter().map(|at_ms| VolumeObservation {
        start_ms: at_ms - at_ms % INTERVAL_MS,
        contacts: 1,
        handled: 1,
        total_handle_seconds: HANDLE_S * random.sample::<f64, _>(Exp1),
    });
    let history = VolumeHistory {
        queue: queue.to_owned(),
        channel: Channel("web_chat".to_owned()),
        interval_minutes: 30,
        until_ms: MONDAY_MS,
        observations: observations.collect(),
    };
    let options = ForecastOptions {
        start: LocalDate(MONDAY),
        days: 7,
        interval_minutes: 30,
        time_zone: "UTC".to_owned(),
        method: None,
        adjustments: Vec::new(),
    };
    Ok(forecast::forecast(&history, None, &options, &Control::default())?)
}

/// Converts a time of the week into milliseconds since the start of the run.
fn compress(at_ms: Millis, speed: u64) -> u64 {
    let (day, time_ms) = ((at_ms - MONDAY_MS) / DAY_MS, at_ms % DAY_MS);
    // Ending a minute early keeps a late shift apart from the next day's first.
    LEAD_MS + (day * PLAYED_MS + time_ms.saturating_sub(OPENS_MS).min(PLAYED_MS - 60_000)) / speed
}

/// Returns a week with new arrivals, in which all agents are always on duty.
fn scenario(speed: u64, random: &mut ChaCha8Rng) -> Result<Scenario> {
    let [handle, patience, threshold] =
        [HANDLE_S, PATIENCE_S, THRESHOLD_S].map(|seconds| format!("\"{:.0}ms\"", seconds * 1e3 / speed as f64));
    let mut text = format!(
        "[scenario]\nname = \"closed-loop\"\nwarm_up = \"1s\"\nlength = \"{}s\"\nservice_level = {threshold}\n",
        (LEAD_MS + 5 * PLAYED_MS / speed) / 1_000
    );
    for (queue, _) in QUEUES {
        writeln!(text, "[[queue]]\nname = {queue:?}\nauto_accept = true")?;
        writeln!(text, "[[customers]]\nname = {queue:?}\nqueue = {queue:?}\nmessages = 0")?;
        writeln!(
            text,
            "arrivals = {{ kind = \"poisson\", rate = 1 }}\npatience = {{ exponential = {patience} }}"
        )?;
    }
    for (number, queues) in TEAMS
        .iter()
        .flat_map(|(size, queues)| std::iter::repeat_n(queues, *size))
        .enumerate()
    {
        writeln!(
            text,
            "[[agents]]\nname = \"agent{number}\"\nqueues = {queues:?}\nconcurrency = 2"
        )?;
        writeln!(text, "handle = {{ exponential = {handle} }}")?;
    }
    let mut scenario = Scenario::parse("the closed-loop scenario", &text, Path::new("."))?;
    for (customers, (_, peak)) in scenario.customers.iter_mut().zip(QUEUES) {
        let times = arrivals(MONDAY_MS, peak, random)
            .into_iter()
            .map(|at_ms| compress(at_ms, speed) as f64 / 1e3);
        customers.arrival = ArrivalPattern::Arriving(Arrivals {
            rate: Rate::Trace(times.collect()),
            even: false,
        });
    }
    Ok(scenario)
}

/// Returns the policy and agents that the load harness creates, with offers that stand in for the cluster's latency.
fn center(scenario: &Scenario) -> Result<ContactCenter> {
    let text = tenant_file(scenario, 0, "closed-loop", "unused", &"0123456789abcdef".repeat(4));
    let mut tenant = TenantFile::parse("the closed-loop tenant", &text, [])?.plan(&Existing::default())?;
    for queue in tenant.policy.queues.values_mut() {
        (queue.auto_accept, queue.offer_timeout_ms) = (false, THRESHOLD_S as u64 * 1_000);
    }
    let agents = tenant.agents.into_iter().map(|(_, agent)| agent).collect();
    Ok(ContactCenter {
        policy: tenant.policy,
        agents,
    })
}

fn schedule_problem(plan: &StaffingPlan) -> ScheduleProblem {
    let contract = Contract {
        min_shift_minutes: 240,
        max_shift_minutes: 480,
        earliest_start_minute: 9 * 60,
        latest_start_minute: 13 * 60,
        weekdays: (1..=5).collect(),
        ..Contract::default()
    };
    let (mut requirements, mut agents) = (Vec::new(), Vec::new());
    for group in &plan.groups {
        requirements.push(Requirement {
            group: group.name.clone(),
            start_ms: plan.start_ms,
            interval_minutes: plan.interval_minutes,
            agents: group.with_shrinkage.iter().copied().map(f64::from).collect(),
        });
        agents.extend(group.agents.iter().map(|name| ScheduleAgent {
            id: name.clone(),
            groups: [&group.name].into_iter().chain(&group.covers).cloned().collect(),
            time_zone: TimeZone::UTC,
            contract: contract.clone(),
            preferences: Default::default(),
            time_off: Vec::new(),
        }));
    }
    ScheduleProblem {
        week_start: MONDAY,
        time_zone: TimeZone::UTC,
        requirements,
        agents,
        adjacent_shifts: Vec::new(),
    }
}

fn duty_periods(shift: &Shift) -> impl Iterator<Item = DutyPeriod> {
    shift.working_periods().map(|period| DutyPeriod {
        agent: shift.agent.clone(),
        start_ms: period.start,
        end_ms: period.end,
    })
}

fn play(args: &ClosedLoopArgs, scenario: Scenario) -> Result<Report> {
    let job = Job {
        scenario: Arc::new(scenario),
        place: args.place.clone(),
        seed: args.seed,
        scale: 1.0,
        metrics_addr: None,
        quiet: true,
        plain: true,
        fleet: None,
    };
    let report = runtime()?.block_on(make(&job))?;
    ensure!(
        report.verdict != Verdict::Fail,
        "the load test failed: {}",
        report.reasons.join("; ")
    );
    for reason in &report.reasons {
        say(&format!("warning: {reason}\n"))?;
    }
    Ok(report)
}

/// Returns the median time from the start of a chat to its assignment, when an agent is free.
fn latency_ms(report: &Report) -> Result<f64> {
    Ok(report
        .measures
        .get("start_offer")
        .context("no chat was assigned at once")?
        .p50_ms)
}
