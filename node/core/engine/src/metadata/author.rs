//! The author of a lasting grant of access.

use routing::ids::{AgentId, ApiKeyId};
use serde::{Deserialize, Serialize};

/// Whoever saved single sign-on settings or created an account link. The grant follows their current access.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Author {
    /// The cluster's operator.
    Operator,
    /// A member of the workspace.
    Member(AgentId),
    /// One of the workspace's API keys.
    ApiKey(ApiKeyId),
}
