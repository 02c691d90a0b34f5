//! Creates and joins clusters, and sends membership change requests to shard leaders.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rand::Rng;
use tokio::time::Instant;

use super::non_voting::REFUSES_TO_VOTE;
use super::{CHANGE_TIMEOUT, Inner};
use crate::error::{InitError, MembershipError, StartError};
use crate::identity::Membership;
use crate::raft::frames::{ChangeFrame, ChangeResponse, OpenFrame, OpenResponse, kind, pack, unpack};
use crate::raft::members_at;
use crate::sites::state::SiteState;
use crate::state_machine::ShardId;
use crate::status::{Closed, ClusterId};
use crate::storage::LogLoss;
use crate::storage::instruments::{self, Part};
use crate::transport::{CallError, NodeId, PeerAddress, Purpose};
use crate::version::{FIRST, NON_VOTING_NODES};

/// The time allowed for all nodes to respond and for every shard to elect a leader when a cluster is created.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a shard may be unavailable before a pending membership change fails with `NoLeader`.
const UNSERVED_MAX: Duration = Duration::from_secs(10);
/// The delay before retrying a failed request while creating a cluster or changing its membership.
const RETRY: Duration = Duration::from_millis(100);
/// The timeout for one request to open replicas on another node.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

/// The reason why a request to open replicas on another node got no response.
pub(super) enum PeerError {
    Unreachable(String),
    Incompatible(String),
}

impl Inner {
    /// Joins a cluster by saving the membership, connecting to the peers and opening the local replicas.
    pub(super) async fn join(self: &Arc<Self>, known: Membership) -> Result<(), StartError> {
        self.links.joined(known.cluster);
        self.transport.set_peers(known.nodes.clone());
        self.identity.set(known.clone())?;
        self.update_gate();
        for &shard in &known.remote_shards {
            self.settle_release(shard).await?;
        }
        let known = self.identity.get().unwrap_or(known);
        for shard in known.held() {
            self.open_or_close(shard).await?;
        }
        Ok(())
    }

    /// Handles another node's request to join its cluster and open replicas.
    pub(super) async fn opened_by_peer(self: &Arc<Self>, frame: OpenFrame) -> OpenResponse {
        if frame.has_sites != self.sites.config.is_some() {
            return OpenResponse::Failed("either all nodes or none must have a site configured".into());
        }
        let mut wanted = Membership {
            node: self.node,
            cluster: frame.cluster,
            shards: frame.shards.into_iter().collect(),
            nodes: frame.nodes,
            remote_shards: BTreeSet::new(),
            sites: SiteState::joining(frame.promotion),
        };
        let known = self.identity.get();
        let has_lost_logs = known.is_none() && frame.is_member;
        if let Some(known) = known.as_ref().filter(|known| known.cluster != wanted.cluster) {
            return OpenResponse::OtherCluster(known.cluster);
        }
        if wanted.nodes.get(&self.node).is_some_and(PeerAddress::is_non_voting) != self.non_voting {
            return OpenResponse::Failed(match self.non_voting {
                true => REFUSES_TO_VOTE.into(),
                false => "it is a non-voting member, but runs without `node.non_voting`".into(),
            });
        }
        if let Some(known) = known {
            if let Err(error) = wanted
                .shards
                .iter()
                .try_for_each(|&shard| self.prepare_new_shard(shard))
            {
                return OpenResponse::Failed(error.to_string());
            }
            wanted.shards.extend(known.shards);
            wanted.remote_shards = known.remote_shards;
            for (node, address) in known.nodes {
                wanted.nodes.entry(node).or_insert(address);
            }
        }
        if has_lost_logs && let Err(error) = self.record_lost_logs(&wanted.shards) {
            return OpenResponse::Failed(error.to_string());
        }
        match self.join(wanted).await {
            Ok(()) => OpenResponse::Open,
            Err(error) => OpenResponse::Failed(error.to_string()),
        }
    }

