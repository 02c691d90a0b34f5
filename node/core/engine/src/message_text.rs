//! Plain-text forms of messages, for channels and bots that cannot show rich content.

use protocol::frames::Text;
use protocol::messaging::FilledTemplate;
pub use routing::conversation::rich::RICH;
use routing::conversation::rich::RichMessage;
use text::markdown;

/// Returns a message's plain text and its quick-reply choices. Markdown and interactive content are rendered as text.
pub fn text_and_choices(body: &Text) -> (String, Vec<String>) {
    if body.media_type == markdown::MEDIA_TYPE {
        return (markdown::to_text(&body.text), Vec::new());
    }
    match RichMessage::of(&body.media_type, &body.text) {
        Some(message) => crate::interactive::text_and_choices(&message),
        None => (body.text.clone(), Vec::new()),
    }
}

/// Returns a message's plain text followed by its choices, for transcripts, search and redaction.
pub fn full_text(body: &Text) -> String {
    let (mut text, choices) = text_and_choices(body);
    for choice in choices {
        text += if text.is_empty() { "- " } else { "\n- " };
        text += &choice;
    }
    text
}

/// Returns the messaging service's template that a message contains, if any.
pub fn template_of(body: &Text) -> Option<FilledTemplate> {
    let template = RichMessage::of(&body.media_type, &body.text)?.template?;
    Some(FilledTemplate {
        name: template.name,
        language: template.language,
        values: template.values,
    })
}

/// Returns the message that sends `template`, and that the transcript shows as `preview`.
pub fn template_message(preview: &str, template: &FilledTemplate) -> Text {
    Text {
        text: serde_json::json!({"text": preview, "template": template}).to_string(),
        media_type: RICH.to_owned(),
    }
}

/// Replaces the text of a message that has a template with `preview`, and preserves its other fields.
pub fn set_preview(body: &mut Text, preview: &str) {
    if let Ok(serde_json::Value::Object(mut message)) = serde_json::from_str(&body.text) {
        message.insert("text".to_owned(), preview.into());
        body.text = serde_json::Value::Object(message).to_string();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rich_content_is_rendered_as_plain_text() {
        let rich = Text {
            text: r#"{"text": "Which?", "choices": ["Blue", "Red"], "cards": [{"title": "Mug", "text": "€ 9"}]}"#
                .to_owned(),
            media_type: RICH.to_owned(),
        };
        let blue_or_red = vec!["Blue".to_owned(), "Red".to_owned()];
        assert_eq!(text_and_choices(&rich), ("Which?\n\nMug\n€ 9".to_owned(), blue_or_red));
        assert_eq!(text_and_choices(&Text::plain("{}")), ("{}".to_owned(), Vec::new()));
    }
}
