//! The webhook events of Messenger and Instagram.

use protocol::messaging::{ChatAction, ChatItem, ChatMedia, ChatMessage, MediaKind, NoticeKind, Quote, Referral};
use serde_json::Value;
use url::Url;

use super::timestamp_ms;
use crate::inbound::{Chat, ChatEvent, DeliveryStatus, Event, StatusTarget, StatusUpdate, unsupported};
use crate::json::{Lenient, describe, without};
use crate::signature::content_id;
use crate::transport::is_service_url;

/// The `metadata` of kaiwa's messages, which Messenger returns in their echoes.
pub(super) const OWN_METADATA: &str = "kaiwa";
/// The start of the address of a website visitor who has no page-scoped ID yet.
pub(super) const USER_REF_PREFIX: &str = "user_ref:";

const CDN_HOSTS: &[&str] = &[".fbsbx.com", ".fbcdn.net", ".cdninstagram.com"];
const ENVELOPE: &[&str] = &["sender", "recipient", "timestamp", "prior_message", "hop_context"];

pub(super) fn read_entry(entry: &Value, app_id: Option<&str>) -> Vec<Event> {
    let read = |event| read_event(event, entry, app_id);
    // `standby` has the events of chats that another app controls.
    let events = entry["messaging"].list().iter().chain(entry["standby"].list());
    let changes = entry["changes"].list().iter().flat_map(|change| {
        match change["value"]["sender"].is_object() && change["value"]["recipient"].is_object() {
            true => read(&change["value"]),
            false => vec![Event::unhandled(change["field"].as_str().unwrap_or("changes"))],
        }
    });
    events.flat_map(read).chain(changes).collect()
}

fn read_event(event: &Value, entry: &Value, app_id: Option<&str>) -> Vec<Event> {
    let Some((kind, body)) = kind_of(event) else {
        return vec![Event::invalid("an event has no content")];
    };
    match kind {
        "policy-enforcement" | "policy_enforcement" if body["action"] != "unblock" => {
            return vec![Event::problem(describe("Meta enforced a policy", body))];
        }
        "policy-enforcement" | "policy_enforcement" | "app_roles" => return vec![Event::unhandled(kind)],
        // Instagram announces some new messages with an edit that has no text.
        "message_edit" if body["num_edit"] == 0 && body["text"].is_null() => return vec![Event::Ignored("empty edit")],
        _ if event["sender"]["id"].is_string() && event["sender"]["id"] == event["recipient"]["id"] => {
            return vec![Event::Ignored("message to self")];
        }
        _ => {}
    }
    let account = entry["id"].text();
    let is_echo = body["is_echo"] == true || (account.is_some() && event["sender"]["id"].text() == account);
    if is_echo && (body["metadata"] == OWN_METADATA || (app_id.is_some() && body["app_id"].text().as_deref() == app_id))
    {
        return vec![Event::Ignored("echo")];
    }
    let Some(chat) = chat(event, account.as_deref(), is_echo) else {
        return vec![match kind {
            "message" | "postback" => Event::invalid("a message names no customer"),
            _ => Event::unhandled(kind),
        }];
    };
    let status = match kind {
        "delivery" => DeliveryStatus::Delivered,
        "read" if is_echo => return vec![Event::Ignored("read by the business")],
        "read" => DeliveryStatus::Read,
        _ => {
            let action = action(kind, body, event, is_echo);
            // The `mid` of any other event is that of its target.
            let is_message = matches!(action, ChatAction::Message { .. } | ChatAction::Echo { .. });
            let at_ms = timestamp_ms(&event["timestamp"]).or_else(|| timestamp_ms(&entry["time"]));
            let id = body["mid"].text().filter(|_| is_message);
            return vec![Event::Chat(ChatEvent {
                id: id.unwrap_or_else(|| content_id(&format!("{at_ms:?}{event}"))),
                account,
                chat,
                at_ms,
                reply_context: None,
                action,
            })];
        }
    };
    let ids = body["mids"].list().iter().chain([&body["mid"]]).filter_map(Value::text);
    let targets = ids
        .map(StatusTarget::Message)
        .chain(timestamp_ms(&body["watermark"]).map(StatusTarget::SentUntil));
    let update = |target| StatusUpdate {
        account: account.clone(),
        chat: chat.clone(),
        target,
        status: status.clone(),
    };
    targets.map(update).map(Event::Status).collect()
}

