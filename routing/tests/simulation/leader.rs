//! A simulated leader, whose queue manager is checked against the reference model.

use std::collections::{BTreeMap, VecDeque};

use routing::event::{AgentItemKind, Event};
use routing::ids::{AgentId, Channel, ConversationId, Millis};
use routing::invariants::Violation;
use routing::queue_manager::{Decision, DecisionId, DecisionOutcome, QueueManager};
use routing::rejection::Rejection;
use routing::settings::RoutingSettings;
use routing::state::Tenant;
use routing::view::Views;

use super::generators;
use super::log::{Log, Proposal};
use super::naive::{self, Naive};
use super::oracle::must;
use super::run::Counts;

/// The longest backoff after a rejected offer: 50 ms × 2^8.
const RESTS_MAX_MS: Millis = 12_800;

/// An offer that the queue manager has proposed and that is still being processed.
#[derive(Clone, Debug)]
struct Flight {
    conversation: ConversationId,
    agents: Vec<AgentId>,
    channel: Channel,
    /// Whether the queue manager has been told the offer's outcome (applied or unknown). The offer is still tracked
    /// until its events arrive or the queue manager catches up with the log.
    settled: bool,
}

/// The leader of one term, with its clock, pending proposals and queue manager.
#[derive(Debug)]
pub(super) struct Leader {
    pub term: u64,
    pub replica: usize,
    /// The offset of the leader's clock from simulation time, in milliseconds.
    pub clock_ms: i64,
    /// Whether the leader has lost its leadership. It keeps making decisions until it finds out.
    pub deposed: bool,
    /// The proposals that are not committed yet, in order.
    pub pending: VecDeque<Proposal>,
    /// The time of the queue manager's next scheduled wake-up.
    pub wakes_at_ms: Option<Millis>,
    /// Whether a delivery of newly applied log entries to the queue manager is already scheduled.
    pub hears: bool,
    manager: QueueManager,
    /// The number of log entries whose events the queue manager has received.
    heard: usize,
    barrier: Option<usize>,
    flights: BTreeMap<DecisionId, Flight>,
    /// The reference model, which receives the same events as the queue manager.
    model: Naive,
    /// The time of each conversation's last rejected offer.
    refused: BTreeMap<ConversationId, Millis>,
    refused_agents: BTreeMap<AgentId, Millis>,
}

impl Leader {
    /// Creates a leader whose queue manager starts from `tenant` as of log index `index`.
    pub(super) fn new(term: u64, replica: usize, clock_ms: i64, index: u64, tenant: &Tenant) -> Self {
        let views = tenant.views();
        let mut model = Naive::default();
        started_from(&mut model, &views);
        Self {
            term,
            replica,
            clock_ms,
            deposed: false,
            pending: VecDeque::new(),
            wakes_at_ms: None,
            hears: false,
            manager: QueueManager::starting_at(index, views),
            heard: index as usize,
            barrier: None,
            flights: BTreeMap::new(),
            model,
            refused: BTreeMap::new(),
            refused_agents: BTreeMap::new(),
        }
    }

    /// Converts simulation time to the time on this leader's skewed clock.
    pub(super) fn time_ms(&self, now_ms: Millis) -> Millis {
        now_ms.saturating_add_signed(self.clock_ms)
    }

    /// Delivers at most `entries` log entries to the queue manager, stopping at index `until`.
    pub(super) fn hear(&mut self, log: &Log, until: usize, entries: usize, counts: &mut Counts) {
        let until = until.min(self.heard.saturating_add(entries));
        while self.heard < until {
            let index = self.heard as u64 + 1;
            for event in log.applied[self.heard]
                .outcomes
                .iter()
                .flat_map(|outcome| &outcome.events)
            {
                self.manager.observe(index, event);
                counts.heard += 1;
                learn(&mut self.model, event);
                self.land(event);
            }
            self.heard += 1;
        }
        if self.barrier.is_some_and(|barrier| self.heard >= barrier) {
            self.barrier = None;
            self.manager.barrier_passed();
            self.flights.retain(|_, flight| !flight.settled);
        }
    }

    /// Returns whether the queue manager has received the events of all log entries up to index `until`.
    pub(super) fn has_heard(&self, until: usize) -> bool {
        self.heard >= until
    }

    /// Starts a read barrier, which completes once the queue manager has received the first `entries` log entries.
    pub(super) fn begin_barrier(&mut self, entries: usize) {
        self.barrier.get_or_insert(entries);
    }

