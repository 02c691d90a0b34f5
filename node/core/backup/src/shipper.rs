//! The worker that uploads each shard's committed log.
//!
//! The leader uploads. The other replicas read the shard's [`LogHead`] to learn what they may purge, and take over if
//! it stops advancing. That covers a leader that cannot reach the location, or that received a snapshot in place of
//! the entries. The head is the only stored progress, so a failover or a restart needs no recovery.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use cluster::log_archive::{CommittedEntry, Timeline};
use cluster::state_machine::ShardId;
use engine::Engine;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use routing::platform::archive::{ADD_WITHIN_MS, ObjectId};
use runtime::config::NodeConfig;
use runtime::error::EngineError;
use runtime::metrics::log_archive as metrics;

use crate::deleted;
use crate::destination::Destination;
use crate::log::{ArchivedLog, LogFile, LogHead};
use crate::objects::BackupObjects;

/// The approximate maximum size of a file's entries.
const FILE_BYTES: usize = 16 << 20;
const BARRIER_TIMEOUT: Duration = Duration::from_secs(10);
/// How far the covered time stays behind the clock, which allows for entries in flight and for clock skew.
const SETTLE_MS: u64 = 1_000;
/// The number of intervals without progress after which a follower uploads.
const TAKEOVER_INTERVALS: u32 = 3;
/// The number of intervals for which other replicas can supply missing entries before they count as a gap.
const GAP_INTERVALS: u32 = 8;
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Starts archiving if `log_archive.url` is set. Call it before starting any worker that deletes objects.
pub fn start(engine: &Engine, config: &NodeConfig) {
    let Some(destination) = Destination::new(&config.log_archive, &config.wrapping_keys).map(Arc::new) else {
        return;
    };
    if config.log_archive.backup_key.is_none() && config.storage_key.is_none() {
        tracing::warn!("the archived log is not encrypted and exposes all conversations; set `log_archive.backup_key`");
    }
    let erasure_deadline = config.to_cluster_config().erasure_deadline;
    let hook = deleted::hook(engine.shards().clone(), destination.clone(), erasure_deadline);
    engine.archive().before_delete().get_or_init(|| hook);
    let (interval, arguments) = (
        Duration::from_secs(config.log_archive.interval_s),
        (engine.clone(), destination),
    );
    engine
        .workers()
        .spawn_with("log_archive", arguments, move |(engine, destination)| {
            run(engine, destination, interval)
        });
}

/// The times of a shard's head, for the metrics. They are reported separately because a request can hang.
struct Coverage {
    until_ms: AtomicU64,
    gap_ms: AtomicU64,
}

async fn run(engine: Engine, destination: Arc<Destination>, interval: Duration) {
    let (mut known, mut shippers) = (BTreeMap::new(), FuturesUnordered::new());
    loop {
        for shard in engine.shards().all_shards() {
            let now_ms = engine.shards().now_ms(shard);
            let coverage = known.entry(shard).or_insert_with(|| {
                let coverage = Arc::new(Coverage {
                    until_ms: now_ms.into(),
                    gap_ms: 0.into(),
                });
                shippers.push(follow(&engine, &destination, shard, interval, coverage.clone()));
                coverage
            });
            let lag = Duration::from_millis(now_ms.saturating_sub(coverage.until_ms.load(Relaxed)));
            metrics::progress(shard.0, lag, coverage.gap_ms.load(Relaxed));
        }
        tokio::select! {
            Some(()) = shippers.next() => {}
            () = tokio::time::sleep(REPORT_INTERVAL) => {}
        }
    }
}

/// Archives one shard until the future is dropped.
async fn follow(
    engine: &Engine,
    destination: &Destination,
    shard: ShardId,
    interval: Duration,
    coverage: Arc<Coverage>,
) {
    let mut current: Option<Shipper<'_>> = None;
    loop {
        let mut has_more = false;
        if let Some(timeline) = engine.shards().timeline() {
            current.take_if(|shipper| shipper.timeline != timeline);
            let shipper = current.get_or_insert_with(|| Shipper::new(engine, shard, timeline, interval));
            has_more = shipper.step(destination).await.unwrap_or_else(|error| {
                let error = format!("{error:#}");
                tracing::warn!(%shard, error, "failed to archive the log; will retry");
                (shipper.advanced_at, shipper.lacking_since) = (Instant::now(), None);
                false
            });
            if shipper.head.until_ms > 0 {
                coverage.until_ms.store(shipper.head.until_ms, Relaxed);
                coverage.gap_ms.store(shipper.head.gap_ms, Relaxed);
            }
        }
        if !has_more {
            tokio::time::sleep(interval).await;
        }
    }
}

/// What one node knows about the archiving of one shard.
struct Shipper<'a> {
    engine: &'a Engine,
    shard: ShardId,
    timeline: Timeline,
    interval: Duration,
    head: LogHead,
    /// When another node last advanced the head.
    advanced_at: Instant,
    /// Since when the entry after the head has been missing from the local log.
    lacking_since: Option<Instant>,
    /// The recent archive objects that need no further copying.
    copied: BTreeSet<ObjectId>,
}

impl<'a> Shipper<'a> {
    fn new(engine: &'a Engine, shard: ShardId, timeline: Timeline, interval: Duration) -> Self {
        Self {
            engine,
            shard,
            timeline,
            interval,
            head: LogHead::default(),
            advanced_at: Instant::now(),
            lacking_since: None,
            copied: BTreeSet::new(),
        }
    }

