use routing::command::Value;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{FieldType, Resource};

/// The definition of a custom field on conversations, such as `order number`. Its name has at most 52 bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ConversationField {
    /// The type of the field's values.
    #[serde(default)]
    pub r#type: FieldType,
    /// The allowed values of a text field. Empty allows any text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 200)]
    pub choices: Vec<String>,
    /// An explanation of the field's purpose.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(max_length = 1000, example = "The order that the conversation is about.")]
    pub description: String,
}

impl ConversationField {
    /// Validates `value` against the field's type and choices. Returns an error message, or `None` if the value is valid.
    pub fn value_error(&self, value: &Value) -> Option<String> {
        self.r#type.value_error(&self.choices, value)
    }
}

impl Resource for ConversationField {
    const KIND: &'static str = "conversation_field";
    const STAFF_READABLE: bool = true;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        self.r#type.choices_error(&self.choices)
    }
}
