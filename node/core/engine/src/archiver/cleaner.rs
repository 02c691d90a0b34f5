//! The worker that deletes objects: those that left the catalog or never entered it, those of deleted tenants, and the
//! copies of a replica that was removed from this node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::state_machine::ShardId;
use routing::command::Command;
use routing::ids::{Millis, TenantId};
use routing::platform::archive::{ADD_WITHIN_MS, Catalog, ObjectId};
use runtime::metrics;
use runtime::object_store::{Deletion, DeletionKind};

use super::fetcher::is_responsible;
use super::{RETRY_DELAY, Settings, TICK, report_failure};
use crate::engine::Engine;
use crate::engine::local_tenants::LocalTenant;
use crate::shared_bucket::may_delete_shared;

/// The longest interval between listings of a tenant's objects.
const LIST_INTERVAL: Duration = Duration::from_secs(3600);

/// What the worker remembers about a tenant's objects.
struct Cleanup {
    /// The newest catalog that was seen, and its log index.
    seen: Option<(u64, Arc<Catalog>)>,
    /// The objects that can never be in the catalog again, each with the time at which to delete it.
    unused: BTreeMap<ObjectId, Instant>,
    /// When the replica was first found to have left this node.
    left_at: Option<Instant>,
    list_at: Instant,
    retry_at: Instant,
}

/// Runs until the future is dropped.
pub(super) async fn run(engine: Engine, settings: Settings) {
    let mut all: BTreeMap<TenantId, Cleanup> = BTreeMap::new();
    loop {
        runtime::ticks::sleep_to_tick(TICK).await;
        let metadata = engine.metadata();
        let local: BTreeMap<_, _> = engine
            .local_tenants()
            .into_iter()
            .map(|tenant| (tenant.id, tenant))
            .collect();
        let living = metadata
            .tenants
            .keys()
            .filter_map(|id| Some((*id, metadata.shard_of(*id)?)));
        let deleted = metadata.deleted.iter().map(|(id, shard)| (*id, ShardId(*shard)));
        // After a restart, the metadata may still lack a tenant whose shard already removes objects.
        let here = local.values().map(|tenant| (tenant.id, tenant.shard));
        let tenants: BTreeMap<TenantId, ShardId> = living.chain(deleted).chain(here).collect();
        for (id, shard) in tenants {
            let now = Instant::now();
            let cleanup = all
                .entry(id)
                .or_insert_with(|| Cleanup::new(now + settings.first_pass()));
            if now < cleanup.retry_at {
                continue;
            }
            let result = match local.get(&id) {
                Some(tenant) => cleanup.delete_unused(&engine, tenant, settings).await,
                None => {
                    cleanup
                        .delete_all(&engine, (id, shard), metadata.deleted.contains_key(&id))
                        .await
                }
            };
            if let Err(error) = result {
                report_failure("delete", id, &error);
                cleanup.retry_at = Instant::now() + RETRY_DELAY;
            }
        }
    }
}

/// Returns whether the state rejects an object that is proposed at `at_ms` or later.
fn is_too_old_to_add(id: ObjectId, at_ms: Millis) -> bool {
    (id.0 >> 80) as Millis + ADD_WITHIN_MS < at_ms
}

impl Cleanup {
    fn new(list_at: Instant) -> Self {
        Self {
            seen: None,
            unused: BTreeMap::new(),
            left_at: None,
            list_at,
            retry_at: Instant::now(),
        }
    }

    /// Takes note of the objects that have left the catalog. Returns `false` if the replica is replaying its log, in
    /// which case its catalog lacks objects that it will add again.
    fn observe(&mut self, index: u64, catalog: &Arc<Catalog>, delete_at: Instant) -> bool {
        if let Some((seen_index, seen)) = &self.seen {
            if index < *seen_index {
                return false;
            }
            if !Arc::ptr_eq(seen, catalog) {
                let removed = seen.iter().filter(|object| catalog.get(object.id).is_none());
                self.unused.extend(removed.map(|object| (object.id, delete_at)));
                self.unused.retain(|id, _| catalog.get(*id).is_none());
            }
        }
        self.seen = Some((index, catalog.clone()));
        self.left_at = None;
        true
    }

    async fn delete_unused(&mut self, engine: &Engine, tenant: &LocalTenant, settings: Settings) -> anyhow::Result<()> {
        // The grace period lets reads finish, and lets replicas that are behind apply the removal.
        let (now, grace) = (Instant::now(), settings.first_pass());
        if !self.observe(tenant.residence.position(tenant.index), &tenant.catalog, now + grace) {
            return Ok(());
        }
        if !is_responsible(engine, tenant) {
            // Keep them for a while, in case the leader fails before it deletes them.
            self.unused.retain(|_, at| now < *at + LIST_INTERVAL);
            return Ok(());
        }
        if now >= self.list_at {
            let mut is_clock_behind = false;
            for stored in engine.archive().store().list(tenant.id).await? {
                if tenant.catalog.get(stored.id).is_some() {
                    continue;
                }
                if is_too_old_to_add(stored.id, tenant.at_ms) {
                    self.unused.entry(stored.id).or_insert(now + grace);
                } else {
                    is_clock_behind |= is_too_old_to_add(stored.id, runtime::clock::now_ms());
                }
            }
            if is_clock_behind {
                // The time of an idle shard advances only with a command.
                let (add, remove, rekeyed) = (Vec::new(), Vec::new(), Vec::new());
                engine
                    .command(tenant.id, None, Command::UpdateArchive { add, remove, rekeyed })
                    .await?;
            }
            let interval = LIST_INTERVAL.min(settings.erasure_interval);
            self.list_at = now + if is_clock_behind { grace } else { interval };
        }
        let due: Vec<_> = self
            .unused
            .iter()
            .filter(|(_, at)| **at <= now)
            .map(|(id, _)| *id)
            .collect();
        if delete(engine, tenant.id, &due).await? {
            self.unused.retain(|_, at| *at > now);
        }
        Ok(())
    }

