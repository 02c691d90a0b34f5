//! Tells a conversation that a note in another one names it by its number, as in `#1236`.
//!
//! `feed.rs` only stores the numbers. Finding a conversation can need the search index, whose outage must not hold up
//! notifications, so a sink of its own adds the entries. A number that an incomplete index lacks stays pending for a
//! day, and does not hold up the others. It is then reported as a skipped side effect.

use std::collections::BTreeSet;
use std::time::Duration;

use engine::actors::sink::Subscription;
use engine::feature::{Audience, EntryType};
use engine::service::records::{Batch, Collection, KeyRange, RecordStore, Transaction};
use engine::{AppState, query};
use routing::event::ConversationView;
use routing::ids::{AgentId, ConversationId, Millis, Seq, TenantId};
use runtime::clock::now_ms;
use runtime::limits::ENTRIES_PAGE_MAX;
use runtime::metrics;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::reading::Member;

/// The entries that are still to be added, each with the number of its conversation and the time since which it waits.
pub(crate) const PENDING: Collection<(u64, Millis, ConversationReferenced)> =
    Collection::new("notifications.references");

/// The most conversations that one note is shown in.
const NUMBERS_MAX: usize = 10;
const DIGITS_MAX: usize = 9;
const REFERENCES_PER_STEP: usize = 20;
const PAUSE: Duration = Duration::from_millis(500);
/// How long a number waits for an incomplete index. A rebuild ends sooner, but a lost archive segment may never return.
pub(crate) const WAIT_MAX_MS: Millis = 24 * 3_600_000;

/// A note in another conversation names this one by its number. Only the first such note of each conversation causes
/// an entry, and only staff see it.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct ConversationReferenced {
    /// The conversation that has the note.
    other: ConversationId,
    /// Its number.
    number: u64,
    /// The sequence number of the note in that conversation.
    note: u64,
    /// The author of the note.
    agent: AgentId,
}

impl EntryType for ConversationReferenced {
    const KIND: &'static str = "referenced";
    const AUDIENCE: Audience = Audience::Staff;
    const VERBATIM_FIELDS: &'static [&'static str] = &["other", "agent"];
}

/// Returns the numbers that the web application shows as links (`NUMBER` in its `Markdown.tsx`).
fn numbers_in(text: &str) -> BTreeSet<u64> {
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let numbers = text.match_indices('#').filter_map(|(at, _)| {
        let is_joined = text[..at].ends_with(|c: char| is_word(c) || "#&/".contains(c));
        let word = text[at + 1..].split(|c: char| !is_word(c)).next()?;
        let is_number = !is_joined && !word.starts_with('0') && word.len() <= DIGITS_MAX;
        word.parse::<u64>().ok().filter(|_| is_number)
    });
    numbers.collect()
}

/// Stores the references in the note that `agent` added to `view` as the entry `note`.
pub(crate) async fn store(
    records: &RecordStore,
    view: &ConversationView,
    (note, agent): (Seq, AgentId),
    text: &str,
    now_ms: Millis,
) -> Result<(), Problem> {
    let mut numbers = numbers_in(text);
    numbers.remove(&view.number);
    if numbers.is_empty() || !records.supports_transactions().await? {
        return Ok(());
    }
    let (other, mut batch) = (view.conversation, Batch::default());
    for target in numbers.into_iter().take(NUMBERS_MAX) {
        let entry = ConversationReferenced {
            other,
            number: view.number,
            note,
            agent,
        };
        batch.put(
            PENDING,
            &format!("{other}/{note:020}/{target}"),
            &(target, now_ms, entry),
        );
    }
    records.commit(batch).await.map(drop)
}

