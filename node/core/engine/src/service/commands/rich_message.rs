//! Checks a rich message against its conversation.

use routing::command::{Author, Body};
use routing::ids::{ConversationId, TenantId};
use routing::rejection::Rejection;
use runtime::error::EngineError;

use crate::executor::CommandExecutor;
use crate::interactive::{content, describe, parse};
use crate::query;

/// Checks a rich message before it is proposed. The caller must already be authorized to post it.
///
/// A customer's answer is checked against its question, and its text is replaced, so that agents read what programs
/// receive. The result does not depend on the time or on later entries, so a retry produces the same command.
pub(super) async fn prepare(
    core: &dyn CommandExecutor,
    tenant: TenantId,
    conversation: ConversationId,
    author: &Author,
    body: &mut Body,
) -> Result<(), EngineError> {
    let invalid = |reason: String| EngineError::Rejected(Rejection::InvalidRichMessage(reason));
    let message = parse(&body.text).map_err(invalid)?;
    let Some(given) = message.answer.filter(|_| *author == Author::Customer) else {
        return Ok(());
    };
    let page = query::Entries {
        conversation,
        after: given.to - 1,
        limit: 1,
    };
    let entries = core.query(tenant, page).await?;
    // A note or a missing entry is treated like a message that asks nothing, so the error reveals nothing about it.
    let question = entries.first().filter(|entry| entry.seq == given.to).and_then(content);
    let text = describe(&question.unwrap_or_default(), &given).map_err(invalid)?;
    body.text = serde_json::json!({"text": text, "answer": given}).to_string();
    Ok(())
}
