//! Queries and their results.

use routing::event::Phase;
use routing::ids::{AgentId, Channel, ConversationId, CustomerId, Millis, QueueId};
use serde::{Deserialize, Serialize};

use crate::text::TextQuery;

/// The maximum size of a page. Larger limits are reduced to it.
pub const LIMIT_MAX: usize = 1000;

/// The value of [`SortKey::SlaDue`] for a conversation without a deadline, in the year 2248.
pub const NO_DEADLINE_MS: Millis = (1 << 43) - 1;

/// A query for conversations.
pub type ConversationQuery = Query;

/// A query for contacts. A filter on something that [`crate::ContactDocument`] lacks matches no contact.
pub type ContactQuery = Query;

/// A request for one page of documents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Query {
    /// The text to find. Blank text matches every document.
    pub text: TextQuery,
    /// For each clause of `text`, in order, a filter whose documents count as containing the clause in their title. The
    /// list can be shorter than that of the clauses.
    pub alternatives: Vec<Filter>,
    /// The conditions to meet, including the caller's permissions.
    pub filter: Filter,
    /// Conversations that were matched without the index, each with its sort value. They are merged into the page in
    /// place of their documents, but are not counted.
    pub merged: Vec<(u64, ConversationId)>,
    /// The order of the results.
    pub sort: Sort,
    /// [`Page::next`] of the previous page, or `None` for the first page.
    pub cursor: Option<String>,
    /// The maximum number of results. Use 0 to only count.
    pub limit: usize,
    /// Whether to count all matches, on all pages.
    pub count: bool,
}

impl Default for Query {
    fn default() -> Self {
        Self {
            text: TextQuery::default(),
            alternatives: Vec::new(),
            filter: Filter::All,
            merged: Vec::new(),
            sort: Sort::default(),
            cursor: None,
            limit: 50,
            count: false,
        }
    }
}

/// A condition on a document.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Filter {
    /// Matches every document.
    #[default]
    All,
    /// Matches if all conditions match. An empty list matches every document.
    And(Vec<Filter>),
    /// Matches if any condition matches. An empty list matches nothing.
    Or(Vec<Filter>),
    /// Matches if the condition does not match.
    Not(Box<Filter>),
    /// Matches one conversation.
    Id(ConversationId),
    /// Matches a status.
    Status(Phase),
    /// Matches an assignee.
    Assignee(AgentId),
    /// Matches if there is an assignee.
    HasAssignee,
    /// Matches one of the involved agents.
    Involved(AgentId),
    /// Matches a conversation's queue, or one of a contact's queues.
    Queue(QueueId),
    /// Matches if there is a queue.
    HasQueue,
    /// Matches a channel.
    Channel(Channel),
    /// Matches one of the tags.
    Tag(String),
    /// Matches the exact value of a custom field.
    Field {
        /// The field's name.
        name: String,
        /// The field's value.
        value: String,
    },
    /// Matches the exact value of one of [`crate::ConversationDocument::properties`].
    Property {
        /// The property's name.
        name: String,
        /// The property's value.
        value: String,
    },
    /// Matches a conversation's customer, or one of a contact's IDs.
    Customer(CustomerId),
    /// Matches a priority.
    Priority(u8),
    /// Matches if the document has this time and it is in the range.
    Time {
        /// The time to compare.
        field: TimeField,
        /// The inclusive lower bound.
        from_ms: Option<Millis>,
        /// The exclusive upper bound.
        until_ms: Option<Millis>,
    },
}

impl Filter {
    /// Returns whether only the documents of named customers can match.
    pub(crate) fn is_limited_to_customers(&self) -> bool {
        match self {
            Self::Customer(_) => true,
            Self::And(all) => all.iter().any(Self::is_limited_to_customers),
            Self::Or(any) => any.iter().all(Self::is_limited_to_customers),
            _ => false,
        }
    }
}

/// One of a document's times.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum TimeField {
    /// When the conversation started.
    Started,
    /// When the conversation or contact last changed.
    Updated,
    /// When the conversation was closed.
    Closed,
}

/// The order of results. Ties are ordered by ID in the same direction. The default is the latest start first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sort {
    /// The value to sort by.
    pub key: SortKey,
    /// The direction.
    pub direction: Direction,
}

/// A value to sort by. A document that lacks the value sorts as 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum SortKey {
    /// When the conversation started.
    #[default]
    Started,
    /// When the conversation or contact last changed.
    Updated,
    /// When the conversation was closed.
    Closed,
    /// The conversation's priority.
    Priority,
    /// The nearest SLA deadline, or [`NO_DEADLINE_MS`].
    SlaDue,
    /// How well the text matches. Words in the title, words in the typed order and exact word forms rank higher. The
    /// rank does not depend on other documents, so cursors stay valid while the index changes.
    Relevance,
    /// When the latest message or note was written, or when the conversation was closed. Documents have only the second,
    /// so the caller supplies open conversations in [`Query::merged`]. With text, it is the same as `Updated`.
    Activity,
    /// How long the customer has waited for a reply. No document has it, so the caller supplies open conversations in
    /// [`Query::merged`].
    Waiting,
}

/// The direction of a sort.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Direction {
    /// The smallest value first.
    Ascending,
    /// The largest value first.
    #[default]
    Descending,
}

/// One page of results.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page<T> {
    /// The matches, in the requested order.
    pub items: Vec<T>,
    /// The cursor of the next page, or `None` if this is the last one.
    pub next: Option<String>,
    /// The exact number of matches on all pages, if [`Query::count`] was set.
    pub total: Option<u64>,
}
