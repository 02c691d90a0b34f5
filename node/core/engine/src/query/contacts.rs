//! Queries for contacts.

use protocol::limits::PAGE_MAX;
use routing::event::ConversationView;
use routing::ids::{Channel, ConversationId, CustomerId};
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::customers::Profile;
use super::page::page_of;
use super::replica::{Replica, internal};

/// Returns the contact that a customer ID belongs to, including the data of every customer ID merged into that contact.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Contact(pub CustomerId);

impl Contact {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Option<Profile>, EngineError> {
        replica.contacts().profile(&self.0).map_err(internal)
    }
}

/// Returns a page of contacts, in an arbitrary but stable order.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Contacts {
    /// The customer ID of the last contact on the previous page, or `None` for the first page.
    pub after: Option<CustomerId>,
    /// The maximum page size.
    pub limit: usize,
}

impl Contacts {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<Profile>, EngineError> {
        let limit = self.limit.clamp(1, PAGE_MAX);
        replica.contacts().list(self.after, limit).map_err(internal)
    }
}

/// Returns the contacts that have the given address, such as an email address or phone number, as a verified address.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ContactsByAddress {
    /// The channel of the address.
    pub channel: Channel,
    /// The normalized address.
    pub address: String,
}

impl ContactsByAddress {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<Profile>, EngineError> {
        let mut found = replica.contacts().at(&self.channel, &self.address).map_err(internal)?;
        let key = (self.channel, self.address);
        found.retain(|profile| profile.addresses.get(&key).is_some_and(|source| source.is_verified()));
        Ok(found)
    }
}

/// Returns the contacts that have the given address, verified or not. Never use it to decide who a sender is.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ContactsByAnyAddress {
    /// The channel of the address.
    pub channel: Channel,
    /// The normalized address.
    pub address: String,
}

impl ContactsByAnyAddress {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<Profile>, EngineError> {
        replica.contacts().at(&self.channel, &self.address).map_err(internal)
    }
}

/// Returns a page of a contact's conversations, newest first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ContactHistory {
    /// The contact's customer IDs, including merged ones.
    pub customers: Vec<CustomerId>,
    /// The ID of the last conversation on the previous page, or `None` for the first page.
    pub before: Option<ConversationId>,
    /// The maximum page size.
    pub limit: usize,
}

impl ContactHistory {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<ConversationView>, EngineError> {
        let (contacts, limit) = (replica.contacts(), self.limit.clamp(1, PAGE_MAX));
        let (mut views, mut before) = (Vec::new(), self.before);
        loop {
            let ids = contacts.history(&self.customers, before, limit).map_err(internal)?;
            for id in &ids {
                views.extend(replica.conversation(*id)?);
            }
            // Erased conversations leave gaps, so the page may not be full yet.
            before = ids.last().copied();
            if ids.len() < limit || views.len() >= limit {
                return Ok(page_of(views.into_iter(), limit));
            }
        }
    }
}
