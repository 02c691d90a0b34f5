//! What is known of customers. The state keeps nothing of it, however many there are: what somebody tells of one is a row, and who wants to know
//! them reads their rows, oldest first.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::ids::{AgentId, Channel, ConversationId, CustomerId, Millis};
use crate::payload::{Principal, Value};

/// Something that is known of a customer from now on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ContactUpdate {
    /// What these fields say; `None`: nothing any more.
    Fields(BTreeMap<String, Option<Value>>),
    /// They are reached under an address of a channel; `theirs` false: not any more.
    Address {
        /// Which channel.
        channel: Channel,
        /// Theirs there: a mail address, a telephone number, an id that a provider gives them.
        address: String,
        /// Whether it is theirs.
        theirs: bool,
    },
    /// Another id has stood for the same person, and what was told of it holds for this one; `merged` false: that was a mistake.
    Merge {
        /// That id.
        other: CustomerId,
        /// Whether it does.
        merged: bool,
    },
    /// What came of a conversation of theirs, which may have left the state long ago. It is kept with that, and is no part of their profile.
    Feedback(Box<Feedback>),
}

/// What came of a conversation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Feedback {
    /// Of which.
    pub conversation: ConversationId,
    /// Who had it last.
    pub agent: Option<AgentId>,
    /// What.
    pub kind: FeedbackKind,
}

/// What a customer says of a conversation, or does after it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FeedbackKind {
    /// Answers. They replace earlier ones to the same survey.
    Survey {
        /// To which survey; `None`: the rating of the chat itself.
        survey: Option<String>,
        /// 1 to 5.
        rating: Option<u8>,
        /// 0 to 10.
        nps: Option<u8>,
        /// By question.
        comments: BTreeMap<String, String>,
    },
    /// They bought something. It replaces an order of the same id.
    Order {
        /// The shop's.
        id: String,
        /// What it is worth, in thousandths of the currency.
        thousandths: u64,
        /// By ISO 4217.
        currency: String,
    },
}

impl FeedbackKind {
    /// Whether it answers this survey.
    pub fn answers(&self, name: &str) -> bool {
        matches!(self, Self::Survey { survey: Some(survey), .. } if survey == name)
    }

    /// Its id, if it is an order.
    pub fn order(&self) -> Option<&str> {
        match self {
            Self::Order { id, .. } => Some(id),
            Self::Survey { .. } => None,
        }
    }
}

/// What was told of a customer, by whom and when.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContactUpdateRecord {
    /// Of whom.
    pub customer: CustomerId,
    /// When.
    pub at_ms: Millis,
    /// By whom.
    pub by: Principal,
    /// What.
    pub update: ContactUpdate,
}
