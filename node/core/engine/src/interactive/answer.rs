//! Matches a customer's answer with the message that asked.

use std::collections::BTreeMap;

use jiff::civil::{Date, Time};
use routing::conversation::rich::{RichAnswer, RichField, RichFieldType, RichMessage, RichOptions, is_web_link};

use super::plain::choices;

/// The maximum length of a form field's value, in characters.
const VALUE_MAX_CHARS: usize = 2_000;

/// Returns an answer as readable text, or the reason why `question` does not allow it.
pub(crate) fn describe(question: &RichMessage, answer: &RichAnswer) -> Result<String, String> {
    match question.form.is_empty() {
        true => describe_selection(question, &answer.values),
        false => describe_form(&question.form, &answer.fields),
    }
}

fn describe_selection(question: &RichMessage, values: &[String]) -> Result<String, String> {
    let mut offered = choices(question);
    if offered.is_empty() {
        return Err("`answer.to` must be the sequence number of a message that asks a question".to_owned());
    }
    let (min, max) = question.options.as_ref().map_or((1, 1), RichOptions::limits);
    if !(min..=max).contains(&values.len()) {
        return Err(format!(
            "`answer.values` must have at least {min} and at most {max} items"
        ));
    }
    let mut labels = Vec::new();
    for (index, value) in values.iter().enumerate() {
        let Some(position) = offered.iter().position(|choice| choice.value == value.as_str()) else {
            return Err(format!("`answer.values[{index}]` is unknown, unavailable or repeated"));
        };
        labels.push(offered.swap_remove(position).label);
    }
    let text = labels.join(", ");
    Ok(match &question.slots {
        Some(slots) => format!("{text} ({})", slots.time_zone),
        None => text,
    })
}

fn describe_form(form: &[RichField], values: &BTreeMap<String, String>) -> Result<String, String> {
    if values.is_empty() {
        return Err("`answer.fields` is required for a form".to_owned());
    }
    if let Some(name) = values.keys().find(|name| form.iter().all(|field| field.name != **name)) {
        return Err(format!("`answer.fields.{name:.64}` is not a field of the form"));
    }
    let mut lines = Vec::new();
    for field in form {
        let invalid = |rule: &str| format!("`answer.fields.{}` {rule}", field.name);
        match values.get(&field.name) {
            Some(value) => {
                check_value(field, value).map_err(invalid)?;
                // The indent keeps a further line from passing for another field.
                let shown = match field.r#type {
                    Some(RichFieldType::Checkbox) => "✓".to_owned(),
                    _ => value.replace('\n', "\n  "),
                };
                lines.push(format!("{}: {shown}", field.label()));
            }
            None if field.required => return Err(invalid("is required")),
            None => {}
        }
    }
    Ok(lines.join("\n"))
}

fn check_value(field: &RichField, value: &str) -> Result<(), &'static str> {
    if value.trim().is_empty() || value.chars().count() > VALUE_MAX_CHARS {
        return Err("must have 1 to 2,000 characters");
    }
    let kind = field.r#type.unwrap_or(RichFieldType::Text);
    if kind != RichFieldType::Textarea && value.contains(['\n', '\r']) {
        return Err("must be a single line");
    }
    let (is_valid, rule) = match kind {
        RichFieldType::Text | RichFieldType::Textarea => (
            field.choices.is_empty() || field.choices.iter().any(|choice| choice == value),
            "must be one of the field's choices",
        ),
        RichFieldType::Email => {
            let (local, domain) = value.split_once('@').unwrap_or_default();
            let is_valid = !local.is_empty() && !domain.is_empty() && !value.contains(char::is_whitespace);
            (is_valid, "must be an email address")
        }
        RichFieldType::Tel => (value.matches(char::is_numeric).count() >= 3, "must be a phone number"),
        RichFieldType::Number => (value.parse::<f64>().is_ok_and(f64::is_finite), "must be a number"),
        RichFieldType::Date => (
            value.len() == 10 && value.parse::<Date>().is_ok(),
            "must be a date, as YYYY-MM-DD",
        ),
        RichFieldType::Time => (
            value.len() == 5 && Time::strptime("%H:%M", value).is_ok(),
            "must be a time, as HH:MM",
        ),
        RichFieldType::Url => (is_web_link(value), "must be an HTTP or HTTPS URL"),
        RichFieldType::Checkbox => (value == "true", "must be \"true\" or absent"),
    };
    if is_valid { Ok(()) } else { Err(rule) }
}

/// Returns the values that typed text selects: a label, or labels separated by commas.
pub(super) fn recognize(question: &RichMessage, text: &str) -> Option<Vec<String>> {
    let offered = choices(question);
    let find = |typed: &str| -> Option<String> {
        let typed = typed.trim().to_lowercase();
        let mut by_label = offered.iter().filter(|choice| choice.label.to_lowercase() == typed);
        let choice = by_label.next()?;
        by_label.next().is_none().then(|| choice.value.to_owned())
    };
    let values = match find(text) {
        Some(value) => vec![value],
        None => text
            .split([',', '、', '\n'])
            .take(offered.len() + 1)
            .map(find)
            .collect::<Option<Vec<_>>>()?,
    };
    describe_selection(question, &values).is_ok().then_some(values)
}
