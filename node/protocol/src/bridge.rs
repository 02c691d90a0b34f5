//! What a bridge and the nodes say to each other. Each says all that it knows of a call, so that anything may be lost or repeated.

use routing::ids::{AgentId, ConversationId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How the line to one person stands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum LegState {
    /// There is none: the caller waits to be called back.
    #[default]
    Absent,
    /// Not picked up yet.
    Ringing,
    /// Connected.
    Up,
    /// They have ended it.
    HungUp,
    /// It was refused or not picked up, or it broke.
    Failed,
}

/// A call as the bridge has it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct CallReport {
    /// Random: a repeated first report makes no second conversation.
    #[schema(max_length = 32)]
    pub call: String,
    /// Once a plan has named it.
    pub conversation: Option<ConversationId>,
    /// The caller's number, as the carrier gives it.
    #[schema(max_length = 64)]
    pub from: String,
    /// The number that they dialed.
    #[schema(max_length = 64)]
    pub to: String,
    /// The line to them.
    pub caller: LegState,
    /// They have pressed the key for it.
    pub wants_callback: bool,
    /// A callback did not get through the network, and is worth another try.
    pub try_later: bool,
    /// The lines to agents.
    #[schema(max_items = 32)]
    pub legs: Vec<LegReport>,
    /// As the last plan had it.
    pub answered: Option<u64>,
}

/// The line to an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LegReport {
    /// Whose.
    pub agent: AgentId,
    /// Of the seat that it belongs to.
    pub turn: u64,
    /// How it stands.
    pub state: LegState,
    /// The SIP status with which the phone refused.
    #[serde(default)]
    pub status: Option<u16>,
    /// The phone asks to transfer the caller to the agent or queue of this name.
    #[serde(default)]
    #[schema(max_length = 64)]
    pub refer_to: Option<String>,
}

/// As what somebody of the staff is in a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SeatRole {
    /// It is offered to them: they hear nothing yet.
    Offered,
    /// They are asked in: they hear nothing yet.
    Invited,
    /// It is theirs.
    Owner,
    /// They speak with the agents while the caller hears music.
    Consult,
    /// They speak with everybody.
    Conference,
    /// They hear everybody, and agents hear them.
    Whisper,
    /// They hear everybody, and nobody hears them.
    Monitor,
}

/// Somebody of the staff who should have a line to a call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CallSeat {
    /// Who.
    pub agent: AgentId,
    /// Differs with each offer and invitation: a refusal ends only the one that it was meant for.
    pub turn: u64,
    /// As what.
    pub role: SeatRole,
    /// The name under which their phone is registered, or its number; none: the desk is their phone.
    pub phone: Option<String>,
}

/// What is to become of the caller.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum CallStage {
    /// Music and announcements.
    #[default]
    Wait,
    /// With the agents.
    Talk,
    /// Music.
    Hold,
    /// They are told that they will be called back, and their line is ended.
    Release,
    /// All lines are ended.
    Over,
}

/// A call as it should be.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CallPlan {
    /// None: no queue takes it.
    pub conversation: Option<ConversationId>,
    /// To wait for changes with.
    pub mark: String,
    /// Of the caller.
    pub stage: CallStage,
    /// Lines to anybody else are ended.
    pub seats: Vec<CallSeat>,
    /// Where the caller can be called back, if they may be.
    pub callback: Option<String>,
    /// Their place in the queue, from 1.
    pub position: Option<u64>,
    /// How long half of those in their place go on waiting at most.
    pub wait_ms: Option<u64>,
    /// Between two announcements.
    pub announce_every_ms: u64,
    /// What the caller says and hears is recorded.
    pub record: bool,
    /// The last assignment of which the log knows that its agent has spoken with the caller.
    pub answered: Option<u64>,
}

/// Calls that are open.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct OpenCalls {
    /// Each as a bridge would report it that has no line to anybody.
    pub calls: Vec<CallReport>,
}

/// A desk that wants its line, as a node tells the bridge.
#[derive(Debug, Serialize, Deserialize)]
pub struct DeskOffer {
    /// To which call.
    pub conversation: ConversationId,
    /// Whose.
    pub agent: AgentId,
    /// The browser's offer.
    pub sdp: String,
}
