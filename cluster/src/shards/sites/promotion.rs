//! Coordinates a promotion. The coordinator stores nothing, so any node of the site can repeat it.
//!
//! 1. Check that the promotion is needed and possible.
//! 2. Freeze a majority of the site in a new epoch, and get the witness's promise.
//! 3. Wait until the leases of older epochs have expired.
//! 4. Decide the plan, store it at the witness, and let heartbeats spread it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, join, join_all};
use tokio::time::Instant;

use super::{INTERVAL, RPC_TIMEOUT, interrupted};
use crate::error::MembershipError;
use crate::identity::Membership;
use crate::limits::READ_INDEX_TIMEOUT;
use crate::raft::frames::ReadResponse;
use crate::shards::{Inner, Shards};
use crate::sites::messages::{Frozen, Heartbeat, Request};
use crate::sites::plan::{Epoch, FrozenReplica, Plan, ShardStart, choose, find_untrusted, is_majority};
use crate::sites::state::NodeRecord;
use crate::sites::{PromoteOptions, PromotionReport, SiteError, SiteRole};
use crate::state_machine::ShardId;
use crate::transport::NodeId;

/// How long a shard must be unavailable before a promotion, if a node with voters responds. An election is faster.
const UNAVAILABLE_MIN: Duration = Duration::from_secs(3);
/// The timeout for nodes to close their replicas, and for them to reopen and elect leaders.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);

impl Shards {
    /// Makes this node's site the active one without the other site, and waits until every shard is available.
    ///
    /// Each shard continues from the site's most advanced replica, and later entries are lost. Repeating the call resumes
    /// an interrupted promotion, or returns the report of a completed one. Calling it at the old site instead aborts an
    /// undecided promotion, and fences the site that attempted it.
    ///
    /// # Errors
    ///
    /// Returns an error if the cluster is available, a confirmation is missing, this node is fenced, or the site lacks a
    /// majority of its nodes or enough intact replicas of a shard.
    ///
    /// After [`SiteError::Interrupted`] or [`SiteError::LostLogs`], nodes may remain in the role [`SiteRole::Promoting`]
    /// until the call is repeated.
    pub fn promote_site(&self, options: PromoteOptions) -> BoxFuture<'_, Result<PromotionReport, SiteError>> {
        Box::pin(async move {
            let inner = &self.inner;
            let site = inner.sites.name().ok_or(SiteError::NotConfigured)?;
            let promote = async {
                let _one_at_a_time = inner.sites.promoting.lock().await;
                Attempt::survey(inner, site).boxed().await?.run(options).boxed().await
            };
            tokio::select! {
                biased;
                () = inner.stop.cancelled() => Err(MembershipError::Stopped.into()),
                report = promote => report,
            }
        })
    }
}

struct Attempt<'a> {
    inner: &'a Arc<Inner>,
    site: &'a str,
    known: Membership,
    epoch: Epoch,
    /// All nodes of the site.
    local: BTreeSet<NodeId>,
    /// The nodes of any site that responded and are not fenced.
    reachable: BTreeMap<NodeId, Heartbeat>,
    is_witness_reachable: bool,
    /// The shards whose log each of the site's nodes has lost.
    lost_logs: BTreeMap<NodeId, BTreeSet<ShardId>>,
}

impl<'a> Attempt<'a> {
    async fn survey(inner: &'a Arc<Inner>, site: &'a str) -> Result<Self, SiteError> {
        let asked = inner.all_nodes().into_iter();
        let asked = asked.map(|node| async move { Some((node, inner.exchange_heartbeats(node).await?)) });
        let (heartbeats, witness) = join(join_all(asked), inner.ask_witness(None, None)).await;
        if inner.site_role() == SiteRole::Fenced {
            return Err(SiteError::Fenced);
        }
        let mut reachable: BTreeMap<NodeId, Heartbeat> = heartbeats.into_iter().flatten().collect();
        let promised = reachable.values().map(|node| node.promised).chain(witness).max();
        reachable.retain(|_, node| node.role != SiteRole::Fenced);
        Ok(Self {
            inner,
            site,
            known: inner.identity.get().ok_or(MembershipError::Stopped)?,
            epoch: Epoch {
                number: promised.unwrap_or_default().number + 1,
                by: inner.node,
            },
            local: inner.nodes_by_site().remove(&Some(site.to_owned())).unwrap_or_default(),
            reachable,
            is_witness_reachable: witness.is_some(),
            lost_logs: BTreeMap::new(),
        })
    }

