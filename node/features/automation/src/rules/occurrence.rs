//! The things that can trigger a rule, and how they are derived from the feed.

use engine::message_text::text_and_choices;
use engine::query::FeedRecord;
use policy::resources::AutomationTrigger as Trigger;
use routing::command::{Author, Body};
use routing::event::feed::FeedItem;
use routing::event::{ConversationChange as Change, Entry, EntryKind};
use routing::helpdesk::{ConversationStatus, FIELD_ATTRIBUTES};
use routing::ids::{ConversationId, CustomerId, Millis, Seq};
use routing::platform::automation::Cause;
use routing::platform::contacts::{ContactUpdate, FeedbackKind};
use routing::sla::SlaAlert;
use serde_json::Value;

pub(super) struct Occurrence {
    pub cause: Cause,
    pub at_ms: Millis,
    pub subject: Subject,
    pub signal: Signal,
}

/// What an occurrence is about. Occurrences with the same subject are evaluated in order.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    Conversation(ConversationId),
    Contact(CustomerId),
}

/// What happened.
pub(super) enum Signal {
    Message {
        seq: Seq,
        text: String,
    },
    Reply(String),
    Note(String),
    Rated {
        rating: u8,
        comment: String,
    },
    Changed(Vec<Change>),
    Sla(SlaAlert),
    /// The period of this [`Trigger::Elapsed`] has ended.
    Elapsed(Trigger),
    External(Value),
}

impl Occurrence {
    pub(super) fn of(record: FeedRecord) -> Option<Self> {
        let mut subject = record.item.conversation().map(Subject::Conversation);
        let signal = match record.item {
            FeedItem::Entry { .. } => Signal::of(record.entry?)?,
            FeedItem::Updated { changes, .. } => Signal::Changed(changes),
            FeedItem::External(Some(event)) => {
                subject = Some(
                    event
                        .conversation
                        .map_or_else(|| Subject::Contact(event.customer.clone()), Subject::Conversation),
                );
                Signal::External(serde_json::from_str(&event.json).ok()?)
            }
            FeedItem::Survey { .. } => {
                let ContactUpdate::Feedback(feedback) = record.update?.update else {
                    return None;
                };
                let FeedbackKind::Survey { rating, comments, .. } = feedback.kind else {
                    return None;
                };
                Signal::Rated {
                    rating: rating?,
                    comment: Vec::from_iter(comments.into_values()).join("\n"),
                }
            }
            _ => return None,
        };
        Some(Self {
            cause: Cause::Event(record.number),
            at_ms: record.at_ms,
            subject: subject?,
            signal,
        })
    }
}

fn plain_text(body: Body) -> String {
    match body.media_type.as_str() {
        "text/plain" => body.text,
        _ => text_and_choices(&(&body).into()).0,
    }
}

/// Returns the customer's first message among `entries`, or else an empty string.
pub(super) fn first_message(entries: &[Entry]) -> String {
    let text = entries.iter().find_map(|entry| match &entry.kind {
        EntryKind::Message {
            author: Author::Customer,
            body,
        } => Some(plain_text(body.clone())),
        _ => None,
    });
    text.unwrap_or_default()
}

impl Signal {
    pub(super) fn of(entry: Entry) -> Option<Self> {
        Some(match entry.kind {
            EntryKind::Message {
                author: Author::Customer,
                body,
            } => Self::Message {
                seq: entry.seq,
                text: plain_text(body),
            },
            EntryKind::Message {
                author: Author::Agent { .. } | Author::Participant { .. },
                body,
            } => Self::Reply(plain_text(body)),
            EntryKind::Note { body, .. } => Self::Note(plain_text(body)),
            EntryKind::Rated { rating, comment } => Self::Rated {
                rating,
                comment: comment.unwrap_or_default(),
            },
            EntryKind::Sla { alert, .. } => Self::Sla(alert),
            _ => return None,
        })
    }

    pub(super) fn text(&self) -> Option<&str> {
        match self {
            Self::Message { text, .. } | Self::Reply(text) | Self::Note(text) | Self::Rated { comment: text, .. } => {
                Some(text)
            }
            _ => None,
        }
    }

    pub(super) fn event(&self) -> Option<&Value> {
        match self {
            Self::External(event) => Some(event),
            _ => None,
        }
    }

    /// Returns whether a conversation began as resolved, like a campaign message, a survey or a quarantined email.
    pub(super) fn starts_resolved(&self) -> bool {
        matches!(self, Self::Changed(changes) if is_new(changes) && changes.contains(&Change::Status(ConversationStatus::Resolved)))
    }

    pub(super) fn triggers(&self, trigger: &Trigger) -> bool {
        match (self, trigger) {
            (Self::Message { .. }, Trigger::MessageReceived)
            | (Self::Reply(_), Trigger::AgentReplied)
            | (Self::Note(_), Trigger::NoteAdded)
            | (Self::Rated { .. }, Trigger::Rated)
            | (Self::Sla(SlaAlert::Warning), Trigger::SlaWarning)
            | (Self::Sla(SlaAlert::Breach), Trigger::SlaBreached) => true,
            (Self::Elapsed(ended), _) => ended == trigger,
            (Self::External(event), Trigger::Event { event_type, source }) => {
                event["type"] == *event_type && source.as_ref().is_none_or(|source| event["source"] == *source)
            }
            (Self::Changed(changes), _) => changes.iter().any(|change| match (change, trigger) {
                (Change::Number(_) | Change::Quarantine(None), Trigger::ConversationCreated)
                | (Change::Assignee(Some(_)), Trigger::Assigned) => true,
                (Change::Priority(_), Trigger::PriorityChanged) | (Change::Queue(_), Trigger::QueueChanged) => {
                    !is_new(changes)
                }
                (Change::Status(new), Trigger::StatusChanged { status }) => {
                    !is_new(changes) && status.is_none_or(|status| status == *new)
                }
                (Change::TagsAdded(tags), Trigger::TagAdded { tag }) => tags.contains(tag),
                (Change::Attributes(values), Trigger::FieldChanged { field }) => values
                    .keys()
                    .any(|name| name.strip_prefix(FIELD_ATTRIBUTES) == Some(field.as_str())),
                _ => false,
            }),
            _ => false,
        }
    }
}

/// Returns whether `changes` are a conversation's initial values.
fn is_new(changes: &[Change]) -> bool {
    changes.iter().any(|change| matches!(change, Change::Number(_)))
}
