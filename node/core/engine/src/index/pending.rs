//! The changes that are not indexed yet, and when each is due.
//!
//! A document is replaced whole, and every write has a high fixed cost. An open conversation therefore waits until it
//! closes or goes quiet, and what is due gathers into a batch, unless a query needs it.

use std::time::Duration;

use foldhash::HashMap;
use routing::event::ConversationView;
use routing::ids::{ConversationId, CustomerId, Seq};
use tokio::time::Instant;

use super::batch::UNHURRIED_CHANGES_MIN;
use super::documents::Built;
use super::tokens::{Tokens, room};

/// How long an open conversation must be unchanged to become due.
const QUIET: Duration = Duration::from_secs(600);
/// The longest that a change is deferred. A restart reads the feed again for this period.
const DEFERRAL_MAX: Duration = Duration::from_secs(1_800);
/// The number of deferred conversations above which the oldest become due.
const DEFERRED_MAX: usize = 100_000;
/// The longest that due work waits for more.
const GATHER_TIME: Duration = Duration::from_secs(10);
/// The number of due documents that are written without waiting for more.
const GATHER_MAX: usize = UNHURRIED_CHANGES_MIN;

/// A position in the feed for each kind of query. Every change up to a position is, or must be, visible to that kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Coverage {
    /// For queries of closed conversations.
    pub closed: u64,
    /// For contact queries.
    pub contacts: u64,
}

impl Coverage {
    pub(super) fn includes(self, other: Self) -> bool {
        self.closed >= other.closed && self.contacts >= other.contacts
    }

    pub(super) fn union(self, other: Self) -> Self {
        Self {
            closed: self.closed.max(other.closed),
            contacts: self.contacts.max(other.contacts),
        }
    }
}

/// What the index holds about an open conversation.
#[derive(Debug, Default)]
pub(super) struct Known {
    /// A hash of its part in the document of its contact, which is written or pending.
    pub contact: Option<u64>,
    /// The view from which its document was built, or `None` if it has none.
    pub document: Option<Box<ConversationView>>,
}

/// A conversation that has changed since it was indexed.
#[derive(Debug)]
pub(super) struct DirtyConversation {
    /// The number of the first feed event that is not indexed.
    pub first: u64,
    /// The number of the first event since the conversation was last looked at.
    pub unchecked: Option<u64>,
    /// Whether it has messages that do not count as `unchecked`, because only a probe can depend on them.
    pub has_messages: bool,
    /// The number of the event from which the conversation is due, or `None` while it is deferred.
    pub due: Option<u64>,
    /// Whether the change is not deferred: the conversation is closed, erased or redacted, or its document is unknown.
    pub is_final: bool,
    /// Whether text was erased or redacted.
    pub erases: bool,
    /// The last transcript entry that an event has reported.
    pub last_seq: Seq,
    /// `None` if they were dropped. Any text may then match.
    pub tokens: Option<Tokens>,
    /// When to try again, if the conversation could not be read.
    pub retry_at: Option<Instant>,
    first_seen: Instant,
    last_seen: Instant,
}

impl DirtyConversation {
    /// Stops deferring the conversation because of feed event `number`.
    pub(super) fn make_final(&mut self, number: u64) {
        (self.is_final, self.tokens) = (true, None);
        self.due = Some(self.due.map_or(number, |due| due.min(number)));
    }

    /// Changes the tokens, and drops them if `change` returns `false` or they exceed the [`room`] that it is given.
    /// `total` is the size of the tenant's tokens.
    pub(super) fn update_tokens(&mut self, total: &mut usize, change: impl FnOnce(&mut Tokens, usize) -> bool) {
        let Some(mut tokens) = self.tokens.take() else {
            return;
        };
        *total = total.saturating_sub(tokens.bytes());
        if change(&mut tokens, room(*total)) && tokens.bytes() <= room(*total) {
            *total += tokens.bytes();
            self.tokens = Some(tokens);
        }
    }

    fn deferred_until(&self) -> Instant {
        (self.last_seen + QUIET).min(self.first_seen + DEFERRAL_MAX)
    }

    /// Returns the first event that a query of closed conversations misses.
    fn missed(&self) -> Option<u64> {
        self.due.filter(|_| self.is_final && self.retry_at.is_none())
    }

