use routing::conditions::{Conditions, Field, Usage};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

/// A group of contacts that is defined by conditions. A widget and its proactive messages can target it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ContactSegment {
    /// The title that staff see.
    #[schema(min_length = 1, max_length = 120, example = "Gold customers")]
    pub title: String,
    /// The conditions that a contact must satisfy. They can test `contact` (not set for an anonymous visitor),
    /// `company`, `email`, `field.NAME` (a contact field) and `trusted.NAME` (an attribute in the customer's token).
    #[serde(default, skip_serializing_if = "Conditions::is_empty")]
    pub conditions: Conditions,
}

impl Resource for ContactSegment {
    const KIND: &'static str = "segment";
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn nested_error(&self) -> Option<(String, String)> {
        for (list, conditions) in [("all", &self.conditions.all), ("any", &self.conditions.any)] {
            if let Some(index) = conditions
                .iter()
                .position(|condition| !describes_contact(&condition.field))
            {
                let message = "a segment can test only contact, company, email, field.NAME and trusted.NAME";
                return Some((format!("conditions/{list}/{index}/field"), message.to_owned()));
            }
        }
        // These fields take the same operators and values as in a routing rule.
        let error = self.conditions.validate(Usage::RoutingRule).err()?;
        Some((format!("conditions{}", error.pointer()), error.message))
    }
}

fn describes_contact(field: &Field) -> bool {
    matches!(
        field,
        Field::Contact | Field::Company | Field::Email | Field::Custom(_) | Field::Trusted(_)
    )
}
