//! The decider of one tenant, on its shard's leader: who should be offered what, and which deadline has passed.
//!
//! It is told what commits ([`QueueManager::observe`]) and what became of its own proposals ([`QueueManager::settle`]), and says
//! what should be proposed next ([`QueueManager::decide`]). Its decisions follow from what it was told, in that order, alone.
//! It may be thrown away at any moment: the next one starts from the state's views and decides on.
//!
//! ```text
//!   observe ──► waiting, supply (the index) ◄── reservations ◄── settle
//!                        │                           ▲
//!   now ──► timers ──► decide ── Fire, Offer ────────┘
//! ```

mod agent;
mod batch;
mod best;
mod bits;
mod choice;
mod cross;
mod draw;
mod explain;
mod hashing;
mod heads;
mod index;
mod lanes;
mod metrics;
mod order;
mod overtaking;
mod pending;
mod pool;
mod profile;
mod ranked;
mod sharing;
mod slab;
mod slowdown;
mod supply;
mod timers;
mod wait_estimate;
mod waiting;

use self::index::Index;
use self::pending::{BackoffTarget, PendingDecision, PendingDecisions, PendingOffer, backs_off_after};
use self::sharing::Sharing;
use self::timers::Timers;
use self::waiting::RecordedEstimate;
use crate::command::{Command, Explanation, WaitEstimate};
use crate::event::{AgentItemKind, Event, OfferOutcome};
use crate::ids::{AgentId, Channel, ConversationId, Millis, QueueId};
use crate::known_bugs;
use crate::rejection::Rejection;
use crate::settings::Classification;
use crate::view::{NoCapacity, Presence, Views};

/// Names a decision of one queue manager until it is settled; numbers start again with the next queue manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DecisionId(pub u64);

/// A command that should be proposed now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// For [`QueueManager::settle`].
    pub id: DecisionId,
    /// [`Command::Offer`], [`Command::OfferToMany`], [`Command::Fire`] or [`Command::ShareRing`].
    pub command: Command,
}

/// What became of a decision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DecisionOutcome {
    /// Committed and applied.
    Applied,
    /// Committed and refused by the state.
    Rejected(Rejection),
    /// It never reached the log and never will (the proposer was full, or said no): it will be decided again a little later.
    NotProposed,
    /// Nobody can say yet: kept until [`QueueManager::barrier_passed`].
    Unknown,
}

/// Why a waiting conversation is not offered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WaitDiagnosis {
    /// Which.
    pub conversation: ConversationId,
    /// Where it waits.
    pub queue: QueueId,
    /// Version of the tenant's policy in force.
    pub policy_version: u64,
    /// How many of its queue are before it in the order (held ones not counted).
    pub ahead: u64,
    /// What keeps it from being offered to anybody: `held` (the customer is gone), `proposed` (an offer is on
    /// its way), `refused` (an offer was refused a moment ago), `closed` (it came while the queue was closed, and waits for the opening).
    pub withheld: Vec<&'static str>,
    /// Agents that were considered (members of the queue).
    pub considered: u32,
    /// Agents that could take it now.
    pub eligible: u32,
    /// What removes the others, by the first predicate that fails, and how many.
    pub removed: Vec<(String, u32)>,
    /// The agent that was asked about.
    pub agent: Option<AgentEligibility>,
    /// Its queue is closed by the calendar.
    pub closed: bool,
    /// The agent that it waits for alone.
    pub awaited: Option<AgentId>,
    /// Until when.
    pub awaited_until_ms: Option<Millis>,
    /// What time will change next.
    pub next_step: Option<NextStep>,
    /// From now on.
    pub estimate: Option<WaitEstimate>,
}

/// A step of relaxation, or a ring, that is ahead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NextStep {
    /// When.
    pub at_ms: Millis,
    /// The ring that opens; `None`: a step of relaxation.
    pub ring: Option<u8>,
    /// How many more agents could take it then, were they as they are now.
    pub more_eligible: u32,
}

/// A predicate that an agent fails, with the values that it compares.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum FailedPredicate {
    /// There is no such agent.
    Unknown,
    /// Not available.
    Presence { is: &'static str },
    /// Not a member.
    Queue { queue: QueueId },
    /// Not open for it, and not lent.
    Ring { ring: u8 },
    /// `has` 0: not at all.
    Skill { skill: String, needs: u8, has: u8 },
    /// A selector on this attribute does not hold.
    Attribute { attribute: String },
    /// Not served.
    Channel { channel: String },
    /// No room for it.
    Capacity {
        why: NoCapacity,
        channel: String,
        held: u16,
        most: u16,
    },
    /// Their rate or warm-up allows no more until then.
    Pace { until_ms: Millis },
    /// An offer was refused a moment ago.
    Backoff,
    /// They declined it, or let it time out.
    Excluded,
    /// Somebody else is waited for.
    Preference { agent: AgentId },
}

