//! The language of a conversation, and the choice among a tenant's translations of its automatic messages.

use std::collections::BTreeMap;

use crate::command::{TOKEN_ATTRIBUTES, Value};
use crate::conversation::turn::LANGUAGE;
use crate::settings::{ClosingAction, EscalateAction, QueueSettings, WhenClosed, WhenFull};

/// The resource kind that holds the translations into one language. Its name is the language's code.
pub const TRANSLATION_KIND: &str = "translation";
/// The maximum number of resources of [`TRANSLATION_KIND`].
pub const TRANSLATIONS_MAX: usize = 32;
/// The conversation attribute that holds the language that the customer has chosen.
pub const CHOSEN_LANGUAGE: &str = "chosen_language";

/// Returns whether `text` looks like a language code such as `ja` or `pt-BR`: 2 to 12 ASCII letters, digits or hyphens.
pub fn is_code(text: &str) -> bool {
    (2..=12).contains(&text.len()) && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
}

fn code<'a>(attributes: &'a BTreeMap<String, Value>, name: &str) -> Option<&'a str> {
    match attributes.get(name) {
        Some(Value::Text(text)) if is_code(text) => Some(text),
        _ => None,
    }
}

/// Returns the language that the customer has chosen, which comes before one that was detected or supplied.
pub fn chosen_language(attributes: &BTreeMap<String, Value>) -> Option<&str> {
    code(attributes, CHOSEN_LANGUAGE)
}

/// Returns the code of a conversation's language: the customer's choice, or else its most trusted `language` attribute.
pub fn language_of(attributes: &BTreeMap<String, Value>) -> Option<&str> {
    let signed = [TOKEN_ATTRIBUTES, "language"].concat();
    let names = [CHOSEN_LANGUAGE, LANGUAGE, signed.as_str(), "language"];
    names.into_iter().find_map(|name| code(attributes, name))
}

/// Returns the language of a code without its region. Traditional Chinese counts as a language of its own.
fn written_language(code: &str) -> String {
    let code = code.to_ascii_lowercase();
    let has = |parts: &[&str]| code.split('-').any(|part| parts.contains(&part));
    match code.split('-').next().unwrap_or_default() {
        "zh" if has(&["hant", "tw", "hk", "mo"]) && !has(&["hans"]) => "zh-hant".to_owned(),
        base => base.to_owned(),
    }
}

/// Returns the codes in `available` that a reader of `wanted` understands, best first: the same code, the language
/// without a region, and then the language's other regions.
pub fn closest<'a>(wanted: &str, available: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
    let language = written_language(wanted);
    let mut found = Vec::from_iter(available.into_iter().filter(|code| written_language(code) == language));
    found.sort_by_key(|code| {
        (
            !code.eq_ignore_ascii_case(wanted),
            !code.eq_ignore_ascii_case(&language),
        )
    });
    found
}

/// Returns the closing-time message for a waiting chat whose queue has no text for that, in English and in Japanese.
/// It is the queue's after-hours message, or else a built-in text that says what happens next.
pub fn default_closing_notice(then: ClosingAction, when_closed: &WhenClosed) -> (&str, &str) {
    match (then, when_closed) {
        (ClosingAction::MoveQueue(_), _) => (
            "This team has closed for now. We will pass your conversation to another team.",
            "この窓口の営業時間は終了しました。別の窓口へおつなぎします。",
        ),
        (_, WhenClosed::Offline { text }) if !text.is_empty() => (text.as_str(), text.as_str()),
        (ClosingAction::Serve, _) => (
            "We are now closed. You keep your place in the queue. If no agent is still available, we will reply when we open again.",
            "営業時間は終了しました。お待ちの順番はそのままです。対応できる担当者がいない場合は、次の営業時間にご返信します。",
        ),
        (ClosingAction::Snooze, _) => (
            "We are now closed. We will reply when we open again, so you do not need to wait here.",
            "営業時間は終了しました。次の営業時間にご返信しますので、この画面でお待ちいただく必要はありません。",
        ),
    }
}

impl QueueSettings {
    /// Returns the messages that the queue is configured to send to customers. Those that are not set are empty.
    pub fn automatic_messages(&self) -> Vec<&str> {
        let mut texts = vec![self.greeting.as_str(), self.at_closing.text.as_str()];
        if let WhenClosed::Offline { text } = &self.when_closed {
            texts.push(text);
        }
        if let WhenFull::Offline { text } = &self.when_full {
            texts.push(text);
        }
        for escalation in &self.escalations {
            if let EscalateAction::Close { text } = &escalation.action {
                texts.push(text);
            }
        }
        texts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_closest_language_has_the_same_script() {
        let available = ["de", "de-AT", "de-CH", "pt-BR", "zh-Hans", "zh-Hant"];
        assert_eq!(closest("de-ch", available), ["de-CH", "de", "de-AT"]);
        assert_eq!(closest("pt", available), ["pt-BR"]);
        assert_eq!(closest("zh", available), ["zh-Hans"]);
        assert_eq!(closest("zh-TW", available), ["zh-Hant"]);
        assert!(closest("fr", available).is_empty() && closest("", available).is_empty());
    }
}
