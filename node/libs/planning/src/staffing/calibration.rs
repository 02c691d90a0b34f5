//! Corrects the approximation by simulating representative intervals in their steady state.
//!
//! Each of these *levels* alternates between two steps until its staff settles: simulate the staff that the
//! approximation proposes, and fit the corrections to the result. This is space mapping (Bandler et al. 1994). Every
//! interval then interpolates the corrections of the levels that resemble it.

use routing::command::{Command, PresenceChange};
use routing::ids::Millis;
use routing::settings::AgentSettings;
use routing::simulation::{Input, InputKind};

use super::approximation::{ABANDONED, Correction, LOG_FACTOR_MAX, MISSED, Pool, failure_limits, pools};
use super::model::{Load, Model, Series, open_ms};
use super::output::StaffingError;
use super::simulator::{Customer, Run, Tally, agent_id, exponential, millis, random_stream};
use super::validation::DAY_S;
use crate::quantiles::student;

const LEVELS_MIN: usize = 3;
const LEVELS_MAX: usize = 24;
const TRIALS_MIN: usize = 3;
const TRIALS_MAX: usize = 8;
/// The number of parts of a trial from whose differences the sampling error is estimated.
const BATCHES: usize = 4;
/// The shortest useful trial, in mean handle times.
const HANDLE_TIMES_MIN: f64 = 15.0;
/// The number of conversations per trial below which longer trials are better than more levels.
const TRIAL_SIZE: f64 = 1_000.0;
/// The weight of the uncorrected approximation, in conversations. It decides for classes that are rarely simulated.
const PRIOR_WEIGHT: f64 = 5.0;

/// An interval that is simulated on behalf of those with similar loads.
pub(super) struct Level {
    pub interval: usize,
    pub loads: Vec<Load>,
    /// The measured time of each trial.
    duration_s: f64,
}

/// The result of simulating a level.
pub(super) struct Calibration {
    /// The corrections of each class.
    pub corrections: Vec<[Correction; 2]>,
    pub conversations: u64,
}

/// Returns the squared distance between two intervals. The square root gives Poisson noise the same size at any load.
fn distance(a: &[Load], b: &[Load]) -> f64 {
    a.iter()
        .zip(b)
        .map(|(a, b)| (a.erlangs.sqrt() - b.erlangs.sqrt()).powi(2))
        .sum()
}

/// Returns the fewest conversations of a useful trial. A queue of patient customers takes longer to build up, so a short
/// trial would be too optimistic.
fn shortest_trial(model: &Model, loads: &[Load]) -> f64 {
    let conversations = |(class, load): (usize, &Load)| {
        let series = model.series_of(class);
        let patience = series.patience_s.unwrap_or(f64::INFINITY) / load.handle_s;
        let factor = if series.is_asynchronous {
            1.0
        } else {
            (patience / 2.0).clamp(1.0, 6.0)
        };
        HANDLE_TIMES_MIN * factor * load.erlangs
    };
    loads.iter().enumerate().map(conversations).sum()
}

/// Chooses levels by farthest-point traversal (Gonzalez 1985), weighted by volume, until the sample size is used up.
/// Every class with any load is active in at least one of them.
pub(super) fn choose_levels(model: &Model, loads: &[Vec<Load>]) -> Vec<Level> {
    let rates: Vec<f64> = loads.iter().map(|loads| loads.iter().map(Load::rate).sum()).collect();
    let shortest = |at: usize| shortest_trial(model, &loads[at]);
    let budget = f64::from(model.options.sample_size) / TRIALS_MIN as f64;
    let mut gaps = vec![1e12; loads.len()];
    let (mut chosen, mut cost) = (Vec::new(), 0.0);
    while chosen.len() < LEVELS_MIN || (cost < budget && chosen.len() < LEVELS_MAX) {
        let score = |at: &usize| gaps[*at] * rates[*at];
        let distinct = (0..loads.len()).filter(|at| rates[*at] > 0.0 && gaps[*at] > 1e-3);
        let Some(next) = distinct.max_by(|a, b| score(a).total_cmp(&score(b))) else {
            break;
        };
        for (gap, other) in gaps.iter_mut().zip(loads) {
            *gap = distance(other, &loads[next]).min(*gap);
        }
        chosen.push(next);
        cost += shortest(next).max(TRIAL_SIZE);
    }
    let erlangs = |at: &usize, class: usize| loads[*at][class].erlangs;
    for class in 0..model.classes.len() {
        if chosen.iter().all(|at| erlangs(at, class) == 0.0) {
            let active = (0..loads.len()).filter(|at| erlangs(at, class) > 0.0);
            chosen.extend(active.max_by(|a, b| erlangs(a, class).total_cmp(&erlangs(b, class))));
        }
    }
    let level = |interval: usize| {
        let size = (shortest(interval).max(TRIAL_SIZE) * budget / cost).max(shortest(interval));
        // The router also does periodic work, which would dominate in a nearly empty center.
        Level {
            interval,
            loads: loads[interval].clone(),
            duration_s: size / rates[interval].max(1.0 / 1_800.0),
        }
    };
    chosen.into_iter().map(level).collect()
}

