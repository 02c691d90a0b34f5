//! Derives the extensible form of the OpenAPI document, which also allows what later versions may send.
//!
//! Generated clients fail on an enum value or a union variant that their schemas exclude, so without this form every
//! new kind of entry would be a breaking change. Schemas that only requests use stay strict.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::schemas::{elements, members, operations_mut, outputs, reference, referenced_name};

/// Returns a copy of `strict` in which everything that a client receives allows unknown fields, values and variants.
pub(super) fn from_strict(strict: &Value) -> Value {
    let known = &strict["components"]["schemas"];
    let enums = members(known).filter(|(_, schema)| schema["enum"].is_array());
    let enums: BTreeSet<&str> = enums.map(|(name, _)| name.as_str()).collect();
    let mut document = strict.clone();
    let schemas = &mut document["components"]["schemas"];
    // An enum itself stays closed, so that generators give it a named type. Its uses are opened instead.
    for name in outputs(strict).iter().filter(|name| !enums.contains(name.as_str())) {
        let unknown_name = format!("{name}Unknown");
        allow_unknown_values(&mut schemas[name], &enums);
        if let Some(unknown) = unknown_variant(name, known) {
            add_variant(&mut schemas[name], reference(&unknown_name));
            schemas[unknown_name] = unknown;
        }
    }
    for (.., operation) in operations_mut(&mut document) {
        // The strict schema describes one line, so a generated client could send only one.
        if let Some(lines) = operation.pointer_mut("/requestBody/content/application~1x-ndjson") {
            *lines = json!({"schema": {"type": "string", "format": "binary"}, "x-itemSchema": lines["schema"]});
        }
    }
    document
}

/// Allows additional fields in every object of `schema`, and any string in place of an enum.
fn allow_unknown_values(schema: &mut Value, enums: &BTreeSet<&str>) {
    // An inline enum with one value is the tag of a variant.
    let is_enum =
        referenced_name(schema).is_some_and(|name| enums.contains(name)) || elements(&schema["enum"]).len() > 1;
    match schema {
        Value::Object(keywords) if is_enum => {
            let annotations = ["description", "default"].map(|keyword| keywords.remove_entry(keyword));
            let known = std::mem::replace(keywords, annotations.into_iter().flatten().collect());
            keywords.insert("anyOf".to_owned(), json!([known, {"type": "string"}]));
        }
        Value::Object(keywords) => {
            keywords.retain(|keyword, value| keyword != "additionalProperties" || *value != false);
            keywords
                .values_mut()
                .for_each(|inner| allow_unknown_values(inner, enums));
        }
        Value::Array(list) => list.iter_mut().for_each(|inner| allow_unknown_values(inner, enums)),
        _ => {}
    }
}

/// Returns the schema of the variants that later versions add to the named schema, if it is a union of objects.
fn unknown_variant(name: &str, schemas: &Value) -> Option<Value> {
    let union = &schemas[name];
    let mut variants = elements(&union["oneOf"]).iter().filter_map(referenced_name);
    variants.find(|variant| schemas[variant]["type"] == "object")?;
    let tag = union["discriminator"]["propertyName"].as_str();
    let mut unknown = match tag {
        // A consumer needs the `id` of an event that it skips.
        Some(_) if name == "Event" => schemas["FeedEvent"].clone(),
        Some(tag) => json!({"type": "object", "required": [tag]}),
        None => json!({"type": "object"}),
    };
    if let Some(tag) = tag {
        let known = Vec::from_iter(members(&union["discriminator"]["mapping"]).map(|(value, _)| value));
        unknown["properties"][tag] = json!({"type": "string", "not": {"enum": known}});
    }
    unknown["description"] = json!("A variant that was added in a later version of the API.");
    Some(unknown)
}

/// Adds the `unknown` variant last, because generated parsers try the variants in order.
fn add_variant(union: &mut Value, unknown: Value) {
    let mut variants = elements(&union["oneOf"]).to_vec();
    variants.push(unknown.clone());
    if let Some(discriminator) = union.get_mut("discriminator") {
        // With a mapping, TypeScript generators give the tag a literal type, so that the other variants still narrow.
        discriminator["mapping"]["unknown"] = unknown["$ref"].clone();
        union["oneOf"] = variants.into();
    } else if let Some(keywords) = union.as_object_mut() {
        // Without a tag, a variant that has no fields is a string, and the unknown variants overlap the known ones.
        variants.push(json!({"type": "string"}));
        keywords.remove("oneOf");
        keywords.insert("anyOf".to_owned(), variants.into());
    }
}