impl FailedPredicate {
    /// Stable code, as in [`AgentEligibility::failed`].
    pub fn code(&self) -> String {
        match self {
            Self::Unknown => "unknown".to_owned(),
            Self::Presence { .. } => "presence".to_owned(),
            Self::Queue { .. } => "queue".to_owned(),
            Self::Ring { .. } => "ring".to_owned(),
            Self::Skill { skill, .. } => format!("skill:{skill}"),
            Self::Attribute { attribute } => format!("attribute:{attribute}"),
            Self::Channel { .. } => "channel".to_owned(),
            Self::Capacity { .. } | Self::Pace { .. } | Self::Backoff => "capacity".to_owned(),
            Self::Excluded => "excluded".to_owned(),
            Self::Preference { .. } => "preference".to_owned(),
        }
    }
}

/// Why not this agent?
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AgentEligibility {
    /// Who.
    pub agent: AgentId,
    /// Each predicate that fails (`unknown`, `presence`, `queue`, `ring`, `attribute:site`, `skill:billing`, `channel`, `capacity`, `excluded`, `preference`); none: eligible.
    pub failed: Vec<String>,
    /// The same with values, for sentences ([`crate::describe`]).
    pub reasons: Vec<FailedPredicate>,
}

/// What the metrics tell of one queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueMetrics {
    /// Which.
    pub queue: QueueId,
    /// Waiting, by priority 0–9 (held ones too).
    pub depth: [u32; 10],
    /// Age of the oldest that waits.
    pub oldest_since_ms: Option<Millis>,
    /// Members, by presence.
    pub agents: AgentMetrics,
    /// Conversations that the available members could take at most, were they idle.
    pub slots: u32,
    /// Conversations that they could still take.
    pub free_slots: u32,
    /// The same, of those members alone whom something that waits in this queue could be offered to.
    pub eligible_free_slots: u32,
}

/// Members of a queue by presence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct AgentMetrics {
    pub available: u32,
    pub away: u32,
    pub draining: u32,
    pub disconnected: u32,
    pub offline: u32,
}

/// The decider of one tenant.
#[derive(Debug)]
pub struct QueueManager {
    start: u64,
    /// Events observed: a clock of its own, to tell what was heard before a decision from what was heard after.
    heard: u64,
    now_ms: Millis,
    index: Index,
    timers: Timers,
    pending: PendingDecisions,
    sharing: Sharing,
}

impl QueueManager {
    /// Starts from what there is, at index 0.
    pub fn new(views: Views) -> Self {
        Self::starting_at(0, views)
    }

    /// Starts from what there was at `index`: events up to and with it are in `views` and will be ignored.
    pub fn starting_at(index: u64, views: Views) -> Self {
        let mut manager = Self {
            start: index,
            heard: 0,
            now_ms: 0,
            index: Index::default(),
            timers: Timers::default(),
            pending: PendingDecisions::default(),
            sharing: Sharing::default(),
        };
        // Each list in the order of its ids, so that handles do not depend on who made the views.
        let Views {
            mut queues,
            mut supplies,
            mut demands,
            timers,
            routing,
            mut rates,
            policy_version,
            turns,
        } = views;
        manager.index.policy_version = policy_version;
        manager.index.put_routing(&routing);
        queues.sort_by_key(|view| view.queue);
        supplies.sort_by_key(|supply| supply.agent);
        demands.sort_by_key(|demand| demand.conversation);
        rates.sort_by_key(|rates| rates.queue);
        queues.iter().for_each(|view| manager.index.put_queue(view));
        rates.iter().for_each(|rates| manager.index.put_rates(rates));
        manager.index.put_turns(&turns);
        for (&(queue, ring), &since_ms) in &turns.shared_since_ms {
            let handle = manager.index.queue(queue);
            manager.sharing.restore(handle, ring, since_ms);
        }
        supplies
            .iter()
            .for_each(|supply| manager.index.put_supply(supply, 0, std::iter::empty));
        demands
            .iter()
            .for_each(|demand| manager.index.put_demand(demand, false));
        if !known_bugs::put_in("queue_manager::timers_unheard") {
            timers.into_iter().for_each(|due| manager.timers.set(due));
        }
        // They began to wait before anybody here could say for how long.
        for conversation in std::mem::take(&mut manager.index.newcomers) {
            manager.index.remember(conversation, RecordedEstimate::Nothing);
        }
        manager
    }

