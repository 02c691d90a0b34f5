//! Feeds the archived log to the engine's state machines during a restore, and checks the result.
//!
//! Every shard stops at the same log time. With equal clocks, that is the state that a crash of the whole cluster
//! would have left. The leaders' clocks differ slightly, so operations that span shards are checked afterward.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use anyhow::{Result, ensure};
use cluster::log_archive::{CommittedEntry, Replay, Timeline};
use cluster::state_machine::ShardId;
use engine::metadata::{ClusterMetadata, SharedMetadata};
use engine::moves::Cut;
use engine::replicas::Replicas;
use engine::store::state_machine::SharedState;
use futures::StreamExt;
use parking_lot::Mutex;
use routing::ids::TenantId;
use tokio::runtime::Handle;

use crate::error::RecoveryError;
use crate::log::{ArchivedLog, LogFile};
use crate::objects::{self, TenantObject};
use crate::progress::Progress;
use crate::window::format_time;

/// The number of files that are downloaded ahead of the replay.
const PREFETCH: usize = 8;
/// An upper bound on the difference between two shards' clocks.
const SKEW_MAX_MS: u64 = 60_000;

/// The state machines of a point-in-time restore.
pub struct Replayer {
    log: Option<ArchivedLog>,
    timeline: Timeline,
    target_ms: u64,
    runtime: Handle,
    metadata: SharedMetadata,
    replicas: Replicas,
    /// The tenants that were on a shard shortly before the target time.
    recent_tenants: Arc<Mutex<BTreeSet<TenantId>>>,
}

impl Replayer {
    /// Prepares a replay up to `target_ms`, in Unix milliseconds. Call it on a multi-threaded Tokio runtime. Without
    /// a `log`, it applies no archived entries.
    pub fn new(log: Option<ArchivedLog>, timeline: Timeline, target_ms: u64) -> Self {
        let metadata = SharedMetadata::default();
        Self {
            log,
            timeline,
            target_ms,
            runtime: Handle::current(),
            replicas: Replicas::new(metadata.clone()).0,
            metadata,
            recent_tenants: Arc::default(),
        }
    }

    /// Returns the replay of a shard's `files`. Running it blocks.
    pub fn shard(&self, shard: ShardId, files: Vec<LogFile>) -> Replay {
        let machine = self.replicas.factory()(shard);
        let (state, recent) = (self.replicas.state(shard), self.recent_tenants.clone());
        let recent_ms = self.target_ms.saturating_sub(SKEW_MAX_MS);
        let entries = self.entries(shard, files).inspect(move |entry| {
            if let (Some(state), Ok(entry)) = (&state, entry)
                && entry.at_ms() >= Some(recent_ms)
            {
                recent.lock().extend(state.read().tenants().map(|(id, _)| id));
            }
        });
        Replay {
            timeline: self.timeline,
            machine,
            entries: Box::new(entries),
            until_ms: self.target_ms,
            epilogue: None,
        }
    }

    /// Returns the state of a tenant shard, once [`Self::shard`] has been called for it.
    pub fn state(&self, shard: ShardId) -> Option<SharedState> {
        self.replicas.state(shard)
    }

    fn entries(&self, shard: ShardId, files: Vec<LogFile>) -> impl Iterator<Item = io::Result<CommittedEntry>> + use<> {
        let (log, runtime) = (self.log.clone(), self.runtime.clone());
        let progress = Progress::new(format!("shard {shard}: replaying the log"), files.len());
        let files = files.into_iter().filter_map(move |file| Some((log.clone()?, file)));
        let download = move |(log, file)| runtime::task::spawn(read(log, shard, file, progress.clone()));
        let mut downloads = futures::stream::iter(files).map(download).buffered(PREFETCH);
        std::iter::from_fn(move || runtime.block_on(downloads.next())).flat_map(|download| {
            match download.unwrap_or_else(|panic| Err(io::Error::other(panic))) {
                Ok(entries) => entries.into_iter().map(Ok).collect(),
                Err(error) => vec![Err(error)],
            }
        })
    }

    /// Returns the timeline that is replayed.
    pub fn timeline(&self) -> Timeline {
        self.timeline
    }

    /// Returns the cluster metadata, once shard 0 has been replayed.
    pub fn metadata(&self) -> Arc<ClusterMetadata> {
        self.metadata.read().clone()
    }

    /// Checks that the replayed shards agree, and returns the archive objects that they need.
    ///
    /// # Errors
    /// Fails if a shard is missing, or if the target time splits a tenant's move or deletion.
    pub fn finish(&self) -> Result<Vec<TenantObject>> {
        let (metadata, mut cut, mut needed) = (self.metadata(), Cut::default(), Vec::new());
        let mut removed = self.recent_tenants.lock().clone();
        let mut highest = metadata
            .tenants
            .values()
            .map(|tenant| tenant.shard)
            .fold(metadata.growth.active, u32::max);
        for (shard, state) in self.replicas.states() {
            let state = state.read();
            cut.add(shard, &state);
            needed.extend(objects::listed_in(&state));
            removed.retain(|tenant| state.tenant(*tenant).is_none());
            highest = highest.max(shard.0);
        }
        for shard in (1..=highest).map(ShardId) {
            ensure!(self.replicas.state(shard).is_some(), RecoveryError::ShardMissing(shard));
        }
        cut.check(&metadata).map_err(RecoveryError::Inconsistent)?;
        for tenant in removed {
            ensure!(
                !metadata.tenants.contains_key(&tenant),
                RecoveryError::Inconsistent(format!("tenant {tenant} was being deleted"))
            );
        }
        Ok(needed)
    }
}

async fn read(
    log: ArchivedLog,
    shard: ShardId,
    file: LogFile,
    progress: Arc<Progress>,
) -> io::Result<Vec<CommittedEntry>> {
    let entries = log.get(shard, file).await.map_err(|error| {
        let advice = match file.from_ms {
            0 => String::new(),
            from_ms => format!(
                ". With --skip-damaged, times up to {} do not need this file",
                format_time(from_ms)
            ),
        };
        io::Error::other(RecoveryError::LogFileUnreadable(format!("{error:#}{advice}")))
    })?;
    progress.add_object(entries.iter().map(|entry| entry.bytes() as u64).sum());
    Ok(entries)
}
