//! The simulation's event loop, which runs in virtual time.
//!
//! ```text
//!   clients ──► leader ──► pending ──► log ──► replicas ──► events ──► queue manager ──► decisions ──► leader
//!                  ▲                                            (a deposed leader's decisions are forwarded or lost)
//!                  └── replies (if one is lost, the client retries with the same idempotency key)
//! ```

use std::collections::BTreeMap;

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use routing::command::{COMMAND_SCHEMA, Command, Envelope, IdempotencyKey};
use routing::event::Receipt;
use routing::ids::{Millis, TenantId};
use routing::invariants::Violation;
use routing::queue_manager::{Decision, DecisionId, DecisionOutcome};
use routing::rejection::Rejection;
use serde::Serialize;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::clients::{Clients, Known, setting_up};
use super::faults::Rates;
use super::leader::Leader;
use super::log::{Entry, Log, Origin, Proposal, Replica};
use super::oracle::Oracle;
use super::run::{Counts, Settings};

pub(super) const TENANT: TenantId = TenantId(7);
pub(super) const REPLICAS: usize = 3;
/// The maximum number of commands in a log entry.
const BATCH_MAX: usize = 4;
/// How many of a run's first requests arrive again when its faults end.
const LATE_COPIES: usize = 16;

/// A scheduled simulation event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ScheduledEvent {
    /// A client creates a request.
    Want,
    /// A request reaches a leader.
    Arrive { request: usize },
    /// A client's attempt times out.
    TimeOut { request: usize, attempt: u32 },
    /// A reply reaches its client.
    Reply {
        request: usize,
        result: Result<Receipt, Rejection>,
    },
    /// A leader's oldest pending proposals are committed.
    Commit { term: u64 },
    /// A replica applies committed entries.
    Apply { replica: usize },
    /// A queue manager receives the events of the log entries that its replica has applied.
    Hear { term: u64 },
    /// A queue manager wakes up to make decisions.
    Wake { term: u64 },
    /// A queue manager receives the outcome of a decision.
    Settle {
        term: u64,
        id: DecisionId,
        result: DecisionOutcome,
    },
    /// A queue manager starts a read barrier.
    Barrier { term: u64 },
    /// The leader loses its leadership without noticing.
    Depose,
    /// A replica becomes the leader.
    Elect { replica: usize },
    /// A deposed leader notices that it has lost its leadership, and stops.
    Retire { term: u64 },
    /// A replica is restored from a snapshot.
    Restore,
    /// The leader's clock jumps.
    Jump,
    /// A replica stalls for a while.
    Pause,
    /// The simulation may start or end a calm period, during which no leader changes or snapshot restores occur.
    Weather,
}

/// The complete state of a simulation run.
#[derive(Debug)]
pub(super) struct World {
    pub rng: ChaCha8Rng,
    pub now_ms: Millis,
    agenda: BTreeMap<(Millis, u64), ScheduledEvent>,
    planned: u64,
    pub log: Log,
    pub replicas: Vec<Replica>,
    /// The running leaders by term, including deposed ones.
    pub leaders: BTreeMap<u64, Leader>,
    pub term: u64,
    pub clients: Clients,
    pub oracle: Oracle,
    pub rates: Rates,
    /// Whether fault injection has ended and the recovery phase has begun.
    pub healing: bool,
    /// A running hash of the run, used to check that it is deterministic.
    pub trace: u64,
    pub counts: Counts,
}

/// Mixes the serialized form of `what` into the running hash `trace`.
pub(super) fn hash_into<T: Serialize>(trace: &mut u64, what: &T) {
    *trace = xxh3_64_with_seed(&bincode::serialize(what).expect("it is plain data"), *trace);
}

