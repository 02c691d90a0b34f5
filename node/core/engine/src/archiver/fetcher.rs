//! The worker that makes sure that the store has every object of the catalogs, and repairs those that are damaged.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use ::archive::ArchiveError;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use routing::ids::TenantId;
use routing::platform::archive::{ArchiveObject, Catalog};
use runtime::metrics;

use super::{RETRY_DELAY, TICK, report_failure};
use crate::archive::status::ObjectDamage;
use crate::engine::Engine;
use crate::engine::local_tenants::LocalTenant;

/// How much longer to wait for a retry when only objects without any intact copy are left.
const DAMAGE_RETRY_FACTOR: u32 = 12;
/// The number of objects that are fetched at once, so that transferring, hashing and syncing overlap. It leaves one of
/// the node's turns to copy free for a newly sealed object.
const FETCHES_MAX: usize = 3;

/// The last check of a tenant's objects.
struct Check {
    catalog: Arc<Catalog>,
    suspicions: u64,
    /// Whether the store has been listed.
    is_listed: bool,
    retry_at: Option<Instant>,
}

/// Returns whether this node looks after a tenant's objects in its store. The leader does so for a bucket.
pub(super) fn is_responsible(engine: &Engine, tenant: &LocalTenant) -> bool {
    tenant.is_led || !engine.archive().store().is_shared()
}

/// Runs until the future is dropped.
pub(super) async fn run(engine: Engine) {
    let mut checks: BTreeMap<TenantId, Check> = BTreeMap::new();
    report(&engine);
    loop {
        // A timeout is the regular tick.
        let _ = tokio::time::timeout_at(
            runtime::ticks::next_tick(TICK),
            engine.archive().fetch_wanted().notified(),
        )
        .await;
        let (mut previous, mut has_changed) = (std::mem::take(&mut checks), false);
        for tenant in engine.local_tenants() {
            let (last, suspicions) = (previous.remove(&tenant.id), engine.archive().inventory().suspicions());
            let is_responsible = is_responsible(&engine, &tenant);
            let check = match last {
                Some(last)
                    if Arc::ptr_eq(&last.catalog, &tenant.catalog)
                        && last.suspicions == suspicions
                        && last
                            .retry_at
                            .map_or(last.is_listed == is_responsible, |at| Instant::now() < at) =>
                {
                    last
                }
                last => {
                    has_changed = true;
                    let mut check = Check {
                        catalog: tenant.catalog.clone(),
                        suspicions,
                        is_listed: is_responsible && last.is_some_and(|last| last.is_listed),
                        retry_at: None,
                    };
                    if is_responsible {
                        check.run(&engine, &tenant).await;
                    }
                    check
                }
            };
            checks.insert(tenant.id, check);
        }
        if has_changed || !previous.is_empty() {
            report(&engine);
        }
    }
}

impl Check {
    async fn run(&mut self, engine: &Engine, tenant: &LocalTenant) {
        let delay = match self.complete_store(engine, tenant).await {
            Ok(true) => return,
            Ok(false) => RETRY_DELAY * DAMAGE_RETRY_FACTOR,
            Err(error) => {
                report_failure("fetch", tenant.id, &error);
                RETRY_DELAY
            }
        };
        self.retry_at = Some(Instant::now() + delay);
    }

    /// Returns whether the store now has all objects intact.
    async fn complete_store(&mut self, engine: &Engine, tenant: &LocalTenant) -> Result<bool, ArchiveError> {
        let archive = engine.archive();
        if !self.is_listed && !tenant.catalog.is_empty() {
            for stored in archive.store().list(tenant.id).await? {
                if tenant
                    .catalog
                    .get(stored.id)
                    .is_some_and(|object| object.bytes == stored.bytes)
                {
                    archive.inventory().mark_listed(tenant.id, stored.id);
                }
            }
        }
        self.is_listed = true;
        // A node that gives up its copies waits for these pending bytes, so report them before a fetch can stall.
        report(engine);
        let (mut is_complete, mut reported) = (true, Instant::now());
        let (mut objects, mut running) = (tenant.catalog.iter(), FuturesUnordered::new());
        loop {
            for object in objects.by_ref() {
                if !archive.inventory().is_stored(tenant.id, object.id) {
                    running.push(verify_or_repair(engine, tenant, object));
                }
                if running.len() == FETCHES_MAX {
                    break;
                }
            }
            let Some(is_intact) = running.next().await else {
                return Ok(is_complete);
            };
            is_complete &= is_intact?;
            if reported.elapsed() > TICK {
                report(engine);
                reported = Instant::now();
            }
        }
    }
}

