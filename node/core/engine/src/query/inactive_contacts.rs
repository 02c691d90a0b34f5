//! Finds the contacts whose retention period has ended.

use protocol::limits::PAGE_MAX;
use routing::ids::{CustomerId, Millis};
use routing::platform::appearances::Appearance;
use routing::platform::keys::CustomerNumber;
use runtime::error::EngineError;
use runtime::limits::MERGED_MAX;
use serde::{Deserialize, Serialize};

use super::customers::Profile;
use super::privacy::{Appearances, ContactConversationIds};
use super::replica::{Replica, internal};

/// Examines a page of contacts, in the order of the hashes of their primary IDs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct InactiveContacts {
    /// A contact is inactive if its last edit and the start of its last conversation are before this time.
    pub before_ms: Millis,
    /// The [`InactiveContactPage::last`] of the previous page, or `None` for the first page.
    pub after: Option<CustomerNumber>,
    /// The maximum number of contacts to examine.
    pub limit: usize,
}

/// The output of [`InactiveContacts`]. Each inactive contact is in one of the first three fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InactiveContactPage {
    /// The contacts that nothing keeps.
    pub expired: Vec<ExpiredContact>,
    /// The number of contacts under a legal hold.
    pub held: u64,
    /// The number of other contacts that have a conversation, or a message in another customer's conversation.
    pub with_conversations: u64,
    /// The position of the last contact that was examined, or `None` if there was none left.
    pub last: Option<CustomerNumber>,
    /// The number of the tenant's customer IDs that have ever been erased.
    pub erased_ids: u64,
}

/// A contact that retention erases.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpiredContact {
    /// Its profile.
    pub profile: Profile,
    /// All of its customer IDs, with the primary one first.
    pub customers: Vec<CustomerId>,
    /// The hashes of `customers`, in the same order.
    pub numbers: Vec<CustomerNumber>,
}

impl InactiveContactPage {
    /// Shortens `expired` to the contacts whose IDs fit into `room`, and subtracts those from it. Returns the number of
    /// contacts that were left out.
    pub fn fit(&mut self, room: &mut u64) -> usize {
        let before = self.expired.len();
        self.expired.retain(|contact| {
            let left = room.checked_sub(contact.customers.len() as u64);
            *room = left.unwrap_or(*room);
            left.is_some()
        });
        before - self.expired.len()
    }
}

impl InactiveContacts {
    /// Returns the query that examines one contact again.
    pub fn only(contact: &ExpiredContact, before_ms: Millis) -> Self {
        let previous = contact.numbers.first().and_then(|primary| primary.0.checked_sub(1));
        Self {
            before_ms,
            after: previous.map(CustomerNumber),
            limit: 1,
        }
    }

    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<InactiveContactPage, EngineError> {
        let (rows, mut page) = (replica.contacts(), InactiveContactPage::default());
        let profiles = rows.list_after(self.after, self.limit.clamp(1, PAGE_MAX));
        for profile in profiles.map_err(internal)? {
            page.last = Some(rows.number(&profile.customer));
            let active_at_ms = profile.changed_at_ms.max(profile.last_conversation_at_ms.unwrap_or(0));
            // A customer who left no details is only a reference to their conversations, and is removed with them.
            let has_details = profile.changed_at_ms > 0 || !profile.provided.is_empty();
            if active_at_ms >= self.before_ms || !has_details || profile.customer.is_company() {
                continue;
            }
            let customers = rows.all_ids(profile.customer.clone()).map_err(internal)?;
            if replica.with_tenant(|tenant| customers.iter().any(|id| tenant.is_customer_held(id)))? {
                page.held += 1;
            } else if has_conversations(replica, &profile, &customers)? {
                page.with_conversations += 1;
            } else {
                let numbers = customers.iter().map(|id| rows.number(id)).collect();
                page.expired.push(ExpiredContact {
                    profile,
                    customers,
                    numbers,
                });
            }
        }
        page.erased_ids = replica.keys().erased_customer_count() as u64;
        Ok(page)
    }
}

/// Returns whether anything that the contact wrote is still stored. A request for erasure needs the contact to find it.
fn has_conversations(replica: &Replica<'_>, profile: &Profile, customers: &[CustomerId]) -> Result<bool, EngineError> {
    for some in customers.chunks(MERGED_MAX) {
        let own = ContactConversationIds {
            customers: some.to_vec(),
            before: None,
        };
        if !own.execute(replica)?.is_empty() {
            return Ok(true);
        }
    }
    let verified = profile.addresses.iter().filter(|(_, source)| source.is_verified());
    for address in verified.flat_map(|((_, address), _)| text::email::spellings(address)) {
        let authored = Appearances {
            how: Appearance::Author,
            address,
        };
        if !authored.execute(replica)?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}
