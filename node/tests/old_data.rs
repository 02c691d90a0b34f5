//! Logs, snapshots and rows of an earlier build are read for ever. `old_data/BUILD.tar.gz` is the data folder of a node that a day of the
//! demo has passed over, with a snapshot and a log that was purged up to it; `old_data/BUILD.txt` is what that very build read
//! out of it, by this very test (`KAIWA_UPDATE=1` writes it, and is never needed again).

use std::fmt::Write;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use bytes::Bytes;
use cluster::shards::{Service, Shards};
use cluster::state_machine::ShardId;
use cluster::transport::NodeId;
use routing::event::{ConversationView, Entry, EntryKind};
use routing::ids::{AgentId, Millis};
use routing::report::{Figures, RowKey};
use routing::view::Presence;
use server::config::NodeConfig;
use server::directory::SharedDirectory;
use server::replicas::Replicas;
use server::stored::{CLOSED, ENTRIES, PRESENCES, REPORTS, open_plain};
use xxhash_rust::xxh3::xxh3_64;

const DEADLINE: Duration = Duration::from_secs(30);
const SHARDS: [ShardId; 3] = [ShardId(0), ShardId(1), ShardId(2)];

/// Nobody calls a node that is alone.
struct Nobody;

#[async_trait]
impl Service for Nobody {
    async fn call(&self, _: NodeId, _: u16, _: Bytes) -> Bytes {
        Bytes::new()
    }

    fn deliver(&self, _: NodeId, _: u16, _: Bytes) {}
}

/// Replicas without actors: nothing is added to their logs, so that they stay as they were.
async fn open(folder: &Path) -> (Shards, Replicas, SharedDirectory) {
    let port = cluster::ports::reserve().unwrap().port();
    let data = folder.join("node-1");
    let text = format!(
        "[node]\nid = 1\ndata_dir = {data:?}\ncluster_listen = \"127.0.0.1:{port}\"\n[tls]\ninsecure_plaintext = true\n"
    );
    let config = NodeConfig::parse("test", &text, []).unwrap();
    let directory = SharedDirectory::default();
    let (replicas, _opened) = Replicas::new(directory.clone());
    let shards = Shards::start(config.to_cluster_config(), replicas.factory(), Arc::new(Nobody));
    (shards.await.unwrap(), replicas, directory)
}

/// The word of a kind, and what was said.
fn said(kind: &EntryKind) -> String {
    match kind {
        EntryKind::Message { body, .. } => format!("message {}", body.text),
        other => format!("{other:?}")
            .chars()
            .take_while(|c| c.is_alphanumeric())
            .collect(),
    }
}

/// All rows of a table, a line each, as their number and a hash.
fn table<T>(shards: &Shards, table: u8, open: fn(&[u8]) -> std::io::Result<T>, line: fn(T) -> String) -> String {
    let rows = shards
        .rows()
        .scan(ShardId(1), table, &[], &[0xff; 64], 1 << 20)
        .unwrap();
    let lines: Vec<String> = rows.iter().map(|(_, row)| line(open(row).unwrap())).collect();
    format!("{}, {:016x}", lines.len(), xxh3_64(lines.join("\n").as_bytes()))
}

async fn read(folder: &Path) -> String {
    let (shards, replicas, directory) = open(folder).await;
    let began = Instant::now();
    while !SHARDS
        .iter()
        .all(|shard| shards.leadership(*shard).is_some_and(|now| now.borrow().ready))
    {
        assert!(began.elapsed() < DEADLINE, "{:#?}", shards.status());
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let mut text = String::new();
    for shard in shards.status().shards {
        let whole = replicas.state(shard.shard).map_or(0, |state| state.read().full_hash());
        writeln!(
            text,
            "shard {}: digest {:016x}, state {whole:016x}",
            shard.shard, shard.digest
        )
        .unwrap();
    }
    let names = directory
        .read()
        .tenants
        .values()
        .map(|place| place.name.clone())
        .collect::<Vec<_>>()
        .join(", ");
    writeln!(text, "tenants: {names}; keys: {}", directory.read().keys.len()).unwrap();
    let entries = table(&shards, ENTRIES, open_plain, |entry: Entry| {
        format!(
            "{} {} {} {}",
            entry.conversation,
            entry.seq,
            entry.at_ms,
            said(&entry.kind)
        )
    });
    let closed = table(&shards, CLOSED, open_plain, |view: ConversationView| {
        format!("{} {:?} {}", view.conversation, view.phase, view.last_seq)
    });
    let presences = table(
        &shards,
        PRESENCES,
        open_plain,
        |(agent, at_ms, presence): (AgentId, Millis, Presence)| format!("{agent} {at_ms} {presence:?}"),
    );
    let reports = table(&shards, REPORTS, open_plain, |(key, _): (RowKey, Figures)| {
        format!("{}", key.quarter_ms)
    });
    writeln!(
        text,
        "entries: {entries}\nclosed: {closed}\npresences: {presences}\nreports: {reports}"
    )
    .unwrap();
    shards.stop().await;
    text
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_an_earlier_build_wrote_is_read() {
    let all = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/old_data");
    for build in ["c609a15"] {
        let folder = tempfile::tempdir().unwrap();
        let packed = all.join(format!("{build}.tar.gz"));
        let unpacked = Command::new("tar")
            .arg("-xzf")
            .arg(packed)
            .arg("-C")
            .arg(folder.path())
            .status();
        assert!(unpacked.unwrap().success());
        let found = read(folder.path()).await;
        let known = all.join(format!("{build}.txt"));
        if std::env::var_os("KAIWA_UPDATE").is_some() && !known.exists() {
            std::fs::write(&known, &found).unwrap();
        }
        assert_eq!(found, std::fs::read_to_string(&known).unwrap_or_default(), "{build}");
    }
}
