use routing::ids::{Channel, QueueId};
use routing::settings::resources::BOT_KIND;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

/// A chatbot that follows a flow, runs an AI agent or calls your webhook. It acts as the agent of the same name, which the
/// server creates if the bot has `queues`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Bot {
    /// The name of the flow that the bot follows. Set exactly one of `flow`, `ai_agent` and `url`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub flow: Option<String>,
    /// The name of the AI agent that answers for the bot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub ai_agent: Option<String>,
    /// The webhook URL that receives customer messages and returns the bot's response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2000, example = "https://bot.example/turn")]
    pub url: Option<String>,
    /// The name of the secret (`whsec_…`) that signs webhook requests. Required with `url`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub secret: Option<String>,
    /// The queues in which the bot answers new conversations before human agents do, also outside business hours.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 60)]
    pub queues: Vec<QueueId>,
    /// The channels on which the bot answers in `queues`. Defaults to `web_chat`. An empty list means all text channels.
    #[serde(default = "channels")]
    #[schema(max_items = 32)]
    pub channels: Vec<String>,
    /// Whether the bot takes new conversations. If `false`, it only finishes those in progress. Defaults to `true`.
    #[serde(default = "enabled")]
    pub enabled: bool,
    /// The queue to which the bot hands off conversations, including when it fails. Defaults to the conversation's queue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handoff_queue: Option<QueueId>,
    /// The maximum time to wait for the bot's response, in milliseconds. After this timeout, the conversation is handed
    /// off to human agents.
    #[serde(default = "timeout_ms")]
    #[schema(minimum = 100, maximum = 300_000)]
    pub timeout_ms: u64,
    /// How long the bot waits for a customer's reply before it closes the conversation, in milliseconds.
    #[serde(default = "close_after_ms")]
    #[schema(minimum = 1000, maximum = 2_000_000_000)]
    pub close_after_ms: u64,
}

impl Bot {
    /// Returns whether the bot answers a new conversation in `queue` on `channel` before human agents do.
    pub fn answers(&self, queue: QueueId, channel: &Channel) -> bool {
        let has_channel = self.channels.is_empty() || self.channels.contains(&channel.0);
        let is_written = !channel.is_spoken() && channel.0 != Channel::VOICEMAIL;
        self.enabled && has_channel && is_written && self.queues.contains(&queue)
    }

    /// Returns whether both bots would answer some of the same conversations.
    pub fn overlaps(&self, other: &Self) -> bool {
        let shares_channel = self.channels.is_empty()
            || other.channels.is_empty()
            || self.channels.iter().any(|channel| other.channels.contains(channel));
        self.enabled && other.enabled && shares_channel && self.queues.iter().any(|queue| other.queues.contains(queue))
    }
}

fn channels() -> Vec<String> {
    vec![protocol::frames::web_chat().0]
}

fn enabled() -> bool {
    true
}

fn timeout_ms() -> u64 {
    20_000
}

fn close_after_ms() -> u64 {
    3 * 24 * 3_600_000
}

impl Resource for Bot {
    const KIND: &'static str = BOT_KIND;
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        if self.channels.iter().any(|name| Channel(name.clone()).is_spoken()) {
            return Some(("channels", "a bot cannot answer voice calls".to_owned()));
        }
        match (&self.flow, &self.ai_agent, &self.url, &self.secret) {
            (Some(_), None, None, None) | (None, Some(_), None, None) => None,
            (None, None, Some(url), Some(_)) => super::url::url_error(url).map(|message| ("url", message)),
            (None, None, Some(_), None) => Some(("secret", "a bot with a `url` must have a `secret`".to_owned())),
            _ => Some((
                "flow",
                "a bot must have exactly one of `flow`, `ai_agent`, or `url` with `secret`".to_owned(),
            )),
        }
    }
}
