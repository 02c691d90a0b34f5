//! Tests that nodes cannot form a cluster if their builds use different data formats.

use std::collections::BTreeMap;

use cluster::error::{InitError, MembershipError};
use cluster::transport::NodeId;

use super::harness::Cluster;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn format_mismatch_fails_add_node_and_init() {
    let mut cluster = Cluster::start(1, 1_000).await;
    cluster.add_config(4);
    cluster.add_config(5);
    cluster.nodes.get_mut(&4).unwrap().config.format = 3;
    cluster.open(4).await;
    cluster.open(5).await;
    let addresses = cluster.addresses();

    let address = addresses[&NodeId(4)].clone();
    let error = cluster.shards(1).add_node(NodeId(4), address).await.unwrap_err();
    assert!(matches!(error, MembershipError::Incompatible(NodeId(4), _)), "{error}");
    let message = error.to_string();
    assert!(
        message.contains("format 3") && message.contains("format 2"),
        "{message}"
    );

    let pair: BTreeMap<_, _> = addresses.into_iter().filter(|(node, _)| node.0 >= 4).collect();
    for (founder, other) in [(4, 5), (5, 4)] {
        let error = cluster.shards(founder).init(pair.clone(), 1).await.unwrap_err();
        assert!(
            matches!(error, InitError::Incompatible(node, _) if node == NodeId(other)),
            "{error}"
        );
        assert_eq!(cluster.shards(founder).cluster_id(), None);
    }
}
