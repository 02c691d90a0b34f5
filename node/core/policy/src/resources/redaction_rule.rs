mod cards;
mod html;
mod redactor;

use regex::{Regex, RegexBuilder};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub use self::redactor::Redactor;
use super::{Resource, ResourceScope, StaffFields};

/// The maximum size in bytes of a compiled redaction pattern. The limit also bounds matching time: the worst case is
/// 1.7 s on a crafted message, while typical patterns take microseconds.
const PATTERN_MAX_BYTES: usize = 256 << 10;

/// A rule that redacts payment card numbers, or matches of a pattern, before messages are stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RedactionRule {
    /// Whether to redact payment card numbers, which are recognized by issuer, length, check digit and grouping. The
    /// last four digits remain visible.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub card_numbers: bool,
    /// A regular expression for the text to redact, in the syntax of Rust's `regex` crate. Matching is case-sensitive
    /// unless the pattern starts with `(?i)`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 1000, example = r"\bDE\d{20}\b")]
    pub pattern: Option<String>,
    /// The text that replaces each match.
    #[serde(default = "stars", skip_serializing_if = "is_stars")]
    #[schema(max_length = 64, example = "[account]")]
    pub replacement: String,
}

fn stars() -> String {
    "***".to_owned()
}

fn is_stars(replacement: &str) -> bool {
    replacement == stars()
}

pub(super) fn compiled(pattern: &str) -> Result<Regex, regex::Error> {
    RegexBuilder::new(pattern)
        .size_limit(PATTERN_MAX_BYTES)
        .dfa_size_limit(PATTERN_MAX_BYTES)
        .build()
}

/// Condenses a multi-line `regex` error into one line, with the position of the error.
pub(super) fn wrong(error: &regex::Error) -> String {
    let text = match error {
        regex::Error::CompiledTooBig(max) => {
            return format!(
                "the compiled pattern exceeds {max} bytes; reduce repetition counts, or replace the Unicode classes \
                 \\d and \\w with [0-9] and [A-Za-z]"
            );
        }
        error => error.to_string(),
    };
    let why = text.lines().last().unwrap_or_default().trim_start_matches("error: ");
    // The error has a caret below the pattern, which is indented by four spaces.
    let mark = text.lines().find(|line| line.trim_start().starts_with('^'));
    match mark.and_then(|line| line.find('^')?.checked_sub(3)) {
        Some(place) => format!("{why}, at character {place}"),
        None => why.to_owned(),
    }
}

impl Resource for RedactionRule {
    const KIND: &'static str = "redaction_rule";
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        match &self.pattern {
            Some(_) if self.card_numbers => Some((
                "pattern",
                "`pattern` and `card_numbers` cannot be combined; use two redaction rules".to_owned(),
            )),
            None if !self.card_numbers => Some(("pattern", "set either `pattern` or `card_numbers = true`".to_owned())),
            Some(pattern) => match compiled(pattern) {
                Ok(pattern) if pattern.is_match("") => {
                    Some(("pattern", "the pattern must not match the empty string".to_owned()))
                }
                Ok(_) => None,
                Err(error) => Some(("pattern", wrong(&error))),
            },
            None => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mask(pattern: &str, replacement: &str) -> RedactionRule {
        RedactionRule {
            card_numbers: false,
            pattern: Some(pattern.to_owned()),
            replacement: replacement.to_owned(),
        }
    }

    fn hidden(masks: &Redactor, text: &str) -> String {
        let mut text = text.to_owned();
        masks.redact(&mut text);
        text
    }

    #[test]
    fn pattern_matches_are_replaced() {
        let masks = Redactor::from_iter([
            mask(r"\bKD-\d{6}\b", "[customer number]"),
            mask("(?i)secret(?-i)", "$0"),
        ]);
        assert_eq!(
            hidden(&masks, "KD-123456 and KD-1234567: SECRET"),
            "[customer number] and KD-1234567: $0",
            "the replacement is inserted literally"
        );
    }

    #[test]
    fn invalid_pattern_is_reported_with_its_position() {
        let wrong = |pattern: &str| {
            mask(pattern, "")
                .validation_error()
                .map(|(field, why)| format!("{field}: {why}"))
        };
        assert_eq!(wrong(r"\d{4}"), None);
        assert_eq!(
            wrong(r"ab(c"),
            Some("pattern: unclosed group, at character 3".to_owned())
        );
        assert_eq!(
            wrong(r"(a)\1").as_deref(),
            Some("pattern: backreferences are not supported, at character 4")
        );
        let large = wrong(r"\w{500}").expect("an oversized pattern is rejected");
        assert!(large.contains("reduce repetition counts"), "{large}");
        assert!(wrong(r"\d*").is_some(), "matches the empty string");
        let nothing = RedactionRule {
            pattern: None,
            ..mask("", "")
        };
        assert!(nothing.validation_error().is_some(), "the rule would redact nothing");
    }
}
