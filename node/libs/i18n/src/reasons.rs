//! Translates a stored English sentence, such as why a delivery failed, for a notification.
//!
//! The sentences are those of the web application's `reasons` catalog, so a translator writes each only once. The
//! application's `i18n/reasons.ts` describes the catalog, and matches it by the same rules.

use parking_lot::RwLock;

use crate::directory::Files;
use crate::message::{Syntax, check};
use crate::{Catalog, ENGLISH, Languages, closest, fill};

/// A longer text is not matched. The server's own sentences are shorter.
const TEXT_MAX_BYTES: usize = 600;
/// The most parts of one text that are compared with the catalog. Another system can choose the text.
const STEPS_MAX: usize = 64;

static CURRENT: RwLock<Languages> = RwLock::new(Languages::new());

/// Makes the whole process use the `reasons` catalogs among the application's `built_in` files, and the messages that
/// the operator has `added` to the application. Replaces those of an earlier call.
pub fn install(built_in: &Files, added: &Languages) {
    let parse = |(path, json): (&String, &String)| {
        let tag = path.strip_prefix("app/")?.strip_suffix("/reasons.json")?;
        Some((tag.to_owned(), serde_json::from_str::<Catalog>(json).ok()?))
    };
    let mut languages: Languages = built_in.iter().filter_map(parse).collect();
    let english = languages.get(ENGLISH).cloned().unwrap_or_default();
    for (tag, catalog) in added {
        // Only the application can format `plural` and `select`.
        let plain = catalog.iter().filter_map(|(key, message)| {
            let key = key.strip_prefix("reasons.")?;
            check(message, english.get(key)?, Syntax::Plain).ok()?;
            Some((key.to_owned(), message.replace("''", "'")))
        });
        languages.entry(tag.clone()).or_default().extend(plain);
    }
    *CURRENT.write() = languages;
}

/// Returns `text` in `language`. Text that the catalog lacks, such as a mail server's reply, is quoted and marked as the
/// original. In English, and in a language without a catalog, `text` stays as it is.
pub fn translate(language: &str, text: &str) -> String {
    let catalogs = CURRENT.read();
    let primary = |tag: &str| tag.split(['-', '_']).next().unwrap_or_default().to_ascii_lowercase();
    let wanted = primary(language);
    if text.is_empty() || wanted == ENGLISH || catalogs.keys().all(|tag| primary(tag) != wanted) {
        return text.to_owned();
    }
    let mut translator = Translator {
        catalogs: &catalogs,
        language,
        steps: if text.len() > TEXT_MAX_BYTES { 0 } else { STEPS_MAX },
    };
    translator.translate_or_quote(text)
}

/// A placeholder of a sentence, with the text before and after it.
struct Slot<'a> {
    before: &'a str,
    name: &'a str,
    value: &'a str,
    after: &'a str,
}

/// Returns the values of the placeholders, if `text` has the form of `pattern`.
fn capture<'a>(pattern: &'a str, text: &'a str) -> Option<Vec<Slot<'a>>> {
    let mut pieces = pattern.split('{').peekable();
    let mut before = pieces.next()?;
    let (mut rest, mut slots) = (text.strip_prefix(before)?, Vec::new());
    while let Some(piece) = pieces.next() {
        let (name, after) = piece.split_once('}')?;
        let (value, tail) = match pieces.peek() {
            Some(_) => rest.split_once(after)?,
            None => (rest.strip_suffix(after)?, ""),
        };
        slots.push(Slot {
            before,
            name,
            value,
            after,
        });
        (before, rest) = (after, tail);
    }
    rest.is_empty().then_some(slots)
}

struct Translator<'a> {
    catalogs: &'a Languages,
    language: &'a str,
    steps: usize,
}

