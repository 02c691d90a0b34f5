//! Slack's events.

mod interaction;

use protocol::messaging::{ChatAction, ChatItem, ChatMedia, ChatMessage, MediaKind, NoticeKind, Quote};
use serde_json::Value;

use super::mrkdwn;
use crate::inbound::{Chat, ChatEvent, Event, Member, Webhook, WebhookError, WebhookResponse, notice, unsupported};
use crate::json::{Lenient, describe, without};
use crate::signature::content_id;

/// The keys that a notice omits, because they repeat its chat or are credentials.
const OMITTED: &[&str] = &[
    "type",
    "subtype",
    "channel",
    "channel_id",
    "channel_type",
    "user",
    "user_id",
    "team",
    "ts",
    "event_ts",
    "blocks",
    "view",
    "bot_profile",
    "user_profile",
    "assistant_thread",
    "action_token",
    "bot_access_token",
];
/// The starts of the subtypes with which Slack reports changes to a conversation.
const NOTICE_SUBTYPES: &[&str] = &[
    "channel_",
    "group_",
    "pinned_",
    "unpinned_",
    "reminder_",
    "bot_add",
    "bot_remove",
    "bot_enable",
    "bot_disable",
    "ekm_",
    "assistant_",
    "app_conversation_",
    "joiner_",
    "tabbed_",
    "slackbot_",
    "document_",
];

pub(super) fn webhook(body: &Value) -> Result<Webhook, WebhookError> {
    let event = match body["type"].as_str() {
        Some("url_verification") => {
            let challenge = body["challenge"]
                .text()
                .ok_or_else(|| WebhookError::malformed("the request has no challenge"))?;
            return Ok(WebhookResponse::text(challenge).into());
        }
        Some("event_callback") => event(body),
        Some("app_rate_limited") => {
            Event::problem("Slack dropped events because the workspace exceeded its hourly limit")
        }
        Some(kind) => interaction::interaction(kind, body),
        None if body["ssl_check"] == "1" => Event::Ignored("ssl_check"),
        None if body["command"].is_string() => interaction::command(body),
        None => {
            return Err(WebhookError::malformed(
                "the body is not an event, an interaction or a command",
            ));
        }
    };
    Ok(vec![event].into())
}

/// Returns the ID of the workspace or organization in which the app is installed, as `auth.test` reports it.
///
/// In a Slack Connect channel, the top-level `team_id` may be that of the other company.
pub(super) fn installation(body: &Value) -> Option<String> {
    let owner = body["authorizations"].list().first().unwrap_or(body);
    if owner["is_enterprise_install"] == true || owner["is_enterprise_install"] == "true" {
        return owner["enterprise_id"]
            .text()
            .or_else(|| owner["enterprise"]["id"].text());
    }
    let candidates = [
        &body["view"]["app_installed_team_id"],
        &owner["team"]["id"],
        &owner["team_id"],
    ];
    candidates.into_iter().find_map(Lenient::text)
}

/// Returns the chat of a conversation. Without one, it is the user's direct messages with the app.
pub(super) fn chat(conversation: Option<&str>, user: Option<String>) -> Option<Chat> {
    match conversation {
        Some(channel) if !channel.starts_with('D') => Some(Chat {
            member: Some(Member { id: user, name: None }),
            ..Chat::with(channel)
        }),
        _ => user.or(conversation.map(str::to_owned)).map(Chat::with),
    }
}

/// Returns where to reply to `message`. In a channel that is always its thread, which the reply may start.
pub(super) fn reply_context(conversation: &str, message: &Value) -> String {
    let own_thread = message["ts"].text().filter(|_| !conversation.starts_with('D'));
    match message["thread_ts"].text().or(own_thread) {
        Some(thread) => format!("{conversation}:{thread}"),
        None => conversation.to_owned(),
    }
}

/// Converts a timestamp such as `1700000000.123456` to milliseconds.
pub(super) fn milliseconds(timestamp: &Value) -> Option<u64> {
    let timestamp = timestamp.text()?;
    let (seconds, fraction) = timestamp.split_once('.').unwrap_or((&timestamp, ""));
    format!("{seconds}{fraction:0<3.3}").parse().ok()
}

