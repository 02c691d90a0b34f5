//! Full-text search of a tenant's knowledge base.
//!
//! Articles are ranked with Okapi BM25. Terms are words, or character bigrams in scripts without spaces, so Japanese
//! needs no dictionary. A query word also matches inflected and misspelled forms, with a lower weight.
//!
//! The index is held in memory and built from the `article` resources. There is no thesaurus, so synonyms belong in an
//! article's `keywords`.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use utoipa::ToSchema;

use crate::language::{detect, folded, is_han, is_stop_word, is_unspaced, strip_diacritics};
use crate::resources::Article;

/// The length in bytes to which search queries are truncated.
const QUESTION_MAX_BYTES: usize = 1_000;
/// The maximum length in bytes of a word that is matched fuzzily.
const WORD_MAX_BYTES: usize = 40;
/// The BM25 parameter `k1`, which limits how much repeating a term raises an article's score. This is the customary
/// value.
const K1: f64 = 1.2;
/// The BM25 parameter `b`, which controls how much long articles are penalized. This is the customary value.
const B: f64 = 0.75;
/// The weight of a term in the title or keywords, relative to a term in the body.
const TITLE_WEIGHT: f64 = 3.0;
/// The minimum fraction of a search query, measured by term weight, that an article must match to appear in the
/// results.
const SHARE_MIN: f64 = 0.3;
/// The cap on a search query's total term weight when computing the fraction that an article matches. Without it, long
/// queries would rarely reach `SHARE_MIN`.
const QUERY_WEIGHT_MAX: f64 = 6.0;

/// A knowledge base article that matches a search, in one of its languages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ArticleHit {
    /// The name of the article resource.
    pub name: String,
    /// The language code of `title` and `text`.
    pub language: String,
    /// The article's title in this language.
    pub title: String,
    /// The article's body, as plain text.
    pub text: String,
    /// Whether the article is visible only to staff.
    pub internal: bool,
}

/// An in-memory search index of a tenant's knowledge base articles.
#[derive(Debug, Default)]
pub struct Index {
    /// One entry per article and language, with its length in weighted terms.
    texts: Vec<(ArticleHit, f64)>,
    /// The inverted index. It maps each term to the articles that contain it, as
    /// `(index in texts, weighted term frequency)`.
    terms: BTreeMap<String, Vec<(usize, f64)>>,
}

fn is_hiragana(c: &char) -> bool {
    ('ぁ'..='ゖ').contains(c)
}

fn as_hiragana(c: &char) -> char {
    match c {
        'ァ'..='ヶ' => char::from_u32(u32::from(*c) - 0x60).unwrap_or(*c),
        _ => *c,
    }
}

/// Splits `text` into search terms with their weights. A whole word has weight 1, and CJK characters and bigrams have
/// less.
fn terms(text: &str, language: &str) -> Vec<(String, f64)> {
    let text = strip_diacritics(&folded(text));
    let words = text.split(|c: char| !c.is_alphanumeric() || is_unspaced(c));
    let words = words.filter(|word| !word.is_empty() && !is_stop_word(language, word));
    let mut terms: Vec<_> = words.map(|word| (word.to_owned(), 1.0)).collect();
    for run in text.split(|c| !is_unspaced(c)) {
        let run: Vec<char> = run.chars().collect();
        terms.extend(run.iter().filter(|c| is_han(**c)).map(|c| (c.to_string(), 0.25)));
        for pair in run.windows(2) {
            // Hiragana mostly spell grammatical particles and endings, so they weigh less.
            let weight = [0.5, 0.1, 0.03][pair.iter().filter(|c| is_hiragana(c)).count()];
            terms.push((pair.iter().map(as_hiragana).collect(), weight));
        }
    }
    terms
}

/// Scores a fuzzy match between the query word `asked` and the indexed word `known`. Returns 0.85 for a shared stem,
/// 0.7 for a likely typo, or `None` if the words are unrelated.
fn similarity(asked: &str, known: &str) -> Option<f64> {
    let (one, other) = (asked.chars().count(), known.chars().count());
    let (short, long) = (one.min(other), one.max(other));
    let same = asked.chars().zip(known.chars()).take_while(|(a, b)| a == b).count();
    let has_ending = |word: &str| {
        ["s", "e", "ed", "es", "ing", "ment"]
            .iter()
            .any(|end| word.get(same..) == Some(end))
    };
    let same_stem = match same {
        0..3 => false,
        3 => [asked, known].iter().all(|word| word.len() == 3 || has_ending(word)),
        _ => short - same <= (same - 3).min(3) && long - same <= same.min(6),
    };
    if same_stem {
        return Some(0.85);
    }
    let errors = usize::from(short >= 4 && long >= 5) + usize::from(short >= 8);
    let is_near = |known| strsim::osa_distance(asked, known) <= errors;
    (long - short <= errors + 1 && (is_near(known) || known.strip_suffix('s').is_some_and(is_near))).then_some(0.7)
}

impl FromIterator<(String, Article)> for Index {
    fn from_iter<T: IntoIterator<Item = (String, Article)>>(articles: T) -> Self {
        let mut index = Self::default();
        for (name, article) in articles {
            let keywords = article.keywords.join(" ");
            for ((language, title), text) in article.title.into_iter().zip(article.text.into_values()) {
                let mut counts: BTreeMap<String, f64> = BTreeMap::new();
                let mut length = 1.0;
                for (part, times) in [(&title, TITLE_WEIGHT), (&keywords, TITLE_WEIGHT), (&text, 1.0)] {
                    for (term, weight) in terms(part, &language) {
                        *counts.entry(term).or_default() += times;
                        length += weight;
                    }
                }
                for (term, count) in counts {
                    index.terms.entry(term).or_default().push((index.texts.len(), count));
                }
                let (name, internal) = (name.clone(), article.internal);
                index.texts.push((
                    ArticleHit {
                        name,
                        language,
                        title,
                        text,
                        internal,
                    },
                    length,
                ));
            }
        }
        index
    }
}

