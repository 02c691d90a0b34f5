//! The private cursors ([`Reader::Inbox`]) with which agents mark a conversation as read or unread.
//!
//! They are stored with the read receipts, but emit no event and have a limit of their own.

use crate::command::{Author, MARKED_UNREAD, Reader};
use crate::event::{EntryKind, Receipt};
use crate::ids::{AgentId, ConversationId, Seq};
use crate::limits::READERS_MAX;
use crate::rejection::Rejection;
use crate::state::draft::Draft;
use crate::state::rows::conversation::Conversation;
use crate::state::validate;

/// Sets an agent's private cursor.
pub(super) fn mark(d: &mut Draft<'_>, id: ConversationId, agent: AgentId, seq: Seq) -> Result<Receipt, Rejection> {
    d.agent(agent)?;
    let row = d.conversation_mut(id)?;
    match seq.min(row.last_seq) {
        // Without entries there is nothing to have read, and the cursor would look like a mark.
        0 if seq != MARKED_UNREAD => row.notes.read.retain(|(reader, _)| *reader != Reader::Inbox(agent)),
        seq => set(row, agent, seq)?,
    }
    Ok(d.receipt_for(id))
}

/// Removes the mark of an agent who has opened the conversation again.
pub(super) fn clear_mark(d: &mut Draft<'_>, id: ConversationId, agent: AgentId) -> Result<(), Rejection> {
    let mark = (Reader::Inbox(agent), MARKED_UNREAD);
    if d.conversation(id)?.notes.read.contains(&mark) {
        d.conversation_mut(id)?.notes.read.retain(|cursor| *cursor != mark);
    }
    Ok(())
}

impl Conversation {
    /// Keeps a conversation read for the agents who had read it up to `before`, if its latest entry is only a notice, such
    /// as an assignment or a greeting. Whether a conversation is unread then follows from its cursors alone.
    pub(crate) fn skip_notice(&mut self, kind: &EntryKind, before: Seq) {
        let is_written = matches!(
            kind,
            EntryKind::Message { author, .. } | EntryKind::File { author, .. } if *author != Author::System
        );
        if is_written || !self.awaiting_reply || self.last_seq_for_customer == before {
            return;
        }
        let cursors = &self.notes.read;
        let up_to_date = cursors.iter().filter_map(|(reader, seq)| match *reader {
            Reader::Agent(agent) | Reader::Inbox(agent) if *seq >= before => Some(agent),
            _ => None,
        });
        let unmarked = up_to_date.filter(|agent| !cursors.contains(&(Reader::Inbox(*agent), MARKED_UNREAD)));
        let (agents, seq) = (Vec::from_iter(unmarked), self.last_seq);
        for agent in agents {
            // The entry must be written even if there is no room for the cursor.
            _ = set(self, agent, seq);
        }
    }
}

fn set(row: &mut Conversation, agent: AgentId, seq: Seq) -> Result<(), Rejection> {
    let (cursors, reader) = (&mut row.notes.read, Reader::Inbox(agent));
    cursors.retain(|(other, _)| *other != reader);
    let private = cursors.iter().filter(|(other, _)| matches!(other, Reader::Inbox(_)));
    let count = private.clone().count();
    // The cursor that is furthest behind is the least likely to matter. A mark is never dropped.
    let unmarked = private.filter(|(_, seq)| *seq != MARKED_UNREAD);
    match unmarked.min_by_key(|(_, seq)| *seq).copied() {
        Some(oldest) if count >= READERS_MAX => cursors.retain(|cursor| *cursor != oldest),
        _ => validate::at_most("number of agents who marked the conversation", count + 1, READERS_MAX)?,
    }
    let at = cursors.partition_point(|(other, _)| *other < reader);
    cursors.insert(at, (reader, seq));
    Ok(())
}
