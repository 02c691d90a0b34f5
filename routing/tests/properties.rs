//! A property test of the state and the queue manager together. It applies random commands, delays, loses and
//! duplicates decisions, and replaces the queue manager at random.
//!
//! The invariants must hold after every command, and every offer must match the reference model. At the end, no
//! conversation may wait while an eligible agent is free, and replaying the log must produce identical bytes.
//! Each case runs in one of the log versions.

#[path = "oracle/naive_report.rs"]
mod naive_report;

use std::collections::{BTreeMap, VecDeque};

use self::naive_report::NaiveReport;
use crate::simulation::harness::generators::{self, TestStep, test_step};
use crate::simulation::harness::naive::Naive;
use proptest::prelude::*;
use routing::command::{COMMAND_SCHEMA, Command, Envelope, IdempotencyKey, Principal, Timer, VERSION};
use routing::event::{AgentItem, AgentItemKind, ClosedConversation, Event, TenantEvent};
use routing::ids::{AgentId, Channel, ConversationId, Millis, TenantId};
use routing::invariants::results::ResultHistory;
use routing::invariants::{self, History};
use routing::queue_manager::{Decision, DecisionOutcome, QueueManager};
use routing::rejection::Rejection;
use routing::report::{Metrics, ResultKind, Results, RowKey, Subject, WaitScope};
use routing::response::RESPONSES_SINCE;
use routing::state::{State, Tenant};
use routing::view::Views;

const TENANT: TenantId = TenantId(7);

/// A routing decision that the queue manager has proposed and that is still being processed.
#[derive(Clone, Debug)]
struct Flight {
    decision: Decision,
    channel: Option<Channel>,
    landed: bool,
    result: Option<DecisionOutcome>,
}

impl Flight {
    fn offer(&self) -> Option<(ConversationId, Vec<AgentId>, Channel)> {
        let (conversation, agents, _) = generators::offer_of(&self.decision.command)?;
        Some((conversation, agents, self.channel.clone()?))
    }
}

/// The test environment: the state, the log and the queue manager, plus the events and decisions in flight between
/// them.
struct World {
    state: State,
    history: History,
    results: ResultHistory,
    /// The results of the conversations that have left memory.
    evicted: Vec<Results>,
    log: Vec<(u64, Millis, Envelope)>,
    /// The KPIs as recomputed from events, for comparison with those that the state counted.
    report: NaiveReport,
    left: BTreeMap<RowKey, Metrics>,
    now_ms: Millis,
    manager: QueueManager,
    heard: Naive,
    unheard: VecDeque<(u64, Event)>,
    flights: Vec<Flight>,
    /// Decisions whose reported outcome still awaits confirmation. A decision is confirmed when its events arrive or
    /// the queue manager catches up with the log.
    settled: Vec<Flight>,
    /// Whether staff update and merge conversations. The reference model of the KPIs does not cover these commands.
    triages: bool,
}

impl World {
    fn new(version: u16) -> Self {
        let mut world = Self {
            state: State::new(),
            history: History::default(),
            results: ResultHistory::default(),
            evicted: Vec::new(),
            log: Vec::new(),
            report: NaiveReport::default(),
            left: BTreeMap::new(),
            // Start just before the end of a 15-minute reporting interval.
            now_ms: 1_790_000,
            manager: QueueManager::new(Views::default()),
            heard: Naive::default(),
            unheard: VecDeque::new(),
            flights: Vec::new(),
            settled: Vec::new(),
            triages: false,
        };
        world.state.enter(version);
        world
            .apply(Command::PutTenant { name: "t".into() }, None)
            .expect("a tenant");
        for command in generators::setting_up() {
            world
                .apply(command.clone(), None)
                .unwrap_or_else(|why| panic!("{command:?}: {why}"));
        }
        world
    }

    fn tenant(&self) -> &Tenant {
        self.state.tenant(TENANT).expect("the tenant exists")
    }

