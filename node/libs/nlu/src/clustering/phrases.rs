//! Finds the whole phrases of a text: noun phrases, and verbs with their objects.
//!
//! As in RAKE (Rose et al., 2010), a phrase is a run of content words between function words, and is never cut short. A
//! run can end with the sentence's verb, as in "my card expired". Word order and the lists in `grammar.txt` reveal that.

use std::collections::HashSet;
use std::ops::Range;
use std::sync::LazyLock;

use super::words::Word;

/// The longest phrase. A longer run is usually a sentence in a language whose function words are unknown.
const WORDS_MAX: usize = 6;
/// The length of two hiragana, which is that of the longest particle between two parts of a phrase.
const PARTICLE_MAX_BYTES: usize = 6;

/// Pairs of a word class and a word.
static GRAMMAR: LazyLock<HashSet<(&str, &str)>> = LazyLock::new(|| {
    let lines = include_str!("grammar.txt").lines();
    let lists = lines.filter_map(|line| line.split_once(": "));
    let pairs = lists.flat_map(|(class, words)| words.split(' ').map(move |word| (class, word)));
    pairs.collect()
});

fn is(class: &str, word: &str) -> bool {
    let grammar: &HashSet<(&str, &str)> = &GRAMMAR;
    grammar.contains(&(class, word))
}

/// Returns whether a word says something about a subject, instead of naming one.
fn is_predicate(word: &str) -> bool {
    let is_past = word.len() > 4 && word.ends_with("ed") && !word.ends_with("eed");
    let is_adverb = word.len() > 6 && word.ends_with("ly") && !word.ends_with("bly");
    let forms = [Some(word), word.strip_suffix('s'), word.strip_suffix("es")];
    is_past || is_adverb || forms.into_iter().flatten().any(|form| is("predicates", form))
}

/// Words that no punctuation or number separates.
struct Clause<'a> {
    text: &'a str,
    words: &'a [Word],
}

impl Clause<'_> {
    /// Returns a word in lowercase, or an empty string after the last one.
    fn word(&self, index: usize) -> &str {
        self.words.get(index).map_or("", |word| word.lowercase.as_str())
    }

    fn is_content(&self, index: usize) -> bool {
        let hyphen_follows = |index: usize| {
            let next = self.words.get(index + 1);
            next.is_some_and(|next| &self.text[self.words[index].range.end..next.range.start] == "-")
        };
        let is_in_compound = hyphen_follows(index) || (index > 0 && hyphen_follows(index - 1));
        is_in_compound || !(self.words[index].terms.is_empty() || is("function", self.word(index)))
    }

    fn runs(&self) -> Vec<Range<usize>> {
        let mut runs: Vec<Range<usize>> = Vec::new();
        for index in (0..self.words.len()).filter(|index| self.is_content(*index)) {
            match runs.last_mut() {
                Some(run) if run.end == index => run.end += 1,
                _ => runs.push(index..index + 1),
            }
        }
        runs
    }

    /// Returns whether the word order shows that a run ends with a verb or an adjective.
    fn ends_with_predicate(&self, run: &Range<usize>) -> bool {
        let has_determiner = run.start > 0 && is("determiners", self.word(run.start - 1));
        let (last, next) = (self.word(run.end - 1), self.word(run.end));
        // "The form rejects my address"
        if last.ends_with('s') && (is("determiners", next) || is("degree", next) || next == "like") && next != "that" {
            return has_determiner || run.start == 0;
        }
        let Some(before) = run.start.checked_sub(1 + usize::from(has_determiner)) else {
            return false;
        };
        if is("do", self.word(before)) {
            // "When does the sale begin?"
            let is_question = before == 0 || (0..before).any(|index| is("question_words", self.word(index)));
            return is_question && !is("stop_verbs", next);
        }
        // "Is the wool organic?"
        let is_question = before == 0 || self.word(before - 1) == "why";
        is("be", self.word(before)) && is_question && next.is_empty()
    }

    /// Returns the end of a run without its predicate, or with the ending that its last word needs.
    fn end_of(&self, run: &Range<usize>) -> usize {
        let (last, next) = (self.word(run.end - 1), self.words.get(run.end));
        // A lone kanji is usually a verb's stem, and is unreadable without its ending.
        let is_stem = last.chars().count() == 1 && next.is_some_and(|next| next.is_hiragana);
        if is_stem || (run.len() == 1 && is("particle_verbs", last) && is("particles", self.word(run.end))) {
            return run.end + 1;
        }
        // "My kettle leaks water"
        let is_verb = |index: &usize| {
            self.word(*index)
                .strip_suffix('s')
                .is_some_and(|stem| is("predicates", stem))
        };
        let verb = (run.start + 1..run.end).find(is_verb);
        let mut end = run.end - usize::from(run.len() > 1 && self.ends_with_predicate(run));
        end = end.min(verb.unwrap_or(end));
        while end > run.start && is_predicate(self.word(end - 1)) {
            end -= 1;
        }
        end
    }

    /// Returns whether a run names no subject: an adjective as in "too small", or a reference as in "order number 42".
    fn is_aside(&self, run: &Range<usize>) -> bool {
        let is_adjective = run.len() == 1 && run.start > 0 && is("degree", self.word(run.start - 1));
        let rest = &self.text[self.words[run.end - 1].range.end..];
        let value = rest.strip_prefix(" is").unwrap_or(rest);
        let has_value = value
            .trim_start_matches([' ', ':', '#', 'は'])
            .starts_with(char::is_numeric);
        let last = self.word(run.end - 1);
        is_adjective || (has_value && (is("references", last) || last.ends_with("番号")))
    }

    fn starts_with_verb(&self, run: &Range<usize>) -> bool {
        run.start > 0 && is("before_verb", self.word(run.start - 1))
    }

    /// Returns whether a run and the one that starts at `next` form a phrase.
    fn joins(&self, run: &Range<usize>, next: usize) -> bool {
        let link = &self.words[run.end];
        let is_verb = run.len() == 1 && (run.start == 0 || self.starts_with_verb(run));
        run.end + 1 == next
            && ((link.is_hiragana && link.range.len() <= PARTICLE_MAX_BYTES)
                || link.lowercase == "of"
                || (is_verb && is("determiners", &link.lowercase)))
    }

    fn phrases(&self) -> Vec<Range<usize>> {
        let (runs, mut found) = (self.runs(), Vec::new());
        for (index, run) in runs.iter().enumerate() {
            let end = self.end_of(run);
            if end == run.start || self.is_aside(run) {
                continue;
            }
            if index > 0 && self.joins(&runs[index - 1], run.start) {
                found.push(runs[index - 1].start..end);
            }
            found.push(run.start..end);
            // The object without its verb.
            if self.starts_with_verb(run) && run.start + 1 < end.min(run.end) {
                found.push(run.start + 1..end);
            }
        }
        found
    }
}

/// Returns the words of each whole phrase of a text, in order. Phrases can overlap.
pub(super) fn whole_phrases<'a>(text: &'a str, words: &'a [Word]) -> Vec<&'a [Word]> {
    let clauses = words.chunk_by(|a, b| matches!(&text[a.range.end..b.range.start], "" | " " | "-"));
    let phrases = clauses.flat_map(|words| {
        let ranges = Clause { text, words }.phrases();
        ranges.into_iter().map(move |range| &words[range])
    });
    phrases.filter(|phrase| phrase.len() <= WORDS_MAX).collect()
}
