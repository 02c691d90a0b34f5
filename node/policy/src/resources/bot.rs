use routing::ids::QueueId;
use routing::resources::{BOT_KIND, Needed};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Flow, Resource, Secret, id_of};

/// A chatbot that follows a scripted flow or calls your webhook. Each bot needs an agent with the same name and the
/// attribute `bot = true`. That agent determines the bot's queues and capacity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Bot {
    /// The name of the flow that the bot follows. Set either this or `url`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub flow: Option<String>,
    /// The webhook URL that receives customer messages and returns the bot's response. Set either this or `flow`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2000, example = "https://bot.example/turn")]
    pub url: Option<String>,
    /// The name of the secret (`whsec_…`) that signs webhook requests. Required with `url`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub secret: Option<String>,
    /// The queue to which the bot hands off conversations, including when the bot fails.
    pub handoff_queue: QueueId,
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

fn timeout_ms() -> u64 {
    20_000
}

fn close_after_ms() -> u64 {
    3 * 24 * 3_600_000
}

impl Resource for Bot {
    const KIND: &'static str = BOT_KIND;

    fn needs(&self) -> Vec<Needed> {
        let named = [
            self.flow.as_deref().map(id_of::<Flow>),
            self.secret.as_deref().map(id_of::<Secret>),
        ];
        let named = named.into_iter().flatten().map(Needed::Resource);
        named.chain([Needed::Queue(self.handoff_queue)]).collect()
    }

    fn validation_error(&self) -> Option<(&'static str, String)> {
        match (&self.flow, &self.url, &self.secret) {
            (Some(_), None, None) => None,
            (None, Some(url), Some(_)) => super::webhook::url_error(url).map(|right| ("url", right)),
            (None, Some(_), None) => Some(("secret", "a bot with a `url` must have a `secret`".to_owned())),
            _ => Some((
                "flow",
                "a bot must have either `flow`, or both `url` and `secret`".to_owned(),
            )),
        }
    }
}
