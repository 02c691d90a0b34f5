//! Adds the messages that no route returns to the OpenAPI document: WebSocket frames, events and rich messages.

use engine::feature::HistoryType;
use engine::feed::{EventPayload, FeedEvent};
use protocol::conversation::TranscriptEntry;
use protocol::frames::{ClientFrame, ServerFrame, VERSION};
use serde_json::{Map, Value, json};
use utoipa::ToSchema;

use super::exact::pascal_case;
use super::schemas::{elements, reference, referenced_name};

/// The type of the event for a transcript entry that no longer exists. Other entries have one type per kind.
const ERASED_ENTRY: &str = "conversation.entry";
/// The end of the description of an event that a feature defines.
const ERASED_DATA: &str = "The data is `null` if its conversation has since been erased.";
/// The placeholder variant for values from newer versions, which a node never sends.
const UNKNOWN: &str = "unknown";
/// The headers of [Standard Webhooks](https://www.standardwebhooks.com), with their descriptions.
const SIGNATURE_HEADERS: [(&str, &str); 3] = [
    ("webhook-id", "The ID of the delivery."),
    ("webhook-timestamp", "The time of this attempt, in Unix seconds."),
    (
        "webhook-signature",
        "One Standard Webhooks signature per secret, separated by spaces.",
    ),
];

/// Adds the schemas of frames and events, the `x-frames` index and `webhooks`. The result refers to the schemas of enum
/// variants by the names that [`super::exact::refine`] gives them afterward.
pub(super) fn describe(mut document: Value, of_features: &[HistoryType]) -> Value {
    let schemas = &mut document["components"]["schemas"];
    let (client, server) = (client_frames(schemas), frames::<ServerFrame>(schemas));
    let webhooks = events(schemas, of_features);
    let rich_message = schema_of::<routing::conversation::rich::RichMessage>(schemas);
    schemas["RichMessage"] = rich_message;
    document["x-frames"] = json!({"client": client, "server": server});
    document["webhooks"] = webhooks.into();
    if document["components"]["schemas"]["BotRequest"].is_object()
        && let Some(bot) = document["paths"].get_mut("/v1/admin/tenants/{tenant}/resources/bot/{name}")
    {
        bot["put"]["callbacks"] = json!({"bot_turn": {"{$request.body#/url}": bot_turn()}});
    }
    document
}

/// Adds the schemas that `T` refers to, and returns its own.
fn schema_of<T: ToSchema>(schemas: &mut Value) -> Value {
    let mut dependencies = Vec::new();
    T::schemas(&mut dependencies);
    for (name, schema) in dependencies {
        schemas[name] = json!(schema);
    }
    json!(T::schema())
}

/// Returns the value of a variant's tag property.
fn tag<'a>(variant: &'a Value, property: &str) -> &'a str {
    variant["properties"][property]["enum"][0].as_str().unwrap_or_default()
}

/// Adds the properties of `part` to `object`. Client generators need one object where utoipa produces `allOf`.
fn merge(object: &mut Value, part: &Value, schemas: &Value) {
    if let Some(name) = referenced_name(part) {
        merge(object, &schemas[name], schemas);
    }
    for inner in elements(&part["allOf"]) {
        merge(object, inner, schemas);
    }
    for (name, property) in part["properties"].as_object().into_iter().flatten() {
        object["properties"][name] = property.clone();
    }
    object["required"] = [elements(&object["required"]), elements(&part["required"])]
        .concat()
        .into();
    if let Some(description) = part.get("description") {
        object["description"] = description.clone();
    }
}

/// Adds the schema of an enum of frames, with the protocol version in every variant. Returns its index by frame type.
fn frames<T: ToSchema>(schemas: &mut Value) -> Value {
    let (name, mut schema) = (T::name().into_owned(), schema_of::<T>(schemas));
    let (mut variants, mut index) = (Vec::new(), json!({}));
    for variant in elements(&schema["oneOf"]) {
        let version = json!({"type": "integer", "enum": [VERSION], "description": "The protocol version."});
        let mut frame = json!({"type": "object", "properties": {"v": version}, "required": ["v"]});
        merge(&mut frame, variant, schemas);
        let kind = tag(&frame, "type");
        if kind != UNKNOWN {
            index[kind] = json!({"schema": reference(&format!("{name}{}", pascal_case(kind)))});
            variants.push(frame);
        }
    }
    schema["oneOf"] = variants.into();
    schemas[name] = schema;
    index
}

fn client_frames(schemas: &mut Value) -> Value {
    let mut index = frames::<ClientFrame>(schemas);
    for frame in schemas["ClientFrame"]["oneOf"].as_array_mut().into_iter().flatten() {
        let description = "A number that the node echoes in its response. Defaults to 0.";
        frame["properties"]["id"] = json!({"type": "integer", "minimum": 0, "description": description});
        frame["additionalProperties"] = json!(false);
    }
    for (kind, requirement) in ClientFrame::REQUIREMENTS {
        index[*kind]["x-permission"] = json!(requirement.to_string());
    }
    for (kind, audit) in ClientFrame::AUDITS {
        index[*kind]["x-audit"] = json!(audit);
    }
    index
}

