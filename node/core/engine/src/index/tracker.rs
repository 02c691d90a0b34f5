//! Turns a tenant's feed into batches of changes for the index. It reads the replica and does no other I/O.

use std::sync::Weak;
use std::time::{Duration, Instant};

use foldhash::HashMap;
use routing::event::Phase;
use routing::event::feed::FeedItem;
use routing::ids::{ConversationId, CustomerId};
use routing::platform::keys::{CustomerNumber, Keys};
use runtime::error::EngineError;
use runtime::metrics;
use search::{Change, Position};
use serde::{Deserialize, Serialize};

use super::batch::Batch;
use super::documents;
use super::pending::{Coverage, Difference, Pending};
use super::rebuild::{Advance, Rebuild};
use super::retention::Retention;
use crate::query::{self, Replica};

/// The number of feed events that are read at a time.
const FEED_PAGE: usize = 1_024;
/// The most pages of the feed that one step reads.
const FEED_PAGES_MAX: usize = 64;
/// The number of outdated documents at which the feed is no longer read, which bounds memory.
const PENDING_MAX: usize = 200_000;
/// How many of the latest conversations of merged contacts are indexed again, so that reports find their repeat contacts.
const MERGED_HISTORY_MAX: usize = 50;
/// The delay before data that could not be read is tried again, for example while the archive is unavailable.
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// A read that times out delays all queries, so its retry waits for this multiple of the step's duration.
const RETRY_FACTOR: u32 = 6;

/// Hashes of what the index holds about an open conversation.
struct Indexed {
    metadata: u64,
    contact: u64,
}

/// The work that was unfinished at a [`Position`].
///
/// The position itself is the end of the feed when its documents were read, because a shared index uses it as their
/// version. After a failed write or a change of leader, a lower one would make the index ignore newer documents.
#[derive(Serialize, Deserialize)]
struct Unfinished {
    /// The feed event before the first one that is not indexed.
    resume_after: u64,
    rebuild: Option<Rebuild>,
}

/// The result of [`Tracker::prepare`].
pub(super) enum Prepared {
    /// The changes to write.
    Step(Step),
    /// The feed no longer has the events that follow the position.
    Expired,
    /// The feed ends before the position: the replica is catching up, or the cluster was restored from a backup.
    Ahead,
    /// The keys have changed since the [`Replica`] was created. The call must be repeated with a new one.
    OutdatedKeys,
}

/// A batch, and the state of the index once it is written.
pub(super) struct Step {
    pub batch: Batch,
    pub position: Position,
    pub progress: Progress,
    /// Whether more work is due now.
    pub has_more: bool,
}

/// How complete and current an index is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Progress {
    pub covered: Coverage,
    /// See [`Pending::on_schedule`].
    pub on_schedule: u64,
    pub rebuild_percent: Option<u8>,
    /// Whether a rebuild has yet to add some of the open conversations.
    pub lacks_open: bool,
    /// Whether a conversation could not be read.
    pub lacks_conversations: bool,
    /// Whether a contact could not be read.
    pub lacks_contacts: bool,
    /// The latest reason why something could not be read, until all retries have succeeded.
    pub error: Option<String>,
}

/// What is known about the difference between a tenant's data and its index. It assumes that every batch is written, so
/// it must be discarded if a write fails.
pub(super) struct Tracker {
    /// The end of the feed at the last step.
    seen: u64,
    step_started: Instant,
    pending: Pending,
    indexed: HashMap<ConversationId, Indexed>,
    /// The erased contacts among the events that the current step has read.
    erased_contacts: Vec<CustomerNumber>,
    retention: Retention,
    rebuild: Option<Rebuild>,
    /// The last feed event that the rebuild must cover, until its rows are stored.
    rebuild_waits_for: Option<u64>,
    /// When the rebuild and retention are tried again after an error.
    rebuild_retry_at: Option<Instant>,
    retention_retry_at: Option<Instant>,
    error: Option<String>,
}