    fn land(&mut self, event: &Event) {
        let (conversation, agent) = match event {
            Event::Assigned {
                conversation, agent, ..
            } => (*conversation, *agent),
            Event::Agent(item) => match &item.kind {
                AgentItemKind::Offered { conversation, .. } | AgentItemKind::Assigned { conversation, .. } => {
                    (*conversation, item.agent)
                }
                _ => return,
            },
            _ => return,
        };
        self.flights
            .retain(|_, flight| flight.conversation != conversation || !flight.agents.contains(&agent));
    }

    /// Asks the queue manager for up to `limit` decisions, and checks each against the reference model.
    ///
    /// # Errors
    /// Returns a violation in any of these cases:
    ///
    /// - The offered conversation is not waiting, or already has an offer in flight.
    /// - The agent is ineligible or at capacity.
    /// - An offer contradicts its explanation or is out of queue order.
    /// - A possible offer is not made.
    pub(super) fn decide(
        &mut self,
        now_ms: Millis,
        limit: usize,
        counts: &mut Counts,
    ) -> Result<Vec<Decision>, Violation> {
        let now_ms = self.time_ms(now_ms);
        let decisions = self.manager.decide(now_ms, limit);
        self.model.now_ms = self.model.now_ms.max(now_ms);
        let now_ms = self.model.now_ms;
        self.refused.retain(|_, at_ms| *at_ms + RESTS_MAX_MS > now_ms);
        self.refused_agents.retain(|_, at_ms| *at_ms + RESTS_MAX_MS > now_ms);
        self.model.reserved = (self.flights.values())
            .flat_map(|flight| {
                let one = |agent: &AgentId| (flight.conversation, *agent, flight.channel.clone());
                flight.agents.iter().map(one).collect::<Vec<_>>()
            })
            .collect();
        counts.decisions += decisions.len() as u64;
        counts.decisions_of_deposed += u64::from(self.deposed) * decisions.len() as u64;
        for decision in &decisions {
            if let Some((conversation, agents, explanation)) = generators::offer_of(&decision.command) {
                counts.audited += 1;
                let best = explanation.best.first().map(|best| best.0);
                must('F', best == agents.first().copied(), || {
                    format!("{decision:?} differs from its explanation")
                })?;
                self.audit(decision.id, conversation, agents)?;
            }
        }
        let rested = self.refused.is_empty() && self.refused_agents.is_empty();
        if decisions.len() < limit && rested && counts.happenings.is_multiple_of(3) {
            let next = self.model.clone().next();
            must('I', next.is_none(), || {
                let demand = next
                    .as_ref()
                    .and_then(|(conversation, _)| self.model.demands.get(conversation));
                format!("{next:?} could be offered at {now_ms}, but was not: {demand:?}")
            })?;
        }
        Ok(decisions)
    }

    fn audit(&mut self, id: DecisionId, conversation: ConversationId, agents: Vec<AgentId>) -> Result<(), Violation> {
        let model = &self.model;
        let under_way = model.reserved.iter().any(|(other, ..)| *other == conversation);
        must('C', !under_way, || {
            format!("{conversation} is offered while another offer is in flight")
        })?;
        let Some(demand) = model.demands.get(&conversation).cloned() else {
            return must('F', false, || format!("{conversation} is offered but is not waiting"));
        };
        for agent in &agents {
            let may = (model.supplies.get(agent)).is_some_and(|supply| model.eligible(&demand, supply));
            must(
                'D',
                may && !demand.held && !demand.awaits_pick && !demand.awaits_opening,
                || {
                    format!(
                        "{conversation} is offered to {agent}, who is not eligible: {demand:?}, {:?}",
                        model.supplies.get(agent)
                    )
                },
            )?;
        }
        if let Some(queue) = model.queues.get(&demand.queue) {
            let taken = agents.first().and_then(|agent| model.supplies.get(agent));
            let overtaken = model.demands.values().find(|other| {
                other.queue == demand.queue
                    && !other.held
                    && !other.awaits_pick
                    && !other.awaits_opening
                    && naive::before(queue, model.now_ms, other, &demand).is_lt()
                    && !self.refused.contains_key(&other.conversation)
                    && model
                        .reserved
                        .iter()
                        .all(|(under_way, ..)| *under_way != other.conversation)
                    && taken.is_some_and(|supply| model.eligible(other, supply))
            });
            must('J', overtaken.is_none(), || {
                format!("{demand:?} is offered to {agents:?} before {overtaken:?} in {queue:?}")
            })?;
        }
        match demand.only {
            Some(_) => _ = self.model.named.insert(conversation),
            None => _ = self.model.named.remove(&conversation),
        }
        let one = |agent: &AgentId| (conversation, *agent, demand.channel.clone());
        self.model.reserved.extend(agents.iter().map(one));
        let flight = Flight {
            conversation,
            agents,
            channel: demand.channel.clone(),
            settled: false,
        };
        self.flights.insert(id, flight);
        Ok(())
    }