    /// Deletes all objects of a tenant that is not on this node, if this node has to.
    async fn delete_all(
        &mut self,
        engine: &Engine,
        (tenant, shard): (TenantId, ShardId),
        is_deleted: bool,
    ) -> anyhow::Result<()> {
        let (shards, store) = (engine.shards(), engine.archive().store());
        if self.seen.is_none() && Instant::now() < self.list_at {
            return Ok(());
        }
        let is_ours = if store.is_shared() {
            is_deleted
                && shards
                    .leadership(shard)
                    .is_some_and(|leadership| leadership.borrow().ready)
        } else {
            // A removed replica's rows are cleared, whereas one that is only closed keeps them, unless it is being repaired.
            is_deleted
                || (!shards.is_here(shard)
                    && !shards.repairing().contains(&shard)
                    && shards.rows().durable_index(shard)? == 0)
        };
        if !is_ours {
            return Ok(());
        }
        let ids: Vec<_> = store.list(tenant).await?.into_iter().map(|stored| stored.id).collect();
        if !is_deleted && !ids.is_empty() {
            // This node may have the only copy of an object that was stored just before the voters changed.
            let left_at = *self.left_at.get_or_insert_with(Instant::now);
            let status = engine.archive().status().await;
            if left_at.elapsed() < RETRY_DELAY || status.nodes.iter().any(|node| node.pending_bytes > 0) {
                self.retry_at = Instant::now() + RETRY_DELAY;
                return Ok(());
            }
            // A replica that is being rebuilt has no rows either, so the leader has the last word.
            let voters = shards.voters().await;
            // Until a move has finished, the nodes of both shards need their copies.
            engine.refresh_metadata().await?;
            let metadata = engine.metadata();
            let is_moving = metadata.running_move(tenant).is_some() || metadata.shard_of(tenant) != Some(shard);
            if is_moving || voters.get(&shard).is_none_or(|voters| voters.contains(&shards.node())) {
                self.retry_at = Instant::now() + RETRY_DELAY;
                return Ok(());
            }
        }
        if delete(engine, tenant, &ids).await? {
            *self = Self::new(Instant::now() + LIST_INTERVAL);
        } else {
            self.retry_at = Instant::now() + RETRY_DELAY;
        }
        Ok(())
    }
}

/// Deletes objects that no catalog lists. Returns `false` without deleting any while a backup runs, or while a
/// standby site may need them.
async fn delete(engine: &Engine, tenant: TenantId, ids: &[ObjectId]) -> anyhow::Result<bool> {
    if !ids.is_empty() && engine.archive().is_store_held().await {
        return Ok(false);
    }
    if !ids.is_empty() && engine.archive().store().is_shared() && !may_delete_shared(engine, tenant).await {
        return Ok(false);
    }
    for id in ids {
        cluster::fail_point!("archive::deleting", |_| Err(anyhow::anyhow!(
            "failpoint archive::deleting"
        )));
        if let Some(preserve) = engine.archive().before_delete().get() {
            let deletion = Deletion {
                kind: DeletionKind::ArchiveObject,
                store: engine.archive().store().objects().clone(),
                path: ::archive::Store::path(tenant, *id),
            };
            preserve(deletion).await?;
        }
        engine.archive().store().delete(tenant, *id).await?;
        metrics::archive::object_deleted();
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use routing::platform::archive::{ArchiveObject, ObjectKind};

    use super::*;

    fn catalog(ids: &[u128]) -> Arc<Catalog> {
        let objects = ids.iter().map(|id| ArchiveObject {
            id: ObjectId(*id),
            kind: ObjectKind::Reports {
                from_ms: 0,
                until_ms: 1,
            },
            bytes: 1,
            sha256: [0; 32],
            index: 1,
            items: 1,
            sealed_at_ms: 0,
        });
        Arc::new(objects.collect())
    }

    #[test]
    fn replay_of_the_log_is_not_mistaken_for_a_removal() {
        let now = Instant::now();
        let mut cleanup = Cleanup::new(now);
        assert!(cleanup.observe(10, &catalog(&[1, 2]), now));
        assert!(!cleanup.observe(5, &catalog(&[1]), now));
        assert!(cleanup.unused.is_empty());
        assert!(cleanup.observe(11, &catalog(&[2, 3]), now));
        assert_eq!(cleanup.unused.into_keys().collect::<Vec<_>>(), [ObjectId(1)]);
    }

    #[test]
    fn object_is_no_orphan_while_the_state_still_accepts_it() {
        let id = ObjectId((1000 << 80) | 7);
        assert!(!is_too_old_to_add(id, 1000 + ADD_WITHIN_MS));
        assert!(is_too_old_to_add(id, 1001 + ADD_WITHIN_MS));
    }
}
