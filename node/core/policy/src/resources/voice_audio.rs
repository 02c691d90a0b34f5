//! The settings for speech, voicemail and call recording.

use routing::ids::{Channel, QueueId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

/// How a caller consents to call recording.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RecordingConsent {
    /// The caller hears that the call is recorded.
    #[default]
    Notice,
    /// The call is recorded only if the caller presses 3.
    OptIn,
    /// The call is recorded unless the caller presses 3.
    OptOut,
}

/// When callers can leave a voicemail, and where it goes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct VoicemailSettings {
    /// Whether a call goes to voicemail if its queue is closed or full.
    pub when_unavailable: bool,
    /// The wait after which a call goes to voicemail, in milliseconds. If omitted, callers keep waiting.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1000, maximum = 86_400_000)]
    pub after_wait_ms: Option<u64>,
    /// Whether a waiting caller can press 2 to leave a voicemail.
    pub offer_in_queue: bool,
    /// The text of the greeting, which needs `speak_with`. If omitted, the bridge plays `voicemail-greeting.wav`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 1000)]
    pub greeting: Option<String>,
    /// The maximum length of a voicemail, in milliseconds.
    #[schema(minimum = 2000, maximum = 600_000)]
    pub length_max_ms: u64,
    /// The queue for voicemails. If omitted, a voicemail goes to the queue of its call.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue: Option<QueueId>,
    /// The number of days after which the audio of a new voicemail is deleted. If omitted, it is kept as long as its
    /// conversation.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 3650)]
    pub retention_days: Option<u32>,
}

impl Default for VoicemailSettings {
    fn default() -> Self {
        Self {
            when_unavailable: true,
            after_wait_ms: None,
            offer_in_queue: false,
            greeting: None,
            length_max_ms: 180_000,
            queue: None,
            retention_days: None,
        }
    }
}

/// Transcribes the voice messages that customers send in chats, messaging apps and email. Rules are checked in name
/// order, and the first that covers the channel applies. Calls and voicemails use their voice line's settings instead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TranscriptionRule {
    /// The name of the LLM provider that implements `/audio/transcriptions`.
    #[schema(min_length = 1, max_length = 64)]
    pub provider: String,
    /// The channels to which this rule applies. Empty means all channels.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64)]
    pub channels: Vec<Channel>,
    /// The spoken language, as an ISO 639 code. If omitted, the provider chooses it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 3, example = "en")]
    pub language: Option<String>,
    /// The maximum number of voice messages that this rule transcribes per UTC day.
    #[serde(default = "daily_limit")]
    #[schema(minimum = 1, maximum = 1_000_000)]
    pub daily_limit: u32,
}

fn daily_limit() -> u32 {
    1_000
}

impl Resource for TranscriptionRule {
    const KIND: &'static str = "transcription_rule";
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        language_error(self.language.as_deref())
    }
}

/// Checks the `language` field of a resource. Speech providers reject regional tags such as `en-US`.
pub(super) fn language_error(language: Option<&str>) -> Option<(&'static str, String)> {
    let code = language?;
    let is_valid = (2..=3).contains(&code.len()) && code.bytes().all(|byte| byte.is_ascii_lowercase());
    let message = format!("invalid language `{code}`; use an ISO 639 code, such as `en` or `ja`");
    (!is_valid).then_some(("language", message))
}
