//! Copies the rows of a snapshot that was installed without them, while the replica votes and applies the log.
//!
//! ```text
//!   replica: ROWS{up to S, cursor} ──► any complete member: a page, and how far its rows reflect the log
//!            apply the log that far ──► import what is newer than the stored rows ──► save the cursor
//! ```
//!
//! `apply` never reads rows, so the state is correct without them. The peer may have overwritten or removed a row
//! because of an entry after S, which is why the replica applies that entry before it accepts the page. Pages describe
//! keys and log indexes, so each can come from another peer, and the copy resumes after a restart.
//!
//! Until the last page, the replica fails read barriers, does not count as present, and sends no snapshot or rows. It may
//! win an election, because its log may be the longest. It is then never ready, and passes the leadership on.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::{Replica, TransferReason};
use crate::limits::{CAUGHT_UP_ENTRIES, RECOVERY_BACKOFF_MIN, ROWS_IMPORT_SYNC_BYTES, SNAPSHOT_CHUNK_BYTES};
use crate::raft::frames::{CatchUpResponse, FlushesResponse, kind, pack, unpack};
use crate::raft::missing_rows::RowGap;
use crate::raft::network::transfer::highest_imported_index;
use crate::storage::RowStore;
use crate::transport::{NodeId, Purpose};

/// How long a learner leaves the link and the disk to its promotion before it starts to copy.
const PROMOTION_WAIT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(5);
const PAGE_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for asking a voter whether it can lead.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(3);

/// The response to a [`kind::ROWS`] request.
#[derive(Serialize, Deserialize)]
pub(crate) struct RowsPage {
    rows: Bytes,
    /// The cursor of the next page, or `None` if this is the last.
    next: Option<Vec<u8>>,
    /// No entry after this log index had changed the sender's rows.
    index: u64,
}

impl Replica {
    /// Returns whether the replica has yet to copy rows that its state refers to.
    pub(crate) fn lacks_rows(&self) -> bool {
        self.links.missing_rows.any()
    }

    /// Copies rows whenever some are missing. Runs until the future is dropped.
    pub(super) async fn backfill(self: Arc<Self>) {
        let mut missing = self.links.missing_rows.subscribe();
        while missing.wait_for(|any| *any).await.is_ok() {
            tokio::select! {
                biased;
                () = self.copy_rows() => tracing::info!(shard = %self.shard, "the replica has copied all rows"),
                () = self.avoid_leading() => {}
            }
        }
    }

    async fn copy_rows(&self) {
        self.until_applied(1).await;
        let until = Instant::now() + PROMOTION_WAIT;
        while Instant::now() < until && !self.voter_sets().iter().all(|voters| voters.contains(&self.node)) {
            sleep(POLL_INTERVAL).await;
        }
        let mut pause = RECOVERY_BACKOFF_MIN;
        while self.lacks_rows() {
            let mut result = Err(io::Error::other("the shard has no other member"));
            for source in self.sources() {
                result = self.copy_pages(source).await;
                if result.is_ok() {
                    break;
                }
            }
            match result {
                Ok(()) => pause = RECOVERY_BACKOFF_MIN,
                Err(error) => {
                    tracing::warn!(shard = %self.shard, %error, "failed to copy rows from other replicas; will retry");
                    sleep(pause).await;
                    pause = (2 * pause).min(RETRY_DELAY_MAX);
                }
            }
        }
    }

    /// Returns the other members. The leader is first, because it reports the progress.
    fn sources(&self) -> Vec<NodeId> {
        let leader = self.leader();
        let mut others: Vec<NodeId> = self.members().into_keys().filter(|&node| node != self.node).collect();
        others.sort_by_key(|&node| Some(node) != leader);
        others
    }

    /// Copies a few pages from `source`, and makes them durable.
    async fn copy_pages(&self, source: NodeId) -> io::Result<()> {
        let shard = self.shard;
        for _ in 0..ROWS_IMPORT_SYNC_BYTES / SNAPSHOT_CHUNK_BYTES {
            let missing = self.links.missing_rows.clone();
            let Some(gap) = self.locked(move |rows| missing.remaining(rows, shard)).await? else {
                return Ok(());
            };
            let RowsPage {
                rows: page,
                next,
                index,
            } = self.request_page(source, &gap).await?;
            let up_to = gap.up_to;
            self.until_applied(index.max(up_to)).await;
            let import = move |rows: &dyn RowStore| -> io::Result<()> {
                if RowGap::saved(rows, shard)? != Some(gap) {
                    return Err(io::Error::other("another snapshot transfer has begun"));
                }
                rows.import(shard, &page)?;
                let rest = next.is_some().then_some(RowGap { up_to, cursor: next });
                RowGap::save(rest.as_ref(), rows, shard)
            };
            self.locked(import).await?;
        }
        self.with_rows(move |rows| rows.barrier(shard, 0)).await
    }