    /// Appends a command to the log, applies it and checks all invariants.
    fn apply(&mut self, command: Command, key: Option<IdempotencyKey>) -> Result<(), Rejection> {
        let envelope = Envelope {
            schema: COMMAND_SCHEMA,
            tenant: TENANT,
            key,
            command,
        };
        let index = self.log.len() as u64 + 1;
        self.log.push((index, self.now_ms, envelope.clone()));
        let before = self.state.rows_hash();
        let mut events = Vec::new();
        let result = self.state.apply(index, self.now_ms, &envelope, &mut events);
        if let Err(why) = &result {
            assert!(events.is_empty(), "a rejected command emitted events: {why}");
            assert_eq!(
                self.state.rows_hash(),
                before,
                "rejected ({why}), but changed rows: {envelope:?}"
            );
        }
        let emitted: Vec<Event> = events.iter().map(|emitted| emitted.event.clone()).collect();
        if !self.triages {
            self.report.hear(self.now_ms, &emitted);
        }
        for TenantEvent { event, .. } in events {
            if let Event::ReportClosed { key, metrics } = &event {
                self.left.entry(key.clone()).or_default().add(metrics);
            }
            if let Event::Archived { view, record, .. } = &event {
                let (view, record) = ((**view).clone(), record.clone());
                let summary = ClosedConversation { view, record }.into_summary();
                self.evicted.push(summary.expect("the record is valid").results);
            }
            self.history
                .observe(&event)
                .unwrap_or_else(|violation| panic!("{violation} after {envelope:?}"));
            self.unheard.push_back((index, event));
        }
        let tenant = self.state.tenant(TENANT).expect("the tenant exists");
        let checked = invariants::check(&self.state)
            .and_then(|()| self.history.check(tenant))
            .and_then(|()| self.results.check(tenant));
        checked.unwrap_or_else(|violation| panic!("{violation} after {envelope:?}"));
        result.map(|_| ())
    }

    /// Delivers the events of up to `entries` log entries to the queue manager.
    fn hear(&mut self, entries: usize) {
        for _ in 0..entries {
            let Some(&(index, _)) = self.unheard.front() else {
                return;
            };
            while let Some((_, event)) = self.unheard.pop_front_if(|(at, _)| *at == index) {
                self.manager.observe(index, &event);
                learn(&mut self.heard, &event);
                if let Event::Agent(AgentItem { agent, kind, .. }) = &event
                    && let AgentItemKind::Offered { conversation, .. } | AgentItemKind::Assigned { conversation, .. } =
                        kind
                {
                    for flight in self.flights.iter_mut().chain(&mut self.settled) {
                        flight.landed |= flight
                            .offer()
                            .is_some_and(|(c, agents, _)| c == *conversation && agents.contains(agent));
                    }
                }
            }
        }
    }

    /// Commits a pending decision to the log. If `taken` is false, drops the decision as if it had been lost.
    fn commit(&mut self, at: usize, taken: bool) {
        let open: Vec<usize> = (0..self.flights.len())
            .filter(|&i| self.flights[i].result.is_none())
            .collect();
        if open.is_empty() {
            return;
        }
        let at = open[at % open.len()];
        let result = match taken.then(|| self.apply(self.flights[at].decision.command.clone(), None)) {
            None => DecisionOutcome::Unknown,
            Some(Ok(())) => DecisionOutcome::Applied,
            Some(Err(why)) => DecisionOutcome::Rejected(why),
        };
        self.flights[at].result = Some(result);
    }

    fn settle(&mut self, at: usize, lost: bool) {
        let done: Vec<usize> = (0..self.flights.len())
            .filter(|&i| self.flights[i].result.is_some())
            .collect();
        if done.is_empty() {
            return;
        }
        let flight = self.flights.remove(done[at % done.len()]);
        let result = if lost {
            DecisionOutcome::Unknown
        } else {
            flight.result.clone().expect("it has an outcome")
        };
        if matches!(result, DecisionOutcome::Rejected(_)) {
            // Deliver the cause of the rejection first. Otherwise the queue manager backs off, unlike the oracle.
            self.hear(usize::MAX);
        }
        self.manager.settle(flight.decision.id, result.clone());
        if matches!(result, DecisionOutcome::Applied | DecisionOutcome::Unknown) {
            self.settled.push(flight);
        }
    }

    fn barrier(&mut self) {
        self.hear(usize::MAX);
        self.manager.barrier_passed();
        self.settled.clear();
    }

