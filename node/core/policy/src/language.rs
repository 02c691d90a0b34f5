//! Language codes, and the choice of a translation.

use std::collections::BTreeMap;

use icu_normalizer::ComposingNormalizerBorrowed;
pub use routing::translation::{chosen_language, is_code, language_of};

/// Normalizes text for comparison by applying Unicode NFKC and converting to lowercase.
pub fn folded(text: &str) -> String {
    ComposingNormalizerBorrowed::new_nfkc().normalize(text).to_lowercase()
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
