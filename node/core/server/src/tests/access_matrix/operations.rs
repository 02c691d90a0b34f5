//! The operations of the API description, and sample requests for them.

use axum::body::Body;
use axum::http::Request;
use protocol::access::Audit;
use serde_json::{Map, Value, json};
use testing::{AIKO, OWN_TENANT, QUEUE, TestNode};

use super::principals::NAME;
use crate::tests::authorization::body_for;
use crate::tests::openapi_document;

/// A word that a search finds in every subject's transcript.
pub(super) const SEARCH_TERM: &str = "parcel";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Port {
    Public,
    Admin,
}

/// A conversation with its customer and one of its files.
pub(super) struct Subject {
    pub conversation: String,
    pub epoch: u64,
    pub customer: &'static str,
    pub company: String,
    pub file: String,
}

/// A sample request without a credential.
pub(super) struct Call {
    method: String,
    uri: String,
    body: Option<Value>,
    /// Whether `epoch` was removed from the body. The caller then acts on their own authority, if they have any.
    pub omits_epoch: bool,
}

impl Call {
    pub(super) fn request(&self) -> Request<Body> {
        TestNode::request(&self.method, &self.uri, None, self.body.as_ref().map(Value::to_string))
    }
}

/// An operation of the API description.
pub(super) struct Operation {
    pub path: &'static str,
    method: String,
    description: &'static Value,
}

impl Operation {
    pub(super) fn all() -> Vec<Self> {
        let mut all = Vec::new();
        for (path, item) in openapi_document()["paths"].as_object().unwrap() {
            all.extend(item.as_object().unwrap().iter().map(|(method, description)| Self {
                path,
                method: method.to_uppercase(),
                description,
            }));
        }
        all
    }

    pub(super) fn name(&self) -> String {
        format!("{} {}", self.method, self.path)
    }

    /// Returns the operation's `x-permission`, and panics if it has none.
    pub(super) fn requirement(&self) -> &'static str {
        let declared = self.description["x-permission"].as_str();
        declared.unwrap_or_else(|| panic!("{} declares no `x-permission`", self.name()))
    }

    /// Returns the operation's `x-audit`, or `None` if it is missing or invalid.
    pub(super) fn audit(&self) -> Option<Audit> {
        Audit::parse(self.description["x-audit"].as_str()?)
    }

    pub(super) fn is_served_on(&self, port: Port) -> bool {
        match self.path {
            "/livez" | "/readyz" | "/readyz/active" | "/openapi.json" => true,
            "/metrics" => port == Port::Admin,
            path if path.starts_with("/v1/admin/") => port == Port::Admin || self.requirement() != "operator",
            _ => port == Port::Public,
        }
    }

    /// Returns whether the path names a conversation, a contact or a file.
    pub(super) fn is_about_subject(&self) -> bool {
        ["{conversation}", "{customer}", "{file}"]
            .iter()
            .any(|parameter| self.path.contains(parameter))
    }

    /// Returns the sample requests. An operation about a subject has some for each subject.
    pub(super) fn calls(&self, subjects: &[Subject]) -> Vec<Call> {
        let mut calls = Vec::new();
        for subject in if self.is_about_subject() {
            subjects
        } else {
            &subjects[..1]
        } {
            let call = |body: Option<Value>, omits_epoch| Call {
                method: self.method.clone(),
                uri: self.uri(subject),
                body,
                omits_epoch,
            };
            let mut body = self.body(subject);
            calls.push(call(body.clone(), false));
            if body
                .as_mut()
                .and_then(|body| body.as_object_mut()?.remove("epoch"))
                .is_some()
            {
                calls.push(call(body, true));
            }
        }
        calls
    }

    fn uri(&self, subject: &Subject) -> String {
        let (mut path, mut query) = (self.path.to_owned(), Vec::new());
        for parameter in self.description["parameters"].as_array().into_iter().flatten() {
            let (name, is_in_path) = (parameter["name"].as_str().unwrap(), parameter["in"] == "path");
            let is_in_query = parameter["in"] == "query"
                && (parameter["required"] == true || (name == "text" && self.path == "/v1/search"));
            let value = match name {
                _ if !is_in_path && !is_in_query => continue,
                "tenant" => OWN_TENANT.to_string(),
                "conversation" => subject.conversation.clone(),
                "customer" => subject.customer.to_owned(),
                "company" => subject.company.clone(),
                "file" => subject.file.clone(),
                "agent" => AIKO.to_string(),
                "queue" => QUEUE.to_string(),
                "view" => routing::ids::ViewId(1).to_string(),
                "kind" => "canned_response".to_owned(),
                "name" | "widget" => NAME.to_owned(),
                "text" => SEARCH_TERM.to_owned(),
                "from_ms" => "0".to_owned(),
                "until_ms" => "900000".to_owned(),
                _ => match instance(&parameter["schema"]) {
                    Value::String(text) => text.replace(|c: char| !c.is_ascii_alphanumeric(), "_"),
                    Value::Number(number) => number.to_string(),
                    _ => NAME.to_owned(),
                },
            };
            match is_in_path {
                true => path = path.replace(&format!("{{{name}}}"), &value),
                false => query.push(format!("{name}={value}")),
            }
        }
        assert!(!path.contains('{'), "{} has an undocumented parameter", self.name());
        match query.is_empty() {
            true => path,
            false => format!("{path}?{}", query.join("&")),
        }
    }

    fn body(&self, subject: &Subject) -> Option<Value> {
        let content = self.description["requestBody"]["content"].as_object()?;
        // These have rules that their schemas do not express.
        if self.path.starts_with("/v1/conversations/{conversation}") || self.path.ends_with("{conversation}/override") {
            return Some(body_for(self.path, subject.epoch));
        }
        if self.path == "/v1/conversations/bulk" {
            return Some(json!({"conversations": [subject.conversation], "update": {"priority": 9}}));
        }
        if self.path == "/v1/conversations/unread" {
            return Some(json!({"conversations": [subject.conversation], "unread": true}));
        }
        // The minimal instance would change nothing.
        if self.path == "/v1/contacts/{customer}" {
            return Some(json!({"add_addresses": [{"channel": "email", "address": "new@example.org"}]}));
        }
        let mut body = instance(&content.values().next()?["schema"]);
        // Hashing a password for each principal would take most of the time.
        if let Some(fields) = body.as_object_mut() {
            fields.retain(|name, _| !name.contains("password"));
        }
        Some(body)
    }
}

