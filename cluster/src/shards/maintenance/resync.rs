//! Rebuilds a replica whose state differs from the majority's, or that has lost its snapshots or rows.
//!
//! ```text
//!   diverged replica: closed ──► is there a leader? ── no ──► reopened unchanged: its vote is needed, and the next leader detects it again
//!                                      │ yes
//!                                      ▼
//!         marker written to disk ──► snapshots set aside, rows cleared ──► state requested from the leader
//!                                                                                     │
//!         reopened, replays its own log ◄── marker removed ◄── rows and a new snapshot received
//! ```
//!
//! The vote and the log are kept, so the replica keeps its Raft promises. Only data derived from the log is rebuilt. Meanwhile the replica
//! neither votes nor accepts entries, like a node that restarts. After a crash, the marker makes it resume the rebuild.
//!
//! Every replica's state is committed, so any other can send it if the shard has no leader, as when two are damaged.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use openraft::async_runtime::WatchReceiver;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::environment::{Resync, SnapshotFiles};
use crate::error::StartError;
use crate::limits::{RECOVERY_BACKOFF_MAX, RECOVERY_BACKOFF_MIN, RESYNC_BACKOFF};
use crate::raft::frames::{FlushesResponse, kind, pack, unpack};
use crate::raft::network::transfer::{self, Receiver};
use crate::raft::{LogId, Snapshot};
use crate::shard::Replica;
use crate::shards::Inner;
use crate::state_machine::ShardId;
use crate::status::{Closed, ShardStatus};
use crate::transport::{NodeId, Purpose};

/// The timeout for a complete state transfer. It is generous because each chunk has its own timeout and a broken
/// connection fails the call.
const RESYNC_TIMEOUT: Duration = Duration::from_secs(24 * 3_600);
/// The timeout for building a new snapshot.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(300);
/// The interval at which a snapshot is requested again, because requests are ignored while another snapshot is being
/// written.
const SNAPSHOT_REQUEST_INTERVAL: Duration = Duration::from_secs(5);
/// How long a diverged replica stays closed while its shard has no leader. It is then reopened, because its vote may be
/// needed to elect one.
const LEADERLESS: Duration = Duration::from_secs(5);
/// The timeout for a peer to report how much it has applied.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);
/// The polling interval while waiting for a leader or for pending writes.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The state of the replica rebuilds (resyncs) on this node.
#[derive(Default)]
pub(crate) struct Resyncs {
    in_progress: Mutex<BTreeSet<ShardId>>,
    /// For each shard, when its replica's most recent rebuild started or finished.
    at: Mutex<BTreeMap<ShardId, Instant>>,
    /// For each replica that is being rebuilt, the handler that receives the leader's snapshot and rows.
    receivers: Mutex<BTreeMap<ShardId, Arc<Receiver>>>,
}

impl Resyncs {
    /// Tries to claim exclusive access to a replica's files until [`Self::end`] is called. Returns `false` if another
    /// task has it.
    pub(crate) fn begin(&self, shard: ShardId) -> bool {
        self.in_progress.lock().insert(shard)
    }

    pub(crate) fn end(&self, shard: ShardId) {
        self.in_progress.lock().remove(&shard);
    }

    /// Returns the handler that receives the leader's state while the replica of `shard` is being rebuilt, or `None` if
    /// no transfer is in progress.
    pub(crate) fn receiver(&self, shard: ShardId) -> Option<Arc<Receiver>> {
        self.receivers.lock().get(&shard).cloned()
    }
}

