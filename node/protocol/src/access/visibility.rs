//! What somebody may see of a conversation that they may see: one rule for REST and WebSocket, which only put it into their own words.
//!
//! Staff sees all of it. A customer sees less: neither notes nor moves, nobody who only watches, and not which supervisor speaks from
//! above or why an agent left.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use routing::command::{Author, Principal, Reader, Value};
use routing::event::{ConversationView, Entry, EntryKind, Phase, UnassignReason};
use routing::features::Features;
use routing::ids::{AgentId, Epoch, Seq};

use super::{Identity, for_customers, owns, role_in};

/// Who looks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Viewer {
    /// The conversation's customer.
    Customer,
    /// Agents, supervisors, administrators.
    Staff,
}

/// Who wrote, as the reader is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MessageAuthor {
    /// The conversation's customer.
    Customer,
    /// Its owner.
    Agent(AgentId),
    /// Somebody who takes part beside the owner.
    Participant(AgentId),
    /// A supervisor or an administrator, from above. `None`: the reader is not told which.
    Supervisor(Option<Principal>),
    /// The system itself.
    System,
    /// Somebody who is neither the customer nor staff.
    External(String),
}

/// Whether others may see the conversation after this entry than before it. The view that comes with the same command tells who.
pub fn changes_assignee(kind: &EntryKind) -> bool {
    !matches!(
        kind,
        EntryKind::Message { .. }
            | EntryKind::Note { .. }
            | EntryKind::Whisper { .. }
            | EntryKind::CallbackRequested { .. }
            | EntryKind::Rated { .. }
            | EntryKind::File { .. }
            | EntryKind::ExternalParticipant { .. }
    )
}

impl Identity {
    /// With which eyes they look.
    pub fn viewer(&self) -> Viewer {
        match self.customer() {
            Some(_) => Viewer::Customer,
            None => Viewer::Staff,
        }
    }
}

impl Viewer {
    /// Whether the entry is for them.
    pub fn see(self, entry: &Entry) -> bool {
        self == Self::Staff || entry.kind.for_customer()
    }

    /// The last entry before this one that is for them (0: none).
    pub fn prev(self, entry: &Entry) -> Seq {
        match self {
            Self::Customer => entry.prev_for_customer,
            Self::Staff => entry.seq.saturating_sub(1),
        }
    }

    /// Who wrote a message.
    pub fn writer(self, author: &Author) -> MessageAuthor {
        match author {
            Author::Customer => MessageAuthor::Customer,
            Author::Agent { agent, .. } => MessageAuthor::Agent(*agent),
            Author::Participant { agent } => MessageAuthor::Participant(*agent),
            Author::Supervisor(who) => MessageAuthor::Supervisor((self == Self::Staff).then(|| who.clone())),
            Author::System => MessageAuthor::System,
            Author::External { name } => MessageAuthor::External(name.clone()),
        }
    }

    /// Why an agent left.
    pub fn leave_reason(self, reason: &UnassignReason) -> Option<&UnassignReason> {
        (self == Self::Staff).then_some(reason)
    }

    /// Whether they are told how far somebody has read, and that they type: customers only of who speaks to them.
    pub fn notice(self, who: Reader, view: &ConversationView) -> bool {
        match who {
            Reader::Customer => true,
            Reader::Agent(agent) => self.can_see_participant(agent, view),
            Reader::Provider | Reader::Device => self == Self::Staff,
        }
    }

    /// Whether they may know that this agent has to do with the conversation: for customers its owner, and who is in it with a role that
    /// they see.
    pub fn can_see_participant(self, agent: AgentId, view: &ConversationView) -> bool {
        let owner = matches!(view.phase, Phase::Assigned | Phase::Paused) && owns(agent, view);
        self == Self::Staff || owner || role_in(agent, view).is_some_and(|role| role.for_customer())
    }

    /// The conversation. For customers an offer is still waiting, and wrap-up is closed.
    pub fn conversation(self, view: &ConversationView) -> Cow<'_, ConversationView> {
        if self == Self::Staff {
            return Cow::Borrowed(view);
        }
        // Field by field: who adds one decides here whether customers see it.
        Cow::Owned(ConversationView {
            conversation: view.conversation,
            channel: view.channel.clone(),
            customer: view.customer.clone(),
            phase: match view.phase {
                Phase::Offered => Phase::Waiting,
                Phase::WrapUp => Phase::Closed,
                other => other,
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
            schedule: view.schedule,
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
        })
    }
}

fn visible_attributes(all: &BTreeMap<String, Value>) -> BTreeMap<String, Value> {
    let seen = all.iter().filter(|(name, _)| for_customers(name));
    seen.map(|(name, value)| (name.clone(), value.clone())).collect()
}
