//! A node's store, together with the other places that may have a copy of an object.

use std::ops::Range;
use std::sync::OnceLock;

use ::archive::{ArchiveError, Source, Store};
use bytes::Bytes;
use cluster::transport::NodeId;
use futures::future::BoxFuture;
use routing::ids::TenantId;
use routing::platform::archive::{ArchiveObject, ObjectId};
use tokio::sync::Semaphore;

use super::inventory::Inventory;
use super::peers::{CHUNK_BYTES, Failure, Peers};

/// The number of objects that a node copies at once. Each is in memory whole.
const COPIES_MAX: usize = 4;

/// A place other than the node's store.
enum Place {
    Peer(NodeId),
    /// A node that is not a voter, but may have been one when the object was stored.
    NonVoter(NodeId),
    /// Where the objects were before a restore, a recovery or a move to a bucket. It is never written to.
    Previous(Store),
}

pub(super) struct Storage {
    pub peers: Peers,
    pub inventory: Inventory,
    root: Store,
    /// This cluster's part of a bucket.
    scoped: OnceLock<Store>,
    directory: Option<Store>,
    copies: Semaphore,
}

impl Storage {
    pub(super) fn new(peers: Peers, root: Store, directory: Option<Store>) -> Self {
        Self {
            peers,
            inventory: Inventory::default(),
            root,
            scoped: OnceLock::new(),
            directory,
            copies: Semaphore::new(COPIES_MAX),
        }
    }

    pub(super) fn store(&self) -> &Store {
        if let Some(scoped) = self.scoped.get() {
            return scoped;
        }
        match self.peers.shards.cluster_id() {
            Some(cluster) => self.scoped.get_or_init(|| self.root.for_cluster(cluster.0)),
            // A node outside a cluster has no tenants, and so no objects.
            None => &self.root,
        }
    }

    pub(super) async fn put(&self, tenant: TenantId, id: ObjectId, bytes: Bytes) -> Result<(), ArchiveError> {
        self.store().put(tenant, id, bytes).await?;
        self.inventory.mark_stored(tenant, id);
        Ok(())
    }

    /// Returns a whole, verified object from wherever it is intact.
    pub(super) async fn get(&self, tenant: TenantId, object: &ArchiveObject) -> Result<Bytes, ArchiveError> {
        match self.store().get(tenant, object).await {
            Err(error) if self.is_worth_fallback(tenant, &error) => self.read_elsewhere(tenant, object, None).await,
            result => result,
        }
    }

    /// Copies an object into the store from the node `from`, or from wherever it is intact.
    pub(super) async fn copy_in(
        &self,
        tenant: TenantId,
        object: &ArchiveObject,
        from: Option<NodeId>,
    ) -> Result<(), ArchiveError> {
        let _turn = self.copies.acquire().await;
        if self.inventory.is_stored(tenant, object.id) {
            return Ok(());
        }
        let bytes = match from {
            Some(node) => {
                let read = self.read_from(&Place::Peer(node), tenant, object, None).await;
                read.map_err(|failure| ArchiveError::unavailable(object.id, format!("node {node}: {failure:?}")))?
            }
            None => self.read_elsewhere(tenant, object, None).await?,
        };
        self.put(tenant, object.id, bytes).await
    }

    /// Reads a chunk for a peer.
    pub(super) async fn serve(
        &self,
        tenant: TenantId,
        object: &ArchiveObject,
        range: Range<u64>,
    ) -> Result<Bytes, Failure> {
        if self.inventory.is_doubtful(tenant, object.id) {
            return Err(Failure::NoCopy);
        }
        let range = range.start..range.end.min(range.start.saturating_add(CHUNK_BYTES));
        let read = self.store().get_range(tenant, object, range).await;
        read.map_err(|error| Failure::from(&error))
    }

    /// Takes note of a failed read from the store, and returns whether another place can help.
    fn is_worth_fallback(&self, tenant: TenantId, error: &ArchiveError) -> bool {
        match *error {
            ArchiveError::Unavailable { .. } => return !self.root.is_shared(),
            ArchiveError::NotFound { object } if !self.inventory.is_stored(tenant, object) => {}
            ArchiveError::NotFound { object } | ArchiveError::Corrupt { object, .. } => {
                self.inventory.mark_suspect(tenant, object);
            }
        }
        true
    }

