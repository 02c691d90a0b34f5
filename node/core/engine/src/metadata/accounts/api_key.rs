//! A tenant's API key.

use std::collections::BTreeSet;

use routing::ids::{AgentId, ApiKeyId, Millis, QueueId};
use serde::{Deserialize, Serialize};

use super::account::TokenHash;

/// A credential with which a program acts in one tenant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiKey {
    /// The key's ID, which is not secret.
    pub id: ApiKeyId,
    /// The name that identifies the key in transcripts and the audit log. It is unique within the tenant.
    pub name: String,
    /// The hash of the current secret.
    pub hash: TokenHash,
    /// The last characters of the current secret, by which people recognize it.
    pub last_four: String,
    /// The hash of the secret before the last rotation, and the end of its grace period in Unix milliseconds.
    pub previous: Option<(TokenHash, Millis)>,
    /// The names of the key's permissions.
    pub scopes: BTreeSet<String>,
    /// The teams to whose queues the key is limited. If empty, teams do not limit it.
    pub teams: BTreeSet<String>,
    /// The queues to which the key's creator was limited, if any. This limit applies in addition to `teams`.
    pub queues: Option<BTreeSet<QueueId>>,
    /// The key that created this one. Revoking it revokes this key too.
    pub parent: Option<ApiKeyId>,
    /// The creator: an agent's ID, or the name of an API key or admin key. A member or operator who rotates the key
    /// becomes its creator.
    pub created_by: String,
    /// The time of creation, in Unix milliseconds.
    pub created_at_ms: Millis,
    /// The expiry time in Unix milliseconds, or `None` if the key does not expire.
    pub expires_at_ms: Option<Millis>,
    /// The approximate time of the last use, in Unix milliseconds.
    pub last_used_at_ms: Option<Millis>,
}

impl ApiKey {
    /// Returns the member who created the key, or `None` if another key or the operator did.
    pub fn creator(&self) -> Option<AgentId> {
        self.created_by.parse().ok()
    }

    /// Returns the time until which the secret with this hash is valid, or `None` if it is not a secret of this key.
    pub fn valid_until(&self, hash: &TokenHash) -> Option<Millis> {
        let expires_at_ms = self.expires_at_ms.unwrap_or(Millis::MAX);
        if self.hash == *hash {
            return Some(expires_at_ms);
        }
        let (previous, until_ms) = self.previous?;
        (previous == *hash).then_some(until_ms.min(expires_at_ms))
    }
}
