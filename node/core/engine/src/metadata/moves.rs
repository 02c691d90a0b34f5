//! The record of a tenant's move between shards. It alone decides whether the move commits or rolls back.

use routing::ids::TenantId;
use routing::rejection::Rejection;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::ClusterMetadata;

/// The log version that has [`MoveChange::Revert`], and in which a move therefore need not wait for a standby site.
pub(crate) const REVERT_SINCE: u16 = 2;
/// The log version that has [`MoveChange::Adopt`].
pub(crate) const ADOPT_SINCE: u16 = 2;

/// The progress of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MovePhase {
    /// The move waits for the source shard's leader.
    Pending,
    /// The tenant is being copied while it works.
    Copying,
    /// Outbound work is finishing, and then the tenant pauses briefly.
    Cutover,
    /// The target owns the tenant. The source has yet to release its copy.
    Committed,
    /// The tenant has moved.
    Completed,
    /// The tenant stays on the source. The target has yet to discard its copy.
    RollingBack,
    /// The move failed or was canceled.
    RolledBack,
}

impl MovePhase {
    /// Returns the phase's name in the API and in metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Copying => "copying",
            Self::Cutover => "cutover",
            Self::Committed => "committed",
            Self::Completed => "completed",
            Self::RollingBack => "rolling_back",
            Self::RolledBack => "rolled_back",
        }
    }

    /// Returns whether nothing is left to do.
    pub fn is_finished(self) -> bool {
        matches!(self, Self::Completed | Self::RolledBack)
    }

    /// Returns whether the move can still either commit or roll back.
    pub fn is_undecided(self) -> bool {
        matches!(self, Self::Pending | Self::Copying | Self::Cutover)
    }
}

/// One attempt to move a tenant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantMove {
    /// The attempt's fencing token. It becomes the tenant's epoch if the move commits.
    pub epoch: u64,
    /// The source shard.
    pub from: u32,
    /// The target shard.
    pub to: u32,
    /// Why the move was started.
    pub reason: String,
    /// The move's progress.
    pub phase: MovePhase,
    /// The start, in Unix milliseconds.
    pub started_at_ms: u64,
    /// The end, in Unix milliseconds.
    pub finished_at_ms: Option<u64>,
    /// The bytes sent to the target so far, without archive objects.
    pub copied_bytes: u64,
    /// The time from proposing the freeze to confirming the activation. Unknown if that was interrupted.
    pub pause_ms: Option<u64>,
    /// Why the move was rolled back.
    pub error: Option<String>,
    /// The random token of the only coordinator that may copy and commit.
    pub coordinator: u64,
}

impl TenantMove {
    fn pending(epoch: u64, from: u32, to: u32, reason: String, at_ms: u64) -> Self {
        Self {
            epoch,
            from,
            to,
            reason,
            phase: MovePhase::Pending,
            started_at_ms: at_ms,
            finished_at_ms: None,
            copied_bytes: 0,
            pause_ms: None,
            error: None,
            coordinator: 0,
        }
    }
}

/// An idempotent change to a tenant's [`TenantMove`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MoveChange {
    /// Starts a move, unless another one is unfinished.
    Start {
        /// The result of [`ClusterMetadata::next_epoch`].
        epoch: u64,
        /// The target shard, which must exist.
        to: u32,
        /// Why the move is started.
        reason: String,
        /// The current time, in Unix milliseconds.
        at_ms: u64,
    },
    /// Decides against the move, unless it has committed.
    RollBack {
        /// The move's epoch.
        epoch: u64,
        /// The cause.
        error: String,
    },
    /// Stays in a phase or enters the next one, up to [`MovePhase::Committed`]. The first coordinator claims the move.
    Advance {
        /// The move's epoch.
        epoch: u64,
        /// The coordinator's token.
        coordinator: u64,
        /// The new phase.
        phase: MovePhase,
        /// See [`TenantMove::copied_bytes`].
        copied_bytes: u64,
        /// See [`TenantMove::pause_ms`].
        pause_ms: Option<u64>,
    },
    /// Records that the rollback discards writes that the target has accepted. Only a forced promotion leads to this.
    ReportLoss {
        /// The move's epoch.
        epoch: u64,
    },
    /// Records that both shards have carried out the decision.
    Finish {
        /// The move's epoch.
        epoch: u64,
        /// The current time, in Unix milliseconds.
        at_ms: u64,
    },
    /// Takes back the commit, because the target lacks the tenant. Only a forced promotion leads to this.
    Revert {
        /// The move's epoch.
        epoch: u64,
        /// The tenant's epoch on the source.
        source_epoch: u64,
    },
    /// Records a commit that a recovery has lost, in place of the tenant's latest move. The source's release proves that
    /// commit. Does nothing unless the tenant still has `source_epoch`.
    Adopt {
        /// The epoch of the surviving copy.
        epoch: u64,
        /// The shard that has this copy.
        to: u32,
        /// The epoch of the copy that the source has released.
        source_epoch: u64,
        /// The current time, in Unix milliseconds.
        at_ms: u64,
    },
}

