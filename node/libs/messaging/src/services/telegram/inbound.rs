//! Telegram's updates: which chat they belong to, and what happened there.

use protocol::messaging::{ChatAction, ChatItem, ChatMessage, NoticeKind};
use serde_json::Value;

use super::content::{self, name};
use super::{Address, Scope, message_id};
use crate::inbound::{Chat, ChatEvent, Event, Member};
use crate::json::{Lenient, describe, without};

/// The keys of service messages that have no [`NoticeKind`] of their own.
const NOTICES: &[&str] = &[
    "boost_added",
    "channel_chat_created",
    "chat_background_set",
    "chat_owner_changed",
    "chat_owner_left",
    "checklist_tasks_added",
    "checklist_tasks_done",
    "community_chat_added",
    "community_chat_joined",
    "community_chat_removed",
    "connected_website",
    "delete_chat_photo",
    "direct_message_price_changed",
    "forum_topic_closed",
    "forum_topic_created",
    "forum_topic_edited",
    "forum_topic_reopened",
    "general_forum_topic_hidden",
    "general_forum_topic_unhidden",
    "gift",
    "gift_upgrade_sent",
    "giveaway_completed",
    "giveaway_created",
    "giveaway_winners",
    "group_chat_created",
    "managed_bot_created",
    "message_auto_delete_timer_changed",
    "new_chat_photo",
    "new_chat_title",
    "paid_message_price_changed",
    "pinned_message",
    "poll_option_added",
    "poll_option_deleted",
    "proximity_alert_triggered",
    "refunded_payment",
    "suggested_post_approval_failed",
    "suggested_post_approved",
    "suggested_post_declined",
    "suggested_post_paid",
    "suggested_post_refunded",
    "supergroup_chat_created",
    "unique_gift",
    "write_access_allowed",
];
const CALL_NOTICES: &[&str] = &[
    "video_chat_scheduled",
    "video_chat_started",
    "video_chat_ended",
    "video_chat_participants_invited",
];

/// Reads an update. `bot_id` is the bot's own user ID.
pub(super) fn events(update: &Value, update_id: &str, bot_id: Option<&str>) -> Vec<Event> {
    let Some((kind, body)) = update
        .as_object()
        .and_then(|update| update.iter().find(|(_, body)| body.is_object()))
    else {
        return vec![Event::invalid("the update has no content")];
    };
    let kind = kind.as_str();
    let is_message = matches!(
        kind.trim_start_matches("edited_"),
        "message" | "channel_post" | "business_message" | "guest_message"
    );
    if bot_id.is_some() && body["sender_business_bot"]["id"].text().as_deref() == bot_id {
        return vec![Event::Ignored("own message")];
    }
    if kind == "business_connection" {
        return vec![business_connection(body)];
    }
    let actor = [&body["sender_chat"], &body["actor_chat"], &body["from"], &body["user"]];
    let actor = actor
        .into_iter()
        .find(|actor| actor.is_object())
        .unwrap_or(&Value::Null);
    let place = if kind == "callback_query" {
        &body["message"]
    } else {
        body
    };
    let Some(chat) = chat(place, actor) else {
        return vec![match is_message {
            true => Event::invalid("the message names no chat"),
            false => Event::unhandled(kind),
        }];
    };
    let topic = place["message_thread_id"]
        .text()
        .filter(|_| place["is_topic_message"] == true);
    let seconds = body["edit_date"].integer().or_else(|| body["date"].integer());
    let mut event = ChatEvent {
        id: format!("update:{update_id}"),
        account: None,
        at_ms: seconds.map(|seconds| seconds.saturating_mul(1_000)),
        reply_context: place["guest_query_id"].text().or(topic),
        action: other_action(kind, body, &chat),
        chat,
    };
    if kind == "deleted_business_messages" {
        return deletions(&event, body);
    }
    if is_message {
        read_message(&mut event, kind, body);
    }
    vec![Event::Chat(event)]
}

fn business_connection(connection: &Value) -> Event {
    if connection["is_enabled"] == false {
        Event::problem("a Telegram business account disconnected the bot")
    } else if connection["rights"]["can_reply"] != true && connection["can_reply"] != true {
        Event::problem("a Telegram business account connected the bot without the permission to reply")
    } else {
        Event::Ignored("business_connection")
    }
}

/// Returns the chat that `place` names, or else the bot's private chat with `actor`.
fn chat(place: &Value, actor: &Value) -> Option<Chat> {
    let chat = if place["chat"].is_object() {
        &place["chat"]
    } else {
        actor
    };
    let chat_id = chat["id"].text()?;
    let direct = &place["direct_messages_topic"];
    let (connection, topic) = (place["business_connection_id"].text(), direct["topic_id"].text());
    let guest = actor["id"].text().filter(|_| place["guest_query_id"].is_string());
    let scope = (connection.as_deref().map(Scope::Business))
        .or(topic.as_deref().map(Scope::Direct))
        .or(guest.as_deref().map(Scope::Guest))
        .unwrap_or(Scope::Bot);
    let is_group = topic.is_none() && chat["type"].as_str().is_some_and(|kind| kind != "private");
    let actor_name = || name(actor).filter(|_| actor["id"] == chat["id"]);
    Some(Chat {
        address: Address {
            chat_id: &chat_id,
            scope,
        }
        .to_string(),
        aliases: Vec::new(),
        name: name(&direct["user"]).or_else(|| name(chat)).or_else(actor_name),
        member: (is_group || guest.is_some()).then(|| Member {
            id: actor["id"].text(),
            name: place["author_signature"].text().or_else(|| name(actor)),
        }),
    })
}

