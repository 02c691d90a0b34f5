//! Reports the state of the sites, without contacting other nodes.

use std::collections::BTreeMap;

use metrics::gauge;
use tokio::time::Instant;

use super::{Lease, RPC_TIMEOUT};
use crate::shards::{Inner, Shards};
use crate::sites::state::Phase;
use crate::sites::{SiteNode, SiteRole, SiteStatus};
use crate::state_machine::ShardId;
use crate::transport::NodeId;

impl Shards {
    /// Returns this node's view of all sites, or `None` if it has no site.
    pub fn site_status(&self) -> Option<SiteStatus> {
        self.inner.site_status()
    }

    /// Returns this node's role, or `None` if it has no site.
    pub fn site_role(&self) -> Option<SiteRole> {
        self.inner.sites.name().map(|_| self.inner.site_role())
    }

    /// Returns the site of `node`, if it has reported one.
    pub fn site_of(&self, node: NodeId) -> Option<String> {
        self.inner.site_of(node)
    }

    /// Returns whether this node may acknowledge requests. It may not while it is fenced, takes part in a promotion, or
    /// lacks a lease.
    pub fn is_serving(&self) -> bool {
        self.inner.sites.permit().is_some()
    }

    /// Returns the time of every promotion in the history of this node's data, in ascending Unix milliseconds. Entries
    /// that survived a promotion have an earlier timestamp, and later entries do not.
    pub fn promotions(&self) -> Vec<u64> {
        let history = self
            .inner
            .site_state(|state| Some(state.plan.as_ref()?.history.clone()));
        history.unwrap_or_default()
    }
}

impl Inner {
    fn active_site(&self) -> Option<String> {
        let voters = self.replica(ShardId(0))?.voter_sets().pop()?;
        voters.into_iter().find_map(|voter| self.site_of(voter))
    }

    pub(super) fn site_role(&self) -> SiteRole {
        let role = self.site_state(|state| match state.phase {
            Phase::Fenced { .. } => Some(SiteRole::Fenced),
            Phase::Frozen | Phase::Installing => Some(SiteRole::Promoting),
            Phase::Open => state.is_rejoining.then_some(SiteRole::Rejoining),
        });
        role.unwrap_or_else(|| match self.active_site().as_deref() == self.sites.name() {
            true => SiteRole::Active,
            false => SiteRole::Standby,
        })
    }

    fn site_status(&self) -> Option<SiteStatus> {
        let (config, role) = (self.sites.config.as_ref()?, self.site_role());
        let (epoch, last_promotion) =
            self.site_state(|state| (state.epoch(), state.newest_plan().map(|plan| plan.report.clone())));
        let (mut roles, mut shards) = (BTreeMap::from([(self.node, role)]), BTreeMap::new());
        let is_witness_reachable = {
            let heard = self.sites.heard.lock();
            for (&node, (_, heartbeat)) in heard.peers.iter().filter(|(_, (at, _))| at.elapsed() < RPC_TIMEOUT) {
                roles.insert(node, heartbeat.role);
                if heartbeat.record.epoch >= epoch {
                    shards.extend(heartbeat.led.clone());
                }
            }
            heard.witness.is_some_and(|at| at.elapsed() < RPC_TIMEOUT)
        };
        shards.extend(self.sites.led.lock().clone());
        let is_serving = self.sites.permit().is_some();
        let lease_remaining_ms = match *self.sites.lease.read() {
            Lease::Until(_, until) if is_serving => until.duration_since(Instant::now()).as_millis() as u64,
            _ => 0,
        };
        let nodes = self.all_nodes().into_iter().map(|node| {
            let (site, role) = (self.site_of(node), roles.get(&node).copied());
            (node, SiteNode { site, role })
        });
        Some(SiteStatus {
            site: config.name.clone(),
            role,
            epoch: epoch.number,
            active_site: match role {
                SiteRole::Fenced => last_promotion.as_ref().map(|report| report.site.clone()),
                _ => self.active_site(),
            },
            is_serving,
            witness_reachable: config.witness.as_ref().map(|_| is_witness_reachable),
            lease_remaining_ms: config.witness.as_ref().map(|_| lease_remaining_ms),
            nodes: nodes.collect(),
            shards,
            last_promotion,
        })
    }

    pub(in crate::shards) fn report_site_metrics(&self) {
        let (Some(status), Some(known)) = (self.site_status(), self.identity.get()) else {
            return;
        };
        gauge!("kaiwa_site_active").set(f64::from(status.role == SiteRole::Active));
        gauge!("kaiwa_site_fenced").set(f64::from(status.role == SiteRole::Fenced));
        gauge!("kaiwa_site_serving").set(f64::from(status.is_serving));
        gauge!("kaiwa_site_epoch").set(status.epoch as f64);
        if let Some((is_reachable, remaining_ms)) = status.witness_reachable.zip(status.lease_remaining_ms) {
            gauge!("kaiwa_site_witness_reachable").set(f64::from(is_reachable));
            gauge!("kaiwa_site_lease_remaining_seconds").set(remaining_ms as f64 / 1000.0);
        }
        let led = self.sites.led.lock();
        for shard in known.shards {
            let values = led
                .get(&shard)
                .map(|it| (it.lag_ms, it.lag_entries, it.standby_replicas));
            let (lag_ms, lag_entries, replicas) = values.unwrap_or_default();
            gauge!("kaiwa_site_replication_lag_seconds", "shard" => shard.to_string()).set(lag_ms as f64 / 1000.0);
            gauge!("kaiwa_site_replication_lag_entries", "shard" => shard.to_string()).set(lag_entries as f64);
            gauge!("kaiwa_site_standby_replicas", "shard" => shard.to_string()).set(replicas as f64);
        }
    }
}
