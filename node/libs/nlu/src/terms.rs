//! Turns text into the terms of keyword search, with the tokenizer of the search index.

use std::collections::HashSet;
use std::sync::LazyLock;

use search::text::tokenize;
use tantivy::tokenizer::{Language, RawTokenizer, Stemmer, TextAnalyzer};

use crate::normalize::{is_han, is_hiragana};

/// The weight of a function word. It is not zero, because such words alone tell "who are you" from "how are you".
const STOP_WORD_WEIGHT: f32 = 0.3;
const HAN_WEIGHT: f32 = 0.5;
/// The weight of a pair of characters, by its number of hiragana. Those mostly spell particles and endings.
const PAIR_WEIGHTS: [f32; 3] = [1.0, 0.3, 0.1];

static STOP_WORDS: LazyLock<HashSet<&str>> =
    LazyLock::new(|| include_str!("terms/stop_words.txt").split_whitespace().collect());

/// Returns whether a lowercase word is a function word or a courtesy, which says nothing about the subject.
pub(crate) fn is_stop_word(word: &str) -> bool {
    STOP_WORDS.contains(word)
}

/// Returns the Snowball stems of words. In scripts without spaces, returns pairs of characters and single Han
/// characters, with katakana folded to hiragana.
///
/// ```
/// assert_eq!(nlu::terms::terms("Refunded orders", "en"), ["refund", "order"]);
/// assert_eq!(nlu::terms::terms("返品", "ja"), ["返", "品", "返品"]);
/// ```
pub fn terms(text: &str, language: &str) -> Vec<String> {
    weighted_terms(text, language)
        .into_iter()
        .map(|(term, _)| term)
        .collect()
}

/// Like [`terms`], with a weight of up to 1 for how much each term says about the subject. Document frequencies
/// cannot tell that in a collection of a few articles.
pub(crate) fn weighted_terms(text: &str, language: &str) -> Vec<(String, f32)> {
    let mut stemmer = stemmer(language);
    let (mut terms, mut previous) = (Vec::new(), None::<String>);
    for token in tokenize(text) {
        let before = previous.take();
        if token.is_character() {
            if token.text.starts_with(is_han) {
                terms.push((token.text.clone(), HAN_WEIGHT));
            }
            if let Some(pair) = before.map(|before| before + token.text.as_str()) {
                let weight = PAIR_WEIGHTS[pair.matches(is_hiragana).count().min(2)];
                terms.push((pair.chars().map(to_hiragana).collect(), weight));
            }
            previous = Some(token.text);
        } else if !token.is_break() {
            let weight = if is_stop_word(&token.text) {
                STOP_WORD_WEIGHT
            } else {
                1.0
            };
            let stem = stemmer.as_mut().and_then(|stemmer| stem(stemmer, &token.text));
            terms.push((stem.unwrap_or(token.text), weight));
        }
    }
    terms
}

pub(crate) fn to_hiragana(character: char) -> char {
    match character {
        'ァ'..='ヶ' => char::from_u32(u32::from(character) - 0x60).unwrap_or(character),
        _ => character,
    }
}

/// Returns a language code without its region or script.
pub(crate) fn primary(language: &str) -> &str {
    language.split_once('-').map_or(language, |(primary, _)| primary)
}

fn stem(stemmer: &mut TextAnalyzer, word: &str) -> Option<String> {
    let mut stream = stemmer.token_stream(word);
    stream.next().map(|token| token.text.clone())
}

fn stemmer(language: &str) -> Option<TextAnalyzer> {
    let language = match primary(language) {
        "" | "en" => Language::English,
        "ar" => Language::Arabic,
        "da" => Language::Danish,
        "de" => Language::German,
        "el" => Language::Greek,
        "es" => Language::Spanish,
        "fi" => Language::Finnish,
        "fr" => Language::French,
        "hu" => Language::Hungarian,
        "it" => Language::Italian,
        "nb" | "no" => Language::Norwegian,
        "nl" => Language::Dutch,
        "pt" => Language::Portuguese,
        "ro" => Language::Romanian,
        "ru" => Language::Russian,
        "sv" => Language::Swedish,
        "ta" => Language::Tamil,
        "tr" => Language::Turkish,
        _ => return None,
    };
    Some(
        TextAnalyzer::builder(RawTokenizer::default())
            .filter(Stemmer::new(language))
            .build(),
    )
}
