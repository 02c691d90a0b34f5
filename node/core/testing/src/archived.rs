//! The test node's archive, which is kept in memory.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use archive::{ArchiveError, ContainerWriter, Reader, Source, Store};
use bytes::Bytes;
use cluster::state_machine::ShardId;
use cluster::storage::RowStore;
use engine::store::block::{ArchivedConversation, SegmentSummary};
use engine::store::tables::{CLOSED, ENTRIES, FEEDBACK, REPLACEMENTS, conversation_key};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use routing::command::{Command, Timer};
use routing::ids::{ConversationId, TenantId};
use routing::platform::archive::{ArchiveObject, ObjectId, ObjectKind, partition_of};

use crate::{OWN_TENANT, TestNode};

const CACHE_BYTES: u64 = 8 << 20;

/// An in-memory bucket whose failure tests can simulate.
pub struct TestArchive {
    /// The objects. Tests can delete or overwrite them.
    pub store: Store,
    /// While this is set, every read that is not cached fails as if the bucket were down.
    pub is_down: AtomicBool,
    /// The number of reads that reached the bucket, including failed ones.
    pub reads: AtomicU64,
}

impl Source for TestArchive {
    fn get_range<'a>(
        &'a self,
        tenant: TenantId,
        object: &'a ArchiveObject,
        range: Range<u64>,
    ) -> BoxFuture<'a, Result<Bytes, ArchiveError>> {
        Box::pin(async move {
            self.reads.fetch_add(1, Ordering::Relaxed);
            if self.is_down.load(Ordering::Relaxed) {
                return Err(ArchiveError::unavailable(object.id, "the test has stopped the bucket"));
            }
            self.store.get_range(tenant, object, range).await
        })
    }
}

/// A test node's bucket and the caches in front of it.
pub(crate) struct ArchiveReads {
    pub bucket: Arc<TestArchive>,
    pub pool: Mutex<engine::query::ReadPool>,
}

impl Default for ArchiveReads {
    fn default() -> Self {
        let bucket = Arc::new(TestArchive {
            store: Store::in_memory(),
            is_down: AtomicBool::new(false),
            reads: AtomicU64::new(0),
        });
        let pool = Mutex::new(empty_pool(&bucket));
        Self { bucket, pool }
    }
}

fn empty_pool(bucket: &Arc<TestArchive>) -> engine::query::ReadPool {
    let pool = engine::query::ReadPool::default();
    pool.set_archive(Reader::new(Arc::<TestArchive>::clone(bucket), CACHE_BYTES));
    pool
}

impl TestNode {
    /// Returns the bucket that holds the archive.
    pub fn archive(&self) -> &TestArchive {
        &self.node.archive.bucket
    }

    /// Empties the archive's caches, so that the next reads reach the bucket.
    pub fn clear_archive_cache(&self) {
        *self.node.archive.pool.lock() = empty_pool(&self.node.archive.bucket);
    }

    /// Moves all closed conversations of [`OWN_TENANT`] to the archive: evicts them from memory, seals them into new
    /// segments, and removes their rows. Advances the clock by a few minutes. Returns the new segments.
    pub async fn archive_now(&self) -> Vec<ArchiveObject> {
        self.evict_closed();
        let index = self.node.state.read().index();
        let reader = self.node.reader();
        let read = reader.read(OWN_TENANT, |replica| {
            let mut blocks = Vec::new();
            for id in replica.closed_ids(None, usize::MAX)? {
                let block = replica
                    .complete(id)?
                    .and_then(|complete| complete.encode(replica.keys()));
                blocks.extend(block.map(|block| (id, block)));
            }
            Ok(blocks)
        });
        let mut partitions: BTreeMap<_, Vec<(ConversationId, Vec<u8>)>> = BTreeMap::new();
        for (id, block) in read.await.unwrap() {
            if self
                .node
                .state
                .read()
                .tenant(OWN_TENANT)
                .unwrap()
                .last_seq(id)
                .is_none()
            {
                partitions.entry(partition_of(id)).or_default().push((id, block));
            }
        }
        let mut segments = Vec::new();
        for blocks in partitions.values() {
            segments.push(self.seal(index, blocks).await);
        }
        self.clear_archive_cache();
        segments
    }

    fn evict_closed(&self) {
        let closed: Vec<ConversationId> = {
            let state = self.node.state.read();
            let views = state.tenant(OWN_TENANT).unwrap().conversations(None);
            let closed = views.filter(|view| view.phase == routing::event::Phase::Closed);
            closed.map(|view| view.conversation).collect()
        };
        self.node
            .began_ms
            .fetch_add(2 * routing::limits::EVICT_AFTER_MS, Ordering::Relaxed);
        for conversation in closed {
            let timer = Timer::Archive { conversation };
            self.run(OWN_TENANT, Command::Fire { timer });
        }
    }

    async fn seal(&self, index: u64, blocks: &[(ConversationId, Vec<u8>)]) -> ArchiveObject {
        let mut writer = ContainerWriter::new();
        for (id, block) in blocks {
            writer.push(id.0, block);
        }
        let summary = SegmentSummary::encode(blocks.iter().map(|(_, block)| block));
        let content = writer.finish(&summary);
        let (first, last) = (blocks[0].0, blocks[blocks.len() - 1].0);
        let (rule, day) = partition_of(first);
        let now = self.node.state.read().index();
        let object = ArchiveObject {
            id: ObjectId(now.into()),
            kind: ObjectKind::Conversations { rule, day, first, last },
            bytes: content.len() as u64,
            sha256: archive::sha256(&content),
            index,
            items: blocks.len() as u32,
            sealed_at_ms: self.node.began_ms.load(Ordering::Relaxed) + now,
        };
        self.archive().store.put(OWN_TENANT, object.id, content).await.unwrap();
        let rekeyed = blocks
            .iter()
            .filter_map(|(id, block)| ArchivedConversation::rekeyed(*id, block));
        let update = Command::UpdateArchive {
            add: vec![object.clone()],
            remove: Vec::new(),
            rekeyed: rekeyed.collect(),
        };
        self.run(OWN_TENANT, update);
        for (id, _) in blocks {
            let prefix = conversation_key(OWN_TENANT, *id);
            for table in [ENTRIES, REPLACEMENTS, FEEDBACK, CLOSED] {
                self.node.rows.evict(ShardId(1), table, &prefix, index).unwrap();
            }
        }
        object
    }
}
