//! Events of the X Activity API and the Account Activity API. The former wraps the latter's payloads in an envelope.

use protocol::messaging::{ChatAction, ChatItem, ChatMedia, ChatMessage, MediaKind, NoticeKind, Referral};
use serde_json::{Value, json};

use crate::inbound::{Chat, ChatEvent, DeliveryStatus, Event, Member, StatusTarget, StatusUpdate, unsupported};
use crate::json::{Lenient, describe};
use crate::signature::content_id;

/// The payload of a webhook, and the account whose subscription produced it.
struct Activity<'a> {
    payload: &'a Value,
    account: Option<String>,
}

/// Reads a webhook's body. `own_id` is the ID of the adapter's account.
pub(super) fn events(body: &Value, own_id: Option<&str>) -> Vec<Event> {
    let envelope = &body["data"];
    let event_type = envelope["event_type"].as_str();
    let account = body["for_user_id"]
        .text()
        .or_else(|| envelope["filter"]["user_id"].text());
    let activity = Activity {
        payload: if event_type.is_some() {
            &envelope["payload"]
        } else {
            body
        },
        account: account.or_else(|| own_id.map(str::to_owned)),
    };
    let events = match event_type {
        Some("chat.received") => vec![activity.encrypted_message()],
        Some("chat.sent" | "chat.conversation_join") => vec![Event::Ignored("encrypted_chat")],
        Some("dm.indicate_typing") => vec![Event::Ignored("typing")],
        Some("oauth.revoke") => vec![revocation(activity.payload, own_id)],
        _ => activity.events(own_id),
    };
    match events.is_empty() {
        true => vec![Event::unhandled(event_type.unwrap_or("unknown"))],
        false => events,
    }
}

/// Returns the name in a user's profile.
pub(super) fn name(user: &Value) -> Option<String> {
    let user = user.get("data").unwrap_or(user);
    ["name", "username", "screen_name"]
        .iter()
        .find_map(|key| user[key].text())
}

fn revocation(source: &Value, own_id: Option<&str>) -> Event {
    // Several accounts can authorize the same app.
    if own_id.is_some_and(|own_id| source["user_id"].text().is_some_and(|id| id != own_id)) {
        return Event::Ignored("revoke");
    }
    Event::problem("the X account revoked the app's access; enter a new access token and register the webhook again")
}

impl Activity<'_> {
    fn events(&self, own_id: Option<&str>) -> Vec<Event> {
        let mut events = Vec::new();
        for (kind, value) in self.payload.as_object().into_iter().flatten() {
            let items = value.list().iter();
            match kind.as_str() {
                "direct_message_events" => events.extend(items.map(|event| self.direct_message(event))),
                "direct_message_mark_read_events" => events.extend(items.flat_map(|event| self.read_receipt(event))),
                "direct_message_indicate_typing_events" => events.push(Event::Ignored("typing")),
                // The Account Activity API cannot be limited to direct messages.
                "tweet_create_events"
                | "tweet_delete_events"
                | "favorite_events"
                | "follow_events"
                | "unfollow_events"
                | "block_events"
                | "unblock_events"
                | "mute_events"
                | "unmute_events" => {
                    events.push(Event::Ignored("timeline"));
                }
                "user_event" if value["revoke"].is_object() => {
                    events.push(revocation(&value["revoke"]["source"], own_id))
                }
                _ if kind.ends_with("_events") || kind.ends_with("_event") => events.push(Event::unhandled(kind)),
                _ => {}
            }
        }
        events
    }

    fn is_own(&self, user_id: &str) -> bool {
        self.account.as_deref() == Some(user_id)
    }

    fn chat(&self, user_id: String) -> Chat {
        Chat {
            name: name(&self.payload["users"][&user_id]),
            ..Chat::with(user_id)
        }
    }

    fn direct_message(&self, event: &Value) -> Event {
        let kind = event["type"].as_str().unwrap_or("message_create");
        let details = &event[kind];
        let sender = details["sender_id"].text();
        let is_echo = sender.as_deref().is_some_and(|sender| self.is_own(sender));
        let Some(customer) = (if is_echo {
            details["target"]["recipient_id"].text()
        } else {
            sender
        }) else {
            return match kind {
                "message_create" => Event::invalid("the direct message has no sender or recipient"),
                _ => Event::unhandled(kind),
            };
        };
        let action = match (kind, is_echo) {
            ("message_create", true) => ChatAction::Echo {
                message: message(&details["message_data"]),
            },
            ("message_create", false) => ChatAction::Message {
                message: ChatMessage {
                    referral: referral(&event["initiated_via"]),
                    ..message(&details["message_data"])
                },
            },
            _ => ChatAction::Notice {
                kind: NoticeKind::Other,
                detail: Some(describe(kind, details)),
            },
        };
        Event::Chat(ChatEvent {
            id: event["id"].text().unwrap_or_else(|| content_id(event)),
            account: self.account.clone(),
            chat: self.chat(customer),
            at_ms: event["created_timestamp"].integer(),
            reply_context: None,
            action,
        })
    }

    fn read_receipt(&self, event: &Value) -> Vec<Event> {
        let Some(reader) = event["sender_id"].text() else {
            return vec![Event::invalid("the read receipt has no sender")];
        };
        if self.is_own(&reader) {
            return vec![Event::Ignored("own_read_receipt")];
        }
        let targets = [
            event["last_read_event_id"].text().map(StatusTarget::Message),
            event["created_timestamp"].integer().map(StatusTarget::SentUntil),
        ];
        let update = |target| {
            Event::Status(StatusUpdate {
                account: self.account.clone(),
                chat: self.chat(reader.clone()),
                target,
                status: DeliveryStatus::Read,
            })
        };
        targets.into_iter().flatten().map(update).collect()
    }

    /// An end-to-end encrypted message cannot be read, but staff must learn that the customer wrote.
    fn encrypted_message(&self) -> Event {
        let event = self.payload;
        let Some(sender) = event["sender_id"].text() else {
            return Event::invalid("the encrypted message has no sender");
        };
        if self.is_own(&sender) {
            return Event::Ignored("encrypted_chat");
        }
        let chat = match event["conversation_id"].text().filter(|id| id.starts_with('g')) {
            Some(group) => Chat {
                member: Some(Member {
                    id: Some(sender),
                    name: None,
                }),
                ..Chat::with(group)
            },
            None => Chat::with(sender),
        };
        // The rest of the payload is ciphertext, keys and a token for the conversation.
        let payload = json!({ "id": event["id"], "conversation_id": event["conversation_id"] });
        Event::Chat(ChatEvent {
            id: event["id"]
                .text()
                .unwrap_or_else(|| content_id(&event["encoded_event"])),
            account: self.account.clone(),
            chat,
            at_ms: event["created_at_msec"].integer(),
            reply_context: None,
            action: ChatAction::Message {
                message: ChatMessage::item(unsupported("encrypted_chat", &payload)),
            },
        })
    }
}

