//! Splits text into normalized tokens.

mod joined;

use std::ops::Range;

use icu_normalizer::{ComposingNormalizerBorrowed, DecomposingNormalizerBorrowed};
use unicode_general_category::{GeneralCategory, get_general_category};

pub(super) use self::joined::{first_block, first_space, joined_tokens};

/// The maximum length of a token. Longer words are truncated.
const TOKEN_MAX_BYTES: usize = 64;

/// The text of the token that stands for sentence punctuation between two Han or kana characters.
const BREAK: &str = "。";

/// The mark that lengthens the vowel of a kana.
pub(super) const LONG_VOWEL_MARK: char = 'ー';

/// Sentence punctuation, brackets and line breaks. Spaces and the middle dot are not included: they occur within names.
const BREAKING: &str = "、。､｡,.!?;:，．！？；：…()[]{}（）［］｛｝「」｢｣『』【】〈〉《》〔〕\n\r";

/// A word, a single character of a script that does not separate its words, or a break between such characters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Token {
    /// The normalized text. It never contains whitespace, and only a break is punctuation.
    pub text: String,
    /// The token's byte range in the original text.
    pub range: Range<usize>,
}

impl Token {
    /// Returns whether the token is a single character of a script that does not separate its words.
    pub fn is_character(&self) -> bool {
        self.text.starts_with(is_unsegmented)
    }

    /// Returns whether the token stands for punctuation.
    pub fn is_break(&self) -> bool {
        self.text == BREAK
    }
}

/// Splits text into tokens, after NFKC normalization and folding of case and diacritics.
///
/// Each Han, kana, Hangul, Thai, Lao, Khmer or Myanmar character is a token, so that a phrase query finds any word
/// without a dictionary. In other scripts, a token is a run of letters and digits. Sentence punctuation between two
/// Han or kana characters is a token too, so that a word is not found across it.
pub fn tokenize(text: &str) -> Vec<Token> {
    if !text.is_ascii() {
        return tokenize_unicode(text);
    }
    let token = |(word, range): (&str, _)| Token {
        text: word.to_ascii_lowercase(),
        range,
    };
    ascii_words(text).map(token).collect()
}

/// Returns each word of an ASCII text, truncated to the length of a token, and the range of the whole word. This is
/// several times as fast as normalizing each character.
fn ascii_words(text: &str) -> impl Iterator<Item = (&str, Range<usize>)> {
    let (bytes, mut end) = (text.as_bytes(), 0);
    std::iter::from_fn(move || {
        let start = end + bytes[end..].iter().position(u8::is_ascii_alphanumeric)?;
        let length = bytes[start..].iter().position(|byte| !byte.is_ascii_alphanumeric());
        end = length.map_or(bytes.len(), |length| start + length);
        Some((&text[start..end.min(start + TOKEN_MAX_BYTES)], start..end))
    })
}

fn tokenize_unicode(text: &str) -> Vec<Token> {
    let mut builder = Builder::default();
    let mut chars = text.char_indices().peekable();
    while let Some((start, base)) = chars.next() {
        // Normalizing one base character and its marks at a time keeps the offsets of the original text.
        let mut end = start + base.len_utf8();
        while let Some((at, next)) = chars.next_if(|&(_, next)| extends_cluster(next)) {
            end = at + next.len_utf8();
        }
        if end - start == 1 {
            builder.push(base.to_ascii_lowercase(), start..end);
        } else if end - start == base.len_utf8() && is_plain_han_or_kana(base) {
            builder.push(base, start..end);
        } else {
            for folded in fold(&text[start..end]).chars() {
                builder.push(folded, start..end);
            }
        }
    }
    with_breaks(text, builder.tokens)
}

/// Returns whether the character is one of the common Han and kana characters, which [`fold`] leaves unchanged.
pub(super) fn is_plain_han_or_kana(character: char) -> bool {
    matches!(character, '\u{3041}'..='\u{3096}' | '\u{30a1}'..='\u{30fc}' | '\u{4e00}'..='\u{9fff}')
}

