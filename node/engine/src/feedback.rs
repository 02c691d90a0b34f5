//! What came of conversations: ratings, answers to surveys, orders. Each is a row ([`crate::store::tables::FEEDBACK`]) that is sealed with the key of its
//! conversation, and forgotten with it. None of it is in the state, so it may come days later.

use routing::contacts::FeedbackKind;
use routing::ids::{ConversationId, TenantId};
use runtime::problem::Problem;

use crate::query;
use crate::query::feedback::FeedbackRow;
use crate::service::AppState;

/// Gives `take` all that there is of the conversations from one id until another, in their order.
pub async fn each(
    state: &AppState,
    tenant: TenantId,
    (from, until): (ConversationId, ConversationId),
    mut take: impl FnMut(FeedbackRow) -> Result<(), Problem>,
) -> Result<(), Problem> {
    let mut from = (from, 0);
    loop {
        let page = state.query(tenant, query::Feedback { from, until }).await?;
        let Some(((last, number), _)) = page.last() else {
            return Ok(());
        };
        from = (*last, number + 1);
        page.into_iter()
            .filter_map(|(_, heard)| heard)
            .try_for_each(&mut take)?;
    }
}

/// All that has come of one conversation.
pub async fn of(state: &AppState, tenant: TenantId, id: ConversationId) -> Result<Vec<FeedbackKind>, Problem> {
    let mut all = Vec::new();
    let keep = |heard: FeedbackRow| {
        all.push(heard.feedback.kind);
        Ok(())
    };
    each(state, tenant, (id, ConversationId(id.0.saturating_add(1))), keep).await?;
    Ok(all)
}
