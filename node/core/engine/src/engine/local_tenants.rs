//! What the workers of the archive need to know about this node's replicas.

use std::sync::{Arc, Weak};

use cluster::shards::CatchUp;
use cluster::state_machine::ShardId;
use futures::future::BoxFuture;
use routing::ids::{Millis, TenantId};
use routing::platform::archive::Catalog;
use routing::platform::keys::Keys;
use routing::platform::residence::Residence;
use runtime::error::EngineError;

use super::{Engine, NodeService};

/// A tenant on one of this node's replicas, at one log index.
#[derive(Clone)]
pub(crate) struct LocalTenant {
    pub id: TenantId,
    pub shard: ShardId,
    /// Whether this node leads the shard and has caught up.
    pub is_led: bool,
    pub term: u64,
    pub index: u64,
    pub residence: Residence,
    pub at_ms: Millis,
    pub catalog: Arc<Catalog>,
    /// It points elsewhere after every erasure, and does not keep erased seeds in memory.
    pub keys: Weak<Keys>,
    /// The time before which report data has expired, or 0.
    pub report_cutoff_ms: Millis,
}

impl Engine {
    pub(crate) fn local_tenants(&self) -> Vec<LocalTenant> {
        let mut found = Vec::new();
        for (shard, state) in self.inner.replicas.states() {
            if !self.inner.shards.is_here(shard) {
                continue;
            }
            let leadership = self.inner.shards.leadership(shard);
            let leadership = leadership.map(|leadership| *leadership.borrow()).unwrap_or_default();
            let state = state.read();
            found.extend(state.tenants().map(|(id, tenant)| LocalTenant {
                id,
                shard,
                is_led: leadership.ready,
                term: leadership.term,
                index: state.index(),
                residence: tenant.residence(),
                at_ms: state.at_ms(),
                catalog: tenant.archive().clone(),
                keys: Arc::downgrade(tenant.keys()),
                report_cutoff_ms: crate::query::report_cutoff_ms(tenant),
            }));
        }
        // Reads go to the shard that the metadata names, so they would not match any other copy of a moving tenant.
        let metadata = self.metadata();
        found.retain(|tenant| !metadata.is_elsewhere(tenant.id, tenant.residence.epoch));
        found
    }

    /// Returns whether one of this node's replicas has data that a restore has brought back, and that its leader is
    /// about to remove again.
    pub fn has_due_removals(&self) -> bool {
        let metadata = self.metadata();
        for (shard, state) in self.inner.replicas.states() {
            let state = state.read();
            // No request reaches a tenant that is deleted or has moved away, and none of its sinks can work.
            let mut served = state.tenants().filter(|(id, _)| metadata.shard_of(*id) == Some(shard));
            if served.any(|(_, tenant)| tenant.has_due_removals()) {
                return true;
            }
        }
        false
    }

    /// Fails unless this node has led the tenant's shard ever since `tenant` was taken.
    ///
    /// Check this after building an object. A follower's rows can be incomplete while it installs a snapshot or is
    /// rebuilt or removed, and every replica would give up its own rows for what was built from them.
    pub(crate) fn ensure_still_leads(&self, tenant: &LocalTenant) -> Result<(), EngineError> {
        let shards = &self.inner.shards;
        let leadership = shards.leadership(tenant.shard).map(|leadership| *leadership.borrow());
        let leads = leadership.is_some_and(|now| now.ready && now.term == tenant.term);
        let state = self.inner.replicas.state(tenant.shard);
        let residence = state.and_then(|state| Some(state.read().tenant(tenant.id)?.residence()));
        match leads && residence == Some(tenant.residence) && shards.is_here(tenant.shard) {
            true => Ok(()),
            false => Err(EngineError::NoLeader),
        }
    }
}

impl CatchUp for NodeService {
    /// An object that no voter has any longer does not count, or its loss would keep every new node from voting.
    fn missing_bytes(&self, shard: ShardId) -> BoxFuture<'_, u64> {
        Box::pin(async move {
            let Some(archive) = self.engine.get().map(Engine::archive) else {
                return 1;
            };
            let Some(state) = self.replicas.state(shard).filter(|_| !archive.store().is_shared()) else {
                return 0;
            };
            let catalogs: Vec<_> = state
                .read()
                .tenants()
                .map(|(id, tenant)| (id, tenant.archive().clone()))
                .collect();
            let mut bytes = 0;
            for (tenant, catalog) in catalogs {
                let pending = catalog
                    .iter()
                    .filter(|object| archive.inventory().is_pending(tenant, object.id));
                bytes += pending.map(|object| object.bytes).sum::<u64>();
            }
            if bytes > 0 {
                archive.fetch_wanted().notify_one();
            }
            bytes
        })
    }
}
