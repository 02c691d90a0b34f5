//! The members who follow or have starred each conversation.

use std::collections::BTreeSet;

use engine::notifications::{MARKS, Mark, Notice, NotificationKind, Recipients};
use engine::service::records::{Batch, Collection, RecordStore, retry_on_conflict};
use routing::ids::{AgentId, ConversationId};
use runtime::problem::Problem;

/// The members who have a mark, by `CONVERSATION/MARK`. It changes together with [`MARKS`], which is its inverse.
pub(crate) const HOLDERS: Collection<BTreeSet<AgentId>> = Collection::new("notifications.mark_holders");

fn holders_key(id: ConversationId, mark: Mark) -> String {
    format!("{id}/{}", mark.as_str())
}

pub(crate) async fn holders(store: &RecordStore, id: ConversationId, mark: Mark) -> Result<BTreeSet<AgentId>, Problem> {
    let key = holders_key(id, mark);
    // Most conversations have none, and reading a version needs no blocking thread.
    if store.version(HOLDERS, &key).await? == 0 {
        return Ok(BTreeSet::new());
    }
    Ok(store
        .get(HOLDERS, &key)
        .await?
        .map(|record| record.value)
        .unwrap_or_default())
}

/// Changes who has `mark` on a conversation, and returns them. If a member `by` adds colleagues, those are notified
/// that they follow it.
pub(crate) async fn update(
    store: &RecordStore,
    id: ConversationId,
    mark: Mark,
    by: Option<AgentId>,
    change: &(dyn Fn(&mut BTreeSet<AgentId>) + Sync),
) -> Result<BTreeSet<AgentId>, Problem> {
    let key = holders_key(id, mark);
    retry_on_conflict(|| async {
        let found = store.get(HOLDERS, &key).await?;
        let (version, before) = found.map(|record| (record.version, record.value)).unwrap_or_default();
        let mut after = before.clone();
        change(&mut after);
        if after != before {
            let mut batch = Batch::default();
            batch.expect(HOLDERS, &key, version);
            match after.is_empty() {
                true => batch.delete(HOLDERS, &key),
                false => batch.put_for_conversation(HOLDERS, &key, &after, id),
            };
            for agent in before.symmetric_difference(&after) {
                let key = mark.key(*agent, id);
                match after.contains(agent) {
                    true => batch.put_for_conversation(MARKS, &key, &(), id),
                    false => batch.delete(MARKS, &key),
                };
            }
            let mut added = Vec::from_iter(after.difference(&before).copied());
            added.retain(|agent| by.is_some_and(|by| by != *agent));
            if !added.is_empty() {
                let notice = Notice {
                    conversation: Some(id),
                    by,
                    ..Notice::new(Recipients::Agents(added), NotificationKind::FollowerAdded)
                };
                notice.add_to(&mut batch);
            }
            store.commit(batch).await?;
        }
        Ok(after)
    })
    .await
}

/// Gives the marks of a merged conversation to its target. Repeating it changes nothing.
pub(crate) async fn merge(store: &RecordStore, source: ConversationId, target: ConversationId) -> Result<(), Problem> {
    for mark in [Mark::Follow, Mark::Star] {
        let members = holders(store, source, mark).await?;
        let add = |all: &mut BTreeSet<AgentId>| all.extend(members.iter().copied());
        update(store, target, mark, None, &add).await?;
    }
    // Unlike Following, Starred lists resolved conversations, so it would have both.
    update(store, source, Mark::Star, None, &BTreeSet::<AgentId>::clear).await?;
    Ok(())
}
