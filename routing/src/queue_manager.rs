//! The queue manager, which decides which agent is offered each conversation and which timers have expired.
//!
//! A shard's leader runs one queue manager per tenant. It receives committed events ([`QueueManager::observe`]) and the
//! outcomes of its own proposals ([`QueueManager::settle`]), and returns the commands to propose next
//! ([`QueueManager::decide`]). Its decisions depend only on these inputs and their order. It can be discarded at any
//! time, because a new one can be built from the state's views.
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
pub mod explanation;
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
pub use self::wait_estimate::WaitEstimator;
use self::waiting::RecordedEstimate;
use crate::command::{Command, Explanation, WaitEstimate};
use crate::event::{AgentItemKind, Event, OfferOutcome};
use crate::ids::{AgentId, Channel, ConversationId, Millis, QueueId};
use crate::rejection::Rejection;
use crate::settings::Classification;
use crate::util::known_bugs;
use crate::view::{NoCapacity, Presence, Views};

/// Identifies a decision until its outcome is known. IDs are unique only within one [`QueueManager`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DecisionId(pub u64);

/// A command that the queue manager asks its caller to propose to the replicated log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// The ID to pass to [`QueueManager::settle`] with the proposal's outcome.
    pub id: DecisionId,
    /// The command to propose: [`Command::Offer`], [`Command::OfferToMany`], [`Command::Fire`] or
    /// [`Command::ShareRing`].
    pub command: Command,
}

/// The outcome of proposing a [`Decision`] to the replicated log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DecisionOutcome {
    /// The command was committed and applied.
    Applied,
    /// The command was committed, but the state machine rejected it.
    Rejected(Rejection),
    /// The command never reached the log and never will, for example because the proposer was overloaded. The queue
    /// manager retries after a backoff.
    NotProposed,
    /// The command may or may not have been committed. The decision stays pending until the queue manager observes the
    /// resulting events or [`QueueManager::barrier_passed`] is called.
    Unknown,
}

/// An explanation of why a waiting conversation has not been offered to an agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WaitDiagnosis {
    /// The waiting conversation.
    pub conversation: ConversationId,
    /// The queue in which the conversation waits.
    pub queue: QueueId,
    /// The version of the tenant's active routing policy.
    pub policy_version: u64,
    /// The number of conversations ahead of this one in the queue, excluding those held for a disconnected customer.
    pub ahead: u64,
    /// The reasons why the conversation cannot be offered to any agent. Empty if there are none.
    ///
    /// - `held`: the customer has disconnected.
    /// - `proposed`: an offer is being committed.
    /// - `refused`: an offer recently failed, and the retry is delayed.
    /// - `closed`: the conversation arrived outside business hours and waits for the queue to open.
    pub withheld: Vec<&'static str>,
    /// The number of agents considered, which is the number of members of the queue.
    pub considered: u32,
    /// The number of agents who could take the conversation now.
    pub eligible: u32,
    /// The number of ineligible queue members per reason, as `(reason code, count)`. Each agent is counted only under
    /// the first eligibility check that they fail.
    pub removed: Vec<(String, u32)>,
    /// The eligibility of the agent passed to [`QueueManager::explain`], if any.
    pub agent: Option<AgentEligibility>,
    /// Whether the queue is outside its business hours.
    pub closed: bool,
    /// The preferred agent for whom the conversation is reserved, if any.
    pub awaited: Option<AgentId>,
    /// The time at which the reservation for the preferred agent ends, in Unix milliseconds.
    pub awaited_until_ms: Option<Millis>,
    /// The next scheduled change that can make more agents eligible, such as relaxing the skill requirements, if any.
    pub next_step: Option<NextStep>,
    /// The estimated remaining wait, or `None` if it cannot be estimated.
    pub estimate: Option<WaitEstimate>,
}

/// A scheduled change that can make more agents eligible for a waiting conversation. It either relaxes the
/// conversation's skill requirements or adds a tier of backup agents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NextStep {
    /// The time of the change, in Unix milliseconds.
    pub at_ms: Millis,
    /// The tier of backup agents that this change makes eligible, or `None` if the change relaxes the skill
    /// requirements instead.
    pub ring: Option<u8>,
    /// The number of additional agents who become eligible with this change, assuming that agent presence and load stay
    /// the same.
    pub more_eligible: u32,
}

