//! Defines simulation cases, each a queueing model with its exact results, and runs them.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use planning::erlang::{Station, priority_waits};
use routing::event::Event;
use routing::ids::Millis;
use routing::settings::{CrossQueue, CrossQueueTerms};
use routing::simulation::{Counts, Outcome, Sink};
use routing::state::Tenant;

use super::chain;
use super::exact;
use super::measure::{Measure, Quantity, Size};
use super::model::{Class, Group, Model, Rate, START, TICKS};
use super::statistics::{Batches, Estimate};

/// A queueing model and the exact results that its simulation must reproduce.
pub(super) struct Case {
    pub title: String,
    pub model: Model,
    pub wanted: Expectation,
}

/// The exact results that a simulation must reproduce.
pub(super) enum Expectation {
    /// The steady-state mean of each listed quantity.
    Means(Vec<(Quantity, f64)>),
    /// The expected number of customers in service over one period of a sinusoidal arrival rate. Each entry in `at` is
    /// `(fraction of the period, exact mean)`.
    Load { period: f64, at: Vec<(f64, f64)> },
}

/// A quantity's simulated estimate and its exact value.
#[derive(Clone, Debug)]
pub(super) struct Row {
    pub name: String,
    pub simulated: Estimate,
    pub exact: f64,
}

/// The results of simulating one case.
pub(super) struct Run {
    pub title: String,
    pub arrivals: u64,
    pub rows: Vec<Row>,
    /// Whether the simulation ran without anomalies, such as a rejected command or a conversation outcome that the
    /// model does not allow.
    pub orderly: bool,
    pub took: Duration,
}

/// The parameters shared by all customer classes: the service rate µ, the abandonment rate θ, the number of agents and
/// the number of concurrent conversations per agent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rates {
    pub mu: f64,
    pub theta: f64,
    pub agents: u32,
    pub slots: u16,
}

impl Rates {
    fn station(&self, lambda: f64) -> Result<Station> {
        let station = Station {
            lambda,
            mu: self.mu,
            theta: self.theta,
            servers: self.agents * u32::from(self.slots),
        };
        ensure!(
            lambda > 0.0 && self.mu > 0.0 && self.theta >= 0.0 && station.servers > 0,
            "--lambda, --mu, --agents and --slots must be greater than 0, and --theta must not be negative"
        );
        ensure!(
            station.stable(),
            "the queue is unstable: lower the arrival rate below the service capacity, or let waiting customers \
             abandon by setting --theta, the abandonment rate (1 / mean patience)"
        );
        Ok(station)
    }

    fn class(&self, lambda: f64, queue: usize, priority: u8) -> Class {
        Class {
            rate: Rate::Constant(lambda),
            mu: self.mu,
            theta: self.theta,
            queue,
            priority,
        }
    }

    fn group(&self, agents: u32, serves: Vec<(usize, u16)>) -> Group {
        Group {
            agents,
            slots: self.slots,
            serves,
        }
    }

    fn about(&self, lambdas: &[f64]) -> String {
        let lambdas: Vec<String> = lambdas.iter().map(f64::to_string).collect();
        let theta = if self.theta > 0.0 {
            format!(", θ {}", self.theta)
        } else {
            String::new()
        };
        let slots = if self.slots == 1 {
            String::new()
        } else {
            format!(" × {} slots", self.slots)
        };
        let (lambdas, mu, agents) = (lambdas.join(" and "), self.mu, self.agents);
        format!("λ {lambdas}, µ {mu}{theta}, {agents} agents{slots}")
    }
}

/// Adds checks that must hold under any routing policy. Little's law is always checked. If customers can abandon, the
/// abandonment probability must also equal `theta` times the mean wait.
fn laws(wanted: &mut Vec<(Quantity, f64)>, classes: usize, theta: f64) {
    for class in 0..classes {
        wanted.push((Quantity::LittlesLaw(class), 0.0));
        if theta > 0.0 {
            wanted.push((Quantity::AbandonmentLaw(class), 0.0));
        }
    }
}

