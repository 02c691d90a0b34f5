//! Site heartbeats, which spread promotions and renew this node's lease.
//!
//! The lease is renewed by the witness, or by a majority of every site. A promotion needs promises from both the witness
//! and a majority of one site, so it ends both kinds of renewal. The lease runs from when its request was sent, on the
//! monotonic clock (Gray and Cheriton, 1989).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::time::Instant;

use super::{INTERVAL, Lease, RPC_TIMEOUT};
use crate::known_bugs::is_injected;
use crate::shards::Inner;
use crate::sites::messages::{self, Heartbeat, Request, WitnessRequest, WitnessResponse};
use crate::sites::plan::{Epoch, Plan};
use crate::sites::state::{NodeRecord, SiteState};
use crate::state_machine::ShardId;
use crate::storage::LogPosition;
use crate::transport::NodeId;

pub(super) async fn run(inner: Arc<Inner>) {
    loop {
        // Each exchange has its own task, so that a silent peer delays no renewal.
        for peer in inner.all_nodes().into_iter().filter(|&peer| peer != inner.node) {
            let here = inner.clone();
            inner.spawn_maintenance(async move { _ = here.exchange_heartbeats(peer).await });
        }
        let here = inner.clone();
        inner.spawn_maintenance(async move { _ = here.ask_witness(None, None).await });
        inner.update_lease();
        let now = Instant::now();
        let next = match *inner.sites.lease.read() {
            Lease::Until(_, until) if until > now => until.min(now + INTERVAL),
            _ => now + INTERVAL,
        };
        tokio::time::sleep_until(next).await;
    }
}

impl Inner {
    pub(super) fn heartbeat_for(&self, peer: NodeId) -> Heartbeat {
        // The epoch is read first, so that indexes of an old epoch are never attributed to a new one.
        let shards = self.identity.read(|known| Some(known?.held().collect()));
        let witness = self.sites.gate.witness.as_ref();
        let (record, promised, plan) = self.site_state(|state| {
            let record = NodeRecord {
                site: self.sites.name().map(str::to_owned),
                epoch: state.epoch(),
                witness: witness.map(|witness| (witness.node, witness.lease.as_millis() as u64)),
                is_sole_site: state.is_sole_site,
                shards: shards.unwrap_or_default(),
            };
            let is_news = |plan: &&Plan| state.peers.get(&peer).is_none_or(|peer| peer.epoch < plan.epoch);
            (record, state.promised, state.newest_plan().filter(is_news).cloned())
        });
        let applied = self.replicas().into_iter().map(|replica| {
            let mark = *replica.mark.borrow();
            let (term, index) = (mark.term, mark.index);
            (replica.shard, (LogPosition { term, leader: 0, index }, mark.at_ms))
        });
        Heartbeat {
            record,
            role: self.site_role(),
            promised,
            plan,
            applied: applied.collect(),
            led: self.sites.led.lock().clone(),
        }
    }

    /// Records a peer's heartbeat. Returns `None` if it could not be saved.
    pub(super) async fn on_heartbeat(&self, peer: NodeId, heartbeat: Heartbeat) -> Option<()> {
        self.identity.read(|known| known.map(drop))?;
        if let Some(plan) = &heartbeat.plan {
            self.learn_plan(plan).await?;
        }
        let record = &heartbeat.record;
        // A non-voting node does not make its site one that could be promoted, and an unlisted node may be one.
        let is_counted = self.all_nodes().contains(&peer) && !self.is_non_voting(peer);
        let saved = self.change_site_state(|state| {
            if record.epoch == state.epoch() {
                state.is_sole_site &=
                    !is_counted || (record.is_sole_site && record.site.as_deref() == self.sites.name());
                let used = heartbeat.applied.iter().filter(|(_, (_, at_ms))| *at_ms > 0);
                state.used_shards.extend(used.map(|(shard, _)| *shard));
            }
            state.peers.insert(peer, record.clone());
        });
        saved
            .inspect_err(|error| tracing::warn!(%peer, %error, "cannot save the peer's site"))
            .ok()?;
        let applied = heartbeat.applied.iter();
        self.note_committed(record.epoch, applied.map(|(shard, (at, _))| (*shard, at.index)));
        self.sites.heard.lock().peers.insert(peer, (Instant::now(), heartbeat));
        Some(())
    }

