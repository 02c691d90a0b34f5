use routing::ids::{Channel, QueueId};
use routing::keys::RuleNumber;
use routing::resources::Needed;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Resource;

/// A data retention period for conversation content, measured from the start of the conversation.
///
/// A conversation uses the first rule, by name, that matches when it starts. A rule without queues or channels applies
/// to all other conversations, including those that started before the rule was created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RetentionRule {
    /// The number of days after which conversations are permanently erased. Open conversations are retained until they
    /// close.
    #[schema(minimum = 1, maximum = 36500, example = 90)]
    pub retention_days: u32,
    /// The queues in which a conversation must start for this rule to apply. Empty means all queues.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64)]
    pub queues: Vec<QueueId>,
    /// The channels to which this rule applies. Empty means all channels.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64)]
    pub channels: Vec<Channel>,
}

impl RetentionRule {
    /// Returns the number that identifies this retention rule within the IDs of the conversations that it applies to.
    /// The number is derived from `name`, except that a rule without queues or channels uses the default number.
    pub fn number(&self, name: &str) -> RuleNumber {
        match self.queues.is_empty() && self.channels.is_empty() {
            true => RuleNumber::default(),
            false => RuleNumber::named(name),
        }
    }

    /// Returns whether the rule applies to a conversation that starts in `queue` on `channel`.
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
