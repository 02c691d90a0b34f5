//! Translates the conditions of a view into the index's filters.
//!
//! A field that the index has no filter for is stored as a property. Its terms come from the same [`Facts`] as the
//! evaluator reads, so a condition means the same in a view as in a rule.

use std::collections::BTreeSet;

use routing::command::{STAFF_ATTRIBUTES, TOKEN_ATTRIBUTES, Value};
use routing::conditions::{Condition, Conditions, Fact, Facts, Field, Operator, fold_case};
use routing::event::ConversationView;
use routing::ids::{Channel, CustomerId};
use routing::limits::PRIORITY_MAX;
use search::Filter;

use super::properties::{STATUS, TEAM, is};

/// The prefix of the names of these properties.
pub(super) const PREFIX: &str = "condition.";
/// The term of every field that has a value.
const PRESENT: &str = "set";

fn text_term(text: &str) -> String {
    format!("text:{}", fold_case(text))
}

fn number_term(number: &Value) -> Option<String> {
    match number {
        Value::Number(number) => Some(format!("number:{number}")),
        Value::Decimal(number) => Some(format!("number:{number}")),
        Value::Text(_) | Value::Bool(_) => None,
    }
}

fn terms(facts: &Facts<'_>, field: &Field) -> Vec<String> {
    let mut terms = Vec::new();
    // Only tags have several values, and they have a filter of their own.
    facts.any(field, |fact| {
        terms.push(PRESENT.to_owned());
        terms.extend(match fact {
            _ if *field == Field::Tag => None,
            Fact::Id(text) | Fact::Text(text) => Some(text_term(text)),
            Fact::Number(number) => number_term(&number),
            Fact::Opaque => None,
        });
        true
    });
    terms
}

/// Returns the properties to store in a conversation's document, as (name, value).
pub(super) fn properties(view: &ConversationView) -> Vec<(String, String)> {
    let names = view.attributes.keys().map(|name| {
        let bare = name
            .strip_prefix(STAFF_ATTRIBUTES)
            .or(name.strip_prefix(TOKEN_ATTRIBUTES));
        bare.unwrap_or(name)
    });
    let mut fields = vec![Field::Tag, Field::Company, Field::Rating, Field::Sla];
    fields.extend(view.fields().map(|(name, _)| Field::Custom(name.to_owned())));
    for name in names.collect::<BTreeSet<&str>>() {
        fields.extend([Field::Attribute(name.to_owned()), Field::Trusted(name.to_owned())]);
    }
    let (facts, mut all) = (view.facts(), Vec::new());
    for field in &fields {
        all.extend(
            terms(&facts, field)
                .into_iter()
                .map(|term| (format!("{PREFIX}{field}"), term)),
        );
    }
    all
}

/// Returns whether [`properties`] contains `(name, term)`.
pub(super) fn has_property(view: &ConversationView, name: &str, term: &str) -> bool {
    let field = name
        .strip_prefix(PREFIX)
        .and_then(|name| Field::try_from(name.to_owned()).ok());
    field.is_some_and(|field| terms(&view.facts(), &field).iter().any(|stored| stored == term))
}

/// Returns the filter for conditions that are valid for [`routing::conditions::Usage::View`].
pub(super) fn filter(conditions: &Conditions) -> Filter {
    let mut all: Vec<Filter> = conditions.all.iter().map(translate).collect();
    if !conditions.any.is_empty() {
        all.push(Filter::Or(conditions.any.iter().map(translate).collect()));
    }
    Filter::And(all)
}

fn property(field: &Field, term: impl ToString) -> Filter {
    is(&format!("{PREFIX}{field}"), term)
}

fn translate(condition: &Condition) -> Filter {
    let field = &condition.field;
    let positive = match condition.operator {
        Operator::IsSet | Operator::IsNotSet => match field {
            Field::Channel | Field::Contact | Field::Priority | Field::Status => Filter::All,
            Field::Queue => Filter::HasQueue,
            Field::Assignee => Filter::HasAssignee,
            Field::Team => Filter::Not(Box::new(is(TEAM, ""))),
            _ => property(field, PRESENT),
        },
        Operator::Is | Operator::IsNot => {
            Filter::Or(condition.values.iter().flat_map(|value| equal(field, value)).collect())
        }
        // Priorities and ratings have so few values that a range is a list.
        _ => {
            let accepted = (0..=PRIORITY_MAX).filter(|number| {
                condition.matches(&Facts {
                    priority: Some(*number),
                    rating: Some(*number),
                    ..Facts::default()
                })
            });
            Filter::Or(accepted.flat_map(|number| equal(field, &number.to_string())).collect())
        }
    };
    match condition.operator.is_negative() {
        true => Filter::Not(Box::new(positive)),
        false => positive,
    }
}

/// Returns filters of which one matches if `field` equals `value`.
fn equal(field: &Field, value: &str) -> Vec<Filter> {
    match field {
        Field::Channel => vec![Filter::Channel(Channel(value.to_owned()))],
        Field::Contact => vec![Filter::Customer(CustomerId(value.to_owned()))],
        Field::Tag => vec![Filter::Tag(value.to_owned())],
        Field::Status => vec![is(STATUS, value)],
        Field::Team => vec![is(TEAM, value)],
        Field::Queue => Vec::from_iter(value.parse().map(Filter::Queue)),
        Field::Assignee => Vec::from_iter(value.parse().map(Filter::Assignee)),
        Field::Priority => Vec::from_iter(value.parse().map(Filter::Priority)),
        _ => {
            let number = Value::number(value).as_ref().and_then(number_term);
            number
                .into_iter()
                .chain([text_term(value)])
                .map(|term| property(field, term))
                .collect()
        }
    }
}
