//! Evicting closed conversations from memory, and restoring them.
//!
//! A closed conversation is evicted the tenant's `evict_after_ms` after its last change. A command that needs it is then
//! rejected with [`Rejection::Evicted`], and its proposer reads the stored conversation, proposes
//! [`Command::Restore`](crate::command::Command::Restore) and repeats the command.
//!
//! A record that is read after such a rejection can only become stale if the conversation is restored and evicted
//! again. That takes at least `evict_after_ms`, so the state accepts a record for no longer than that.
//!
//! The customer's idempotency windows leave with the conversation. For the reopening window, tombstones of hashes serve
//! lookups by customer or provider ID.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::command::{IdempotencyKey, Principal, Reader, Value};
use crate::conversation::channels::{ACCOUNT_KIND, EMAIL, IN_REPLY_TO, ProviderId, SUBJECT};
use crate::conversation::features::Features;
use crate::conversation::files::Blob;
use crate::event::{Event, Receipt};
use crate::ids::{Channel, ConversationId, CustomerId, Millis};
use crate::limits;
use crate::rejection::Rejection;
use crate::settings::Requirement;
use crate::state::draft::Draft;
use crate::state::idempotency::{Window, WindowKey};
use crate::state::platform::{downloads, outbox};
use crate::state::rows::conversation::record::Record;
use crate::state::rows::conversation::{Alarm, Conversation, Stage};
use crate::state::rows::tenant::Tenant;
use crate::state::rows::tombstones::Tombstone;
use crate::state::{digest, validate};
use crate::util::binary_encoding::encoded_len;

/// The side effects of an eviction or a restore, applied once the command has succeeded.
pub(crate) enum Residency {
    Evicted {
        conversation: ConversationId,
        tombstone: Option<Tombstone>,
        windows: Vec<WindowKey>,
    },
    /// The row bypasses the draft, so that reports and clients do not take it for a change.
    Restored {
        row: Arc<Conversation>,
        windows: Vec<(WindowKey, Window)>,
    },
}

/// Restarts the eviction timer of every closed conversation that the command changed.
pub(crate) fn schedule(d: &mut Draft<'_>) {
    let (tenant, at_ms) = (d.base(), d.at_ms);
    for row in d.changes.conversations.values_mut().flatten() {
        if matches!(row.stage, Stage::Closed { .. }) {
            let due_ms = evict_at_ms(tenant, row, at_ms);
            Arc::make_mut(row).set_alarm(Alarm::Archive, due_ms);
        }
    }
}

fn evict_after_ms(tenant: &Tenant) -> u64 {
    match tenant.routing().evict_after_ms {
        0 => limits::EVICT_AFTER_MS,
        after_ms => after_ms,
    }
}

/// Returns the shortest time for which a conversation that was restored since `since_ms` has stayed in memory.
fn shortest_stay_ms(tenant: &Tenant, since_ms: Millis) -> u64 {
    // An earlier policy may have had a shorter delay.
    if tenant.policies().last().is_some_and(|last| last.at_ms >= since_ms) {
        return limits::EVICT_AFTER_MIN_MS;
    }
    evict_after_ms(tenant)
}

fn evict_at_ms(tenant: &Tenant, row: &Conversation, at_ms: Millis) -> Millis {
    let deadline_ms = outbox::next_deadline_ms(row).max(downloads::last_deadline_ms(row));
    let needed_ms = deadline_ms.unwrap_or(0).max(at_ms);
    let due_ms = needed_ms.saturating_add(evict_after_ms(tenant));
    match may_need_forwarding(tenant, row) {
        true => due_ms.max(recent_until_ms(row)),
        false => due_ms,
    }
}

/// Returns whether a channel account may still have to send a message that the outbox does not track: one for an
/// external participant, or an unread reply to a customer who has left the chat.
fn may_need_forwarding(tenant: &Tenant, row: &Conversation) -> bool {
    if !row.features().external_participants.is_empty() {
        return true;
    }
    // The last entry that the customer can see is the one that closed the conversation.
    let has_all = (row.notes.read.iter()).any(|(reader, seq)| {
        matches!(reader, Reader::Customer | Reader::Provider) && seq + 1 >= row.last_seq_for_customer
    });
    let has_address =
        || !row.features().push_subscriptions.is_empty() || row.attributes.keys().any(|name| name.ends_with(EMAIL));
    !row.customer_present()
        && !has_all
        && row.delivery().reach.is_none()
        && has_address()
        && tenant.resources(ACCOUNT_KIND, "").next().is_some()
}

