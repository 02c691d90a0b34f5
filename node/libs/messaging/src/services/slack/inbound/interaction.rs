//! Slack's buttons, menus, forms, shortcuts and slash commands.

use protocol::messaging::{ChatAction, ChatItem, ChatMessage, LabeledValue, NoticeKind, Quote};
use serde_json::Value;

use super::{chat, installation, milliseconds, reply_context};
use crate::inbound::{Chat, ChatEvent, Event};
use crate::json::{Lenient, describe};
use crate::services::slack::mrkdwn;
use crate::signature::content_id;

/// Reads a slash command. Nobody else sees it, so it belongs to the user's direct messages wherever it was typed.
pub(super) fn command(body: &Value) -> Event {
    let words = [body["command"].text(), mrkdwn::plain(&body["text"])];
    let message = ChatMessage::text(words.into_iter().flatten().collect::<Vec<_>>().join(" "));
    event(
        body,
        chat(None, body["user_id"].text()),
        None,
        ChatAction::Message { message },
    )
}

pub(super) fn interaction(kind: &str, body: &Value) -> Event {
    let user = body["user"]["id"].text();
    let conversation = body["channel"]["id"].as_str();
    let view = &body["view"];
    let title = || view["title"]["text"].text().or_else(|| body["callback_id"].text());
    let message = match kind {
        "block_actions" | "interactive_message" => return actions(body, conversation, user),
        "block_suggestion" | "dialog_suggestion" => return Event::Ignored("typing in a menu"),
        "view_submission" => ChatMessage::item(ChatItem::Form {
            title: title(),
            fields: answers(&view["state"], &view["blocks"]),
        }),
        "dialog_submission" => ChatMessage::item(ChatItem::Form {
            title: title(),
            fields: body["submission"].fields(),
        }),
        "shortcut" | "message_action" => {
            let mut message = match conversation.filter(|_| body["message"].is_object()) {
                Some(conversation) => ChatMessage {
                    is_forwarded: true,
                    quote: None,
                    ..super::message(&body["message"], conversation)
                },
                None => ChatMessage::default(),
            };
            message.items.push(ChatItem::Button {
                label: None,
                payload: body["callback_id"].text(),
            });
            message
        }
        _ if user.is_none() => return Event::unhandled(kind),
        _ => {
            let detail = Some(describe(kind, &title().into()));
            return event(
                body,
                chat(None, user),
                None,
                ChatAction::Notice {
                    kind: NoticeKind::Other,
                    detail,
                },
            );
        }
    };
    // Forms and shortcuts are private, even if they were opened in a channel.
    event(body, chat(None, user), None, ChatAction::Message { message })
}

fn event(body: &Value, chat: Option<Chat>, reply_context: Option<String>, action: ChatAction) -> Event {
    let Some(chat) = chat else {
        return Event::invalid("the interaction names no user");
    };
    Event::Chat(ChatEvent {
        // The body has a trigger ID or a timestamp, which makes it unique.
        id: content_id(body),
        account: installation(body),
        chat,
        at_ms: milliseconds(&body["action_ts"]).or_else(|| milliseconds(&body["actions"][0]["action_ts"])),
        reply_context,
        action,
    })
}

/// Reads the use of buttons and menus.
fn actions(body: &Value, conversation: Option<&str>, user: Option<String>) -> Event {
    let button = |action: &Value| ChatItem::Button {
        label: action["text"]["text"].text().or_else(|| answer(action, true)),
        payload: answer(action, false).or_else(|| action["action_id"].text()),
    };
    let mut items: Vec<_> = body["actions"].list().iter().map(button).collect();
    if items.is_empty() {
        return Event::invalid("the interaction has no actions");
    }
    let origin = if body["message"].is_object() {
        &body["message"]
    } else {
        &body["original_message"]
    };
    let fields = answers(&body["state"], &origin["blocks"]);
    if !fields.is_empty() {
        items.push(ChatItem::Form { title: None, fields });
    }
    let quote = conversation.zip(origin["ts"].text()).map(|(conversation, ts)| Quote {
        target: Some(format!("{conversation}:{ts}")),
        text: mrkdwn::plain(&origin["text"]),
    });
    // Only the user sees an ephemeral message, so their choice is answered in private.
    let conversation = conversation.filter(|_| body["container"]["is_ephemeral"] != true);
    let context = conversation.map(|conversation| reply_context(conversation, origin));
    let message = ChatMessage {
        items,
        quote,
        ..ChatMessage::default()
    };
    event(body, chat(conversation, user), context, ChatAction::Message { message })
}

/// Returns the values of the inputs in `state`, in the order and with the labels of `blocks`.
fn answers(state: &Value, blocks: &Value) -> Vec<LabeledValue> {
    let mut answers = Vec::new();
    for (block_id, inputs) in state["values"].as_object().into_iter().flatten() {
        let position = blocks.list().iter().position(|block| block["block_id"] == *block_id);
        let label = position.and_then(|position| blocks[position]["label"]["text"].text());
        for (action_id, input) in inputs.as_object().into_iter().flatten() {
            let label = label.clone().unwrap_or_else(|| action_id.clone());
            answers.extend(answer(input, true).map(|value| (position, LabeledValue { label, value })));
        }
    }
    answers.sort_by_key(|(position, _)| *position);
    answers.into_iter().map(|(_, answer)| answer).collect()
}

/// Returns what was typed or selected in an input. An option is given by its label if `as_label`, or else by its value.
fn answer(input: &Value, as_label: bool) -> Option<String> {
    let one = |value: &Value| {
        let label = value["text"]["text"].text().filter(|_| as_label);
        (label.or_else(|| value.text()))
            .or_else(|| ["value", "permalink"].into_iter().find_map(|key| value[key].text()))
            .or_else(|| Some(mrkdwn::element(value)).filter(|text| !text.is_empty()))
    };
    let is_answer = |key: &str| key.starts_with("selected_") || matches!(key, "value" | "rich_text_value" | "files");
    let values = input
        .as_object()?
        .iter()
        .filter(|(key, _)| is_answer(key))
        .map(|(_, value)| value);
    let values = values.flat_map(|value| value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice));
    values.filter_map(one).reduce(|all, value| format!("{all}, {value}"))
}
