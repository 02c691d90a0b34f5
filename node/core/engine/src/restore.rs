//! Repeats a command that needs an evicted conversation, after restoring that conversation from storage.

use std::time::Duration;

use routing::command::Command;
use routing::conversation::channels::{DeliveryStatus, SentMessage};
use routing::event::{ClosedConversation, Receipt};
use routing::ids::{ConversationId, Millis, TenantId};
use routing::rejection::Rejection;
use runtime::error::EngineError;

use crate::executor::CommandExecutor;
use crate::query;

/// The maximum number of restores for one command. Identifying a visitor needs one per recent conversation. Restored
/// conversations stay in memory for a while, so the caller's retry continues where this limit stopped.
const RESTORES_MAX: usize = 64;
/// How long a customer waits for a stored conversation that they can do without. Providers time out after about 10 s.
const OPTIONAL_READ_TIMEOUT: Duration = Duration::from_secs(4);

/// Returns whether a read failed because of the archive.
fn is_archive_failure(error: &EngineError) -> bool {
    matches!(
        error,
        EngineError::ArchiveUnavailable(_) | EngineError::ArchiveBusy | EngineError::ArchiveCorrupt(_)
    )
}

/// Runs a read that a customer can do without. The inner error is a failure of the archive, or a timeout.
pub(crate) async fn optional_read<T>(
    read: impl Future<Output = Result<T, EngineError>>,
) -> Result<Result<T, EngineError>, EngineError> {
    match tokio::time::timeout(OPTIONAL_READ_TIMEOUT, read).await {
        Ok(Err(error)) if !is_archive_failure(&error) => Err(error),
        Ok(result) => Ok(result),
        Err(_) => Ok(Err(EngineError::ArchiveBusy)),
    }
}

/// What must be remembered of a command in order to complete it if its conversation is not in memory.
#[derive(Debug)]
pub struct Restorer {
    delivery: Option<Box<(SentMessage, DeliveryStatus)>>,
    /// Whether the command brings a customer in, and so must not depend on the archive.
    may_skip: bool,
}

impl Restorer {
    /// Prepares for `command`. Call this before submitting it.
    pub fn of(command: &Command) -> Self {
        let delivery = match command {
            Command::UpdateDelivery { sent, status } => Some(Box::new((sent.clone(), status.clone()))),
            _ => None,
        };
        let may_skip = matches!(
            command.inner(),
            Command::StartConversation { .. } | Command::ReceiveMessage { .. } | Command::Identify { .. }
        );
        Self { delivery, may_skip }
    }

    /// Returns whether [`Self::finish`] has anything to do after the command ended with `result`.
    pub fn is_needed(&self, result: &Result<Receipt, EngineError>) -> bool {
        self.delivery.is_some() || matches!(result, Err(EngineError::Rejected(Rejection::Evicted { .. })))
    }

    /// Restores conversations and calls `repeat`, which submits the command again, for as long as `result` asks for it.
    ///
    /// # Errors
    /// Returns the command's own error, or an error if the conversation cannot be read or restored.
    pub async fn finish<F>(
        self,
        core: &dyn CommandExecutor,
        tenant: TenantId,
        mut result: Result<Receipt, EngineError>,
        repeat: impl Fn() -> F,
    ) -> Result<Receipt, EngineError>
    where
        F: Future<Output = Result<Receipt, EngineError>>,
    {
        let (mut restores, mut skipped) = (0, None::<(ConversationId, EngineError)>);
        while let Err(EngineError::Rejected(Rejection::Evicted { conversation, at_ms })) = result {
            if restores == RESTORES_MAX {
                return Err(EngineError::Overloaded { retry_after_ms: 100 });
            }
            restores += 1;
            if let Some((_, error)) = skipped.take_if(|(id, _)| *id == conversation) {
                // The command is probably a duplicate, which only the stored conversation can tell.
                return Err(error);
            }
            let read = core.query(tenant, query::StoredConversation(conversation));
            let stored = match self.may_skip {
                true => optional_read(read).await?,
                false => Ok(read.await?),
            };
            let stored = match stored {
                Ok(stored) => stored,
                Err(error) => {
                    tracing::warn!(%tenant, %conversation, %error, "continuing without an archived conversation");
                    core.command(tenant, None, Command::SkipRestore { conversation })
                        .await?;
                    runtime::metrics::conversation_restore_skipped();
                    skipped = Some((conversation, error));
                    result = repeat().await;
                    continue;
                }
            };
            let Some(closed) = stored else {
                return Err(EngineError::Rejected(match self.delivery {
                    Some(_) => Rejection::NothingOutstanding,
                    None => Rejection::UnknownConversation(conversation),
                }));
            };
            restore(core, tenant, closed, at_ms).await?;
            result = repeat().await;
        }
        let is_unmatched = matches!(
            result,
            Ok(Receipt { seq: None, .. }) | Err(EngineError::Rejected(Rejection::NothingOutstanding))
        );
        // The state forgets a provider's message IDs after a few days, but stored conversations keep them.
        if let Some((SentMessage::ByProviderId { customer, id }, status)) = self.delivery.map(|delivery| *delivery)
            && is_unmatched
        {
            let found = core.query(tenant, query::SentByProvider { customer, id }).await?;
            if let Some((conversation, seq)) = found {
                let sent = SentMessage::Entry { conversation, seq };
                return core
                    .command(tenant, None, Command::UpdateDelivery { sent, status })
                    .await;
            }
        }
        result
    }
}

/// Tries to restore a conversation that was not in memory at `at_ms`.
async fn restore(
    core: &dyn CommandExecutor,
    tenant: TenantId,
    closed: ClosedConversation,
    at_ms: Millis,
) -> Result<(), EngineError> {
    match core.command(tenant, None, closed.into_restore(at_ms)).await {
        Ok(_) => runtime::metrics::conversation_restored(),
        // The repeated command shows whether the conversation is still missing.
        Err(
            EngineError::OutcomeUnknown
            | EngineError::Rejected(Rejection::StaleVersion { .. } | Rejection::UnknownConversation(_)),
        ) => {}
        Err(error) => return Err(error),
    }
    Ok(())
}
