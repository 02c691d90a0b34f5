//! Finds a new queue for a conversation that is reopened after its queue was deleted. This runs on the node because the
//! replicated state machine cannot evaluate routing rules.

use futures::future::BoxFuture;
use policy::rules::{Classifier, RoutingOverrides, RuleContext, split_draw};
use routing::command::{Author, Command, IdempotencyKey};
use routing::event::Receipt;
use routing::ids::{ConversationId, TenantId};
use routing::rejection::Rejection;
use routing::settings::Classification;
use runtime::error::EngineError;

use super::log_failed_rules;
use crate::executor::CommandExecutor;
use crate::query;

/// The maximum number of times that a conversation is rerouted for one command. Another attempt is needed only if the
/// new queue was deleted too.
const ATTEMPTS: usize = 3;

/// Returns whether the command can reopen a closed conversation.
pub(super) fn may_reopen(command: &Command) -> bool {
    match command {
        Command::PostMessage { author, .. } => *author == Author::Customer,
        Command::UpdateDelivery { status, .. } => {
            matches!(status, routing::conversation::channels::DeliveryStatus::Bounced(_))
        }
        Command::Automation(_)
        | Command::Reopen { .. }
        | Command::UpdateConversation { .. }
        | Command::MergeConversations { .. }
        | Command::ReceiveMessage { .. }
        | Command::FinishFile { .. } => true,
        _ => false,
    }
}

/// Routes the conversation to a new queue and repeats `command`, which was rejected with [`Rejection::QueueDeleted`]. A
/// rejected command does not use up its idempotency key.
///
/// # Errors
/// Returns `queue_deleted` if the tenant has no queue left, or any error of `command` itself.
pub(super) fn and_retry(
    core: &dyn CommandExecutor,
    tenant: TenantId,
    conversation: ConversationId,
    (key, command): (Option<IdempotencyKey>, Command),
) -> BoxFuture<'_, Result<Receipt, EngineError>> {
    Box::pin(async move {
        for _ in 0..ATTEMPTS {
            let reroute = Command::Reroute {
                conversation,
                classification: classify(core, tenant, conversation).await?,
            };
            match core.command(tenant, None, reroute).await {
                // The policy changed after the rules were read, or the result is unknown. Rerouting twice is harmless.
                Err(
                    EngineError::Rejected(Rejection::UnknownQueue(_) | Rejection::UnknownSkill(_))
                    | EngineError::OutcomeUnknown,
                ) => continue,
                rerouted => rerouted?,
            };
            match core.command(tenant, key.clone(), command.clone()).await {
                Err(EngineError::Rejected(Rejection::QueueDeleted(_))) => {}
                result => return result,
            }
        }
        Err(EngineError::Rejected(Rejection::QueueDeleted(conversation)))
    })
}

/// Evaluates the tenant's current routing rules for the conversation. Returns `None` if the rules select no queue.
async fn classify(
    core: &dyn CommandExecutor,
    tenant: TenantId,
    conversation: ConversationId,
) -> Result<Option<Classification>, EngineError> {
    let Some(view) = core.query(tenant, query::Conversation(conversation)).await? else {
        return Err(EngineError::Rejected(Rejection::UnknownConversation(conversation)));
    };
    let query::RuleSet { rules, fallback, .. } = core.query(tenant, query::Rules).await?;
    let situation = RuleContext {
        message: None,
        attributes: &view.attributes,
        trust: &view.features.automated_attributes,
        tags: &view.features.tags,
        channel: &view.channel,
        customer: &view.customer,
    };
    // This path is too rare to need the node's cache of compiled rules.
    let (classifier, draw) = (Classifier::default(), split_draw(conversation));
    let classified = classifier.classify(&rules, fallback.as_ref(), situation, &RoutingOverrides::default(), draw);
    Ok(classified.ok().map(|classified| {
        log_failed_rules(&classified, tenant);
        classified.classification
    }))
}
