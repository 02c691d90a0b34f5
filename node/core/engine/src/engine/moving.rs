//! Starts and cancels [moves](crate::moves), and lets requests follow a tenant to its new shard.

use std::time::{Duration, Instant};

use bytes::Bytes;
use cluster::state_machine::ShardId;
use routing::event::Receipt;
use routing::ids::TenantId;
use routing::rejection::Rejection;
use runtime::error::EngineError;
use runtime::limits::COMMAND_DEADLINE;

use super::retry::error_after_move;
use super::{Engine, Submission};
use crate::metadata::moves::invalid;
use crate::metadata::{MetadataCommand, MoveChange, TenantMove};

/// How long a request waits for the decision before it tries the source again, which can resume without one.
const DECISION_WAIT: Duration = Duration::from_millis(500);

impl Engine {
    /// Starts moving a tenant to the shard `to`, and returns the move without waiting for it. If the tenant is already
    /// moving there, returns that move.
    ///
    /// # Errors
    /// Fails if the tenant or the shard is unknown, the tenant is already there or has another unfinished move, or the
    /// metadata shard is unavailable.
    pub async fn start_move(&self, tenant: TenantId, to: ShardId, reason: String) -> Result<TenantMove, EngineError> {
        self.refresh_metadata().await?;
        if !(1..=self.active_shards()).contains(&to.0) {
            return Err(EngineError::Rejected(invalid(
                "shard",
                format!("there is no tenant shard {to}"),
            )));
        }
        let (epoch, at_ms) = (self.metadata().next_epoch(tenant), runtime::clock::now_ms());
        self.change_move(
            tenant,
            MoveChange::Start {
                epoch,
                to: to.0,
                reason,
                at_ms,
            },
        )
        .await
    }

    /// Makes the tenant's move roll back, and returns it without waiting for that.
    ///
    /// # Errors
    /// Fails if the tenant is not moving, the move has committed, or the metadata shard is unavailable.
    pub async fn cancel_move(&self, tenant: TenantId) -> Result<TenantMove, EngineError> {
        self.refresh_metadata().await?;
        let epoch = self.metadata().running_move(tenant).map(|running| running.epoch);
        let epoch = epoch.ok_or_else(|| EngineError::Rejected(invalid("move", "the tenant is not moving")))?;
        let error = "the move was canceled".to_owned();
        self.change_move(tenant, MoveChange::RollBack { epoch, error }).await
    }

    async fn change_move(&self, tenant: TenantId, change: MoveChange) -> Result<TenantMove, EngineError> {
        self.update_metadata(MetadataCommand::Move { tenant, change }).await?;
        self.metadata()
            .moves
            .get(&tenant)
            .cloned()
            .ok_or(EngineError::UnknownTenant)
    }

    /// Handles a shard's answer that it does not have the tenant. If a move can explain that, waits until another
    /// attempt is worthwhile and returns `true`.
    pub(super) async fn wait_for_move(&self, tenant: TenantId) -> bool {
        let mut changes = self.metadata_changes();
        let decided = async { while self.metadata().is_cutting_over(tenant) && changes.changed().await.is_ok() {} };
        // After a timeout, the caller tries again and comes back.
        let _ = tokio::time::timeout(DECISION_WAIT, decided).await;
        // The refresh also paces the attempts.
        let refreshed = tokio::time::timeout(DECISION_WAIT, self.refresh_metadata()).await;
        let metadata = self.metadata();
        metadata.tenants.contains_key(&tenant) && (refreshed != Ok(Ok(())) || metadata.moves.contains_key(&tenant))
    }

    /// Submits a command again that a shard has rejected because it does not have the tenant.
    pub(super) async fn submit_after_move(
        &self,
        tenant: TenantId,
        submission: Submission,
        bytes: Bytes,
    ) -> Result<Receipt, EngineError> {
        let started = Instant::now();
        let reported = |error| error_after_move(error, submission.repeatable);
        while self.wait_for_move(tenant).await {
            if started.elapsed() > COMMAND_DEADLINE {
                return Err(reported(EngineError::NoLeader));
            }
            let shard = self.shard_of(tenant).await.map_err(reported)?;
            match self
                .submit(tenant, Submission { shard, ..submission }, bytes.clone())
                .await
            {
                Err(EngineError::Rejected(Rejection::UnknownTenant)) => {}
                result => return result.map_err(reported),
            }
        }
        Err(EngineError::Rejected(Rejection::UnknownTenant))
    }
}
