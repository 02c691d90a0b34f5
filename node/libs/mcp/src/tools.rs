//! The tools, and the REST request that each one makes.

use anyhow::{Context, bail};
use axum::http::Method;
use rmcp::model::{Tool, ToolAnnotations};
use routing::ids::ConversationId;
use serde_json::{Map, Value, json};

const DRAFT: &str = "draft_reply";
const SEND: &str = "send_reply";

/// A tool parameter: its name, its JSON Schema type, whether it is required, and its description.
type Argument = (&'static str, &'static str, bool, &'static str);

const CONVERSATION: Argument = ("conversation", "string", true, "The conversation ID (conv_…)");
const REPLY: Argument = ("text", "string", true, "The reply, in plain text");
const TOOLS: [(&str, &str, &[Argument]); 8] = [
    (
        "my_conversations",
        "Returns the user's identity and current conversations.",
        &[],
    ),
    (
        "find_conversations",
        "Searches the conversations that the user may read, newest first.",
        &[
            (
                "text",
                "string",
                true,
                "Search terms, all of which must match. Quote a phrase, and end a prefix with *",
            ),
            (
                "status",
                "string",
                false,
                "Comma-separated statuses: open, pending, snoozed, resolved",
            ),
            ("assignee", "string", false, "me, none or an agent ID (agt_…)"),
            ("customer", "string", false, "A customer ID"),
            (
                "tag",
                "string",
                false,
                "Comma-separated tags, all of which must be present",
            ),
            ("sort", "string", false, "started (the default), updated or relevance"),
            ("cursor", "string", false, "The next_cursor of the previous page"),
        ],
    ),
    (
        "read_conversation",
        "Returns the transcript of a conversation.",
        &[CONVERSATION],
    ),
    (
        "find_articles",
        "Searches the knowledge base for articles that answer a question. Do not share internal articles with customers.",
        &[("text", "string", true, "The question")],
    ),
    (
        "live_report",
        "Returns the current state of queues and agents. Requires the reports:read permission.",
        &[],
    ),
    (
        "report",
        "Returns service levels, wait times and handling times for a period. Requires the reports:read permission.",
        &[
            (
                "from_ms",
                "integer",
                true,
                "The start of the period, in Unix milliseconds",
            ),
            (
                "until_ms",
                "integer",
                true,
                "The end of the period, in Unix milliseconds",
            ),
            (
                "by",
                "string",
                false,
                "How to group the rows: interval, queue, agent or channel",
            ),
        ],
    ),
    (
        DRAFT,
        "Saves a draft reply as an internal note in a conversation. The customer does not see it.",
        &[CONVERSATION, REPLY],
    ),
    (
        SEND,
        "Sends a message to the customer on behalf of the user.",
        &[CONVERSATION, REPLY],
    ),
];

/// The REST request of a tool call.
#[derive(Debug)]
pub struct ApiRequest {
    /// The tool's name.
    pub tool: &'static str,
    /// The HTTP method.
    pub method: Method,
    /// The path and query, starting with `/v1/`.
    pub path: String,
    /// The JSON body, if the request has one.
    pub body: Option<Value>,
}

/// Describes the tools for a client.
pub(crate) fn list(allow_send: bool) -> Vec<Tool> {
    let offered = TOOLS.into_iter().filter(|(name, ..)| *name != SEND || allow_send);
    let tools = offered.map(|(name, about, arguments)| {
        let properties = arguments
            .iter()
            .map(|(name, kind, _, about)| (*name, json!({ "type": kind, "description": about })));
        let needed = arguments
            .iter()
            .filter_map(|(name, _, needed, _)| needed.then_some(*name));
        let schema = [
            ("type", json!("object")),
            ("properties", properties.collect()),
            ("required", needed.collect()),
        ];
        let schema = Map::from_iter(schema.map(|(key, value)| (key.to_owned(), value)));
        let hints = ToolAnnotations::new()
            .read_only(![DRAFT, SEND].contains(&name))
            .destructive(name == SEND);
        Tool::new(name, about, schema).with_annotations(hints)
    });
    tools.collect()
}

/// Translates a tool call. Its errors are written for the model.
pub(crate) fn request(name: &str, mut arguments: Map<String, Value>, allow_send: bool) -> anyhow::Result<ApiRequest> {
    // Models often pass `null` for an optional argument.
    arguments.retain(|_, value| !value.is_null());
    let text = |name: &str| {
        let value = arguments.get(name).and_then(Value::as_str);
        value.with_context(|| format!("the argument `{name}` is required and must be a string"))
    };
    // Parsing the ID prevents path injection through the argument.
    let within = |part: &str| {
        let id: ConversationId = text("conversation")?.parse()?;
        anyhow::Ok(format!("conversations/{id}/{part}"))
    };
    let message = |text: &str| Some(json!({ "body": { "text": text } }));
    let tool = TOOLS
        .iter()
        .map(|(tool, ..)| *tool)
        .find(|tool| *tool == name)
        .unwrap_or_default();
    let (path, body) = match tool {
        "my_conversations" => ("me".to_owned(), None),
        "find_conversations" => (format!("search?{}", query(&arguments)), None),
        "read_conversation" => (within("export?format=text")?, None),
        "find_articles" => ("articles/search".to_owned(), Some(json!(arguments))),
        "live_report" => ("reports/live".to_owned(), None),
        "report" => (format!("reports?{}", query(&arguments)), None),
        DRAFT => (within("notes")?, message(&format!("Draft: {}", text("text")?))),
        SEND if allow_send => (within("messages")?, message(text("text")?)),
        SEND => bail!("sending is disabled without --allow-send, or ?allow_send=true over HTTP: use {DRAFT} instead"),
        _ => bail!("unknown tool `{name}`"),
    };
    Ok(ApiRequest {
        tool,
        method: if body.is_some() { Method::POST } else { Method::GET },
        path: format!("/v1/{path}"),
        body,
    })
}

fn query(arguments: &Map<String, Value>) -> String {
    let mut query = form_urlencoded::Serializer::new(String::new());
    for (name, value) in arguments {
        query.append_pair(name, &value.as_str().map_or_else(|| value.to_string(), str::to_owned));
    }
    query.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(tool: &str, arguments: Value, allow_send: bool) -> Option<String> {
        let request = request(tool, serde_json::from_value(arguments).unwrap(), allow_send);
        request.ok().map(|request| request.path)
    }

    #[test]
    fn exactly_the_listed_tools_can_be_called() {
        let arguments = json!({ "conversation": ConversationId(7), "text": "Hello" });
        for allow_send in [false, true] {
            for (name, ..) in TOOLS {
                let is_listed = list(allow_send).iter().any(|tool| tool.name == name);
                assert_eq!(is_listed, allow_send || name != SEND);
                assert_eq!(path(name, arguments.clone(), allow_send).is_some(), is_listed, "{name}");
            }
        }
    }

    #[test]
    fn arguments_cannot_change_the_route() {
        assert_eq!(
            path("read_conversation", json!({ "conversation": "../me" }), false),
            None
        );
        let search = path("find_conversations", json!({ "text": "a&b=#c", "tag": null }), false);
        assert_eq!(search.as_deref(), Some("/v1/search?text=a%26b%3D%23c"));
    }
}
