//! Stores reviews together with their index entries and their result for reports.

use engine::AppState;
use engine::notifications::{Notice, NotificationKind, Recipients};
use engine::service::records::{Batch, Collection, KeyRange, Record, RecordStore};
use futures::future::try_join_all;
use protocol::access::{Identity, Permission};
use routing::ids::{AgentId, ConversationId};
use routing::platform::contacts::{Feedback, FeedbackKind, ReviewResult};
use runtime::problem::Problem;

use super::model::{QualityReview, ReviewStatus};
use crate::listing::{PAGE_MAX, newest_first};

/// The reviews, by conversation.
pub(crate) const REVIEWS: Collection<QualityReview> = Collection::new("quality.reviews");
/// An entry `AGENT/CONVERSATION` for every review, and `STATUS/CONVERSATION` for the [`INDEXED_STATUSES`].
const INDEX: Collection<ConversationId> = Collection::new("quality.review_index");
/// The statuses in which a review waits for a reviewer or a manager.
const INDEXED_STATUSES: [ReviewStatus; 2] = [ReviewStatus::Queued, ReviewStatus::Disputed];

fn status_prefix(status: ReviewStatus) -> String {
    format!("{}/", status.as_str())
}

fn index_keys(review: &QualityReview) -> Vec<String> {
    let (id, agent) = (review.conversation.id, review.conversation.agent);
    let mut keys = vec![format!("{agent}/{id}")];
    if INDEXED_STATUSES.contains(&review.status) {
        keys.push(format!("{}{id}", status_prefix(review.status)));
    }
    keys
}

pub(crate) async fn get(store: &RecordStore, id: ConversationId) -> Result<Option<Record<QualityReview>>, Problem> {
    store.get(REVIEWS, &id.to_string()).await
}

pub(crate) async fn queue_length(store: &RecordStore) -> Result<usize, Problem> {
    let queued = KeyRange::prefix(status_prefix(ReviewStatus::Queued));
    Ok(store.keys(INDEX, queued).await?.len())
}

/// Reads the next reviews that may have this status and agent, from the narrowest index. A review that was deleted in
/// the meantime is `None`.
pub(super) async fn candidates(
    store: &RecordStore,
    (status, agent): (Option<ReviewStatus>, Option<AgentId>),
    cursor: Option<ConversationId>,
) -> Result<Vec<(ConversationId, Option<QualityReview>)>, Problem> {
    let prefix = match (status, agent) {
        (_, Some(agent)) => format!("{agent}/"),
        (Some(status), None) if INDEXED_STATUSES.contains(&status) => status_prefix(status),
        _ => {
            let records = store.list(REVIEWS, newest_first("", cursor), PAGE_MAX).await?;
            return Ok(records
                .into_iter()
                .map(|record| (record.value.conversation.id, Some(record.value)))
                .collect());
        }
    };
    let entries = store.list(INDEX, newest_first(&prefix, cursor), PAGE_MAX).await?;
    // Concurrent queries share a read barrier.
    let reads = entries
        .into_iter()
        .map(|entry| async move { Ok((entry.value, get(store, entry.value).await?.map(|record| record.value))) });
    try_join_all(reads).await
}

/// Adds the writes that replace `old` with `new`. The batch fails if the stored review is no longer `old`.
pub(crate) fn stage(
    batch: &mut Batch,
    id: ConversationId,
    old: Option<&Record<QualityReview>>,
    new: Option<&QualityReview>,
) {
    let key = id.to_string();
    batch.expect(REVIEWS, &key, old.map_or(0, |old| old.version));
    match new {
        Some(review) => batch.put_for_conversation(REVIEWS, &key, review, id),
        None => batch.delete(REVIEWS, &key),
    };
    let [before, after] = [old.map(|old| &old.value), new].map(|review| review.map(index_keys).unwrap_or_default());
    for key in before.iter().filter(|key| !after.contains(key)) {
        batch.delete(INDEX, key);
    }
    for key in after.iter().filter(|key| !before.contains(key)) {
        batch.put_for_conversation(INDEX, key, &id, id);
    }
}

/// Returns the notice that tells the reviewed agent of a change, or withdraws the one about a deleted review.
fn notice_to_agent(caller: &Identity, old: Option<&QualityReview>, new: Option<&QualityReview>) -> Option<Notice> {
    let review = new.or(old)?;
    let kind = match review.status {
        ReviewStatus::Submitted => NotificationKind::Reviewed,
        ReviewStatus::Resolved => NotificationKind::DisputeResolved,
        ReviewStatus::Queued | ReviewStatus::Acknowledged | ReviewStatus::Disputed => return None,
    };
    let id = review.conversation.id;
    // It names no conversation, because the agent can read the review even without access to that.
    Some(Notice {
        by: caller.agent(),
        reference: id.to_string(),
        detail: Some(format!("#{}", review.conversation.number)),
        path: Some(format!("/quality/mine/{id}")),
        is_withdrawal: new.is_none(),
        ..Notice::new(Recipients::Agents(vec![review.conversation.agent]), kind)
    })
}

/// Replaces or deletes a review and its result in one command, so that reports cannot disagree with it. Returns the
/// new version.
pub(super) async fn replace(
    state: &AppState,
    caller: &Identity,
    id: ConversationId,
    old: Option<&Record<QualityReview>>,
    new: Option<&QualityReview>,
) -> Result<u64, Problem> {
    let mut batch = Batch::default();
    stage(&mut batch, id, old, new);
    let [was, is] =
        [old.map(|old| &old.value), new].map(|review| review.filter(|it| it.status == ReviewStatus::Disputed));
    if let (Some(review), None) | (None, Some(review)) = (was, is) {
        let managers = Recipients::Permission(Permission::QualityManage);
        let notice = Notice {
            by: Some(review.conversation.agent),
            about: vec![review.conversation.agent],
            reference: id.to_string(),
            detail: Some(format!("#{}", review.conversation.number)),
            path: Some("/quality/disputes".to_owned()),
            is_withdrawal: is.is_none(),
            ..Notice::new(managers, NotificationKind::ReviewDisputed)
        };
        notice.add_to(&mut batch);
    }
    if let Some(notice) = notice_to_agent(caller, old.map(|old| &old.value), new) {
        notice.add_to(&mut batch);
    }
    let result: Option<ReviewResult> = new.and_then(QualityReview::result);
    if result.is_some() || old.is_some_and(|old| old.value.result().is_some()) {
        let view = state.view(caller.tenant, id).await?;
        let feedback = Feedback {
            conversation: id,
            agent: view.assignee,
            kind: FeedbackKind::Review(result),
        };
        batch.add_feedback(view.customer, feedback, caller.principal());
    }
    state.records(caller.tenant).commit(batch).await
}
