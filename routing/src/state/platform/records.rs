//! Writes and lists [records](crate::platform::records).

use std::ops::Bound;

use super::contacts;
use crate::event::{Event, Receipt};
use crate::ids::ConversationId;
use crate::limits::{CONVERSATION_RECORD_MAX_BYTES, FILE_PART_MAX_BYTES};
use crate::platform::contacts::ContactUpdate;
use crate::platform::records::{
    CONVERSATION_COLLECTIONS, ESSENTIAL_RECORDS_SINCE, KEY_MAX_BYTES, KeyRange, RECORDS_MAX, RecordCondition,
    RecordEvent, RecordHead, RecordId, RecordPart, RecordValue, RecordWrite, STAGED_LIFETIME_MS, TOTAL_MAX_BYTES,
};
use crate::rejection::Rejection;
use crate::state::draft::Draft;
use crate::state::rows::records::{RecordChanges, StagedValue};
use crate::state::rows::tenant::Tenant;
use crate::state::validate;

/// The number of records, and of staged values, that each write examines for garbage.
const SWEEP_ROWS: usize = 64;

/// Applies a write. The receipt's `seq` is the version of the records that it stored.
pub(crate) fn write(d: &mut Draft<'_>, write: &RecordWrite) -> Result<Receipt, Rejection> {
    check_conditions(d, write)?;
    store(d, write)
}

pub(super) fn check_conditions(d: &Draft<'_>, write: &RecordWrite) -> Result<(), Rejection> {
    let mut conditions = write.conditions.iter();
    conditions.try_for_each(|condition| check(d.base(), condition))
}

/// Applies a write whose conditions hold.
pub(super) fn store(d: &mut Draft<'_>, write: &RecordWrite) -> Result<Receipt, Rejection> {
    let rows = &d.stored().records;
    let mut changes = take_changes(d);
    sweep(d, &mut changes);
    for part in &write.parts {
        stage(d, &mut changes, part)?;
    }
    if !write.changes.is_empty() {
        changes.totals.version = d.stored().version_after(changes.totals.version, d.at_ms);
        d.emit(Event::Records(RecordEvent::Committed));
    }
    for (id, value) in &write.changes {
        change(d, &mut changes, id, *value)?;
    }
    for (customer, feedback, by) in &write.feedback {
        let update = ContactUpdate::Feedback(Box::new(feedback.clone()));
        contacts::update(d, &[(customer.clone(), update)], by)?;
    }
    // A tenant at a limit can still delete. Its other data must not stop calls either, so the records of conversations,
    // which the conversations in memory limit, are exempt. So are those that people need to sign in and free space.
    let is_exempt =
        |id: &RecordId| id.is_of_conversation() || (d.version >= ESSENTIAL_RECORDS_SINCE && id.is_essential());
    let exempt = write
        .changes
        .iter()
        .filter(|(id, value)| is_exempt(id) && value.is_some());
    if write.parts.len() > exempt.count() {
        validate::at_most("number of records", rows.counted() + 1, RECORDS_MAX)?;
        validate::within("size of all records in bytes", changes.totals.bytes, TOTAL_MAX_BYTES)?;
    }
    let seq = Some(changes.totals.version);
    d.changes.records = Some(Box::new(changes));
    Ok(Receipt { seq, ..d.receipt() })
}

/// Deletes the records of a conversation that leaves the state.
pub(crate) fn release_conversation(d: &mut Draft<'_>, conversation: ConversationId) -> Result<(), Rejection> {
    let rows = &d.stored().records;
    let from = (Bound::Included(CONVERSATION_COLLECTIONS), Bound::Unbounded);
    let collections = rows.totals.revisions.range::<str, _>(from).map(|(name, _)| name);
    for collection in collections.take_while(|name| name.starts_with(CONVERSATION_COLLECTIONS)) {
        delete(d, &RecordId::of_conversation(collection.clone(), conversation))?;
    }
    Ok(())
}

/// Deletes a record if it existed before the command.
pub(super) fn delete(d: &mut Draft<'_>, id: &RecordId) -> Result<(), Rejection> {
    if d.stored().records.heads.get(id).is_some() {
        let mut changes = take_changes(d);
        changes.totals.version = d.stored().version_after(changes.totals.version, d.at_ms);
        d.emit(Event::Records(RecordEvent::Committed));
        change(d, &mut changes, id, None)?;
        d.changes.records = Some(Box::new(changes));
    }
    Ok(())
}

/// Takes the command's changes to records out of the draft. The caller puts them back.
fn take_changes(d: &mut Draft<'_>) -> RecordChanges {
    let unchanged = RecordChanges {
        totals: (*d.stored().records.totals).clone(),
        ..RecordChanges::default()
    };
    d.changes.records.take().map_or(unchanged, |changes| *changes)
}

pub(super) fn check(tenant: &Tenant, condition: &RecordCondition) -> Result<(), Rejection> {
    let (resource, expected, current) = match condition {
        RecordCondition::Version(id, expected) => {
            let head = tenant.record(id);
            (
                format!("`{}` in `{}`", id.key, id.collection),
                *expected,
                head.map_or(0, |head| head.version),
            )
        }
        RecordCondition::Revision(name, expected) => (format!("`{name}`"), *expected, tenant.record_revision(name)),
    };
    if expected == current {
        return Ok(());
    }
    Err(Rejection::StaleResource {
        resource,
        expected,
        current,
    })
}

fn staged(d: &Draft<'_>, changes: &RecordChanges, id: u128) -> Option<StagedValue> {
    let stored = || d.base().stored.records.staged.get(&id).map(|row| **row);
    changes.staged.get(&id).copied().unwrap_or_else(stored)
}

