//! Runs [`crate::sites`] on a node.

mod heartbeats;
mod participant;
mod promotion;
mod standby;
mod status;
mod switchover;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use parking_lot::{Mutex, RwLock};
use serde::de::DeserializeOwned;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::Inner;
use crate::codec;
use crate::config::{Config, SiteConfig};
use crate::error::StartError;
use crate::sites::gate::{EpochGate, GateState};
use crate::sites::messages::{self, Heartbeat, Request};
use crate::sites::plan::Epoch;
use crate::sites::state::SiteState;
use crate::sites::{ShardReplication, SiteError};
use crate::state_machine::ShardId;
use crate::transport::{NodeId, Transport};

/// The interval between site heartbeats, and between the checks of the other site tasks.
const INTERVAL: Duration = Duration::from_millis(250);
/// The timeout of a site message. A peer counts as unreachable after this much silence.
const RPC_TIMEOUT: Duration = Duration::from_secs(2);
const LEASE_MIN: Duration = Duration::from_secs(1);

/// For how long a node may acknowledge requests.
#[derive(Clone, Copy)]
enum Lease {
    None,
    Until(Epoch, Instant),
    Unlimited,
}

/// What a node has heard from its peers and the witness since it started.
#[derive(Default)]
struct Heard {
    peers: BTreeMap<NodeId, (Instant, Heartbeat)>,
    witness: Option<Instant>,
    /// The epoch and the send time of the latest request that each peer or the witness granted.
    grants: BTreeMap<NodeId, (Epoch, Instant)>,
    /// The highest index of each shard that any node is known to have applied.
    committed: BTreeMap<(Epoch, ShardId), u64>,
}

/// The volatile site state of a node.
pub(super) struct Sites {
    pub(super) config: Option<SiteConfig>,
    pub(super) gate: Arc<EpochGate>,
    /// Follows [`Self::permit`], for tasks that must stop without it.
    pub(super) serving: watch::Sender<bool>,
    lease: RwLock<Lease>,
    heard: Mutex<Heard>,
    /// The replication of the shards that this node leads.
    led: Mutex<BTreeMap<ShardId, ShardReplication>>,
    /// Held while the phase changes, so that the replicas are closed whenever the epoch does.
    transition: tokio::sync::Mutex<()>,
    phase_changed: Notify,
    /// Held by the coordinator of a promotion.
    promoting: tokio::sync::Mutex<()>,
    started: Instant,
}

impl Sites {
    pub(super) fn validate(config: &Config) -> Result<(), StartError> {
        let problem = match config.site.as_ref().map(|site| (&site.name, &site.witness)) {
            Some((name, _)) if name.is_empty() => "the site's name is empty",
            Some((_, Some(witness))) if witness.node == config.node => "the witness has this node's ID",
            Some((_, Some(witness))) if witness.lease < LEASE_MIN => "the site's lease is shorter than one second",
            _ => return Ok(()),
        };
        Err(StartError::Config(problem.into()))
    }

    pub(super) fn new(config: Option<SiteConfig>, transport: Arc<dyn Transport>) -> Self {
        Self {
            gate: Arc::new(EpochGate {
                transport,
                witness: config.as_ref().and_then(|site| site.witness.clone()),
                state: RwLock::default(),
            }),
            serving: watch::channel(config.is_none()).0,
            lease: RwLock::new(if config.is_none() {
                Lease::Unlimited
            } else {
                Lease::None
            }),
            config,
            heard: Mutex::default(),
            led: Mutex::default(),
            transition: tokio::sync::Mutex::default(),
            phase_changed: Notify::new(),
            promoting: tokio::sync::Mutex::default(),
            started: Instant::now(),
        }
    }

    /// Returns the epoch in which this node may acknowledge a request right now, if any.
    pub(super) fn permit(&self) -> Option<Epoch> {
        let epoch = {
            let gate = self.gate.state.read();
            (!gate.is_closed).then(|| gate.epoch.unwrap_or_default())?
        };
        match *self.lease.read() {
            Lease::None => None,
            Lease::Until(granted, until) => (granted == epoch && Instant::now() < until).then_some(epoch),
            Lease::Unlimited => Some(epoch),
        }
    }

    fn publish_serving(&self) {
        self.serving.send_if_modified(|serving| {
            let was_serving = std::mem::replace(serving, self.permit().is_some());
            match (was_serving, *serving) {
                (true, false) => {
                    tracing::error!("this node stopped serving: its site lease expired, or a site is being promoted")
                }
                (false, true) => tracing::info!("this node's site may serve requests"),
                _ => {}
            }
            was_serving != *serving
        });
    }

    fn name(&self) -> Option<&str> {
        self.config.as_ref().map(|site| site.name.as_str())
    }

