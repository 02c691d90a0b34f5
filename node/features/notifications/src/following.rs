//! The members who follow each conversation. Following grants no access.

use std::collections::BTreeSet;

use engine::notifications::{FOLLOWED, Notice, NotificationKind, Recipients, followed_key};
use engine::service::records::{Batch, Collection, RecordStore, retry_on_conflict};
use routing::ids::{AgentId, ConversationId};
use runtime::problem::Problem;

/// The followers, by conversation ID.
pub(crate) const FOLLOWERS: Collection<BTreeSet<AgentId>> = Collection::new("notifications.followers");

pub(crate) async fn followers(store: &RecordStore, id: ConversationId) -> Result<BTreeSet<AgentId>, Problem> {
    let key = id.to_string();
    // Most conversations have none, and reading a version needs no blocking thread.
    if store.version(FOLLOWERS, &key).await? == 0 {
        return Ok(BTreeSet::new());
    }
    Ok(store
        .get(FOLLOWERS, &key)
        .await?
        .map(|record| record.value)
        .unwrap_or_default())
}

/// Changes a conversation's followers, and returns them. If a member `by` does so, the colleagues whom they add are
/// notified.
pub(crate) async fn update(
    store: &RecordStore,
    id: ConversationId,
    by: Option<AgentId>,
    change: &(dyn Fn(&mut BTreeSet<AgentId>) + Sync),
) -> Result<BTreeSet<AgentId>, Problem> {
    let key = id.to_string();
    retry_on_conflict(|| async {
        let found = store.get(FOLLOWERS, &key).await?;
        let (version, before) = found.map(|record| (record.version, record.value)).unwrap_or_default();
        let mut after = before.clone();
        change(&mut after);
        if after != before {
            let mut batch = Batch::default();
            batch.expect(FOLLOWERS, &key, version);
            match after.is_empty() {
                true => batch.delete(FOLLOWERS, &key),
                false => batch.put_for_conversation(FOLLOWERS, &key, &after, id),
            };
            for agent in before.symmetric_difference(&after) {
                let key = followed_key(*agent, id);
                match after.contains(agent) {
                    true => batch.put_for_conversation(FOLLOWED, &key, &(), id),
                    false => batch.delete(FOLLOWED, &key),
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
