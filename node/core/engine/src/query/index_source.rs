//! The reads from which the search index is built.

use routing::event::Entry;
use routing::ids::{ConversationId, CustomerId};
use routing::platform::archive::ObjectKind;
use routing::platform::keys::CustomerNumber;
use runtime::error::EngineError;
use runtime::limits::ENTRIES_PAGE_MAX;

use super::conversations::Entries;
use super::customers::Profile;
use super::page::is_full;
use super::replica::{Replica, internal};
use crate::store::tables::CLOSED;

impl Replica<'_> {
    /// Calls `visit` with each page of a conversation's transcript, in order.
    pub(crate) fn visit_transcript(
        &self,
        conversation: ConversationId,
        mut visit: impl FnMut(&[Entry]),
    ) -> Result<(), EngineError> {
        let (mut after, limit) = (0, ENTRIES_PAGE_MAX);
        loop {
            let next = Entries {
                conversation,
                after,
                limit,
            };
            let page = next.execute(self)?;
            visit(&page);
            match page.last().filter(|_| is_full(&page, limit)) {
                Some(last) => after = last.seq,
                None => return Ok(()),
            }
        }
    }

    /// Returns the customer ID with this number, or `None` if the customer was erased.
    pub(crate) fn customer_with_number(&self, number: CustomerNumber) -> Result<Option<CustomerId>, EngineError> {
        self.contacts().whose(number).map_err(internal)
    }

    /// Returns all IDs of the contact that `customer` belongs to.
    pub(crate) fn merged_customers(&self, customer: &CustomerId) -> Result<Vec<CustomerId>, EngineError> {
        let contacts = self.contacts();
        let primary = contacts.primary(customer).map_err(internal)?;
        contacts.all_ids(primary).map_err(internal)
    }

    /// Returns the customer ID with this number, and every ID that was ever merged with it or split from it.
    pub(crate) fn related_customers(&self, number: CustomerNumber) -> Result<Vec<CustomerId>, EngineError> {
        let contacts = self.contacts();
        match contacts.whose(number).map_err(internal)? {
            Some(customer) => contacts.ever_merged(customer).map_err(internal),
            None => Ok(Vec::new()),
        }
    }

    /// Returns a page of all contacts, each with the cursor that follows it.
    pub(crate) fn contacts_after(
        &self,
        after: Option<CustomerNumber>,
        limit: usize,
    ) -> Result<Vec<(CustomerNumber, Profile)>, EngineError> {
        let contacts = self.contacts();
        let page = contacts.list_after(after, limit).map_err(internal)?.into_iter();
        Ok(page.map(|one| (contacts.number(&one.customer), one)).collect())
    }

    /// Returns the latest conversations of these customer IDs, including erased ones.
    pub(crate) fn latest_conversations(
        &self,
        customers: &[CustomerId],
        limit: usize,
    ) -> Result<Vec<ConversationId>, EngineError> {
        self.contacts().history(customers, None, limit).map_err(internal)
    }

    /// Returns a lower bound of the IDs of stored conversations, or `None` if there are none. It reads no segment.
    pub(crate) fn lowest_closed_id(&self) -> Result<Option<ConversationId>, EngineError> {
        let local = self.local_ids(CLOSED, (ConversationId(0), ConversationId(u128::MAX)), 1)?;
        let catalog = self.catalog()?;
        let archived = catalog.iter().filter_map(|object| match object.kind {
            ObjectKind::Conversations { first, .. } => Some(first),
            _ => None,
        });
        Ok(archived.chain(local).min())
    }

    /// Returns the key of a contact's document in the search index.
    pub(crate) fn contact_key(&self, customer: &CustomerId) -> CustomerNumber {
        self.contacts().number(customer)
    }
}
