//! The text that the server writes for people: emails, notifications, reports, the help center and bots' built-in
//! messages.
//!
//! Each language is one flat JSON file in `locales/`, named after its BCP 47 tag. Messages have `{placeholders}` but no
//! plural forms. A message that a language lacks falls back to English. [`directory`] reads and validates the
//! translations that an operator adds, including those of the web application and the widget. [`reasons`] translates
//! sentences that are stored in English.
//!
//! # Examples
//!
//! ```
//! assert_eq!(i18n::text("de-CH", "help.yes"), "Ja");
//! assert_eq!(i18n::format("sw", "transcript.attachment", &[("name", "a.pdf")]), "Attachment: a.pdf");
//! ```

pub mod directory;
mod message;
pub mod reasons;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::LazyLock;

use parking_lot::RwLock;

/// The language of the source messages.
pub const ENGLISH: &str = "en";

/// Messages by key.
pub type Catalog = BTreeMap<String, String>;
/// Catalogs by BCP 47 tag.
pub type Languages = BTreeMap<String, Catalog>;

#[derive(rust_embed::RustEmbed)]
#[folder = "locales"]
struct Locales;

static CURRENT: LazyLock<RwLock<Languages>> = LazyLock::new(|| RwLock::new(built_in()));

/// Returns the tag and the JSON text of each built-in catalog.
pub fn sources() -> impl Iterator<Item = (String, String)> {
    Locales::iter().filter_map(|name| {
        let json = String::from_utf8_lossy(&Locales::get(&name)?.data).into_owned();
        Some((name.strip_suffix(".json")?.to_owned(), json))
    })
}

fn built_in() -> Languages {
    let parse = |(tag, json): (String, String)| {
        let catalog: Catalog = serde_json::from_str(&json).expect("the built-in catalogs are valid JSON");
        (tag, catalog)
    };
    sources().map(parse).collect()
}

/// Makes the whole process prefer the `added` messages to the built-in ones. Replaces those of an earlier call.
pub fn install(added: Languages) {
    let mut languages = built_in();
    for (tag, catalog) in added {
        languages.entry(tag).or_default().extend(catalog);
    }
    *CURRENT.write() = languages;
}

/// Returns the tag of the closest catalog that has a message, and the message. Considers `language` and its other
/// variants, but does not fall back to English.
pub fn translation(language: &str, key: &str) -> Option<(String, String)> {
    closest(&CURRENT.read(), language, key)
}

fn closest(languages: &Languages, language: &str, key: &str) -> Option<(String, String)> {
    let language = language.to_ascii_lowercase();
    let mut wanted: Vec<&str> = language.split(['-', '_']).collect();
    match wanted.as_slice() {
        ["zh", "hant" | "tw" | "hk" | "mo", ..] => wanted.push("hant"),
        ["zh", ..] => wanted.push("hans"),
        _ => {}
    }
    let variants = languages
        .iter()
        .filter(|(tag, _)| tag.split('-').next() == wanted.first().copied());
    let found = variants.filter_map(|(tag, catalog)| Some((tag, catalog.get(key)?)));
    // For `pt-BR`, the order is `pt-BR`, `pt`, `pt-PT`.
    let closest = found.min_by_key(|(tag, _)| {
        let is_wanted = |part: &str| wanted.iter().any(|other| other.eq_ignore_ascii_case(part));
        (!tag.split('-').all(is_wanted), Reverse(tag.split('-').count()))
    });
    closest.map(|(tag, text)| (tag.clone(), text.clone()))
}

/// Returns a message in `language`, or else in English. Returns `None` for an unknown key.
pub fn find(language: &str, key: &str) -> Option<String> {
    let found = translation(language, key).or_else(|| translation(ENGLISH, key));
    found.map(|(_, text)| text)
}

/// Like [`find`], but returns an empty string for an unknown key.
pub fn text(language: &str, key: &str) -> String {
    find(language, key).unwrap_or_default()
}

/// Like [`text`], and replaces each `{name}` with its value. Braces in a value stay as they are.
pub fn format(language: &str, key: &str, values: &[(&str, &str)]) -> String {
    fill(&text(language, key), values)
}

