//! Refines the generated OpenAPI document so that it matches the server's validation exactly.
//!
//! This adds constraints that the Rust types do not express. It also names the schema of every enum variant, because
//! client generators cannot handle anonymous ones.

use policy::schema_reader::{complete, tag_of};
use serde_json::{Map, Value, json};

use super::schemas::{operations, operations_mut, reachable, reference, referenced_name};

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

/// The query parameters that a route requires, although they are optional in a type that it shares with other routes.
/// Each row has the end of the path, the parameter and, if there is only one, its valid value.
const REQUIRED_PARAMETERS: [(&str, &str, Option<&str>); 2] = [
    ("/workforce/adherence/intervals", "agent", None),
    ("/reports/agent-intervals", "report", Some("workload")),
];

/// Post-processes a generated OpenAPI document, adding the server's validation constraints and naming the schemas of
/// enum variants.
pub(super) fn refine(mut document: Value) -> Value {
    if let Some(integer) = document["components"]["schemas"]
        .as_object_mut()
        .and_then(|all| all.remove("u64"))
    {
        inline_u64(&mut document, &integer);
    }
    complete(&mut document);
    for (path, _, operation) in operations_mut(&mut document) {
        refine_parameters(operation);
        mark_required_parameter(path, operation);
        mark_binary_bodies(operation);
        if path == "/v1/canned-responses/files" {
            operation["requestBody"]["content"]["application/octet-stream"]["schema"]["minLength"] = json!(1);
        }
    }
    if let Some(schemas) = document["components"]["schemas"].as_object_mut() {
        extract_variant_schemas(schemas);
    }
    let bodies = operations(&document).map(|(.., operation)| &operation["requestBody"]);
    let in_requests = reachable(&document, bodies);
    let mut schemas = match document["components"]["schemas"].take() {
        Value::Object(schemas) => schemas,
        _ => Map::new(),
    };
    for name in in_requests {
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
    for (name, field) in [("Contract", "weekdays"), ("ShiftPreferences", "days_off")] {
        if let Some(schema) = schemas.get_mut(name) {
            let days = &mut schema["properties"][field];
            days["uniqueItems"] = json!(true);
            days["items"] = json!({"type": "integer", "format": "int32", "minimum": 1, "maximum": 7});
        }
    }
    if let Some(quiet_hours) = schemas.get_mut("QuietHours") {
        quiet_hours["properties"]["days"]["items"]["maximum"] = json!(6);
    }
    mark_optional_bodies(&mut document, &schemas);
    document["components"]["schemas"] = schemas.into();
    document
}

/// Replaces the references to `u64`, which utoipa turns into a named schema where a field uses a type alias.
fn inline_u64(value: &mut Value, integer: &Value) {
    let is_reference = referenced_name(value) == Some("u64");
    match value {
        Value::Object(keywords) if is_reference => {
            keywords.remove("$ref");
            keywords.extend(integer.as_object().cloned().unwrap_or_default());
        }
        Value::Object(members) => members.values_mut().for_each(|member| inline_u64(member, integer)),
        Value::Array(list) => list.iter_mut().for_each(|element| inline_u64(element, integer)),
        _ => {}
    }
}

/// Marks a request body as optional if it has no required fields. `PUT` bodies stay required, because they replace an
/// object.
fn mark_optional_bodies(document: &mut Value, schemas: &Map<String, Value>) {
    for (.., operation) in operations_mut(document).filter(|(_, method, _)| *method != "put") {
        let Some(body) = operation.get_mut("requestBody") else {
            continue;
        };
        let schema = referenced_name(&body["content"]["application/json"]["schema"]).and_then(|name| schemas.get(name));
        // The schema of a struct without fields has no `properties`.
        let is_struct = |schema: &Value| schema["properties"].is_object() || schema["additionalProperties"] == false;
        if schema.is_some_and(|schema| is_struct(schema) && schema.get("required").is_none()) {
            body["required"] = json!(false);
        }
    }
}

/// Gives the IDs in a path their schemas. A parameter that declares more than `String` keeps its own schema.
/// Also removes `null` from the types of optional headers, which clients would send as text.
fn refine_parameters(operation: &mut Value) {
    let parameters = operation.get_mut("parameters").and_then(Value::as_array_mut);
    for parameter in parameters.into_iter().flatten() {
        if parameter["in"] == "path"
            && parameter["schema"] == json!({"type": "string"})
            && let Some((_, id)) = ID_PARAMETERS.iter().find(|(name, _)| parameter["name"] == *name)
        {
            parameter["schema"] = reference(id);
        }
        if parameter["in"] == "header" && parameter["schema"]["type"][1] == "null" {
            parameter["schema"]["type"] = parameter["schema"]["type"][0].take();
        }
    }
}

fn mark_required_parameter(path: &str, operation: &mut Value) {
    let Some((_, name, only_value)) = REQUIRED_PARAMETERS.into_iter().find(|row| path.ends_with(row.0)) else {
        return;
    };
    let parameters = operation["parameters"].as_array_mut().into_iter().flatten();
    for parameter in parameters.filter(|parameter| parameter["name"] == name) {
        parameter["required"] = json!(true);
        if let Some(value) = only_value {
            parameter["schema"] = json!({"type": "string", "enum": [value]});
            parameter["description"] = json!(format!("Must be `{value}`."));
        }
    }
}

/// Describes `Vec<u8>` bodies as bytes. utoipa describes them as JSON arrays of integers.
fn mark_binary_bodies(value: &mut Value) {
    for (key, member) in value.as_object_mut().into_iter().flatten() {
        if !key.ends_with("json") && member["schema"]["items"]["type"] == "integer" {
            member["schema"] = json!({"type": "string", "format": "binary"});
        } else {
            mark_binary_bodies(member);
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
