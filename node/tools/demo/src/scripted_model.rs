//! A stand-in for a language model, so that the demo's AI agent and assistant work offline. It follows a few keywords,
//! quotes its sources and refuses everything else. The search, the checks, the tools and the handoff are the server's own.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use axum::Json;
use serde_json::{Value, json};

/// A real model takes a moment too, and it leaves time to kill the leader in the middle of a turn.
const RESPONSE_TIME: Duration = Duration::from_millis(700);

const CANNOT_TRANSLATE: &str =
    "The demo's script translates only the demo's sample messages. Other text needs a real AI provider.";
const CANNOT_ANSWER: &str = "The demo's script cannot do this. It needs a real AI provider.";

/// The English for each sample message, by the English name of the message's language.
static TRANSLATIONS: LazyLock<BTreeMap<String, BTreeMap<String, String>>> =
    LazyLock::new(|| toml::from_str(include_str!("shop/translations.toml")).expect("the tests parse this file"));

/// Serves `/chat/completions`.
pub(super) async fn complete(Json(request): Json<Value>) -> Json<Value> {
    tokio::time::sleep(RESPONSE_TIME).await;
    let messages = &request["messages"];
    let has_schema = request.get("response_format").is_some();
    let message = match respond(text(&messages[0]["content"]), text(&messages[1]["content"]), has_schema) {
        Ok(content) => json!({ "content": content }),
        Err(refusal) => json!({ "content": null, "refusal": refusal }),
    };
    Json(json!({ "choices": [{ "message": message }] }))
}

/// Returns the answer to one of the server's prompts, or the reason for having none.
fn respond(task: &str, input: &str, has_schema: bool) -> Result<String, &'static str> {
    if let Some(target) = task.strip_prefix("Translate the user's text into ") {
        return translate(input.trim(), target.split('.').next().unwrap_or_default()).ok_or(CANNOT_TRANSLATE);
    }
    // Only the AI agent sends JSON.
    let context: Value = serde_json::from_str(input).unwrap_or_default();
    let answer = match (context.is_object(), has_schema) {
        (true, true) => Some(json!({ "step": next_step(&context) }).to_string()),
        (true, false) => Some(summary(&context)),
        (false, false) if task.starts_with("Summarize") => summarize_transcript(input),
        (false, false) => suggest_reply(input),
        (false, true) => None,
    };
    answer.ok_or(CANNOT_ANSWER)
}

fn translate(message: &str, target: &str) -> Option<String> {
    let convert = |from: &str, to: &str| {
        let Some((before, after)) = from.split_once("{order}") else {
            return (from == message).then(|| to.to_owned());
        };
        let order: u32 = message.strip_prefix(before)?.strip_suffix(after)?.parse().ok()?;
        Some(to.replace("{order}", &order.to_string()))
    };
    if target == "English" {
        let mut pairs = TRANSLATIONS.values().flatten();
        pairs.find_map(|(foreign, english)| convert(foreign, english))
    } else {
        let mut pairs = TRANSLATIONS.get(target)?.iter();
        pairs.find_map(|(foreign, english)| convert(english, foreign))
    }
}

/// Quotes the customer's first message and the last reply.
fn summarize_transcript(input: &str) -> Option<String> {
    let transcript = input.rsplit_once("\n\n")?.0;
    let quote = |rest: &str, other_speaker: &str| {
        let message = rest.split(other_speaker).next().unwrap_or_default();
        let words = Vec::from_iter(message.split_whitespace()).join(" ");
        translate(&words, "English").unwrap_or(words)
    };
    let (customer, agent) = ("\nCustomer: ", "\nAgent: ");
    let question = quote(transcript.split(customer).nth(1)?, agent);
    let outcome = match transcript.rsplit_once(agent) {
        Some((_, rest)) => format!("The last reply was “{}”", quote(rest, customer)),
        None => "There is no reply yet.".to_owned(),
    };
    Some(format!("The customer wrote “{question}” {outcome}"))
}

/// Quotes the best article, which the prompt lists first.
fn suggest_reply(input: &str) -> Option<String> {
    let (_title, passage) = input.strip_prefix("Articles:\n")?.lines().next()?.split_once(": ")?;
    Some(format!("Thank you for your message. {passage}"))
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::STORIES;

    fn translation(message: &str, language: &str) -> Result<String, &'static str> {
        let task = format!("Translate the user's text into {language}. Do not answer it.");
        respond(&task, message, false)
    }

    #[test]
    fn every_foreign_sample_message_has_a_translation() {
        let random = &mut rand::rng();
        let mut messages = Vec::new();
        for dialog in STORIES.dialogs.iter().filter(|dialog| dialog.language.is_some()) {
            messages.extend(dialog.personalize(&dialog.choose_customer(random), random).turns);
            messages.push(dialog.still_there().to_owned());
        }
        let japanese = STORIES.tickets.iter().filter(|ticket| !ticket.name.is_ascii());
        messages.extend(japanese.flat_map(|ticket| ticket.turns.clone()));
        for message in messages {
            assert!(translation(&message, "English").is_ok(), "{message}");
        }
        assert_eq!(
            translation("Please issue a receipt for order 41234.", "Japanese").unwrap(),
            "注文番号 41234 の領収書を発行してください。"
        );
    }

    #[test]
    fn what_the_script_does_not_know_is_refused() {
        assert_eq!(translation("Bonjour !", "English"), Err(CANNOT_TRANSLATE));
        assert_eq!(translation("Ja, dreimal.", "Japanese"), Err(CANNOT_TRANSLATE));
        assert_eq!(respond("Classify the message.", "Hello", true), Err(CANNOT_ANSWER));
    }

    #[test]
    fn summaries_and_suggestions_quote_their_input() {
        let chat = "\nCustomer: Hi,\n\nit leaks.\nAgent: Where?\nCustomer: The lid.\nAgent: We will replace it.\nCustomer: Good.";
        assert_eq!(
            respond(
                "Summarize this.",
                &format!("{chat}\n\nSummarize the conversation above."),
                false
            )
            .unwrap(),
            "The customer wrote “Hi, it leaks.” The last reply was “We will replace it.”"
        );
        let prompt = format!("Articles:\nDamage: We replace it.\nReturns: Within 30 days.\n\nConversation:{chat}");
        assert_eq!(
            respond("You are a support agent.", &prompt, false).unwrap(),
            "Thank you for your message. We replace it."
        );
    }
}