/// Returns the end of a closed conversation's reopening window, or a later time if a provider may still redeliver its
/// messages or a recording may still arrive.
fn recent_until_ms(row: &Conversation) -> Millis {
    let Stage::Closed { until_ms } = row.stage else {
        return 0;
    };
    let reachable_ms = match row.delivery().last_message_ms {
        0 => 0,
        last_ms => last_ms.saturating_add(limits::REACHABLE_FOR_MS),
    };
    let ended_ms = row.service.ended_at_ms.filter(|_| row.is_call());
    let recorded_ms = ended_ms.map_or(0, |ended_ms| ended_ms.saturating_add(limits::CALL_RETENTION_MS));
    until_ms.max(reachable_ms).max(recorded_ms)
}

/// Evicts a closed conversation when its timer fires.
pub(crate) fn evict(d: &mut Draft<'_>, id: ConversationId) -> Result<Receipt, Rejection> {
    d.must_be_alarm_due(id, None, Alarm::Archive)?;
    if outbox::next_deadline_ms(d.conversation(id)?).is_some() {
        // The delivery timer is overdue too. Counting this as a change restarts the eviction timer.
        d.conversation_mut(id)?;
        return Ok(d.receipt_for(id));
    }
    if downloads::last_deadline_ms(d.conversation(id)?).is_some() {
        // The new entries restart the eviction timer.
        downloads::fail_all(d, id, |_| true, "it could not be downloaded in time")?;
        return Ok(d.receipt_for(id));
    }
    let (tenant, row) = (d.base(), d.conversation(id)?);
    let windows = departing_windows(tenant, row);
    let tombstone = Some(tombstone(tenant, row, &windows)).filter(|tombstone| tombstone.expires_ms >= d.at_ms);
    let closed = row.to_closed(windows.iter().map(|(key, window)| (key.1, window.unpack())).collect());
    d.changes.residency = Some(Residency::Evicted {
        conversation: id,
        tombstone,
        windows: windows.into_iter().map(|(key, _)| key.clone()).collect(),
    });
    d.emit(Event::Archived {
        conversation: id,
        view: Box::new(closed.view),
        record: closed.record,
    });
    d.remove_conversation(id);
    Ok(d.receipt_for(id))
}

/// Returns the customer's idempotency windows that leave memory with their last conversation. Any that do not fit into
/// the record stay until they expire.
fn departing_windows<'a>(tenant: &'a Tenant, row: &Conversation) -> Vec<(&'a WindowKey, &'a Window)> {
    if tenant.conversations_of_customer(&row.customer).any(|id| id != row.id) {
        return Vec::new();
    }
    let customer = Principal::Customer(CustomerId::clone(&row.customer));
    let all = tenant.stored.windows.iter_from((customer.clone(), 0));
    let (mut departing, mut bytes) = (Vec::new(), 0_u64);
    for (key, window) in all.take_while(|(key, _)| key.0 == customer) {
        bytes = bytes.saturating_add(encoded_len(&window.unpack()) as u64);
        if bytes > limits::EVICTED_WINDOWS_MAX_BYTES {
            break;
        }
        departing.push((key, &**window));
    }
    departing
}

fn tombstone(tenant: &Tenant, row: &Conversation, windows: &[(&WindowKey, &Window)]) -> Tombstone {
    let (delivery, recent_until_ms) = (row.delivery(), recent_until_ms(row));
    let messages = (delivery.received.iter().chain(&delivery.sent))
        .map(|(id, _)| id)
        .chain(delivery.early.iter().map(|(id, _)| id));
    let instances = windows.iter().map(|(key, _)| &key.1);
    let fingerprints: Vec<u32> = messages.chain(instances).map(|id| fingerprint(*id)).collect();
    let retried_until =
        (windows.iter()).map(|(_, window)| window.last_used_ms.saturating_add(limits::IDEMPOTENCY_TTL_MS));
    Tombstone {
        customer: tenant.customer_hash(&row.customer),
        reopen_until_ms: match row.stage {
            Stage::Closed { until_ms } if row.queue.is_some() && !row.is_call() => until_ms,
            _ => 0,
        },
        recent_until_ms,
        expires_ms: retried_until.fold(recent_until_ms, Millis::max),
        subject: (row.triage().original_topic).unwrap_or_else(|| topic(&row.channel, row.attributes.get(SUBJECT))),
        in_reply_to: topic(&row.channel, row.attributes.get(IN_REPLY_TO)),
        fingerprints: fingerprints.into(),
        newest_number: windows.iter().map(|(_, window)| window.newest()).max().unwrap_or(0),
        is_skipped: false,
    }
}

