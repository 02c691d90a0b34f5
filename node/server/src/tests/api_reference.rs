//! Generates `docs/reference/api.md` and `docs/reference/api-schemas.md` from the OpenAPI document.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::LazyLock;

use regex::Regex;
use serde_json::{Value, json};

const GENERATED: &str =
    "<!-- Generated from the OpenAPI document by node/server/src/tests/api_reference.rs. Do not edit. -->";

const API_INTRODUCTION: &str = "\
Paths under `/v1/admin/` are served by the admin listener and take an admin API key, as `Authorization: Bearer <key>` or
`X-Api-Key: <key>`. Operations that require a token take it as `Authorization: Bearer <token>`.

Any operation can fail with a [Problem](api-schemas.md#problem), which has one of the [error codes](errors.md).
To generate a client, use the OpenAPI document that every node serves at `/openapi.json`.";

/// The JSON Schema keywords that are shown after a type, with their labels.
const CONSTRAINTS: [(&str, &str); 8] = [
    ("minimum", "minimum"),
    ("maximum", "maximum"),
    ("minLength", "minimum length"),
    ("maxLength", "maximum length"),
    ("minItems", "minimum items"),
    ("maxItems", "maximum items"),
    ("pattern", "pattern"),
    ("default", "default"),
];

/// Returns the members of an object, or nothing for any other value.
fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Returns the elements of an array, or nothing for any other value.
fn elements(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Converts a doc comment to Markdown for the API reference. Headings become bold text, and links to Rust items become
/// plain text.
fn prose(comment: &Value) -> String {
    static RUST_LINK: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\[(`[^`]+`)\](?:\([\w:]+\)|([^(]|$))").unwrap());
    let mut in_code = false;
    let mut lines = Vec::new();
    for line in text(comment).lines() {
        in_code ^= line.starts_with("```");
        lines.push(match line.trim_start_matches('#').strip_prefix(' ') {
            _ if in_code => line.to_owned(),
            Some(heading) if line.starts_with('#') => format!("\n**{heading}**\n"),
            _ => RUST_LINK.replace_all(line, "${1}${2}").into_owned(),
        });
    }
    lines.join("\n").trim().replace("\n\n\n", "\n\n")
}

/// Returns a Markdown table, or an empty string if there are no rows.
fn table<const N: usize>(header: [&str; N], rows: &[[String; N]]) -> String {
    if rows.is_empty() {
        return String::new();
    }
    let cell = |cell: &String| Vec::from_iter(cell.split_whitespace()).join(" ").replace('|', "\\|");
    let mut lines = vec![format!("| {} |", header.join(" | ")), "|---".repeat(N) + "|"];
    for row in rows {
        lines.push(format!("| {} |", Vec::from_iter(row.iter().map(cell)).join(" | ")));
    }
    lines.join("\n")
}

/// Joins the blocks that are not empty with blank lines.
fn paragraphs(mut blocks: Vec<String>) -> String {
    blocks.retain(|block| !block.is_empty());
    blocks.join("\n\n")
}

fn alternatives(schema: &Value) -> &[Value] {
    elements(schema.get("oneOf").unwrap_or(&schema["anyOf"]))
}

/// Describes a type in one line, with links to the schemas that it refers to.
fn type_of(schema: &Value) -> String {
    let join = |schemas: &[Value], separator: &str| Vec::from_iter(schemas.iter().map(type_of)).join(separator);
    if let Some((_, name)) = text(&schema["$ref"]).rsplit_once('/') {
        return format!("[{name}](api-schemas.md#{})", name.to_lowercase());
    }
    if !alternatives(schema).is_empty() {
        return join(alternatives(schema), " or ");
    }
    if let Some(parts) = schema["allOf"].as_array() {
        return join(parts, " and ");
    }
    if let Some(values) = schema["enum"].as_array() {
        return Vec::from_iter(values.iter().map(|value| format!("`{value}`"))).join(" or ");
    }
    let describe = |name: &Value| match text(name) {
        "" => "any".to_owned(),
        "array" if schema["prefixItems"].is_array() => {
            format!("tuple ({})", join(elements(&schema["prefixItems"]), ", "))
        }
        "array" => format!("array of {}", type_of(&schema["items"])),
        "object" if schema["properties"].is_object() => {
            let fields = members(&schema["properties"]).map(|(name, field)| format!("`{name}`: {}", type_of(field)));
            format!("object ({})", Vec::from_iter(fields).join(", "))
        }
        "object" if schema["additionalProperties"].is_object() => {
            format!("map of {}", type_of(&schema["additionalProperties"]))
        }
        other => other.to_owned(),
    };
    let described = match &schema["type"] {
        Value::Array(names) => Vec::from_iter(names.iter().map(describe)).join(" or "),
        name => describe(name),
    };
    described + &constraints(schema)
}

/// Returns the limits and the default of a type in parentheses, or an empty string if it has none.
fn constraints(schema: &Value) -> String {
    let mut shown = Vec::new();
    for (keyword, label) in CONSTRAINTS {
        // Most integers are limited only by the range of their Rust type.
        let is_type_range = match keyword {
            "minimum" => schema[keyword].as_f64() == Some(0.0),
            "maximum" => schema[keyword].as_f64() >= Some(f64::from(i32::MAX)),
            _ => false,
        };
        match &schema[keyword] {
            _ if is_type_range => {}
            Value::Null => {}
            Value::String(value) if !value.is_empty() => shown.push(format!("{label} `{value}`")),
            value => shown.push(format!("{label} `{value}`")),
        }
    }
    if shown.is_empty() {
        return String::new();
    }
    format!(" ({})", shown.join(", "))
}

/// Returns a field's description from its schema. Also searches the schema's alternatives, because utoipa puts the
/// description of an optional field there, next to the `$ref`.
fn description_of(field: &Value) -> String {
    let mut candidates = [field].into_iter().chain(alternatives(field));
    let description = candidates.find_map(|schema| schema.get("description"));
    description.map(prose).unwrap_or_default()
}

fn yes_or_no(value: bool) -> String {
    String::from(if value { "yes" } else { "no" })
}

/// Describes the body of a request or response in each of its media types.
fn body_of(message: &Value) -> String {
    let bodies = members(&message["content"]).map(|(media_type, content)| match media_type.as_str() {
        "application/json" => type_of(&content["schema"]),
        _ => format!("{} as `{media_type}`", type_of(&content["schema"])),
    });
    Vec::from_iter(bodies).join(", or ")
}

fn operation_section(method: &str, path: &str, operation: &Value) -> String {
    let permission = text(&operation["x-permission"]);
    let parameters = elements(&operation["parameters"]).iter().map(|parameter| {
        [
            format!("`{}`", text(&parameter["name"])),
            text(&parameter["in"]).to_owned(),
            type_of(&parameter["schema"]),
            yes_or_no(parameter["required"] == true),
            description_of(parameter),
        ]
    });
    let request = match operation.get("requestBody") {
        Some(body) if body["required"] == false => format!("Optional request body: {}", body_of(body)),
        Some(body) => format!("Request body: {}", body_of(body)),
        None => String::new(),
    };
    // The shared responses are always problems, as the introduction says.
    let responses = members(&operation["responses"])
        .filter(|(_, response)| response.get("$ref").is_none())
        .map(|(status, response)| [status.clone(), body_of(response), description_of(response)]);
    let summary = prose(&operation["summary"]).replace('\n', " ");
    // The operations on resources have the same summaries for every kind.
    let kind = path.split('/').skip_while(|segment| *segment != "resources").nth(1);
    let kind = kind.filter(|kind| !kind.starts_with('{'));
    let suffix = kind.map(|kind| format!(" (`{kind}`)")).unwrap_or_default();
    paragraphs(vec![
        format!("### {}{suffix}", summary.trim_end_matches('.')),
        format!("```text\n{} {path}\n```", method.to_uppercase()),
        format!("Requires: `{permission}`"),
        prose(&operation["description"]),
        table(
            ["Parameter", "In", "Type", "Required", "Description"],
            &Vec::from_iter(parameters),
        ),
        request,
        table(["Status", "Response body", "Description"], &Vec::from_iter(responses)),
    ])
}

/// Lists the WebSocket frames and the event types, with links to their schemas.
fn message_sections(document: &Value) -> Vec<String> {
    let client = members(&document["x-frames"]["client"]).map(|(kind, frame)| {
        let permission = text(&frame["x-permission"]);
        [
            format!("`{kind}`"),
            type_of(&frame["schema"]),
            format!("`{permission}`"),
        ]
    });
    let server =
        members(&document["x-frames"]["server"]).map(|(kind, frame)| [format!("`{kind}`"), type_of(&frame["schema"])]);
    let events = members(&document["webhooks"]).map(|(kind, item)| {
        let body = &item["post"]["requestBody"]["content"]["application/cloudevents+json"];
        [
            format!("`{kind}`"),
            type_of(&body["schema"]),
            description_of(&item["post"]),
        ]
    });
    vec![
        "## WebSocket frames".to_owned(),
        table(["Client frame", "Schema", "Requires"], &Vec::from_iter(client)),
        table(["Server frame", "Schema"], &Vec::from_iter(server)),
        "## Event types".to_owned(),
        table(["Type", "Schema", "Description"], &Vec::from_iter(events)),
    ]
}

fn api_page(document: &Value) -> String {
    let mut sections_by_tag: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (path, item) in members(&document["paths"]) {
        for (method, operation) in members(item) {
            let sections = sections_by_tag.entry(text(&operation["tags"][0])).or_default();
            sections.push(operation_section(method, path, operation));
        }
    }
    let mut blocks = vec![
        format!("# REST API\n\n{GENERATED}"),
        prose(&document["info"]["description"]),
        API_INTRODUCTION.to_owned(),
    ];
    for (tag, sections) in sections_by_tag {
        let (initial, rest) = tag.split_at_checked(1).expect("every operation has a tag");
        blocks.push(format!("## {}{rest}", initial.to_uppercase()));
        blocks.extend(sections);
    }
    blocks.extend(message_sections(document));
    paragraphs(blocks) + "\n"
}

/// Describes a schema's structure as a table of fields, a table of alternatives, or a single type.
fn structure_of(schema: &Value) -> String {
    if let Some(parts) = schema["allOf"].as_array() {
        let part = |part: &Value| match part.get("$ref") {
            Some(_) => format!("Includes the fields of {}.", type_of(part)),
            None => structure_of(part),
        };
        return paragraphs(parts.iter().map(part).collect());
    }
    if !alternatives(schema).is_empty() {
        let row = |alternative: &Value| [type_of(alternative), description_of(alternative)];
        return table(
            ["One of", "Description"],
            &Vec::from_iter(alternatives(schema).iter().map(row)),
        );
    }
    let fields = Vec::from_iter(members(&schema["properties"]).map(|(name, field)| {
        let is_required = elements(&schema["required"]).contains(&json!(name));
        [
            format!("`{name}`"),
            type_of(field),
            yes_or_no(is_required),
            description_of(field),
        ]
    }));
    if fields.is_empty() {
        return format!("Type: {}", type_of(schema));
    }
    table(["Field", "Type", "Required", "Description"], &fields)
}

fn schemas_page(document: &Value) -> String {
    let mut blocks = vec![
        format!("# REST API schemas\n\n{GENERATED}"),
        "The JSON types of the [API](api.md): requests, responses, WebSocket frames and events.".to_owned(),
    ];
    for (name, schema) in members(&document["components"]["schemas"]) {
        blocks.extend([
            format!("## {name}"),
            prose(&schema["description"]),
            structure_of(schema),
        ]);
    }
    paragraphs(blocks).replace("](api-schemas.md#", "](#") + "\n"
}

#[test]
fn doc_comments_are_adapted_to_the_page() {
    let comment = json!("Takes a [`Tag`](crate::Tag) or a [`Note`].\n\n# Errors\n\nNone.\n```toml\n# comment\n```");
    assert_eq!(
        prose(&comment),
        "Takes a `Tag` or a `Note`.\n\n**Errors**\n\nNone.\n```toml\n# comment\n```"
    );
}

#[test]
fn the_api_reference_pages_are_up_to_date() {
    let document = crate::tests::complete_openapi_document();
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference");
    for (name, page) in [
        ("api.md", api_page(document)),
        ("api-schemas.md", schemas_page(document)),
    ] {
        let path = directory.join(name);
        if std::env::var_os("KAIWA_UPDATE").is_some() {
            fs::write(&path, &page).unwrap();
        }
        assert!(
            fs::read_to_string(&path).unwrap_or_default() == page,
            "docs/reference/{name} is out of date: run the test with KAIWA_UPDATE=1"
        );
    }
}
