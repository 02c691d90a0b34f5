//! Plain-text forms of messages, for channels and bots that cannot show rich content.

use protocol::frames::Text;
use serde_json::Value;

/// Messages that are more than a text (`node/web/README.md`).
pub const RICH: &str = "application/vnd.kaiwa.rich+json";

/// What is said in a message: its text, and answers to choose among. What a channel cannot show is written out.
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

/// The file with all that a mail said, its headers too. It is for staff, and goes to nobody else.
pub const ORIGINAL_EMAIL: &str = "mail.eml";