pub(crate) fn invalid(what: &str, why: impl Into<String>) -> Rejection {
    let (what, why) = (what.to_owned(), why.into());
    Rejection::Invalid { what, why }
}

impl ClusterMetadata {
    /// Returns the epoch of the tenant's next move.
    pub fn next_epoch(&self, tenant: TenantId) -> u64 {
        self.moves.get(&tenant).map_or(1, |last| last.epoch) + 1
    }

    /// Returns the tenant's move if it is unfinished.
    pub fn running_move(&self, tenant: TenantId) -> Option<&TenantMove> {
        self.moves.get(&tenant).filter(|last| !last.phase.is_finished())
    }

    /// Returns whether a tenant is moving away from `shard`. A new leader of the shard would roll that move back.
    pub fn is_move_source(&self, shard: u32) -> bool {
        let mut moves = self.moves.values();
        moves.any(|last| last.from == shard && !last.phase.is_finished())
    }

    /// Returns whether the tenant is known to have another epoch, so that a copy with `epoch` must not be worked on.
    pub(crate) fn is_elsewhere(&self, tenant: TenantId, epoch: u64) -> bool {
        self.tenants.get(&tenant).is_some_and(|record| record.epoch != epoch)
    }

    /// Returns whether there is no record of the move `epoch` in which `shard` has taken part. A move is recorded before
    /// its first step, so only a forced promotion leads to this, unless this metadata is older than that step.
    pub(crate) fn has_forgotten(&self, tenant: TenantId, epoch: u64, shard: u32) -> bool {
        let is_other_move = |last: &TenantMove| last.epoch == epoch && last.from != shard && last.to != shard;
        let is_ahead = self.tenants.get(&tenant).is_some_and(|record| record.epoch < epoch);
        (is_ahead && epoch >= self.next_epoch(tenant)) || self.moves.get(&tenant).is_some_and(is_other_move)
    }

    /// Returns whether the tenant is in the phase in which it pauses.
    pub(crate) fn is_cutting_over(&self, tenant: TenantId) -> bool {
        self.moves
            .get(&tenant)
            .is_some_and(|last| last.phase == MovePhase::Cutover)
    }

