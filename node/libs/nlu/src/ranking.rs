//! Ranks documents for a question by keywords and by meaning, and estimates whether the best one answers it.
//!
//! 1. Every document gets a BM25 score, and the cosine between the question and the centroid of its passages.
//! 2. The best candidates are compared again, also by their best passage, in a space that is adapted to the collection.
//! 3. A document's scores and those of its rivals give a confidence.
//!
//! Without an embedding of the question, only BM25 counts. Neither method understands negation.
//!
//! ```
//! use nlu::ranking::{Content, Document, Entry, Index, Query};
//!
//! let document = Document::new(&Content { title: "Opening hours", ..Content::default() });
//! let index = Index::new(vec![Entry { document: document.into(), group: 0, is_restricted: false }]);
//! assert_eq!(index.search(&Query::new("When do you open?", "en"))[0].entry, 0);
//! ```

mod bm25;
mod confidence;
mod document;
mod space;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use self::bm25::Bm25;
pub use self::document::{Content, Document};
use self::space::Space;
use crate::language::detect;
use crate::normalize::is_cjk;
use crate::terms::{primary, weighted_terms};
use crate::vector::{Quantized, Table};

/// The confidence from which a document counts as an answer.
pub const DEFAULT_THRESHOLD: f32 = 0.5;

/// Texts that have nothing in common. Their mean cosine is a model's baseline, which is near 0 for some models and
/// above 0.7 for others.
pub const UNRELATED_TEXTS: [&str; 8] = [
    "How long should lentils simmer?",
    "The train to the coast was canceled.",
    "I forgot the password of my laptop",
    "Who won the tennis final?",
    "Our roof leaks when it rains.",
    "interest rates on student loans",
    "Can you recommend a novel about pirates?",
    "My knee hurts after running.",
];

/// The length to which a question is truncated.
const QUESTION_MAX_BYTES: usize = 1_500;
/// The number of documents that are compared passage by passage.
const CANDIDATES: usize = 16;
/// The weight of the BM25 score, relative to the cosine.
const KEYWORD_WEIGHT: f32 = 0.4;
/// The same for Chinese, Japanese and Korean. Their scores are lower, because many character pairs span two words.
const CJK_KEYWORD_WEIGHT: f32 = 1.4;
/// How much closer than the whole document one section or passage must be to count. The best of many is close by chance.
const SECTION_PENALTY: f32 = 0.08;
const PASSAGE_PENALTY: f32 = 0.16;
/// The factor on the score of a document that is not in the reader's language, if others are.
const FOREIGN_WEIGHT: f32 = 0.85;
/// The confidence, and the share of the best score, that a document needs to count as related.
const RELATED_CONFIDENCE: f32 = 0.08;
const RELATED_SHARE: f32 = 0.5;

/// A document in an index.
pub struct Entry {
    /// The document. Successive indexes share it, together with its vectors.
    pub document: Arc<Document>,
    /// Identifies the translations of one text, which must be adjacent entries. A search returns at most one of them.
    pub group: usize,
    /// Whether only a query with `include_restricted` finds the entry.
    pub is_restricted: bool,
}

/// The embedding of a question.
pub struct Embedding {
    /// The model's output for the question.
    pub vector: Vec<f32>,
    /// The model's unit vectors for [`UNRELATED_TEXTS`].
    pub unrelated: Arc<[Vec<f32>]>,
}

/// The parameters of a search.
pub struct Query<'a> {
    /// The question. Only the first 1,500 bytes count.
    pub text: &'a str,
    /// The reader's language code, which applies if the question's language cannot be detected.
    pub language: &'a str,
    /// The question's embedding. Pass one only if all documents have vectors of the same model.
    pub embedding: Option<Embedding>,
    /// Whether to include restricted entries.
    pub include_restricted: bool,
    /// The maximum number of matches.
    pub limit: usize,
}

impl<'a> Query<'a> {
    /// Returns a keyword query for the three best unrestricted entries.
    pub fn new(text: &'a str, language: &'a str) -> Self {
        Self {
            text,
            language,
            embedding: None,
            include_restricted: false,
            limit: 3,
        }
    }
}

