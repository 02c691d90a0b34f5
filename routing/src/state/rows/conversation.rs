//! The stored state of a conversation. Message bodies are stored elsewhere, and only a running hash of the transcript
//! is kept here.

mod activity;
mod extension;
mod parts;
pub(crate) mod record;
mod responses;
mod sla;
mod tracking;
mod triage;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use thin_vec::ThinVec;

use self::parts::{Annotations, Offers, Service};
pub(crate) use self::parts::{FirstWait, OfferTerms, RoutingRequirements, WaitEnd};
pub(crate) use self::responses::{Answer, OwedSince, Rating, Responses, Turn};
pub(crate) use self::tracking::{NO_ENTRY, Tracking};
pub(crate) use self::triage::Snooze;
use self::triage::Triage;
use super::interned::Interned;
use super::sparse_box::SparseBox;
use crate::command::{Due, Role, Schedule, ScheduleUntil, Timer, Value};
use crate::conversation::features::Features;
use crate::event::{Actor, ConversationView, Entry, EntryKind, Phase};
use crate::ids::{AgentId, Channel, ConversationId, CustomerId, Epoch, Millis, QueueId, Seq};
use crate::state::report::Leg;
use crate::view::Demand;

/// A conversation's lifecycle stage, with the data that is specific to that stage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Stage {
    Waiting,
    Offered {
        agent: AgentId,
        offered_at_ms: Millis,
        deadline_ms: Millis,
    },
    Assigned {
        agent: AgentId,
        assigned_at_ms: Millis,
    },
    Paused {
        agent: AgentId,
        assigned_at_ms: Millis,
    },
    WrapUp {
        agent: AgentId,
        assigned_at_ms: Millis,
        deadline_ms: Millis,
        extended_ms: u64,
        until_ms: Millis,
    },
    Closed {
        until_ms: Millis,
    },
    /// The conversation is snoozed, or is scheduled to enter its queue later.
    Scheduled,
}

/// A kind of deadline on a conversation. Together with the conversation's ID and epoch (fencing token), it identifies a
/// [`Timer`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Alarm {
    OfferDeadline,
    WrapUpEnd,
    Escalation(u8),
    NoReply,
    AbandonHold,
    PreferenceEnd,
    ExclusionEnd,
    Archive,
    Relaxation(u8),
    RingOpens(u8),
    IdlePause,
    SilentAbandon,
    Scheduled,
    InvitationEnd(AgentId),
    DeliveryDeadline,
    AssigneeAbsent,
    Sla,
    /// Only log version 2 sets it.
    RuleHold,
}

/// Rarely used fields of a conversation, which are boxed to keep its row small.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ConversationExtras {
    /// The participating agents other than the assignee, in the order in which they took their current role.
    pub participants: Vec<(AgentId, Role)>,
    /// The pending invitations as `(agent, role, deadline)`, sorted by agent.
    pub invited: Vec<(AgentId, Role, Millis)>,
    /// The condition that will wake the conversation, if it is snoozed.
    pub schedule: Option<Schedule>,
    /// The address at which the customer asked to be called back.
    pub callback: Option<Arc<str>>,
    /// The customer satisfaction (CSAT) rating, if one was given.
    pub rating: Option<u8>,
    /// Whether the conversation can be offered to agents while the customer is disconnected. This is set when the
    /// customer expects a later reply: the conversation was scheduled, waited outside business hours, has an
    /// unanswered message, or was reopened by staff.
    pub promised: bool,
    /// Tags, mentions, external participants and other feature state.
    pub features: Features,
    /// The team, snooze, merges and other fields that staff set.
    pub triage: SparseBox<Triage>,
}

impl Stage {
    pub(crate) fn phase(&self) -> Phase {
        match self {
            Self::Waiting => Phase::Waiting,
            Self::Offered { .. } => Phase::Offered,
            Self::Assigned { .. } => Phase::Assigned,
            Self::Paused { .. } => Phase::Paused,
            Self::WrapUp { .. } => Phase::WrapUp,
            Self::Closed { .. } => Phase::Closed,
            Self::Scheduled => Phase::Scheduled,
        }
    }

    /// Returns the assignee, or the first agent to whom the conversation is offered.
    pub(crate) fn agent(&self) -> Option<AgentId> {
        match *self {
            Self::Waiting | Self::Closed { .. } | Self::Scheduled => None,
            Self::Offered { agent, .. }
            | Self::Assigned { agent, .. }
            | Self::Paused { agent, .. }
            | Self::WrapUp { agent, .. } => Some(agent),
        }
    }

