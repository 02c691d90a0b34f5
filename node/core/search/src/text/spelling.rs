//! Words that people write in several ways: codes with or without hyphens, phone numbers with or without separators,
//! and katakana words with or without a final long vowel mark.
//!
//! Spellings are expanded in the query, which adds nothing to the index. Codes and phone numbers are also indexed
//! joined, because a query such as `09012345678` does not show where the separators were. `ORD123*` could be split, but
//! a phrase that ends in a short prefix can fail as too broad.

use std::net::Ipv4Addr;
use std::ops::RangeInclusive;

use super::tokenizer::{LONG_VOWEL_MARK, Token, is_plain_han_or_kana};

/// Hyphens, and what keyboards and input methods substitute for them.
const HYPHENS: [char; 10] = [
    '-',
    '\u{2010}',
    '\u{2011}',
    '\u{2012}',
    '\u{2013}',
    '\u{2015}',
    '\u{2212}',
    '\u{ff0d}',
    '\u{ff70}',
    LONG_VOWEL_MARK,
];

/// Spaces within a line, including those that do not break and the full-width one.
const SPACES: [char; 4] = [' ', '\u{a0}', '\u{202f}', '\u{3000}'];

const DOTS: [char; 2] = ['.', '．'];
const OPENING_PARENTHESES: [char; 2] = ['(', '（'];
const CLOSING_PARENTHESES: [char; 2] = [')', '）'];
const PLUS_SIGNS: [char; 2] = ['+', '＋'];

/// The length of a code without its hyphens. Nobody retypes a longer one, such as a UUID.
const CODE_BYTES: RangeInclusive<usize> = 5..=20;

/// The fewest digits in a code without letters. A shorter one is more likely a range, such as `100-200`.
const NUMBER_MIN_DIGITS: usize = 7;

/// The digits in a phone number. Fewer are more likely a date or two quantities, and E.164 allows no more.
const PHONE_DIGITS: RangeInclusive<usize> = 9..=15;

/// The most characters between two groups of digits in a phone number, as in `555 - 0132`.
const PHONE_GAP_MAX_CHARS: usize = 3;

/// The fewest characters before an optional long vowel mark. Without it, a shorter word such as `キー` would match far
/// too much.
const STEM_MIN_CHARS: usize = 3;

/// The most spellings of one run of Japanese text. Each katakana word doubles their number.
const SPELLINGS_MAX: usize = 8;

/// Returns `false` if `text` certainly has no [`joined_codes`]. `joined` holds its tokens, separated by spaces.
pub(crate) fn may_have_codes(text: &str, joined: &str) -> bool {
    // The compiler vectorizes a sum that fits in a byte.
    let count = |part: &[u8]| part.iter().map(|byte| u8::from(byte.is_ascii_digit())).sum::<u8>();
    let digits: usize = joined.as_bytes().chunks(128).map(count).map(usize::from).sum();
    // Most hyphens in Japanese text are long vowel marks, which follow kana.
    let may_be_in_code = |character: char| match character.is_ascii() {
        true => character.is_ascii_alphanumeric(),
        false => !is_plain_han_or_kana(character),
    };
    let joins = |(at, hyphen): (usize, &str)| {
        text[..at].ends_with(may_be_in_code) && text[at + hyphen.len()..].starts_with(may_be_in_code)
    };
    let has_hyphen = || match text.is_ascii() {
        true => text.match_indices('-').any(joins),
        false => text.match_indices(HYPHENS).any(joins),
    };
    let has_groups = || {
        let mut earlier_digits = 0;
        joined.as_bytes().split(|byte| *byte == b' ').any(|token| {
            let follows_group = earlier_digits > 0;
            earlier_digits = match token.iter().all(u8::is_ascii_digit) {
                true => earlier_digits + token.len(),
                false => 0,
            };
            follows_group && earlier_digits >= *PHONE_DIGITS.start()
        })
    };
    (digits > 0 && has_hyphen()) || (digits >= *PHONE_DIGITS.start() && has_groups())
}

