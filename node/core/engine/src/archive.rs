//! A node's access to the objects of the archive: it publishes them, copies them between nodes and tracks their health.
//!
//! With a directory, every replica of a shard keeps a copy of its tenants' objects, and reads from a peer what it lacks.
//! With a bucket, there is one copy under the cluster's ID. The workers that decide what to write and delete are in
//! the module `archiver`.

mod inventory;
mod job;
mod peers;
pub mod status;
mod storage;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ::archive::{ArchiveError, Reader, Store};
use bytes::Bytes;
use cluster::codec;
use cluster::shards::Shards;
use cluster::state_machine::ShardId;
use cluster::transport::NodeId;
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use routing::ids::TenantId;
use routing::platform::archive::{ArchiveObject, Catalog, ObjectId, ObjectKind};
use runtime::error::EngineError;
use runtime::object_store::BeforeDelete;
use tokio::sync::Notify;

pub(crate) use self::inventory::Inventory;
use self::job::Job;
use self::peers::{Failure, Peers, Request};
use self::status::{ArchiveStatus, NodeArchiveStatus};
use self::storage::Storage;
use crate::metadata::SharedMetadata;

/// The timeout for a peer to copy and store a new object.
const REPLICATE_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a request waits for sealing on demand. The work continues afterward.
const SEAL_TIMEOUT: Duration = Duration::from_secs(500);
/// How long a request waits for a scrub before it reports that the scrub is still running.
const SCRUB_WAIT: Duration = Duration::from_secs(5);
/// The timeout of a request that a peer answers from memory.
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);

/// A node's handle to the archive. Cheap to clone.
#[derive(Clone)]
pub struct Archive(Arc<Inner>);

struct Inner {
    storage: Arc<Storage>,
    reader: Reader,
    holds: AtomicUsize,
    /// The metrics that the workers report.
    status: Mutex<NodeArchiveStatus>,
    /// Sealing on demand, which results in the shards that it covered.
    sealing: Job<Result<Vec<ShardId>, EngineError>>,
    scrubbing: Job<()>,
    fetch_wanted: Notify,
    before_delete: OnceLock<BeforeDelete>,
}

/// Pauses a node's removal of rows and objects until it is dropped. See [`Archive::hold`].
#[must_use]
pub struct ArchiveHold(Archive);

impl Drop for ArchiveHold {
    fn drop(&mut self) {
        self.0.0.holds.fetch_sub(1, Ordering::SeqCst);
    }
}

impl Archive {
    /// Creates the handle for a node that keeps objects in `store`. `directory` is where objects may be left from a
    /// time before the node used a bucket.
    pub fn new(
        shards: Shards,
        metadata: SharedMetadata,
        (store, directory): (Store, Option<Store>),
        cache_bytes: u64,
    ) -> Self {
        let storage = Arc::new(Storage::new(Peers { shards, metadata }, store, directory));
        Self(Arc::new(Inner {
            reader: Reader::new(storage.clone(), cache_bytes),
            storage,
            holds: AtomicUsize::new(0),
            status: Mutex::default(),
            sealing: Job::new(),
            scrubbing: Job::new(),
            fetch_wanted: Notify::new(),
            before_delete: OnceLock::new(),
        }))
    }

    /// Returns the hook that runs before this node deletes an archive object or an attachment. Set it before the
    /// workers start.
    pub fn before_delete(&self) -> &OnceLock<BeforeDelete> {
        &self.0.before_delete
    }

    /// Returns the cached reader of footers and blocks. It falls back to other copies of an object.
    pub fn reader(&self) -> &Reader {
        &self.0.reader
    }

    /// Returns this node's directory, or this cluster's part of the bucket. Prefer [`Self::get`] for reading.
    pub fn store(&self) -> &Store {
        self.0.storage.store()
    }

    /// Returns a whole, verified object from the store or, if it is not intact there, from another copy.
    ///
    /// # Errors
    /// Fails if no intact copy can be reached.
    pub async fn get(&self, tenant: TenantId, object: &ArchiveObject) -> Result<Bytes, EngineError> {
        let found = self.0.storage.get(tenant, object).await;
        found.map_err(|error| failed(tenant, object.id, &error))
    }

