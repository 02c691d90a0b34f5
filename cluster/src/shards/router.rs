//! Dispatches frames from other nodes to their handlers, and keeps the peer connections in sync with the memberships.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::Inner;
use crate::limits::READ_INDEX_TIMEOUT;
use crate::raft::frames::{ChangeFrame, OpenFrame, PlacementFrame, kind, pack, shard_of, unpack};
use crate::raft::missing_rows::RowGap;
use crate::shard::Replica;
use crate::sites::messages::SITE;
use crate::sites::plan::Epoch;
use crate::state_machine::ShardId;
use crate::transport::{Caller, Handler, NodeId, PeerAddress, Purpose, Reply};

/// Dispatches incoming frames from other nodes to their handlers. Frames that arrive during startup, before `bind` is
/// called, are dropped.
#[derive(Default)]
pub(super) struct Router(OnceLock<Weak<Inner>>);

impl Router {
    pub(super) fn bind(&self, inner: &Arc<Inner>) {
        let _ = self.0.set(Arc::downgrade(inner));
    }

    fn inner(&self) -> Option<Arc<Inner>> {
        self.0.get()?.upgrade().filter(|inner| !inner.stop.is_cancelled())
    }
}

/// These methods run on the [commit thread](crate::commit_thread).
impl Handler for Router {
    fn on_call(&self, from: Caller, purpose: Purpose, kind: u16, body: Bytes, reply: Reply) {
        let Some(inner) = self.inner() else {
            return;
        };
        let Some((epoch, kind, body)) = inner.sites.gate.admit(kind, body) else {
            return;
        };
        // A fenced node still sends site messages.
        if kind != SITE {
            inner.silences.heard(from.node);
        }
        match kind {
            kind::RESYNC_DATA => {
                let receiver = shard_of(&body).and_then(|shard| inner.resyncs.receiver(shard));
                if let Some(receiver) = receiver {
                    inner.tasks.spawn(async move {
                        if let Some(answer) = receiver.take(None, from.node, body).await {
                            reply.send(answer);
                        }
                    });
                }
            }
            1..100 => {
                if let Some(replica) = inner.replica_in(epoch, &body)
                    && !inner.is_stale_candidate(kind, &body)
                {
                    replica.inbound.take(from.node, kind, body, reply);
                }
            }
            // Proposals are by far the most frequent calls, so they are handled without spawning a task.
            kind::PROPOSE_MANY => {
                if let Some((shard, frames)) = unpack(&body) {
                    inner.offer(shard, frames, Box::new(move |all| reply.send(pack(shard, &all))));
                }
            }
            // This call accompanies every read round, so it is also handled inline.
            kind::PROMISED => {
                if let Some(replica) = shard_of(&body).and_then(|shard| inner.replica(shard)) {
                    reply.send(pack(replica.shard, &replica.promised_at_most()));
                }
            }
            kind::USER.. => {
                let service = inner.service.clone();
                inner
                    .tasks
                    .spawn(async move { reply.send(service.call(from.node, kind, body).await) });
            }
            _ => {
                tracing::trace!(kind, ?purpose, from = %from.node, "call");
                // Reads and failure detection are short and urgent. Other requests may wait for the disk.
                let tasks = match kind {
                    kind::READ_INDEX | kind::READ_INDEX_CONFIRMED | kind::SILENT | kind::TIME => &inner.commit_tasks,
                    _ => &inner.tasks,
                };
                let inner = inner.clone();
                tasks.spawn(async move {
                    if let Some(answer) = answer(&inner, from.node, kind, &body).await {
                        reply.send(answer);
                    }
                });
            }
        }
    }

    fn on_send(&self, from: Caller, _purpose: Purpose, kind: u16, body: Bytes) {
        let Some(inner) = self.inner() else {
            return;
        };
        match inner.sites.gate.admit(kind, body) {
            Some((epoch, kind::COMMIT, body)) => {
                if let Some(replica) = inner.replica_in(epoch, &body) {
                    replica.inbound.take_commit(&body);
                }
            }
            Some((_, kind @ kind::USER.., body)) => inner.service.deliver(from.node, kind, body),
            _ => {}
        }
    }
}

fn packed<T: Serialize>(shard: ShardId, answer: T) -> Option<Bytes> {
    Some(pack(shard, &answer))
}

