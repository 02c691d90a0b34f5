//! Tests of a command's path through an engine with one real node.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use ::archive::Store;
use cluster::config::{Config, RaftTimeouts};
use cluster::shards::{Outcomes, Shards};
use cluster::state_machine::ShardId;
use cluster::transport::NodeId;
use cluster::version::Versions;
use routing::command::{Command, Reader};
use routing::ids::{ConversationId, TenantId};
use runtime::error::EngineError;
use runtime::limits::COMMAND_DEADLINE;

use crate::archive::Archive;
use crate::engine::{Engine, NodeService};
use crate::metadata::SharedMetadata;
use crate::replicas::Replicas;

const TENANT: TenantId = TenantId(1);

/// Starts a node without workers, whose shards stay at log version 1.
async fn start_engine(dir: &Path) -> Engine {
    let address = cluster::ports::reserve().unwrap();
    let config = Config {
        node: NodeId(1),
        data_dir: dir.to_owned(),
        listen: address,
        advertise: address.into(),
        peer_addresses: BTreeMap::new(),
        tls: None,
        raft: RaftTimeouts::default(),
        snapshot_entries: 1_000,
        snapshot_log_bytes: 256 << 20,
        retained_log_entries: 100,
        format: routing::command::FORMAT,
        reads: Versions::up_to(1),
        auto_upgrade_after: None,
        consistency_check_interval: None,
        erasure_deadline: None,
        site: None,
        non_voting: false,
        log_archive_hold_bytes: None,
        storage_key: None,
    };
    let metadata = SharedMetadata::default();
    let (replicas, _) = Replicas::new(metadata.clone());
    let subscriptions = replicas.subscriptions().clone();
    let service = Arc::new(NodeService {
        replicas: replicas.clone(),
        subscriptions: subscriptions.clone(),
        engine: Arc::default(),
    });
    let shards = Shards::start(config, replicas.factory(), service).await.unwrap();
    subscriptions.connect(shards.clone(), replicas.workers().clone());
    let nodes = BTreeMap::from([(NodeId(1), address.into())]);
    shards.init(nodes, 1).await.unwrap();
    let store = Store::directory(&dir.join("archive")).unwrap();
    let archive = Archive::new(shards.clone(), metadata, (store, None), 1 << 20);
    Engine::new(shards, replicas, subscriptions, archive)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn schema_is_chosen_again_after_a_shard_refuses_it() {
    let dir = tempfile::tempdir().unwrap();
    let engine = start_engine(dir.path()).await;
    engine.put_tenant(TENANT, None, "moved".to_owned()).await.unwrap();
    // This is what a move leaves behind if only its source enables log version 2 during the cutover.
    engine.log_cipher(TENANT, ShardId(1)).await.unwrap().enable_compact();
    let read = || Command::MarkRead {
        conversation: ConversationId(1),
        reader: Reader::Customer,
        seq: 1,
    };

    let mut outcomes = Outcomes::default();
    let Ok((_, mut prepared)) = engine.enqueue(TENANT, None, read(), &mut outcomes) else {
        panic!("the command's inputs are not cached");
    };
    std::future::poll_fn(|context| outcomes.poll_ready(context)).await;
    // Skip the retries, which would send the same bytes until the deadline.
    prepared.telemetry.proposed_at -= COMMAND_DEADLINE;
    let (_, outcome) = outcomes.pop().unwrap();
    let refused = engine.finish(prepared, outcome).unwrap_err().await;
    assert_eq!(refused.unwrap_err(), EngineError::NotSwitchedOn { needs: 2, on: 1 });

    // The next command reaches the state, which does not have the conversation.
    let applied = engine.command(TENANT, None, read()).await;
    assert!(matches!(applied, Err(EngineError::Rejected(_))), "{applied:?}");
    engine.shards().stop().await;
}
