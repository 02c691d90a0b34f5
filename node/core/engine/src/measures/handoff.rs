//! The reasons for which bots hand conversations off.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Why a conversation passed from a bot to a person.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum HandoffReason {
    /// The customer asked for a person.
    Requested,
    /// The bot had no answer that it was confident of.
    NoAnswer,
    /// The customer said that the answer did not help.
    NotHelpful,
    /// The bot repeatedly failed to understand the customer's reply.
    NotUnderstood,
    /// The flow or webhook hands off at this point by design.
    Planned,
    /// An action needs an agent's approval.
    Approval,
    /// The bot used up its budget or its turns.
    Limit,
    /// The flow, webhook or model failed or timed out.
    Error,
    /// Staff took the conversation from the bot.
    TakenOver,
}

impl HandoffReason {
    const ALL: [Self; 9] = [
        Self::Requested,
        Self::NoAnswer,
        Self::NotHelpful,
        Self::NotUnderstood,
        Self::Planned,
        Self::Approval,
        Self::Limit,
        Self::Error,
        Self::TakenOver,
    ];

    /// Returns the reason's name in the API and in [`protocol::attribute::reserved::HANDOFF_REASON`].
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Requested => "requested",
            Self::NoAnswer => "no_answer",
            Self::NotHelpful => "not_helpful",
            Self::NotUnderstood => "not_understood",
            Self::Planned => "planned",
            Self::Approval => "approval",
            Self::Limit => "limit",
            Self::Error => "error",
            Self::TakenOver => "taken_over",
        }
    }

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|reason| reason.as_str() == name)
    }
}
