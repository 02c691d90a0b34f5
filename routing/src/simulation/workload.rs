//! What a world is fed with: arrivals and what the people of a contact centre do, in order of time.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::command::{Body, Command, PresenceChange, Role, Schedule, TransferTarget, Value};
use crate::ids::{AgentId, Channel, ConversationId, CustomerId, Millis};
use crate::settings::Classification;

/// One thing that comes from outside. A workload is an iterator of these; time never goes back in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Input {
    /// When.
    pub at_ms: Millis,
    /// What.
    pub what: InputKind,
}

/// See [`Input`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InputKind {
    /// A customer comes.
    Arrival(Box<Arrival>),
    /// Anything else that is said to the state at that moment: shifts, settings, overrides. A refusal is counted.
    Command(Box<Command>),
    /// Nothing: time passes until then, even if nobody is left.
    Nothing,
}

/// A customer, and all that is theirs whatever the policy does: so that two policies meet the same people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Arrival {
    /// Which; never used twice.
    pub conversation: ConversationId,
    /// By which channel.
    pub channel: Channel,
    /// Who.
    pub customer: CustomerId,
    /// As the rules saw them.
    pub attributes: BTreeMap<String, Value>,
    /// What the rules gave.
    pub classification: Classification,
    /// First message.
    pub message: Option<Body>,
    /// Begins to wait later.
    pub schedule: Option<Schedule>,
    /// Where they can be called back.
    pub callback: Option<String>,
    /// How much work it is.
    pub service: Service,
    /// What is done with it while somebody has it, in this order; empty: it is served and closed.
    pub story: Vec<Step>,
    /// How long they wait.
    pub patience: Patience,
    /// What becomes of its offers, in their order; beyond the list: accepted at once.
    pub replies: Vec<Reply>,
    /// The agent ends the wrap-up by hand after so long; `None`: its deadline does.
    pub wrap_up_ms: Option<u64>,
}

impl Arrival {
    /// Somebody who waits for ever and needs no time; the rest is the caller's.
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

/// Something that is done with a conversation, so long after it went to an agent, or after the step before. What the state refuses
/// (the agent is not there under this policy) is left out. Who loses the conversation to something else leaves the rest to the next.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// Milliseconds.
    pub after_ms: u64,
    /// What.
    pub what: StepAction,
}

/// See [`Step`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StepAction {
    /// It frees its agent's capacity.
    Pauses,
    /// Back to the same agent, if they have room.
    Resumes,
    /// To a queue, or to an agent first.
    Transfers(TransferTarget),
    /// It waits again after so long.
    Snoozes {
        /// Milliseconds.
        for_ms: u64,
        /// At its old place.
        keep_age: bool,
    },
    /// Another agent is asked in, and comes.
    Joins {
        /// Who.
        agent: AgentId,
        /// As what.
        role: Role,
    },
    /// They go.
    Leaves {
        /// Who.
        agent: AgentId,
    },
    /// The owner hands it to one who takes part.
    HandsOver {
        /// To whom.
        agent: AgentId,
    },
    /// Its agent closes it.
    Closes,
    /// The customer opens it again.
    Reopens,
}

/// Time from assignment to close. Where an agent is lost, the next one has only the rest to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Service {
    /// Milliseconds, whoever serves.
    Takes(u64),
    /// Depends on who serves.
    ByAgent {
        /// Milliseconds of those who are known.
        known: BTreeMap<AgentId, u64>,
        /// Of everybody else.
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

/// How long a customer waits for an agent before they leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Patience {
    /// They close the conversation after so long.
    Closes(u64),
    /// Their connection ends after so long: they are gone once the queue's hold is over.
    Disconnects(u64),
    /// They were seen to wait for so long, and then met an agent: it is not known how long they would have waited. They
    /// stay; [`super::Outcome::beyond_known_patience`] tells when a result leans on that.
    AtLeast(u64),
    /// They stay.
    Endless,
}

/// What an agent makes of an offer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// So long after it. The queue's own timeout may come first.
    pub after_ms: u64,
    /// `None`: accepts. Otherwise declines, for this reason.
    pub declines: Option<String>,
}

/// An agent's shift: signs in as available; at the end finishes what is assigned and takes nothing new.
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
