//! Decides what happens to the conversations that derive from an erased or expired one.
//!
//! kaiwa makes copies, such as emailed transcripts and survey invitations. Once a copy has been answered, it is also its
//! recipient's own conversation, so it can lose the copied text instead of being erased. So can a split after a change
//! of customer.

use std::collections::{BTreeSet, VecDeque};

use engine::service::privacy::{self, EntryRedactor};
use engine::service::subjects::KeptReason;
use engine::{AppState, query};
use protocol::access::Identity;
use protocol::conversation::SPLIT;
use routing::command::Author;
use routing::conversation::channels::SURVEY_OF;
use routing::event::{ConversationView, EntryKind, PLACEHOLDER, Phase};
use routing::ids::{ConversationId, CustomerId, Seq};
use runtime::metrics;
use runtime::problem::Problem;

use super::elsewhere::is_in_scope;
use super::{erase, may_erase_unread};

/// The entry that holds the text of a copy.
const COPIED_SEQ: Seq = 1;

/// The conversations that an erasure covers.
#[derive(Default)]
pub(super) struct Scope {
    /// The conversations to erase, each after the one that it derives from.
    pub ids: Vec<ConversationId>,
    /// Those of them that can be read.
    pub conversations: Vec<ConversationView>,
    /// The survey invitations and splits that stay without their copied text, each with the reason.
    pub spared: Vec<(ConversationView, KeptReason)>,
}

/// Finds `sources` and the conversations that derive from them. A survey invitation that is not one of the `customers`'
/// own is spared if it would block the erasure. A split is spared if its contact is not that of its source.
///
/// Fails with `forbidden` if another conversation is outside the caller's teams.
pub(super) async fn scope(
    state: &AppState,
    by: &Identity,
    sources: &[ConversationId],
    customers: &[CustomerId],
) -> Result<Scope, Problem> {
    let requested: BTreeSet<ConversationId> = sources.iter().copied().collect();
    // Each comes with the customer of the nearest readable conversation that it derives from.
    let mut pending: VecDeque<(ConversationId, Option<CustomerId>)> = sources.iter().map(|id| (*id, None)).collect();
    let (mut scope, mut seen) = (Scope::default(), requested.clone());
    while let Some((id, mut customer)) = pending.pop_front() {
        match state.query(by.tenant, query::Conversation(id)).await {
            Ok(None) => {}
            Ok(Some(view)) => {
                if let Some(of_source) = customer.replace(view.customer.clone())
                    && Box::pin(is_split_of_other_contact(state, by, &view, of_source)).await?
                {
                    scope.spared.push((view, KeptReason::Split));
                    continue;
                }
                let is_invitation = view.attributes.contains_key(SURVEY_OF);
                // A campaign chooses the queue of an invitation, which holds nothing of that team's until it is answered.
                let is_allowed = is_in_scope(by, &view) || (is_invitation && !is_answered(state, by, id).await?);
                let may_spare = is_invitation && !requested.contains(&id) && !customers.contains(&view.customer);
                if may_spare && (!is_allowed || view.phase != Phase::Closed) {
                    let reason = match is_allowed {
                        true => KeptReason::Open,
                        false => KeptReason::OutsideTeams,
                    };
                    scope.spared.push((view, reason));
                    continue;
                }
                if !is_allowed {
                    return Err(Problem::forbidden(
                        "the erasure includes conversations outside the queues of your teams",
                    ));
                }
                scope.ids.push(id);
                scope.conversations.push(view);
            }
            Err(problem) if may_erase_unread(by, &problem) => scope.ids.push(id),
            Err(problem) => return Err(problem),
        }
        let derived = state.query(by.tenant, query::DerivedConversations(id)).await?;
        let unseen = derived.into_iter().filter(|id| seen.insert(*id));
        pending.extend(unseen.map(|id| (id, customer.clone())));
    }
    Ok(scope)
}