async fn answer(inner: &Arc<Inner>, from: NodeId, kind: u16, body: &[u8]) -> Option<Bytes> {
    match kind {
        SITE => inner.on_site_request(from, body).await,
        kind::READ_INDEX => {
            let (shard, deadline_ms) = unpack::<u64>(body)?;
            let deadline = Instant::now() + Duration::from_millis(deadline_ms);
            packed(shard, inner.read_index_for(from, None, shard, deadline).await)
        }
        kind::READ_INDEX_CONFIRMED => {
            let (shard, promised) = unpack::<u64>(body)?;
            packed(
                shard,
                inner
                    .read_index_for(from, Some(promised), shard, Instant::now() + READ_INDEX_TIMEOUT)
                    .await,
            )
        }
        kind::SILENT => {
            let (shard, leader) = unpack::<NodeId>(body)?;
            packed(shard, inner.silences.is_silent(leader))
        }
        kind::OPEN => {
            let (shard, frame) = unpack::<OpenFrame>(body)?;
            packed(shard, inner.opened_by_peer(frame).await)
        }
        kind::CHANGE => {
            let (shard, step) = unpack::<ChangeFrame>(body)?;
            packed(shard, inner.change_here(shard, step).await)
        }
        kind::CATCH_UP => {
            let (shard, index) = unpack::<u64>(body)?;
            packed(shard, inner.catch_up_here(shard, index).await?)
        }
        kind::ROWS => {
            let (shard, gap) = unpack::<RowGap>(body)?;
            let replica = inner.replica(shard)?;
            let page = replica.export_page(from, gap).await;
            packed(shard, page.map_err(|error| error.to_string()))
        }
        kind::TIME => {
            let (shard, ()) = unpack::<()>(body)?;
            packed(shard, inner.clock.wall_ms())
        }
        kind::DISK_SPACE => {
            let (shard, ()) = unpack::<()>(body)?;
            packed(
                shard,
                !inner.disk_low.load(Ordering::Relaxed)
                    && inner.replica(shard).is_none_or(|replica| replica.is_whole()),
            )
        }
        kind::FLUSHES => {
            let (shard, ()) = unpack::<()>(body)?;
            packed(shard, inner.flushes(shard)?)
        }
        kind::VERSIONS => {
            let (shard, ()) = unpack::<()>(body)?;
            packed(shard, inner.versions.reads)
        }
        kind::DIGESTS => {
            let (shard, index) = unpack::<u64>(body)?;
            packed(shard, inner.digests_here(&*inner.replica(shard)?, index))
        }
        kind::CLUSTER => {
            let (shard, ()) = unpack::<()>(body)?;
            packed(shard, inner.identity.get().map(|known| known.cluster))
        }
        kind::ADDRESS_CHANGED => {
            let (shard, address) = unpack::<PeerAddress>(body)?;
            packed(shard, inner.on_address_announced(from, address).await)
        }
        kind::HOSTED_SHARDS => {
            let (shard, ()) = unpack::<()>(body)?;
            packed(shard, inner.held())
        }
        kind::LOAD => {
            let (shard, ()) = unpack::<()>(body)?;
            packed(shard, inner.load_reports())
        }
        kind::HEALTH => {
            let (shard, ()) = unpack::<()>(body)?;
            packed(shard, inner.health_report())
        }
        kind::PLACEMENT => {
            let (shard, what) = unpack::<PlacementFrame>(body)?;
            packed(shard, inner.place_here(shard, what).await)
        }
        kind::RESYNC => {
            let (shard, with_rows) = unpack::<bool>(body)?;
            let here = inner.clone();
            inner.spawn_maintenance(async move { here.resync(shard, with_rows).await });
            packed(shard, ())
        }
        kind::LOG_REPORT => {
            let (shard, ()) = unpack::<()>(body)?;
            packed(shard, inner.replica(shard)?.log_report(&inner.identity).await?)
        }
        kind::RESYNC_REQUEST => {
            let (shard, ()) = unpack::<()>(body)?;
            packed(shard, inner.resync_peer(shard, from).await)
        }
        _ => {
            tracing::warn!(kind, "dropping a request of an unknown kind");
            None
        }
    }
}

impl Inner {
    /// Returns the replica that a Raft frame is for, unless it has been reopened in a new epoch since the frame was
    /// admitted.
    fn replica_in(&self, epoch: Epoch, body: &[u8]) -> Option<Arc<Replica>> {
        let replica = self.replica(shard_of(body)?)?;
        self.sites.gate.is_open_to(epoch).then_some(replica)
    }

    /// Returns the nodes that this node should be connected to, with their addresses. These are the members of every
    /// shard that it hosts.
    ///
    /// While any replica is closed, abstains or has no membership yet, the nodes listed in the identity file are included too.
    fn desired_peers(&self) -> BTreeMap<NodeId, PeerAddress> {
        let known = self.identity.get();
        let mut all = BTreeMap::new();
        let replicas = self.replicas();
        let mut complete = known
            .as_ref()
            .is_some_and(|known| known.held().count() == replicas.len());
        for replica in replicas {
            let members = replica.members();
            // A replica that replays its log passes through memberships that may lack the leader.
            complete &= !members.is_empty() && !replica.abstains();
            all.extend(members);
        }
        if let Some(known) = known.filter(|_| !complete) {
            for (node, address) in known.nodes {
                all.entry(node).or_insert(address);
            }
        }
        all
    }

    /// Updates the peer connections and the stored node list to match the shards' memberships.
    pub(super) fn refresh_peers(&self) {
        let wanted = self.desired_peers();
        if let Err(error) = self.identity.change(|known| known.nodes.clone_from(&wanted)) {
            tracing::error!(%error, "failed to save the node identity");
        }
        let mut peers = wanted;
        let mut joining = self.joining.lock();
        joining.retain(|node, _| !peers.contains_key(node));
        peers.extend(joining.clone());
        drop(joining);
        self.addresses.apply_to(&mut peers);
        self.transport.set_peers(peers);
    }
}

/// Refreshes the peer connections whenever a shard's membership changes, until `stop` is canceled.
pub(super) async fn maintain_peers(inner: Arc<Inner>, stop: CancellationToken) {
    loop {
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            () = inner.opening.members_changed.notified() => inner.refresh_peers(),
        }
    }
}
