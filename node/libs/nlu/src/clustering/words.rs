//! Splits texts into words, and weighs their terms by inverse document frequency.
//!
//! Japanese needs no dictionary for this: a run of kanji or katakana is a content word, and hiragana is grammar.

use std::collections::{BTreeSet, HashMap};
use std::ops::Range;

use crate::terms::{is_stop_word, terms};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Script {
    Han,
    Hiragana,
    Katakana,
    Other,
    Separator,
}

fn script(character: char) -> Script {
    match character {
        '\u{4e00}'..='\u{9fff}' | '々' => Script::Han,
        '\u{3041}'..='\u{309f}' => Script::Hiragana,
        '\u{30a1}'..='\u{30fa}' | 'ー' | '\u{ff66}'..='\u{ff9f}' => Script::Katakana,
        '\'' | '’' => Script::Other,
        _ if character.is_alphanumeric() => Script::Other,
        _ => Script::Separator,
    }
}

pub(super) struct Word {
    /// The position in the text, in bytes.
    pub range: Range<usize>,
    /// The word in lowercase and without apostrophes.
    pub lowercase: String,
    /// The stem, or the character pairs. A function word has none.
    pub terms: Vec<String>,
    pub is_hiragana: bool,
}

/// Returns a text's words, without numbers, codes, links and email addresses.
fn words(text: &str) -> Vec<Word> {
    let (mut found, mut end) = (Vec::new(), 0);
    for chunk in text.split_inclusive(char::is_whitespace) {
        let is_address = chunk.contains('@') || chunk.contains("://");
        let characters: Vec<char> = chunk.chars().collect();
        for run in characters.chunk_by(|a, b| script(*a) == script(*b)) {
            let (kind, start) = (script(run[0]), end);
            end += run.iter().map(|character| character.len_utf8()).sum::<usize>();
            let is_code = kind == Script::Other && (is_address || run.iter().any(|character| character.is_numeric()));
            if kind == Script::Separator || is_code {
                continue;
            }
            let word = text[start..end].to_lowercase().replace(['\'', '’'], "");
            let is_hiragana = kind == Script::Hiragana;
            let is_content = !is_hiragana && word.len() > 1 && !is_stop_word(&word);
            let terms = if is_content { terms(&word, "en") } else { Vec::new() };
            found.push(Word {
                range: start..end,
                lowercase: word,
                terms,
                is_hiragana,
            });
        }
    }
    found
}

/// Returns whether a text has more than courtesies, function words, numbers and addresses.
pub fn has_subject(text: &str) -> bool {
    words(text).iter().any(|word| !word.terms.is_empty())
}

pub(super) struct Corpus<'a> {
    pub texts: Vec<(&'a str, Vec<Word>)>,
    /// Each term's number, and the number of texts that have it.
    vocabulary: HashMap<String, (usize, usize)>,
    /// Each text's unit vector, as `(term number, weight)` in ascending order.
    vectors: Vec<Vec<(usize, f32)>>,
}

pub(super) fn distinct_terms(words: &[Word]) -> BTreeSet<&String> {
    words.iter().flat_map(|word| &word.terms).collect()
}

impl<'a> Corpus<'a> {
    pub(super) fn new(texts: impl Iterator<Item = &'a str>) -> Self {
        let texts: Vec<(&str, Vec<Word>)> = texts.map(|text| (text, words(text))).collect();
        let mut vocabulary: HashMap<String, (usize, usize)> = HashMap::new();
        for term in texts.iter().flat_map(|(_, words)| distinct_terms(words)) {
            let number = vocabulary.len();
            vocabulary.entry(term.clone()).or_insert((number, 0)).1 += 1;
        }
        let mut corpus = Self {
            texts,
            vocabulary,
            vectors: Vec::new(),
        };
        corpus.vectors = corpus.texts.iter().map(|(_, words)| corpus.vector(words)).collect();
        corpus
    }

    /// Returns the smoothed inverse document frequency of a term of the corpus.
    pub(super) fn idf(&self, term: &str) -> f32 {
        (1.0 + self.texts.len() as f32 / self.vocabulary[term].1 as f32).ln()
    }

    fn vector(&self, words: &[Word]) -> Vec<(usize, f32)> {
        let weighted = distinct_terms(words)
            .into_iter()
            .map(|term| (self.vocabulary[term].0, self.idf(term)));
        let mut vector: Vec<(usize, f32)> = weighted.collect();
        vector.sort_unstable_by_key(|(number, _)| *number);
        let length = vector.iter().map(|(_, weight)| weight * weight).sum::<f32>().sqrt();
        vector
            .into_iter()
            .map(|(number, weight)| (number, weight / length))
            .collect()
    }

    pub(super) fn cosine(&self, a: usize, b: usize) -> f32 {
        let (mut left, mut right, mut sum) = (0, 0, 0.0);
        while let (Some(one), Some(other)) = (self.vectors[a].get(left), self.vectors[b].get(right)) {
            if one.0 == other.0 {
                sum += one.1 * other.1;
            }
            left += usize::from(one.0 <= other.0);
            right += usize::from(other.0 <= one.0);
        }
        sum
    }
}
