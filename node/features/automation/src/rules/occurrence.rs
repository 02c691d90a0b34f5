//! The things that can trigger a rule, and how they are derived from the feed.

use engine::message_text::text_and_choices;
use engine::query::FeedRecord;
use policy::resources::AutomationTrigger as Trigger;
use routing::command::{Author, Body};
use routing::conversation::channels::DIAL_STATUS;
use routing::event::feed::FeedItem;
use routing::event::{ConversationChange as Change, ConversationView, Entry, EntryKind};
use routing::helpdesk::{ConversationStatus, FIELD_ATTRIBUTES};
use routing::ids::{ConversationId, CustomerId, FileId, Millis, Seq};
use routing::platform::automation::Cause;
use routing::platform::contacts::{ContactUpdate, FeedbackKind};
use routing::response::{Action, Effect, Party};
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
    /// The customer has written or sent a file.
    Message(Sent),
    /// A person or a bot has written or sent a file.
    Reply(Sent),
    Note(String),
    Rated {
        rating: u8,
        comment: String,
    },
    Changed(Vec<Change>),
    Sla(SlaAlert),
    /// The period of this [`Trigger::Elapsed`] has ended.
    Elapsed(Trigger),
    /// The time of the rule with this name has passed, possibly long ago.
    Overdue(String),
    External(Value),
}

/// A message or a file.
pub(super) struct Sent {
    pub seq: Seq,
    pub file: Option<FileId>,
    /// It is empty for a file.
    text: String,
}

/// How a conversation began.
pub(super) struct Opening {
    /// The customer's first message, or else an empty string.
    pub first_message: String,
    /// Whether staff, a rule or an API key began it by writing to the customer.
    pub is_outbound: bool,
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

    /// Returns the conversation, if this is its creation. In the feed, that follows its first message.
    pub(super) fn new_conversation(&self) -> Option<ConversationId> {
        match self.subject {
            Subject::Conversation(id) if self.signal.triggers(&Trigger::ConversationCreated) => Some(id),
            _ => None,
        }
    }
}

fn plain_text(body: Body) -> String {
    match body.media_type.as_str() {
        "text/plain" => body.text,
        _ => text_and_choices(&(&body).into()).0,
    }
}

/// Returns the effect of an entry, with bots counted as people. Both trigger the same rules.
fn effect_of(entry: &EntryKind) -> Effect {
    Effect::of_entry(entry, |_| false)
}

/// Returns whether `file` belongs to the email or the message from a messaging service that `entry` describes. Such a file
/// triggers no rule, because its message already has.
pub(super) fn is_attached_to(entry: &Entry, file: FileId) -> bool {
    match &entry.kind {
        EntryKind::Email { email, .. } => {
            email.original == Some(file) || email.attachments.iter().any(|attachment| attachment.file == file)
        }
        EntryKind::ChannelEvent(event) => event.files.contains(&file),
        _ => false,
    }
}

impl Opening {
    /// Reads the opening from a conversation's first entries.
    pub(super) fn of(view: &ConversationView, entries: &[Entry]) -> Self {
        let first_message = entries.iter().find_map(|entry| match &entry.kind {
            EntryKind::Message { body, .. } if effect_of(&entry.kind) == Effect::Asks => Some(plain_text(body.clone())),
            _ => None,
        });
        // A queue's greeting tells nothing about who began.
        let at_start = entries.iter().take_while(|entry| entry.at_ms <= view.started_at_ms);
        let mut authors = at_start.filter_map(|entry| Some(Action::of(&entry.kind)?.0));
        let first = authors.find(|author| **author != Author::System);
        let is_outbound = match first.map(|author| Party::of(author, |_| false)) {
            Some(Party::Customer | Party::ThirdParty) => false,
            Some(Party::Person | Party::Bot) => true,
            // A customer can open a chat without a word, and an API key can do so for them. An email cannot begin that way.
            Some(Party::Automation) | None => !view.live || view.attributes.contains_key(DIAL_STATUS),
        };
        Self {
            first_message: first_message.unwrap_or_default(),
            is_outbound,
        }
    }
}

impl Signal {
    pub(super) fn of(entry: Entry) -> Option<Self> {
        let (seq, effect) = (entry.seq, effect_of(&entry.kind));
        let sent = |file, text| match effect {
            Effect::Asks => Some(Self::Message(Sent { seq, file, text })),
            Effect::Responds | Effect::BotReplies => Some(Self::Reply(Sent { seq, file, text })),
            Effect::None => None,
        };
        Some(match entry.kind {
            EntryKind::Message { body, .. } => sent(None, plain_text(body))?,
            EntryKind::File { file, .. } => sent(Some(file), String::new())?,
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
            Self::Message(sent) | Self::Reply(sent) => Some(&sent.text),
            Self::Note(text) | Self::Rated { comment: text, .. } => Some(text),
            _ => None,
        }
    }

    /// Returns the entry and the ID of the file that was sent, if any.
    pub(super) fn file(&self) -> Option<(Seq, FileId)> {
        match self {
            Self::Message(sent) | Self::Reply(sent) => Some((sent.seq, sent.file?)),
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
            (Self::Message(_), Trigger::MessageReceived)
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
