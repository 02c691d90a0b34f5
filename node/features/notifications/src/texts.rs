//! The wording of notifications. The web application, push notifications and emails all get it from here.

use engine::notifications::NotificationKind as Kind;

/// Returns the text with this key in `language`, which is a BCP 47 tag, or else in English.
pub(crate) fn text(language: &str, key: &str) -> String {
    i18n::text(language, &format!("notification.{key}"))
}

/// Returns the title that stands for `count` notifications.
pub(crate) fn summary(language: &str, count: usize) -> String {
    let key = if count == 1 { "summary.one" } else { "summary.other" };
    text(language, key).replace("{count}", &count.to_string())
}

/// Returns a notification's detail for a reader. Workforce notices store ISO 8601 dates, because one notice has
/// readers of several languages.
pub(crate) fn detail(language: &str, kind: Kind, stored: &str) -> String {
    let dates = || {
        let parts = stored.split(' ').map(|part| match part.parse() {
            Ok(date) => i18n::date(language, date),
            Err(_) => part.to_owned(),
        });
        Vec::from_iter(parts).join(" ")
    };
    match kind {
        Kind::ScheduleChanged => text(language, "week_of").replace("{date}", &dates()),
        Kind::TimeOffRequested
        | Kind::SwapRequested
        | Kind::SwapProposed
        | Kind::RequestApproved
        | Kind::RequestDenied => dates(),
        _ => stored.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_written_in_the_readers_language() {
        let week = detail("en", Kind::ScheduleChanged, "2027-01-11");
        assert_eq!(week, "Week of Monday, January 11, 2027");
        let days = detail("ja", Kind::TimeOffRequested, "2027-01-23 – 2027-02-01");
        assert_eq!(days, "2027年1月23日 – 2027年2月1日");
        assert_eq!(detail("en", Kind::Rule, "Batch 2027-01-23"), "Batch 2027-01-23");
    }

    #[test]
    fn every_language_words_every_kind() {
        // serde lists the variants in its error for an unknown one.
        let error = serde_json::from_str::<Kind>(r#""?""#).unwrap_err().to_string();
        let kinds = Vec::from_iter(error.split('`').skip(3).step_by(2));
        assert!(kinds.contains(&"mention"), "{error}");
        for kind in kinds {
            assert_ne!(text("ja-JP", kind), text("fr", kind), "{kind}");
        }
    }
}
