use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::future::join_all;
use futures::poll;
use routing::ids::TenantId;
use routing::platform::archive::{ArchiveObject, ObjectId};

use super::{ID, TENANT, assert_corrupt, contents, describe, flip, sample};
use crate::{ArchiveError, ContainerWriter, Reader, Source};

const CACHE_BYTES: u64 = 1 << 20;

/// Serves the same bytes for every object, and counts the requests.
#[derive(Default)]
struct FakeSource {
    bytes: Bytes,
    requests: AtomicUsize,
    last_request_bytes: AtomicUsize,
    reports: AtomicUsize,
    is_down: AtomicBool,
}

impl FakeSource {
    fn requests(&self) -> usize {
        self.requests.load(Ordering::Relaxed)
    }
}

impl Source for FakeSource {
    fn get_range<'a>(
        &'a self,
        _: TenantId,
        object: &'a ArchiveObject,
        range: Range<u64>,
    ) -> BoxFuture<'a, Result<Bytes, ArchiveError>> {
        Box::pin(async move {
            self.requests.fetch_add(1, Ordering::Relaxed);
            self.last_request_bytes
                .store((range.end - range.start) as usize, Ordering::Relaxed);
            tokio::task::yield_now().await;
            if self.is_down.load(Ordering::Relaxed) {
                return Err(ArchiveError::unavailable(object.id, "down"));
            }
            let clamp = |offset: u64| self.bytes.len().min(offset as usize);
            Ok(self.bytes.slice(clamp(range.start)..clamp(range.end)))
        })
    }

    fn report_corrupt(&self, _: TenantId, _: ObjectId) {
        self.reports.fetch_add(1, Ordering::Relaxed);
    }
}

fn reader_of(bytes: Bytes, cache_bytes: u64) -> (Reader, Arc<FakeSource>) {
    let source = Arc::new(FakeSource {
        bytes,
        ..FakeSource::default()
    });
    (Reader::new(source.clone(), cache_bytes), source)
}

#[tokio::test]
async fn a_cold_read_takes_two_requests_and_fills_the_caches() {
    let (object, bytes) = sample(1_000, b"meta");
    let (reader, source) = reader_of(bytes, CACHE_BYTES);
    assert_eq!(reader.cached_footer(TENANT, &object), None);
    assert_eq!(reader.cached_block(TENANT, &object, 7), None);
    for _ in 0..2 {
        assert_eq!(reader.block(TENANT, &object, 7).await, Ok(Some(contents(7))));
        assert_eq!(reader.block(TENANT, &object, 1_000).await, Ok(None));
    }
    assert_eq!(source.requests(), 2);
    assert_eq!(reader.cached_footer(TENANT, &object).unwrap().metadata(), b"meta");
    assert_eq!(reader.cached_block(TENANT, &object, 7), Some(contents(7)));
    assert_eq!(reader.cached_block(TenantId(2), &object, 7), None);
}

#[tokio::test]
async fn a_footer_that_is_larger_than_expected_takes_another_request() {
    let metadata = vec![7_u8; 10_000];
    let (object, bytes) = sample(3, &metadata);
    let (reader, source) = reader_of(bytes, CACHE_BYTES);
    assert_eq!(reader.footer(TENANT, &object).await.unwrap().metadata(), metadata);
    assert_eq!(source.requests(), 2);
}

#[tokio::test]
async fn concurrent_reads_share_their_requests() {
    let (object, bytes) = sample(3, b"");
    let (reader, source) = reader_of(bytes, CACHE_BYTES);
    let blocks = join_all((0..20).map(|_| reader.block(TENANT, &object, 1))).await;
    assert_eq!(blocks, vec![Ok(Some(contents(1))); 20]);
    assert_eq!(source.requests(), 2);
}

#[tokio::test]
async fn a_failure_is_shared_but_not_cached() {
    let (object, bytes) = sample(3, b"");
    let (reader, source) = reader_of(bytes, CACHE_BYTES);
    source.is_down.store(true, Ordering::Relaxed);
    let blocks = join_all((0..20).map(|_| reader.block(TENANT, &object, 1))).await;
    assert_eq!(blocks, vec![Err(ArchiveError::unavailable(ID, "down")); 20]);
    assert_eq!(source.requests(), 1);
    source.is_down.store(false, Ordering::Relaxed);
    assert_eq!(reader.block(TENANT, &object, 1).await, Ok(Some(contents(1))));
}

#[tokio::test]
async fn a_canceled_read_does_not_block_those_that_wait_for_it() {
    let (object, bytes) = sample(3, b"");
    let (reader, _) = reader_of(bytes, CACHE_BYTES);
    let mut canceled = Box::pin(reader.block(TENANT, &object, 1));
    let mut waiting = Box::pin(reader.block(TENANT, &object, 1));
    assert!(poll!(&mut canceled).is_pending() && poll!(&mut waiting).is_pending());
    drop(canceled);
    assert_eq!(waiting.await, Ok(Some(contents(1))));
}

