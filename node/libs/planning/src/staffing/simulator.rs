//! Generates random customers and runs them through the production router.

use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rand_distr::{Exp1, StandardNormal};
use routing::command::{Command, Principal};
use routing::ids::{AgentId, ConversationId, CustomerId, Millis};
use routing::settings::{AgentSettings, Policy};
use routing::simulation::{Arrival, End, Input, InputKind, Outcome, Patience, Reply, Service, Sink, World};
use routing::state::Tenant;

use super::approximation::{ABANDONED, MISSED};
use super::model::Model;
use super::output::StaffingError;

/// How long a run continues after its last input even if no agent is busy, for timers and impatient customers.
const RUN_OUT_MS: u64 = 2 * 3_600_000;

/// Returns the random numbers for one purpose. Scenarios with the same seed share them (common random numbers), so
/// their difference is less noisy than either result.
pub(super) fn random_stream(model: &Model, purpose: [usize; 3]) -> ChaCha8Rng {
    let [a, b, c] = purpose.map(|part| part as u64);
    let mut seed = [0; 32];
    seed.copy_from_slice(
        [model.options.seed.into(), a, b, c]
            .map(u64::to_le_bytes)
            .as_flattened(),
    );
    ChaCha8Rng::from_seed(seed)
}

pub(super) fn exponential(random: &mut ChaCha8Rng) -> f64 {
    random.sample(Exp1)
}

/// Draws from the lognormal distribution with a mean of 1.
pub(super) fn lognormal(random: &mut ChaCha8Rng, standard_deviation: f64) -> f64 {
    let variance = standard_deviation.powi(2).ln_1p();
    (variance.sqrt() * random.sample::<f64, _>(StandardNormal) - variance / 2.0).exp()
}

pub(super) fn millis(seconds: f64) -> u64 {
    (seconds * 1e3).round() as u64
}

pub(super) fn agent_id(index: usize) -> AgentId {
    AgentId(index as u128 + 1)
}

/// A simulated customer.
pub(super) struct Customer<'a> {
    pub at_ms: Millis,
    pub class: usize,
    /// The time from the assignment to the end of wrap-up.
    pub service_ms: u64,
    patience: Patience,
    classification: &'a routing::settings::Classification,
}

impl<'a> Customer<'a> {
    /// Draws a customer whose mean handle time, including the offer and wrap-up, is `handle_s`.
    pub(super) fn draw(model: &'a Model, class: usize, at_ms: Millis, handle_s: f64, random: &mut ChaCha8Rng) -> Self {
        let series = model.series_of(class);
        let factor = match model.options.handle_time_variation {
            Some(variation) => lognormal(random, variation),
            None => exponential(random),
        };
        let (wrap_up_s, patience) = (series.goals.wrap_up_s, exponential(random));
        let variants = &model.classes[class].variants;
        Self {
            at_ms,
            class,
            service_ms: millis((handle_s - series.accept_s - wrap_up_s) * factor + wrap_up_s),
            patience: series
                .patience_s
                .map_or(Patience::Endless, |mean_s| Patience::Closes(millis(mean_s * patience))),
            classification: &variants
                .choose_weighted(random, |(share, _)| *share)
                .unwrap_or(&variants[0])
                .1,
        }
    }

    fn input(&self, model: &Model, index: usize) -> Input {
        let channel = model.classes[self.class].channel.clone();
        let after_ms = millis(model.series_of(self.class).accept_s);
        let arrival = Arrival {
            customer: CustomerId(index.to_string()),
            service: Service::Takes(self.service_ms),
            patience: self.patience,
            replies: vec![Reply {
                after_ms,
                declines: None,
            }],
            ..Arrival::new(ConversationId(index as u128 + 1), channel, self.classification.clone())
        };
        Input {
            at_ms: self.at_ms,
            what: InputKind::Arrival(Box::new(arrival)),
        }
    }
}

/// One run of the router, which starts with the demand's first interval.
pub(super) struct Run<'a> {
    pub policy: Policy,
    /// The agents, whose IDs are given by [`agent_id`].
    pub agents: Vec<AgentSettings>,
    /// The agents' presence changes, in any order.
    pub presence: Vec<Input>,
    /// The customers, in any order.
    pub customers: Vec<Customer<'a>>,
}

