//! Rebuilds a replica whose state differs from the majority's.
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

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::environment::{Resync, SnapshotFiles};
use crate::error::StartError;
use crate::limits::{RECOVERY_BACKOFF_MAX, RECOVERY_BACKOFF_MIN, RESYNC_BACKOFF};
use crate::raft::frames::{kind, pack, unpack};
use crate::raft::network::transfer::Receiver;
use crate::raft::network::{Links, transfer};
use crate::raft::{LogId, Snapshot};
use crate::shard::Replica;
use crate::shards::Inner;
use crate::state_machine::ShardId;
use crate::status::{Closed, ShardStatus};
use crate::transport::{NodeId, Purpose};

/// For all of a state and its rows; each piece has a deadline of its own, and a link that breaks ends the call.
const RESYNC_TIMEOUT: Duration = Duration::from_secs(24 * 3_600);
/// For the leader's new snapshot.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(300);
/// Between two requests for one: none is taken while another is being written.
const SNAPSHOT_REQUEST_INTERVAL: Duration = Duration::from_secs(5);
/// Without a leader for so long, a closed replica may be the one that the others need for one.
const LEADERLESS: Duration = Duration::from_secs(5);
/// Between two looks at what has to end by itself.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Replicas of this node that are filled anew.
#[derive(Default)]
pub(crate) struct Resyncs {
    in_progress: Mutex<BTreeSet<ShardId>>,
    /// When that began, or ended, last.
    at: Mutex<BTreeMap<ShardId, Instant>>,
    /// Takes the leader's state.
    receivers: Mutex<BTreeMap<ShardId, Arc<Receiver>>>,
}

impl Resyncs {
    /// Whether nobody works on the files of this replica. If so the caller does, until [`Self::end`].
    pub(crate) fn begin(&self, shard: ShardId) -> bool {
        self.in_progress.lock().insert(shard)
    }

    pub(crate) fn end(&self, shard: ShardId) {
        self.in_progress.lock().remove(&shard);
    }

    /// What takes the pieces of a state for a replica, if it is filled now.
    pub(crate) fn receiver(&self, shard: ShardId) -> Option<Arc<Receiver>> {
        self.receivers.lock().get(&shard).cloned()
    }
}

impl Inner {
    /// The majority says that this node's replica has diverged.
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
            tracing::error!(%shard, wait_s, "the replica has diverged again: something is wrong with this node or its build");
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
                Err(error) => tracing::error!(%shard, %error, "the replica cannot be filled anew now"),
            }
        }
        // Nothing of it was touched.
        tracing::warn!(%shard, "the replica opens as it was, until there is a leader to fill it");
        match self.open(shard).await {
            Ok(()) => drop(self.closed.lock().remove(&shard)),
            Err(error) => _ = self.broken.send_replace(Some(format!("shard {shard}: {error}"))),
        }
    }

    /// Whether others have a leader now, and until a pause is over.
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

    /// Fills a closed replica in the background, and opens it. One at a time for each shard.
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
                    tracing::info!(%shard, "the replica was filled anew and is open");
                    return;
                }
                Err(StartError::Unreadable(unreadable)) => {
                    tracing::error!(%shard, why = %unreadable, "the replica stays closed");
                    let closed = ShardStatus::closed(shard, Closed::Unreadable(unreadable));
                    self.closed.lock().insert(shard, closed);
                    return;
                }
                Err(error) => tracing::warn!(%shard, %error, "the replica is not filled yet"),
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
                // What comes from now on is right: an attempt that is cut short need not begin with nothing.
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

    /// Everything that the leader has, into the files of a closed replica.
    async fn take_state(&self, shard: ShardId, snapshots: Arc<dyn SnapshotFiles>) -> io::Result<()> {
        let receiver = Arc::new(Receiver::new(Links {
            awaited: Default::default(),
            shard,
            transport: self.transport.clone(),
            rows: self.rows.clone(),
            snapshots: snapshots.clone(),
            blocking: self.blocking,
            streams: self.opening.streams.clone(),
        }));
        self.resyncs.receivers.lock().insert(shard, receiver.clone());
        let asked = self.request_resync(shard).await;
        self.resyncs.receivers.lock().remove(&shard);
        // A piece that nobody waits for any more may still be written.
        while Arc::strong_count(&receiver) > 1 {
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
        asked?;
        match snapshots.newest()? {
            Some(_) => Ok(()),
            None => Err(io::Error::other("the leader sent less than all of it")),
        }
    }

    async fn request_resync(&self, shard: ShardId) -> io::Result<()> {
        let leader = self
            .leader_elsewhere(shard)
            .ok_or_else(|| io::Error::other("no leader is known"))?;
        let question = pack(shard, &());
        let asked = self.transport.call(
            leader,
            Purpose::Snapshots,
            kind::RESYNC_REQUEST,
            question,
            RESYNC_TIMEOUT,
        );
        let answer = asked.await.map_err(io::Error::other)?;
        match unpack::<Result<(), String>>(&answer) {
            Some((_, Ok(()))) => Ok(()),
            Some((_, Err(why))) => Err(io::Error::other(why)),
            None => Err(io::Error::other("an unreadable answer")),
        }
    }

    /// On the leader: sends a snapshot of now, and the rows that the other lacks.
    pub(crate) async fn resync_peer(&self, shard: ShardId, peer: NodeId) -> Result<(), String> {
        let replica = self.replica(shard).filter(|replica| self.leads(replica));
        let replica = replica.ok_or("not the leader")?;
        // Not older than anything that the other has purged from its log.
        let applied = replica.mark.borrow().index;
        let snapshot = replica.fresh_snapshot(applied).await?;
        let vote = replica.raft.server_metrics().borrow_watched().vote;
        let sent = transfer::send_for_resync(&replica.links, peer, vote, snapshot).await;
        sent.map_err(|error| error.to_string())
    }
}

impl Replica {
    /// A snapshot that stands at this index or later, taken now if there is none.
    pub(crate) async fn fresh_snapshot(&self, at_least: u64) -> Result<Snapshot, String> {
        let until = Instant::now() + SNAPSHOT_TIMEOUT;
        let is_new = |at: Option<LogId>| at.is_some_and(|at| at.index >= at_least);
        while !is_new(self.raft.metrics().borrow_watched().snapshot) {
            let asked = self.raft.trigger().snapshot().await;
            asked.map_err(|error| error.to_string())?;
            let taken = self.raft.wait(Some(SNAPSHOT_REQUEST_INTERVAL));
            match taken.metrics(|now| is_new(now.snapshot), "a snapshot of now").await {
                Err(error) if Instant::now() >= until => return Err(error.to_string()),
                _ => {}
            }
        }
        let snapshot = self.raft.get_snapshot().await.map_err(|error| error.to_string())?;
        snapshot.ok_or_else(|| "there is none".to_owned())
    }
}
