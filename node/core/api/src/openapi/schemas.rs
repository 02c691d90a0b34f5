//! Helpers that read an OpenAPI document as JSON.

use std::collections::BTreeSet;

use serde_json::{Value, json};

const SCHEMA_PREFIX: &str = "#/components/schemas/";

/// Returns a reference to the named schema.
pub(super) fn reference(name: &str) -> Value {
    json!({"$ref": format!("{SCHEMA_PREFIX}{name}")})
}

/// Returns the name of the schema that `value` refers to, if it is a reference.
pub fn referenced_name(value: &Value) -> Option<&str> {
    value["$ref"].as_str()?.strip_prefix(SCHEMA_PREFIX)
}

/// Returns the members of an object, or nothing for any other value.
pub fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Returns the elements of an array, or nothing for any other value.
pub fn elements(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

/// Returns the path, lowercase method and definition of every operation.
pub fn operations(document: &Value) -> impl Iterator<Item = (&String, &String, &Value)> {
    let paths = members(&document["paths"]);
    paths.flat_map(|(path, item)| members(item).map(move |(method, operation)| (path, method, operation)))
}

/// Like [`operations`], but with mutable definitions.
pub(super) fn operations_mut(document: &mut Value) -> impl Iterator<Item = (&String, &String, &mut Value)> {
    let paths = document["paths"].as_object_mut().into_iter().flatten();
    paths.flat_map(|(path, item)| {
        let methods = item.as_object_mut().into_iter().flatten();
        methods.map(move |(method, operation)| (path, method, operation))
    })
}

/// Returns the name and definition of every request that a node sends: its webhooks and callbacks.
pub fn outgoing_requests(document: &Value) -> impl Iterator<Item = (&String, &Value)> {
    let callbacks = operations(document).flat_map(|(.., operation)| members(&operation["callbacks"]));
    let callbacks = callbacks.flat_map(|(name, urls)| members(urls).map(move |(_, item)| (name, item)));
    members(&document["webhooks"])
        .chain(callbacks)
        .map(|(name, item)| (name, &item["post"]))
}

/// Returns the names of the schemas that `roots` use, directly or indirectly.
pub(super) fn reachable<'a>(document: &'a Value, roots: impl IntoIterator<Item = &'a Value>) -> BTreeSet<String> {
    let (mut found, mut pending) = (BTreeSet::new(), Vec::from_iter(roots));
    while let Some(value) = pending.pop() {
        if let Some(name) = referenced_name(value)
            && found.insert(name.to_owned())
        {
            pending.push(&document["components"]["schemas"][name]);
        }
        pending.extend(members(value).map(|(_, member)| member).chain(elements(value)));
    }
    found
}

/// Returns the names of the schemas that clients send in requests and frames.
pub fn inputs(document: &Value) -> BTreeSet<String> {
    let requests = operations(document).flat_map(|(.., each)| [&each["parameters"], &each["requestBody"]]);
    let messages = ["ClientFrame", "RichMessage"].map(reference);
    let replies = outgoing_requests(document).map(|(_, request)| &request["responses"]);
    reachable(document, requests.chain(replies).chain(&messages))
}

/// Returns the names of the schemas that clients receive in responses, events and frames.
pub fn outputs(document: &Value) -> BTreeSet<String> {
    let responses = operations(document).map(|(.., operation)| &operation["responses"]);
    let messages = ["Problem", "ServerFrame", "RichMessage"].map(reference);
    let events = outgoing_requests(document).map(|(_, request)| &request["requestBody"]);
    reachable(document, responses.chain(events).chain(&messages))
}