    /// Reads the head, and uploads a file if it is this node's turn. Returns whether more entries are waiting.
    async fn step(&mut self, destination: &Destination) -> Result<bool> {
        let (shards, shard) = (self.engine.shards(), self.shard);
        let log = destination.open(self.timeline).await?;
        match log.head(shard).await? {
            Some(head) if head > self.head => {
                (self.head, self.advanced_at, self.lacking_since) = (head, Instant::now(), None);
            }
            // A slower writer has replaced the head with an older one.
            Some(_) => {}
            None => self.head = LogHead::default(),
        }
        self.release()?;
        let is_leader = shards.leadership(shard).is_some_and(|now| now.borrow().ready);
        let is_stalled = self.advanced_at.elapsed() > self.interval * TAKEOVER_INTERVALS;
        match is_leader || (is_stalled && shards.is_here(shard)) {
            true => self.upload(&log).await,
            false => Ok(false),
        }
    }

    /// Lets the replica purge what is archived.
    fn release(&self) -> Result<()> {
        self.check_timeline()?;
        self.engine.shards().set_archived(self.shard, self.head.index);
        Ok(())
    }

    fn check_timeline(&self) -> Result<()> {
        ensure!(
            self.engine.shards().timeline() == Some(self.timeline),
            "the site was promoted"
        );
        Ok(())
    }

    async fn upload(&mut self, log: &ArchivedLog) -> Result<bool> {
        let shards = self.engine.shards();
        // The time is taken first, so that the barrier includes all that was acknowledged by then.
        let settled_ms = shards.now_ms(self.shard).saturating_sub(SETTLE_MS);
        let committed = shards.read_barrier(self.shard, BARRIER_TIMEOUT).await?;
        let entries = self.read_new_entries(committed).await?;
        let first_ms = entries.iter().find_map(CommittedEntry::at_ms).unwrap_or(settled_ms);
        let after = entries.first().map_or(committed, |entry| entry.index - 1);
        let mut head = self.head;
        if after > head.index {
            let waited = self.lacking_since.get_or_insert_with(Instant::now).elapsed();
            if head.index > 0 && waited < self.interval * GAP_INTERVALS {
                return Ok(false);
            }
            self.close_before_gap(log, after).await?;
            head = LogHead {
                index: after,
                gap_ms: first_ms,
                ..LogHead::default()
            };
        }
        let from_ms = head.until_ms;
        if let Some(last) = entries.last() {
            (head.index, head.digest) = (last.index, Some(last.digest()));
        }
        let has_more = head.index < committed;
        // The next entry can have the same timestamp as the last one.
        let last_ms = entries.iter().rev().find_map(CommittedEntry::at_ms);
        let partial_ms = last_ms.unwrap_or(0).saturating_sub(1).min(settled_ms);
        head.until_ms = from_ms.max(if has_more { partial_ms } else { settled_ms });
        if !entries.is_empty() {
            self.copy_objects(log, first_ms).await?;
            let file = LogFile {
                after,
                last: head.index,
                from_ms,
                until_ms: head.until_ms,
            };
            metrics::uploaded(log.put(self.shard, file, entries).await?);
        }
        log.put_head(self.shard, head).await?;
        (self.head, self.lacking_since) = (head, None);
        self.release()?;
        Ok(has_more)
    }

    /// Returns the local entries after the head, once it has checked that the head is part of the local log.
    async fn read_new_entries(&self, committed: u64) -> Result<Vec<CommittedEntry>> {
        let (shards, shard, head) = (self.engine.shards().clone(), self.shard, self.head);
        let read = move || shards.read_committed(shard, head.index, FILE_BYTES);
        let mut entries = runtime::task::spawn_blocking(read).await??;
        self.check_timeline()?;
        let local = entries.first().filter(|entry| entry.index == head.index);
        let differs = local
            .zip(head.digest)
            .is_some_and(|(entry, digest)| entry.digest() != digest);
        ensure!(
            head.index <= committed && !differs,
            "archived entry {} is not in this cluster's log: if the data directories were rolled back or cloned, set \
             `log_archive.url` to an empty location",
            head.index
        );
        entries.retain(|entry| entry.index > head.index);
        Ok(entries)
    }

    /// Saves the time that the head covers, which is later than that of the last file if the shard was idle.
    async fn close_before_gap(&self, log: &ArchivedLog, last_lost: u64) -> Result<()> {
        let (shard, LogHead { index, until_ms, .. }) = (self.shard, self.head);
        if index == 0 {
            tracing::warn!(%shard, "the archived log starts after entry {last_lost}; a restore needs a later backup");
            return Ok(());
        }
        let file = LogFile {
            after: index,
            last: index,
            from_ms: until_ms,
            until_ms,
        };
        log.put(shard, file, Vec::new()).await?;
        tracing::error!(%shard, first_lost = index + 1, last_lost, "the archived log has a gap; take a backup now");
        Ok(())
    }

    /// Copies the archive objects that can have entered a catalog since `from_ms`. Those that have already left it are
    /// copied when they are deleted.
    async fn copy_objects(&mut self, log: &ArchivedLog, from_ms: u64) -> Result<()> {
        let copies = BackupObjects::new(log.root.clone(), log.secret.as_deref());
        let recent = self
            .engine
            .objects_sealed_since(self.shard, from_ms.saturating_sub(ADD_WITHIN_MS));
        for object in &recent {
            let (tenant, entry) = object;
            if self.copied.contains(&entry.id) || copies.contains(&archive::Store::path(*tenant, entry.id)).await? {
                continue;
            }
            match self.engine.archive().get(*tenant, entry).await {
                // The archive reports a lost object itself. It must not keep all later entries from being archived.
                Err(EngineError::ArchiveCorrupt(_)) => {}
                content => {
                    copies
                        .put(object, content.context("cannot copy an archive object")?.into())
                        .await?
                }
            }
        }
        self.copied = recent.iter().map(|(_, entry)| entry.id).collect();
        Ok(())
    }
}