/// Builds an Erlang C case, or an Erlang A case if the abandonment rate is positive. `target` is the service level's
/// wait threshold.
pub(super) fn erlang(lambda: f64, rates: Rates, target: f64) -> Result<Case> {
    let station = rates.station(lambda)?;
    let long_run = station.long_run();
    let mut wanted = vec![
        (Quantity::WaitProbability(None), long_run.wait_probability),
        (Quantity::Wait(None), long_run.wait),
        (Quantity::ServiceLevel(None), station.service_level(target)),
        (Quantity::Occupancy(0), long_run.occupancy),
        (Quantity::Queue(None), long_run.queue),
    ];
    if rates.theta > 0.0 {
        wanted.insert(1, (Quantity::Abandonment(None), long_run.abandonment));
    }
    laws(&mut wanted, 1, rates.theta);
    let name = if rates.theta > 0.0 { "Erlang A" } else { "Erlang C" };
    Ok(Case {
        title: format!("{name}: {}, T {target:.3}", rates.about(&[lambda])),
        model: Model {
            classes: vec![rates.class(lambda, 0, 5)],
            groups: vec![rates.group(rates.agents, vec![(0, 0)])],
            queues: one_queue(),
            cross_queue: CrossQueue::default(),
            target,
        },
        wanted: Expectation::Means(wanted),
    })
}

/// Builds a case in which several customer classes share one queue and are served by priority (the V model). `lambdas`
/// holds each class's arrival rate, highest priority first.
pub(super) fn priorities(lambdas: &[f64], rates: Rates) -> Result<Case> {
    ensure!(
        (1..=10).contains(&lambdas.len()),
        "--lambda requires 1 to 10 rates, one per priority level"
    );
    let station = rates.station(lambdas.iter().sum())?;
    let (long_run, waits) = (station.long_run(), priority_waits(&station, lambdas));
    let mut wanted = vec![
        (Quantity::WaitProbability(None), long_run.wait_probability),
        (Quantity::Queue(None), long_run.queue),
    ];
    for (class, wait) in waits.iter().enumerate() {
        wanted.push((Quantity::Wait(Some(class)), *wait));
        if rates.theta > 0.0 {
            wanted.push((Quantity::Abandonment(Some(class)), rates.theta * wait));
        }
    }
    laws(&mut wanted, lambdas.len(), rates.theta);
    let class = |(number, lambda): (usize, &f64)| rates.class(*lambda, 0, 9 - number as u8);
    Ok(Case {
        title: format!("V model, strict priority: {}", rates.about(lambdas)),
        model: Model {
            classes: lambdas.iter().enumerate().map(class).collect(),
            groups: vec![rates.group(rates.agents, vec![(0, 0)])],
            queues: one_queue(),
            cross_queue: CrossQueue::default(),
            target: 1.0,
        },
        wanted: Expectation::Means(wanted),
    })
}

/// Builds an N model case. `dedicated` agents serve only class 1, and the rest serve both classes but prefer class 2.
pub(super) fn n_model(lambdas: [f64; 2], rates: Rates, dedicated: u32) -> Result<Case> {
    rates.station(lambdas[0] + lambdas[1])?;
    ensure!(
        rates.theta > 0.0,
        "the N model requires an abandonment rate (--theta), because its Markov chain is solved for a finite queue"
    );
    ensure!(
        0 < dedicated && dedicated < rates.agents,
        "--dedicated must be at least 1 and less than --agents"
    );
    let slots = u32::from(rates.slots);
    let flexible = rates.agents - dedicated;
    let exact = chain::n_model(lambdas, rates.mu, rates.theta, dedicated * slots, flexible * slots)?;
    let mut wanted = Vec::new();
    for class in 0..2 {
        wanted.push((Quantity::Wait(Some(class)), exact.wait[class]));
        wanted.push((Quantity::WaitProbability(Some(class)), exact.wait_probability[class]));
        wanted.push((Quantity::Occupancy(class), exact.occupancy[class]));
    }
    laws(&mut wanted, 2, rates.theta);
    Ok(Case {
        title: format!(
            "N model, {dedicated} agents dedicated to class 1: {}",
            rates.about(&lambdas)
        ),
        model: Model {
            classes: vec![rates.class(lambdas[0], 0, 5), rates.class(lambdas[1], 1, 5)],
            groups: vec![
                rates.group(dedicated, vec![(0, 0)]),
                rates.group(flexible, vec![(0, 1), (1, 0)]),
            ],
            queues: vec![ranked(1), ranked(0)],
            cross_queue: CrossQueue::StrictRank,
            target: 1.0,
        },
        wanted: Expectation::Means(wanted),
    })
}

