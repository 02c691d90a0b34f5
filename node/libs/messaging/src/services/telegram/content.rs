//! The content of Telegram's messages.

use protocol::messaging::{ChatItem, ChatMedia, ChatMessage, LabeledValue, MediaKind, OrderLine, Quote, Referral};
use serde_json::Value;

use super::{message_id, text};
use crate::inbound::unsupported;
use crate::json::{Lenient, without};

/// The keys that describe a message, as opposed to its content. They are skipped when naming an unknown kind.
const METADATA_PREFIXES: &[&str] = &[
    "author_",
    "business_",
    "chat",
    "date",
    "direct_messages_",
    "edit_",
    "effect_",
    "external_",
    "forward_",
    "from",
    "guest_",
    "has_",
    "is_",
    "media_group_",
    "message_id",
    "message_thread_",
    "quote",
    "reply_",
    "sender_",
    "via_",
];

/// Returns the name of a user or a chat.
pub(super) fn name(user: &Value) -> Option<String> {
    let parts = [&user["first_name"], &user["last_name"]]
        .into_iter()
        .filter_map(Lenient::text);
    (user["title"].text())
        .or_else(|| parts.reduce(|first, last| format!("{first} {last}")))
        .or_else(|| Some(format!("@{}", user["username"].text()?)))
}

/// Reads a message in the chat `address`.
pub(super) fn message(body: &Value, address: &str) -> ChatMessage {
    let mut message = ChatMessage::text(text::plain(body));
    attach(body, &mut message);
    if message.is_empty() {
        let mut keys = body.as_object().into_iter().flat_map(|body| body.keys());
        let kind = keys.find(|key| !METADATA_PREFIXES.iter().any(|prefix| key.starts_with(prefix)));
        message
            .items
            .push(unsupported(kind.map_or("message", String::as_str), body));
    }
    message.quote = quote(body, address);
    message.referral = start_parameter(&message.text).map(|parameter| Referral {
        source: Some("start".to_owned()),
        reference: Some(parameter.to_owned()),
        ..Referral::default()
    });
    message.is_forwarded = body["forward_origin"].is_object() || body["forward_date"].is_number();
    message
}

/// Reads the press of an inline button.
pub(super) fn callback(query: &Value, address: &str) -> ChatMessage {
    let rows = query["message"]["reply_markup"]["inline_keyboard"].list();
    let mut buttons = rows.iter().flat_map(Lenient::list);
    let button = buttons.find(|button| button["callback_data"] == query["data"] && query["data"].is_string());
    ChatMessage {
        quote: message_id(address, &query["message"]["message_id"]).map(|target| Quote {
            target: Some(target),
            text: nonempty(text::plain(&query["message"])),
        }),
        ..ChatMessage::item(ChatItem::Button {
            label: button.and_then(|button| button["text"].text()),
            payload: query["data"].text().or_else(|| query["game_short_name"].text()),
        })
    }
}

/// Returns the parameter of a `t.me/BOT?start=PARAMETER` link, which arrives as `/start PARAMETER`.
fn start_parameter(text: &str) -> Option<&str> {
    let (command, parameter) = text.split_once(' ')?;
    (command == "/start" || command.starts_with("/start@")).then_some(parameter)
}

fn quote(body: &Value, address: &str) -> Option<Quote> {
    // Every message in a topic that replies to nothing else replies to the topic's creation.
    let original = Some(&body["reply_to_message"]).filter(|original| original["forum_topic_created"].is_null());
    let quote = Quote {
        target: original.and_then(|original| message_id(address, &original["message_id"])),
        text: body["quote"]["text"]
            .text()
            .or_else(|| nonempty(text::plain(original?))),
    };
    (quote != Quote::default()).then_some(quote)
}

fn nonempty(text: String) -> Option<String> {
    (!text.is_empty()).then_some(text)
}

