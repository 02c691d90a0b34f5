//! English inflections. They are expanded in the query instead of stemmed in the index, which keeps phrases and
//! prefixes exact and adds nothing to the index's size.

use std::collections::BTreeSet;

use tantivy::tokenizer::{Language, RawTokenizer, Stemmer, TextAnalyzer};

/// The suffixes of regular inflections, each with the ending of the base form that it replaces.
const SUFFIXES: [(&str, &str); 8] = [
    ("s", ""),
    ("es", ""),
    ("ies", "y"),
    ("ed", ""),
    ("ed", "e"),
    ("ied", "y"),
    ("ing", ""),
    ("ing", "e"),
];

/// The length of the shortest base form. Shorter words are mostly function words and abbreviations.
const BASE_MIN_BYTES: usize = 3;

/// Returns the other regular forms of a word, such as `refunds` and `refunded` for `refund`. Some are not real words,
/// which is harmless.
pub(super) fn inflections(word: &str) -> Vec<String> {
    if !word.bytes().all(|byte| byte.is_ascii_lowercase()) {
        return Vec::new();
    }
    let mut bases = vec![word.to_owned()];
    for (suffix, ending) in SUFFIXES {
        if let Some(root) = word.strip_suffix(suffix) {
            bases.push(format!("{root}{ending}"));
            if matches!(root.as_bytes(), [.., a, b] if a == b) {
                bases.push(root[..root.len() - 1].to_owned());
            }
        }
    }

    // The spelling rules also produce unrelated words, such as `rat` for `rating`. The stemmer rejects those.
    let mut stemmer = TextAnalyzer::builder(RawTokenizer::default())
        .filter(Stemmer::new(Language::English))
        .build();
    let mut stem = |form: &str| {
        let mut stream = stemmer.token_stream(form);
        stream.next().map(|token| token.text.clone())
    };
    let expected = stem(word);
    bases.retain(|base| base.len() >= BASE_MIN_BYTES && stem(base) == expected);

    let mut forms = BTreeSet::new();
    for base in bases {
        for (suffix, ending) in SUFFIXES {
            forms.extend(base.strip_suffix(ending).map(|root| format!("{root}{suffix}")));
        }
        let last = &base[base.len() - 1..];
        forms.extend([format!("{base}{last}ed"), format!("{base}{last}ing")]);
        forms.insert(base);
    }
    forms
        .into_iter()
        .filter(|form| form != word && stem(form) == expected)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_regular_forms() {
        for family in [
            ["refund", "refunds", "refunded", "refunding"],
            ["charge", "charges", "charged", "charging"],
            ["ship", "ships", "shipped", "shipping"],
            ["reply", "replies", "replied", "replying"],
            ["cancel", "canceled", "cancelled", "cancelling"],
        ] {
            for word in family {
                let forms = inflections(word);
                for other in family {
                    assert_eq!(forms.iter().any(|form| form == other), other != word, "{word}: {other}");
                }
            }
        }
    }

    #[test]
    fn excludes_unrelated_words() {
        for (word, other) in [("rating", "rat"), ("news", "new"), ("car", "cares"), ("10", "10s")] {
            assert!(!inflections(word).iter().any(|form| form == other), "{word}: {other}");
        }
    }
}
