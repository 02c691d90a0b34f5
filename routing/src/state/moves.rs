//! A shard's part in moving a tenant to or from another shard.
//!
//! ```text
//!   source:  serving ──freeze──► Frozen ──release──► Settled
//!   target:  ──begin──► Receiving ──prepare──► Prepared ──activate──► Settled, serving
//!   either:  any stage ──roll back──► Settled
//! ```
//!
//! Each attempt to move a tenant has a higher *epoch* than the one before. A shard remembers the highest that it has
//! seen, and never leaves `Settled` within it, so a delayed or repeated step has no effect. A tenant that is frozen or
//! still arriving is *parked*: [`State::tenant`] does not return it, and its commands are rejected.

use serde::{Deserialize, Serialize};

use super::{State, Tenant, digest};
use crate::command::Envelope;
use crate::conversation::files::Blob;
use crate::event::Receipt;
use crate::ids::{Millis, TenantId};
use crate::platform::residence::Residence;
use crate::rejection::Rejection;
use crate::util::known_bugs;

/// How far the source's clock may be ahead of the target's. Activation advances the target's time by the difference.
const CLOCK_LEAD_MAX_MS: Millis = 2_000;

/// The reason why a shard refuses a step of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum MoveRefusal {
    /// The step belongs to a move that has ended, or does not follow the previous step.
    #[error("the step does not match the shard's stage of the move")]
    OutOfOrder,
    /// The source does not have the tenant, or the target has it already.
    #[error("the tenant is not on the expected shard")]
    Misplaced,
    /// The source's clock is too far ahead of the target's.
    #[error("the source shard's clock is more than 2 seconds ahead of the target's")]
    ClockSkew,
    /// The shards have enabled different log versions.
    #[error("the shards use different log versions; finalize the upgrade first")]
    VersionMismatch,
    /// The target's copy differs from the source's.
    #[error("the copy differs from the original")]
    Diverged,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
enum Stage {
    #[default]
    Settled,
    Frozen,
    Receiving {
        next_part: u64,
    },
    Prepared {
        position: u64,
        at_ms: Millis,
    },
}

/// What a shard knows about the latest move of a tenant.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ShardMove {
    /// The highest epoch that the shard has seen.
    pub epoch: u64,
    /// The epochs whose rows on this shard will never be read again.
    pub retired: Vec<u64>,
    stage: Stage,
    /// The parts of an incomplete message. A snapshot stores each in its own frame.
    #[serde(skip)]
    pub(super) parts: Vec<Blob>,
}

impl ShardMove {
    /// Returns whether the shard has finished its part.
    pub fn is_settled(&self) -> bool {
        self.stage == Stage::Settled
    }

    /// Returns whether the shard is the source, and has parked the tenant.
    pub fn is_frozen(&self) -> bool {
        self.stage == Stage::Frozen
    }

    /// Returns whether the shard is the target, and has a complete copy that it has not activated.
    pub fn is_prepared(&self) -> bool {
        matches!(self.stage, Stage::Prepared { .. })
    }
}

impl Tenant {
    /// Returns the tenant's stay on this shard.
    pub fn residence(&self) -> Residence {
        self.stored.residence
    }
}

impl State {
    /// Returns the latest move of each tenant that this shard has taken part in moving.
    pub fn moves(&self) -> &std::collections::BTreeMap<TenantId, ShardMove> {
        &self.moves
    }

    /// Returns a tenant that is frozen or still arriving. It may be out of date.
    pub fn parked(&self, tenant: TenantId) -> Option<&Tenant> {
        self.parked.get(&tenant)
    }

    /// Returns whether the shard has dropped the copy that has `epoch` as the tenant's epoch. That is final.
    pub fn has_retired(&self, tenant: TenantId, epoch: u64) -> bool {
        self.moves
            .get(&tenant)
            .is_some_and(|known| known.retired.contains(&epoch))
    }

    /// Advances the index, the clock and the digest for an encoded step of a move. Call it before applying the step.
    pub fn record_move_step(&mut self, index: u64, at_ms: Millis, step: &[u8]) {
        (self.index, self.at_ms) = (self.index.max(index), self.at_ms.max(at_ms));
        self.digest = digest::chain(self.digest, &(index, self.at_ms, xxhash_rust::xxh3::xxh3_64(step)));
    }

