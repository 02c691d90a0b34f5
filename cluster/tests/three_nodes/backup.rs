//! Tests for restoring a cluster from backups and for recovering it from a single surviving node.

use std::collections::BTreeMap;
use std::io::{Cursor, ErrorKind, Read};

use bytes::Bytes;
use cluster::backup::{RestoreError, Streams, restore, verify};
use cluster::recovery::{force_new_cluster, force_new_cluster_with, inspect};
use cluster::shards::Shards;
use cluster::state_machine::ShardId;
use cluster::transport::NodeId;

use super::harness::{Cluster, free_address, propose_each, propose_surely};

const SHARD: ShardId = ShardId(1);

async fn taken(from: &Shards, shard: ShardId, after: u64) -> (u64, Vec<u8>) {
    let (about, mut stream) = from.back_up(shard, after).await.unwrap();
    let mut bytes = Vec::new();
    while let Some(piece) = stream.recv().await {
        bytes.extend_from_slice(&piece.unwrap());
    }
    assert_eq!(verify(&*bytes, 2).unwrap(), about);
    (about.index, bytes)
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_recovers_all_acknowledged_commands() {
    let mut cluster = Cluster::start(1, 20).await;
    let mut acked = propose_each(&cluster.shards(1), SHARD, 0..120).await;
    let (index, full) = taken(&cluster.shards(2), SHARD, 0).await;
    acked.extend(propose_each(&cluster.shards(3), SHARD, 120..150).await);
    let (_, since) = taken(&cluster.shards(1), SHARD, index).await;
    let (_, directory) = taken(&cluster.shards(1), ShardId(0), 0).await;
    assert!(since.len() < full.len(), "{} bytes, {} bytes", since.len(), full.len());

    for at in [8, full.len() / 2, full.len() - 1] {
        let mut corrupted = full.clone();
        corrupted[at] ^= 1;
        for wrong in [&corrupted[..], &full[..at]] {
            assert_eq!(verify(wrong, 2).unwrap_err().kind(), ErrorKind::InvalidData, "{at}");
        }
    }

    for node in 1..=3 {
        cluster.close(node).await;
        let config = &mut cluster.nodes.get_mut(&node).unwrap().config;
        std::fs::remove_dir_all(&config.data_dir).unwrap();
        let address = free_address();
        (config.listen, config.advertise) = (address, address.into());
    }
    let stream = |bytes: &Vec<u8>| Box::new(Cursor::new(bytes.clone())) as Box<dyn Read + Send>;
    let streams = |of_shard: &[&Vec<u8>]| -> Streams {
        let of_shard = of_shard.iter().map(|bytes| stream(bytes)).collect();
        BTreeMap::from([(ShardId(0), vec![stream(&directory)]), (SHARD, of_shard)])
    };
    let nodes = cluster.addresses();
    let config = |node: u64| cluster.nodes[&node].config.clone();
    let mut other_build = config(1);
    other_build.format = 3;
    let refused = restore(&other_build, &nodes, streams(&[&full]), None).unwrap_err();
    assert!(refused.to_string().contains("has data format 2"), "{refused}");
    assert!(!other_build.data_dir.exists());
    let gap = restore(&config(1), &nodes, streams(&[&since]), None);
    assert!(matches!(gap, Err(RestoreError::Invalid(_))), "{gap:?}");
    std::fs::remove_dir_all(&config(1).data_dir).unwrap();
    let mut made = Vec::new();
    for node in 1..=3 {
        made.push(restore(&config(node), &nodes, streams(&[&full, &since]), None).unwrap());
    }
    assert!(made.windows(2).all(|pair| pair[0] == pair[1]), "one cluster: {made:?}");
    let again = restore(&config(1), &nodes, streams(&[&full]), None);
    assert!(matches!(again, Err(RestoreError::NotEmpty)), "{again:?}");

    for node in 1..=3 {
        cluster.open(node).await;
    }
    cluster.leader(SHARD).await;
    let next = propose_surely(&cluster.shards(2), SHARD, "afterwards").await;
    assert_eq!(
        next.reply,
        (acked.len() + 1).to_string(),
        "the restored state contains all earlier commands"
    );
    acked.push("afterwards".to_owned());
    cluster.assert_equal(SHARD, &[1, 2, 3], &acked).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_files_of_a_restored_node_are_refused_before_its_first_start() {
    let mut cluster = Cluster::start(0, 1_000).await;
    propose_surely(&cluster.shards(1), ShardId(0), "before").await;
    let (_, bytes) = taken(&cluster.shards(1), ShardId(0), 0).await;
    let streams = || -> Streams {
        let stream = Box::new(Cursor::new(bytes.clone())) as Box<dyn Read + Send>;
        BTreeMap::from([(ShardId(0), vec![stream])])
    };
    for (node, part) in [(4, "shards/0/log"), (5, "shards/0/snapshots"), (6, "rows")] {
        cluster.add_config(node);
        let config = cluster.nodes[&node].config.clone();
        let nodes = BTreeMap::from([(config.node, config.advertise.clone())]);
        restore(&config, &nodes, streams(), None).unwrap();
        std::fs::remove_dir_all(config.data_dir.join(part)).unwrap();
        let message = cluster.try_open(node).await.unwrap_err().to_string();
        assert!(message.contains(part), "{message}");
    }

    // A restore must not keep the entries of a node that has lost its identity file.
    cluster.close(1).await;
    let config = cluster.nodes[&1].config.clone();
    for name in ["identity", "identity.copy"] {
        std::fs::remove_file(config.data_dir.join(name)).unwrap();
    }
    let refused = restore(&config, &cluster.addresses(), streams(), None);
    assert!(matches!(refused, Err(RestoreError::NotEmpty)), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn sole_survivor_forms_a_new_cluster_and_adds_a_node() {
    let mut cluster = Cluster::start(1, 20).await;
    let mut acked = propose_each(&cluster.shards(1), SHARD, 0..50).await;
    cluster.assert_equal(SHARD, &[1, 2, 3], &acked).await;
    for node in 1..=3 {
        cluster.close(node).await;
    }
    let config = cluster.nodes[&3].config.clone();
    let left = inspect(&config).unwrap()[&SHARD];
    assert!(
        left.committed_index <= left.last_index && left.last_index >= 50,
        "{left:?}"
    );
    let made = force_new_cluster(&config).unwrap();
    cluster.open(3).await;
    propose_surely(&cluster.shards(3), SHARD, "alone").await;
    acked.push("alone".to_owned());
    // A former member that restarts does not belong to the new cluster.
    cluster.open(1).await;
    assert_ne!(cluster.shards(1).cluster_id(), Some(made));
    assert_eq!(cluster.shards(3).cluster_id(), Some(made));
    cluster.close(1).await;
    cluster.add_config(4);
    cluster.open(4).await;
    let address = cluster.addresses()[&NodeId(4)].clone();
    cluster.shards(3).add_node(NodeId(4), address).await.unwrap();
    propose_surely(&cluster.shards(4), SHARD, "together").await;
    acked.push("together".to_owned());
    cluster.assert_equal(SHARD, &[3, 4], &acked).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn recovered_node_has_applied_the_announcement_when_it_has_started() {
    let mut cluster = Cluster::start(1, 1_000).await;
    let acked = propose_each(&cluster.shards(1), ShardId(0), 0..3).await;
    cluster.assert_equal(ShardId(0), &[1, 2, 3], &acked).await;
    for node in 1..=3 {
        cluster.close(node).await;
    }
    let config = cluster.nodes[&3].config.clone();
    force_new_cluster_with(&config, |_, _| Some((0, Bytes::from_static(b"recovered")))).unwrap();
    let log = inspect(&config).unwrap()[&ShardId(0)];
    assert_eq!(log.committed_index, log.last_index);

    cluster.open(3).await;
    let row = cluster.shards(3).rows().get(ShardId(0), 1, b"recovered").unwrap();
    assert!(row.is_some());
    propose_surely(&cluster.shards(3), ShardId(0), "afterwards").await;
}
