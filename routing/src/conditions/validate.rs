//! Rejects conditions that are too large or that cannot mean what their author intended.

use super::{Condition, Conditions, Field, Operator};
use crate::ids::{AgentId, CustomerId, QueueId};
use crate::limits::PRIORITY_MAX;
use crate::payload::Value;

/// The maximum number of conditions in each of `all` and `any`.
const CONDITIONS_MAX: usize = 20;
/// The maximum number of values in one condition.
const VALUES_MAX: usize = 50;
/// The maximum length of a value or of a field's name, in bytes.
const TEXT_MAX_BYTES: usize = 256;
/// The maximum total length of all field names and values, in bytes.
const TOTAL_MAX_BYTES: usize = 4_096;

/// The place in which conditions are used, which determines the fields that they can test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Usage {
    /// A routing rule. It runs before the conversation has a queue, a priority or an assignee.
    RoutingRule,
    /// An SLA policy.
    Sla,
    /// An automation rule, which can test every field.
    Automation,
    /// A conversation list or saved view. The search index cannot match parts of a value or compare custom numbers.
    View,
}

impl Usage {
    fn supplies(self, field: &Field) -> bool {
        match field {
            Field::Channel | Field::Tag | Field::Company | Field::Contact => true,
            Field::Custom(_) | Field::Attribute(_) | Field::Trusted(_) => true,
            Field::Subject | Field::Email => self != Self::View,
            Field::Queue | Field::Priority | Field::Team => self != Self::RoutingRule,
            Field::Message => matches!(self, Self::RoutingRule | Self::Automation),
            Field::Status | Field::Assignee | Field::Rating | Field::Sla => {
                matches!(self, Self::Automation | Self::View)
            }
            Field::BusinessHours | Field::Event(_) => self == Self::Automation,
        }
    }

    fn noun(self) -> &'static str {
        match self {
            Self::RoutingRule => "a routing rule",
            Self::Sla => "an SLA policy",
            Self::Automation => "an automation rule",
            Self::View => "a view",
        }
    }
}

/// The reason why conditions are invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{path}: {message}")]
pub struct ConditionError {
    /// The location within the conditions, such as `all[0].values`.
    pub path: String,
    /// What is wrong.
    pub message: String,
}

impl ConditionError {
    /// Returns the location as a JSON pointer (RFC 6901), such as `/all/0/values`.
    pub fn pointer(&self) -> String {
        format!("/{}", self.path.replace(['[', '.'], "/").replace(']', ""))
    }
}

impl Conditions {
    /// Checks the conditions for use in `usage`. It does not check that the queues, agents or tags exist.
    ///
    /// # Errors
    /// Returns the first field that `usage` cannot supply, operator or value that does not suit its field, or exceeded
    /// size limit.
    pub fn validate(&self, usage: Usage) -> Result<(), ConditionError> {
        let mut bytes = 0;
        for (list, conditions) in [("all", &self.all), ("any", &self.any)] {
            for (index, condition) in conditions.iter().enumerate() {
                let error = |part: &str, message: String| ConditionError {
                    path: format!("{list}[{index}].{part}"),
                    message,
                };
                if index == CONDITIONS_MAX {
                    return Err(error(
                        "field",
                        format!("at most {CONDITIONS_MAX} conditions are allowed"),
                    ));
                }
                check_field(&condition.field, usage).map_err(|message| error("field", message))?;
                if !has_suitable_operator(condition, usage) {
                    let message = format!("{} cannot apply this operator to `{}`", usage.noun(), condition.field);
                    return Err(error("operator", message));
                }
                check_values(condition).map_err(|message| error("values", message))?;
                bytes += condition.field.to_string().len() + condition.values.iter().map(String::len).sum::<usize>();
                if bytes > TOTAL_MAX_BYTES {
                    return Err(error(
                        "values",
                        format!("the conditions exceed {TOTAL_MAX_BYTES} bytes in total"),
                    ));
                }
            }
        }
        Ok(())
    }
}

/// Returns the name of a field whose values can have any type.
fn custom_name(field: &Field) -> Option<&str> {
    match field {
        Field::Custom(name) | Field::Attribute(name) | Field::Trusted(name) | Field::Event(name) => Some(name),
        _ => None,
    }
}

fn is_numeric(operator: Operator) -> bool {
    matches!(
        operator,
        Operator::GreaterThan | Operator::AtLeast | Operator::LessThan | Operator::AtMost
    )
}

fn check_field(field: &Field, usage: Usage) -> Result<(), String> {
    if custom_name(field).is_some_and(|name| name.is_empty() || name.len() > TEXT_MAX_BYTES) {
        return Err(format!("the name must have 1 to {TEXT_MAX_BYTES} bytes"));
    }
    if let Field::Attribute(name) | Field::Trusted(name) = field
        && (name.starts_with("staff.") || name.starts_with("token."))
    {
        return Err("write the attribute's name without `staff.` or `token.`".to_owned());
    }
    match usage.supplies(field) {
        true => Ok(()),
        false => Err(format!("{} cannot test `{field}`", usage.noun())),
    }
}

fn has_suitable_operator(condition: &Condition, usage: Usage) -> bool {
    let field = &condition.field;
    let takes_any = custom_name(field).is_some() && usage != Usage::View;
    match condition.operator {
        Operator::Is | Operator::IsNot | Operator::IsSet | Operator::IsNotSet => true,
        operator if is_numeric(operator) => takes_any || matches!(field, Field::Priority | Field::Rating),
        _ => takes_any || matches!(field, Field::Subject | Field::Message | Field::Email),
    }
}

fn check_values(condition: &Condition) -> Result<(), String> {
    let takes_none = matches!(condition.operator, Operator::IsSet | Operator::IsNotSet);
    match condition.values.len() {
        1.. if takes_none => Err("this operator takes no values".to_owned()),
        0 if !takes_none => Err("at least one value is required".to_owned()),
        2.. if is_numeric(condition.operator) => Err("this operator takes one value".to_owned()),
        count if count > VALUES_MAX => Err(format!("at most {VALUES_MAX} values are allowed")),
        _ => condition
            .values
            .iter()
            .try_for_each(|value| check_value(condition, value)),
    }
}

fn check_value(condition: &Condition, value: &str) -> Result<(), String> {
    if value.is_empty() || value.len() > TEXT_MAX_BYTES {
        return Err(format!("a value must have 1 to {TEXT_MAX_BYTES} bytes"));
    }
    let require = |is_valid: bool, expected: &str| match is_valid {
        true => Ok(()),
        false => Err(format!("`{value}` is not {expected}")),
    };
    let one_of = |names: &[&str]| require(names.contains(&value), &format!("one of {}", names.join(", ")));
    let between = |min: u8, max: u8| {
        let is_valid = (min..=max).any(|number| number.to_string() == value);
        require(is_valid, &format!("a number from {min} to {max}"))
    };
    match condition.field {
        Field::Queue => require(value.parse::<QueueId>().is_ok(), "a queue ID"),
        Field::Assignee => require(value.parse::<AgentId>().is_ok(), "an agent ID"),
        Field::Company => require(CustomerId(value.to_owned()).is_company(), "a company ID"),
        Field::Priority => between(0, PRIORITY_MAX),
        Field::Rating => between(1, 5),
        Field::Status => one_of(&["open", "pending", "snoozed", "resolved"]),
        Field::BusinessHours => one_of(&["open", "closed"]),
        Field::Sla => one_of(&["on_track", "at_risk", "breached"]),
        _ => require(
            !is_numeric(condition.operator) || Value::number(value).is_some(),
            "a number",
        ),
    }
}