/// Reads an object whole, and replaces it if it is missing or corrupt. Returns `false` if no intact copy exists.
pub(super) async fn verify_or_repair(
    engine: &Engine,
    tenant: &LocalTenant,
    object: &ArchiveObject,
) -> Result<bool, ArchiveError> {
    let (archive, inventory) = (engine.archive(), engine.archive().inventory());
    let damage = match archive.store().get(tenant.id, object).await {
        Ok(_) => {
            inventory.mark_stored(tenant.id, object.id);
            return Ok(true);
        }
        Err(ArchiveError::NotFound { .. }) => ObjectDamage::Missing,
        Err(ArchiveError::Corrupt { .. }) => ObjectDamage::Corrupt,
        Err(error) => return Err(error),
    };
    let was_expected = damage == ObjectDamage::Corrupt || inventory.is_stored(tenant.id, object.id);
    if was_expected {
        inventory.mark_suspect(tenant.id, object.id);
    }
    let is_repair = inventory.is_doubtful(tenant.id, object.id);
    match archive.repair(tenant.id, object).await {
        Ok(()) => {
            if is_repair {
                metrics::archive::repaired();
                tracing::warn!(tenant = %tenant.id, object = %object.id, ?damage, "repaired an archive object from another copy");
            }
            return Ok(true);
        }
        Err(error @ ArchiveError::Unavailable { .. }) => return Err(error),
        Err(_) => {}
    }
    // A replica that is behind still lists objects that were rightly deleted.
    let barrier = engine.shards().read_barrier(tenant.shard, RETRY_DELAY).await;
    barrier.map_err(|error| ArchiveError::unavailable(object.id, error))?;
    let is_listed = |current: &LocalTenant| current.id == tenant.id && current.catalog.get(object.id).is_some();
    if !engine.local_tenants().iter().any(is_listed) {
        return Ok(true);
    }
    if inventory.mark_damaged(tenant.id, object.id, damage) {
        tracing::error!(tenant = %tenant.id, object = %object.id, ?damage, "found no intact copy of an archive object; restore it from a backup");
    }
    Ok(false)
}

/// Updates the gauges and the status, and forgets the objects that are in no catalog.
pub(super) fn report(engine: &Engine) {
    let (archive, inventory) = (engine.archive(), engine.archive().inventory());
    let tenants: BTreeMap<_, _> = engine
        .local_tenants()
        .into_iter()
        .map(|tenant| (tenant.id, tenant))
        .collect();
    inventory.retain(|tenant, id| {
        tenants
            .get(&tenant)
            .is_some_and(|tenant| tenant.catalog.get(id).is_some())
    });
    let (mut objects, mut bytes, mut pending_bytes) = (0, 0, 0);
    for tenant in tenants.values() {
        let is_responsible = is_responsible(engine, tenant);
        for object in tenant.catalog.iter() {
            objects += 1;
            bytes += object.bytes;
            if is_responsible && inventory.is_pending(tenant.id, object.id) {
                pending_bytes += object.bytes;
            }
        }
    }
    archive
        .update_status(|status| (status.objects, status.bytes, status.pending_bytes) = (objects, bytes, pending_bytes));
    metrics::archive::contents(objects, bytes, pending_bytes);
    let damaged = archive.local_status().damaged;
    let missing = damaged
        .iter()
        .filter(|object| object.damage == ObjectDamage::Missing)
        .count();
    metrics::archive::damaged(missing, damaged.len() - missing);
}
