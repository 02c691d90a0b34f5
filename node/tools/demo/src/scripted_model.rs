//! A stand-in for a language model, so that the demo's AI agent works offline. It follows a few keywords and quotes its
//! sources. The search, the checks, the tools and the handoff are the server's own.

use std::time::Duration;

use axum::Json;
use serde_json::{Value, json};

/// A real model takes a moment too, and it leaves time to kill the leader in the middle of a turn.
const RESPONSE_TIME: Duration = Duration::from_millis(700);

/// Serves `/chat/completions`.
pub(super) async fn complete(Json(request): Json<Value>) -> Json<Value> {
    tokio::time::sleep(RESPONSE_TIME).await;
    let context = request["messages"][1]["content"].as_str().unwrap_or_default();
    let context: Value = serde_json::from_str(context).unwrap_or_default();
    let content = match request.get("response_format") {
        Some(_) => json!({ "step": next_step(&context) }).to_string(),
        None => summary(&context),
    };
    Json(json!({ "choices": [{ "message": { "content": content } }] }))
}

fn items(list: &Value) -> impl DoubleEndedIterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn last_message(context: &Value) -> &str {
    items(&context["conversation"])
        .next_back()
        .map_or("", |message| text(&message["text"]))
}

fn summary(context: &Value) -> String {
    format!("The customer needs help with “{}”", last_message(context))
}

fn next_step(context: &Value) -> Value {
    let message = last_message(context).to_lowercase();
    let source = |prefix: &str| items(&context["sources"]).find(|source| text(&source["id"]).starts_with(prefix));
    let answer = |source: &Value, text: &str| json!({ "action": "answer", "sources": [source["id"]], "text": text });
    let call = |name: &str, with: Value| json!({ "action": "call", "name": name, "with": with });
    let handoff = json!({ "action": "handoff", "summary": summary(context) });
    if context.get("errors").is_some() {
        return handoff;
    }
    // The server searches for every message except a confirmation.
    if let Some(done) = source("tool:cancel_order").filter(|_| items(&context["searched"]).next().is_none()) {
        return answer(done, "Your order is canceled.");
    }
    if ["my order", "my last order", "my parcel"]
        .iter()
        .any(|words| message.contains(words))
    {
        let Some(found) = source("tool:find_orders") else {
            return call("find_orders", json!({}));
        };
        let orders: Value = serde_json::from_str(text(&found["content"])).unwrap_or_default();
        let (title, status) = (text(&orders[0]["title"]), text(&orders[0]["text"]));
        return match ["cancel", "refund"].into_iter().find(|verb| message.contains(verb)) {
            Some(verb) => call(
                &format!("{verb}_order"),
                json!({ "order": title.trim_start_matches("Order ") }),
            ),
            None => answer(found, &format!("Here is your latest order.\n{title}: {status}")),
        };
    }
    match source("article:") {
        Some(article) => answer(article, text(&article["content"])),
        None if message.starts_with("thank") => json!({ "action": "resolve" }),
        None => handoff,
    }
}
