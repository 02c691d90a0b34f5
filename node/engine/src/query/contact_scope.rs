//! Queries for the contacts that a caller sees who works with only some of the queues.

use routing::event::ConversationView;
use routing::ids::CustomerId;
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::contacts::ContactHistory;
use super::customers::Profile;
use super::page::is_full;
use super::replica::{Replica, internal};
use super::search::SearchScope;

/// The number of conversations that are read at a time.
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
