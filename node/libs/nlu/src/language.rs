//! Language detection for short messages.
//!
//! Japanese, Chinese, Korean, Arabic and Hebrew are recognized by their scripts. Twelve languages in the Latin script are
//! told apart by the n-gram models of `lingua`. N-grams alone are unreliable for a few words, so common words add to
//! their evidence. Routing by the wrong language is worse than routing by none, so uncertain input gives `None`.

use std::collections::{BTreeSet, HashMap};
use std::sync::LazyLock;

use encoding_rs::{BIG5, Encoding, GBK, SHIFT_JIS};
use lingua::{Language, LanguageDetector, LanguageDetectorBuilder};

use crate::normalize::{fold, is_han, is_hangul, is_kana, strip_marks};

const LATIN: [(Language, &str); 12] = [
    (Language::Danish, "da"),
    (Language::Dutch, "nl"),
    (Language::English, "en"),
    (Language::French, "fr"),
    (Language::German, "de"),
    (Language::Indonesian, "id"),
    (Language::Italian, "it"),
    (Language::Polish, "pl"),
    (Language::Portuguese, "pt"),
    (Language::Spanish, "es"),
    (Language::Swedish, "sv"),
    (Language::Turkish, "tr"),
];
/// The number of bytes that the n-gram models read. It bounds their cost.
const SAMPLE_MAX_BYTES: usize = 110;
/// The evidence of one common word, as a natural logarithm of odds.
const WORD_WEIGHT: f64 = 1.0;
/// The lead over the second language that a result needs, in the same unit.
const LEAD_MIN: f64 = 0.8;
/// The lead in common words at which the n-gram models are not consulted.
const DECISIVE_WORDS: f64 = 2.0;
/// The lead that a language needs if the text has none of its common words.
const UNAIDED_LEAD_MIN: f64 = 2.0;
/// The length in bytes below which a text without common words is not classified.
const UNAIDED_MIN_BYTES: usize = 10;
/// Letters of unsupported languages, such as Czech, Hungarian, Lithuanian, Romanian and Vietnamese.
const UNSUPPORTED_LETTERS: &str = "čďěňřšťůžőűășțđơưėįųūāēīþð";
/// Characters that suggest a text is Chinese rather than Japanese: particles and pronouns that are rare in Japanese.
const CHINESE: &str = "我你您他她們嗎呢吧啊這那哪很沒麼幫";

static DETECTOR: LazyLock<LanguageDetector> =
    LazyLock::new(|| LanguageDetectorBuilder::from_languages(&LATIN.map(|(language, _)| language)).build());

/// Maps each word in `words.txt` to the lists that contain it.
static WORDS: LazyLock<HashMap<String, BTreeSet<&str>>> = LazyLock::new(|| {
    let mut words: HashMap<_, BTreeSet<_>> = HashMap::new();
    for (list, word) in lists() {
        words.entry(strip_marks(word)).or_default().insert(list);
    }
    words
});

fn lists() -> impl Iterator<Item = (&'static str, &'static str)> {
    let lines = include_str!("language/words.txt")
        .lines()
        .filter(|line| !line.starts_with('#'));
    let lines = lines.filter_map(|line| line.split_once(' '));
    lines.flat_map(|(list, words)| words.split(' ').map(move |word| (list, word)))
}

/// Returns the names of the lists that contain `word`.
fn lists_of(word: &str) -> Option<&'static BTreeSet<&'static str>> {
    let word = strip_marks(word);
    let stem = |ending: &str| WORDS.get(word.strip_suffix(ending).filter(|stem| stem.len() > 3)?);
    WORDS
        .get(&word)
        .or_else(|| ["s", "ed", "ing"].into_iter().find_map(stem))
}