impl Inner {
    /// Closes a replica that has diverged from the majority and starts rebuilding it from the leader. If `with_rows` is
    /// set, its rows in the key-value store are rebuilt too.
    pub(crate) async fn resync(self: &Arc<Self>, shard: ShardId, with_rows: bool) {
        let Some(replica) = self.replica(shard) else {
            return;
        };
        self.close(&replica, Closed::Resync).await;
        replica.until_unused().await;
        let last = self.resyncs.at.lock().insert(shard, Instant::now());
        let pause = last
            .and_then(|last| RESYNC_BACKOFF.checked_sub(last.elapsed()))
            .unwrap_or_default();
        if !pause.is_zero() {
            let wait_s = pause.as_secs();
            tracing::error!(%shard, wait_s, "the replica has diverged again; check this node's hardware and build");
        }
        if self.is_led_for(shard, pause).await {
            let what = if with_rows { Resync::StateAndRows } else { Resync::State };
            let open = self.opening.snapshots.clone();
            match self
                .blocking
                .run(move || open(shard)?.mark_resync_pending(what))
                .await
                .and_then(|noted| noted)
            {
                Ok(()) => return self.spawn_resync(shard),
                Err(error) => tracing::error!(%shard, %error, "cannot start rebuilding the replica"),
            }
        }
        // The replica's data is still unchanged.
        tracing::warn!(%shard, "reopening the diverged replica unchanged until a leader can rebuild it");
        match self.open(shard).await {
            Ok(()) => drop(self.closed.lock().remove(&shard)),
            Err(error) => _ = self.broken.send_replace(Some(format!("shard {shard}: {error}"))),
        }
    }

