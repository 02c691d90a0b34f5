//! Applies a [`PrivacyCommand`].

use super::{contact_expiry, erasure, holds};
use crate::command::PrivacyCommand;
use crate::event::{Event, Receipt};
use crate::limits::ERASE_BATCH_MAX;
use crate::rejection::Rejection;
use crate::state::draft::Draft;
use crate::state::validate;

pub(crate) fn apply(d: &mut Draft<'_>, command: &PrivacyCommand) -> Result<Receipt, Rejection> {
    match command {
        PrivacyCommand::Index { derived, addresses } => {
            validate::at_most("number of conversations", derived.len(), ERASE_BATCH_MAX)?;
            validate::at_most("number of addresses", addresses.len(), ERASE_BATCH_MAX)?;
            for &(source, conversation) in derived {
                d.emit(Event::Derived { source, conversation });
            }
            for (conversation, how, address) in addresses.iter().cloned() {
                d.emit(Event::Appeared {
                    conversation,
                    how,
                    address,
                });
            }
            Ok(d.receipt())
        }
        PrivacyCommand::ExtendHold {
            contact,
            customers,
            conversations,
        } => holds::extend(d, contact, (customers.as_slice(), conversations.as_slice())),
        PrivacyCommand::EraseContacts {
            customers,
            marked_at,
            by,
        } => {
            if let Some(revision) = marked_at {
                contact_expiry::check_inactive(d, customers, *revision)?;
            }
            erasure::erase_contacts(d, customers, by)
        }
    }
}
