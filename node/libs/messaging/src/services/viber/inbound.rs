//! Viber's callbacks. Each request carries one.

use protocol::messaging::{ChatAction, ChatItem, ChatMedia, ChatMessage, MediaKind, NoticeKind, Referral};
use serde_json::Value;

use crate::inbound::{Chat, ChatEvent, DeliveryStatus, Event, StatusTarget, StatusUpdate, notice, unsupported};
use crate::json::{Lenient, describe};
use crate::signature::content_id;

pub(super) fn events(event: &Value) -> Vec<Event> {
    let Some(kind) = event["event"].as_str() else {
        return vec![Event::invalid("the event has no type")];
    };
    let Some(chat) = chat(event) else {
        return vec![match kind {
            "webhook" => Event::Ignored("webhook"),
            "message" => Event::invalid("the message has no sender"),
            _ => Event::unhandled(kind),
        }];
    };
    let action = match kind {
        "delivered" => return statuses(event, &chat, DeliveryStatus::Delivered),
        "seen" => return statuses(event, &chat, DeliveryStatus::Read),
        "failed" => {
            let reason = event["desc"].text();
            let reason = reason.unwrap_or_else(|| "Viber could not deliver the message".to_owned());
            return statuses(event, &chat, DeliveryStatus::Failed(reason));
        }
        "message" => ChatAction::Message {
            message: message(&event["message"]),
        },
        "subscribed" => notice(NoticeKind::Subscribed, None),
        "unsubscribed" => notice(NoticeKind::Unsubscribed, None),
        "conversation_started" if event["context"].text().is_none() => {
            return vec![Event::Ignored("conversation_started")];
        }
        "conversation_started" => ChatAction::Referral {
            referral: Referral {
                source: Some("deep_link".to_owned()),
                reference: event["context"].text(),
                ..Referral::default()
            },
        },
        _ => notice(NoticeKind::Other, Some(describe(kind, event))),
    };
    let at_ms = event["timestamp"].integer();
    // The whole event cannot serve as an ID, because `chat_hostname` names the server that sent this attempt.
    let id = match event["message_token"].text() {
        Some(token) if kind == "message" => token,
        Some(token) => format!("{kind}:{token}"),
        None => content_id(&format!(
            "{kind} {} {} {}",
            chat.address, event["timestamp"], event["message"]
        )),
    };
    vec![Event::Chat(ChatEvent {
        id,
        account: None,
        chat,
        at_ms,
        reply_context: None,
        action,
    })]
}

fn chat(event: &Value) -> Option<Chat> {
    let user = event.get("sender").unwrap_or(&event["user"]);
    Some(Chat {
        name: user["name"].text(),
        ..Chat::with(user["id"].text().or_else(|| event["user_id"].text())?)
    })
}

fn statuses(event: &Value, chat: &Chat, status: DeliveryStatus) -> Vec<Event> {
    let Some(token) = event["message_token"].text() else {
        return vec![Event::invalid("the status has no message token")];
    };
    // Viber sends one `seen` event however many messages the customer read.
    let read_until = event["timestamp"].integer().filter(|_| status == DeliveryStatus::Read);
    let targets = [
        Some(StatusTarget::Message(token)),
        read_until.map(StatusTarget::SentUntil),
    ];
    let update = |target| {
        Event::Status(StatusUpdate {
            account: None,
            chat: chat.clone(),
            target,
            status: status.clone(),
        })
    };
    targets.into_iter().flatten().map(update).collect()
}

fn message(content: &Value) -> ChatMessage {
    let kind = content["type"].as_str().unwrap_or("message");
    let mut message = ChatMessage::text(content["text"].text().unwrap_or_default());
    let media_kind = match kind {
        "picture" => Some(MediaKind::Image),
        "video" => Some(MediaKind::Video),
        "file" => Some(MediaKind::Document),
        "sticker" => Some(MediaKind::Sticker),
        _ => None,
    };
    if let (Some(kind), Some(source)) = (media_kind, content["media"].text()) {
        message.media.push(ChatMedia {
            kind,
            source,
            name: content["file_name"].text(),
            media_type: None,
        });
    } else if kind != "text" || message.is_empty() {
        (message.items).push(item(kind, content).unwrap_or_else(|| unsupported(kind, content)));
    }
    message
}

fn item(kind: &str, content: &Value) -> Option<ChatItem> {
    let details = content.get(kind);
    Some(match kind {
        "location" => ChatItem::Location {
            latitude: details?["lat"].text()?,
            longitude: details?["lon"].text()?,
            name: None,
            address: details?["address"].text(),
        },
        "contact" => ChatItem::Contact {
            name: details?["name"].text(),
            phones: details?["phone_number"].text().into_iter().collect(),
            emails: Vec::new(),
            fields: Vec::new(),
        },
        "url" => ChatItem::Link {
            title: None,
            url: Some(content["media"].text()?),
            description: None,
        },
        "sticker" => ChatItem::Sticker {
            description: content["sticker_id"].text()?,
        },
        "rich_media" => ChatItem::Form {
            title: content["alt_text"].text(),
            fields: details?["Buttons"]
                .list()
                .iter()
                .flat_map(|button| button["Text"].fields())
                .collect(),
        },
        _ => return None,
    })
}