    /// Waits until `pause` has elapsed and another node leads the shard, then returns `true`. Returns `false` early if
    /// the shard has had no leader for the `LEADERLESS` timeout.
    async fn is_led_for(&self, shard: ShardId, pause: Duration) -> bool {
        let (until, mut led) = (Instant::now() + pause, None);
        loop {
            let now = Instant::now();
            match self.leader_elsewhere(shard) {
                Some(_) if now >= until => return true,
                Some(_) => led = Some(now),
                None if now.duration_since(*led.get_or_insert(now)) >= LEADERLESS => return false,
                None => {}
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    fn leader_elsewhere(&self, shard: ShardId) -> Option<NodeId> {
        let leaderships = self.leaderships.lock();
        let leader = leaderships.get(&shard)?.borrow().leader;
        leader.filter(|&leader| leader != self.node)
    }

    /// Rebuilds a closed replica in the background and then opens it. Does nothing if another task is already working
    /// on its files.
    pub(crate) fn spawn_resync(self: &Arc<Self>, shard: ShardId) {
        if !self.resyncs.begin(shard) {
            return;
        }
        let inner = self.clone();
        self.spawn_maintenance(async move {
            inner.run_resync(shard).await;
            inner.resyncs.end(shard);
        });
    }

    async fn run_resync(self: &Arc<Self>, shard: ShardId) {
        let mut pause = RECOVERY_BACKOFF_MIN;
        while self.replica(shard).is_none() {
            match self.try_resync(shard).await {
                Ok(()) => {
                    self.resyncs.at.lock().insert(shard, Instant::now());
                    tracing::info!(%shard, "rebuilt and opened the replica");
                    return;
                }
                Err(StartError::Unreadable(unreadable)) => {
                    tracing::error!(%shard, why = %unreadable, "cannot open the replica");
                    let closed = ShardStatus::closed(shard, Closed::Unreadable(unreadable));
                    self.closed.lock().insert(shard, closed);
                    return;
                }
                Err(error) => tracing::warn!(%shard, %error, "failed to rebuild the replica; will retry"),
            }
            tokio::time::sleep(pause).await;
            pause = (2 * pause).min(RECOVERY_BACKOFF_MAX);
        }
    }

    async fn try_resync(self: &Arc<Self>, shard: ShardId) -> Result<(), StartError> {
        let (open, rows) = (self.opening.snapshots.clone(), self.rows.clone());
        let prepare = move || {
            let snapshots = open(shard)?;
            let what = snapshots.is_resync_pending()?;
            if what == Some(Resync::StateAndRows) {
                rows.clear(shard)?;
                // Rows received from now on are correct, so a retry after an interruption can keep them.
                snapshots.mark_resync_pending(Resync::State)?;
            }
            io::Result::Ok((snapshots, what.is_some()))
        };
        let (snapshots, awaits) = self.blocking.run(prepare).await??;
        if awaits {
            self.take_state(shard, snapshots.clone()).await?;
            self.blocking.run(move || snapshots.mark_resynced()).await??;
        }
        self.open(shard).await?;
        self.closed.lock().remove(&shard);
        Ok(())
    }

    /// Fetches the leader's snapshot and rows into the storage of a closed replica.
    async fn take_state(&self, shard: ShardId, snapshots: Arc<dyn SnapshotFiles>) -> io::Result<()> {
        let receiver = Receiver::new(shard, self.rows.clone(), snapshots.clone(), self.blocking);
        // The replica finds out from the row store which rows it lacks when it opens.
        let is_allowed = self.may_copy_rows_later();
        let receiver = Arc::new(receiver.with_rows_later(Default::default(), move || is_allowed));
        self.resyncs.receivers.lock().insert(shard, receiver.clone());
        let asked = self.request_resync(shard).await;
        self.resyncs.receivers.lock().remove(&shard);
        // A chunk whose sender has timed out may still be being written.
        while Arc::strong_count(&receiver) > 1 {
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
        asked?;
        match snapshots.newest()? {
            Some(_) => Ok(()),
            None => Err(io::Error::other("the leader's state transfer was incomplete")),
        }
    }

    /// Returns the shard's leader or, if there is none for a while, the peers in order of how much they have applied.
    async fn resync_sources(&self, shard: ShardId) -> Vec<NodeId> {
        if self.is_led_for(shard, Duration::ZERO).await {
            return Vec::from_iter(self.leader_elsewhere(shard));
        }
        let others = self.all_nodes().into_iter().filter(|&node| node != self.node);
        let asked = others.map(|node| async move {
            let report: FlushesResponse = self.ask_peer(node, shard, kind::FLUSHES, &(), REPORT_TIMEOUT).await?;
            Some((report.applied, node))
        });
        let ranked: BTreeSet<(u64, NodeId)> = join_all(asked).await.into_iter().flatten().collect();
        ranked.into_iter().rev().map(|(_, node)| node).collect()
    }

    /// Asks one source after another, because a replica that lacks rows or is no member refuses.
    async fn request_resync(&self, shard: ShardId) -> io::Result<()> {
        let mut result = Err(io::Error::other("no other node has an open replica to copy"));
        for source in self.resync_sources(shard).await {
            result = self.request_resync_from(shard, source).await;
            if result.is_ok() {
                break;
            }
        }
        result
    }

    async fn request_resync_from(&self, shard: ShardId, source: NodeId) -> io::Result<()> {
        let question = pack(shard, &());
        let asked = self.transport.call(
            source,
            Purpose::Snapshots,
            kind::RESYNC_REQUEST,
            question,
            RESYNC_TIMEOUT,
        );
        let answer = asked.await.map_err(io::Error::other)?;
        match unpack::<Result<(), String>>(&answer) {
            Some((_, Ok(()))) => Ok(()),
            Some((_, Err(why))) => Err(io::Error::other(why)),
            None => Err(io::Error::other("cannot decode the leader's response")),
        }
    }

    /// Sends a current snapshot and any missing rows to `peer`, which is rebuilding its replica. Fails if this node has
    /// no open replica.
    pub(crate) async fn resync_peer(&self, shard: ShardId, peer: NodeId) -> Result<(), String> {
        let replica = self.replica(shard).filter(|replica| replica.is_member());
        let replica = replica.ok_or("this node has no open replica of the shard")?;
        // The snapshot must cover every entry that the peer has purged from its log.
        let applied = replica.mark.borrow().index;
        let snapshot = replica.fresh_snapshot(applied).await?;
        let vote = replica.raft.server_metrics().borrow_watched().vote;
        let sent = transfer::send_for_resync(&replica.links, peer, vote, snapshot).await;
        sent.map_err(|error| error.to_string())
    }
}

impl Replica {
    /// Returns a snapshot that covers the log at least up to index `at_least`, building one if necessary.
    pub(crate) async fn fresh_snapshot(&self, at_least: u64) -> Result<Snapshot, String> {
        let until = Instant::now() + SNAPSHOT_TIMEOUT;
        let is_new = |at: Option<LogId>| at.is_some_and(|at| at.index >= at_least);
        while !is_new(self.raft.metrics().borrow_watched().snapshot) {
            let asked = self.raft.trigger().snapshot().await;
            asked.map_err(|error| error.to_string())?;
            let taken = self.raft.wait(Some(SNAPSHOT_REQUEST_INTERVAL));
            match taken
                .metrics(|now| is_new(now.snapshot), "an up-to-date snapshot")
                .await
            {
                Err(error) if Instant::now() >= until => return Err(error.to_string()),
                _ => {}
            }
        }
        let snapshot = self.raft.get_snapshot().await.map_err(|error| error.to_string())?;
        snapshot.ok_or_else(|| "the leader has no snapshot to send".to_owned())
    }
}
