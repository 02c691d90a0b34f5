//! Takes a tenant's command from the engine's checks to its receipt.
//!
//! Every command passes [`prepare`], which does not wait. What it needs is in [`Inputs`], and normally comes from
//! caches. [`Engine::enqueue`] and [`Engine::finish`] can therefore commit a command without a future. If an input is
//! missing or the first attempt does not succeed, they return a future that continues like [`Engine::command`].

use std::sync::Arc;
use std::time::SystemTime;

use bytes::Bytes;
use cluster::shards::{Lane, Outcome, Outcomes};
use cluster::state_machine::ShardId;
use futures::future::BoxFuture;
use policy::resources::Redactor;
use routing::command::{Command, IdempotencyKey};
use routing::event::Receipt;
use routing::ids::TenantId;
use routing::rejection::Rejection;
use runtime::error::EngineError;
use runtime::limits::COMMAND_DEADLINE;
use runtime::{metrics, traces};
use tokio::time::Instant;

use super::redaction::changes_rules;
use super::{Engine, FirstAttempt, Submission, decode_reply, encoded_with};
use crate::freshness;
use crate::redaction::user_text;
use crate::restore::Restorer;
use crate::store::log_encryption::LogCipher;
use crate::store::log_encryption::is_confidential;

/// The rest of [`Engine::command`], for a command that has to wait.
pub(crate) type Continuation = BoxFuture<'static, Result<Receipt, EngineError>>;

/// What [`prepare`] needs and may have to be waited for.
struct Inputs {
    shard: ShardId,
    /// The log version that the shard has enabled.
    version: u16,
    /// The tenant's rules, if the command has text that a user wrote.
    redaction_rules: Option<Arc<Redactor>>,
    /// The cipher of the tenant's log key, if the command is confidential.
    cipher: Option<Arc<LogCipher>>,
    /// When the engine received the command, if traces are enabled.
    received_at: Option<SystemTime>,
}

/// A command that is encoded for the log, with what must be remembered until it has a result.
pub(crate) struct Prepared {
    submission: Submission,
    bytes: Bytes,
    restorer: Restorer,
    follows_moves: bool,
    changes_redaction_rules: bool,
    telemetry: Telemetry,
}

#[derive(Clone, Copy)]
struct Telemetry {
    tenant: TenantId,
    /// The name and start of the command's span.
    span: Option<(&'static str, SystemTime)>,
    proposed_at: Instant,
}

impl Telemetry {
    /// Counts a command that its shard has applied or rejected.
    fn answered(&self, engine: &Engine, lane: Lane) {
        // A deferred command's wait says nothing about the shard's load.
        let proposed_at = (lane != Lane::Deferred).then_some(self.proposed_at);
        engine.inner.traffic.record(self.tenant, proposed_at);
    }

    fn acknowledged(&self, receipt: &Receipt) {
        if let Some((name, began)) = self.span {
            traces::command(self.tenant, name, began, receipt);
        }
    }
}

/// Redacts a command, checks its log version and size, and encrypts it.
fn prepare(
    inputs: Inputs,
    tenant: TenantId,
    key: Option<IdempotencyKey>,
    mut command: Command,
) -> Result<Prepared, EngineError> {
    if let Some(rules) = inputs.redaction_rules.as_deref().filter(|rules| !rules.is_empty()) {
        user_text(&mut command).into_iter().for_each(|text| text.redact(rules));
    }
    let span = traces::name_of(command.inner()).zip(inputs.received_at);
    Ok(Prepared {
        submission: Submission::of(&command, inputs.shard, key.is_some()),
        restorer: Restorer::of(&command),
        // A new archive object is durable only on the voters of the shard that built it.
        follows_moves: !matches!(command, Command::UpdateArchive { .. }),
        changes_redaction_rules: changes_rules(&command),
        bytes: encoded_with(inputs.cipher.as_deref(), tenant, key, command, inputs.version)?,
        telemetry: Telemetry {
            tenant,
            span,
            proposed_at: Instant::now(),
        },
    })
}

/// Must be called with each result before it is returned to the command's sender.
pub(super) fn returning(result: Result<&Receipt, &EngineError>) {
    freshness::after_command();
    if let Err(error) = result {
        metrics::request_failed(error);
    }
}

impl Engine {
    /// Returns the command's inputs, or `None` if [`Self::load_inputs`] might have to wait. The command is not changed.
    fn cached_inputs(&self, tenant: TenantId, command: &mut Command) -> Option<Inputs> {
        let inner = &self.inner;
        let shard = inner.replicas.metadata().read().shard_of(tenant)?;
        let (is_here, version) = (inner.shards.is_here(shard), inner.shards.version(shard));
        let lacks_agents = !is_here && !inner.agent_cache.has(tenant);
        if lacks_agents || inner.traffic.may_limit(command.inner()) || command.since() > version {
            return None;
        }
        let has_text = !user_text(command).is_empty();
        Some(Inputs {
            shard,
            version,
            redaction_rules: match has_text {
                true => Some(self.cached_redaction_rules(tenant, is_here.then_some(shard))?),
                false => None,
            },
            cipher: match is_confidential(command) {
                true => Some(self.cached_log_cipher(tenant, shard)?),
                false => None,
            },
            received_at: traces::begin(),
        })
    }