/// A reason why an agent cannot be offered a conversation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FailedPredicate {
    /// The agent does not exist.
    Unknown,
    /// The agent's presence is not `available`.
    Presence {
        /// The agent's presence as readable text, such as `away` or `offline`.
        is: &'static str,
    },
    /// The agent is not a member of the conversation's queue.
    Queue {
        /// The queue in which the conversation waits.
        queue: QueueId,
    },
    /// The agent belongs to a ring (tier of agents) that is not yet eligible for this conversation.
    Ring {
        /// The agent's ring (tier) in the queue. Agents in ring 0 are eligible from the start.
        ring: u8,
    },
    /// The agent does not have a required skill at the required level.
    Skill {
        /// The name of the required skill.
        skill: String,
        /// The minimum skill level that the conversation requires.
        needs: u8,
        /// The agent's skill level, or 0 if the agent does not have the skill.
        has: u8,
    },
    /// The agent's attributes do not meet one of the conversation's conditions (selectors).
    Attribute {
        /// The name of the agent attribute that does not meet the conversation's condition.
        attribute: String,
    },
    /// The agent does not handle the conversation's channel.
    Channel {
        /// The name of the conversation's channel.
        channel: String,
    },
    /// The agent has no capacity for another conversation on this channel.
    Capacity {
        /// The capacity limit that the agent has reached.
        why: NoCapacity,
        /// The name of the conversation's channel.
        channel: String,
        /// The number of conversations that the agent has on the channel, including pending offers.
        held: u16,
        /// The agent's maximum number of concurrent conversations on the channel.
        most: u16,
    },
    /// The agent cannot receive another offer yet, because of their rate limit or their warm-up period after signing
    /// in.
    Pace {
        /// The time from which the agent can receive offers again, in Unix milliseconds.
        until_ms: Millis,
    },
    /// The state machine recently rejected an offer to this agent, so further offers are delayed.
    Backoff,
    /// The agent is temporarily excluded from the conversation, for example after declining it or letting an offer expire.
    Excluded,
    /// The conversation is reserved for another agent.
    Preference {
        /// The preferred agent for whom the conversation is reserved.
        agent: AgentId,
    },
}

impl FailedPredicate {
    /// Returns the stable code for this reason, such as `presence` or `skill:billing`, as listed in
    /// [`AgentEligibility::failed`].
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

/// The result of checking whether one agent can be offered a waiting conversation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AgentEligibility {
    /// The agent who was checked.
    pub agent: AgentId,
    /// The codes of the predicates that the agent fails, or empty if the agent is eligible.
    ///
    /// The codes are `unknown`, `presence`, `queue`, `ring`, `attribute:NAME`, `skill:NAME`, `channel`, `capacity`,
    /// `excluded` and `preference`.
    pub failed: Vec<String>,
    /// The eligibility checks that the agent fails, with details such as the required and actual skill level. Used to
    /// build readable explanations.
    pub reasons: Vec<FailedPredicate>,
}

/// A snapshot of one queue's backlog, staffing and capacity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueMetrics {
    /// The queue that these metrics describe.
    pub queue: QueueId,
    /// The number of waiting conversations, indexed by priority (0–9). Includes those held for a disconnected customer.
    pub depth: [u32; 10],
    /// The time at which the oldest conversation began to wait, in Unix milliseconds, or `None` if there is none.
    /// Ignores conversations that wait for the queue to open.
    pub oldest_since_ms: Option<Millis>,
    /// The number of queue members in each presence state.
    pub agents: AgentMetrics,
    /// The total number of conversations that the queue's available agents can handle at once, regardless of their
    /// current load.
    pub slots: u32,
    /// The number of additional conversations that the queue's available agents could take now.
    pub free_slots: u32,
    /// The number of additional conversations that the queue's available agents could take now. Agents who are not
    /// eligible for any of its waiting conversations are excluded.
    pub eligible_free_slots: u32,
}

/// The number of a queue's members in each presence state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AgentMetrics {
    /// The number of agents who accept new work, whether or not they have spare capacity.
    pub available: u32,
    /// The number of agents who are signed in but away.
    pub away: u32,
    /// The number of agents who are finishing their current conversations and accept no new ones.
    pub draining: u32,
    /// The number of agents who are signed in but have lost their connection.
    pub disconnected: u32,
    /// The number of agents who are signed out.
    pub offline: u32,
}

