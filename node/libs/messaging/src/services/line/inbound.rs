//! LINE's webhook events.

use protocol::messaging::{ChatAction, ChatItem, ChatMedia, ChatMessage, MediaKind, NoticeKind, Quote};
use serde_json::Value;

use crate::inbound::{Chat, ChatEvent, Event, Member, unsupported};
use crate::json::{Lenient, describe, without};
use crate::signature::content_id;

/// The keys that any event may have. Tokens are among them, so that they do not reach the transcript.
const ENVELOPE: &[&str] = &[
    "type",
    "source",
    "timestamp",
    "mode",
    "webhookEventId",
    "deliveryContext",
    "replyToken",
];

pub(super) fn event(event: &Value, account: Option<String>) -> Event {
    let Some(kind) = event["type"].as_str() else {
        return Event::invalid("the event has no type");
    };
    let Some(chat) = chat(&event["source"]) else {
        return match kind {
            "message" | "messageEdited" | "postback" | "unsend" => Event::invalid("the event names no chat"),
            "botSuspended" => Event::problem("LINE suspended the account"),
            _ => Event::unhandled(kind),
        };
    };
    let message_id = event["message"]["id"].text().filter(|_| kind == "message");
    let id = message_id.or_else(|| event["webhookEventId"].text());
    Event::Chat(ChatEvent {
        id: id.unwrap_or_else(|| content_id(&without(event, &["deliveryContext"]))),
        account,
        chat,
        at_ms: event["timestamp"].integer(),
        reply_context: None,
        action: action(kind, event).unwrap_or_else(|| ChatAction::Notice {
            kind: NoticeKind::Other,
            detail: Some(describe(kind, &without(event, ENVELOPE))),
        }),
    })
}

fn chat(source: &Value) -> Option<Chat> {
    let user_id = source["userId"].text();
    match source["groupId"].text().or_else(|| source["roomId"].text()) {
        Some(group) => Some(Chat {
            member: Some(Member {
                id: user_id,
                name: None,
            }),
            ..Chat::with(group)
        }),
        None => user_id.map(Chat::with),
    }
}

/// Returns `None` for an event that has no action of its own.
fn action(kind: &str, event: &Value) -> Option<ChatAction> {
    let notice = |kind, members: &Value| ChatAction::Notice {
        kind,
        detail: join(members["members"].list().iter().map(|member| &member["userId"])),
    };
    Some(match kind {
        "message" => ChatAction::Message {
            message: message(&event["message"]),
        },
        "messageEdited" => ChatAction::Edit {
            target: event["message"]["id"].text()?,
            message: message(&event["message"]),
        },
        "unsend" => ChatAction::Deletion {
            target: event["unsend"]["messageId"].text()?,
        },
        // Switching the tab of a rich menu asks for nothing.
        "postback" if event["postback"]["params"]["newRichMenuAliasId"].is_null() => ChatAction::Message {
            message: postback(&event["postback"]),
        },
        "follow" => notice(NoticeKind::Subscribed, &Value::Null),
        "unfollow" => notice(NoticeKind::Unsubscribed, &Value::Null),
        "memberJoined" => notice(NoticeKind::MemberJoined, &event["joined"]),
        "memberLeft" => notice(NoticeKind::MemberLeft, &event["left"]),
        _ => return None,
    })
}

fn postback(postback: &Value) -> ChatMessage {
    let mut message = ChatMessage::item(ChatItem::Button {
        label: None,
        payload: postback["data"].text(),
    });
    let fields = postback["params"].fields();
    if !fields.is_empty() {
        message.items.push(ChatItem::Form { title: None, fields });
    }
    message
}

fn message(content: &Value) -> ChatMessage {
    let kind = content["type"].as_str().unwrap_or("message");
    let mut message = ChatMessage::text(content["text"].text().unwrap_or_default());
    match kind {
        "text" => {}
        "image" => message.media.extend(media(MediaKind::Image, content)),
        "video" => message.media.extend(media(MediaKind::Video, content)),
        "audio" => message.media.extend(media(MediaKind::Audio, content)),
        "file" => message.media.extend(media(MediaKind::Document, content)),
        "location" => message.items.extend(location(content)),
        "sticker" => message.items.push(ChatItem::Sticker {
            description: join(content["keywords"].list())
                .or_else(|| join([&content["packageId"], &content["stickerId"]]))
                .unwrap_or_default(),
        }),
        _ => message.items.push(unsupported(kind, content)),
    }
    if message.is_empty() {
        message.items.push(unsupported(kind, content));
    }
    message.quote = content["quotedMessageId"].text().map(|id| Quote {
        target: Some(id),
        text: None,
    });
    message
}

fn media(kind: MediaKind, content: &Value) -> Option<ChatMedia> {
    let external_url = content["contentProvider"]["originalContentUrl"].text();
    Some(ChatMedia {
        kind,
        source: external_url.or_else(|| content["id"].text())?,
        name: content["fileName"].text(),
        media_type: None,
    })
}

fn location(content: &Value) -> Option<ChatItem> {
    Some(ChatItem::Location {
        latitude: content["latitude"].text()?,
        longitude: content["longitude"].text()?,
        name: content["title"].text(),
        address: content["address"].text(),
    })
}

fn join<'a>(values: impl IntoIterator<Item = &'a Value>) -> Option<String> {
    values
        .into_iter()
        .filter_map(Lenient::text)
        .reduce(|all, value| format!("{all}, {value}"))
}