fn fingerprint(id: u64) -> u32 {
    (id ^ (id >> 32)) as u32
}

/// Hashes a channel and the attribute that tells what a conversation on it is about.
pub(crate) fn topic(channel: &Channel, about: Option<&Value>) -> u32 {
    fingerprint(digest::chain(0, &(channel, about)))
}

/// Brings an evicted conversation back. Does nothing if it is in memory.
pub(crate) fn restore(
    d: &mut Draft<'_>,
    id: ConversationId,
    (record, attributes, features): (&Blob, &Arc<BTreeMap<String, Value>>, &Features),
    read_at_ms: Millis,
) -> Result<Receipt, Rejection> {
    if d.conversation(id).is_ok() {
        return Ok(d.receipt_for(id));
    }
    let (tenant, at_ms) = (d.base(), d.at_ms);
    if tenant.keys().is_erased(id) {
        return Err(Rejection::UnknownConversation(id));
    }
    if read_at_ms > at_ms || at_ms - read_at_ms >= shortest_stay_ms(tenant, read_at_ms) {
        return Err(Rejection::StaleVersion {
            expected: read_at_ms,
            current: at_ms,
        });
    }
    let is_valid = |record: &Record| record.row.id == id && matches!(record.row.stage, Stage::Closed { .. });
    let Some(Record { mut row, windows }) = Record::decode(record).filter(is_valid) else {
        return Err(validate::invalid("record", "is not this closed conversation"));
    };
    row.attributes = tenant.index.attributes(attributes.clone());
    row.extras_mut().features = features.clone();
    // The proposer of the next command could not see these while the conversation was evicted.
    row.drop_edits(|_| true);
    row.compact();
    drop_deleted_skills(d, &mut row);
    row.channel = tenant.index.channels.share(row.channel);
    row.rule = row.rule.map(|rule| tenant.index.rules.share(rule));
    row.shrink(&tenant.index.needs);
    row.set_alarm(Alarm::Archive, evict_at_ms(tenant, &row, at_ms));
    let customer = Principal::Customer(CustomerId::clone(&row.customer));
    let windows = (windows.iter())
        .map(|(instance, window)| ((customer.clone(), *instance), Window::pack(window)))
        .filter(|(key, window)| !window.unused_at(at_ms) && !tenant.stored.windows.contains(key))
        .collect();
    d.emit(Event::Restored {
        conversation: id,
        last_seq: row.last_seq,
        last_seq_for_customer: row.last_seq_for_customer,
    });
    let row = Arc::new(row);
    d.changes.residency = Some(Residency::Restored { row, windows });
    Ok(d.receipt_for(id))
}

/// Stops asking for an evicted conversation on behalf of its customer's new messages.
pub(crate) fn skip_restore(d: &mut Draft<'_>, id: ConversationId) -> Receipt {
    if let Some(tombstone) = d.base().stored.tombstones.rows().get(&id) {
        let mut tombstone = Tombstone::clone(tombstone);
        (tombstone.is_skipped, tombstone.reopen_until_ms) = (true, 0);
        d.changes.residency = Some(Residency::Evicted {
            conversation: id,
            tombstone: Some(tombstone),
            windows: Vec::new(),
        });
    }
    d.receipt()
}

/// Drops requirements for skills that were deleted after the eviction, because no agent could meet them.
fn drop_deleted_skills(d: &Draft<'_>, row: &mut Conversation) {
    let exists = |one: &Requirement| d.skills().contains_key(&one.skill);
    if row.needs.skills().all(exists) {
        return;
    }
    let needs = Arc::make_mut(&mut row.needs);
    for list in [
        &mut needs.asked_required,
        &mut needs.asked_preferred,
        &mut needs.required,
        &mut needs.preferred,
    ] {
        *list = list.iter().filter(|one| exists(one)).cloned().collect();
    }
}

/// Asks for the conversation to be restored, if one is given.
pub(crate) fn require(d: &Draft<'_>, evicted: Option<ConversationId>) -> Result<(), Rejection> {
    let at_ms = d.at_ms;
    evicted.map_or(Ok(()), |conversation| Err(Rejection::Evicted { conversation, at_ms }))
}

/// Asks for the customer's evicted conversation that knows the provider's message `id` to be restored, if there is one.
pub(crate) fn require_message(d: &Draft<'_>, customer: &CustomerId, id: ProviderId) -> Result<(), Rejection> {
    require(d, d.base().evicted_with(customer, id, d.at_ms))
}

