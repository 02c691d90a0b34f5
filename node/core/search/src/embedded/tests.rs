use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use routing::ids::TenantId;
use runtime::wrapping::{StorageKey, at_rest};
use tantivy::Term;
use tempfile::TempDir;

use super::disk::Disk;
use super::{Checkpoint, StagedIndex, TantivyIndex, integrity};
use crate::document::Change;
use crate::error::SearchError;
use crate::index::SearchIndex;
use crate::query::Query;
use crate::samples::{conversation, id, position};
use crate::text::TextQuery;

const TENANT: TenantId = TenantId(1);

fn put(number: u64, text: &str) -> Change {
    Change::Conversation(conversation(number, &[text]))
}

/// Returns an engine whose checkpoint at position 1 has four conversations.
async fn filled() -> (TempDir, TantivyIndex) {
    let root = tempfile::tempdir().unwrap();
    let engine = TantivyIndex::new(root.path().to_owned());
    engine.clear(TENANT).await.unwrap();
    let changes = vec![
        put(1, "hello walrus"),
        put(2, "hello"),
        put(3, "hello"),
        put(4, "hello"),
    ];
    engine.apply(TENANT, changes, position(1)).await.unwrap();
    engine.slot(TENANT).index().checkpoint().unwrap();
    (root, engine)
}

fn directory(root: &TempDir) -> PathBuf {
    root.path().join(TENANT.to_string())
}

fn files(directory: &Path, extension: &str) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    paths
        .filter(|path| path.extension().is_some_and(|found| found == extension))
        .collect()
}

/// Returns a copy of the files as they are now, which is what a crash would leave.
fn crash_copy(root: &TempDir) -> (TempDir, TantivyIndex) {
    let copy = tempfile::tempdir().unwrap();
    fs::create_dir(directory(&copy)).unwrap();
    for entry in fs::read_dir(directory(root)).unwrap().map(Result::unwrap) {
        fs::copy(entry.path(), directory(&copy).join(entry.file_name())).unwrap();
    }
    let engine = TantivyIndex::new(copy.path().to_owned());
    (copy, engine)
}

/// Changes a file in place, because it may be mapped.
fn flip_bit(path: &Path) {
    let byte = fs::read(path).unwrap()[1] ^ 1;
    let file = fs::OpenOptions::new().write(true).open(path).unwrap();
    file.write_all_at(&[byte], 1).unwrap();
}

/// Makes `meta.json` what release 1.0 writes.
fn remove_checksum(directory: &Path) {
    let stored = fs::read(directory.join("meta.json")).unwrap();
    let meta = integrity::without_checksum(&stored, &Disk::open(directory, None).unwrap()).unwrap();
    assert!(meta.len() < stored.len());
    fs::write(directory.join("meta.json"), meta).unwrap();
}

async fn count(engine: &TantivyIndex, text: &str) -> Result<usize, SearchError> {
    let query = Query {
        text: TextQuery::parse(text),
        ..Query::default()
    };
    Ok(engine.search_conversations(TENANT, &query).await?.items.len())
}

/// Counts the documents with a word, including deleted ones.
fn doc_freq(engine: &TantivyIndex, word: &str) -> u64 {
    let index = engine.slot(TENANT).index();
    let term = Term::from_field_text(index.fields.text, word);
    index.reader.searcher().doc_freq(&term).unwrap()
}

#[tokio::test]
async fn a_crash_returns_to_a_consistent_checkpoint() {
    let (root, engine) = filled().await;
    let changes = || vec![Change::DeleteConversation(id(1)), put(5, "later")];
    engine.apply(TENANT, changes(), position(2)).await.unwrap();

    let (_copy, restarted) = crash_copy(&root);
    // A periodic checkpoint may have included the second commit.
    let feed = restarted.position(TENANT).await.unwrap().unwrap().feed;
    assert_eq!(count(&restarted, "walrus").await, Ok(usize::from(feed == 1)));
    assert_eq!(count(&restarted, "later").await, Ok(usize::from(feed == 2)));

    restarted.apply(TENANT, changes(), position(2)).await.unwrap();
    assert_eq!(count(&restarted, "hello").await, Ok(3));
    assert_eq!(count(&restarted, "later").await, Ok(1));
}