/// Returns the example of a JSON schema or, if it has none, a minimal instance.
fn instance(schema: &Value) -> Value {
    if let Some(reference) = schema["$ref"].as_str() {
        return match reference.rsplit('/').next() {
            Some("AgentId") => json!(AIKO),
            Some("QueueId") => json!(QUEUE),
            _ => instance(openapi_document().pointer(reference.trim_start_matches('#')).unwrap()),
        };
    }
    let given = [
        &schema["example"],
        &schema["examples"][0],
        &schema["const"],
        &schema["enum"][0],
    ];
    if let Some(value) = given.into_iter().find(|value| !value.is_null()) {
        return value.clone();
    }
    if let Some(alternatives) = schema["oneOf"].as_array().or(schema["anyOf"].as_array()) {
        let mut instances = alternatives.iter().map(instance);
        return instances.find(|value| !value.is_null()).unwrap_or_default();
    }
    if let Some(parts) = schema["allOf"].as_array() {
        let objects = parts.iter().filter_map(|part| instance(part).as_object().cloned());
        return Value::Object(objects.flatten().collect());
    }
    let at_least = |keyword: &str| schema[keyword].as_u64().unwrap_or_default();
    match schema["type"].as_str().or(schema["type"][0].as_str()) {
        Some("object") => {
            let required = schema["required"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(Value::as_str);
            let fields = required.map(|name| (name.to_owned(), instance(&schema["properties"][name])));
            Value::Object(fields.collect::<Map<_, _>>())
        }
        Some("array") => (0..at_least("minItems")).map(|_| instance(&schema["items"])).collect(),
        Some("string") => json!("x".repeat(at_least("minLength").max(1) as usize)),
        Some("integer" | "number") => json!(at_least("minimum").max(1)),
        Some("boolean") => json!(false),
        _ => Value::Null,
    }
}
