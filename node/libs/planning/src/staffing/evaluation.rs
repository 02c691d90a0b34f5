//! Predicts the service of a schedule from independent simulations of its whole period.

use std::collections::BTreeMap;

use rand::Rng;
use rand::seq::SliceRandom;
use routing::ids::Millis;
use routing::simulation::{Input, shift};

use super::approximation::{ABANDONED, MISSED};
use super::input::{ContactCenter, Demand, DutyPeriod, StaffingOptions, VolumeUncertainty};
use super::model::{Model, open_ms};
use super::output::{PredictedService, QueueEvaluation, RateEstimate, ScheduleEvaluation, StaffingError};
use super::parallel;
use super::simulator::{Customer, Run, Tally, WaitOutcome, agent_id, exponential, lognormal, millis, random_stream};
use super::validation::within;
use crate::control::Control;
use crate::quantiles::student;

const REPLICATIONS_MIN: usize = 5;
const REPLICATIONS_MAX: usize = 200;
const CONVERSATIONS_MAX: f64 = 3e6;
/// The numbers of the random streams that belong to no class.
const ABSENCE_STREAM: usize = usize::MAX;
const DAY_STREAM: usize = usize::MAX - 1;
const INTERVAL_STREAM: usize = usize::MAX - 2;

/// The sorted, disjoint duty periods of each agent who has any, by the agent's index.
type Duties = BTreeMap<usize, Vec<(Millis, Millis)>>;

/// Returns the service that `schedule` is predicted to give, with 95% prediction intervals.
///
/// Each duty period is missed with the probability `options.shrinkage`. A conversation that is still waiting at the end
/// of the period counts only if its threshold has passed by then.
///
/// # Errors
///
/// Fails for the same reasons as [`plan`](super::plan), if the schedule names an unknown agent, or if the period has
/// more than three million conversations.
pub fn evaluate(
    center: &ContactCenter,
    demand: &Demand,
    options: &StaffingOptions,
    schedule: &[DutyPeriod],
    uncertainty: VolumeUncertainty,
    control: &Control,
) -> Result<ScheduleEvaluation, StaffingError> {
    let model = Model::new(center, demand, options, control)?;
    if let VolumeUncertainty::Forecast {
        daily_error,
        interval_error,
    } = uncertainty
    {
        within("`daily_error`", daily_error, 0.0..=2.0)?;
        within("`interval_error`", interval_error, 0.0..=2.0)?;
    }
    let duties = duties(&model, schedule)?;
    let volume: f64 = model
        .series
        .iter()
        .flat_map(|series| &series.arrivals)
        .map(|work| work.volume)
        .sum();
    within(
        "the number of conversations in the period",
        volume.round(),
        0.0..=CONVERSATIONS_MAX,
    )?;
    // Shifts and the passing of time also cost commands.
    let cost = volume as usize + schedule.len() + demand.intervals();
    let count = (options.sample_size as usize / cost).clamp(REPLICATIONS_MIN, REPLICATIONS_MAX);
    let runs = parallel::map(count, options.threads, control, 0.0..1.0, |number| {
        replicate(&model, &duties, uncertainty, number)
    })?;
    let queues = demand.series.iter().enumerate().map(|(index, series)| QueueEvaluation {
        queue: series.queue.clone(),
        channel: series.channel.clone(),
        service: predict(runs.iter().map(|run| run.series[index])),
    });
    Ok(ScheduleEvaluation {
        service: predict(runs.iter().map(|run| run.total)),
        intervals: (0..demand.intervals())
            .map(|at| predict(runs.iter().map(|run| run.intervals[at])))
            .collect(),
        queues: queues.collect(),
        warnings: model.warnings,
        replications: count as u32,
    })
}

fn duties(model: &Model, schedule: &[DutyPeriod]) -> Result<Duties, StaffingError> {
    let indexes: BTreeMap<_, _> = model.agents.iter().map(|agent| &agent.name).zip(0..).collect();
    let end_ms = model.demand.start_of(model.demand.intervals());
    let mut sorted: Vec<_> = schedule.iter().collect();
    sorted.sort_by_key(|period| period.start_ms);
    let mut duties = Duties::new();
    for period in sorted {
        let unknown = || StaffingError::Invalid(format!("the schedule names the unknown agent `{:.64}`", period.agent));
        let agent = *indexes.get(&period.agent).ok_or_else(unknown)?;
        let start_ms = period.start_ms.max(model.demand.start_ms);
        if start_ms < period.end_ms.min(end_ms) {
            let periods = duties.entry(agent).or_default();
            let until_ms = period.end_ms.min(end_ms + model.demand.interval_ms());
            match periods.last_mut().filter(|last| last.1 >= start_ms) {
                Some(last) => last.1 = last.1.max(until_ms),
                None => periods.push((start_ms, until_ms)),
            }
        }
    }
    Ok(duties)
}

/// The results of one simulation of the period.
struct Replication {
    total: Tally,
    intervals: Vec<Tally>,
    series: Vec<Tally>,
}

