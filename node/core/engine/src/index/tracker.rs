//! Turns a tenant's feed into batches of changes for the index. It reads the replica and does no other I/O.

use std::sync::{Arc, Weak};
use std::time::Duration;

use routing::event::feed::FeedItem;
use routing::event::{ConversationView, EntryKind, Phase};
use routing::ids::{ConversationId, CustomerId, TenantId};
use routing::platform::keys::{CustomerNumber, Keys};
use runtime::error::EngineError;
use runtime::metrics;
use search::{Change, Position};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::batch::{Batch, TURN_CHANGES_MIN, UNHURRIED_CHANGES_MIN, WaitingQueries};
use super::documents;
use super::pending::{Coverage, DirtyConversation, Known, Pending};
use super::probe::Probe;
use super::rebuild::{Advance, Rebuild};
use super::retention::Retention;
use crate::query::{FeedChange, Replica, internal};
use crate::store::applied_events::{EventFeed, EventTail};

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
/// The number of feed events below which a tenant's index is rebuilt sooner than it could be copied.
pub(super) const COPY_EVENTS_MIN: u64 = 100;

/// What the waiting queries need from a step.
#[derive(Clone, Default)]
pub(super) struct Demand {
    pub coverage: Coverage,
    /// A query that gives up drops its probe.
    pub probes: Vec<Weak<Probe>>,
    /// Whether to write what is due without waiting for more.
    pub is_eager: bool,
}

impl Demand {
    pub(super) fn is_empty(&self) -> bool {
        self.coverage == Coverage::default() && self.open_probes().next().is_none()
    }

    pub(super) fn add(&mut self, other: Self) {
        self.coverage = self.coverage.union(other.coverage);
        self.probes.retain(|probe| probe.strong_count() > 0);
        for probe in other.probes {
            if !self.probes.iter().any(|known| known.ptr_eq(&probe)) {
                self.probes.push(probe);
            }
        }
    }

    pub(super) fn open_probes(&self) -> impl Iterator<Item = Arc<Probe>> {
        let probes = self.probes.iter().filter_map(Weak::upgrade);
        probes.filter(|probe| !probe.is_met())
    }
}

/// The work that was unfinished at a [`Position`].
///
/// The position itself is the end of the feed when its documents were read, because a shared index uses it as their
/// version. After a failed write or a change of leader, a lower one would make the index ignore newer documents.
#[derive(Serialize, Deserialize)]
struct Unfinished {
    /// The feed event before the first one that is not indexed.
    resume_after: u64,
    /// See [`Pending::settled`]. Release 1.0 neither writes nor needs it.
    #[serde(default)]
    settled: u64,
    rebuild: Option<Rebuild>,
    /// See [`Tracker::awaits_copy`]. Release 1.0 ignores it, and continues the rebuild.
    #[serde(default)]
    awaits_copy: bool,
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
    /// The probes that need nothing beyond this batch.
    pub met: Vec<Arc<Probe>>,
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
    tail: Option<EventTail>,
    /// The [`Pending::settled`] position of the index when it was opened.
    settled: u64,
    /// The feed event after which a new conversation cannot have an unknown document. It is set by the first step.
    unindexed_after: Option<u64>,
    /// When pending work needs the next step.
    next_work: Option<Instant>,
    /// The erased contacts among the events that the current step has read.
    erased_contacts: Vec<CustomerNumber>,
    retention: Retention,
    rebuild: Option<Rebuild>,
    /// Whether the rebuild pauses after the open conversations, because a copy from another replica may replace it.
    pub awaits_copy: bool,
    /// The last feed event that the rebuild must cover, until its rows are stored.
    rebuild_waits_for: Option<u64>,
    /// When the rebuild and retention are tried again after an error.
    rebuild_retry_at: Option<Instant>,
    retention_retry_at: Option<Instant>,
    error: Option<String>,
}

impl Tracker {
    fn new(seen: u64, read: u64, rebuild: Option<Rebuild>) -> Self {
        let mut pending = Pending::default();
        pending.read = read;
        Self {
            seen,
            step_started: Instant::now(),
            pending,
            tail: None,
            settled: 0,
            unindexed_after: None,
            next_work: None,
            erased_contacts: Vec::new(),
            retention: Retention::default(),
            rebuild_waits_for: rebuild.is_some().then_some(seen),
            rebuild,
            awaits_copy: false,
            rebuild_retry_at: None,
            retention_retry_at: None,
            error: None,
        }
    }

    /// Returns the tracker of an empty index. `feed` is the number of the feed's latest event.
    pub(super) fn rebuilding(feed: u64, may_copy: bool) -> Self {
        Self {
            awaits_copy: may_copy && feed >= COPY_EVENTS_MIN,
            ..Self::new(feed, feed, Some(Rebuild::START))
        }
    }

