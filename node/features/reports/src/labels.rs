//! The wording of reports. The web application, CSV files and emails all get it from here.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use policy::resources::ReportLanguage;
use serde::Serialize;

static CATALOGS: LazyLock<[BTreeMap<String, String>; 2]> = LazyLock::new(|| {
    [include_str!("labels/en.json"), include_str!("labels/ja.json")]
        .map(|source| serde_json::from_str(source).expect("the catalogs are valid JSON"))
});

/// Returns the name that a unit variant has in the API.
pub(crate) fn api_name(variant: impl Serialize) -> String {
    serde_json::json!(variant).as_str().unwrap_or_default().to_owned()
}

/// Returns the text with this key, or else the part of the key after its first dot.
pub(crate) fn label(language: ReportLanguage, key: &str) -> String {
    let fallback = key.split_once('.').map_or(key, |(_, name)| name);
    CATALOGS[language as usize]
        .get(key)
        .map_or(fallback, String::as_str)
        .to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_languages_have_the_same_keys() {
        assert!(CATALOGS[0].keys().eq(CATALOGS[1].keys()));
    }
}