/// One class's result in one trial.
struct Observation {
    /// The pool under the load that was actually drawn. Comparing with it removes much of the sampling error, as a
    /// control variate does.
    pool: Pool,
    batches: [Tally; BATCHES],
}

/// Simulates a level until the staff that `propose` returns for the corrections is close to the simulated staff.
pub(super) fn calibrate(
    model: &Model,
    level: &Level,
    propose: impl Fn(&[[Correction; 2]]) -> Vec<u32>,
) -> Result<Calibration, StaffingError> {
    let classes = 0..model.classes.len();
    let mut result = Calibration {
        corrections: vec![Default::default(); classes.len()],
        conversations: 0,
    };
    let mut evidence: Vec<Vec<Observation>> = classes.clone().map(|_| Vec::new()).collect();
    let mut staff = propose(&result.corrections);
    for trial in 1..=TRIALS_MAX {
        let observations = run_trial(model, level, &staff, trial, &mut result.conversations)?;
        for (class, new) in observations.into_iter().enumerate() {
            evidence[class].retain(|old| is_close(&old.pool, &new.pool));
            evidence[class].push(new);
            result.corrections[class] =
                [MISSED, ABANDONED].map(|measure| fit(model.series_of(class), &evidence[class], measure));
        }
        staff = propose(&result.corrections);
        let next = pools(model, &level.loads, &staff);
        let is_settled = |class: usize| evidence[class].iter().any(|old| is_close(&old.pool, &next[class]));
        if trial >= TRIALS_MIN && classes.clone().all(is_settled) {
            break;
        }
    }
    // Extra agents that did not achieve a goal are not required.
    for (class, corrections) in result.corrections.iter_mut().enumerate() {
        for (correction, limit) in corrections.iter_mut().zip(failure_limits(model.series_of(class))) {
            if correction.floor > limit {
                (correction.shift, correction.margin) = (0.0, 0.0);
            }
        }
    }
    Ok(result)
}

/// Returns whether two pools are so similar in size that one correction fits both.
fn is_close(a: &Pool, b: &Pool) -> bool {
    f64::from(a.agents.abs_diff(b.agents)) <= f64::from(a.agents.min(b.agents)).sqrt()
}

/// Returns a run without customers, in which `staff` is signed in and queues stay open or closed as in the level.
fn staffed_run<'a>(model: &Model, level: &Level, staff: &[u32], trial: usize) -> Run<'a> {
    let demand = model.demand;
    let mut policy = model.policy.clone();
    for calendar in policy.calendars.values_mut() {
        let is_open = open_ms(
            Some(calendar),
            demand.start_of(level.interval),
            demand.start_of(level.interval + 1),
        ) > 0;
        calendar.hours.clear();
        // A calendar is open beyond the period that it covers.
        calendar.covered_until_ms = if is_open {
            0
        } else {
            demand.start_ms + millis(2.0 * level.duration_s + DAY_S)
        };
    }
    let mut run = Run {
        policy,
        agents: Vec::new(),
        presence: Vec::new(),
        customers: Vec::new(),
    };
    for (group, &count) in model.groups.iter().zip(staff) {
        // Members can differ in capacity and skill level, so each trial takes another evenly spaced sample of them.
        for number in 0..count as usize {
            let size = group.members.len();
            let member = group.members[(number * size / count as usize + trial * size / TRIALS_MIN) % size];
            let index = run.agents.len();
            run.agents.push(AgentSettings {
                name: format!("agent-{index}"),
                warm_up_ms: 0,
                ..model.agents[member].clone()
            });
            let sign_in = Command::SignIn {
                agent: agent_id(index),
                presence: PresenceChange::Available,
            };
            run.presence.push(Input {
                at_ms: demand.start_ms,
                what: InputKind::Command(Box::new(sign_in)),
            });
        }
    }
    run
}

