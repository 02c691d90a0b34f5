//! Generates `docs/reference/api.md` and the pages and descriptions in `docs/reference/api/`.

use std::fs;
use std::path::Path;
use std::sync::LazyLock;

use api::openapi::SchemaForm;
use api::openapi::schemas::{elements, members, operations, referenced_name};
use protocol::access::Audit;
use regex::Regex;
use serde_json::{Value, json};

const GENERATED: &str =
    "<!-- Generated from the OpenAPI document by node/core/server/src/tests/api_reference.rs. Do not edit. -->";

const API_INTRODUCTION: &str = "\
Download the [OpenAPI 3.1 description](api/openapi.json) of the REST API and its webhooks, or the
[AsyncAPI 3.0 description](api/asyncapi.json) of the WebSocket API. Every node also serves them, at `/openapi.json` and
`/asyncapi.json`. You can use them to [generate a client](../developers/generated-clients.md).

Send an [API key](../administrators/api-keys.md), an OAuth access token or a user's token as `Authorization: Bearer <token>`.
Operations that require `operator` are served only on the admin port, and take an admin key in the same header.
Any operation can fail with a [Problem](api/schemas.md#problem), which has one of the [error codes](errors.md).";

const EVENTS_INTRODUCTION: &str = "\
[Webhooks](../../developers/webhooks.md) and the [event feed](../../developers/event-feed.md) deliver the same events.
Later versions add event types, so ignore those that you do not know. A [webhook bot](../../administrators/bots.md#webhook-bots)
receives a [BotRequest](schemas.md#botrequest) instead, and answers with a [BotResponse](schemas.md#botresponse).";

const FRAMES_INTRODUCTION: &str = "\
The [WebSocket protocol](../websocket-protocol.md) explains how these frames work together. They are also available as an
[AsyncAPI description](asyncapi.json).";

/// The prefix of the routes that exist once per kind of resource.
const RESOURCES: &str = "/v1/admin/tenants/{tenant}/resources/";
/// The kind of resource whose operations are shown in full.
const EXAMPLE_KIND: &str = "webhook";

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
    if let Some(name) = referenced_name(schema) {
        return format!("[{name}](schemas.md#{})", name.to_lowercase());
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
        "string" if schema["format"] == "binary" => "bytes".to_owned(),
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

/// Returns the table row of a field or parameter. It has two columns, which leaves room for the description.
fn field_row(name: &str, note: &str, schema: &Value, description: &str) -> [String; 2] {
    let note = match note {
        "" => String::new(),
        _ => format!("<br><small>{note}</small>"),
    };
    [
        format!("`{name}`{note}"),
        format!("<small>{}</small><br>{description}", type_of(schema)),
    ]
}

/// Follows a reference to its schema.
fn resolve(schema: &Value) -> &Value {
    let schemas = &super::complete_openapi_document()["components"]["schemas"];
    referenced_name(schema).map_or(schema, |name| &schemas[name])
}

fn parameters_of(operation: &Value) -> String {
    let row = |parameter: &Value| {
        let required = if parameter["required"] == true {
            ", required"
        } else {
            ""
        };
        let note = format!("{}{required}", text(&parameter["in"]));
        match text(&parameter["name"]) {
            name @ "Idempotency-Key" => field_row(
                name,
                &note,
                &json!({"type": "string"}),
                "Makes [retries](../../developers/idempotency.md) safe.",
            ),
            name => field_row(name, &note, &parameter["schema"], &description_of(parameter)),
        }
    };
    table(
        ["Parameter", "Description"],
        &Vec::from_iter(elements(&operation["parameters"]).iter().map(row)),
    )
}

/// Describes the body of a request or response in each of its media types.
fn body_of(message: &Value) -> String {
    let bodies = members(&message["content"]).map(|(media_type, content)| match media_type.as_str() {
        "application/json" => type_of(&content["schema"]),
        _ => format!("{} as `{media_type}`", type_of(&content["schema"])),
    });
    Vec::from_iter(bodies).join(", or ")
}

fn summary_of(operation: &Value) -> String {
    prose(&operation["summary"])
        .replace('\n', " ")
        .trim_end_matches('.')
        .to_owned()
}

/// Returns a sentence, after a space, about the audit action of an operation or frame. A server frame has none.
fn audit_of(definition: &Value) -> String {
    let Some(audit) = definition["x-audit"].as_str().and_then(Audit::parse) else {
        return String::new();
    };
    let actions = audit.actions().join("` or `");
    match audit {
        Audit::None => " No audit action.".to_owned(),
        Audit::Read(_) => format!(" Audit action: `{actions}`, once for repeated reads."),
        Audit::Request(_) => format!(" Audit action: `{actions}`, even if the request fails."),
        Audit::Batch(_) => format!(" Audit action: `{actions}`, once for repeated requests."),
        Audit::Always(_) => format!(" Audit action: `{actions}`."),
        Audit::Sometimes(_) => format!(" Audit action: `{actions}`, depending on the request."),
    }
}

fn operation_section(path: &str, method: &str, operation: &Value) -> String {
    let (id, permission) = (text(&operation["operationId"]), text(&operation["x-permission"]));
    let request = match operation.get("requestBody") {
        Some(body) if body["required"] == false => format!("**Optional request body:** {}", body_of(body)),
        Some(body) => format!("**Request body:** {}", body_of(body)),
        None => String::new(),
    };
    // The shared responses are always problems, as the introduction says.
    let responses = members(&operation["responses"])
        .filter(|(_, response)| response.get("$ref").is_none())
        .map(|(status, response)| [status.clone(), body_of(response), description_of(response)]);
    paragraphs(vec![
        format!("<a id=\"{id}\"></a>\n\n## {}", summary_of(operation)),
        format!("```text\n{} {path}\n```", method.to_uppercase()),
        format!(
            "Requires `{}`. Operation ID: `{id}`.{}",
            permission.replace(" | ", "` or `"),
            audit_of(operation)
        ),
        prose(&operation["description"]),
        parameters_of(operation),
        request,
        fields_of(resolve(
            &operation["requestBody"]["content"]["application/json"]["schema"],
        )),
        table(["Status", "Response body", "Description"], &Vec::from_iter(responses)),
    ])
}

fn page(title: &str, mut blocks: Vec<String>) -> String {
    blocks.insert(0, format!("# {title}\n\n{GENERATED}"));
    paragraphs(blocks) + "\n"
}

fn title_of(tag: &Value) -> String {
    let (initial, rest) = text(&tag["name"]).split_at(1);
    initial.to_uppercase() + rest
}

fn resource_kind(path: &str) -> Option<&str> {
    path.strip_prefix(RESOURCES)?.split('/').next()
}

fn resource_kinds(document: &Value) -> String {
    let rows = members(&document["paths"]).filter_map(|(path, item)| {
        let permission = |method: &str| format!("`{}`", text(&item[method]["x-permission"]));
        let (kind, body) = (resource_kind(path)?, body_of(&item.get("put")?["requestBody"]));
        Some([format!("`{kind}`"), body, permission("get"), permission("put")])
    });
    let kinds = table(["Kind", "Schema", "To read", "To change"], &Vec::from_iter(rows));
    format!("Every kind has the operations that this page shows for `{EXAMPLE_KIND}`.\n\n{kinds}")
}

/// Returns the page of a tag: an index of its operations, and a section for each.
fn tag_page(document: &Value, tag: &Value) -> String {
    let (mut index, mut sections) = (Vec::new(), Vec::new());
    for (path, method, operation) in operations(document) {
        if operation["tags"][0] == tag["name"] && resource_kind(path).is_none_or(|kind| kind == EXAMPLE_KIND) {
            let link = format!(
                "[`{path}`](#{})<br>{}",
                text(&operation["operationId"]),
                summary_of(operation)
            );
            index.push([format!("`{}`", method.to_uppercase()), link]);
            sections.push(operation_section(path, method, operation));
        }
    }
    let mut blocks = vec![description_of(tag), table(["Method", "Operation"], &index)];
    blocks.extend((tag["name"] == "resources").then(|| resource_kinds(document)));
    blocks.extend(sections);
    page(&format!("{} API", title_of(tag)), blocks)
}

fn events_page(document: &Value) -> String {
    let mut blocks = vec![
        EVENTS_INTRODUCTION.to_owned(),
        "## Request\n\nA webhook receives a `POST` request with these headers and fields.".to_owned(),
        parameters_of(&document["webhooks"]["conversation.message"]["post"]),
        fields_of(&document["components"]["schemas"]["FeedEvent"]),
    ];
    for (kind, item) in members(&document["webhooks"]) {
        let event = resolve(&item["post"]["requestBody"]["content"]["application/cloudevents+json"]["schema"]);
        let data = &event["properties"]["data"];
        blocks.extend([
            format!("## `{kind}`"),
            description_of(event),
            format!("**Data:** {}", type_of(data)),
            fields_of(resolve(data)),
        ]);
    }
    page("Webhook events", blocks)
}

fn frames_page(document: &Value) -> String {
    let mut blocks = vec![FRAMES_INTRODUCTION.to_owned()];
    for (sender, frames) in members(&document["x-frames"]) {
        let row = |(kind, frame): (&String, &Value)| {
            let permission = frame["x-permission"].as_str().map(|all| all.replace(" | ", "` or `"));
            let permission = permission.map(|all| format!(" Requires `{all}`.")).unwrap_or_default();
            field_row(
                kind,
                "",
                &frame["schema"],
                &(description_of(resolve(&frame["schema"])) + &permission + &audit_of(frame)),
            )
        };
        blocks.push(format!("## Frames from the {sender}"));
        blocks.push(table(
            ["Type", "Description"],
            &Vec::from_iter(members(frames).map(row)),
        ));
    }
    page("WebSocket frames", blocks)
}

fn index_page(document: &Value) -> String {
    let row =
        |title: &str, name: &str, description: &str| [format!("[{title}](api/{name}.md)"), description.to_owned()];
    let tags = elements(&document["tags"]).iter();
    let mut rows = Vec::from_iter(tags.map(|tag| row(&title_of(tag), text(&tag["name"]), text(&tag["description"]))));
    rows.extend([
        row(
            "Webhook events",
            "events",
            "The events that webhooks and the feed deliver.",
        ),
        row("WebSocket frames", "frames", "The messages of the real-time protocol."),
        row("Schemas", "schemas", "Every JSON type."),
    ]);
    let blocks = vec![
        API_INTRODUCTION.to_owned(),
        table(["Section", "Contents"], &rows),
        format!("## Overview\n\n{}", description_of(&document["info"])),
    ];
    page("API reference", blocks)
}

/// Returns the table of an object's fields, with the required ones first.
fn fields_of(schema: &Value) -> String {
    let is_required = |name: &str| elements(&schema["required"]).contains(&json!(name));
    let mut fields = Vec::from_iter(members(&schema["properties"]));
    fields.sort_by_key(|(name, _)| !is_required(name));
    let rows = fields.into_iter().map(|(name, field)| {
        let note = if is_required(name) { "required" } else { "" };
        field_row(name, note, field, &description_of(field))
    });
    table(["Field", "Description"], &Vec::from_iter(rows))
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
        let row = |alternative: &Value| [type_of(alternative), description_of(resolve(alternative))];
        return table(
            ["One of", "Description"],
            &Vec::from_iter(alternatives(schema).iter().map(row)),
        );
    }
    match fields_of(schema) {
        fields if fields.is_empty() => format!("Type: {}", type_of(schema)),
        fields => fields,
    }
}

fn schemas_page(document: &Value) -> String {
    let mut blocks =
        vec!["The JSON types of the [API](../api.md): requests, responses, WebSocket frames and events.".to_owned()];
    for (name, schema) in members(&document["components"]["schemas"]) {
        blocks.extend([
            format!("## {name}"),
            prose(&schema["description"]),
            structure_of(schema),
        ]);
    }
    page("API schemas", blocks).replace("](schemas.md#", "](#")
}

/// Serializes JSON with one member per line down to `depth`, so that a diff shows which operations and schemas changed.
fn json_lines(value: &Value, depth: usize) -> String {
    if depth == 0 || !value.is_object() {
        return value.to_string();
    }
    let lines = members(value).map(|(key, member)| format!("{}:{}", json!(key), json_lines(member, depth - 1)));
    format!("{{\n{}\n}}", Vec::from_iter(lines).join(",\n"))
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
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference");
    let (spec, form) = (super::api_spec(), SchemaForm::default());
    let files = [
        ("api.md", index_page(document)),
        ("api/events.md", events_page(document)),
        ("api/frames.md", frames_page(document)),
        ("api/schemas.md", schemas_page(document)),
        ("api/openapi.json", json_lines(&spec.openapi(form), 3) + "\n"),
        ("api/asyncapi.json", json_lines(&spec.asyncapi(form), 4) + "\n"),
    ];
    let tags = elements(&document["tags"]).iter();
    let tag_pages = tags.map(|tag| (format!("api/{}.md", text(&tag["name"])), tag_page(document, tag)));
    for (name, page) in tag_pages.chain(files.map(|(name, page)| (name.to_owned(), page))) {
        let path = directory.join(&name);
        if std::env::var_os("KAIWA_UPDATE").is_some() {
            fs::write(&path, &page).unwrap();
        }
        assert!(
            fs::read_to_string(&path).unwrap_or_default() == page,
            "docs/reference/{name} is out of date: run the test with KAIWA_UPDATE=1"
        );
    }
}