/// Gives the `email` entry, which wraps a struct, the same flat schema as the other kinds of entries.
fn flatten_entry_variants(schemas: &mut Value) {
    let mut variants = elements(&schemas["EntryContent"]["oneOf"]).to_vec();
    for variant in variants.iter_mut().filter(|variant| variant["allOf"].is_array()) {
        let mut object = json!({"type": "object"});
        merge(&mut object, variant, schemas);
        *variant = object;
    }
    schemas["EntryContent"]["oneOf"] = variants.into();
    if let Some(schemas) = schemas.as_object_mut() {
        schemas.remove("EmailEntry");
    }
}

/// Adds the kinds of entries that features define to `EntryContent`. Returns the type and data schema of their events.
fn add_feature_types(schemas: &mut Value, types: &[HistoryType]) -> Vec<(&'static str, Value)> {
    let (mut entries, mut events) = (elements(&schemas["EntryContent"]["oneOf"]).to_vec(), Vec::new());
    for declared in types {
        for (name, schema) in &declared.references {
            schemas[name] = json!(schema);
        }
        if declared.is_entry {
            let kind = json!({"type": "string", "enum": [declared.name]});
            let mut entry = json!({"type": "object", "properties": {"kind": kind}, "required": ["kind"]});
            merge(&mut entry, &json!(declared.schema), schemas);
            entries.push(entry);
        } else {
            events.push((declared.name, json!(declared.schema)));
        }
    }
    schemas["EntryContent"]["oneOf"] = entries.into();
    events
}

/// Adds the schemas of each event type and its data and their union `Event`, and returns the document's `webhooks`.
fn events(schemas: &mut Value, of_features: &[HistoryType]) -> Map<String, Value> {
    let envelope = schema_of::<FeedEvent>(schemas);
    let (payloads, entry) = (
        schema_of::<EventPayload>(schemas),
        schema_of::<TranscriptEntry>(schemas),
    );
    flatten_entry_variants(schemas);
    let mut types = std::collections::BTreeMap::new();
    for (kind, schema) in add_feature_types(schemas, of_features) {
        let name = format!("{}EventData", pascal_case(kind));
        let description = format!("{} {ERASED_DATA}", schema["description"].as_str().unwrap_or_default());
        let data = json!({"oneOf": [{"type": "null"}, reference(&name)]});
        types.insert(kind.to_owned(), (description.into(), data));
        schemas[name] = schema;
    }
    for content in elements(&schemas["EntryContent"]["oneOf"]) {
        let kind = tag(content, "kind");
        if kind != UNKNOWN {
            let mut data = entry.clone();
            data["properties"]["content"] = reference(&format!("EntryContent{}", pascal_case(kind)));
            types.insert(EventPayload::entry_type(kind), (content["description"].clone(), data));
        }
    }
    for payload in elements(&payloads["oneOf"]) {
        let kind = tag(payload, "type");
        let data = match kind {
            ERASED_ENTRY => json!({"type": "null"}),
            _ => payload["properties"]["data"].clone(),
        };
        types.insert(kind.to_owned(), (payload["description"].clone(), data));
    }
    let (mut webhooks, mut variants, mut mapping) = (Map::new(), Vec::new(), Map::new());
    for (kind, (description, mut data)) in types {
        let name = format!("{}Event", pascal_case(&kind));
        if data["properties"].is_object() {
            let data_name = format!("{name}Data");
            schemas[&data_name] = std::mem::replace(&mut data, reference(&data_name));
        }
        let mut event = envelope.clone();
        event["description"] = description.clone();
        event["properties"]["type"] = json!({"type": "string", "enum": [kind], "description": "The event type."});
        event["properties"]["data"] = data;
        schemas[&name] = event;
        variants.push(reference(&name));
        mapping.insert(kind.clone(), reference(&name)["$ref"].take());
        webhooks.insert(kind.clone(), webhook(&kind, &name, &description));
    }
    schemas["Event"] = json!({
        "description": "An event in the CloudEvents JSON format. Its `type` determines its `data`.",
        "oneOf": variants,
        "discriminator": {"propertyName": "type", "mapping": mapping},
    });
    if let Some(item) = schemas.pointer_mut("/FeedPageBody/properties/events/items") {
        *item = reference("Event");
    }
    webhooks
}

fn signature_headers() -> [Value; 3] {
    SIGNATURE_HEADERS.map(|(name, text)| {
        json!({"name": name, "in": "header", "required": true, "description": text, "schema": {"type": "string"}})
    })
}

/// Describes the request that a webhook bot receives.
fn bot_turn() -> Value {
    let content = |name| json!({"application/json": {"schema": reference(name)}});
    json!({"post": {
        "operationId": "on_bot_turn",
        "summary": "Asks a webhook bot for its next actions.",
        "parameters": signature_headers(),
        "requestBody": {"required": true, "content": content("BotRequest")},
        "responses": {"200": {"description": "The bot's actions.", "content": content("BotResponse")}},
    }})
}

/// Describes the request that delivers an event of type `kind`, whose schema has the given `name`.
fn webhook(kind: &str, name: &str, description: &Value) -> Value {
    json!({"post": {
        "operationId": format!("on_{}", kind.replace('.', "_")),
        "summary": kind,
        "description": description,
        "parameters": signature_headers(),
        "requestBody": {
            "description": "One event. A webhook that has a `batch_size` receives arrays of events of any type instead.",
            "required": true,
            "content": {
                "application/cloudevents+json": {"schema": reference(name)},
                "application/cloudevents-batch+json": {"schema": {"type": "array", "items": reference("Event")}},
            },
        },
        "responses": {
            "2XX": {"description": "The event was received."},
            "410": {"description": "The endpoint is gone, so the webhook stops."},
        },
    }})
}