    async fn run(mut self, options: PromoteOptions) -> Result<PromotionReport, SiteError> {
        let inner = self.inner;
        let lease = self.longest_lease();
        let witnessed = lease.is_ok();
        let participants: BTreeSet<NodeId> = self.estimate().into_keys().collect();
        self.ask_for_lost_logs(&participants).await;
        if options.dry_run {
            return Ok(self.plan(self.estimate(), witnessed, options)?.report);
        }
        if let Some(report) = self.check_needed().await? {
            return Ok(report);
        }
        // Find what can be found before anything is closed. The replicas of a frozen node cannot be estimated.
        match self.plan(self.estimate(), witnessed, options) {
            Err(SiteError::NoReplica(_) | SiteError::LostLogs { .. }) if self.has_role(SiteRole::Promoting) => {}
            estimated => drop(estimated?),
        }
        if let (Err(reason), false) = (&lease, options.confirm_down) {
            return Err(SiteError::ConfirmationRequired(reason.clone()));
        }

        let frozen = self.freeze(&participants).await?;
        // Freezing opens each log again, which can reveal a loss.
        let responded: BTreeSet<NodeId> = frozen.keys().copied().collect();
        self.ask_for_lost_logs(&responded).await;
        self.notify_witness(None).await?;
        if let Ok(lease) = lease {
            // The margin allows for clocks that run at different rates.
            tokio::time::sleep(lease + lease / 10).await;
            // The witness now knows how far the old site got.
            self.notify_witness(None).await?;
        }
        let plan = self.plan(frozen, witnessed, options).map_err(|error| match error {
            SiteError::LostLogs { .. } => error,
            _ => interrupted(error),
        })?;
        self.notify_witness(Some(&plan)).await?;
        tracing::warn!(report = ?plan.report, "promoting this site");
        inner.learn_plan(&plan).await;

        let shards = plan.starts.keys().copied().collect();
        let leaders = self.leaders(&plan.report.nodes, &shards, STEP_TIMEOUT).await;
        let is_newest = inner.site_state(|state| state.newest_plan() == Some(&plan));
        match leaders {
            Some(_) if is_newest => Ok(plan.report),
            Some(_) => Err(interrupted("another promotion took over")),
            None => Err(interrupted("not every shard has a leader yet")),
        }
    }

    async fn ask_for_lost_logs(&mut self, nodes: &BTreeSet<NodeId>) {
        let lost: BTreeMap<NodeId, BTreeSet<ShardId>> =
            self.inner.ask_sites(nodes, &Request::LostLogs, RPC_TIMEOUT).await;
        self.lost_logs.extend(lost);
    }

    fn has_role(&self, role: SiteRole) -> bool {
        self.reachable.values().any(|node| node.role == role)
    }

    /// Fails if the cluster is available, unless that is due to a promotion of this site, whose report is returned.
    /// The active site may also be promoted to abort an unfinished promotion.
    async fn check_needed(&self) -> Result<Option<PromotionReport>, SiteError> {
        let own_plan = self
            .known
            .sites
            .plan
            .as_ref()
            .filter(|plan| plan.report.site == self.site);
        let patience = match self.has_role(SiteRole::Active) || self.known.sites.is_sole_site {
            true => UNAVAILABLE_MIN,
            false => Duration::ZERO,
        };
        let nodes = self.reachable.keys().copied().collect();
        // A shard that is still being added has no leader, which is no reason to fence a site.
        let (state, mut shards) = (&self.known.sites, self.known.shards.clone());
        shards.retain(|shard| state.is_sole_site || *shard == ShardId(0) || state.used_shards.contains(shard));
        let Some(leaders) = self.leaders(&nodes, &shards, patience).await else {
            return Ok(None);
        };
        // Only a new epoch releases a node or a witness that has promised one.
        let has_open_promise = self.epoch.number > state.epoch().number + 1
            || self.reachable.values().any(|node| node.promised > state.epoch());
        match (leaders.is_subset(&self.local), own_plan) {
            (true, _) if has_open_promise => Ok(None),
            (true, Some(plan)) => Ok(Some(plan.report.clone())),
            _ => Err(SiteError::ActiveSiteAvailable),
        }
    }

