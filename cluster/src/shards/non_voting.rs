//! Non-voting nodes, which are learners of every shard. They serve reads, but no quorum includes them.
//!
//! A node's role is fixed when it joins, and is part of its [`PeerAddress`](crate::transport::PeerAddress) in every
//! membership and node list. A node that knows of a peer therefore knows its role, even while that peer is down, and
//! all nodes count the same majorities.
//!
//! Placement ignores these nodes, because they join every shard, and a new shard copies the learners of shard 0. A
//! [site](crate::sites) does not count them either, so a promotion fences them.

use super::{Inner, Shards};
use crate::config::Config;
use crate::error::StartError;
use crate::identity::Membership;
use crate::shard::Replica;
use crate::transport::{NodeId, PeerAddress};

/// A non-voting node's reason for refusing to join as a voter. The requester recognizes it, and asks again with the
/// right role. It is text so that release 1.0, which has no such role, can show it.
pub(super) const REFUSES_TO_VOTE: &str = "it is non-voting, which requires log format version 2 on all nodes";

/// Checks that a node starts in the role in which it joined. A voter that stopped voting would weaken the quorum.
pub(super) fn check_role(config: &Config, known: &Membership) -> Result<(), StartError> {
    let node = config.node;
    match known.nodes.get(&node).map(PeerAddress::is_non_voting) {
        Some(joined) if joined != config.non_voting => Err(StartError::Config(format!(
            "node {node} is a member with `node.non_voting = {joined}`: restore that setting, or remove the node and \
             add it again with a new ID and an empty data directory"
        ))),
        _ => Ok(()),
    }
}

impl Shards {
    /// Returns whether `node` is a [non-voting node](Config::non_voting). It is `false` for an unknown node.
    pub fn is_non_voting(&self, node: NodeId) -> bool {
        self.inner.is_non_voting(node)
    }
}

impl Inner {
    pub(super) fn is_non_voting(&self, node: NodeId) -> bool {
        let is_listed = |known: Option<&Membership>| Some(known?.nodes.get(&node)?.is_non_voting());
        match node == self.node {
            true => self.non_voting,
            false => self.identity.read(is_listed) == Some(true),
        }
    }

    /// Returns whether the member `node` must not be promoted, because it is non-voting or at another site.
    pub(super) fn stays_learner(&self, replica: &Replica, node: NodeId) -> bool {
        // The identity's node list can lag behind the membership.
        let member = replica.members().remove(&node);
        member.is_some_and(|member| member.is_non_voting() || self.sites.is_remote(node))
    }
}
