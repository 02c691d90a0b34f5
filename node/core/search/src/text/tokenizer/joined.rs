//! Writes the tokens of a text into one string.
//!
//! Every message is tokenized on every replica. This module gives the same tokens as [`super::tokenize`], but without
//! their ranges or an allocation for each, and it reads ASCII eight bytes at a time.

use std::sync::LazyLock;

use super::{
    BREAK, BREAKING, LONG_VOWEL_MARK, TOKEN_MAX_BYTES, extends_cluster, fold, is_han_or_kana, is_mark, is_unsegmented,
};

/// The lowest bit of each byte in a block.
const LOW_BITS: u64 = u64::from_le_bytes([0x01; 8]);
/// The highest bit of each byte in a block.
const HIGH_BITS: u64 = u64::from_le_bytes([0x80; 8]);
/// A block of spaces. It also has the bits that make ASCII letters lowercase, which digits have already.
const SPACES: u64 = u64::from_le_bytes([b' '; 8]);

/// What each character up to the end of the kana folds to, if that is one character.
static FOLDED: LazyLock<Vec<Option<(char, Class)>>> = LazyLock::new(|| {
    let folded = |character: char| {
        let folded: char = fold(character.encode_utf8(&mut [0; 4])).parse().ok()?;
        Some((folded, Class::of(folded)))
    };
    ('\0'..='\u{30ff}').map(folded).collect()
});

/// Returns the first eight bytes as a little-endian number. Spaces replace the bytes that are missing.
#[inline]
pub(crate) fn first_block(bytes: &[u8]) -> u64 {
    match bytes.first_chunk() {
        Some(block) => u64::from_le_bytes(*block),
        None => bytes
            .iter()
            .rfold(SPACES, |block, byte| (block << 8) | u64::from(*byte)),
    }
}

/// Returns a number whose lowest set bit is the highest bit of the block's first space, or 0 if it has no space.
#[inline]
pub(crate) fn first_space(block: u64) -> u64 {
    let zeroed = block ^ SPACES;
    zeroed.wrapping_sub(LOW_BITS) & !zeroed & HIGH_BITS
}

/// Returns the number of letters and digits at the start of a block of ASCII.
fn word_length(block: u64) -> usize {
    // A sum reaches a byte's highest bit exactly if the byte is at least `min`. It never carries into the next byte.
    let at_least = |block: u64, min: u8| block + LOW_BITS * u64::from(0x80 - min);
    let within = |block: u64, min: u8, max: u8| at_least(block, min) & !at_least(block, max + 1);
    let is_word = within(block | SPACES, b'a', b'z') | within(block, b'0', b'9');
    (!is_word & HIGH_BITS).trailing_zeros() as usize / 8
}

/// The part that a folded character plays in a token.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    Separator,
    Word,
    /// A token of its own.
    Character,
    Mark,
}

impl Class {
    fn of(character: char) -> Self {
        if is_mark(character) {
            Self::Mark
        } else if !character.is_alphanumeric() {
            Self::Separator
        } else if is_unsegmented(character) {
            Self::Character
        } else {
            Self::Word
        }
    }
}

/// Returns what a character without marks folds to, if that is known without normalizing it.
fn folded(character: char) -> Option<(char, Class)> {
    match character {
        // Han and Hangul syllables.
        '\u{4e00}'..='\u{9fff}' | '\u{ac00}'..='\u{d7a3}' => Some((character, Class::Character)),
        _ => FOLDED.get(character as usize).copied().flatten(),
    }
}

struct Writer {
    joined: Vec<u8>,
    /// The class of the last character that was not a mark.
    previous: Class,
    /// The length of `joined` from which the current token is truncated.
    limit: usize,
    /// Whether the last token is a Han or kana character.
    is_after_han: bool,
    /// Whether sentence punctuation has followed that character.
    has_break: bool,
}

impl Writer {
    fn start_token(&mut self, is_han: bool) {
        if !self.joined.is_empty() {
            self.joined.push(b' ');
        }
        if is_han && self.is_after_han && self.has_break {
            self.joined.extend_from_slice(BREAK.as_bytes());
            self.joined.push(b' ');
        }
        self.limit = self.joined.len() + TOKEN_MAX_BYTES;
        (self.is_after_han, self.has_break) = (is_han, false);
    }

    /// Records a character of the original text that is part of no token.
    fn skip(&mut self, character: char) {
        self.has_break |= self.is_after_han && BREAKING.contains(character);
    }