    /// Simulates a failover. The new queue manager starts from the state and knows nothing about pending decisions.
    fn fail_over(&mut self) {
        let views = self.tenant().views();
        self.heard = Naive::default();
        for event in as_events(&views) {
            learn(&mut self.heard, &event);
        }
        self.heard.turns.clone_from(&views.turns.last);
        self.heard.passes.clone_from(&views.turns.passes);
        self.heard.pass = views.turns.pass;
        self.manager = QueueManager::starting_at(self.state.index(), views);
        self.flights.clear();
        self.settled.clear();
        // Undelivered events are at or below the start index, so the new queue manager must ignore them.
        for (index, event) in std::mem::take(&mut self.unheard) {
            self.manager.observe(index, &event);
        }
    }

    fn decide(&mut self, limit: usize) -> usize {
        self.settled.retain(|flight| !flight.landed);
        self.heard.now_ms = self.now_ms;
        let decisions = self.manager.decide(self.now_ms, limit);
        let made = decisions.len();
        let under_way = self.flights.iter().chain(&self.settled).filter(|flight| !flight.landed);
        let reserved = under_way
            .filter_map(Flight::offer)
            .flat_map(|(conversation, agents, channel)| {
                agents
                    .into_iter()
                    .map(move |agent| (conversation, agent, channel.clone()))
            });
        self.heard.reserved = reserved.collect();
        for decision in decisions {
            let mut channel = None;
            if let Some((conversation, agents, explanation)) = generators::offer_of(&decision.command) {
                assert_eq!(explanation.best.first().map(|best| best.0), agents.first().copied());
                let wanted = self.heard.next();
                assert_eq!(
                    Some((conversation, agents)),
                    wanted,
                    "the reference model chose a different conversation or agent"
                );
                let demand = self.heard.demands.get(&conversation);
                channel = demand.map(|demand| demand.channel.clone());
            }
            self.flights.push(Flight {
                decision,
                channel,
                landed: false,
                result: None,
            });
        }
        if made < limit {
            assert_eq!(self.heard.next(), None, "a conversation waits while an agent is free");
        }
        made
    }

    fn step(&mut self, step: &TestStep) {
        match step {
            TestStep::Pass(ms) => self.now_ms += u64::from(*ms),
            TestStep::Decide(limit) => _ = self.decide(usize::from(*limit)),
            TestStep::Commit(at) => self.commit(usize::from(*at), true),
            TestStep::Lose(at) => self.commit(usize::from(*at), false),
            TestStep::Repeat(at) => {
                // Commit the same decision twice. The duplicate is rejected, or does what the first one did not.
                if let Some(flight) = self.flights.get(usize::from(*at) % self.flights.len().max(1)) {
                    let command = flight.decision.command.clone();
                    let _ = self.apply(command, None);
                }
            }
            TestStep::Hear(entries) => self.hear(usize::from(*entries)),
            TestStep::Settle(at) => self.settle(usize::from(*at), false),
            TestStep::Forget(at) => self.settle(usize::from(*at), true),
            TestStep::Barrier => self.barrier(),
            TestStep::FailOver => self.fail_over(),
            TestStep::Do(act, who) => {
                if let Some(command) = act.command(self.tenant(), self.log.len(), self.now_ms) {
                    if !self.triages
                        && matches!(
                            command,
                            Command::UpdateConversation { .. }
                                | Command::MergeConversations { .. }
                                | Command::SetAgentDisabled { .. }
                        )
                    {
                        return;
                    }
                    let key = who.map(|instance| IdempotencyKey {
                        principal: Principal::Admin("p".into()),
                        instance: 1,
                        number: u64::from(instance),
                    });
                    let _ = self.apply(command, key);
                }
            }
        }
    }