impl Tracker {
    fn new(seen: u64, read: u64, rebuild: Option<Rebuild>) -> Self {
        Self {
            seen,
            step_started: Instant::now(),
            pending: Pending {
                read,
                ..Pending::default()
            },
            indexed: HashMap::default(),
            erased_contacts: Vec::new(),
            retention: Retention::default(),
            rebuild_waits_for: rebuild.is_some().then_some(seen),
            rebuild,
            rebuild_retry_at: None,
            retention_retry_at: None,
            error: None,
        }
    }

    /// Returns the tracker of an empty index. `feed` is the number of the feed's latest event.
    pub(super) fn rebuilding(feed: u64) -> Self {
        Self::new(feed, feed, Some(Rebuild::START))
    }

    /// Returns the tracker of an existing index, or `None` if the position cannot be decoded.
    pub(super) fn resuming(position: &Position) -> Option<Self> {
        let Some(encoded) = &position.rebuild else {
            return Some(Self::new(position.feed, position.feed, None));
        };
        let unfinished: Unfinished = serde_json::from_str(encoded).ok()?;
        Some(Self::new(position.feed, unfinished.resume_after, unfinished.rebuild))
    }

    /// Returns whether there is nothing to do for a tenant with this latest feed event and these keys.
    pub(super) fn is_idle(&self, feed: u64, keys: &Weak<Keys>) -> bool {
        let is_current = self.pending.read == feed && self.retention.has_seen(keys);
        is_current && self.pending.count() == 0 && self.rebuild.is_none()
    }

    /// Reads new feed events, and builds the documents that are due or that `wanted` requires.
    pub(super) fn prepare(&mut self, replica: &Replica<'_>, wanted: Coverage) -> Result<Prepared, EngineError> {
        // With keys from before an erasure or redaction, its event would index the old text again, and for good.
        let ((first, last), has_current_keys) = replica.with_tenant(|tenant| {
            let keys: &Keys = tenant.keys();
            (tenant.feed(), std::ptr::eq(keys, replica.keys()))
        })?;
        if !has_current_keys {
            return Ok(Prepared::OutdatedKeys);
        }
        if self.seen > last {
            return Ok(Prepared::Ahead);
        }
        self.seen = last;
        let (now, read_before) = (Instant::now(), self.pending.read);
        self.step_started = now;
        if read_before + 1 < first || !self.read_feed(replica, last, now)? {
            return Ok(Prepared::Expired);
        }
        self.compare(replica)?;
        // The rows follow the state. A rebuild that ran between the two would miss a conversation for good, because the
        // feed is read only after this event.
        if let Some(number) = self.rebuild_waits_for
            && (number < first.max(1) || !replica.stored_events(number - 1, last, 1)?.is_empty())
        {
            self.rebuild_waits_for = None;
        }

        let mut batch = Batch::new();
        self.add_conversations(replica, wanted, now, &mut batch);
        let mut has_more = batch.next_turn() || (self.pending.read > read_before && self.pending.read < last);
        self.add_contacts(replica, now, &mut batch);
        has_more |= batch.next_turn();
        self.continue_rebuild(replica, now, &mut batch);
        has_more |= batch.is_full();
        for number in self.erased_contacts.drain(..) {
            batch.erases = true;
            batch.push(Change::DeleteContact(number));
        }
        if self.retention_retry_at.is_none_or(|at| now >= at) {
            let collected = self.retention.collect(replica, &mut batch);
            self.retention_retry_at = collected.err().map(|error| self.failed(&error));
        }
        Ok(Prepared::Step(Step {
            batch,
            position: self.position()?,
            progress: self.progress(now),
            has_more,
        }))
    }