    /// Returns the leaders once each of `shards` has had a confirmed one among `nodes`.
    async fn leaders(
        &self,
        nodes: &BTreeSet<NodeId>,
        shards: &BTreeSet<ShardId>,
        patience: Duration,
    ) -> Option<BTreeSet<NodeId>> {
        let deadline = Instant::now() + patience;
        let mut leaders = BTreeMap::new();
        loop {
            let led: BTreeMap<NodeId, BTreeSet<ShardId>> =
                self.inner.ask_sites(nodes, &Request::Available, RPC_TIMEOUT).await;
            for (node, led) in led {
                leaders.extend(led.into_iter().map(|shard| (shard, node)));
            }
            if shards.iter().all(|shard| leaders.contains_key(shard)) {
                return Some(leaders.into_values().collect());
            }
            if Instant::now() >= deadline {
                return None;
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }

    /// Returns the longest lease of any node, or the reason why waiting for it would not stop every node.
    fn longest_lease(&self) -> Result<Duration, String> {
        let witness = self
            .inner
            .sites
            .gate
            .witness
            .as_ref()
            .ok_or("no witness is configured")?;
        if !self.is_witness_reachable {
            return Err("the witness is unreachable".into());
        }
        let state = &self.known.sites;
        let mut longest = witness.lease;
        for node in self.known.nodes.keys().filter(|node| **node != self.inner.node) {
            match state.peers.get(node).and_then(|peer| peer.witness) {
                Some((id, lease_ms)) if id == witness.node => longest = longest.max(Duration::from_millis(lease_ms)),
                _ => return Err(format!("node {node} is not known to use the same witness")),
            }
        }
        // A promoted site renews its own leases until a majority of it knows that another site has joined.
        if let Some(plan) = state.plan.as_ref().filter(|plan| plan.report.site != self.site) {
            let knows = |peer: &NodeRecord| peer.epoch == plan.epoch && !peer.is_sole_site;
            let nodes = self.inner.nodes_by_site().remove(&Some(plan.report.site.clone()));
            if nodes.is_some_and(|nodes| !is_majority(&nodes, |node| state.peers.get(node).is_some_and(knows))) {
                return Err("it may not know that this site has rejoined".into());
            }
        }
        Ok(longest)
    }

    /// Estimates from their heartbeats what the site's nodes would report when frozen.
    fn estimate(&self) -> BTreeMap<NodeId, Frozen> {
        let local = self.reachable.iter().filter(|(node, _)| self.local.contains(node));
        let estimates = local.map(|(node, heartbeat)| {
            let replicas = heartbeat.applied.iter().map(|(&shard, &(last, last_at_ms))| {
                (
                    shard,
                    FrozenReplica {
                        last,
                        last_at_ms,
                        ..FrozenReplica::default()
                    },
                )
            });
            let (plan, replicas) = (self.known.sites.plan.clone(), replicas.collect());
            (*node, Frozen { plan, replicas })
        });
        estimates.collect()
    }

    async fn freeze(&self, nodes: &BTreeSet<NodeId>) -> Result<BTreeMap<NodeId, Frozen>, SiteError> {
        let responses: BTreeMap<NodeId, Result<Frozen, String>> = self
            .inner
            .ask_sites(nodes, &Request::Freeze(self.epoch), STEP_TIMEOUT)
            .await;
        let mut frozen = BTreeMap::new();
        for (node, response) in responses {
            match response {
                Ok(response) => _ = frozen.insert(node, response),
                Err(reason) => tracing::warn!(%node, reason, "a node cannot take part in the promotion"),
            }
        }
        self.check_quorum(frozen.len()).map_err(interrupted)?;
        Ok(frozen)
    }

    fn check_quorum(&self, available: usize) -> Result<(), SiteError> {
        let needed = self.local.len() / 2 + 1;
        match available >= needed {
            true => Ok(()),
            false => Err(SiteError::NoQuorum { available, needed }),
        }
    }

    /// Has the witness promise this attempt's epoch, and accept `plan` if there is one.
    async fn notify_witness(&self, plan: Option<&Plan>) -> Result<(), SiteError> {
        if !self.is_witness_reachable {
            return Ok(());
        }
        match self.inner.ask_witness(Some(self.epoch), plan).await {
            Some(promised) if promised == self.epoch => Ok(()),
            Some(_) => Err(interrupted("the witness knows of another promotion")),
            None => Err(interrupted("the witness does not respond")),
        }
    }

    fn plan(
        &self,
        mut frozen: BTreeMap<NodeId, Frozen>,
        witnessed: bool,
        options: PromoteOptions,
    ) -> Result<Plan, SiteError> {
        let state = &self.known.sites;
        let plans = frozen.values().filter_map(|node| node.plan.as_ref());
        let previous = plans.max_by_key(|plan| plan.epoch).cloned();
        // Logs are comparable only within an epoch. A participant of the previous plan that has not installed it has been
        // frozen since.
        if let Some(previous) = &previous {
            frozen.retain(|node, it| it.plan.as_ref() == Some(previous) || previous.report.nodes.contains(node));
        }
        self.check_quorum(frozen.len())?;
        let nodes: BTreeSet<NodeId> = frozen.keys().copied().collect();
        let missing_nodes = &self.local - &nodes;
        let old_epoch = previous.as_ref().map(|plan| plan.epoch).unwrap_or_default();
        let is_repeat = state.is_sole_site || state.epoch() < old_epoch;
        let repeated = previous
            .as_ref()
            .filter(|plan| is_repeat && plan.report.site == self.site);
        let committed = self.inner.sites.heard.lock().committed.clone();

        let mut history = previous.as_ref().map(|plan| plan.history.clone()).unwrap_or_default();
        let mut at_ms = self.inner.clock.corrected()().max(history.last().map_or(0, |last| last + 1));
        let mut all_shards = self.known.shards.clone();
        all_shards.extend(frozen.values().flat_map(|node| node.replicas.keys()));
        let (mut shards, mut starts) = (BTreeMap::new(), BTreeMap::new());
        for shard in all_shards {
            let replicas = frozen
                .iter()
                .filter_map(|(node, it)| Some((*node, *it.replicas.get(&shard)?)));
            let replicas: BTreeMap<NodeId, FrozenReplica> = replicas.collect();
            let (mut kept, at) = choose(
                shard,
                &replicas,
                committed.get(&(old_epoch, shard)).copied().unwrap_or(0),
            )?;
            if kept.last_index == 0 && state.used_shards.contains(&shard) {
                return Err(SiteError::NoReplica(shard));
            }
            let has_lost = |node: &NodeId| self.lost_logs.get(node).is_some_and(|lost| lost.contains(&shard));
            let lost: BTreeSet<NodeId> = nodes.iter().copied().filter(has_lost).collect();
            let last = replicas[&kept.source].last;
            if let Some(untrusted) = find_untrusted(&self.local, &missing_nodes, &replicas, lost, last)
                && !options.accept_lost_logs
            {
                let nodes = untrusted.iter().map(|node| node.0).collect();
                return Err(SiteError::LostLogs { shard, nodes });
            }
            at_ms = at_ms.max(kept.last_at_ms + 1);
            if let Some(first) = repeated.and_then(|plan| plan.report.shards.get(&shard)) {
                kept.include_loss_of(first);
            }
            // The other nodes stay as learners, so that they are contacted, and fenced, when they return.
            let has_replica = |node: &NodeId| state.peers.get(node).is_some_and(|peer| peer.shards.contains(&shard));
            let mut members = self.known.nodes.clone();
            members.retain(|node, _| shard == ShardId(0) || replicas.contains_key(node) || has_replica(node));
            starts.insert(shard, ShardStart { at, members });
            shards.insert(shard, kept);
        }
        history.push(at_ms);
        let report = PromotionReport {
            site: self.site.to_owned(),
            epoch: self.epoch.number,
            at_ms,
            witnessed,
            missing_nodes,
            nodes,
            shards,
        };
        Ok(Plan {
            epoch: self.epoch,
            report,
            starts,
            history,
        })
    }
}

impl Inner {
    /// Returns the shards for which a quorum confirms this node's leadership.
    pub(super) async fn available_here(self: &Arc<Self>) -> BTreeSet<ShardId> {
        let deadline = Instant::now() + READ_INDEX_TIMEOUT;
        let checks = self.replicas().into_iter().map(|replica| async move {
            let response = self.read_once(self.node, &replica, deadline).await;
            matches!(response, ReadResponse::Index(_)).then_some(replica.shard)
        });
        join_all(checks).await.into_iter().flatten().collect()
    }
}
