//! The leader's side of membership changes, which are applied one step at a time.
//!
//! A new node joins as a learner and is promoted to voter once it has caught up. A leader transfers leadership before
//! it is removed. Changes that would leave a shard without a safe quorum are rejected.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::{ChangeMembers, Instant as _};
use tokio::time::Instant;

use crate::limits::CAUGHT_UP_ENTRIES;
use crate::raft::entry::CommandBatch;
use crate::raft::frames::{ChangeFrame, ChangeResponse};
use crate::raft::{TypeConfig, node_at};
use crate::shard::{Replica, TransferReason};
use crate::transport::{NodeId, PeerAddress};

/// Timeout for committing one step of a membership change.
const STEP: Duration = Duration::from_secs(10);
/// The smallest number of voters that lets a shard survive the failure of one node.
pub(crate) const SAFE_VOTERS: usize = 3;

impl Replica {
    /// Performs one step of a membership change. `node` is this node, which must lead the shard.
    pub(crate) async fn change(&self, node: NodeId, step: ChangeFrame) -> ChangeResponse {
        let leader = self.leader();
        if leader != Some(node) {
            return ChangeResponse::NotLeader(leader);
        }
        // openraft uses a membership before it is committed, so a step that looks complete could still be rolled back.
        if !self.membership_is_committed() && !matches!(step, ChangeFrame::Transfer(_)) {
            return ChangeResponse::Failed("another membership change is in progress".into());
        }
        let change = async {
            if !matches!(step, ChangeFrame::Transfer(_)) {
                match self.leave_joint().await {
                    ChangeResponse::Done => {}
                    unfinished => return unfinished,
                }
            }
            match step {
                ChangeFrame::AddLearner(new, address) => self.add_learner(new, address).await,
                ChangeFrame::Promote(learner) => self.promote(learner).await,
                ChangeFrame::Remove(old) if old == node => self.step_down(old).await,
                ChangeFrame::Remove(old) => self.remove(old).await,
                ChangeFrame::Transfer(to) => self.transfer(node, to).await,
                ChangeFrame::Move(moved, address) => self.relocate(moved, &address).await,
                ChangeFrame::MoveVoters(nodes) => self.move_voters(node, &nodes).await,
                ChangeFrame::Switch(to) => self.checkpoint(to).await,
            }
        };
        let failed = ChangeResponse::Failed("the membership change was not committed in time".into());
        tokio::time::timeout(STEP, change).await.unwrap_or(failed)
    }

    /// Proposes an empty log entry with the given log format version, and waits until it is applied locally.
    pub(crate) async fn checkpoint(&self, version: u16) -> ChangeResponse {
        let entry = CommandBatch::new(version, self.clock.now_ms(), std::iter::empty());
        done(self.raft.client_write(entry).await.map(drop))
    }

    /// Completes a membership change that a previous leader left in Raft's joint consensus phase.
    ///
    /// In that phase, every commit needs a quorum of both the old and the new voters, so a single failure could stop
    /// the shard.
    async fn leave_joint(&self) -> ChangeResponse {
        let is_joint = {
            let metrics = self.raft.server_metrics();
            let metrics = metrics.borrow_watched();
            metrics.membership_config.membership().get_joint_config().len() > 1
        };
        if !is_joint {
            return ChangeResponse::Done;
        }
        let no_more = ChangeMembers::AddVoterIds(BTreeSet::new());
        done(self.raft.change_membership(no_more, true).await.map(drop))
    }

    fn membership_is_committed(&self) -> bool {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config == metrics.committed_membership_config
    }

    fn member_sets(&self) -> (BTreeSet<u64>, BTreeSet<u64>) {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let members = metrics.membership_config.nodes().map(|(&node, _)| node).collect();
        (members, metrics.membership_config.voter_ids().collect())
    }

    async fn add_learner(&self, new: NodeId, address: PeerAddress) -> ChangeResponse {
        if self.member_sets().0.contains(&new.0) {
            return ChangeResponse::Done;
        }
        done(self.raft.add_learner(new.0, node_at(&address), false).await.map(drop))
    }

    /// Updates a member's address. `shards/maintenance/address_change.rs` has already verified the node's identity at
    /// that address.
    async fn relocate(&self, moved: NodeId, address: &PeerAddress) -> ChangeResponse {
        let Some(known) = self.members().remove(&moved) else {
            return ChangeResponse::Unknown;
        };
        let address = address.clone().with_non_voting(known.is_non_voting());
        if known == address {
            return ChangeResponse::Done;
        }
        let change = ChangeMembers::SetNodes(BTreeMap::from([(moved.0, node_at(&address))]));
        done(self.raft.change_membership(change, true).await.map(drop))
    }

