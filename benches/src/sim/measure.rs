//! Collects statistics from a running simulation, in batches of consecutive arrivals.

use routing::event::{CloseOutcome, Event};
use routing::ids::{ConversationId, Millis};
use routing::simulation::{Counts, End, Outcome, Sink};
use routing::state::Tenant;

use super::model::{Model, TICKS, arrival_of, group_of};
use super::statistics::Batches;

/// The length, batch count and seed of a simulation run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Size {
    /// The number of measured arrivals, excluding the warm-up.
    pub arrivals: u64,
    /// The number of batches into which the measured arrivals are divided.
    pub batches: u64,
    pub seed: u64,
}

impl Size {
    /// Returns the number of unmeasured warm-up arrivals, which are needed because the system starts empty.
    pub(super) fn warm_up(&self) -> u64 {
        self.arrivals / 50
    }

    /// Returns the total number of arrivals to simulate, including the warm-up. Extra arrivals at the end keep the load
    /// steady while the last measured customers are served.
    pub(super) fn all(&self) -> u64 {
        self.warm_up() + self.arrivals + self.arrivals / 200 + 1
    }

    fn batch_of(&self, arrival: u64) -> Option<usize> {
        let counted = arrival.checked_sub(self.warm_up())?;
        (counted < self.arrivals).then(|| (counted * self.batches / self.arrivals) as usize)
    }
}

/// The accumulated statistics of one customer class over one batch of consecutive arrivals.
#[derive(Clone, Copy, Debug, Default)]
struct ClassSums {
    arrivals: f64,
    waited: f64,
    wait: f64,
    abandoned: f64,
    in_target: f64,
    served: f64,
    service: f64,
    /// The queue length integrated over time. It is tracked from simulation events, independently of the routing
    /// state's own count.
    queue: f64,
}

#[derive(Clone, Debug)]
struct Batch {
    time: f64,
    /// The time integral of the total queue length, as counted by the routing state.
    queue: f64,
    classes: Vec<ClassSums>,
    /// The time integral of the number of conversations that each agent group is handling.
    busy: Vec<f64>,
}

/// A performance measure that the simulation can estimate. An optional index selects one customer class, and `None`
/// means all classes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Quantity {
    /// The probability that an arriving customer has to wait, P(W > 0).
    WaitProbability(Option<usize>),
    /// The mean wait of all customers, including those who abandon, `E[W]`.
    Wait(Option<usize>),
    /// The fraction of customers who abandon.
    Abandonment(Option<usize>),
    /// The fraction of all arriving customers who are answered within the target time.
    ServiceLevel(Option<usize>),
    /// The mean queue length `E[Q]`. The value for all classes comes from the routing state's own count.
    Queue(Option<usize>),
    /// One class's share of the mean queue length, `E[Qᵢ] / E[Q]`.
    QueueShare(usize),
    /// The fraction of an agent group's conversation capacity that is in use.
    Occupancy(usize),
    /// The given class's deviation from Little's law: the mean queue length minus the arrival rate times the mean wait.
    /// It should be 0 under any routing policy (Little 1961).
    LittlesLaw(usize),
    /// The given class's abandonment probability minus its abandonment rate times its mean wait. It should be 0 under
    /// any routing policy if patience is exponentially distributed.
    AbandonmentLaw(usize),
}

/// Observes a running simulation and accumulates statistics for each batch of consecutive arrivals.
pub(super) struct Measure {
    size: Size,
    target: u64,
    lambdas: Vec<f64>,
    mus: Vec<f64>,
    thetas: Vec<f64>,
    slots: Vec<f64>,
    queues: Vec<routing::ids::QueueId>,
    batches: Vec<Batch>,
    /// The batch of the most recent arrival, or `None` if that arrival is not measured.
    batch: Option<usize>,
    waiting: Vec<u32>,
    busy: Vec<u32>,
    /// The number of conversations that ended neither answered nor abandoned.
    strange: u64,
}

impl Measure {
    pub(super) fn new(model: &Model, size: Size) -> Self {
        let batch = Batch {
            time: 0.0,
            queue: 0.0,
            classes: vec![ClassSums::default(); model.classes.len()],
            busy: vec![0.0; model.groups.len()],
        };
        Self {
            size,
            target: (model.target * TICKS).round() as u64,
            lambdas: model.classes.iter().map(|class| class.rate.mean()).collect(),
            mus: model.classes.iter().map(|class| class.mu).collect(),
            thetas: model.classes.iter().map(|class| class.theta).collect(),
            slots: (0..model.groups.len()).map(|group| model.slots(group)).collect(),
            queues: model.queue_ids().collect(),
            batches: vec![batch; size.batches as usize],
            batch: None,
            waiting: vec![0; model.classes.len()],
            busy: vec![0; model.groups.len()],
            strange: 0,
        }
    }

    /// Returns whether every conversation was answered or abandoned, and no decision or action was rejected.
    pub(super) fn orderly(&self, counts: &Counts) -> bool {
        self.strange == 0 && counts.refused_decisions.is_empty() && counts.rejected_actions.is_empty()
    }

