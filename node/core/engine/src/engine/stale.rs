//! Queries without a read barrier, for periodic work whose result is out of date soon anyway.

use std::time::Duration;

use cluster::codec;
use cluster::limits::FRAME_MAX_BYTES;
use cluster::state_machine::ShardId;
use futures::future::BoxFuture;
use routing::ids::TenantId;
use runtime::error::EngineError;

use super::{Engine, ensure_version};
use crate::query::{AnyOutput, AnyQuery, QueryClass};
use crate::rpc::{QUERY_STALE, QUERY_STALE_SINCE, QueryCall, QueryReply};

const RPC_TIMEOUT: Duration = Duration::from_secs(3);

impl Engine {
    /// Runs a short query without a read barrier, on the local replica or else on the shard's leader. The output may
    /// omit acknowledged commands, so never grant access on it. The query is not retried.
    ///
    /// These fall back to [`Self::query_any`]: scans, searches, queries for settings, and any query that another node
    /// must answer while the cluster has log version 1.
    ///
    /// # Errors
    /// Returns [`EngineError::NotSwitchedOn`] if another node would have to answer a query that it may not know. Also
    /// fails if the tenant is unknown or moving, the leader is needed but unavailable, or the query fails.
    pub fn query_stale_any(&self, tenant: TenantId, query: AnyQuery) -> BoxFuture<'_, Result<AnyOutput, EngineError>> {
        Box::pin(async move {
            let (shards, class) = (self.shards(), query.class());
            if !matches!(class, QueryClass::Plain | QueryClass::Leader) {
                return self.query_any(tenant, query).await;
            }
            let shard = self.shard_of(tenant).await?;
            let leader = shards.leadership(shard).and_then(|now| now.borrow().leader);
            if shards.is_here(shard) && (class == QueryClass::Plain || leader == Some(shards.node())) {
                return self.query_replica(tenant, shard, query).await;
            }
            let version = shards.version(shard);
            ensure_version(query.since(), version)?;
            if version < QUERY_STALE_SINCE {
                return self.query_any(tenant, query).await;
            }
            let (leader, shard) = (leader.ok_or(EngineError::NoLeader)?, shard.0);
            let call = codec::encode(&QueryCall { tenant, shard, query });
            let reply = shards.call(leader, QUERY_STALE, call, RPC_TIMEOUT).await;
            codec::decode::<QueryReply>(&reply.map_err(|_| EngineError::NoLeader)?, FRAME_MAX_BYTES)
                .map_err(unreadable)?
        })
    }

    /// Answers another node's [`QUERY_STALE`] call.
    pub(super) async fn answer_stale(&self, body: &[u8]) -> QueryReply {
        let call: QueryCall = codec::decode(body, FRAME_MAX_BYTES).map_err(unreadable)?;
        let shard = ShardId(call.shard);
        // The state of a replica that has been closed or removed stays in memory, but no longer advances.
        if !self.shards().is_here(shard) {
            return Err(EngineError::NoLeader);
        }
        self.query_replica(call.tenant, shard, call.query).await
    }
}

fn unreadable(error: codec::CodecError) -> EngineError {
    EngineError::Internal(error.to_string())
}
