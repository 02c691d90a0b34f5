//! The steps that copy or reload history: backup, restore, adding a node, and restart.
//!
//! The node is added to the restored copy, because a cluster of two cannot shrink to one again.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use futures::FutureExt;
use futures::future::try_join;

use super::api::{self, Api, TIMEOUT};
use super::results::{Metric, Values};
use super::site::{NODE, Site, remove_directory, supervisor_token};
use super::{probe, queries, storage};

/// The node that is restored from the backup. It forms a cluster of its own.
const RESTORED: u64 = 2;
/// The node that joins [`RESTORED`].
const ADDED: u64 = 3;
/// The interval is short, because a node keeps receiving history after it starts to vote.
const VOTE_POLL_INTERVAL: Duration = Duration::from_millis(10);

fn backup_dir(site: &Site) -> PathBuf {
    site.dir.join("backup")
}

/// Stops the restored cluster, and deletes its data and the backup.
pub(super) fn remove_copies(site: &mut Site) -> Result<()> {
    for node in [ADDED, RESTORED] {
        if site.cluster.pid(node).is_some() {
            site.cluster.kill(node)?;
        }
        remove_directory(&site.data_dir(node))?;
    }
    remove_directory(&backup_dir(site))
}

/// Runs `kaiwa backup create`, and returns its duration in seconds.
async fn create_backup(site: &Site) -> Result<f64> {
    let (location, started) = (backup_dir(site).display().to_string(), Instant::now());
    site.kaiwa(NODE, &["backup", "create", &location]).await?;
    Ok(started.elapsed().as_secs_f64())
}

/// Takes a full backup, which begins with a snapshot, and then an incremental one.
pub(super) async fn backup(site: &mut Site, values: &mut Values) -> Result<()> {
    // An interrupted run may have left some.
    remove_copies(site)?;
    let (seconds, latency) = probe::during(site, create_backup(site)).await?;
    values.insert(Metric::BackupStallMs, latency.max_ms);
    values.insert(Metric::BackupS, seconds);
    values.insert(Metric::BackupMb, storage::allocated_mb(&backup_dir(site)));
    values.insert(Metric::IncrementalBackupS, create_backup(site).await?);
    let (_, calm) = probe::during(site, tokio::time::sleep(Duration::from_secs_f64(seconds)).map(Ok)).await?;
    values.insert(Metric::CalmStallMs, calm.max_ms);
    Ok(())
}

/// Restores the backup, and measures the time until the new node returns the oldest transcript.
pub(super) async fn restore(site: &mut Site, skip_reindex: bool, values: &mut Values) -> Result<()> {
    site.cluster.prepare(RESTORED)?;
    let location = backup_dir(site).display().to_string();
    let config = site.cluster.config_file(RESTORED).display().to_string();
    let member = format!("{RESTORED}={}", site.cluster.cluster_address(RESTORED)?);
    let started = Instant::now();
    site.kaiwa(
        RESTORED,
        &["restore", &location, "--config", &config, "--node", &member],
    )
    .await?;
    site.cluster.start_node(RESTORED)?;
    site.cluster.wait_ready(TIMEOUT).await?;
    let (api, oldest) = (Api::new(site.cluster.api_url(RESTORED)?)?, site.history.oldest()?);
    let path = format!("/v1/conversations/{}/entries", oldest.id);
    let transcript = api.get(&path, &supervisor_token()?).await?.body;
    ensure!(
        transcript.to_string().contains(&oldest.word),
        "the restored transcript lacks its first message"
    );
    values.insert(Metric::RestoreS, started.elapsed().as_secs_f64());
    // The rebuild would also compete with the next step for the CPU.
    if !skip_reindex && storage::has_archive(site).await? {
        wait_until_indexed(site, RESTORED).await?;
        values.insert(Metric::RestoreIndexS, started.elapsed().as_secs_f64());
    }
    Ok(())
}

/// Waits until a node reports a complete index and finds the oldest conversation.
async fn wait_until_indexed(site: &Site, node: u64) -> Result<()> {
    let (api, oldest) = (Api::new(site.cluster.api_url(node)?)?, site.history.oldest()?);
    let admin = Api::new(site.cluster.admin_url(node)?)?;
    storage::wait_for_index(&admin, site.cluster.admin_key()).await?;
    let is_found = async || queries::finds(&api, oldest).await;
    api::wait_until("the node to find the oldest conversation", TIMEOUT, is_found).await
}

/// Adds an empty node to the restored cluster, and measures the time until it votes in every shard, until it has the
/// history, and until its index is complete.
pub(super) async fn add_node(site: &mut Site, skip_reindex: bool, values: &mut Values) -> Result<()> {
    let outcome = join(site, skip_reindex, values).await;
    // The copies would compete with the next step for the CPU.
    remove_copies(site)?;
    outcome
}

async fn join(site: &mut Site, skip_reindex: bool, values: &mut Values) -> Result<()> {
    site.cluster.prepare(ADDED)?;
    site.cluster.start_node(ADDED)?;
    site.cluster.wait_live(TIMEOUT).await?;
    let (id, address) = (ADDED.to_string(), site.cluster.cluster_address(ADDED)?.to_string());
    let (arguments, started) = (["cluster", "add-node", &id, &address], Instant::now());
    // The command returns once the node has the history.
    let added = site.kaiwa(RESTORED, &arguments);
    let ((), (seconds, bytes)) = try_join(added, wait_until_voting(site, started)).await?;
    values.insert(Metric::AddNodeS, seconds);
    values.insert(Metric::AddNodeMb, bytes / 1e6);
    values.insert(Metric::AddNodeCompleteS, started.elapsed().as_secs_f64());
    if !skip_reindex && storage::has_archive(site).await? {
        site.cluster.wait_ready(TIMEOUT).await?;
        wait_until_indexed(site, ADDED).await?;
        values.insert(Metric::AddNodeIndexS, started.elapsed().as_secs_f64());
    }
    Ok(())
}

/// Returns the seconds from `started` until the added node votes in every shard, and the bytes that it has then received
/// from its peer. Both include the delay of one poll.
async fn wait_until_voting(site: &Site, started: Instant) -> Result<(f64, f64)> {
    loop {
        let status = site.cluster.status(RESTORED).await?;
        if status.shards.iter().all(|shard| shard.voters.contains(&ADDED)) {
            let seconds = started.elapsed().as_secs_f64();
            let metrics = site.cluster.metrics(ADDED).await?;
            return Ok((seconds, metrics.sum("kaiwa_link_bytes_total", "direction=\"in\"")));
        }
        ensure!(
            started.elapsed() < TIMEOUT,
            "timed out waiting for the new node to vote"
        );
        tokio::time::sleep(VOTE_POLL_INTERVAL).await;
    }
}

/// Restarts the node twice. The first start also reads what was written since the previous one.
pub(super) async fn restart(site: &mut Site, values: &mut Values) -> Result<()> {
    remove_copies(site)?;
    for metric in [Metric::RestartS, Metric::SecondRestartS] {
        let stopped = site.cluster.stop(NODE).await;
        let started = Instant::now();
        // A node that was too slow to stop has been killed, and later steps still need it.
        site.cluster.start_node(NODE)?;
        site.cluster.wait_ready(TIMEOUT).await?;
        stopped?;
        values.insert(metric, started.elapsed().as_secs_f64());
    }
    values.insert(Metric::MemoryAfterRestartMb, storage::resident_mb(site, NODE)?);
    Ok(())
}