#[tokio::test]
async fn the_caches_are_bounded_in_bytes() {
    const LIMIT: u64 = 32 << 10;
    let mut writer = ContainerWriter::new();
    (0..100).for_each(|key| writer.push(key, &[7; 2_000]));
    let bytes = writer.finish(b"");
    let template = describe(&bytes, 100);
    let object = |id: u128| ArchiveObject {
        id: ObjectId(id),
        ..template.clone()
    };
    let (reader, _) = reader_of(bytes, LIMIT);
    for key in 0..100 {
        assert!(reader.block(TENANT, &object(key), key).await.unwrap().is_some());
        assert!(reader.cached_block(TENANT, &object(key), key).is_some());
        assert!(reader.cached_bytes() <= LIMIT);
    }
    let blocks = (0..100).filter_map(|key| reader.cached_block(TENANT, &object(key), key));
    let footers = (0..100).filter_map(|id| reader.cached_footer(TENANT, &object(id)));
    let cached = blocks.count() * 2_000 + footers.count() * 2_400;
    assert!(cached as u64 <= LIMIT, "{cached}");
}

#[tokio::test]
async fn reads_work_when_nothing_fits_in_the_cache() {
    let (object, bytes) = sample(3, b"");
    let (reader, _) = reader_of(bytes, 10);
    assert_eq!(reader.block(TENANT, &object, 1).await, Ok(Some(contents(1))));
    assert_eq!(reader.cached_bytes(), 0);
}

#[tokio::test]
async fn damage_is_reported_and_not_cached() {
    let (object, bytes) = sample(1, b"meta");
    let flipped = (0..bytes.len()).map(|byte| flip(&bytes, byte * 8));
    let truncated = (0..bytes.len()).map(|length| bytes.slice(..length));
    for damaged in flipped.chain(truncated) {
        let (reader, _) = reader_of(damaged, CACHE_BYTES);
        assert_corrupt(reader.block(TENANT, &object, 0).await);
        assert_eq!(reader.cached_block(TENANT, &object, 0), None);
    }
}

#[tokio::test]
async fn a_scan_reads_ahead_within_the_cache_limit() {
    let in_order: Vec<u128> = (0..5_000).collect();
    let with_gaps: Vec<u128> = (0..5_000).filter(|key| key % 5 != 0).collect();
    let roughly_in_order: Vec<u128> = (0..5_000).map(|key| key ^ 1).collect();
    for keys in [in_order, with_gaps, roughly_in_order] {
        let (object, bytes) = sample(5_000, b"");
        let (reader, source) = reader_of(bytes, CACHE_BYTES);
        for key in keys {
            assert_eq!(reader.block(TENANT, &object, key).await, Ok(Some(contents(key))));
        }
        // The small cache limits a window to about 100 blocks.
        assert!(source.requests() < 125, "{}", source.requests());
        assert!(reader.cached_bytes() <= CACHE_BYTES);
    }
}

#[tokio::test]
async fn scattered_reads_request_only_their_blocks() {
    let (object, bytes) = sample(1_000, b"");
    let (reader, source) = reader_of(bytes, CACHE_BYTES);
    for key in (0..1_000).step_by(10).chain([501, 502]) {
        assert_eq!(reader.block(TENANT, &object, key).await, Ok(Some(contents(key))));
        assert_eq!(
            source.last_request_bytes.load(Ordering::Relaxed),
            contents(key).len() + 4
        );
    }
    assert_eq!(source.requests(), 1 + 102);
}

#[tokio::test]
async fn a_prefetch_caches_its_range_with_one_request() {
    let (object, bytes) = sample(100, b"");
    let (reader, source) = reader_of(bytes, CACHE_BYTES);
    for _ in 0..2 {
        reader.prefetch(TENANT, &object, 10..=59).await.unwrap();
    }
    assert_eq!(source.requests(), 2);
    for key in 0..100 {
        let expected = (10..60).contains(&key).then(|| contents(key));
        assert_eq!(reader.cached_block(TENANT, &object, key), expected);
    }
}

#[tokio::test]
async fn a_scan_reports_a_damaged_block_and_reads_its_neighbors() {
    // Block 4 is the first of a window, and block 20 is inside one.
    for damaged in [4, 20] {
        let (object, bytes) = sample(50, b"");
        let offset: usize = (0..damaged).map(|key| contents(key).len() + 4).sum();
        let (reader, source) = reader_of(flip(&bytes, offset * 8), CACHE_BYTES);
        for key in 0..50 {
            let block = reader.block(TENANT, &object, key).await;
            if key == damaged {
                assert_corrupt(block);
            } else {
                assert_eq!(block, Ok(Some(contents(key))));
            }
        }
        assert_eq!(source.reports.load(Ordering::Relaxed), 1);
        assert_eq!(reader.cached_block(TENANT, &object, damaged), None);
        assert!(source.requests() < 10, "{}", source.requests());
    }
}
