//! Grants: access to one conversation for a person who is neither its customer nor serves it. Every grant expires.
//!
//! The state keeps each expiry time in the keys of two [records](super::records) that have no value, so it outlasts the
//! conversation's eviction and is erased with the conversation. The leader ends the grants that are due.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::conversation::features::FeatureState;
use crate::ids::{AgentId, ConversationId, Millis, Seq};

/// The log version from which grants expire.
pub const GRANTS_SINCE: u16 = 2;
/// How long a grant lasts, in milliseconds. Staff can shorten or renew one.
pub const GRANT_LIFETIME_MS: Millis = 30 * 86_400_000;
/// The expiry times by conversation, as [`Expiry::key`].
pub const EXPIRY_COLLECTION: &str = "grants.expiries";
/// The expiry times at which the state must change, earliest first, as [`Expiry::due_key`].
pub const DUE_COLLECTION: &str = "grants.due";

/// The holder of a grant. Its text form is the grant's ID in the API, and has no name or address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Grantee {
    /// A mentioned agent.
    Agent(AgentId),
    /// The external participant whom this entry announced.
    External(Seq),
    /// A recipient of copies, as the email that added them and a hash of their address. The email channel derives these
    /// grants from the transcript, so the state has only the expiry times that staff have changed.
    Copy(Seq, u32),
}

impl Grantee {
    /// Parses the text form.
    pub fn parse(text: &str) -> Option<Self> {
        if let Some(since) = text.strip_prefix("external-") {
            return since.parse().ok().map(Self::External);
        }
        if let Some((seq, hash)) = text.strip_prefix("copy-").and_then(|rest| rest.split_once('-')) {
            return Some(Self::Copy(seq.parse().ok()?, hash.parse().ok()?));
        }
        text.parse().ok().map(Self::Agent)
    }

    /// Returns the mentioned agents and the external participants of a conversation.
    pub fn all_in(features: &FeatureState) -> Vec<Self> {
        let agents = features.mentioned.iter().copied().map(Self::Agent);
        let external = features.external_participants.iter();
        agents.chain(external.map(|one| Self::External(one.since))).collect()
    }
}

impl fmt::Display for Grantee {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Agent(agent) => write!(f, "{agent}"),
            Self::External(since) => write!(f, "external-{since}"),
            Self::Copy(seq, hash) => write!(f, "copy-{seq}-{hash}"),
        }
    }
}

/// The end of one grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// The conversation to which the grant gives access.
    pub conversation: ConversationId,
    /// The holder of the grant.
    pub grantee: Grantee,
    /// The expiry time, in Unix milliseconds.
    pub at_ms: Millis,
}

impl Expiry {
    /// Returns the key in [`EXPIRY_COLLECTION`]: `CONVERSATION/GRANTEE/TIME`.
    pub fn key(&self) -> String {
        format!("{}/{}/{}", self.conversation, self.grantee, self.at_ms)
    }

    /// Returns the key in [`DUE_COLLECTION`], which is [`Self::key`] after a sortable time.
    pub fn due_key(&self) -> String {
        format!("{:020}/{}", self.at_ms, self.key())
    }

    /// Parses a key of either collection.
    pub fn parse(key: &str) -> Option<Self> {
        let mut parts = key.rsplit('/');
        let at_ms = parts.next()?.parse().ok()?;
        let grantee = Grantee::parse(parts.next()?)?;
        let conversation = parts.next()?.parse().ok()?;
        Some(Self {
            conversation,
            grantee,
            at_ms,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_parsed_back_and_sort_by_time() {
        for grantee in [
            Grantee::Agent(AgentId(7)),
            Grantee::External(3),
            Grantee::Copy(1, u32::MAX),
        ] {
            let conversation = ConversationId(u128::MAX);
            let [early, late] = [9, 10].map(|at_ms| Expiry {
                conversation,
                grantee,
                at_ms,
            });
            assert_eq!(Expiry::parse(&early.key()), Some(early));
            assert_eq!(Expiry::parse(&late.due_key()), Some(late));
            assert!(early.due_key() < late.due_key());
        }
    }
}
