//! Adds the HTTP transports to the OpenAPI document. The gateway serves them outside the routers of the features.

use serde_json::{Value, json};

use super::schemas::reference;

/// Adds the routes under `/v1/connections`, and their schemas.
///
/// Runs after [`super::exact::refine`], which would otherwise treat frames as request bodies and forbid new fields in
/// the schemas that server frames share with them.
pub(super) fn describe(document: &mut Value) {
    add_schemas(&mut document["components"]["schemas"]);
    for (method, path, mut operation) in [
        ("get", "/v1/connections", check()),
        ("post", "/v1/connections", open()),
        ("post", "/v1/connections/send", send()),
        ("post", "/v1/connections/receive", receive()),
    ] {
        operation["tags"] = json!(["connections"]);
        // The credential is in the body: first a token, then the connection ID.
        operation["x-permission"] = json!("public");
        operation["x-audit"] = json!("none");
        operation["security"] = json!([{}]);
        operation["responses"]["default"] = json!({"$ref": "#/components/responses/Problem"});
        document["paths"][path][method] = operation;
    }
}

fn content(schema: &str) -> Value {
    json!({"application/json": {"schema": reference(schema)}})
}

fn check() -> Value {
    json!({
        "summary": "Checks whether the node accepts connections.",
        "description": "Use it to distinguish a blocked WebSocket from an outage. Returns 503 if the node is draining or stalled, or if its site is not serving.",
        "responses": {"204": {"description": "The node accepts connections."}},
    })
}

fn open() -> Value {
    json!({
        "summary": "Opens a connection that carries WebSocket frames over HTTP.",
        "description": "The `hello` frame must contain a `token`. Later requests can go to any node.",
        "requestBody": {"required": true, "content": content("ClientFrameHello")},
        "responses": {"200": {
            "description": "The first frame is `welcome`, or `error` if the token or the origin is rejected.",
            "content": content("FrameBatch"),
        }},
    })
}

fn send() -> Value {
    json!({
        "summary": "Sends frames on a connection.",
        "description": "Send one request at a time. Retries are safe, because the node skips frames that it already has. \
            Returns 404 `unknown_connection` if the connection has ended, or 409 `out_of_sequence` if `offset` skips frames.",
        "requestBody": {"required": true, "content": content("SendFrames")},
        "responses": {"204": {"description": "The node received the frames. A command is stored when its `ack` arrives."}},
    })
}

fn receive() -> Value {
    let mut batches = content("FrameBatch");
    batches["text/event-stream"] = json!({"schema": {"type": "string"}});
    json!({
        "summary": "Receives frames by long polling or server-sent events.",
        "description": "Acknowledges the frames up to `cursor`, and returns later ones. Returns 404 `unknown_connection` \
            if the connection has ended, or 409 `out_of_sequence` if the cursor is invalid or a later request replaces this one.",
        "requestBody": {"required": true, "content": content("ReceiveFrames")},
        "responses": {"200": {
            "description": "A batch. With `Accept: text/event-stream`, a stream in which each event's `data` is a batch.",
            "content": batches,
        }},
    })
}

fn add_schemas(schemas: &mut Value) {
    let count = |text: &str| json!({"type": "integer", "format": "int64", "minimum": 0, "description": text});
    let flag = |default: bool, text: &str| json!({"type": "boolean", "default": default, "description": text});
    let connection = json!({
        "type": "string",
        "maxLength": 64,
        "description": "The connection ID, which only the first batch contains. Protect it like a token.",
    });
    schemas["SendFrames"] = json!({
        "type": "object",
        "description": "Consecutive frames from a client.",
        "required": ["connection", "offset", "frames"],
        "additionalProperties": false,
        "properties": {
            "connection": connection,
            "offset": count("The number of frames sent before these, not counting `hello`."),
            "frames": {"type": "array", "items": reference("ClientFrame"), "maxItems": 256},
            "close": flag(false, "Whether to close the connection after these frames."),
        },
    });
    schemas["ReceiveFrames"] = json!({
        "type": "object",
        "description": "A request for the next frames of a connection.",
        "required": ["connection", "cursor"],
        "additionalProperties": false,
        "properties": {
            "connection": connection,
            "cursor": count("The `cursor` of the last batch that the client processed."),
            "wait": flag(true, "Whether a poll waits up to 15 seconds for a frame."),
        },
    });
    let closed = json!({
        "type": "object",
        "description": "The WebSocket close code and reason. Only the last batch has them.",
        "required": ["code", "reason"],
        "properties": {"code": {"type": "integer"}, "reason": {"type": "string"}},
    });
    schemas["FrameBatch"] = json!({
        "type": "object",
        "description": "Consecutive frames from a node.",
        "required": ["cursor", "frames"],
        "properties": {
            "connection": connection,
            "cursor": count("The number of frames that the node has sent, including these."),
            "frames": {"type": "array", "items": reference("ServerFrame")},
            "closed": closed,
        },
    });
}
