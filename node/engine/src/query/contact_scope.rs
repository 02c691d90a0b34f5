//! Queries for the contacts that a caller sees who works with only some of the queues.

use std::time::Instant;

use protocol::limits::PAGE_MAX;
use routing::event::ConversationView;
use routing::ids::CustomerId;
use routing::keys::CustomerNumber;
use runtime::error::EngineError;
use runtime::limits::SEARCH_TIME;
use serde::{Deserialize, Serialize};

use super::contacts::ContactHistory;
use super::customers::Profile;
use super::page::is_full;
use super::replica::{Replica, internal};
use super::search::SearchScope;

/// The number of contacts or conversations that are read at a time.
const BATCH: usize = 32;

/// Returns whether the contact has a conversation that involves the caller or was in one of the scope's queues.
fn is_visible(replica: &Replica<'_>, scope: &SearchScope, contact: &Profile) -> Result<bool, EngineError> {
    if scope.customers.contains(&contact.customer) {
        return Ok(true);
    }
    let reveals = |view: &ConversationView| {
        scope.is_involved(view) || scope.queues.covers(view.queue) || scope.queues.covers(view.entered)
    };
    let mut before = None;
    loop {
        let history = ContactHistory {
            customers: contact.others.iter().chain([&contact.customer]).cloned().collect(),
            before,
            limit: BATCH,
        };
        let views = history.execute(replica)?;
        if views.iter().any(reveals) {
            return Ok(true);
        }
        match views.last().filter(|_| is_full(&views, BATCH)) {
            Some(last) => before = Some(last.conversation),
            None => return Ok(false),
        }
    }
}

/// Returns the contact that a customer ID belongs to, if it is visible within a scope.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ContactInScope {
    /// The contact's primary ID, or an ID that was merged into it.
    pub customer: CustomerId,
    /// The caller's queues and conversations.
    pub scope: SearchScope,
}

impl ContactInScope {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Option<Profile>, EngineError> {
        let Some(contact) = replica.contacts().profile(&self.customer).map_err(internal)? else {
            return Ok(None);
        };
        Ok(is_visible(replica, &self.scope, &contact)?.then_some(contact))
    }
}

/// Returns a page of the contacts that are visible within a scope. It stops after a time limit, so a page can be short.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ContactsInScope {
    /// The cursor of the previous page, or `None` for the first page.
    pub after: Option<CustomerNumber>,
    /// The maximum page size.
    pub limit: usize,
    /// The caller's queues and conversations.
    pub scope: SearchScope,
}

/// The output of [`ContactsInScope`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScopedContacts {
    /// The visible contacts.
    pub found: Vec<Profile>,
    /// The cursor of the next page, if there may be one. It is a hash, because it can point to a hidden contact.
    pub next: Option<CustomerNumber>,
}

impl ContactsInScope {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<ScopedContacts, EngineError> {
        let (contacts, limit) = (replica.contacts(), self.limit.clamp(1, PAGE_MAX));
        let until = Instant::now() + SEARCH_TIME;
        let (mut found, mut next) = (Vec::new(), self.after);
        loop {
            let batch = contacts.list_after(next, BATCH).map_err(internal)?;
            if batch.is_empty() {
                return Ok(ScopedContacts { found, next: None });
            }
            for contact in batch {
                next = Some(contacts.number(&contact.customer));
                if is_visible(replica, &self.scope, &contact)? {
                    found.push(contact);
                }
                if is_full(&found, limit) || Instant::now() > until {
                    return Ok(ScopedContacts { found, next });
                }
            }
        }
    }
}
