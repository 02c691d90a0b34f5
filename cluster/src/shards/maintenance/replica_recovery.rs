//! Handles replicas whose Raft core has stopped by itself.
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

/// Between two looks while something is closed.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// For asking another node who leads.
const RPC_TIMEOUT: Duration = Duration::from_secs(1);

/// Mends or gives up, until `stop`.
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
                () = tokio::time::sleep(CHECK_INTERVAL) => {}
            }
            inner.learn_leaders().await;
            if inner.disk_low.load(Ordering::Relaxed) {
                pause = RECOVERY_BACKOFF_MIN;
            } else if tried.elapsed() >= pause {
                // A file system may have other bounds than the one that is watched, so that it fails again at once.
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
                "storage has failed: this node must stop, and read again what is on its disk"
            );
            inner.broken.send_replace(Some(why));
            return;
        }
    }
}

/// Keeps this node told of who leads what is closed here, for whatever reason.
pub(crate) async fn follow_leaders(inner: Arc<Inner>) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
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

    fn closed_for(&self, why: Closed) -> Vec<ShardId> {
        let closed = self.closed.lock();
        let found = closed.iter().filter(|(_, status)| status.closed.as_ref() == Some(&why));
        found.map(|(shard, _)| *shard).collect()
    }

    /// Closes what ended for want of room, of a newer build, or by a fault of ours. Tells why the node must stop, if it must.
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
                // Opened again, it might end at the same entry for ever.
                None | Some(FailureCause::Fault) if replica.has_ended() => self.close(&replica, Closed::Fault).await,
                _ => {}
            }
        }
        match self.rows.check() {
            Err(error) if is_full(&error) => ended = self.replicas(),
            Err(error) => return Some(format!("rows: {error}")),
            Ok(()) => {}
        }
        for replica in ended {
            self.close(&replica, Closed::NoSpace).await;
        }
        None
    }

    /// Nothing of the replica runs on return.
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

    /// The same without a reason.
    pub(crate) async fn shut(&self, replica: &Replica) {
        self.replicas.write().remove(&replica.shard);
        replica.stop().await;
    }

    /// Who leads what is closed here: the others know. Clients of this node are served by way of them.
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

    /// Notes who leads a shard that has no replica here which would know.
    pub(crate) async fn is_led_by(&self, shard: ShardId, leader: Option<NodeId>) {
        // One that has opened meanwhile knows better.
        let _nothing_opens = self.opening.open_lock.lock().await;
        if !self.is_here(shard)
            && let Some(leadership) = self.leaderships.lock().get(&shard)
        {
            leadership.send_if_modified(|now| std::mem::replace(&mut now.leader, leader) != leader);
        }
    }

    /// Opens what is closed; what finds no room again stays closed. Fails when the node must stop.
    async fn open_closed(self: &Arc<Self>) -> Result<(), String> {
        let rows = self.rows.clone();
        let reopened = self.blocking.run(move || rows.reopen()).await;
        match reopened.and_then(|reopened| reopened) {
            Ok(()) => {}
            Err(error) if may_pass(&error) => {
                tracing::warn!(%error, "the rows cannot be opened again yet");
                return Ok(());
            }
            Err(error) => return Err(format!("rows: {error}")),
        }
        for shard in self.closed_for(Closed::NoSpace) {
            match self.open(shard).await {
                Ok(()) => {
                    tracing::info!(%shard, "there is room again: the replica is open");
                    self.closed.lock().remove(&shard);
                }
                Err(StartError::ResyncPending) => {
                    let closed = ShardStatus::closed(shard, Closed::Resync);
                    self.closed.lock().insert(shard, closed);
                    self.spawn_resync(shard);
                }
                Err(StartError::Storage(error)) if may_pass(&error) => {
                    tracing::warn!(%shard, %error, "the replica cannot be opened again yet");
                }
                Err(error) => return Err(format!("shard {shard}: {error}")),
            }
        }
        Ok(())
    }
}

/// No room, or somebody who still holds the files of before.
fn may_pass(error: &io::Error) -> bool {
    is_full(error) || error.kind() == io::ErrorKind::ResourceBusy
}
