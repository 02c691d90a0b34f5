//! Language detection for short messages in English, German, Spanish, Japanese, Chinese and Korean.
//!
//! N-gram detectors need a sentence or two and are overconfident on shorter input. This detector uses the script where
//! possible and lists of common words otherwise. It ignores numbers and most punctuation. Routing by the wrong language
//! is worse than routing by none, so uncertain input gives `None`.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::LazyLock;

use encoding_rs::{BIG5, Encoding, GBK, SHIFT_JIS};
use icu_normalizer::ComposingNormalizerBorrowed;

/// Language detection examines only this many bytes at the start of a text.
const READ_MAX_BYTES: usize = 2_000;
/// The Latin-script languages that can be detected. `words.txt` also covers other languages, but only to avoid
/// mistaking them for these.
const LATIN: [&str; 3] = ["en", "de", "es"];
/// Characters that suggest a text is Chinese rather than Japanese: particles and pronouns that are rare in Japanese.
const CHINESE: &str = "我你您他她們嗎呢吧啊這那哪很沒麼幫";

/// Maps each common word in `words.txt` to the languages that use it, for language detection.
static WORDS: LazyLock<HashMap<&str, BTreeSet<&str>>> = LazyLock::new(|| {
    let mut words: HashMap<_, BTreeSet<_>> = HashMap::new();
    for (list, word) in lists() {
        words.entry(word).or_default().insert(list.trim_end_matches('*'));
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

/// Returns whether `word` is a stop word in `language`.
pub(crate) fn is_stop_word(language: &str, word: &str) -> bool {
    static STOP: LazyLock<BTreeSet<(&str, &str)>> = LazyLock::new(|| {
        lists()
            .filter_map(|(list, word)| Some((list.strip_suffix('*')?, word)))
            .collect()
    });
    STOP.contains(&(language, word))
}

/// Applies Unicode NFKC normalization, which converts full-width letters and half-width katakana to their standard
/// forms.
pub(crate) fn normalize_width(text: &str) -> String {
    ComposingNormalizerBorrowed::new_nfkc().normalize(text).into_owned()
}

/// Normalizes text for comparison by applying Unicode NFKC and converting to lowercase.
pub fn folded(text: &str) -> String {
    normalize_width(text).to_lowercase()
}

/// Removes apostrophes and the acute accents of vowels, which users often omit.
pub(crate) fn strip_diacritics(folded: &str) -> String {
    let letters = folded.chars().filter(|c| !matches!(c, '\'' | '’'));
    let plain = |c| match c {
        'á' => 'a',
        'é' => 'e',
        'í' => 'i',
        'ó' => 'o',
        'ú' => 'u',
        c => c,
    };
    letters.map(plain).collect()
}

/// Returns whether `text` looks like a language code such as `ja` or `pt-BR`: 2 to 12 ASCII letters, digits or hyphens.
pub fn is_code(text: &str) -> bool {
    (2..=12).contains(&text.len()) && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
}

/// Selects a translation from a map keyed by language code.
///
/// Tries `language`, its base language (`pt` for `pt-BR`), English, and finally the first entry. Returns `None` if the
/// map is empty.
pub fn pick<'a>(texts: &'a BTreeMap<String, String>, language: &str) -> Option<&'a str> {
    let wanted = [language, language.split('-').next().unwrap_or_default(), "en"];
    let found = wanted.into_iter().find_map(|code| texts.get(code));
    found.or_else(|| texts.values().next()).map(String::as_str)
}

pub(crate) fn is_kana(c: char) -> bool {
    matches!(c, 'ぁ'..='ゖ' | 'ァ'..='ヺ')
}

pub(crate) fn is_han(c: char) -> bool {
    matches!(c, '\u{3400}'..='\u{9fff}' | '々')
}

pub(crate) fn is_hangul(c: char) -> bool {
    matches!(c, '\u{1100}'..='\u{11ff}' | '가'..='힣')
}

/// Returns whether `c` is a CJK character. Words in these scripts cannot be split reliably at spaces.
pub(crate) fn is_unspaced(c: char) -> bool {
    is_kana(c) || is_han(c) || is_hangul(c) || c == 'ー'
}

/// Returns whether a message is only a greeting, or is too short (at most five characters) to be a question.
pub fn is_greeting(text: &str) -> bool {
    const TOO_SHORT: usize = 5;
    const WORDS: &str = "hello hi hey there good morning afternoon evening day hallo guten morgen tag abend hola buenos buenas \
        dias tardes noches こんにちは こんばんは おはようございます はじめまして すみません お世話になります お世話になっております \
        你好 您好 안녕하세요";
    let text = strip_diacritics(&folded(text));
    let mut words = text.split(|c: char| !c.is_alphanumeric());
    text.chars().count() <= TOO_SHORT || words.all(|word| word.is_empty() || WORDS.split(' ').any(|one| one == word))
}

/// Detects the language of `text` and returns its ISO 639-1 code, or `None` if it is uncertain or unsupported.
pub fn detect(text: &str) -> Option<&'static str> {
    let text = folded(&text[..text.floor_char_boundary(READ_MAX_BYTES)]);
    let count = |is: fn(char) -> bool| text.chars().filter(|c| is(*c)).count();
    let (kana, hangul, han) = (count(is_kana), count(is_hangul), count(is_han));
    // Skip email addresses and URLs, which contain English words in messages of any language.
    let parts = text.split(|c: char| c.is_whitespace() || c >= '\u{3000}');
    let latin: Vec<&str> = parts
        .filter(|part| !part.contains('@') && !part.contains("://"))
        .collect();
    let latin = strip_diacritics(&latin.join(" "));
    let words: Vec<&str> = latin
        .split(|c: char| !c.is_alphanumeric())
        .filter(|word| !word.is_empty() && word.chars().all(char::is_alphabetic))
        .filter(|word| !is_stop_word("any", word))
        .collect();
    let by_words = by_words(&words, &latin);
    // Count stop words to tell a Latin-script sentence that quotes CJK text from a CJK sentence with a product name.
    let grammar = by_words.map_or(0, |language| {
        words.iter().filter(|word| is_stop_word(language, word)).count()
    });
    match kana + hangul + han {
        0 => by_words,
        others if grammar >= 3 && grammar > others => by_words,
        _ if hangul > kana => Some("ko"),
        _ if kana > 0 => Some("ja"),
        _ => by_characters(&text),
    }
}

