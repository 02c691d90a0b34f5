//! Interprets a customer's reply to a flow's question.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use engine::AppState;
use jiff::civil::Date;
use knowledge::embeddings::{self, Priority};
use nlu::choice::{self, Choice};
use nlu::normalize::{splits_word, standard_width};
use nlu::reply::{has_negation, has_topic};
use policy::language::{folded, pick};
use policy::resources::{FlowAnswerType, FlowAsk, FlowChoose, FlowOption};
use regex::Regex;
use serde_json::{Value, json};

use crate::bots::talk::BotTurn;

/// The cosine similarity that a reply needs to select an option by meaning, and its lead over every other option.
const SIMILARITY_MIN: f32 = 0.35;
const LEAD_MIN: f32 = 0.1;
/// The number of an option's wordings that are embedded for one reply.
const WORDINGS_MAX: usize = 5;

static EMAIL: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"[a-z0-9._%+'-]+@[a-z0-9-]+(\.[a-z0-9-]+)+").expect("a valid pattern"));
static PHONE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"\+?[0-9][0-9 ()./ー−-]{5,}[0-9]").expect("a valid pattern"));

/// Returns the match of `pattern`, unless there are several different ones. Matches inside a word are ignored.
fn only_match<'a>(pattern: &Regex, text: &'a str) -> Option<&'a str> {
    let whole = pattern
        .find_iter(text)
        .filter(|found| !splits_word(text, found.start()) && !splits_word(text, found.end()));
    let mut matches: BTreeSet<&str> = whole.map(|found| found.as_str()).collect();
    matches.pop_first().filter(|_| matches.is_empty())
}

/// Extracts an answer of the expected type. Returns `None` if it is missing, invalid or ambiguous.
pub(super) fn extract(ask: &FlowAsk, message: &str, language: &str, today: Date) -> Option<Value> {
    let text = match ask.pattern {
        Some(_) => only_match(&ask.regex()?, &standard_width(message))?.to_owned(),
        None => message.trim().to_owned(),
    };
    match ask.r#type {
        FlowAnswerType::Text => (!text.is_empty()).then(|| json!(text)),
        FlowAnswerType::Email => only_match(&EMAIL, &folded(&text)).map(Value::from),
        FlowAnswerType::Tel => {
            let number = only_match(&PHONE, &folded(&text))?.replace(|c: char| c != '+' && !c.is_ascii_digit(), "");
            (7..=15)
                .contains(&number.trim_start_matches('+').len())
                .then(|| json!(number))
        }
        FlowAnswerType::Number => nlu::number::find(&text, language).map(Value::from),
        FlowAnswerType::Date => {
            let context = nlu::date::Context {
                today,
                language,
                past: ask.past,
            };
            nlu::date::find(&text, context).map(|date| json!(date.to_string()))
        }
    }
}

fn choices<'a>(choose: &'a FlowChoose, language: &str) -> Vec<Choice<'a>> {
    let choice = |option: &'a FlowOption| {
        let mut wordings = vec![pick(&option.label, language).unwrap_or(&option.value)];
        wordings.extend(
            option
                .label
                .values()
                .chain(&option.examples)
                .chain([&option.value])
                .map(String::as_str),
        );
        Choice {
            wordings,
            polarity: option.helpful,
        }
    };
    choose.options.iter().map(choice).collect()
}

/// Returns whether the reply is exactly an option, as when the customer selects its button.
pub(super) fn repeats_option(choose: &FlowChoose, turn: &BotTurn) -> bool {
    choice::exact(&choices(choose, &turn.language), &turn.text()).is_some()
}

/// Returns the option that the customer's new messages select.
pub(super) async fn selected<'a>(state: &AppState, choose: &'a FlowChoose, turn: &BotTurn) -> Option<&'a FlowOption> {
    let (choices, text) = (choices(choose, &turn.language), turn.text());
    // Only the last of several messages counts on its own. An earlier "thanks" may lead up to a new question.
    let by_rules = choice::select(&choices, &text, &turn.language)
        .or_else(|| choice::select(&choices, turn.messages.get(1..)?.last()?, &turn.language))
        .or_else(|| {
            turn.messages
                .iter()
                .rev()
                .find_map(|message| choice::exact(&choices, message))
                .filter(|_| choose.on_other.is_none())
        });
    let index = match by_rules {
        Some(index) => index,
        None => by_meaning(state, turn, &choices).await?,
    };
    choose.options.get(index)
}

/// Compares the reply with the options through the embedding model, if there is one. Embeddings miss negation and
/// quantities, so they never decide about those.
async fn by_meaning(state: &AppState, turn: &BotTurn, choices: &[Choice<'_>]) -> Option<usize> {
    embeddings::model_name(state)?;
    let text = turn.text();
    let is_delicate = |choice: &Choice<'_>| {
        choice.means().is_some() || nlu::number::find(choice.wordings[0], &turn.language).is_some()
    };
    if has_negation(&text)
        || !has_topic(&text)
        || choices.iter().any(is_delicate)
        || choice::mentions_option(choices, &text, &turn.language)
    {
        return None;
    }
    let (mut texts, mut owners) = (vec![text], Vec::new());
    for (index, choice) in choices.iter().enumerate() {
        for wording in BTreeSet::from_iter(choice.wordings.iter().take(WORDINGS_MAX).copied()) {
            texts.push(wording.to_owned());
            owners.push(index);
        }
    }
    // If the model is unavailable, the bot asks again.
    let vectors = embeddings::embed(state, turn.tenant, texts, Priority::Interactive)
        .await
        .ok()??;
    let (reply, wordings) = vectors.split_first()?;
    let scores: Vec<(usize, f32)> = owners
        .into_iter()
        .zip(wordings.iter().map(|wording| nlu::vector::dot(reply, wording)))
        .collect();
    let (best, top) = scores.iter().copied().max_by(|a, b| a.1.total_cmp(&b.1))?;
    let leads = scores
        .iter()
        .all(|(index, score)| *index == best || top - score >= LEAD_MIN);
    (top >= SIMILARITY_MIN && leads).then_some(best)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_are_extracted_and_validated() {
        for (kind, text, answer) in [
            ("email", "it's Ann@Example.org.", json!("ann@example.org")),
            ("email", "ａｎｎ＠ｅｘａｍｐｌｅ．ｊｐです", json!("ann@example.jp")),
            ("email", "ann@example", Value::Null),
            ("email", "müller@example.de", Value::Null),
            ("tel", "０９０ー１２３４ー５６７８", json!("09012345678")),
            ("tel", "12345", Value::Null),
            ("number", "about 1,200 people", json!(1200)),
            ("number", "3 or 4", Value::Null),
            ("number", "20人です", json!(20)),
            ("date", "2027年1月31日に", json!("2027-01-31")),
            ("date", "2027-02-30", Value::Null),
            ("text", "  ", Value::Null),
        ] {
            let ask: FlowAsk = serde_json::from_value(json!({"save_to": "x", "type": kind})).unwrap();
            assert_eq!(
                extract(&ask, text, "en", jiff::civil::date(2027, 1, 1)).unwrap_or_default(),
                answer,
                "{text}"
            );
        }
    }

    #[test]
    fn pattern_ignores_partial_matches() {
        let pattern = Regex::new("[0-9]{5,12}").unwrap();
        for (text, order) in [
            ("注文48213です", Some("48213")),
            ("#48213, by ann19850@example.org", Some("48213")),
            ("19850@example.org", None),
            ("1234567890123456", None),
        ] {
            assert_eq!(only_match(&pattern, text), order, "{text}");
        }
    }
}
