//! Messages between the server nodes and the voice bridge, the process that handles SIP and audio for phone calls.
//!
//! Each message carries the sender's complete view of a call, so lost or repeated messages do no harm.

mod audio;
mod details;
mod external;
mod heartbeat;
pub mod ivr;

use routing::ids::{AgentId, ConversationId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub use self::audio::{
    NewVoicemail, RecordingPlan, RecordingState, StartedVoicemail, VoicemailGreeting, VoicemailPlan,
};
pub use self::details::CallDetails;
pub use self::external::{ExternalLegReport, ExternalParty};
pub use self::heartbeat::{BridgeChecks, BridgeHeartbeat, BridgeStatus, TestCall, TestCallState, TestDial};

/// The state of a call leg, which is the connection between the voice bridge and one person.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum LegState {
    /// The caller is not on the line, because they are waiting for a callback.
    #[default]
    Absent,
    /// The phone is ringing and has not been answered yet.
    Ringing,
    /// The person has answered and is connected.
    Up,
    /// The person hung up.
    HungUp,
    /// The call to this person was rejected, was not answered, or lost its connection.
    Failed,
}

/// The current state of a phone call, as reported by the voice bridge.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct CallReport {
    /// A random call ID. It prevents a retry of the first report from creating a second conversation.
    #[schema(max_length = 32)]
    pub call: String,
    /// The `instance` of the reporting bridge. A report on a call that another bridge owns has no effect.
    #[schema(max_length = 32)]
    pub bridge: String,
    /// Whether the bridge took the call over from a bridge that was lost.
    pub recovered: bool,
    /// The call's conversation, or `null` until a node has told the voice bridge its ID.
    pub conversation: Option<ConversationId>,
    /// The caller's phone number, as provided by the carrier. Empty if it is withheld.
    #[schema(max_length = 64)]
    pub from: String,
    /// The phone number that the caller dialed.
    #[schema(max_length = 64)]
    pub to: String,
    /// The carrier's other information about the call. It is used only when the conversation is created.
    pub details: CallDetails,
    /// How the call left the IVR. It is used only when the conversation is created.
    pub ivr: Option<ivr::IvrResult>,
    /// The state of the caller's phone connection.
    pub caller: LegState,
    /// The SIP status code that rejected a callback or an outbound call, if any.
    pub caller_status: Option<u16>,
    /// The connection to the outside number that an agent added, if any.
    pub external: Option<ExternalLegReport>,
    /// Whether the caller pressed the key that requests a callback.
    pub wants_callback: bool,
    /// Whether the caller pressed the key for leaving a voicemail.
    pub wants_voicemail: bool,
    /// Whether the call is being recorded, or `null` if the plan has no recording.
    pub recording: Option<RecordingState>,
    /// Whether a callback failed in the phone network and should be retried later.
    pub try_later: bool,
    /// Whether a caller who was cut off is busy, probably with the silent call, and should be dialed again shortly.
    pub try_soon: bool,
    /// The state of each agent's connection to the call.
    #[schema(max_items = 32)]
    pub legs: Vec<LegReport>,
    /// The `answered` value from the latest call plan, echoed back by the voice bridge. It prevents the node from
    /// recording twice that the same agent answered the call.
    pub answered: Option<u64>,
}

/// The state of one agent's connection to a phone call, as reported by the voice bridge.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LegReport {
    /// The agent on this connection.
    pub agent: AgentId,
    /// Identifies the offer or invitation that this connection was made for. The voice bridge copies it from the
    /// agent's `turn` in the call plan.
    pub turn: u64,
    /// The state of the agent's connection, such as ringing or connected.
    pub state: LegState,
    /// The SIP status code with which the agent's phone rejected the call, if it did.
    #[serde(default)]
    pub status: Option<u16>,
    /// The name of the target agent or queue, if the agent's phone requested a transfer (SIP REFER).
    #[serde(default)]
    #[schema(max_length = 64)]
    pub refer_to: Option<String>,
}