    /// Returns the stage of the move `epoch`, or `None` if the shard has not heard of it.
    fn stage(&self, tenant: TenantId, epoch: u64) -> Result<Option<Stage>, MoveRefusal> {
        match self.moves.get(&tenant) {
            Some(known) if known.epoch == epoch => Ok(Some(known.stage)),
            Some(known) if known.epoch > epoch || !known.is_settled() => Err(MoveRefusal::OutOfOrder),
            _ => Ok(None),
        }
    }

    fn set_stage(&mut self, tenant: TenantId, epoch: u64, stage: Stage) -> &mut ShardMove {
        let known = self.moves.entry(tenant).or_default();
        (known.epoch, known.stage) = (epoch, stage);
        known
    }

    /// Makes this shard the target of a move.
    ///
    /// # Errors
    /// Fails if the move is outdated or the tenant is already here.
    pub fn begin_move(&mut self, tenant: TenantId, epoch: u64) -> Result<(), MoveRefusal> {
        match self.stage(tenant, epoch)? {
            None if self.tenants.contains_key(&tenant) => return Err(MoveRefusal::Misplaced),
            None => _ = self.set_stage(tenant, epoch, Stage::Receiving { next_part: 0 }),
            // After a restore, a second coordinator can claim the move. It must not continue the first one's stream.
            Some(Stage::Receiving { next_part: 0 }) => {}
            Some(_) => return Err(MoveRefusal::OutOfOrder),
        }
        Ok(())
    }

    /// Stores a part of a message from the source, and returns all its parts with the last one. Parts are numbered from
    /// 0 across all messages, and a repeated one is ignored.
    ///
    /// # Errors
    /// Fails if an earlier part is missing or the move has ended.
    pub fn receive_part(
        &mut self,
        tenant: TenantId,
        epoch: u64,
        number: u64,
        part: Blob,
        is_last: bool,
    ) -> Result<Option<Vec<Blob>>, MoveRefusal> {
        match self.stage(tenant, epoch)? {
            Some(Stage::Receiving { next_part }) if number == next_part => {
                let known = self.set_stage(tenant, epoch, Stage::Receiving { next_part: number + 1 });
                known.parts.push(part);
                Ok(is_last.then(|| std::mem::take(&mut known.parts)))
            }
            Some(Stage::Receiving { next_part }) if number < next_part => Ok(None),
            Some(Stage::Prepared { .. }) => Ok(None),
            _ => Err(MoveRefusal::OutOfOrder),
        }
    }

    /// Parks the arriving tenant, taken from a copy of the source's state.
    ///
    /// # Errors
    /// Fails if `source` lacks the tenant.
    pub fn install(&mut self, tenant: TenantId, mut source: State) -> Result<(), MoveRefusal> {
        let arriving = source.tenants.remove(&tenant).ok_or(MoveRefusal::Misplaced)?;
        self.parked.insert(tenant, arriving);
        Ok(())
    }

    /// Applies a command to an arriving tenant exactly as the source did, with the source's log index and time.
    ///
    /// # Errors
    /// Returns the rejection that [`State::apply`] would.
    pub fn replay(&mut self, index: u64, at_ms: Millis, envelope: &Envelope) -> Result<Receipt, Rejection> {
        let mut source = Self {
            tenants: std::mem::take(&mut self.parked),
            index,
            at_ms,
            version: self.version,
            ..Self::default()
        };
        let result = source.apply_stamped(envelope, &mut Vec::new());
        self.parked = source.tenants;
        result
    }