fn read_message(event: &mut ChatEvent, kind: &str, body: &Value) {
    if let Some(notice) = service_notice(body) {
        event.action = notice;
        // A group that becomes a supergroup gets a new ID. Both the old and the new chat report it.
        event.chat.aliases.extend(body["migrate_from_chat_id"].text());
        if let Some(supergroup) = body["migrate_to_chat_id"].text() {
            event
                .chat
                .aliases
                .push(std::mem::replace(&mut event.chat.address, supergroup));
        }
        return;
    }
    let message = content::message(body, &event.chat.address);
    let id = message_id(&event.chat.address, &body["message_id"]);
    event.action = match id {
        Some(target) if kind.starts_with("edited_") => ChatAction::Edit { target, message },
        _ => {
            if let Some(id) = id {
                event.id = id;
            }
            match is_from_business(kind, body) {
                true => ChatAction::Echo { message },
                false => ChatAction::Message { message },
            }
        }
    };
}

/// Returns whether the owner of a business account or an administrator of a channel wrote to a customer.
fn is_from_business(kind: &str, message: &Value) -> bool {
    let customer = match kind {
        "channel_post" => return true,
        "business_message" => &message["chat"]["id"],
        _ => &message["direct_messages_topic"]["user"]["id"],
    };
    !customer.is_null() && message["from"]["id"] != *customer
}

fn service_notice(message: &Value) -> Option<ChatAction> {
    let mut entries = message.as_object()?.iter().filter(|(_, value)| !value.is_null());
    entries.find_map(|(key, value)| {
        let (kind, detail) = match key.as_str() {
            "new_chat_members" => {
                let names: Vec<_> = value.list().iter().filter_map(name).collect();
                (NoticeKind::MemberJoined, Some(names.join(", ")))
            }
            "left_chat_member" => (NoticeKind::MemberLeft, name(value)),
            "migrate_to_chat_id" | "migrate_from_chat_id" => (NoticeKind::AddressChanged, Some(describe(key, value))),
            key if CALL_NOTICES.contains(&key) => (NoticeKind::Call, Some(summary(key, value))),
            key if NOTICES.contains(&key) => (NoticeKind::Other, Some(summary(key, value))),
            _ => return None,
        };
        Some(ChatAction::Notice { kind, detail })
    })
}

/// Describes a notice without the parts that repeat its chat or that mean nothing to staff.
fn summary(kind: &str, value: &Value) -> String {
    const OMITTED: &[&str] = &[
        "chat",
        "from",
        "user",
        "date",
        "checklist_message",
        "poll_message",
        "giveaway_message",
    ];
    match value {
        Value::Bool(_) | Value::Array(_) => kind.to_owned(),
        _ => describe(kind, &with_names(&without(value, OMITTED))),
    }
}

/// Replaces each user within a value by their name.
fn with_names(value: &Value) -> Value {
    match value {
        Value::Object(_) if value["is_bot"].is_boolean() => name(value).into(),
        Value::Object(object) => object.iter().map(|(key, value)| (key, with_names(value))).collect(),
        Value::Array(items) => items.iter().map(with_names).collect(),
        scalar => scalar.clone(),
    }
}

/// Returns the action of an update that is not a message.
fn other_action(kind: &str, body: &Value, chat: &Chat) -> ChatAction {
    let notice = |kind| ChatAction::Notice { kind, detail: None };
    let selection = |item| ChatAction::Message {
        message: ChatMessage::item(item),
    };
    let private_status = body["new_chat_member"]["status"]
        .as_str()
        .filter(|_| chat.member.is_none());
    match (kind, message_id(&chat.address, &body["message_id"]), private_status) {
        ("callback_query", ..) => ChatAction::Message {
            message: content::callback(body, &chat.address),
        },
        ("poll_answer", ..) if !body["option_ids"].list().is_empty() => selection(ChatItem::Form {
            title: None,
            fields: without(body, &["user", "voter_chat"]).fields(),
        }),
        ("message_reaction", Some(target), _) => ChatAction::Reaction {
            target,
            emoji: body["new_reaction"]
                .list()
                .iter()
                .map(reaction)
                .reduce(|all, next| format!("{all} {next}")),
        },
        ("my_chat_member", _, Some("kicked")) => notice(NoticeKind::Unsubscribed),
        ("my_chat_member", _, Some("member")) => notice(NoticeKind::Subscribed),
        _ => ChatAction::Notice {
            kind: NoticeKind::Other,
            detail: Some(summary(kind, body)),
        },
    }
}

fn reaction(reaction: &Value) -> String {
    match reaction["type"].as_str() {
        Some("paid") => "⭐".to_owned(),
        // An update has only the ID of a custom emoji.
        kind => reaction["emoji"]
            .text()
            .unwrap_or_else(|| format!(":{}:", kind.unwrap_or("reaction"))),
    }
}

fn deletions(event: &ChatEvent, body: &Value) -> Vec<Event> {
    let targets = body["message_ids"]
        .list()
        .iter()
        .filter_map(|number| message_id(&event.chat.address, number));
    let deletion = |target| ChatEvent {
        id: format!("deletion:{target}"),
        action: ChatAction::Deletion { target },
        ..event.clone()
    };
    targets.map(deletion).map(Event::Chat).collect()
}