    /// Returns the current heartbeat of `peer`, which may be this node, or `None` if it does not respond.
    pub(super) async fn exchange_heartbeats(&self, peer: NodeId) -> Option<Heartbeat> {
        let (sent, own) = (Instant::now(), self.heartbeat_for(peer));
        if peer == self.node {
            return Some(own);
        }
        let (epoch, request) = (own.record.epoch, Request::Heartbeat(Box::new(own)));
        let response: Heartbeat = messages::call(&*self.transport, peer, messages::SITE, &request, RPC_TIMEOUT).await?;
        self.on_heartbeat(peer, response.clone()).await?;
        self.note_grant(peer, response.promised, (epoch, sent));
        Some(response)
    }

    /// Asks the witness for a lease, and optionally to promise `claim` or to accept `plan`. Returns the epoch that it has
    /// then promised, or `None` if there is no witness or no response.
    pub(super) async fn ask_witness(&self, claim: Option<Epoch>, plan: Option<&Plan>) -> Option<Epoch> {
        let witness = self.sites.gate.witness.as_ref()?.node;
        let (sent, own) = (Instant::now(), self.heartbeat_for(witness));
        let request = WitnessRequest {
            cluster: self.identity.read(|known| Some(known?.cluster))?,
            epoch: own.record.epoch,
            // A witness that lost its disk learns the epoch again from this.
            plan: plan.cloned().or(own.plan),
            claim: claim.zip(own.record.site),
            applied: own.applied.iter().map(|(shard, (at, _))| (*shard, at.index)).collect(),
        };
        let response: WitnessResponse =
            messages::call(&*self.transport, witness, messages::WITNESS, &request, RPC_TIMEOUT).await?;
        self.sites.heard.lock().witness = Some(Instant::now());
        self.note_committed(request.epoch, response.applied.into_iter());
        if let Some(plan) = &response.plan {
            self.learn_plan(plan).await?;
        }
        self.note_grant(witness, response.promised, (request.epoch, sent));
        Some(response.promised)
    }

    /// Returns whether the witness, if there is one, confirms that it can store a plan of this log version.
    pub(in crate::shards) async fn witness_supports(&self, version: u16) -> bool {
        let Some(witness) = &self.sites.gate.witness else {
            return true;
        };
        let newest = messages::call(
            &*self.transport,
            witness.node,
            messages::WITNESS_VERSION,
            &(),
            RPC_TIMEOUT,
        );
        newest.await >= Some(version)
    }

    fn note_committed(&self, epoch: Epoch, applied: impl Iterator<Item = (ShardId, u64)>) {
        let mut heard = self.sites.heard.lock();
        for (shard, index) in applied {
            let highest = heard.committed.entry((epoch, shard)).or_default();
            *highest = index.max(*highest);
        }
    }

    fn note_grant(&self, grantor: NodeId, promised: Epoch, request: (Epoch, Instant)) {
        if promised <= request.0 {
            let mut heard = self.sites.heard.lock();
            let latest = heard.grants.entry(grantor).or_insert(request);
            *latest = request.max(*latest);
        }
        self.update_lease();
    }

    fn update_lease(&self) {
        {
            // The lock orders concurrent updates.
            let heard = self.sites.heard.lock();
            let epoch = self.site_state(SiteState::epoch);
            let grants = heard.grants.iter().filter(|(_, (granted, _))| *granted == epoch);
            let grants = grants.map(|(node, (_, sent))| (*node, *sent));
            let lease = self.lease_from(epoch, &grants.chain([(self.node, Instant::now())]).collect());
            *self.sites.lease.write() = lease;
        }
        self.sites.publish_serving();
    }

    fn lease_from(&self, epoch: Epoch, grants: &BTreeMap<NodeId, Instant>) -> Lease {
        let mut sites = self.nodes_by_site();
        if self.site_state(|state| state.is_sole_site) {
            sites.retain(|site, _| site.as_deref() == self.sites.name());
        }
        let by_majority = |nodes: &BTreeSet<NodeId>| {
            let mut times: Vec<Instant> = nodes.iter().filter_map(|node| grants.get(node).copied()).collect();
            times.sort_unstable();
            times.into_iter().rev().nth(nodes.len() / 2)
        };
        let by_sites = sites.values().map(by_majority).min().flatten();
        match &self.sites.gate.witness {
            Some(_) if is_injected("cluster::site_lease_ignored") => Lease::Unlimited,
            Some(witness) => {
                let renewed = by_sites.max(grants.get(&witness.node).copied());
                renewed.map_or(Lease::None, |at| Lease::Until(epoch, at + witness.lease))
            }
            // A site that was down first gives the other one a chance to fence it.
            None if by_sites.is_none() && self.sites.started.elapsed() < RPC_TIMEOUT => Lease::None,
            None => Lease::Unlimited,
        }
    }
}