    /// Returns the tracker of an existing index, or `None` if the position cannot be decoded.
    pub(super) fn resuming(position: &Position) -> Option<Self> {
        let Some(encoded) = &position.rebuild else {
            return Some(Self::new(position.feed, position.feed, None));
        };
        let unfinished: Unfinished = serde_json::from_str(encoded).ok()?;
        Some(Self {
            settled: unfinished.settled,
            awaits_copy: unfinished.awaits_copy,
            ..Self::new(position.feed, unfinished.resume_after, unfinished.rebuild)
        })
    }

    /// Returns whether a feed whose oldest event is `first` has everything that the index lacks.
    pub(super) fn needs_only_feed_from(&self, first: u64) -> bool {
        self.rebuild.is_none() && self.pending.read + 1 >= first
    }

    /// Takes new events from `events` instead of the feed's rows. They change when the tenant moves to another shard.
    pub(super) fn follow(&mut self, events: &EventFeed, tenant: TenantId) {
        if !self.tail.as_ref().is_some_and(|tail| events.has_tail(tail)) {
            self.tail = Some(events.tail(tenant));
        }
    }

    /// Returns whether there is nothing to do now for a tenant with this latest feed event and these keys.
    pub(super) fn is_idle(&self, feed: u64, keys: &Weak<Keys>, now: Instant) -> bool {
        let is_current = self.pending.read == feed && self.retention.has_seen(keys);
        is_current && self.next_work.is_none_or(|at| now < at) && self.rebuild.is_none()
    }

    /// Reads new feed events, and builds the documents that are due or that `demand` requires.
    pub(super) fn prepare(
        &mut self,
        replica: &Replica<'_>,
        demand: &Demand,
        waiting: WaitingQueries,
    ) -> Result<Prepared, EngineError> {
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
        self.unindexed_after.get_or_insert(last);
        let (now, read_before) = (Instant::now(), self.pending.read);
        self.step_started = now;
        if read_before + 1 < first || !self.read_feed(replica, last, now)? {
            return Ok(Prepared::Expired);
        }
        self.compare(replica, demand.open_probes().next().is_some())?;
        // The rows follow the state. A rebuild that ran between the two would miss a conversation for good, because the
        // feed is read only after this event.
        if let Some(number) = self.rebuild_waits_for
            && (number < first.max(1) || !replica.stored_events(number - 1, last, 1)?.is_empty())
        {
            self.rebuild_waits_for = None;
        }

        let mut batch = Batch::new(waiting);
        let (met, is_cut_short) = self.add_pending(replica, demand, now, &mut batch)?;
        let mut has_more = is_cut_short || (self.pending.read > read_before && self.pending.read < last);
        self.continue_rebuild(replica, now, &mut batch)?;
        has_more |= batch.is_full();
        for number in self.erased_contacts.drain(..) {
            batch.erases = true;
            batch.push(Change::DeleteContact(number));
        }
        if self.retention_retry_at.is_none_or(|at| now >= at) {
            let collected = self.retention.collect(replica, &mut batch);
            self.retention_retry_at = collected.err().map(|error| self.failed(&error));
        }
        self.next_work = self.pending.schedule(now);
        Ok(Prepared::Step(Step {
            batch,
            met,
            position: self.position()?,
            progress: self.progress(now),
            has_more,
        }))
    }

    fn position(&self) -> Result<Position, EngineError> {
        let unfinished = Unfinished {
            resume_after: self.pending.durable(),
            settled: self.pending.settled().max(self.settled),
            rebuild: self.rebuild.clone(),
            awaits_copy: self.awaits_copy,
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
            let changes = replica.feed_changes(self.tail.as_ref(), (self.pending.read, last), FEED_PAGE)?;
            if changes.is_empty() {
                break;
            }
            for change in changes {
                if change.number != self.pending.read + 1 {
                    return Ok(false);
                }
                self.pending.read = change.number;
                if change.number > self.settled {
                    self.note(replica, &change, now)?;
                } else if let Some(id) = change.item.conversation()
                    && replica.with_tenant(|tenant| tenant.last_seq(id))?.is_some()
                {
                    // Otherwise one long chat would have a restart index everything again that closed during it.
                    self.pending.add_conversation(id, change.number, now);
                }
            }
        }
        // The last page may have come from rows that the tail has too.
        if let Some(tail) = &self.tail {
            tail.advance(self.pending.read);
        }
        Ok(true)
    }

