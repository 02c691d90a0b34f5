//! A discrete-event simulation of a contact center. It runs the production [`State`] and [`QueueManager`] on a virtual
//! clock, with simulated customers and agents.
//!
//! ```text
//!   workload ──► due next? ──► State::apply ──► events ──► QueueManager::observe ─► decide ─┐
//!   people   ──►    ▲              ▲                                                        │
//!                   └─ clock       └──────── Offer, Fire, settle, until it is idle ─────────┘
//! ```
//!
//! The state handles waiting, offers, timers, abandonment and load, and the queue manager makes the routing decisions.
//! Both are driven as in a cluster, with one command per log entry. Only people are simulated. Customers arrive and may
//! abandon. Agents respond to offers, handle conversations and finish wrap-ups. Each [`Arrival`] specifies how long
//! these actions take.
//!
//! The simulation deliberately has no random numbers, floating-point arithmetic or wall clock, and does not model the
//! exchange of messages. The caller generates the workload and may choose any time scale. The same workload always
//! produces the same result.

mod outcome;
mod script;
#[cfg(test)]
mod tests;
mod visit;
mod workload;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

pub use outcome::{Counts, End, Outcome, Sink};
pub use workload::{Arrival, Input, InputKind, Patience, Reply, Service, Step, StepAction, shift};

use crate::command::{Author, Body, COMMAND_SCHEMA, Command, Envelope};
use crate::conversation::channels::ChannelAddress;
use crate::event::{AgentItemKind, CloseOutcome, ClosedConversation, Event, Receipt, TenantEvent, UnassignReason};
use crate::ids::{Channel, ConversationId, CustomerId, Millis, TenantId};
use crate::limits;
use crate::queue_manager::{DecisionOutcome, QueueManager};
use crate::rejection::Rejection;
use crate::state::{State, Tenant};
use crate::view::Views;
use visit::{PlannedAction, Visit};

const TENANT: TenantId = TenantId(1);
/// The maximum number of decisions to request from the queue manager in one round.
const DECISIONS_MAX: usize = 256;
/// The maximum number of routing rounds without the virtual clock advancing. Beyond this, the simulation assumes that
/// the queue manager is livelocked and fails.
const ROUNDS_MAX: u32 = 1_000_000;

/// An error that stops a contact center simulation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SimulationError {
    /// The state machine rejected a command that was setting up the simulation.
    #[error("a simulation setup command was rejected: {rejection} ({command})")]
    SetUp {
        /// The command, in its `Debug` format.
        command: String,
        /// The reason that the command was rejected.
        rejection: Rejection,
    },
    /// The workload's inputs are not in chronological order.
    #[error("the workload is not in chronological order: an input at {at_ms} ms follows one at {now_ms} ms")]
    Backwards {
        /// The virtual time of the workload input that was out of order, in milliseconds.
        at_ms: Millis,
        /// The virtual time that the simulation had already reached.
        now_ms: Millis,
    },
    /// The run was aborted because [`Sink::gives_up`] returned `true`.
    #[error("the simulation took too long and was aborted")]
    GivenUp,
    /// The queue manager produced decisions endlessly while the clock stood still. This indicates a bug in routing.
    #[error("the simulation is stuck at simulated time {at_ms} ms because routing never became idle; this is a bug")]
    NeverQuiet {
        /// The virtual time at which the simulation stalled.
        at_ms: Millis,
    },
}

/// A simulated contact center: one tenant, its queue manager, and its customers and agents.
#[derive(Debug)]
pub struct World {
    state: State,
    manager: QueueManager,
    index: u64,
    now_ms: Millis,
    /// The pending actions of customers and agents, ordered by due time and then by the order in which they were
    /// planned.
    planned: BinaryHeap<Reverse<(Millis, u64, ConversationId, PlannedAction)>>,
    intentions: u64,
    /// The number of workload inputs, planned actions and timer wakeups processed so far.
    happened: u64,
    visits: BTreeMap<ConversationId, Visit>,
    /// The evicted conversations that their customers will reopen.
    evicted: BTreeMap<ConversationId, ClosedConversation>,
    counts: Counts,
    events: Vec<TenantEvent>,
}

impl World {
    /// Creates a simulation with an empty tenant and the virtual clock set to `at_ms`.
    ///
    /// # Errors
    /// Returns [`SimulationError::SetUp`] if the state refuses to create the tenant, which is not expected to happen.
    pub fn new(at_ms: Millis) -> Result<Self, SimulationError> {
        let mut world = Self {
            state: State::new(),
            manager: QueueManager::new(Views::default()),
            index: 0,
            now_ms: at_ms,
            planned: BinaryHeap::new(),
            intentions: 0,
            happened: 0,
            visits: BTreeMap::new(),
            evicted: BTreeMap::new(),
            counts: Counts::default(),
            events: Vec::new(),
        };
        world.set_up(Command::PutTenant {
            name: "simulation".to_owned(),
        })?;
        Ok(world)
    }

