//! Text in the form that the engines index, for matching without an index.

use std::collections::BTreeSet;

use super::parser::Clause;
use super::spelling::{joined_codes, may_have_codes};
use super::tokenizer::{first_block, first_space, joined_tokens, tokenize};

/// The lengths at which a token's prefixes are in a filter, in bytes. A shorter token counts with its final space.
const PREFIX_BYTES: [usize; 3] = [3, 6, 8];
/// The most bytes of tokens for each word of a filter.
const BYTES_PER_FILTER_WORD: usize = 32;
/// The bytes of tokens that a chunk has room for, unless its first item is longer.
const CHUNK_BYTES: usize = 2 << 10;

/// Returns the joined codes of an item whose tokens are `joined`.
fn codes(item: &str, joined: &str) -> impl Iterator<Item = String> + use<> {
    let codes = match may_have_codes(item, joined) {
        true => joined_codes(item, &tokenize(item)),
        false => Vec::new(),
    };
    codes.into_iter().map(|code| code.text)
}

/// Tokenizes each item, and appends each distinct joined code as an item of its own, so that no phrase spans it.
pub(crate) fn tokenize_items(items: &[impl AsRef<str>]) -> Vec<String> {
    let (mut tokenized, mut all_codes) = (Vec::with_capacity(items.len()), BTreeSet::new());
    for item in items {
        let joined = joined_tokens(item.as_ref());
        all_codes.extend(codes(item.as_ref(), &joined));
        if !joined.is_empty() {
            tokenized.push(joined);
        }
    }
    tokenized.extend(all_codes);
    tokenized
}

/// Calls `visit` with a key for each of the [`PREFIX_BYTES`] of each token. One space separates the tokens.
fn each_key(joined: &str, mut visit: impl FnMut(u64)) {
    let (bytes, mut at) = (joined.as_bytes(), 0);
    while at < bytes.len() {
        let block = first_block(&bytes[at..]);
        let mut space = first_space(block);
        // The mask ends with the space, or covers the whole block if there is none.
        let head = block & (space ^ space.wrapping_sub(1));
        for length in PREFIX_BYTES {
            let prefix = head & (u64::MAX >> (64 - 8 * length));
            let product = u128::from(prefix) * 0x9e37_79b9_7f4a_7c15;
            visit((product >> 64) as u64 ^ product as u64);
        }
        while space == 0 {
            at += 8;
            space = first_space(first_block(&bytes[at..]));
        }
        at += space.trailing_zeros() as usize / 8 + 1;
    }
}

/// Returns a key's word and bits in a filter whose number of words is a power of two.
fn place(key: u64, words: usize) -> (usize, u64) {
    let bits = (1 << (key >> 58)) | (1 << ((key >> 52) & 63));
    ((key >> 32) as usize & (words - 1), bits)
}

/// The tokens of consecutive items. A chunk never outgrows its filter, so no token is hashed twice.
#[derive(Clone, Debug, Default)]
struct Chunk {
    /// A space precedes and follows each token. Items are two spaces apart, so that no phrase spans them.
    tokens: String,
    /// A blocked Bloom filter (Putze, Sanders and Singler, 2007) of the tokens.
    filter: Box<[u64]>,
}

impl Chunk {
    fn may_have(&self, keys: &[u64]) -> bool {
        !self.filter.is_empty()
            && keys.iter().all(|key| {
                let (word, bits) = place(*key, self.filter.len());
                self.filter[word] & bits == bits
            })
    }
}

/// The tokens of a growing document. It contains a clause exactly if an engine would find the clause in the same items.
#[derive(Clone, Debug, Default)]
pub struct TokenizedText {
    full: Vec<Chunk>,
    last: Chunk,
    bytes: usize,
}

impl TokenizedText {
    /// Adds an item, such as a message.
    pub fn push(&mut self, item: &str) {
        let joined = joined_tokens(item);
        if !joined.is_empty() {
            self.add(&joined);
        }
        codes(item, &joined).for_each(|code| self.add(&code));
    }

    fn add(&mut self, joined: &str) {
        let length = joined.len() + 2;
        if self.last.tokens.len() + length > self.last.filter.len() * BYTES_PER_FILTER_WORD {
            self.start_chunk(length);
        }
        let Chunk { tokens, filter } = &mut self.last;
        tokens.reserve(length);
        tokens.push(' ');
        tokens.push_str(joined);
        tokens.push(' ');
        each_key(joined, |key| {
            let (word, bits) = place(key, filter.len());
            filter[word] |= bits;
        });
        self.bytes += length;
    }

