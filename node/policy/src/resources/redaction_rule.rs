use regex::{NoExpand, Regex, RegexBuilder};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Resource;

/// Of a pattern, when it is ready for use. It bounds the time as well: the worst that fits needs 1.7 s for the longest message, if that was
/// written for it; usual ones need microseconds.
const PATTERN_MAX_BYTES: usize = 256 << 10;
/// Digits of a payment card's number.
const CARD_DIGITS: std::ops::RangeInclusive<usize> = 13..=19;
/// So many stay, at the end: people tell their cards apart by them.
const CARD_DIGITS_SHOWN: usize = 4;

/// A rule that redacts payment card numbers, or matches of a pattern, before messages are stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RedactionRule {
    /// Numbers of payment cards: 13 to 19 digits, also with spaces and hyphens between, whose check digit is right. The last four stay.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub card_numbers: bool,
    /// What this regular expression finds, in the syntax of Rust's `regex`. It takes capitals for others; `(?i)` before it does not.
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

/// What is wrong with a pattern, and where. `regex` draws it, over several lines.
pub(super) fn wrong(error: &regex::Error) -> String {
    let text = match error {
        regex::Error::CompiledTooBig(max) => {
            return format!(
                "it needs more than {max} bytes when it is used: repeat less, or write [0-9] and [A-Za-z] for \\d and \\w, which stand for \
                 those of all scripts"
            );
        }
        error => error.to_string(),
    };
    let why = text.lines().last().unwrap_or_default().trim_start_matches("error: ");
    // Below the pattern, which is four places from the edge.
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
                "this is for another redaction rule: each rule has either `pattern` or `card_numbers`".to_owned(),
            )),
            None if !self.card_numbers => {
                Some(("pattern", "either this is wanted, or `card_numbers = true`".to_owned()))
            }
            Some(pattern) => match compiled(pattern) {
                Ok(pattern) if pattern.is_match("") => Some(("pattern", "it finds nothing, everywhere".to_owned())),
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
            // It was tried when it was set.
            let pattern = mask.pattern.and_then(|pattern| compiled(&pattern).ok());
            all.patterns.extend(pattern.map(|pattern| (pattern, mask.replacement)));
        }
        all
    }
}

impl Redactor {
    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        !self.card_numbers && self.patterns.is_empty()
    }

    /// Hides in a text what is to be hidden.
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

/// A digit in a text.
struct Digit {
    at: usize,
    bytes: usize,
    value: u32,
    after: After,
}

/// What is before a digit.
#[derive(Clone, Copy, PartialEq)]
enum After {
    /// Another digit.
    Digit,
    /// Spaces and hyphens, and before them a digit.
    Gap,
    /// Something else.
    Text,
}

/// Also those as wide as Japanese letters, which keyboards there write.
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

/// The length of the card's number that begins with the first of these digits, if one does: the longest, of whole groups.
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
        // By Luhn: every second digit counts twice, and of what is then more than nine, the sum of its digits.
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
    fn cards_are_known_by_their_check_digit() {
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
    fn patterns_hide_what_they_find() {
        let masks = Redactor::from_iter([
            mask(r"\bKD-\d{6}\b", "[customer number]"),
            mask("(?i)secret(?-i)", "$0"),
        ]);
        assert_eq!(
            hidden(&masks, "KD-123456 and KD-1234567: SECRET"),
            "[customer number] and KD-1234567: $0",
            "what stands instead is no pattern"
        );
    }

    #[test]
    fn a_mistake_is_told_with_its_place() {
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
        let large = wrong(r"\w{500}").expect("it is refused");
        assert!(large.contains("repeat less"), "{large}");
        assert!(wrong(r"\d*").is_some(), "it would be everywhere");
        let nothing = RedactionRule {
            pattern: None,
            ..mask("", "")
        };
        assert!(nothing.validation_error().is_some(), "it would hide nothing");
    }
}