    /// Applies a setup command, such as creating a queue or signing in an agent. Call this before [`Self::run`].
    ///
    /// # Errors
    /// Returns [`SimulationError::SetUp`] if the state rejects the command.
    pub fn set_up(&mut self, command: Command) -> Result<Receipt, SimulationError> {
        let description = format!("{command:?}");
        let result = self.apply(command, &mut NullSink);
        result.map_err(|rejection| SimulationError::SetUp {
            command: description,
            rejection,
        })
    }

    /// Runs a workload, reports the results to `sink`, and returns the run's counters.
    ///
    /// After the last input, the simulation continues until all conversations have ended, for at most
    /// [`limits::DURATION_MAX_MS`] of virtual time.
    ///
    /// # Errors
    /// Returns an error if the inputs are not in chronological order, the sink aborts the run, or the queue manager
    /// never becomes idle.
    pub fn run<W: IntoIterator<Item = Input>, S: Sink>(
        &mut self,
        workload: W,
        sink: &mut S,
    ) -> Result<Counts, SimulationError> {
        let mut arrivals = workload.into_iter().peekable();
        let mut last_input_ms = self.now_ms;
        loop {
            if sink.gives_up() {
                return Err(SimulationError::GivenUp);
            }
            self.run_until_idle(sink)?;
            let input_ms = arrivals.peek().map(|input| input.at_ms);
            last_input_ms = input_ms.unwrap_or(last_input_ms);
            let action_ms = self.planned.peek().map(|Reverse((at_ms, ..))| *at_ms);
            if input_ms.is_none() && self.visits.is_empty() && action_ms.is_none() {
                break;
            }
            let wakeup_ms = self.manager.next_wakeup();
            let Some(next_ms) = [input_ms, action_ms, wakeup_ms].into_iter().flatten().min() else {
                break;
            };
            if next_ms > last_input_ms.saturating_add(limits::DURATION_MAX_MS) {
                break;
            }
            self.pass_time(next_ms, sink);
            self.happened += 1;
            if action_ms.is_some_and(|at_ms| at_ms <= self.now_ms) {
                self.do_next(sink);
            } else if let Some(input) = arrivals.next_if(|input| input.at_ms <= next_ms) {
                if input.at_ms < self.now_ms {
                    let (at_ms, now_ms) = (input.at_ms, self.now_ms);
                    return Err(SimulationError::Backwards { at_ms, now_ms });
                }
                self.take(input, sink);
            }
        }
        for visit in std::mem::take(&mut self.visits)
            .into_values()
            .filter(|visit| !visit.is_reported)
        {
            sink.ended(&visit.outcome(self.now_ms, End::LeftOver));
        }
        Ok(self.counts.clone())
    }

    /// Returns the simulated state machine, with all commands so far applied.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Returns the simulation's only tenant, which [`Self::new`] creates.
    pub fn tenant(&self) -> Option<&Tenant> {
        self.state.tenant(TENANT)
    }

    /// Returns the queue manager that makes the simulation's routing decisions.
    pub fn queue_manager(&self) -> &QueueManager {
        &self.manager
    }

    /// Returns the current time of the virtual clock, in milliseconds.
    pub fn now_ms(&self) -> Millis {
        self.now_ms
    }

    fn pass_time<S: Sink>(&mut self, to_ms: Millis, sink: &mut S) {
        if to_ms > self.now_ms {
            if let Some(tenant) = self.state.tenant(TENANT) {
                sink.stood(self.now_ms, to_ms, tenant);
            }
            self.now_ms = to_ms;
        }
    }

    /// Applies the queue manager's decisions until it has none left, as a shard's leader does after each log entry.
    fn run_until_idle<S: Sink>(&mut self, sink: &mut S) -> Result<(), SimulationError> {
        for _ in 0..ROUNDS_MAX {
            let decisions = self.manager.decide(self.now_ms, DECISIONS_MAX);
            if decisions.is_empty() {
                return Ok(());
            }
            for decision in decisions {
                self.counts.offers += u64::from(matches!(decision.command, Command::Offer { .. }));
                let settled = match self.apply(decision.command, sink) {
                    Ok(_) => DecisionOutcome::Applied,
                    Err(rejection) => {
                        *self.counts.refused_decisions.entry(rejection.code()).or_default() += 1;
                        DecisionOutcome::Rejected(rejection)
                    }
                };
                self.manager.settle(decision.id, settled);
            }
        }
        Err(SimulationError::NeverQuiet { at_ms: self.now_ms })
    }

