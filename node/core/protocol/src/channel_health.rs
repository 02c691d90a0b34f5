//! The health of a channel account on a messaging service. It contains no customer data.

use routing::ids::ConversationId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The code of a problem that the service reports about the account, such as an expired token.
pub const ACCOUNT_ERROR: &str = "account_error";
/// The code of a failed connection to a service that has no webhooks.
pub const CONNECTION_FAILED: &str = "connection_failed";
/// The code of settings or secrets that cannot be used.
pub const MISCONFIGURED: &str = "misconfigured";

/// How long a problem that does not stop the account is shown after its last occurrence, in milliseconds.
const WARNING_TTL_MS: u64 = 24 * 3_600_000;

/// The recent activity and the problems of a channel account. Times of activity are precise to a minute.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct ChannelHealth {
    /// The time of the last inbound event, in Unix milliseconds.
    pub last_received_ms: Option<u64>,
    /// The time at which the service last accepted a message, in Unix milliseconds.
    pub last_sent_ms: Option<u64>,
    /// Whether the connection to the service is established. `null` for a service that uses webhooks.
    pub connected: Option<bool>,
    /// The current problems, one for each code.
    pub problems: Vec<ChannelProblem>,
}

/// A problem of a channel account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChannelProblem {
    /// The kind of problem. `account_error`, `connection_failed` and `misconfigured` last until the account works
    /// again. Other problems expire a day after their last occurrence.
    pub code: String,
    /// The description of the last occurrence.
    pub detail: String,
    /// For `delivery_failed`, a conversation in which it recently occurred.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conversation: Option<ConversationId>,
    /// The time of the first occurrence, in Unix milliseconds.
    pub since_ms: u64,
    /// The time of the last occurrence, in Unix milliseconds.
    pub last_ms: u64,
}

impl ChannelProblem {
    fn is_failure(&self) -> bool {
        [ACCOUNT_ERROR, CONNECTION_FAILED, MISCONFIGURED].contains(&self.code.as_str())
    }
}

impl ChannelHealth {
    /// Returns the problem that keeps the account from working, if any.
    pub fn failure(&self) -> Option<&ChannelProblem> {
        self.problems.iter().find(|problem| problem.is_failure())
    }

    /// Removes the problems that have expired at `now_ms`.
    #[must_use]
    pub fn current(mut self, now_ms: u64) -> Self {
        self.problems
            .retain(|problem| problem.is_failure() || now_ms < problem.last_ms + WARNING_TTL_MS);
        self
    }
}