    /// Learns an event of the log entry `index`. Every event of an entry is told, in order, before the next [`Self::decide`];
    /// those that are not for it are ignored, and so are those that the start already knew.
    pub fn observe(&mut self, index: u64, event: &Event) {
        if index <= self.start && self.start > 0 {
            return;
        }
        self.heard += 1;
        match event {
            Event::Demand(demand) => {
                self.pending.mark_observed(demand.conversation);
                self.pending
                    .end_backoff(BackoffTarget::Conversation(demand.conversation));
                self.index
                    .put_demand(demand, self.pending.is_offered(demand.conversation));
            }
            Event::DemandEnded { conversation } => {
                self.pending.mark_observed(*conversation);
                self.pending.end_backoff(BackoffTarget::Conversation(*conversation));
                self.index.end_demand(*conversation);
            }
            // A known bug, for the tests of the tests.
            Event::Supply(supply)
                if supply.presence == Presence::Available && known_bugs::put_in("queue_manager::available_unheard") => {
            }
            Event::Supply(supply) => {
                self.pending.end_backoff(BackoffTarget::Agent(supply.agent));
                let pending = &self.pending;
                self.index
                    .put_supply(supply, self.heard, || pending.channels_of(supply.agent));
            }
            Event::SupplyEnded { agent } => {
                self.pending.end_backoff(BackoffTarget::Agent(*agent));
                self.index.end_supply(*agent);
            }
            Event::Queue(view) => {
                // Who may have what has changed with it.
                self.pending.mark_all_observed();
                self.index.put_queue(view);
                let handle = self.index.queue(view.queue);
                for id in self.sharing.mark_observed(handle, view.shared_rings, self.now_ms) {
                    self.pending.remove(id);
                }
            }
            Event::QueueEnded { queue } => self.index.end_queue(*queue),
            Event::Routing(settings) => self.index.put_routing(settings),
            Event::Rates(rates) => self.index.put_rates(rates),
            Event::PolicyActivated { version } => self.index.policy_version = *version,
            Event::TimerSet(due) => self.timers.set(*due),
            Event::TimerCleared { timer } => self.timers.clear(*timer),
            // These two say that an offer landed.
            Event::Assigned {
                conversation, agent, ..
            } => self.pending.mark_applied(*conversation, *agent),
            Event::Agent(item) => {
                self.index.observed_at_ms = item.at_ms;
                match &item.kind {
                    AgentItemKind::Offered { conversation, .. } => self.pending.mark_applied(*conversation, item.agent),
                    AgentItemKind::Assigned { conversation, .. } => {
                        self.pending.mark_applied(*conversation, item.agent);
                        self.index.answered.push((*conversation, None));
                    }
                    AgentItemKind::OfferEnded {
                        conversation,
                        outcome: OfferOutcome::Accepted,
                        ..
                    } => self.index.answered.push((*conversation, Some(item.at_ms))),
                    _ => {}
                }
            }
            _ => {}
        }
    }

    /// At most `limit` commands that should be proposed now: fired timers first, then offers. Each is remembered, and what it
    /// offers is reserved, until it is settled. Time that goes back is taken as standing still.
    pub fn decide(&mut self, now_ms: Millis, limit: usize) -> Vec<Decision> {
        self.decide_with(now_ms, limit, true)
    }

    /// [`Self::decide`] with empty explanations: for measuring what explanations cost.
    #[doc(hidden)]
    pub fn decide_unexplained(&mut self, now_ms: Millis, limit: usize) -> Vec<Decision> {
        self.decide_with(now_ms, limit, false)
    }

    fn decide_with(&mut self, now_ms: Millis, limit: usize, explained: bool) -> Vec<Decision> {
        if self.now_ms == 0 && known_bugs::put_in("queue_manager::overdue_forgotten") {
            // A known bug, for the tests of the tests.
            while self.timers.propose_due(now_ms, DecisionId(0)).is_some() {}
        }
        self.now_ms = self.now_ms.max(now_ms);
        self.index.advance(self.now_ms);
        self.index.put_today(self.index.routing.day_start_ms(self.now_ms));
        for id in self.pending.take_applied() {
            self.give_back(id);
        }
        while let Some(who) = self.pending.take_backoff_ended(self.now_ms) {
            self.set_backoff(who, false);
        }
        let mut decisions = Vec::new();
        while decisions.len() < limit {
            let Some(command) = self.next_command(limit - decisions.len(), explained) else {
                break;
            };
            decisions.push(command);
        }
        self.index.queue_heads.invalidate();
        self.index.unions.invalidate();
        self.index.remember_estimates(self.now_ms, explained, &self.timers);
        decisions
    }