    /// Returns the other places, and how many of them may fail to respond before a search is inconclusive.
    async fn places(&self, tenant: TenantId) -> Result<(Vec<Place>, usize), ArchiveError> {
        if !self.root.is_shared() {
            let (voters, mut others) = (self.peers.voters(tenant), self.peers.nodes());
            others.retain(|node| !voters.contains(node) && *node != self.peers.shards.node());
            if voters.is_empty() {
                // Any node may be a voter.
                return Ok((others.into_iter().map(Place::Peer).collect(), 0));
            }
            let peers = self.peers.other_voters(tenant).into_iter().map(Place::Peer);
            // A majority has stored each object, so a minority cannot hide all copies.
            let tolerated = voters.len().saturating_sub(1) / 2;
            return Ok((
                peers.chain(others.into_iter().map(Place::NonVoter)).collect(),
                tolerated,
            ));
        }
        let own = self.peers.shards.cluster_id().map(|cluster| cluster.0);
        let others = self
            .root
            .clusters()
            .await?
            .into_iter()
            .filter(|cluster| Some(*cluster) != own);
        let mut stores: Vec<Store> = self.directory.iter().cloned().collect();
        stores.extend(others.map(|cluster| self.root.for_cluster(cluster)));
        stores.push(self.root.clone());
        Ok((stores.into_iter().map(Place::Previous).collect(), 0))
    }

    /// Reads a part of an object, or all of it with verification, from the first other place that has it.
    async fn read_elsewhere(
        &self,
        tenant: TenantId,
        object: &ArchiveObject,
        range: Option<Range<u64>>,
    ) -> Result<Bytes, ArchiveError> {
        let (places, tolerated) = self.places(tenant).await?;
        let mut outages = Vec::new();
        for place in &places {
            match self.read_from(place, tenant, object, range.clone()).await {
                Ok(bytes) => return Ok(bytes),
                Err(Failure::Unavailable(reason)) if !matches!(place, Place::NonVoter(_)) => outages.push(reason),
                Err(_) => {}
            }
        }
        if !self.root.is_shared() && self.peers.voters(tenant).is_empty() && !self.peers.is_move_source(tenant) {
            // A new replica would otherwise give the object up as lost, and be promoted without it. The source of a
            // move may never learn the voters, and must be able to finish without a lost object.
            return Err(ArchiveError::unavailable(
                object.id,
                "the shard's voters are not known yet",
            ));
        }
        if outages.len() > tolerated {
            return Err(ArchiveError::unavailable(object.id, outages.join("; ")));
        }
        Err(ArchiveError::NotFound { object: object.id })
    }

    async fn read_from(
        &self,
        place: &Place,
        tenant: TenantId,
        object: &ArchiveObject,
        range: Option<Range<u64>>,
    ) -> Result<Bytes, Failure> {
        let read = match (place, range) {
            (Place::Previous(store), Some(range)) => store.get_range(tenant, object, range).await,
            (Place::Previous(store), None) => store.get(tenant, object).await,
            (Place::Peer(node) | Place::NonVoter(node), Some(range)) => {
                return self.peers.read(*node, tenant, object, range).await;
            }
            (Place::Peer(node) | Place::NonVoter(node), None) => {
                let bytes = self.peers.read(*node, tenant, object, 0..object.bytes).await?;
                let object = object.clone();
                let verified =
                    runtime::task::spawn_blocking(move || ::archive::verify(&object, &bytes).map(|()| bytes));
                verified
                    .await
                    .map_err(|error| Failure::Unavailable(error.to_string()))?
            }
        };
        read.map_err(|error| Failure::from(&error))
    }
}

impl Source for Storage {
    fn get_range<'a>(
        &'a self,
        tenant: TenantId,
        object: &'a ArchiveObject,
        range: Range<u64>,
    ) -> BoxFuture<'a, Result<Bytes, ArchiveError>> {
        Box::pin(async move {
            // A doubtful copy is the last resort, because most of its blocks may still be intact.
            if self.inventory.is_doubtful(tenant, object.id) {
                return match self.read_elsewhere(tenant, object, Some(range.clone())).await {
                    Ok(bytes) => Ok(bytes),
                    Err(error) => self.store().get_range(tenant, object, range).await.map_err(|_| error),
                };
            }
            match self.store().get_range(tenant, object, range.clone()).await {
                Err(error) if self.is_worth_fallback(tenant, &error) => {
                    self.read_elsewhere(tenant, object, Some(range)).await
                }
                result => result,
            }
        })
    }

    fn report_corrupt(&self, tenant: TenantId, id: ObjectId) {
        self.inventory.mark_suspect(tenant, id);
    }
}
