use protocol::access::Permission;
use routing::conditions::{Conditions, Usage};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

/// A rule that adds a share of the resolved conversations to the queue of quality reviews.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SamplingRule {
    /// The title that reviewers see in the queue.
    #[schema(min_length = 1, max_length = 120, example = "Low ratings")]
    pub title: String,
    /// Whether the rule runs. It ignores whatever happened before it was enabled.
    #[serde(default = "enabled_by_default")]
    pub enabled: bool,
    /// The name of the `scorecard` resource to review the conversations with.
    #[schema(min_length = 1, max_length = 64)]
    pub scorecard: String,
    /// The conditions that a conversation must satisfy. They can test the same fields as a view.
    #[serde(default, skip_serializing_if = "Conditions::is_empty")]
    pub conditions: Conditions,
    /// The share of the matching conversations to select, in percent.
    #[schema(minimum = 1, maximum = 100)]
    pub percent: u8,
    /// The most conversations of one agent that the rule selects in a week, which starts on Monday at 00:00 UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 1000)]
    pub weekly_limit_per_agent: Option<u32>,
}

fn enabled_by_default() -> bool {
    true
}

impl Resource for SamplingRule {
    const KIND: &'static str = "sampling_rule";
    const WRITE_PERMISSION: Permission = Permission::QualityManage;
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn nested_error(&self) -> Option<(String, String)> {
        let error = self.conditions.validate(Usage::View).err()?;
        Some((format!("conditions{}", error.pointer()), error.message))
    }
}
