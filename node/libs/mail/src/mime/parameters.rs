//! Headers with parameters (RFC 2045, section 5.1, and RFC 2231).

use std::collections::BTreeMap;
use std::sync::LazyLock;

use percent_encoding::percent_decode_str;
use regex::Regex;

use crate::charset::decode_text;
use crate::header::{decode_words, single_line};

/// A parameter's name, section number, encoding marker, and quoted or bare value.
static PARAMETER: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"([a-zA-Z0-9_-]+)(?:\*([0-9]+))?(\*)? *= *(?:"((?:[^"\\]|\\.)*)"?|([^;]*))"#).expect("a valid pattern")
});

/// The value of a `Content-Type` or `Content-Disposition` header.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ParameterizedValue {
    /// The media type or disposition in lowercase, such as `text/plain`.
    pub value: String,
    /// The lowercase name and the decoded value of each parameter.
    pub parameters: Vec<(String, String)>,
}

struct Section {
    text: String,
    is_encoded: bool,
}

impl ParameterizedValue {
    /// Parses an unfolded header value.
    pub fn parse(header: &str) -> Self {
        let value = header.split([';', ' ', '(', ',']).next().unwrap_or_default();
        let mut sections: BTreeMap<String, BTreeMap<Option<u32>, Section>> = BTreeMap::new();
        for found in PARAMETER.captures_iter(header) {
            let name = found[1].to_ascii_lowercase();
            let is_encoded = found.get(3).is_some();
            let number = found.get(2).and_then(|number| number.as_str().parse().ok());
            let text = match found.get(4) {
                // Other backslashes are more likely to be in a Windows path than to be escapes.
                Some(quoted) => quoted.as_str().replace("\\\"", "\"").replace("\\\\", "\\"),
                None if name.ends_with("name") => found[5].trim().to_owned(),
                None => found[5].split(' ').next().unwrap_or_default().to_owned(),
            };
            let section = sections
                .entry(name)
                .or_default()
                .entry(number.or(is_encoded.then_some(0)));
            section.or_insert(Section { text, is_encoded });
        }
        let parameters = sections.into_iter().map(|(name, sections)| {
            let value = join(sections);
            // RFC 2047 forbids encoded words in parameters, but Outlook and Gmail use them for file names.
            let value = if name.ends_with("name") {
                decode_words(&value)
            } else {
                single_line(&value)
            };
            (name, value)
        });
        Self {
            value: value.trim_matches('"').to_ascii_lowercase(),
            parameters: parameters.collect(),
        }
    }

    /// Returns the parameter with the given lowercase name, unless it is missing or empty.
    pub fn get(&self, name: &str) -> Option<&str> {
        let found = self
            .parameters
            .iter()
            .find(|(other, value)| other == name && !value.is_empty());
        found.map(|(_, value)| value.as_str())
    }
}

/// Joins the sections of one parameter. A section without a number is the fallback for clients without RFC 2231.
fn join(mut sections: BTreeMap<Option<u32>, Section>) -> String {
    if sections.len() > 1 {
        sections.remove(&None);
    }
    let (mut bytes, mut charset) = (Vec::new(), None);
    for (index, section) in sections.values().enumerate() {
        match section.text.splitn(3, '\'').collect::<Vec<_>>()[..] {
            _ if !section.is_encoded => bytes.extend(section.text.bytes()),
            [label, _language, text] if index == 0 => {
                charset = Some(label);
                bytes.extend(percent_decode_str(text));
            }
            _ => bytes.extend(percent_decode_str(&section.text)),
        }
    }
    decode_text(&bytes, charset)
}
