//! The full-text search query.

mod scan;

pub use self::scan::has_search_terms;

use std::collections::BTreeSet;

use protocol::access::QueueScope;
use routing::event::{ConversationView, Phase};
use routing::ids::{AgentId, ConversationId, CustomerId, Millis, Seq};
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::page::Paged;
use super::replica::Replica;

/// Searches transcripts, newest first. The search stops after a time limit and returns a cursor for continuing.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Search {
    /// The words to search for, all of which must occur in a conversation. An empty search matches every conversation
    /// and uses the customer's closing comment as the excerpt.
    pub text: String,
    /// The cursor from the previous result. Only conversations that started before this one are searched.
    pub before: Option<ConversationId>,
    /// The maximum number of conversations.
    pub limit: usize,
    /// The conversations that the caller may read, or `None` for all.
    pub reach: Option<SearchScope>,
}

impl Search {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<SearchResult, EngineError> {
        let search = scan::Search {
            state: replica.state,
            rows: replica.rows,
            decryptor: &replica.decryptor,
            shard: replica.shard,
            tenant: replica.tenant,
        };
        search.run(&self)
    }
}

/// The conversations that an agent may search and read. Closed conversations whose last assignee was this agent are
/// always included.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SearchScope {
    /// The agent who is searching, or `None` for an API key.
    pub agent: Option<AgentId>,
    /// The conversations that the agent is involved in now.
    pub conversations: BTreeSet<ConversationId>,
    /// The IDs of the customers that the agent is currently serving, including merged IDs. The agent may read their
    /// closed conversations in `queues`.
    pub customers: BTreeSet<CustomerId>,
    /// The queues that the agent or their teams serve.
    pub queues: QueueScope,
    /// Whether the agent may read every conversation in `queues`.
    pub reads_queues: bool,
}

impl SearchScope {
    /// Returns a scope with only the conversations that were assigned to `agent` when they closed.
    pub fn last_of(agent: AgentId) -> Self {
        Self {
            agent: Some(agent),
            conversations: BTreeSet::new(),
            customers: BTreeSet::new(),
            queues: QueueScope::only([]),
            reads_queues: false,
        }
    }

    /// Returns whether the conversation is readable as the history of a customer whom the agent is serving.
    pub fn has_history(&self, view: &ConversationView) -> bool {
        view.phase == Phase::Closed && self.customers.contains(&view.customer) && self.queues.covers(view.queue)
    }

    /// Returns whether the agent is involved in the conversation now, or was mentioned in it.
    pub(super) fn is_involved(&self, view: &ConversationView) -> bool {
        self.conversations.contains(&view.conversation)
            || self.agent.is_some_and(|agent| view.features.mentioned.contains(&agent))
    }
}

/// The matching conversations and the continuation cursor of a [`Search`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SearchResult {
    /// The matches, newest first.
    pub found: Vec<SearchHit>,
    /// The cursor for the next search, or `None` if nothing older exists.
    pub before: Option<ConversationId>,
}

/// A conversation that contains all search words.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SearchHit {
    /// The matching conversation.
    pub view: ConversationView,
    /// Excerpts from the matching transcript entries. Entries that contain more of the search words come first.
    pub excerpts: Vec<Excerpt>,
}

impl Paged for SearchHit {
    fn text_bytes(&self) -> usize {
        self.view.text_bytes()
    }
}

/// A part of a matching transcript entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Excerpt {
    /// The entry's sequence number.
    pub seq: Seq,
    /// The time of the entry, in Unix milliseconds.
    pub at_ms: Millis,
    /// The text around the match.
    pub text: String,
}