    /// Returns the agent whose capacity the conversation uses, or `None` if it has no agent or is paused.
    pub(crate) fn occupies(&self) -> Option<AgentId> {
        match self {
            Self::Paused { .. } => None,
            other => other.agent(),
        }
    }

    /// Returns the time at which the current assignment began, or `None` if the conversation is unassigned.
    pub(crate) fn assigned_at_ms(&self) -> Option<Millis> {
        match *self {
            Self::Assigned { assigned_at_ms, .. }
            | Self::Paused { assigned_at_ms, .. }
            | Self::WrapUp { assigned_at_ms, .. } => Some(assigned_at_ms),
            _ => None,
        }
    }

    pub(crate) fn deadline_ms(&self) -> Option<Millis> {
        match *self {
            Self::Offered { deadline_ms, .. } | Self::WrapUp { deadline_ms, .. } => Some(deadline_ms),
            _ => None,
        }
    }

    /// Returns whether the deadline `alarm` may be set in this lifecycle stage. Entering a stage clears the deadlines
    /// that it does not allow.
    pub(crate) fn allows(&self, alarm: Alarm) -> bool {
        use Alarm::*;
        match self {
            _ if alarm == DeliveryDeadline => true,
            _ if alarm == Sla => !matches!(self, Self::WrapUp { .. } | Self::Closed { .. }),
            Self::Waiting => matches!(
                alarm,
                Escalation(_) | AbandonHold | PreferenceEnd | ExclusionEnd | Relaxation(_) | RingOpens(_) | RuleHold
            ),
            Self::Offered { .. } => matches!(alarm, OfferDeadline | PreferenceEnd | ExclusionEnd),
            Self::Assigned { .. } => matches!(
                alarm,
                NoReply | ExclusionEnd | IdlePause | SilentAbandon | InvitationEnd(_) | AssigneeAbsent
            ),
            Self::Paused { .. } => matches!(alarm, ExclusionEnd | InvitationEnd(_) | Alarm::Scheduled),
            Self::Scheduled => matches!(alarm, Alarm::Scheduled | ExclusionEnd),
            Self::WrapUp { .. } => matches!(alarm, WrapUpEnd),
            Self::Closed { .. } => matches!(alarm, Archive),
        }
    }

    /// Returns the name of the lifecycle stage for use in rejection messages.
    pub(crate) fn as_str(&self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Offered { .. } => "offered",
            Self::Assigned { .. } => "assigned",
            Self::Paused { .. } => "paused",
            Self::WrapUp { .. } => "in wrap-up",
            Self::Closed { .. } => "closed",
            Self::Scheduled => "scheduled",
        }
    }
}

/// The value of [`Conversation::left_at_ms`] while the customer's presence depends on a connection. The row's format is
/// frozen, so this cannot be a field of its own. Only a command of log version 2 stores it.
pub(crate) const STILL_CONNECTED: Option<Millis> = Some(Millis::MAX);

