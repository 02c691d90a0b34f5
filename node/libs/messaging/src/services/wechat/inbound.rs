//! WeChat's messages and events. Each request carries one.

use protocol::messaging::{ChatAction, ChatItem, ChatMedia, ChatMessage, MediaKind, NoticeKind, OrderLine, Referral};
use serde_json::Value;

use crate::inbound::{Chat, ChatEvent, Event, notice, unsupported};
use crate::json::{Lenient, describe};
use crate::signature::content_id;

/// The elements that every message or event has.
const HEADER: [&str; 6] = ["ToUserName", "FromUserName", "CreateTime", "MsgType", "MsgId", "Event"];
/// The texts that WeChat substitutes for content that it withholds, such as custom stickers.
const PLACEHOLDERS: [&str; 3] = [
    "[Unsupported Message]",
    "[收到不支持的消息类型，暂无法显示]",
    "【收到不支持的消息类型，暂无法显示】",
];

pub(super) fn events(event: &Value, app_id: &str) -> Vec<Event> {
    let Some(message_type) = event["MsgType"].text().map(|kind| kind.to_lowercase()) else {
        return vec![Event::invalid("the message has no type")];
    };
    let name = event["Event"].text().map(|name| name.to_lowercase());
    let is_event = message_type == "event" || message_type.starts_with("device_");
    let name = is_event.then(|| name.unwrap_or_else(|| message_type.clone()));
    if let Some(outside_chat) = name.as_deref().and_then(outside_chat) {
        return vec![outside_chat];
    }
    let Some(address) = event["FromUserName"].text() else {
        return vec![match name {
            Some(name) => Event::unhandled(name),
            None => Event::invalid("the message has no sender"),
        }];
    };
    let actions = match name {
        Some(name) => actions(&name, event),
        None => vec![ChatAction::Message {
            message: message(&message_type, event),
        }],
    };
    // Events have no ID, and WeChat repeats them unchanged.
    let id = event["MsgId"].text().filter(|_| !is_event);
    let id = id.unwrap_or_else(|| content_id(event));
    let chat_event = |(index, action)| {
        Event::Chat(ChatEvent {
            id: format!("{address}:{id}:{index}"),
            account: Some(app_id.to_owned()),
            chat: Chat::with(&address),
            at_ms: event["CreateTime"]
                .integer()
                .and_then(|seconds| seconds.checked_mul(1_000)),
            reply_context: None,
            action,
        })
    };
    actions.into_iter().enumerate().map(chat_event).collect()
}

/// Returns the result for events that staff do not need, and for those whose sender is one of WeChat's own accounts.
fn outside_chat(name: &str) -> Option<Event> {
    Some(match name {
        // The app can report the position every five seconds without the customer doing anything.
        "location" => Event::Ignored("location_report"),
        // The pictures follow as messages.
        "pic_sysphoto" | "pic_photo_or_album" | "pic_weixin" => Event::Ignored("picture_menu"),
        "annual_renew" => Event::problem("the WeChat account's verification expires soon; renew it to keep replying"),
        "verify_expired" => Event::problem("the WeChat account's verification has expired; renew it to keep replying"),
        "qualification_verify_fail" => Event::problem("the WeChat account's verification failed; see WeChat's console"),
        "qualification_verify_success"
        | "naming_verify_success"
        | "naming_verify_fail"
        | "masssendjobfinish"
        | "templatesendjobfinish"
        | "publishjobfinish"
        | "card_pass_check"
        | "card_not_pass_check"
        | "card_sku_remind"
        | "card_pay_order"
        | "poi_check_notify"
        | "user_scan_product_verify_action"
        | "wxa_media_check" => Event::unhandled(name),
        _ => return None,
    })
}