fn with_breaks(text: &str, tokens: Vec<Token>) -> Vec<Token> {
    let mut all: Vec<Token> = Vec::with_capacity(tokens.len());
    for token in tokens {
        if let Some(previous) = all.last()
            && previous.text.starts_with(is_han_or_kana)
            && token.text.starts_with(is_han_or_kana)
        {
            let range = previous.range.end..token.range.start;
            // Tokens that come from the same character overlap.
            let gap = text.get(range.clone()).unwrap_or_default();
            if gap.chars().any(|character| BREAKING.contains(character)) {
                let text = BREAK.to_owned();
                all.push(Token { text, range });
            }
        }
        all.push(token);
    }
    all
}

fn is_han_or_kana(character: char) -> bool {
    matches!(character, '\u{3005}'..='\u{9fff}' | '\u{f900}'..='\u{faff}' | '\u{20000}'..='\u{3ffff}')
}

#[derive(Default)]
struct Builder {
    tokens: Vec<Token>,
    state: State,
}

/// What the previous character belongs to.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum State {
    #[default]
    Separator,
    Word,
    Character,
}

impl Builder {
    fn push(&mut self, character: char, range: Range<usize>) {
        if is_mark(character) {
            if self.state != State::Separator {
                self.append(character, range.end);
            }
            return;
        }
        // Japanese input methods turn the hyphen key into a long vowel mark, even within a number.
        let is_hyphen = character == LONG_VOWEL_MARK && self.state == State::Word;
        let state = if is_hyphen || !character.is_alphanumeric() {
            State::Separator
        } else if is_unsegmented(character) {
            State::Character
        } else {
            State::Word
        };
        if state == State::Word && self.state == State::Word {
            self.append(character, range.end);
        } else if state != State::Separator {
            let text = character.to_string();
            self.tokens.push(Token { text, range });
        }
        self.state = state;
    }

    fn append(&mut self, character: char, end: usize) {
        if let Some(token) = self.tokens.last_mut() {
            token.range.end = end;
            if token.text.len() < TOKEN_MAX_BYTES {
                token.text.push(character);
            }
        }
    }
}

/// Normalizes a base character and its marks.
fn fold(cluster: &str) -> String {
    // NFKC would turn these symbols into letters of the preceding word.
    if cluster.starts_with(['™', '℠']) {
        return " ".to_owned();
    }
    let decomposed = DecomposingNormalizerBorrowed::new_nfkd().normalize(cluster);
    let mut folded = String::new();
    for character in decomposed.chars().flat_map(char::to_lowercase) {
        match character {
            'ß' => folded.push_str("ss"),
            'æ' => folded.push_str("ae"),
            'œ' => folded.push_str("oe"),
            'ø' => folded.push('o'),
            'đ' => folded.push('d'),
            'ł' => folded.push('l'),
            'ı' => folded.push('i'),
            'ς' => folded.push('σ'),
            // Unicode classifies this apostrophe as a letter.
            '\u{2bc}' => folded.push('\''),
            _ if is_ignored(character) => {}
            _ => folded.push(character),
        }
    }
    ComposingNormalizerBorrowed::new_nfc().normalize(&folded).into_owned()
}

/// Returns whether writers commonly omit the character or cannot see it. The marks of kana, Thai and Indic scripts
/// distinguish words, so they are kept.
fn is_ignored(character: char) -> bool {
    match character {
        // Latin, Greek and Cyrillic diacritics, and Arabic vowel signs and elongation.
        '\u{300}'..='\u{36f}' | '\u{64b}'..='\u{65f}' | '\u{640}' => true,
        // Hebrew vowel points. The range also contains punctuation.
        '\u{591}'..='\u{5c7}' => is_mark(character),
        // The soft hyphen, joiners, direction marks, the keycap and variation selectors.
        '\u{ad}' | '\u{200c}'..='\u{200f}' | '\u{2060}' | '\u{feff}' | '\u{20e3}' => true,
        '\u{fe00}'..='\u{fe0f}' | '\u{e0100}'..='\u{e01ef}' => true,
        _ => false,
    }
}