impl Index {
    /// Finds the article texts that contain `term` or a similar word, such as a misspelling.
    ///
    /// The result is keyed by index into `texts`. Each value holds the similarity of the closest word and the number of
    /// occurrences, weighted by similarity.
    fn having(&self, term: &str) -> BTreeMap<usize, (f64, f64)> {
        let mut alike: Vec<_> = self.terms.get(term).map(|texts| (1.0, texts)).into_iter().collect();
        let is_word = term.len() <= WORD_MAX_BYTES && term.chars().all(|c| c.is_alphabetic() && !is_unspaced(c));
        // The first letter is rarely mistyped, so only terms that share it are compared.
        if let Some(first) = term.chars().next().filter(|_| is_word) {
            let near = self
                .terms
                .range(first.to_string()..)
                .take_while(|(known, _)| known.starts_with(first));
            let others = near.filter(|(known, _)| *known != term);
            alike.extend(others.filter_map(|(known, texts)| Some((similarity(term, known)?, texts))));
        }
        let mut having: BTreeMap<usize, (f64, f64)> = BTreeMap::new();
        for (likeness, texts) in alike {
            for (text, count) in texts {
                let (best, all) = having.entry(*text).or_default();
                (*best, *all) = (best.max(likeness), *all + count * likeness);
            }
        }
        having
    }

    /// Returns up to `limit` articles that match `question`, best match first.
    ///
    /// Articles in the question's language rank higher. `language` is used if that language cannot be detected.
    /// Staff-only articles are included if `internal` is true.
    pub fn search(&self, question: &str, language: &str, internal: bool, limit: usize) -> Vec<ArticleHit> {
        let question = &question[..question.floor_char_boundary(QUESTION_MAX_BYTES)];
        let language = detect(question).unwrap_or(language);
        let asked: BTreeMap<String, f64> = terms(question, language).into_iter().collect();
        let all = self.texts.len() as f64;
        let usual_length = self.texts.iter().map(|(_, length)| length).sum::<f64>() / all;
        let mut scores: BTreeMap<usize, (f64, f64)> = BTreeMap::new();
        for (term, weight) in &asked {
            let having = self.having(term);
            let rarity = ((all + 1.0) / (having.len() as f64 + 0.5)).ln();
            let is_rare = having.len() <= (self.texts.len() / 10).max(3);
            for (at, (likeness, count)) in having {
                let (text, length) = &self.texts[at];
                let often = count * (K1 + 1.0) / (count + K1 * (1.0 - B + B * length / usual_length));
                let readable = if text.language == language { 1.0 } else { 0.5 };
                let (score, share) = scores.entry(at).or_default();
                *score += weight * likeness * rarity * often * readable;
                // Boost terms that are central to only a few articles, so that a long query does not dilute them.
                let is_subject = *weight >= 0.5 && is_rare && count >= TITLE_WEIGHT * likeness;
                *share += weight * likeness * if is_subject { 2.2 } else { 1.0 };
            }
        }
        let enough = SHARE_MIN * asked.values().sum::<f64>().min(QUERY_WEIGHT_MAX);
        let mut best: Vec<_> = scores.into_iter().filter(|(_, (_, share))| *share >= enough).collect();
        best.sort_by(|(_, (one, _)), (_, (other, _))| other.total_cmp(one));
        let mut seen = BTreeSet::new();
        let found = best.into_iter().map(|(at, _)| &self.texts[at].0);
        let found = found.filter(|text| (internal || !text.internal) && seen.insert(text.name.clone()));
        found.take(limit).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks how often knowledge base search finds the right article for a set of sample questions. The expected
    /// scores are published in docs/administrators/knowledge-base.md.
    #[test]
    fn questions_with_known_answers() {
        let mut file: BTreeMap<String, Vec<toml::Table>> =
            toml::from_str(include_str!("../../../ops/bots/articles.toml")).unwrap();
        let read = |mut table: toml::Table| {
            (
                table.remove("name").unwrap().try_into().unwrap(),
                table.try_into().unwrap(),
            )
        };
        let index: Index = file.remove("article").unwrap().into_iter().map(read).collect();
        for (question, answer) in [
            ("Google Playで課金した分の返金はいつですか", "refunds"),
            (
                "Good evening, my sister bought a blue teapot last Tuesday and her accountant wants an invoice",
                "invoice",
            ),
        ] {
            assert!(
                index
                    .search(question, "en", false, 3)
                    .iter()
                    .any(|found| found.name == answer),
                "{question}"
            );
        }
        // Scores per language: top-1 hits and top-3 hits of 66 answerable questions, and empty results for 10
        // unanswerable ones.
        let mut scores: BTreeMap<&str, [usize; 3]> = BTreeMap::new();
        let mut missed = Vec::new();
        for line in include_str!("articles/questions.tsv").lines().skip(1) {
            let [language, answer, question] = line.split('\t').collect::<Vec<_>>()[..] else {
                panic!("{line}");
            };
            let found = index.search(question, language, false, 3);
            let place = found.iter().position(|found| found.name == answer);
            let right = [place == Some(0), place.is_some(), answer == "-" && found.is_empty()];
            for (score, right) in scores.entry(language).or_default().iter_mut().zip(right) {
                *score += usize::from(right);
            }
            missed.extend((!right.contains(&true)).then_some(question));
        }
        assert_eq!((scores["en"], scores["ja"]), ([59, 63, 10], [60, 62, 10]), "{missed:?}");
    }
}