#[tokio::test]
async fn purge_removes_deleted_words_from_the_files() {
    let (root, engine) = filled().await;
    let old_terms = files(&directory(&root), "term");
    engine
        .apply(TENANT, vec![Change::DeleteConversation(id(1))], position(2))
        .await
        .unwrap();
    assert_eq!(doc_freq(&engine, "walrus"), 1);

    engine.purge().await.unwrap();
    assert_eq!(doc_freq(&engine, "walrus"), 0);
    assert!(!old_terms.is_empty() && old_terms.iter().all(|file| !file.exists()));
    let (_copy, restarted) = crash_copy(&root);
    assert_eq!((doc_freq(&restarted, "walrus"), doc_freq(&restarted, "hello")), (0, 3));
}

#[tokio::test]
async fn a_directory_deleted_while_in_use_is_noticed() {
    let (root, engine) = filled().await;
    fs::remove_dir_all(directory(&root)).unwrap();
    assert_eq!(
        engine.apply(TENANT, vec![put(5, "later")], position(2)).await,
        Err(SearchError::Missing)
    );
    assert_eq!(engine.position(TENANT).await, Ok(None));
    assert_eq!(count(&engine, "hello").await, Err(SearchError::Missing));

    engine.clear(TENANT).await.unwrap();
    engine.apply(TENANT, vec![put(1, "hello")], position(2)).await.unwrap();
    assert_eq!(count(&engine, "hello").await, Ok(1));
}

