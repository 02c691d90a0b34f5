//! The requests that nodes send each other about the archive.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use ::archive::ArchiveError;
use bytes::{Bytes, BytesMut};
use cluster::codec;
use cluster::limits::FRAME_MAX_BYTES;
use cluster::shards::Shards;
use cluster::state_machine::ShardId;
use cluster::transport::NodeId;
use futures::FutureExt;
use futures::future::BoxFuture;
use routing::ids::TenantId;
use routing::platform::archive::ArchiveObject;
use runtime::limits::QUERY_DEADLINE;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::metadata::SharedMetadata;
use crate::rpc::ARCHIVE;

/// The most bytes of an object that one reply carries.
pub(super) const CHUNK_BYTES: u64 = 1 << 20;
const CHUNK_TIMEOUT: Duration = Duration::from_secs(4);

/// A request to another node. Each is answered with a `Result<_, Failure>`.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// Returns the bytes of an object from the first offset up to the second.
    Read(TenantId, ArchiveObject, u64, u64),
    /// Copies a new object from the caller, and replies once it is durable.
    Replicate(TenantId, ArchiveObject),
    /// Returns whether a backup is running.
    IsHeld,
    /// Returns the node's status.
    Status,
    /// Starts a scrub and returns the node's status.
    Scrub,
    /// Seals the shards that the node leads, and returns them.
    Seal,
}

/// Why a node did not serve a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Failure {
    /// The node has no intact copy of the object.
    NoCopy,
    Unavailable(String),
}

impl From<&ArchiveError> for Failure {
    fn from(error: &ArchiveError) -> Self {
        match error {
            ArchiveError::Unavailable { reason, .. } => Self::Unavailable(reason.clone()),
            ArchiveError::NotFound { .. } | ArchiveError::Corrupt { .. } => Self::NoCopy,
        }
    }
}

/// The other nodes of the cluster.
pub(super) struct Peers {
    pub shards: Shards,
    pub metadata: SharedMetadata,
}

impl Peers {
    pub(super) fn shard_of(&self, tenant: TenantId) -> Option<ShardId> {
        self.metadata.read().shard_of(tenant)
    }

    /// Returns the shards that have tenants.
    pub(super) fn tenant_shards(&self) -> BTreeSet<ShardId> {
        let metadata = self.metadata.read();
        metadata
            .tenants
            .keys()
            .filter_map(|tenant| metadata.shard_of(*tenant))
            .collect()
    }

    pub(super) fn leaders(&self, shards: &BTreeSet<ShardId>) -> BTreeSet<NodeId> {
        let leaderships = shards.iter().filter_map(|shard| self.shards.leadership(*shard));
        leaderships
            .filter_map(|leadership| leadership.borrow().leader)
            .collect()
    }

    /// Returns all nodes of the cluster, including this one.
    pub(super) fn nodes(&self) -> Vec<NodeId> {
        self.shards.status().nodes.into_keys().collect()
    }

    /// Returns the voters of a tenant's shard, or none if this node has no replica of it.
    pub(super) fn voters(&self, tenant: TenantId) -> Vec<NodeId> {
        let shard = self.shard_of(tenant);
        let mut replicas = self.shards.status().shards.into_iter();
        let replica = replicas.find(|replica| Some(replica.shard) == shard);
        replica.map(|replica| replica.voters).unwrap_or_default()
    }

    /// Returns the voters of any shard, or `None` if its leader does not respond.
    pub(super) async fn current_voters(&self, shard: ShardId) -> Option<BTreeSet<NodeId>> {
        if !self.shards.is_here(shard) {
            // This poll omits a leader that takes more than a second to respond, so a local replica is preferred.
            return self.shards.voters().await.remove(&shard);
        }
        self.shards.read_barrier(shard, QUERY_DEADLINE).await.ok()?;
        let mut replicas = self.shards.status().shards.into_iter();
        let replica = replicas.find(|replica| replica.shard == shard)?;
        Some(replica.voters.into_iter().collect())
    }

    /// Returns whether this node has a replica of the shard that the tenant is leaving.
    pub(super) fn is_move_source(&self, tenant: TenantId) -> bool {
        let source = self.metadata.read().running_move(tenant).map(|running| running.from);
        source.is_some_and(|source| self.shards.is_here(ShardId(source)))
    }

    /// Returns the reachable replicas of a tenant's shard at the standby site, except non-voting nodes.
    pub(super) fn standbys(&self, tenant: TenantId) -> Vec<NodeId> {
        let Some(sites) = self.shards.site_status() else {
            return Vec::new();
        };
        let shard = self.shard_of(tenant);
        let mut replicas = self.shards.status().shards.into_iter();
        let replica = replicas.find(|replica| Some(replica.shard) == shard);
        let learners = replica.map(|replica| replica.learners).unwrap_or_default();
        let standbys = crate::sites::nodes_with_role(&sites, cluster::sites::SiteRole::Standby);
        standbys
            .filter(|node| learners.contains(node) && !self.shards.is_non_voting(*node))
            .collect()
    }

    pub(super) fn other_voters(&self, tenant: TenantId) -> Vec<NodeId> {
        let mut voters = self.voters(tenant);
        voters.retain(|node| *node != self.shards.node());
        voters
    }

    pub(super) fn call<T: DeserializeOwned + Send + 'static>(
        &self,
        node: NodeId,
        request: &Request,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<T, Failure>> {
        let body = codec::encode(request);
        let call = match request {
            Request::Read(..) => self.shards.call_bulk(node, ARCHIVE, body, timeout),
            _ => self.shards.call(node, ARCHIVE, body, timeout),
        };
        async move {
            let reply = call.await.map_err(|error| Failure::Unavailable(error.to_string()))?;
            let reply = codec::decode::<Result<T, Failure>>(&reply, FRAME_MAX_BYTES);
            reply.map_err(|error| Failure::Unavailable(error.to_string()))?
        }
        .boxed()
    }

    /// Reads a part of an object from another node, in chunks.
    pub(super) async fn read(
        &self,
        node: NodeId,
        tenant: TenantId,
        object: &ArchiveObject,
        range: Range<u64>,
    ) -> Result<Bytes, Failure> {
        let (mut start, end) = (range.start, range.end.min(object.bytes));
        let mut bytes = BytesMut::new();
        while start < end {
            let until = end.min(start + CHUNK_BYTES);
            let request = Request::Read(tenant, object.clone(), start, until);
            bytes.extend_from_slice(&self.call::<Bytes>(node, &request, CHUNK_TIMEOUT).await?);
            start = until;
        }
        Ok(bytes.freeze())
    }
}
