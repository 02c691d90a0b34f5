//! Describes the WebSocket protocol in [AsyncAPI 3.0](https://www.asyncapi.com/docs/reference/specification/v3.0.0).

use protocol::frames::SUBPROTOCOL;
use serde_json::{Map, Value, json};

use super::schemas::{members, reachable, referenced_name};

const OVERVIEW: &str = "The WebSocket API carries real-time chat between kaiwa and its clients. Each frame is a JSON text \
    message with the protocol version `v` and a `type`. A client sends `hello` with its token first, and the node answers with \
    `welcome`. Clients must ignore frames and fields that they do not know.\n\n\
    This document takes the node's point of view: it receives client frames and sends server frames.";

/// Builds the AsyncAPI document from the frames in an OpenAPI document.
pub(super) fn from_openapi(openapi: &Value) -> Value {
    let (mut messages, mut operations) = (Map::new(), Map::new());
    for (sender, action) in [("client", "receive"), ("server", "send")] {
        let mut references = Vec::new();
        for (kind, frame) in members(&openapi["x-frames"][sender]) {
            let id = format!("{sender}_{kind}");
            references.push(json!({"$ref": format!("#/channels/socket/messages/{id}")}));
            messages.insert(id, message(kind, frame, openapi));
        }
        let operation = json!({
            "action": action,
            "summary": format!("The frames that the {sender} sends."),
            "channel": {"$ref": "#/channels/socket"},
            "messages": references,
        });
        operations.insert(format!("{action}_{sender}_frame"), operation);
    }
    json!({
        "asyncapi": "3.0.0",
        "info": {"title": "kaiwa WebSocket API", "version": openapi["info"]["version"], "description": OVERVIEW},
        "defaultContentType": "application/json",
        "servers": {"node": {
            "host": "{host}",
            "protocol": "wss",
            "variables": {"host": {"description": "The public address of any node.", "default": "kaiwa.example.com"}},
        }},
        "channels": {"socket": {"address": "/v1/ws", "bindings": {"ws": handshake()}, "messages": messages}},
        "operations": operations,
        "components": {"schemas": schemas(openapi)},
    })
}

fn message(kind: &str, frame: &Value, openapi: &Value) -> Value {
    let schema = &openapi["components"]["schemas"][referenced_name(&frame["schema"]).unwrap_or_default()];
    let mut message = json!({"name": kind, "payload": frame["schema"]});
    for (key, source) in [("description", schema), ("x-permission", frame), ("x-audit", frame)] {
        if let Some(value) = source.get(key) {
            message[key] = value.clone();
        }
    }
    message
}

fn handshake() -> Value {
    let subprotocols = json!({
        "type": "string",
        "description": format!("`{SUBPROTOCOL}`, optionally followed by `, token.<token>`."),
        "examples": [SUBPROTOCOL],
    });
    json!({
        "bindingVersion": "0.1.0",
        "method": "GET",
        "headers": {"type": "object", "properties": {"Sec-WebSocket-Protocol": subprotocols}},
    })
}

/// Returns the schemas that frames use.
fn schemas(openapi: &Value) -> Map<String, Value> {
    let convert = |name: String| {
        let mut schema = openapi["components"]["schemas"][&name].clone();
        // AsyncAPI's `discriminator` is a string that selects a schema by its name. The tags identify the variants without it.
        if let Some(keywords) = schema.as_object_mut() {
            keywords.remove("discriminator");
        }
        (name, schema)
    };
    reachable(openapi, [&openapi["x-frames"]])
        .into_iter()
        .map(convert)
        .collect()
}
