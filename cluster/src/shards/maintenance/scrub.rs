//! Reads a node's files in the background, to find damage before a read, a restart or a peer needs them.
//!
//! The identity file and a snapshot are written again from memory. A log or the row store is [repaired](super::repair)
//! at startup, so the node stops, but only while all other voters are intact. Until then, and on a single node, it keeps
//! serving what it can, so that an operator can still take a backup.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use std::{io, thread};

use tokio::time::Instant;

use crate::failpoints::is_set;
use crate::limits::SNAPSHOT_NICE;
use crate::raft::frames::{CatchUpResponse, kind};
use crate::shards::{Inner, Shards};
use crate::storage::instruments::{self, Part};
use crate::transport::NodeId;

/// The shortest and the longest pause between two passes.
const PAUSE_MIN: Duration = Duration::from_secs(10 * 60);
const PAUSE_MAX: Duration = Duration::from_secs(24 * 3_600);
/// How many times as long as a pass the pause after it is.
const PAUSE_FACTOR: u32 = 200;
/// The delay before a failed check is repeated. A purge or a compaction can delete a file that is being read.
const CONFIRM_DELAY: Duration = Duration::from_millis(200);
const ATTEMPTS: u32 = 3;
/// The timeout for a voter to report whether it has the shard's history.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);
/// A failpoint that shortens the pause to a second.
const OFTEN: &str = "scrub::often";

pub(crate) async fn watch(inner: Arc<Inner>, data: PathBuf) {
    let mut pause = PAUSE_MIN;
    loop {
        tokio::time::sleep(if is_set(OFTEN) { Duration::from_secs(1) } else { pause }).await;
        let started = Instant::now();
        pause = match inner.scrub(&data).await.is_empty() {
            true => (started.elapsed() * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX),
            false => PAUSE_MIN,
        };
    }
}

impl Shards {
    /// Reads the files in this node's data directory `data` now, and returns the parts that are damaged. Their repair has
    /// then begun, or may need a restart, which [`Self::broken`] asks for.
    pub async fn scrub(&self, data: &Path) -> Vec<Part> {
        self.inner.scrub(data).await
    }
}

impl Inner {
    async fn scrub(self: &Arc<Self>, data: &Path) -> Vec<Part> {
        let (mut found, mut needs_restart) = (Vec::new(), None);
        let (identity, data, format) = (self.identity.clone(), data.to_owned(), self.format);
        let repair = move || io::Result::Ok(crate::format::repair(&data, format)? | identity.repair()?);
        match self.blocking.run(repair).await.and_then(|repaired| repaired) {
            Ok(is_damaged) => found.extend(is_damaged.then_some(Part::Identity)),
            Err(error) => tracing::warn!(%error, "failed to write the identity or the format again"),
        }
        for shard in self
            .replicas()
            .into_iter()
            .map(|replica| replica.shard)
            .collect::<Vec<_>>()
        {
            let Some((log, snapshots)) = self
                .replica(shard)
                .map(|it| (it.log.clone(), it.links.snapshots.clone()))
            else {
                continue;
            };
            if let Some(error) = self.damage(move || snapshots.verify()).await
                && let Some(replica) = self.replica(shard)
            {
                instruments::corruption("snapshot");
                instruments::repair(Part::Snapshot, &error);
                found.push(Part::Snapshot);
                let _ = replica.raft.trigger().snapshot().await;
            }
            let (identity, node) = (self.identity.clone(), self.node);
            let verify = move || match log.upgrade() {
                Some(log) => log.verify().and_then(|()| identity.file.check_log(shard, node)),
                None => Ok(()),
            };
            if let Some(error) = self.damage(verify).await {
                instruments::corruption("log");
                found.push(Part::Log);
                needs_restart = Some(format!("the log of shard {shard} is damaged: {error}"));
            }
        }
        let (rows, stop) = (self.rows.clone(), self.stop.clone());
        if let Some(error) = self.damage(move || rows.verify(&|| !stop.is_cancelled())).await {
            instruments::corruption("kv");
            found.push(Part::Rows);
            needs_restart = Some(format!("the row store is damaged: {error}"));
        }
        let result = if found.is_empty() { "intact" } else { "damaged" };
        metrics::counter!("kaiwa_storage_scrubs_total", "result" => result).increment(1);
        // This precedes asking the others, so that of two damaged nodes at most one finds the other intact.
        self.is_damaged.store(needs_restart.is_some(), Ordering::SeqCst);
        match needs_restart {
            Some(why) if self.are_other_voters_intact().await => {
                tracing::error!(
                    why,
                    "stopping this node, so that its next start repairs it from its peers"
                );
                self.broken.send_replace(Some(why));
            }
            Some(why) => tracing::error!(
                why,
                "the damage cannot be repaired until every replica is open and has other voters that are up and \
                 intact; take a backup, and do not restart this node"
            ),
            None => {}
        }
        found
    }

    /// Runs `verify` with a low priority, and returns its error if it keeps failing for another reason than a full disk.
    async fn damage(&self, verify: impl Fn() -> io::Result<()> + Send + 'static) -> Option<io::Error> {
        let confirm = move || {
            (1..ATTEMPTS).fold(verify(), |result, _| {
                result.or_else(|_| {
                    thread::sleep(CONFIRM_DELAY);
                    verify()
                })
            })
        };
        let verified = self.blocking.run_in_background("scrub", SNAPSHOT_NICE, confirm).await;
        verified.ok()?.err().filter(|error| !crate::storage::is_full(error))
    }

    /// Returns whether every local replica could be repaired now, and its shard would stay available meanwhile.
    async fn are_other_voters_intact(&self) -> bool {
        // The voters of a closed replica's shard are unknown.
        let known = self.identity.get();
        if known.is_none_or(|known| known.held().any(|shard| self.replica(shard).is_none())) {
            return false;
        }
        for replica in self.replicas().into_iter().filter(|replica| replica.is_member()) {
            let (shard, reports) = (replica.shard, self.log_reports(&replica).await);
            let mut others: BTreeSet<NodeId> = replica.voter_sets().into_iter().flatten().collect();
            others.remove(&self.node);
            if others.is_empty() {
                return false;
            }
            for voter in others {
                let has_log = reports.get(&voter).is_some_and(|report| report.loss.is_none());
                let applied = replica.mark.borrow().index;
                let history: Option<CatchUpResponse> = self
                    .ask_peer(voter, shard, kind::CATCH_UP, &applied, REPORT_TIMEOUT)
                    .await;
                if !has_log || history.is_none_or(|history| history.missing_bytes != Some(0)) {
                    return false;
                }
            }
        }
        self.identity.has_peers()
    }
}
