//! The wording of notifications. The web application, push notifications and emails all get it from here.

use std::collections::BTreeMap;
use std::sync::LazyLock;

type Catalog = BTreeMap<String, String>;

/// The catalog of each language, starting with the fallback.
static CATALOGS: LazyLock<[(&str, Catalog); 2]> = LazyLock::new(|| {
    [
        ("en", include_str!("texts/en.json")),
        ("ja", include_str!("texts/ja.json")),
    ]
    .map(|(language, source)| {
        (
            language,
            serde_json::from_str(source).expect("the catalogs are valid JSON"),
        )
    })
});

/// Returns the text with this key in `language`, which is a BCP 47 tag, or else in English.
pub(crate) fn text(language: &str, key: &str) -> &'static str {
    let wanted = CATALOGS
        .iter()
        .find(|(name, _)| language.split('-').next() == Some(*name));
    let (_, catalog) = wanted.unwrap_or(&CATALOGS[0]);
    catalog.get(key).map_or("", String::as_str)
}

/// Returns the title that stands for `count` notifications.
pub(crate) fn summary(language: &str, count: usize) -> String {
    let key = if count == 1 { "summary.one" } else { "summary.other" };
    text(language, key).replace("{count}", &count.to_string())
}

#[cfg(test)]
mod tests {
    use engine::notifications::NotificationKind;

    use super::*;

    #[test]
    fn every_language_words_every_kind() {
        assert!(CATALOGS[0].1.keys().eq(CATALOGS[1].1.keys()));
        // serde lists the variants in its error for an unknown one.
        let error = serde_json::from_str::<NotificationKind>(r#""?""#)
            .unwrap_err()
            .to_string();
        let kinds = Vec::from_iter(error.split('`').skip(3).step_by(2));
        assert!(kinds.contains(&"mention"), "{error}");
        for kind in kinds {
            assert_ne!(text("ja-JP", kind), text("fr", kind), "{kind}");
        }
    }
}
