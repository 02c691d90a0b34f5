//! Okapi BM25 (Robertson and Zaragoza, 2009) over the documents of one language.
//!
//! A score is divided by the highest that the question could reach, which makes the scores of different questions
//! comparable. Words that no document has lower it. Tantivy's scorer offers neither this nor scores for fuzzy terms.

use std::collections::{BTreeMap, HashMap};

use super::document::Document;

/// The customary parameters for the saturation of term frequency and for length normalization.
const K1: f32 = 1.2;
const B: f32 = 0.75;
/// The greatest length that counts, as a multiple of the mean. Otherwise, a match in a manual among short articles would
/// score almost nothing (Lv and Zhai, "When Documents Are Very Long, BM25 Fails!", 2011).
const RELATIVE_LENGTH_MAX: f32 = 2.0;
/// The weight of a term that matches only approximately.
const FUZZY_WEIGHT: f32 = 0.7;
/// The weight from which a term is about the subject, unlike a function word or a particle.
const SUBJECT_WEIGHT: f32 = 0.5;
/// The weight of a typical question, as a number of rare words. Above it, the divisor grows with the square root.
const TYPICAL_RARE_WORDS: f32 = 4.0;
/// The number of unknown words per question for which similar terms are sought.
const FUZZY_WORDS_MAX: usize = 8;
/// Imaginary documents without any term. They keep a word from counting as common because two of three articles have it.
const PRIOR_DOCUMENTS: f32 = 10.0;

/// The entries that have a term, each with the term's saturated frequency from 0 to 1.
type Postings = Vec<(u32, f32)>;

pub(super) struct Bm25 {
    documents: usize,
    /// Sorted by term.
    terms: Vec<(String, Postings)>,
}

impl Bm25 {
    /// Indexes documents, each given with its position among the entries.
    pub(super) fn new(documents: &[(usize, &Document)]) -> Self {
        let length = |document: &Document| document.term_counts.iter().map(|(_, count)| count).sum::<f32>();
        let mean_length = documents.iter().map(|(_, document)| length(document)).sum::<f32>() / documents.len() as f32;
        let mut postings = HashMap::<&str, Postings>::new();
        for (entry, document) in documents {
            let damping = K1 * (1.0 - B + B * (length(document) / mean_length).min(RELATIVE_LENGTH_MAX));
            for (term, count) in &document.term_counts {
                postings
                    .entry(term.as_str())
                    .or_default()
                    .push((*entry as u32, count / (count + damping)));
            }
        }
        let mut terms = Vec::from_iter(postings.into_iter().map(|(term, list)| (term.to_owned(), list)));
        terms.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        Self {
            documents: documents.len(),
            terms,
        }
    }

    /// Adds the score of each document, from 0 to 1, to its position in `scores`.
    ///
    /// `is_alone` says that no embedding backs the score. Function words then only add to a match, so "How can I get a
    /// job?" does not match "How can I get a refund?". And a long message dilutes its matching words less, so its
    /// score can exceed 1.
    pub(super) fn score(&self, question: Vec<(String, f32)>, is_alone: bool, scores: &mut [f32]) {
        let (mut found, mut total, mut attempts) = (Vec::new(), 0.0_f32, 0);
        let mut has_subject = false;
        for (term, weight) in BTreeMap::from_iter(question) {
            let (postings, similarity) = match self.postings(&term) {
                Some(postings) => (Some(postings), 1.0),
                None if attempts < FUZZY_WORDS_MAX && weight >= 1.0 && is_correctable(&term) => {
                    attempts += 1;
                    (self.similar(&term), FUZZY_WEIGHT)
                }
                None => (None, 0.0),
            };
            let is_subject = weight >= SUBJECT_WEIGHT;
            has_subject |= is_subject;
            let weight = weight * self.idf(postings.map_or(0, Vec::len));
            total += weight;
            found.extend(postings.map(|postings| (postings, weight * similarity, is_subject)));
        }
        if is_alone {
            total = total.min((total * TYPICAL_RARE_WORDS * self.idf(0)).sqrt());
        }
        found.sort_by_key(|(_, _, is_subject)| !is_subject);
        for (postings, weight, is_subject) in found {
            let share = weight / total;
            for (entry, frequency) in postings {
                let score = &mut scores[*entry as usize];
                if is_subject || !(is_alone && has_subject) || *score > 0.0 {
                    *score += share * frequency;
                }
            }
        }
    }

    fn postings(&self, term: &str) -> Option<&Postings> {
        let position = self
            .terms
            .binary_search_by(|(known, _)| known.as_str().cmp(term))
            .ok()?;
        Some(&self.terms[position].1)
    }

    fn idf(&self, documents_with_term: usize) -> f32 {
        ((self.documents as f32 + PRIOR_DOCUMENTS) / (documents_with_term as f32 + 0.5)).ln()
    }

    /// Finds the most frequent term of which `word` is a misspelling or the beginning, or with which it begins.
    fn similar(&self, word: &str) -> Option<&Postings> {
        // The first letter is rarely mistyped.
        let first = &word[..word.chars().next()?.len_utf8()];
        let from = self.terms.partition_point(|(term, _)| term.as_str() < first);
        let candidates = self.terms[from..]
            .iter()
            .take_while(|(term, _)| term.starts_with(first));
        // Such as "login" for "log in".
        let is_compound = |term: &str| {
            let rest = word
                .strip_prefix(term)
                .filter(|rest| term.len() >= 3 && rest.len() >= 2);
            rest.is_some_and(|rest| self.postings(rest).is_some())
        };
        let similar = candidates.filter(|(term, _)| is_similar(word, term) || is_compound(term));
        similar
            .map(|(_, postings)| postings)
            .max_by_key(|postings| postings.len())
    }
}

fn is_correctable(term: &str) -> bool {
    term.chars().count() >= 4 && term.chars().all(char::is_alphabetic)
}

fn is_similar(word: &str, term: &str) -> bool {
    let lengths = [word, term].map(|text| text.chars().count());
    let (short, long) = (lengths[0].min(lengths[1]), lengths[0].max(lengths[1]));
    let typos = usize::from(short >= 4 && long >= 5) + usize::from(short >= 8);
    term.starts_with(word)
        || (short >= 5 && word.starts_with(term))
        || (long - short <= typos && strsim::osa_distance(word, term) <= typos)
}
