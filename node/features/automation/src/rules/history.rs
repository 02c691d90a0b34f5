//! Reconstructs a past conversation's triggers from its transcript, for dry runs.

use policy::calendars::BusinessClock;
use policy::resources::AutomationTrigger;
use routing::command::Author;
use routing::event::{ConversationChange as Change, ConversationView, Entry, EntryKind};
use routing::helpdesk::{ConversationStatus as Status, FieldChange};
use routing::ids::{AgentId, Millis, QueueId};
use routing::platform::automation::ElapsedSince;
use routing::settings::Policy;

use super::occurrence::Signal;

/// A past signal, with the properties that the transcript tells for its time.
pub(super) struct PastSignal {
    pub at_ms: Millis,
    pub status: Status,
    pub assignee: Option<AgentId>,
    pub signal: Signal,
}

/// Returns the signals that `trigger` would have seen until `until_ms`, in order. `clock` measures elapsed time.
pub(super) fn replay(
    trigger: &AutomationTrigger,
    clock: &BusinessClock,
    view: &ConversationView,
    entries: Vec<Entry>,
    until_ms: Millis,
) -> Vec<PastSignal> {
    let is_unanswered_outbound = view.status == Status::Resolved && view.outcome.is_none();
    if is_unanswered_outbound {
        return Vec::new();
    }
    let (mut status, mut assignee, mut previous_ms) = (Status::Open, None, view.started_at_ms);
    let mut signals = vec![PastSignal {
        at_ms: previous_ms,
        status,
        assignee,
        signal: Signal::Changed(vec![Change::Number(view.number)]),
    }];
    let (mut status_ms, mut customer_ms, mut agent_ms) = (previous_ms, None, None);
    for entry in entries.into_iter().map(Some).chain([None]) {
        let at_ms = entry.as_ref().map_or(until_ms, |entry| entry.at_ms);
        if let AutomationTrigger::Elapsed { since, after_ms, .. } = *trigger
            && status != Status::Resolved
        {
            let start_ms = match since {
                ElapsedSince::Created => Some(view.started_at_ms),
                ElapsedSince::CustomerMessage => customer_ms,
                ElapsedSince::AgentReply => agent_ms,
                ElapsedSince::StatusChange => Some(status_ms),
            };
            let due_ms = start_ms
                .and_then(|start_ms| clock.deadline_ms(start_ms, after_ms))
                .filter(|due_ms| (previous_ms..at_ms).contains(due_ms));
            signals.extend(due_ms.map(|at_ms| PastSignal {
                at_ms,
                status,
                assignee,
                signal: Signal::Elapsed(trigger.clone()),
            }));
        }
        let Some(entry) = entry else { break };
        previous_ms = at_ms;
        let change = change_of(&entry.kind);
        match (&change, &entry.kind) {
            (Some(Change::Status(new)), _) if *new == status => continue,
            (Some(Change::Status(new)), _) => (status, status_ms) = (*new, at_ms),
            (Some(Change::Assignee(new)), _) => assignee = *new,
            (
                _,
                EntryKind::Message {
                    author: Author::Customer,
                    ..
                },
            ) => (customer_ms, agent_ms) = (Some(at_ms), None),
            (
                _,
                EntryKind::Message {
                    author: Author::Agent { .. } | Author::Participant { .. },
                    ..
                },
            ) => (customer_ms, agent_ms) = (None, Some(at_ms)),
            _ => {}
        }
        let signal = change
            .map(|change| Signal::Changed(vec![change]))
            .or_else(|| Signal::of(entry));
        signals.extend(signal.map(|signal| PastSignal {
            at_ms,
            status,
            assignee,
            signal,
        }));
    }
    // The transcript does not say when tags and fields were set.
    let attributes = view
        .attributes
        .iter()
        .map(|(name, value)| (name.clone(), Some(value.clone())));
    let signal = Signal::Changed(vec![
        Change::TagsAdded(view.features.tags.clone()),
        Change::Attributes(attributes.collect()),
    ]);
    signals.push(PastSignal {
        at_ms: view.updated_at_ms,
        status,
        assignee,
        signal,
    });
    signals.retain(|past| past.signal.triggers(trigger));
    signals
}

/// Returns whether `at_ms` is within the queue's current business hours.
pub(super) fn was_open(policy: &Policy, queue: QueueId, at_ms: Millis) -> Option<bool> {
    let Some(calendar) = policy.queues.get(&queue)?.calendar else {
        return Some(true);
    };
    let calendar = policy::calendars::build(&policy.calendars.get(&calendar)?.settings, at_ms).ok()?;
    Some(
        calendar
            .hours
            .iter()
            .any(|open| (open.from_ms..open.to_ms).contains(&at_ms)),
    )
}

fn change_of(entry: &EntryKind) -> Option<Change> {
    Some(match entry {
        EntryKind::Joined { agent } | EntryKind::TookOver { agent } => Change::Assignee(Some(*agent)),
        EntryKind::Left { .. } => Change::Assignee(None),
        EntryKind::Moved { queue } => Change::Queue(Some(*queue)),
        EntryKind::Paused => Change::Status(Status::Pending),
        EntryKind::Scheduled { .. } => Change::Status(Status::Snoozed),
        EntryKind::Resumed | EntryKind::Reopened => Change::Status(Status::Open),
        EntryKind::Closed { .. } => Change::Status(Status::Resolved),
        EntryKind::Updated { change, .. } => match *change {
            FieldChange::Priority(priority) => Change::Priority(priority),
            FieldChange::SnoozedUntil(Some(_)) => Change::Status(Status::Snoozed),
            FieldChange::SnoozedUntil(None) => Change::Status(Status::Open),
            _ => return None,
        },
        _ => return None,
    })
}