    fn note(&mut self, replica: &Replica<'_>, change: &FeedChange, now: Instant) -> Result<(), EngineError> {
        let number = change.number;
        if let Some(id) = change.item.conversation() {
            let is_new = matches!(change.item, FeedItem::Started { .. });
            if is_new && self.unindexed_after.is_some_and(|after| number > after) {
                self.pending.known.entry(id).or_default();
            }
            let (dirty, token_bytes) = self.pending.add_conversation(id, number, now);
            match change.item {
                FeedItem::Entry { seq, .. } => dirty.last_seq = seq,
                FeedItem::Erased { .. } | FeedItem::Redacted { .. } => {
                    dirty.erases = true;
                    dirty.make_final(number);
                }
                _ => {}
            }
            if let Some(entry) = change.entry() {
                dirty.update_tokens(token_bytes, |tokens, _| {
                    tokens.add_next(entry);
                    true
                });
                // A change of phase, queue, customer or attributes has an event of its own.
                let was_checked = dirty.first < number && dirty.unchecked == Some(number);
                let has_gap = dirty.tokens.as_ref().is_some_and(|tokens| !tokens.reaches(entry.seq));
                if was_checked && !has_gap && matches!(entry.kind, EntryKind::Message { .. }) {
                    (dirty.unchecked, dirty.has_messages) = (None, true);
                }
            }
            if dirty.erases {
                self.pending.known.remove(&id);
            }
        }
        if let FeedItem::CustomerErased { number } = change.item {
            self.erased_contacts.push(number);
        }
        if let Some(contact) = change.contact {
            let customers = replica.related_customers(contact)?;
            if change.merge.is_some() {
                for id in replica.latest_conversations(&customers, MERGED_HISTORY_MAX)? {
                    self.pending.add_conversation(id, number, now);
                }
            }
            for customer in customers {
                self.pending.add_contact(customer, number);
            }
        }
        Ok(())
    }

    /// Determines how each conversation with new events differs from its document. One that has only new messages waits
    /// until a step `is_probed`.
    fn compare(&mut self, replica: &Replica<'_>, is_probed: bool) -> Result<(), EngineError> {
        let (pending, mut contacts) = (&mut self.pending, Vec::new());
        let next = pending.read + 1;
        for (id, dirty) in &mut pending.conversations {
            let for_messages = (is_probed && dirty.has_messages).then_some(next);
            let Some(number) = dirty.unchecked.take().or(for_messages) else {
                continue;
            };
            dirty.has_messages = false;
            let view = replica.with_tenant(|tenant| tenant.conversation(*id))?;
            let open = view.filter(|view| view.phase != Phase::Closed && !dirty.is_final);
            // A search joins contacts through a conversation's current customer, which must be that of its document.
            let can_wait = |(view, known): &(ConversationView, &mut Known)| {
                known.document.as_ref().is_none_or(|old| old.customer == view.customer)
            };
            let Some((view, known)) = open.zip(pending.known.get_mut(id)).filter(can_wait) else {
                dirty.make_final(number);
                continue;
            };
            let contact = documents::contact_hash(&view);
            if known.contact.replace(contact) != Some(contact) {
                contacts.push((view.customer.clone(), number));
            }
            defer(
                replica,
                dirty,
                &view,
                known.document.as_deref(),
                &mut pending.token_bytes,
            );
        }
        for (customer, number) in contacts {
            pending.add_contact(customer, number);
        }
        Ok(())
    }

    /// Adds what `demand` requires. Adds what is due as well, if it is overdue or the index is written anyway. Returns
    /// the probes that are met, and whether the batch was full before the end.
    fn add_pending(
        &mut self,
        replica: &Replica<'_>,
        demand: &Demand,
        now: Instant,
        batch: &mut Batch,
    ) -> Result<(Vec<Arc<Probe>>, bool), EngineError> {
        self.pending.schedule(now);
        let mut probes = Vec::new();
        for probe in demand.open_probes().filter(|probe| probe.feed <= self.pending.read) {
            probes.push((probe.outdated(replica, &self.pending)?, probe));
        }
        // A report can need every open conversation, which must not delay a search that needs one.
        probes.sort_by_key(|(outdated, _)| outdated.len());
        let mut ids = self.pending.wanted_conversations(demand.coverage);
        ids.extend(probes.iter().flat_map(|(outdated, _)| outdated));
        let is_written = demand.is_eager || self.rebuild.is_some() || !self.erased_contacts.is_empty();
        let is_wanted = !ids.is_empty() || self.pending.has_wanted_contact(demand.coverage);
        let mut is_cut_short = false;
        if is_written || is_wanted || self.pending.is_overdue(now) {
            ids.extend(self.pending.due_conversations(now));
            // A busy node builds little in a turn's time, and would split what has gathered into many writes.
            batch.next_turn(UNHURRIED_CHANGES_MIN);
            self.add_conversations(replica, ids, now, batch);
            is_cut_short = batch.next_turn(UNHURRIED_CHANGES_MIN);
            // A contact is marked for what the state shows, but is read from rows.
            replica.wait_for_applied_rows()?;
            self.add_contacts(replica, now, batch);
            is_cut_short |= batch.is_full();
        }
        batch.next_turn(TURN_CHANGES_MIN);
        let is_done = |id| (self.pending.conversations.get(id)).is_none_or(|dirty| dirty.retry_at.is_some());
        let met = probes.iter().filter(|(outdated, _)| outdated.iter().all(is_done));
        Ok((met.map(|(_, probe)| Arc::clone(probe)).collect(), is_cut_short))
    }

