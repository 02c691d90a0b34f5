//! An article in one language, split into terms and passages.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::OnceLock;

use unicode_segmentation::UnicodeSegmentation;

use crate::terms::{terms, to_hiragana, weighted_terms};
use crate::vector::Quantized;

/// How many times a term counts if it is in the title or a keyword.
const TITLE_WEIGHT: f32 = 3.0;
/// The length at which a sentence is split, so that it fits a model's input.
const SENTENCE_MAX_BYTES: usize = 600;
/// The number of sentences above which neighbors are joined. It bounds the cost of a very long article.
const SENTENCES_MAX: usize = 400;
/// The number of consecutive passages that share a centroid. One centroid would blur the topics of a long article.
const SECTION_PASSAGES: usize = 12;

/// The input of [`Document::new`].
#[derive(Clone, Copy, Debug, Default)]
pub struct Content<'a> {
    /// The language code, which selects the stemmer. If it is empty, English stems are used.
    pub language: &'a str,
    /// The title.
    pub title: &'a str,
    /// The body, as plain text.
    pub text: &'a str,
    /// Examples of questions that the document answers.
    pub examples: &'a [String],
    /// Additional search terms.
    pub keywords: &'a [String],
}

/// An analyzed text. It is searchable by keywords at once, and by meaning after [`Self::set_vectors`].
pub struct Document {
    language: String,
    text: String,
    /// The passages that are not part of the text: the title, the examples and the keywords.
    headings: Vec<String>,
    sentences: Vec<Range<usize>>,
    pub(super) term_counts: Vec<(String, f32)>,
    pub(super) vectors: OnceLock<Vectors>,
}

pub(super) struct Vectors {
    pub passages: Vec<Quantized>,
    /// The centroid of all passages, followed by those of the sections if there are several.
    pub centroids: Vec<Quantized>,
}

impl Document {
    /// Analyzes a text.
    pub fn new(content: &Content<'_>) -> Self {
        let Content {
            language,
            title,
            text,
            examples,
            keywords,
        } = *content;
        let (all_keywords, all_examples) = (keywords.join("\n"), examples.join("\n"));
        let sentences = sentences(text);
        // The first sentence counts twice, because it usually states the subject.
        let lead = sentences.first().map_or("", |range| &text[range.clone()]);
        let mut counts = BTreeMap::<String, f32>::new();
        for (part, weight) in [
            (title, TITLE_WEIGHT),
            (all_keywords.as_str(), TITLE_WEIGHT),
            (all_examples.as_str(), 1.0),
            (lead, 1.0),
            (text, 1.0),
        ] {
            for term in terms(part, language) {
                *counts.entry(term).or_default() += weight;
            }
        }
        Self {
            language: language.to_owned(),
            text: text.to_owned(),
            headings: [[title.to_owned()].as_slice(), examples, keywords].concat(),
            sentences,
            term_counts: counts.into_iter().collect(),
            vectors: OnceLock::new(),
        }
    }

    /// Returns the language code.
    pub fn language(&self) -> &str {
        &self.language
    }

    /// Returns the texts to embed: the title, and each example, keyword and sentence.
    pub fn passages(&self) -> Vec<String> {
        let sentences = self.sentences.iter().map(|range| self.text[range.clone()].to_owned());
        self.headings.iter().cloned().chain(sentences).collect()
    }

    pub(super) fn passage_count(&self) -> usize {
        self.headings.len() + self.sentences.len()
    }

    /// Returns whether the document has its vectors.
    pub fn is_embedded(&self) -> bool {
        self.vectors.get().is_some()
    }

    /// Stores the embeddings of [`Self::passages`], unless the document already has them.
    ///
    /// # Panics
    /// Panics if there is not exactly one vector per passage.
    pub fn set_vectors(&self, passages: Vec<Quantized>) {
        assert_eq!(passages.len(), self.passage_count());
        let mut centroids = vec![Quantized::centroid(&passages)];
        let sections = passages.len().div_ceil(SECTION_PASSAGES);
        if sections > 1 {
            centroids.extend(
                passages
                    .chunks(passages.len().div_ceil(sections))
                    .map(Quantized::centroid),
            );
        }
        self.vectors.get_or_init(|| Vectors { passages, centroids });
    }

    /// Returns the position of the sentence that is most similar to a question.
    pub(super) fn best_sentence(&self, question: &str, embedding: Option<&Quantized>) -> usize {
        let scores: Vec<f32> = match embedding.zip(self.vectors.get()) {
            Some((embedding, vectors)) => vectors.passages[self.headings.len()..]
                .iter()
                .map(|sentence| sentence.cosine(embedding))
                .collect(),
            None => self.keyword_scores(question),
        };
        (0..scores.len())
            .rev()
            .max_by(|a, b| scores[*a].total_cmp(&scores[*b]))
            .unwrap_or(0)
    }

    /// Scores each sentence by the question's terms in it. Terms that occur all over the text count little.
    fn keyword_scores(&self, question: &str) -> Vec<f32> {
        let mut wanted = Vec::new();
        for (term, weight) in weighted_terms(question, &self.language) {
            if let Ok(found) = self.term_counts.binary_search_by(|(known, _)| known.cmp(&term)) {
                wanted.push((term, weight / self.term_counts[found].1));
            }
        }
        let score = |range: &Range<usize>| -> f32 {
            // Looking for stems as substrings is approximate, but far cheaper than tokenizing the text again.
            let sentence: String = self.text[range.clone()]
                .to_lowercase()
                .chars()
                .map(to_hiragana)
                .collect();
            wanted
                .iter()
                .filter(|(term, _)| sentence.contains(term.as_str()))
                .map(|(_, weight)| weight)
                .sum()
        };
        self.sentences.iter().map(score).collect()
    }

    /// Returns up to `max_bytes` of the text around a sentence, in whole sentences if possible.
    pub fn excerpt(&self, sentence: usize, max_bytes: usize) -> &str {
        let Some(Range { mut start, mut end }) = self.sentences.get(sentence).cloned() else {
            return "";
        };
        // An answer usually follows the heading or question that matched, so most of the room goes to what follows.
        let before = (max_bytes / 4).max(max_bytes.saturating_sub(self.text.len() - start));
        if let Some(first) = self.sentences.iter().find(|range| range.start + before >= start) {
            start = first.start;
        }
        if let Some(last) = self.sentences[sentence..]
            .iter()
            .rfind(|range| range.end <= start + max_bytes)
        {
            end = last.end;
        }
        &self.text[start..end.min(self.text.floor_char_boundary(start + max_bytes))]
    }
}

/// Splits text at sentence boundaries (Unicode Standard Annex 29), line breaks and vertical bars.
fn sentences(text: &str) -> Vec<Range<usize>> {
    let is_padding = |character: char| character == '|' || character.is_whitespace();
    let (mut ranges, mut offset) = (Vec::new(), 0);
    for mut rest in text.split_inclusive('|').flat_map(|cell| cell.split_sentence_bounds()) {
        while !rest.is_empty() {
            let (piece, remainder) = rest.split_at(rest.floor_char_boundary(SENTENCE_MAX_BYTES));
            if piece.contains(char::is_alphanumeric) {
                let start = offset + piece.len() - piece.trim_start_matches(is_padding).len();
                ranges.push(start..offset + piece.trim_end_matches(is_padding).len());
            }
            (rest, offset) = (remainder, offset + piece.len());
        }
    }
    let groups = ranges.chunks(ranges.len().div_ceil(SENTENCES_MAX).max(1));
    groups.map(|group| group[0].start..group[group.len() - 1].end).collect()
}
