//! Reads the JSON of a rich message, with errors that name a field and never quote its value.

use serde_json::{Map, Value};

use super::schema::RichMessage;

/// The fields whose value is a struct.
const OBJECTS: [&str; 5] = ["slots", "options", "cart", "answer", "template"];

pub(super) fn read(text: &str) -> Result<RichMessage, String> {
    let object: Map<String, Value> = serde_json::from_str(text).map_err(|_| "`text` must contain a JSON object")?;
    // A derived implementation accepts an array in place of a struct, which clients would not understand.
    for (name, value) in &object {
        let is_misplaced = value.is_array() && OBJECTS.contains(&name.as_str());
        if let Some(rest) = is_misplaced.then(String::new).or_else(|| misplaced(value)) {
            return Err(format!("`{name:.64}{rest:.64}` has the wrong type"));
        }
    }
    let mut json = serde_json::Deserializer::from_str(text);
    serde_path_to_error::deserialize(&mut json).map_err(|error| {
        let (path, cause) = (error.path().to_string(), error.inner().to_string());
        let field = cause.split('`').nth(1).unwrap_or_default();
        if cause.starts_with("missing field") {
            format!("`{path}.{field}` is required")
        } else if cause.starts_with("duplicate field") {
            format!("`{field}` occurs twice")
        } else if cause.starts_with("unknown field") {
            format!("`{path:.96}` is not a known field")
        } else if cause.starts_with("unknown variant") {
            format!("`{path}` must be text, textarea, email, tel, number, date, time, url or checkbox")
        } else {
            format!("`{path:.96}` has the wrong type or is out of range")
        }
    })
}

/// Returns the relative path of the first array in an array, or of a `type` that is written as an object.
fn misplaced(value: &Value) -> Option<String> {
    match value {
        Value::Array(items) => items.iter().enumerate().find_map(|(index, item)| {
            let rest = item.is_array().then(String::new).or_else(|| misplaced(item))?;
            Some(format!("[{index}]{rest}"))
        }),
        Value::Object(fields) => fields.iter().find_map(|(name, field)| {
            let is_misplaced = name == "type" && field.is_object();
            let rest = is_misplaced.then(String::new).or_else(|| misplaced(field))?;
            Some(format!(".{name}{rest}"))
        }),
        _ => None,
    }
}
