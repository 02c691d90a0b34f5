//! Handles replicas whose Raft core has stopped unexpectedly.
//!
//! ```text
//!   disk full            ──► closed ──► space is available ──► rows, then replicas, reopened as after a crash
//!   unreadable data      ──► closed until a newer build runs
//!   other I/O failure    ──► the node stops, because only a restart can establish what is on disk
//!   no I/O failure       ──► a bug: closed until the node restarts
//! ```
//!
//! All replicas share one row store. If it fails, its unflushed rows are lost. All replicas are then closed, and each must replay its log
//! from its last snapshot.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::error::StartError;
use crate::limits::{RECOVERY_BACKOFF_MAX, RECOVERY_BACKOFF_MIN};
use crate::raft::failure::FailureCause;
use crate::raft::frames::{ReadResponse, kind};
use crate::shard::Replica;
use crate::shards::Inner;
use crate::state_machine::ShardId;
use crate::status::{Closed, Role, ShardStatus};
use crate::storage::is_full;
use crate::transport::NodeId;

/// The interval between checks while a replica is closed.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The timeout for asking a peer for a shard's leader.
const RPC_TIMEOUT: Duration = Duration::from_secs(1);

/// Closes failed replicas and reopens them when disk space is available. Runs until `stop` is canceled or a storage
/// failure requires the node to stop.
pub(crate) async fn recover_replicas(inner: Arc<Inner>, stop: CancellationToken) {
    let mut pause = RECOVERY_BACKOFF_MIN;
    let mut tried = Instant::now();
    loop {
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            () = inner.opening.ended.notified() => {}
        }
        let mut why = inner.close_ended().await;
        if tried.elapsed() > 2 * RECOVERY_BACKOFF_MAX {
            pause = RECOVERY_BACKOFF_MIN;
        }
        while why.is_none() && inner.waits_for_disk_space() {
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                () = crate::ticks::sleep_to_tick(CHECK_INTERVAL) => {}
            }
            inner.learn_leaders().await;
            if inner.disk_low.load(Ordering::Relaxed) {
                pause = RECOVERY_BACKOFF_MIN;
            } else if tried.elapsed() >= pause {
                // Back off, because another limit than free space, such as a quota, can make the replica fail again
                // immediately.
                pause = (2 * pause).min(RECOVERY_BACKOFF_MAX);
                tried = Instant::now();
                why = match inner.close_ended().await {
                    None => inner.open_closed().await.err(),
                    broken => broken,
                };
            }
        }
        if let Some(why) = why {
            tracing::error!(
                why,
                "storage has failed; this node must restart to reload its data from disk"
            );
            inner.broken.send_replace(Some(why));
            return;
        }
    }
}

/// Periodically refreshes the known leaders of shards that are closed or not hosted on this node, and checks the row
/// store.
pub(crate) async fn follow_leaders(inner: Arc<Inner>) {
    loop {
        crate::ticks::sleep_to_tick(CHECK_INTERVAL).await;
        // A read can fail the row store while no replica writes to it.
        if inner.rows.check().is_err_and(|error| !is_full(&error)) {
            inner.opening.ended.notify_one();
        }
        if !inner.closed.lock().is_empty() {
            inner.learn_leaders().await;
        }
        inner.learn_leaders_elsewhere().await;
    }
}

impl Inner {
    fn waits_for_disk_space(&self) -> bool {
        !self.closed_for(Closed::NoSpace).is_empty()
    }

    pub(crate) fn closed_for(&self, why: Closed) -> Vec<ShardId> {
        let closed = self.closed.lock();
        let found = closed.iter().filter(|(_, status)| status.closed.as_ref() == Some(&why));
        found.map(|(shard, _)| *shard).collect()
    }

    /// Closes the replicas that stopped because of a full disk, undecodable data or an internal error.
    ///
    /// Returns a description of the failure if it requires the whole node to stop.
    async fn close_ended(&self) -> Option<String> {
        let mut ended = Vec::new();
        for replica in self.replicas() {
            match replica.failure.cause() {
                Some(FailureCause::Full) if replica.has_ended() => ended.push(replica),
                Some(FailureCause::Unreadable(unreadable)) if replica.has_ended() => {
                    self.close(&replica, Closed::Unreadable(unreadable)).await;
                }
                Some(FailureCause::Broken(why)) if replica.has_ended() => {
                    return Some(format!("shard {}: {why}", replica.shard));
                }
                // If reopened, the replica could fail at the same entry forever.
                None | Some(FailureCause::Fault) if replica.has_ended() => self.close(&replica, Closed::Fault).await,
                _ => {}
            }
        }
        match self.rows.check() {
            Err(error) if is_full(&error) => ended = self.replicas(),
            Err(error) => return Some(format!("row store: {error}")),
            Ok(()) => {}
        }
        for replica in ended {
            self.close(&replica, Closed::NoSpace).await;
        }
        None
    }