    /// Returns the per-batch sums and control variates for estimating `quantity`.
    pub(super) fn of(&self, quantity: Quantity) -> Batches {
        let sums = self
            .batches
            .iter()
            .map(|batch| self.of_batch(batch, quantity))
            .collect();
        let controls = match quantity {
            Quantity::LittlesLaw(_) | Quantity::AbandonmentLaw(_) => Vec::new(),
            _ => self.batches.iter().map(|batch| self.controls(batch)).collect(),
        };
        Batches { sums, controls }
    }

    /// Returns a batch's control variates, which reduce the variance of the estimates. They measure how far each
    /// class's arrival count and the total service time deviate from their expected values. Each has a mean of 0 under
    /// any routing policy.
    fn controls(&self, batch: &Batch) -> Vec<f64> {
        let excess_arrivals = batch
            .classes
            .iter()
            .zip(&self.lambdas)
            .map(|(sums, lambda)| sums.arrivals - lambda * batch.time);
        let work = batch
            .classes
            .iter()
            .zip(&self.mus)
            .map(|(sums, mu)| mu * sums.service - sums.served);
        excess_arrivals.chain([work.sum()]).collect()
    }

    fn of_batch(&self, batch: &Batch, quantity: Quantity) -> (f64, f64) {
        let sum = |class: Option<usize>, of: fn(&ClassSums) -> f64| match class {
            Some(class) => of(&batch.classes[class]),
            None => batch.classes.iter().map(of).sum(),
        };
        let of_arrivals = |class, of| (sum(class, of), sum(class, |c| c.arrivals));
        match quantity {
            Quantity::WaitProbability(class) => of_arrivals(class, |c| c.waited),
            Quantity::Wait(class) => of_arrivals(class, |c| c.wait),
            Quantity::Abandonment(class) => of_arrivals(class, |c| c.abandoned),
            Quantity::ServiceLevel(class) => of_arrivals(class, |c| c.in_target),
            Quantity::Queue(None) => (batch.queue, batch.time),
            Quantity::Queue(class) => (sum(class, |c| c.queue), batch.time),
            Quantity::QueueShare(class) => (sum(Some(class), |c| c.queue), sum(None, |c| c.queue)),
            Quantity::Occupancy(group) => (batch.busy[group], batch.time * self.slots[group]),
            Quantity::LittlesLaw(class) => {
                let (queue, wait) = (sum(Some(class), |c| c.queue), sum(Some(class), |c| c.wait));
                (queue - wait, batch.time)
            }
            Quantity::AbandonmentLaw(class) => {
                let (wait, arrivals) = of_arrivals(Some(class), |c| c.wait);
                (sum(Some(class), |c| c.abandoned) - self.thetas[class] * wait, arrivals)
            }
        }
    }

    fn waits(&mut self, conversation: ConversationId, more: bool) {
        let waiting = &mut self.waiting[arrival_of(conversation).1];
        *waiting = if more { *waiting + 1 } else { *waiting - 1 };
    }
}

impl Sink for Measure {
    fn ended(&mut self, outcome: &Outcome) {
        let (arrival, class) = arrival_of(outcome.conversation);
        let in_target = match outcome.end {
            End::Closed(CloseOutcome::Answered) => outcome.waited_ms <= self.target,
            End::Closed(CloseOutcome::Abandoned) => false,
            _ => return self.strange += 1,
        };
        let Some(batch) = self.size.batch_of(arrival) else {
            return;
        };
        let sums = &mut self.batches[batch].classes[class];
        sums.arrivals += 1.0;
        sums.waited += f64::from(u8::from(!outcome.offered_at_once));
        sums.wait += outcome.waited_ms as f64 / TICKS;
        sums.abandoned += f64::from(u8::from(outcome.answered_at_ms.is_none()));
        sums.in_target += f64::from(u8::from(in_target));
        if outcome.answered_at_ms.is_some() {
            sums.served += 1.0;
            sums.service += outcome.served_ms as f64 / TICKS;
        }
    }

    fn stood(&mut self, from_ms: Millis, until_ms: Millis, tenant: &Tenant) {
        let Some(batch) = self.batch else { return };
        let batch = &mut self.batches[batch];
        let time = (until_ms - from_ms) as f64 / TICKS;
        batch.time += time;
        let in_queues: u32 = self
            .queues
            .iter()
            .map(|queue| tenant.queue_counts(*queue).in_queue())
            .sum();
        batch.queue += time * f64::from(in_queues);
        for (sums, waiting) in batch.classes.iter_mut().zip(&self.waiting) {
            sums.queue += time * f64::from(*waiting);
        }
        for (sum, busy) in batch.busy.iter_mut().zip(&self.busy) {
            *sum += time * f64::from(*busy);
        }
    }

    fn event(&mut self, _: Millis, event: &Event) {
        match event {
            Event::Started { conversation, .. } => {
                self.batch = self.size.batch_of(arrival_of(*conversation).0);
                self.waits(*conversation, true);
            }
            Event::Assigned {
                conversation,
                agent,
                first,
                ..
            } => {
                self.busy[group_of(*agent)] += 1;
                if *first {
                    self.waits(*conversation, false);
                }
            }
            Event::Unassigned { agent, .. } => self.busy[group_of(*agent)] -= 1,
            Event::Closed {
                conversation,
                outcome: CloseOutcome::Abandoned,
                ..
            } => self.waits(*conversation, false),
            _ => {}
        }
    }
}