    fn is_ready(&self, now: Instant) -> bool {
        self.retry_at.map_or(self.due.is_some(), |at| now >= at)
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

impl DirtyContact {
    fn is_ready(&self, now: Instant) -> bool {
        self.retry_at.is_none_or(|at| now >= at)
    }
}

/// The conversations and contacts whose documents are outdated.
#[derive(Default)]
pub(super) struct Pending {
    /// The number of the last feed event that was read.
    pub read: u64,
    pub conversations: HashMap<ConversationId, DirtyConversation>,
    pub contacts: HashMap<CustomerId, DirtyContact>,
    /// The open conversations whose documents are known.
    pub known: HashMap<ConversationId, Known>,
    /// The tokens of the open conversations that are indexed but not quiet yet, and when each will be.
    active: HashMap<ConversationId, (Tokens, Instant)>,
    /// The size of all tokens. It can be too high between calls of [`Self::schedule`].
    pub token_bytes: usize,
    /// When the due work must be written, or `None` if there is none.
    write_at: Option<Instant>,
}

impl Pending {
    pub(super) fn count(&self) -> usize {
        self.conversations.len() + self.contacts.len()
    }

    /// Records that feed event `number` changed a conversation. Also returns [`Self::token_bytes`].
    pub(super) fn add_conversation(
        &mut self,
        id: ConversationId,
        number: u64,
        now: Instant,
    ) -> (&mut DirtyConversation, &mut usize) {
        let dirty = self.conversations.entry(id).or_insert_with(|| DirtyConversation {
            first: number,
            unchecked: None,
            has_messages: false,
            due: None,
            is_final: false,
            erases: false,
            last_seq: 0,
            tokens: {
                let tokens = self.active.remove(&id).map(|(tokens, _)| tokens);
                self.known.contains_key(&id).then(|| tokens.unwrap_or_default())
            },
            retry_at: None,
            first_seen: now,
            last_seen: now,
        });
        dirty.unchecked.get_or_insert(number);
        (dirty.last_seen, dirty.retry_at) = (now, None);
        (dirty, &mut self.token_bytes)
    }

    /// Takes the tokens of an open conversation from the document that replaces `dirty`, so that its next message does
    /// not have the transcript read again.
    pub(super) fn keep_tokens(&mut self, dirty: &DirtyConversation, built: &Built, now: Instant) {
        let replaced = dirty.tokens.as_ref().map_or(0, Tokens::bytes);
        self.token_bytes = self.token_bytes.saturating_sub(replaced);
        let quiet_at = dirty.last_seen + QUIET;
        let tokens = (now < quiet_at).then(|| Tokens::of(built));
        if let Some(tokens) = tokens.filter(|tokens| tokens.bytes() <= room(self.token_bytes)) {
            self.token_bytes += tokens.bytes();
            self.active.insert(built.document.id, (tokens, quiet_at));
        }
    }

    /// Records that a rebuild has built the document of an open conversation from `view`.
    pub(super) fn add_rebuilt(&mut self, view: ConversationView) {
        let id = view.conversation;
        if let Some(dirty) = self.conversations.get_mut(&id) {
            dirty.update_tokens(&mut self.token_bytes, |tokens, _| {
                tokens.add_fields(&view);
                true
            });
        }
        self.known.entry(id).or_default().document = Some(Box::new(view));
    }

    /// Records that feed event `number` changed a contact.
    pub(super) fn add_contact(&mut self, customer: CustomerId, number: u64) {
        let dirty = self.contacts.entry(customer).or_insert(DirtyContact {
            first: number,
            retry_at: None,
        });
        dirty.first = dirty.first.min(number);
    }

    /// Ends the deferrals that are over, and decides when to write. Returns when there is work again without a new event.
    pub(super) fn schedule(&mut self, now: Instant) -> Option<Instant> {
        let mut oldest = 0;
        if self.conversations.len() > DEFERRED_MAX {
            let mut firsts: Vec<u64> = self.conversations.values().map(|dirty| dirty.first).collect();
            let excess = firsts.len() - DEFERRED_MAX;
            oldest = *firsts.select_nth_unstable(excess - 1).1;
        }
        self.active.retain(|_, (_, quiet_at)| now < *quiet_at);
        let mut token_bytes: usize = self.active.values().map(|(tokens, _)| tokens.bytes()).sum();
        let retries = self.contacts.values().filter_map(|dirty| dirty.retry_at);
        let mut next = retries.chain(self.active.values().map(|(_, quiet_at)| *quiet_at)).min();
        let (mut ready, mut is_urgent) = (0, false);
        for dirty in self.conversations.values_mut() {
            if dirty.first <= oldest || now >= dirty.deferred_until() {
                dirty.due.get_or_insert(self.read + 1);
            }
            token_bytes += dirty.tokens.as_ref().map_or(0, Tokens::bytes);
            if dirty.is_ready(now) {
                ready += 1;
                is_urgent |= dirty.erases || dirty.retry_at.is_some();
            } else {
                let at = dirty.retry_at.unwrap_or_else(|| dirty.deferred_until());
                next = Some(next.map_or(at, |next| next.min(at)));
            }
        }
        ready += self.contacts.values().filter(|dirty| dirty.is_ready(now)).count();
        let latest = match is_urgent || ready >= GATHER_MAX {
            true => now,
            false => now + GATHER_TIME,
        };
        self.write_at = (ready > 0).then(|| self.write_at.map_or(latest, |at| at.min(latest)));
        self.token_bytes = token_bytes;
        next.into_iter().chain(self.write_at).min()
    }

    /// Returns whether the due work has waited long enough.
    pub(super) fn is_overdue(&self, now: Instant) -> bool {
        self.write_at.is_some_and(|at| now >= at)
    }

    /// Returns the conversations that `wanted` requires, with the oldest changes first.
    pub(super) fn wanted_conversations(&self, wanted: Coverage) -> Vec<ConversationId> {
        // The contact of a final conversation is only determined with its document.
        let position = wanted.closed.max(wanted.contacts);
        self.oldest_first(|dirty| dirty.missed().is_some_and(|number| number <= position))
    }

    /// Returns whether `wanted` requires a contact.
    pub(super) fn has_wanted_contact(&self, wanted: Coverage) -> bool {
        let mut all = self.contacts.values();
        all.any(|dirty| dirty.retry_at.is_none() && dirty.first <= wanted.contacts)
    }

    /// Returns the conversations that are due, with the oldest changes first.
    pub(super) fn due_conversations(&self, now: Instant) -> Vec<ConversationId> {
        self.oldest_first(|dirty| dirty.is_ready(now))
    }

    fn oldest_first(&self, is_selected: impl Fn(&DirtyConversation) -> bool) -> Vec<ConversationId> {
        let selected = self.conversations.iter().filter(|(_, dirty)| is_selected(dirty));
        let mut selected: Vec<_> = selected.map(|(id, dirty)| (dirty.first, *id)).collect();
        selected.sort_unstable();
        selected.into_iter().map(|(_, id)| id).collect()
    }

    /// Returns the contacts to index now, with the oldest changes first.
    pub(super) fn due_contacts(&self, now: Instant) -> Vec<CustomerId> {
        let mut due: Vec<_> = self.contacts.iter().filter(|(_, dirty)| dirty.is_ready(now)).collect();
        due.sort_unstable_by_key(|(_, dirty)| dirty.first);
        due.into_iter().map(|(customer, _)| customer.clone()).collect()
    }

    /// Returns the feed position before the first selected change.
    fn before(
        &self,
        conversation: impl Fn(&DirtyConversation) -> Option<u64>,
        contact: impl Fn(&DirtyContact) -> bool,
    ) -> u64 {
        let contacts = self.contacts.values().filter(|dirty| contact(dirty));
        let numbers = self.conversations.values().filter_map(conversation);
        let first = numbers.chain(contacts.map(|dirty| dirty.first)).min();
        first.map_or(self.read, |first| first - 1)
    }

    /// Returns the position from which a restart must resume.
    pub(super) fn durable(&self) -> u64 {
        self.before(|dirty| Some(dirty.first), |_| true)
    }

    /// Returns the position up to which only conversations are outdated that are still open or have a later event.
    pub(super) fn settled(&self) -> u64 {
        self.before(|dirty| dirty.due, |_| true)
    }

    /// Returns the position up to which everything is indexed or deliberately delayed.
    pub(super) fn on_schedule(&self, now: Instant) -> u64 {
        let is_overdue = self.is_overdue(now);
        let late = |dirty: &DirtyConversation| match dirty.retry_at {
            Some(_) => dirty.due.or(Some(dirty.first)),
            None => dirty.due.filter(|_| is_overdue),
        };
        self.before(late, |dirty| is_overdue || dirty.retry_at.is_some())
    }

    /// Returns the positions that queries can rely on. They do not wait for data that cannot be read.
    pub(super) fn coverage(&self) -> Coverage {
        let closed = self.before(DirtyConversation::missed, |_| false);
        Coverage {
            closed,
            contacts: closed.min(self.before(|_| None, |dirty| dirty.retry_at.is_none())),
        }
    }
}

#[cfg(test)]
mod tests {
    use routing::command::{Author, Body};
    use routing::event::{Entry, EntryKind};

    use super::super::tokens::TENANT_BYTES_MAX;
    use super::*;

    const CHAT: ConversationId = ConversationId(1);

    /// Records feed event `number` for a conversation that has no document.
    fn change(pending: &mut Pending, id: ConversationId, number: u64, now: Instant) -> &mut DirtyConversation {
        pending.read = number;
        pending.known.entry(id).or_default();
        pending.add_conversation(id, number, now).0
    }

    #[test]
    fn open_conversation_is_due_when_quiet_or_deferred_for_too_long() {
        let (start, mut pending) = (Instant::now(), Pending::default());
        change(&mut pending, CHAT, 11, start);
        assert_eq!(pending.schedule(start), Some(start + QUIET));
        for minute in 1..=30 {
            let now = start + Duration::from_secs(60 * minute);
            change(&mut pending, CHAT, 11 + minute, now);
            pending.schedule(now);
            assert_eq!(pending.due_conversations(now).len(), usize::from(minute == 30));
        }
    }

    #[test]
    fn deferred_conversation_holds_back_only_the_durable_position() {
        let (now, mut pending) = (Instant::now(), Pending::default());
        change(&mut pending, CHAT, 11, now);
        change(&mut pending, CHAT, 71, now);
        pending.schedule(now);
        let positions = |pending: &Pending| (pending.durable(), pending.settled(), pending.coverage().closed);
        assert_eq!(positions(&pending), (10, 71, 71));

        change(&mut pending, CHAT, 72, now).make_final(72);
        assert_eq!(pending.schedule(now), Some(now + GATHER_TIME));
        assert_eq!(positions(&pending), (10, 71, 71));
        assert_eq!([now, now + GATHER_TIME].map(|at| pending.on_schedule(at)), [72, 71]);
        let wanted = |closed| Coverage {
            closed,
            ..Coverage::default()
        };
        assert!(pending.wanted_conversations(wanted(71)).is_empty());
        assert_eq!(pending.wanted_conversations(wanted(72)), [CHAT]);
    }

    #[test]
    fn unreadable_conversation_counts_as_lag_but_blocks_no_query() {
        let (now, mut pending) = (Instant::now(), Pending::default());
        let dirty = change(&mut pending, CHAT, 11, now);
        dirty.make_final(11);
        dirty.retry_at = Some(now + Duration::from_secs(100));
        assert_eq!((pending.durable(), pending.on_schedule(now)), (10, 10));
        assert_eq!(pending.coverage().closed, 11);
    }

    #[test]
    fn oldest_conversations_are_due_when_too_many_are_deferred() {
        let (now, mut pending) = (Instant::now(), Pending::default());
        for number in 1..=DEFERRED_MAX as u64 + 2 {
            change(&mut pending, ConversationId(number.into()), number, now);
        }
        pending.schedule(now);
        assert_eq!(pending.due_conversations(now), [1, 2].map(ConversationId));
    }

    #[test]
    fn tokens_are_dropped_at_their_limits() {
        for (others, words, is_kept) in [
            (0, 100, true),
            (TENANT_BYTES_MAX - 100_000, 5_000, true),
            (TENANT_BYTES_MAX - 100_000, 12_000, false),
            (TENANT_BYTES_MAX - 100, 100, false),
        ] {
            let body = Body {
                media_type: "text/plain".to_owned(),
                text: "word ".repeat(words),
            };
            let author = Author::Customer;
            let entry = Entry {
                conversation: CHAT,
                seq: 1,
                prev_for_customer: 0,
                at_ms: 0,
                kind: EntryKind::Message { author, body },
                by: None,
            };
            let (mut pending, mut total) = (Pending::default(), others);
            let dirty = change(&mut pending, CHAT, 1, Instant::now());
            dirty.update_tokens(&mut total, |tokens, _| {
                tokens.add_next(&entry);
                true
            });
            assert_eq!((dirty.tokens.is_some(), total > others), (is_kept, is_kept));
        }
    }
}
