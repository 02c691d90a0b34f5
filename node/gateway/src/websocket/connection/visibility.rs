//! What a connection may no longer see, and of whom it is not told.

use std::sync::Arc;

use protocol::access::{Viewer, role_in};
use protocol::frames::{Conversation, ServerFrame};
use routing::command::Reader;
use routing::event::{ConversationView, Entry, Phase};
use routing::ids::{AgentId, ConversationId};

use super::Connection;
use super::subscriptions::Followed;
use super::waiting::WaitStatusState;
use crate::websocket::outbound::OutboundQueue;

impl Connection {
    /// The conversation as they may see it.
    pub(super) fn render_conversation(&self, view: &ConversationView) -> Conversation {
        let settings_of = |agent| self.backend.agent_settings(self.caller.identity.tenant, agent);
        Conversation::of(view, self.caller.identity.viewer()).with_agent(settings_of)
    }

    pub(super) fn agent_name(&self, agent: AgentId) -> Option<String> {
        self.backend.agent_name(self.caller.identity.tenant, agent)
    }

    /// Who is in it unseen is not to be seen reading or typing.
    pub(super) fn notices(&self, conversation: ConversationId, who: Reader) -> bool {
        let view = self
            .conversations
            .get(&conversation)
            .filter(|followed| !followed.cursor.is_visibility_stale())
            .map(|followed| followed.view.as_deref());
        match (view, self.caller.identity.viewer()) {
            (Some(Some(view)), eyes) => eyes.notice(who, view),
            (Some(None), eyes) => eyes == Viewer::Staff || who == Reader::Customer,
            (None, _) => false,
        }
    }

    /// They may no longer see it, as REST would say: nothing of it goes out any more, and they are told so. Who had it until it closed
    /// sees it close.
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
            // With more in it than they were sent, it ended as somebody else's, or went on after it had ended as theirs.
            if have >= view.last_seq {
                out.push(&ServerFrame::Conversation(self.render_conversation(view)));
            }
        }
        self.drop_following(conversation);
        out.push(&ServerFrame::FollowingEnded { conversation });
    }

    /// Once a second: a view that should have come with an entry, and did not, is asked for.
    pub(in crate::websocket) fn ask_lost_views(&mut self) {
        let waits = |followed: &Followed| followed.cursor.needs_visibility_check();
        let waiting: Vec<_> = (self.conversations.iter())
            .filter(|(_, followed)| waits(followed))
            .map(|(id, _)| *id)
            .collect();
        waiting.into_iter().for_each(|conversation| self.resync(conversation));
    }

    /// A view came by push, perhaps late: newer ones may have overtaken it.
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
            // Who got it a moment ago may be told of the time before. A read says how it is; until then nothing goes out.
            followed.cursor.invalidate_visibility();
            return self.resync(view.conversation);
        }
        self.view_changed(view, out);
    }

    /// The conversation as it is now; they may see it.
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
        let followed_until_now = followed.view.replace(Arc::clone(&view));
        out.push(&ServerFrame::Conversation(self.render_conversation(&view)));
        let waited = followed_until_now.is_some_and(|before| before.phase == Phase::Waiting);
        let Some(followed) = self.conversations.get_mut(&view.conversation) else {
            return;
        };
        if view.phase == Phase::Waiting && !waited {
            followed.waiting = WaitStatusState::default();
            self.ask_waiting();
        }
    }
}
