//! Erases a contact whose retention period has ended, unless the customer returns at that moment.
//!
//! The state holds no contacts, so it cannot tell whether one is inactive. The leader marks the contact's IDs in
//! [`EXPIRING_COLLECTION`], reads the contact again, and then proposes the erasure with the collection's revision.
//! Activity before the marks shows in that read. Activity after them removes a mark, and so changes the revision.

use super::records;
use crate::event::{EntryKind, Event};
use crate::ids::CustomerId;
use crate::platform::contacts::{ContactUpdate, EXPIRING_COLLECTION, expiring_key};
use crate::platform::records::{RecordCondition, RecordId};
use crate::rejection::Rejection;
use crate::state::draft::Draft;
use crate::state::validate;

/// Fails if a mark has changed since `revision`, or one of the customers has a conversation.
pub(super) fn check_inactive(d: &Draft<'_>, customers: &[CustomerId], revision: u64) -> Result<(), Rejection> {
    let tenant = d.base();
    records::check(
        tenant,
        &RecordCondition::Revision(EXPIRING_COLLECTION.to_owned(), revision),
    )?;
    for customer in customers {
        let is_in_memory = tenant.conversations_of_customer(customer).next().is_some();
        if is_in_memory || !tenant.tombstones_of(customer, d.at_ms).is_empty() {
            return Err(validate::invalid("customers", "must have no conversations"));
        }
    }
    Ok(())
}

/// Removes the marks of the customers whom the command has updated or given a conversation.
pub(crate) fn unmark_active(d: &mut Draft<'_>) -> Result<(), Rejection> {
    let tenant = d.base();
    if tenant.record_revision(EXPIRING_COLLECTION) == 0 {
        return Ok(());
    }
    let mut active = Vec::new();
    let mut add = |customer: &CustomerId| active.push(tenant.keys().customer(customer));
    for event in &d.changes.events {
        match event {
            Event::Started { customer, .. } | Event::ImportedOpen { customer, .. } => add(customer),
            Event::Imported {
                closed: Some(closed), ..
            } => add(&closed.view.customer),
            Event::Entry(entry) if matches!(entry.kind, EntryKind::ChannelChanged { .. }) => {
                if let Ok(row) = d.conversation(entry.conversation) {
                    add(&row.customer);
                }
            }
            Event::Customer(record) | Event::ContactImported(record) => {
                add(&record.customer);
                if let ContactUpdate::Merge { other, .. } = &record.update {
                    add(other);
                }
            }
            _ => {}
        }
    }
    for number in active {
        let id = RecordId {
            collection: EXPIRING_COLLECTION.to_owned(),
            key: expiring_key(number),
        };
        records::delete(d, &id)?;
    }
    Ok(())
}
