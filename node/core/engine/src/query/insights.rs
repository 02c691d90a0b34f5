//! The queries behind topics, content gaps and churn risk.

use std::time::{Duration, Instant};

use protocol::access::QueueScope;
use protocol::attribute::reserved::{UNANSWERED, UNHELPFUL_ARTICLE};
use routing::command::{Author, Value};
use routing::event::{ConversationView, EntryKind};
use routing::ids::{ConversationId, CustomerId, Millis};
use runtime::Pacer;
use runtime::error::EngineError;
use runtime::limits::PAGE_TEXT_BYTES;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::measures::ReportConversation;
use super::replica::Replica;
use super::search::SearchScope;
use super::summary::ListReader;
use crate::measures::{ChurnRisk, Measure, Selection};
use crate::message_text::text_and_choices;

/// The number of transcript entries that are searched for the customer's first messages.
const OPENING_ENTRIES: usize = 20;
const OPENING_MESSAGES: usize = 4;
const MESSAGE_CHARS: usize = 400;
/// The time after which a page ends, so that a node without a replica gets it before its call times out.
const PAGE_TIME: Duration = Duration::from_secs(1);

/// Returns a uniform sample of the conversations that count toward a measure.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SampleConversations {
    /// The conversations to sample.
    pub selection: Selection,
    /// The measure that they must count toward.
    pub measure: Measure,
    /// The conversations that the caller may read, or `None` for all.
    pub scope: Option<SearchScope>,
    /// The maximum size of the sample.
    pub limit: usize,
}

/// The output of [`SampleConversations`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ConversationSample {
    /// The sample as `(hash of the ID, ID)`, in ascending order. Every prefix is a uniform sample too.
    pub ids: Vec<(u64, ConversationId)>,
    /// The number of conversations that it was drawn from.
    pub total: u64,
    /// Whether conversations may be missing, because the index is being rebuilt or cannot read some of them.
    pub incomplete: bool,
}

/// Returns how conversations began, in the order of `ids`, with `None` for one that is erased, corrupt or out of scope.
/// The output covers at least the first ID, and ends when the page is full.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Openings {
    /// The conversations.
    pub ids: Vec<ConversationId>,
    /// The conversations that the caller may read, or `None` for all.
    pub scope: Option<SearchScope>,
}

/// What a customer asked in a conversation. Each text has at most 400 characters.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Opening {
    /// The conversation's ID.
    pub id: ConversationId,
    /// The start time in Unix milliseconds.
    pub started_at_ms: Millis,
    /// The subject.
    pub subject: Option<String>,
    /// The customer's first messages, as `(plain text, whether it repeats an offered choice)`.
    pub messages: Vec<(String, bool)>,
    /// The question that a bot could not answer, unless a message of the conversation was redacted.
    pub unanswered: Option<String>,
    /// The name of an article that did not help.
    pub unhelpful_article: Option<String>,
}

fn readable(
    replica: &Replica<'_>,
    id: ConversationId,
    scope: Option<&SearchScope>,
) -> Result<Option<ConversationView>, EngineError> {
    match replica.conversation(id) {
        Err(EngineError::ArchiveCorrupt(_)) => Ok(None),
        view => Ok(view?.filter(|view| scope.is_none_or(|scope| scope.includes(view)))),
    }
}

fn shorten(text: &str) -> String {
    text.trim().chars().take(MESSAGE_CHARS).collect()
}

