//! Reads customer feedback (ratings, survey answers and orders) from the row store and the archive.

use archive::container::Footer;
use protocol::limits::PAGE_MAX;
use routing::ids::ConversationId;
use routing::platform::contacts::{Feedback, FeedbackKind};
use runtime::error::EngineError;

use super::page::{Paged, is_full, page_of};
use super::replica::Replica;
use super::segments::keys_from;
use crate::store::block::SegmentSummary;
use crate::store::tables::FEEDBACK;

/// A number above those of all feedback. It ends a conversation's rows, so that a page advances even without any.
const END: u64 = 1 << 63;

/// The position of a feedback row, as `(conversation, number)`. The number identifies the rating, survey or order.
pub type Position = (ConversationId, u64);

/// A page of feedback rows, ordered by position. A position without a row is `None`, and an empty page marks the end.
pub type FeedbackPage = Vec<(Position, Option<Feedback>)>;

impl Paged for (Position, Option<Feedback>) {
    fn text_bytes(&self) -> usize {
        match self.1.as_ref().map(|feedback| &feedback.kind) {
            Some(FeedbackKind::Survey { comments: words, .. }) => words.values().map(String::len).sum(),
            _ => 0,
        }
    }
}

/// Executes the [`super::Feedback`] query.
pub(super) fn page(replica: &Replica<'_>, from: Position, until: ConversationId) -> Result<FeedbackPage, EngineError> {
    let first = ConversationId(from.0.0.saturating_add(u128::from(from.1 > END)));
    // The feedback of a running chat stays readable while the archive is unavailable.
    let is_local = until.0.checked_sub(from.0.0) == Some(1) && replica.is_active_and_local(from.0)?;
    let mut ids = replica.local_ids(FEEDBACK, (first, until), PAGE_MAX)?;
    if !is_local {
        ids = replica.add_archived_ids(ids, (first, until), PAGE_MAX, keys_with_feedback)?;
    }
    let mut page = FeedbackPage::new();
    for id in ids {
        let mut all = replica.feedback(id, !is_local)?;
        all.retain(|(number, _)| (id, *number) >= from);
        let view = if all.is_empty() {
            None
        } else {
            replica.conversation(id)?
        };
        for (number, feedback) in all {
            page.push(((id, number), view.as_ref().map(|_| feedback)));
        }
        page.push(((id, END), None));
        if is_full(&page, PAGE_MAX) {
            break;
        }
    }
    Ok(page_of(page.into_iter(), PAGE_MAX))
}

/// Returns the conversations in a segment that may have feedback, starting at `from`.
fn keys_with_feedback(footer: &Footer, from: u128) -> Vec<u128> {
    match SegmentSummary::decode(footer.metadata()) {
        Some(summary) => {
            let marked = footer
                .keys()
                .iter()
                .copied()
                .enumerate()
                .filter(|(position, _)| summary.has_feedback(*position));
            marked.map(|(_, key)| key).skip_while(|key| *key < from).collect()
        }
        None => keys_from(footer, from),
    }
}
