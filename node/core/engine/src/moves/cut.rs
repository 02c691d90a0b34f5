//! Checks that copies of the shards from different moments, as in a backup, agree on where each tenant is.

use std::collections::{BTreeMap, BTreeSet};

use cluster::state_machine::ShardId;
use routing::ids::TenantId;
use routing::state::{ShardMove, State};

use crate::metadata::{ClusterMetadata, MovePhase};

/// What the states of all tenant shards say about ownership.
#[derive(Default)]
pub struct Cut {
    /// The shards that serve each tenant, with the tenant's epoch there.
    owners: BTreeMap<TenantId, Vec<(u32, u64)>>,
    moves: Vec<(TenantId, ShardMove)>,
    /// The tenants that a shard serves, has parked, or has released after their first stay.
    held: BTreeSet<TenantId>,
}

impl Cut {
    /// Adds the state of a tenant shard.
    pub fn add(&mut self, shard: ShardId, state: &State) {
        for (id, known) in state.moves() {
            if state.parked(*id).is_some() || known.retired.contains(&1) {
                self.held.insert(*id);
            }
        }
        for (id, tenant) in state.tenants() {
            self.held.insert(id);
            self.owners
                .entry(id)
                .or_default()
                .push((shard.0, tenant.residence().epoch));
        }
        self.moves
            .extend(state.moves().iter().map(|(id, known)| (*id, known.clone())));
    }

    /// Checks that a cluster that starts from these states has one owner per tenant, and can finish its moves.
    ///
    /// # Errors
    /// Names a tenant whose move started, cut over or ended between the moments of the states.
    pub fn check(&self, metadata: &ClusterMetadata) -> Result<(), String> {
        let orphaned = self.moves.iter().filter(|(id, known)| match known.is_settled() {
            true => known.epoch >= metadata.next_epoch(*id) && !metadata.deleted.contains_key(id),
            false => metadata
                .running_move(*id)
                .is_none_or(|running| running.epoch != known.epoch),
        });
        let misplaced = metadata.moves.keys().filter(|id| {
            let owners = self.owners.get(id).map_or(&[][..], Vec::as_slice);
            match metadata.tenants.get(id) {
                // The tenant's creation was interrupted, and no shard has ever had it.
                Some(record) if record.epoch == 1 && !self.held.contains(id) => false,
                Some(record) => owners != [(record.shard, record.epoch)],
                // The tenant was deleted. A rollback succeeds from any stage, but an activation does not.
                None => metadata.moves[id].phase == MovePhase::Committed,
            }
        });
        match orphaned.map(|(id, _)| id).chain(misplaced).next() {
            Some(tenant) => Err(format!(
                "the shards were captured at different steps of a move of tenant {tenant}"
            )),
            None => Ok(()),
        }
    }
}