    async fn request_page(&self, source: NodeId, gap: &RowGap) -> io::Result<RowsPage> {
        let (transport, request) = (&self.links.transport, pack(self.shard, gap));
        let call = transport.call(source, Purpose::Snapshots, kind::ROWS, request, PAGE_TIMEOUT);
        let response = call.await.map_err(io::Error::other)?;
        match unpack::<Result<RowsPage, String>>(&response) {
            Some((_, Ok(page))) => Ok(page),
            Some((_, Err(reason))) => Err(io::Error::other(format!("node {source}: {reason}"))),
            None => Err(io::Error::other("cannot decode the peer's response")),
        }
    }

    /// Returns the next page of the rows in `gap`, which the replica on node `to` lacks.
    pub(crate) async fn export_page(&self, to: NodeId, gap: RowGap) -> io::Result<RowsPage> {
        let (shard, applied) = (self.shard, self.mark.borrow().index);
        if self.lacks_rows() || applied < gap.up_to {
            return Err(io::Error::other("its replica does not have these rows either"));
        }
        let export = move |rows: &dyn RowStore| -> io::Result<RowsPage> {
            if rows.durable_index(shard)? < gap.up_to {
                rows.barrier(shard, gap.up_to)?;
            }
            // An export after index 0 would omit deletions, which later incremental backups need.
            let (page, next) = rows.export(shard, 1, gap.up_to, gap.cursor, SNAPSHOT_CHUNK_BYTES)?;
            Ok(RowsPage {
                rows: page.into(),
                next,
                // The rows are ahead of the state during a restart or a snapshot transfer.
                index: rows.durable_index(shard)?.max(highest_imported_index(rows, shard)?),
            })
        };
        let mut page = self.with_rows(export).await?;
        page.index = page.index.max(self.mark.borrow().index);
        if self.leader() == Some(self.node) {
            let (bytes, is_last) = (page.rows.len() as u64, page.next.is_none());
            self.links.followers.record_rows(to, bytes, is_last);
            metrics::counter!("kaiwa_raft_catch_up_sent_bytes_total", "shard" => shard.to_string()).increment(bytes);
        }
        Ok(page)
    }

    async fn until_applied(&self, index: u64) {
        let mut mark = self.mark.subscribe();
        // The replica owns a sender, so this cannot fail.
        let _ = mark.wait_for(|mark| mark.index >= index).await;
    }

    /// Runs `work` on a blocking thread. Fails if the replica has stopped by its end, because its rows may then have
    /// been cleared.
    async fn with_rows<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn RowStore) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let stopped = || io::Error::other("the replica has stopped");
        let in_use = self.in_use.upgrade().ok_or_else(stopped)?;
        let rows = self.links.rows.clone();
        let run = move || {
            let _in_use = in_use;
            work(&*rows)
        };
        let result = self.links.blocking.run(run).await?;
        if self.stop.is_cancelled() {
            Err(stopped())
        } else {
            result
        }
    }

    /// Works like [`Self::with_rows`], while nothing else changes the shard's rows.
    async fn locked<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn RowStore) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let lock = self.links.missing_rows.write_lock().await;
        self.with_rows(move |rows| {
            let _lock = lock;
            work(rows)
        })
        .await
    }

    /// Passes the leadership on whenever this replica has it. Runs until the future is dropped.
    async fn avoid_leading(&self) {
        let mut leadership = self.leadership.subscribe();
        while leadership.wait_for(|now| now.leader == Some(self.node)).await.is_ok() {
            let successor = match self.fit_successor().await {
                None => self.complete_successor().await,
                fit => fit,
            };
            if let Some(to) = successor {
                let deadline = Instant::now() + HANDOVER_TIMEOUT;
                self.transfer_leadership(to, TransferReason::MissingRows, deadline)
                    .await;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns a voter that has all data. Even with a nearly full disk, it serves reads, which this replica cannot.
    async fn complete_successor(&self) -> Option<NodeId> {
        let applied = self.mark.borrow().index;
        for peer in self.successors() {
            let (transport, request) = (&self.links.transport, pack(self.shard, &applied));
            let call = transport.call(peer, Purpose::Raft, kind::CATCH_UP, request, PROBE_TIMEOUT);
            if let Ok(body) = call.await
                && let Some((_, report)) = unpack::<CatchUpResponse>(&body)
                && report.missing_bytes == Some(0)
            {
                return Some(peer);
            }
        }
        None
    }

    /// Returns the first voter to report that it can lead and has nearly all of the log.
    async fn fit_successor(&self) -> Option<NodeId> {
        let applied = self.mark.borrow().index;
        let mut responses = FuturesUnordered::new();
        for peer in self.successors() {
            let (transport, request) = (&self.links.transport, pack(self.shard, &()));
            let call = transport.call(peer, Purpose::Raft, kind::FLUSHES, request, PROBE_TIMEOUT);
            responses.push(async move { (peer, call.await) });
        }
        while let Some((peer, response)) = responses.next().await {
            if let Ok(body) = response
                && let Some((_, status)) = unpack::<FlushesResponse>(&body)
                && status.can_lead
                && status.applied + CAUGHT_UP_ENTRIES >= applied
            {
                return Some(peer);
            }
        }
        None
    }
}
