use regex::{NoExpand, Regex, RegexBuilder};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Resource;

/// The maximum size in bytes of a compiled redaction pattern. The limit also bounds matching time: the worst case is
/// 1.7 s on a crafted message, while typical patterns take microseconds.
const PATTERN_MAX_BYTES: usize = 256 << 10;
/// The possible lengths of a payment card number.
const CARD_DIGITS: std::ops::RangeInclusive<usize> = 13..=19;
/// The number of trailing digits left visible so that the card can be identified.
const CARD_DIGITS_SHOWN: usize = 4;

/// A rule that redacts payment card numbers, or matches of a pattern, before messages are stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RedactionRule {
    /// Whether to redact payment card numbers: 13 to 19 digits with a valid Luhn check digit, optionally separated by
    /// spaces or hyphens. The last four digits remain visible.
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

/// A tenant's compiled redaction rules.
#[derive(Debug, Default)]
pub struct Redactor {
    card_numbers: bool,
    patterns: Vec<(Regex, String)>,
}

impl FromIterator<RedactionRule> for Redactor {
    fn from_iter<T: IntoIterator<Item = RedactionRule>>(masks: T) -> Self {
        let mut all = Self::default();
        for mask in masks {
            all.card_numbers |= mask.card_numbers;
            // Patterns are validated when they are saved.
            let pattern = mask.pattern.and_then(|pattern| compiled(&pattern).ok());
            all.patterns.extend(pattern.map(|pattern| (pattern, mask.replacement)));
        }
        all
    }
}

impl Redactor {
    /// Returns whether the redactor has no rules.
    pub fn is_empty(&self) -> bool {
        !self.card_numbers && self.patterns.is_empty()
    }

    /// Redacts `text` in place, masking card numbers first and then replacing pattern matches.
    pub fn redact(&self, text: &mut String) {
        if self.card_numbers {
            redact_cards(text);
        }
        for (pattern, replacement) in &self.patterns {
            if let std::borrow::Cow::Owned(hidden) = pattern.replace_all(text, NoExpand(replacement)) {
                *text = hidden;
            }
        }
    }
}

/// A digit and its byte position in a message.
struct Digit {
    at: usize,
    bytes: usize,
    value: u32,
    after: After,
}

/// The kind of text that precedes a digit, used to recognize digit groups in card numbers.
#[derive(Clone, Copy, PartialEq)]
enum After {
    /// Another digit.
    Digit,
    /// Spaces or hyphens that follow a digit.
    Gap,
    /// Any other text, or the start of the message.
    Text,
}

/// Returns the value of an ASCII or full-width digit. Japanese input methods produce the latter.
fn digit(letter: char) -> Option<u32> {
    match letter {
        '０'..='９' => Some(u32::from(letter) - u32::from('０')),
        _ => letter.to_digit(10),
    }
}

fn digits(text: &str) -> Vec<Digit> {
    let mut digits = Vec::new();
    let mut after = After::Text;
    for (at, letter) in text.char_indices() {
        after = match digit(letter) {
            Some(value) => {
                let bytes = letter.len_utf8();
                digits.push(Digit {
                    at,
                    bytes,
                    value,
                    after,
                });
                After::Digit
            }
            None if after != After::Text && matches!(letter, ' ' | '-' | '\u{a0}' | '\u{3000}') => After::Gap,
            None => After::Text,
        };
    }
    digits
}

/// Returns the number of digits in the longest valid card number at the start of `digits`, if there is one. A card
/// number cannot end in the middle of a group of digits.
fn card(digits: &[Digit]) -> Option<usize> {
    let joined = 1 + digits
        .iter()
        .skip(1)
        .take(*CARD_DIGITS.end())
        .take_while(|digit| digit.after != After::Text)
        .count();
    let ends = |length: &usize| digits.get(*length).is_none_or(|next| next.after != After::Digit);
    let is_right = |length: &usize| {
        let from_the_end = digits[..*length].iter().rev().zip([1, 2].into_iter().cycle());
        // Luhn algorithm: double every second digit from the right, and add up the digits of the results.
        let sum: u32 = from_the_end
            .map(|(digit, times)| digit.value * times)
            .map(|n| n / 10 + n % 10)
            .sum();
        sum.is_multiple_of(10)
    };
    let mut lengths = CARD_DIGITS.rev().filter(|length| *length <= joined);
    lengths.find(|length| ends(length) && is_right(length))
}

fn redact_cards(text: &mut String) {
    let digits = digits(text);
    let (mut hidden, mut copied, mut next) = (String::new(), 0, 0);
    while next + CARD_DIGITS.start() <= digits.len() {
        let begins = digits[next].after != After::Digit;
        let Some(length) = begins.then(|| card(&digits[next..])).flatten() else {
            next += 1;
            continue;
        };
        for digit in &digits[next..next + length - CARD_DIGITS_SHOWN] {
            hidden.push_str(&text[copied..digit.at]);
            hidden.push('*');
            copied = digit.at + digit.bytes;
        }
        next += length;
    }
    if copied > 0 {
        hidden.push_str(&text[copied..]);
        *text = hidden;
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
    fn card_numbers_are_detected_by_check_digit() {
        let cards = Redactor::from_iter([RedactionRule {
            card_numbers: true,
            pattern: None,
            replacement: stars(),
        }]);
        for (said, kept) in [
            ("4111111111111111", "************1111"),
            ("It is 4111 1111 1111 1111, thanks", "It is **** **** **** 1111, thanks"),
            ("3782-822463-10005.", "****-******-*0005."),
            ("No 12, 4111-1111-1111-1111 12/29", "No 12, ****-****-****-1111 12/29"),
            (
                "5555 5555 5555 4444 4111 1111 1111 1111",
                "**** **** **** 4444 **** **** **** 1111",
            ),
            ("order 7 4111 1111 1111 1111", "order 7 **** **** **** 1111"),
            (
                "カード４１１１　１１１１　１１１１　１１１１です",
                "カード****　****　****　１１１１です",
            ),
            ("4111 1111 1111 1112 is none", "4111 1111 1111 1112 is none"),
            ("4111 1111, 1111 1111", "4111 1111, 1111 1111"),
            ("94111111111111111", "94111111111111111"),
            ("", ""),
        ] {
            assert_eq!(hidden(&cards, said), kept);
        }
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
