//! CEL expressions over JSON values, used by channel accounts, integrations and flows to build requests and read
//! responses.

use std::collections::HashMap;
use std::sync::Arc;

use cel::objects::{Key, Map};
use serde_json::{Number, Value};

use crate::rules::{MeteredExpression, RuleError, compile_over, empty_context};

/// A compiled CEL (Common Expression Language) expression that maps JSON inputs to a JSON value.
#[derive(Debug)]
pub struct Mapping(MeteredExpression);

impl Mapping {
    /// Compiles an expression that may refer to the given `variables`.
    ///
    /// # Errors
    /// Returns an error if the expression has invalid syntax, uses an unknown variable or function, or exceeds the size
    /// and complexity limits.
    pub fn new(text: &str, variables: &[&str]) -> Result<Self, RuleError> {
        compile_over(text, variables).map(Self)
    }

    /// Returns whether the expression refers to the variable `name`.
    pub fn uses(&self, name: &str) -> bool {
        self.0.uses(name)
    }

    /// Evaluates the expression with the given variable names and values.
    ///
    /// # Errors
    /// Returns a message if evaluation fails, for example on a missing key, a type mismatch or an exceeded budget. The
    /// message omits the values, which may be customer data.
    pub fn of(&self, values: &[(&str, &Value)]) -> Result<Value, String> {
        let mut context = empty_context();
        // Each variable is a copy of its data.
        for (name, value) in values.iter().filter(|(name, _)| self.uses(name)) {
            context.add_variable_from_value(*name, into(value));
        }
        Ok(out_of(&self.0.evaluate(&context).map_err(|error| error.to_string())?))
    }

    /// Evaluates the expression to a string. `null` becomes `None`, and other non-string values are formatted as JSON.
    ///
    /// # Errors
    /// Returns a message if evaluation fails, as [`Self::of`] does.
    pub fn text(&self, values: &[(&str, &Value)]) -> Result<Option<String>, String> {
        Ok(match self.of(values)? {
            Value::String(text) => Some(text),
            Value::Null => None,
            other => Some(other.to_string()),
        })
    }
}

fn into(value: &Value) -> cel::Value {
    match value {
        Value::Null => cel::Value::Null,
        Value::Bool(truth) => cel::Value::Bool(*truth),
        Value::Number(number) => match (number.as_i64(), number.as_u64()) {
            (Some(number), _) => cel::Value::Int(number),
            (None, Some(number)) => cel::Value::UInt(number),
            (None, None) => cel::Value::Float(number.as_f64().unwrap_or_default()),
        },
        Value::String(text) => text.clone().into(),
        Value::Array(all) => cel::Value::List(Arc::new(all.iter().map(into).collect())),
        Value::Object(all) => {
            let all = all.iter().map(|(key, value)| (Key::from(key.clone()), into(value)));
            cel::Value::Map(Map {
                map: Arc::new(all.collect::<HashMap<_, _>>()),
            })
        }
    }
}

fn out_of(value: &cel::Value) -> Value {
    match value {
        cel::Value::Bool(truth) => Value::Bool(*truth),
        cel::Value::Int(number) => (*number).into(),
        cel::Value::UInt(number) => (*number).into(),
        cel::Value::Float(number) => Number::from_f64(*number).map_or(Value::Null, Value::Number),
        cel::Value::String(text) => Value::String(text.to_string()),
        cel::Value::List(all) => Value::Array(all.iter().map(out_of).collect()),
        cel::Value::Map(all) => {
            let name = |key: &Key| match key {
                Key::String(text) => text.to_string(),
                Key::Int(number) => number.to_string(),
                Key::Uint(number) => number.to_string(),
                Key::Bool(truth) => truth.to_string(),
            };
            Value::Object(all.map.iter().map(|(key, value)| (name(key), out_of(value))).collect())
        }
        _ => Value::Null,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn expressions_map_json_values() {
        let event = json!({ "from": { "id": 81_900_000_001_u64 }, "kinds": ["text", "photo"], "text": "納期は？" });
        let of = |text: &str| Mapping::new(text, &["event"]).unwrap().of(&[("event", &event)]);
        assert_eq!(of("event"), Ok(event.clone()));
        assert_eq!(of("string(event.from.id)"), Ok(json!("81900000001")));
        assert_eq!(
            of("{'to': event.from.id, 'messages': event.kinds.map(k, {'type': k})}"),
            Ok(json!({ "to": 81_900_000_001_u64, "messages": [{ "type": "text" }, { "type": "photo" }] }))
        );
        assert_eq!(of("has(event.photo) ? 1 : 0"), Ok(json!(0)));
        assert!(of("event.photo").is_err());
        let unknown = Mapping::new("even.text", &["event"]).unwrap_err().to_string();
        assert!(unknown.contains("did you mean `event`?"), "{unknown}");
    }

    #[test]
    fn an_evaluation_is_limited_in_bytes_and_steps() {
        let numbers = |count: u32| Vec::from_iter(0..count);
        let event = json!({ "text": "x".repeat(200_000), "few": numbers(1_500), "many": numbers(50_000) });
        let of = |text: &str| Mapping::new(text, &["event"]).unwrap().of(&[("event", &event)]);
        let chain = ["event.text"; 20].join(" + ");
        for text in [
            "event.few.map(n, event.text + string(n))",
            "event.few.map(n, [event])",
            "event.few.map(n, {'copy': event['text']})",
            "event.few.exists(n, event.text.contains('y')) || true",
            "event.many.all(n, event.missing || true)",
            "event.many.map(n, [[], []])",
            chain.as_str(),
        ] {
            let error = of(text).expect_err(text);
            assert!(error.contains("exceeded its limit"), "{text}: {error}");
        }
        // A lookup pays for what it finds, and each evaluation has its own budget.
        assert_eq!(of("size(event.few.map(n, event.few[n] + 1))"), Ok(json!(1_500)));
        assert_eq!(of("size(event.text + event.text)"), Ok(json!(400_000)));
    }
}