/// Adds the files and items of a message, or of a part that uses the same keys, such as a block of a rich message.
fn attach(part: &Value, message: &mut ChatMessage) {
    for (key, value) in part
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(_, value)| !value.is_null())
    {
        match key.as_str() {
            // For older clients, an animation is also a document, and a venue also a location.
            "document" if part["animation"].is_object() => {}
            "location" if part["venue"].is_object() => {}
            "user_shared" if part["users_shared"].is_object() => {}
            "photo" => message.media.extend(photo(value)),
            "live_photo" => {
                message
                    .media
                    .extend(photo(&value["photo"]).filter(|_| part["photo"].is_null()));
                message.media.extend(file(MediaKind::Video, value));
            }
            "animation" | "video" | "video_note" => message.media.extend(file(MediaKind::Video, value)),
            "audio" | "voice" | "voice_note" => message.media.extend(file(MediaKind::Audio, value)),
            "document" => message.media.extend(file(MediaKind::Document, value)),
            "sticker" => sticker(value, message),
            "rich_message" | "paid_media" | "blocks" | "items" | "media" | "options" => match value {
                Value::Array(parts) => parts.iter().for_each(|part| attach(part, message)),
                part => attach(part, message),
            },
            "poll" => {
                message.items.push(poll(value));
                attach(value, message);
            }
            "users_shared" => message.items.extend(shared_users(value)),
            "successful_payment" => message.items.extend(payment(value)),
            _ => message.items.extend(item(key, value)),
        }
    }
}

fn file(kind: MediaKind, file: &Value) -> Option<ChatMedia> {
    Some(ChatMedia {
        kind,
        source: file["file_id"].text()?,
        name: file["file_name"].text(),
        media_type: file["mime_type"].text(),
    })
}

fn photo(sizes: &Value) -> Option<ChatMedia> {
    let largest = sizes
        .list()
        .iter()
        .max_by_key(|size| (size["width"].integer(), size["file_size"].integer()));
    file(MediaKind::Image, largest?)
}

fn sticker(sticker: &Value, message: &mut ChatMessage) {
    let emoji = sticker["emoji"].text();
    // An animated sticker is a compressed Lottie file, which browsers cannot show.
    match file(MediaKind::Sticker, sticker).filter(|_| sticker["is_animated"] != true) {
        Some(image) => {
            message.media.push(image);
            message.text.extend(emoji);
        }
        None => message.items.push(ChatItem::Sticker {
            description: emoji.or_else(|| sticker["set_name"].text()).unwrap_or_default(),
        }),
    }
}

fn item(key: &str, value: &Value) -> Option<ChatItem> {
    let form = |title, fields| ChatItem::Form { title, fields };
    let link = |title, url, description| ChatItem::Link {
        title,
        url,
        description,
    };
    Some(match key {
        "location" => location(value, &Value::Null)?,
        "venue" => location(&value["location"], value)?,
        "contact" => contact(value),
        "checklist" => {
            let task = |task: &Value| {
                let is_done = task["completion_date"].integer().is_some_and(|date| date > 0);
                labeled(if is_done { "☑" } else { "☐" }, &task["text"])
            };
            form(
                value["title"].text(),
                value["tasks"].list().iter().filter_map(task).collect(),
            )
        }
        "web_app_data" => {
            let data = value["data"]
                .as_str()
                .and_then(|data| serde_json::from_str::<Value>(data).ok());
            let fields = data
                .filter(Value::is_object)
                .as_ref()
                .unwrap_or(&value["data"])
                .fields();
            form(value["button_text"].text(), fields)
        }
        "invoice" => ChatItem::Order {
            reference: value["start_parameter"].text(),
            lines: vec![OrderLine {
                product: [&value["title"], &value["description"]]
                    .map(|text| text.text().unwrap_or_default())
                    .join(": "),
                quantity: None,
                price: None,
            }],
            total: total(value),
        },
        "link" => link(None, value["url"].text(), None),
        "game" => link(value["title"].text(), None, value["description"].text()),
        "story" | "reply_to_story" => {
            let url = value["chat"]["username"].text().zip(value["id"].text());
            let url = url.map(|(username, id)| format!("https://t.me/{username}/s/{id}"));
            link(name(&value["chat"]), url, Some("Telegram story".to_owned()))
        }
        // Only the holder of the bot's private key can read the rest.
        "passport_data" => {
            let elements = value["data"].list().iter();
            let fields =
                elements.flat_map(|element| ["type", "phone_number", "email"].map(|key| labeled(key, &element[key])));
            form(Some("Telegram Passport".to_owned()), fields.flatten().collect())
        }
        "dice" | "giveaway" | "chat_shared" | "user_shared" | "suggested_post_info" => {
            form(Some(key.to_owned()), without(value, &["photo"]).fields())
        }
        _ => return None,
    })
}