fn event(body: &Value) -> Event {
    let event = &body["event"];
    let Some(kind) = event["type"].as_str() else {
        return Event::invalid("the event has no type");
    };
    match kind {
        "app_uninstalled" => {
            return Event::problem("the Slack app was uninstalled; install it again and enter its bot token");
        }
        "tokens_revoked" if !event["tokens"]["bot"].list().is_empty() => {
            return Event::problem("the Slack app's bot token was revoked; reinstall the app and enter its token");
        }
        "app_home_opened" | "assistant_thread_context_changed" => return Event::Ignored("navigation"),
        "file_shared" | "file_public" | "file_created" => {
            return Event::Ignored("file event, which its message repeats");
        }
        _ => {}
    }
    // An edit or a deletion wraps the message that it is about.
    let subject = [&event["message"], &event["previous_message"]]
        .into_iter()
        .find(|message| message.is_object());
    let subject = subject.unwrap_or(event);
    let thread = &event["assistant_thread"];
    let user = [
        &subject["user"],
        &event["user_id"],
        &event["previous_message"]["user"],
        &thread["user_id"],
    ];
    let user = user.into_iter().find_map(Lenient::text);
    if is_own(body, subject, user.as_deref()) {
        return Event::Ignored("the app's own action");
    }
    let conversation = [
        &event["channel"],
        &event["channel"]["id"],
        &event["channel_id"],
        &event["item"]["channel"],
        &thread["channel_id"],
    ];
    let conversation = conversation.into_iter().find_map(Value::as_str);
    let is_message = matches!(kind, "message" | "app_mention");
    let chat = chat(conversation, user).filter(|_| conversation.is_some() || is_message);
    let Some(mut chat) = chat else {
        return match is_message {
            true => Event::invalid("the message names no conversation"),
            false => Event::unhandled(kind),
        };
    };
    let conversation = conversation.map_or_else(|| chat.address.clone(), str::to_owned);
    let name = subject["user_profile"]["real_name"].text();
    match &mut chat.member {
        Some(member) => member.name = name,
        None => {
            chat.name = name;
            // An event for a user token may come from a conversation between two people, which identifies neither.
            if conversation != chat.address && body["authorizations"][0]["is_bot"] != false {
                chat.aliases.push(conversation.clone());
            }
        }
    }
    let action = match is_message {
        true => message_action(event, subject, &conversation),
        false => Some(other_action(kind, event, &conversation)),
    };
    let Some(action) = action else {
        return Event::Ignored("a change that left the message's content as it was");
    };
    // A mention arrives both as `message` and as `app_mention`. They have the same timestamp, and so the same ID.
    let ts = event["ts"]
        .text()
        .filter(|_| is_message && !matches!(action, ChatAction::Edit { .. } | ChatAction::Deletion { .. }));
    let id = ts
        .map(|ts| format!("{conversation}:{ts}"))
        .or_else(|| body["event_id"].text());
    Event::Chat(ChatEvent {
        id: id.unwrap_or_else(|| content_id(event)),
        account: installation(body),
        chat,
        at_ms: [&event["event_ts"], &event["ts"], &body["event_time"]]
            .into_iter()
            .find_map(milliseconds),
        reply_context: Some(reply_context(&conversation, subject)),
        action,
    })
}

fn is_own(body: &Value, message: &Value, user: Option<&str>) -> bool {
    let app = &body["api_app_id"];
    let is_own_bot = |owner: &Value| owner["is_bot"] == true && user.is_some() && owner["user_id"].as_str() == user;
    (app.is_string() && (message["app_id"] == *app || message["bot_profile"]["app_id"] == *app))
        || body["authorizations"].list().iter().any(is_own_bot)
}

/// Returns `None` for a change that the author did not make, such as a link preview or a new reply count.
fn message_action(event: &Value, subject: &Value, conversation: &str) -> Option<ChatAction> {
    let subtype = event["subtype"].as_str().unwrap_or_default();
    let previous = &event["previous_message"];
    let target = [&event["deleted_ts"], &subject["ts"], &previous["ts"]]
        .into_iter()
        .find_map(Lenient::text);
    let target = target.map(|ts| format!("{conversation}:{ts}"));
    let is_unchanged = ["text", "files"].into_iter().all(|key| subject[key] == previous[key]);
    let is_notice = NOTICE_SUBTYPES.iter().any(|prefix| subtype.starts_with(prefix));
    Some(match (subtype, target) {
        ("message_deleted", Some(target)) => ChatAction::Deletion { target },
        // A deleted message that has replies is replaced by a tombstone.
        ("message_changed", Some(target)) if subject["subtype"] == "tombstone" => ChatAction::Deletion { target },
        ("message_replied", _) => return None,
        ("message_changed", _) if is_unchanged => return None,
        ("message_changed", Some(target)) => ChatAction::Edit {
            target,
            message: message(subject, conversation),
        },
        ("channel_join" | "group_join", _) => notice(NoticeKind::MemberJoined, None),
        ("channel_leave" | "group_leave", _) => notice(NoticeKind::MemberLeft, None),
        ("huddle_thread" | "sh_room_created", _) => notice(NoticeKind::Call, None),
        // Two bots could answer each other forever, so another bot's message starts nothing.
        _ if subtype == "bot_message" || event["bot_id"].is_string() => {
            let author = [&event["username"], &event["bot_profile"]["name"], &event["bot_id"]]
                .into_iter()
                .find_map(Lenient::text);
            let content = serde_json::json!({ "from": author, "message": message(event, conversation) });
            notice(NoticeKind::Other, Some(describe("bot_message", &content)))
        }
        _ if is_notice || event["hidden"] == true => {
            notice(NoticeKind::Other, Some(describe(subtype, &without(event, OMITTED))))
        }
        _ => ChatAction::Message {
            message: message(event, conversation),
        },
    })
}

