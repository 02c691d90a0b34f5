//! The ways in which an email address or phone number appears in a conversation.
//!
//! A conversation belongs to one customer, but other people write in it and are named in it. Erasure, legal holds and
//! exports find them by their addresses.

use serde::{Deserialize, Serialize};

use crate::ids::CustomerId;

/// The log version from which appearances are indexed, and from which legal holds follow them.
pub const APPEARANCES_SINCE: u16 = 2;

/// How an address appears in a conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Appearance {
    /// A message or file came from it, or it is an external participant's. It is not the conversation's customer's.
    Author,
    /// An email's header or a delivery failure has it.
    Header,
    /// It was given as the customer's, as in a pre-chat form. Anybody can type any address.
    Typed,
}

/// Returns the form in which addresses are compared: an email address in lowercase, or an international phone number
/// without separators. Other addresses, such as a service's user IDs, are unique only on their channel and have none.
pub fn comparable(address: &str) -> Option<String> {
    let address = address.trim();
    match address.strip_prefix('+') {
        _ if address.contains('@') => Some(address.to_lowercase()),
        Some(number) => Some(number.chars().filter(char::is_ascii_digit).collect()),
        None => None,
    }
}

/// Returns the ID that stands for an address among the customers of a legal hold, or `None` if the address is not
/// [`comparable`]. No contact has such an ID.
pub fn hold_alias(address: &str) -> Option<CustomerId> {
    Some(CustomerId::of_address("legal-hold", &comparable(address)?))
}

/// Returns the email addresses and international phone numbers in a text, such as an SMTP error message.
pub fn addresses_in(text: &str) -> Vec<&str> {
    let words = text.split(|c: char| c.is_whitespace() || "<>()[],;:\"`".contains(c));
    let words = words.map(|word| word.trim_matches(['.', '\'']));
    words
        .filter(|word| word.len() > 2 && (word.contains('@') || word.starts_with('+')))
        .collect()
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

    #[test]
    fn addresses_are_found_in_an_error_message() {
        let text = "550 5.1.1 <Okapi@example.org>: unknown. Try +81355550100.";
        assert_eq!(addresses_in(text), ["Okapi@example.org", "+81355550100"]);
    }
}
