//! The changes that are not indexed yet, and when each is due.
//!
//! A document is replaced whole, so indexing a conversation after every message would take quadratic time. An open
//! conversation therefore waits, for longer the larger it is, unless a query needs it.

use std::time::{Duration, Instant};

use foldhash::HashMap;
use routing::ids::{ConversationId, CustomerId, Seq};

/// The longest that a change is deferred. The durable position stays behind it, and must stay within the feed.
const DEFERRAL_MAX: Duration = Duration::from_secs(3_600);

/// A position in the feed for each kind of query. Every change up to a position is, or must be, visible to that kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Coverage {
    /// For conversation queries that new messages cannot affect.
    pub metadata: u64,
    /// For all conversation queries.
    pub text: u64,
    /// For contact queries.
    pub contacts: u64,
}

impl Coverage {
    pub(super) fn includes(self, other: Self) -> bool {
        self.metadata >= other.metadata && self.text >= other.text && self.contacts >= other.contacts
    }

    pub(super) fn union(self, other: Self) -> Self {
        Self {
            metadata: self.metadata.max(other.metadata),
            text: self.text.max(other.text),
            contacts: self.contacts.max(other.contacts),
        }
    }
}

/// How a conversation differs from its document.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Difference {
    /// Only in its transcript.
    Text,
    /// In something that can be filtered by.
    Metadata,
    /// In a way that is never deferred: it is closed, erased or redacted.
    Final,
}

/// A conversation that has changed since it was indexed.
#[derive(Clone, Debug)]
pub(super) struct DirtyConversation {
    /// The number of the first feed event that is not indexed.
    pub first: u64,
    pub difference: Difference,
    /// Whether there were events since `difference` was determined.
    pub is_unchecked: bool,
    /// Whether text was erased or redacted.
    pub erases: bool,
    /// The length of the transcript.
    pub entries: Seq,
    /// When to try again, if the conversation could not be read.
    pub retry_at: Option<Instant>,
    first_seen: Instant,
    last_seen: Instant,
}

impl DirtyConversation {
    /// Returns whether to index the conversation although no query needs it.
    fn is_due(&self, now: Instant) -> bool {
        let delay = |base_ms: u64, per_entry_ms: u64| {
            Duration::from_millis(base_ms + per_entry_ms.saturating_mul(self.entries)).min(DEFERRAL_MAX)
        };
        match self.difference {
            Difference::Final => true,
            Difference::Metadata => now >= self.first_seen + delay(2_000, 10),
            Difference::Text => {
                now >= self.last_seen + delay(10_000, 10) || now >= self.first_seen + delay(30_000, 100)
            }
        }
    }

    fn is_wanted(&self, wanted: Coverage) -> bool {
        // A contact's document follows from the metadata of its conversations.
        let for_metadata = wanted.metadata.max(wanted.contacts);
        self.first <= wanted.text || (self.difference != Difference::Text && self.first <= for_metadata)
    }
}

/// A contact that has changed since it was indexed.
#[derive(Clone, Debug)]
pub(super) struct DirtyContact {
    /// The number of the first feed event that is not indexed.
    pub first: u64,
    /// When to try again, if the contact could not be read.
    pub retry_at: Option<Instant>,
}

/// The conversations and contacts whose documents are outdated.
#[derive(Default)]
pub(super) struct Pending {
    /// The number of the last feed event that was read.
    pub read: u64,
    pub conversations: HashMap<ConversationId, DirtyConversation>,
    pub contacts: HashMap<CustomerId, DirtyContact>,
}

impl Pending {
    pub(super) fn count(&self) -> usize {
        self.conversations.len() + self.contacts.len()
    }

    /// Records that feed event `number` changed a conversation.
    pub(super) fn add_conversation(&mut self, id: ConversationId, number: u64, now: Instant) -> &mut DirtyConversation {
        let dirty = self.conversations.entry(id).or_insert(DirtyConversation {
            first: number,
            difference: Difference::Text,
            is_unchecked: true,
            erases: false,
            entries: 0,
            retry_at: None,
            first_seen: now,
            last_seen: now,
        });
        dirty.last_seen = now;
        (dirty.is_unchecked, dirty.retry_at) = (true, None);
        dirty
    }

    /// Records that feed event `number` changed a contact.
    pub(super) fn add_contact(&mut self, customer: CustomerId, number: u64) {
        let dirty = self.contacts.entry(customer).or_insert(DirtyContact {
            first: number,
            retry_at: None,
        });
        dirty.first = dirty.first.min(number);
    }

