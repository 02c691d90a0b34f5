//! The content of inbound WhatsApp messages.

use protocol::messaging::{
    ChatAction, ChatItem, ChatMedia, ChatMessage, LabeledValue, MediaKind, NoticeKind, OrderLine, Quote, Referral,
};
use serde_json::Value;

use crate::inbound::unsupported;
use crate::json::{Lenient, describe, without};

/// Reads an item of `messages` or `message_echoes`.
pub(super) fn action(item: &Value, is_echo: bool) -> ChatAction {
    let kind = item["type"].as_str().unwrap_or_default();
    let body = &item[kind];
    let notice = |kind, name, body| ChatAction::Notice {
        kind,
        detail: Some(describe(name, body)),
    };
    let permission = &body["call_permission_reply"];
    match (
        kind,
        body["original_message_id"].text().or_else(|| body["message_id"].text()),
    ) {
        ("revoke", Some(target)) => ChatAction::Deletion { target },
        ("edit", Some(target)) => ChatAction::Edit {
            target,
            message: message(&body["message"]),
        },
        ("reaction", Some(target)) if !is_echo => ChatAction::Reaction {
            target,
            emoji: body["emoji"].text(),
        },
        // The customer opened the chat, and has not written yet.
        ("request_welcome", _) if item["referral"].is_object() => ChatAction::Referral {
            referral: referral(&item["referral"]),
        },
        ("request_welcome" | "reaction" | "revoke" | "pin", _) => notice(NoticeKind::Other, kind, body),
        _ if permission["response_source"] == "automatic" => {
            notice(NoticeKind::Call, "call_permission_reply", permission)
        }
        _ if is_echo => ChatAction::Echo { message: message(item) },
        _ => ChatAction::Message { message: message(item) },
    }
}

fn message(item: &Value) -> ChatMessage {
    let kind = item["type"].as_str().unwrap_or("unknown");
    let body = &item[kind];
    let mut message = ChatMessage::text(body["caption"].text().unwrap_or_default());
    match kind {
        "text" => message.text = body["body"].text().unwrap_or_default(),
        "image" => message.media.extend(media(MediaKind::Image, body)),
        "video" | "gif" => message.media.extend(media(MediaKind::Video, body)),
        "audio" | "voice" => message.media.extend(media(MediaKind::Audio, body)),
        "sticker" => message.media.extend(media(MediaKind::Sticker, body)),
        "document" => message.media.extend(media(MediaKind::Document, body)),
        "location" => message.items.extend(location(body)),
        "contacts" => message.items.extend(body.list().iter().map(contact)),
        "order" if body.is_object() => message = order(body),
        "button" => message
            .items
            .extend(button(body["text"].text(), body["payload"].text())),
        "interactive" => message = interactive(body),
        _ => {}
    }
    if message.items.is_empty() && message.media.is_empty() && (kind != "text" || message.text.is_empty()) {
        let withheld = item["unsupported"]["type"].as_str();
        message.items.push(unsupported(withheld.unwrap_or(kind), item));
    }
    let context = &item["context"];
    if context["referred_product"].is_object() {
        message
            .items
            .push(form("referred_product", &context["referred_product"]));
    }
    message.quote = context["id"].text().map(|target| Quote {
        target: Some(target),
        text: None,
    });
    message.is_forwarded = context["forwarded"] == true || context["frequently_forwarded"] == true;
    message.referral = item["referral"].is_object().then(|| referral(&item["referral"]));
    message
}

fn media(kind: MediaKind, file: &Value) -> Option<ChatMedia> {
    let media_type = file["mime_type"].as_str().and_then(|value| value.split(';').next());
    Some(ChatMedia {
        kind,
        source: file["id"].text()?,
        name: file["filename"].text().or_else(|| file["file_name"].text()),
        media_type: media_type.map(str::to_owned),
    })
}

fn location(place: &Value) -> Vec<ChatItem> {
    let (Some(latitude), Some(longitude)) = (place["latitude"].text(), place["longitude"].text()) else {
        return Vec::new();
    };
    let location = ChatItem::Location {
        latitude,
        longitude,
        name: place["name"].text(),
        address: place["address"].text(),
    };
    let website = place["url"].text().map(|url| ChatItem::Link {
        title: None,
        url: Some(url),
        description: None,
    });
    [location].into_iter().chain(website).collect()
}