impl World {
    pub(super) fn new(settings: &Settings) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(settings.seed);
        let (clients, rates) = (Clients::new(&mut rng), Rates::drawn(&mut rng));
        Self {
            rng,
            // Start just before the end of a 15-minute reporting interval.
            now_ms: 1_790_000,
            agenda: BTreeMap::new(),
            planned: 0,
            log: Log::default(),
            replicas: (0..REPLICAS).map(|_| Replica::default()).collect(),
            leaders: BTreeMap::new(),
            term: 0,
            clients,
            oracle: Oracle::default(),
            rates,
            healing: false,
            trace: 0,
            counts: Counts::default(),
        }
    }

    /// Runs clients and faults until the log has `settings.entries` entries, then runs the recovery phase.
    pub(super) fn run(&mut self, settings: &Settings) -> Result<(), Violation> {
        for command in setting_up() {
            let at_ms = self.now_ms;
            let (origin, envelope) = (Origin::Request { request: 0, term: 0 }, envelope(command, None));
            self.commit(vec![Proposal {
                envelope,
                origin,
                stamp_ms: at_ms,
            }]);
        }
        self.elect(0)?;
        self.plan(0, ScheduledEvent::Want);
        self.plan_faults();
        while self.log.entries.len() < settings.entries {
            self.next()?;
        }
        // Most of their results have left the idempotency windows by now. An ordinary retry is rarely that late.
        for request in 0..LATE_COPIES.min(self.clients.requests.len()) {
            self.arrive(request);
        }
        self.heal()
    }

    /// Schedules `what` to happen after `after_ms` milliseconds.
    pub(super) fn plan(&mut self, after_ms: u64, what: ScheduledEvent) {
        self.planned += 1;
        self.agenda.insert((self.now_ms + after_ms, self.planned), what);
    }

    /// Returns the time of the next scheduled event.
    pub(super) fn next_ms(&self) -> Option<Millis> {
        self.agenda.first_key_value().map(|((at_ms, _), _)| *at_ms)
    }

    pub(super) fn next(&mut self) -> Result<(), Violation> {
        let Some(((at_ms, _), what)) = self.agenda.pop_first() else {
            return Ok(());
        };
        self.now_ms = at_ms;
        self.counts.happenings += 1;
        match what {
            ScheduledEvent::Want => self.want(),
            ScheduledEvent::Arrive { request } => self.arrive(request),
            ScheduledEvent::TimeOut { request, attempt } => self.time_out(request, attempt),
            ScheduledEvent::Reply { request, result } => self.reply(request, result)?,
            ScheduledEvent::Commit { term } => self.commit_first_of(term),
            ScheduledEvent::Apply { replica } => self.apply(replica)?,
            ScheduledEvent::Hear { term } => self.hear(term)?,
            ScheduledEvent::Wake { term } => self.wake(term)?,
            ScheduledEvent::Settle { term, id, result } => self.settle(term, id, &result)?,
            ScheduledEvent::Barrier { term } => self.barrier(term),
            fault => self.fault(fault)?,
        }
        Ok(())
    }

    /// Returns the term of the current leader, or `None` during an election.
    pub(super) fn leading(&self) -> Option<u64> {
        let last = self.leaders.last_key_value();
        last.filter(|(_, leader)| !leader.deposed).map(|(term, _)| *term)
    }

    // ---- clients

    fn want(&mut self) {
        let pace_ms = if self.healing { 40 } else { self.rates.pace_ms };
        let after_ms = self.rng.random_range(0..=pace_ms * 2);
        if !self.healing || self.rates.people_go_on {
            self.plan(after_ms, ScheduledEvent::Want);
        }
        let replica = self.rng.random_range(0..REPLICAS);
        let Some(tenant) = self.replicas[replica].tenant() else {
            return;
        };
        let Some(request) = self.clients.want(tenant, self.now_ms, &mut self.rng, &mut self.oracle) else {
            return;
        };
        self.ask(request);
        if self.chance(self.rates.doubled) {
            self.plan(7, ScheduledEvent::Arrive { request });
        }
    }

    fn ask(&mut self, request: usize) {
        let asked = &mut self.clients.requests[request];
        asked.attempts += 1;
        let attempt = asked.attempts;
        self.counts.retries += u64::from(attempt > 1);
        let on_the_way_ms = self.rng.random_range(0..12);
        let patience_ms = match self.chance(self.rates.sluggish) {
            true => self.rng.random_range(4_000..9_000),
            false => self.rng.random_range(300..1_200),
        };
        self.plan(on_the_way_ms, ScheduledEvent::Arrive { request });
        self.plan(patience_ms, ScheduledEvent::TimeOut { request, attempt });
    }

    fn time_out(&mut self, request: usize, attempt: u32) {
        let asked = &self.clients.requests[request];
        if asked.known == Known::Open && asked.attempts == attempt {
            self.ask(request);
        }
    }

    fn arrive(&mut self, request: usize) {
        let terms: Vec<u64> = self.leaders.keys().copied().collect();
        let leading = match self.chance(self.rates.misled) {
            // Some nodes still route their clients to a deposed leader.
            true => terms.first().copied(),
            false => self.leading(),
        };
        let asked = &self.clients.requests[request];
        let envelope = envelope(asked.command.clone(), Some(asked.key.clone()));
        match leading {
            Some(term) => self.propose(term, envelope, Origin::Request { request, term }),
            None => self.counts.lost += 1,
        }
    }

    fn reply(&mut self, request: usize, result: Result<Receipt, Rejection>) -> Result<(), Violation> {
        hash_into(&mut self.trace, &(self.now_ms, request as u64, &result));
        let asked = &mut self.clients.requests[request];
        let known = match result {
            Ok(receipt) => {
                self.oracle.acknowledged(&asked.key, &receipt, &asked.command)?;
                Known::Done(receipt)
            }
            Err(why) => Known::Refused(why),
        };
        if asked.known == Known::Open {
            self.counts.acknowledged += u64::from(matches!(known, Known::Done(_)));
            asked.known = known;
        }
        Ok(())
    }

    // ---- log

    pub(super) fn propose(&mut self, term: u64, envelope: Envelope, origin: Origin) {
        let now_ms = self.now_ms;
        let Some(leader) = self.leaders.get_mut(&term) else {
            return;
        };
        let stamp_ms = leader.time_ms(now_ms);
        leader.pending.push_back(Proposal {
            envelope,
            origin,
            stamp_ms,
        });
        let after_ms = self.rng.random_range(1..=self.rates.commit_ms);
        self.plan(after_ms, ScheduledEvent::Commit { term });
    }

    fn commit_first_of(&mut self, term: u64) {
        let most = self.rng.random_range(1..=BATCH_MAX);
        let Some(leader) = self.leaders.get_mut(&term).filter(|leader| !leader.deposed) else {
            return;
        };
        let batch: Vec<Proposal> = leader.pending.drain(..most.min(leader.pending.len())).collect();
        self.commit(batch);
    }

    pub(super) fn commit(&mut self, proposals: Vec<Proposal>) {
        // An entry takes the latest timestamp of its proposals, so no command is applied before the time it was
        // decided.
        let Some(at_ms) = proposals.iter().map(|proposal| proposal.stamp_ms).max() else {
            return;
        };
        self.log.entries.push(Entry { at_ms, proposals });
        for replica in 0..REPLICAS {
            self.look(replica);
        }
    }

    /// Schedules the replica to apply new entries. The leader's replica does so sooner than the others.
    fn look(&mut self, replica: usize) {
        if self.replicas[replica].planned {
            return;
        }
        let leads = self
            .leading()
            .is_some_and(|term| self.leaders[&term].replica == replica);
        let lag_ms = if leads || self.healing { 3 } else { self.rates.lag_ms };
        let after_ms = self.rng.random_range(0..=lag_ms);
        let paused_ms = self.replicas[replica].paused_until_ms.saturating_sub(self.now_ms);
        self.replicas[replica].planned = true;
        self.plan(after_ms.max(paused_ms), ScheduledEvent::Apply { replica });
    }

    fn apply(&mut self, replica: usize) -> Result<(), Violation> {
        self.replicas[replica].planned = false;
        let most = match self.rng.random_bool(0.8) || self.healing {
            true => usize::MAX,
            false => self.rng.random_range(1..8),
        };
        self.apply_up_to(replica, most)?;
        if self.replicas[replica].at() < self.log.entries.len() {
            self.look(replica);
        }
        Ok(())
    }

    /// Applies at most `most` new log entries on the replica, and schedules the delivery of their results and events.
    pub(super) fn apply_up_to(&mut self, replica: usize, most: usize) -> Result<(), Violation> {
        let until = self
            .log
            .entries
            .len()
            .min(self.replicas[replica].at().saturating_add(most));
        while self.replicas[replica].at() < until {
            let at = self.replicas[replica].at();
            let one = &mut self.replicas[replica];
            one.apply_next(&mut self.log, &mut self.oracle, &mut self.counts, &mut self.trace)?;
            for n in 0..self.log.entries[at].proposals.len() {
                let origin = self.log.entries[at].proposals[n].origin;
                let result = self.log.applied[at].outcomes[n].result.clone();
                self.deliver_result(replica, origin, result);
            }
        }
        let here: Vec<u64> = (self.leaders.values())
            .filter(|leader| leader.replica == replica && !leader.hears)
            .map(|leader| leader.term)
            .collect();
        here.into_iter().for_each(|term| self.will_hear(term));
        Ok(())
    }

    /// Schedules the delivery of a command's result to the client or queue manager that sent it. Does nothing unless
    /// the leader that proposed the command runs on this replica.
    fn deliver_result(&mut self, replica: usize, origin: Origin, result: Result<Receipt, Rejection>) {
        let (Origin::Request { term, .. } | Origin::Decision { term, .. }) = origin;
        if self.leaders.get(&term).is_none_or(|leader| leader.replica != replica) {
            return;
        }
        let after_ms = self.rng.random_range(0..8);
        match origin {
            Origin::Request { .. } if self.chance(self.rates.reply_lost) => self.counts.replies_lost += 1,
            Origin::Request { request, .. } => self.plan(after_ms, ScheduledEvent::Reply { request, result }),
            Origin::Decision { term, id } => {
                let result = match result {
                    _ if self.chance(self.rates.unknown) => DecisionOutcome::Unknown,
                    Ok(_) => DecisionOutcome::Applied,
                    Err(why) => DecisionOutcome::Rejected(why),
                };
                self.plan(after_ms, ScheduledEvent::Settle { term, id, result });
            }
        }
    }

    // ---- queue managers

    fn will_hear(&mut self, term: u64) {
        let Some(leader) = self.leaders.get_mut(&term) else {
            return;
        };
        leader.hears = true;
        let late_ms = if leader.deposed { 400 } else { self.rates.hear_ms };
        let after_ms = self.rng.random_range(0..=late_ms);
        self.plan(after_ms, ScheduledEvent::Hear { term });
    }

    fn hear(&mut self, term: u64) -> Result<(), Violation> {
        let few = !self.healing && self.rng.random_bool(0.15);
        let entries = if few { self.rng.random_range(1..4) } else { usize::MAX };
        let Some(leader) = self.leaders.get_mut(&term) else {
            return Ok(());
        };
        leader.hears = false;
        let until = self.replicas[leader.replica].at();
        leader.hear(&self.log, until, entries, &mut self.counts);
        if !leader.has_heard(until) {
            self.will_hear(term);
        }
        self.decide(term)
    }

    fn wake(&mut self, term: u64) -> Result<(), Violation> {
        let Some(leader) = self.leaders.get_mut(&term) else {
            return Ok(());
        };
        if leader.wakes_at_ms.is_none_or(|at_ms| at_ms > self.now_ms) {
            return Ok(());
        }
        leader.wakes_at_ms = None;
        self.decide(term)
    }

    fn settle(&mut self, term: u64, id: DecisionId, result: &DecisionOutcome) -> Result<(), Violation> {
        let Some(leader) = self.leaders.get_mut(&term) else {
            return Ok(());
        };
        leader.settle(id, result, &mut self.counts);
        self.decide(term)
    }

    fn barrier(&mut self, term: u64) {
        let Some(leader) = self.leaders.get_mut(&term).filter(|leader| !leader.deposed) else {
            return;
        };
        leader.begin_barrier(self.log.entries.len());
        if !leader.hears {
            self.will_hear(term);
        }
        let after_ms = self.rng.random_range(100..900);
        self.plan(after_ms, ScheduledEvent::Barrier { term });
    }

    fn decide(&mut self, term: u64) -> Result<(), Violation> {
        let limit = self.rng.random_range(1..12);
        let now_ms = self.now_ms;
        let Some(leader) = self.leaders.get_mut(&term) else {
            return Ok(());
        };
        let decisions = leader.decide(now_ms, limit, &mut self.counts)?;
        let full = decisions.len() == limit;
        for Decision { id, command } in decisions {
            hash_into(&mut self.trace, &(now_ms, term, id.0, &command));
            self.send(term, id, command);
        }
        let Some(leader) = self.leaders.get_mut(&term) else {
            return Ok(());
        };
        let wakes_ms = leader.next_wakeup_ms().map(|at_ms| at_ms.max(now_ms + 1));
        let next_ms = if full { Some(now_ms + 1) } else { wakes_ms };
        if let Some(at_ms) = next_ms.filter(|at_ms| leader.wakes_at_ms.is_none_or(|before| before > *at_ms)) {
            leader.wakes_at_ms = Some(at_ms);
            self.plan(at_ms - now_ms, ScheduledEvent::Wake { term });
        }
        Ok(())
    }

    /// Proposes a routing decision to the log, unless an injected fault drops it. A deposed leader's decision is
    /// forwarded to the current leader or lost.
    fn send(&mut self, term: u64, id: DecisionId, command: Command) {
        let deposed = self.leaders[&term].deposed;
        let (envelope, origin) = (envelope(command, None), Origin::Decision { term, id });
        if self.chance(self.rates.full) {
            let result = DecisionOutcome::NotProposed;
            self.plan(2, ScheduledEvent::Settle { term, id, result });
        } else if self.chance(self.rates.unknown) {
            // The proposal is lost with an unknown outcome, which only a barrier resolves.
            self.counts.lost += 1;
            let result = DecisionOutcome::Unknown;
            self.plan(60, ScheduledEvent::Settle { term, id, result });
        } else if !deposed {
            self.propose(term, envelope, origin);
        } else if let Some(leading) = self.leading().filter(|_| self.rng.random_bool(0.6)) {
            self.propose(leading, envelope, origin);
        } else {
            self.counts.lost += 1;
            let result = DecisionOutcome::Unknown;
            self.plan(400, ScheduledEvent::Settle { term, id, result });
        }
    }

    /// Returns true with a probability of `rate` in 1,000. Always returns false during the recovery phase.
    pub(super) fn chance(&mut self, rate: u32) -> bool {
        !self.healing && rate > 0 && self.rng.random_range(0..1_000) < rate
    }
}

fn envelope(command: Command, key: Option<IdempotencyKey>) -> Envelope {
    Envelope {
        schema: COMMAND_SCHEMA,
        tenant: TENANT,
        key,
        command,
    }
}