/// A result of a search.
#[derive(Clone, Debug)]
pub struct Match {
    /// The position in [`Index::entries`].
    pub entry: usize,
    /// The sentence that matches best, for [`Document::excerpt`].
    pub sentence: usize,
    /// How likely the document answers the question, from 0 to 1.
    pub confidence: f32,
    /// Whether the document is worth showing in a list from which a person chooses.
    pub is_related: bool,
}

#[derive(Clone, Copy, Default)]
struct Candidate {
    entry: usize,
    /// The factor for the document's language.
    weight: f32,
    keywords: f32,
    similarity: f32,
    score: f32,
}

/// An immutable search index in memory.
pub struct Index {
    entries: Vec<Entry>,
    /// The keyword index of each language, without its region.
    keywords: BTreeMap<String, Bm25>,
    /// The similarity measure and the centroids by entry. The first search with an embedding builds them.
    semantic: OnceLock<(Space, Table)>,
}

impl Index {
    /// Builds the index.
    pub fn new(entries: Vec<Entry>) -> Self {
        let mut by_language = BTreeMap::<&str, Vec<(usize, &Document)>>::new();
        for (position, entry) in entries.iter().enumerate() {
            by_language
                .entry(primary(entry.document.language()))
                .or_default()
                .push((position, &*entry.document));
        }
        let keywords = by_language
            .into_iter()
            .map(|(language, documents)| (language.to_owned(), Bm25::new(&documents)))
            .collect();
        Self {
            entries,
            keywords,
            semantic: OnceLock::new(),
        }
    }

    /// Returns the entries in the order in which they were given.
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// Returns the number of passages in all documents.
    pub fn passages(&self) -> usize {
        self.entries.iter().map(|entry| entry.document.passage_count()).sum()
    }

    /// Returns the number of passages that have no vector yet.
    pub fn pending_passages(&self) -> usize {
        let pending = self.entries.iter().filter(|entry| !entry.document.is_embedded());
        pending.map(|entry| entry.document.passage_count()).sum()
    }

    /// Returns the best matches, in descending order of confidence.
    pub fn search(&self, query: &Query<'_>) -> Vec<Match> {
        let text = &query.text[..query.text.floor_char_boundary(QUESTION_MAX_BYTES)];
        let mut keyword_scores = vec![0.0; self.entries.len()];
        for (language, index) in &self.keywords {
            index.score(
                weighted_terms(text, language),
                query.embedding.is_none(),
                &mut keyword_scores,
            );
        }
        let mut candidates = self.eligible(query, text);
        for candidate in &mut candidates {
            candidate.keywords = keyword_scores[candidate.entry];
        }
        let count = CANDIDATES.max(query.limit);
        let calibration = if let Some(embedding) = &query.embedding {
            let keyword_weight = if text.contains(is_cjk) {
                CJK_KEYWORD_WEIGHT
            } else {
                KEYWORD_WEIGHT
            };
            self.rank_by_meaning(&mut candidates, embedding, keyword_weight, count);
            confidence::HYBRID
        } else {
            self.keep_best(&mut candidates, 1.0, count);
            confidence::KEYWORDS
        };

        let vector = query
            .embedding
            .as_ref()
            .map(|embedding| Quantized::new(&embedding.vector));
        let (mut matches, mut confidence) = (Vec::new(), 1.0_f32);
        for candidate in candidates.iter().take(query.limit) {
            let others = candidates
                .iter()
                .filter(|other| other.entry != candidate.entry)
                .map(|other| other.score);
            // A document never gets more confidence than one that ranks above it.
            confidence = confidence.min(calibration.confidence(candidate.similarity, candidate.keywords, others));
            matches.push(Match {
                entry: candidate.entry,
                sentence: self.entries[candidate.entry]
                    .document
                    .best_sentence(text, vector.as_ref()),
                confidence,
                is_related: confidence >= RELATED_CONFIDENCE && candidate.score >= RELATED_SHARE * candidates[0].score,
            });
        }
        matches
    }

