use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

/// The role of new members, what supervisors may change, and what notifications may send outside the application. It
/// uses the resource named `default`.
///
/// An omitted field depends on the workspace. One that was upgraded from release 1.0 keeps that release's behavior.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StaffPolicy {
    /// Whether a member who is added without a role gets `shared_inbox_agent` instead of `agent`. Defaults to `true`, or
    /// to `false` after an upgrade.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared_inbox: Option<bool>,
    /// Whether supervisors may change agents' queues, teams, skills and capacity without `members:write`. Defaults to
    /// `true`, or to `false` after an upgrade. Turning it on requires `members:write`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub supervisors_edit_agents: Option<bool>,
    /// Whether unread notifications are emailed to members. Defaults to `true`, or to `false` after an upgrade.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notification_emails: Option<bool>,
    /// Whether members' notification emails and push notifications show the customer, the subject and the start of the
    /// message. Defaults to `true`, or to `false` after an upgrade.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notification_content: Option<bool>,
}

impl StaffPolicy {
    /// The name of the resource that applies.
    pub const NAME: &str = "default";
}

impl Resource for StaffPolicy {
    const KIND: &'static str = "staff_policy";
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;
}