/// A staff member's role in a phone call, which determines who hears whom.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SeatRole {
    /// The call is offered to the agent, who cannot hear it yet.
    Offered,
    /// The agent is invited to the call and cannot hear it yet.
    Invited,
    /// The call is assigned to the agent.
    Owner,
    /// The agent speaks with the other agents while the caller hears hold music.
    Consult,
    /// The agent or supervisor speaks with everyone on the call.
    Conference,
    /// The supervisor hears everyone and is heard only by agents.
    Whisper,
    /// The supervisor hears everyone and cannot be heard.
    Monitor,
}

/// An agent or supervisor whom the voice bridge should connect to a call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CallSeat {
    /// The ID of the agent or supervisor.
    pub agent: AgentId,
    /// A number that identifies the agent's current offer or invitation. The voice bridge reports it back, which
    /// prevents a late rejection from canceling a newer offer.
    pub turn: u64,
    /// The agent's role in the call.
    pub role: SeatRole,
    /// The registered name or the number of the agent's phone, or `null` if the agent takes calls in the browser.
    pub phone: Option<String>,
    /// Whether `phone` is a number that the line may not dial. The voice bridge then reports the leg as failed.
    pub barred: bool,
}

/// What the voice bridge should do with the caller, such as play hold music or connect them to agents.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum CallStage {
    /// The caller goes through the IVR. The call has no conversation yet.
    Ivr,
    /// The caller waits and hears music and announcements.
    #[default]
    Wait,
    /// The caller is connected to the agents.
    Talk,
    /// The caller is on hold and hears music.
    Hold,
    /// The caller hears that they will be called back, and is then disconnected.
    Release,
    /// The call is over, and everyone is disconnected.
    Over,
}

/// The desired state of a phone call, which a node returns to the voice bridge.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CallPlan {
    /// The call's conversation, or `null` if no queue accepts the call.
    pub conversation: Option<ConversationId>,
    /// An opaque token for the call's current state. Pass it back to the node to wait until the state changes.
    pub mark: String,
    /// Whether another bridge now owns the call. The reporting bridge must hang up immediately.
    pub fenced: bool,
    /// What the voice bridge should do with the caller, such as play hold music or connect them to agents.
    pub stage: CallStage,
    /// The staff who should be connected to the call. The voice bridge disconnects all other agents.
    pub seats: Vec<CallSeat>,
    /// The number at which to dial the customer for a callback or an outbound call, or `null` if there is none.
    pub callback: Option<String>,
    /// The caller ID for dialing customers and outside numbers, or `null` for the number that the caller dialed.
    pub caller_id: Option<String>,
    /// The outside number that should be connected to the call, if any.
    pub external: Option<ExternalParty>,
    /// The caller's position in the queue, starting at 1, or `null` if the caller is not waiting on the line.
    pub position: Option<u64>,
    /// The estimated median remaining wait in milliseconds, or `null` if there is no estimate.
    pub wait_ms: Option<u64>,
    /// The interval between queue announcements, in milliseconds.
    pub announce_every_ms: u64,
    /// How to record the audio that the caller sends and hears, or `null` to record nothing.
    pub recording: Option<RecordingPlan>,
    /// Whether the waiting caller can press a key to leave a voicemail.
    pub offers_voicemail: bool,
    /// The voicemail to record before the caller is disconnected. It is set only in the stage `over`.
    pub voicemail: Option<VoicemailPlan>,
    /// Identifies the most recent assignment in which the agent answered the call, by its epoch (sequence number).
    /// `null` if no agent has answered yet.
    pub answered: Option<u64>,
}

/// The response to a bridge's heartbeat.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct AssignedCalls {
    /// The value to send with the next heartbeat, which acknowledges `calls`.
    pub cursor: u64,
    /// Whether the bridge should check that the carrier is reachable.
    pub check_carrier: bool,
    /// Whether a newer bridge has the same name, in which case this one must stop.
    pub replaced: bool,
    /// The first report of each call that the bridge must start, such as a callback. Nobody is connected to them.
    pub calls: Vec<CallReport>,
}

/// A WebRTC offer from an agent's browser to join a phone call, which a node forwards to the voice bridge.
#[derive(Debug, Serialize, Deserialize)]
pub struct DeskOffer {
    /// The conversation of the call to join.
    pub conversation: ConversationId,
    /// The agent who is joining the call.
    pub agent: AgentId,
    /// The browser's SDP offer.
    pub sdp: String,
}
