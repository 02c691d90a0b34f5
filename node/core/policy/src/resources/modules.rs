use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

/// The optional modules that the web application shows. It uses the resource named `default`.
///
/// A module that is omitted is shown if the workspace uses it. Hiding a module stops nothing and changes no permission.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Modules {
    /// Whether to show phone lines, IVRs, call campaigns and the do-not-call list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phone: Option<bool>,
    /// Whether to show outbound message campaigns.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outbound: Option<bool>,
    /// Whether to show forecasts, staffing plans and schedules.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workforce: Option<bool>,
    /// Whether to show quality reviews.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quality: Option<bool>,
}

impl Modules {
    /// The name of the resource that applies.
    pub const NAME: &str = "default";
}

impl Resource for Modules {
    const KIND: &'static str = "modules";
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;
}
