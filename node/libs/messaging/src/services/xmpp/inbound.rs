//! The translation of message stanzas into events.
//!
//! Stanzas are read as plain elements, because the typed parsers reject a whole message for one malformed extension.

use std::hash::{BuildHasher, RandomState};

use jid::BareJid;
use minidom::{Element, NSChoice};
use percent_encoding::percent_decode_str;
use protocol::messaging::{ChatAction, ChatItem, ChatMedia, ChatMessage, LabeledValue, MediaKind, NoticeKind, Quote};
use url::Url;

use super::ns;
use super::stanza::{REPLY, RETRACT};
use super::{bare_jid, message_id};
use crate::inbound::{Chat, ChatEvent, DeliveryStatus, Event, StatusTarget, StatusUpdate, unsupported};

const FALLBACK: &str = "urn:xmpp:fallback:0";
const GEOLOC: &str = "http://jabber.org/protocol/geoloc";
/// The extensions that say something about a message, but are not content.
const METADATA: [&str; 9] = [
    ns::CHATSTATES,
    ns::DELAY,
    ns::DISPLAYED_MARKERS,
    ns::JABBER_CLIENT,
    ns::NICK,
    ns::RECEIPTS,
    ns::SID,
    FALLBACK,
    "urn:xmpp:hints",
];
/// The length from which a stanza's ID is taken to be random. Shorter ones are often counters that restart.
const UNIQUE_ID_MIN_BYTES: usize = 16;

pub(super) fn parse(stanza: &Element, account: &BareJid) -> Event {
    let customer = match stanza.attr("from").map(bare_jid) {
        Some(None) => return Event::invalid("the sender is not a valid XMPP address"),
        Some(Some(sender)) if sender != *account => sender,
        _ => return Event::Ignored("message from the account itself"),
    };
    let chat = Chat {
        name: child_text(stanza, "nick", ns::NICK),
        ..Chat::with(customer.as_str())
    };
    if let Some((id, status)) = status(stanza) {
        return Event::Status(StatusUpdate {
            account: None,
            chat,
            target: StatusTarget::Message(message_id(&customer, id)),
            status,
        });
    }
    match stanza.attr("type") {
        Some("error") => return Event::Ignored("error without an ID"),
        Some("groupchat") => return Event::unhandled("group chat message"),
        _ if customer.as_str() == account.domain().as_str() => return Event::unhandled("server announcement"),
        _ => {}
    }
    let Some(action) = action(stanza, &customer) else {
        return Event::Ignored("chat state");
    };
    Event::Chat(ChatEvent {
        id: event_id(stanza, &customer, &action),
        account: None,
        chat,
        at_ms: delayed_since(stanza, account),
        reply_context: None,
        action,
    })
}

fn child_text(parent: &Element, name: &str, namespace: &str) -> Option<String> {
    parent
        .get_child(name, namespace)
        .map(Element::text)
        .filter(|text| !text.is_empty())
}

fn child_id<'a>(parent: &'a Element, name: &str, namespace: &str) -> Option<&'a str> {
    parent.get_child(name, namespace)?.attr("id")
}

/// Returns an ID that is the same in a redelivery. If in doubt, it prefers a duplicate to a lost message.
fn event_id(stanza: &Element, customer: &BareJid, action: &ChatAction) -> String {
    let id = stanza.attr("id").or_else(|| child_id(stanza, "origin-id", ns::SID));
    let id = match (id, child_id(stanza, "stanza-id", ns::SID)) {
        (Some(id), _) if id.len() >= UNIQUE_ID_MIN_BYTES => id.to_owned(),
        (_, Some(archive_id)) => format!("archive/{archive_id}"),
        (Some(id), None) => serde_json::json!([id, stanza.attr("from"), action]).to_string(),
        (None, None) => format!("random/{}", RandomState::new().hash_one(())),
    };
    message_id(customer, &id)
}

/// Returns the time at which the account's server received a message that it delivers late (XEP-0203).
fn delayed_since(stanza: &Element, account: &BareJid) -> Option<u64> {
    let is_own = |from: &str| from == account.as_str() || from == account.domain().as_str();
    let mut delays = stanza.children().filter(|child| child.is("delay", ns::DELAY));
    let stamp = delays
        .find(|delay| delay.attr("from").is_some_and(is_own))?
        .attr("stamp")?;
    stamp.parse::<jiff::Timestamp>().ok()?.as_millisecond().try_into().ok()
}