fn contact(card: &Value) -> ChatItem {
    let values = |list: &str, key: &str| {
        let value = |entry: &Value| entry[key].text().or_else(|| entry["wa_id"].text());
        card[list].list().iter().filter_map(value).collect()
    };
    // A customer who shares their own number on request sends a vCard instead of a name.
    let vcard_name = || {
        card["vcard"]
            .as_str()?
            .lines()
            .find_map(|line| line.strip_prefix("FN:"))
            .map(str::to_owned)
    };
    let name = &card["name"];
    ChatItem::Contact {
        name: name["formatted_name"]
            .text()
            .or_else(|| name["first_name"].text())
            .or_else(vcard_name),
        phones: values("phones", "phone"),
        emails: values("emails", "email"),
        fields: without(card, &["name", "phones", "emails"]).fields(),
    }
}

fn order(order: &Value) -> ChatMessage {
    let line = |product: &Value| OrderLine {
        product: product["product_retailer_id"].text().unwrap_or_default(),
        quantity: product["quantity"].text(),
        price: product["item_price"]
            .text()
            .map(|amount| match product["currency"].text() {
                Some(currency) => format!("{amount} {currency}"),
                None => amount,
            }),
    };
    ChatMessage {
        text: order["text"].text().unwrap_or_default(),
        ..ChatMessage::item(ChatItem::Order {
            reference: order["catalog_id"].text(),
            lines: order["product_items"].list().iter().map(line).collect(),
            total: None,
        })
    }
}

fn button(label: Option<String>, payload: Option<String>) -> Option<ChatItem> {
    (label.is_some() || payload.is_some()).then_some(ChatItem::Button { label, payload })
}

fn form(title: &str, values: &Value) -> ChatItem {
    ChatItem::Form {
        title: Some(title.to_owned()),
        fields: values.fields(),
    }
}

fn interactive(interactive: &Value) -> ChatMessage {
    let kind = interactive["type"].as_str().unwrap_or_default();
    let reply = &interactive[kind];
    match kind {
        _ if !reply.is_object() => ChatMessage::default(),
        "button_reply" | "list_reply" => {
            let label = reply["title"].text().map(|title| match reply["description"].text() {
                Some(description) => format!("{title} ({description})"),
                None => title,
            });
            button(label, reply["id"].text())
                .map(ChatMessage::item)
                .unwrap_or_default()
        }
        "nfm_reply" => flow_reply(reply),
        _ => ChatMessage::item(form(kind, reply)),
    }
}

/// Reads the answers to a flow or an address request, which are JSON within a string.
fn flow_reply(reply: &Value) -> ChatMessage {
    let response = &reply["response_json"];
    let parsed = response.as_str().and_then(|json| serde_json::from_str(json).ok());
    let mut answers: Value = parsed.unwrap_or_else(|| response.clone());
    let mut message = ChatMessage::default();
    // Photo and document pickers give lists of files.
    for answer in answers
        .as_object_mut()
        .into_iter()
        .flat_map(|answers| answers.values_mut())
    {
        for file in answer.as_array_mut().into_iter().flatten() {
            let kind = match file["mime_type"].as_str() {
                Some(media_type) if media_type.starts_with("image/") => MediaKind::Image,
                Some(_) => MediaKind::Document,
                None => continue,
            };
            if let Some(media) = media(kind, file) {
                *file = media.name.as_ref().unwrap_or(&media.source).as_str().into();
                message.media.push(media);
            }
        }
    }
    let mut fields = answers.fields();
    if fields.is_empty() {
        fields.extend(reply["body"].text().map(|value| LabeledValue {
            label: String::new(),
            value,
        }));
    }
    let title = reply["name"].text();
    message.items.push(ChatItem::Form { title, fields });
    message
}

fn referral(referral: &Value) -> Referral {
    Referral {
        source: referral["source_type"].text(),
        id: referral["source_id"].text(),
        title: referral["headline"].text(),
        text: referral["body"].text(),
        url: ["source_url", "image_url", "video_url"]
            .iter()
            .find_map(|key| referral[key].text()),
        reference: referral["ref"].text().or_else(|| referral["ctwa_clid"].text()),
    }
}