fn actions(name: &str, event: &Value) -> Vec<ChatAction> {
    let key = event["EventKey"].text();
    let referral = |source: &str, reference: Option<&str>| ChatAction::Referral {
        referral: Referral {
            source: Some(source.to_owned()),
            reference: reference.map(str::to_owned),
            ..Referral::default()
        },
    };
    let item = match name {
        "subscribe" => {
            let scan = key.map(|key| match key.strip_prefix("qrscene_") {
                Some(scene) => referral("qr_code", Some(scene)),
                None => referral("subscribe", Some(&key)),
            });
            return [notice(NoticeKind::Subscribed, None)].into_iter().chain(scan).collect();
        }
        "unsubscribe" => return vec![notice(NoticeKind::Unsubscribed, None)],
        "scan" => return vec![referral("qr_code", key.as_deref())],
        "user_enter_tempsession" => return vec![referral("mini_program", event["SessionFrom"].as_str())],
        "user_enter_session_from_card" => return vec![referral("card", event["CardId"].as_str())],
        "user_scan_product_enter_session" => return vec![referral("product", event["KeyStr"].as_str())],
        "click" => Some(ChatItem::Button {
            label: None,
            payload: key,
        }),
        "location_select" => location(&event["SendLocationInfo"]),
        "scancode_push" | "scancode_waitmsg" | "submit_invoice_title" => Some(form(Some(name.to_owned()), event)),
        "merchant_order" => Some(order(event)),
        _ => None,
    };
    vec![match item {
        Some(item) => ChatAction::Message {
            message: ChatMessage::item(item),
        },
        None => notice(NoticeKind::Other, Some(describe(name, &details(event)))),
    }]
}

fn message(kind: &str, event: &Value) -> ChatMessage {
    let media = |kind| {
        Some(ChatMessage {
            text: event["Recognition"].text().unwrap_or_default(),
            media: vec![ChatMedia {
                kind,
                source: event["MediaId"].text().or_else(|| event["PicUrl"].text())?,
                name: None,
                media_type: event["Format"]
                    .text()
                    .map(|format| format!("audio/{}", format.to_lowercase())),
            }],
            ..ChatMessage::default()
        })
    };
    let text = event["Content"]
        .text()
        .filter(|text| !PLACEHOLDERS.contains(&text.as_str()));
    let message = match (kind, event["bizmsgmenuid"].text()) {
        ("text", None) => text.map(ChatMessage::text),
        ("text", payload) => Some(ChatMessage::item(ChatItem::Button { label: text, payload })),
        ("image", _) => media(MediaKind::Image),
        ("voice", _) => media(MediaKind::Audio),
        ("video" | "shortvideo", _) => media(MediaKind::Video),
        ("location", _) => location(event).map(ChatMessage::item),
        ("link", _) => Some(ChatMessage::item(ChatItem::Link {
            title: event["Title"].text(),
            url: event["Url"].text(),
            description: event["Description"].text(),
        })),
        ("miniprogrampage", _) => Some(ChatMessage::item(form(event["Title"].text(), event))),
        _ => None,
    };
    message.unwrap_or_else(|| ChatMessage::item(unsupported(kind, event)))
}

fn location(place: &Value) -> Option<ChatItem> {
    Some(ChatItem::Location {
        latitude: place["Location_X"].text()?,
        longitude: place["Location_Y"].text()?,
        name: place["Poiname"].text(),
        address: place["Label"].text(),
    })
}

fn order(event: &Value) -> ChatItem {
    let product: Vec<_> = ["ProductId", "SkuInfo"]
        .iter()
        .filter_map(|key| event[key].text())
        .collect();
    ChatItem::Order {
        reference: event["OrderId"].text(),
        lines: vec![OrderLine {
            product: product.join(" "),
            quantity: None,
            price: None,
        }],
        total: None,
    }
}

fn form(title: Option<String>, event: &Value) -> ChatItem {
    let fields = details(event).fields();
    ChatItem::Form { title, fields }
}

/// Returns the elements that are specific to this kind of event.
fn details(event: &Value) -> Value {
    let elements = event.as_object().into_iter().flatten();
    let elements = elements.filter(|(name, _)| !HEADER.contains(&name.as_str()));
    elements.map(|(name, value)| (name, value.clone())).collect()
}