    /// Runs without faults until nothing is left to decide, then compares the queue manager with a newly built one.
    fn quiet(&mut self) {
        while !self.flights.is_empty() {
            self.commit(0, true);
            self.settle(0, false);
        }
        self.barrier();
        for round in 0.. {
            assert!(round < 10_000, "the queue manager never becomes idle");
            // Backoffs from earlier rejections may still be running.
            self.now_ms = self
                .manager
                .next_wakeup()
                .filter(|at| *at < self.now_ms + 30_000 && round < 50)
                .unwrap_or(0)
                .max(self.now_ms);
            if self.decide(16) == 0 && self.manager.next_wakeup().is_none_or(|at| at > self.now_ms) {
                break;
            }
            // A timer can invalidate decisions of the same round. No other rejection is allowed.
            let fired = |flight: &Flight| matches!(flight.decision.command, Command::Fire { .. });
            let may_refuse = self.flights.iter().any(fired);
            while !self.flights.is_empty() {
                self.commit(0, true);
                let Flight { decision, result, .. } = &self.flights[0];
                let agreed = may_refuse || *result == Some(DecisionOutcome::Applied);
                assert!(agreed, "state and queue manager disagree: {decision:?} {result:?}");
                self.settle(0, false);
            }
            self.hear(usize::MAX);
        }
        let views = self.tenant().views();
        // Advance both to the same time, because agents' rate limits depend on it.
        let mut rebuilt = QueueManager::new(views.clone());
        for manager in [&mut self.manager, &mut rebuilt] {
            manager.decide(self.now_ms, 0);
        }
        assert_eq!(self.manager.canonical_state(), rebuilt.canonical_state());
        // Repeat the check on the state's own views, regardless of what the queue manager has observed.
        let mut naive = Naive {
            reserved: Vec::new(),
            now_ms: self.now_ms,
            turns: self.heard.turns.clone(),
            ..Naive::default()
        };
        for event in as_events(&views) {
            learn(&mut naive, &event);
        }
        assert_eq!(naive.next(), None, "a conversation waits while an agent is free");
    }

    /// Ends the current reporting interval, which adds every agent's time to the report.
    fn close_quarter(&mut self) {
        let due = self
            .tenant()
            .views()
            .timers
            .into_iter()
            .find(|due| due.timer == Timer::QuarterHour);
        if let Some(due) = due {
            self.now_ms = self.now_ms.max(due.at_ms);
            let timer = due.timer;
            self.apply(Command::Fire { timer }, None).expect("it is due");
        }
    }

    /// Asserts that the state's report matches the KPIs recomputed from events. The report includes both the rows
    /// already emitted and those still stored.
    fn kpis(&mut self) {
        let mut counted = std::mem::take(&mut self.left);
        for (key, metrics) in self.tenant().report() {
            counted.entry(key.clone()).or_default().add(metrics);
        }
        // Whatever happened, no tag may have lost more than it gained.
        for (key, lost) in &counted {
            let mut key = key.clone();
            if let Subject::Tag { retracted, .. } = &mut key.subject
                && std::mem::take(retracted)
            {
                let gained = &counted[&key];
                let lost = lost.visits.list().chain(lost.work.list());
                let mut pairs = lost.zip(gained.visits.list().chain(gained.work.list()));
                assert!(pairs.all(|(lost, gained)| lost <= gained), "{key:?}");
            }
        }
        counted.retain(|key, _| {
            !key.subject.is_retraction() && !matches!(key.subject, Subject::Tag { .. } | Subject::Load { .. })
        });
        self.report.end(self.state.at_ms());
        if self.state.version() >= RESPONSES_SINCE {
            // The reference model has the waits of version 1. `waits_balance` checks those of later versions.
            for rows in [&mut counted, &mut self.report.rows] {
                rows.retain(|key, _| !matches!(key.subject, Subject::Visits { .. } | Subject::Customers { .. }));
            }
        }
        naive_report::compare(&self.report, &counted);
    }

    /// Asserts that no more waits have ended than began, and that only open conversations account for the difference.
    fn waits_balance(&self) {
        let (mut queues, mut customers) = (Metrics::default(), Metrics::default());
        let mut add = |key: &RowKey, metrics: &Metrics| match key.subject {
            Subject::Visits { .. } => queues.add(metrics),
            Subject::Customers { .. } => customers.add(metrics),
            _ => {}
        };
        for (key, metrics) in &self.left {
            add(key, metrics);
        }
        for (key, metrics) in self.tenant().report() {
            add(key, metrics);
        }
        let open = self
            .tenant()
            .conversations(None)
            .filter(|view| view.ended_at_ms.is_none())
            .count() as u64;
        for visits in [&queues.visits, &customers.visits] {
            let began = visits.arrived + visits.moved_in;
            let ended = visits.answered + visits.abandoned + visits.canceled + visits.snoozed + visits.moved_out;
            assert!((ended..=ended + open).contains(&began), "{open} open: {visits:?}");
        }
        if self.state.version() >= RESPONSES_SINCE {
            self.results_match(&queues, WaitScope::Queue);
            self.results_match(&customers, WaitScope::Customer);
        }
    }