fn other_action(kind: &str, event: &Value, conversation: &str) -> ChatAction {
    match (kind, event["item"]["ts"].text()) {
        ("reaction_added" | "reaction_removed", Some(ts)) => ChatAction::Reaction {
            target: format!("{conversation}:{ts}"),
            emoji: event["reaction"]
                .as_str()
                .filter(|_| kind == "reaction_added")
                .map(mrkdwn::reaction),
        },
        ("member_joined_channel", _) => notice(NoticeKind::MemberJoined, None),
        ("member_left_channel", _) => notice(NoticeKind::MemberLeft, None),
        _ => notice(NoticeKind::Other, Some(describe(kind, &without(event, OMITTED)))),
    }
}

/// Reads the content of a message in `conversation`.
pub(super) fn message(body: &Value, conversation: &str) -> ChatMessage {
    let text = mrkdwn::plain(&body["text"]).or_else(|| mrkdwn::blocks(&body["blocks"]));
    let mut message = ChatMessage::text(text.unwrap_or_default());
    for file in body["files"].list() {
        attach_file(file, &mut message);
    }
    for attachment in body["attachments"].list() {
        message.is_forwarded |= attachment["is_share"] == true;
        message.items.extend(link(attachment));
        attachment["files"]
            .list()
            .iter()
            .for_each(|file| attach_file(file, &mut message));
    }
    if message.is_empty() {
        let kind = body["subtype"].as_str().unwrap_or("message");
        message
            .items
            .push(unsupported(kind, &without(body, &["action_token", "assistant_thread"])));
    }
    let thread = body["thread_ts"].text().filter(|_| body["thread_ts"] != body["ts"]);
    message.quote = thread.map(|ts| Quote {
        target: Some(format!("{conversation}:{ts}")),
        text: mrkdwn::plain(&body["root"]["text"]),
    });
    message
}

fn attach_file(file: &Value, message: &mut ChatMessage) {
    let name = file["name"].text().or_else(|| file["title"].text());
    let media_type = file["mimetype"].text();
    let source = file["url_private"].text().or_else(|| file["id"].text());
    match source {
        // A deleted file stays in its message as a tombstone.
        _ if file["mode"] == "tombstone" => {}
        // A file at another provider, such as Google Drive, is only a link.
        url if file["is_external"] == true => message.items.push(ChatItem::Link {
            title: name,
            url,
            description: None,
        }),
        Some(source) => message.media.push(ChatMedia {
            kind: match media_type.as_deref().and_then(|value| value.split('/').next()) {
                Some("image") => MediaKind::Image,
                Some("video") => MediaKind::Video,
                Some("audio") => MediaKind::Audio,
                _ => MediaKind::Document,
            },
            source,
            name,
            media_type,
        }),
        None => message.items.push(unsupported("file", file)),
    }
}

/// Reads a link preview, a shared message or a pasted table.
fn link(attachment: &Value) -> Option<ChatItem> {
    let first = |keys: &[&str]| keys.iter().find_map(|key| attachment[key].text());
    let (title, url) = (
        first(&["title", "author_name"]),
        first(&["from_url", "title_link", "image_url"]),
    );
    let description = (mrkdwn::plain(&attachment["text"]))
        .or_else(|| mrkdwn::blocks(&attachment["blocks"]))
        .or_else(|| mrkdwn::plain(&attachment["fallback"]));
    (title.is_some() || url.is_some() || description.is_some()).then_some(ChatItem::Link {
        title,
        url,
        description,
    })
}