/// A conversation's row in the state.
///
/// The layout is optimized for waiting conversations, which are the most numerous. Fields that they do not need are in
/// a [`SparseBox`], which is serialized as if its contents were inline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Conversation {
    pub id: ConversationId,
    pub customer: Arc<CustomerId>,
    pub channel: Arc<Channel>,
    pub queue: Option<QueueId>,
    pub stage: Stage,
    pub epoch: Epoch,
    pub priority: u8,
    pub expedited: bool,
    /// The time at which the customer's last connection closed. While they are present, it is [`STILL_CONNECTED`] or
    /// `None`. Read it through [`Self::absent_since_ms`].
    pub left_at_ms: Option<Millis>,
    /// Whether the customer has written, and neither a person nor the bot that has the conversation has replied.
    pub awaiting_reply: bool,
    /// Whether an agent has been assigned since the conversation started or was reopened.
    pub answered: bool,
    /// Whether an agent has written to the customer.
    pub replied: bool,
    /// A bitmask of the escalation steps that have fired since the conversation entered its queue. An escalation step
    /// is an action that the queue takes after a configured wait.
    pub escalated: u8,
    pub started_at_ms: Millis,
    /// The time used to order the conversation in its queue. An earlier time means that it has waited longer.
    pub since_ms: Millis,
    /// The arrival sequence number, which breaks ties between conversations of equal age.
    pub arrival: u64,
    /// The time at which the conversation began to wait for its current or next agent.
    pub waiting_since_ms: Millis,
    /// The time at which the conversation entered its current queue.
    pub queue_since_ms: Millis,
    /// The requirements that an agent must meet. Conversations with equal requirements share one allocation.
    pub needs: Arc<RoutingRequirements>,
    /// A bitmask that records which of the queue's skill relaxation steps have been applied. Each step lowers or drops
    /// a skill requirement once the conversation has waited long enough.
    pub relaxed: u8,
    /// A bitmask of the backup agent tiers that may take this conversation. Bit n is set if tier n has become eligible
    /// since the conversation entered the queue.
    pub rings: u8,
    pub offers: SparseBox<Offers>,
    /// The conversation's pending deadlines as `(kind, due time)`, sorted by kind and without duplicates.
    pub alarms: ThinVec<(Alarm, Millis)>,
    pub last_seq: Seq,
    pub last_seq_for_customer: Seq,
    /// A running hash of all transcript entries. It lets replicas detect differing transcripts without keeping the
    /// entries in the state.
    pub entries_digest: u64,
    pub attributes: Arc<BTreeMap<String, Value>>,
    pub notes: SparseBox<Annotations>,
    pub rule: Option<Arc<String>>,
    /// Whether the customer's issue was resolved. It is set when the conversation closes.
    pub resolved: bool,
    /// Whether the customer has written since the first assignment.
    pub customer_spoke: bool,
    /// The first queue that admitted the conversation.
    pub entered: Option<QueueId>,
    pub service: SparseBox<Service>,
    pub extras: Option<Box<ConversationExtras>>,
    /// Whether the conversation is paused and will resume automatically once its assignee has capacity.
    pub returns: bool,
    /// Reporting measurements for the current agent's assignment, or `None` if the conversation is unassigned.
    pub leg: Option<Box<Leg>>,
    pub tracking: Box<Tracking>,
}

// With the reference counts of its `Arc`, a row fills the allocator's 320-byte size class. The next class is 384 bytes,
// so put new fields in a boxed part.
const _: () = assert!(size_of::<Conversation>() <= 320 - 16);

impl Conversation {
    /// Creates the next transcript entry, and advances the conversation's sequence numbers and digest.
    pub(crate) fn append(&mut self, kind: EntryKind, by: Option<Arc<Actor>>, at_ms: Millis) -> Entry {
        let (seq, prev_for_customer) = (self.last_seq + 1, self.last_seq_for_customer);
        self.last_seq = seq;
        self.tracking.updated_at_ms = at_ms;
        self.tracking.activity.record(&kind, at_ms);
        if kind.for_customer() {
            self.last_seq_for_customer = seq;
        }
        let entry = Entry {
            conversation: self.id,
            seq,
            prev_for_customer,
            at_ms,
            kind,
            by,
        };
        self.entries_digest = crate::state::digest::chain(self.entries_digest, &entry);
        entry
    }

    pub(crate) fn set_alarm(&mut self, alarm: Alarm, due_ms: Millis) {
        match self.alarms.binary_search_by_key(&alarm, |(a, _)| *a) {
            Ok(at) => self.alarms[at].1 = due_ms,
            Err(at) => self.alarms.insert(at, (alarm, due_ms)),
        }
    }

    pub(crate) fn clear_alarm(&mut self, alarm: Alarm) {
        self.alarms.retain(|(a, _)| *a != alarm);
    }

    pub(crate) fn alarm(&self, alarm: Alarm) -> Option<Millis> {
        self.alarms
            .binary_search_by_key(&alarm, |(a, _)| *a)
            .ok()
            .map(|at| self.alarms[at].1)
    }

    pub(crate) fn timer(&self, alarm: Alarm) -> Timer {
        let (conversation, epoch) = (self.id, self.epoch);
        match alarm {
            Alarm::OfferDeadline => Timer::OfferDeadline { conversation, epoch },
            Alarm::WrapUpEnd => Timer::WrapUpEnd { conversation, epoch },
            Alarm::Escalation(step) => Timer::Escalation { conversation, step },
            Alarm::NoReply => Timer::NoReply { conversation, epoch },
            Alarm::AbandonHold => Timer::AbandonHold { conversation },
            Alarm::PreferenceEnd => Timer::PreferenceEnd { conversation },
            Alarm::ExclusionEnd => Timer::ExclusionEnd { conversation },
            Alarm::AssigneeAbsent => Timer::AssigneeAbsent { conversation },
            Alarm::Sla => Timer::Sla { conversation },
            Alarm::RuleHold => Timer::RuleHold { conversation },
            Alarm::Archive => Timer::Archive { conversation },
            Alarm::DeliveryDeadline => Timer::DeliveryDeadline { conversation },
            Alarm::Relaxation(step) => Timer::Relaxation { conversation, step },
            Alarm::RingOpens(ring) => Timer::RingOpens { conversation, ring },
            Alarm::IdlePause => Timer::IdlePause { conversation, epoch },
            Alarm::SilentAbandon => Timer::SilentAbandon { conversation, epoch },
            Alarm::Scheduled => Timer::Scheduled { conversation },
            Alarm::InvitationEnd(agent) => Timer::InvitationEnd { conversation, agent },
        }
    }

