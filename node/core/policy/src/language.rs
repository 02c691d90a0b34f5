//! Language codes, and the choice of a translation.

use std::collections::BTreeMap;

use icu_normalizer::ComposingNormalizerBorrowed;

/// Normalizes text for comparison by applying Unicode NFKC and converting to lowercase.
pub fn folded(text: &str) -> String {
    ComposingNormalizerBorrowed::new_nfkc().normalize(text).to_lowercase()
}

/// Returns whether `text` looks like a language code such as `ja` or `pt-BR`: 2 to 12 ASCII letters, digits or hyphens.
pub fn is_code(text: &str) -> bool {
    (2..=12).contains(&text.len()) && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
}

/// Selects a translation from a map keyed by language code.
///
/// Tries `language`, its base language (`pt` for `pt-BR`), English, and finally the first entry. Returns `None` if the
/// map is empty.
pub fn pick<'a>(texts: &'a BTreeMap<String, String>, language: &str) -> Option<&'a str> {
    let wanted = [language, language.split('-').next().unwrap_or_default(), "en"];
    let found = wanted.into_iter().find_map(|code| texts.get(code));
    found.or_else(|| texts.values().next()).map(String::as_str)
}
