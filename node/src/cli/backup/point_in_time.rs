//! The parts of `kaiwa backup` and `kaiwa restore` that use the archived log.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ::backup::deleted::DeletedAttachment;
use ::backup::error::RecoveryError;
use ::backup::inventory::Inventory;
use ::backup::replay::Replayer;
use ::backup::store::Store;
use ::backup::window::{ShardPlan, format_time};
use ::cluster::backup::replay_in_memory;
use ::cluster::state_machine::ShardId;
use anyhow::{Context, Result};
use engine::metadata::{ClusterMetadata, METADATA_SHARD};
use engine::repeated_erasures::RepeatedErasures;
use futures::{StreamExt, TryStreamExt, stream};
use routing::command::FORMAT;
use routing::ids::TenantId;
use runtime::config::NodeConfig;
use runtime::next_format::supported_versions;
use runtime::object_store::{Timeouts, open_attachments};

use super::open;
use crate::cli::{counted, print_line, warn};

const CONCURRENCY: usize = 8;
/// How long before a backup's time an object can have been sealed without being listed in that backup.
const OBJECT_MARGIN_MS: u64 = 2 * routing::platform::archive::ADD_WITHIN_MS;

/// Parses an RFC 3339 time into Unix milliseconds.
pub(super) fn parse_time(text: &str) -> Result<u64, String> {
    let time = text.parse::<jiff::Timestamp>().ok();
    let time = time.and_then(|time| u64::try_from(time.as_millisecond()).ok());
    time.ok_or_else(|| "expected a time with its UTC offset, such as 2026-12-30T09:15:00Z".to_owned())
}

/// Lists a location, and warns about the backups that cannot be used.
pub(super) async fn inventory(store: &Store, secret: Option<&str>) -> Result<Inventory> {
    let inventory = Inventory::read(store, secret).await?;
    for (_, error) in &inventory.unreadable {
        warn(&format!("ignoring {error:#}"));
    }
    Ok(inventory)
}

/// Prints what each shard has, and the restorable periods.
pub(super) async fn list(location: &str, secret: Option<&str>) -> Result<()> {
    let inventory = inventory(&Store::at(location)?, secret).await?;
    if let Some(log) = &inventory.log {
        print_line(&format!("timeline {}", log.timeline));
    }
    for at_ms in inventory.backup_times() {
        print_line(&format!("backup at {}", format_time(at_ms)));
    }
    for (shard, history) in &inventory.shards {
        let (backups, files) = (
            counted(history.backups.len(), "backup"),
            counted(history.files.len(), "log file"),
        );
        print_line(&format!("shard {shard}: {backups}, {files}"));
    }
    print_line(&inventory.describe());
    Ok(())
}

/// Verifies every log file, if the location has any.
pub(super) async fn verify_log(store: &Store, secret: Option<&str>) -> Result<()> {
    let inventory = Inventory::read(store, secret).await?;
    let Some(log) = &inventory.log else { return Ok(()) };
    for (&shard, history) in &inventory.shards {
        let verify = |file| async move { log.get(shard, file).await.map(drop) };
        let files = stream::iter(history.files.iter().copied()).map(Ok);
        files.try_for_each_concurrent(CONCURRENCY, verify).await?;
        print_line(&format!(
            "shard {shard}: verified {}",
            counted(history.files.len(), "log file")
        ));
    }
    print_line(&inventory.describe());
    Ok(())
}

