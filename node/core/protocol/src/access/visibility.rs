//! Rules for which parts of a conversation a caller sees, shared by the REST API and the WebSocket gateway.
//!
//! Staff see everything. Customers do not see notes, queue changes, silent participants, the identity of an intervening
//! supervisor, or the reason why an agent left.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use routing::command::{Author, Principal, Reader, Value};
use routing::conversation::features::Features;
use routing::event::{ConversationView, Entry, EntryKind, Phase, UnassignReason};
use routing::helpdesk::ConversationStatus;
use routing::ids::{AgentId, Epoch, Seq};

use super::{Identity, for_customers, owns, role_in};

/// The kind of user who is viewing a conversation, which determines the details that are shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Viewer {
    /// The conversation's customer.
    Customer,
    /// An agent, supervisor or administrator.
    Staff,
}

/// The author of a message, as shown to a [`Viewer`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MessageAuthor {
    /// The conversation's customer.
    Customer,
    /// The agent to whom the conversation was assigned.
    Agent(AgentId),
    /// An agent or supervisor who joined the conversation in addition to the assignee.
    Participant(AgentId),
    /// A supervisor or administrator who wrote without joining. Contains `None` if the viewer may not know their
    /// identity.
    Supervisor(Option<Principal>),
    /// The server itself, which sends automatic messages.
    System,
    /// An external participant, such as a courier, identified by display name.
    External(String),
    /// Someone else who wrote into an email thread, identified by their address. Only staff see their messages.
    ThirdParty(String),
}

/// Returns whether a transcript entry of this kind may change who can access the conversation. After such an entry,
/// callers must recheck access against the updated conversation.
pub fn changes_assignee(kind: &EntryKind) -> bool {
    !matches!(
        kind,
        EntryKind::Message { .. }
            | EntryKind::Note { .. }
            | EntryKind::Whisper { .. }
            | EntryKind::CallbackRequested { .. }
            | EntryKind::Rated { .. }
            | EntryKind::Sla { .. }
            | EntryKind::File { .. }
            | EntryKind::Email { .. }
            | EntryKind::ChannelEvent(_)
            | EntryKind::DownloadFailed { .. }
            | EntryKind::Feature(_)
            | EntryKind::Redacted { .. }
            | EntryKind::ExternalParticipant { .. }
    )
}

impl Identity {
    /// Returns whether the caller sees conversations as a customer or as staff.
    pub fn viewer(&self) -> Viewer {
        match self.customer() {
            Some(_) => Viewer::Customer,
            None => Viewer::Staff,
        }
    }
}

impl Viewer {
    /// Returns an agent's name if this viewer may see it. Single sign-on and SCIM often name agents by their email
    /// address, which customers must not learn.
    pub fn agent_name(self, name: String) -> Option<String> {
        (self == Self::Staff || !name.contains('@')).then_some(name)
    }

    /// Returns whether this viewer may see the transcript entry.
    pub fn see(self, entry: &Entry) -> bool {
        self == Self::Staff || entry.kind.for_customer()
    }

    /// Returns the sequence number of the last entry before `entry` that this viewer may see, or 0 if there is none.
    pub fn prev(self, entry: &Entry) -> Seq {
        match self {
            Self::Customer => entry.prev_for_customer,
            Self::Staff => entry.seq.saturating_sub(1),
        }
    }

    /// Returns a message's author as shown to this viewer. A supervisor's identity is hidden from customers.
    pub fn writer(self, author: &Author) -> MessageAuthor {
        match author {
            Author::Customer => MessageAuthor::Customer,
            Author::Agent { agent, .. } => MessageAuthor::Agent(*agent),
            Author::Participant { agent } => MessageAuthor::Participant(*agent),
            Author::Supervisor(who) => MessageAuthor::Supervisor((self == Self::Staff).then(|| who.clone())),
            Author::System => MessageAuthor::System,
            Author::External { name } => MessageAuthor::External(name.clone()),
            Author::ThirdParty { address } => MessageAuthor::ThirdParty(address.clone()),
        }
    }

