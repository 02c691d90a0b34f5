//! The index of the conversations in which an email address or phone number appears.
//!
//! A conversation belongs to one customer, but other people write in it and are named in it. This index finds them
//! without a scan. It has only keyed hashes of the addresses.

use routing::command::Author;
use routing::event::EntryKind;
use routing::ids::{ConversationId, TenantId};
use routing::platform::keys::Keys;
use serde::{Deserialize, Serialize};

/// The log version from which the index is written.
pub const APPEARANCES_SINCE: u16 = 2;

/// How an address appears in a conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Appearance {
    /// A message or file came from it, and its sender is not the conversation's customer.
    Author,
    /// An email's header has it.
    Header,
    /// It was given as the customer's, as in a pre-chat form. Anybody can type any address.
    Typed,
}

/// Returns the form in which addresses are compared: an email address in lowercase, or an international phone number
/// without separators. Other addresses, such as a service's user IDs, are unique only on their channel and have none.
fn comparable(address: &str) -> Option<String> {
    let address = address.trim();
    match address.strip_prefix('+') {
        _ if address.contains('@') => Some(address.to_lowercase()),
        Some(number) => Some(number.chars().filter(char::is_ascii_digit).collect()),
        None => None,
    }
}

/// Returns the key of a row in [`super::tables::APPEARANCES`], or `None` if such an address is not indexed.
pub(crate) fn key(
    tenant: TenantId,
    keys: &Keys,
    (how, address): (Appearance, &str),
    conversation: ConversationId,
) -> Option<Vec<u8>> {
    let domain = match how {
        Appearance::Author => "appears as author",
        Appearance::Header => "appears in header",
        Appearance::Typed => "appears as typed",
    };
    let hash = keys.address(domain, &comparable(address)?);
    Some([tenant.0, hash, conversation.0].map(u128::to_be_bytes).concat())
}

/// Returns the addresses in a transcript entry. It omits the headers that name the tenant's own mailbox.
pub(super) fn in_entry(entry: &EntryKind) -> Vec<(Appearance, &str)> {
    match entry {
        EntryKind::Message { author, .. } | EntryKind::File { author, .. } => match author {
            Author::ThirdParty { address } => vec![(Appearance::Author, address.as_str())],
            _ => Vec::new(),
        },
        EntryKind::Email { email, .. } => {
            let own = match (&email.composition, email.to.as_slice()) {
                (Some(_), _) => Some(&email.from),
                (None, [only]) => Some(only),
                (None, _) => None,
            };
            let others = email.mailboxes().filter(|mailbox| Some(*mailbox) != own);
            others
                .map(|mailbox| (Appearance::Header, mailbox.address.as_str()))
                .collect()
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_an_address_compare_equal() {
        assert_eq!(comparable(" Hana@Example.org").as_deref(), Some("hana@example.org"));
        assert_eq!(comparable("+81 3-5555-0100").as_deref(), Some("81355550100"));
        assert_eq!(comparable("U12345"), None);
    }
}