    /// Stops serving a tenant that is leaving.
    ///
    /// # Errors
    /// Fails if the move has ended or the tenant is not here.
    pub fn freeze(&mut self, tenant: TenantId, epoch: u64) -> Result<(), MoveRefusal> {
        match self.stage(tenant, epoch)? {
            None => {}
            Some(Stage::Frozen) => return Ok(()),
            Some(_) => return Err(MoveRefusal::OutOfOrder),
        }
        let leaving = self.tenants.remove(&tenant).ok_or(MoveRefusal::Misplaced)?;
        // Injected bug, used to verify the tests: the source relies on routing to keep commands away.
        if known_bugs::is_injected("moves::two_owners") {
            self.tenants.insert(tenant, Tenant::of(leaving.stored.clone()));
        }
        self.parked.insert(tenant, leaving);
        self.set_stage(tenant, epoch, Stage::Frozen);
        Ok(())
    }

    /// Promises to activate the tenant, which the source froze at its log entry `index` and time `at_ms`.
    ///
    /// # Errors
    /// Fails if the tenant has not arrived, or the source's clock is too far ahead.
    pub fn prepare(&mut self, tenant: TenantId, epoch: u64, index: u64, at_ms: Millis) -> Result<(), MoveRefusal> {
        let (Some(Stage::Receiving { .. }), Some(arriving)) = (self.stage(tenant, epoch)?, self.parked(tenant)) else {
            return Err(MoveRefusal::OutOfOrder);
        };
        if at_ms > self.at_ms.saturating_add(CLOCK_LEAD_MAX_MS) {
            return Err(MoveRefusal::ClockSkew);
        }
        let position = arriving.residence().position(index);
        self.set_stage(tenant, epoch, Stage::Prepared { position, at_ms });
        Ok(())
    }

    /// Starts serving the tenant of a committed move.
    ///
    /// # Errors
    /// Fails if the shard was not prepared.
    pub fn activate(&mut self, tenant: TenantId, epoch: u64) -> Result<(), MoveRefusal> {
        let (offset, at_ms) = match self.stage(tenant, epoch)? {
            Some(Stage::Prepared { position, at_ms }) => (position, at_ms),
            Some(Stage::Settled) if !self.moves[&tenant].retired.contains(&epoch) => return Ok(()),
            _ => return Err(MoveRefusal::OutOfOrder),
        };
        let mut arrived = self.parked.remove(&tenant).ok_or(MoveRefusal::Misplaced)?;
        arrived.stored.residence = Residence { epoch, offset };
        self.tenants.insert(tenant, arrived);
        // The tenant's time must never go backward.
        self.at_ms = self.at_ms.max(at_ms);
        self.set_stage(tenant, epoch, Stage::Settled);
        Ok(())
    }

    /// Drops the source's copy of the tenant, with its keys, after the target has taken over.
    ///
    /// # Errors
    /// Fails if the tenant was not frozen for this move.
    pub fn release(&mut self, tenant: TenantId, epoch: u64) -> Result<(), MoveRefusal> {
        if !matches!(self.stage(tenant, epoch)?, Some(Stage::Frozen | Stage::Settled)) {
            return Err(MoveRefusal::OutOfOrder);
        }
        let left = self.parked.remove(&tenant).map(|left| left.residence().epoch);
        self.set_stage(tenant, epoch, Stage::Settled).retired.extend(left);
        Ok(())
    }

    /// Undoes this shard's part in a move that will never commit, and fences off its remaining steps.
    ///
    /// # Errors
    /// Fails if the shard has seen a later move.
    pub fn roll_back_move(&mut self, tenant: TenantId, epoch: u64) -> Result<(), MoveRefusal> {
        let stage = self.stage(tenant, epoch)?;
        let parked = self.parked.remove(&tenant);
        let has_rows = match stage {
            Some(Stage::Frozen) => {
                self.tenants.extend(parked.map(|frozen| (tenant, frozen)));
                false
            }
            Some(Stage::Receiving { .. } | Stage::Prepared { .. }) => true,
            // A standby site that was promoted by force can have the activation without the commit.
            Some(Stage::Settled) | None => {
                let is_activated = self.tenant(tenant).is_some_and(|here| here.residence().epoch == epoch);
                is_activated && self.tenants.remove(&tenant).is_some()
            }
        };
        let known = self.set_stage(tenant, epoch, Stage::Settled);
        known.parts.clear();
        known.retired.extend(has_rows.then_some(epoch));
        Ok(())
    }
}