/// Returns the codes and phone numbers in `text` that must also be indexed joined. `tokens` are those of `text`.
pub(crate) fn joined_codes(text: &str, tokens: &[Token]) -> Vec<Token> {
    let runs = tokens.chunk_by(|left, right| is_hyphenated(text, left, right));
    let mut codes: Vec<Token> = runs.filter(|run| run.len() > 1).filter_map(code).collect();
    codes.extend(phone_numbers(text, tokens));
    codes
}

/// Returns the joined digits of each phone number in `text` that is written in groups, both with and without its
/// country code. Both have the range of the whole number.
pub(super) fn phone_numbers(text: &str, tokens: &[Token]) -> Vec<Token> {
    let mut numbers = Vec::new();
    for groups in tokens.chunk_by(|left, right| continues_phone_number(text, left, right)) {
        let [first, _, rest @ ..] = groups else {
            continue;
        };
        let Some(number) = code(groups).filter(|number| PHONE_DIGITS.contains(&number.text.len())) else {
            continue;
        };
        // Only a country code or an area code is a single digit. Joining addresses would make different ones equal.
        if rest.iter().any(|group| group.text.len() == 1) || text[number.range.clone()].parse::<Ipv4Addr>().is_ok() {
            continue;
        }
        let national = &number.text[first.text.len()..];
        let has_country_code = if text[..first.range.start].ends_with(PLUS_SIGNS) {
            first.text.len() <= 3 && national.len() >= NUMBER_MIN_DIGITS
        } else {
            // North Americans omit the plus sign.
            first.text == "1" && national.len() == 10
        };
        if has_country_code {
            numbers.push(Token {
                text: national.to_owned(),
                range: number.range.clone(),
            });
        }
        numbers.push(number);
    }
    numbers
}

fn continues_phone_number(text: &str, left: &Token, right: &Token) -> bool {
    let is_digits = |token: &Token| token.text.bytes().all(|byte| byte.is_ascii_digit());
    if !is_digits(left) || !is_digits(right) {
        return false;
    }
    // Tokens that come from the same character overlap.
    let gap = text.get(left.range.end..right.range.start).unwrap_or_default();
    let is_separator = |character: char| {
        SPACES.contains(&character)
            || HYPHENS.contains(&character)
            || CLOSING_PARENTHESES.contains(&character)
            // `(415)` is part of a number, but `(24 hours)` is not.
            || (OPENING_PARENTHESES.contains(&character) && text[right.range.end..].starts_with(CLOSING_PARENTHESES))
    };
    // A dot with a space ends a sentence.
    gap.strip_prefix(DOTS) == Some("")
        || ((1..=PHONE_GAP_MAX_CHARS).contains(&gap.chars().count()) && gap.chars().all(is_separator))
}

/// Returns the other token sequences that an unquoted term matches. `term` is consecutive tokens of `text`.
pub(super) fn other_spellings(text: &str, term: &[Token], is_prefix: bool) -> Vec<Vec<String>> {
    let typed: Vec<String> = term.iter().map(|token| token.text.clone()).collect();
    let is_one_run = term.chunk_by(|left, right| is_hyphenated(text, left, right)).count() == 1;
    let mut spellings = match code(term).filter(|_| is_one_run) {
        // A phrase that ends in a short prefix could fail as too broad.
        Some(code) if is_prefix => vec![vec![code.text]],
        Some(code) => vec![split(&code.text), vec![code.text]],
        None => long_vowel_spellings(&typed),
    };
    spellings.dedup();
    spellings.retain(|spelling| *spelling != typed);
    spellings
}

fn is_hyphenated(text: &str, left: &Token, right: &Token) -> bool {
    // Tokens that come from the same character overlap.
    let gap = text.get(left.range.end..right.range.start).unwrap_or_default();
    gap.strip_prefix(HYPHENS) == Some("") && left.text.is_ascii() && right.text.is_ascii()
}

