//! Checks that `kaiwa cluster status` gives each node's condition, whichever node is asked.

use std::time::{Duration, Instant};

use super::real_nodes::{Nodes, TIMEOUT};

/// Returns the column `STATE` of the three nodes, as `asked` reports it.
async fn states(nodes: &Nodes, asked: u64) -> Vec<String> {
    let text = nodes.cluster.kaiwa(asked, &["cluster", "status"]).await.unwrap();
    let mut lines = text.lines().skip_while(|line| !line.starts_with("NODE"));
    let column = lines.next().unwrap().find("STATE").unwrap();
    lines.take(3).map(|line| line.chars().skip(column).collect()).collect()
}

async fn wait_for(nodes: &Nodes, asked: u64, expected: [&str; 3]) {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let found = states(nodes, asked).await;
        if found.iter().zip(expected).all(|(state, word)| state.starts_with(word)) {
            return;
        }
        assert!(Instant::now() < deadline, "node {asked} reports {found:?}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_says_which_node_is_down() {
    let mut nodes = Nodes::start(3).await;
    wait_for(&nodes, 1, ["healthy"; 3]).await;
    nodes.cluster.kill(3).unwrap();
    for asked in [1, 2] {
        assert_eq!(states(&nodes, asked).await[2], "down", "the first request shows it");
        wait_for(&nodes, asked, ["healthy", "healthy", "down"]).await;
    }
    nodes.cluster.kill(2).unwrap();
    wait_for(&nodes, 1, ["no leader", "down", "down"]).await;
}