/// Matches one tenant's waiting conversations to agents, and fires the tenant's expired timers.
///
/// It performs no I/O and reads no clock. The caller supplies events and the time, and proposes the resulting commands.
#[derive(Debug)]
pub struct QueueManager {
    start: u64,
    /// The number of events observed. Serves as a logical clock to tell whether an event came before or after a
    /// decision.
    heard: u64,
    now_ms: Millis,
    index: Index,
    timers: Timers,
    pending: PendingDecisions,
    sharing: Sharing,
}

impl QueueManager {
    /// Creates a queue manager from `views`, a snapshot of the tenant's routing data, starting at log index 0.
    pub fn new(views: Views) -> Self {
        Self::starting_at(0, views)
    }

    /// Creates a queue manager from `views`, a snapshot of the tenant's routing data at log position `index`.
    ///
    /// Events up to and including `index` are already reflected in `views`, so [`Self::observe`] ignores them.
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
        // Sort each list by ID so that handles do not depend on the order in which the views were built.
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
        if !known_bugs::is_injected("queue_manager::timers_unheard") {
            timers.into_iter().for_each(|due| manager.timers.set(due));
        }
        // These conversations began to wait before this queue manager started, so they have no initial estimate.
        for conversation in std::mem::take(&mut manager.index.newcomers) {
            manager.index.remember(conversation, RecordedEstimate::Nothing);
        }
        manager
    }

    /// Updates the queue manager with an event from the committed log entry at `index`.
    ///
    /// The caller must pass all events of an entry, in order, before the next call to [`Self::decide`]. An event is
    /// ignored if it does not affect routing or is already included in the snapshot that the queue manager started
    /// from.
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
            // An injected bug, used to verify that the tests detect it.
            Event::Supply(supply)
                if supply.presence == Presence::Available
                    && known_bugs::is_injected("queue_manager::available_unheard") => {}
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
                // A queue's settings can change which agents are eligible for any pending offer.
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
            // These events confirm that a pending offer was applied.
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

    /// Returns up to `limit` commands to propose at `now_ms`. Expired timers come first, then offers, then commands
    /// that add or remove a queue's backup agents.
    ///
    /// Each decision stays pending until its events are passed to [`Self::observe`] or its failure is reported to
    /// [`Self::settle`]. A pending offer reserves its conversation and the agents' capacity. If `now_ms` is earlier
    /// than in a previous call, the later time is used.
    pub fn decide(&mut self, now_ms: Millis, limit: usize) -> Vec<Decision> {
        self.decide_with(now_ms, limit, true)
    }

    /// Like [`Self::decide`], but leaves the routing explanations empty so that benchmarks can measure their cost.
    #[doc(hidden)]
    pub fn decide_unexplained(&mut self, now_ms: Millis, limit: usize) -> Vec<Decision> {
        self.decide_with(now_ms, limit, false)
    }

    fn decide_with(&mut self, now_ms: Millis, limit: usize, explained: bool) -> Vec<Decision> {
        if self.now_ms == 0 && known_bugs::is_injected("queue_manager::overdue_forgotten") {
            // An injected bug, used to verify that the tests detect it.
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
        if known_bugs::is_injected("queue_manager::reservation_forgotten") {
            self.give_back(id); // injected bug
        }
        Some(Decision { id, command })
    }

    /// Returns the next decision to add or remove a tier of backup agents for a whole queue. Called only when no more
    /// offers can be made.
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

    /// Reports the outcome of proposing a decision. May be called before or after the decision's events are passed to
    /// [`Self::observe`].
    pub fn settle(&mut self, id: DecisionId, result: DecisionOutcome) {
        match self.pending.get(id) {
            None => {}
            Some(PendingDecision::Fire(timer)) => self.settle_fire(id, *timer, &result),
            Some(&PendingDecision::Share(..))
                if matches!(result, DecisionOutcome::Applied | DecisionOutcome::Unknown) =>
            {
                // If the command was applied, the queue's next event ends the decision. Otherwise the next read barrier
                // does.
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
                // If the offer was applied, its events release the reservation. If they never arrive, the next read
                // barrier does.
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
            // The command's events clear or reschedule the timer.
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

    /// Resolves the pending decisions whose outcome was reported as applied or unknown, but whose events never arrived.
    /// They are discarded, which releases the conversations and agent capacity that they reserved.
    ///
    /// Call this after a read barrier on the replicated log, once every event up to the barrier has been passed to
    /// [`Self::observe`]. At that point, no more events can arrive for those decisions.
    pub fn barrier_passed(&mut self) {
        // An injected bug, used to verify that the tests detect it.
        let forgotten = known_bugs::is_injected("queue_manager::unknown_forgotten");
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

    /// Ends a pending decision and releases the conversation and agent capacity that it reserved.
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

    /// Returns the earliest time at which [`Self::decide`] may have work without a new event, or `None` if nothing is
    /// scheduled.
    pub fn next_wakeup(&self) -> Option<Millis> {
        let wakes = [
            self.timers.next_ms(),
            self.pending.next_backoff_end_ms(),
            self.sharing.next_wake_ms(),
            self.index.next_pace_ms(),
        ];
        wakes.into_iter().flatten().min()
    }

    /// Advances the queue manager's clock without making decisions. The clock is used to compute queue positions, wait
    /// estimates and explanations, and it never moves backward.
    pub fn pass_time(&mut self, now_ms: Millis) {
        self.now_ms = self.now_ms.max(now_ms);
    }

    /// Returns the conversation's 1-based position in its queue, or `None` if it is not waiting.
    ///
    /// Conversations held for a disconnected customer are not counted. The lookup uses binary search, and takes about a
    /// microsecond in a queue of 100,000.
    pub fn position(&self, conversation: ConversationId) -> Option<u64> {
        let &slot = self.index.waiting_of.get(&conversation)?;
        Some(self.index.ahead(slot, self.now_ms) + 1)
    }

    /// Estimates how much longer a conversation will wait until an agent takes it.
    ///
    /// Returns `None` in any of these cases:
    ///
    /// - The conversation is not waiting, or is waiting for its queue to open.
    /// - No available agent can serve it.
    /// - The estimate depends on handle times, and the queue has not measured any yet.
    /// - The estimate exceeds [`crate::limits::ESTIMATE_MAX_MS`].
    pub fn estimate(&self, conversation: ConversationId) -> Option<WaitEstimate> {
        self.index.estimate(conversation, self.now_ms, &self.timers)
    }

    /// Returns an estimator that is cheaper than [`Self::estimate`] for many conversations.
    pub fn wait_estimator(&self) -> WaitEstimator<'_> {
        WaitEstimator::new(&self.index, self.now_ms, &self.timers)
    }

    /// Estimates how long a new conversation would wait if it joined the end of the queue now. The conversation is
    /// assumed to have no skill requirements.
    ///
    /// Returns `None` if the queue does not exist, or in the same cases as [`Self::estimate`].
    pub fn estimate_for_newcomer(&self, queue: QueueId) -> Option<WaitEstimate> {
        self.outlook(queue, None).1
    }

    /// Returns whether `queue` has an agent who could serve a new conversation, and the estimated wait (see
    /// [`Self::estimate`]). Any agent with the status `available` counts, regardless of current load.
    ///
    /// `asked` optionally gives the conversation's channel and requirements. Only agents who match both are then
    /// considered.
    pub fn outlook(&self, queue: QueueId, asked: Option<(&Channel, &Classification)>) -> (bool, Option<WaitEstimate>) {
        match self.index.queue_of.get(&queue) {
            Some(&handle) if self.index.queues[handle as usize].known => self.index.outlook(handle, asked, self.now_ms),
            _ => (false, None),
        }
    }

    /// Explains why a conversation is still waiting and, if `agent` is given, whether that agent is eligible for it.
    /// Returns `None` if the conversation is not waiting.
    pub fn explain(&self, conversation: ConversationId, agent: Option<AgentId>) -> Option<WaitDiagnosis> {
        self.index.diagnose(conversation, agent, self.now_ms, &self.timers)
    }

    /// Returns the metrics of every queue, sorted by queue ID.
    ///
    /// This scans all agents and waiting conversations, so call it every few seconds rather than after every event.
    pub fn queue_metrics(&self) -> Vec<QueueMetrics> {
        self.index.metrics()
    }

    /// Returns a canonical dump of the indexes and timers, for comparison in tests. Omits round-robin positions,
    /// weighted scheduling state and retry backoffs.
    #[doc(hidden)]
    pub fn canonical_state(&self) -> String {
        let mut timers: Vec<_> = self.timers.all().collect();
        timers.sort();
        format!("{}{timers:?}", self.index.canonical_state())
    }
}