    pub(crate) fn timers(&self) -> impl Iterator<Item = Due> {
        self.alarms.iter().map(|&(alarm, at_ms)| Due {
            at_ms,
            timer: self.timer(alarm),
        })
    }

    /// Prevents the conversation from being offered to `agent` until `until_ms`. If too many agents are excluded, the
    /// exclusion that expires first is dropped.
    pub(crate) fn exclude(&mut self, agent: AgentId, until_ms: Millis) {
        match self.offers.excluded.binary_search_by_key(&agent, |(a, _)| *a) {
            Ok(at) => self.offers.excluded[at].1 = self.offers.excluded[at].1.max(until_ms),
            Err(at) => self.offers.excluded.insert(at, (agent, until_ms)),
        }
        if self.offers.excluded.len() > crate::limits::DECLINES_MAX {
            let soonest = self
                .offers
                .excluded
                .iter()
                .enumerate()
                .min_by_key(|(_, (_, until))| *until)
                .map(|(at, _)| at);
            soonest.map(|at| self.offers.excluded.remove(at));
        }
        self.follow_exclusions();
    }

    /// Allows the conversation to be offered to an excluded agent again, before the exclusion expires.
    pub(crate) fn readmit(&mut self, agent: AgentId) {
        self.offers.excluded.retain(|(excluded, _)| *excluded != agent);
        self.follow_exclusions();
    }

    /// Allows the conversation to be offered again to agents whose exclusion has expired by `at_ms`.
    pub(crate) fn end_exclusions(&mut self, at_ms: Millis) {
        self.offers.excluded.retain(|(_, until)| *until > at_ms);
        self.follow_exclusions();
    }

    fn follow_exclusions(&mut self) {
        match self.offers.excluded.iter().map(|(_, until)| *until).min() {
            Some(until) => self.set_alarm(Alarm::ExclusionEnd, until),
            None => self.clear_alarm(Alarm::ExclusionEnd),
        }
    }

    pub(crate) fn excludes(&self, agent: AgentId) -> bool {
        self.offers.excluded.binary_search_by_key(&agent, |(a, _)| *a).is_ok()
    }

    /// Returns whether the conversation is waiting or offered, and therefore counts toward its queue's length.
    pub(crate) fn in_queue(&self) -> bool {
        matches!(self.stage, Stage::Waiting | Stage::Offered { .. })
    }

    /// Returns the time at which the customer left, or `None` while they are present.
    pub(crate) fn absent_since_ms(&self) -> Option<Millis> {
        self.left_at_ms.filter(|_| self.left_at_ms != STILL_CONNECTED)
    }

    pub(crate) fn customer_present(&self) -> bool {
        self.absent_since_ms().is_none()
    }

    /// Returns whether the conversation is open and its customer's presence depends on a connection.
    pub(crate) fn customer_connected(&self) -> bool {
        self.open() && self.left_at_ms == STILL_CONNECTED
    }

    /// Returns whether the conversation is a phone call, in which a lack of messages does not mean inactivity.
    pub(crate) fn is_call(&self) -> bool {
        self.attributes
            .contains_key(crate::conversation::channels::TELEPHONE_LINE)
    }

    /// Returns whether the conversation is a phone call that an agent placed.
    pub(crate) fn is_outbound_call(&self) -> bool {
        self.is_call() && self.attributes.contains_key(crate::conversation::channels::DIAL_STATUS)
    }

    pub(crate) fn open(&self) -> bool {
        !matches!(self.stage, Stage::Closed { .. } | Stage::WrapUp { .. })
    }

    /// Returns whether the conversation is new, and is withheld from agents until the automation rules have seen it.
    pub(crate) fn awaits_rules(&self) -> bool {
        self.alarm(Alarm::RuleHold).is_some()
    }