fn run_trial(
    model: &Model,
    level: &Level,
    staff: &[u32],
    trial: usize,
    conversations: &mut u64,
) -> Result<Vec<Observation>, StaffingError> {
    let start_ms = model.demand.start_ms;
    // Arrivals before and after the measured time give its first and last customers their usual competition.
    let (warm_up_s, end_s) = (0.08 * level.duration_s, 1.1 * level.duration_s);
    let batch_of = |at_ms: Millis| {
        let elapsed = ((at_ms - start_ms) as f64 / 1e3 - warm_up_s) / level.duration_s;
        (0.0..1.0)
            .contains(&elapsed)
            .then_some((elapsed * BATCHES as f64) as usize)
    };
    let mut run = staffed_run(model, level, staff, trial);
    let mut drawn = level.loads.clone();
    for (class, load) in level.loads.iter().enumerate().filter(|(_, load)| load.erlangs > 0.0) {
        let random = &mut random_stream(model, [level.interval, trial, class]);
        // Starting with the usual number of conversations in progress shortens the warm-up.
        for _ in 0..load.erlangs.round() as usize {
            run.customers
                .push(Customer::draw(model, class, start_ms, load.handle_s, random));
        }
        let (mut at_s, mut work_s) = (exponential(random) / load.rate(), 0.0);
        while at_s < end_s {
            let customer = Customer::draw(model, class, start_ms + millis(at_s), load.handle_s, random);
            work_s += customer.service_ms as f64 / 1e3 + model.series_of(class).accept_s;
            run.customers.push(customer);
            at_s += exponential(random) / load.rate();
        }
        if end_s > HANDLE_TIMES_MIN / 2.0 * load.handle_s {
            drawn[class].erlangs = work_s / end_s;
        }
    }
    *conversations += run.customers.len() as u64;
    let pools = pools(model, &drawn, staff).into_iter();
    let mut observations: Vec<_> = pools
        .map(|pool| Observation {
            pool,
            batches: Default::default(),
        })
        .collect();
    run.simulate(model, |customer, outcome| {
        if let Some(batch) = batch_of(customer.at_ms) {
            let due_ms = customer.at_ms + millis(model.series_of(customer.class).queueing_s);
            observations[customer.class].batches[batch].record(outcome, |at_ms| at_ms <= due_ms);
        }
    })?;
    Ok(observations)
}

/// Returns the correction with which the approximation predicts as many failures as were observed. Its margin comes
/// from the method of batch means.
fn fit(series: &Series, evidence: &[Observation], measure: usize) -> Correction {
    let size = |trial: &Observation| trial.batches.iter().map(|batch| batch.total).sum::<f64>();
    let total: f64 = evidence.iter().map(size).sum();
    if total == 0.0 {
        return Correction {
            margin: 1.0,
            ..Correction::default()
        };
    }
    let rate = |trial: &Observation, shift| trial.pool.failures(series, shift)[measure];
    let predicted = |shift| {
        evidence
            .iter()
            .map(|trial| size(trial) * rate(trial, shift))
            .sum::<f64>()
            / total
    };
    let failures: f64 = evidence
        .iter()
        .flat_map(|trial| &trial.batches)
        .map(|batch| batch.failures[measure])
        .sum();
    let uncorrected = predicted(0.0);
    let observed = (failures + PRIOR_WEIGHT * uncorrected) / (total + PRIOR_WEIGHT);
    let limit = LOG_FACTOR_MAX * f64::from(evidence[0].pool.servers).sqrt();
    let shift_for = |target: f64| {
        let (mut low, mut high) = (-limit, limit);
        while high - low > 1e-3 {
            let middle = f64::midpoint(low, high);
            *(if predicted(middle) < target {
                &mut low
            } else {
                &mut high
            }) = middle;
        }
        high
    };
    // Near 0 and 1, any shift fits, and a single conversation must not decide.
    let shift = if (observed - uncorrected).abs() * total < 1.0 {
        0.0
    } else {
        shift_for(observed)
    };
    let mut squares = 0.0;
    for trial in evidence {
        let rate = rate(trial, shift);
        squares += trial
            .batches
            .iter()
            .map(|batch| (batch.failures[measure] - rate * batch.total).powi(2))
            .sum::<f64>();
    }
    let batches = (evidence.len() * BATCHES) as u32;
    let variance = (squares * f64::from(batches) / f64::from(batches - 1)).max(total * observed * (1.0 - observed));
    let error = student(0.975, batches - 1) * variance.sqrt() / total;
    let is_unexplained = (observed - predicted(limit)) * total > 1.0;
    Correction {
        shift,
        margin: match error * total < 1.0 || is_unexplained {
            true => 0.0,
            false => (shift_for(observed + error.copysign(0.5 - observed)) - shift).abs(),
        },
        floor: if is_unexplained { observed } else { 0.0 },
    }
}

/// Returns the corrections of each class for an interval, by inverse distance weighting (Shepard 1968).
pub(super) fn interpolate(levels: &[Level], calibrations: &[Calibration], loads: &[Load]) -> Vec<[Correction; 2]> {
    // The constant lets levels that are almost alike average out their noise.
    let nearness: Vec<f64> = levels
        .iter()
        .map(|level| (distance(&level.loads, loads) + 0.1).powf(-1.5))
        .collect();
    let correction = |class: usize, measure: usize| {
        let weight = |at: usize| nearness[at] * levels[at].loads[class].rate() * levels[at].duration_s;
        let total = (0..levels.len()).map(weight).sum::<f64>().max(f64::MIN_POSITIVE);
        let mut sum = Correction::default();
        for (at, calibration) in calibrations.iter().enumerate() {
            let (own, share) = (calibration.corrections[class][measure], weight(at) / total);
            sum.shift += share * own.shift;
            sum.floor += share * own.floor;
            sum.margin = sum.margin.hypot(share * own.margin);
        }
        sum
    };
    (0..loads.len())
        .map(|class| [correction(class, MISSED), correction(class, ABANDONED)])
        .collect()
}
