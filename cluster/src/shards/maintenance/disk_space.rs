//! Monitors free space on the data directory's disk.
//!
//! A node that is low on space leads a shard only when no other node can. It transfers leadership of its shards and
//! lets other nodes start elections first. If it still ends up as leader, it rejects client writes. It continues to
//! replicate, vote and serve reads.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use metrics::gauge;
use serde::de::DeserializeOwned;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::environment::disk;
use crate::failpoints::is_set;
use crate::limits::{
    DISK_CHECK_INTERVAL, DISK_LOW_ELECTION_DELAY, DISK_USAGE_INTERVAL, disk_low_bytes, disk_recovered_bytes,
};
use crate::raft::frames::kind;
use crate::shard::{Replica, TransferReason};
use crate::shards::{Inner, LEADERSHIP_TRANSFER_TIMEOUT};
use crate::state_machine::ShardId;
use crate::transport::NodeId;

/// A failpoint that makes the disk seem nearly full.
const LOW: &str = "disk::low";

/// The total size of a file system and the space that is available to this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct DiskSpace {
    free_bytes: u64,
    total_bytes: u64,
}

impl DiskSpace {
    fn of(dir: &Path) -> std::io::Result<Self> {
        let found = rustix::fs::statvfs(dir)?;
        Ok(Self {
            free_bytes: found.f_bavail.saturating_mul(found.f_frsize),
            total_bytes: found.f_blocks.saturating_mul(found.f_frsize),
        })
    }

    /// Returns whether free space is below the low-space threshold. If `was_low`, the threshold is 50% higher to
    /// prevent flapping.
    fn is_low(self, was_low: bool) -> bool {
        let mark = disk_low_bytes(self.total_bytes);
        self.free_bytes < if was_low { disk_recovered_bytes(mark) } else { mark }
    }
}

/// Checks the free disk space every [`DISK_CHECK_INTERVAL`] until `stop` is canceled. While space is low, this node
/// avoids leading shards.
pub(crate) async fn watch(inner: Arc<Inner>, dir: PathBuf, stop: CancellationToken) {
    let mut leaderless: Vec<(ShardId, Instant)> = Vec::new();
    let mut counted: Option<Instant> = None;
    loop {
        let looked = {
            let dir = dir.clone();
            inner.blocking.run(move || DiskSpace::of(&dir)).await
        };
        match looked.and_then(|room| room) {
            Ok(room) => inner.record_disk_space(room),
            Err(error) => tracing::warn!(%error, "cannot determine the free disk space"),
        }
        if counted.is_none_or(|at| at.elapsed() >= DISK_USAGE_INTERVAL) {
            counted = Some(Instant::now());
            inner.count_bytes(&dir).await;
        }
        inner.allow_elections(&mut leaderless);
        inner.step_down_or_reject().await;
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            () = crate::ticks::sleep_to_tick(DISK_CHECK_INTERVAL) => {}
        }
    }
}

impl Inner {
    fn record_disk_space(&self, room: DiskSpace) {
        gauge!("kaiwa_storage_free_bytes").set(room.free_bytes as f64);
        self.opening.free_bytes.store(room.free_bytes, Ordering::Relaxed);
        let was_low = self.disk_low.load(Ordering::Relaxed);
        let is_low = room.is_low(was_low) || is_set(LOW);
        self.disk_low.store(is_low, Ordering::Relaxed);
        match (was_low, is_low) {
            (false, true) => tracing::error!(free_bytes = room.free_bytes, "the disk is nearly full"),
            (true, false) => tracing::info!(free_bytes = room.free_bytes, "the disk has enough free space again"),
            _ => {}
        }
    }

    /// Measures the disk space used by logs, snapshots and the key-value store, and publishes it as a metric.
    async fn count_bytes(&self, data: &Path) {
        let data = data.to_owned();
        if let Ok(kinds) = self.blocking.run(move || disk::bytes_by_kind(&data)).await {
            for (kind, bytes) in kinds {
                gauge!("kaiwa_storage_bytes", "kind" => kind).set(bytes as f64);
            }
        }
    }

