//! Parses JSON into an [`Item`] tree in which each value records its JSON Pointer.

use std::fmt;

use protocol::json_pointer;
use protocol::limits::JSON_WHOLE_MAX;
use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};

use super::ValidationError;
use crate::toml_input::{Item, RawValue, Table};

/// Parses JSON into an [`Item`] tree for schema validation. Each value records its JSON Pointer, and duplicate keys are
/// marked.
///
/// # Errors
/// Returns an error with the line and column if `bytes` is not valid JSON.
pub fn json_tree(bytes: &[u8]) -> Result<Item, serde_json::Error> {
    let mut json = serde_json::Deserializer::from_slice(bytes);
    let item = Pointer(String::new()).deserialize(&mut json)?;
    json.end()?;
    Ok(item)
}

impl Item {
    /// Creates a validation error at this item's location.
    pub(crate) fn fault(
        &self,
        code: &'static str,
        wrong: impl Into<String>,
        right: impl Into<String>,
    ) -> ValidationError {
        ValidationError {
            line: self.line,
            path: self.path.clone(),
            code,
            wrong: wrong.into(),
            right: right.into(),
        }
    }

    /// Creates a `missing_field` error for `key` in this table.
    pub(crate) fn missing(&self, key: &str) -> ValidationError {
        let path = match (self.line, self.path.as_str()) {
            (0, path) => format!("{path}/{key}"),
            (_, "") => key.to_owned(),
            (_, path) => format!("{path}.{key}"),
        };
        let missing = self.fault("missing_field", format!("missing field `{key}`"), "");
        ValidationError { path, ..missing }
    }

    /// Returns the last segment of the item's path.
    pub(super) fn key(&self) -> &str {
        self.path.rsplit(['/', '.']).next().unwrap_or_default()
    }

    /// Returns the nested item at the path `keys`. If the path does not exist, returns the deepest item along it that
    /// does.
    pub(crate) fn at<'k>(&self, keys: impl IntoIterator<Item = &'k str>) -> &Self {
        let mut at = self;
        for key in keys {
            let below = match &at.value {
                RawValue::Table(table) => table
                    .get(key)
                    .or_else(|| table.get(key.strip_suffix("_ms")?))
                    .map(|(_, item)| item),
                RawValue::List(list) => key.parse::<usize>().ok().and_then(|index| list.get(index)),
                _ => None,
            };
            match below {
                Some(item) => at = item,
                None => break,
            }
        }
        at
    }
}

/// The length from which a location's start is elided. Every value stores its location, so deep nesting would otherwise
/// multiply the memory of a long list.
const POINTER_MAX_BYTES: usize = 200;

struct Pointer(String);

impl Pointer {
    fn below(&self, key: &str) -> Self {
        let short: String = key.chars().take(64).collect();
        let parent = if self.0.len() > POINTER_MAX_BYTES {
            "/…"
        } else {
            self.0.as_str()
        };
        Self([parent, "/", &json_pointer::escape(&short)].concat())
    }

    fn item(self, value: RawValue) -> Item {
        Item {
            line: 0,
            path: self.0,
            value,
        }
    }
}

impl<'de> DeserializeSeed<'de> for Pointer {
    type Value = Item;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Item, D::Error> {
        from.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Pointer {
    type Value = Item;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Item, E> {
        Ok(self.item(RawValue::Null))
    }

    fn visit_bool<E>(self, flag: bool) -> Result<Item, E> {
        Ok(self.item(RawValue::Flag(flag)))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Item, E> {
        Ok(self.item(RawValue::Integer(number)))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Item, E> {
        let whole = i64::try_from(number).map(RawValue::Integer);
        Ok(self.item(whole.unwrap_or_else(|_| RawValue::Float(number.to_string()))))
    }

    fn visit_f64<E>(self, number: f64) -> Result<Item, E> {
        // JSON Schema treats `2.0` as an integer.
        let whole = number.fract() == 0.0 && number.abs() <= JSON_WHOLE_MAX as f64;
        let raw = if whole {
            RawValue::Integer(number as i64)
        } else {
            RawValue::Float(number.to_string())
        };
        Ok(self.item(raw))
    }

    fn visit_str<E>(self, text: &str) -> Result<Item, E> {
        Ok(self.item(RawValue::Text(text.to_owned())))
    }

    fn visit_string<E>(self, text: String) -> Result<Item, E> {
        Ok(self.item(RawValue::Text(text)))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut from: A) -> Result<Item, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = from.next_element_seed(self.below(&list.len().to_string()))? {
            list.push(item);
        }
        Ok(self.item(RawValue::List(list)))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut from: A) -> Result<Item, A::Error> {
        let mut table = Table::new();
        while let Some(key) = from.next_key::<String>()? {
            let mut item = from.next_value_seed(self.below(&key))?;
            if table.contains_key(&key) {
                item.value = RawValue::Twice;
            }
            table.insert(key, (0, item));
        }
        Ok(self.item(RawValue::Table(table)))
    }
}