/// Returns the conversation that was `found`, if the note's author may see it and it lacks such an entry.
async fn target_of(
    state: &AppState,
    tenant: TenantId,
    found: &[query::SearchHit],
    entry: &ConversationReferenced,
) -> Result<Option<ConversationId>, Problem> {
    let author = Member::load(state, tenant, entry.agent).await?;
    let target = found.first().zip(author);
    let Some((hit, _)) = target.filter(|(hit, author)| author.identity.may_see(&hit.view)) else {
        return Ok(None);
    };
    let (conversation, mut after) = (hit.view.conversation, 0);
    loop {
        let next = query::Entries {
            conversation,
            after,
            limit: ENTRIES_PAGE_MAX,
        };
        let page = state.query(tenant, next).await?;
        let Some(last) = page.last() else {
            return Ok(Some(conversation));
        };
        after = last.seq;
        let mut earlier = page
            .iter()
            .filter_map(|it| ConversationReferenced::from_entry(&it.kind));
        if earlier.any(|it| it.other == entry.other) {
            return Ok(None);
        }
    }
}

/// Adds `entry` to the conversation with `number`, if it belongs there. Returns `false` if that is not known yet.
async fn add(state: &AppState, tenant: TenantId, number: u64, entry: &ConversationReferenced) -> Result<bool, Problem> {
    let search = query::Search {
        criteria: query::SearchCriteria {
            number: Some(number),
            ..query::SearchCriteria::default()
        },
        limit: 1,
        ..query::Search::default()
    };
    let result = state.query(tenant, search).await?;
    if result.found.is_empty() && result.page.incomplete {
        return Ok(false);
    }
    if let Some(target) = Box::pin(target_of(state, tenant, &result.found, entry)).await? {
        let mut transaction = Transaction::default();
        transaction.add_entry(target, entry);
        let command = state.records(tenant).prepare(transaction).await?;
        state.backend.command(tenant, None, command).await?;
    }
    Ok(true)
}

/// Tries the next pending entries after the key `after`, which it advances or, at the end, clears. Returns whether any
/// is no longer pending. Repeating it after a failover adds no entry twice.
pub(crate) async fn step(
    state: &AppState,
    tenant: TenantId,
    after: &mut String,
    now_ms: Millis,
) -> Result<bool, Problem> {
    let (records, range) = (state.records(tenant), KeyRange::all().after(after.clone()));
    let pending = records.list(PENDING, range, REFERENCES_PER_STEP).await?;
    let mut has_progress = false;
    for record in &pending {
        let (number, since_ms, entry) = &record.value;
        let skip = |why: &str| {
            tracing::warn!(%tenant, number, why, "skipped a reference to a conversation");
            metrics::effect_skipped("reference");
        };
        match Box::pin(add(state, tenant, *number, entry)).await {
            Ok(true) => {}
            Ok(false) if now_ms.saturating_sub(*since_ms) < WAIT_MAX_MS => continue,
            Ok(false) => skip("the search index is incomplete"),
            // The conversation was erased after it was found.
            Err(problem) if problem.code == "unknown_conversation" => {}
            // Another attempt would fail in the same way, and hold up the others.
            Err(problem) if matches!(problem.code, "too_large" | "archive_corrupt") => skip(problem.code),
            Err(problem) => return Err(problem),
        }
        records.delete(PENDING, &record.key).await?;
        has_progress = true;
    }
    match pending.get(REFERENCES_PER_STEP - 1) {
        Some(last) => after.clone_from(&last.key),
        None => after.clear(),
    }
    Ok(has_progress)
}

/// Adds a tenant's pending entries. The subscription is stopped once that is done.
pub(crate) async fn run(state: &AppState, subscription: &mut Subscription) -> Result<(), Problem> {
    let mut after = String::new();
    while !subscription.is_stopping() {
        if !step(state, subscription.tenant, &mut after, now_ms()).await? {
            subscription.sleep(PAUSE).await;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_number_that_stands_alone_is_a_reference() {
        let text = "#1, (#22) と#333です a#4 ##5 &#6; /#7 #08 #9a #1234567890 #";
        assert_eq!(numbers_in(text), BTreeSet::from([1, 22, 333]));
    }
}
