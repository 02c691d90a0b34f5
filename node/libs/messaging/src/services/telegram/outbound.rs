//! Sending to Telegram.

use serde_json::{Value, json};

use super::{Address, Scope, Telegram, message_id, result};
use crate::Failure;
use crate::json::Lenient;
use crate::outbound::{Outbound, OutboundFile, PartContent};
use crate::transport::{FormField, Request, Response};

const PHOTO_MAX_BYTES: u64 = 10_000_000;
const CALLBACK_DATA_MAX_BYTES: usize = 64;

/// A call of a Bot API method.
struct Call<'a> {
    method: &'static str,
    parameters: Vec<(&'static str, Value)>,
    /// The file to upload, and the name of its parameter.
    file: Option<(&'static str, &'a OutboundFile)>,
}

pub(super) async fn send(telegram: &Telegram, message: &Outbound) -> Result<Option<String>, Failure> {
    let address = Address::parse(&message.to);
    let context = message
        .last_inbound
        .as_ref()
        .and_then(|last| last.reply_context.as_deref());
    let mut call = Call::new(&message.part.content, &address)?;
    let number = |id: &str| id.parse::<i64>().map_or_else(|_| json!(id), Value::from);
    call.parameters.extend(match address.scope {
        Scope::Bot => context.map(|topic| ("message_thread_id", number(topic))),
        Scope::Business(connection) => Some(("business_connection_id", json!(connection))),
        Scope::Direct(topic) => Some(("direct_messages_topic_id", number(topic))),
        Scope::Guest(_) => return answer_guest(telegram, message, context).await,
    });

    let mut to = message.to.clone();
    let mut response = call.send(telegram, address.chat_id).await?;
    // Telegram sent nothing in either of these cases, so another request is safe.
    if let Some(supergroup) = response.json()["parameters"]["migrate_to_chat_id"].text() {
        response = call.send(telegram, &supergroup).await?;
        to = supergroup;
    }
    if let (400, Some(("photo", file))) = (response.status, call.file) {
        // A photo's dimensions are limited, which rules out long screenshots.
        (call.method, call.file) = ("sendDocument", Some(("document", file)));
        response = call.send(telegram, Address::parse(&to).chat_id).await?;
    }
    Ok(message_id(&to, &result(&response)?["message_id"]))
}

impl<'a> Call<'a> {
    fn new(content: &'a PartContent, address: &Address<'_>) -> Result<Self, Failure> {
        let mut upload = None;
        let (method, parameters) = match content {
            PartContent::Text { text, choices } => {
                let mut parameters = vec![("text", json!(text)), ("parse_mode", json!("HTML"))];
                if !choices.is_empty() {
                    parameters.push(("reply_markup", keyboard(choices, address)));
                }
                ("sendMessage", parameters)
            }
            PartContent::File(file) => {
                let (method, parameter) = match file.media_type.as_str() {
                    "image/jpeg" | "image/png" | "image/webp" if file.bytes <= PHOTO_MAX_BYTES => {
                        ("sendPhoto", "photo")
                    }
                    "image/gif" => ("sendAnimation", "animation"),
                    "video/mp4" => ("sendVideo", "video"),
                    "audio/mpeg" | "audio/mp4" => ("sendAudio", "audio"),
                    _ => ("sendDocument", "document"),
                };
                upload = Some((parameter, file));
                (method, Vec::new())
            }
            PartContent::Location {
                latitude,
                longitude,
                title,
            } => {
                let mut parameters = vec![("latitude", json!(latitude)), ("longitude", json!(longitude))];
                if title.is_empty() {
                    ("sendLocation", parameters)
                } else {
                    parameters.extend([
                        ("title", json!(title)),
                        ("address", json!(format!("{latitude}, {longitude}"))),
                    ]);
                    ("sendVenue", parameters)
                }
            }
            PartContent::Sticker(file_id) => ("sendSticker", vec![("sticker", json!(file_id))]),
            PartContent::SmsSegment(_) | PartContent::Template(_) => {
                return Err(Failure::permanent("Telegram cannot send this kind of content"));
            }
        };
        Ok(Self {
            method,
            parameters,
            file: upload,
        })
    }

    async fn send(&self, telegram: &Telegram, chat_id: &str) -> Result<Response, Failure> {
        let parameters = self.parameters.iter().cloned().chain([("chat_id", json!(chat_id))]);
        let request = Request::post(telegram.method_url(self.method));
        let request = match self.file {
            None => request.json(&parameters.collect()),
            Some((name, file)) => {
                let fields = parameters.map(|(name, value)| FormField::text(name, value.text().unwrap_or_default()));
                request.multipart(fields.chain([FormField::file(name, file)]).collect())
            }
        };
        telegram.transport.send(request).await
    }
}

fn keyboard(choices: &[String], address: &Address<'_>) -> Value {
    // A reply keyboard leaves the answer in the customer's chat. Business accounts cannot send one, and in a group,
    // whose ID is negative, it would replace every member's keyboard.
    if address.scope == Scope::Bot && !address.chat_id.starts_with('-') {
        let rows: Vec<_> = choices.iter().map(|label| json!([{ "text": label }])).collect();
        return json!({ "keyboard": rows, "one_time_keyboard": true, "resize_keyboard": true });
    }
    let row = |label: &String| {
        let data = &label[..label.floor_char_boundary(CALLBACK_DATA_MAX_BYTES)];
        json!([{ "text": label, "callback_data": data }])
    };
    json!({ "inline_keyboard": choices.iter().map(row).collect::<Vec<_>>() })
}

/// Answers a mention in a chat that the bot is not in.
async fn answer_guest(
    telegram: &Telegram,
    message: &Outbound,
    query_id: Option<&str>,
) -> Result<Option<String>, Failure> {
    let (PartContent::Text { text, choices }, Some(query_id)) = (&message.part.content, query_id) else {
        return Err(Failure::permanent(
            "the bot is a guest in this chat, and can only answer a mention with text",
        ));
    };
    let mut article = json!({
        "type": "article",
        "id": message.idempotency_key,
        "title": "Reply",
        "input_message_content": { "message_text": text, "parse_mode": "HTML" },
    });
    if !choices.is_empty() {
        article["reply_markup"] = keyboard(choices, &Address::parse(&message.to));
    }
    let body = json!({ "guest_query_id": query_id, "result": article });
    let request = Request::post(telegram.method_url("answerGuestQuery")).json(&body);
    result(&telegram.transport.send(request).await?).map(|_| None)
}
