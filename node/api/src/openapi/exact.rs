//! Refines the generated OpenAPI document so that it matches the server's validation exactly.
//!
//! This adds constraints that the Rust types do not express. It also names the schema of every enum variant, because
//! client generators cannot handle anonymous ones.

use std::collections::BTreeSet;

use policy::schema_reader::{complete, tag_of};
use serde_json::{Map, Value, json};

/// The path parameters that are IDs, each with the name of its schema.
const ID_PARAMETERS: [(&str, &str); 8] = [
    ("tenant", "TenantId"),
    ("conversation", "ConversationId"),
    ("agent", "AgentId"),
    ("queue", "QueueId"),
    ("calendar", "CalendarId"),
    ("file", "FileId"),
    ("api_key", "ApiKeyId"),
    ("session", "SessionId"),
];

pub(super) fn reference(name: &str) -> Value {
    json!({"$ref": format!("#/components/schemas/{name}")})
}

/// Post-processes a generated OpenAPI document, adding the server's validation constraints and naming the schemas of
/// enum variants.
pub(super) fn refine(mut document: Value) -> Value {
    complete(&mut document);
    parameters(&mut document);
    let mut schemas = match document["components"]["schemas"].take() {
        Value::Object(schemas) => schemas,
        _ => Map::new(),
    };
    extract_variant_schemas(&mut schemas);
    for name in request_schemas(&document, &schemas) {
        if let Some(schema) = schemas.get_mut(&name)
            && schema["properties"].is_object()
            // CloudEvents allows any extension attribute.
            && name != "CloudEvent"
        {
            schema["additionalProperties"] = json!(false);
        }
    }
    // `#[schema]` cannot constrain the items of a list.
    if let Some(login) = schemas.get_mut("Login") {
        login["properties"]["agents"]["items"] = json!({"type": "string", "minLength": 1, "maxLength": 2048});
    }
    mark_optional_bodies(&mut document, &schemas);
    document["components"]["schemas"] = schemas.into();
    document
}

/// Returns every operation with its HTTP method.
fn operations(document: &mut Value) -> impl Iterator<Item = (&String, &mut Value)> {
    let paths = document["paths"].as_object_mut().into_iter().flatten();
    paths.flat_map(|(_, item)| item.as_object_mut().into_iter().flatten())
}

/// Marks a request body as optional if it has no required fields. `PUT` bodies stay required, because they replace an
/// object.
fn mark_optional_bodies(document: &mut Value, schemas: &Map<String, Value>) {
    for (_, operation) in operations(document).filter(|(method, _)| *method != "put") {
        let Some(body) = operation.get_mut("requestBody") else {
            continue;
        };
        let mut named = Vec::new();
        collect_references(&body["content"]["application/json"]["schema"], &mut named);
        let schema = named.first().and_then(|name| schemas.get(name));
        // The schema of a struct without fields has no `properties`.
        let is_struct = |schema: &Value| schema["properties"].is_object() || schema["additionalProperties"] == false;
        if schema.is_some_and(|schema| is_struct(schema) && schema.get("required").is_none()) {
            body["required"] = json!(false);
        }
    }
}

fn parameters(document: &mut Value) {
    let parameters = operations(document).flat_map(|(_, operation)| {
        operation
            .get_mut("parameters")
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten()
    });
    for parameter in parameters {
        let name = parameter["name"].as_str().unwrap_or_default();
        let of_path = parameter["in"] == "path";
        let id = ID_PARAMETERS
            .iter()
            .find(|(known, _)| of_path && *known == name)
            .map(|(_, id)| reference(id));
        let schema = match name {
            "kid" => Some(json!({"type": "string", "pattern": "^[A-Za-z0-9._-]{1,64}$"})),
            "skill" => Some(json!({"type": "string", "minLength": 1, "maxLength": 64})),
            "node" | "shard" if of_path => Some(json!({"type": "integer", "minimum": 1, "maximum": u32::MAX})),
            _ => id,
        };
        if let Some(schema) = schema {
            parameter["schema"] = schema;
        }
    }
}

/// Moves the inline schema of each enum variant that is a JSON object into a named component, such as
/// `EntryContentMessage` for `EntryContent`. The `unknown` variant, a placeholder for values from newer versions, is
/// dropped.
fn extract_variant_schemas(schemas: &mut Map<String, Value>) {
    let mut made = Map::new();
    for (name, schema) in schemas.iter_mut() {
        let Some(forms) = schema.get_mut("oneOf").and_then(Value::as_array_mut) else {
            continue;
        };
        forms.retain(|form| form["properties"]["kind"]["enum"][0] != "unknown");
        let (mut tag, mut tagged) = (None, Map::new());
        for form in forms {
            let Some(word) = variant_name(form) else { continue };
            let part = format!("{name}{}", pascal_case(&word));
            if let Some((key, _)) = tag_of(form) {
                tag = Some(key.to_owned());
                tagged.insert(word.clone(), json!(format!("#/components/schemas/{part}")));
            }
            let inner = form.get_mut("properties").and_then(|all| all.get_mut(&word));
            if let Some(inner) = inner.filter(|inner| inner["properties"].is_object()) {
                let inner_name = format!("{part}Fields");
                made.insert(inner_name.clone(), std::mem::replace(inner, reference(&inner_name)));
            }
            made.insert(part.clone(), std::mem::replace(form, reference(&part)));
        }
        if let Some(tag) = tag {
            schema["discriminator"] = json!({"propertyName": tag, "mapping": tagged});
        }
    }
    schemas.extend(made);
}

/// Returns the name of the enum variant that a schema describes. This is the value of its tag property or, if it has no
/// tag, the name of its only property.
fn variant_name(form: &Value) -> Option<String> {
    let first = || form["properties"].as_object()?.keys().next().map(String::as_str);
    tag_of(form).map(|(_, word)| word).or_else(first).map(str::to_owned)
}

pub(super) fn pascal_case(word: &str) -> String {
    let capital = |part: &str| part[..1].to_uppercase() + &part[1..];
    word.split(['_', '.'])
        .filter(|part| !part.is_empty())
        .map(capital)
        .collect()
}

/// Returns the names of the schemas that request bodies use, directly or indirectly.
fn request_schemas(document: &Value, schemas: &Map<String, Value>) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let mut open = Vec::new();
    let paths = document["paths"].as_object().into_iter().flatten();
    let operations = paths.flat_map(|(_, item)| item.as_object().into_iter().flatten());
    operations.for_each(|(_, operation)| collect_references(&operation["requestBody"], &mut open));
    while let Some(name) = open.pop() {
        if found.insert(name.clone()) {
            collect_references(&schemas[&name], &mut open);
        }
    }
    found
}

fn collect_references(value: &Value, found: &mut Vec<String>) {
    match value {
        Value::Object(fields) => {
            let name = fields.get("$ref").and_then(|to| to.as_str()?.rsplit('/').next());
            found.extend(name.map(str::to_owned));
            fields.values().for_each(|value| collect_references(value, found));
        }
        Value::Array(list) => list.iter().for_each(|value| collect_references(value, found)),
        _ => {}
    }
}