    /// Reports a decision's outcome to the queue manager.
    pub(super) fn settle(&mut self, id: DecisionId, result: &DecisionOutcome, counts: &mut Counts) {
        let at_ms = self.model.now_ms;
        match result {
            DecisionOutcome::Applied => {}
            DecisionOutcome::Unknown => counts.unknown += 1,
            DecisionOutcome::Rejected(_) | DecisionOutcome::NotProposed => counts.decisions_refused += 1,
        }
        match result {
            DecisionOutcome::Applied | DecisionOutcome::Unknown => {
                if let Some(flight) = self.flights.get_mut(&id) {
                    flight.settled = true;
                }
            }
            DecisionOutcome::Rejected(why) => {
                if let Some(flight) = self.flights.remove(&id) {
                    self.refused.insert(flight.conversation, at_ms);
                    let of_agent = matches!(
                        why,
                        Rejection::NoCapacity { .. } | Rejection::WrongPresence { .. } | Rejection::UnknownAgent(_)
                    );
                    let agents = flight.agents.into_iter().filter(|_| of_agent);
                    self.refused_agents.extend(agents.map(|agent| (agent, at_ms)));
                }
            }
            DecisionOutcome::NotProposed => {
                if let Some(flight) = self.flights.remove(&id) {
                    self.refused.insert(flight.conversation, at_ms);
                }
            }
        }
        self.manager.settle(id, result.clone());
    }

    /// Returns the offers in flight as (conversation, agent, channel) tuples, for use by the reference model.
    pub(super) fn reserved(&self) -> Vec<(ConversationId, AgentId, Channel)> {
        let one = |flight: &Flight| {
            let (conversation, channel) = (flight.conversation, flight.channel.clone());
            let of = flight
                .agents
                .iter()
                .map(move |agent| (conversation, *agent, channel.clone()));
            of.collect::<Vec<_>>()
        };
        self.flights.values().flat_map(one).collect()
    }

    /// Returns whether no proposal or offer is in flight.
    pub(super) fn is_quiet(&self) -> bool {
        self.pending.is_empty() && self.flights.is_empty()
    }

    /// Returns the time of the queue manager's next wake-up, converted from this leader's skewed clock to simulation
    /// time.
    pub(super) fn next_wakeup_ms(&self) -> Option<Millis> {
        let wakes_ms = self.manager.next_wakeup()?;
        Some(wakes_ms.saturating_add_signed(-self.clock_ms))
    }

    /// Checks that the queue manager's state equals that of a new one built from `tenant`.
    pub(super) fn is_as_new(&mut self, tenant: &Tenant) -> Result<(), Violation> {
        let mut rebuilt = QueueManager::new(tenant.views());
        for manager in [&mut self.manager, &mut rebuilt] {
            manager.decide(self.model.now_ms, 0);
        }
        let (kept, made) = (self.manager.canonical_state(), rebuilt.canonical_state());
        must('I', kept == made, || {
            format!("the queue manager differs from a newly built one:\n{kept}\n{made}")
        })
    }
}

/// Loads a snapshot of the tenant's routing data into the reference model.
pub(super) fn started_from(model: &mut Naive, views: &Views) {
    let Views {
        queues,
        supplies,
        demands,
        routing,
        rates,
        ..
    } = views;
    model.queues = queues.iter().map(|view| (view.queue, view.clone())).collect();
    model.supplies = supplies.iter().map(|supply| (supply.agent, supply.clone())).collect();
    model.demands = (demands.iter())
        .map(|demand| (demand.conversation, demand.clone()))
        .collect();
    model.routing = RoutingSettings::clone(routing);
    model.rates = rates.iter().map(|rates| (rates.queue, *rates)).collect();
}

fn learn(model: &mut Naive, event: &Event) {
    match event {
        Event::Demand(demand) => _ = model.demands.insert(demand.conversation, demand.clone()),
        Event::DemandEnded { conversation } => _ = model.demands.remove(conversation),
        Event::Supply(supply) => _ = model.supplies.insert(supply.agent, supply.clone()),
        Event::SupplyEnded { agent } => _ = model.supplies.remove(agent),
        Event::Queue(view) => _ = model.queues.insert(view.queue, view.clone()),
        Event::QueueEnded { queue } => _ = model.queues.remove(queue),
        Event::Routing(settings) => model.routing = RoutingSettings::clone(settings),
        Event::Rates(rates) => _ = model.rates.insert(rates.queue, *rates),
        _ => {}
    }
}