#[tokio::test]
async fn a_damaged_or_outdated_index_has_no_position() {
    fn replace_in_meta(directory: &Path, from: &str, to: &str) {
        let meta = fs::read_to_string(directory.join("meta.json")).unwrap();
        assert!(meta.contains(from), "{meta}");
        fs::write(directory.join("meta.json"), meta.replace(from, to)).unwrap();
    }
    fn write_other_version(directory: &Path, from: &str, to: &str) {
        remove_checksum(directory);
        replace_in_meta(directory, from, to);
    }
    let damages: [fn(&Path); 10] = [
        // Both files are valid in themselves.
        |directory| _ = fs::copy(&files(directory, "term")[0], &files(directory, "pos")[0]).unwrap(),
        |directory| replace_in_meta(directory, r#"feed\":1"#, r#"feed\":3"#),
        |directory| flip_bit(&files(directory, "pos")[0]),
        |directory| fs::write(&files(directory, "store")[0], "short").unwrap(),
        // tantivy would take the segment for one without positions.
        |directory| fs::remove_file(&files(directory, "pos")[0]).unwrap(),
        |directory| fs::write(directory.join("meta.json"), "{").unwrap(),
        |directory| fs::remove_file(&files(directory, "idx")[0]).unwrap(),
        |directory| fs::write(&files(directory, "term")[0], "truncated").unwrap(),
        |directory| write_other_version(directory, "\"keywords\"", "\"labels\""),
        |directory| write_other_version(directory, r#"version\":"#, r#"version\":9"#),
    ];
    let (root, _engine) = filled().await;
    for (index, damage) in damages.into_iter().enumerate() {
        let (copy, engine) = crash_copy(&root);
        damage(&directory(&copy));
        assert_eq!(engine.position(TENANT).await, Ok(None), "case {index}");
        assert!(!directory(&copy).exists(), "case {index}");
    }
}

#[tokio::test]
async fn an_index_of_release_1_0_is_kept() {
    let (root, _engine) = filled().await;
    let (copy, engine) = crash_copy(&root);
    remove_checksum(&directory(&copy));
    assert_eq!(count(&engine, "hello").await, Ok(4));
}

#[tokio::test]
async fn purge_and_scrub_find_a_bit_that_flips_while_the_index_is_open() {
    for is_scrub in [false, true] {
        let (root, engine) = filled().await;
        assert_eq!(engine.scrub(TENANT).await, Ok(()));
        flip_bit(&files(&directory(&root), "pos")[0]);
        match is_scrub {
            true => assert_eq!(engine.scrub(TENANT).await, Err(SearchError::Missing)),
            false => engine.purge().await.unwrap(),
        }
        assert_eq!(engine.position(TENANT).await, Ok(None));
    }
}

#[tokio::test]
async fn damage_is_found_when_a_segment_is_replaced() {
    let (root, engine) = filled().await;
    flip_bit(&files(&directory(&root), "pos")[0]);
    let changes = (1..=4).map(|number| put(number, "hello")).collect();
    engine.apply(TENANT, changes, position(2)).await.unwrap();
    // This deletes the old segment, if the commit has not, and writes a checkpoint.
    let slot = engine.slot(TENANT);
    let _ = slot.run(|index| index.collect_garbage());
    let _ = slot.run(|index| index.checkpoint());
    assert_eq!(engine.position(TENANT).await, Ok(None));
}

#[tokio::test]
async fn an_idle_index_that_is_rolled_back_is_discarded() {
    let (root, engine) = filled().await;
    let (older, _) = crash_copy(&root);
    engine.apply(TENANT, vec![put(5, "later")], position(2)).await.unwrap();
    let slot = engine.slot(TENANT);
    slot.maintain(&slot.index(), Duration::ZERO);
    fs::remove_dir_all(directory(&root)).unwrap();
    fs::rename(directory(&older), directory(&root)).unwrap();
    assert_eq!(count(&engine, "later").await, Err(SearchError::Missing));
}

#[tokio::test]
async fn an_idle_index_is_closed_and_reopened_on_demand() {
    let (_root, engine) = filled().await;
    engine.apply(TENANT, vec![put(5, "later")], position(2)).await.unwrap();
    let slot = engine.slot(TENANT);
    slot.maintain(&slot.index(), Duration::ZERO);
    assert_eq!(engine.position(TENANT).await, Ok(Some(position(2))));
    assert!(!slot.is_open());
    assert_eq!(count(&engine, "later").await, Ok(1));
}

#[tokio::test]
async fn frequent_commits_leave_few_segments() {
    let (root, engine) = filled().await;
    for number in 5..30 {
        engine
            .apply(TENANT, vec![put(number, "hello")], position(number))
            .await
            .unwrap();
    }
    engine.slot(TENANT).index().maintain(Duration::ZERO).unwrap();
    let segments = engine.slot(TENANT).index().reader.searcher().segment_readers().len();
    assert!(segments < 12, "{segments}");
    assert!(files(&directory(&root), "term").len() < 20);
    assert_eq!(count(&engine, "hello").await, Ok(29));
}

async fn checkpoint_of(engine: &TantivyIndex) -> Arc<Checkpoint> {
    Arc::new(engine.checkpoint(TENANT).await.unwrap().unwrap())
}

/// Copies all files to `target`, and lets `alter` change each chunk.
async fn stage(target: &TantivyIndex, checkpoint: &Arc<Checkpoint>, alter: fn(&mut [u8])) -> StagedIndex {
    let mut staged = target.stage(checkpoint.manifest.clone()).await.unwrap();
    while let Some((file, offset)) = staged.missing() {
        let mut chunk = Arc::clone(checkpoint).read(file, offset).await.unwrap();
        alter(&mut chunk);
        staged = staged.write(chunk).await.unwrap();
    }
    staged
}

#[tokio::test]
async fn a_checkpoint_outlives_its_files_and_replaces_another_index() {
    let (root, source) = filled().await;
    let delete = vec![Change::DeleteConversation(id(1))];
    source.apply(TENANT, delete, position(2)).await.unwrap();
    let (checkpoint, old_terms) = (checkpoint_of(&source).await, files(&directory(&root), "term"));
    source.apply(TENANT, vec![put(5, "later")], position(3)).await.unwrap();
    source.purge().await.unwrap();
    assert!(old_terms.iter().all(|file| !file.exists()));

    for must_purge in [false, true] {
        let (target_root, target) = filled().await;
        let copy = stage(&target, &checkpoint, |_| {}).await.verify(must_purge).await;
        assert_eq!(count(&target, "walrus").await, Ok(1));
        target.install(TENANT, copy.unwrap()).await.unwrap();
        assert_eq!(doc_freq(&target, "walrus"), u64::from(!must_purge));
        let (_copy, restarted) = crash_copy(&target_root);
        assert_eq!(restarted.position(TENANT).await, Ok(Some(position(2))));

        target.apply(TENANT, vec![put(6, "hello")], position(3)).await.unwrap();
        for (text, expected) in [("walrus", 0), ("later", 0), ("hello", 4)] {
            assert_eq!(count(&target, text).await, Ok(expected), "{text}");
        }
    }
}

#[tokio::test]
async fn a_damaged_or_unfinished_copy_leaves_nothing_behind() {
    let (root, engine) = filled().await;
    let copies = || fs::read_dir(root.path().join("staging")).into_iter().flatten().count();
    let checkpoint = checkpoint_of(&engine).await;
    let damaged = stage(&engine, &checkpoint, |chunk| chunk[1] ^= 1).await;
    assert!(damaged.verify(false).await.is_err());
    let unfinished = engine.stage(checkpoint.manifest.clone()).await.unwrap();
    assert!(unfinished.verify(false).await.is_err());
    assert_eq!(copies(), 0);

    let _interrupted = stage(&engine, &checkpoint, |_| {}).await;
    assert_eq!((copies(), engine.tenants().await), (1, Ok(vec![TENANT])));
    let _restarted = TantivyIndex::new(root.path().to_owned());
    assert_eq!(copies(), 0);

    // The source does not send a damaged file either.
    flip_bit(&directory(&root).join(&checkpoint.manifest.files[0].name));
    assert!(checkpoint.read(0, 0).await.is_err());
}

fn encrypting(root: &TempDir, key: u8) -> TantivyIndex {
    TantivyIndex::new(root.path().to_owned()).with_key(Some(StorageKey::new(&[key; 32])))
}

fn assert_encrypted(directory: &Path) {
    let segment_files = ["idx", "pos", "term", "store", "fast", "fieldnorm"].map(|kind| files(directory, kind));
    assert!(segment_files.iter().all(|paths| !paths.is_empty()));
    for path in segment_files.concat() {
        assert!(at_rest::is_encrypted(&fs::read(&path).unwrap()), "{path:?}");
    }
}

#[tokio::test]
async fn a_storage_key_encrypts_an_existing_index_without_a_rebuild() {
    let (plain, _engine) = filled().await;
    let (root, _) = crash_copy(&plain);
    let engine = encrypting(&root, 1);
    assert_eq!(count(&engine, "walrus").await, Ok(1));
    engine.apply(TENANT, vec![put(5, "later")], position(2)).await.unwrap();
    engine.slot(TENANT).index().maintain(Duration::ZERO).unwrap();
    assert_encrypted(&directory(&root));

    let (copy, _) = crash_copy(&root);
    let restarted = encrypting(&copy, 1);
    assert_eq!(count(&restarted, "later").await, Ok(1));
    assert_eq!(restarted.scrub(TENANT).await, Ok(()));
    let damaged = files(&directory(&copy), "pos").remove(0);
    let byte = fs::read(&damaged).unwrap()[30] ^ 1;
    let file = fs::OpenOptions::new().write(true).open(&damaged).unwrap();
    file.write_all_at(&[byte], 30).unwrap();
    assert_eq!(restarted.scrub(TENANT).await, Err(SearchError::Missing));
}

#[tokio::test]
async fn a_checkpoint_is_copied_between_nodes_with_different_keys() {
    let (_root, plain) = filled().await;
    let mut checkpoint = checkpoint_of(&plain).await;
    for key in [1, 2] {
        let root = tempfile::tempdir().unwrap();
        let target = encrypting(&root, key);
        let staged = stage(&target, &checkpoint, |_| {}).await;
        let staging = fs::read_dir(root.path().join("staging")).unwrap().next().unwrap();
        assert_encrypted(&staging.unwrap().path());
        let copy = staged.verify(false).await.unwrap();
        target.install(TENANT, copy).await.unwrap();
        assert_eq!(count(&target, "walrus").await, Ok(1));
        let next = checkpoint_of(&target).await;
        assert_eq!(next.manifest.files, checkpoint.manifest.files);
        checkpoint = next;
    }
}