/// Returns the key and the value that say what happened. Known keys win over any that Meta adds beside them.
fn kind_of(event: &Value) -> Option<(&str, &Value)> {
    const KNOWN: [&str; 8] = [
        "message",
        "postback",
        "message_edit",
        "reaction",
        "delivery",
        "read",
        "optin",
        "referral",
    ];
    let content = event
        .as_object()?
        .iter()
        .filter(|(key, value)| !ENVELOPE.contains(&key.as_str()) && !value.is_null());
    let rank = |key: &str| KNOWN.iter().position(|known| *known == key).unwrap_or(KNOWN.len());
    content
        .map(|(key, value)| (key.as_str(), value))
        .min_by_key(|(key, value)| (rank(key), !value.is_object()))
}

fn chat(event: &Value, account: Option<&str>, is_echo: bool) -> Option<Chat> {
    let user_ref = |value: &Value| Some(format!("{USER_REF_PREFIX}{}", value.text()?));
    let address = |party: &str| {
        let id = event[party]["id"].text().filter(|id| Some(id.as_str()) != account);
        id.or_else(|| user_ref(&event[party]["user_ref"]))
    };
    let mut addresses = [
        is_echo
            .then(|| address("recipient"))
            .flatten()
            .or_else(|| address("sender")),
        user_ref(&event["optin"]["user_ref"]),
        user_ref(&event["prior_message"]["identifier"]),
    ]
    .into_iter()
    .flatten();
    Some(Chat {
        address: addresses.next()?,
        aliases: addresses.collect(),
        ..Chat::default()
    })
}

fn action(kind: &str, body: &Value, event: &Value, is_echo: bool) -> ChatAction {
    let notice = |notice_kind| ChatAction::Notice {
        kind: notice_kind,
        detail: Some(describe(kind, &without(body, SECRET_KEYS))),
    };
    let mut message = match (kind, body["mid"].text()) {
        ("message", Some(target)) if body["is_deleted"] == true => return ChatAction::Deletion { target },
        ("message_edit", Some(target)) if body["text"].is_string() => {
            let message = message(body);
            return ChatAction::Edit { target, message };
        }
        ("reaction", Some(target)) if !is_echo => {
            let emoji = body["emoji"].text().or_else(|| body["reaction"].text());
            let emoji = emoji.filter(|_| body["action"] != "unreact");
            return ChatAction::Reaction { target, emoji };
        }
        ("referral", _) if body.is_object() => {
            let referral = referral(body);
            return ChatAction::Referral { referral };
        }
        ("optin", _) if body["notification_messages_status"] == "STOP_NOTIFICATIONS" => {
            return notice(NoticeKind::Unsubscribed);
        }
        ("optin", _) => return notice(NoticeKind::Subscribed),
        ("call" | "calls", _) => return notice(NoticeKind::Call),
        ("message", _) => message(body),
        ("postback", _) => ChatMessage::item(ChatItem::Button {
            label: body["title"].text(),
            payload: body["payload"].text(),
        }),
        ("order" | "payment" | "checkout_update" | "messaging_feedback" | "messaging_customer_information", _) => {
            ChatMessage::item(form(kind, body))
        }
        _ => return notice(NoticeKind::Other),
    };
    message.referral = [&body["referral"], &event["referral"]]
        .into_iter()
        .find(|value| value.is_object())
        .map(referral);
    match is_echo {
        true => ChatAction::Echo { message },
        false => ChatAction::Message { message },
    }
}

/// Tokens and card data, which do not belong in a transcript.
const SECRET_KEYS: &[&str] = &[
    "authorization_code",
    "notification_messages_token",
    "one_time_notif_token",
    "tokenized_card",
    "tokenized_cvv",
];

fn form(title: &str, body: &Value) -> ChatItem {
    let mut fields = body.fields();
    fields.retain(|field| !field.label.split('.').any(|key| SECRET_KEYS.contains(&key)));
    ChatItem::Form {
        title: Some(title.to_owned()),
        fields,
    }
}

fn message(body: &Value) -> ChatMessage {
    let mut message = match body["quick_reply"].is_object() {
        true => ChatMessage::item(ChatItem::Button {
            label: body["text"].text(),
            payload: body["quick_reply"]["payload"].text(),
        }),
        false => ChatMessage::text(body["text"].text().unwrap_or_default()),
    };
    for attachment in body["attachments"].list() {
        add_attachment(&mut message, attachment);
    }
    let story = &body["reply_to"]["story"];
    if story.is_object() {
        message.items.push(ChatItem::Link {
            title: Some("Reply to a story".to_owned()),
            url: story["url"].text(),
            description: story["link_sticker_url"].text().or_else(|| story["id"].text()),
        });
    }
    message.items.extend(products(&body["referral"]["product"]));
    message.quote = body["reply_to"]["mid"].text().map(|target| Quote {
        target: Some(target),
        text: None,
    });
    if message.is_empty() || body["is_unsupported"] == true {
        message.items.push(unsupported("message", body));
    }
    message
}

