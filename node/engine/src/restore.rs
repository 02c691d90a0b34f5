//! Repeats a command that needs an evicted conversation, after restoring that conversation from storage.

use routing::channels::{DeliveryStatus, SentMessage};
use routing::command::Command;
use routing::event::Receipt;
use routing::ids::{ConversationId, Millis, TenantId};
use routing::rejection::Rejection;
use runtime::error::EngineError;

use crate::executor::CommandExecutor;
use crate::query;

/// The maximum number of restores for one command. Identifying a visitor needs one per recent conversation. Restored
/// conversations stay in memory for a while, so the caller's retry continues where this limit stopped.
const RESTORES_MAX: usize = 64;

/// What must be remembered of a command in order to complete it if its conversation is not in memory.
#[derive(Debug)]
pub struct Restorer {
    delivery: Option<Box<(SentMessage, DeliveryStatus)>>,
}

impl Restorer {
    /// Prepares for `command`. Call this before submitting it.
    pub fn of(command: &Command) -> Self {
        let delivery = match command {
            Command::UpdateDelivery { sent, status } => Some(Box::new((sent.clone(), status.clone()))),
            _ => None,
        };
        Self { delivery }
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
        let mut restores = 0;
        while let Err(EngineError::Rejected(Rejection::Evicted { conversation, at_ms })) = result {
            if restores == RESTORES_MAX {
                return Err(EngineError::Overloaded { retry_after_ms: 100 });
            }
            restores += 1;
            if !restore(core, tenant, conversation, at_ms).await? {
                return Err(EngineError::Rejected(match self.delivery {
                    Some(_) => Rejection::NothingOutstanding,
                    None => Rejection::UnknownConversation(conversation),
                }));
            }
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

/// Tries to restore a conversation that was not in memory at `at_ms`. Returns `false` if it is not stored either.
async fn restore(
    core: &dyn CommandExecutor,
    tenant: TenantId,
    conversation: ConversationId,
    at_ms: Millis,
) -> Result<bool, EngineError> {
    let Some(closed) = core.query(tenant, query::StoredConversation(conversation)).await? else {
        return Ok(false);
    };
    match core.command(tenant, None, closed.into_restore(at_ms)).await {
        Ok(_) => runtime::metrics::conversation_restored(),
        // The repeated command shows whether the conversation is still missing.
        Err(
            EngineError::OutcomeUnknown
            | EngineError::Rejected(Rejection::StaleVersion { .. } | Rejection::UnknownConversation(_)),
        ) => {}
        Err(error) => return Err(error),
    }
    Ok(true)
}