    /// Waits for a throttled tenant's turn, and loads the inputs that are not cached. The command is not changed.
    async fn load_inputs(&self, tenant: TenantId, command: &mut Command) -> Result<Inputs, EngineError> {
        let received_at = traces::begin();
        if self.inner.traffic.may_limit(command.inner()) {
            self.inner.traffic.admit(tenant).await?;
        }
        let shard = self.shard_of(tenant).await?;
        let has_text = !user_text(command).is_empty();
        let redaction_rules = match has_text {
            true => Some(self.redaction_rules(tenant, shard).await?),
            false => None,
        };
        let version = self.version_for(shard, command.since()).await?;
        let cipher = match is_confidential(command) {
            true => Some(self.log_cipher(tenant, shard).await?),
            false => None,
        };
        Ok(Inputs {
            shard,
            version,
            redaction_rules,
            cipher,
            received_at,
        })
    }

    pub(super) async fn propose_and_wait(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        mut command: Box<Command>,
    ) -> Result<Receipt, EngineError> {
        let inputs = match self.cached_inputs(tenant, &mut command) {
            Some(inputs) => inputs,
            None => Box::pin(self.load_inputs(tenant, &mut command)).await?,
        };
        let prepared = prepare(inputs, tenant, key, *command)?;
        self.commit(prepared, None).await
    }

    /// Starts [`Self::command`] without waiting. Returns the ticket number with which the outcome of the first attempt
    /// will arrive in `outcomes`. Pass that outcome to [`Self::finish`].
    pub(crate) fn enqueue(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        mut command: Command,
        outcomes: &mut Outcomes,
    ) -> Result<(u64, Prepared), Continuation> {
        let Some(inputs) = self.cached_inputs(tenant, &mut command) else {
            let engine = self.clone();
            return Err(Box::pin(async move { engine.command(tenant, key, command).await }));
        };
        let prepared = match prepare(inputs, tenant, key, command) {
            Ok(prepared) => prepared,
            Err(error) => {
                returning(Err(&error));
                return Err(Box::pin(std::future::ready(Err(error))));
            }
        };
        let (shards, Submission { shard, lane, .. }) = (&self.inner.shards, prepared.submission);
        let bytes = runtime::next_format::encode(prepared.bytes.clone(), || shards.version(shard));
        let deadline = prepared.telemetry.proposed_at + prepared.submission.attempt_timeout(COMMAND_DEADLINE);
        let ticket = shards.enqueue(shard, tenant.0 as u64, lane, bytes, deadline, outcomes);
        Ok((ticket, prepared))
    }

    /// Returns the receipt of a command from [`Self::enqueue`] if it was applied and [`Self::commit`] would not wait.
    pub(crate) fn finish(&self, prepared: Prepared, outcome: Outcome) -> Result<Receipt, Continuation> {
        // The pattern is exhaustive, so that a new step of `commit` is considered here too.
        let Prepared {
            submission,
            bytes: _,
            restorer,
            follows_moves: _,
            changes_redaction_rules,
            telemetry,
        } = &prepared;
        if let Ok(proposed) = &outcome
            && !(submission.may_change_view || *changes_redaction_rules)
        {
            let result = decode_reply(&proposed.reply);
            if !restorer.is_needed(&result)
                && let Ok(receipt) = result
            {
                telemetry.answered(self, submission.lane);
                telemetry.acknowledged(&receipt);
                returning(Ok(&receipt));
                return Ok(receipt);
            }
        }
        let (engine, began) = (self.clone(), telemetry.proposed_at.into_std());
        let first = Box::new(FirstAttempt { began, outcome });
        Err(Box::pin(async move {
            let result = engine.commit(prepared, Some(first)).await;
            returning(result.as_ref());
            result
        }))
    }

    /// Proposes a command until it has a final result.
    async fn commit(&self, prepared: Prepared, first: Option<Box<FirstAttempt>>) -> Result<Receipt, EngineError> {
        let Prepared {
            submission,
            bytes,
            restorer,
            follows_moves,
            changes_redaction_rules,
            telemetry,
        } = prepared;
        let (tenant, bytes) = (telemetry.tenant, &bytes);
        let submit = move |first: Option<Box<FirstAttempt>>| async move {
            match self.submit_after(first, tenant, submission, bytes.clone()).await {
                Err(EngineError::Rejected(Rejection::UnknownTenant)) if follows_moves => {
                    Box::pin(self.submit_after_move(tenant, submission, bytes.clone())).await
                }
                result => result,
            }
        };
        let mut result = submit(first).await;
        if matches!(result, Ok(_) | Err(EngineError::Rejected(_))) {
            telemetry.answered(self, submission.lane);
        }
        if restorer.is_needed(&result) {
            result = Box::pin(restorer.finish(self, tenant, result, || submit(None))).await;
        }
        if let Ok(receipt) = &result {
            telemetry.acknowledged(receipt);
        }
        if changes_redaction_rules && result.is_ok() {
            Box::pin(self.broadcast_redaction_rules(tenant)).await;
        }
        result
    }
}

#[cfg(test)]
mod tests;
