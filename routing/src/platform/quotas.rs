//! The operator's limits on what one tenant may store.

use serde::{Deserialize, Serialize};

/// The quotas that the state machine enforces for a tenant. `None` means that there is no quota.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateQuotas {
    /// The maximum number of agents.
    pub agents: Option<u64>,
    /// The maximum number of conversations that have not ended.
    pub open_conversations: Option<u64>,
    /// The maximum total size of files, in bytes.
    pub file_bytes: Option<u64>,
    /// The maximum number of configuration resources.
    pub resources: Option<u64>,
}

/// How much of each of its [`StateQuotas`] a tenant uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateUsage {
    /// The number of agents.
    pub agents: u64,
    /// The number of conversations that have not ended.
    pub open_conversations: u64,
    /// The total size of files in bytes, including incomplete uploads.
    pub file_bytes: u64,
    /// The number of configuration resources.
    pub resources: u64,
}
