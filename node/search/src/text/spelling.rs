//! Words that people write in several ways: codes with or without hyphens, and katakana words with or without a final
//! long vowel mark.
//!
//! Spellings are expanded in the query, which adds nothing to the index. The exception is a code such as
//! `090-1234-5678`, because a query without its hyphens does not show where they were.

use std::ops::RangeInclusive;

use super::tokenizer::{LONG_VOWEL_MARK, Token};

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

/// The length of a code without its hyphens. Nobody retypes a longer one, such as a UUID.
const CODE_BYTES: RangeInclusive<usize> = 5..=20;

/// The fewest digits in a code without letters. A shorter one is more likely a range, such as `100-200`.
const NUMBER_MIN_DIGITS: usize = 7;

/// The fewest characters before an optional long vowel mark. Without it, a shorter word such as `キー` would match far
/// too much.
const STEM_MIN_CHARS: usize = 3;

/// The most spellings of one run of Japanese text. Each katakana word doubles their number.
const SPELLINGS_MAX: usize = 8;

/// Returns `false` if `text` certainly has no [`joined_codes`]. It is much cheaper than tokenizing.
pub(crate) fn may_have_codes(text: &str) -> bool {
    text.contains(char::is_numeric) && text.contains(HYPHENS)
}

/// Returns the codes in `text` that must also be indexed without their hyphens. `tokens` are those of `text`.
pub(crate) fn joined_codes(text: &str, tokens: &[Token]) -> Vec<Token> {
    let runs = tokens.chunk_by(|left, right| is_hyphenated(text, left, right));
    runs.filter(|run| run.len() > 1)
        .filter_map(|run| {
            let code = code(run)?;
            // A query finds `ORD-12345` by splitting `ORD12345`.
            let is_implied = run.iter().map(|token| &token.text).eq(&split(&code.text));
            (!is_implied).then_some(code)
        })
        .collect()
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
    use super::*;
    use crate::text::tokenizer::tokenize;

    #[test]
    fn indexes_only_the_codes_that_a_query_cannot_split() {
        let text = "090-1234-5678, ORD-12345, AB-2026-7, 100-200, 1234 5678, well-known, \
                    123e4567-e89b-12d3-a456-426614174000";
        let codes = joined_codes(text, &tokenize(text));
        let joined: Vec<&str> = codes.iter().map(|code| code.text.as_str()).collect();
        assert_eq!(joined, ["09012345678", "ab20267"]);
    }
}
