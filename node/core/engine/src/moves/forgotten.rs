//! Finds the steps of moves that the metadata of a promoted standby site has no record of.

use cluster::state_machine::ShardId;
use routing::state::State;

use crate::metadata::ClusterMetadata;
use crate::store::move_steps::{MoveCommand, Step};

/// Returns the commands that undo a shard's part in moves that `metadata` does not know. No coordinator ends those.
///
/// Metadata that is older than `state` also lacks moves that have just started. Check each command against current
/// metadata before proposing it.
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
