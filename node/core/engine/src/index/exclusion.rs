//! The transcript entry that takes a rating out of the reports.

use routing::ids::AgentId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::feature_history::{Audience, EntryType};

/// Staff excluded the conversation's rating from reports, or included it again. The latest such entry applies, and only
/// staff see it.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct RatingExclusion {
    /// Whether the rating is excluded from now on.
    pub excluded: bool,
    /// The reason. Every exclusion has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The person who made the change. Absent for an API key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent: Option<AgentId>,
}

impl EntryType for RatingExclusion {
    const KIND: &'static str = "rating_exclusion";
    const AUDIENCE: Audience = Audience::Staff;
    const VERBATIM_FIELDS: &'static [&'static str] = &["agent"];
}