    /// Creates the logs of a member whose data directory is empty. They are marked before the identity lists them.
    fn record_lost_logs(&self, shards: &BTreeSet<ShardId>) -> std::io::Result<()> {
        instruments::repair(Part::Log, &"this node is a member, but its data directory is empty");
        shards.iter().try_for_each(|&shard| {
            self.identity.prepare(shard)?;
            self.identity.file.set_log_loss(shard, Some(LogLoss::Certain))
        })
    }

    /// Returns whether a replica is being refilled, and may therefore not know the shard's members.
    fn has_lost_replicas(&self) -> bool {
        let mut losses = self
            .replicas()
            .into_iter()
            .map(|replica| replica.inbound.abstention.loss());
        losses.any(|loss| loss == Some(LogLoss::Certain)) || !self.closed_for(Closed::Resync).is_empty()
    }

    /// Returns the request that makes another node part of the cluster `known`.
    pub(super) fn open_frame(&self, known: Membership, is_member: bool) -> OpenFrame {
        OpenFrame {
            cluster: known.cluster,
            shards: known.shards.into_iter().collect(),
            nodes: known.nodes,
            has_sites: self.sites.config.is_some(),
            promotion: known.sites.plan,
            is_member,
        }
    }

    /// Asks `node` to open the replicas listed in `frame`, retrying until it responds or `deadline` passes.
    pub(super) async fn request_open(
        &self,
        node: NodeId,
        frame: &OpenFrame,
        deadline: Instant,
    ) -> Result<OpenResponse, PeerError> {
        loop {
            let body = pack(ShardId(0), frame);
            let called = self
                .transport
                .call(node, Purpose::Commands, kind::OPEN, body, OPEN_TIMEOUT)
                .await;
            let reason = match called {
                Ok(answer) => match unpack(&answer) {
                    Some((_, answer)) => return Ok(answer),
                    None => "cannot decode the peer's response".to_string(),
                },
                Err(CallError::Incompatible(_, reason)) => return Err(PeerError::Incompatible(reason)),
                Err(error) => error.to_string(),
            };
            if Instant::now() >= deadline || self.stop.is_cancelled() {
                return Err(PeerError::Unreachable(reason));
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    pub(super) async fn bootstrap(
        self: &Arc<Self>,
        nodes: BTreeMap<NodeId, PeerAddress>,
        shard_count: u32,
    ) -> Result<ClusterId, InitError> {
        if !nodes.contains_key(&self.node) {
            return Err(InitError::NotAmongNodes(self.node));
        }
        if self.non_voting {
            return Err(InitError::NonVoting(self.node));
        }
        let shards: BTreeSet<ShardId> = (0..=shard_count).map(ShardId).collect();
        let deadline = Instant::now() + BOOTSTRAP_TIMEOUT;
        let known = match self.identity.get() {
            // Resume an earlier call that was interrupted.
            Some(known) if known.nodes == nodes && known.shards == shards => known,
            // No shard is initialized yet, so the node list can still change, for example to correct a mistyped
            // address.
            Some(known)
                if self.repairing().is_empty()
                    && self.replicas().iter().all(|replica| replica.members().is_empty()) =>
            {
                Membership { shards, nodes, ..known }
            }
            Some(_) => return Err(InitError::AlreadyInCluster(self.node)),
            None => {
                self.ensure_all_uninitialized(&nodes, deadline).await?;
                Membership {
                    node: self.node,
                    cluster: ClusterId(rand::rng().random()),
                    shards,
                    nodes,
                    remote_shards: BTreeSet::new(),
                    sites: Default::default(),
                }
            }
        };
        self.join(known.clone()).await?;
        // A shard is initialized only after every node has opened its replicas.
        let is_member = self.has_lost_replicas() || self.replicas().iter().any(|replica| !replica.members().is_empty());
        let frame = self.open_frame(known.clone(), is_member);
        for &node in known.nodes.keys().filter(|node| **node != self.node) {
            match self.request_open(node, &frame, deadline).await {
                Ok(OpenResponse::Open) => {}
                Ok(OpenResponse::OtherCluster(_)) => return Err(InitError::AlreadyInCluster(node)),
                Ok(OpenResponse::Failed(reason)) if reason == REFUSES_TO_VOTE => {
                    return Err(InitError::NonVoting(node));
                }
                Ok(OpenResponse::Failed(reason)) | Err(PeerError::Unreachable(reason)) => {
                    return Err(InitError::Unreachable(node, reason));
                }
                Err(PeerError::Incompatible(reason)) => return Err(InitError::Incompatible(node, reason)),
            }
        }
        let voters = self.initial_voters(&known.nodes).await?;
        let mut standby = known.nodes.clone();
        standby.retain(|node, _| !voters.contains_key(node));
        for &shard in &known.shards {
            self.initialize(shard, &voters, deadline).await?;
            for (&node, address) in &standby {
                let added = self
                    .change_by(shard, ChangeFrame::AddLearner(node, address.clone()), deadline)
                    .await;
                added.map_err(|_| InitError::NoLeader(shard))?;
            }
        }
        // A new cluster has nothing to roll back to. A repeated call must not finalize a later upgrade, though.
        let newest = self.versions.reads.newest;
        if !frame.is_member
            && newest > FIRST
            && let Err(error) = self.enable_version(newest).await
        {
            tracing::warn!(%error, "the new cluster starts with an older log version; run `kaiwa cluster upgrade`");
        }
        self.balance_leaders(&known.shards, voters.into_keys().collect()).await;
        Ok(known.cluster)
    }

    /// Verifies that none of the other `nodes` belongs to a cluster yet.
    ///
    /// This runs before anything is written, so that a member that lost its disk cannot create a second cluster next to
    /// the running one.
    async fn ensure_all_uninitialized(
        &self,
        nodes: &BTreeMap<NodeId, PeerAddress>,
        deadline: Instant,
    ) -> Result<(), InitError> {
        self.transport.set_peers(nodes.clone());
        for &node in nodes.keys().filter(|node| **node != self.node) {
            if let Err(error) = self.ensure_uninitialized(node, deadline).await {
                self.refresh_peers();
                return Err(error);
            }
        }
        Ok(())
    }

    async fn ensure_uninitialized(&self, node: NodeId, deadline: Instant) -> Result<(), InitError> {
        loop {
            let question = pack(ShardId(0), &());
            let asked = self
                .transport
                .call(node, Purpose::Commands, kind::CLUSTER, question, OPEN_TIMEOUT);
            let reason = match asked.await {
                Ok(answer) => match unpack::<Option<ClusterId>>(&answer) {
                    Some((_, Some(_))) => return Err(InitError::AlreadyInCluster(node)),
                    _ => return Ok(()),
                },
                Err(CallError::Incompatible(_, reason)) => return Err(InitError::Incompatible(node, reason)),
                Err(error) => error.to_string(),
            };
            if Instant::now() >= deadline || self.stop.is_cancelled() {
                return Err(InitError::Unreachable(node, reason));
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    /// Initializes a shard's Raft group, retrying until it has a leader.
    ///
    /// openraft's `initialize` returns before its entry is durable, so an immediate crash can undo it.
    async fn initialize(
        &self,
        shard: ShardId,
        nodes: &BTreeMap<NodeId, PeerAddress>,
        deadline: Instant,
    ) -> Result<(), InitError> {
        let members = members_at(nodes);
        while Instant::now() < deadline && !self.stop.is_cancelled() {
            let Some(replica) = self.replica(shard) else {
                break;
            };
            if !replica.abstains() && matches!(replica.raft.is_initialized().await, Ok(false)) {
                // This fails if a peer initialized the shard first. The wait below then finds its leader.
                if let Err(error) = replica.raft.initialize(members.clone()).await {
                    tracing::debug!(%shard, %error, "failed to initialize the shard");
                }
            }
            let mut leadership = replica.leadership.subscribe();
            let led = leadership.wait_for(|now| now.leader.is_some());
            if tokio::time::timeout(Duration::from_secs(1), led)
                .await
                .is_ok_and(|led| led.is_ok())
            {
                return Ok(());
            }
        }
        Err(InitError::NoLeader(shard))
    }

    /// Assigns the leaders of a new cluster's shards to its nodes in round-robin order. A failed transfer is only
    /// logged.
    async fn balance_leaders(&self, shards: &BTreeSet<ShardId>, nodes: Vec<NodeId>) {
        for &shard in shards {
            let to = nodes[shard.0 as usize % nodes.len()];
            let deadline = Instant::now() + Duration::from_secs(3);
            if let Err(error) = self.change_by(shard, ChangeFrame::Transfer(to), deadline).await {
                tracing::info!(%shard, %to, %error, "failed to transfer leadership while balancing the new cluster");
            }
        }
    }

    pub(super) async fn change(&self, shard: ShardId, step: ChangeFrame) -> Result<(), MembershipError> {
        self.change_by(shard, step, Instant::now() + CHANGE_TIMEOUT).await
    }

    /// Asks the shard's leader to perform one membership change step, retrying until it succeeds, is rejected or
    /// `deadline` passes. A learner that makes progress extends the deadline.
    pub(super) async fn change_by(
        &self,
        shard: ShardId,
        step: ChangeFrame,
        mut deadline: Instant,
    ) -> Result<(), MembershipError> {
        let node = match step {
            ChangeFrame::AddLearner(node, _)
            | ChangeFrame::Promote(node)
            | ChangeFrame::Remove(node)
            | ChangeFrame::Move(node, _)
            | ChangeFrame::Transfer(node) => node,
            ChangeFrame::Switch(_) | ChangeFrame::MoveVoters(_) => self.node,
        };
        let mut hint = None;
        let mut last = None;
        let mut served = Instant::now();
        for attempt in 0.. {
            if self.stop.is_cancelled() {
                return Err(MembershipError::Stopped);
            }
            if self
                .replica(shard)
                .is_none_or(|replica| replica.is_served.load(Ordering::Relaxed))
            {
                served = Instant::now();
            }
            if served.elapsed() >= UNSERVED_MAX {
                return Err(MembershipError::NoLeader(shard));
            }
            if Instant::now() >= deadline {
                break;
            }
            let answer = match self.ask(shard, hint, attempt) {
                Some(to) => self.change_once(to, shard, step.clone(), deadline).await,
                None => ChangeResponse::NotLeader(None),
            };
            match answer {
                ChangeResponse::Done => return Ok(()),
                ChangeResponse::Unknown => return Err(MembershipError::UnknownNode(node)),
                ChangeResponse::QuorumAtRisk(reason) => return Err(MembershipError::QuorumAtRisk { shard, reason }),
                ChangeResponse::TooOld(reason) => return Err(MembershipError::TooOld { shard, reason }),
                ChangeResponse::NotLeader(leader) => hint = leader,
                ChangeResponse::Lagging(entries) => {
                    last = Some(format!("the new replica is {entries} log entries behind"))
                }
                ChangeResponse::CatchingUp(progress) => {
                    self.catch_up_reports.record(progress);
                    deadline = deadline.max(Instant::now() + progress.time_left(CHANGE_TIMEOUT));
                    last = Some(format!(
                        "the new replica makes no progress in phase `{}`, {} log entries behind",
                        progress.phase.name(),
                        progress.lag
                    ));
                }
                ChangeResponse::Failed(reason) => last = Some(reason),
            }
            tokio::time::sleep(RETRY).await;
        }
        Err(last.map_or(MembershipError::NoLeader(shard), |reason| {
            MembershipError::Timeout(shard, reason)
        }))
    }

    /// Adds `node` as a voter of every shard that the predicate `of` selects, or as a learner of all shards if it is
    /// non-voting.
    pub(super) async fn add_node(
        self: &Arc<Self>,
        node: NodeId,
        address: PeerAddress,
        of: impl Fn(ShardId) -> bool,
    ) -> Result<(), MembershipError> {
        let known = self.identity.get().ok_or(MembershipError::Stopped)?;
        self.joining.lock().insert(node, address.clone());
        self.refresh_peers();
        let added = self.add_known_node(node, address, known, of).await;
        self.joining.lock().remove(&node);
        self.refresh_peers();
        added
    }

    async fn add_known_node(
        &self,
        node: NodeId,
        address: PeerAddress,
        known: Membership,
        of: impl Fn(ShardId) -> bool,
    ) -> Result<(), MembershipError> {
        // A leader without a site would make a node of any site a voter.
        for &member in known.nodes.keys().filter(|_| self.sites.config.is_some()) {
            if member != node && self.site_of(member).is_none() {
                return Err(MembershipError::Unreachable(
                    member,
                    "it has not reported a site".into(),
                ));
            }
        }
        let mut address = address.with_non_voting(self.is_non_voting(node));
        let is_member = (self.has_lost_replicas() && known.nodes.contains_key(&node))
            || self
                .replicas()
                .iter()
                .any(|replica| replica.members().contains_key(&node));
        let mut frame = self.open_frame(known.clone(), is_member);
        let deadline = Instant::now() + OPEN_TIMEOUT;
        if node != self.node {
            frame.nodes.insert(node, address.clone());
            let mut response = self.request_open(node, &frame, deadline).await;
            if matches!(&response, Ok(OpenResponse::Failed(reason)) if reason == REFUSES_TO_VOTE) && !frame.is_member {
                // Release 1.0 cannot decode the role. As a witness, it would fail only in the middle of a promotion.
                if self.version(ShardId(0)) < NON_VOTING_NODES || !self.witness_supports(NON_VOTING_NODES).await {
                    return Err(MembershipError::NonVotingNotEnabled(node));
                }
                address = address.with_non_voting(true);
                frame.nodes.insert(node, address.clone());
                response = self.request_open(node, &frame, deadline).await;
            }
            match response {
                Ok(OpenResponse::Open) => {}
                Ok(OpenResponse::OtherCluster(_)) => return Err(MembershipError::OtherCluster(node)),
                Ok(OpenResponse::Failed(reason)) | Err(PeerError::Unreachable(reason)) => {
                    return Err(MembershipError::Unreachable(node, reason));
                }
                Err(PeerError::Incompatible(reason)) => return Err(MembershipError::Incompatible(node, reason)),
            }
        }
        let mut shards = known.shards;
        shards.retain(|shard| address.is_non_voting() || of(*shard));
        // The node votes in all shards before this waits for the history of any.
        for &shard in &shards {
            self.change(shard, ChangeFrame::AddLearner(node, address.clone()))
                .await?;
            self.promote(shard, node).await?;
        }
        for &shard in &shards {
            self.promote(shard, node).await?;
        }
        Ok(())
    }

    /// Adds `node` to one shard, and waits until its replica is complete.
    pub(super) async fn add_member(
        &self,
        shard: ShardId,
        node: NodeId,
        address: &PeerAddress,
    ) -> Result<(), MembershipError> {
        self.change(shard, ChangeFrame::AddLearner(node, address.clone()))
            .await?;
        self.promote(shard, node).await?;
        self.promote(shard, node).await
    }

    /// Waits until a learner votes, or until a voter is complete.
    async fn promote(&self, shard: ShardId, node: NodeId) -> Result<(), MembershipError> {
        let promoted = self.change(shard, ChangeFrame::Promote(node)).await;
        self.catch_up_reports.forget(shard, node);
        promoted
    }
}
