//! Plain-text forms of messages, for channels and bots that cannot show rich content.

use protocol::frames::Text;
use serde_json::Value;

/// The media type of rich messages with choices, cards or forms. `node/web/README.md` describes the format.
pub const RICH: &str = "application/vnd.kaiwa.rich+json";

/// Returns a message's plain text and its quick-reply choices. Cards and form fields are rendered as text.
pub fn text_and_choices(body: &Text) -> (String, Vec<String>) {
    let said: Option<Value> = (body.media_type == RICH)
        .then(|| serde_json::from_str(&body.text).ok())
        .flatten();
    let Some(said) = said else {
        return (body.text.clone(), Vec::new());
    };
    let word = |value: &Value| value.as_str().map(str::to_owned);
    let list = |name: &str| said[name].as_array().cloned().unwrap_or_default();
    let cards = list("cards").into_iter().map(|card| {
        let parts = ["title", "text", "link"].map(|part| word(&card[part]));
        parts.into_iter().flatten().collect::<Vec<_>>().join("\n")
    });
    let questions = list("form")
        .into_iter()
        .filter_map(|field| word(&field["label"]).or_else(|| word(&field["name"])));
    let text = word(&said["text"]).into_iter().chain(cards).chain(questions);
    (
        text.collect::<Vec<_>>().join("\n\n"),
        list("choices").iter().filter_map(word).collect(),
    )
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
