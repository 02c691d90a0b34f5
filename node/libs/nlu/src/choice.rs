//! Matches a typed reply to one of a question's options.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;

use crate::lexicon::clauses;
use crate::normalize::{fold, is_cjk, is_hiragana};
use crate::number::{self, with_digits};
use crate::reply::{has_negation, is_function_word, is_negated, yes_or_no};

/// A reply that names an option by its position, after its numbers are converted to digits.
static POSITION: LazyLock<Regex> = LazyLock::new(|| {
    let before = "(?:(?:ill|id|i|take|like|want|choose|pick|the|option|number|第) )*";
    let after = "(?: (?:one|option|please|thanks|[番目个個번願ぁ-ゖ]))*";
    Regex::new(&format!(
        "^{before}([0-9]+|last|最 後|最 初)(?:(?:st|nd|rd|th)(?: 1)?)?{after}$"
    ))
    .expect("a valid pattern")
});

/// An option of a question.
#[derive(Clone, Debug, Default)]
pub struct Choice<'a> {
    /// The texts that stand for the option. The first is the label that the customer saw.
    pub wordings: Vec<&'a str>,
    /// Whether the option means yes or no. If `None`, this is inferred from the wordings.
    pub polarity: Option<bool>,
}

impl Choice<'_> {
    /// Returns whether the option means yes or no, if it does.
    pub fn means(&self) -> Option<bool> {
        self.polarity.or_else(|| {
            self.wordings
                .iter()
                .find_map(|wording| crate::reply::leading_answer(wording))
        })
    }
}

