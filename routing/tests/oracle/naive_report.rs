//! A reference model of reporting. It recomputes the KPIs from each command's events, without the state's own counters.

#[path = "naive_waits.rs"]
mod naive_waits;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use naive_waits::{Courses, Step};
use routing::command::Author;
use routing::event::{
    AgentItem, AgentItemKind, ConversationView, EntryKind, Event, OfferOutcome, Phase, UnassignReason,
};
use routing::ids::{AgentId, Channel, ConversationId, Millis, QueueId};
use routing::report::{ATTENTION_ONE, Metrics, QUARTER_HOUR_MS, RowKey, Subject, quarter_hour_of};
use routing::view::{Presence, Supply};

/// The fixed-point scale used to split an agent's time among their simultaneous conversations. It is divisible by every
/// conversation count in these tests, so the split is exact.
const WHOLE: u64 = 720_720;

#[derive(Default)]
struct Conversation {
    view: Option<ConversationView>,
    left_at_ms: Option<Millis>,
    leg: Option<Leg>,
}

struct Leg {
    agent: AgentId,
    /// The completed periods of the assignment, as (phase, start, end).
    stretches: Vec<(Phase, Millis, Millis)>,
    phase: Phase,
    since_ms: Millis,
}

/// A period during which an agent's presence and load do not change. It lasts from `from_ms` until the next period
/// begins.
#[derive(Clone, Default)]
struct Span {
    from_ms: Millis,
    signed_in: bool,
    available: bool,
    held: u64,
    used: u64,
    offered: u64,
}

#[derive(Default)]
pub(super) struct NaiveReport {
    pub rows: BTreeMap<RowKey, Metrics>,
    /// Each report row's attention time (agent time divided among simultaneous conversations), used instead of the
    /// counter in `rows`. Holds the exact time in units of 1/`WHOLE` ms, and how many times the state may have rounded
    /// it.
    pub attention: BTreeMap<RowKey, (u64, u64)>,
    conversations: BTreeMap<ConversationId, Conversation>,
    targets: BTreeMap<QueueId, u64>,
    supplies: BTreeMap<AgentId, Supply>,
    spans: BTreeMap<AgentId, Vec<Span>>,
    courses: Courses,
    met: BTreeMap<ConversationId, Millis>,
    /// Conversations whose customer's last message has no reply.
    unanswered: BTreeSet<ConversationId>,
}

impl NaiveReport {
    /// Records the events of one command.
    pub(super) fn hear(&mut self, at_ms: Millis, events: &[Event]) {
        let mut touched = BTreeSet::new();
        for event in events {
            match event {
                Event::Queue(view) => _ = self.targets.insert(view.queue, view.settings.sla_threshold_ms),
                Event::Supply(supply) => _ = self.supplies.insert(supply.agent, supply.clone()),
                Event::SupplyEnded { agent } => _ = self.supplies.remove(agent),
                Event::Conversation(view) => {
                    let known = self.conversations.entry(view.conversation).or_default();
                    known.left_at_ms = match (view.customer_present, known.left_at_ms) {
                        (true, _) => None,
                        (false, before) => before.or(Some(at_ms)),
                    };
                    known.view = Some((**view).clone());
                    touched.insert(view.conversation);
                }
                _ => {}
            }
        }
        self.course(at_ms, &touched, events);
        for id in touched {
            self.leg(at_ms, id, events);
        }
        events.iter().for_each(|event| self.count(at_ms, event));
        self.spans(at_ms);
    }

    /// Records the new state of each conversation that the events changed or that an agent replied to. Wait times are
    /// later computed from this history.
    fn course(&mut self, at_ms: Millis, touched: &BTreeSet<ConversationId>, events: &[Event]) {
        let (mut words, mut outcomes) = (BTreeSet::new(), BTreeMap::new());
        for event in events {
            match event {
                Event::Assigned { conversation, .. } => _ = self.met.insert(*conversation, at_ms),
                Event::Closed {
                    conversation, outcome, ..
                } => {
                    outcomes.insert(*conversation, *outcome);
                    self.unanswered.remove(conversation);
                }
                Event::Entry(entry) => {
                    let EntryKind::Message { author, .. } = &entry.kind else {
                        continue;
                    };
                    let guests = |agent| {
                        let beside = &self.view(entry.conversation).participants;
                        beside.iter().any(|(who, role)| who == agent && !role.supervises())
                    };
                    let answers = match author {
                        Author::Agent { .. } => true,
                        Author::Participant { agent } => guests(agent),
                        _ => false,
                    };
                    if answers {
                        words.insert(entry.conversation);
                        self.unanswered.remove(&entry.conversation);
                    } else if *author == Author::Customer {
                        self.unanswered.insert(entry.conversation);
                    }
                }
                _ => {}
            }
        }
        for id in touched.union(&words) {
            let view = self.view(*id);
            let step = Step {
                at_ms,
                phase: view.phase,
                queue: view.queue,
                channel: view.channel.clone(),
                met_ms: self.met.get(id).copied(),
                left_at_ms: self.conversations[id].left_at_ms,
                callback: view.callback.is_some(),
                unanswered: self.unanswered.contains(id),
                word: words.contains(id),
                outcome: outcomes.get(id).copied(),
            };
            self.courses.entry(*id).or_default().push(step);
        }
    }

