use routing::ids::QueueId;
use routing::resources::{BOT_KIND, Needed};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Flow, Resource, Secret, id_of};

/// A bot that the cluster runs: a flow, or a program of yours that is called by webhook. It works as the agent of the same name, who needs the
/// attribute `bot = true` and has its queues and capacity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Bot {
    /// The name of the flow that it follows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub flow: Option<String>,
    /// Or: where your program is called with what the customer says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2000, example = "https://bot.example/turn")]
    pub url: Option<String>,
    /// The name of the secret (`whsec_…`) with which those calls are signed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub secret: Option<String>,
    /// The queue to which it hands over, also when it fails.
    pub handoff_queue: QueueId,
    /// A conversation goes to people when the bot has no answer within so long.
    #[serde(default = "timeout_ms")]
    #[schema(minimum = 100, maximum = 300_000)]
    pub timeout_ms: u64,
    /// It closes a conversation in which the customer has not answered for so long.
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
            _ => Some((
                "flow",
                "a bot has either a `flow`, or a `url` and a `secret`".to_owned(),
            )),
        }
    }
}
