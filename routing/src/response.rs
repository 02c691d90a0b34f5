//! Who is waiting for whom in a conversation.
//!
//! A conversation has one such state: *a person has owed this customer a response since T*. [`Effect::of`] is the table
//! of what begins and ends it. SLAs, the `no_reply` timer, rule triggers and reports all derive from that state, and do
//! not look at authors themselves. `docs/concepts/responses.md` shows the table.

use crate::command::{Author, Principal};
use crate::event::EntryKind;
use crate::ids::AgentId;

/// The log version from which the state follows [`Effect::of`] throughout. In version 1, each consumer has its own rules.
pub const RESPONSES_SINCE: u16 = 2;

/// The kind of author of an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Party {
    /// The conversation's customer.
    Customer,
    /// An agent or a supervisor, whether or not they are the assignee.
    Person,
    /// A flow, a webhook bot or an AI agent.
    Bot,
    /// An automation rule, a campaign, a queue's own texts or an API key.
    Automation,
    /// An external participant, or another sender in an email thread.
    ThirdParty,
}

impl Party {
    /// Returns the party of an entry's author.
    pub fn of(author: &Author, is_bot: impl FnOnce(AgentId) -> bool) -> Self {
        match (author, agent_of(author)) {
            (_, Some(agent)) if is_bot(agent) => Self::Bot,
            (_, Some(_)) => Self::Person,
            (Author::Customer, _) => Self::Customer,
            (Author::External { .. } | Author::ThirdParty { .. }, _) => Self::ThirdParty,
            _ => Self::Automation,
        }
    }
}

/// Returns the agent, supervisor or bot who is `author`.
pub fn agent_of(author: &Author) -> Option<AgentId> {
    match author {
        Author::Agent { agent, .. } | Author::Participant { agent } | Author::Supervisor(Principal::Agent(agent)) => {
            Some(*agent)
        }
        _ => None,
    }
}

/// Something that a party does in a conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Sends a message that the customer can see.
    Text,
    /// Sends a file that the customer can see.
    File,
    /// Adds a note, a whisper or a private file.
    Note,
    /// Starts a conversation with a message to the customer's address.
    OutboundStart,
    /// Places or answers a phone call.
    Call,
}

impl Action {
    /// Returns the author and the action of a message or a file. Other entries have no effect.
    pub fn of(entry: &EntryKind) -> Option<(&Author, Self)> {
        match entry {
            EntryKind::Message { author, .. } => Some((author, Self::Text)),
            EntryKind::File { author, private, .. } => Some((author, if *private { Self::Note } else { Self::File })),
            _ => None,
        }
    }
}

/// What an action means for the customer's wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The customer waits for a response. If they already do, the wait keeps its start.
    Asks,
    /// A person has responded, which ends the wait.
    Responds,
    /// The bot has replied. If it hands off, a person still owes a response.
    BotReplies,
    /// The wait neither begins nor ends.
    None,
}

impl Effect {
    /// Returns the effect of a party's action.
    pub fn of(party: Party, action: Action) -> Self {
        match (party, action) {
            (_, Action::Note) | (Party::Automation | Party::ThirdParty, _) => Self::None,
            (Party::Customer, _) => Self::Asks,
            (Party::Person, _) => Self::Responds,
            (Party::Bot, _) => Self::BotReplies,
        }
    }

    /// Returns the effect of a transcript entry.
    pub fn of_entry(entry: &EntryKind, is_bot: impl FnOnce(AgentId) -> bool) -> Self {
        Action::of(entry).map_or(Self::None, |(author, action)| {
            Self::of(Party::of(author, is_bot), action)
        })
    }
}
