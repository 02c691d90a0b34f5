//! Ranks the phrases that could name a group, by their frequency in it and the rarity of their words overall.
//!
//! This is class-based TF-IDF (Grootendorst, "BERTopic", 2022), applied to phrases as they were written.

use std::collections::BTreeMap;

use super::words::{Corpus, Word};

pub(super) const CHARS_MAX: usize = 60;
const WORDS_MAX: usize = 5;
const CONTENT_WORDS_MAX: usize = 3;
/// The weight of a single word, which is always at least as frequent as a phrase and says less.
const SINGLE_WORD_WEIGHT: f32 = 0.6;

struct Phrase<'a> {
    /// The wording in the most typical text that has the phrase.
    text: &'a str,
    rarity: f32,
    members: Vec<usize>,
}

/// Returns each phrase that starts and ends with a content word and spans no punctuation, with its content words.
fn phrases<'a>(text: &'a str, words: &'a [Word]) -> Vec<(&'a str, Vec<&'a Word>)> {
    let mut found = Vec::new();
    for (start, first) in words.iter().enumerate().filter(|(_, word)| !word.terms.is_empty()) {
        let (mut content, mut end) = (Vec::new(), first.range.start);
        for (index, word) in words.iter().enumerate().skip(start).take(WORDS_MAX) {
            if !matches!(&text[end..word.range.start], "" | " " | "-") || content.len() == CONTENT_WORDS_MAX {
                break;
            }
            end = word.range.end;
            if word.terms.is_empty() {
                continue;
            }
            content.push(word);
            // A lone kanji is usually a verb's stem, and is unreadable without its ending.
            let is_stem = text[word.range.clone()].chars().count() == 1;
            let ending = words
                .get(index + 1)
                .filter(|next| is_stem && next.is_hiragana && next.range.start == end);
            found.push((
                &text[first.range.start..ending.unwrap_or(word).range.end],
                content.clone(),
            ));
        }
    }
    found
}

fn capitalized(phrase: &str) -> String {
    let mut characters = phrase.chars().take(CHARS_MAX);
    let first = characters.next().into_iter().flat_map(char::to_uppercase);
    first.chain(characters).collect()
}

/// Returns possible labels, best first. `members` has the most typical text first.
pub(super) fn candidates(corpus: &Corpus<'_>, members: &[usize], counts: &[usize]) -> Vec<String> {
    let rarity = |word: &Word| word.terms.iter().map(|term| corpus.idf(term)).fold(0.0, f32::max);
    let mut all: BTreeMap<Vec<&String>, Phrase<'_>> = BTreeMap::new();
    for &member in members {
        let (text, words) = &corpus.texts[member];
        for (text, content) in phrases(text, words) {
            let mut key: Vec<&String> = content.iter().copied().flat_map(|word| &word.terms).collect();
            key.sort_unstable();
            let weight = if content.len() == 1 { SINGLE_WORD_WEIGHT } else { 1.0 };
            let phrase = all.entry(key).or_insert_with(|| Phrase {
                text,
                rarity: weight * content.iter().copied().map(rarity).sum::<f32>(),
                members: Vec::new(),
            });
            if phrase.members.last() != Some(&member) {
                phrase.members.push(member);
            }
        }
    }
    // The discount keeps one customer's rare words from naming a small group.
    let frequency =
        |phrase: &Phrase<'_>| phrase.members.iter().map(|&member| counts[member]).sum::<usize>() as f32 - 0.9;
    let mut ranked: Vec<(f32, &str)> = all
        .values()
        .map(|phrase| (frequency(phrase) * phrase.rarity, phrase.text))
        .collect();
    ranked.sort_by(|a, b| b.0.total_cmp(&a.0));
    ranked.into_iter().map(|(_, text)| capitalized(text)).collect()
}