    /// Returns the reason why an agent left the conversation, or `None` if the viewer is a customer.
    pub fn leave_reason(self, reason: &UnassignReason) -> Option<&UnassignReason> {
        (self == Self::Staff).then_some(reason)
    }

    /// Returns whether this viewer may see the read receipts and typing indicator of `who`. Customers see only their
    /// own and those of agents who can write to them.
    pub fn notice(self, who: Reader, view: &ConversationView) -> bool {
        match who {
            Reader::Customer => true,
            Reader::Agent(agent) => self.can_see_participant(agent, view),
            Reader::Provider | Reader::Device => self == Self::Staff,
            Reader::Inbox(_) => false,
        }
    }

    /// Returns whether this viewer may know that `agent` is involved in the conversation. Customers see only the
    /// assignee and participants with a customer-facing role.
    pub fn can_see_participant(self, agent: AgentId, view: &ConversationView) -> bool {
        let owner = matches!(view.phase, Phase::Assigned | Phase::Paused) && owns(agent, view);
        self == Self::Staff || owner || role_in(agent, view).is_some_and(|role| role.for_customer())
    }

    /// Returns the conversation with hidden data removed for this viewer. Customers see the status "waiting" while it
    /// is being offered to an agent, and "closed" during the agent's wrap-up. They do not see a snooze by staff.
    pub fn conversation(self, view: &ConversationView) -> Cow<'_, ConversationView> {
        if self == Self::Staff {
            return Cow::Borrowed(view);
        }
        // Every field is listed, so that adding one forces a decision on whether customers see it.
        Cow::Owned(ConversationView {
            conversation: view.conversation,
            channel: view.channel.clone(),
            customer: view.customer.clone(),
            phase: view.customer_phase,
            customer_phase: view.customer_phase,
            number: view.number,
            live: view.live,
            status: match view.customer_phase {
                Phase::Closed => ConversationStatus::Resolved,
                _ => ConversationStatus::Open,
            },
            agent: view.agent.filter(|agent| self.can_see_participant(*agent, view)),
            last_seq: view.last_seq_for_customer,
            last_seq_for_customer: view.last_seq_for_customer,
            started_at_ms: view.started_at_ms,
            customer_present: view.customer_present,
            attributes: match view.attributes.keys().all(|name| for_customers(name)) {
                true => view.attributes.clone(),
                false => Arc::new(visible_attributes(&view.attributes)),
            },
            features: Features::default(),
            read: (view.read.iter().copied())
                .filter(|(reader, _)| self.notice(*reader, view))
                .collect(),
            participants: (view.participants.iter().copied())
                .filter(|(_, role)| role.for_customer())
                .collect(),
            schedule: view.schedule.filter(|_| view.customer_phase == Phase::Scheduled),
            callback: view.callback.clone(),
            rating: view.rating,
            queue: None,
            priority: 0,
            epoch: Epoch(0),
            deadline_ms: None,
            since_ms: 0,
            disposition: None,
            explanation: None,
            also_offered: Vec::new(),
            invited: Vec::new(),
            rule: None,
            relaxed: 0,
            entered: None,
            required: Vec::new(),
            preferred: Vec::new(),
            selectors: Vec::new(),
            answered_at_ms: None,
            ended_at_ms: None,
            outcome: None,
            served_ms: 0,
            assignee: None,
            team: None,
            spam: false,
            quarantine: None,
            merged_into: None,
            merged: Vec::new(),
            updated_at_ms: 0,
            awaiting_reply: false,
            snoozed_until_ms: None,
            undo_by: None,
            sla: None,
        })
    }
}

fn visible_attributes(all: &BTreeMap<String, Value>) -> BTreeMap<String, Value> {
    let seen = all.iter().filter(|(name, _)| for_customers(name));
    seen.map(|(name, value)| (name.clone(), value.clone())).collect()
}
