//! The request and response types that are recorded for the linearizability check. They cover operations on
//! conversations and on agents.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// A string that is cheap to clone. Recorded operations use it for IDs, message texts and client names.
pub type Name = Arc<str>;

/// The role in which a client acts on a conversation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum By {
    /// The conversation's customer.
    Customer,
    /// The agent who is assigned to the conversation.
    Owner {
        /// The ID of the agent who claims to be the assignee.
        agent: Name,
        /// The epoch (fencing token) of the assignment that the agent is acting under. `None` if the request omitted
        /// it, in which case the node supplies it.
        epoch: Option<u64>,
    },
    /// A supervisor or another participant, whose requests are not checked against the assignment epoch.
    Other,
}

/// A client request, as recorded for the linearizability check. [`Input::Entry`] covers any request that only adds a
/// transcript entry and has no dedicated variant.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Input {
    /// Sends a message, including the first message of a new conversation.
    Post {
        /// The ID of the conversation that receives the message.
        conversation: Name,
        /// The message text. It must be unique within the conversation, so that a message with an unknown outcome can
        /// be recognized in later reads.
        text: Name,
        /// The role of the message's sender.
        by: By,
    },
    /// Adds a transcript entry other than a message, such as a note, a whisper or a rating.
    ///
    /// A sequence number in the recorded acknowledgment must identify the new entry. Omit it for commands that may
    /// return an older entry's number, such as resuming a conversation or marking it as read.
    Entry {
        /// The ID of the conversation that receives the entry.
        conversation: Name,
        /// The type of the entry, such as `note`. Used only in diagnostics.
        kind: Name,
        /// The role of the entry's author.
        by: By,
    },
    /// Reads one page of a transcript with `GET /v1/conversations/{id}/entries`.
    Entries {
        /// The ID of the conversation whose transcript is read.
        conversation: Name,
        /// Only entries after this sequence number are returned. Use 0 to start at the first entry.
        after: u64,
        /// Whether the reader is an agent or supervisor, and therefore sees every entry.
        staff: bool,
    },
    /// Reads a conversation's status as a staff member, with `GET /v1/conversations/{id}`.
    Look {
        /// The ID of the conversation to read.
        conversation: Name,
    },
    /// Accepts the offer of a conversation.
    Accept {
        /// The ID of the offered conversation.
        conversation: Name,
        /// The ID of the agent who accepts the offer.
        agent: Name,
        /// The offer's epoch, a number that distinguishes it from other offers of the same conversation.
        epoch: u64,
    },
    /// Declines the offer of a conversation.
    Decline {
        /// The ID of the offered conversation.
        conversation: Name,
        /// The ID of the agent who declines the offer.
        agent: Name,
        /// The offer's epoch, a number that distinguishes it from other offers of the same conversation.
        epoch: u64,
    },
    /// Assigns a conversation to an agent manually. The request may come from that agent or from a supervisor.
    Assign {
        /// The ID of the conversation to assign.
        conversation: Name,
        /// The ID of the new assignee.
        agent: Name,
    },
    /// Performs a cold transfer: the current assignee leaves the conversation without waiting for another agent to
    /// join.
    Transfer {
        /// The ID of the conversation to transfer.
        conversation: Name,
        /// The role of the caller. A supervisor who is not the assignee is [`By::Other`].
        by: By,
    },
    /// Completes a warm transfer: an agent who has already joined the conversation takes over as its assignee.
    CompleteTransfer {
        /// The ID of the conversation to transfer.
        conversation: Name,
        /// The role of the caller who completes the transfer.
        by: By,
        /// The ID of the participating agent who becomes the assignee.
        to: Name,
    },
    /// Closes a conversation.
    Close {
        /// The ID of the conversation to close.
        conversation: Name,
        /// The role of the caller who closes the conversation.
        by: By,
    },
    /// Reopens a closed conversation.
    Reopen {
        /// The ID of the conversation to reopen.
        conversation: Name,
        /// The role of the caller who reopens the conversation.
        by: By,
    },
    /// Finishes an agent's wrap-up (after-contact work) for a conversation.
    FinishWrapUp {
        /// The ID of the conversation that is in wrap-up.
        conversation: Name,
        /// The ID of the agent who is doing the wrap-up.
        agent: Name,
        /// The assignment's epoch, a number that distinguishes it from other assignments of the same conversation.
        epoch: u64,
    },
    /// Signs an agent in.
    SignIn {
        /// The ID of the agent who signs in.
        agent: Name,
        /// The availability status that the agent signs in with.
        presence: Presence,
    },
    /// Signs an agent out.
    SignOut {
        /// The ID of the agent who signs out.
        agent: Name,
    },
    /// Changes an agent's own availability status.
    SetPresence {
        /// The ID of the agent whose status changes.
        agent: Name,
        /// The agent's new availability status.
        presence: Presence,
    },
    /// Reads an agent's status and load with `GET /v1/me` or `GET /v1/agents/{id}`.
    Record {
        /// The ID of the agent to read.
        agent: Name,
    },
    /// Reads an agent's conversations with `GET /v1/me`.
    ///
    /// That endpoint reads the agent's status and conversations separately, so one request is recorded as two
    /// concurrent operations: this one and [`Input::Record`].
    Desk {
        /// The ID of the agent whose conversations are read.
        agent: Name,
    },
}