/// Builds a case with two queues that share the same agents, where routing keeps the queue lengths in a fixed ratio.
/// `shares` is each queue's target fraction of all waiting customers. Ties go to the first queue, which has the higher
/// priority.
pub(super) fn fixed_ratio(lambdas: [f64; 2], shares: [f64; 2], rates: Rates) -> Result<Case> {
    let station = rates.station(lambdas[0] + lambdas[1])?;
    ensure!(
        rates.theta > 0.0,
        "the ratio model requires an abandonment rate (--theta), because its Markov chain is solved for a finite queue"
    );
    let ratios = shares.map(|share| (share * 1e6).round() as u32);
    ensure!(
        ratios[0] > 0 && ratios[1] > 0 && ratios[0] + ratios[1] == 1_000_000,
        "--shares must be two positive values that add up to 1"
    );
    let exact = chain::fixed_ratio(lambdas, rates.mu, rates.theta, station.servers, shares[0])?;
    let all = exact.queue[0] + exact.queue[1];
    let mut wanted = vec![
        (Quantity::WaitProbability(None), exact.wait_probability[0]),
        (Quantity::Queue(None), station.long_run().queue),
        (Quantity::QueueShare(0), exact.queue[0] / all),
    ];
    wanted.extend([0, 1].map(|class| (Quantity::Wait(Some(class)), exact.wait[class])));
    wanted.push((Quantity::Occupancy(0), exact.occupancy[0]));
    laws(&mut wanted, 2, rates.theta);
    let queue = |ratio| CrossQueueTerms {
        ratio,
        ..CrossQueueTerms::default()
    };
    let [first, second] = shares;
    Ok(Case {
        title: format!(
            "V model, fixed queue ratio {first} / {second}: {}",
            rates.about(&lambdas)
        ),
        model: Model {
            classes: vec![rates.class(lambdas[0], 0, 6), rates.class(lambdas[1], 1, 5)],
            groups: vec![rates.group(rates.agents, vec![(0, 0), (1, 0)])],
            queues: ratios.map(queue).to_vec(),
            cross_queue: CrossQueue::FixedQueueRatio,
            target: 1.0,
        },
        wanted: Expectation::Means(wanted),
    })
}

fn one_queue() -> Vec<CrossQueueTerms> {
    vec![CrossQueueTerms::default()]
}

fn ranked(rank: u8) -> CrossQueueTerms {
    CrossQueueTerms {
        rank,
        ..CrossQueueTerms::default()
    }
}

/// Builds a case with a sinusoidal arrival rate and unlimited agents (M_t/M/∞). It tests the arrival generator and the
/// routing state's count of active conversations.
pub(super) fn load(mean: f64, amplitude: f64, period: f64, mu: f64) -> Result<Case> {
    ensure!(
        mean > 0.0 && amplitude.abs() <= mean && period > 0.0 && mu > 0.0,
        "--mean, --period and --mu must be greater than 0, and the magnitude of --amplitude must not exceed --mean"
    );
    let omega = std::f64::consts::TAU / period;
    let quarters = (0..4).map(|quarter| f64::from(quarter) / 4.0);
    let at = quarters.map(|part| (part, exact::offered_load(mean, amplitude, omega, mu, part * period)));
    // Provide enough slots that no customer ever waits.
    let highest = (mean + amplitude.abs()) / mu;
    let slots = (highest + 20.0 * highest.sqrt() + 50.0).min(f64::from(u16::MAX)) as u16;
    let class = Class {
        rate: Rate::Sinusoid { mean, amplitude, omega },
        mu,
        theta: 0.0,
        queue: 0,
        priority: 5,
    };
    Ok(Case {
        title: format!("M_t/M/∞: λ(t) {mean} + {amplitude}·sin(2πt/{period}), µ {mu}"),
        model: Model {
            classes: vec![class],
            groups: vec![Group {
                agents: 1,
                slots,
                serves: vec![(0, 0)],
            }],
            queues: one_queue(),
            cross_queue: CrossQueue::default(),
            target: 1.0,
        },
        wanted: Expectation::Load {
            period,
            at: at.collect(),
        },
    })
}