fn add_attachment(message: &mut ChatMessage, attachment: &Value) {
    let kind = attachment["type"].as_str().unwrap_or("attachment");
    let payload = &attachment["payload"];
    let field = |key: &str| payload[key].text().or_else(|| attachment[key].text());
    let url = field("url").or_else(|| field("story_media_url"));
    let link = |title: Option<String>| ChatItem::Link {
        title,
        url: url.clone(),
        description: None,
    };
    // The URL of shared content is either its web page or a copy that expires.
    let is_copy = url.as_ref().is_some_and(|url| is_service_url(url, "", CDN_HOSTS));
    let coordinates = payload["coordinates"]["lat"]
        .text()
        .zip(payload["coordinates"]["long"].text());
    let (items, media_kind) = match (kind, coordinates) {
        ("image" | "sticker", _) if url.is_some() && (kind == "sticker" || field("sticker_id").is_some()) => {
            (vec![], Some(MediaKind::Sticker))
        }
        ("image", _) if url.is_some() => (vec![], Some(MediaKind::Image)),
        ("video", _) if url.is_some() => (vec![], Some(MediaKind::Video)),
        ("audio", _) if url.is_some() => (vec![], Some(MediaKind::Audio)),
        ("file", _) if url.is_some() => (vec![], Some(MediaKind::Document)),
        ("location", Some((latitude, longitude))) => {
            let location = ChatItem::Location {
                latitude,
                longitude,
                name: field("title"),
                address: None,
            };
            (vec![location], None)
        }
        // Meta does not permit storing the media of stories.
        ("story_mention", _) => (vec![link(Some("Mention in a story".to_owned()))], None),
        ("story" | "ig_story", _) => (vec![link(Some("Shared story".to_owned()))], None),
        ("fallback" | "share" | "post" | "ig_post" | "reel" | "ig_reel", _)
            if url.is_some() || field("title").is_some() =>
        {
            let media_kind = if kind.ends_with("reel") {
                MediaKind::Video
            } else {
                MediaKind::Image
            };
            (vec![link(field("title"))], is_copy.then_some(media_kind))
        }
        ("template", _) if payload["product"].is_object() => (products(&payload["product"]), None),
        ("template" | "appointment_booking", _) if payload.is_object() => {
            let title = field("title").or_else(|| field("template_type"));
            (
                vec![form(
                    title.as_deref().unwrap_or(kind),
                    &without(payload, &["template_type"]),
                )],
                None,
            )
        }
        _ => (
            vec![unsupported(kind, attachment)],
            is_copy.then_some(MediaKind::Document),
        ),
    };
    // While Meta renames a type, it sends the attachment under both names.
    for item in items {
        if !message.items.contains(&item) {
            message.items.push(item);
        }
    }
    if let (Some(kind), Some(source)) = (media_kind, url)
        && !message.media.iter().any(|media| media.source == source)
    {
        message.media.push(ChatMedia {
            kind,
            name: file_name(&source).filter(|_| kind == MediaKind::Document),
            source,
            media_type: None,
        });
    }
}

fn file_name(url: &str) -> Option<String> {
    let url = Url::parse(url).ok()?;
    let name = url.path_segments()?.next_back().filter(|name| name.contains('.'))?;
    Some(
        percent_encoding::percent_decode_str(name)
            .decode_utf8_lossy()
            .into_owned(),
    )
}

/// Reads one product, or the list in `elements`.
fn products(product: &Value) -> Vec<ChatItem> {
    let elements = product["elements"]
        .as_array()
        .map_or(std::slice::from_ref(product), Vec::as_slice);
    let link = |element: &Value| ChatItem::Link {
        title: element["title"].text(),
        url: element["image_url"].text(),
        description: Some(describe("product", &without(element, &["title", "image_url"]))),
    };
    elements
        .iter()
        .filter(|element| element.is_object())
        .map(link)
        .collect()
}

fn referral(referral: &Value) -> Referral {
    let ad = &referral["ads_context_data"];
    let product = |id: &Value| Some(format!("product {}", id.text()?));
    Referral {
        source: referral["source"].text().map(|source| source.to_lowercase()),
        id: referral["ad_id"].text().or_else(|| ad["post_id"].text()),
        title: ad["ad_title"].text(),
        text: product(&ad["product_id"]).or_else(|| product(&referral["product"]["id"])),
        url: [&referral["referer_uri"], &ad["photo_url"], &ad["video_url"]]
            .into_iter()
            .find_map(Value::text),
        reference: referral["ref"].text(),
    }
}