    /// Completes the report by adding the customers' wait times and the agents' tracked time up to `at_ms`.
    pub(super) fn end(&mut self, at_ms: Millis) {
        naive_waits::count(&self.courses, &self.targets, &mut self.rows);
        for (agent, spans) in self.spans.clone() {
            let ends = spans.iter().skip(1).map(|span| span.from_ms).chain([at_ms]);
            for (span, until_ms) in spans.iter().zip(ends) {
                let mut from_ms = span.from_ms;
                while from_ms < until_ms {
                    let quarter_ms = quarter_hour_of(from_ms);
                    let to_ms = until_ms.min(quarter_ms + QUARTER_HOUR_MS);
                    let ms = to_ms - from_ms;
                    from_ms = to_ms;
                    if !span.signed_in {
                        continue;
                    }
                    let time = &mut self.row(quarter_ms, Subject::Time { agent }).time;
                    time.signed_in_ms += ms;
                    time.available_ms += if span.available { ms } else { 0 };
                    time.handling_ms += if span.held > 0 { ms } else { 0 };
                    time.idle_ms += if span.held == 0 && span.available { ms } else { 0 };
                    time.concurrency_ms += ms * span.held;
                    time.used_unit_ms += ms * span.used;
                    time.offered_unit_ms += ms * span.offered;
                }
            }
        }
    }

    fn row(&mut self, quarter_ms: Millis, subject: Subject) -> &mut Metrics {
        self.rows.entry(RowKey { quarter_ms, subject }).or_default()
    }

    fn view(&self, id: ConversationId) -> &ConversationView {
        self.conversations[&id].view.as_ref().expect("it has started")
    }

    fn both(
        &self,
        at_ms: Millis,
        (queue, channel): (Option<QueueId>, &Channel),
        agent: Option<AgentId>,
    ) -> Vec<RowKey> {
        let (quarter_ms, channel) = (quarter_hour_of(at_ms), Arc::new(channel.clone()));
        let of_agent = agent.map(|agent| Subject::Agent {
            agent,
            channel: channel.clone(),
        });
        let subjects = [
            Some(Subject::Queue {
                queue,
                channel: channel.clone(),
            }),
            of_agent,
        ];
        let keys = subjects.into_iter().flatten();
        keys.map(|subject| RowKey { quarter_ms, subject }).collect()
    }

    fn leg(&mut self, at_ms: Millis, id: ConversationId, events: &[Event]) {
        let known = self.conversations.get_mut(&id).expect("touched");
        let view = known.view.clone().expect("touched");
        let begun = events
            .iter()
            .any(|event| matches!(event, Event::Assigned { conversation, .. } if *conversation == id));
        let has = matches!(view.phase, Phase::Assigned | Phase::Paused | Phase::WrapUp);
        let was = known.leg.take();
        let mut ended = None;
        if let Some(mut leg) = was {
            leg.stretches.push((leg.phase, leg.since_ms, at_ms));
            if has && !begun {
                (leg.phase, leg.since_ms) = (view.phase, at_ms);
                known.leg = Some(leg);
            } else {
                ended = Some(leg);
            }
        }
        if let (None, true, Some(agent)) = (&known.leg, has, view.agent) {
            known.leg = Some(Leg {
                agent,
                stretches: Vec::new(),
                phase: view.phase,
                since_ms: at_ms,
            });
        }
        if let Some(leg) = ended {
            self.end_leg(at_ms, id, &leg, events);
        }
    }

