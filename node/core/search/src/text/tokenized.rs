//! Text in the form that the engines index, for matching without an index.

use std::collections::BTreeSet;

use super::parser::Clause;
use super::spelling::{joined_codes, may_have_codes};
use super::tokenizer::{joined_tokens, tokenize};

/// Tokenizes each item, and appends each distinct joined code as an item of its own, so that no phrase spans it.
pub(crate) fn tokenize_items(items: &[impl AsRef<str>]) -> Vec<String> {
    let items = || items.iter().map(AsRef::as_ref);
    let mut codes = BTreeSet::new();
    for item in items().filter(|item| may_have_codes(item)) {
        codes.extend(joined_codes(item, &tokenize(item)).into_iter().map(|code| code.text));
    }
    let tokenized = items().map(joined_tokens);
    tokenized.filter(|item| !item.is_empty()).chain(codes).collect()
}

/// The lengths at which a token's prefixes are in the filter, in bytes.
const PREFIX_BYTES: [usize; 2] = [3, 6];
/// The most bytes of tokens for each word of the filter.
const BYTES_PER_FILTER_WORD: usize = 32;

/// Calls `visit` with the filter's keys for `tokens`, which are the FNV-1a hashes of each token's prefixes, and of the
/// whole token if a space ends it.
fn each_key(tokens: &str, visit: &mut dyn FnMut(u64)) {
    const BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    let (mut hash, mut length) = (BASIS, 0);
    for &byte in tokens.as_bytes() {
        (hash, length) = ((hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3), length + 1);
        if length > 1 && (byte == b' ' || PREFIX_BYTES.contains(&length)) {
            // The last byte has not reached most bits yet.
            visit((hash ^ hash >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15));
        }
        if byte == b' ' {
            (hash, length) = (BASIS, 0);
        }
    }
}

/// Returns a key's word and bits in a filter whose number of words is a power of two.
fn place(key: u64, words: usize) -> (usize, u64) {
    let bits = 1 << (key >> 58) | 1 << (key >> 52 & 63) | 1 << (key >> 46 & 63);
    ((key >> 24) as usize & (words - 1), bits)
}

/// The tokens of a growing document. It contains a clause exactly if an engine would find the clause in the same items.
#[derive(Clone, Debug, Default)]
pub struct TokenizedText {
    /// A space precedes and follows each token. Items are two spaces apart, so that no phrase spans them.
    tokens: String,
    /// A blocked Bloom filter (Putze, Sanders and Singler, 2007) of the tokens. It is rebuilt whenever they double.
    filter: Vec<u64>,
}

impl TokenizedText {
    /// Adds an item, such as a message.
    pub fn push(&mut self, item: &str) {
        let mut start = self.tokens.len();
        for tokens in tokenize_items(&[item]) {
            self.tokens.extend([" ", &tokens, " "]);
        }
        let words = self.tokens.len().div_ceil(BYTES_PER_FILTER_WORD).next_power_of_two();
        if words > self.filter.len() {
            (self.filter, start) = (vec![0; words], 0);
        }
        each_key(&self.tokens[start..], &mut |key| {
            let (word, bits) = place(key, words);
            self.filter[word] |= bits;
        });
    }

    /// Returns the size of the tokens and their filter in bytes.
    pub fn bytes(&self) -> usize {
        self.tokens.len() + size_of_val(&self.filter[..])
    }

    /// Returns whether an item matches the clause. Text that lacks one of its words is rarely read, so that case takes
    /// nearly constant time. A prefix counts only with its first 3 or 6 bytes.
    pub fn contains(&self, clause: &ClauseMatcher) -> bool {
        let mut forms = clause.forms.iter();
        forms.any(|(form, keys)| self.may_have(keys) && self.tokens.contains(form))
    }

    fn may_have(&self, keys: &[u64]) -> bool {
        !self.filter.is_empty()
            && keys.iter().all(|key| {
                let (word, bits) = place(*key, self.filter.len());
                self.filter[word] & bits == bits
            })
    }
}

/// A [`Clause`] that is prepared for [`TokenizedText::contains`].
#[derive(Clone, Debug)]
pub struct ClauseMatcher {
    /// The substrings of which one must occur, each with its keys in the filter.
    forms: Vec<(String, Vec<u64>)>,
}

impl From<&Clause> for ClauseMatcher {
    fn from(clause: &Clause) -> Self {
        let mut forms = Vec::new();
        let mut add = |form: String| {
            let mut keys = Vec::new();
            each_key(&form, &mut |key| keys.push(key));
            forms.push((form, keys));
        };
        for spelling in clause.spellings() {
            let end = match spelling {
                Clause::Phrase { is_prefix: true, .. } => "",
                _ => " ",
            };
            add(format!(" {}{end}", spelling.tokens().join(" ")));
            if let Clause::Word { inflections, .. } = spelling {
                inflections.iter().for_each(|form| add(format!(" {form} ")));
            }
        }
        Self { forms }
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{Rng, SeedableRng};

    use super::super::TextQuery;
    use super::*;

    fn matcher(query: &str) -> ClauseMatcher {
        (&TextQuery::parse(query).clauses()[0]).into()
    }

    #[test]
    fn a_search_reads_few_texts_that_do_not_match_and_misses_none() {
        let mut random = StdRng::seed_from_u64(1);
        let mut word = || -> String {
            let letters = 0..random.random_range(2..10);
            letters.map(|_| random.random_range('a'..='y')).collect()
        };
        let absent = ["frozen", "amazing", "puz*", "\"my zebra\"", "4711", "東京"].map(matcher);
        let mut read = [0; 6];
        for messages in (1..=40).cycle().take(400) {
            let (mut text, mut words) = (TokenizedText::default(), Vec::new());
            for _ in 0..messages {
                let message = [(); 15].map(|()| word());
                text.push(&message.join(" "));
                words.push(message[0].clone());
            }
            for word in [&words[0], &words[messages - 1]] {
                assert!(text.contains(&matcher(&format!("\"{word}\""))), "{word}");
                for length in 2..=word.len() {
                    assert!(text.contains(&matcher(&format!("{}*", &word[..length]))), "{word}");
                }
            }
            for (clause, count) in absent.iter().zip(&mut read) {
                *count += clause.forms.iter().filter(|(_, keys)| text.may_have(keys)).count();
            }
        }
        // A short prefix has only one key.
        assert!(read[2] < 80 && read.iter().sum::<usize>() - read[2] < 40, "{read:?}");
    }
}