    async fn promote(&self, learner: NodeId) -> ChangeResponse {
        let (members, voters) = self.member_sets();
        if voters.contains(&learner.0) {
            return ChangeResponse::Done;
        }
        if !members.contains(&learner.0) {
            return ChangeResponse::Unknown;
        }
        // The node may have become a member since the caller's check.
        if self.members().get(&learner).is_some_and(PeerAddress::is_non_voting) {
            return ChangeResponse::Done;
        }
        let lag = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let matched = metrics
                .replication
                .as_ref()
                .and_then(|all| all.get(&learner.0).copied().flatten());
            matched.map(|id| metrics.last_log_index.unwrap_or(0).saturating_sub(id.index))
        };
        match lag {
            Some(lag) if lag <= CAUGHT_UP_ENTRIES => {
                let change = ChangeMembers::AddVoterIds(BTreeSet::from([learner.0]));
                done(self.raft.change_membership(change, true).await.map(drop))
            }
            Some(lag) => ChangeResponse::Lagging(lag),
            None => ChangeResponse::Lagging(u64::MAX),
        }
    }

    /// Makes the members among `nodes` the only voters. The other members stay as learners.
    async fn move_voters(&self, node: NodeId, nodes: &BTreeSet<NodeId>) -> ChangeResponse {
        let (mut target, voters) = self.member_sets();
        target.retain(|&member| nodes.contains(&NodeId(member)));
        let stays = target.contains(&node.0);
        let _handover = if stays { None } else { self.handover.begin().await };
        if voters != target {
            let change = ChangeMembers::ReplaceAllVoters(target);
            match done(self.raft.change_membership(change, true).await.map(drop)) {
                ChangeResponse::Done => {}
                unfinished => return unfinished,
            }
        }
        if stays {
            return ChangeResponse::Done;
        }
        // openraft lets a learner go on leading.
        self.transfer_leadership_to_any(TransferReason::Switchover, Instant::now() + STEP / 2)
            .await;
        ChangeResponse::NotLeader(self.leader())
    }

    async fn remove(&self, old: NodeId) -> ChangeResponse {
        let (members, voters) = self.member_sets();
        if !members.contains(&old.0) {
            return ChangeResponse::Done;
        }
        if !voters.contains(&old.0) {
            let change = ChangeMembers::RemoveNodes(BTreeSet::from([old.0]));
            return done(self.raft.change_membership(change, false).await.map(drop));
        }
        let answering = self.responsive_voters();
        let left: BTreeSet<u64> = voters.iter().copied().filter(|&voter| voter != old.0).collect();
        let left_answering = left.iter().filter(|voter| answering.contains(voter)).count();
        if left_answering < left.len() / 2 + 1 {
            let reason = format!(
                "of the {} remaining voters, only {left_answering} are responding",
                left.len()
            );
            return ChangeResponse::QuorumAtRisk(reason);
        }
        if left.len() < SAFE_VOTERS && answering.contains(&old.0) {
            let reason = format!(
                "only {} voting nodes would remain, but at least {SAFE_VOTERS} are required",
                left.len()
            );
            return ChangeResponse::QuorumAtRisk(reason);
        }
        let change = ChangeMembers::RemoveVoters(BTreeSet::from([old.0]));
        done(self.raft.change_membership(change, false).await.map(drop))
    }

    /// Returns the voters that recently acknowledged a heartbeat, including this node.
    pub(crate) fn responsive_voters(&self) -> BTreeSet<u64> {
        let (unresponsive, mut voters) = (self.unresponsive_members(), self.member_sets().1);
        voters.retain(|&voter| !unresponsive.contains(&NodeId(voter)));
        voters
    }

    /// Returns the other members that have not acknowledged a heartbeat recently. On a follower, that is all of them.
    pub(crate) fn unresponsive_members(&self) -> BTreeSet<NodeId> {
        let recent = Duration::from_millis(3 * self.raft.config().election_timeout_max);
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let heard: BTreeMap<u64, bool> = metrics
            .heartbeat
            .iter()
            .flatten()
            .map(|(&peer, at)| (peer, at.is_some_and(|at| at.elapsed() < recent)))
            .collect();
        let members = metrics.membership_config.nodes().map(|(&node, _)| node);
        members
            .filter(|member| *member != metrics.id && heard.get(member) != Some(&true))
            .map(NodeId)
            .collect()
    }

    async fn transfer(&self, node: NodeId, to: NodeId) -> ChangeResponse {
        if to == node {
            // The voters grant no lease until they hear from the winner, so one slow flush can still undo the election.
            let term = self.leadership.borrow().term;
            if self.mark.borrow().term != term {
                return ChangeResponse::Failed(format!("node {to} was elected, but has not applied its first entry"));
            }
            return ChangeResponse::Done;
        }
        if !self.member_sets().1.contains(&to.0) {
            return ChangeResponse::Unknown;
        }
        if !self.responsive_voters().contains(&to.0) {
            return ChangeResponse::Failed(format!("node {to} is not responding"));
        }
        let _handover = self.handover.begin().await;
        match self
            .transfer_leadership(to, TransferReason::Requested, Instant::now() + STEP / 2)
            .await
        {
            true => ChangeResponse::NotLeader(self.leader()),
            false => ChangeResponse::Failed(format!("node {to} did not take over leadership")),
        }
    }

    /// Transfers leadership away from `old`, the current leader, so that it can be removed.
    async fn step_down(&self, old: NodeId) -> ChangeResponse {
        let (_, voters) = self.member_sets();
        if voters.len() <= SAFE_VOTERS {
            let reason = format!(
                "only {} voting nodes would remain, but at least {SAFE_VOTERS} are required",
                voters.len() - 1
            );
            return ChangeResponse::QuorumAtRisk(reason);
        }
        let answering = self.responsive_voters();
        let successor = self
            .successors()
            .into_iter()
            .find(|voter| *voter != old && answering.contains(&voter.0));
        match successor {
            Some(to) => self.transfer(old, to).await,
            None => ChangeResponse::QuorumAtRisk("no other voter is responding".into()),
        }
    }
}

fn done(result: Result<(), RaftError<TypeConfig, ClientWriteError<TypeConfig>>>) -> ChangeResponse {
    match result {
        Ok(()) => ChangeResponse::Done,
        Err(RaftError::APIError(ClientWriteError::ForwardToLeader(to))) => {
            ChangeResponse::NotLeader(to.leader_id.map(NodeId))
        }
        Err(error) => ChangeResponse::Failed(error.to_string()),
    }
}
