//! Waits for a node's background work, and measures its disk and memory use.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use local_cluster::Scrape;
use routing::limits::EVICT_AFTER_MS;

use super::api::{self, Api, Refusal, TIMEOUT};
use super::queries::items;
use super::results::{Metric, Values};
use super::site::{NODE, Site, TENANT, now_ms};
use crate::machine::Memory;

/// How long nothing may change before a node counts as settled. Rows are written two seconds behind the log.
const QUIET: Duration = Duration::from_secs(5);
const ARCHIVE_PATH: &str = "/v1/admin/archive";

/// Returns whether the build has an archive and a search index.
pub(super) async fn has_archive(site: &Site) -> Result<bool> {
    match site.get_admin(ARCHIVE_PATH).await {
        Ok(_) => Ok(true),
        Err(error) if error.is::<Refusal>() => Ok(false),
        Err(error) => Err(error),
    }
}

/// Waits until the history is in its long-term form: evicted, sealed, removed from the rows, compacted and indexed.
pub(super) async fn settle(site: &Site) -> Result<()> {
    if !has_archive(site).await? {
        tokio::time::sleep(QUIET).await;
        return Ok(());
    }
    let evicted_in_ms = (site.history.filled_at_ms + EVICT_AFTER_MS).saturating_sub(now_ms());
    tokio::time::sleep(Duration::from_millis(evicted_in_ms)).await;
    // Eviction and the removal of rows proceed in batches, so seal until a round changes nothing.
    let mut previous = None;
    api::wait_until("the archive to settle", TIMEOUT, async || {
        site.kaiwa(NODE, &["archive", "seal"]).await?;
        tokio::time::sleep(QUIET).await;
        let status = site.get_admin(ARCHIVE_PATH).await?.body;
        let node = items(&status, "nodes").first().context("the archive has no status")?;
        let metrics = site.get_admin("/metrics").await?.body;
        let metrics = Scrape::parse(metrics.as_str().unwrap_or_default());
        let is_compacted = metrics.sum("kaiwa_storage_compaction_pending", "") < 1.0;
        let progress = Some((
            is_compacted,
            node["bytes"].as_u64(),
            metrics.sum("kaiwa_archive_rows_removed_total", ""),
        ));
        let is_unchanged = std::mem::replace(&mut previous, progress) == progress;
        Ok(is_unchanged && is_compacted && node["unsealed_conversations"].as_u64() == Some(0))
    })
    .await?;
    wait_for_index(&site.admin, site.cluster.admin_key()).await
}

/// Waits until a node's search index is complete and has no lag.
pub(super) async fn wait_for_index(admin: &Api, key: &str) -> Result<()> {
    let path = format!("/v1/admin/tenants/{TENANT}/search-index");
    api::wait_until("the search index", TIMEOUT, async || {
        match admin.get(&path, key).await {
            Ok(response) => {
                let status = response.body;
                Ok(status["lag_events"].as_u64() == Some(0) && status["rebuild_percent"].is_null())
            }
            // A node that has just started has not opened the index yet.
            Err(error) if error.is::<Refusal>() => Ok(false),
            Err(error) => Err(error),
        }
    })
    .await
}

fn memory(site: &Site, node: u64) -> Result<Memory> {
    Memory::of(site.cluster.pid(node).context("the node is not running")?)
}

fn kib_to_mb(kib: f64) -> f64 {
    kib * 1_024.0 / 1e6
}

pub(super) fn resident_mb(site: &Site, node: u64) -> Result<f64> {
    Ok(kib_to_mb(memory(site, node)?.rss_kib))
}

pub(super) fn measure(site: &Site, values: &mut Values) -> Result<()> {
    let (history, memory) = (&site.history, memory(site, NODE)?);
    let disk = DiskUsage::of(&site.data_dir(NODE));
    let mb = |bytes: u64| bytes as f64 / 1e6;
    values.extend([
        (Metric::Messages, history.messages as f64),
        (Metric::TextMb, mb(history.text_bytes)),
        (
            Metric::DiskBytesPerMessage,
            disk.history() as f64 / history.messages as f64,
        ),
        (Metric::RowsMb, mb(disk.rows)),
        (Metric::ArchiveMb, mb(disk.archive)),
        (Metric::IndexMb, mb(disk.index)),
        (Metric::OtherFilesMb, mb(disk.other)),
        (Metric::LogMb, mb(disk.log)),
        (Metric::SnapshotsMb, mb(disk.snapshots)),
        (Metric::MemoryMb, kib_to_mb(memory.rss_kib)),
        (Metric::AnonymousMemoryMb, kib_to_mb(memory.anonymous_kib)),
    ]);
    Ok(())
}

/// The allocated bytes in a data directory, by purpose.
#[derive(Debug, Default)]
struct DiskUsage {
    rows: u64,
    archive: u64,
    index: u64,
    other: u64,
    log: u64,
    snapshots: u64,
}

impl DiskUsage {
    fn of(data: &Path) -> Self {
        let mut usage = Self::default();
        visit(data, &mut |file, bytes| {
            let names = file.strip_prefix(data).unwrap_or(file).iter();
            let names: Vec<&str> = names.filter_map(|name| name.to_str()).collect();
            let part = match names[..] {
                ["shards", _, "log", ..] => &mut usage.log,
                ["shards", _, "snapshots", ..] => &mut usage.snapshots,
                ["rows", ..] => &mut usage.rows,
                ["archive", ..] => &mut usage.archive,
                ["search", ..] => &mut usage.index,
                _ => &mut usage.other,
            };
            *part += bytes;
        });
        usage
    }

    /// Returns the size of everything but the Raft log and the snapshots, whose size depends on when they were last
    /// compacted.
    fn history(&self) -> u64 {
        self.rows + self.archive + self.index + self.other
    }
}

/// Returns the allocated size of the files under `dir`, in megabytes.
pub(super) fn allocated_mb(dir: &Path) -> f64 {
    let mut total = 0;
    visit(dir, &mut |_, bytes| total += bytes);
    total as f64 / 1e6
}

/// Calls `each` with the path and the allocated bytes of every file under `dir`. Skips files that a running node
/// deletes meanwhile.
fn visit(dir: &Path, each: &mut dyn FnMut(&Path, u64)) {
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        match entry.metadata() {
            Ok(metadata) if metadata.is_dir() => visit(&entry.path(), each),
            Ok(metadata) => each(&entry.path(), metadata.blocks() * 512),
            Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_usage_counts_allocated_blocks_outside_the_log_and_snapshots() {
        let data = tempfile::tempdir().unwrap();
        let content: Vec<u8> = (0..65_536).map(|_| rand::random()).collect();
        for name in [
            "shards/1/log/a",
            "shards/1/snapshots/a",
            "rows/sled/db",
            "archive/t/a",
            "new/a",
        ] {
            let file = data.path().join(name);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(&file, &content).unwrap();
            fs::File::open(&file).unwrap().sync_all().unwrap();
        }
        let sparse = fs::File::create(data.path().join("rows/sparse")).unwrap();
        sparse.set_len(1 << 24).unwrap();
        let usage = DiskUsage::of(data.path());
        for part in [usage.log, usage.snapshots, usage.rows, usage.archive, usage.other] {
            assert!((65_536..2 * 65_536).contains(&part), "{usage:?}");
        }
        assert_eq!(usage.history(), usage.rows + usage.archive + usage.other);
    }
}