/// Deletes the log files and attachments that no time since `keep_from_ms` needs. Returns the time from which archive
/// objects must be kept even if no backup lists them. Both are Unix milliseconds.
pub(super) async fn prune_log(store: &Store, inventory: &Inventory, keep_from_ms: u64) -> Result<u64> {
    let Some(log) = &inventory.log else { return Ok(u64::MAX) };
    let (mut oldest_ms, mut files) = (keep_from_ms, Vec::new());
    for (&shard, history) in &inventory.shards {
        if let Some(base) = history.oldest_needed(keep_from_ms) {
            let older = history
                .files
                .iter()
                .filter(|file| file.after < base.index && file.last <= base.index);
            files.extend(older.map(|file| (shard, *file)));
            oldest_ms = oldest_ms.min(base.at_ms);
        } else {
            let backups = history.backups.iter().map(|(_, info)| info.at_ms);
            oldest_ms = backups
                .chain(history.files.first().map(|file| file.until_ms))
                .fold(oldest_ms, u64::min);
        }
    }
    let deletions = stream::iter(files.iter().copied()).map(Ok);
    deletions
        .try_for_each_concurrent(CONCURRENCY, |(shard, file)| log.delete(shard, file))
        .await?;
    let root = store.root()?;
    let mut attachments = DeletedAttachment::list(&*root).await?;
    attachments.retain(|attachment| attachment.until_ms < oldest_ms);
    for attachment in &attachments {
        attachment.delete(&*root).await?;
    }
    let (files, attachments) = (
        counted(files.len(), "log file"),
        counted(attachments.len(), "attachment"),
    );
    print_line(&format!("deleted {files} and {attachments}"));
    Ok(oldest_ms.saturating_sub(OBJECT_MARGIN_MS))
}

/// A restore to a given time.
pub(super) struct PointInTime {
    pub target_ms: u64,
    pub plans: BTreeMap<ShardId, ShardPlan>,
    pub replayer: Replayer,
}

impl PointInTime {
    pub(super) async fn plan(store: &Store, secret: Option<&str>, target_ms: u64) -> Result<Self> {
        let (log, plans) = inventory(store, secret).await?.plan(target_ms)?;
        let timeline = log.timeline;
        let replayer = Replayer::new(Some(log), timeline, target_ms);
        Ok(Self {
            target_ms,
            plans,
            replayer,
        })
    }

    /// Returns the cluster metadata at the target time, without writing anything.
    pub(super) async fn metadata(&self, store: &Store, secret: Option<&str>) -> Result<Arc<ClusterMetadata>> {
        let plan = self.plans.get(&METADATA_SHARD).context("shard 0 is missing")?;
        let base = match plan.backups.last() {
            Some(file) => Some(open(store.open(file).await?, secret)?),
            None => None,
        };
        let replay = self.replayer.shard(METADATA_SHARD, plan.files.clone());
        tokio::task::block_in_place(|| replay_in_memory(base, replay, FORMAT, supported_versions(), |_, _, _| {}))?;
        Ok(self.replayer.metadata())
    }

    /// Puts the attachments that were deleted after the target time back into the node's bucket, unless the restore
    /// has repeated their deletion.
    pub(super) async fn restore_attachments(
        &self,
        (store, secret): (&Store, Option<&str>),
        config: &NodeConfig,
        (only, repeated): (Option<TenantId>, &RepeatedErasures),
        skip_damaged: bool,
    ) -> Result<()> {
        let (root, metadata) = (&*store.root()?, self.replayer.metadata());
        let is_restored = |tenant| metadata.tenants.contains_key(&tenant) && only.is_none_or(|only| only == tenant);
        let mut attachments = DeletedAttachment::list(root).await?;
        attachments.retain(|attachment| attachment.until_ms >= self.target_ms && is_restored(attachment.tenant));
        let deleted = repeated.found().into_values().flat_map(|removals| removals.files);
        let deleted: BTreeSet<_> = deleted.map(|stored| stored.file).collect();
        attachments.retain(|attachment| attachment.file().is_none_or(|file| !deleted.contains(&file)));
        if attachments.is_empty() {
            return Ok(());
        }
        let bucket = open_attachments(&config.files, Timeouts::BATCH)?;
        let bucket = &*bucket.context(RecoveryError::BucketNotConfigured)?;
        let results = stream::iter(&attachments).map(|attachment| attachment.restore(root, secret, bucket));
        let (mut results, mut restored) = (results.buffer_unordered(CONCURRENCY), 0);
        while let Some(result) = results.next().await {
            match result {
                Ok(()) => restored += 1,
                Err(error) if skip_damaged => warn(&format!("skipped a deleted attachment: {error:#}")),
                Err(error) => return Err(error.context(RecoveryError::AttachmentNotRestored)),
            }
        }
        print_line(&format!("restored {}", counted(restored, "deleted attachment")));
        Ok(())
    }
}
