//! Checks that a graceful shutdown waits for no timeout.

use super::real_nodes::{Nodes, PLAIN};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_that_stays_the_leader_releases_its_storage() {
    let mut nodes = Nodes::with_tenant(1, PLAIN).await;
    nodes.cluster.stop(1).await.unwrap();
    let log = std::fs::read_to_string(nodes.cluster.log_file(1)).unwrap();
    assert!(log.contains("draining before shutdown"), "{log}");
    assert!(!log.contains("timed out waiting for"), "{log}");
}
