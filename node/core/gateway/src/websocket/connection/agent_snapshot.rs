//! Sends an agent's notifications and a snapshot of their workspace, and subscribes to the conversations assigned to
//! the agent.

use std::sync::Arc;

use engine::query::{self, AgentStream};
use protocol::access::{Permission, role_in};
use protocol::frames::{Conversation, ServerFrame};
use protocol::limits::FRAME_MAX_BYTES;
use routing::event::{AgentItem, AgentItemKind, ConversationView, Phase, UnassignReason};
use routing::ids::ConversationId;
use runtime::problem::Problem;

use super::{Connection, JobResult};
use crate::websocket::outbound::OutboundQueue;

impl Connection {
    pub(super) fn stream_done(&mut self, result: Result<AgentStream, Problem>, out: &mut OutboundQueue) {
        let Some(agent) = &mut self.agent else { return };
        let stream = match result {
            Ok(stream) => stream,
            Err(problem) => {
                tracing::debug!(code = %problem.code, "failed to read an agent's stream; retrying");
                agent.cursor.read_failed();
                return;
            }
        };
        let read = agent.cursor.read(&stream.items, stream.gap, stream.agent_seq);
        self.send_items(&read.items, out);
        if read.desk {
            self.desk(&stream, out);
        }
        self.send_items(&read.later, out);
    }

    fn desk(&mut self, stream: &AgentStream, out: &mut OutboundQueue) {
        let mut parts = parts(stream.desk.iter().map(|view| self.render_conversation(view)));
        let last = parts.pop().unwrap_or_default();
        for conversations in parts {
            out.push(&ServerFrame::SnapshotPart { conversations });
        }
        out.push(&ServerFrame::Snapshot {
            agent_seq: stream.agent_seq,
            at_ms: self.backend.now_ms(),
            presence: stream.presence.clone(),
            conversations: last,
        });
        let me = self.caller.identity.agent();
        let held = |view: &&ConversationView| {
            let owned = matches!(view.phase, Phase::Assigned | Phase::Paused | Phase::WrapUp) && view.agent == me;
            owned || me.is_some_and(|me| role_in(me, view).is_some())
        };
        let mine: Vec<_> = stream.desk.iter().filter(held).collect();
        let is_mine = |id: ConversationId| mine.iter().any(|view| view.conversation == id);
        let lost: Vec<_> = (self.conversations.iter())
            .filter(|(id, followed)| followed.by_assignment && followed.ends_at.is_none() && !is_mine(**id))
            .map(|(id, _)| *id)
            .collect();
        lost.into_iter().for_each(|id| self.end_following_soon(id));
        // An agent can have many pending and snoozed emails. Each is followed again when it wakes.
        for view in mine.into_iter().filter(|view| view.live || view.phase != Phase::Paused) {
            self.follow(view.conversation, None, true, Some(Arc::new(view.clone())));
        }
    }

    pub(super) fn send_items(&mut self, items: &[Arc<AgentItem>], out: &mut OutboundQueue) {
        for item in items {
            out.push(&ServerFrame::of_item(item));
            match &item.kind {
                AgentItemKind::Assigned { conversation, .. } => self.follow(*conversation, None, true, None),
                AgentItemKind::WrapUp { conversation, .. } => self.follow(*conversation, None, true, None),
                AgentItemKind::Unassigned {
                    conversation,
                    reason: UnassignReason::Closed,
                    ..
                }
                | AgentItemKind::WrapUpEnded { conversation, .. } => {
                    let followed = self.conversations.get(conversation);
                    if followed.is_some_and(|followed| followed.by_assignment) {
                        self.end_following_soon(*conversation);
                    }
                }
                AgentItemKind::Joined { conversation, .. } => self.follow(*conversation, None, true, None),
                AgentItemKind::Left { conversation, .. } | AgentItemKind::InvitationEnded { conversation, .. } => {
                    self.recheck_visibility(*conversation);
                }
                // The following of someone with `conversations:read` ends only if the conversation leaves their queues.
                AgentItemKind::Unassigned { conversation, .. }
                    if !self.caller.identity.has(Permission::ConversationsRead) =>
                {
                    match self
                        .conversations
                        .get_mut(conversation)
                        .filter(|followed| !followed.by_assignment)
                    {
                        // The agent may still see it in their queue.
                        Some(followed) => {
                            followed.cursor.invalidate_visibility();
                            self.resync(*conversation);
                        }
                        None => self.drop_following(*conversation),
                    }
                }
                _ => {}
            }
        }
    }

    /// Starts a check of whether the agent may still follow a conversation after their participation or invitation
    /// ended.
    fn recheck_visibility(&mut self, conversation: ConversationId) {
        if !self.conversations.contains_key(&conversation) {
            return;
        }
        let (backend, tenant) = (Arc::clone(&self.backend), self.caller.identity.tenant);
        self.jobs.push(Box::pin(async move {
            // Unlike a query, this usually needs no read barrier.
            let page = query::Entries {
                conversation,
                after: 0,
                limit: 1,
            };
            let read = backend.read_followed(tenant, page, true).await;
            let view = read.ok().and_then(|(_, view)| view).map(Box::new);
            JobResult::Checked { conversation, view }
        }));
    }

    pub(super) fn checked(&mut self, conversation: ConversationId, view: Option<&ConversationView>) {
        let identity = &self.caller.identity;
        let mine = |view: &ConversationView| {
            identity
                .agent()
                .is_some_and(|me| view.agent == Some(me) || role_in(me, view).is_some())
        };
        let ended = |view: &ConversationView| matches!(view.phase, Phase::Closed | Phase::WrapUp);
        let Some(followed) = self.conversations.get(&conversation) else {
            return;
        };
        match view {
            Some(view) if mine(view) => {}
            Some(view) if identity.may_see(view) && !followed.by_assignment => {}
            // The final entries may still be in flight.
            Some(view) if ended(view) => self.end_following_soon(conversation),
            _ => self.drop_following(conversation),
        }
    }
}

/// Splits an agent's conversations into groups that each fit in one WebSocket frame.
///
/// A new group starts when the current one reaches half the maximum frame size. This is safe because a single
/// conversation never exceeds half a frame.
fn parts(conversations: impl Iterator<Item = Conversation>) -> Vec<Vec<Conversation>> {
    let mut parts: Vec<Vec<Conversation>> = Vec::new();
    let mut bytes = FRAME_MAX_BYTES;
    for conversation in conversations {
        if bytes >= FRAME_MAX_BYTES / 2 {
            parts.push(Vec::new());
            bytes = 0;
        }
        bytes += serde_json::to_vec(&conversation).map_or(0, |json| json.len());
        parts
            .last_mut()
            .expect("the first iteration adds a part")
            .push(conversation);
    }
    parts
}