/// Returns whether a derived conversation began as a split, and has another contact than its source.
async fn is_split_of_other_contact(
    state: &AppState,
    by: &Identity,
    view: &ConversationView,
    of_source: CustomerId,
) -> Result<bool, Problem> {
    if view.customer == of_source || privacy::is_copy(view) {
        return Ok(false);
    }
    let own = state.query(by.tenant, query::Contact(view.customer.clone())).await?;
    let other = state.query(by.tenant, query::Contact(of_source)).await?;
    if own
        .zip(other)
        .is_some_and(|(own, other)| own.customer == other.customer)
    {
        return Ok(false);
    }
    let entries = privacy::entries(state, by.tenant, view.conversation).await?;
    let link = entries.iter().find_map(|entry| match &entry.kind {
        EntryKind::Feature(link) if link.kind == SPLIT => serde_json::from_str::<serde_json::Value>(&link.json).ok(),
        _ => None,
    });
    Ok(link.is_some_and(|link| link["direction"] == "from"))
}

/// Redacts the files that a split has copied. They come before everything that was written in the new conversation.
pub(super) async fn redact_copied_files(
    state: &AppState,
    by: &Identity,
    view: &ConversationView,
) -> Result<(), Problem> {
    let Some(EntryRedactor(redact)) = state.extensions.get::<EntryRedactor>().copied() else {
        return Ok(());
    };
    for entry in privacy::entries(state, by.tenant, view.conversation).await? {
        match &entry.kind {
            EntryKind::File { author, .. } if *author == Author::Customer => redact(state, by, view, entry.seq).await?,
            // A redacted file has become a message.
            EntryKind::Message { author, body }
                if *author == Author::Customer && (entry.seq == COPIED_SEQ || body.text == PLACEHOLDER) => {}
            EntryKind::Message { .. } | EntryKind::File { .. } => break,
            _ => {}
        }
    }
    Ok(())
}

/// Returns whether a person has written in a copy.
async fn is_answered(state: &AppState, by: &Identity, id: ConversationId) -> Result<bool, Problem> {
    let entries = privacy::entries(state, by.tenant, id).await?;
    let mut kinds = entries.iter().map(|entry| &entry.kind);
    Ok(kinds.any(|kind| matches!(kind, EntryKind::Message { author, .. } if *author != Author::System)))
}

/// Redacts the text of a copy and its quotations. Returns `false` if that was done before.
pub(super) async fn redact_copy(state: &AppState, by: &Identity, view: &ConversationView) -> Result<bool, Problem> {
    let (conversation, seq) = (view.conversation, COPIED_SEQ);
    let found = state
        .query(by.tenant, query::EntryVersion { conversation, seq })
        .await?;
    let body = found.and_then(|(entry, _)| entry.kind.replacement_body());
    let has_text = body.is_some_and(|body| body.text != PLACEHOLDER);
    match state.extensions.get::<EntryRedactor>().copied() {
        Some(EntryRedactor(redact)) if has_text => redact(state, by, view, seq).await.map(|()| true),
        _ => Ok(false),
    }
}

/// Removes the copies of conversations that have expired. One under a legal hold stays until a call after the release.
pub(super) async fn remove_outliving(state: &AppState, by: &Identity) -> Result<(), Problem> {
    let mut after = None;
    loop {
        let page = state.query(by.tenant, query::OutlivingCopies { after }).await?;
        for id in page.conversations {
            match remove(state, by, id).await {
                Ok(true) => metrics::erasure("expired_copy", true),
                Ok(false) => {}
                Err(problem) if matches!(problem.code, "legal_hold" | "archive_corrupt") => {}
                Err(problem) => return Err(problem),
            }
        }
        after = page.next;
        if after.is_none() {
            return Ok(());
        }
    }
}

async fn remove(state: &AppState, by: &Identity, id: ConversationId) -> Result<bool, Problem> {
    let found = state.query(by.tenant, query::Conversation(id)).await?;
    // A reply that quotes an expired conversation is the customer's own, and has its own retention period.
    let Some(view) = found.filter(privacy::is_copy) else {
        return Ok(false);
    };
    if view.phase != Phase::Closed || is_answered(state, by, id).await? {
        return redact_copy(state, by, &view).await;
    }
    erase(state, by, vec![id], Vec::new()).await.map(|()| true)
}
