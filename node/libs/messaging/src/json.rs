//! Lenient reading of JSON payloads.
//!
//! Services add fields and values without notice, and write IDs both as strings and as numbers. Adapters therefore read
//! each value separately, so that an unexpected detail costs only that detail.

use protocol::messaging::LabeledValue;
use serde_json::Value;

/// Accessors that return nothing for a value of the wrong type. Combine them with indexing: `event["from"]["id"].text()`.
pub(crate) trait Lenient {
    /// Returns a nonempty string, or a number as text.
    fn text(&self) -> Option<String>;

    /// Returns a nonnegative integer, which may be written as a string.
    fn integer(&self) -> Option<u64>;

    /// Returns the items of an array.
    fn list(&self) -> &[Value];

    /// Returns every string, number and boolean within the value, labeled with its path, such as `address.city`. The
    /// scalars of an array are joined by commas.
    fn fields(&self) -> Vec<LabeledValue>;
}

impl Lenient for Value {
    fn text(&self) -> Option<String> {
        match self {
            Self::String(text) if !text.is_empty() => Some(text.clone()),
            Self::Number(number) => Some(number.to_string()),
            _ => None,
        }
    }

    fn integer(&self) -> Option<u64> {
        self.as_u64().or_else(|| self.as_str()?.parse().ok())
    }

    fn list(&self) -> &[Value] {
        self.as_array().map_or(&[], Vec::as_slice)
    }

    fn fields(&self) -> Vec<LabeledValue> {
        let mut fields = Vec::new();
        collect(self, "", &mut fields);
        fields
    }
}

fn collect(value: &Value, path: &str, fields: &mut Vec<LabeledValue>) {
    match value {
        Value::Object(object) => {
            for (key, value) in object {
                let separator = if path.is_empty() { "" } else { "." };
                collect(value, &format!("{path}{separator}{key}"), fields);
            }
        }
        Value::Array(items) => items.iter().for_each(|item| collect(item, path, fields)),
        scalar => {
            let Some(value) = scalar.text().or_else(|| scalar.as_bool().map(|flag| flag.to_string())) else {
                return;
            };
            match fields.last_mut() {
                Some(last) if last.label == path => last.value += &format!(", {value}"),
                _ => fields.push(LabeledValue {
                    label: path.to_owned(),
                    value,
                }),
            }
        }
    }
}

/// Describes an event for a notice: its kind, followed by its values.
pub(crate) fn describe(kind: &str, event: &Value) -> String {
    let fields = event.fields().into_iter().map(|field| match field.label.is_empty() {
        true => field.value,
        false => format!("{}: {}", field.label, field.value),
    });
    match fields.collect::<Vec<_>>().join(", ") {
        values if values.is_empty() => kind.to_owned(),
        values => format!("{kind} ({values})"),
    }
}

/// Returns a copy of an object without the given keys. Any other value is copied as it is.
pub(crate) fn without(value: &Value, keys: &[&str]) -> Value {
    let mut value = value.clone();
    if let Some(object) = value.as_object_mut() {
        object.retain(|key, _| !keys.contains(&key.as_str()));
    }
    value
}