/// Detects the language of `text` and returns its ISO 639-1 code, or `None` if it is uncertain or unsupported.
///
/// A call that needs the n-gram models can take milliseconds, so keep it off asynchronous tasks.
///
/// ```
/// assert_eq!(nlu::language::detect("Où est ma commande ?"), Some("fr"));
/// assert_eq!(nlu::language::detect("ok"), None);
/// ```
pub fn detect(text: &str) -> Option<&'static str> {
    let prose = fold(&without_titles(text));
    let text = fold(text);
    let count = |is: fn(char) -> bool| text.chars().filter(|c| is(*c)).count();
    let (kana, hangul, han) = (count(is_kana), count(is_hangul), count(is_han));
    let words = latin_words(&prose);
    if kana + hangul + han > 0 {
        // Tell a Latin-script sentence that quotes CJK text from a CJK sentence with a product name.
        let common = words.iter().filter(|word| lists_of(word).is_some()).count();
        return match kana + hangul + han {
            characters if common >= 3 && common > characters => by_words(&words),
            _ if hangul > kana => Some("ko"),
            _ if kana > 0 => Some("ja"),
            _ => by_characters(&text),
        };
    }
    let others = count(|c| c.is_alphabetic() && !is_latin(c));
    if others <= words.len() * 2 {
        by_words(&words)
    } else if count(|c| matches!(c, 'א'..='ת')) * 2 > others {
        Some("he")
    } else {
        // Persian and Urdu add letters to the Arabic alphabet.
        let is_extended = text.contains(|c| matches!(c, '\u{679}'..='\u{6d3}'));
        (count(|c| matches!(c, '\u{621}'..='\u{64a}')) * 2 > others && !is_extended).then_some("ar")
    }
}

/// Removes runs of capitalized words from inside a sentence. They are names and titles, often in another language.
fn without_titles(text: &str) -> String {
    const WORDS_MAX: usize = 100;
    let words: Vec<&str> = text.split_whitespace().take(WORDS_MAX).collect();
    if !words.iter().any(|word| word.starts_with(char::is_lowercase)) {
        return words.join(" ");
    }
    let is_capitalized = |word: &&str| word.starts_with(char::is_uppercase);
    let in_title = |word: &&str| is_capitalized(word) || ["of", "the"].contains(word);
    let runs = words[1..].chunk_by(|a, b| in_title(a) && in_title(b));
    let kept = runs
        .filter(|run| run.iter().copied().filter(is_capitalized).count() < 2)
        .flatten();
    words[..1].iter().chain(kept).copied().collect::<Vec<_>>().join(" ")
}

fn is_latin(c: char) -> bool {
    c.is_alphabetic() && c < '\u{250}'
}

/// Returns the words in the Latin script, without addresses and the terms that all languages borrow.
fn latin_words(text: &str) -> Vec<&str> {
    let is_apostrophe = |c| matches!(c, '\'' | '’');
    text.split(|c: char| c.is_whitespace() || c >= '\u{3000}')
        .filter(|part| !part.contains('@') && !part.contains("://"))
        .flat_map(|part| part.split(|c: char| !c.is_alphanumeric() && !is_apostrophe(c)))
        .filter(|word| word.contains(is_latin) && word.chars().all(|c| is_latin(c) || is_apostrophe(c)))
        .filter(|word| !WORDS.get(*word).is_some_and(|lists| lists.contains("any")))
        .collect()
}