    fn end_leg(&mut self, at_ms: Millis, id: ConversationId, leg: &Leg, events: &[Event]) {
        let handled = events
            .iter()
            .any(|event| matches!(event, Event::Handled { conversation, .. } if *conversation == id));
        let lost = events.iter().find_map(|event| match event {
            Event::Unassigned {
                conversation,
                queue,
                reason,
                ..
            } if *conversation == id => Some((*queue, reason.clone())),
            _ => None,
        });
        let of_handled = events.iter().find_map(|event| match event {
            Event::Handled {
                conversation, queue, ..
            } if *conversation == id => Some(*queue),
            _ => None,
        });
        let queue = of_handled.or(lost.as_ref().map(|(queue, _)| *queue));
        let reason = lost.map(|(_, reason)| reason);
        let warm = reason == Some(UnassignReason::Transferred)
            && self.conversations[&id].leg.as_ref().is_some_and(|next| {
                events
                    .iter()
                    .any(|event| matches!(event, Event::Participant { agent, .. } if *agent == next.agent))
            });
        let transferred = !handled && reason == Some(UnassignReason::Transferred);
        let of = |phase: Phase| -> u64 {
            let stretches = leg.stretches.iter().filter(|(is, ..)| *is == phase);
            stretches.map(|(_, from_ms, to_ms)| to_ms - from_ms).sum()
        };
        let (mut attention, mut roundings, mut offline_ms) = (0, 0, 0);
        let live = self.view(id).live;
        let spans = &self.spans[&leg.agent];
        let ends = spans.iter().skip(1).map(|span| span.from_ms).chain([at_ms]);
        for (span, until_ms) in spans.iter().zip(ends) {
            for (phase, from_ms, to_ms) in &leg.stretches {
                let (from_ms, to_ms) = (span.from_ms.max(*from_ms), until_ms.min(*to_ms));
                if *phase == Phase::Assigned && !span.signed_in {
                    offline_ms += to_ms.saturating_sub(from_ms);
                } else if *phase != Phase::Paused && from_ms < to_ms {
                    attention += (to_ms - from_ms) * WHOLE / span.held;
                    roundings += 1 + (to_ms / QUARTER_HOUR_MS - from_ms / QUARTER_HOUR_MS);
                }
            }
        }
        let channel = self.view(id).channel.clone();
        for key in self.both(at_ms, (queue, &channel), Some(leg.agent)) {
            let sum = self.attention.entry(key.clone()).or_default();
            *sum = (sum.0 + attention, sum.1 + roundings);
            let work = &mut self.rows.entry(key).or_default().work;
            work.talk_ms += of(Phase::Assigned) - offline_ms;
            work.hold_ms += if live { of(Phase::Paused) } else { 0 };
            work.wrap_ms += of(Phase::WrapUp);
            work.handled += u64::from(handled || transferred);
            work.transferred_warm += u64::from(transferred && warm);
            work.transferred_cold += u64::from(transferred && !warm);
            if handled {
                continue;
            }
            match &reason {
                Some(UnassignReason::Reassigned) => work.reassigned += 1,
                Some(
                    UnassignReason::NoReply
                    | UnassignReason::LeaseLost
                    | UnassignReason::SignedOut
                    | UnassignReason::Away
                    | UnassignReason::OutOfOffice
                    | UnassignReason::Deactivated
                    | UnassignReason::OwnerFull,
                ) => work.requeued += 1,
                _ => {}
            }
        }
    }

    fn count(&mut self, at_ms: Millis, event: &Event) {
        let (id, agent) = match event {
            Event::Agent(AgentItem {
                agent,
                kind: AgentItemKind::Offered { conversation, .. },
                ..
            }) => (*conversation, Some(*agent)),
            Event::OfferEnded {
                conversation, agent, ..
            }
            | Event::Assigned {
                conversation, agent, ..
            } => (*conversation, Some(*agent)),
            Event::Relaxed { conversation, .. } | Event::RingOpened { conversation, .. } => (*conversation, None),
            _ => return,
        };
        let view = self.view(id);
        let (queue, channel) = (view.queue, view.channel.clone());
        for key in self.both(at_ms, (queue, &channel), agent) {
            let work = &mut self.rows.entry(key).or_default().work;
            *match event {
                Event::Agent(_) => &mut work.offers_made,
                Event::OfferEnded { outcome, .. } => match outcome {
                    OfferOutcome::Accepted => &mut work.offers_accepted,
                    OfferOutcome::Declined { .. } => &mut work.offers_declined,
                    OfferOutcome::Expired => &mut work.offers_expired,
                    OfferOutcome::Withdrawn { .. } => &mut work.offers_withdrawn,
                    OfferOutcome::TakenByAnother => &mut work.offers_taken,
                },
                Event::Assigned { .. } => &mut work.assignments,
                Event::Relaxed { .. } => &mut work.relaxed,
                _ => &mut work.rings_opened,
            } += 1;
        }
    }

