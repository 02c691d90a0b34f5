//! Finds the steps of moves that the metadata has no record of, after a promotion or a recovery.

use cluster::state_machine::ShardId;
use routing::ids::TenantId;
use routing::state::State;

use crate::metadata::{ClusterMetadata, MoveChange};
use crate::store::move_steps::{MoveCommand, Step};
use crate::store::state_machine::SharedState;

/// Returns the commands that undo a shard's part in moves that `metadata` does not know. No coordinator ends those.
///
/// Metadata that is older than `state` also lacks moves that have just started. Check each command against current
/// metadata and [`leaves_a_copy`] before proposing it.
pub fn undo_forgotten(shard: ShardId, state: &State, metadata: &ClusterMetadata) -> Vec<MoveCommand> {
    let mut commands = Vec::new();
    for (&tenant, known) in state.moves() {
        let epoch = known.epoch;
        if !metadata.has_forgotten(tenant, epoch, shard.0) {
            continue;
        }
        let is_activated = state.tenant(tenant).is_some_and(|here| here.residence().epoch == epoch);
        if is_activated || !known.is_settled() {
            let step = if is_activated { Step::Revoke } else { Step::RollBack };
            commands.push(MoveCommand { tenant, epoch, step });
        }
    }
    commands
}

/// Returns whether `tenant` still has a copy after `shard`, which has `state`, has undone its part in a move.
///
/// `is_served` tells whether the shard that `metadata` names serves the tenant. It is awaited only if that is another shard.
pub async fn leaves_a_copy(
    shard: ShardId,
    state: &SharedState,
    metadata: &ClusterMetadata,
    tenant: TenantId,
    is_served: impl Future<Output = bool>,
) -> bool {
    if let Some(record) = metadata.tenants.get(&tenant).filter(|record| record.shard == shard.0) {
        return !state.read().has_retired(tenant, record.epoch);
    }
    is_served.await
}

/// Returns a [`MoveChange::Adopt`] for each tenant whose shard, according to `metadata`, has released it, and of which
/// one of `states` has a later copy. `at_ms` is the current time in Unix milliseconds.
///
/// Such a move cannot be undone. The metadata and the states may be stale, because a release is final and the change
/// applies only to the released epoch.
pub fn adopt_released(
    states: &[(ShardId, SharedState)],
    metadata: &ClusterMetadata,
    at_ms: u64,
) -> Vec<(TenantId, MoveChange)> {
    let mut released: Vec<(TenantId, u64)> = Vec::new();
    for (shard, state) in states {
        let state = state.read();
        for &tenant in state.moves().keys() {
            if let Some(record) = metadata.tenants.get(&tenant)
                && record.shard == shard.0
                && state.has_retired(tenant, record.epoch)
            {
                released.push((tenant, record.epoch));
            }
        }
    }
    let mut changes = Vec::new();
    for (tenant, source_epoch) in released {
        let (mut activated, mut prepared) = (Vec::<(u64, u32)>::new(), Vec::<(u64, u32)>::new());
        for (shard, state) in states {
            let state = state.read();
            let Some(known) = state.moves().get(&tenant) else {
                continue;
            };
            let copy = state
                .tenant(tenant)
                .or(state.parked(tenant).filter(|_| known.is_frozen()));
            activated.extend(copy.map(|copy| (copy.residence().epoch, shard.0)));
            prepared.extend(known.is_prepared().then_some((known.epoch, shard.0)));
        }
        // Moves after the first activated copy are undone as usual. A copy that is only prepared may belong to an attempt
        // that was rolled back, so it comes last.
        let is_later = |copy: &(u64, u32)| copy.0 > source_epoch;
        let first = activated.into_iter().filter(is_later).min();
        if let Some((epoch, to)) = first.or(prepared.into_iter().filter(is_later).max()) {
            changes.push((
                tenant,
                MoveChange::Adopt {
                    epoch,
                    to,
                    source_epoch,
                    at_ms,
                },
            ));
        }
    }
    changes
}
