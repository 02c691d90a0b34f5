//! Prevents error responses from leaking information about conversations.
//!
//! The state machine authorizes some agent commands itself (see [`protocol::access`]), and its rejections reveal the
//! conversation's status. If an agent cannot see a conversation and was never notified of it, the rejection is replaced
//! with `unknown_conversation`.

use std::future::Future;

use protocol::access::{Identity, IdentityKind};
use routing::command::Command;
use routing::event::AgentItemKind;
use routing::ids::ConversationId;
use routing::limits::AGENT_STREAM_WINDOW;
use routing::rejection::Rejection;
use runtime::error::EngineError;

use crate::query::{self, AgentStream, AnyOutput, AnyQuery, Query};

/// Returns the error that the caller may see for a failed command on `conversation`. `ask` runs a query in the caller's
/// tenant.
///
/// An agent who can see the conversation or was recently involved in it gets the original rejection, such as
/// `stale_epoch` or `offer_taken`. Other agents get `unknown_conversation`.
pub async fn refusal<F>(
    identity: &Identity,
    conversation: Option<ConversationId>,
    error: EngineError,
    ask: impl Fn(AnyQuery) -> F,
) -> EngineError
where
    F: Future<Output = Result<AnyOutput, EngineError>>,
{
    let (IdentityKind::Agent { agent, .. }, Some(conversation)) = (&identity.who, conversation) else {
        return error;
    };
    if identity.sees_all_conversations() || !matches!(error, EngineError::Rejected(_)) {
        return error;
    }
    let output = ask(query::Conversation(conversation).into()).await;
    let hears = match output.and_then(query::Conversation::unwrap_output) {
        Ok(Some(view)) if identity.may_see(&view) => Ok(true),
        Ok(Some(_)) => {
            let read = |after| {
                let output = ask(query::AgentEvents { agent: *agent, after }.into());
                async { output.await.and_then(query::AgentEvents::unwrap_output) }
            };
            was_notified(conversation, read).await
        }
        Ok(None) => Ok(false),
        Err(error) => Err(error),
    };
    match hears {
        Ok(true) => error,
        Ok(false) => EngineError::Rejected(Rejection::UnknownConversation(conversation)),
        Err(error) => error,
    }
}

/// Returns whether any of an agent's recent notifications refers to the conversation. `read` returns those after a
/// sequence number.
async fn was_notified<F>(conversation: ConversationId, read: impl Fn(u64) -> F) -> Result<bool, EngineError>
where
    F: Future<Output = Result<AgentStream, EngineError>>,
{
    // A cursor past the end always gives a gap, with the newest sequence number.
    let (mut stream, mut window) = (read(u64::MAX).await?, AGENT_STREAM_WINDOW as u64);
    // A notification between two reads evicts the oldest one, which leaves a gap. The next read allows for more.
    while stream.gap && window > 0 {
        stream = read(stream.agent_seq.saturating_sub(window)).await?;
        window /= 2;
    }
    Ok(stream.items.iter().any(|item| about(&item.kind) == Some(conversation)))
}

fn about(kind: &AgentItemKind) -> Option<ConversationId> {
    match kind {
        AgentItemKind::Offered { conversation, .. }
        | AgentItemKind::OfferEnded { conversation, .. }
        | AgentItemKind::Assigned { conversation, .. }
        | AgentItemKind::Unassigned { conversation, .. }
        | AgentItemKind::WrapUp { conversation, .. }
        | AgentItemKind::WrapUpEnded { conversation, .. }
        | AgentItemKind::Invited { conversation, .. }
        | AgentItemKind::InvitationEnded { conversation, .. }
        | AgentItemKind::Joined { conversation, .. }
        | AgentItemKind::Left { conversation, .. }
        | AgentItemKind::Mentioned { conversation, .. } => Some(*conversation),
        AgentItemKind::Presence { .. } => None,
    }
}