    /// Starts a new period of time tracking for every agent, with their current presence and load.
    fn spans(&mut self, at_ms: Millis) {
        let mut held: BTreeMap<AgentId, u64> = BTreeMap::new();
        for view in self.conversations.values().filter_map(|known| known.view.as_ref()) {
            let owner = view
                .agent
                .filter(|_| matches!(view.phase, Phase::Assigned | Phase::WrapUp));
            let beside = view.participants.iter().filter(|(_, role)| !role.supervises());
            for agent in owner.into_iter().chain(beside.map(|(agent, _)| *agent)) {
                *held.entry(agent).or_default() += 1;
            }
        }
        let known: BTreeSet<AgentId> = self.supplies.keys().chain(self.spans.keys()).copied().collect();
        for agent in known {
            let mut now = Span {
                from_ms: at_ms,
                held: held.get(&agent).copied().unwrap_or(0),
                ..Span::default()
            };
            if let Some(supply) = self.supplies.get(&agent) {
                let capacity = &supply.settings.capacity;
                let all = capacity
                    .channels
                    .values()
                    .map(|c| u64::from(c.cost) * u64::from(c.concurrent_max));
                let usable = all.sum::<u64>().min(u64::from(capacity.total));
                now.signed_in = supply.presence != Presence::Offline;
                now.available = supply.presence == Presence::Available;
                now.used = u64::from(supply.used);
                now.offered = if now.available { usable.max(now.used) } else { now.used };
            }
            self.spans.entry(agent).or_default().push(now);
        }
    }
}

/// Asserts that the metrics recomputed from events equal those that the state counted.
pub(super) fn compare(naive: &NaiveReport, counted: &BTreeMap<RowKey, Metrics>) {
    let nothing = Metrics::default();
    let keys: BTreeSet<&RowKey> = naive.rows.keys().chain(counted.keys()).collect();
    for key in keys {
        let (from_events, is) = (
            naive.rows.get(key).unwrap_or(&nothing),
            counted.get(key).unwrap_or(&nothing),
        );
        assert_eq!(from_events.time, is.time, "time of {key:?}");
        if !matches!(key.subject, Subject::Agent { .. }) {
            assert_eq!(
                from_events
                    .visits
                    .list()
                    .filter(|v| !estimates(v.0))
                    .collect::<Vec<_>>(),
                is.visits.list().filter(|v| !estimates(v.0)).collect::<Vec<_>>(),
                "visits of {key:?}"
            );
            assert_eq!(
                (from_events.wait_max_ms, &from_events.waits),
                (is.wait_max_ms, &is.waits),
                "waits of {key:?}"
            );
        }
        let (a, b) = (&from_events.work, &is.work);
        if matches!(key.subject, Subject::Visits { .. } | Subject::Customers { .. }) {
            assert_eq!(
                (a.replied, a.first_reply_ms),
                (b.replied, b.first_reply_ms),
                "replies of {key:?}"
            );
            continue;
        }
        let of = |w: &routing::report::Work| {
            [
                w.offers_made,
                w.offers_accepted,
                w.offers_declined,
                w.offers_expired,
                w.offers_withdrawn,
                w.offers_taken,
                w.assignments,
                w.handled,
                w.talk_ms,
                w.hold_ms,
                w.wrap_ms,
                w.requeued,
                w.reassigned,
                w.transferred_cold,
                w.transferred_warm,
                w.relaxed,
                w.rings_opened,
            ]
        };
        assert_eq!(of(a), of(b), "work of {key:?}");
        let (exact, roundings) = naive.attention.get(key).copied().unwrap_or_default();
        let counted = u128::from(b.attention) * u128::from(WHOLE) / u128::from(ATTENTION_ONE);
        let slack = u128::from(roundings * WHOLE / ATTENTION_ONE + roundings + 1);
        assert!(
            counted <= u128::from(exact) + 1 && counted + slack >= u128::from(exact),
            "attention of {key:?}: {counted} counted, {exact} is exact, {roundings} roundings"
        );
    }
}

/// Returns whether a counter is excluded from the comparison. This model does not track wait estimates or silent
/// abandonment.
fn estimates(name: &str) -> bool {
    matches!(name, "estimated" | "within_p50" | "within_p90" | "silent_abandoned")
}
