//! Derives messages and handling segments from a transcript.

use engine::query::ConversationFact;
use routing::command::{Author, Principal};
use routing::event::{EntryKind, UnassignReason};
use routing::helpdesk::FieldChange;
use routing::ids::{AgentId, ConversationId, Millis, QueueId, Seq};

/// A message, note, whisper or file.
pub(crate) struct Message {
    pub conversation: ConversationId,
    pub seq: Seq,
    pub at_ms: Millis,
    pub kind: &'static str,
    pub author: &'static str,
    pub agent: Option<AgentId>,
    pub characters: Option<u64>,
    pub file_bytes: Option<u64>,
}

/// One agent's finished assignment to a conversation.
pub(crate) struct Segment {
    pub conversation: ConversationId,
    pub agent: AgentId,
    pub queue: Option<QueueId>,
    pub started_at_ms: Millis,
    /// The end of the assignment, before any wrap-up.
    pub ended_at_ms: Millis,
    pub reason: UnassignReason,
    pub hold_ms: u64,
    pub wrap_ms: u64,
}

impl Segment {
    pub(crate) fn assigned_ms(&self) -> u64 {
        self.ended_at_ms.saturating_sub(self.started_at_ms)
    }
}

fn agent_of(principal: &Principal) -> Option<AgentId> {
    match principal {
        Principal::Agent(agent) => Some(*agent),
        Principal::Customer(_) | Principal::Admin(_) => None,
    }
}

fn role_of(author: &Author) -> (&'static str, Option<AgentId>) {
    match author {
        Author::Customer => ("customer", None),
        Author::Agent { agent, .. } | Author::Participant { agent } => ("agent", Some(*agent)),
        Author::Supervisor(principal) => ("supervisor", agent_of(principal)),
        Author::System => ("system", None),
        Author::External { .. } | Author::ThirdParty { .. } => ("external", None),
    }
}

pub(crate) fn messages(fact: ConversationFact) -> Vec<Message> {
    let mut all = Vec::new();
    for (entry, characters) in fact.entries {
        let (kind, (author, agent), file_bytes) = match &entry.kind {
            EntryKind::Message { author, .. } => ("message", role_of(author), None),
            EntryKind::File {
                author, bytes, private, ..
            } => (if *private { "note" } else { "file" }, role_of(author), Some(*bytes)),
            EntryKind::Note { by, .. } => {
                let agent = agent_of(by);
                ("note", (if agent.is_some() { "agent" } else { "system" }, agent), None)
            }
            EntryKind::Whisper { agent, .. } => ("whisper", ("agent", Some(*agent)), None),
            _ => continue,
        };
        all.push(Message {
            conversation: entry.conversation,
            seq: entry.seq,
            at_ms: entry.at_ms,
            kind,
            author,
            agent,
            characters: file_bytes.is_none().then_some(characters),
            file_bytes,
        });
    }
    all
}

pub(crate) fn segments(fact: ConversationFact) -> Vec<Segment> {
    let (mut all, mut queue) = (Vec::new(), fact.first_queue);
    let (mut open, mut paused_at_ms) = (None::<Segment>, None::<Millis>);
    for (entry, _) in &fact.entries {
        let end = match &entry.kind {
            EntryKind::Left { reason, .. } => Some(reason.clone()),
            EntryKind::Closed { .. } => Some(UnassignReason::Closed),
            EntryKind::Joined { .. } | EntryKind::TookOver { .. } => Some(UnassignReason::Transferred),
            EntryKind::Resumed
            | EntryKind::Updated {
                change: FieldChange::SnoozedUntil(None),
                ..
            } => None,
            EntryKind::Paused
            | EntryKind::Updated {
                change: FieldChange::SnoozedUntil(Some(_)),
                ..
            } => {
                paused_at_ms = paused_at_ms.or(Some(entry.at_ms));
                continue;
            }
            EntryKind::Moved { queue: next } => {
                queue = Some(*next);
                continue;
            }
            _ => continue,
        };
        if let (Some(since_ms), Some(segment)) = (paused_at_ms.take(), &mut open) {
            segment.hold_ms += entry.at_ms.saturating_sub(since_ms);
        }
        if let Some(reason) = end
            && let Some(mut segment) = open.take()
        {
            (segment.ended_at_ms, segment.reason) = (entry.at_ms, reason);
            all.push(segment);
        }
        if let Some(agent) = entry.kind.new_owner() {
            open = Some(Segment {
                conversation: fact.id,
                agent,
                queue,
                started_at_ms: entry.at_ms,
                ended_at_ms: entry.at_ms,
                reason: UnassignReason::Closed,
                hold_ms: 0,
                wrap_ms: 0,
            });
        }
    }
    // The end of wrap-up has no entry, but the conversation's total includes it.
    let wrap_ms = fact
        .served_ms
        .saturating_sub(all.iter().map(Segment::assigned_ms).sum());
    if let Some(last) = all.iter_mut().rfind(|segment| segment.reason == UnassignReason::Closed) {
        last.wrap_ms = wrap_ms;
    }
    all
}
