//! Reconstructs a past conversation's triggers from its transcript, for dry runs.

use policy::calendars::BusinessClock;
use policy::resources::AutomationTrigger;
use routing::event::{ConversationChange as Change, ConversationView, Entry, EntryKind};
use routing::helpdesk::{ConversationStatus as Status, FieldChange};
use routing::ids::{AgentId, Millis, QueueId};
use routing::platform::automation::ElapsedSince;
use routing::response::Effect;
use routing::settings::Policy;

use super::occurrence::{Opening, Signal, is_attached_to};

/// A past signal, with the properties that the transcript tells for its time.
pub(super) struct PastSignal {
    pub at_ms: Millis,
    pub status: Status,
    pub assignee: Option<AgentId>,
    pub signal: Signal,
}

/// The trigger whose signals are reconstructed.
pub(super) struct Replay<'a> {
    pub trigger: &'a AutomationTrigger,
    /// The clock that measures elapsed time.
    pub clock: &'a BusinessClock,
    /// Whether an elapsed-time rule is still tested after its deadline.
    pub holds_on_states: bool,
}

impl Replay<'_> {
    /// Returns the signals that the trigger would have seen until `until_ms`, in order.
    pub(super) fn signals(
        &self,
        view: &ConversationView,
        entries: Vec<Entry>,
        until_ms: Millis,
        is_bot: impl Fn(AgentId) -> bool,
    ) -> Vec<PastSignal> {
        let is_unanswered_outbound = view.status == Status::Resolved && view.outcome.is_none();
        if is_unanswered_outbound {
            return Vec::new();
        }
        let (mut status, mut assignee, mut previous_ms) = (Status::Open, None, view.started_at_ms);
        let mut signals = Vec::new();
        if !entries.iter().any(is_start_by_rule) {
            signals.push(PastSignal {
                at_ms: previous_ms,
                status,
                assignee,
                signal: Signal::Changed(vec![Change::Number(view.number)]),
            });
        }
        let is_outbound = Opening::of(view, &entries).is_outbound;
        let ignored: Vec<bool> = entries.iter().map(|entry| is_ignored(entry, &entries)).collect();
        let entries = entries.into_iter().zip(ignored);
        let entries = entries.filter_map(|(entry, is_ignored)| (!is_ignored).then_some(entry));
        let mut status_ms = previous_ms;
        // The customer's unanswered message, the last reply, and the time since which a person has owed a response.
        let (mut asked_ms, mut replied_ms) = (None::<Millis>, None::<Millis>);
        let mut owed_ms = (!is_outbound).then_some(view.started_at_ms);
        for entry in entries.map(Some).chain([None]) {
            let at_ms = entry.as_ref().map_or(until_ms, |entry| entry.at_ms);
            if let AutomationTrigger::Elapsed { since, after_ms, .. } = *self.trigger
                && status != Status::Resolved
            {
                let follows_owed = self.holds_on_states && !assignee.is_some_and(&is_bot);
                let waiting_ms = owed_ms.filter(|_| follows_owed).or(asked_ms);
                let start_ms = match since {
                    ElapsedSince::Created => Some(view.started_at_ms),
                    ElapsedSince::CustomerMessage => waiting_ms,
                    ElapsedSince::AgentReply => replied_ms.filter(|_| waiting_ms.is_none()),
                    ElapsedSince::StatusChange => Some(status_ms),
                };
                let due_ms = start_ms.and_then(|start_ms| self.clock.deadline_ms(start_ms, after_ms));
                for at_ms in self.test_times(due_ms, previous_ms, at_ms) {
                    signals.push(PastSignal {
                        at_ms,
                        status,
                        assignee,
                        signal: Signal::Elapsed(self.trigger.clone()),
                    });
                }
            }
            let Some(entry) = entry else { break };
            previous_ms = at_ms;
            let change = change_of(&entry.kind);
            match (&change, Effect::of_entry(&entry.kind, &is_bot)) {
                (Some(Change::Status(new)), _) if *new == status => continue,
                (Some(Change::Status(new)), _) => (status, status_ms) = (*new, at_ms),
                (Some(Change::Assignee(new)), _) => {
                    if std::mem::replace(&mut assignee, *new).is_some_and(&is_bot) {
                        owed_ms = Some(at_ms);
                    }
                }
                (_, Effect::Asks) => (asked_ms, owed_ms) = (Some(at_ms), owed_ms.or(Some(at_ms))),
                (_, Effect::Responds) => (asked_ms, replied_ms, owed_ms) = (None, Some(at_ms), None),
                (_, Effect::BotReplies) => (asked_ms, replied_ms) = (None, Some(at_ms)),
                (_, Effect::None) => {}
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
        signals.retain(|past| past.signal.triggers(self.trigger));
        signals
    }

    /// Returns the times at which a rule with the deadline `due_ms` is tested between the entries at `from_ms` and `to_ms`.
    fn test_times(&self, due_ms: Option<Millis>, from_ms: Millis, to_ms: Millis) -> Vec<Millis> {
        match due_ms.filter(|due_ms| from_ms.max(*due_ms) < to_ms) {
            // Business hours can differ at the two ends.
            Some(due_ms) if self.holds_on_states => vec![due_ms.max(from_ms), to_ms],
            Some(due_ms) if due_ms >= from_ms => vec![due_ms],
            _ => Vec::new(),
        }
    }
}

/// Returns whether `entry` records the run of the rule that started its conversation.
fn is_start_by_rule(entry: &Entry) -> bool {
    let EntryKind::Automation(run) = &entry.kind else {
        return false;
    };
    let mut started = run.results.iter().filter_map(|result| result.conversation);
    started.any(|id| id == entry.conversation)
}

/// Returns whether `entry` is an attachment or an automatic email, neither of which triggers a rule.
fn is_ignored(entry: &Entry, all: &[Entry]) -> bool {
    all.iter().any(|other| match (&entry.kind, &other.kind) {
        (EntryKind::File { file, .. }, _) => is_attached_to(other, *file),
        (_, EntryKind::Email { of, email }) => *of == entry.seq && email.automatic.is_some(),
        _ => false,
    })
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