    /// Asserts that the conversations' results add up to the waits and first responses that the KPIs `counted`.
    fn results_match(&self, counted: &Metrics, scope: WaitScope) {
        let tenant = self.tenant();
        let summaries = (tenant.conversations(None)).filter_map(|view| tenant.summary(view.conversation));
        let in_memory = Vec::from_iter(summaries.map(|summary| summary.results));
        // The number and the total duration of answered waits, of abandoned waits and of first responses.
        let mut sums = [(0_u64, 0_u64); 3];
        for (.., kind) in in_memory.iter().chain(&self.evicted).flat_map(Results::iter) {
            let (index, ms) = match kind {
                ResultKind::Wait(wait) if [scope, WaitScope::Both].contains(&wait.scope) => {
                    (usize::from(!wait.is_answered), wait.waited_ms)
                }
                ResultKind::FirstResponse(ms) => (2, *ms),
                _ => continue,
            };
            sums[index] = (sums[index].0 + 1, sums[index].1 + ms);
        }
        let (visits, work) = (&counted.visits, &counted.work);
        let kpis = [
            (visits.answered, visits.answered_wait_ms),
            (visits.abandoned, visits.abandoned_wait_ms),
            (work.replied, work.first_reply_ms),
        ];
        assert_eq!(sums, kpis, "{scope:?}");
    }

    /// Asserts that replaying the log, with or without a snapshot halfway, produces an identical state.
    fn replay(&self) {
        let mut again = State::new();
        again.enter(self.state.version());
        let mut half = None;
        for (at, (index, at_ms, envelope)) in self.log.iter().enumerate() {
            if at == self.log.len() / 2 {
                let mut bytes = Vec::new();
                again.capture().write(&mut bytes).expect("writing to memory succeeds");
                half = Some(State::read(&mut bytes.as_slice()).expect("the snapshot is readable"));
            }
            let mut events = Vec::new();
            let result = again.apply(*index, *at_ms, envelope, &mut events);
            if let Some(half) = &mut half {
                let mut others = Vec::new();
                assert_eq!(half.apply(*index, *at_ms, envelope, &mut others), result);
                assert_eq!(others, events);
            }
        }
        for other in [Some(&again), half.as_ref()].into_iter().flatten() {
            assert_eq!(other.digest(), self.state.digest());
            assert_eq!(other.full_hash(), self.state.full_hash());
        }
        let bytes = |state: &State| {
            let mut bytes = Vec::new();
            state.capture().write(&mut bytes).expect("writing to memory succeeds");
            bytes
        };
        assert_eq!(bytes(&again), bytes(&self.state));
    }
}

fn as_events(views: &Views) -> impl Iterator<Item = Event> {
    let queues = views.queues.iter().cloned().map(Event::Queue);
    let supplies = views.supplies.iter().cloned().map(Event::Supply);
    queues
        .chain(supplies)
        .chain(views.demands.iter().cloned().map(Event::Demand))
}

fn learn(views: &mut Naive, event: &Event) {
    match event {
        Event::Demand(demand) => _ = views.demands.insert(demand.conversation, demand.clone()),
        Event::DemandEnded { conversation } => _ = views.demands.remove(conversation),
        Event::Supply(supply) => _ = views.supplies.insert(supply.agent, supply.clone()),
        Event::SupplyEnded { agent } => _ = views.supplies.remove(agent),
        Event::Queue(view) => _ = views.queues.insert(view.queue, view.clone()),
        Event::QueueEnded { queue } => _ = views.queues.remove(queue),
        _ => {}
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "slow unless optimized: cargo xtask suite simulation"]
    fn invariants_hold_with_unreliable_decisions(steps in prop::collection::vec(test_step(), 1..200), version in 1..=VERSION) {
        let mut world = World::new(version);
        for step in &steps {
            world.step(step);
        }
        world.quiet();
        world.close_quarter();
        world.waits_balance();
        world.kpis();
        world.replay();
    }

    #[test]
    #[ignore = "slow unless optimized: cargo xtask suite simulation"]
    fn invariants_hold_with_updates_and_merges(steps in prop::collection::vec(test_step(), 1..200), version in 1..=VERSION) {
        let mut world = World { triages: true, ..World::new(version) };
        for step in &steps {
            world.step(step);
        }
        world.quiet();
        world.waits_balance();
        world.replay();
    }
}