    pub(super) fn change_move(&mut self, tenant: TenantId, change: MoveChange) -> Result<(), Rejection> {
        use MovePhase::{Committed, Completed, Copying, Cutover, Pending, RolledBack, RollingBack};
        let wrong_phase = |phase: MovePhase| Err(invalid("move", format!("it is in the phase `{}`", phase.as_str())));
        match change {
            MoveChange::Start {
                epoch,
                to,
                reason,
                at_ms,
            } => return self.start_move(tenant, epoch, to, reason, at_ms),
            MoveChange::RollBack { epoch, error } => {
                let current = self.current_move(tenant, epoch)?;
                match current.phase {
                    Pending | Copying | Cutover => (current.phase, current.error) = (RollingBack, Some(error)),
                    RollingBack | RolledBack => {}
                    Committed | Completed => return wrong_phase(current.phase),
                }
            }
            MoveChange::Advance {
                epoch,
                coordinator,
                phase,
                copied_bytes,
                pause_ms,
            } => {
                let current = self.current_move(tenant, epoch)?;
                match (current.phase, phase) {
                    (Pending, Copying) => current.coordinator = coordinator,
                    (Copying, Copying | Cutover) | (Cutover, Cutover | Committed) | (Committed, Committed)
                        if current.coordinator == coordinator => {}
                    _ => return wrong_phase(current.phase),
                }
                current.phase = phase;
                current.copied_bytes = current.copied_bytes.max(copied_bytes);
                current.pause_ms = current.pause_ms.or(pause_ms);
                let to = current.to;
                if let Some(record) = self.tenants.get_mut(&tenant).filter(|_| phase == Committed) {
                    (record.shard, record.epoch) = (to, epoch);
                }
            }
            MoveChange::ReportLoss { epoch } => {
                let error = "a forced promotion lost the move's commit, and the tenant's writes since the cutover";
                self.current_move(tenant, epoch)?.error = Some(error.to_owned());
            }
            MoveChange::Finish { epoch, at_ms } => {
                let current = self.current_move(tenant, epoch)?;
                current.phase = match current.phase {
                    Committed | Completed => Completed,
                    RollingBack | RolledBack => RolledBack,
                    Pending | Copying | Cutover => return wrong_phase(current.phase),
                };
                current.finished_at_ms.get_or_insert(at_ms);
                self.end_move_if_deleted(tenant);
            }
            MoveChange::Revert { epoch, source_epoch } => {
                let current = self.current_move(tenant, epoch)?;
                match current.phase {
                    Committed => current.phase = RollingBack,
                    RollingBack | RolledBack => return Ok(()),
                    Pending | Copying | Cutover | Completed => return wrong_phase(current.phase),
                }
                let error = "a forced promotion lost the target's copy, and the tenant's writes since the cutover";
                current.error = Some(error.to_owned());
                let from = current.from;
                if let Some(record) = self.tenants.get_mut(&tenant) {
                    (record.shard, record.epoch) = (from, source_epoch);
                }
                if let Some(shard) = self.deleted.get_mut(&tenant) {
                    *shard = from;
                }
            }
            MoveChange::Adopt {
                epoch,
                to,
                source_epoch,
                at_ms,
            } => {
                let record = self.tenants.get_mut(&tenant).ok_or(Rejection::UnknownTenant)?;
                if record.epoch == source_epoch {
                    let reason = "a recovery lost the record of this move".to_owned();
                    let adopted = TenantMove {
                        phase: Committed,
                        ..TenantMove::pending(epoch, record.shard, to, reason, at_ms)
                    };
                    (record.shard, record.epoch) = (to, epoch);
                    self.moves.insert(tenant, adopted);
                }
            }
        }
        Ok(())
    }

    fn current_move(&mut self, tenant: TenantId, epoch: u64) -> Result<&mut TenantMove, Rejection> {
        let current = self.moves.get_mut(&tenant).filter(|current| current.epoch == epoch);
        current.ok_or_else(|| invalid("move", "it is not the tenant's latest move"))
    }

    fn start_move(
        &mut self,
        tenant: TenantId,
        epoch: u64,
        to: u32,
        reason: String,
        at_ms: u64,
    ) -> Result<(), Rejection> {
        let from = self.tenants.get(&tenant).ok_or(Rejection::UnknownTenant)?.shard;
        let is_repeat = |last: &TenantMove| {
            last.to == to && (last.epoch == epoch || last.phase.is_undecided() || last.phase == MovePhase::Committed)
        };
        if self.moves.get(&tenant).is_some_and(is_repeat) {
            return Ok(());
        }
        if self.running_move(tenant).is_some() || epoch != self.next_epoch(tenant) {
            let what = "another move of this tenant".to_owned();
            return Err(Rejection::AlreadyExists { what });
        }
        if to == from {
            return Err(invalid("shard", format!("the tenant is already on shard {to}")));
        }
        let started = TenantMove::pending(epoch, from, to, reason, at_ms);
        self.moves.insert(tenant, started);
        Ok(())
    }

    /// Rolls back a deleted tenant's undecided move. The record stays until both shards have settled.
    pub(super) fn end_move_if_deleted(&mut self, tenant: TenantId) {
        match self
            .moves
            .get_mut(&tenant)
            .filter(|_| self.deleted.contains_key(&tenant))
        {
            Some(last) if last.phase.is_undecided() => {
                (last.phase, last.error) = (MovePhase::RollingBack, Some("the tenant was deleted".to_owned()));
            }
            Some(last) if last.phase.is_finished() => _ = self.moves.remove(&tenant),
            _ => {}
        }
    }
}
