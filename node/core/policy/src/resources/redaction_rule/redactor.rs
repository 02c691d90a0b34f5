//! Applies compiled redaction rules to plain text, HTML and JSON.

use std::ops::Range;
use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde::de::IgnoredAny;
use serde_json::Value;

use super::{RedactionRule, cards, compiled, html};

/// A tenant's compiled redaction rules. Card numbers are masked first, and then pattern matches are replaced.
#[derive(Debug, Default)]
pub struct Redactor {
    card_numbers: bool,
    patterns: Vec<(Regex, String)>,
}

impl FromIterator<RedactionRule> for Redactor {
    fn from_iter<T: IntoIterator<Item = RedactionRule>>(rules: T) -> Self {
        let mut all = Self::default();
        for rule in rules {
            all.card_numbers |= rule.card_numbers;
            // Patterns are validated when they are saved.
            let pattern = rule.pattern.and_then(|pattern| compiled(&pattern).ok());
            all.patterns.extend(pattern.map(|pattern| (pattern, rule.replacement)));
        }
        all
    }
}

fn matches(pattern: &Regex, text: &str) -> Vec<Range<usize>> {
    pattern.find_iter(text).map(|found| found.range()).collect()
}

fn replace(text: &mut String, find: impl Fn(&str) -> Vec<Range<usize>>, replacement: &str) {
    let (mut edited, mut copied) = (String::new(), 0);
    for range in find(text) {
        edited.push_str(&text[copied..range.start]);
        edited.push_str(replacement);
        copied = range.end;
    }
    if copied > 0 {
        edited.push_str(&text[copied..]);
        *text = edited;
    }
}

impl Redactor {
    /// Returns whether the redactor has no rules.
    pub fn is_empty(&self) -> bool {
        !self.card_numbers && self.patterns.is_empty()
    }

    /// Redacts plain text in place.
    pub fn redact(&self, text: &mut String) {
        self.redact_cards(text);
        for (pattern, replacement) in &self.patterns {
            replace(text, |text| matches(pattern, text), replacement);
        }
    }

    /// Masks only card numbers, if a rule asks for that. Use it for names and addresses, which patterns that are meant
    /// for prose could make unusable. The text never grows.
    pub fn redact_cards(&self, text: &mut String) {
        if self.card_numbers {
            replace(text, cards::digits_to_hide, "*");
        }
    }

    /// Redacts an HTML document in place: the text that it displays, and its source, which includes links and comments.
    pub fn redact_html(&self, source: &mut String) {
        if self.card_numbers {
            html::replace(source, cards::digits_to_hide, "*");
        }
        for (pattern, replacement) in &self.patterns {
            html::replace(source, |text| matches(pattern, text), replacement);
        }
        self.redact(source);
    }

    /// Redacts a JSON document in place, at any depth, and keeps it valid. Invalid JSON is treated as plain text.
    ///
    /// Patterns do not apply to keys, numbers, or the values of the keys in `structural`. A number that is a card
    /// number becomes a string.
    pub fn redact_json(&self, json: &mut String, structural: &[&str]) {
        // Editing tokens keeps the formatting, and reaches duplicate keys, which a parsed document would drop.
        static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
            Regex::new(r#"("(?:[^"\\]|\\.)*"|-?[0-9][0-9.eE+-]*)(\s*:)?"#).expect("the pattern is valid")
        });
        if serde_json::from_str::<IgnoredAny>(json).is_err() {
            return self.redact(json);
        }
        let mut is_structural = false;
        let edited = TOKEN.replace_all(json, |found: &Captures<'_>| {
            let (token, colon) = (&found[1], found.get(2).map_or("", |colon| colon.as_str()));
            let original = serde_json::from_str::<String>(token).unwrap_or_else(|_| token.to_owned());
            let mut text = original.clone();
            if is_structural || !colon.is_empty() || !token.starts_with('"') {
                self.redact_cards(&mut text);
            } else {
                self.redact(&mut text);
            }
            is_structural = !colon.is_empty() && structural.contains(&original.as_str());
            if text == original {
                return found[0].to_owned();
            }
            format!("{}{colon}", Value::String(text))
        });
        *json = edited.into_owned();
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn redactor() -> Redactor {
        let rules = json!([{"card_numbers": true}, {"pattern": r"KD-\d+", "replacement": "<\"id\">"}]);
        Redactor::from_iter(serde_json::from_value::<Vec<RedactionRule>>(rules).unwrap())
    }

    #[test]
    fn markup_does_not_conceal_a_match() {
        for (html, expected) in [
            (
                "<b>41</b>11&nbsp;1111&#32;&#x31;111 1111",
                "<b>**</b>**&nbsp;****&#32;**** 1111",
            ),
            (
                "<td>4111</td><td>11<!-- x -->111111</td><td>1111",
                "<td>****</td><td>**<!-- x -->******</td><td>1111",
            ),
            ("<a href='/?n=4111111111111111'>", "<a href='/?n=************1111'>"),
            ("1 < 2 & KD<i>-</i>12!", "1 < 2 & &lt;\"id\"><i></i>!"),
        ] {
            let mut html = html.to_owned();
            redactor().redact_html(&mut html);
            assert_eq!(html, expected);
        }
    }

    #[test]
    fn json_stays_valid() {
        let mut text =
            r#"{"a": [{"b": "4111 1111\n1111\u00201111"}, 4111111111111111, 7], "KD-1": "KD-2", "link": "KD-3"}"#
                .to_owned();
        redactor().redact_json(&mut text, &["link"]);
        let expected =
            json!({"a": [{"b": "**** ****\n**** 1111"}, "************1111", 7], "KD-1": "<\"id\">", "link": "KD-3"});
        assert_eq!(serde_json::from_str::<Value>(&text).unwrap(), expected);
    }
}