impl Translator<'_> {
    fn format(&self, key: &str, values: &[(&str, &str)]) -> String {
        let found = closest(self.catalogs, self.language, key).or_else(|| closest(self.catalogs, ENGLISH, key));
        fill(&found.unwrap_or_default().1, values)
    }

    fn translate_or_quote(&mut self, text: &str) -> String {
        let known = self.translate(text);
        known.unwrap_or_else(|| self.format("verbatim", &[("text", text)]))
    }

    fn translate(&mut self, text: &str) -> Option<String> {
        let known = self.whole(text);
        if known.is_some() || self.steps == 0 {
            return known;
        }
        // The server appends a hint, a cause or a status code to a sentence.
        for (index, _) in text.match_indices([':', ';']) {
            if let Some(rest) = text[index + 1..].strip_prefix(' ')
                && let Some(first) = self.whole(&text[..index])
            {
                let second = self.translate_or_quote(rest);
                return Some(self.format("join", &[("first", first.as_str()), ("second", second.as_str())]));
            }
        }
        if let Some((main, detail)) = text.strip_suffix(')').and_then(|text| text.rsplit_once(" ("))
            && let Some(lead) = self.translate(main)
        {
            return Some(self.format("aside", &[("text", lead.as_str()), ("detail", detail)]));
        }
        // What remains is a known sentence after a field's name or a provider's own words.
        let index = [": ", "; "].into_iter().filter_map(|end| text.find(end)).min()?;
        let (words, (prefix, rest)) = (&text[..index], text.split_at(index + 2));
        let tail = self.translate(rest)?;
        if !words.contains(' ') {
            return Some(format!("{prefix}{tail}"));
        }
        let first = self.format("verbatim", &[("text", words)]);
        Some(self.format("join", &[("first", first.as_str()), ("second", tail.as_str())]))
    }

    fn whole(&mut self, text: &str) -> Option<String> {
        self.steps = self.steps.checked_sub(1)?;
        let catalogs = self.catalogs;
        let sentences = catalogs
            .get(ENGLISH)?
            .iter()
            .filter(|(key, _)| key.starts_with("text."));
        let mut found = Vec::from_iter(sentences.filter_map(|(key, pattern)| Some((key, capture(pattern, text)?))));
        // The most specific pattern wins.
        found.sort_by_key(|(_, slots)| slots.iter().map(|slot| slot.value.len()).sum::<usize>());
        let (key, slots) = found
            .into_iter()
            .find(|(_, slots)| slots.iter().all(|slot| self.fits(slot)))?;
        let values = Vec::from_iter(slots.iter().map(|slot| self.value_of(slot)));
        let names = slots.iter().map(|slot| slot.name);
        Some(self.format(key, &Vec::from_iter(names.zip(values.iter().map(String::as_str)))))
    }

    /// Keeps a short pattern, such as `the number {value}`, from swallowing the rest of another sentence.
    fn fits(&mut self, slot: &Slot<'_>) -> bool {
        let introductions = ["`", "\"", "(", ": ", "; ", ". ", "because "];
        let value = slot.value;
        let is_plain = !value.contains(": ")
            && !value.contains("; ")
            && (!slot.after.is_empty() || !value.contains(' ') || value.contains(['`', '"']));
        is_plain || introductions.iter().any(|end| slot.before.ends_with(*end)) || self.whole(value).is_some()
    }

    fn value_of(&mut self, slot: &Slot<'_>) -> String {
        // A quoted value is a name. Any other can be a sentence itself.
        if slot.before.ends_with(['`', '"']) {
            slot.value.to_owned()
        } else if matches!(slot.name, "cause" | "error" | "reason" | "why") && slot.value.contains(' ') {
            self.translate_or_quote(slot.value)
        } else {
            self.translate(slot.value).unwrap_or_else(|| slot.value.to_owned())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sentence_is_translated_as_in_the_application() {
        let built_in = [
            (
                "app/en/reasons.json",
                include_str!("../../../web/app/i18n/en/reasons.json"),
            ),
            (
                "app/ja/reasons.json",
                include_str!("../../../web/app/i18n/ja/reasons.json"),
            ),
        ];
        let french = Catalog::from([("reasons.verbatim".to_owned(), "l''original : {text}".to_owned())]);
        install(
            &Files::from(built_in.map(|(path, json)| (path.to_owned(), json.to_owned()))),
            &Languages::from([("fr".to_owned(), french)]),
        );
        let examples = include_str!("reasons.examples.json");
        for (english, japanese) in serde_json::from_str::<Catalog>(examples).unwrap() {
            assert_eq!(translate("ja-JP", &english), japanese);
            assert_eq!(translate("en-GB", &english), english);
            assert_eq!(translate("de", &english), english);
        }
        assert_eq!(translate("fr", "550 no"), "l'original : 550 no");
        let nested = "queue ".repeat(99);
        assert_eq!(translate("ja", &nested), format!("「{nested}」（原文）"));
    }
}