    /// Stores a new object durably, in the bucket or on a majority of the shard's voters.
    ///
    /// The caller then proposes `UpdateArchive`, once and at once. If that fails, publish a new object: one that does
    /// not enter the catalog is deleted eventually.
    ///
    /// # Errors
    /// Returns [`EngineError::ArchiveUnavailable`] if too few copies could be stored.
    pub async fn publish(
        &self,
        tenant: TenantId,
        kind: ObjectKind,
        index: u64,
        items: u32,
        bytes: Bytes,
    ) -> Result<ArchiveObject, EngineError> {
        let (storage, hashed) = (&self.0.storage, bytes.clone());
        let shard = storage.peers.shard_of(tenant).ok_or(EngineError::UnknownTenant)?;
        let sha256 = runtime::task::spawn_blocking(move || ::archive::sha256(&hashed)).await;
        // The state compares this time with its own, so it comes from the clock of the shard.
        let sealed_at_ms = storage.peers.shards.now_ms(shard);
        let random = runtime::clock::new_id() & ((1 << 80) - 1);
        let object = ArchiveObject {
            id: ObjectId((u128::from(sealed_at_ms) << 80) | random),
            kind,
            bytes: bytes.len() as u64,
            sha256: sha256.map_err(|error| EngineError::Internal(error.to_string()))?,
            index,
            items,
            sealed_at_ms,
        };
        let stored = storage.put(tenant, object.id, bytes).await;
        stored.map_err(|error| failed(tenant, object.id, &error))?;
        if !self.store().is_shared() {
            self.replicate(tenant, &object, &storage.peers.voters(tenant)).await?;
        }
        cluster::fail_point!("archive::stored", |_| Err(EngineError::ArchiveUnavailable(object.id)));
        Ok(object)
    }

    /// Waits until a majority of the voters of shard `to` has the objects of a tenant that has moved there.
    pub(crate) async fn hand_over(
        &self,
        tenant: TenantId,
        catalog: &Catalog,
        from: ShardId,
        to: ShardId,
    ) -> Result<(), EngineError> {
        if self.store().is_shared() || catalog.is_empty() {
            return Ok(());
        }
        let peers = &self.0.storage.peers;
        let voters = peers.current_voters(to).await.ok_or(EngineError::NoLeader)?;
        if peers.current_voters(from).await.as_ref() == Some(&voters) {
            return Ok(());
        }
        let voters = Vec::from_iter(voters);
        for object in catalog.iter() {
            if self.store().get(tenant, object).await.is_err() {
                self.inventory().mark_suspect(tenant, object.id);
                match self.repair(tenant, object).await {
                    // The target has replaced the object, or it was lost before the move and is reported as such.
                    Err(ArchiveError::NotFound { .. }) if self.status().await.unreachable.is_empty() => continue,
                    repaired => repaired.map_err(|error| failed(tenant, object.id, &error))?,
                }
            }
            self.replicate(tenant, object, &voters).await?;
        }
        Ok(())
    }

    /// Has the other voters copy an object from this node, and waits until a majority has it.
    async fn replicate(&self, tenant: TenantId, object: &ArchiveObject, voters: &[NodeId]) -> Result<(), EngineError> {
        let peers = &self.0.storage.peers;
        let mut others = voters.to_vec();
        others.retain(|node| *node != peers.shards.node());
        let request = Request::Replicate(tenant, object.clone());
        // These are tasks, so that the slower voters finish after a majority has.
        let spawn = |node: &NodeId| runtime::task::spawn(peers.call::<()>(*node, &request, REPLICATE_TIMEOUT));
        let mut calls: FuturesUnordered<_> = others.iter().map(spawn).collect();
        let mut standbys: FuturesUnordered<_> = peers.standbys(tenant).iter().map(spawn).collect();
        let mut copies = voters.len() - others.len();
        while copies <= voters.len() / 2 {
            match calls.next().await {
                Some(Ok(Ok(()))) => copies += 1,
                Some(result) => {
                    tracing::warn!(%tenant, object = %object.id, ?result, "a peer failed to store an archive object")
                }
                None => return Err(EngineError::ArchiveUnavailable(object.id)),
            }
        }
        // The object should reach the standby site before the log entry that lists it. If it does not, the standby
        // fetches it later, because an outage there must not stop sealing.
        while standbys
            .next()
            .await
            .is_some_and(|result| !matches!(result, Ok(Ok(()))))
        {}
        Ok(())
    }

    /// Pauses this node's removal of rows and objects, and any node's removal of objects from the bucket. A backup must
    /// take its snapshots after this call.
    pub fn hold(&self) -> ArchiveHold {
        self.0.holds.fetch_add(1, Ordering::SeqCst);
        ArchiveHold(self.clone())
    }

    /// Returns whether this node must not remove rows or objects. Call it after reading the catalog that permits the
    /// removal.
    pub fn is_held(&self) -> bool {
        self.0.holds.load(Ordering::SeqCst) > 0
    }

    /// Returns whether an object of the catalog is in the bucket or intact in this node's directory, so that this node
    /// may remove the rows that it covers.
    pub fn is_stored(&self, tenant: TenantId, id: ObjectId) -> bool {
        self.store().is_shared() || self.inventory().is_stored(tenant, id)
    }

    /// Returns the state of the archive on every node.
    pub async fn status(&self) -> ArchiveStatus {
        self.collect_status(&Request::Status, STATUS_TIMEOUT).await
    }

    /// Has every node verify and repair its objects. Returns the status when they have finished, or after a few seconds.
    pub async fn scrub(&self) -> ArchiveStatus {
        self.collect_status(&Request::Scrub, SCRUB_WAIT + STATUS_TIMEOUT).await
    }

