//! Messages about call recording and voicemail.

use routing::ids::{ConversationId, QueueId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::CallReport;

/// The conditions under which the voice bridge records a call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RecordingPlan {
    /// Whether the caller must consent by pressing a key.
    pub opt_in: bool,
    /// Whether the caller can refuse by pressing a key.
    pub opt_out: bool,
    /// Whether staff have paused the recording.
    pub paused: bool,
}

/// Whether the voice bridge is recording a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RecordingState {
    /// The call is recorded while the caller talks to an agent.
    On,
    /// Staff have paused the recording.
    Paused,
    /// The caller has not consented.
    Off,
}

/// What a caller hears before the voicemail tone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum VoicemailGreeting {
    /// Nothing, because an IVR flow has played its own prompt.
    None,
    /// The bridge's sound file.
    Sound,
    /// The voice line's text, synthesized by a node. The sound file replaces it if that fails.
    Speech,
}

/// The instruction to record a voicemail and then end the call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct VoicemailPlan {
    /// What the caller hears before the tone.
    pub greeting: VoicemailGreeting,
    /// The maximum length of the voicemail, in milliseconds.
    pub length_max_ms: u64,
    /// The queue for the voicemail, or `null` if the routing rules choose it.
    pub queue: Option<QueueId>,
}

/// The voice bridge's request to start the conversation of a recorded voicemail.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewVoicemail {
    /// The call in which the voicemail was left.
    pub call: CallReport,
    /// The `queue` of the voicemail plan.
    #[serde(default)]
    pub queue: Option<QueueId>,
}

/// The conversation to which the voice bridge uploads a voicemail's audio.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
pub struct StartedVoicemail {
    /// The ID of the conversation.
    pub conversation: ConversationId,
}
