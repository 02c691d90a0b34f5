//! What a model does unasked, by the tenant's feed: summaries, and the sentiment of those who wait. How far it has come is in the log, so the next
//! leader writes the summary that this one did not finish.

use std::collections::BTreeMap;

use futures::{StreamExt, TryStreamExt, stream};
use routing::command::{Author, Command, Value};
use routing::event::{ConversationView, Entry, EntryKind, Phase, UnassignReason};
use routing::ids::{ConversationId, Millis, TenantId};
use routing::turn::{RAISED, SENTIMENT, Turn};

use super::labels::{ANGRY, sentiment};
use super::{Helper, Prompt, TEXT_MAX_BYTES, Used, transcript};
use crate::api::problem::Problem;
use crate::bots::turn::{attribute, recent, spoken};
use crate::query::{Answer, Query};
use crate::requests::Core;
use crate::tally;
use crate::wall_clock::now_ms;

/// Beside `staff.summary`, which agents write.
const SUMMARY: &str = "staff.model_summary";
/// Below the transcript, which a small model would otherwise continue.
const REQUEST: &str = "\nSummarize the conversation above.";
const PAGE: usize = 500;
/// Conversations of one tenant for which the model is asked at a time.
const AT_ONCE: usize = 4;
/// A model that cannot keep up leaves out what is older.
const AGE_MAX_MS: Millis = 10 * 60_000;

#[derive(Default)]
struct Due {
    summary: bool,
    /// Of the customer.
    messages: Vec<Entry>,
}

/// Works through one page, after `read` or where the log says; the feed ends at `last`. How far it has come.
pub(crate) async fn follow(
    core: &dyn Core,
    tenant: TenantId,
    (read, last): (Option<u64>, u64),
) -> Result<u64, Problem> {
    let helper = Helper::find(core, tenant).await?;
    let Some(helper) = helper.filter(|helper| helper.set.summaries || helper.set.angry_priority.is_some()) else {
        return Ok(last);
    };
    let (used, kept) = tally::read::<Used>(core, tenant, &helper.id).await?;
    let noted = used.read.max(kept.begins_after);
    let after = read.unwrap_or(noted);
    let Answer::Feed(page) = core.query(tenant, Query::Feed { after, limit: PAGE }).await? else {
        return Err(Problem::internal());
    };
    let until = page
        .items
        .last()
        .map_or(after.max(page.first.saturating_sub(1)), |item| item.number);
    let mut due: BTreeMap<ConversationId, Due> = BTreeMap::new();
    for entry in page.items.into_iter().filter_map(|item| item.entry) {
        match entry.kind {
            _ if entry.at_ms + AGE_MAX_MS < now_ms() => {}
            EntryKind::Left {
                reason: UnassignReason::Transferred,
                ..
            }
            | EntryKind::Closed { .. }
                if helper.set.summaries =>
            {
                due.entry(entry.conversation).or_default().summary = true;
            }
            EntryKind::Message {
                author: Author::Customer,
                ..
            } if helper.set.angry_priority.is_some() => {
                due.entry(entry.conversation).or_default().messages.push(entry);
            }
            _ => {}
        }
    }
    let has_worked = !due.is_empty();
    let all: Vec<_> = due
        .into_iter()
        .map(|(conversation, due)| helper.attend(conversation, due))
        .collect();
    stream::iter(all).buffer_unordered(AT_ONCE).try_collect::<()>().await?;
    if has_worked || until > noted + PAGE as u64 {
        let note = |used: &mut Used| std::mem::replace(&mut used.read, until) < until;
        tally::change(core, tenant, &helper.id, note).await?;
    }
    Ok(until)
}

impl Helper<'_> {
    /// Fails only for what is the cluster's, and passes.
    async fn attend(&self, conversation: ConversationId, due: Due) -> Result<(), Problem> {
        let Answer::Conversation(Some(view)) = self.core.query(self.tenant, Query::Conversation(conversation)).await?
        else {
            return Ok(());
        };
        let felt = self.feel(&view, &due.messages).await;
        let summed = if due.summary { self.sum_up(&view).await } else { Ok(()) };
        for problem in [felt, summed].into_iter().filter_map(Result::err) {
            if problem.retry_after_ms.is_some() {
                return Err(problem);
            }
            tracing::debug!(tenant = %self.tenant, %conversation, why = problem.detail, "it goes on without the model");
        }
        Ok(())
    }

    async fn feel(&self, view: &ConversationView, messages: &[Entry]) -> Result<(), Problem> {
        let owner = view.agent.and_then(|agent| self.core.settings_of(self.tenant, agent));
        // With a person, a priority decides nothing.
        let matters = view.ended_at_ms.is_none()
            && (matches!(view.phase, Phase::Waiting | Phase::Offered) || owner.is_some_and(|owner| owner.is_bot()));
        // The first was labelled when it came.
        let later: Vec<_> = messages
            .iter()
            .filter(|entry| entry.at_ms > view.started_at_ms)
            .collect();
        let higher = self
            .set
            .angry_priority
            .filter(|priority| matters && *priority > view.priority);
        let (Some(priority), Some(last)) = (higher, later.last()) else {
            return Ok(());
        };
        let texts: Vec<_> = later.iter().filter_map(|entry| Some(spoken(entry)?.1)).collect();
        let (labels, by) = self.labels(texts.join("\n"), &[sentiment()]).await?;
        if labels.values().all(|label| label != ANGRY) {
            return Ok(());
        }
        let why = format!(
            "from {} to {priority}: entry {} is angry, by {by}",
            view.priority, last.seq
        );
        self.record(
            view,
            &[(SENTIMENT, attribute(ANGRY)), (RAISED, attribute(&why))],
            Some(priority),
        )
        .await
    }

    async fn sum_up(&self, view: &ConversationView) -> Result<(), Problem> {
        let entries = recent(self.core, self.tenant, view).await?;
        if entries.iter().filter_map(spoken).count() < 2 {
            return Ok(());
        }
        let task = "Summarize this support conversation for the next agent in at most three sentences: what the customer wants, what was done, and what is still open.";
        let prompt = Prompt {
            task: task.to_owned(),
            text: transcript(&entries, TEXT_MAX_BYTES - REQUEST.len()) + REQUEST,
            tokens_max: 200,
            schema: None,
        };
        let said = self.ask(prompt).await?;
        self.record(view, &[(SUMMARY, attribute(&said.text))], None).await
    }

    async fn record(
        &self,
        view: &ConversationView,
        found: &[(&str, Value)],
        priority: Option<u8>,
    ) -> Result<(), Problem> {
        let attributes = found
            .iter()
            .map(|(name, value)| ((*name).to_owned(), Some(value.clone())))
            .collect();
        let turn = Turn {
            conversation: view.conversation,
            after: None,
            attributes,
            priority,
            owner: None,
        };
        self.core
            .command(self.tenant, None, Command::Turn(Box::new(turn)))
            .await?;
        Ok(())
    }
}
