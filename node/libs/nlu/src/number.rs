//! Finds an integer in a message, in digits or words.
//!
//! `text2num` reads the number words of European languages. Japanese and Chinese numerals are read here.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::{Captures, Regex};
use text2num::{get_interpreter_for, replace_numbers_in_text};

use crate::normalize::{fold, splits_word};

/// Phrases that are replaced before numbers are read: other words for numbers, and idioms that only look like numbers.
const IDIOMS: &[(&str, &str)] = &[
    ("half a dozen", "6"),
    ("a dozen", "12"),
    ("a couple", "2"),
    ("a pair", "2"),
    ("a single", "1"),
    ("just me", "1"),
    ("only me", "1"),
    ("no one", "0"),
    ("none", "0"),
    ("one moment", ""),
    ("one second", ""),
    ("one sec", ""),
    ("which one", ""),
    ("that one", ""),
    ("this one", ""),
    ("ひとり", "1人"),
    ("ふたり", "2人"),
    ("ひとつ", "1つ"),
    ("ふたつ", "2つ"),
    ("みっつ", "3つ"),
    ("よっつ", "4つ"),
    ("いつつ", "5つ"),
    ("ゼロ", "0"),
    ("一緒", ""),
    ("一応", ""),
    ("一旦", ""),
    ("一部", ""),
    ("一般", ""),
    ("十分", ""),
    ("一下", ""),
    ("一共", ""),
    ("千葉", ""),
    ("九州", ""),
];

static CJK_NUMBER: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new("[0-9.,]*[〇零一二两兩三四五六七八九十百千万萬億亿][0-9〇零一二两兩三四五六七八九十百千万萬億亿]*")
        .expect("a valid pattern")
});
static MULTIPLE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"([0-9][0-9.,]*) ?(k|dozen|hundred|thousand|million)(?-u:\b)").expect("a valid pattern")
});
static NUMBER: LazyLock<Regex> = LazyLock::new(|| Regex::new("-?[0-9]+([.,][0-9]+)*").expect("a valid pattern"));

/// Returns the integer in a message. Number words are read in `language`, English, Japanese and Chinese.
///
/// Returns `None` if there is no number, a fraction, or several different numbers.
///
/// ```
/// assert_eq!(nlu::number::find("twenty-five people", "en"), Some(25));
/// assert_eq!(nlu::number::find("three or four", "en"), None);
/// ```
pub fn find(text: &str, language: &str) -> Option<i64> {
    let text = with_digits(&fold(text), language).replace("minus ", "-");
    if ["half", "半", "数1", "何1"]
        .iter()
        .any(|inexact| text.contains(inexact))
    {
        return None;
    }
    let groups_with_dot = ["da", "de", "es", "id", "it", "nl", "pt", "tr"].contains(&base_language(language));
    let found = NUMBER
        .find_iter(&text)
        .filter(|found| !splits_word(&text, found.start()) && !splits_word(&text, found.end()));
    let mut values: BTreeSet<_> = found
        .map(|found| integer(found.as_str(), if groups_with_dot { '.' } else { ',' }))
        .collect();
    values.pop_first().filter(|_| values.is_empty())?
}

fn integer(digits: &str, separator: char) -> Option<i64> {
    let is_grouped = digits.split(separator).skip(1).all(|group| group.len() == 3);
    digits.replace(separator, "").parse().ok().filter(|_| is_grouped)
}

/// Returns `pt` for `pt-BR`.
pub(crate) fn base_language(language: &str) -> &str {
    language.split('-').next().unwrap_or_default()
}

/// Replaces each occurrence of `phrase` that is not part of a longer word.
pub(crate) fn replace_phrase(text: &str, phrase: &str, replacement: &str) -> String {
    let mut result = text.to_owned();
    for (start, _) in text.rmatch_indices(phrase) {
        let end = start + phrase.len();
        if !splits_word(text, start) && !splits_word(text, end) {
            result.replace_range(start..end, replacement);
        }
    }
    result
}

/// Rewrites the numbers of a lowercase text in digits. Ordinals keep their suffix, as in `2nd`.
pub(crate) fn with_digits(text: &str, language: &str) -> String {
    let text = IDIOMS.iter().fold(text.to_owned(), |text, (phrase, digits)| {
        replace_phrase(&text, phrase, digits)
    });
    let text = CJK_NUMBER.replace_all(&text, |found: &Captures<'_>| digits(cjk_number(&found[0])));
    let mut text = multiply(&text);
    for code in [base_language(language), "en"] {
        if let Some(interpreter) = get_interpreter_for(code) {
            text = replace_numbers_in_text(&text, &interpreter, 0.0);
        }
    }
    multiply(&text)
}

fn digits(value: Option<i64>) -> String {
    value.map_or_else(|| " ".to_owned(), |value| value.to_string())
}

/// Expands multiples such as "2k".
fn multiply(text: &str) -> String {
    let expand = |found: &Captures<'_>| {
        let factor = match &found[2] {
            "dozen" => 12,
            "hundred" => 100,
            "million" => 1_000_000,
            _ => 1_000,
        };
        digits(integer(&found[1], ',').and_then(|value| value.checked_mul(factor)))
    };
    MULTIPLE.replace_all(text, expand).into_owned()
}

/// Reads numerals such as 二十五, 二〇二七 or 1万2000. Returns `None` for a fraction or on overflow.
fn cjk_number(numerals: &str) -> Option<i64> {
    // `group` is the part below 10,000, and `digits` the part that has no unit yet.
    let (mut total, mut group, mut digits) = (0_i64, 0_i64, 0_i64);
    for c in numerals.chars().filter(|c| *c != ',') {
        let value = match c {
            '十' => 10,
            '百' => 100,
            '千' => 1_000,
            '万' | '萬' => 10_000,
            '億' | '亿' => 100_000_000,
            '零' => 0,
            '两' | '兩' => 2,
            '0'..='9' => i64::from(c.to_digit(10)?),
            _ => "〇一二三四五六七八九".chars().position(|digit| digit == c)? as i64,
        };
        match value {
            0..10 => digits = digits.checked_mul(10)?.checked_add(value)?,
            10..10_000 => (group, digits) = (group.checked_add(digits.max(1).checked_mul(value)?)?, 0),
            _ => {
                total = total.checked_add(group.checked_add(digits)?.max(1).checked_mul(value)?)?;
                (group, digits) = (0, 0);
            }
        }
    }
    total.checked_add(group)?.checked_add(digits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_digits_and_words() {
        for (language, text, number) in [
            ("en", "Two", 2),
            ("en", "just one, please", 1),
            ("en", "about 1,200 people", 1_200),
            ("en", "a hundred and five", 105),
            ("en", "two dozen", 24),
            ("en", "2k", 2_000),
            ("en", "2 thousand", 2_000),
            ("en", "minus three", -3),
            ("de", "zweiundvierzig", 42),
            ("de", "1.200", 1_200),
            ("fr", "quatre-vingt-dix", 90),
            ("pt-BR", "vinte e dois", 22),
            ("ja", "２０人です", 20),
            ("ja", "一応、二十五名で", 25),
            ("ja", "1万2000円", 12_000),
            ("ja", "ふたりです", 2),
            ("zh", "两百零五个", 205),
        ] {
            assert_eq!(find(text, language), Some(number), "{text}");
        }
    }

    #[test]
    fn does_not_guess() {
        let texts =
            "|someone|one moment|3 or 4|3-4|2,5|two point five|two and a half|A12|1.5万|数十人|99999999999999999999億";
        for text in texts.split('|') {
            assert_eq!(find(text, "en"), None, "{text}");
        }
    }
}