    fn add_conversations(&mut self, replica: &Replica<'_>, ids: Vec<ConversationId>, now: Instant, batch: &mut Batch) {
        for id in ids {
            // An ID can be listed twice.
            let dirty = self.pending.conversations.get(&id);
            if dirty.is_none_or(|dirty| dirty.retry_at.is_some_and(|at| now < at)) {
                continue;
            }
            if let Err(error) = self.add_conversation(replica, id, now, batch) {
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
        now: Instant,
        batch: &mut Batch,
    ) -> Result<(), EngineError> {
        let view = replica.conversation(id)?;
        let built = view.as_ref().map(|view| documents::conversation(replica, view));
        let built = built.transpose()?;
        let Some(dirty) = self.pending.conversations.remove(&id) else {
            return Ok(());
        };
        batch.erases |= dirty.erases;
        let before = self.pending.known.remove(&id);
        let Some((view, built)) = view.zip(built) else {
            batch.push(Change::DeleteConversation(id));
            return Ok(());
        };
        let contact = Some(documents::contact_hash(&view));
        if before.is_none_or(|before| before.contact != contact) {
            let number = dirty.due.unwrap_or(self.pending.read + 1);
            self.pending.add_contact(view.customer.clone(), number);
        }
        if view.phase != Phase::Closed {
            self.pending.keep_tokens(&dirty, &built, now);
            let document = Some(Box::new(view));
            self.pending.known.insert(id, Known { contact, document });
        }
        batch.push_conversation(built);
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

    fn continue_rebuild(&mut self, replica: &Replica<'_>, now: Instant, batch: &mut Batch) -> Result<(), EngineError> {
        if self.rebuild_waits_for.is_some() || self.rebuild_retry_at.is_some_and(|at| now < at) {
            return Ok(());
        }
        self.rebuild_retry_at = None;
        let start = batch.changes.len();
        while let Some(rebuild) = &mut self.rebuild {
            if self.awaits_copy && !rebuild.is_adding_open_conversations() {
                break;
            }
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
        for view in batch.rebuilt_open.drain(..) {
            self.pending.add_rebuilt(view);
        }
        let mut has_closed = false;
        for change in &batch.changes[start..] {
            if let Change::Conversation(document) = change
                && document.status == Phase::Closed
            {
                has_closed = true;
                self.pending.known.remove(&document.id);
                if let Some(dirty) = self.pending.conversations.get_mut(&document.id) {
                    dirty.make_final(self.pending.read + 1);
                }
            }
        }
        if has_closed {
            // The rebuild may have found conversations whose first event is not read yet.
            self.unindexed_after = Some(replica.with_tenant(|tenant| tenant.feed().1)?);
        }
        Ok(())
    }
}

/// Brings the tokens of an open conversation up to date. `document` is the view that was indexed.
fn defer(
    replica: &Replica<'_>,
    dirty: &mut DirtyConversation,
    view: &ConversationView,
    document: Option<&ConversationView>,
    token_bytes: &mut usize,
) {
    let last_seq = dirty.last_seq.max(document.map_or(0, |old| old.last_seq));
    dirty.update_tokens(token_bytes, |tokens, room| {
        if let Some(old) = document.filter(|_| !tokens.has_fields()) {
            tokens.add_fields(old);
        }
        tokens.add_fields(view);
        // After an error, any search has the conversation indexed, which reports the error if it persists.
        tokens.read(replica, view.conversation, last_seq, room).is_ok() && tokens.reaches(last_seq)
    });
}

/// Returns whether an error concerns only one segment.
fn is_corrupt(error: &EngineError) -> bool {
    matches!(error, EngineError::ArchiveCorrupt(_))
}

fn contact_changes(replica: &Replica<'_>, customer: &CustomerId) -> Result<Vec<Change>, EngineError> {
    let all = replica.contacts();
    let contacts = all.read_ahead(customer).map_err(internal)?;
    match contacts.build_profile(customer).map_err(internal)? {
        Some(profile) => documents::contact(replica, &contacts, &profile),
        None => Ok(Vec::new()),
    }
}