/// Writes a date as `language` does. Uses ISO 8601 if an operator's format is invalid.
///
/// ```
/// let day = jiff::civil::date(2027, 1, 23);
/// assert_eq!(i18n::date("de", day), "23.01.2027");
/// assert_eq!(i18n::date("en", day), "Saturday, January 23, 2027");
/// ```
pub fn date(language: &str, date: jiff::civil::Date) -> String {
    let pattern = text(language, "transcript.date_format");
    jiff::fmt::strtime::format(pattern.as_str(), date).unwrap_or_else(|_| date.to_string())
}

fn fill(message: &str, values: &[(&str, &str)]) -> String {
    let mut pieces = message.split('{');
    let mut filled = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (name, rest) = piece.split_once('}').unwrap_or(("", piece));
        if let Some((_, value)) = values.iter().find(|(known, _)| *known == name) {
            filled.push_str(value);
        }
        filled.push_str(rest);
    }
    filled
}

/// Returns every message whose key starts with `prefix`, by the rest of its key.
pub fn section(language: &str, prefix: &str) -> Catalog {
    let names: Vec<String> = (CURRENT.read()[ENGLISH].keys())
        .filter_map(|key| key.strip_prefix(prefix).map(str::to_owned))
        .collect();
    let with_text = |name: String| {
        let message = text(language, &format!("{prefix}{name}"));
        (name, message)
    };
    names.into_iter().map(with_text).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::{Syntax, check};

    #[test]
    fn a_tag_selects_its_language_and_script() {
        for (tag, expected) in [
            ("pt-BR", Some("pt")),
            ("JA_jp", Some("ja")),
            ("zh", Some("zh-Hans")),
            ("zh-TW", Some("zh-Hant")),
            ("zh-Hans-HK", Some("zh-Hans")),
            ("sw", None),
            ("", None),
        ] {
            let found = translation(tag, "help.yes").map(|(tag, _)| tag);
            assert_eq!(found.as_deref(), expected, "{tag}");
        }
    }

    #[test]
    fn added_messages_fall_back_one_by_one() {
        let catalog = |text: &str| Catalog::from([("help.no".to_owned(), text.to_owned())]);
        install(Languages::from([
            ("sv".to_owned(), catalog("Nej")),
            ("fr-CA".to_owned(), catalog("Non merci")),
        ]));
        assert_eq!([text("sv-FI", "help.no"), text("sv", "help.yes")], ["Nej", "Yes"]);
        assert_eq!(
            [
                text("fr-CA", "help.no"),
                text("fr-CA", "help.yes"),
                text("fr", "help.no")
            ],
            ["Non merci", "Oui", "Non"]
        );
        assert_eq!(section("sv", "help.")["no"], "Nej");
        install(Languages::new());
        assert_eq!(text("sv", "help.no"), "No");
    }

    #[test]
    fn a_value_cannot_name_a_placeholder() {
        let values = [("workspace", "{url}"), ("url", "https://example.org")];
        let body = format("en", "account.invitation.body", &values);
        assert!(body.contains("\"{url}\"") && body.matches("example.org").count() == 1);
    }

    #[test]
    fn the_built_in_catalogs_are_valid_and_complete() {
        let languages = built_in();
        let english = &languages[ENGLISH];
        for (tag, catalog) in &languages {
            for (key, message) in catalog {
                assert_eq!(check(message, &english[key], Syntax::Plain), Ok(()), "{tag}: {key}");
            }
        }
        assert!(languages["ja"].keys().eq(english.keys()));
        // Customers read these sections, so they exist in the languages of the widget.
        for tag in "ar de es fr he it ko nl pl pt tr zh-Hans zh-Hant".split(' ') {
            for key in english.keys() {
                let is_for_customers = matches!(key.split('.').next(), Some("bot" | "help" | "transcript"));
                assert!(
                    !is_for_customers || languages[tag].contains_key(key),
                    "{tag} lacks {key}"
                );
            }
        }
    }
}
