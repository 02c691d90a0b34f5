//! Unicode normalization and script tests.

use icu_normalizer::{ComposingNormalizerBorrowed, DecomposingNormalizerBorrowed};

/// The number of bytes at the start of a message that rules examine. It bounds their cost.
const READ_MAX_BYTES: usize = 2_000;

/// Applies NFKC, which converts full-width letters and half-width katakana to their standard forms.
pub fn standard_width(text: &str) -> String {
    ComposingNormalizerBorrowed::new_nfkc().normalize(text).into_owned()
}

/// Returns the start of `text` in standard width and lowercase.
pub(crate) fn fold(text: &str) -> String {
    standard_width(&text[..text.floor_char_boundary(READ_MAX_BYTES)]).to_lowercase()
}

/// Removes apostrophes and the diacritics of Latin and Arabic letters, which people often omit.
pub(crate) fn strip_marks(text: &str) -> String {
    let mut text = DecomposingNormalizerBorrowed::new_nfd()
        .normalize(text)
        .replace('ı', "i")
        .replace('ł', "l");
    text.retain(|c| !matches!(c, '\'' | '’' | '`' | '\u{300}'..='\u{36f}' | '\u{64b}'..='\u{655}'));
    standard_width(&text)
}

pub(crate) fn is_hiragana(c: char) -> bool {
    matches!(c, 'ぁ'..='ゖ')
}

pub(crate) fn is_kana(c: char) -> bool {
    is_hiragana(c) || matches!(c, 'ァ'..='ヺ')
}

pub(crate) fn is_han(c: char) -> bool {
    matches!(c, '\u{3400}'..='\u{9fff}' | '々')
}

pub(crate) fn is_hangul(c: char) -> bool {
    matches!(c, '\u{1100}'..='\u{11ff}' | '가'..='힣')
}

/// Returns whether `c` is Japanese, Chinese or Korean. Words in these scripts cannot be split reliably at spaces.
pub(crate) fn is_cjk(c: char) -> bool {
    is_kana(c) || is_han(c) || is_hangul(c) || c == 'ー'
}

/// Returns whether the byte offset `at` lies inside a word or an email address.
pub fn splits_word(text: &str, at: usize) -> bool {
    let in_word = |c: char| c == '@' || (c.is_alphanumeric() && !is_cjk(c));
    text[..at].ends_with(in_word) && text[at..].starts_with(in_word)
}
