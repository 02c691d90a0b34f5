use std::fs;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use object_store::memory::InMemory;
use object_store::throttle::{ThrottleConfig, ThrottledStore};
use routing::ids::TenantId;
use routing::platform::archive::ObjectId;
use runtime::config::ArchiveSettings;

use super::{ID, TENANT, assert_corrupt, contents, flip, sample};
use crate::{ArchiveError, Reader, Store};

#[tokio::test]
async fn objects_are_written_read_listed_and_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let (object, bytes) = sample(3, b"");
    for store in [Store::in_memory(), Store::directory(dir.path()).unwrap()] {
        let missing = Err(ArchiveError::NotFound { object: ID });
        assert_eq!(store.get(TENANT, &object).await, missing);
        assert_eq!(store.get_range(TENANT, &object, 0..1).await, missing);
        assert_eq!(store.list(TENANT).await, Ok(Vec::new()));

        store.put(TENANT, ID, bytes.clone()).await.unwrap();
        store.put(TenantId(2), ObjectId(9), Bytes::from("other")).await.unwrap();
        assert_eq!(store.exists(TENANT, &object).await, Ok(true));
        assert_eq!(store.exists(TenantId(2), &object).await, Ok(false));
        assert_eq!(store.get(TENANT, &object).await, Ok(bytes.clone()));
        assert_eq!(
            store.get_range(TENANT, &object, 2..u64::MAX).await,
            Ok(bytes.slice(2..))
        );
        let listed = store.list(TENANT).await.unwrap();
        let listed: Vec<_> = listed.iter().map(|stored| (stored.id, stored.bytes)).collect();
        assert_eq!(listed, [(ID, object.bytes)]);
        assert_eq!(store.tenants().await, Ok(vec![TENANT, TenantId(2)]));
        let reader = Reader::new(Arc::new(store.clone()), 1 << 20);
        assert_eq!(reader.block(TENANT, &object, 2).await, Ok(Some(contents(2))));

        for _ in 0..2 {
            store.delete(TENANT, ID).await.unwrap();
        }
        assert_eq!(store.exists(TENANT, &object).await, Ok(false));
    }
}

#[tokio::test]
async fn a_damaged_object_is_corrupt_until_it_is_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let (object, bytes) = sample(3, b"");
    for store in [Store::in_memory(), Store::directory(dir.path()).unwrap()] {
        store.put(TENANT, ID, flip(&bytes, 9)).await.unwrap();
        assert_corrupt(store.get(TENANT, &object).await);

        store.put(TENANT, ID, bytes.slice(..10)).await.unwrap();
        assert_corrupt(store.get(TENANT, &object).await);
        assert_corrupt(store.get_range(TENANT, &object, 0..5).await);
        assert_corrupt(store.get_range(TENANT, &object, 20..30).await);
        assert_eq!(store.exists(TENANT, &object).await, Ok(false));

        store.put(TENANT, ID, bytes.clone()).await.unwrap();
        assert_eq!(store.get(TENANT, &object).await, Ok(bytes.clone()));
    }
}

#[tokio::test]
async fn reopening_a_directory_keeps_objects_and_removes_partial_files() {
    let data_dir = tempfile::tempdir().unwrap();
    let open = || Store::open(&ArchiveSettings::default(), data_dir.path()).unwrap();
    let (object, bytes) = sample(3, b"");
    open().put(TENANT, ID, bytes.clone()).await.unwrap();
    let partial = data_dir.path().join(format!("archive/{TENANT}/{}#1", ObjectId(9)));
    fs::write(&partial, "partial").unwrap();

    let store = open();
    assert!(!store.is_shared() && !partial.exists());
    assert_eq!(store.get(TENANT, &object).await, Ok(bytes));
}

#[tokio::test(start_paused = true)]
async fn every_operation_times_out() {
    let day = Duration::from_secs(86_400);
    let config = ThrottleConfig {
        wait_delete_per_call: day,
        wait_get_per_call: day,
        wait_list_per_call: day,
        wait_list_with_delimiter_per_call: day,
        wait_put_per_call: day,
        ..ThrottleConfig::default()
    };
    let store = Store::new(Arc::new(ThrottledStore::new(InMemory::new(), config)), true);
    let (object, bytes) = sample(3, b"");
    let errors = [
        (store.put(TENANT, ID, bytes).await.unwrap_err(), Some(ID)),
        (store.get(TENANT, &object).await.unwrap_err(), Some(ID)),
        (store.get_range(TENANT, &object, 0..1).await.unwrap_err(), Some(ID)),
        (store.exists(TENANT, &object).await.unwrap_err(), Some(ID)),
        (store.delete(TENANT, ID).await.unwrap_err(), Some(ID)),
        (store.list(TENANT).await.unwrap_err(), None),
        (store.tenants().await.unwrap_err(), None),
    ];
    for (error, named) in errors {
        assert!(matches!(error, ArchiveError::Unavailable { .. }), "{error}");
        assert_eq!(error.object(), named);
    }
}