    /// Returns whether `node` is known to be at another site than this node.
    pub(super) fn is_remote(&self, node: NodeId) -> bool {
        self.gate.state.read().remote.contains(&node)
    }
}

fn interrupted(reason: impl ToString) -> SiteError {
    SiteError::Interrupted(reason.to_string())
}

impl Inner {
    pub(super) fn start_site_tasks(self: &Arc<Self>) {
        if self.sites.config.is_some() {
            self.spawn_maintenance(heartbeats::run(self.clone()));
            self.spawn_maintenance(participant::follow_phase(self.clone()));
            self.spawn_maintenance(participant::rejoin_shards(self.clone()));
            self.spawn_maintenance(standby::measure(self.clone()));
            self.spawn_maintenance(switchover::finish_interrupted(self.clone()));
        }
    }

    /// Reads the durable site state. `read` must not use the identity.
    pub(super) fn site_state<T>(&self, read: impl FnOnce(&SiteState) -> T) -> T {
        self.identity.read(|known| match known {
            Some(known) => read(&known.sites),
            None => read(&SiteState::default()),
        })
    }

    fn change_site_state<T>(&self, change: impl FnOnce(&mut SiteState) -> T) -> io::Result<T> {
        let changed = self.identity.change(|known| change(&mut known.sites))?;
        self.update_gate();
        changed.ok_or_else(|| io::Error::other("the node does not belong to a cluster"))
    }

    /// Copies the durable site state to the gate.
    pub(super) fn update_gate(&self) {
        self.identity.read(|known| {
            let Some(known) = known else { return };
            let peers = known.sites.peers.iter();
            let remote = peers.filter(|(_, peer)| {
                self.sites
                    .name()
                    .zip(peer.site.as_deref())
                    .is_some_and(|(own, other)| own != other)
            });
            *self.sites.gate.state.write() = GateState {
                epoch: Some(known.sites.epoch()),
                is_closed: known.sites.closed().is_some(),
                remote: remote.map(|(node, _)| *node).collect(),
            };
        });
        self.sites.publish_serving();
    }

    pub(super) fn site_of(&self, node: NodeId) -> Option<String> {
        match node == self.node {
            true => self.sites.name().map(str::to_owned),
            false => self.site_state(|state| state.peers.get(&node)?.site.clone()),
        }
    }

    pub(super) fn all_nodes(&self) -> BTreeSet<NodeId> {
        let nodes = self.identity.read(|known| Some(known?.nodes.keys().copied().collect()));
        nodes.unwrap_or_default()
    }

    /// Returns the nodes of each site, except non-voting ones. Those without a known site are under `None`.
    pub(super) fn nodes_by_site(&self) -> BTreeMap<Option<String>, BTreeSet<NodeId>> {
        let mut sites: BTreeMap<_, BTreeSet<NodeId>> = BTreeMap::new();
        for node in self.all_nodes().into_iter().filter(|&node| !self.is_non_voting(node)) {
            sites.entry(self.site_of(node)).or_default().insert(node);
        }
        sites
    }

    /// Sends `request` to each of `nodes`, which may include this one, and returns the responses that arrive in time.
    async fn ask_sites<T: DeserializeOwned>(
        self: &Arc<Self>,
        nodes: &BTreeSet<NodeId>,
        request: &Request,
        timeout: Duration,
    ) -> BTreeMap<NodeId, T> {
        let asked = nodes.iter().map(|&node| async move {
            if node != self.node {
                return Some((
                    node,
                    messages::call(&*self.transport, node, messages::SITE, request, timeout).await?,
                ));
            }
            // A task, because a transition must not be canceled with its caller.
            let (inner, body) = (self.clone(), codec::encode(request));
            let response = self
                .tasks
                .spawn(async move { inner.on_site_request(node, &body).await });
            let response = tokio::time::timeout(timeout, response).await.ok()?.ok()??;
            Some((node, messages::decode(&response)?))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    pub(super) async fn on_site_request(self: &Arc<Self>, from: NodeId, body: &[u8]) -> Option<Bytes> {
        Some(match messages::decode(body)? {
            Request::Heartbeat(heartbeat) => {
                self.on_heartbeat(from, *heartbeat).await?;
                codec::encode(&self.heartbeat_for(from))
            }
            Request::Available => codec::encode(&self.available_here().await),
            Request::Freeze(epoch) => codec::encode(&self.freeze(epoch).await.map_err(|error| error.to_string())),
            Request::Rejoin => codec::encode(&self.mark_for_rejoin().ok()?),
            Request::IsOnStandby(epoch, shard, index) => {
                codec::encode(&(self.is_on_standby(shard, index) && self.sites.gate.is_open_to(epoch)))
            }
            Request::LostLogs => codec::encode(&self.lost_logs().await),
        })
    }
}