impl Run<'_> {
    /// Simulates until every conversation has ended or cannot end, and passes each outcome to `record`.
    pub(super) fn simulate(
        mut self,
        model: &Model,
        mut record: impl FnMut(&Customer, WaitOutcome),
    ) -> Result<(), StaffingError> {
        // An offer that is accepted at once has the same effect, but costs another command.
        if model.series.iter().all(|series| series.accept_s == 0.0) {
            for queue in self.policy.queues.values_mut() {
                (queue.auto_accept, queue.parallel_offers) = (true, 1);
            }
        }
        let mut world = World::new(model.demand.start_ms)?;
        world.set_up(Command::ActivatePolicy {
            policy: Box::new(self.policy),
            expected: None,
            by: Principal::Admin("staffing".to_owned()),
            note: String::new(),
        })?;
        for (index, settings) in self.agents.into_iter().enumerate() {
            world.set_up(Command::PutAgent {
                agent: agent_id(index),
                settings,
            })?;
        }
        self.presence.sort_by_key(|input| input.at_ms);
        self.customers.sort_by_key(|customer| customer.at_ms);
        let last_change_ms = self.presence.last().map_or(0, |input| input.at_ms);
        let quiet_from_ms = self
            .customers
            .last()
            .map_or(0, |customer| customer.at_ms)
            .max(last_change_ms)
            + RUN_OUT_MS;
        let mut presence = self.presence.into_iter().peekable();
        let mut customers = self.customers.iter().enumerate().peekable();
        let inputs = std::iter::from_fn(|| {
            let next_ms = customers.peek().map_or(Millis::MAX, |(_, customer)| customer.at_ms);
            let change = presence.next_if(|input| input.at_ms <= next_ms);
            change.or_else(|| customers.next().map(|(index, customer)| customer.input(model, index)))
        });
        let mut recorder = Recorder {
            model,
            outcomes: vec![WaitOutcome::Waiting; self.customers.len()],
            quiet_from_ms,
            is_over: false,
        };
        let result = world.run(inputs, &mut recorder);
        model.control.report(0.0)?;
        if !recorder.is_over {
            result?;
        }
        self.customers
            .iter()
            .zip(recorder.outcomes)
            .for_each(|(customer, outcome)| record(customer, outcome));
        Ok(())
    }
}

/// How and when a customer's wait ended.
#[derive(Clone, Copy)]
pub(super) enum WaitOutcome {
    Answered(Millis),
    /// The customer abandoned or was turned away.
    Lost(Millis),
    Waiting,
}

struct Recorder<'a> {
    model: &'a Model<'a>,
    outcomes: Vec<WaitOutcome>,
    /// The time from which the run ends as soon as no agent is busy.
    quiet_from_ms: Millis,
    is_over: bool,
}

impl Sink for Recorder<'_> {
    fn ended(&mut self, outcome: &Outcome) {
        self.outcomes[outcome.conversation.0 as usize - 1] = match outcome.answered_at_ms {
            Some(at_ms) => WaitOutcome::Answered(at_ms),
            None if outcome.end == End::LeftOver => WaitOutcome::Waiting,
            None => WaitOutcome::Lost(outcome.ended_at_ms),
        };
    }

    fn stood(&mut self, from_ms: Millis, _: Millis, tenant: &Tenant) {
        // Email that is left after the last shift would otherwise keep the router's timers running for a month.
        self.is_over = from_ms >= self.quiet_from_ms && tenant.counts().assigned + tenant.counts().offered == 0;
    }

    fn gives_up(&self) -> bool {
        self.is_over || self.model.control.report(0.0).is_err()
    }
}

/// Counts of simulated conversations.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Tally {
    pub total: f64,
    /// The numbers of missed and of abandoned conversations.
    pub failures: [f64; 2],
}

impl Tally {
    pub(super) fn record(&mut self, outcome: WaitOutcome, is_in_time: impl Fn(Millis) -> bool) {
        self.total += 1.0;
        self.failures[MISSED] += f64::from(!matches!(outcome, WaitOutcome::Answered(at_ms) if is_in_time(at_ms)));
        self.failures[ABANDONED] += f64::from(matches!(outcome, WaitOutcome::Lost(_)));
    }
}
