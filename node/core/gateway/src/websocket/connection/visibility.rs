//! Enforces which conversations and participants a connection may see.

use std::sync::Arc;

use protocol::access::{Viewer, role_in};
use protocol::frames::{Conversation, ServerFrame, Waiting};
use routing::command::Reader;
use routing::event::{ConversationView, Entry, Phase};
use routing::ids::{AgentId, ConversationId};

use super::Connection;
use super::subscriptions::Followed;
use crate::websocket::outbound::OutboundQueue;

impl Connection {
    /// Converts a conversation to its wire form, with only the fields that the caller may see.
    pub(super) fn render_conversation(&self, view: &ConversationView) -> Conversation {
        let settings_of = |agent| self.backend.agent_settings(self.caller.identity.tenant, agent);
        let viewer = self.caller.identity.viewer();
        Conversation::of(view, viewer).with_agent(viewer, settings_of)
    }

    pub(super) fn agent_name(&self, agent: AgentId) -> Option<String> {
        let name = self.backend.agent_name(self.caller.identity.tenant, agent)?;
        self.caller.identity.viewer().agent_name(name)
    }

    /// Returns whether the caller may receive read receipts and typing indicators from `who`. Hidden participants are
    /// not revealed.
    pub(super) fn notices(&self, conversation: ConversationId, who: Reader) -> bool {
        let view = self
            .conversations
            .get(&conversation)
            .filter(|followed| !followed.cursor.is_visibility_stale())
            .map(|followed| followed.view.as_deref());
        match (view, self.caller.identity.viewer()) {
            (Some(Some(view)), viewer) => viewer.notice(who, view),
            (Some(None), viewer) => viewer == Viewer::Staff || who == Reader::Customer,
            (None, _) => false,
        }
    }

    /// Unsubscribes from a conversation that the caller may no longer see, and sends a `following_ended` frame.
    ///
    /// If the conversation has closed and the caller was handling it, the remaining entries up to the close are sent
    /// first.
    pub(super) fn revoke_visibility(
        &mut self,
        view: &ConversationView,
        page: (&[Entry], bool),
        out: &mut OutboundQueue,
    ) {
        let conversation = view.conversation;
        let me = self.caller.identity.agent();
        let Some(followed) = self.conversations.get_mut(&conversation) else {
            return;
        };
        let is_mine =
            |view: &ConversationView| me.is_some_and(|me| view.agent == Some(me) || role_in(me, view).is_some());
        let had = followed.by_assignment || followed.view.as_deref().is_some_and(is_mine);
        if let Some(me) = me.filter(|_| had && matches!(view.phase, Phase::Closed | Phase::WrapUp)) {
            let mut frames = Vec::new();
            let is_over = followed.cursor.until_closed(me, page, view.last_seq, &mut frames);
            let have = followed.cursor.have();
            self.send_entries(frames, out);
            if !is_over {
                return self.resync(conversation);
            }
            // If entries remain unsent, the conversation closed under another agent or continued after closing.
            if have >= view.last_seq {
                out.push(&ServerFrame::Conversation(self.render_conversation(view)));
            }
        }
        self.drop_following(conversation);
        out.push(&ServerFrame::FollowingEnded { conversation });
    }

    /// Reloads each conversation whose transcript delivery is paused for an access check.
    ///
    /// The check needs the conversation's latest state. The engine normally pushes it, but the push can be lost, so
    /// this requests it again.
    pub(super) fn ask_lost_views(&mut self) {
        let waits = |followed: &Followed| followed.cursor.needs_visibility_check();
        let waiting: Vec<_> = (self.conversations.iter())
            .filter(|(_, followed)| waits(followed))
            .map(|(id, _)| *id)
            .collect();
        waiting.into_iter().for_each(|conversation| self.resync(conversation));
    }

    /// Handles a conversation state that the engine pushed, ignoring it if a newer state has already arrived.
    pub(super) fn view_pushed(&mut self, view: Arc<ConversationView>, out: &mut OutboundQueue) {
        let Some(followed) = self.conversations.get_mut(&view.conversation) else {
            return;
        };
        let age = |view: &ConversationView| (view.epoch, view.last_seq);
        if followed.view.as_deref().is_some_and(|known| age(&view) < age(known)) {
            return;
        }
        followed.view_pushed = true;
        if followed.cursor.is_visibility_stale() || !self.caller.identity.may_see(&view) {
            // A newly assigned agent can receive a view from before the assignment. Hold all entries until a read
            // returns the current state.
            followed.cursor.invalidate_visibility();
            return self.resync(view.conversation);
        }
        self.view_changed(view, out);
    }

    /// Sends the client a conversation's new state, along with any transcript entries that were waiting for an access
    /// check. Call this only if the user may see the conversation in its new state.
    pub(super) fn view_changed(&mut self, view: Arc<ConversationView>, out: &mut OutboundQueue) {
        let Some(followed) = self.conversations.get_mut(&view.conversation) else {
            return;
        };
        let mut frames = Vec::new();
        followed.cursor.set_visible_until(view.last_seq, &mut frames);
        self.send_entries(frames, out);
        let Some(followed) = self.conversations.get_mut(&view.conversation) else {
            return;
        };
        let before = followed.view.replace(Arc::clone(&view));
        if view.phase != Phase::Waiting || before.is_some_and(|before| before.queue != view.queue) {
            followed.position = None;
        }
        if view.phase == Phase::Waiting && followed.position.is_none() {
            let (tenant, to) = (self.caller.identity.tenant, self.pushes.clone());
            followed.position = Some(self.backend.follow_position(tenant, view.conversation, to));
        }
        out.push(&ServerFrame::Conversation(self.render_conversation(&view)));
        // An offered conversation has left the queue, but its customer still sees it as waiting, and would keep showing
        // the last position.
        if view.phase == Phase::Offered && self.for_customer() {
            out.push(&ServerFrame::Waiting {
                conversation: view.conversation,
                waiting: Waiting {
                    position: 1,
                    p50_ms: None,
                    p90_ms: None,
                    staffed: Some(true),
                },
            });
        }
    }
}
