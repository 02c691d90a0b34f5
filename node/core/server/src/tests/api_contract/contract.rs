//! Reduces the API description to the facts that clients depend on, in a text format that is easy to review.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use api::openapi::schemas::{elements, inputs, members, operations, outgoing_requests, outputs, referenced_name};
use protocol::limits::JSON_WHOLE_MAX;
use regex::Regex;
use serde_json::Value;

const HEADER: &str = "\
# The contract of API version 1. See ../api_contract.rs and docs/reference/compatibility.md.
#
# Each item lists its facts, and then those of its members. Clients send `in` schemas and receive `out` schemas.
# `=x` is an enum value. `a[]` is an element of the array `a`, `a{}` a value of the map `a`, and `a{key}` its key.
";

/// The JSON Schema keywords that restrict what a client may send.
pub(super) const LIMITS: [&str; 13] = [
    "minimum",
    "maximum",
    "exclusiveMinimum",
    "exclusiveMaximum",
    "minLength",
    "maxLength",
    "minItems",
    "maxItems",
    "minProperties",
    "maxProperties",
    "multipleOf",
    "pattern",
    "uniqueItems",
];

/// Words such as `string`, `required` and `maxLength=64`.
pub(super) type Facts = BTreeSet<String>;

/// The operations, webhooks, frames, schemas and error codes, by names such as `schema Contact`.
#[derive(Default, PartialEq)]
pub(super) struct Contract {
    pub items: BTreeMap<String, Item>,
}

/// The facts of each field, parameter and body of an item. The item's own facts have the empty name.
#[derive(Default, PartialEq)]
pub(super) struct Item {
    pub members: BTreeMap<String, Facts>,
}

impl Contract {
    /// Extracts the contract from a strict OpenAPI document and the source of the table of error codes.
    pub(super) fn new(document: &Value, error_codes: &str) -> Self {
        let mut contract = Self::default();
        // Failpoints are a facility for tests.
        for (path, method, operation) in operations(document).filter(|(path, ..)| !path.contains("/failpoints/")) {
            contract
                .item(format!("operation {path} {}", method.to_uppercase()))
                .add_operation(operation);
        }
        for (name, request) in outgoing_requests(document) {
            contract.item(format!("webhook {name}")).add_operation(request);
        }
        for (sender, frames) in members(&document["x-frames"]) {
            for (kind, frame) in members(frames) {
                let item = contract.item(format!("frame {sender} {kind}"));
                item.add_schema("", &frame["schema"], false);
                item.add_permissions(frame);
            }
        }
        for (direction, names) in [("in", inputs(document)), ("out", outputs(document))] {
            for name in names {
                let item = contract.item(format!("schema {name}"));
                item.add("", direction);
                item.add_schema("", &document["components"]["schemas"][name], direction == "in");
            }
        }
        let row = Regex::new(r#"\("(\w+)", &\[([\d, ]*)\]"#).unwrap();
        for (_, [code, statuses]) in row.captures_iter(error_codes).map(|found| found.extract()) {
            let statuses = statuses.split_terminator(", ").map(|status| format!("status={status}"));
            contract
                .item(format!("error {code}"))
                .members
                .insert(String::new(), statuses.collect());
        }
        contract
    }

    /// Parses the output of `to_string`.
    pub(super) fn parse(text: &str) -> Self {
        let (mut contract, mut item) = (Self::default(), "");
        for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let (name, facts) = line.split_once(':').expect(line);
            let member = name.strip_prefix("  ").unwrap_or_default();
            if member.is_empty() {
                item = name;
            }
            let facts = facts.split_whitespace().map(str::to_owned).collect();
            contract.item(item.to_owned()).members.insert(member.to_owned(), facts);
        }
        contract
    }

    fn item(&mut self, name: String) -> &mut Item {
        let item = self.items.entry(name).or_default();
        item.members.entry(String::new()).or_default();
        item
    }
}

impl fmt::Display for Contract {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "{HEADER}")?;
        for (name, item) in &self.items {
            for (member, facts) in &item.members {
                match member.as_str() {
                    "" => write!(out, "{name}:")?,
                    _ => write!(out, "  {member}:")?,
                }
                facts.iter().try_for_each(|fact| write!(out, " {fact}"))?;
                writeln!(out)?;
            }
        }
        Ok(())
    }
}

impl Item {
    fn add(&mut self, member: &str, fact: &str) {
        let facts = self.members.entry(member.to_owned()).or_default();
        facts.insert(fact.replace(char::is_whitespace, "%20"));
    }