fn by_words(words: &[&str], text: &str) -> Option<&'static str> {
    let mut votes: BTreeMap<&'static str, usize> = BTreeMap::new();
    for word in words.iter().filter(|word| word.len() > 2 || words.len() > 1) {
        let stem = |ending: &str| WORDS.get(word.strip_suffix(ending).filter(|stem| stem.len() > 3)?);
        let lists = WORDS
            .get(word)
            .or_else(|| ["s", "ed", "ing"].into_iter().find_map(stem));
        let by_form = lists.is_none().then(|| by_form(word)).flatten();
        for language in lists.into_iter().flatten().copied().chain(by_form) {
            *votes.entry(language).or_default() += 1;
        }
    }
    *votes.entry("es").or_default() += usize::from(text.contains(['¿', '¡']));
    let (best, most) = votes.iter().max_by_key(|(_, votes)| **votes)?;
    let is_alone = votes.values().filter(|votes| *votes == most).count() == 1;
    // Require enough matches, because any language shares a few words with these lists.
    let is_enough = *most > 0 && (most * 2 >= words.len() || (*most >= 3 && most * 3 >= words.len()));
    (is_alone && is_enough && LATIN.contains(best)).then_some(*best)
}

/// Guesses a word's language from its letters and suffix. Used for words that are not in `words.txt`.
fn by_form(word: &str) -> Option<&'static str> {
    let ends = |endings: &[&str]| word.len() > 6 && endings.iter().any(|ending| word.ends_with(ending));
    match word {
        _ if word.chars().any(|c| !c.is_ascii() && !"äöüßñ".contains(c)) => Some("other"),
        _ if word.contains('ß') || ends(&["ung", "ungen", "keit", "heit", "lich", "ieren", "iert"]) => Some("de"),
        _ if word.contains('ñ') || ends(&["cion", "ciones", "miento", "dad"]) => Some("es"),
        _ if ends(&["ly", "ness", "ted", "red", "ked", "sed"]) => Some("en"),
        _ => None,
    }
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
    fn greeting_followed_by_a_question_is_not_a_greeting() {
        for text in [
            "",
            "Hello!",
            "good morning",
            "¡Buenos días!",
            "お世話になっております。",
        ] {
            assert!(is_greeting(text), "{text}");
        }
        for text in ["Hello, it is torn", "こんにちは。返品できますか", "refund"] {
            assert!(!is_greeting(text), "{text}");
        }
    }

    #[test]
    fn detects_messages_that_ngram_detectors_misclassify() {
        for (text, language) in [
            ("Google Playで課金した分を返金してほしい", Some("ja")),
            ("在吗？？？", Some("zh")),
            ("注文番号は１２３４５６７８です", Some("ja")),
            ("refund pls", Some("en")),
            ("？？？", None),
            ("", None),
        ] {
            assert_eq!(detect(text), language, "{text}");
        }
    }

    /// Checks that language detection identifies 482 of 500 short messages and misidentifies none. These results are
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
            (482, 18, 0),
            "{unknown:?} {wrong:?}"
        );
    }
}
