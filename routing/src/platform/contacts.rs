//! Updates to contacts, the stored profiles of customers.
//!
//! The replicated state holds no contact data, so its size does not depend on the number of contacts. Each update is
//! stored as a separate row, and a profile is built by replaying a customer's rows, oldest first.
//!
//! A company is stored in the same way under an ID from [`CustomerId::company`], so it is encrypted, indexed, backed up
//! and erased like a contact.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::conversation::verification::VerificationSource;
use crate::ids::{AgentId, Channel, ConversationId, CustomerId, Millis};
use crate::payload::{Principal, Value};
use crate::platform::keys::CustomerNumber;

/// The built-in field for the name of a contact or company.
pub const NAME: &str = "name";
/// The built-in field for a contact's job title.
pub const JOB_TITLE: &str = "job_title";
/// The built-in field for a contact's city or region.
pub const LOCATION: &str = "location";
/// The built-in field for notes on a contact or company.
pub const NOTES: &str = "notes";
/// The built-in field for the ID of a contact's company. An empty value keeps the contact out of every company.
pub const COMPANY_ID: &str = "company_id";
/// The text fields that every contact can have without a definition.
pub const BUILT_IN_FIELDS: [&str; 5] = [NAME, JOB_TITLE, LOCATION, NOTES, COMPANY_ID];

/// The collection of records that marks the customer IDs which retention is about to erase. An update of a marked ID,
/// or a conversation of it, deletes its record, so that the erasure fails.
pub const EXPIRING_COLLECTION: &str = "retention.expiring";

/// Returns the key of a customer ID in [`EXPIRING_COLLECTION`].
pub fn expiring_key(customer: CustomerNumber) -> String {
    format!("{:032x}", customer.0)
}

/// Returns the maximum size of the text in a contact field, in bytes.
pub fn field_max_bytes(name: &str) -> usize {
    match name {
        NOTES => crate::limits::CONTACT_NOTES_MAX_BYTES,
        _ => crate::limits::ATTRIBUTE_VALUE_MAX_BYTES,
    }
}

/// A change to a customer's contact record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ContactUpdate {
    /// Sets profile fields by name. A value of `None` removes the field.
    Fields(BTreeMap<String, Option<Value>>),
    /// Adds or removes one of the customer's channel addresses.
    Address {
        /// The channel that the address belongs to, such as `email`.
        channel: Channel,
        /// The address, such as an email address, a phone number or a provider's user ID.
        address: String,
        /// Whether the address belongs to the customer. `false` removes it.
        theirs: bool,
        /// The source of the address, which determines whether it is verified.
        source: VerificationSource,
    },
    /// Merges another customer ID into this contact, or undoes such a merge. While the IDs are merged, the contact's
    /// profile includes the data recorded under both.
    Merge {
        /// Another customer ID that belongs to the same person.
        other: CustomerId,
        /// Whether the IDs are merged. `false` undoes an earlier merge.
        merged: bool,
    },
    /// Records feedback on one of the customer's conversations, which may already be archived. It is stored with the
    /// conversation and is not part of the profile.
    Feedback(Box<Feedback>),
}

/// A survey response, an order or a quality score that is attributed to a conversation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Feedback {
    /// The conversation that the feedback refers to.
    pub conversation: ConversationId,
    /// The conversation's last assignee, if it had one.
    pub agent: Option<AgentId>,
    /// The content of the feedback.
    pub kind: FeedbackKind,
}

/// The content of feedback on a conversation: a survey response, a resulting order or a quality score.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FeedbackKind {
    /// A survey response. It replaces any earlier response to the same survey.
    Survey {
        /// The name of the survey, or `None` for a rating given in the chat itself.
        survey: Option<String>,
        /// The customer satisfaction (CSAT) rating, from 1 to 5.
        rating: Option<u8>,
        /// The Net Promoter Score answer, from 0 to 10.
        nps: Option<u8>,
        /// Free-text answers, keyed by question.
        comments: BTreeMap<String, String>,
    },
    /// An order that the customer placed. It replaces any earlier order with the same ID.
    Order {
        /// The order's ID in the merchant's system.
        id: String,
        /// The order's value, in thousandths of the currency unit.
        thousandths: u64,
        /// The ISO 4217 currency code, such as `USD`.
        currency: String,
    },
    /// The result of the conversation's quality review, or `None` if the review was deleted. It replaces any earlier
    /// result, and is hidden from customers.
    Review(Option<ReviewResult>),
}

/// What reports know about a quality review. Its answers and comments are stored separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReviewResult {
    /// The agent whose work was reviewed.
    pub agent: AgentId,
    /// The score, from 0 to 1,000.
    pub permille: u16,
    /// Whether the score reaches the scorecard's passing score.
    pub passed: bool,
    /// Whether a critical question got its lowest answer.
    pub critical_failure: bool,
    /// Whether the agent has disputed the review, even if the dispute is resolved.
    pub disputed: bool,
}

impl FeedbackKind {
    /// Returns whether this is a response to the survey called `name`.
    pub fn answers(&self, name: &str) -> bool {
        matches!(self, Self::Survey { survey: Some(survey), .. } if survey == name)
    }

    /// Returns the order ID, or `None` for other feedback.
    pub fn order(&self) -> Option<&str> {
        match self {
            Self::Order { id, .. } => Some(id),
            Self::Survey { .. } | Self::Review(_) => None,
        }
    }
}

/// A stored contact update, with its author and timestamp.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContactUpdateRecord {
    /// The customer whose contact record was updated.
    pub customer: CustomerId,
    /// The time of the update, in Unix milliseconds.
    pub at_ms: Millis,
    /// The customer, agent or administrator who made the update.
    pub by: Principal,
    /// The change that was made to the contact record.
    pub update: ContactUpdate,
}