    /// Adds the fact `key=value`, unless the value is absent.
    fn add_value(&mut self, member: &str, key: &str, value: &Value) {
        match value {
            Value::Null => {}
            Value::String(text) => self.add(member, &format!("{key}={text}")),
            _ => self.add(member, &format!("{key}={value}")),
        }
    }

    fn add_permissions(&mut self, definition: &Value) {
        for permission in definition["x-permission"]
            .as_str()
            .unwrap_or_default()
            .split_terminator(" | ")
        {
            self.add("", &format!("allow={permission}"));
        }
    }

    fn add_operation(&mut self, operation: &Value) {
        self.add_value("", "id", &operation["operationId"]);
        self.add_value("", "tag", &operation["tags"][0]);
        self.add_permissions(operation);
        for (scheme, _) in elements(&operation["security"]).iter().flat_map(members) {
            self.add("", &format!("auth={scheme}"));
        }
        for parameter in elements(&operation["parameters"]) {
            let member = ["in", "name"].map(|key| parameter[key].as_str().unwrap()).join(" ");
            self.add_schema(&member, &parameter["schema"], true);
            if parameter["required"] == true && parameter["in"] != "path" {
                self.add(&member, "required");
            }
        }
        if let Some(body) = operation.get("requestBody") {
            self.members.entry("body".to_owned()).or_default();
            if body["required"] == true {
                self.add("body", "required");
            }
            self.add_content("body", body, true);
        }
        for (status, response) in members(&operation["responses"]) {
            if status.starts_with(['2', '3']) {
                self.add("", &format!("success={status}"));
            }
            self.add_content(status, response, false);
        }
    }

    fn add_content(&mut self, prefix: &str, message: &Value, with_limits: bool) {
        for (media_type, content) in members(&message["content"]) {
            let member = format!("{prefix} {}", media_type.trim_start_matches("application/"));
            self.add_schema(&member, &content["schema"], with_limits);
        }
        for (name, header) in members(&message["headers"]) {
            self.add_schema(&format!("{prefix} header {name}"), &header["schema"], with_limits);
        }
    }

    fn add_schema(&mut self, member: &str, schema: &Value, with_limits: bool) {
        self.add_type(member, schema);
        self.add_value(member, "discriminator", &schema["discriminator"]["propertyName"]);
        if with_limits {
            self.add_limits(member, schema);
        }
        for keyword in ["oneOf", "anyOf", "allOf"] {
            for part in elements(&schema[keyword]) {
                match referenced_name(part) {
                    Some(name) if member.is_empty() && keyword == "oneOf" => self.add("", &format!("variant={name}")),
                    _ => self.add_schema(member, part, with_limits),
                }
            }
        }
        for (name, property) in members(&schema["properties"]) {
            let field = format!("{member}.{name}");
            let field = field.trim_start_matches('.');
            self.add_schema(field, property, with_limits);
            if elements(&schema["required"]).iter().any(|required| required == name) {
                self.add(field, "required");
            }
        }
        for (keyword, suffix) in [
            ("items", "[]"),
            ("additionalProperties", "{}"),
            ("propertyNames", "{key}"),
        ] {
            if schema[keyword].is_object() {
                self.add_schema(&format!("{member}{suffix}"), &schema[keyword], with_limits);
            }
        }
    }

    fn add_type(&mut self, member: &str, schema: &Value) {
        let types = elements(&schema["type"]).iter().chain([&schema["type"]]);
        for name in types.filter_map(Value::as_str).chain(referenced_name(schema)) {
            if name == "null" {
                self.add(member, name);
            } else if schema["enum"].is_null() {
                self.add(member, schema["format"].as_str().unwrap_or(name));
            }
        }
        for value in elements(&schema["enum"]) {
            self.add_value(member, "", value);
        }
        if ["type", "$ref", "enum", "oneOf", "anyOf", "allOf"]
            .iter()
            .all(|keyword| schema[keyword].is_null())
        {
            self.add(member, "any");
        }
    }

    fn add_limits(&mut self, member: &str, schema: &Value) {
        for keyword in LIMITS.into_iter().filter(|keyword| schema[keyword] != JSON_WHOLE_MAX) {
            self.add_value(member, keyword, &schema[keyword]);
        }
        // An object's default grows with its fields, whose own defaults are recorded.
        if !schema["default"].is_object() {
            self.add_value(member, "default", &schema["default"]);
        }
        if schema["additionalProperties"] == false {
            self.add(member, "closed");
        }
    }
}
