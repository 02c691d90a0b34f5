//! Renders chat messages as plain text, for search, bots, rules, previews and exports.

use super::{ChatAction, ChatItem, ChatMessage, LabeledValue, MediaKind, OrderLine, Referral};

/// Joins the parts that are present and not empty.
fn join<'a>(parts: impl IntoIterator<Item = Option<&'a str>>, separator: &str) -> String {
    let parts: Vec<&str> = parts.into_iter().flatten().filter(|part| !part.is_empty()).collect();
    parts.join(separator)
}

/// Returns `[label] heading`, followed by `lines`.
fn block(label: &str, heading: &str, lines: impl IntoIterator<Item = String>) -> String {
    let first = format!("[{label}] {heading}").trim_end().to_owned();
    std::iter::once(first).chain(lines).collect::<Vec<_>>().join("\n")
}

impl ChatAction {
    /// Returns the content of a message, an echo or an edit.
    pub fn message(&self) -> Option<&ChatMessage> {
        match self {
            Self::Message { message } | Self::Echo { message } | Self::Edit { message, .. } => Some(message),
            _ => None,
        }
    }

    /// Like [`Self::message`], for changing the content.
    pub fn message_mut(&mut self) -> Option<&mut ChatMessage> {
        match self {
            Self::Message { message } | Self::Echo { message } | Self::Edit { message, .. } => Some(message),
            _ => None,
        }
    }

    /// Returns the service's ID of the message that the action quotes, edits, deletes or reacts to.
    pub fn target(&self) -> Option<&str> {
        match self {
            Self::Edit { target, .. } | Self::Deletion { target } | Self::Reaction { target, .. } => Some(target),
            _ => self.message()?.quote.as_ref()?.target.as_deref(),
        }
    }

    /// Returns the ad or link from which the customer came, if the action names one.
    pub fn referral(&self) -> Option<&Referral> {
        match self {
            Self::Referral { referral } => Some(referral),
            Self::Message { message } => message.referral.as_ref(),
            _ => None,
        }
    }
}

impl ChatMessage {
    /// Returns the text, followed by the items. A message that has only media is described by their kinds.
    pub fn to_plain_text(&self) -> String {
        let text = self.text.trim();
        // Some services repeat a button's label as the text.
        let items = self.items.iter().map(ChatItem::to_plain_text);
        let items: Vec<String> = items.filter(|item| item != text).collect();
        let items = items.iter().map(|item| Some(item.as_str()));
        let whole = join(std::iter::once(Some(text)).chain(items), "\n");
        match whole.is_empty() {
            true => join(self.media.iter().map(|media| Some(media.kind.placeholder())), " "),
            false => whole,
        }
    }
}

impl ChatItem {
    fn to_plain_text(&self) -> String {
        match self {
            Self::Location {
                latitude,
                longitude,
                name,
                address,
            } => {
                let position = format!("{latitude},{longitude}");
                let parts = [name.as_deref(), address.as_deref(), Some(position.as_str())];
                block("location", &join(parts, ", "), None)
            }
            Self::Contact {
                name,
                phones,
                emails,
                fields,
            } => {
                let parts = name.iter().chain(phones).chain(emails).map(|part| Some(part.as_str()));
                block("contact", &join(parts, ", "), fields.iter().map(LabeledValue::to_line))
            }
            Self::Order {
                reference,
                lines,
                total,
            } => {
                let heading = join([reference.as_deref(), total.as_deref()], ", ");
                block("order", &heading, lines.iter().map(OrderLine::to_line))
            }
            Self::Form { title, fields } => {
                let title = title.as_deref().unwrap_or_default();
                block("form", title, fields.iter().map(LabeledValue::to_line))
            }
            // Flows compare the text with their choices.
            Self::Button { label, payload } => {
                let mut texts = label.iter().chain(payload).map(|text| text.trim());
                texts.find(|text| !text.is_empty()).unwrap_or("[button]").to_owned()
            }
            Self::Link {
                title,
                url,
                description,
            } => {
                let heading = join([title.as_deref(), url.as_deref()], " ");
                block("link", &heading, description.clone())
            }
            Self::Sticker { description } => block("sticker", description, None),
            Self::Unsupported { kind, .. } => block("unsupported", kind, None),
        }
    }
}

impl LabeledValue {
    fn to_line(&self) -> String {
        join([Some(self.label.as_str()), Some(self.value.as_str())], ": ")
    }
}

impl OrderLine {
    fn to_line(&self) -> String {
        let product = join([self.quantity.as_deref(), Some(self.product.as_str())], " × ");
        join([Some(product.as_str()), self.price.as_deref()], ", ")
    }
}

impl Referral {
    /// Returns the headline, text and URL of the ad or post, or else its IDs.
    pub fn to_plain_text(&self) -> String {
        let content = join([&self.title, &self.text, &self.url].map(Option::as_deref), " ");
        match content.is_empty() {
            true => join([&self.source, &self.id, &self.reference].map(Option::as_deref), " "),
            false => content,
        }
    }
}

impl MediaKind {
    /// Returns the text that stands for a file of this kind, such as `[image]`.
    pub fn placeholder(self) -> &'static str {
        match self {
            Self::Image => "[image]",
            Self::Video => "[video]",
            Self::Audio => "[audio]",
            Self::Sticker => "[sticker]",
            Self::Document => "[document]",
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn messages_are_rendered() {
        let order = json!({"type": "order", "reference": "7", "lines": [{"product": "Pot", "quantity": "2", "price": "9 EUR"}]});
        for (message, expected) in [
            (
                json!({"text": "Gift wrap", "items": [order]}),
                "Gift wrap\n[order] 7\n2 × Pot, 9 EUR",
            ),
            (
                json!({"items": [{"type": "button", "label": "Yes", "payload": "1"}]}),
                "Yes",
            ),
            (
                json!({"text": "Yes", "items": [{"type": "button", "label": "Yes"}]}),
                "Yes",
            ),
            (json!({"items": [{"type": "button", "payload": "book"}]}), "book"),
            (
                json!({"media": [{"kind": "image"}, {"kind": "audio"}]}),
                "[image] [audio]",
            ),
            (json!({"text": "Look", "media": [{"kind": "image"}]}), "Look"),
        ] {
            let message: ChatMessage = serde_json::from_value(message).unwrap();
            assert_eq!(message.to_plain_text(), expected);
        }
    }
}
