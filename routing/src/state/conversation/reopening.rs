//! Decides whether a closed conversation can continue, and follows and removes its link to a merge target.

use super::eviction;
use crate::ids::ConversationId;
use crate::rejection::Rejection;
use crate::state::draft::Draft;
use crate::state::rows::conversation::{Conversation, Stage};

/// Returns whether a new customer message can be added to this conversation, because it is open or can still be
/// reopened.
pub(crate) fn may_continue(d: &Draft<'_>, row: &Conversation) -> bool {
    match row.stage {
        Stage::Closed { until_ms } | Stage::WrapUp { until_ms, .. } => {
            d.at_ms <= until_ms && row.queue.is_some() && !row.is_call() && row.triage().quarantine.is_none()
        }
        _ => true,
    }
}

/// Returns whether a bounce or a third party's email may put the conversation in front of an agent. This excludes spam,
/// and conversations that were never queued, such as an unanswered campaign message.
pub(crate) fn may_return_to_staff(row: &Conversation) -> bool {
    row.open() || (row.entered.is_some() && row.queue.is_some() && !row.is_call() && !row.triage().spam)
}

/// Returns the conversation that receives replies to `source`. Returns `None` if `source` is not merged, or if its
/// target can no longer be continued.
pub(crate) fn merge_target(d: &Draft<'_>, source: ConversationId) -> Result<Option<ConversationId>, Rejection> {
    let mut row = d.conversation(source)?;
    while let Some(next) = row.triage().merged_into {
        let Ok(target) = d.conversation(next) else {
            let tombstone = d.stored().tombstones.rows().get(&next);
            let may_reopen = tombstone.is_some_and(|tombstone| d.at_ms <= tombstone.reopen_until_ms);
            eviction::require(d, (may_reopen && !d.base().keys().is_erased(next)).then_some(next))?;
            return Ok(None);
        };
        row = target;
    }
    Ok((row.id != source && !row.triage().spam && may_continue(d, row)).then_some(row.id))
}

/// Asks for a merged conversation's target to be restored, so that [`unmerge`] can update it.
pub(crate) fn require_merge_target(d: &Draft<'_>, row: &Conversation) -> Result<(), Rejection> {
    let is_stored = |id: &ConversationId| d.conversation(*id).is_err() && !d.base().keys().is_erased(*id);
    eviction::require(d, row.triage().merged_into.filter(is_stored))
}

/// Undoes the merge of a conversation that is being reopened. An evicted target keeps its link, which grants no access.
pub(crate) fn unmerge(d: &mut Draft<'_>, source: ConversationId) -> Result<(), Rejection> {
    let Some(target) = d.conversation(source)?.triage().merged_into else {
        return Ok(());
    };
    d.conversation_mut(source)?
        .update_triage(|triage| triage.merged_into = None);
    if d.conversation(target).is_ok() {
        d.conversation_mut(target)?
            .update_triage(|triage| _ = triage.merged.remove(&source));
    }
    Ok(())
}