    /// Seals all conversations that have left memory, rewrites the segments that hold erased data, and waits for both.
    ///
    /// # Errors
    /// Fails if a shard has no leader or changes it, if the archive is unavailable, or if the work takes too long.
    pub async fn seal(&self) -> Result<(), EngineError> {
        let peers = &self.0.storage.peers;
        let mut unsealed = peers.tenant_shards();
        let leaders = peers.leaders(&unsealed);
        let call =
            |node| peers.call::<Result<Vec<ShardId>, EngineError>>(node, &Request::Seal, SEAL_TIMEOUT + STATUS_TIMEOUT);
        for reply in join_all(leaders.into_iter().map(call)).await {
            let sealed = reply.map_err(|_| EngineError::NoLeader)??;
            unsealed.retain(|shard| !sealed.contains(shard));
        }
        if unsealed.is_empty() {
            Ok(())
        } else {
            Err(EngineError::NoLeader)
        }
    }

    async fn collect_status(&self, request: &Request, timeout: Duration) -> ArchiveStatus {
        let peers = &self.0.storage.peers;
        let nodes = peers.nodes();
        let replies = join_all(
            nodes
                .iter()
                .map(|node| peers.call::<NodeArchiveStatus>(*node, request, timeout)),
        )
        .await;
        let mut status = ArchiveStatus::default();
        for (node, reply) in nodes.iter().zip(replies) {
            match reply {
                Ok(reply) => status.nodes.push(reply),
                Err(_) => status.unreachable.push(node.0),
            }
        }
        status
    }

    /// Returns the state of the archive on this node.
    pub(crate) fn local_status(&self) -> NodeArchiveStatus {
        let reported = self.0.status.lock().clone();
        NodeArchiveStatus {
            node: self.0.storage.peers.shards.node().0,
            shared: self.store().is_shared(),
            scrubbing: self.0.scrubbing.is_requested(),
            damaged: self.inventory().damaged(),
            ..reported
        }
    }

    pub(crate) fn update_status(&self, update: impl FnOnce(&mut NodeArchiveStatus)) {
        update(&mut self.0.status.lock());
    }

    pub(crate) fn inventory(&self) -> &Inventory {
        &self.0.storage.inventory
    }

    pub(crate) fn sealing(&self) -> &Job<Result<Vec<ShardId>, EngineError>> {
        &self.0.sealing
    }

    pub(crate) fn scrubbing(&self) -> &Job<()> {
        &self.0.scrubbing
    }

    /// Returns the signal that makes the fetcher look for missing objects before its next tick.
    pub(crate) fn fetch_wanted(&self) -> &Notify {
        &self.0.fetch_wanted
    }

    /// Replaces a missing or corrupt object in the store with another copy.
    pub(crate) async fn repair(&self, tenant: TenantId, object: &ArchiveObject) -> Result<(), ArchiveError> {
        self.0.storage.copy_in(tenant, object, None).await
    }

    /// Returns whether a backup needs the objects in this node's store. A node that does not respond holds nothing.
    pub(crate) async fn is_store_held(&self) -> bool {
        let peers = &self.0.storage.peers;
        if !self.store().is_shared() {
            return self.is_held();
        }
        let call = |node| peers.call::<bool>(node, &Request::IsHeld, STATUS_TIMEOUT);
        let replies = join_all(peers.nodes().into_iter().map(call)).await;
        replies.contains(&Ok(true))
    }

    /// Handles the RPC [`crate::rpc::ARCHIVE`] from node `from`.
    pub(crate) async fn handle(&self, from: NodeId, body: &[u8]) -> Bytes {
        fn ok<T: serde::Serialize>(value: T) -> Bytes {
            codec::encode(&Ok::<T, Failure>(value))
        }
        let storage = &self.0.storage;
        match codec::decode::<Request>(body, 1024) {
            Ok(Request::Read(tenant, object, start, end)) => {
                codec::encode(&storage.serve(tenant, &object, start..end).await)
            }
            Ok(Request::Replicate(tenant, object)) => {
                let copied = storage.copy_in(tenant, &object, Some(from)).await;
                codec::encode(&copied.map_err(|error| Failure::from(&error)))
            }
            Ok(Request::IsHeld) => ok(self.is_held()),
            Ok(Request::Status) => ok(self.local_status()),
            Ok(Request::Scrub) => {
                self.0.scrubbing.run(SCRUB_WAIT).await;
                ok(self.local_status())
            }
            Ok(Request::Seal) => {
                let sealed = self.0.sealing.run(SEAL_TIMEOUT).await;
                ok(sealed.unwrap_or(Err(EngineError::ArchiveBusy)))
            }
            Err(_) => Bytes::new(),
        }
    }
}

/// Logs the cause of a failure, which the engine's error has no room for.
fn failed(tenant: TenantId, id: ObjectId, error: &ArchiveError) -> EngineError {
    tracing::warn!(%tenant, %error, "an operation on the archive failed");
    match error {
        ArchiveError::Unavailable { .. } => EngineError::ArchiveUnavailable(id),
        ArchiveError::NotFound { .. } | ArchiveError::Corrupt { .. } => EngineError::ArchiveCorrupt(id),
    }
}
