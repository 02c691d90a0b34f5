//! The content of a notification, within the 4 kB that every push service allows.

use messaging::outbound::{Part, PartContent};
use policy::resources::PushService;

use crate::message::OutboundMessage;

/// How long a service retains a notification for an offline device, in seconds. The message itself remains in the chat.
pub(super) const TTL_S: u64 = 24 * 3_600;
/// The maximum length of the text. A character takes at most six bytes in JSON.
const BODY_MAX_CHARS: usize = 200;
/// The maximum length of the page's URL as a JSON string.
const PAGE_MAX_BYTES: usize = 2_000;

pub(super) struct Notification<'a> {
    pub title: &'a str,
    pub body: String,
    /// The ID of the conversation to open. It is also the key by which notifications replace each other.
    pub conversation: String,
    /// The URL of the page on which the chat started.
    pub page: Option<&'a str>,
}

impl<'a> Notification<'a> {
    pub(super) fn new(settings: &'a PushService, message: &'a OutboundMessage, part: &Part) -> Self {
        let text = match &part.content {
            PartContent::File(file) => &file.name,
            PartContent::Text { text, .. } => text,
            _ => &message.content.text,
        };
        let page = message.attributes.get("page").map(String::as_str);
        Self {
            title: &settings.title,
            body: preview(settings.fixed_text.as_ref().unwrap_or(text)),
            conversation: message.conversation.to_string(),
            page: page.filter(|page| serde_json::json!(page).to_string().len() <= PAGE_MAX_BYTES),
        }
    }
}

/// Shortens `text` to the 200 characters that a notification shows.
pub fn preview(text: &str) -> String {
    if text.chars().count() <= BODY_MAX_CHARS {
        return text.to_owned();
    }
    text.chars().take(BODY_MAX_CHARS - 1).chain(['…']).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_long_text_is_cut() {
        assert_eq!(preview(&"あ".repeat(200)), "あ".repeat(200));
        assert_eq!(preview(&"あ".repeat(201)), "あ".repeat(199) + "…");
    }
}