    /// Stops a replica and records it as closed for the reason `why`. Returns once it has stopped.
    pub(crate) async fn close(&self, replica: &Replica, why: Closed) {
        tracing::error!(shard = %replica.shard, %why, "the replica is closed");
        let status = ShardStatus {
            role: Role::Stopped,
            leader: None,
            closed: Some(why),
            ..replica.status()
        };
        self.closed.lock().insert(replica.shard, status);
        self.shut(replica).await;
    }

    /// Stops a replica and removes it from the open replicas without recording it as closed.
    pub(crate) async fn shut(&self, replica: &Replica) {
        self.replicas.write().remove(&replica.shard);
        replica.stop().await;
    }

    /// Asks the peers for the leaders of the shards that are closed on this node, so that client requests can be
    /// forwarded to them.
    async fn learn_leaders(self: &Arc<Self>) {
        let closed: Vec<_> = self.closed.lock().keys().copied().collect();
        let nodes = self.identity.get().map(|known| known.nodes).unwrap_or_default();
        let others: Vec<_> = nodes.into_keys().filter(|&node| node != self.node).collect();
        for shard in closed {
            let asked = others.iter().map(|&node| async move {
                let left_ms = RPC_TIMEOUT.as_millis() as u64;
                match self
                    .ask_peer(node, shard, kind::READ_INDEX, &left_ms, RPC_TIMEOUT)
                    .await?
                {
                    ReadResponse::Index(_) => Some(node),
                    ReadResponse::NotLeader(leader) => leader.filter(|&leader| leader != self.node),
                }
            });
            let leader = join_all(asked).await.into_iter().flatten().next();
            self.is_led_by(shard, leader).await;
        }
    }

    /// Records the leader of a shard, unless this node has an open replica that tracks the leader itself.
    pub(crate) async fn is_led_by(&self, shard: ShardId, leader: Option<NodeId>) {
        // Hold the lock so that a replica cannot open concurrently and have its newer information overwritten.
        let _nothing_opens = self.opening.open_lock.lock().await;
        if !self.is_here(shard)
            && let Some(leadership) = self.leaderships.lock().get(&shard)
        {
            leadership.send_if_modified(|now| std::mem::replace(&mut now.leader, leader) != leader);
        }
    }

    /// Reopens the row store and the replicas that were closed because the disk was full.
    ///
    /// Replicas stay closed if the disk is still full. An error means that the node must stop.
    async fn open_closed(self: &Arc<Self>) -> Result<(), String> {
        let rows = self.rows.clone();
        let reopened = self.blocking.run(move || rows.reopen()).await;
        match reopened.and_then(|reopened| reopened) {
            Ok(()) => {}
            Err(error) if may_pass(&error) => {
                tracing::warn!(%error, "cannot reopen the row store yet; will retry");
                return Ok(());
            }
            Err(error) => return Err(format!("row store: {error}")),
        }
        for shard in self.closed_for(Closed::NoSpace) {
            match self.open(shard).await {
                Ok(()) => {
                    tracing::info!(%shard, "reopened the replica now that disk space is available");
                    self.closed.lock().remove(&shard);
                }
                Err(StartError::ResyncPending) => {
                    let closed = ShardStatus::closed(shard, Closed::Resync);
                    self.closed.lock().insert(shard, closed);
                    self.spawn_resync(shard);
                }
                Err(StartError::Storage(error)) if may_pass(&error) => {
                    tracing::warn!(%shard, %error, "cannot reopen the replica yet; will retry");
                }
                Err(error) => return Err(format!("shard {shard}: {error}")),
            }
        }
        Ok(())
    }
}

/// Returns whether an error is transient: the disk is full, or the files are still in use.
fn may_pass(error: &io::Error) -> bool {
    is_full(error) || error.kind() == io::ErrorKind::ResourceBusy
}
