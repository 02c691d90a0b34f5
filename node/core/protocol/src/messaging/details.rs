//! The stored and the public form of a transcript entry that records an event from a messaging service.

use routing::conversation::chat::ChannelEvent;
use routing::ids::{FileId, Millis, Seq};
use routing::limits::BODY_MAX_BYTES;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use utoipa::ToSchema;

use super::{ChatAction, ChatMessage, NoticeKind};

/// The JSON fields that hold IDs and keywords instead of text that a person wrote. An ID can look like a card number.
const STRUCTURAL_FIELDS: [&str; 6] = ["type", "kind", "source", "target", "id", "media_type"];
/// The lengths in bytes to which the texts of an oversized event are cut, until it fits.
const ABRIDGED_TEXT_BYTES: [usize; 4] = [16 << 10, 4 << 10, 1 << 10, 256];

/// An event from a messaging service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChannelEventEntry {
    /// The sequence number of the message that this entry describes, or `null` if the event stands alone.
    pub of: Option<Seq>,
    /// The sequence number of the entry that a quote, reaction, edit or deletion refers to, if it is in this
    /// conversation.
    pub target: Option<Seq>,
    /// The time that the service gives for the event, in Unix milliseconds.
    pub at_ms: Option<Millis>,
    /// The name or ID of the member who acted, if the chat is a group.
    pub member: Option<String>,
    /// What happened.
    pub action: ChatAction,
    /// The ID of each of the message's `media`. A `file` or a `download_failed` entry with that ID follows. Until then,
    /// the download is pending.
    pub files: Vec<FileId>,
    /// Whether content is missing from `action`, because it was redacted or too large.
    pub abridged: bool,
}

impl From<&ChannelEvent> for ChannelEventEntry {
    fn from(event: &ChannelEvent) -> Self {
        let details = ChatDetails::decode(&event.details);
        Self {
            of: event.of,
            target: event.target,
            at_ms: event.at_ms,
            member: details.member,
            action: details.action,
            files: event.files.clone(),
            abridged: details.abridged,
        }
    }
}

/// The content of [`ChannelEvent::details`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChatDetails {
    /// The name or ID of the member who acted, if the chat is a group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    /// What happened.
    pub action: ChatAction,
    /// Whether content is missing from `action`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub abridged: bool,
}

impl ChatDetails {
    /// Parses stored details. Those that this build cannot read become a notice with their JSON.
    pub fn decode(json: &str) -> Self {
        serde_json::from_str(json).unwrap_or_else(|_| Self::notice(Some(json.to_owned())))
    }

    fn notice(detail: Option<String>) -> Self {
        let kind = NoticeKind::Other;
        Self {
            member: None,
            action: ChatAction::Notice { kind, detail },
            abridged: true,
        }
    }

    /// Returns JSON of at most [`BODY_MAX_BYTES`] bytes. If necessary, it shortens long texts, then drops items, and
    /// last drops media, each from the end.
    pub fn encode(mut self) -> String {
        let mut lengths = ABRIDGED_TEXT_BYTES.into_iter();
        loop {
            let json = json!(self).to_string();
            if json.len() <= BODY_MAX_BYTES {
                return json;
            }
            self.abridged = true;
            match (lengths.next(), self.action.message_mut()) {
                (Some(length), _) => self.edit_text(|text| text.truncate(text.floor_char_boundary(length))),
                (None, Some(message)) if !message.items.is_empty() => message.items.truncate(message.items.len() / 2),
                (None, Some(message)) if !message.media.is_empty() => _ = message.media.pop(),
                (None, _) => self = Self::notice(None),
            }
        }
    }

    /// Applies `edit` to every text that a person may have written.
    pub fn edit_text(&mut self, mut edit: impl FnMut(&mut String)) {
        let mut value = json!(self);
        visit_text(&mut value, &mut edit);
        *self = serde_json::from_value(value).unwrap_or_else(|_| Self::notice(None));
    }

    /// Returns every text that a person may have written, one per line.
    pub fn all_text(&self) -> String {
        let mut lines = Vec::new();
        visit_text(&mut json!(self), &mut |text: &mut String| lines.push(text.clone()));
        lines.join("\n")
    }

    /// Removes the content. What remains is the kind of action, its target and the group member.
    pub fn clear(&mut self) {
        self.abridged = true;
        match &mut self.action {
            ChatAction::Message { message } | ChatAction::Echo { message } | ChatAction::Edit { message, .. } => {
                *message = ChatMessage::default();
            }
            ChatAction::Deletion { .. } => {}
            ChatAction::Reaction { emoji: text, .. } | ChatAction::Notice { detail: text, .. } => *text = None,
            ChatAction::Referral { referral } => *referral = Default::default(),
        }
    }

    /// Returns the text by which a search finds the event. A customer's message has an entry of its own for that.
    pub fn searchable_text(&self) -> Option<String> {
        match &self.action {
            ChatAction::Echo { message } | ChatAction::Edit { message, .. } => Some(message.to_plain_text()),
            action => action.referral().map(|referral| referral.to_plain_text()),
        }
    }
}

fn visit_text(value: &mut Value, visit: &mut dyn FnMut(&mut String)) {
    match value {
        Value::String(text) => visit(text),
        Value::Array(values) => values.iter_mut().for_each(|value| visit_text(value, visit)),
        Value::Object(fields) => {
            for (name, value) in fields {
                if !STRUCTURAL_FIELDS.contains(&name.as_str()) {
                    visit_text(value, visit);
                }
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn details(message: Value) -> ChatDetails {
        serde_json::from_value(json!({"action": {"type": "message", "message": message}})).unwrap()
    }

    #[test]
    fn oversized_details_keep_their_media() {
        let media = json!([{"kind": "image", "source": "s".repeat(900)}]);
        let sticker = json!({"type": "sticker", "description": "a cat"});
        for message in [
            json!({"text": "\u{1}届".repeat(BODY_MAX_BYTES), "media": media}),
            json!({"items": vec![sticker; 5_000], "media": media}),
        ] {
            let json = details(message).encode();
            assert!(json.len() <= BODY_MAX_BYTES);
            let fitted = ChatDetails::decode(&json);
            let message = fitted.action.message().unwrap();
            assert!(fitted.abridged && (!message.text.is_empty() || !message.items.is_empty()));
            assert_eq!(json!(message.media), media);
        }
    }

    #[test]
    fn editing_text_spares_ids() {
        let message = |text: &str| json!({"text": text, "media": [{"kind": "video", "source": "41", "name": text}]});
        let mut edited = details(message("41"));
        edited.edit_text(|text| *text = "*".to_owned());
        assert_eq!(edited, details(message("*")));
    }
}
