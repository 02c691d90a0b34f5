use protocol::access::Permission;
use routing::ids::{Channel, Millis, QueueId};
use routing::platform::keys::RuleNumber;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

/// The step in which a rule's cutoff time advances, in milliseconds (one hour).
const STEP_MS: Millis = 3_600_000;
const DAY_MS: Millis = 24 * STEP_MS;

/// A data retention period for conversation content, measured from the start of the conversation.
///
/// When a conversation starts, the rules are checked in name order and the first match applies. A rule without queues
/// or channels is the default for all other conversations, including those that started before it was created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RetentionRule {
    /// The number of days after which conversations are permanently erased. Open conversations are retained until they
    /// close.
    #[schema(minimum = 1, maximum = 36500, example = 90)]
    pub retention_days: u32,
    /// Limits the rule to conversations that start in these queues. Empty means all queues.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64)]
    pub queues: Vec<QueueId>,
    /// The channels to which this rule applies. Empty means all channels.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64)]
    pub channels: Vec<Channel>,
}

impl RetentionRule {
    /// Returns this rule's number, which is embedded in conversation IDs to record their retention rule.
    ///
    /// The number is derived from `name`. A rule without queues or channels uses the default number instead.
    pub fn number(&self, name: &str) -> RuleNumber {
        match self.queues.is_empty() && self.channels.is_empty() {
            true => RuleNumber::default(),
            false => RuleNumber::named(name),
        }
    }

    /// Returns the start time before which conversations have expired at `now_ms`. It advances on the hour.
    pub fn cutoff_ms(&self, now_ms: Millis) -> Millis {
        now_ms.saturating_sub(Millis::from(self.retention_days) * DAY_MS) / STEP_MS * STEP_MS
    }

    /// Returns the first time at which a conversation that started at `started_at_ms` is before the cutoff.
    pub fn expires_at_ms(&self, started_at_ms: Millis) -> Millis {
        (started_at_ms / STEP_MS + 1) * STEP_MS + Millis::from(self.retention_days) * DAY_MS
    }

    /// Returns whether the rule applies to a conversation that starts in `queue` on `channel`.
    pub fn fits(&self, queue: Option<&QueueId>, channel: &Channel) -> bool {
        (self.queues.is_empty() || queue.is_some_and(|queue| self.queues.contains(queue)))
            && (self.channels.is_empty() || self.channels.contains(channel))
    }
}

impl Resource for RetentionRule {
    const KIND: &'static str = "retention_rule";
    const WRITE_PERMISSION: Permission = Permission::DataErase;
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;
}
