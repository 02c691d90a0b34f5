//! Ranks the phrases that could name a group, by their frequency in it and the rarity of their words overall.
//!
//! This is class-based TF-IDF (Grootendorst, "BERTopic", 2022), applied to whole phrases as they were written.

use std::collections::BTreeSet;

use super::phrases::whole_phrases;
use super::words::{Corpus, Word, distinct_terms};

const CHARS_MAX: usize = 60;
/// The number of a group's most typical texts whose phrases are ranked.
const SOURCES_MAX: usize = 30;
/// The weight of a single word, which is always at least as frequent as a phrase and says less.
const SINGLE_WORD_WEIGHT: f32 = 0.6;

fn capitalized(phrase: &str) -> String {
    let mut characters = phrase.chars();
    let first = characters.next().into_iter().flat_map(char::to_uppercase);
    first.chain(characters).collect()
}

/// Returns the label of a group without a usable phrase: the first line of `text`, shortened after a word.
pub(super) fn excerpt(text: &str) -> String {
    let line = text.trim().lines().next().unwrap_or_default();
    let Some((end, _)) = line.char_indices().nth(CHARS_MAX) else {
        return line.to_owned();
    };
    format!("{}…", &line[..line[..end].rfind(' ').unwrap_or(end)])
}

/// Returns possible labels, best first. `members` has the most typical text first.
pub(super) fn candidates(corpus: &Corpus<'_>, members: &[usize], counts: &[usize]) -> Vec<String> {
    let rarity = |word: &Word| word.terms.iter().map(|term| corpus.idf(term)).fold(0.0, f32::max);
    let terms_of = |member: &usize| (distinct_terms(&corpus.texts[*member].1), counts[*member]);
    let texts: Vec<(BTreeSet<&String>, usize)> = members.iter().map(terms_of).collect();
    let (mut seen, mut ranked) = (BTreeSet::new(), Vec::<(f32, &str)>::new());
    for &member in members.iter().take(SOURCES_MAX) {
        let (text, words) = &corpus.texts[member];
        for phrase in whole_phrases(text, words) {
            let wording = &text[phrase[0].range.start..phrase[phrase.len() - 1].range.end];
            let terms = distinct_terms(phrase);
            if terms.is_empty() || wording.chars().count() > CHARS_MAX || !seen.insert(terms.clone()) {
                continue;
            }
            let matches = texts.iter().filter(|(all, _)| terms.is_subset(all));
            // The discount keeps one customer's rare words from naming a small group.
            let frequency = matches.map(|(_, count)| *count).sum::<usize>() as f32 - 0.9;
            let is_single = phrase.iter().filter(|word| !word.terms.is_empty()).count() == 1;
            let weight = if is_single { SINGLE_WORD_WEIGHT } else { 1.0 };
            ranked.push((frequency * weight * phrase.iter().map(rarity).sum::<f32>(), wording));
        }
    }
    ranked.sort_by(|a, b| b.0.total_cmp(&a.0));
    ranked.into_iter().map(|(_, text)| capitalized(text)).collect()
}
