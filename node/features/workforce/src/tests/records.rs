//! The guarantees of the record store on which plans and requests rely.

use std::sync::atomic::Ordering;

use engine::service::records::{Batch, Collection, KeyRange, RecordStore};
use engine::store::tables::RECORD_PARTS;
use routing::command::{Command, Principal};
use routing::ids::ConversationId;
use routing::platform::records::STAGED_LIFETIME_MS;
use testing::{OTHER_TENANT, OWN_TENANT, TestNode};

const TEXTS: Collection<String> = Collection::new("test.texts");
const NUMBERS: Collection<u32> = Collection::new("test.numbers");

async fn start() -> (TestNode, RecordStore) {
    let node = TestNode::new(Vec::new()).await;
    let store = node.state.records(OWN_TENANT);
    (node, store)
}

/// Returns text that compresses to no less than `bytes`.
fn noise(bytes: u64) -> String {
    Vec::from_iter((0..bytes / 8).map(|n| xxhash_rust::xxh3::xxh3_64(&n.to_le_bytes()).to_string())).concat()
}

fn stored_parts(node: &TestNode) -> Vec<Vec<u8>> {
    let rows = node.node.save_state().1.into_iter();
    rows.filter(|((table, _), _)| *table == RECORD_PARTS)
        .map(|(_, row)| row.to_vec())
        .collect()
}

#[tokio::test]
async fn large_value_stays_out_of_the_state_and_survives_a_snapshot() {
    let ((node, store), text) = (start().await, noise(2 << 20));
    let empty = node.node.save_state();
    let version = store.put(TEXTS, "a", &text).await.unwrap();
    let saved = node.node.save_state();
    assert!(saved.0.len() < empty.0.len() + 200);
    assert!(stored_parts(&node).len() >= 32);
    store.delete(TEXTS, "a").await.unwrap();
    assert!(stored_parts(&node).is_empty());

    node.node.restore_state(&saved);
    let record = store.get(TEXTS, "a").await.unwrap().unwrap();
    assert!(record.version == version && record.value == text);
    assert!(store.put(TEXTS, "a", &String::new()).await.unwrap() > version);
    assert_eq!(stored_parts(&node).len(), 1);
    assert_eq!(node.state.records(OTHER_TENANT).get(TEXTS, "a").await.unwrap(), None);
}

#[tokio::test]
async fn interrupted_write_is_invisible_and_its_parts_are_freed() {
    let (node, store) = start().await;
    store.put(TEXTS, "a", &"old".to_owned()).await.unwrap();
    node.node.last_command.store(true, Ordering::Relaxed);
    assert_eq!(
        store.put(TEXTS, "a", &noise(200_000)).await.unwrap_err().code,
        "no_leader"
    );
    node.node.last_command.store(false, Ordering::Relaxed);
    *node.node.fails_with.lock() = None;
    node.node.restore_state(&node.node.save_state());
    assert_eq!(stored_parts(&node).len(), 2);

    node.node.began_ms.fetch_add(STAGED_LIFETIME_MS, Ordering::Relaxed);
    store.delete(TEXTS, "b").await.unwrap();
    assert_eq!(stored_parts(&node).len(), 1);
    assert_eq!(store.get(TEXTS, "a").await.unwrap().unwrap().value, "old");
}

#[tokio::test]
async fn batch_commits_only_if_all_conditions_hold() {
    let (_node, store) = start().await;
    let a = store.put(NUMBERS, "a", &1).await.unwrap();
    let b = store.put(NUMBERS, "b", &2).await.unwrap();
    for (version, revision, commits) in [(0, b, false), (b, b, false), (a, a, false), (a, b, true)] {
        let mut batch = Batch::default();
        batch.expect(NUMBERS, "a", version).expect_revision(NUMBERS, revision);
        batch.delete(NUMBERS, "b").put(TEXTS, "c", &String::new());
        let error = store.commit(batch).await.err().map(|problem| problem.code);
        assert_eq!(error, (!commits).then_some("stale_version"));
        assert_eq!(store.version(NUMBERS, "b").await.unwrap() == 0, commits);
        assert_eq!(store.version(TEXTS, "c").await.unwrap() > 0, commits);
    }
}

#[tokio::test]
async fn concurrent_updates_are_not_lost() {
    let (_node, store) = start().await;
    let increment = || async {
        store
            .update(NUMBERS, "n", |old| Ok(old.unwrap_or(0) + 1))
            .await
            .unwrap()
    };
    tokio::join!(increment(), increment(), increment(), increment());
    assert_eq!(increment().await.value, 5);
}

#[tokio::test]
async fn ranges_are_listed_in_both_directions_across_pages() {
    let ((_node, store), mut batch) = (start().await, Batch::default());
    for number in 0..600 {
        batch.put(NUMBERS, &format!("{number:03}"), &number);
    }
    batch.put(TEXTS, "000", &String::new());
    store.commit(batch).await.unwrap();
    for (range, limit, expected) in [
        (KeyRange::all(), 1000, Vec::from_iter(0..600)),
        (KeyRange::all().reversed(), 300, Vec::from_iter((300..600).rev())),
        (KeyRange::prefix("12").after("127"), 9, vec![128, 129]),
        (KeyRange::between("010", "020").reversed().after("012"), 9, vec![11, 10]),
        (KeyRange::only("12"), 9, vec![]),
    ] {
        let records = store.list(NUMBERS, range, limit).await.unwrap();
        assert_eq!(Vec::from_iter(records.iter().map(|record| record.value)), expected);
    }
    assert_eq!(store.keys(NUMBERS, KeyRange::all()).await.unwrap().len(), 600);
}

#[tokio::test]
async fn values_are_encrypted_and_erased_with_their_conversation() {
    let ((node, store), mut batch) = (start().await, Batch::default());
    // zstd stores a text this short as it is.
    let (conversation, text) = (ConversationId(7), "private".to_owned());
    batch
        .put(TEXTS, "kept", &text)
        .put_for_conversation(TEXTS, "erased", &text, conversation);
    store.commit(batch).await.unwrap();
    assert!(!String::from_utf8_lossy(&stored_parts(&node).concat()).contains(&text));

    let by = Principal::Admin("root".to_owned());
    node.run(
        OWN_TENANT,
        Command::Erase {
            conversations: vec![conversation],
            customers: Vec::new(),
            by,
        },
    );
    let records = store.all(TEXTS, KeyRange::all()).await.unwrap();
    assert_eq!(Vec::from_iter(records.iter().map(|record| &record.key)), ["kept"]);
    store.delete(TEXTS, "other").await.unwrap();
    assert_eq!(stored_parts(&node).len(), 1);
}
