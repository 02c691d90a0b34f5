//! Lenient deserialization of the values that help desks write.

use std::collections::HashMap;
use std::fmt;

use anyhow::Result;
use routing::ids::Millis;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Deserializes `value`, treating members that are null or an empty string as absent. An error names the field.
pub(super) fn parse<T: DeserializeOwned>(mut value: Value) -> Result<T> {
    remove_blanks(&mut value);
    Ok(serde_path_to_error::deserialize(value)?)
}

fn remove_blanks(value: &mut Value) {
    match value {
        Value::Object(members) => members.retain(|_, member| {
            remove_blanks(member);
            !member.is_null() && *member != ""
        }),
        Value::Array(elements) => elements.iter_mut().for_each(remove_blanks),
        _ => {}
    }
}

/// An ID, written as a number or a string.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
#[serde(try_from = "Value")]
pub(super) struct Id(pub(super) String);

impl Id {
    /// Returns the `id` of an object, or else its `uuid`.
    pub(super) fn of(object: &Value) -> Option<Self> {
        Self::deserialize(object.get("id").or(object.get("uuid"))?).ok()
    }
}

impl TryFrom<Value> for Id {
    type Error = &'static str;

    fn try_from(value: Value) -> Result<Self, Self::Error> {
        match value {
            Value::String(text) => Ok(Self(text)),
            Value::Number(number) => Ok(Self(number.to_string())),
            _ => Err("expected a number or a string"),
        }
    }
}

impl fmt::Display for Id {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

/// A time in Unix milliseconds, written as Unix seconds or in RFC 3339. A time without an offset is in UTC.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(try_from = "Value")]
pub(super) struct Time(pub(super) Millis);

impl TryFrom<Value> for Time {
    type Error = String;

    fn try_from(value: Value) -> Result<Self, String> {
        let time: Option<jiff::Timestamp> = match &value {
            Value::String(text) => text.parse().or_else(|_| format!("{text}Z").parse()).ok(),
            other => other
                .as_f64()
                .and_then(|seconds| jiff::Timestamp::from_millisecond((seconds * 1e3) as i64).ok()),
        };
        let ms = time.and_then(|time| time.as_millisecond().try_into().ok());
        ms.map(Self).ok_or_else(|| format!("{value} is not a time since 1970"))
    }
}

/// An object of which only the ID and name matter.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Named {
    pub(super) id: Id,
    pub(super) name: String,
}

pub(super) fn names_by_id(objects: Vec<Named>) -> HashMap<Id, String> {
    objects.into_iter().map(|object| (object.id, object.name)).collect()
}