fn is_mark(character: char) -> bool {
    !character.is_ascii()
        && matches!(
            get_general_category(character),
            GeneralCategory::NonspacingMark | GeneralCategory::SpacingMark | GeneralCategory::EnclosingMark
        )
}

/// Returns whether normalization can combine the character with the preceding one: marks, half-width voicing marks, and
/// the vowels and final consonants of decomposed Hangul.
fn extends_cluster(character: char) -> bool {
    is_mark(character) || matches!(character, '\u{ff9e}' | '\u{ff9f}' | '\u{1160}'..='\u{11ff}')
}

/// Returns whether the character's script has no spaces between words. Korean has spaces, but attaches particles.
fn is_unsegmented(character: char) -> bool {
    matches!(
        character,
        '\u{e00}'..='\u{eff}' // Thai and Lao
            | '\u{1000}'..='\u{109f}' // Myanmar
            | '\u{1100}'..='\u{11ff}' // Hangul jamo
            | '\u{1780}'..='\u{17ff}' // Khmer
            | '\u{3005}'..='\u{9fff}' // kana, Bopomofo and Han
            | '\u{ac00}'..='\u{d7ff}' // Hangul syllables
            | '\u{f900}'..='\u{faff}' // Han compatibility ideographs
            | '\u{20000}'..='\u{3ffff}' // Han extensions
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folds_and_splits_text() {
        for (text, expected) in [
            ("I can’t LOG in!", "i can t log in"),
            ("Cafe\u{301} Straße İzmir Łódź", "cafe strasse izmir lodz"),
            ("ＡＢＣ－１２３", "abc 123"),
            ("ｶﾞｲﾄﾞ ガイド", "ガ イ ド ガ イ ド"),
            ("「東京」、都\n内・外。a、区", "東 京 。 都 。 内 外 a 区"),
            ("iPhoneケース2個", "iphone ケ ー ス 2 個"),
            ("주문을 \u{1112}\u{1161}\u{11ab}", "주 문 을 한"),
            ("ที่นี่", "ที่ นี่"),
            ("हिन्दी भाषा", "हिन्दी भाषा"),
            ("Acme™ re\u{ad}fund ㈱", "acme refund 株"),
            (" \u{301}?! 🙂", ""),
        ] {
            let words: Vec<_> = tokenize(text).into_iter().map(|token| token.text).collect();
            assert_eq!(words.join(" "), expected, "{text}");
        }
    }

    #[test]
    fn shortcuts_agree_with_the_general_rules() {
        for character in ('\u{3000}'..='\u{9fff}').filter(|character| is_plain_han_or_kana(*character)) {
            let text = character.to_string();
            assert_eq!(fold(&text), text);
        }
        let all_ascii: String = ('\0'..='\x7f').collect();
        let long_word = "Ab1".repeat(TOKEN_MAX_BYTES);
        for text in [all_ascii.as_str(), long_word.as_str(), "", " ?", "東京、都 Café"] {
            let words: Vec<_> = tokenize(text).into_iter().map(|token| token.text).collect();
            assert_eq!(joined_tokens(text), words.join(" "), "{text}");
        }
    }

    #[test]
    fn ranges_refer_to_the_original_text() {
        let text = "Ｃａｆé, ｶﾞｽ";
        let originals: Vec<_> = tokenize(text).into_iter().map(|token| &text[token.range]).collect();
        assert_eq!(originals, ["Ｃａｆé", "ｶﾞ", "ｽ"]);
    }

    #[test]
    fn truncates_long_words() {
        let (text, range) = ("a".repeat(TOKEN_MAX_BYTES), 0..500);
        assert_eq!(tokenize(&"a".repeat(500)), [Token { text, range }]);
    }

    #[test]
    fn ascii_text_has_the_same_tokens_on_both_paths() {
        let all: String = (0..128_u8).map(char::from).collect();
        for text in [
            &all,
            "",
            " ",
            "A-1042",
            "it's 5 o'clock.",
            &"Xy".repeat(40),
            &format!("a {} b", "7".repeat(65)),
        ] {
            assert_eq!(tokenize(text), tokenize_unicode(text), "{text:?}");
        }
    }
}
