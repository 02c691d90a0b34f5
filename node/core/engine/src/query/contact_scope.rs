//! Queries for the contacts that a caller sees who works with only some of the queues.

use routing::ids::{ConversationId, CustomerId};
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::customers::Profile;
use super::replica::{Replica, internal};
use super::search::SearchScope;
use crate::store::tables::{CONTACT_VISIBILITY, ContactVisibility, conversation_key, read_plain};

/// The number of conversations that are read at a time.
const BATCH: usize = 32;

impl Replica<'_> {
    /// Returns to whom a conversation makes its contact visible, or `None` if it is erased. It never reads the archive.
    pub(crate) fn contact_visibility(&self, id: ConversationId) -> Result<Option<ContactVisibility>, EngineError> {
        if let Some(view) = self.with_tenant(|tenant| tenant.conversation(id))? {
            return Ok(Some(ContactVisibility::from(&view)));
        }
        if self.keys().is_erased(id) {
            return Ok(None);
        }
        let row = self.get(CONTACT_VISIBILITY, &conversation_key(self.tenant, id))?;
        row.map(|row| read_plain(&row).map_err(internal)).transpose()
    }
}

/// Returns whether the contact has a conversation that involves the caller or was in one of the scope's queues.
fn is_visible(replica: &Replica<'_>, scope: &SearchScope, contact: &Profile) -> Result<bool, EngineError> {
    let is_creator = scope.agent.is_some() && scope.agent == contact.created_by;
    if is_creator || scope.customers.contains(&contact.customer) {
        return Ok(true);
    }
    let reveals = |id: ConversationId, visibility: ContactVisibility| {
        scope.queues.is_all()
            || scope.conversations.contains(&id)
            || scope.agent.is_some_and(|agent| visibility.mentioned.contains(&agent))
            || visibility.queues.iter().any(|queue| scope.queues.contains(*queue))
    };
    let customers: Vec<CustomerId> = contact.others.iter().chain([&contact.customer]).cloned().collect();
    let mut before = None;
    loop {
        let ids = replica
            .contacts()
            .history(&customers, before, BATCH)
            .map_err(internal)?;
        for &id in &ids {
            if replica
                .contact_visibility(id)?
                .is_some_and(|visibility| reveals(id, visibility))
            {
                return Ok(true);
            }
        }
        if ids.len() < BATCH {
            return Ok(false);
        }
        before = ids.last().copied();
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
