//! Reads conversation feedback: ratings, survey answers and orders.
//!
//! Each item is a row in [`crate::store::tables::FEEDBACK`], encrypted with its conversation's key and erased with the
//! conversation. Feedback is not part of the in-memory state, so it can arrive days after the conversation has closed.

use routing::ids::{ConversationId, TenantId};
use routing::platform::contacts::{Feedback, FeedbackKind};
use runtime::problem::Problem;

use crate::query;
use crate::service::AppState;

/// Calls `take` for each feedback row of the conversations with IDs in `from..until`, in ID order. Skips erased rows.
///
/// # Errors
/// Returns the first error from a query or from `take`.
pub async fn each(
    state: &AppState,
    tenant: TenantId,
    (from, until): (ConversationId, ConversationId),
    mut take: impl FnMut(Feedback) -> Result<(), Problem>,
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

/// Returns all ratings, survey answers and orders that are recorded for one conversation.
///
/// # Errors
/// Returns an error if the tenant is unknown or a query fails.
pub async fn of(state: &AppState, tenant: TenantId, id: ConversationId) -> Result<Vec<FeedbackKind>, Problem> {
    let mut all = Vec::new();
    let keep = |feedback: Feedback| {
        all.push(feedback.kind);
        Ok(())
    };
    each(state, tenant, (id, ConversationId(id.0.saturating_add(1))), keep).await?;
    Ok(all)
}