    /// Returns the data needed to match the conversation to an agent, or `None` if it is not waiting in a queue.
    pub(crate) fn demand(&self) -> Option<Demand> {
        let (Stage::Waiting, Some(queue)) = (self.stage, self.queue) else {
            return None;
        };
        Some(Demand {
            conversation: self.id,
            queue,
            channel: Channel::clone(&self.channel),
            priority: self.priority,
            expedited: self.expedited,
            since_ms: self.since_ms,
            arrival: self.arrival,
            required: self.needs.required.clone(),
            preferred: self.needs.preferred.clone(),
            only: self.offers.only,
            excluded: self.offers.excluded.iter().map(|(agent, _)| *agent).collect(),
            held: self.held(),
            rings: self.rings,
            selectors: self.needs.selectors.clone(),
            offers: self.epoch.0,
            awaits_opening: self.awaits_opening(),
            awaits_pick: self.queueing().awaits_pick,
            awaits_rules: self.awaits_rules(),
            skipped_agent: self.queueing().skipped_agent,
            sla_due_ms: self.sla().and_then(|sla| sla.due_ms()),
        })
    }

    /// Returns the channel for SLA policies and reports. Under log version 1, which has no logged tickets, the attribute
    /// with a ticket's kind was an ordinary one.
    pub(crate) fn reported_channel(&self) -> &Arc<Channel> {
        if !self.extension().is_logged {
            return &self.channel;
        }
        crate::conversation::channels::logged_channel(&self.channel, &self.attributes).unwrap_or(&self.channel)
    }

    pub(crate) fn view(&self) -> ConversationView {
        ConversationView {
            conversation: self.id,
            channel: Channel::clone(&self.channel),
            customer: CustomerId::clone(&self.customer),
            phase: self.stage.phase(),
            queue: self.queue,
            priority: self.priority,
            agent: self.stage.agent(),
            epoch: self.epoch,
            deadline_ms: self.stage.deadline_ms(),
            last_seq: self.last_seq,
            last_seq_for_customer: self.last_seq_for_customer,
            started_at_ms: self.started_at_ms,
            since_ms: self.since_ms,
            customer_present: self.customer_present(),
            attributes: self.attributes.clone(),
            features: self.features().clone(),
            read: self.notes.read.to_vec(),
            explanation: self.notes.explanation.clone(),
            disposition: self.notes.disposition.as_deref().cloned(),
            also_offered: self.offers.also_offered.to_vec(),
            participants: self
                .extras
                .as_ref()
                .map(|extras| extras.participants.clone())
                .unwrap_or_default(),
            invited: self
                .extras
                .as_ref()
                .map(|extras| extras.invited.clone())
                .unwrap_or_default(),
            schedule: self.extras.as_ref().and_then(|extras| extras.schedule),
            callback: self.callback().map(str::to_owned),
            rule: self.rule.as_deref().cloned(),
            relaxed: self.relaxed,
            rating: self.extras.as_ref().and_then(|extras| extras.rating),
            entered: self.entered,
            required: self.needs.asked_required.to_vec(),
            preferred: self.needs.asked_preferred.to_vec(),
            selectors: self.needs.selectors.to_vec(),
            answered_at_ms: self.service.answered_at_ms,
            ended_at_ms: self.service.ended_at_ms,
            outcome: self.service.outcome,
            served_ms: self.service.served_ms,
            number: self.tracking.number,
            status: self.status(),
            customer_phase: self.customer_phase(),
            assignee: self.assignee(),
            team: self.triage().team.clone(),
            live: self.is_live(),
            spam: self.triage().spam,
            quarantine: self.triage().quarantine,
            merged_into: self.triage().merged_into,
            merged: self.triage().merged.iter().copied().collect(),
            updated_at_ms: self.tracking.updated_at_ms,
            awaiting_reply: self.awaiting_reply,
            snoozed_until_ms: self.alarm(Alarm::Scheduled),
            undo_by: self.undo_by(),
            sla: self.tracking.sla.clone().filter(|_| !self.triage().spam),
        }
    }

