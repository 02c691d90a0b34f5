//! Replicated counters that any node can update, such as the number of LLM calls or of votes on a knowledge base
//! article. Each is stored as JSON in the checkpoint (the saved runtime state) of a configuration resource.

use std::time::Duration;

use backon::{ExponentialBuilder, Retryable};
use routing::command::Command;
use routing::ids::TenantId;
use routing::rejection::Rejection;
use routing::settings::resources::{Checkpoint, CheckpointSlot, ResourceId};
use runtime::error::EngineError;
use runtime::keyed_mutex::KeyedMutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::time::timeout;

use crate::executor::CommandExecutor;
use crate::query;

/// The retry schedule for a counter update that conflicts with another node's update: 20 attempts within about half a
/// second.
const BACKOFF: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(2))
    .with_max_delay(Duration::from_millis(25))
    .with_max_times(19)
    .with_jitter();
/// A lock per counter that serializes this node's updates, which would otherwise conflict with each other.
static WRITING: KeyedMutex<(TenantId, ResourceId)> = KeyedMutex::new();
/// The longest time that an update waits for this node's earlier updates of the same counter.
const WAIT_MAX: Duration = Duration::from_secs(5);
const OVERLOADED: EngineError = EngineError::Overloaded { retry_after_ms: 1_000 };

/// Returns the counter of `resource` and the checkpoint that stores it. An empty or unparsable checkpoint yields
/// `T::default()`.
///
/// # Errors
/// Returns an error if the resource does not exist or the query fails.
pub async fn read<T: DeserializeOwned + Default>(
    core: &dyn CommandExecutor,
    tenant: TenantId,
    resource: &ResourceId,
) -> Result<(T, Checkpoint), EngineError> {
    read_slot(core, tenant, resource, CheckpointSlot::Progress).await
}

/// Like [`read`], for the value in any of the resource's checkpoints.
///
/// # Errors
/// See [`read`].
pub async fn read_slot<T: DeserializeOwned + Default>(
    core: &dyn CommandExecutor,
    tenant: TenantId,
    resource: &ResourceId,
    slot: CheckpointSlot,
) -> Result<(T, Checkpoint), EngineError> {
    match core.query(tenant, query::Checkpoint(resource.clone(), slot)).await? {
        Some(kept) => Ok((serde_json::from_str(&kept.content).unwrap_or_default(), kept)),
        None => Err(EngineError::Rejected(Rejection::UnknownResource(resource.to_string()))),
    }
}

/// Updates the counter of `resource` by compare-and-set, calling `change` again after each conflict. Returns `false`,
/// and writes nothing, if `change` returns `false`.
///
/// # Errors
/// Returns [`EngineError::Overloaded`] if the counter is too contended. Also fails if the resource does not exist or
/// the cluster is unavailable.
pub async fn change<T: Serialize + DeserializeOwned + Default>(
    core: &dyn CommandExecutor,
    tenant: TenantId,
    resource: &ResourceId,
    change: impl Fn(&mut T) -> bool,
) -> Result<bool, EngineError> {
    change_slot(core, tenant, resource, CheckpointSlot::Progress, change).await
}

/// Like [`change`], for the value in any of the resource's checkpoints.
///
/// # Errors
/// See [`change`].
pub async fn change_slot<T: Serialize + DeserializeOwned + Default>(
    core: &dyn CommandExecutor,
    tenant: TenantId,
    resource: &ResourceId,
    slot: CheckpointSlot,
    change: impl Fn(&mut T) -> bool,
) -> Result<bool, EngineError> {
    let alone = timeout(WAIT_MAX, WRITING.lock((tenant, resource.clone()))).await;
    let _alone = alone.map_err(|_| OVERLOADED)?;
    let attempt = || try_change::<T>(core, tenant, resource, slot, &change);
    match attempt.retry(BACKOFF).when(is_conflict).await {
        Err(error) if is_conflict(&error) => Err(OVERLOADED),
        result => result,
    }
}

async fn try_change<T: Serialize + DeserializeOwned + Default>(
    core: &dyn CommandExecutor,
    tenant: TenantId,
    resource: &ResourceId,
    slot: CheckpointSlot,
    change: &impl Fn(&mut T) -> bool,
) -> Result<bool, EngineError> {
    let (mut counter, kept) = read_slot::<T>(core, tenant, resource, slot).await?;
    if !change(&mut counter) {
        return Ok(false);
    }
    let command = Command::Checkpoint {
        resource: resource.clone(),
        slot,
        expected: kept.revision,
        content: json!(counter).to_string().into(),
    };
    core.command(tenant, None, command).await.map(|_| true)
}

fn is_conflict(error: &EngineError) -> bool {
    matches!(error, EngineError::Rejected(Rejection::StaleResource { .. }))
}
