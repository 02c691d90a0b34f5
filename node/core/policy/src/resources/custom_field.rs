use std::borrow::Cow;

use routing::command::Value;
use routing::helpdesk::CONVERSATION_FIELD_KIND;
use serde::{Deserialize, Serialize};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

use super::{Resource, ResourceScope, StaffFields};

/// The definition of a custom field on contacts or conversations, such as `plan` or `order number`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CustomField {
    /// The type of the field's values.
    #[serde(default)]
    pub r#type: FieldType,
    /// The allowed values of a text field. Empty allows any text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 200)]
    pub choices: Vec<String>,
    /// An explanation of the field's purpose.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(max_length = 1000, example = "The customer's subscription plan.")]
    pub description: String,
    /// Whether a person must fill in the field before they resolve a conversation. Only conversation fields can be
    /// required. `true` needs log version 2.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub required: bool,
}

/// The type of a custom field.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum FieldType {
    /// A string.
    #[default]
    Text,
    /// An integer or decimal number.
    Number,
    /// A boolean: `true` or `false`.
    Bool,
}

impl CustomField {
    /// Validates `value` against the field's type and choices. Returns an error message, or `None` if the value is valid.
    pub fn value_error(&self, value: &Value) -> Option<String> {
        let choices = &self.choices;
        let fits = match value {
            Value::Text(_) => self.r#type == FieldType::Text,
            Value::Number(_) | Value::Decimal(_) => self.r#type == FieldType::Number,
            Value::Bool(_) => self.r#type == FieldType::Bool,
        };
        match value {
            _ if !fits => Some(match self.r#type {
                FieldType::Text => "expected a string".to_owned(),
                FieldType::Number => "expected a number".to_owned(),
                FieldType::Bool => "expected `true` or `false`".to_owned(),
            }),
            Value::Text(text) if !choices.is_empty() && !choices.contains(text) => {
                Some(format!("expected one of: {}", choices.join(", ")))
            }
            _ => None,
        }
    }
}

/// Defines a resource kind whose body and schema are those of [`CustomField`].
macro_rules! field_kind {
    ($(#[$doc:meta])* $name:ident, $kind:expr) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub CustomField);

        impl PartialSchema for $name {
            fn schema() -> RefOr<Schema> {
                CustomField::schema()
            }
        }

        impl ToSchema for $name {
            fn name() -> Cow<'static, str> {
                CustomField::name()
            }

            fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
                CustomField::schemas(schemas);
            }
        }

        impl Resource for $name {
            const KIND: &'static str = $kind;
            const SCOPE: ResourceScope = ResourceScope::Workspace;
            const STAFF_FIELDS: StaffFields = StaffFields::All;

            fn validation_error(&self) -> Option<(&'static str, String)> {
                if self.0.required && Self::KIND != CONVERSATION_FIELD_KIND {
                    return Some(("required", "only conversation fields can be required".to_owned()));
                }
                let is_invalid = self.0.r#type != FieldType::Text && !self.0.choices.is_empty();
                is_invalid.then(|| ("choices", "`choices` is allowed only for fields of type `text`".to_owned()))
            }
        }
    };
}

field_kind! {
    /// A custom field on contacts.
    CustomerField, "customer_field"
}

field_kind! {
    /// A custom field on conversations.
    ConversationField, CONVERSATION_FIELD_KIND
}
