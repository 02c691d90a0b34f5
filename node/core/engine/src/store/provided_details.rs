//! The names, email addresses and phone numbers that customers provide in conversations.
//!
//! They are copied from a conversation's attributes to its contact, so that staff can recognize and find the contact.
//! They are kept apart from its fields and addresses, and never decide who a sender is or where a message goes.

use protocol::attribute::origin::verification_of;
use routing::command::{STAFF_ATTRIBUTES, TOKEN_ATTRIBUTES, Value};
use routing::conversation::verification::VerificationSource;
use routing::event::ConversationView;
use routing::ids::CustomerId;
use routing::platform::contacts::NAME;
use serde::{Deserialize, Serialize};

const DETAILS: [&str; 3] = [NAME, "email", "phone"];

/// The latest verified or unverified value of one detail. It is a row of [`super::tables::CUSTOMERS`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProvidedDetail {
    /// The customer whom the detail describes.
    pub customer: CustomerId,
    /// `name`, `email` or `phone`.
    pub name: String,
    /// The text, as it was provided.
    pub value: String,
    /// Where the value comes from.
    pub source: VerificationSource,
}

/// Returns the name of the detail that a conversation attribute provides, if any.
pub(crate) fn detail_name(attribute: &str) -> Option<&str> {
    let unprefixed = (attribute.strip_prefix(TOKEN_ATTRIBUTES)).or_else(|| attribute.strip_prefix(STAFF_ATTRIBUTES));
    Some(unprefixed.unwrap_or(attribute)).filter(|name| DETAILS.contains(name))
}

/// Returns the details in a conversation's attributes, with those from a token last.
pub(crate) fn provided_in(view: &ConversationView) -> Vec<ProvidedDetail> {
    if view.attributes.keys().all(|name| detail_name(name).is_none()) {
        return Vec::new();
    }
    let verification = verification_of(&view.attributes, &view.features.automated_attributes);
    let details = view.attributes.iter().filter_map(|(attribute, value)| {
        let (name, Value::Text(value)) = (detail_name(attribute)?, value) else {
            return None;
        };
        // Channels use the address as the name of a sender who has none.
        let is_address = name == NAME && (value.contains('@') || !value.contains(char::is_alphabetic));
        let detail = ProvidedDetail {
            customer: view.customer.clone(),
            name: name.to_owned(),
            value: value.trim().to_owned(),
            source: verification.get(attribute)?.source,
        };
        (!is_address && !detail.value.is_empty()).then_some(detail)
    });
    details.collect()
}
