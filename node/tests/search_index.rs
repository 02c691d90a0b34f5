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
    let mut nodes = Nodes::with_tenant(3, &file("\"support\"")).await;
    for (count, customer) in [(1, "ann"), (2, "bob")] {
        start(&nodes, customer).await;
        for node in 1..=3 {
            assert_eq!(total(&nodes, node).await, count, "node {node}");
        }
    }

    nodes.cluster.kill(3).unwrap();
    // This waits for a leader, in case the killed node was one.
    assert_eq!(total(&nodes, 1).await, 2);
    start(&nodes, "eve").await;
    nodes.cluster.start_node(3).unwrap();
    assert_eq!(total(&nodes, 3).await, 3);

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
    assert_eq!(total(&nodes, 3).await, 3);
}