impl Case {
    /// Simulates the case and returns each estimate together with its exact value.
    pub(super) fn run(&self, size: Size) -> Result<Run> {
        let began = Instant::now();
        let mut world = self.model.world()?;
        let customers = self.model.customers(size.all(), size.seed);
        let (rows, orderly) = match &self.wanted {
            Expectation::Means(wanted) => {
                let mut measure = Measure::new(&self.model, size);
                let counts = world.run(customers, &mut measure)?;
                let rows = wanted.iter().map(|&(quantity, exact)| Row {
                    name: self.name(quantity),
                    simulated: measure.of(quantity).estimate(),
                    exact,
                });
                (rows.collect(), measure.orderly(&counts))
            }
            Expectation::Load { period, at } => {
                let mut samples = Samples::new(*period, at, size.all());
                let counts = world.run(customers, &mut samples)?;
                let rows = at.iter().zip(&samples.taken).map(|(&(part, exact), taken)| Row {
                    name: format!("in service at t = {}", part * period),
                    simulated: taken.estimate(),
                    exact,
                });
                (rows.collect(), samples.orderly(&counts))
            }
        };
        Ok(Run {
            title: self.title.clone(),
            arrivals: size.arrivals,
            rows,
            orderly,
            took: began.elapsed(),
        })
    }

    fn name(&self, quantity: Quantity) -> String {
        let of = |class: Option<usize>| match class {
            Some(class) if self.model.classes.len() > 1 => format!(" of class {}", class + 1),
            _ => String::new(),
        };
        match quantity {
            Quantity::WaitProbability(class) => format!("P(W > 0){}", of(class)),
            Quantity::Wait(class) => format!("E[W]{}", of(class)),
            Quantity::Abandonment(class) => format!("P(abandon){}", of(class)),
            Quantity::ServiceLevel(class) => format!("service level{}", of(class)),
            Quantity::Queue(class) => format!("E[Q]{}", of(class)),
            Quantity::QueueShare(class) => format!("share of E[Q]{}", of(Some(class))),
            Quantity::Occupancy(group) if self.model.groups.len() > 1 => format!("occupancy of group {}", group + 1),
            Quantity::Occupancy(_) => "occupancy".to_owned(),
            Quantity::LittlesLaw(class) => format!("E[Q] − λE[W]{}", of(Some(class))),
            Quantity::AbandonmentLaw(class) => format!("P(abandon) − θE[W]{}", of(Some(class))),
        }
    }
}

/// Samples the number of customers in service at fixed points in each cycle of a sinusoidal arrival rate. The first
/// cycle is skipped as a warm-up.
struct Samples {
    period_ms: u64,
    moments_ms: Vec<u64>,
    taken: Vec<Batches>,
    begin_ms: u64,
    busy: u32,
    /// The number of customers still to arrive. Sampling stops after the last one, because the load then falls below
    /// what the model predicts.
    remaining: u64,
    waited: u64,
}

impl Samples {
    fn new(period: f64, at: &[(f64, f64)], remaining: u64) -> Self {
        Self {
            period_ms: (period * TICKS).round() as u64,
            moments_ms: at
                .iter()
                .map(|(part, _)| (part * period * TICKS).round() as u64)
                .collect(),
            taken: vec![Batches::default(); at.len()],
            begin_ms: (START * TICKS).round() as u64,
            busy: 0,
            remaining,
            waited: 0,
        }
    }

    fn orderly(&self, counts: &Counts) -> bool {
        self.waited == 0 && counts.refused_decisions.is_empty() && counts.rejected_actions.is_empty()
    }
}

impl Sink for Samples {
    fn ended(&mut self, outcome: &Outcome) {
        self.waited += u64::from(outcome.waited_ms > 0);
    }

    fn stood(&mut self, from_ms: Millis, until_ms: Millis, _: &Tenant) {
        if self.remaining == 0 {
            return;
        }
        // Take one sample for each occurrence of the sampling point in (from_ms, until_ms].
        for (moment_ms, taken) in self.moments_ms.iter().zip(&mut self.taken) {
            let first_ms = self.begin_ms + self.period_ms + moment_ms;
            let passed = |at_ms: Millis| at_ms.checked_sub(first_ms).map_or(0, |ms| ms / self.period_ms + 1);
            for _ in passed(from_ms)..passed(until_ms) {
                taken.sums.push((f64::from(self.busy), 1.0));
            }
        }
    }

    fn event(&mut self, _: Millis, event: &Event) {
        match event {
            Event::Started { .. } => self.remaining -= 1,
            Event::Assigned { .. } => self.busy += 1,
            Event::Unassigned { .. } => self.busy -= 1,
            _ => {}
        }
    }
}