/// Joins the tokens into one, if they form a code.
fn code(tokens: &[Token]) -> Option<Token> {
    let range = tokens.first()?.range.start..tokens.last()?.range.end;
    let text: String = tokens.iter().map(|token| token.text.as_str()).collect();
    let digits = text.bytes().filter(u8::is_ascii_digit).count();
    let digits_min = if digits == text.len() { NUMBER_MIN_DIGITS } else { 1 };
    (text.is_ascii() && CODE_BYTES.contains(&text.len()) && digits >= digits_min).then_some(Token { text, range })
}

/// Splits a code wherever letters and digits meet.
fn split(code: &str) -> Vec<String> {
    let parts = code
        .as_bytes()
        .chunk_by(|left, right| left.is_ascii_digit() == right.is_ascii_digit());
    parts.map(|part| String::from_utf8_lossy(part).into_owned()).collect()
}

/// Returns the tokens with and without a long vowel mark at the end of each katakana word.
fn long_vowel_spellings(tokens: &[String]) -> Vec<Vec<String>> {
    let mut spellings: Vec<Vec<String>> = vec![Vec::new()];
    for run in tokens.chunk_by(|left, right| is_katakana(left) == is_katakana(right)) {
        let stem = match run {
            [stem @ .., last] if last.starts_with(LONG_VOWEL_MARK) => stem,
            _ => run,
        };
        let varies = stem.len() >= STEM_MIN_CHARS && is_katakana(&stem[0]) && spellings.len() < SPELLINGS_MAX;
        for spelling in &mut spellings {
            spelling.extend_from_slice(if varies { stem } else { run });
        }
        if varies {
            let mut marked = spellings.clone();
            for spelling in &mut marked {
                spelling.push(LONG_VOWEL_MARK.to_string());
            }
            spellings.extend(marked);
        }
    }
    spellings
}

fn is_katakana(token: &str) -> bool {
    token.starts_with(|character: char| matches!(character, 'ァ'..='ヺ' | LONG_VOWEL_MARK))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::text::tokenizer::{joined_tokens, tokenize};

    #[test]
    fn joins_only_codes_and_phone_numbers() {
        for (text, expected) in [
            ("090-1234-5678, ORD-12345, AB-2026-7", "09012345678 ab20267 ord12345"),
            ("100-200, well-known, 123e4567-e89b-12d3-a456-426614174000", ""),
            ("+1 (415) 555-0132", "14155550132 4155550132 5550132"),
            ("1.415.555.0132", "14155550132 4155550132"),
            ("+44 (0)20 7946 0958", "02079460958 4402079460958"),
            ("+33 1 23 45 67 89", "123456789 33123456789"),
            ("電話は０３（１２３４）５６７８です", "0312345678"),
            ("注文ＯＲＤー１２３です", "ord123"),
            ("020 7946 0958 (24 hours)", "02079460958"),
            ("Call 020 7946 0958. 20 are left", "02079460958"),
            ("ordered 2 500 ml bottles on 27.12.2026", ""),
            ("10010, 10011\n10012", ""),
            ("1 2 3 4 5 6 7 8 9", ""),
            ("192.168.10.110", ""),
            ("1234 5678 9012 3456", ""),
        ] {
            let codes = joined_codes(text, &tokenize(text));
            let joined: BTreeSet<&str> = codes.iter().map(|code| code.text.as_str()).collect();
            assert_eq!(Vec::from_iter(joined).join(" "), expected, "{text}");
            assert!(codes.is_empty() || may_have_codes(text, &joined_tokens(text)), "{text}");
        }
    }

    #[test]
    fn ordinary_text_is_not_searched_for_codes() {
        for text in [
            "I ordered 2 500 ml bottles (order 1001).",
            "parcel 1234567890 of 12 May",
            "Order 1234567 - the 2 500 ml bottles",
            "ケースを2個オーダーしました",
        ] {
            assert!(!may_have_codes(text, &joined_tokens(text)), "{text}");
        }
    }
}