    fn position(&self) -> Result<Position, EngineError> {
        let unfinished = Unfinished {
            resume_after: self.pending.durable(),
            rebuild: self.rebuild.clone(),
        };
        let is_needed = unfinished.resume_after < self.seen || unfinished.rebuild.is_some();
        let encoded = is_needed.then(|| serde_json::to_string(&unfinished)).transpose();
        Ok(Position {
            feed: self.seen,
            rebuild: encoded.map_err(|error| EngineError::Internal(error.to_string()))?,
        })
    }

    fn progress(&mut self, now: Instant) -> Progress {
        let pending = &self.pending;
        let rebuild = self.rebuild.as_ref();
        let lacks_conversations = rebuild.is_some_and(Rebuild::has_skipped_conversations)
            || pending.conversations.values().any(|dirty| dirty.retry_at.is_some());
        let lacks_contacts = pending.contacts.values().any(|dirty| dirty.retry_at.is_some());
        if !lacks_conversations && !lacks_contacts && self.rebuild_retry_at.or(self.retention_retry_at).is_none() {
            self.error = None;
        }
        Progress {
            covered: pending.coverage(),
            on_schedule: pending.on_schedule(now),
            rebuild_percent: self.rebuild.as_ref().and_then(Rebuild::percent),
            lacks_open: rebuild.is_some_and(Rebuild::is_adding_open_conversations),
            lacks_conversations,
            lacks_contacts,
            error: self.error.clone(),
        }
    }

    /// Records that data could not be read, and returns when to try again.
    fn failed(&mut self, error: &EngineError) -> Instant {
        metrics::index_error("read");
        if self.error.replace(error.to_string()).is_none() {
            tracing::warn!(%error, "failed to read data for the search index; will retry");
        }
        Instant::now() + RETRY_DELAY.max(self.step_started.elapsed() * RETRY_FACTOR)
    }

    /// Marks what the events up to `last` have changed. Returns `false` if an event is missing.
    fn read_feed(&mut self, replica: &Replica<'_>, last: u64, now: Instant) -> Result<bool, EngineError> {
        for _ in 0..FEED_PAGES_MAX {
            if self.pending.count() >= PENDING_MAX {
                break;
            }
            // The rows can be behind the state for a moment.
            let events = replica.stored_events(self.pending.read, last, FEED_PAGE)?;
            if events.is_empty() {
                break;
            }
            for event in events {
                if event.number != self.pending.read + 1 {
                    return Ok(false);
                }
                self.pending.read = event.number;
                if let Some(id) = event.item.conversation() {
                    let dirty = self.pending.add_conversation(id, event.number, now);
                    dirty.erases |= matches!(event.item, FeedItem::Erased { .. } | FeedItem::Redacted { .. });
                }
                if let FeedItem::CustomerErased { number } = event.item {
                    self.erased_contacts.push(number);
                }
                if let Some(contact) = event.contact {
                    let customers = replica.related_customers(contact)?;
                    if event.is_merge {
                        for id in replica.latest_conversations(&customers, MERGED_HISTORY_MAX)? {
                            self.pending.add_conversation(id, event.number, now);
                        }
                    }
                    for customer in customers {
                        self.pending.add_contact(customer, event.number);
                    }
                }
            }
        }
        Ok(true)
    }

    /// Determines how each conversation with new events differs from its document, without reading its transcript.
    fn compare(&mut self, replica: &Replica<'_>) -> Result<(), EngineError> {
        let all = self.pending.conversations.iter_mut();
        for (id, dirty) in all.filter(|(_, dirty)| dirty.is_unchecked) {
            let view = replica.with_tenant(|tenant| tenant.conversation(*id))?;
            let difference = match view.filter(|view| view.phase != Phase::Closed && !dirty.erases) {
                Some(view) => {
                    dirty.entries = view.last_seq;
                    match self.indexed.get(id) {
                        Some(indexed) if indexed.metadata == documents::metadata_hash(&view) => Difference::Text,
                        _ => Difference::Metadata,
                    }
                }
                None => Difference::Final,
            };
            (dirty.difference, dirty.is_unchecked) = (dirty.difference.max(difference), false);
        }
        Ok(())
    }