fn stage(d: &mut Draft<'_>, changes: &mut RecordChanges, part: &RecordPart) -> Result<(), Rejection> {
    let (value, length) = (part.value, part.content.0.len() as u64);
    validate::within("size of a record in bytes", value.bytes, TOTAL_MAX_BYTES)?;
    let before = staged(d, changes, value.id).map_or((value, 0), |row| (row.value, row.received));
    let expected = value.bytes.saturating_sub(part.offset).min(FILE_PART_MAX_BYTES as u64);
    if before != (value, part.offset) || length != expected || length == 0 {
        return Err(validate::invalid("record part", "does not continue its value"));
    }
    if part.offset == 0 {
        changes.totals.bytes += value.bytes;
    }
    let (received, at_ms) = (part.offset + length, d.at_ms);
    changes
        .staged
        .insert(value.id, Some(StagedValue { value, received, at_ms }));
    d.emit(Event::Records(RecordEvent::Staged(part.clone())));
    Ok(())
}

fn change(d: &mut Draft<'_>, changes: &mut RecordChanges, id: &RecordId, value: Option<u128>) -> Result<(), Rejection> {
    validate::name("collection", &id.collection)?;
    validate::length("record key", id.key.len(), KEY_MAX_BYTES)?;
    if id.key.is_empty() || id.key.contains(char::MAX) {
        return Err(validate::invalid("record key", "must not be empty or contain U+10FFFF"));
    }
    let (version, mut head) = (changes.totals.version, None);
    if let Some(value) = value {
        let row = staged(d, changes, value).filter(|row| row.received == row.value.bytes);
        let value = row
            .ok_or_else(|| validate::invalid("record value", "is incomplete or has expired"))?
            .value;
        if let Some(erased) = value.conversation.filter(|id| d.base().keys().is_erased(*id)) {
            return Err(validate::invalid(
                "record",
                format!("belongs to the erased conversation {erased}"),
            ));
        }
        if id.is_of_conversation() {
            let owner = value.conversation.filter(|owner| owner.to_string() == id.key);
            d.conversation(owner.ok_or_else(|| validate::invalid("record key", "must be its conversation's ID"))?)?;
            validate::within("size of a record in bytes", value.bytes, CONVERSATION_RECORD_MAX_BYTES)?;
        }
        changes.staged.insert(value.id, None);
        head = Some(RecordHead { version, value });
    }
    let stored = d.base().stored.records.heads.get(id).map(|row| **row);
    if let Some(replaced) = changes.heads.insert(id.clone(), head).unwrap_or(stored) {
        release(d, changes, replaced.value);
    }
    changes.totals.revisions.insert(id.collection.clone(), version);
    Ok(())
}

fn release(d: &mut Draft<'_>, changes: &mut RecordChanges, value: RecordValue) {
    changes.totals.bytes = changes.totals.bytes.saturating_sub(value.bytes);
    d.emit(Event::Records(RecordEvent::Released(value)));
}

/// Frees the space of some abandoned values and of some records of erased conversations. Neither can be read.
fn sweep(d: &mut Draft<'_>, changes: &mut RecordChanges) {
    let tenant = d.base();
    let rows = &tenant.stored.records;
    for (id, row) in rows.staged.iter().take(SWEEP_ROWS) {
        if d.at_ms.saturating_sub(row.at_ms) > STAGED_LIFETIME_MS {
            changes.staged.insert(*id, None);
            release(d, changes, row.value);
        }
    }
    let next = rows.heads.iter_after(std::mem::take(&mut changes.totals.swept));
    for (count, (id, head)) in (1..=SWEEP_ROWS).zip(next) {
        if tenant.is_record_erased(head) {
            changes.heads.insert(id.clone(), None);
            release(d, changes, head.value);
        }
        if count == SWEEP_ROWS {
            changes.totals.swept = id.clone();
        }
    }
}

impl Tenant {
    /// Returns the version of the last write to a collection of records, or 0 if there was none.
    pub fn record_revision(&self, collection: &str) -> u64 {
        self.stored
            .records
            .totals
            .revisions
            .get(collection)
            .copied()
            .unwrap_or(0)
    }

    /// Returns the current version of a record, or `None` if it does not exist.
    pub fn record(&self, id: &RecordId) -> Option<RecordHead> {
        let head = self.stored.records.heads.get(id).map(|head| **head);
        head.filter(|head| !self.is_record_erased(head))
    }

    /// Returns the first `limit` records of a collection in `range`, with their keys.
    pub fn records(&self, collection: &str, range: &KeyRange, limit: usize) -> Vec<(String, RecordHead)> {
        let heads = &self.stored.records.heads;
        let [from, until] = [&range.from, &range.until].map(|key| RecordId {
            collection: collection.to_owned(),
            key: key.clone(),
        });
        let mut ascending = heads.iter_from(from.clone());
        let mut descending = std::iter::successors(heads.last_before(&until), |&(id, _)| heads.last_before(id));
        std::iter::from_fn(|| {
            if range.is_reversed {
                descending.next()
            } else {
                ascending.next()
            }
        })
        .take_while(|(id, _)| (&from..&until).contains(id))
        .filter(|(_, head)| !self.is_record_erased(head))
        .take(limit)
        .map(|(id, head)| (id.key.clone(), **head))
        .collect()
    }

    fn is_record_erased(&self, head: &RecordHead) -> bool {
        head.value.conversation.is_some_and(|id| self.keys().is_erased(id))
    }
}
