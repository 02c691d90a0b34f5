use protocol::access::Permission;
use routing::ids::Millis;
use routing::settings::resources::{RETENTION_POLICY_KIND, RETENTION_POLICY_NAME};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

const DAY_MS: Millis = 86_400_000;

/// The retention periods of contacts and of report data. A workspace has one policy, which must be named `default`.
/// Conversations have their own periods, in `retention_rule` resources.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RetentionPolicy {
    /// The number of days without a new conversation or an edit after which a contact is permanently erased. A contact is
    /// kept as long as any of its conversations is. Omit it to keep contacts indefinitely.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 36500, example = 730)]
    pub contact_days: Option<u32>,
    /// The number of days after which KPIs, agents' status history, feedback and quality reviews are permanently removed.
    /// Omit it to set no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 36500, example = 1095)]
    pub report_days: Option<u32>,
}

impl RetentionPolicy {
    /// The name of the policy.
    pub const NAME: &str = RETENTION_POLICY_NAME;

    /// Returns the time before which a contact's last activity must be for it to have expired at `now_ms`.
    pub fn contact_cutoff_ms(self, now_ms: Millis) -> Option<Millis> {
        self.contact_days
            .map(|days| now_ms.saturating_sub(Millis::from(days) * DAY_MS))
    }

    /// Returns the start of the first UTC day whose report data has not expired at `now_ms`.
    pub fn report_cutoff_ms(self, now_ms: Millis) -> Option<Millis> {
        self.report_days
            .map(|days| (now_ms / DAY_MS).saturating_sub(Millis::from(days)) * DAY_MS)
    }
}

impl Resource for RetentionPolicy {
    const KIND: &'static str = RETENTION_POLICY_KIND;
    const WRITE_PERMISSION: Permission = Permission::DataErase;
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;
}