    /// Enables or disables elections on each replica. While disk space is low, a replica starts one only if its shard
    /// has been leaderless for a while.
    fn allow_elections(&self, leaderless: &mut Vec<(ShardId, Instant)>) {
        let is_low = self.disk_low.load(Ordering::Relaxed);
        let replicas = self.replicas();
        leaderless.retain(|(shard, _)| {
            let led = |replica: &Arc<Replica>| replica.shard == *shard && replica.leader().is_some();
            !replicas.iter().any(led)
        });
        for replica in replicas {
            if replica.leader().is_none() && leaderless.iter().all(|(shard, _)| *shard != replica.shard) {
                leaderless.push((replica.shard, Instant::now()));
            }
            let since = leaderless.iter().find(|(shard, _)| *shard == replica.shard);
            let long = since.is_some_and(|(_, since)| since.elapsed() >= DISK_LOW_ELECTION_DELAY);
            replica
                .raft
                .runtime_config()
                .elect(replica.may_campaign() && (!is_low || long));
        }
    }

    /// Transfers leadership of this node's shards to other nodes if its disk is nearly full. If no node can take over a
    /// shard, that shard rejects client commands.
    async fn step_down_or_reject(&self) {
        let is_low = self.disk_low.load(Ordering::Relaxed);
        for replica in self.replicas() {
            let mut refuses = is_low && replica.leader() == Some(self.node);
            if refuses && let Some(to) = self.successor_with_disk_space(&replica).await {
                tracing::warn!(shard = %replica.shard, %to, "the disk is nearly full; transferring leadership");
                refuses = !replica
                    .transfer_leadership(
                        to,
                        TransferReason::NoSpace,
                        Instant::now() + LEADERSHIP_TRANSFER_TIMEOUT,
                    )
                    .await;
            }
            let refused = replica.refuses_clients.swap(refuses, Ordering::Relaxed);
            if refuses && !refused {
                tracing::error!(shard = %replica.shard, "the disk is nearly full and no other node can lead; rejecting client commands");
            }
        }
    }

    async fn successor_with_disk_space(&self, replica: &Replica) -> Option<NodeId> {
        let answers = self.ask_successors::<bool>(replica, kind::DISK_SPACE).await;
        answers
            .into_iter()
            .find(|&(_, has_disk_space)| has_disk_space)
            .map(|(peer, _)| peer)
    }

    /// Queries the shard's other voters and returns the responses received, in the order of [`Replica::successors`].
    pub(crate) async fn ask_successors<T: DeserializeOwned>(&self, replica: &Replica, kind: u16) -> Vec<(NodeId, T)> {
        let asked = replica.successors().into_iter().map(|peer| async move {
            let answer = self
                .ask_peer(peer, replica.shard, kind, &(), Duration::from_secs(1))
                .await?;
            Some((peer, answer))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn low(free_bytes: u64, total_bytes: u64, was_low: bool) -> bool {
        DiskSpace {
            free_bytes,
            total_bytes,
        }
        .is_low(was_low)
    }

    #[test]
    fn low_space_threshold_is_a_clamped_fraction_of_the_disk() {
        // On a small disk, the minimum threshold applies.
        assert!(low((64 << 20) - 1, 256 << 20, false));
        assert!(!low(64 << 20, 256 << 20, false));
        // On a typical disk, the threshold is 1%.
        assert!(low((50 << 30) / 100 - 1, 50 << 30, false));
        assert!(!low((50 << 30) / 100, 50 << 30, false));
        // On a large disk, the maximum applies, because 1% would exceed a week of writes.
        assert!(low((1 << 30) - 1, 10 << 40, false));
        assert!(!low(1 << 30, 10 << 40, false));
    }

    #[test]
    fn low_space_threshold_has_hysteresis() {
        assert!(!low(80 << 20, 256 << 20, false));
        assert!(low(80 << 20, 256 << 20, true));
        assert!(!low(96 << 20, 256 << 20, true));
    }

    #[test]
    fn disk_space_is_read_from_an_existing_directory() {
        let dir = tempfile::tempdir().unwrap();
        let room = DiskSpace::of(dir.path()).unwrap();
        assert!(room.free_bytes > 0 && room.free_bytes <= room.total_bytes, "{room:?}");
        assert!(DiskSpace::of(&dir.path().join("none")).is_err());
    }
}