/// Asks for the recently evicted conversation to be restored that the provider's message `id` answers.
pub(crate) fn require_thread(d: &Draft<'_>, thread: Option<ConversationId>, id: ProviderId) -> Result<(), Rejection> {
    let tenant = d.base();
    let is_needed = |thread: &ConversationId| {
        let tombstone = tenant.stored.tombstones.rows().get(thread);
        tombstone.is_some_and(|tombstone| !tombstone.is_skipped || tombstone.fingerprints.contains(&fingerprint(id)))
            && tenant.is_recently_evicted(*thread, d.at_ms)
    };
    require(d, thread.filter(is_needed))
}

/// Asks for one of the customer's recently evicted conversations to be restored, until none is left.
pub(crate) fn require_recent(d: &Draft<'_>, customer: &CustomerId) -> Result<(), Rejection> {
    let mut theirs = d.base().tombstones_of(customer, d.at_ms).into_iter();
    let found = theirs.rfind(|(_, tombstone)| !tombstone.is_skipped && d.at_ms <= tombstone.recent_until_ms);
    require(d, found.map(|(id, _)| id))
}

impl Tenant {
    fn customer_hash(&self, customer: &CustomerId) -> u64 {
        self.keys().customer(customer).0 as u64
    }

    /// Returns a customer's unexpired tombstones, oldest conversation first.
    pub(crate) fn tombstones_of(&self, customer: &CustomerId, at_ms: Millis) -> Vec<(ConversationId, &Tombstone)> {
        let all = self.stored.tombstones.of_customer(self.customer_hash(customer));
        all.filter(|(id, tombstone)| at_ms <= tombstone.expires_ms && !self.keys().is_erased(*id))
            .collect()
    }

    /// Returns the IDs of a customer's evicted conversations that are still recent at `at_ms`, in ascending order. A
    /// conversation is recent while the customer can reopen it or its provider may redeliver its messages.
    pub fn recently_evicted(&self, customer: &CustomerId, at_ms: Millis) -> Vec<ConversationId> {
        let all = self.tombstones_of(customer, at_ms).into_iter();
        all.filter(|(_, tombstone)| at_ms <= tombstone.recent_until_ms)
            .map(|(id, _)| id)
            .collect()
    }

    pub(crate) fn is_recently_evicted(&self, id: ConversationId, at_ms: Millis) -> bool {
        let tombstone = self.stored.tombstones.rows().get(&id);
        tombstone.is_some_and(|tombstone| at_ms <= tombstone.recent_until_ms) && !self.keys().is_erased(id)
    }

    fn evicted_with(&self, customer: &CustomerId, id: u64, at_ms: Millis) -> Option<ConversationId> {
        let mut all = self.tombstones_of(customer, at_ms).into_iter();
        let found = all.rfind(|(_, tombstone)| tombstone.fingerprints.contains(&fingerprint(id)));
        found.map(|(id, _)| id)
    }

    /// Returns the tombstones of the conversations whose records may hold the idempotency window of `key`.
    fn tombstones_with_window(&self, key: &IdempotencyKey, at_ms: Millis) -> Vec<(ConversationId, &Tombstone)> {
        let Principal::Customer(customer) = &key.principal else {
            return Vec::new();
        };
        let mut theirs = self.tombstones_of(customer, at_ms);
        theirs.retain(|(_, tombstone)| tombstone.fingerprints.contains(&fingerprint(key.instance)));
        theirs
    }

    /// Returns the evicted conversation that must be restored before the command with `key` is applied.
    pub(crate) fn evicted_with_window(&self, key: &IdempotencyKey, at_ms: Millis) -> Option<ConversationId> {
        let mut all = self.tombstones_with_window(key, at_ms).into_iter();
        let found = all.rfind(|(_, tombstone)| !tombstone.is_skipped || key.number <= tombstone.newest_number);
        found.map(|(id, _)| id)
    }

    /// Returns whether the result for `key` may be in the record of a conversation whose restore was skipped.
    pub(crate) fn is_skipped_retry(&self, key: &IdempotencyKey, at_ms: Millis) -> bool {
        if !self.stored.tombstones.any_skipped() {
            return false;
        }
        let mut all = self.tombstones_with_window(key, at_ms).into_iter();
        all.any(|(_, tombstone)| tombstone.is_skipped && key.number <= tombstone.newest_number)
    }
}