impl Opening {
    fn read(replica: &Replica<'_>, view: &ConversationView) -> Result<Self, EngineError> {
        let id = view.conversation;
        let (mut messages, mut offered) = (Vec::new(), Vec::<String>::new());
        for entry in replica.entries(id, 0, OPENING_ENTRIES)? {
            let EntryKind::Message { author, body } = &entry.kind else {
                continue;
            };
            let (text, choices) = text_and_choices(&body.into());
            if *author != Author::Customer {
                offered.extend(choices);
            } else if messages.len() < OPENING_MESSAGES {
                messages.push((shorten(&text), offered.contains(&text)));
            }
        }
        let attribute = |name: &str| match view.attributes.get(name) {
            Some(Value::Text(text)) => Some(shorten(text)),
            _ => None,
        };
        // The attribute is a copy of a message, which a redaction does not reach.
        let is_redacted = || (1..=view.last_seq).any(|seq| replica.keys().replacement(id, seq).is_some());
        Ok(Self {
            id,
            started_at_ms: view.started_at_ms,
            subject: view.subject().map(shorten),
            messages,
            unanswered: attribute(UNANSWERED).filter(|_| !is_redacted()),
            unhelpful_article: attribute(UNHELPFUL_ARTICLE),
        })
    }

    fn text_bytes(&self) -> usize {
        let messages = self.messages.iter().map(|(text, _)| text);
        messages
            .chain(&self.subject)
            .chain(&self.unanswered)
            .map(String::len)
            .sum()
    }
}

impl Openings {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<Option<Opening>>, EngineError> {
        let (mut page, mut bytes, mut pacer, began) = (Vec::new(), 0, Pacer::default(), Instant::now());
        for id in self.ids {
            pacer.pace();
            let view = readable(replica, id, self.scope.as_ref())?;
            let opening = view.map(|view| Opening::read(replica, &view)).transpose()?;
            bytes += opening.as_ref().map_or(0, Opening::text_bytes);
            page.push(opening);
            if bytes >= PAGE_TEXT_BYTES || began.elapsed() >= PAGE_TIME {
                break;
            }
        }
        Ok(page)
    }
}

/// Returns conversations as the rows of a report's list, without their comments. Unreadable ones are left out.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DescribeConversations {
    /// The conversations.
    pub ids: Vec<ConversationId>,
    /// The conversations that the caller may read, or `None` for all.
    pub scope: Option<SearchScope>,
    /// The caller.
    pub reader: ListReader,
}

impl DescribeConversations {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<ReportConversation>, EngineError> {
        let mut rows = Vec::new();
        for id in self.ids {
            if let Some(view) = readable(replica, id, self.scope.as_ref())? {
                let mut row = replica.report_conversation(&view, self.reader, 1.0)?;
                row.comments.clear();
                rows.push(row);
            }
        }
        Ok(rows)
    }
}

/// Returns the input of [`ChurnRisk::assess`] for one contact, and whether conversations may be missing from it.
///
/// It does not wait for the index to catch up, because routing and the inbox run it for every conversation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ContactRiskEvidence {
    /// Any of the contact's IDs.
    pub customer: CustomerId,
    /// The queues whose conversations count.
    pub queues: QueueScope,
}

/// Returns a page of the contacts whose churn risk is medium or high, highest score first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ContactsAtRisk {
    /// The queues whose conversations count.
    pub queues: QueueScope,
    /// The contacts that the caller may see, or `None` for all.
    pub scope: Option<SearchScope>,
    /// The number of contacts to skip.
    pub offset: usize,
    /// The maximum page size.
    pub limit: usize,
}

/// The output of [`ContactsAtRisk`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RiskRanking {
    /// The contacts of the page.
    pub contacts: Vec<ContactAtRisk>,
    /// The number of contacts on all pages.
    pub total: usize,
    /// The number of contacts on all pages whose risk is high.
    pub high: usize,
    /// Whether conversations may be missing, because the index is being rebuilt or cannot read some of them.
    pub incomplete: bool,
}

/// A contact with a medium or high churn risk.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ContactAtRisk {
    /// The contact's primary ID.
    pub customer: String,
    /// The contact's name, if it is known.
    pub name: Option<String>,
    /// When the latest conversation started, in Unix milliseconds.
    pub last_conversation_at_ms: Option<u64>,
    /// The score and its reasons.
    pub risk: ChurnRisk,
}