fn labeled(label: &str, value: &Value) -> Option<LabeledValue> {
    Some(LabeledValue {
        label: label.to_owned(),
        value: value.text()?,
    })
}

fn location(point: &Value, venue: &Value) -> Option<ChatItem> {
    Some(ChatItem::Location {
        latitude: point["latitude"].text()?,
        longitude: point["longitude"].text()?,
        name: venue["title"].text(),
        address: venue["address"].text(),
    })
}

fn contact(contact: &Value) -> ChatItem {
    let mut phones: Vec<_> = contact["phone_number"].text().into_iter().collect();
    let (mut emails, mut fields) = (Vec::new(), Vec::new());
    let card = contact["vcard"]
        .as_str()
        .unwrap_or_default()
        .replace("\r\n", "\n")
        .replace("\n ", "");
    for (property, value) in card.lines().filter_map(|line| line.split_once(':')) {
        // A property has the form `GROUP.NAME;PARAMETERS`.
        let property = property
            .split(';')
            .next()
            .and_then(|name| name.rsplit('.').next())
            .unwrap_or_default();
        let value = value.trim_matches(';').to_owned();
        match property.to_ascii_uppercase().as_str() {
            "BEGIN" | "END" | "VERSION" | "PRODID" | "N" | "FN" | "PHOTO" => {}
            "TEL" if phones.contains(&value) => {}
            "TEL" => phones.push(value),
            "EMAIL" => emails.push(value),
            label => fields.push(LabeledValue {
                label: label.to_owned(),
                value,
            }),
        }
    }
    ChatItem::Contact {
        name: name(contact),
        phones,
        emails,
        fields,
    }
}

fn shared_users(shared: &Value) -> Vec<ChatItem> {
    let contact = |user: &Value| ChatItem::Contact {
        name: name(user),
        phones: Vec::new(),
        emails: Vec::new(),
        fields: without(user, &["first_name", "last_name", "photo"]).fields(),
    };
    shared["users"].list().iter().map(contact).collect()
}

fn poll(poll: &Value) -> ChatItem {
    let options = poll["options"].list().iter().zip(1..);
    let options = options.map(|(option, number): (_, u32)| labeled(&number.to_string(), &option["text"]));
    let notes = ["description", "explanation"].map(|key| labeled(key, &poll[key]));
    ChatItem::Form {
        title: poll["question"].text(),
        fields: options.chain(notes).flatten().collect(),
    }
}

fn payment(payment: &Value) -> [ChatItem; 2] {
    let order = ChatItem::Order {
        reference: payment["invoice_payload"].text(),
        lines: Vec::new(),
        total: total(payment),
    };
    let details = ChatItem::Form {
        title: Some("successful_payment".to_owned()),
        fields: without(payment, &["invoice_payload", "currency", "total_amount"]).fields(),
    };
    [order, details]
}

/// Formats an amount, which Telegram gives in the currency's smallest unit.
fn total(payment: &Value) -> Option<String> {
    let (amount, currency) = (payment["total_amount"].integer()?, payment["currency"].as_str()?);
    Some(match currency {
        // XTR is Telegram Stars.
        "CLP" | "ISK" | "JPY" | "KRW" | "PYG" | "UGX" | "VND" | "XTR" => format!("{amount} {currency}"),
        "BHD" | "IQD" | "JOD" | "KWD" | "LYD" | "OMR" | "TND" => {
            format!("{}.{:03} {currency}", amount / 1_000, amount % 1_000)
        }
        _ => format!("{}.{:02} {currency}", amount / 100, amount % 100),
    })
}