    fn next_command(&mut self, most: usize, explained: bool) -> Option<Decision> {
        let id = self.pending.next_id();
        if let Some(timer) = self.timers.propose_due(self.now_ms, id) {
            self.pending.add(id, PendingDecision::Fire(timer));
            return Some(Decision {
                id,
                command: Command::Fire { timer },
            });
        }
        let Some(choice) = self.index.next_choice(self.now_ms, most, explained) else {
            return self.next_share(id);
        };
        let (conversation, agent): (_, AgentId) = (choice.conversation, choice.agent);
        let explanation: Explanation = choice.explanation;
        let command = if choice.others.is_empty() {
            Command::Offer {
                conversation,
                agent,
                explanation,
            }
        } else {
            Command::OfferToMany {
                conversation,
                agents: std::iter::once(agent).chain(choice.others.iter().copied()).collect(),
                explanation,
            }
        };
        let offer = PendingOffer {
            conversation,
            agent,
            others: choice.others,
            channel: choice.channel,
            paced: choice.paced,
            decided: self.heard,
            heard: false,
        };
        self.pending.add(id, PendingDecision::Offer(offer));
        if known_bugs::put_in("queue_manager::reservation_forgotten") {
            self.give_back(id); // a known bug, for the tests of the tests
        }
        Some(Decision { id, command })
    }

    /// Who may be lent is asked once nobody of the queue's own is free.
    fn next_share(&mut self, id: DecisionId) -> Option<Decision> {
        let share = self.sharing.next(&mut self.index, self.now_ms)?;
        self.sharing.propose(id, &share);
        self.pending.add(id, PendingDecision::Share(share.handle, share.ring));
        Some(Decision {
            id,
            command: Command::ShareRing {
                queue: share.queue,
                ring: share.ring,
                shared: share.shared,
                why: share.why,
            },
        })
    }

    /// Tells what became of a decision; before or after its events, in either order.
    pub fn settle(&mut self, id: DecisionId, result: DecisionOutcome) {
        match self.pending.get(id) {
            None => {}
            Some(PendingDecision::Fire(timer)) => self.settle_fire(id, *timer, &result),
            Some(&PendingDecision::Share(..))
                if matches!(result, DecisionOutcome::Applied | DecisionOutcome::Unknown) =>
            {
                // Applied: the queue's picture ends it, or the next barrier does.
                self.pending.wait_for_barrier(id);
            }
            Some(&PendingDecision::Share(queue, ring)) => {
                self.sharing.invalidate((queue, ring), id, true, self.now_ms);
                self.index.touch(queue);
                self.pending.remove(id);
            }
            Some(PendingDecision::Offer(_))
                if matches!(result, DecisionOutcome::Applied | DecisionOutcome::Unknown) =>
            {
                // Applied: its events give it back; should they have been lost on the way, the next barrier does.
                self.pending.wait_for_barrier(id);
            }
            Some(PendingDecision::Offer(offer)) => {
                let heard = |handle: &u32| self.index.agents[*handle].changed > offer.decided;
                let unheard: Vec<AgentId> = (offer.agents())
                    .filter(|agent| !self.index.agent_of.get(agent).is_none_or(heard))
                    .collect();
                for who in backs_off_after(offer, &unheard, &result) {
                    self.pending.back_off(who, self.now_ms);
                    self.set_backoff(who, true);
                }
                self.give_back(id);
            }
        }
    }

    fn settle_fire(&mut self, id: DecisionId, timer: crate::command::Timer, result: &DecisionOutcome) {
        match result {
            // Its events clear it or set it anew, now or soon.
            DecisionOutcome::Applied => {}
            DecisionOutcome::Unknown => {
                self.pending.wait_for_barrier(id);
                return;
            }
            DecisionOutcome::Rejected(Rejection::NothingOutstanding) => self.timers.invalidate(timer, id),
            DecisionOutcome::Rejected(Rejection::NotDue { due_ms, at_ms }) => {
                let later_ms = due_ms.saturating_sub(*at_ms).max(1);
                self.timers.again(timer, id, self.now_ms.saturating_add(later_ms));
            }
            DecisionOutcome::Rejected(_) | DecisionOutcome::NotProposed => self.timers.back_off(timer, id, self.now_ms),
        }
        self.pending.remove(id);
    }

