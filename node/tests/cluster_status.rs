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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_says_which_nodes_have_lost_their_data() {
    const EMPTY: &str = "repairing (shards 0 1: no data)";
    let mut nodes = Nodes::start(3).await;
    wait_for(&nodes, 3, ["healthy"; 3]).await;
    nodes.cluster.kill(1).unwrap();
    nodes.cluster.kill(2).unwrap();
    wait_for(&nodes, 3, ["down", "down", "no leader"]).await;

    for (wiped, first) in [(2, "down"), (1, EMPTY)] {
        std::fs::remove_dir_all(nodes.dir().join(format!("node-{wiped}"))).unwrap();
        nodes.cluster.start_node(wiped).unwrap();
        wait_for(&nodes, 3, [first, EMPTY, "no leader"]).await;
        let check = nodes.cluster.kaiwa(3, &["cluster", "status", "--check"]).await;
        let problems = format!("{:#}", check.unwrap_err());
        assert!(problems.contains(&format!("node {wiped}: {EMPTY}")), "{problems}");
        for words in ["nodes [1, 2], a majority", "kaiwa cluster recover"] {
            assert_eq!(problems.contains(words), first == EMPTY, "{problems}");
        }
    }
}
