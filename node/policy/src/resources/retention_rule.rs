use routing::ids::{Channel, QueueId};
use routing::keys::RuleNumber;
use routing::resources::Needed;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Resource;

/// How long what people say in conversations is kept, from when these began. A conversation is kept by the first rule, by name, that fits it
/// when it begins; the rule that names neither queues nor channels keeps all others, those from before it included.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RetentionRule {
    /// After so many days they are forgotten, for good. Conversations that are still open are kept until they are over.
    #[schema(minimum = 1, maximum = 36500, example = 90)]
    pub retention_days: u32,
    /// Those that begin in these queues; in all, if none is named.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64)]
    pub queues: Vec<QueueId>,
    /// Those of these channels; of all, if none is named.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64)]
    pub channels: Vec<Channel>,
}

impl RetentionRule {
    /// In the ids of conversations that it keeps.
    pub fn number(&self, name: &str) -> RuleNumber {
        match self.queues.is_empty() && self.channels.is_empty() {
            true => RuleNumber::default(),
            false => RuleNumber::named(name),
        }
    }

    /// Whether it keeps what begins so.
    pub fn fits(&self, queue: Option<&QueueId>, channel: &Channel) -> bool {
        (self.queues.is_empty() || queue.is_some_and(|queue| self.queues.contains(queue)))
            && (self.channels.is_empty() || self.channels.contains(channel))
    }
}

impl Resource for RetentionRule {
    const KIND: &'static str = "retention_rule";

    fn needs(&self) -> Vec<Needed> {
        self.queues.iter().copied().map(Needed::Queue).collect()
    }
}
