//! Closes the conversations after a run, and measures the work that the nodes had deferred until then.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt};
use local_cluster::LocalCluster;
use protocol::frames::ClientFrame;
use reqwest::Method;
use serde::Serialize;
use serde_json::json;
use tokio::time::{sleep, sleep_until};

use super::fixture::{MessageFixture, Pair, TENANT};
use crate::indexing;
use crate::machine::CpuTimes;

/// The maximum number of conversations that are being closed at a time.
const AT_ONCE: usize = 256;
/// The time after which closed conversations have normally left memory. It exceeds the tenant's `evict_after`.
const EVICTION: Duration = Duration::from_millis(1_500);
/// The time in which a replica normally fetches a new segment and removes the rows that it covers.
const REMOVAL: Duration = Duration::from_secs(7);
/// The time limit for sealing and for removing the rows.
const TIMEOUT: Duration = Duration::from_secs(180);

/// The cost of closing, indexing and archiving the conversations.
#[derive(Debug, Serialize)]
pub(super) struct Closing {
    /// The time from the first `close` command until every node had indexed all conversations and the leader had
    /// sealed them, in seconds.
    pub seconds: f64,
    /// The nodes' CPU time from the first `close` command until they had also removed the sealed rows, in seconds. It
    /// includes several seconds in which they wait for timers, and the requests that count the sealed conversations.
    pub cpu_s: f64,
    /// Acknowledged messages per second, from the start of the warm-up until the conversations were indexed and sealed.
    pub throughput: f64,
}

/// Closes the conversations and waits for the index and the archive. The load began at `began`, and had
/// `acknowledged` messages.
///
/// # Errors
///
/// Fails if a conversation cannot be closed, or a node does not index or archive it.
pub(super) async fn measure(stage: &MessageFixture, began: Instant, acknowledged: u64) -> Result<Closing> {
    let pids = stage.pids();
    let (before, since) = (CpuTimes::now(&pids)?, Instant::now());
    let closes = futures::stream::iter(stage.pairs.iter().map(close)).buffer_unordered(AT_ONCE);
    closes.try_collect::<()>().await?;
    let (cluster, count, evicted) = (&stage.cluster, stage.pairs.len() as u64, Instant::now() + EVICTION);
    indexing::wait_for_closed(cluster, TENANT, count).await?;
    sleep_until(evicted.into()).await;
    let deadline = Instant::now() + TIMEOUT;
    let sealed = seal(cluster, count, deadline).await?;
    loop {
        // Counting rows is expensive, so this loop does it rarely, and after reading the CPU time.
        sleep(REMOVAL).await;
        let cpu = CpuTimes::now(&pids)?.since(&before);
        let mut left = 0;
        for node in cluster.ids() {
            left += records(cluster, node, "conversations").await?;
        }
        if left == 0 {
            return Ok(Closing {
                seconds: (sealed - since).as_secs_f64(),
                cpu_s: cpu.processes.iter().sum(),
                throughput: acknowledged as f64 / (sealed - began).as_secs_f64(),
            });
        }
        ensure!(
            Instant::now() < deadline,
            "the nodes kept {left} rows of sealed conversations"
        );
    }
}

/// Seals until the archive holds `count` conversations, and returns when the last request to seal ended.
async fn seal(cluster: &LocalCluster, count: u64, deadline: Instant) -> Result<Instant> {
    let empty = json!({});
    loop {
        // If the request times out, the leader continues to seal.
        let response = cluster
            .admin(1, Method::POST, "/v1/admin/archive/seal", Some(&empty))
            .await;
        let ended = Instant::now();
        let archived = records(cluster, 1, "archived_conversations").await?;
        if archived >= count {
            return Ok(ended);
        }
        ensure!(
            ended < deadline,
            "{archived} of {count} conversations were sealed; the last answer was {response:?}"
        );
        sleep(Duration::from_millis(100)).await;
    }
}

/// Returns the number of the tenant's records of one kind on a node.
async fn records(cluster: &LocalCluster, node: u64, kind: &str) -> Result<u64> {
    let path = format!("/v1/admin/tenants/{TENANT}/disk-usage");
    let usage = cluster.admin(node, Method::GET, &path, None).await?;
    usage[kind]["records"]
        .as_u64()
        .context("the disk usage has no `records`")
}

async fn close(pair: &Pair) -> Result<()> {
    let frame = ClientFrame::Close {
        number: 0,
        conversation: pair.conversation.parse()?,
        epoch: None,
        disposition: None,
        resolved: None,
    };
    let closed = pair.customer.command(frame).await;
    closed.context("a conversation could not be closed")?;
    Ok(())
}
