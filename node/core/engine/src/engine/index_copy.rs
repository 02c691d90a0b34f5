//! Copies a tenant's embedded search index from another replica, and serves such copies.

use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use cluster::codec;
use cluster::transport::NodeId;
use routing::ids::TenantId;
use runtime::error::EngineError;
use runtime::metrics;
use search::VerifiedIndex;

use super::Engine;
use crate::index::checkpoints::{self, Offer};
use crate::rpc::{INDEX, IndexCall};

/// How long a peer may take to bring its index up to date and to sync it.
const OFFER_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a peer may take to send a chunk. It verifies a whole file before its first one.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(60);
/// How often a peer is asked that does not respond. After a start, the links to the peers may not be up yet.
const ROUNDS: usize = 3;
const ROUND_PAUSE: Duration = Duration::from_millis(500);

impl Engine {
    /// Offers a checkpoint of this node's index of a tenant, or returns `None` if it has none that is worth copying.
    pub(crate) async fn offer_index(&self, tenant: TenantId, may_purge: bool) -> Result<Option<Offer>, EngineError> {
        checkpoints::offer(&self.inner.indexer, self, tenant, may_purge).await
    }

    /// Returns a chunk of a checkpoint that this node has offered.
    pub(crate) async fn read_offered_index(&self, lease: u32, file: u32, offset: u64) -> Result<Bytes, EngineError> {
        let chunk = self.inner.indexer.leases.read(lease, file, offset).await?;
        Ok(Bytes::from(chunk))
    }

    /// Handles the RPC [`INDEX`].
    pub(super) async fn serve_index(&self, body: &[u8]) -> Bytes {
        match codec::decode::<IndexCall>(body, 64).ok() {
            Some(IndexCall::Offer(tenant)) => match self.offer_index(tenant, false).await {
                Ok(offer) => Bytes::from(serde_json::to_vec(&offer).unwrap_or_default()),
                Err(_) => Bytes::new(),
            },
            Some(IndexCall::Read(lease, file, offset)) => {
                self.read_offered_index(lease, file, offset).await.unwrap_or_default()
            }
            None => Bytes::new(),
        }
    }

    /// Copies a tenant's index from the first other replica that provides an intact one.
    pub(super) async fn copy_index_from_peers(self, tenant: TenantId) -> Option<VerifiedIndex> {
        let _turn = self.inner.indexer.copies.acquire().await.ok()?;
        let shard = self.metadata().shard_of(tenant)?;
        let replicas = self.shards().status().shards;
        let replica = replicas.into_iter().find(|replica| replica.shard == shard)?;
        let mut peers = [replica.voters, replica.learners].concat();
        peers.retain(|peer| *peer != self.shards().node());
        // The leader has the least time to spare.
        peers.sort_by_key(|peer| Some(*peer) == replica.leader);
        for round in 0..ROUNDS {
            if round > 0 && !peers.is_empty() {
                tokio::time::sleep(ROUND_PAUSE).await;
            }
            for peer in std::mem::take(&mut peers) {
                let reply = self.call_index(peer, IndexCall::Offer(tenant), OFFER_TIMEOUT).await;
                let Ok(reply) = reply else {
                    peers.push(peer);
                    continue;
                };
                match self.copy_offered_index(peer, reply).await {
                    Ok(Some(copy)) => return Some(copy),
                    Ok(None) => {}
                    Err(error) => {
                        metrics::index_error("copy");
                        let error = format!("{error:#}");
                        tracing::warn!(%tenant, %peer, %error, "failed to copy the search index from another node");
                    }
                }
            }
        }
        None
    }

    async fn call_index(&self, peer: NodeId, call: IndexCall, timeout: Duration) -> anyhow::Result<Bytes> {
        let reply = self
            .shards()
            .call_bulk(peer, INDEX, codec::encode(&call), timeout)
            .await?;
        anyhow::ensure!(!reply.is_empty(), "the node cannot provide the checkpoint");
        Ok(reply)
    }

    /// Copies what `reply` offers. Returns `None` if the peer has nothing to offer.
    async fn copy_offered_index(&self, peer: NodeId, reply: Bytes) -> anyhow::Result<Option<VerifiedIndex>> {
        let files = self.inner.indexer.on_disk().context("the index is not embedded")?;
        let Some(offer) = serde_json::from_slice::<Option<Offer>>(&reply)? else {
            return Ok(None);
        };
        let mut staged = files.stage(offer.manifest).await?;
        while let Some((file, offset)) = staged.missing() {
            let read = IndexCall::Read(offer.lease, u32::try_from(file)?, offset);
            let chunk = self.call_index(peer, read, CHUNK_TIMEOUT).await?;
            metrics::index_bytes_copied(chunk.len());
            staged = staged.write(Vec::from(chunk)).await?;
        }
        Ok(Some(staged.verify(offer.has_erased_text).await?))
    }
}
