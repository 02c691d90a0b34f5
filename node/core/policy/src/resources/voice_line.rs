use serde::{Deserialize, Serialize};
use text::phone::Country;
use utoipa::ToSchema;

use super::destinations::{is_allowed, is_blocked, prefix_error};
use super::voice_audio::{RecordingConsent, VoicemailSettings, language_error};
use super::voice_outbound::OutboundCalling;
use super::voice_trunk::SipTrunk;
use super::{Ivr, Resource, ResourceScope, StaffFields};

/// A phone line served by one or more `kaiwa bridge` processes. Its calls become conversations on the `voice` channel.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct VoiceLine {
    /// The name of the `secret` resource that the voice bridge and the server nodes use to authenticate each other.
    #[schema(min_length = 1, max_length = 64)]
    pub secret: String,
    /// The default country for phone numbers without a country calling code, as an ISO 3166 code (`JP`) or a calling
    /// code (`81`).
    #[schema(min_length = 1, max_length = 3, example = "JP")]
    pub country: String,
    /// The URL at which nodes reach a bridge that was started without `--url`, to connect agents' browsers to calls.
    #[schema(min_length = 1, max_length = 2000, example = "http://10.0.0.9:7600")]
    pub bridge_url: String,
    /// The connection to the carrier. If it is set, bridges also check that the carrier is reachable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trunk: Option<SipTrunk>,
    /// The prefixes of the phone numbers that the line may dial, for any purpose: outbound calls, callbacks, external
    /// transfers, test calls and agents' phones. Empty allows none. Leave out expensive destinations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 256, example = json!(["+8190", "+813"]))]
    pub allowed_destinations: Vec<String>,
    /// The prefixes that are excluded from `allowed_destinations`, such as premium-rate ranges.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 256, example = json!(["+1900"]))]
    pub blocked_destinations: Vec<String>,
    /// The number of outbound calls, callbacks, external transfers and test calls that the line may dial per day. Resets
    /// at midnight UTC. The default is 200 per agent of the workspace and at least 1,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(maximum = 100_000_000)]
    pub calls_per_day: Option<u32>,
    /// Whether customers at allowed destinations are offered callbacks.
    #[serde(default = "callbacks")]
    pub callbacks: bool,
    /// The settings for calls that agents place. If omitted, agents cannot dial out on this line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outbound: Option<OutboundCalling>,
    /// The IVR that answers calls. If omitted, calls enter a queue immediately.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ivr: Option<Ivr>,
    /// The interval between announcements to a waiting caller, in milliseconds.
    #[serde(default = "announce_every_ms")]
    #[schema(minimum = 1000, maximum = 3_600_000)]
    pub announce_every_ms: u64,
    /// The custom SIP headers of an inbound call that become conversation attributes: `User-to-User`, and names that
    /// start with `X-`. A trailing `*` matches any ending. The default is all of them.
    #[serde(default = "sip_headers")]
    #[schema(max_items = 24, example = json!(["X-Account-Id", "X-Campaign-*"]))]
    pub sip_headers: Vec<String>,
    /// Whether calls are recorded and stored as files of the conversation. Callers are notified of the recording.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub record: bool,
    /// How callers consent to the recording.
    #[serde(default)]
    pub recording_consent: RecordingConsent,
    /// The number of days after which the audio of a new call recording is deleted. If omitted, it is kept as long as
    /// its conversation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 3650)]
    pub recording_retention_days: Option<u32>,
    /// The voicemail settings. If omitted, only a flow can send a call to voicemail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub voicemail: Option<VoicemailSettings>,
    /// The name of the LLM provider that synthesizes speech with `/audio/speech`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub speak_with: Option<String>,
    /// The provider's name for the voice of synthesized speech. The default is `alloy`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 200)]
    pub voice: Option<String>,
    /// The language that callers speak, as an ISO 639 code. If omitted, the provider chooses it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 3, example = "en")]
    pub language: Option<String>,
    /// The name of the LLM provider that transcribes recordings, voicemails and spoken answers with
    /// `/audio/transcriptions`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub transcribe_with: Option<String>,
}

impl VoiceLine {
    /// Returns whether the line may dial `number`, which must be in E.164 format. Every call to the carrier must pass
    /// this check.
    pub fn may_dial(&self, number: &str) -> bool {
        is_allowed(&self.allowed_destinations, number) && !is_blocked(&self.blocked_destinations, number)
    }

    /// Returns whether a customer can ask to be called back at the E.164 `number`.
    pub fn may_call_back(&self, number: &str) -> bool {
        self.callbacks && self.may_dial(number)
    }
}

fn callbacks() -> bool {
    true
}

fn sip_headers() -> Vec<String> {
    vec!["X-*".to_owned(), "User-to-User".to_owned()]
}

fn is_custom_header(pattern: &str) -> bool {
    let name = pattern.strip_suffix('*').unwrap_or(pattern).to_ascii_lowercase();
    let is_token = name.len() <= 60 && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
    is_token && (name.starts_with("x-") || name == "user-to-user")
}

fn announce_every_ms() -> u64 {
    45_000
}

impl Resource for VoiceLine {
    const KIND: &'static str = "voice_line";
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        if let Err(error) = self.country.parse::<Country>() {
            return Some(("country", error.to_string()));
        }
        if let Some(wrong) = self.sip_headers.iter().find(|pattern| !is_custom_header(pattern)) {
            return Some((
                "sip_headers",
                format!("invalid header `{wrong}`; use `User-to-User` or a name that starts with `X-`"),
            ));
        }
        if let Some(error) = self.trunk.as_ref().and_then(SipTrunk::validation_error) {
            return Some(error);
        }
        let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        let mut dialed = self.ivr.iter().flat_map(|ivr| ivr.numbers.keys());
        if let Some(wrong) = dialed.find(|number| !is_digits(number.trim_start_matches('+'))) {
            return Some((
                "ivr/numbers",
                format!("invalid number `{wrong}`; use E.164 format, such as +81312345678"),
            ));
        }
        let prefixes = prefix_error("allowed_destinations", &self.allowed_destinations);
        if let Some(error) = prefixes.or_else(|| prefix_error("blocked_destinations", &self.blocked_destinations)) {
            return Some(error);
        }
        if let Some(error) = self.outbound.as_ref().and_then(OutboundCalling::validation_error) {
            return Some(error);
        }
        if let Some(error) = language_error(self.language.as_deref()) {
            return Some(error);
        }
        if self.speak_with.is_none() && self.voicemail.as_ref().is_some_and(|it| it.greeting.is_some()) {
            return Some(("voicemail/greeting", "a text greeting requires `speak_with`".to_owned()));
        }
        super::url::url_error(&self.bridge_url).map(|right| ("bridge_url", right))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_blocked_prefix_may_include_the_trunk_prefix() {
        let line: VoiceLine = serde_json::from_value(serde_json::json!({
            "secret": "line", "country": "US", "bridge_url": "http://127.0.0.1:9",
            "allowed_destinations": ["+44", "+39", "+7"], "blocked_destinations": ["+4409", "+3903", "+784"],
        }))
        .unwrap();
        assert!(!line.may_dial("+449012345678"));
        assert!(line.may_dial("+442079460123"));
        // Italy's 0 and Russia's 8 are part of these area codes.
        assert!(!line.may_dial("+390301234567"));
        assert!(line.may_dial("+393123456789"));
        assert!(!line.may_dial("+78431234567"));
        assert!(line.may_dial("+74951234567"));
    }
}
