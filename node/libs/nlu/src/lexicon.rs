//! Tags the phrases of a message by longest match against a word list.
//!
//! A token is a word, an emoji or one CJK character, so the same matching works with and without spaces.

use std::collections::HashMap;

use crate::normalize::{fold, is_cjk, is_hiragana, strip_marks};

/// Splits `text` at punctuation into clauses of normalized tokens.
pub(crate) fn clauses(text: &str) -> Vec<Vec<String>> {
    let text = strip_marks(&fold(text));
    let clauses = text.split([',', '.', ';', ':', '!', '?', '\n', '—', '、', '。', '،', '؟']);
    clauses.map(tokens).filter(|tokens| !tokens.is_empty()).collect()
}

fn tokens(clause: &str) -> Vec<String> {
    let mut spaced = String::new();
    for c in clause.chars() {
        match c {
            _ if is_cjk(c) || "👍👎👌✅❌🙏".contains(c) => spaced.extend([' ', c, ' ']),
            _ if c.is_alphanumeric() => spaced.push(c),
            _ => spaced.push(' '),
        }
    }
    spaced.split_whitespace().map(shorten).collect()
}

/// Shortens a letter that is repeated for emphasis, as in "yesss".
fn shorten(word: &str) -> String {
    let letters: Vec<char> = word.chars().collect();
    let runs = letters.chunk_by(|a, b| a == b);
    runs.flat_map(|run| {
        if run.len() > 2 && run[0].is_alphabetic() {
            &run[..1]
        } else {
            run
        }
    })
    .collect()
}

/// A map from phrases to tags.
pub(crate) struct Lexicon<T> {
    phrases: HashMap<Vec<String>, T>,
    /// The number of tokens in the longest phrase.
    longest: usize,
}

impl<T: Copy> Lexicon<T> {
    /// Parses lines of the form `tag: phrase, phrase`. A phrase that is listed twice keeps its first tag.
    ///
    /// # Panics
    /// Panics if a line is not a comment and has none of `tags`.
    pub(crate) fn parse(source: &str, tags: &[(&str, T)]) -> Self {
        let mut phrases = HashMap::new();
        for line in source.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let (name, list) = line.split_once(':').expect("a line starts with a tag");
            let (_, tag) = tags.iter().find(|(known, _)| *known == name).expect("a known tag");
            for phrase in clauses(list) {
                phrases.entry(phrase).or_insert(*tag);
            }
        }
        let longest = phrases.keys().map(Vec::len).max().unwrap_or(0);
        Self { phrases, longest }
    }

    /// Splits `tokens` into known phrases, each with its tag, and single unknown tokens.
    pub(crate) fn segments<'a>(&self, mut tokens: &'a [String]) -> Vec<(Option<T>, &'a [String])> {
        let mut segments = Vec::new();
        while !tokens.is_empty() {
            let mut lengths = (1..=self.longest.min(tokens.len())).rev();
            let found = lengths.find_map(|length| Some((*self.phrases.get(&tokens[..length])?, length)));
            let (phrase, rest) = tokens.split_at(found.map_or(1, |(_, length)| length));
            segments.push((found.map(|(tag, _)| tag), phrase));
            tokens = rest;
        }
        segments
    }

    /// Returns the tag of the listed word of which `word` is an English inflection or, if it is long, a misspelling.
    fn variant(&self, word: &str) -> Option<T> {
        const TYPO_MIN_LETTERS: usize = 9;
        let stems = ["s", "d", "ed", "ly"]
            .into_iter()
            .filter_map(|ending| word.strip_suffix(ending));
        let inflected = stems
            .filter(|stem| stem.len() > 3)
            .find_map(|stem| self.phrases.get(&[stem.to_owned()][..]));
        if inflected.is_some() || word.len() < TYPO_MIN_LETTERS || !word.is_ascii() {
            return inflected.copied();
        }
        let is_near = |known: &str| known.starts_with(&word[..2]) && strsim::osa_distance(known, word) == 1;
        let near = self
            .phrases
            .iter()
            .filter(|(phrase, _)| phrase.len() == 1 && is_near(&phrase[0]));
        near.min_by_key(|(phrase, _)| *phrase).map(|(_, tag)| *tag)
    }

    /// Returns the tags of `tokens`, with `unknown` for unlisted ones. Unlisted hiragana, which are mostly particles and
    /// endings, are skipped.
    pub(crate) fn tags(&self, tokens: &[String], unknown: T) -> Vec<T> {
        let segments = self.segments(tokens).into_iter();
        segments
            .filter_map(|(tag, phrase)| {
                let fallback = (!phrase[0].starts_with(is_hiragana)).then_some(unknown);
                tag.or_else(|| self.variant(&phrase[0])).or(fallback)
            })
            .collect()
    }
}
