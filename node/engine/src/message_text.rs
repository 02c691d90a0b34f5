//! Plain-text forms of messages, for channels and bots that cannot show rich content.

use protocol::frames::Text;
pub use routing::rich::RICH;
use routing::rich::RichMessage;
use text::markdown;

/// Returns a message's plain text and its quick-reply choices. Markdown, cards and form fields are rendered as text.
pub fn text_and_choices(body: &Text) -> (String, Vec<String>) {
    if body.media_type == markdown::MEDIA_TYPE {
        return (markdown::to_text(&body.text), Vec::new());
    }
    let Some(Ok(message)) = (body.media_type == RICH).then(|| RichMessage::parse(&body.text)) else {
        return (body.text.clone(), Vec::new());
    };
    let cards = message.cards.into_iter().map(|card| {
        let parts = [card.title, card.text, card.link];
        parts.into_iter().flatten().collect::<Vec<_>>().join("\n")
    });
    let questions = message.form.into_iter().map(|field| field.label.unwrap_or(field.name));
    let text = message.text.into_iter().chain(cards).chain(questions);
    (text.collect::<Vec<_>>().join("\n\n"), message.choices)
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