/// Reads an error, a receipt (XEP-0184) or a marker (XEP-0333), with the ID of the message that it is for.
fn status(stanza: &Element) -> Option<(&str, DeliveryStatus)> {
    if stanza.attr("type") == Some("error") {
        let mut details = stanza
            .get_child("error", ns::JABBER_CLIENT)
            .into_iter()
            .flat_map(Element::children);
        let condition = details.find(|child| child.has_ns(ns::XMPP_STANZAS) && child.name() != "text");
        let condition = condition.map_or("undefined-condition", Element::name);
        let reason = match condition {
            "service-unavailable" | "item-not-found" | "gone" => {
                "the address does not exist or does not accept messages"
            }
            "remote-server-not-found" | "remote-server-timeout" => "the recipient's server cannot be reached",
            _ => "the message was refused",
        };
        return Some((
            stanza.attr("id")?,
            DeliveryStatus::Failed(format!("{reason} ({condition:.40})")),
        ));
    }
    if child_text(stanza, "body", ns::JABBER_CLIENT).is_some() {
        return None;
    }
    let kinds = [
        ("displayed", ns::DISPLAYED_MARKERS, DeliveryStatus::Read),
        ("acknowledged", ns::DISPLAYED_MARKERS, DeliveryStatus::Read),
        ("received", ns::DISPLAYED_MARKERS, DeliveryStatus::Delivered),
        ("received", ns::RECEIPTS, DeliveryStatus::Delivered),
    ];
    (kinds.into_iter()).find_map(|(name, namespace, status)| Some((child_id(stanza, name, namespace)?, status)))
}

fn action(stanza: &Element, customer: &BareJid) -> Option<ChatAction> {
    let target = |name, namespace| child_id(stanza, name, namespace).map(|id| message_id(customer, id));
    // Earlier versions of XEP-0424 wrap the retraction in the element that has the ID.
    let fastening = stanza.get_child("apply-to", "urn:xmpp:fasten:0");
    let old_retraction = fastening.filter(|fastening| fastening.has_child("retract", NSChoice::Any));
    let old_target = old_retraction.and_then(|fastening| Some(message_id(customer, fastening.attr("id")?)));
    if let Some(target) = target("retract", RETRACT).or(old_target) {
        return Some(ChatAction::Deletion { target });
    }
    if let Some(target) = target("reactions", ns::REACTIONS) {
        let emoji: String = stanza
            .get_child("reactions", ns::REACTIONS)?
            .children()
            .map(Element::text)
            .collect();
        let emoji = (!emoji.is_empty()).then_some(emoji);
        return Some(ChatAction::Reaction { target, emoji });
    }
    let message = message(stanza, customer);
    let notice = |kind, detail| {
        Some(ChatAction::Notice {
            kind,
            detail: Some(detail),
        })
    };
    if message.is_empty() {
        return match stanza
            .children()
            .find(|child| !child.has_ns(NSChoice::AnyOf(&METADATA)))?
        {
            call if call.has_ns(ns::JINGLE_MESSAGE) => notice(NoticeKind::Call, call.name().to_owned()),
            other => notice(NoticeKind::Other, format!("{} ({})", other.name(), other.ns())),
        };
    }
    match target("replace", ns::MESSAGE_CORRECT) {
        Some(target) => Some(ChatAction::Edit { target, message }),
        // A headline is an alert that expects no reply.
        None if stanza.attr("type") == Some("headline") => notice(NoticeKind::Other, message.text),
        None => Some(ChatAction::Message { message }),
    }
}

fn message(stanza: &Element, customer: &BareJid) -> ChatMessage {
    let mut message = ChatMessage::text(child_text(stanza, "body", ns::JABBER_CLIENT).unwrap_or_default());
    if let Some(reply) = stanza.get_child("reply", REPLY) {
        message.quote = Some(Quote {
            target: reply.attr("id").map(|id| message_id(customer, id)),
            text: take_quoted_text(stanza, &mut message.text),
        });
    }
    for child in stanza.children() {
        match (child.ns().as_str(), child.name()) {
            (ns::OOB, "x") => add_file(child, &mut message),
            (GEOLOC, "geoloc") => message.items.extend(location(child)),
            (ns::DATA_FORMS, "x") => message.items.push(form(child)),
            // Without a payload, the element only exchanges keys.
            (_, "encrypted") if child.has_child("payload", NSChoice::Any) => {
                message
                    .items
                    .push(unsupported("end-to-end encrypted message", &child.ns()));
            }
            _ => {}
        }
    }
    if let Some(location) = geo_uri(&message.text) {
        message.text.clear();
        message.items.retain(|item| !matches!(item, ChatItem::Location { .. }));
        message.items.push(location);
    }
    if let Some(subject) = child_text(stanza, "subject", ns::JABBER_CLIENT) {
        message.text = format!("{subject}\n\n{}", message.text).trim_end().to_owned();
    }
    message
}

