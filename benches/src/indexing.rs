//! Waits for the search index, whose work the nodes defer beyond the end of a short run.

use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use futures::future::try_join_all;
use local_cluster::LocalCluster;
use reqwest::Method;
use routing::ids::TenantId;

const TIMEOUT: Duration = Duration::from_secs(120);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Waits until the index of every node holds the tenant's `count` closed conversations.
///
/// It lists them on each node, which makes that node index them at once. The metrics of the index's lag would not do,
/// because they leave out work that is not due yet.
///
/// # Errors
///
/// Fails if a node does not list exactly that many within [`TIMEOUT`].
pub(crate) async fn wait_for_closed(cluster: &LocalCluster, tenant: TenantId, count: u64) -> Result<()> {
    let path = format!("/v1/admin/tenants/{tenant}/conversations?status=resolved&limit=1");
    let nodes = cluster.ids().into_iter();
    try_join_all(nodes.map(|node| wait_for_total(cluster, node, &path, count))).await?;
    Ok(())
}

async fn wait_for_total(cluster: &LocalCluster, node: u64, path: &str, count: u64) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        // The request fails while the index is too far behind.
        let page = cluster.admin(node, Method::GET, path, None).await;
        let total = page.map(|page| page["total"].as_u64());
        match total {
            Ok(Some(total)) if total == count => return Ok(()),
            _ if Instant::now() < deadline => tokio::time::sleep(RETRY_INTERVAL).await,
            _ => bail!("node {node} did not index {count} closed conversations; its last answer was {total:?}"),
        }
    }
}