    fn add_conversations(&mut self, replica: &Replica<'_>, wanted: Coverage, now: Instant, batch: &mut Batch) {
        for id in self.pending.due_conversations(wanted, now) {
            if let Err(error) = self.add_conversation(replica, id, batch) {
                let retry_at = self.failed(&error);
                if let Some(dirty) = self.pending.conversations.get_mut(&id) {
                    dirty.retry_at = Some(retry_at);
                    // Redacted text must leave the index even if the rest cannot be read.
                    if std::mem::take(&mut dirty.erases) {
                        batch.erases = true;
                        batch.push(Change::DeleteConversation(id));
                    }
                }
            }
            if batch.is_full() {
                return;
            }
        }
    }

    fn add_conversation(
        &mut self,
        replica: &Replica<'_>,
        id: ConversationId,
        batch: &mut Batch,
    ) -> Result<(), EngineError> {
        let view = replica.conversation(id)?;
        let document = view.as_ref().map(|view| documents::conversation(replica, view));
        let document = document.transpose()?;
        let Some(dirty) = self.pending.conversations.remove(&id) else {
            return Ok(());
        };
        batch.erases |= dirty.erases;
        let before = self.indexed.remove(&id);
        let Some((view, document)) = view.zip(document) else {
            batch.push(Change::DeleteConversation(id));
            return Ok(());
        };
        batch.push(Change::Conversation(document));
        let (metadata, contact) = (documents::metadata_hash(&view), documents::contact_hash(&view));
        if view.phase != Phase::Closed {
            self.indexed.insert(id, Indexed { metadata, contact });
        }
        if before.is_none_or(|before| before.contact != contact) {
            self.pending.add_contact(view.customer, dirty.first);
        }
        Ok(())
    }

    fn add_contacts(&mut self, replica: &Replica<'_>, now: Instant, batch: &mut Batch) {
        for customer in self.pending.due_contacts(now) {
            match contact_changes(replica, &customer) {
                Ok(changes) => {
                    self.pending.contacts.remove(&customer);
                    changes.into_iter().for_each(|change| batch.push(change));
                }
                Err(error) => {
                    let retry_at = self.failed(&error);
                    if let Some(dirty) = self.pending.contacts.get_mut(&customer) {
                        dirty.retry_at = Some(retry_at);
                    }
                }
            }
            if batch.is_full() {
                return;
            }
        }
    }

    fn continue_rebuild(&mut self, replica: &Replica<'_>, now: Instant, batch: &mut Batch) {
        if self.rebuild_waits_for.is_some() || self.rebuild_retry_at.is_some_and(|at| now < at) {
            return;
        }
        self.rebuild_retry_at = None;
        let start = batch.changes.len();
        while let Some(rebuild) = &mut self.rebuild {
            match rebuild.advance(replica, batch) {
                Ok(Advance::Done) => self.rebuild = None,
                Ok(Advance::More) => {}
                Ok(Advance::Skipped(error)) if is_corrupt(&error) => _ = self.failed(&error),
                // The whole archive may be down, so the next segment waits too.
                Ok(Advance::Skipped(error)) | Err(error) => self.rebuild_retry_at = Some(self.failed(&error)),
            }
            if self.rebuild_retry_at.is_some() || batch.is_full() {
                break;
            }
        }
        for change in &batch.changes[start..] {
            if let Change::Conversation(document) = change {
                self.indexed.remove(&document.id);
            }
        }
    }
}

/// Returns whether an error concerns only one segment.
fn is_corrupt(error: &EngineError) -> bool {
    matches!(error, EngineError::ArchiveCorrupt(_))
}

fn contact_changes(replica: &Replica<'_>, customer: &CustomerId) -> Result<Vec<Change>, EngineError> {
    match replica.query(query::Contact(customer.clone()))? {
        Some(profile) => documents::contact(replica, &profile),
        None => Ok(Vec::new()),
    }
}
