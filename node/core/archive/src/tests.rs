//! Tests of the format, the store and the reader.

mod block;
mod container;
mod reader;
mod store;

use bytes::Bytes;
use routing::ids::TenantId;
use routing::platform::archive::{ArchiveObject, ObjectId, ObjectKind};

use crate::{ArchiveError, ContainerWriter, sha256};

const TENANT: TenantId = TenantId(1);
const ID: ObjectId = ObjectId(0xabc);

/// Returns the contents of the block `key` in a [`sample`].
fn contents(key: u128) -> Bytes {
    format!("block {key}").into()
}

/// Returns a container with the keys `0..blocks`.
fn sample(blocks: u32, metadata: &[u8]) -> (ArchiveObject, Bytes) {
    let mut writer = ContainerWriter::new();
    for key in 0..u128::from(blocks) {
        writer.push(key, &contents(key));
    }
    let bytes = writer.finish(metadata);
    (describe(&bytes, blocks), bytes)
}

fn describe(bytes: &[u8], items: u32) -> ArchiveObject {
    ArchiveObject {
        id: ID,
        kind: ObjectKind::Reports {
            from_ms: 0,
            until_ms: 1,
        },
        bytes: bytes.len() as u64,
        sha256: sha256(bytes),
        index: 1,
        items,
        sealed_at_ms: 1,
    }
}

fn flip(bytes: &[u8], bit: usize) -> Bytes {
    let mut damaged = bytes.to_vec();
    damaged[bit / 8] ^= 1 << (bit % 8);
    damaged.into()
}

#[track_caller]
fn assert_corrupt<T: std::fmt::Debug>(result: Result<T, ArchiveError>) {
    let error = result.unwrap_err();
    assert!(matches!(error, ArchiveError::Corrupt { .. }), "{error}");
    assert!(error.to_string().contains(&ID.to_string()), "{error}");
}

#[tokio::test]
async fn clusters_that_share_a_bucket_do_not_see_each_other() {
    let bucket = crate::Store::new(std::sync::Arc::new(object_store::memory::InMemory::new()), true);
    let (tenant, id) = (routing::ids::TenantId(1), routing::platform::archive::ObjectId(2));
    let (original, copy) = (bucket.for_cluster(1), bucket.for_cluster(2));
    original.put(tenant, id, vec![1, 2, 3].into()).await.unwrap();
    assert!(copy.list(tenant).await.unwrap().is_empty());
    copy.delete(tenant, id).await.unwrap();
    assert_eq!(original.list(tenant).await.unwrap().len(), 1);
    assert_eq!(bucket.clusters().await.unwrap(), [1]);
}
