//! A planned switchover. Each shard replaces its voters by joint consensus (Raft, section 6) and then transfers its
//! leadership, so nothing is lost. The memberships are the only record of its progress.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use tokio::time::Instant;

use super::{RPC_TIMEOUT, interrupted};
use crate::error::MembershipError;
use crate::membership::SAFE_VOTERS;
use crate::raft::frames::{ChangeFrame, ChangeResponse, ReadResponse};
use crate::shard::Replica;
use crate::shards::{Inner, Shards};
use crate::sites::{SiteError, SiteRole};
use crate::transport::NodeId;

/// The timeout for switching one shard. It restarts whenever a lagging replica makes progress.
const SHARD_TIMEOUT: Duration = Duration::from_secs(30);

impl Shards {
    /// Moves the voters and leaders of all shards to `site`, one shard at a time. Any node can call this.
    ///
    /// If it is interrupted, every shard keeps working at one of the sites. Repeat the call to resume it, or name the
    /// other site to go back.
    ///
    /// # Errors
    ///
    /// Returns an error if the site is unknown, has too few replicas of a shard, or has a node that is unavailable or does
    /// not catch up. Also fails if a shard has no leader or this node is fenced.
    pub fn switch_over<'a>(&'a self, site: &'a str) -> BoxFuture<'a, Result<(), SiteError>> {
        Box::pin(async move {
            let inner = &self.inner;
            inner.sites.name().ok_or(SiteError::NotConfigured)?;
            if inner.site_role() == SiteRole::Fenced {
                return Err(SiteError::Fenced);
            }
            let nodes = inner.nodes_by_site().remove(&Some(site.to_owned()));
            let nodes = nodes.ok_or_else(|| SiteError::UnknownSite(site.to_owned()))?;
            for &node in &nodes {
                let reason = match inner.exchange_heartbeats(node).await.map(|heartbeat| heartbeat.role) {
                    None => "it does not respond",
                    Some(SiteRole::Fenced) => "it is fenced, and must rejoin first",
                    Some(SiteRole::Promoting) => "it takes part in a promotion",
                    Some(_) => continue,
                };
                return Err(MembershipError::Unreachable(node, reason.into()).into());
            }
            // Shard 0 goes last, because it determines which site is reported as active.
            let shards = self.all_shards();
            for &shard in shards.iter().rev() {
                let step = ChangeFrame::MoveVoters(nodes.clone());
                inner.change_by(shard, step, Instant::now() + SHARD_TIMEOUT).await?;
            }
            match shards == self.all_shards() {
                true => Ok(()),
                false => Err(interrupted("shards were added meanwhile")),
            }
        })
    }
}

/// Completes the switchover of shards that were left halfway, in which every commit needs another site.
pub(super) async fn finish_interrupted(inner: Arc<Inner>) {
    loop {
        tokio::time::sleep(RPC_TIMEOUT).await;
        for replica in inner.replicas() {
            let Ok(_one_at_a_time) = replica.one_step.try_lock() else {
                continue;
            };
            let mut sets = replica.voter_sets();
            let is_halfway = sets
                .iter()
                .any(|voters| voters.iter().all(|&voter| inner.sites.is_remote(voter)));
            if let Some(target) = sets
                .pop()
                .filter(|_| is_halfway && replica.leader() == Some(inner.node))
            {
                replica.change(inner.node, ChangeFrame::MoveVoters(target)).await;
            }
        }
    }
}

impl Inner {
    /// Checks that the shard's members among `nodes` are enough to be its voters, and have caught up.
    pub(in crate::shards) async fn may_move_voters(
        &self,
        replica: &Replica,
        nodes: &BTreeSet<NodeId>,
    ) -> Result<(), ChangeResponse> {
        // A deposed leader could report success from a stale membership.
        if let ReadResponse::NotLeader(leader) = self.round(replica, None).await {
            return Err(ChangeResponse::NotLeader(leader));
        }
        let members = replica.members();
        let target: Vec<NodeId> = members.into_keys().filter(|node| nodes.contains(node)).collect();
        let needed = replica.voter_sets().last().map_or(1, BTreeSet::len).min(SAFE_VOTERS);
        if target.len() < needed {
            let reason = format!(
                "the site has {} replicas, but at least {needed} are required",
                target.len()
            );
            return Err(ChangeResponse::QuorumAtRisk(reason));
        }
        let others = target.into_iter().filter(|&node| node != self.node);
        join_all(others.map(|node| self.may_promote(replica, node)))
            .await
            .into_iter()
            .collect()
    }
}