    /// Returns the conversations to index now: first those that a query waits for, and the oldest changes first.
    pub(super) fn due_conversations(&self, wanted: Coverage, now: Instant) -> Vec<ConversationId> {
        let is_due = |dirty: &DirtyConversation| match dirty.retry_at {
            Some(retry_at) => now >= retry_at,
            None => dirty.is_wanted(wanted) || dirty.is_due(now),
        };
        let due = self.conversations.iter().filter(|(_, dirty)| is_due(dirty));
        let mut due: Vec<_> = due
            .map(|(id, dirty)| (!dirty.is_wanted(wanted), dirty.first, *id))
            .collect();
        due.sort_unstable();
        due.into_iter().map(|(.., id)| id).collect()
    }

    /// Returns the contacts to index now, with the oldest changes first.
    pub(super) fn due_contacts(&self, now: Instant) -> Vec<CustomerId> {
        let all = self.contacts.iter();
        let mut due: Vec<_> = all
            .filter(|(_, dirty)| dirty.retry_at.is_none_or(|at| now >= at))
            .collect();
        due.sort_unstable_by_key(|(_, dirty)| dirty.first);
        due.into_iter().map(|(customer, _)| customer.clone()).collect()
    }

    /// Returns the feed position before the first selected change.
    fn before(
        &self,
        conversation: impl Fn(&DirtyConversation) -> bool,
        contact: impl Fn(&DirtyContact) -> bool,
    ) -> u64 {
        let conversations = self.conversations.values().filter(|dirty| conversation(dirty));
        let contacts = self.contacts.values().filter(|dirty| contact(dirty));
        let firsts = conversations
            .map(|dirty| dirty.first)
            .chain(contacts.map(|dirty| dirty.first));
        firsts.min().map_or(self.read, |first| first - 1)
    }

    /// Returns the position from which a restart must resume.
    pub(super) fn durable(&self) -> u64 {
        self.before(|_| true, |_| true)
    }

    /// Returns the position up to which everything is indexed or deliberately deferred.
    pub(super) fn on_schedule(&self, now: Instant) -> u64 {
        self.before(|dirty| dirty.retry_at.is_some() || dirty.is_due(now), |_| true)
    }

    /// Returns the positions that queries can rely on. They do not wait for data that cannot be read.
    pub(super) fn coverage(&self) -> Coverage {
        let has_metadata = |dirty: &DirtyConversation| dirty.retry_at.is_none() && dirty.difference != Difference::Text;
        Coverage {
            metadata: self.before(has_metadata, |_| false),
            text: self.before(|dirty| dirty.retry_at.is_none(), |_| false),
            contacts: self.before(has_metadata, |dirty| dirty.retry_at.is_none()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUSY: ConversationId = ConversationId(1);

    /// Returns the changes of a conversation with `entries` entries that had a message every second for a minute.
    fn busy(entries: Seq, start: Instant) -> Pending {
        let mut pending = Pending::default();
        for second in 0..=60 {
            pending.read = 11 + second;
            let now = start + Duration::from_secs(second);
            pending.add_conversation(BUSY, 11 + second, now).entries = entries;
        }
        pending
    }

    #[test]
    fn larger_conversations_are_deferred_for_longer() {
        let (start, nothing) = (Instant::now(), Coverage::default());
        let now = start + Duration::from_secs(60);
        assert_eq!(busy(100, start).due_conversations(nothing, now), [BUSY]);
        assert!(busy(1_000, start).due_conversations(nothing, now).is_empty());
        let after_silence = now + Duration::from_secs(20);
        assert_eq!(busy(1_000, start).due_conversations(nothing, after_silence), [BUSY]);
    }

    #[test]
    fn deferred_text_holds_back_the_durable_position_and_only_text_queries() {
        let start = Instant::now();
        let mut pending = busy(1_000, start);
        assert_eq!((pending.durable(), pending.on_schedule(start)), (10, 71));
        let list = Coverage {
            metadata: 71,
            ..Coverage::default()
        };
        let search = Coverage { text: 71, ..list };
        assert!(pending.coverage().includes(list) && !pending.coverage().includes(search));
        assert!(pending.due_conversations(list, start).is_empty());
        assert_eq!(pending.due_conversations(search, start), [BUSY]);

        pending.conversations.get_mut(&BUSY).unwrap().difference = Difference::Metadata;
        assert!(!pending.coverage().includes(list));
        assert_eq!(pending.due_conversations(list, start), [BUSY]);
    }

    #[test]
    fn unreadable_conversation_counts_as_lag_but_blocks_no_query() {
        let start = Instant::now();
        let mut pending = busy(1, start);
        pending.conversations.get_mut(&BUSY).unwrap().retry_at = Some(start + Duration::from_secs(100));
        assert_eq!((pending.durable(), pending.on_schedule(start)), (10, 10));
        assert_eq!(pending.coverage().text, 71);
    }
}