    /// Starts a chunk that has room for at least `length` bytes.
    fn start_chunk(&mut self, length: usize) {
        let room = length.max(CHUNK_BYTES).next_power_of_two();
        let is_first = self.last.filter.is_empty();
        let chunk = Chunk {
            // Most documents never fill their first chunk.
            tokens: String::with_capacity(if is_first { length } else { room }),
            filter: vec![0; room / BYTES_PER_FILTER_WORD].into(),
        };
        self.bytes += size_of_val(&chunk.filter[..]);
        let previous = std::mem::replace(&mut self.last, chunk);
        if !is_first {
            self.full.push(previous);
        }
    }

    /// Returns the size of the tokens and their filters in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns whether an item matches the clause. Text that lacks one of its words is rarely read. A prefix counts
    /// only with its first 3, 6 or 8 bytes.
    pub fn contains(&self, clause: &ClauseMatcher) -> bool {
        self.chunks().any(|chunk| {
            let mut forms = clause.forms.iter();
            forms.any(|(form, keys)| chunk.may_have(keys) && chunk.tokens.contains(form))
        })
    }

    fn chunks(&self) -> impl Iterator<Item = &Chunk> {
        self.full.iter().chain([&self.last])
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
        let mut add = |tokens: &[String], is_prefix: bool| {
            let (joined, mut keys) = (tokens.join(" "), Vec::new());
            each_key(&joined, |key| keys.push(key));
            if is_prefix && let Some(last) = tokens.last() {
                let unknown = PREFIX_BYTES.iter().filter(|length| **length > last.len()).count();
                keys.truncate(keys.len().saturating_sub(unknown));
            }
            forms.push((format!(" {joined}{}", if is_prefix { "" } else { " " }), keys));
        };
        for spelling in clause.spellings() {
            add(
                spelling.tokens(),
                matches!(spelling, Clause::Phrase { is_prefix: true, .. }),
            );
            if let Clause::Word { inflections, .. } = spelling {
                inflections.chunks(1).for_each(|form| add(form, false));
            }
        }
        Self { forms }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::{Strategy, any, prop_oneof};
    use proptest::sample::select;
    use proptest::test_runner::TestRunner;
    use rand::rngs::StdRng;
    use rand::{Rng, SeedableRng};

    use super::super::TextQuery;
    use super::*;

    fn matcher(query: &str) -> ClauseMatcher {
        (&TextQuery::parse(query).clauses()[0]).into()
    }

    /// Generates text that mixes scripts, marks, punctuation and codes without regard to word boundaries.
    fn item() -> impl Strategy<Value = String> {
        const PIECES: &str = "a|Refund|internationalization|ORD|7|415|0132|０９０|½| | | |-|ー|.|, |(|)|+|\n|。|・|’|™|㈱|é|ß|\
                              Жук|東|京|ｶ|ﾞ|ガ|한|\u{1112}|\u{1161}|ที่|हि|\u{301}|\u{3099}|\u{ad}|🙂";
        let piece = prop_oneof![
            20 => select(Vec::from_iter(PIECES.split('|'))).prop_map(str::to_owned),
            1 => any::<char>().prop_map(String::from),
            1 => (1..40_usize).prop_map(|count| "Xy".repeat(count)),
        ];
        vec(piece, 0..40).prop_map(|pieces| pieces.concat())
    }

    #[test]
    fn items_have_the_tokens_and_matches_of_the_general_analyzer() {
        let outcome = TestRunner::default().run(&(vec(item(), 1..40), item()), |(items, other)| {
            let (mut text, mut all) = (TokenizedText::default(), String::new());
            for item in &items {
                let tokens = tokenize(item);
                let codes = BTreeSet::from_iter(joined_codes(item, &tokens).into_iter().map(|code| code.text));
                let words = Vec::from_iter(tokens.into_iter().map(|token| token.text));
                let mut expected = Vec::from_iter((!words.is_empty()).then(|| words.join(" ")));
                expected.extend(codes);
                assert_eq!(tokenize_items(&[item]), expected);
                expected.iter().for_each(|one| all.extend([" ", one.as_str(), " "]));
                text.push(item);
            }
            let (first, last) = (&items[0], &items[items.len() - 1]);
            for query in [first.clone(), other.replace(' ', "* "), format!("\"{last}\"*")] {
                for clause in TextQuery::parse(&query).clauses() {
                    let matcher = ClauseMatcher::from(clause);
                    let expected = matcher.forms.iter().any(|(form, _)| all.contains(form));
                    assert_eq!(text.contains(&matcher), expected, "{clause:?}");
                }
            }
            Ok(())
        });
        outcome.unwrap();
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
                for (_, keys) in &clause.forms {
                    *count += text.chunks().filter(|chunk| chunk.may_have(keys)).count();
                }
            }
        }
        // A short prefix has only one key.
        assert!(read[2] < 80 && read.iter().sum::<usize>() - read[2] < 40, "{read:?}");
    }
}
