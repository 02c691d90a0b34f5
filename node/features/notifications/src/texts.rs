//! The wording of notifications. The web application, push notifications and emails all get it from here.

/// Returns the text with this key in `language`, which is a BCP 47 tag, or else in English.
pub(crate) fn text(language: &str, key: &str) -> String {
    i18n::text(language, &format!("notification.{key}"))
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