fn replicate(
    model: &Model,
    duties: &Duties,
    uncertainty: VolumeUncertainty,
    number: usize,
) -> Result<Replication, StaffingError> {
    let demand = model.demand;
    let run = Run {
        policy: model.policy.clone(),
        agents: model.agents.clone(),
        presence: presence(model, duties, number),
        customers: (0..demand.intervals())
            .flat_map(|interval| customers(model, interval, uncertainty, number))
            .collect(),
    };
    let mut result = Replication {
        total: Tally::default(),
        intervals: vec![Tally::default(); demand.intervals()],
        series: vec![Tally::default(); demand.series.len()],
    };
    let end_ms = demand.start_of(demand.intervals());
    run.simulate(model, |customer, outcome| {
        let series = model.series_of(customer.class);
        let is_in_time = |at_ms| open_ms(series.clock, customer.at_ms, at_ms) <= millis(series.threshold_s);
        let outlasts_period = match outcome {
            WaitOutcome::Answered(_) => false,
            WaitOutcome::Lost(at_ms) => at_ms > end_ms,
            WaitOutcome::Waiting => true,
        };
        if outlasts_period && is_in_time(end_ms) {
            return;
        }
        let interval = (customer.at_ms - demand.start_ms) / demand.interval_ms();
        result.total.record(outcome, is_in_time);
        result.intervals[interval as usize].record(outcome, is_in_time);
        result.series[model.classes[customer.class].series].record(outcome, is_in_time);
    })?;
    Ok(result)
}

fn presence(model: &Model, duties: &Duties, replication: usize) -> Vec<Input> {
    let mut random = random_stream(model, [replication, 0, ABSENCE_STREAM]);
    let mut agents: Vec<_> = duties.iter().collect();
    agents.shuffle(&mut random);
    agents.truncate(
        agents
            .len()
            .saturating_sub(model.options.what_if.absent_agents as usize),
    );
    let mut inputs = Vec::new();
    for (agent, periods) in agents {
        let worked = periods.iter().filter(|_| !random.random_bool(model.options.shrinkage));
        inputs.extend(worked.flat_map(|(start_ms, end_ms)| shift(agent_id(*agent), *start_ms, *end_ms)));
    }
    inputs
}

/// Draws an interval's customers. A scenario with more volume gets the same customers and some more.
fn customers<'a>(
    model: &'a Model,
    interval: usize,
    uncertainty: VolumeUncertainty,
    replication: usize,
) -> Vec<Customer<'a>> {
    let span = model.demand.start_of(interval)..model.demand.start_of(interval + 1);
    let day = interval * model.demand.interval_minutes as usize / (24 * 60);
    let stream = |time, purpose| random_stream(model, [replication, time, purpose]);
    let factor = match uncertainty {
        VolumeUncertainty::Observed => None,
        VolumeUncertainty::Forecast {
            daily_error,
            interval_error,
        } => Some(
            lognormal(&mut stream(day, DAY_STREAM), daily_error)
                * lognormal(&mut stream(interval, INTERVAL_STREAM), interval_error),
        ),
    };
    let mut customers = Vec::new();
    for (index, class) in model.classes.iter().enumerate() {
        let series = &model.series[class.series];
        let (work, random) = (series.arrivals[interval], &mut stream(interval, index));
        let mut left = work.volume * class.share * factor.unwrap_or(1.0);
        left -= if factor.is_some() {
            exponential(random)
        } else {
            random.random()
        };
        while left > 0.0 {
            let at_ms = random.random_range(span.clone());
            if open_ms(series.arrival_hours, at_ms, at_ms + 1) > 0 {
                customers.push(Customer::draw(model, index, at_ms, work.handle_s(), random));
                left -= if factor.is_some() { exponential(random) } else { 1.0 };
            }
        }
    }
    customers
}

/// Returns Student's prediction interval for one more replication.
fn predict(tallies: impl Iterator<Item = Tally>) -> Option<PredictedService> {
    let tallies: Vec<_> = tallies.filter(|tally| tally.total > 0.0).collect();
    let count = tallies.len() as f64;
    let estimate = |part: fn(&Tally) -> f64| {
        let mean = tallies.iter().map(part).sum::<f64>() / tallies.iter().map(|tally| tally.total).sum::<f64>();
        let squares: f64 = tallies
            .iter()
            .map(|tally| (part(tally) / tally.total - mean).powi(2))
            .sum();
        let margin = match tallies.len() {
            ..3 => 1.0,
            _ => student(0.975, count as u32 - 1) * (squares / (count - 1.0) * (1.0 + 1.0 / count)).sqrt(),
        };
        RateEstimate::new(mean, mean - margin, mean + margin)
    };
    (count > 0.0).then(|| PredictedService {
        service_level: estimate(|tally| tally.total - tally.failures[MISSED]),
        abandonment: estimate(|tally| tally.failures[ABANDONED]),
    })
}
