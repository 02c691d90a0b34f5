//! The frames of the staff inbox: change notifications and the activity of viewers.

use std::sync::Arc;

use protocol::access::Action;
use protocol::frames::{Ack, ServerFrame};
use protocol::inbox::ViewerActivity;
use routing::command::Reader;
use routing::ids::{AgentId, ConversationId};
use runtime::metrics;
use runtime::problem::Problem;

use super::{Connection, fail};
use crate::websocket::outbound::OutboundQueue;

impl Connection {
    pub(super) fn watch_inbox(&mut self, id: u64, out: &mut OutboundQueue) {
        if self.inbox_watch.is_none() {
            let (core, backend) = (Arc::clone(&self.backend), Arc::clone(&self.backend));
            let agents_version = move || backend.permissions_version();
            let (watchers, tenant) = (self.backend.inbox_watchers(), self.caller.identity.tenant);
            self.inbox_watch = Some(watchers.watch(core, agents_version, tenant, self.pushes.clone()));
        }
        out.push(&ServerFrame::Ack(Ack { id, ..self.ack_now() }));
    }

    pub(super) fn on_inbox_changed(&self, conversations: bool, settings: bool, out: &mut OutboundQueue) {
        // The caller's role may have changed since they subscribed.
        if self.caller.identity.check(Action::Read.requirement()).is_ok() {
            metrics::inbox::notified();
            out.push(&ServerFrame::InboxChanged {
                conversations,
                settings,
            });
        }
    }

    pub(super) fn viewing(
        &self,
        id: u64,
        conversation: ConversationId,
        activity: ViewerActivity,
        out: &mut OutboundQueue,
    ) {
        let identity = &self.caller.identity;
        match identity
            .agent()
            .filter(|_| self.conversations.contains_key(&conversation))
        {
            Some(agent) => self.backend.viewing(identity.tenant, conversation, agent, activity),
            None => {
                let detail = "to send a `viewing` frame, you must be subscribed to the conversation";
                fail(id, Problem::bad_request("not_following", detail), out);
            }
        }
    }

    pub(super) fn on_viewing(
        &self,
        conversation: ConversationId,
        agent: AgentId,
        activity: ViewerActivity,
        out: &mut OutboundQueue,
    ) {
        let is_colleague = !self.for_customer() && self.caller.identity.agent() != Some(agent);
        if is_colleague && self.notices(conversation, Reader::Agent(agent)) {
            out.push(&ServerFrame::Viewing {
                conversation,
                agent,
                activity,
            });
        }
    }
}
