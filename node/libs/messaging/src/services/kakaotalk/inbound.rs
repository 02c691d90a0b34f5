//! Skill requests. Each one carries one utterance.

use protocol::messaging::{ChatAction, ChatItem, ChatMedia, ChatMessage, MediaKind, NoticeKind};
use serde_json::{Map, Value};
use url::Url;

use super::{ALIAS_KINDS, production_id};
use crate::inbound::{Chat, ChatEvent, Event, WebhookRequest};
use crate::json::{Lenient, describe};
use crate::signature::content_id;

pub(super) fn event(request: &WebhookRequest<'_>, payload: &Value) -> Event {
    let user_request = &payload["userRequest"];
    let user = &user_request["user"];
    let Some(address) = user["id"].text() else {
        return Event::invalid("the skill request has no user");
    };
    let alias = |kind: &&str| Some(format!("{kind}:{}", user["properties"][kind].text()?));
    let callback_url = user_request["callbackUrl"].text();
    // There is no message ID, and the payload is the same when a customer repeats themselves.
    let occurrence = (callback_url.clone())
        .or_else(|| request.header("x-request-id").map(str::to_owned))
        .unwrap_or_else(|| request.now_ms.to_string());
    Event::Chat(ChatEvent {
        id: content_id(&format!("{occurrence} {payload}")),
        account: payload["bot"]["id"].as_str().map(|id| production_id(id).to_owned()),
        chat: Chat {
            aliases: ALIAS_KINDS.iter().filter_map(alias).collect(),
            ..Chat::with(address)
        },
        at_ms: None,
        reply_context: callback_url,
        action: match message(payload) {
            message if message.is_empty() => ChatAction::Notice {
                kind: NoticeKind::Other,
                detail: Some(describe("block", &user_request["block"]["name"])),
            },
            message => ChatAction::Message { message },
        },
    })
}

fn message(payload: &Value) -> ChatMessage {
    let utterance = payload["userRequest"]["utterance"].text();
    let attachment = &payload["userRequest"]["params"]["media"];
    let extra = Some(&payload["action"]["clientExtra"]).filter(|extra| !extra.fields().is_empty());
    let trigger = payload["flow"]["trigger"]["type"].as_str().unwrap_or_default();
    let mut message = ChatMessage::default();
    if let Some(url) = attachment["url"]
        .text()
        .or_else(|| utterance.clone().filter(|text| is_upload(text)))
    {
        message.text = utterance.filter(|text| *text != url).unwrap_or_default();
        message
            .media
            .push(media(attachment["type"].as_str().unwrap_or("image"), &url));
    } else if extra.is_some() || trigger.ends_with("_MESSAGE") || trigger.ends_with("_BLOCK") {
        message.items.push(ChatItem::Button {
            label: utterance,
            payload: extra.map(Value::to_string),
        });
    } else {
        message.text = utterance.unwrap_or_default();
    }
    add_parameters(&mut message, payload);
    message
}

/// Adds the values that the block collected. A plugin's value is JSON within a string.
fn add_parameters(message: &mut ChatMessage, payload: &Value) {
    let mut answers = Map::new();
    for (name, value) in payload["action"]["params"].as_object().into_iter().flatten() {
        let embedded = value.as_str().and_then(|text| serde_json::from_str(text).ok());
        let value = embedded.map_or_else(|| value.clone(), Value::Object);
        let urls = value["secureUrls"].as_str();
        let urls = urls.and_then(|urls| urls.strip_prefix("List(")?.strip_suffix(')'));
        let urls: Vec<_> = urls.unwrap_or_default().split(',').map(str::trim).collect();
        // A parameter can also hold what the customer typed, so only Kakao's own files are downloaded.
        match urls
            .iter()
            .all(|url| host(url).is_some_and(|host| host.ends_with(".kakaocdn.net")))
        {
            true => message.media.extend(urls.iter().map(|url| media("image", url))),
            false => drop(answers.insert(name.clone(), value)),
        }
    }
    let fields = Value::Object(answers).fields();
    if !fields.is_empty() {
        let title = payload["userRequest"]["block"]["name"].text();
        message.items.push(ChatItem::Form { title, fields });
    }
}

/// A photo arrives as an utterance that consists of its URL.
fn is_upload(text: &str) -> bool {
    !text.contains(char::is_whitespace) && host(text).is_some_and(|host| host == "talk.kakaocdn.net")
}

fn host(url: &str) -> Option<String> {
    Url::parse(url).ok()?.host_str().map(str::to_owned)
}

fn media(kind: &str, url: &str) -> ChatMedia {
    ChatMedia {
        kind: match kind {
            "image" => MediaKind::Image,
            "video" => MediaKind::Video,
            "audio" => MediaKind::Audio,
            _ => MediaKind::Document,
        },
        source: url.to_owned(),
        ..ChatMedia::default()
    }
}
