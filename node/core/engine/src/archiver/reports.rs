//! The worker that moves report rows and presence changes to the archive. The leader seals them, and each replica
//! removes its own rows afterward. It also removes those whose retention period has ended.

use std::time::Duration;

use ::archive::ContainerWriter;
use bytes::Bytes;
use routing::command::Command;
use routing::platform::archive::ObjectId;
use runtime::error::EngineError;
use runtime::metrics;

use super::report_failure;
use super::survey::internal;
use crate::engine::Engine;
use crate::engine::local_tenants::LocalTenant;
use crate::query::Replica;
use crate::reports::expiry;
use crate::reports::sealing::{self, Sealed};
use crate::reports::source::{ENCRYPTED_SINCE, block_cipher, encrypt_block};

const INTERVAL: Duration = Duration::from_secs(30);

/// Runs until the future is dropped.
pub(super) async fn run(engine: Engine) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        for tenant in engine.local_tenants() {
            if tenant.is_led
                && let Err(error) = seal(&engine, &tenant).await
            {
                report_failure("seal_reports", tenant.id, &error);
            }
            if let Err(error) = remove_rows(&engine, &tenant).await {
                report_failure("remove_rows", tenant.id, &error);
            }
        }
    }
}

/// Removes the objects that have expired, seals the days that are due, and brings their summaries up to date.
pub(super) async fn seal(engine: &Engine, tenant: &LocalTenant) -> Result<(), EngineError> {
    remove_expired_objects(engine, tenant).await?;
    // An entry reaches the state before its rows reach the store.
    let applied = engine.shards().wait_until_applied(tenant.shard, tenant.index).await;
    let (index, at_ms) = (
        tenant.residence.position(applied.ok_or(EngineError::NoLeader)?),
        tenant.at_ms,
    );
    let now_ms = runtime::clock::now_ms();
    let due = move |replica: &Replica<'_>| sealing::due_days(replica, index, now_ms);
    let mut damaged = None;
    let mut days = engine.read_local(tenant.id, due).await?;
    days.retain(|day_ms| *day_ms >= tenant.report_cutoff_ms);
    for day_ms in days {
        let day = move |replica: &Replica<'_>| sealing::day(replica, day_ms, index);
        match publish(engine, tenant, day).await {
            Ok(_) => {}
            // The day's late rows stay in sled, and the other days go on.
            Err(error @ EngineError::ArchiveCorrupt(_)) => damaged = Some(error),
            Err(error) => return Err(error),
        }
    }
    let presence = move |replica: &Replica<'_>| sealing::next_presence(replica, index, at_ms);
    while publish(engine, tenant, presence).await? {}
    let summary = |replica: &Replica<'_>| sealing::next_summary(replica);
    while publish(engine, tenant, summary).await? {}
    let superseded = |replica: &Replica<'_>| sealing::superseded(replica);
    let remove = engine.read_local(tenant.id, superseded).await?;
    if !remove.is_empty() {
        let (add, rekeyed) = (Vec::new(), Vec::new());
        let update = Command::UpdateArchive { add, remove, rekeyed };
        engine.command(tenant.id, None, update).await?;
    }
    damaged.map_or(Ok(()), Err)
}

async fn remove_expired_objects(engine: &Engine, tenant: &LocalTenant) -> Result<(), EngineError> {
    let remove = expiry::objects(&tenant.catalog, tenant.report_cutoff_ms);
    if !remove.is_empty() {
        let (count, add, rekeyed) = (remove.len(), Vec::new(), Vec::new());
        let update = Command::UpdateArchive { add, remove, rekeyed };
        engine.command(tenant.id, None, update).await?;
        metrics::retention::removed("report_objects", count);
    }
    Ok(())
}

/// Builds an object and enters it into the catalog. Returns `false` if `build` has nothing to seal.
async fn publish(
    engine: &Engine,
    tenant: &LocalTenant,
    build: impl FnOnce(&Replica<'_>) -> Result<Option<Sealed>, EngineError> + Send + 'static,
) -> Result<bool, EngineError> {
    let build =
        move |replica: &Replica<'_>| build(replica).map(|sealed| sealed.map(|sealed| into_container(replica, sealed)));
    let Some((sealed, bytes)) = engine.read_local(tenant.id, build).await? else {
        return Ok(false);
    };
    engine.ensure_still_leads(tenant)?;
    cluster::fail_point!("archive::built", |_| Err(EngineError::ArchiveBusy));
    let (archive, items) = (engine.archive(), u32::try_from(sealed.items).unwrap_or(u32::MAX));
    let object = archive
        .publish(tenant.id, sealed.kind, sealed.index, items, bytes)
        .await?;
    engine.ensure_still_leads(tenant)?;
    let id = object.id;
    let update = Command::UpdateArchive {
        add: vec![object],
        remove: sealed.replaces,
        rekeyed: Vec::new(),
    };
    engine.command(tenant.id, None, update).await?;
    metrics::archive::report_sealed();
    // After a change of leader, this replica may not have the object yet, and would build it again.
    let is_applied = move |replica: &Replica<'_>| replica.with_tenant(|of| of.archive().get(id).is_some());
    match engine.read_local(tenant.id, is_applied).await? {
        true => Ok(true),
        false => Err(EngineError::NoLeader),
    }
}

fn into_container(replica: &Replica<'_>, mut sealed: Sealed) -> (Sealed, Bytes) {
    let version = replica.state.read().version();
    let cipher = block_cipher(replica.keys()).filter(|_| version >= ENCRYPTED_SINCE);
    let mut writer = ContainerWriter::new();
    for (key, block) in std::mem::take(&mut sealed.blocks) {
        writer.push(key, &encrypt_block(cipher.as_ref(), key, block));
    }
    (sealed, writer.finish(&[]))
}

/// Removes the rows that have expired or that objects have replaced, unless a backup runs or the object has yet to
/// reach this node.
async fn remove_rows(engine: &Engine, tenant: &LocalTenant) -> Result<(), EngineError> {
    let (archive, id, cutoff_ms) = (engine.archive().clone(), tenant.id, tenant.report_cutoff_ms);
    let remove = move |replica: &Replica<'_>| -> Result<(), EngineError> {
        loop {
            let replaced = sealing::replaced_rows(replica)?.into_iter();
            let is_stored = |object: ObjectId| archive.is_stored(id, object);
            let mut evictions = expiry::rows(replica, cutoff_ms)?;
            evictions.extend(replaced.filter_map(|(object, rows)| is_stored(object).then_some(rows)));
            if evictions.is_empty() || archive.is_held() {
                return Ok(());
            }
            match replica.rows.evict_all(&evictions).map_err(internal)? {
                0 => return Ok(()),
                removed => metrics::archive::rows_removed(removed),
            }
        }
    };
    engine.read_local(id, remove).await
}