fn by_words(words: &[&str]) -> Option<&'static str> {
    let sample = words.join(" ");
    let common: Vec<_> = words.iter().filter_map(|word| lists_of(word)).collect();
    if sample.len() <= 2 || (common.is_empty() && sample.len() < UNAIDED_MIN_BYTES) {
        return None;
    }
    let votes = |code: &str| common.iter().filter(|lists| lists.contains(code)).count() as f64;
    let (code, lead) = leader(LATIN.map(|(_, code)| (code, votes(code))));
    let coverage = votes(code) / words.len() as f64;
    if (lead >= DECISIVE_WORDS && coverage >= 0.5) || (lead >= 1.0 && coverage >= 1.0) {
        return Some(code);
    }
    if sample.contains(|c| UNSUPPORTED_LETTERS.contains(c)) {
        return None;
    }
    let sample = &sample[..sample.floor_char_boundary(SAMPLE_MAX_BYTES)];
    let confidences: HashMap<_, _> = DETECTOR
        .compute_language_confidence_values(sample)
        .into_iter()
        .collect();
    let (code, lead) = leader(LATIN.map(|(language, code)| {
        // One foreign letter, as in a name, makes `lingua` rule a language out. The floor lets words outweigh that.
        let confidence = confidences.get(&language).copied().unwrap_or_default().max(0.01);
        (code, confidence.ln() + WORD_WEIGHT * votes(code))
    }));
    (lead >= if votes(code) > 0.0 { LEAD_MIN } else { UNAIDED_LEAD_MIN }).then_some(code)
}

/// Returns the language with the highest score, and its lead over the second.
fn leader(mut scores: [(&'static str, f64); LATIN.len()]) -> (&'static str, f64) {
    scores.sort_by(|a, b| b.1.total_cmp(&a.1));
    (scores[0].0, scores[0].1 - scores[1].1)
}

/// Guesses whether a text without kana is Japanese or Chinese.
///
/// The two languages simplified their characters differently. Legacy encodings (Shift JIS, GBK and Big5) serve as lists
/// of the characters that are common in each language.
fn by_characters(text: &str) -> Option<&'static str> {
    let is_all_in = |encoding: &'static Encoding, first: std::ops::RangeInclusive<u8>, second_min: u8| {
        text.chars().filter(|c| is_han(*c) && *c != '々').all(|c| {
            let mut room = [0; 4];
            let (bytes, ..) = encoding.encode(c.encode_utf8(&mut room));
            matches!(*bytes, [one, two] if first.contains(&one) && two >= second_min)
        })
    };
    // JIS X 0208 level 1; GB 2312; Big5's frequent characters.
    let japanese = is_all_in(SHIFT_JIS, 0x88..=0x98, 0);
    let chinese = is_all_in(GBK, 0xb0..=0xf7, 0xa1) || is_all_in(BIG5, 0xa4..=0xc6, 0);
    let has = |language| lists().any(|(list, word)| list == language && text.contains(word));
    match (japanese, chinese) {
        (true, false) => Some("ja"),
        (false, true) => Some("zh"),
        _ if has("ja") => Some("ja"),
        _ if has("zh") || text.contains(|c| CHINESE.contains(c)) => Some("zh"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_messages_that_ngram_detectors_misclassify() {
        for (text, language) in [
            ("Google Playで課金した分を返金してほしい", Some("ja")),
            ("在吗？？？", Some("zh")),
            ("注文番号は１２３４５６７８です", Some("ja")),
            ("refund pls", Some("en")),
            ("Ik zoek het boek The Lord of the Rings", Some("nl")),
            ("Kde je moje zásilka? Ještě nedorazila", None),
            ("Missä tilaukseni on", None),
            ("سفارش من کجاست", None),
            ("？？？", None),
            ("", None),
        ] {
            assert_eq!(detect(text), language, "{text}");
        }
    }

    /// Checks that language detection identifies 485 of 500 short messages and misidentifies none. These results are
    /// published in docs/administrators/ai.md.
    #[test]
    fn accuracy_on_500_short_messages() {
        let (mut right, mut unknown, mut wrong) = (0, Vec::new(), Vec::new());
        for (language, text) in include_str!("language/messages.tsv")
            .lines()
            .filter_map(|line| line.split_once('\t'))
        {
            match detect(text).unwrap_or("unknown") {
                found if found == language => right += 1,
                "unknown" => unknown.push(text),
                found => wrong.push((text, found)),
            }
        }
        assert_eq!(
            (right, unknown.len(), wrong.len()),
            (485, 15, 0),
            "{unknown:?} {wrong:?}"
        );
    }
}