/// Returns the ID of the conversation that `command` targets. Returns `None` if rejecting the command could not reveal
/// whether a conversation exists.
pub fn named(command: &Command) -> Option<ConversationId> {
    match command {
        Command::Transaction(transaction) => {
            let of_entry = || transaction.entries.first().map(|(id, _)| *id);
            let of_record = || {
                transaction
                    .records
                    .parts
                    .iter()
                    .find_map(|part| part.value.conversation)
            };
            transaction
                .command
                .as_ref()
                .and_then(named)
                .or_else(of_entry)
                .or_else(of_record)
        }
        Command::PostMessage { conversation, .. }
        | Command::PostNote { conversation, .. }
        | Command::MarkRead { conversation, .. }
        | Command::SetAttributes { conversation, .. }
        | Command::ChangeTags { conversation, .. }
        | Command::SetExternalParticipant { conversation, .. }
        | Command::SetPushSubscription { conversation, .. }
        | Command::Pause { conversation, .. }
        | Command::Resume { conversation, .. }
        | Command::Close { conversation, .. }
        | Command::Reopen { conversation, .. }
        | Command::Reroute { conversation, .. }
        | Command::CustomerLeft { conversation }
        | Command::CustomerReturned { conversation }
        | Command::CustomerConnected { conversation }
        | Command::OverrideConversation { conversation, .. }
        | Command::Transfer { conversation, .. }
        | Command::Pull { conversation, .. }
        | Command::AssignManually { conversation, .. }
        | Command::AcceptOffer { conversation, .. }
        | Command::DeclineOffer { conversation, .. }
        | Command::FinishWrapUp { conversation, .. }
        | Command::ExtendWrapUp { conversation, .. }
        | Command::Offer { conversation, .. }
        | Command::OfferToMany { conversation, .. }
        | Command::Invite { conversation, .. }
        | Command::AnswerInvitation { conversation, .. }
        | Command::JoinAs { conversation, .. }
        | Command::LeaveConversation { conversation, .. }
        | Command::RemoveParticipant { conversation, .. }
        | Command::CompleteTransfer { conversation, .. }
        | Command::PostWhisper { conversation, .. }
        | Command::Schedule { conversation, .. }
        | Command::CancelSchedule { conversation, .. }
        | Command::RequestCallback { conversation, .. }
        | Command::Rate { conversation, .. }
        | Command::SetRatingExcluded { conversation, .. }
        | Command::BeginFile { conversation, .. }
        | Command::RecordView { conversation, .. }
        | Command::Mention { conversation, .. }
        | Command::ChangeGrant { conversation, .. }
        | Command::RequestHuman { conversation }
        | Command::ReceiveMessage { conversation, .. }
        | Command::FailDownload { conversation, .. }
        | Command::BeginOutbound { conversation, .. } => Some(*conversation),
        Command::SendEmail(request) => Some(request.conversation),
        Command::RecordEmail(request) => Some(request.conversation),
        Command::Revise(revision) => Some(revision.replacement.conversation),
        Command::RecordChatEvent(request) => request.conversation,
        Command::ChangeChannel(change) => Some(change.conversation),
        Command::ApplyTurn(turn) => Some(turn.conversation),
        Command::StartConversation { .. }
        | Command::StartOutbound(_)
        | Command::Ticket(_)
        | Command::UpdateConversation { .. }
        | Command::MergeConversations { .. }
        | Command::Automation(_)
        | Command::PutTenant { .. }
        | Command::PutQueue { .. }
        | Command::RemoveQueue { .. }
        | Command::PutSkill { .. }
        | Command::RemoveSkill { .. }
        | Command::PutAgent { .. }
        | Command::RemoveAgent { .. }
        | Command::SetAgentDisabled { .. }
        | Command::PutRules { .. }
        | Command::SignIn { .. }
        | Command::SignOut { .. }
        | Command::SetPresence { .. }
        | Command::ConnectionsLost { .. }
        | Command::ConnectionsBack { .. }
        | Command::Fire { .. }
        | Command::ShareRing { .. }
        | Command::ActivatePolicy { .. }
        | Command::PutRouting { .. }
        | Command::PutCalendar { .. }
        | Command::RemoveCalendar { .. }
        | Command::ExtendCalendar { .. }
        | Command::ExtendDays { .. }
        | Command::ChangeResources { .. }
        | Command::Checkpoint { .. }
        | Command::UpdateContacts { .. }
        | Command::Identify { .. }
        | Command::StoreFile(_)
        | Command::AppendFile { .. }
        | Command::FinishFile { .. }
        | Command::RemoveFile { .. }
        | Command::DeleteFile { .. }
        | Command::ReleaseFiles { .. }
        | Command::Redact(_)
        | Command::PlaceHold { .. }
        | Command::ReleaseHold { .. }
        | Command::Restore { .. }
        | Command::SkipRestore { .. }
        | Command::Import(_)
        | Command::WriteRecords(_)
        | Command::CountRepeats(_)
        | Command::InitializeKeys { .. }
        | Command::UpdateArchive { .. }
        | Command::SetQuotas { .. }
        | Command::DeleteTenant
        | Command::Erase { .. }
        | Command::PurgeBefore { .. }
        | Command::Privacy(_)
        | Command::RecordChange { .. }
        | Command::MarkMentionsSeen { .. }
        | Command::PutView { .. }
        | Command::UpdateDelivery { .. } => None,
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use routing::event::{AgentItem, UnassignReason};
    use routing::ids::{AgentId, Epoch};
    use routing::view::Presence;

    use super::*;

    #[tokio::test]
    async fn a_notification_is_found_while_newer_ones_arrive() {
        let item = |agent_seq: u64| AgentItem {
            agent: AgentId(1),
            agent_seq,
            at_ms: 0,
            kind: AgentItemKind::Unassigned {
                conversation: ConversationId(agent_seq.into()),
                epoch: Epoch(1),
                reason: UnassignReason::SignedOut,
            },
        };
        for arrivals_per_read in [0, 1, 5] {
            for (conversation, expected) in [(1_000, true), (900, false)] {
                let last = Cell::new(1_000);
                let read = |after: u64| {
                    last.set(last.get() + arrivals_per_read);
                    let agent_seq = last.get();
                    let gap = !(agent_seq - AGENT_STREAM_WINDOW as u64..=agent_seq).contains(&after);
                    let after = if gap { agent_seq } else { after };
                    std::future::ready(Ok(AgentStream {
                        items: (after + 1..=agent_seq).map(item).collect(),
                        gap,
                        agent_seq,
                        presence: Presence::Offline,
                        desk: Vec::new(),
                    }))
                };
                let found = was_notified(ConversationId(conversation), read).await.unwrap();
                assert_eq!(found, expected, "{arrivals_per_read} arrivals");
            }
        }
    }
}