    /// A read barrier has passed, and every event up to it was observed: decisions whose result was unknown are forgotten.
    pub fn barrier_passed(&mut self) {
        // A known bug, for the tests of the tests.
        let forgotten = known_bugs::put_in("queue_manager::unknown_forgotten");
        for id in self.pending.take_awaiting_barrier().into_iter().filter(|_| !forgotten) {
            if let Some(&PendingDecision::Fire(timer)) = self.pending.get(id) {
                self.timers.again(timer, id, self.now_ms);
            }
            if let Some(&PendingDecision::Share(queue, ring)) = self.pending.get(id) {
                self.sharing.invalidate((queue, ring), id, false, self.now_ms);
                self.index.touch(queue);
            }
            self.give_back(id);
        }
    }

    /// Ends a decision: what it reserved is free, as far as the pictures say so.
    fn give_back(&mut self, id: DecisionId) {
        if let Some(PendingDecision::Offer(offer)) = self.pending.remove(id) {
            for agent in offer.agents() {
                self.index.reserve(agent, &offer.channel, offer.paced, false);
            }
            self.index
                .withhold(offer.conversation, |waiting| waiting.proposed = false);
        }
    }

    fn set_backoff(&mut self, who: BackoffTarget, in_backoff: bool) {
        match who {
            BackoffTarget::Conversation(conversation) => {
                self.index
                    .withhold(conversation, |waiting| waiting.in_backoff = in_backoff);
            }
            BackoffTarget::Agent(agent) => self.index.set_agent_backoff(agent, in_backoff),
        }
    }

    /// The earliest moment at which [`Self::decide`] has something to say without a further event; `None`: never.
    pub fn next_wakeup(&self) -> Option<Millis> {
        let wakes = [
            self.timers.next_ms(),
            self.pending.next_backoff_end_ms(),
            self.sharing.next_wake_ms(),
            self.index.next_pace_ms(),
        ];
        wakes.into_iter().flatten().min()
    }

    /// It is so late now: what is asked next is answered as of this moment. Time that goes back is taken as standing still.
    pub fn pass_time(&mut self, now_ms: Millis) {
        self.now_ms = self.now_ms.max(now_ms);
    }

    /// Which one it is of all that wait in its queue, from 1; customers who are gone are not counted. `None` when it does
    /// not wait. A search, not a scan: a microsecond or so among 100,000.
    pub fn position(&self, conversation: ConversationId) -> Option<u64> {
        let &slot = self.index.waiting_of.get(&conversation)?;
        Some(self.index.ahead(slot, self.now_ms) + 1)
    }

    /// How long it will wait from now until somebody has it; `None`: it does not wait, nobody is there to serve it, or nothing
    /// has been observed of its queue yet. Also `None` if the wait would exceed [`crate::limits::ESTIMATE_MAX_MS`].
    pub fn estimate(&self, conversation: ConversationId) -> Option<WaitEstimate> {
        self.index.estimate(conversation, self.now_ms, &self.timers)
    }

    /// How long somebody would wait who came to this queue now, at the end of it and without asking for skills; `None` as for
    /// [`Self::estimate`], or when there is no such queue.
    pub fn estimate_for_newcomer(&self, queue: QueueId) -> Option<WaitEstimate> {
        self.outlook(queue, None).1
    }

    /// Returns whether an available agent, busy or not, could serve a conversation that joined this queue now, and its estimated
    /// wait (see [`Self::estimate`]). With `asked`, only agents who have that channel and meet those requirements count.
    pub fn outlook(&self, queue: QueueId, asked: Option<(&Channel, &Classification)>) -> (bool, Option<WaitEstimate>) {
        match self.index.queue_of.get(&queue) {
            Some(&handle) if self.index.queues[handle as usize].known => self.index.outlook(handle, asked, self.now_ms),
            _ => (false, None),
        }
    }

    /// Why a conversation still waits, and why `agent` does not get it; `None` when it does not wait.
    pub fn explain(&self, conversation: ConversationId, agent: Option<AgentId>) -> Option<WaitDiagnosis> {
        self.index.diagnose(conversation, agent, self.now_ms, &self.timers)
    }

    /// For the metrics: a pass over agents and waiting conversations, for every few seconds, not for every event.
    pub fn queue_metrics(&self) -> Vec<QueueMetrics> {
        self.index.metrics()
    }

    /// Everything that future decisions depend on (turns and rests aside), in a canonical form, for comparisons in tests.
    #[doc(hidden)]
    pub fn canonical_state(&self) -> String {
        let mut timers: Vec<_> = self.timers.all().collect();
        timers.sort();
        format!("{}{timers:?}", self.index.canonical_state())
    }
}
