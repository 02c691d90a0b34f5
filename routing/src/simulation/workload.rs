//! The input of a simulation: customer arrivals and other commands, in chronological order.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::command::{Body, Command, PresenceChange, Role, Schedule, TransferTarget, Value};
use crate::ids::{AgentId, Channel, ConversationId, CustomerId, Millis};
use crate::settings::Classification;

/// One timed input to a simulation. A workload is an iterator of inputs in chronological order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Input {
    /// The virtual time at which the input occurs, in milliseconds.
    pub at_ms: Millis,
    /// The arrival or command that occurs at that time.
    pub what: InputKind,
}

/// The content of a simulation [`Input`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InputKind {
    /// A customer starts a conversation.
    Arrival(Box<Arrival>),
    /// Any other command, such as a sign-in or a settings change. A rejection is counted and does not stop the
    /// simulation.
    Command(Box<Command>),
    /// A no-op that makes the simulation run until this time, even if no conversations remain.
    Nothing,
}

/// A simulated customer's arrival and subsequent behavior.
///
/// Nothing here depends on the routing policy, so the same arrivals can be replayed to compare different policies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Arrival {
    /// The ID of the new conversation, which must be unique within the workload.
    pub conversation: ConversationId,
    /// The channel on which the customer arrives, such as `chat`.
    pub channel: Channel,
    /// The ID of the customer who starts the conversation.
    pub customer: CustomerId,
    /// The conversation's attributes, which were the input to the routing rules.
    pub attributes: BTreeMap<String, Value>,
    /// The queues, priority and skill requirements that the routing rules selected.
    pub classification: Classification,
    /// The customer's first message, if any.
    pub message: Option<Body>,
    /// A schedule that delays the conversation's entry into the queue, or `None` to queue it immediately.
    pub schedule: Option<Schedule>,
    /// The address at which the customer can be called back, if any.
    pub callback: Option<String>,
    /// The time that an agent needs to handle the conversation.
    pub service: Service,
    /// The scripted steps to perform after assignment, in order. If empty, the agent closes the conversation after the
    /// service time.
    pub story: Vec<Step>,
    /// How long the customer will wait for an agent before giving up.
    pub patience: Patience,
    /// The agents' responses to successive offers. Offers beyond the end of the list are accepted immediately.
    pub replies: Vec<Reply>,
    /// How long the agent spends on after-contact work (wrap-up), in milliseconds. `None` means that wrap-up lasts
    /// until the queue's time limit.
    pub wrap_up_ms: Option<u64>,
}

impl Arrival {
    /// Creates an arrival with unlimited patience, zero service time and no scripted steps.
    pub fn new(conversation: ConversationId, channel: Channel, classification: Classification) -> Self {
        Self {
            conversation,
            channel,
            customer: CustomerId("customer".to_owned()),
            attributes: BTreeMap::new(),
            classification,
            message: None,
            schedule: None,
            callback: None,
            service: Service::Takes(0),
            story: Vec::new(),
            patience: Patience::Endless,
            replies: Vec::new(),
            wrap_up_ms: None,
        }
    }
}

/// A scripted action on a simulated conversation, such as a pause or a transfer.
///
/// A step is skipped if its command is rejected, for example because the target agent is unavailable. If the
/// conversation is reassigned, the next agent performs the remaining steps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// The delay in milliseconds since the assignment or the previous step.
    pub after_ms: u64,
    /// The action to perform after the delay.
    pub what: StepAction,
}

/// The action of a scripted [`Step`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StepAction {
    /// The assignee pauses the conversation, which frees their capacity.
    Pauses,
    /// The paused conversation resumes, with the same agent if they have capacity.
    Resumes,
    /// The assignee transfers the conversation to a queue or to a preferred agent.
    Transfers(TransferTarget),
    /// The assignee snoozes the conversation, which later returns to its queue.
    Snoozes {
        /// The duration of the snooze, in milliseconds.
        for_ms: u64,
        /// Whether the conversation keeps its accumulated wait time after the snooze. If so, it also keeps its position
        /// in the queue.
        keep_age: bool,
    },
    /// The assignee invites another agent, who accepts immediately.
    Joins {
        /// The invited agent.
        agent: AgentId,
        /// The role in which the agent joins the conversation.
        role: Role,
    },
    /// A participant leaves the conversation.
    Leaves {
        /// The agent who leaves.
        agent: AgentId,
    },
    /// The assignee completes a warm transfer to an agent who is already a participant.
    HandsOver {
        /// The participant who becomes the assignee.
        agent: AgentId,
    },
    /// The assignee closes the conversation.
    Closes,
    /// The customer reopens the closed conversation.
    Reopens,
}

/// The time from a simulated conversation's assignment to its close. After a reassignment, the next agent needs only
/// the remaining time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Service {
    /// A duration in milliseconds that is the same for every agent.
    Takes(u64),
    /// A duration that depends on the assigned agent.
    ByAgent {
        /// The service times of specific agents, in milliseconds.
        known: BTreeMap<AgentId, u64>,
        /// The service time of all other agents, in milliseconds.
        otherwise: u64,
    },
}

impl Service {
    pub(super) fn ms(&self, agent: AgentId) -> u64 {
        match self {
            Self::Takes(ms) => *ms,
            Self::ByAgent { known, otherwise } => known.get(&agent).copied().unwrap_or(*otherwise),
        }
    }
}

/// The time that a simulated customer will wait for an agent before abandoning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Patience {
    /// The customer closes the conversation after this many milliseconds.
    Closes(u64),
    /// The customer disconnects after this many milliseconds. The conversation is abandoned once the queue's
    /// `abandon_hold_ms` has passed.
    Disconnects(u64),
    /// The customer is willing to wait at least this many milliseconds. Use this to model a real customer who was
    /// served after waiting this long. It is unknown how much longer they would have waited.
    ///
    /// The simulated customer never abandons. [`super::Outcome::beyond_known_patience`] marks the results that depend
    /// on this assumption.
    AtLeast(u64),
    /// The customer never abandons.
    Endless,
}

/// A simulated agent's response to an offer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// The delay between the offer and the response, in milliseconds. The offer may time out first.
    pub after_ms: u64,
    /// The reason for declining the offer, or `None` to accept it.
    pub declines: Option<String>,
}

/// Returns the two inputs that make up an agent's shift.
///
/// The agent signs in as available at `from_ms`. From `until_ms`, they finish their assigned conversations and take no
/// new ones.
pub fn shift(agent: AgentId, from_ms: Millis, until_ms: Millis) -> [Input; 2] {
    let input = |at_ms, command| Input {
        at_ms,
        what: InputKind::Command(Box::new(command)),
    };
    [
        input(
            from_ms,
            Command::SignIn {
                agent,
                presence: PresenceChange::Available,
            },
        ),
        input(
            until_ms,
            Command::SetPresence {
                agent,
                presence: PresenceChange::Draining,
            },
        ),
    ]
}