/// Removes the quotation that a reply has for older clients (XEP-0428) from `text`, and returns it.
fn take_quoted_text(stanza: &Element, text: &mut String) -> Option<String> {
    let mut fallbacks = stanza.children().filter(|child| child.is("fallback", FALLBACK));
    let range = fallbacks
        .find(|fallback| fallback.attr("for") == Some(REPLY))?
        .get_child("body", FALLBACK)?;
    // The offsets count code points.
    let offset = |name| Some(text.char_indices().nth(range.attr(name)?.parse().ok()?)?.0);
    let (start, end) = (offset("start")?, offset("end")?);
    let lines = text
        .get(start..end)?
        .lines()
        .map(|line| line.trim_start_matches('>').trim());
    let quoted = lines.collect::<Vec<_>>().join("\n");
    text.replace_range(start..end, "");
    Some(quoted)
}

/// Adds an out-of-band file (XEP-0066), which is how clients share an HTTP upload (XEP-0363).
fn add_file(file: &Element, message: &mut ChatMessage) {
    let Some(source) = child_text(file, "url", ns::OOB) else {
        return;
    };
    let description = child_text(file, "desc", ns::OOB);
    let url = Url::parse(&source).ok();
    if url.as_ref().is_some_and(|url| url.scheme() == "geo") && message.text == source {
        return;
    }
    if message.text.is_empty() || message.text.trim() == source {
        message.text = description.unwrap_or_default();
    }
    let Some(url) = url.filter(|url| url.scheme() == "https") else {
        return message.items.push(ChatItem::Link {
            title: None,
            url: Some(source),
            description: None,
        });
    };
    let name = percent_decode_str(url.path().rsplit('/').next().unwrap_or_default()).decode_utf8_lossy();
    message.media.push(ChatMedia {
        kind: match name
            .rsplit('.')
            .next()
            .unwrap_or_default()
            .to_ascii_lowercase()
            .as_str()
        {
            "jpg" | "jpeg" | "png" | "gif" | "webp" | "heic" => MediaKind::Image,
            "mp4" | "mov" | "webm" => MediaKind::Video,
            "m4a" | "mp3" | "oga" | "ogg" | "opus" | "wav" => MediaKind::Audio,
            _ => MediaKind::Document,
        },
        name: (!name.is_empty()).then(|| name.into_owned()),
        source: url.into(),
        media_type: None,
    });
}

fn location(geoloc: &Element) -> Option<ChatItem> {
    let field = |name| child_text(geoloc, name, GEOLOC);
    Some(ChatItem::Location {
        latitude: field("lat")?,
        longitude: field("lon")?,
        name: field("description").or_else(|| field("text")),
        address: field("street"),
    })
}

/// Reads a text that is only a `geo:` URI (RFC 5870).
fn geo_uri(text: &str) -> Option<ChatItem> {
    let uri = text
        .strip_prefix("geo:")
        .filter(|uri| !uri.contains(char::is_whitespace))?;
    let mut coordinates = uri
        .split([',', ';'])
        .map(|number| number.parse::<f64>().ok().map(|_| number.to_owned()));
    Some(ChatItem::Location {
        latitude: coordinates.next()??,
        longitude: coordinates.next()??,
        name: None,
        address: None,
    })
}

/// Reads a data form (XEP-0004).
fn form(form: &Element) -> ChatItem {
    let fields = form.children().filter(|child| child.name() == "field").map(|field| {
        let values = field
            .children()
            .filter(|child| child.name() == "value")
            .map(Element::text);
        LabeledValue {
            label: field.attr("label").or(field.attr("var")).unwrap_or_default().to_owned(),
            value: values.collect::<Vec<_>>().join(", "),
        }
    });
    ChatItem::Form {
        title: child_text(form, "title", ns::DATA_FORMS),
        fields: fields.collect(),
    }
}
