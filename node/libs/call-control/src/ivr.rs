//! The messages with which a bridge takes a caller through an IVR (interactive voice response).
//!
//! A call has no conversation while it is in the IVR. The bridge holds its state, so any node can run the next turn.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::CallReport;

/// A request for the next turn of an IVR. It can contain sensitive digits.
#[derive(Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct IvrRequest {
    /// The call.
    pub call: CallReport,
    /// The `state` of the previous turn, or `null` for the first turn.
    pub state: Option<String>,
    /// The keys that the caller pressed, without the terminator.
    pub keys: Option<String>,
    /// The caller's spoken answer, as a WAV file in Base64.
    pub speech: Option<String>,
    /// Whether the bridge has reached its limit of open callbacks.
    pub callbacks_full: bool,
}

/// One turn of an IVR: the prompts to play, and what to do afterward.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct IvrTurn {
    /// The opaque state of the flow. It can contain sensitive digits, and must not be stored or logged.
    pub state: String,
    /// Whether to discard the keys that the caller has typed ahead.
    pub discard_keys: bool,
    /// The prompts, in order.
    pub prompts: Vec<IvrPrompt>,
    /// What to do after the prompts.
    pub next: IvrNext,
}

/// Something that a bridge plays to a caller.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum IvrPrompt {
    /// Audio that the bridge downloads from a node.
    Audio {
        /// The audio to download.
        source: PromptSource,
        /// Whether the audio plays in full even if the caller presses a key.
        uninterruptible: bool,
        /// The bridge's sound to play if the audio is unavailable.
        fallback: Option<String>,
    },
    /// One of the bridge's sounds. It is skipped if the file does not exist.
    Sound {
        /// The file name, without `.wav`.
        name: String,
    },
    /// The bridge's announcement of a queue position and a wait.
    QueueStatus {
        /// The position, starting at 1.
        position: u64,
        /// The estimated wait in milliseconds, or `null` if there is no estimate.
        wait_ms: Option<u64>,
    },
}

/// The source of a prompt's audio.
#[derive(Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct PromptSource {
    /// The name of an IVR recording.
    pub recording: Option<String>,
    /// The text to synthesize if the recording is not given or does not exist.
    pub text: Option<String>,
    /// The language code, which selects the voice.
    pub language: String,
    /// Whether the text contains values of one call. Such audio is not cached.
    pub personalized: bool,
}

/// What a bridge does after the prompts of a turn.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum IvrNext {
    /// Request the next turn while the prompts play.
    Continue,
    /// Collect the caller's answer.
    Collect {
        /// How the caller answers.
        input: IvrInput,
    },
    /// Report the result. The call continues in a queue or in voicemail.
    Leave,
    /// Report the result, and that the caller wants a callback.
    Callback,
    /// Report the result. The call ends without a further announcement.
    End,
}

/// How a bridge collects an answer.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
pub struct IvrInput {
    /// How long the caller has to start answering after the prompts, in milliseconds.
    pub timeout_ms: u64,
    /// The pause that ends a sequence of keys, in milliseconds.
    pub digit_timeout_ms: u64,
    /// The number of keys at which the answer is complete.
    pub max_digits: u8,
    /// The key that ends the answer.
    #[schema(value_type = Option<String>)]
    pub terminator: Option<char>,
    /// Whether the caller can answer by speaking.
    pub speech: bool,
    /// Whether the digits are sensitive, so that surplus ones must not answer the next question.
    pub sensitive: bool,
}

/// How a call left the IVR.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct IvrResult {
    /// The `state` of the last turn, or `null` if no turn succeeded.
    pub state: Option<String>,
    /// Whether the caller hung up in the IVR.
    pub hung_up: bool,
    /// Whether a prompt could not be played since the caller's last answer.
    pub prompt_failed: bool,
}

impl fmt::Debug for IvrResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("IvrResult")
            .field("hung_up", &self.hung_up)
            .field("prompt_failed", &self.prompt_failed)
            .finish_non_exhaustive()
    }
}