    fn rank_by_meaning(
        &self,
        candidates: &mut Vec<Candidate>,
        embedding: &Embedding,
        keyword_weight: f32,
        count: usize,
    ) {
        let vectors_of = |entry: usize| self.entries[entry].document.vectors.get();
        let (space, centroids) = self.semantic.get_or_init(|| {
            let (mut documents, mut centroids) = (Vec::new(), Table::default());
            for entry in 0..self.entries.len() {
                let Some(vectors) = vectors_of(entry) else { continue };
                vectors
                    .centroids
                    .iter()
                    .for_each(|centroid| centroids.push(entry, centroid));
                documents.push(vectors);
            }
            (Space::fit(&documents, &embedding.unrelated), centroids)
        });
        let question = Quantized::new(&embedding.vector);
        let cosines = centroids.best_cosines(&question, self.entries.len());
        for candidate in candidates.iter_mut() {
            candidate.similarity = space.estimate(cosines[candidate.entry]);
        }
        self.keep_best(candidates, keyword_weight, count);

        let transformed = space.transform(embedding.vector.clone());
        for candidate in candidates.iter_mut() {
            let Some(vectors) = vectors_of(candidate.entry) else {
                continue;
            };
            let (whole, sections) = vectors.centroids.split_at(1);
            let levels = [
                (whole, 0.0),
                (sections, SECTION_PENALTY),
                (vectors.passages.as_slice(), PASSAGE_PENALTY),
            ];
            let similarities = levels.into_iter().filter_map(|(level, penalty)| {
                Some(space.similarity(&transformed, question.nearest(level)?.0) - penalty)
            });
            candidate.similarity = similarities.fold(0.0, f32::max);
        }
        self.keep_best(candidates, keyword_weight, count);
    }

    /// Scores the candidates, and keeps up to `count` with a positive score: best first, and one per group.
    fn keep_best(&self, candidates: &mut Vec<Candidate>, keyword_weight: f32, count: usize) {
        candidates.retain_mut(|candidate| {
            candidate.score = candidate.weight * (candidate.similarity + keyword_weight * candidate.keywords);
            candidate.score > 0.0
        });
        candidates.dedup_by(|next, kept| {
            let is_translation = self.entries[next.entry].group == self.entries[kept.entry].group;
            if is_translation && next.score > kept.score {
                *kept = *next;
            }
            is_translation
        });
        let order = |a: &Candidate, b: &Candidate| b.score.total_cmp(&a.score).then(a.entry.cmp(&b.entry));
        if candidates.len() > count {
            candidates.select_nth_unstable_by(count, order);
            candidates.truncate(count);
        }
        candidates.sort_unstable_by(order);
    }

    /// Returns the entries that the query may find. If a text exists in the question's language, its translations are
    /// left out.
    fn eligible(&self, query: &Query<'_>, text: &str) -> Vec<Candidate> {
        let detected = if self.keywords.len() > 1 { detect(text) } else { None };
        let detected = detected.filter(|language| self.keywords.contains_key(*language));
        let preferred = detected.unwrap_or(primary(query.language));
        let has_choice = self.keywords.len() > 1 && self.keywords.contains_key(preferred);
        let is_preferred = |entry: &Entry| !has_choice || primary(entry.document.language()) == preferred;
        let (mut candidates, mut position) = (Vec::with_capacity(self.entries.len()), 0);
        for group in self.entries.chunk_by(|a, b| a.group == b.group) {
            let allows_foreign = detected.is_none() || !group.iter().any(is_preferred);
            for entry in group {
                if (query.include_restricted || !entry.is_restricted) && (allows_foreign || is_preferred(entry)) {
                    let weight = if is_preferred(entry) { 1.0 } else { FOREIGN_WEIGHT };
                    candidates.push(Candidate {
                        entry: position,
                        weight,
                        ..Candidate::default()
                    });
                }
                position += 1;
            }
        }
        candidates
    }
}