/// Returns the index of the option that `reply` repeats, ignoring case and final punctuation. Labels take precedence.
pub fn exact(choices: &[Choice<'_>], reply: &str) -> Option<usize> {
    let plain = |text: &str| fold(text).trim().trim_end_matches(['.', '!', '。']).to_owned();
    let reply = plain(reply);
    let among = |count| {
        choices
            .iter()
            .position(|choice| choice.wordings.iter().take(count).any(|text| plain(text) == reply))
    };
    among(1).or_else(|| among(usize::MAX))
}

/// Returns the index of the option that `reply` selects, or `None` if it selects none or several.
///
/// A reply selects an option by repeating it, by its number or position, by meaning yes or no, or by using words that
/// only this option has.
pub fn select(choices: &[Choice<'_>], reply: &str, language: &str) -> Option<usize> {
    if let Some(index) = exact(choices, reply) {
        return Some(index);
    }
    // On a scale, "two" is the option labeled 2 and not the second option.
    if choices.iter().all(|choice| {
        choice
            .wordings
            .first()
            .is_some_and(|label| label.parse::<i64>().is_ok())
    }) {
        let score = reply.split("out of").next()?.split('/').next()?;
        return exact(choices, &number::find(score, language)?.to_string()).filter(|_| !has_negation(reply));
    }
    by_position(choices.len(), reply, language)
        .or_else(|| by_keywords(choices, reply, language))
        .or_else(|| {
            let answer = yes_or_no(reply)?;
            only((0..choices.len()).filter(|index| choices[*index].means() == Some(answer)))
        })
}

fn only(mut indexes: impl Iterator<Item = usize>) -> Option<usize> {
    indexes.next().filter(|_| indexes.next().is_none())
}

fn by_position(count: usize, reply: &str, language: &str) -> Option<usize> {
    let reply = with_digits(
        &fold(reply).replace("last one", "last").replace("second one", "2nd"),
        language,
    );
    let reply = clauses(&reply).concat().join(" ");
    let position = match &POSITION.captures(&reply)?[1] {
        "last" | "最 後" => count,
        "最 初" => 1,
        digits => digits.parse().ok()?,
    };
    position.checked_sub(1).filter(|index| *index < count)
}

/// A content word or a pair of CJK characters, and whether its clause is negated.
type Keyword = (String, bool);

/// Returns the keywords of `text` in order.
fn keywords(text: &str, language: &str) -> Vec<Keyword> {
    let rejections = [
        "anything but",
        "instead of",
        "rather than",
        "except",
        "hate to",
        "without",
        "avoid",
    ];
    let text = rejections
        .iter()
        .fold(with_digits(&fold(text), language), |text, phrase| {
            number::replace_phrase(&text, phrase, ", not")
        });
    let text = ["ではなく", "じゃなく", "以外"]
        .iter()
        .fold(text.replace(" but ", ","), |text, phrase| text.replace(phrase, "ない,"));
    let is_character = |token: &String| token.starts_with(|c| is_cjk(c) && !is_hiragana(c));
    let mut keywords = Vec::new();
    for clause in clauses(&text) {
        let negated = is_negated(&clause);
        let words = clause
            .iter()
            .filter(|token| !token.starts_with(is_cjk) && !is_function_word(token));
        keywords.extend(words.map(|word| (word.clone(), negated)));
        for run in clause.split(|token| !is_character(token)).filter(|run| !run.is_empty()) {
            keywords.extend(run.windows(run.len().min(2)).map(|pair| (pair.concat(), negated)));
        }
    }
    keywords
}

/// Returns whether two words differ at most by an ending or a typo.
fn is_similar(a: &str, b: &str) -> bool {
    let shorter = a.chars().count().min(b.chars().count());
    let is_inflected = shorter >= 4 && a.len().abs_diff(b.len()) <= 3 && (a.starts_with(b) || b.starts_with(a));
    let is_typo = || shorter >= 6 && a.chars().next() == b.chars().next() && strsim::osa_distance(a, b) == 1;
    a == b || (!a.starts_with(char::is_numeric) && (is_inflected || is_typo()))
}

/// Returns whether `reply` shares a word with any option. If [`select`] still finds none, the reply is ambiguous or
/// contradicts that option.
pub fn mentions_option(choices: &[Choice<'_>], reply: &str, language: &str) -> bool {
    let used = keywords(reply, language);
    let mut known = choices
        .iter()
        .flat_map(|choice| &choice.wordings)
        .flat_map(|text| keywords(text, language));
    known.any(|(word, _)| used.iter().any(|(other, _)| is_similar(&word, other)))
}

/// Returns whether `word` is the first keyword of a wording, or of one of the alternatives in it.
fn is_head(choice: &Choice<'_>, word: &str, language: &str) -> bool {
    let parts = choice
        .wordings
        .iter()
        .flat_map(|text| text.split([',', '&', '/', '・', '、']));
    let mut parts = parts
        .flat_map(|text| text.split(" and "))
        .flat_map(|text| text.split(" or "));
    parts.any(|part| {
        // Japanese and Korean put the head last.
        let keywords = keywords(part, language);
        let head = if word.starts_with(is_cjk) {
            keywords.last()
        } else {
            keywords.first()
        };
        head.is_some_and(|(head, _)| is_similar(head, word))
    })
}

fn by_keywords(choices: &[Choice<'_>], reply: &str, language: &str) -> Option<usize> {
    let vocabulary = |choice: &Choice<'_>| -> BTreeSet<Keyword> {
        // A new question may share a word with "Yes, cancel my order" without agreeing to it.
        let wordings = if choice.means().is_some() {
            &[]
        } else {
            &choice.wordings[..]
        };
        wordings.iter().flat_map(|text| keywords(text, language)).collect()
    };
    let vocabularies: Vec<_> = choices.iter().map(vocabulary).collect();
    let used = keywords(reply, language);
    let owners = used.iter().filter_map(|(word, negated)| {
        let matches = |(other, other_negated): &Keyword| negated == other_negated && is_similar(word, other);
        only((0..choices.len()).filter(|index| vocabularies[*index].iter().any(matches)))
    });
    let index = only(owners.collect::<BTreeSet<_>>().into_iter())?;
    // One secondary word is not enough next to others: "keep my membership" is not "Cancel membership".
    let shared: Vec<_> = used
        .iter()
        .filter(|(word, _)| vocabularies[index].iter().any(|(other, _)| is_similar(word, other)))
        .collect();
    if matches!(shared[..], [(word, _)] if used.len() > 1 && !is_head(&choices[index], word, language)) {
        return None;
    }
    // "In six months" shares a word with "Within three months", but contradicts it.
    let is_number = |keyword: &&Keyword| keyword.0.starts_with(|c: char| c.is_ascii_digit());
    let numbers: Vec<_> = vocabularies[index].iter().filter(is_number).collect();
    (numbers.is_empty() || used.iter().filter(is_number).all(|number| numbers.contains(&number))).then_some(index)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_select_options_in_free_wording() {
        let menu = "Track my order|Cancel my order|Billing/invoice";
        for (options, replies, expected) in [
            (
                menu,
                "cancel my order.|2|two|the second one|option 2 please|I'd like it cancelled|cancle",
                Some(1),
            ),
            (
                menu,
                "the last one|it's about my bill|where are my invoices?|not tracking but billing",
                Some(2),
            ),
            (
                menu,
                "|my order|I don't want to cancel|track or cancel|4|0|yes|I bought 2 shirts",
                None,
            ),
            (
                "配送について|返品・交換",
                "返品したいです|2番目でお願いします|配送ではなく交換です",
                Some(1),
            ),
            ("配送について|返品・交換", "返品はしない|料金について", None),
            ("Yes, cancel it|No, keep it", "sure|go ahead", Some(0)),
            ("Yes, cancel it|No, keep it", "what does it cost to cancel?", None),
            (
                "Cancel membership|Broken bike",
                "keep my membership|anything but cancel|I'd hate to cancel|my bike was stolen",
                None,
            ),
            ("Billing|Returns and refunds", "a refund for my shoes", Some(1)),
            ("Wrong size|Broken", "no", None),
            ("0|1|2|3", "two|I'd say 2 stars|2 out of 3", Some(2)),
            ("Within three months|Later", "in the next 3 months", Some(0)),
            ("Within three months|Later", "in six months", None),
        ] {
            let choice = |option: &'static str| Choice {
                wordings: option.split('/').collect(),
                polarity: None,
            };
            let choices: Vec<_> = options.split('|').map(choice).collect();
            for reply in replies.split('|') {
                assert_eq!(select(&choices, reply, "en"), expected, "{reply}");
            }
        }
    }
}