    fn add_ascii(&mut self, mut rest: &[u8]) {
        while !rest.is_empty() {
            let block = first_block(rest);
            let length = word_length(block);
            if length > 0 {
                if self.previous != Class::Word {
                    self.start_token(false);
                    self.previous = Class::Word;
                }
                let end = self.joined.len();
                if end < self.limit {
                    // A copy of a fixed size needs no call and no branch.
                    self.joined.extend_from_slice(&(block | SPACES).to_le_bytes());
                    self.joined.truncate(self.limit.min(end + length));
                }
            }
            rest = &rest[length..];
            if length < 8
                && let [separator, after @ ..] = rest
            {
                self.previous = Class::Separator;
                self.skip(char::from(*separator));
                rest = after;
            }
        }
    }

    /// Adds a folded character. Returns whether it is part of a token.
    fn add(&mut self, character: char, mut class: Class) -> bool {
        if character == LONG_VOWEL_MARK && self.previous == Class::Word {
            class = Class::Separator;
        }
        match (class, self.previous) {
            (Class::Mark, Class::Separator) | (Class::Separator, _) => {
                self.previous = Class::Separator;
                return false;
            }
            (Class::Mark, _) | (Class::Word, Class::Word) => {}
            _ => {
                self.start_token(is_han_or_kana(character));
                self.previous = class;
            }
        }
        if self.joined.len() < self.limit {
            self.joined
                .extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
        }
        true
    }

    /// Adds the character `base` at the start of `text`, and its marks. Returns the text after them.
    fn add_cluster<'a>(&mut self, base: char, text: &'a str) -> &'a str {
        let rest = text[base.len_utf8()..].trim_start_matches(extends_cluster);
        let cluster = &text[..text.len() - rest.len()];
        let mut is_in_token = false;
        if let Some((character, class)) = folded(base).filter(|_| cluster.len() == base.len_utf8()) {
            is_in_token = self.add(character, class);
        } else {
            for character in fold(cluster).chars() {
                is_in_token |= self.add(character, Class::of(character));
            }
        }
        if !is_in_token {
            self.skip(base);
        }
        rest
    }
}

/// Returns the length of the ASCII at the start of `text`, without a last character that has marks.
fn ascii_length(text: &str) -> usize {
    let (blocks, _) = text.as_bytes().as_chunks::<8>();
    let is_ascii = |block: &&[u8; 8]| u64::from_le_bytes(**block) & HIGH_BITS == 0;
    let whole = 8 * blocks.iter().take_while(is_ascii).count();
    let length = whole + text[whole..].bytes().take_while(u8::is_ascii).count();
    length - usize::from(length > 0 && text[length..].starts_with(extends_cluster))
}

/// Returns the tokens of `text`, separated by spaces.
pub(crate) fn joined_tokens(text: &str) -> String {
    let mut writer = Writer {
        // Han and kana grow by a third.
        joined: Vec::with_capacity(text.len() + text.len() / 3 + 8),
        previous: Class::Separator,
        limit: 0,
        is_after_han: false,
        has_break: false,
    };
    let mut rest = text;
    while !rest.is_empty() {
        let (ascii, other) = rest.split_at(ascii_length(rest));
        writer.add_ascii(ascii.as_bytes());
        rest = other
            .chars()
            .next()
            .map_or(other, |base| writer.add_cluster(base, other));
    }
    String::from_utf8(writer.joined).expect("only whole characters are written")
}

#[cfg(test)]
mod tests {
    use super::super::tokenize_unicode;
    use super::*;

    fn assert_agrees(text: &str) {
        let words: Vec<_> = tokenize_unicode(text).into_iter().map(|token| token.text).collect();
        assert_eq!(joined_tokens(text), words.join(" "), "{text:?}");
    }

    #[test]
    fn every_character_has_the_tokens_of_the_general_rules() {
        for character in '\0'..='\u{ffff}' {
            assert_agrees(&format!("a{character}b 東{character}京"));
        }
    }

    #[test]
    fn words_end_and_are_truncated_at_any_byte_of_a_block() {
        for length in 0..=TOKEN_MAX_BYTES + 9 {
            for end in ["", "Z", ", b", "Жb", "e\u{301}f", "東"] {
                assert_agrees(&format!("{}{end}", "A".repeat(length)));
                assert_agrees(&format!("Ж{}{end}", "7".repeat(length)));
            }
        }
    }
}
