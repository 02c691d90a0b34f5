//! Offers checkpoints of this node's indexes to peers and backups, which copy them as files.
//!
//! An offer first brings the index up to date, so every earlier erasure is a deleted document in the checkpoint. Its text
//! may still be in the files. The offer says so: a peer then purges its copy before installing it, and a backup either
//! asks for a purge first or leaves the index out.

use std::sync::atomic::Ordering;
use std::time::Duration;

use routing::ids::TenantId;
use routing::state::Tenant;
use runtime::error::EngineError;
use search::{Checkpoint, Manifest};
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use super::indexer::{Indexer, WAIT_MAX};
use super::leases::unavailable;
use super::pending::Coverage;
use super::probe::Probe;
use super::source::ReplicaSource;
use super::tracker::{COPY_EVENTS_MIN, Tracker};

/// The interval at which an offer checks whether a node that has just started has opened the index.
const OPEN_POLL: Duration = Duration::from_millis(50);

/// A checkpoint that can be read from the node that offered it. It is encoded as JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Offer {
    /// The number by which reads refer to the checkpoint.
    pub lease: u32,
    /// Whether the files may hold text that was erased, redacted or had expired before the offer was requested.
    pub has_erased_text: bool,
    /// The files.
    pub manifest: Manifest,
}

/// Offers a current checkpoint of a tenant's index. With `may_purge`, it first removes erased text from the files,
/// which can take as long as rewriting the index.
///
/// Returns `None` if the index is not embedded, is incomplete, or is too small to be worth copying.
pub(crate) async fn offer(
    indexer: &Indexer,
    source: &impl ReplicaSource,
    tenant: TenantId,
    may_purge: bool,
) -> Result<Option<Offer>, EngineError> {
    let Some(files) = indexer.on_disk() else {
        return Ok(None);
    };
    source.catch_up(tenant).await?;
    let (first, last) = source.read(tenant, |replica| replica.with_tenant(Tenant::feed)).await?;
    if last < COPY_EVENTS_MIN || !is_built(indexer, tenant).await? {
        return Ok(None);
    }
    let wanted = Coverage {
        closed: last,
        contacts: last,
    };
    // Retention has no feed event, so only a new step is sure to have seen it.
    let step = Some(Probe::next_step(last));
    let (_, state) = indexer.wait_for_probe(source, tenant, wanted, step, WAIT_MAX).await?;
    if state.status.borrow().progress.error.is_some() {
        return Ok(None);
    }
    let erasures = state.erasures.load(Ordering::SeqCst);
    let has_erased_text = || state.purged.load(Ordering::SeqCst) < erasures;
    if may_purge && has_erased_text() {
        files.purge_tenant(tenant).await.map_err(unavailable)?;
        state.purged.fetch_max(erasures, Ordering::SeqCst);
    }
    let has_erased_text = has_erased_text();
    let checkpoint = files.checkpoint(tenant).await.map_err(unavailable)?;
    let is_usable = |checkpoint: &Checkpoint| {
        Tracker::resuming(&checkpoint.position).is_some_and(|tracker| tracker.needs_only_feed_from(first))
    };
    Ok(checkpoint.filter(is_usable).map(|checkpoint| Offer {
        manifest: checkpoint.manifest.clone(),
        has_erased_text,
        lease: indexer.leases.add(checkpoint),
    }))
}

/// Returns whether the index is complete, once that is known. It never waits for a rebuild, because the other node may be
/// waiting for this one.
async fn is_built(indexer: &Indexer, tenant: TenantId) -> Result<bool, EngineError> {
    let known = async {
        loop {
            let status = indexer.tenant(tenant).status.borrow().clone();
            if status.progress.rebuild_percent.is_some() || status.failure.is_some() {
                return false;
            }
            if status.is_valid {
                return true;
            }
            sleep(OPEN_POLL).await;
        }
    };
    timeout(WAIT_MAX, known)
        .await
        .map_err(|_| EngineError::SearchUnavailable)
}
