//! Search in a tenant's articles: BM25 over words, and over pairs of characters where a script has no spaces. So Japanese needs no dictionary. A
//! word of a question also finds those with another ending or a typing error, which count less.
//!
//! It is in memory and made of the resources, which are the truth. It knows no synonyms: those are an article's `keywords`.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use utoipa::ToSchema;

use crate::language::{detect, folded, is_han, is_stop_word, is_unspaced, strip_diacritics};
use crate::resources::Article;

/// Of a question, so much is read.
const QUESTION_MAX_BYTES: usize = 1_000;
/// Longer words are not compared with others letter by letter.
const WORD_MAX_BYTES: usize = 40;
/// BM25's usual parameters.
const K1: f64 = 1.2;
const B: f64 = 0.75;
/// A word of the title or the keywords counts as so many of the text.
const TITLE_WEIGHT: f64 = 3.0;
/// An article is an answer when it has this share of what the question is about …
const SHARE_MIN: f64 = 0.3;
/// … of which a long question has no more than so many words' worth.
const WORDS_MAX: f64 = 6.0;

/// An article that answers a question, in one language.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ArticleHit {
    /// The name of its resource.
    pub name: String,
    /// Of this title and text.
    pub language: String,
    /// Its heading.
    pub title: String,
    /// What it says.
    pub text: String,
    /// It is for staff alone.
    pub internal: bool,
}

/// All articles of a tenant, ready to be searched.
#[derive(Debug, Default)]
pub struct Index {
    /// Each language of each article, with its length in terms.
    texts: Vec<(ArticleHit, f64)>,
    /// Term → in which texts, and how often.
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

/// With how much each says of what the text is about, where a word says 1.
fn terms(text: &str, language: &str) -> Vec<(String, f64)> {
    let text = strip_diacritics(&folded(text));
    let words = text.split(|c: char| !c.is_alphanumeric() || is_unspaced(c));
    let words = words.filter(|word| !word.is_empty() && !is_stop_word(language, word));
    let mut terms: Vec<_> = words.map(|word| (word.to_owned(), 1.0)).collect();
    for run in text.split(|c| !is_unspaced(c)) {
        let run: Vec<char> = run.chars().collect();
        terms.extend(run.iter().filter(|c| is_han(**c)).map(|c| (c.to_string(), 0.25)));
        for pair in run.windows(2) {
            // Hiragana are mostly grammar.
            let weight = [0.5, 0.1, 0.03][pair.iter().filter(|c| is_hiragana(c)).count()];
            terms.push((pair.iter().map(as_hiragana).collect(), weight));
        }
    }
    terms
}

/// How much a word of an article counts for another word of a question.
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
    /// The texts that have a term or one like it: how alike, and how often.
    fn having(&self, term: &str) -> BTreeMap<usize, (f64, f64)> {
        let mut alike: Vec<_> = self.terms.get(term).map(|texts| (1.0, texts)).into_iter().collect();
        let is_word = term.len() <= WORD_MAX_BYTES && term.chars().all(|c| c.is_alphabetic() && !is_unspaced(c));
        // The first letter is seldom mistyped, and spares comparing with all the others.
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

    /// The best first; none when nothing answers it. `language` is the reader's, for questions that do not show theirs.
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
                // A word that is the subject of few articles is not drowned by a long question around it.
                let is_subject = *weight >= 0.5 && is_rare && count >= TITLE_WEIGHT * likeness;
                *share += weight * likeness * if is_subject { 2.2 } else { 1.0 };
            }
        }
        let enough = SHARE_MIN * asked.values().sum::<f64>().min(WORDS_MAX);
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

    /// The scores are those in docs/administrators/knowledge-base.md.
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
        // Of 66 with an answer: it is the first, it is among three. Of 10 without: nothing is found.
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