    /// Returns the agents who are involved in the conversation, possibly with duplicates.
    ///
    /// These are the assignee, participants, agents with a pending offer or invitation, and an agent whose return ends
    /// the snooze.
    pub(crate) fn involved(&self) -> impl Iterator<Item = AgentId> + '_ {
        let extras = self.extras.iter();
        let beside = extras.flat_map(|extras| {
            let taking_part = extras.participants.iter().map(|(agent, _)| *agent);
            let returning = extras.schedule.and_then(|schedule| match schedule.until {
                ScheduleUntil::AgentReturns { agent, .. } => Some(agent),
                ScheduleUntil::At { .. } => None,
            });
            let invited = extras.invited.iter().map(|(agent, _, _)| *agent);
            taking_part.chain(invited).chain(returning)
        });
        self.stage
            .agent()
            .into_iter()
            .chain(self.offers.also_offered.iter().copied())
            .chain(beside)
    }

    /// Returns the key that orders paused conversations for automatic resumption: by assignee, then oldest first.
    /// Returns `None` unless this conversation is waiting for its assignee to have capacity.
    pub(crate) fn returning(&self) -> Option<(AgentId, Millis, u64, ConversationId)> {
        let owner = self.stage.agent().filter(|_| self.returns)?;
        Some((owner, self.since_ms, self.arrival, self.id))
    }

    /// Returns the agents with a pending offer for the conversation. The agent named in [`Stage::Offered`] comes first.
    pub(crate) fn offered_to(&self) -> Vec<AgentId> {
        match self.stage {
            Stage::Offered { agent, .. } => std::iter::once(agent)
                .chain(self.offers.also_offered.iter().copied())
                .collect(),
            _ => Vec::new(),
        }
    }

    pub(crate) fn is_offered_to(&self, agent: AgentId) -> bool {
        let first = matches!(self.stage, Stage::Offered { agent: first, .. } if first == agent);
        first || self.offers.also_offered.binary_search(&agent).is_ok()
    }

    /// Returns the agents whose capacity the conversation uses, without duplicates: agents with a pending offer, the
    /// assignee unless paused, and consulting or conferencing agents.
    pub(crate) fn occupants(&self) -> Vec<AgentId> {
        let mut all: Vec<AgentId> = self.stage.occupies().into_iter().collect();
        all.extend(self.offers.also_offered.iter().copied());
        if let Some(extras) = &self.extras {
            all.extend(
                extras
                    .participants
                    .iter()
                    .filter(|(_, role)| !role.supervises())
                    .map(|(agent, _)| *agent),
            );
        }
        all
    }

    /// Returns the address at which the customer can be called back, if any.
    pub(crate) fn callback(&self) -> Option<&str> {
        self.extras.as_ref().and_then(|extras| extras.callback.as_deref())
    }

    /// Returns the conversation's rarely used fields for modification, allocating them if necessary. [`Self::compact`]
    /// frees them if they are all at their defaults.
    pub(crate) fn extras_mut(&mut self) -> &mut ConversationExtras {
        self.extras.get_or_insert_default()
    }

    /// Replaces a default [`ConversationExtras`] with `None`, so that equal states serialize to equal bytes.
    pub(crate) fn compact(&mut self) {
        if self.extras.as_deref() == Some(&ConversationExtras::default()) {
            self.extras = None;
        }
    }

    /// Frees unused memory without changing the row's contents.
    pub(crate) fn shrink(&mut self, shared: &Interned<RoutingRequirements>) {
        if Arc::strong_count(&self.needs) == 1 {
            self.needs = shared.share(self.needs.clone());
        }
        self.alarms.shrink_to_fit();
        self.offers.compact();
        self.notes.compact();
        self.service.compact();
        self.tracking.extended.compact();
    }

    /// Returns whether a field that clients display differs from `before`. Transcript entries and read positions have
    /// their own events and are not compared.
    pub(crate) fn shows_change(&self, before: &Self) -> bool {
        self.stage.phase() != before.stage.phase()
            || self.stage.agent() != before.stage.agent()
            || self.stage.deadline_ms() != before.stage.deadline_ms()
            || self.queue != before.queue
            || self.priority != before.priority
            || self.epoch != before.epoch
            || self.absent_since_ms() != before.absent_since_ms()
            || self.since_ms != before.since_ms
            || self.notes.disposition != before.notes.disposition
            || self.offers.also_offered != before.offers.also_offered
            || self.relaxed != before.relaxed
            || self.status() != before.status()
            || self.assignee() != before.assignee()
            || self.is_live() != before.is_live()
            || self.alarm(Alarm::Scheduled) != before.alarm(Alarm::Scheduled)
            || self.shows_sla_change(before)
            || self.extras != before.extras
            || !Arc::ptr_eq(&self.attributes, &before.attributes)
            || !Arc::ptr_eq(&self.customer, &before.customer)
    }
}
