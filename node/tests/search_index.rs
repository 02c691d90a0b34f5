//! Tests that real nodes keep their search indexes current, and rebuild them.

use std::process::Command;
use std::time::{Duration, Instant};

use protocol::token::Role;
use reqwest::Method;
use serde_json::json;

use super::real_nodes::{Nodes, TENANT, TIMEOUT, token};
use super::tenant_files::file;

async fn start(nodes: &Nodes, customer: &str) {
    let (token, body) = (
        token("ours", Role::Customer, customer),
        json!({"message": {"text": "wisteria"}}),
    );
    let (status, body) = nodes.call(Method::POST, "conversations", &token, Some(&body)).await;
    assert_eq!(status, 201, "{body}");
}

/// Returns the total of the first complete result that a node gives. It must already be current.
async fn total(nodes: &Nodes, node: u64) -> u64 {
    let path = format!("/v1/admin/tenants/{TENANT}/conversations?text=wisteria");
    let until = Instant::now() + TIMEOUT;
    loop {
        match nodes.cluster.admin(node, Method::GET, &path, None).await {
            Ok(page) if page["incomplete"] == false => return page["total"].as_u64().unwrap(),
            other => assert!(Instant::now() < until, "node {node} has no complete index: {other:?}"),
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_finds_acknowledged_messages_after_a_crash_and_a_reindex() {
    crash_and_reindex(&mut Nodes::with_tenant(3, &file("\"support\"")).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs OpenSearch: cargo xtask suite history opensearch"]
async fn shared_index_stays_complete_when_each_node_fails() {
    let url = std::env::var("KAIWA_TEST_OPENSEARCH_URL").unwrap();
    let settings = [("KAIWA_SEARCH__OPENSEARCH_URL", url.as_str())];
    let mut nodes = Nodes::with_tenant_in(3, &file("\"support\""), &settings).await;
    crash_and_reindex(&mut nodes).await;
    // Only the leader writes to the index. It is killed before it has indexed the latest conversation.
    for node in 1..=3 {
        start(&nodes, &format!("customer-{node}")).await;
        nodes.cluster.kill(node).unwrap();
        assert_eq!(total(&nodes, node % 3 + 1).await, 3 + node);
        nodes.cluster.start_node(node).unwrap();
        nodes.cluster.wait_ready(TIMEOUT).await.unwrap();
    }
    let status = nodes.admin(Method::GET, "search-index", None).await;
    assert_eq!(status["shared"], true, "{status}");
}

/// Starts three conversations, and checks that all nodes find them after a crash and a rebuild.
async fn crash_and_reindex(nodes: &mut Nodes) {
    for (count, customer) in [(1, "ann"), (2, "bob")] {
        start(nodes, customer).await;
        for node in 1..=3 {
            assert_eq!(total(nodes, node).await, count, "node {node}");
        }
    }

    nodes.cluster.kill(3).unwrap();
    // This waits for a leader, in case the killed node was one.
    assert_eq!(total(nodes, 1).await, 2);
    start(nodes, "eve").await;
    nodes.cluster.start_node(3).unwrap();
    assert_eq!(total(nodes, 3).await, 3);

    let output = Command::new(env!("CARGO_BIN_EXE_kaiwa"))
        .args(["reindex", "--admin", &nodes.cluster.admin_url(3).unwrap()])
        .args(["--key", nodes.cluster.admin_key()])
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success() && printed.contains("3 conversations"),
        "{output:?}"
    );
    assert_eq!(total(nodes, 3).await, 3);
}