    fn apply<S: Sink>(&mut self, command: Command, sink: &mut S) -> Result<Receipt, Rejection> {
        self.index += 1;
        self.counts.commands += 1;
        let envelope = Envelope {
            schema: COMMAND_SCHEMA,
            tenant: TENANT,
            key: None,
            command,
        };
        let mut events = std::mem::take(&mut self.events);
        let result = self.state.apply(self.index, self.now_ms, &envelope, &mut events);
        for TenantEvent { event, .. } in events.drain(..) {
            self.manager.observe(self.index, &event);
            sink.event(self.now_ms, &event);
            self.apply_event(&event, sink);
        }
        self.events = events;
        result
    }

    fn take<S: Sink>(&mut self, input: Input, sink: &mut S) {
        match input.what {
            InputKind::Arrival(arrival) => self.arrive(*arrival, sink),
            InputKind::Command(command) => self.act(*command, sink),
            InputKind::Nothing => {}
        }
    }

    /// Applies a command from a customer, an agent or the workload. A rejection is counted and does not stop the
    /// simulation.
    fn act<S: Sink>(&mut self, command: Command, sink: &mut S) {
        if let Command::Reopen { conversation, .. } = &command
            && let Some(closed) = self.evicted.remove(conversation)
        {
            self.act(closed.into_restore(self.now_ms), sink);
        }
        if let Err(rejection) = self.apply(command, sink) {
            *self.counts.rejected_actions.entry(rejection.code()).or_default() += 1;
        }
    }

    fn arrive<S: Sink>(&mut self, mut arrival: Arrival, sink: &mut S) {
        self.counts.arrivals += 1;
        let id = arrival.conversation;
        let message = arrival.channel.is_asynchronous().then(|| inbound_message(&arrival));
        // Move the fields that only the state needs, so that the visit does not store a copy.
        let command = Command::StartConversation {
            conversation: id,
            channel: Channel(std::mem::take(&mut arrival.channel.0)),
            customer: CustomerId(std::mem::take(&mut arrival.customer.0)),
            attributes: std::mem::take(&mut arrival.attributes),
            tags: Default::default(),
            classification: std::mem::take(&mut arrival.classification),
            message: arrival.message.take(),
            schedule: arrival.schedule.take(),
            callback: arrival.callback.take(),
        };
        self.visits.insert(id, Visit::new(arrival, self.now_ms, self.happened));
        let result = match (self.apply(command, sink), message) {
            // Email and messaging wait in a closed or full queue, but only if they come from a channel account.
            (Err(Rejection::QueueClosed { .. } | Rejection::QueueFull(_)), Some(message)) => self.apply(message, sink),
            (result, _) => result,
        };
        if let Err(rejection) = result {
            let code = rejection.code();
            *self.counts.rejected_actions.entry(code).or_default() += 1;
            if let Some(visit) = self.visits.remove(&id) {
                sink.ended(&visit.outcome(self.now_ms, End::Refused(code)));
            }
        }
    }

    fn intend(&mut self, after_ms: u64, id: ConversationId, planned: PlannedAction) {
        self.intentions += 1;
        let at_ms = self.now_ms.saturating_add(after_ms);
        self.planned.push(Reverse((at_ms, self.intentions, id, planned)));
    }

    fn do_next<S: Sink>(&mut self, sink: &mut S) {
        let Some(Reverse((_, _, id, planned))) = self.planned.pop() else {
            return;
        };
        let visit = self.visits.get(&id);
        match planned {
            PlannedAction::Leaves => {
                let Some(visit) = visit.filter(|visit| visit.answered_at_ms.is_none()) else {
                    return;
                };
                let command = match visit.arrival.patience {
                    Patience::Disconnects(_) => Command::CustomerLeft { conversation: id },
                    _ => close(id, Author::Customer),
                };
                self.act(command, sink);
            }
            PlannedAction::Greets { agent, epoch } => {
                if visit.is_some_and(|visit| visit.agent == Some((agent, epoch))) {
                    let (author, media_type) = (Author::Agent { agent, epoch }, "text/plain".to_owned());
                    let text = "hello".to_owned();
                    let greeting = Command::PostMessage {
                        conversation: id,
                        author,
                        body: Body { media_type, text },
                    };
                    self.act(greeting, sink);
                }
            }
            PlannedAction::NextStep { step, begun } => {
                if visit.is_some_and(|visit| (visit.step, visit.begun) == (step, begun)) {
                    self.advance_script(id, sink);
                }
            }
            PlannedAction::EndsService { agent, epoch } => {
                if visit.is_some_and(|visit| visit.serving_since_ms.is_some() && visit.agent == Some((agent, epoch))) {
                    self.act(close(id, Author::Agent { agent, epoch }), sink);
                }
            }
            PlannedAction::Replies { agent, epoch, number } => {
                let Some(visit) = visit else { return };
                let declines = visit.arrival.replies.get(number as usize);
                let command = match declines.and_then(|reply| reply.declines.clone()) {
                    None => Command::AcceptOffer {
                        conversation: id,
                        agent,
                        epoch,
                    },
                    Some(reason) => Command::DeclineOffer {
                        conversation: id,
                        agent,
                        epoch,
                        reason,
                    },
                };
                self.act(command, sink);
            }
            PlannedAction::FinishesWrapUp { agent, epoch } => self.act(
                Command::FinishWrapUp {
                    conversation: id,
                    agent,
                    epoch,
                    disposition: None,
                },
                sink,
            ),
        }
    }