/// A successful response to a client request, as recorded for the linearizability check.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Output {
    /// The acknowledgment of a command.
    Ack {
        /// The sequence number of the transcript entry that the command added, if the response included one.
        seq: Option<u64>,
        /// The conversation's assignment epoch, if the response included one.
        epoch: Option<u64>,
    },
    /// One page of a transcript.
    Entries {
        /// The entries on the page, in transcript order.
        entries: Vec<ObservedEntry>,
        /// Whether the response indicated that another page follows.
        more: bool,
    },
    /// A conversation's status, without its transcript.
    Look {
        /// The conversation's lifecycle phase.
        phase: Phase,
        /// The ID of the agent who is assigned to or has been offered the conversation, if any.
        agent: Option<Name>,
        /// The epoch of the conversation's latest offer or assignment, or 0 if there has been none.
        epoch: u64,
        /// The sequence number of the last transcript entry.
        last_seq: u64,
    },
    /// An agent's status and load.
    Record {
        /// The agent's availability status.
        presence: Presence,
        /// The amount of the agent's capacity that is in use, summed over all channels.
        load: u32,
        /// The sequence number of the latest notification to the agent.
        agent_seq: u64,
    },
    /// An agent's current conversations.
    Desk {
        /// The conversations that the agent has been offered, is assigned to or participates in.
        conversations: Vec<AssignedConversation>,
    },
}

/// A transcript entry as a client read it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ObservedEntry {
    /// The entry's position in the transcript, starting at 1.
    pub seq: u64,
    /// The message text, or `None` if the entry is a system message or is not a message.
    pub text: Option<Name>,
}

/// A conversation in an agent's list of current conversations.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AssignedConversation {
    /// The conversation's ID in its API format.
    pub conversation: Name,
    /// The conversation's lifecycle phase.
    pub phase: Phase,
    /// The epoch that identifies the conversation's current offer or assignment.
    pub epoch: u64,
    /// Whether the conversation is offered or assigned to the agent. If `false`, the agent is only a participant.
    pub own: bool,
}

/// The lifecycle phase of a conversation, as the API reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// The conversation is in a queue, waiting for an agent.
    Waiting,
    /// The conversation is offered to one or more agents.
    Offered,
    /// An agent is handling the conversation.
    Assigned,
    /// The conversation keeps its assignee but does not count against their capacity.
    Paused,
    /// The conversation has ended for the customer, and the agent is doing after-contact work.
    WrapUp,
    /// The conversation has ended.
    Closed,
    /// The conversation is snoozed or deferred, and enters its queue later.
    Scheduled,
}

impl Phase {
    /// Returns whether the conversation is still open, that is, neither in wrap-up nor closed.
    pub fn open(self) -> bool {
        !matches!(self, Self::WrapUp | Self::Closed)
    }

    /// Returns whether a conversation in this phase has an assignee.
    pub fn owned(self) -> bool {
        matches!(self, Self::Assigned | Self::Paused | Self::WrapUp)
    }
}

/// An agent's availability status, as the API reports it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Presence {
    /// The agent is signed out.
    Offline,
    /// The agent is ready to receive offers.
    Available,
    /// The agent is signed in but receives no offers. Contains the reason, such as `lunch`.
    Away(Name),
    /// The agent receives no offers and is finishing their assigned conversations.
    Draining,
    /// The agent has lost all connections, and is signed out after a grace period.
    Disconnected,
}

impl Input {
    /// Returns the ID of the conversation that the request targets, or `None` if it targets an agent.
    pub fn conversation(&self) -> Option<&Name> {
        match self {
            Self::Post { conversation, .. }
            | Self::Entry { conversation, .. }
            | Self::Entries { conversation, .. }
            | Self::Look { conversation }
            | Self::Accept { conversation, .. }
            | Self::Decline { conversation, .. }
            | Self::Assign { conversation, .. }
            | Self::Transfer { conversation, .. }
            | Self::CompleteTransfer { conversation, .. }
            | Self::Close { conversation, .. }
            | Self::Reopen { conversation, .. }
            | Self::FinishWrapUp { conversation, .. } => Some(conversation),
            Self::SignIn { .. }
            | Self::SignOut { .. }
            | Self::SetPresence { .. }
            | Self::Record { .. }
            | Self::Desk { .. } => None,
        }
    }

    /// Returns the IDs of the agents whose state the request can read or change, such as the acting agent and the
    /// recipient of a transfer.
    pub fn agents(&self) -> impl Iterator<Item = &Name> {
        let (first, second) = match self {
            Self::Accept { agent, .. }
            | Self::Decline { agent, .. }
            | Self::Assign { agent, .. }
            | Self::FinishWrapUp { agent, .. }
            | Self::SignIn { agent, .. }
            | Self::SignOut { agent }
            | Self::SetPresence { agent, .. }
            | Self::Record { agent }
            | Self::Desk { agent } => (Some(agent), None),
            Self::CompleteTransfer { by, to, .. } => (by.owner().filter(|agent| *agent != to), Some(to)),
            Self::Transfer { by, .. } | Self::Close { by, .. } => (by.owner(), None),
            _ => (None, None),
        };
        first.into_iter().chain(second)
    }
}

impl By {
    /// Returns the ID of the agent who acts as the assignee, or `None` for any other role.
    pub fn owner(&self) -> Option<&Name> {
        match self {
            Self::Owner { agent, .. } => Some(agent),
            Self::Customer | Self::Other => None,
        }
    }
}
