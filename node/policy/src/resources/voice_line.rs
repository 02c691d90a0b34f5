use routing::resources::Needed;
use serde::{Deserialize, Serialize};
use text::phone::Country;
use utoipa::ToSchema;

use super::{LlmProvider, Resource, Secret, id_of};

/// A phone line served by one `kaiwa bridge` process. Its calls become conversations on the `voice` channel.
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
    /// The voice bridge's URL. Server nodes use it to connect agents who take calls in the browser.
    #[schema(min_length = 1, max_length = 2000, example = "http://10.0.0.9:7600")]
    pub bridge_url: String,
    /// The phone number prefixes that are allowed for callbacks. Empty disables callbacks. Caller IDs can be spoofed,
    /// so exclude expensive destinations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64, example = json!(["+8190", "+813"]))]
    pub callback_prefixes: Vec<String>,
    /// The interval between announcements to a waiting caller, in milliseconds.
    #[serde(default = "announce_every_ms")]
    #[schema(minimum = 1000, maximum = 3_600_000)]
    pub announce_every_ms: u64,
    /// Whether calls are recorded and stored as files of the conversation. Callers are notified of the recording.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub record: bool,
    /// The name of the LLM provider that writes a transcript of each recording.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub transcribe_with: Option<String>,
}

fn announce_every_ms() -> u64 {
    45_000
}

impl Resource for VoiceLine {
    const KIND: &'static str = "voice_line";

    fn needs(&self) -> Vec<Needed> {
        let model = self.transcribe_with.as_deref().map(id_of::<LlmProvider>);
        let all = model.into_iter().chain([id_of::<Secret>(&self.secret)]);
        all.map(Needed::Resource).collect()
    }

    fn validation_error(&self) -> Option<(&'static str, String)> {
        let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        if let Err(error) = self.country.parse::<Country>() {
            return Some(("country", error.to_string()));
        }
        let mut prefixes = self.callback_prefixes.iter();
        if let Some(wrong) = prefixes.find(|prefix| !prefix.strip_prefix('+').is_some_and(is_digits)) {
            return Some((
                "callback_prefixes",
                format!("invalid prefix `{wrong}`; use `+` followed by digits, such as +8190"),
            ));
        }
        if self.transcribe_with.is_some() && !self.record {
            return Some(("transcribe_with", "transcription requires `record = true`".to_owned()));
        }
        super::webhook::url_error(&self.bridge_url).map(|right| ("bridge_url", right))
    }
}