    /// Updates the simulator's record of the conversation that the event affects, and plans how its customer or agent
    /// reacts.
    fn apply_event<S: Sink>(&mut self, event: &Event, sink: &mut S) {
        match event {
            Event::Demand(demand) => {
                // The customer's patience runs from the start of the wait, which is later than the arrival for a
                // scheduled conversation.
                if let Some(visit) = self.visits.get_mut(&demand.conversation)
                    && let Some(after_ms) = visit.begins_to_wait()
                {
                    self.intend(after_ms, demand.conversation, PlannedAction::Leaves);
                }
            }
            Event::Agent(item) => {
                if let AgentItemKind::Offered {
                    conversation, epoch, ..
                } = item.kind
                    && let Some(visit) = self.visits.get_mut(&conversation)
                {
                    let number = visit.offered(self.now_ms, self.happened);
                    let after_ms = visit.arrival.replies.get(number as usize).map_or(0, |r| r.after_ms);
                    let agent = item.agent;
                    self.intend(after_ms, conversation, PlannedAction::Replies { agent, epoch, number });
                }
            }
            &Event::Assigned {
                conversation,
                queue,
                agent,
                epoch,
                waited_ms,
                first,
            } => {
                let Some(visit) = self.visits.get_mut(&conversation) else {
                    return;
                };
                if visit.offers == 0 {
                    visit.offered(self.now_ms, self.happened);
                }
                if first {
                    visit.answered_at_ms = Some(self.now_ms);
                    visit.waited_ms = waited_ms;
                    visit.queue = Some(queue);
                }
                let takes_ms = visit.assigned(self.now_ms, agent, epoch);
                let (after_ms, planned) = visit
                    .next_step()
                    .unwrap_or((takes_ms, PlannedAction::EndsService { agent, epoch }));
                self.intend(0, conversation, PlannedAction::Greets { agent, epoch });
                self.intend(after_ms, conversation, planned);
            }
            Event::Unassigned {
                conversation, reason, ..
            } if *reason != UnassignReason::Closed => {
                if let Some(visit) = self.visits.get_mut(conversation) {
                    visit.unassigned(self.now_ms);
                }
            }
            &Event::Closed {
                conversation,
                queue,
                outcome,
                waited_ms,
            } => {
                let Some(mut visit) = self.visits.remove(&conversation) else {
                    return;
                };
                if visit.answered_at_ms.is_none() {
                    visit.queue = queue;
                    visit.waited_ms = waited_ms;
                }
                if let (CloseOutcome::Answered, Some(after_ms), Some((agent, epoch))) =
                    (outcome, visit.arrival.wrap_up_ms, visit.agent)
                {
                    self.intend(after_ms, conversation, PlannedAction::FinishesWrapUp { agent, epoch });
                }
                self.closed(visit, outcome, sink);
            }
            Event::Archived {
                conversation,
                view,
                record,
            } if self.visits.contains_key(conversation) => {
                let (view, record) = ((**view).clone(), record.clone());
                self.evicted.insert(*conversation, ClosedConversation { view, record });
            }
            _ => {}
        }
    }
}

/// Returns an arrival as the first message of a new customer to a channel account.
fn inbound_message(arrival: &Arrival) -> Command {
    let sender = arrival.conversation.to_string();
    Command::ReceiveMessage {
        from: ChannelAddress {
            account: "simulation".into(),
            address: sender.as_str().into(),
        },
        claim: None,
        provider: arrival.conversation.0 as u64,
        thread: None,
        continues_recent: false,
        is_opt_out: false,
        conversation: arrival.conversation,
        channel: arrival.channel.clone(),
        customer: CustomerId(sender),
        attributes: arrival.attributes.clone(),
        classification: arrival.classification.clone(),
        body: arrival.message.clone().unwrap_or_else(|| Body {
            media_type: "text/plain".to_owned(),
            text: "hello".to_owned(),
        }),
        chat: None,
    }
}

fn close(conversation: ConversationId, by: Author) -> Command {
    Command::Close {
        conversation,
        by,
        disposition: None,
        resolved: None,
    }
}

/// A sink that discards all results, used during setup.
struct NullSink;

impl Sink for NullSink {
    fn ended(&mut self, _: &Outcome) {}
}