fn referral(origin: &Value) -> Option<Referral> {
    let id = origin["tweet_id"].text();
    let reference = origin["welcome_message_id"].text();
    (id.is_some() || reference.is_some()).then(|| Referral {
        source: Some(if id.is_some() { "post" } else { "welcome_message" }.to_owned()),
        url: id.as_ref().map(|id| format!("https://x.com/i/status/{id}")),
        id,
        reference,
        ..Referral::default()
    })
}

fn message(data: &Value) -> ChatMessage {
    let attachment = &data["attachment"];
    let mut message = ChatMessage::default();
    if let Some(media) = media(&attachment["media"]) {
        message.media.push(media);
    } else if let Some(location) = location(&attachment["location"]) {
        message.items.push(location);
    } else if attachment.is_object() {
        (message.items).push(unsupported(
            attachment["type"].as_str().unwrap_or("attachment"),
            attachment,
        ));
    }
    let text = text(data);
    match data["quick_reply_response"].is_object() {
        true => message.items.push(ChatItem::Button {
            label: Some(text).filter(|text| !text.is_empty()),
            payload: data["quick_reply_response"]["metadata"].text(),
        }),
        false => message.text = text,
    }
    if message.is_empty() {
        message.items.push(unsupported("message_create", data));
    }
    message
}

/// Returns the text as the sender wrote it. X escapes three characters, shortens links, and appends a link to the
/// attachment.
fn text(data: &Value) -> String {
    let escaped = data["text"].as_str().unwrap_or_default();
    let mut text = escaped.replace("&lt;", "<").replace("&gt;", ">").replace("&amp;", "&");
    if let Some(link) = data["attachment"]["media"]["url"].text() {
        text = text.replace(&link, "").trim_end().to_owned();
    }
    for link in data["entities"]["urls"].list() {
        if let (Some(short), Some(expanded)) = (link["url"].text(), link["expanded_url"].text()) {
            text = text.replacen(&short, &expanded, 1);
        }
    }
    text
}

fn media(media: &Value) -> Option<ChatMedia> {
    let variants = media["video_info"]["variants"].list().iter();
    let videos = variants.filter(|variant| variant["content_type"] == "video/mp4");
    let (kind, url) = match videos.max_by_key(|variant| variant["bitrate"].integer()) {
        Some(video) => (MediaKind::Video, &video["url"]),
        None => (
            MediaKind::Image,
            media.get("media_url_https").unwrap_or(&media["media_url"]),
        ),
    };
    Some(ChatMedia {
        kind,
        source: url.text()?,
        ..ChatMedia::default()
    })
}

fn location(location: &Value) -> Option<ChatItem> {
    let place = &location["shared_place"]["place"];
    // GeoJSON puts the longitude first.
    let point = [
        &location["shared_coordinate"]["coordinates"]["coordinates"],
        &place["centroid"],
    ];
    let point = point.into_iter().find(|point| point.is_array())?;
    Some(ChatItem::Location {
        latitude: point[1].text()?,
        longitude: point[0].text()?,
        name: place["full_name"].text(),
        address: None,
    })
}
