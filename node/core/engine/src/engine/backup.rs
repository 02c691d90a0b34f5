//! Serves backups, and keeps the archive from changing under them.
//!
//! A backup is one request for a shard's snapshot and rows, followed by one for each archive object that the backup
//! location lacks. Each request holds the archive until shortly after its end, so the holds overlap.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use cluster::backup::BackupError;
use cluster::state_machine::ShardId;
use routing::ids::TenantId;
use routing::platform::archive::ArchiveObject;
use runtime::error::EngineError;
use tokio::sync::mpsc;

use super::Engine;
use crate::metadata::{METADATA_SHARD, MetadataCommand};

/// How long the archive stays on hold after a request, in expectation of the next.
const HOLD_LINGER: Duration = Duration::from_secs(30);
/// How long a client may leave the stream unread before its backup is canceled.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);

impl Engine {
    /// Copies this cluster's promotions into the metadata if it lacks one. Without that, a restore or a recovery gives
    /// the surviving events new IDs. A failure is only logged, because it must not prevent a backup.
    pub async fn record_promotions(&self) {
        let shards = self.shards();
        let (timeline, times_ms) = (shards.timeline(), shards.promotions());
        let epoch = timeline.map_or(0, |timeline| timeline.epoch);
        let command = MetadataCommand::RecordPromotions { epoch, times_ms };
        if self.metadata().restores.lacks_promotions(epoch)
            && shards.version(METADATA_SHARD) >= command.since()
            && shards.timeline() == timeline
        {
            match self.propose_metadata(command).await {
                Ok(()) => tracing::info!(epoch, "recorded the promotion in the cluster metadata"),
                Err(error) => tracing::debug!(%error, "failed to record the promotion; will retry"),
            }
        }
    }

    /// Starts a backup of a shard's state and of the rows that were written after log index `after`.
    ///
    /// A row that is missing from the stream was removed before the snapshot was taken, so an object in the snapshot's
    /// catalog covers it.
    ///
    /// # Errors
    /// Returns an error if this node has no up-to-date replica of the shard or the snapshot fails.
    pub async fn stream_backup(
        &self,
        shard: ShardId,
        after: u64,
    ) -> Result<mpsc::Receiver<io::Result<Bytes>>, BackupError> {
        if shard == METADATA_SHARD {
            self.record_promotions().await;
        }
        let hold = self.archive().hold();
        let (_, mut chunks) = self.shards().back_up(shard, after).await?;
        let has_objects = self.inner.replicas.state(shard).is_some_and(|state| {
            let state = state.read();
            state.tenants().any(|(_, tenant)| !tenant.archive().is_empty())
        });
        let (sender, receiver) = mpsc::channel(1);
        runtime::task::spawn(async move {
            let _hold = hold;
            while let Some(chunk) = chunks.recv().await {
                if sender.send_timeout(chunk, IDLE_TIMEOUT).await.is_err() {
                    return;
                }
            }
            drop(sender);
            if has_objects {
                tokio::time::sleep(HOLD_LINGER).await;
            }
        });
        Ok(receiver)
    }

    /// Returns the objects in the catalogs of a local replica that were sealed at or after `from_ms`, in Unix
    /// milliseconds.
    pub fn objects_sealed_since(&self, shard: ShardId, from_ms: u64) -> Vec<(TenantId, ArchiveObject)> {
        let mut objects = Vec::new();
        for tenant in self.local_tenants().iter().filter(|tenant| tenant.shard == shard) {
            let recent = tenant.catalog.iter().filter(|object| object.sealed_at_ms >= from_ms);
            objects.extend(recent.map(|object| (tenant.id, object.clone())));
        }
        objects
    }

    /// Returns the verified content of an object in a backup's catalog. It may have left the current catalog.
    ///
    /// # Errors
    /// Returns [`EngineError::ArchiveUnavailable`] if the archive does not respond, and
    /// [`EngineError::ArchiveCorrupt`] if there is no intact copy.
    pub async fn object_for_backup(&self, tenant: TenantId, object: &ArchiveObject) -> Result<Bytes, EngineError> {
        let hold = self.archive().hold();
        let content = self.archive().get(tenant, object).await;
        runtime::task::spawn(async move {
            let _hold = hold;
            tokio::time::sleep(HOLD_LINGER).await;
        });
        content
    }
}
