//! Queries for the facts that analytics exports. They return no message text and no contact data.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use protocol::limits::PAGE_MAX;
use routing::event::{CloseOutcome, Entry, EntryKind, Phase};
use routing::ids::{AgentId, Channel, ConversationId, Millis, QueueId};
use routing::platform::keys::CustomerNumber;
use routing::report::Metrics;
use routing::state::ConversationSummary;
use routing::view::Presence;
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::replica::{Replica, internal};
use crate::reports::presence;

/// The number of transcript entries after which a page ends.
const PAGE_ENTRIES: usize = 10_000;
/// The time after which a page ends, so that a node without a replica gets it before its call times out.
const PAGE_TIME: Duration = Duration::from_secs(1);

/// Returns a page of open and closed conversations, ordered by ID. Erased conversations are omitted.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ConversationFacts {
    /// The lowest conversation ID.
    pub from: ConversationId,
    /// The conversation ID at which the range ends, exclusive.
    pub until: ConversationId,
    /// Whether to fill in [`ConversationFact::entries`].
    pub with_entries: bool,
}

/// The output of [`ConversationFacts`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FactPage {
    /// The conversations. There can be none even if more pages follow.
    pub facts: Vec<ConversationFact>,
    /// The `from` of the next page, or `None` if this is the last one.
    pub next: Option<ConversationId>,
}

/// What analytics knows about a conversation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ConversationFact {
    /// The conversation's ID.
    pub id: ConversationId,
    /// The keyed hash of the customer's ID or, after a merge, of the ID that it was merged into.
    pub contact: CustomerNumber,
    /// The conversation's channel.
    pub channel: Channel,
    /// The current stage of its lifecycle.
    pub phase: Phase,
    /// The priority, from 0 to 9.
    pub priority: u8,
    /// The first queue that admitted it.
    pub first_queue: Option<QueueId>,
    /// The current or last queue.
    pub queue: Option<QueueId>,
    /// The current or last assignee.
    pub agent: Option<AgentId>,
    /// The current tags.
    pub tags: Vec<String>,
    /// The wrap-up code.
    pub disposition: Option<String>,
    /// The outcome, once it is closed.
    pub outcome: Option<CloseOutcome>,
    /// The start time in Unix milliseconds.
    pub started_at_ms: Millis,
    /// The time of the first assignment since it started or was reopened, in Unix milliseconds.
    pub assigned_at_ms: Option<Millis>,
    /// The closing time in Unix milliseconds.
    pub closed_at_ms: Option<Millis>,
    /// The total duration of its finished assignments, including wrap-up, in milliseconds.
    pub served_ms: u64,
    /// What it adds to the tag report for each of its tags.
    pub metrics: Metrics,
    /// The messages, notes, files and changes of assignment, without text. Each has the number of characters that its
    /// text had.
    pub entries: Vec<(Entry, u64)>,
}

impl ConversationFacts {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<FactPage, EngineError> {
        let (Self { from, until, .. }, began) = (self.clone(), Instant::now());
        // Memory comes first, because conversations leave it only after they are stored.
        let mut ids: BTreeSet<ConversationId> = replica.with_tenant(|tenant| {
            let ids = tenant.conversation_ids(from).take_while(|id| *id < until);
            ids.take(PAGE_MAX + 1).collect()
        })?;
        ids.extend(replica.closed_ids_in((from, until), PAGE_MAX + 1)?);
        if let Some(last) = ids.iter().take(PAGE_MAX).next_back() {
            replica.prefetch(from, *last)?;
        }
        let (mut facts, mut entries) = (Vec::new(), 0);
        for (position, id) in ids.into_iter().enumerate() {
            let is_full = position == PAGE_MAX || entries >= PAGE_ENTRIES || began.elapsed() >= PAGE_TIME;
            if position > 0 && is_full {
                return Ok(FactPage { facts, next: Some(id) });
            }
            if let Some(summary) = conversation_summary(replica, id)? {
                let fact = self.fact(replica, summary)?;
                entries += fact.entries.len();
                facts.push(fact);
            }
        }
        Ok(FactPage { facts, next: None })
    }

    fn fact(&self, replica: &Replica<'_>, summary: ConversationSummary) -> Result<ConversationFact, EngineError> {
        let (view, contacts, mut entries) = (summary.view, replica.contacts(), Vec::new());
        if self.with_entries {
            replica.visit_transcript(view.conversation, |page| {
                entries.extend(page.iter().cloned().filter_map(without_text));
            })?;
        }
        Ok(ConversationFact {
            id: view.conversation,
            contact: contacts.number(&contacts.primary(&view.customer).map_err(internal)?),
            channel: view.reported_channel().clone(),
            phase: view.phase,
            priority: view.priority,
            first_queue: view.entered,
            queue: view.queue,
            agent: summary.last_agent,
            tags: view.features.tags.iter().cloned().collect(),
            disposition: view.disposition,
            outcome: view.outcome,
            started_at_ms: view.started_at_ms,
            assigned_at_ms: view.answered_at_ms,
            closed_at_ms: view.ended_at_ms,
            served_ms: view.served_ms,
            metrics: summary.metrics,
            entries,
        })
    }
}

pub(crate) fn conversation_summary(
    replica: &Replica<'_>,
    id: ConversationId,
) -> Result<Option<ConversationSummary>, EngineError> {
    if let Some(summary) = replica.with_tenant(|tenant| tenant.summary(id))? {
        return Ok(Some(summary));
    }
    let invalid = || EngineError::Internal(format!("the record of {id} is invalid"));
    let closed = replica.closed(id)?;
    closed
        .map(|closed| closed.into_summary().ok_or_else(invalid))
        .transpose()
}

fn without_text(mut entry: Entry) -> Option<(Entry, u64)> {
    let characters = match &mut entry.kind {
        EntryKind::Message { body, .. } | EntryKind::Note { body, .. } | EntryKind::Whisper { body, .. } => {
            std::mem::take(&mut body.text).chars().count()
        }
        EntryKind::File { name, .. } => {
            name.clear();
            0
        }
        EntryKind::Joined { .. }
        | EntryKind::TookOver { .. }
        | EntryKind::Left { .. }
        | EntryKind::Moved { .. }
        | EntryKind::Paused
        | EntryKind::Resumed
        | EntryKind::Updated { .. }
        | EntryKind::Closed { .. } => 0,
        _ => return None,
    };
    Some((entry, characters as u64))
}

/// Returns all presence changes of a short period, oldest first, as `(agent, time, new presence)`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PresenceFacts {
    /// The start of the period in Unix milliseconds, inclusive.
    pub from_ms: Millis,
    /// The end of the period in Unix milliseconds, exclusive.
    pub until_ms: Millis,
}

impl PresenceFacts {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<(AgentId, Millis, Presence)>, EngineError> {
        presence::changes(replica, (self.from_ms, self.until_ms), usize::MAX)
    }
}
