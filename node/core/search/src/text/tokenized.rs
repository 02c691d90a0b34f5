//! Text in the form that the engines index, for matching without an index.

use std::collections::BTreeSet;

use super::parser::Clause;
use super::spelling::{joined_codes, may_have_codes};
use super::tokenizer::{joined_tokens, tokenize};

/// Tokenizes each item, and appends each distinct joined code as an item of its own, so that no phrase spans it.
pub(crate) fn tokenize_items(items: &[impl AsRef<str>]) -> Vec<String> {
    let items = || items.iter().map(AsRef::as_ref);
    let mut codes = BTreeSet::new();
    for item in items().filter(|item| may_have_codes(item)) {
        codes.extend(joined_codes(item, &tokenize(item)).into_iter().map(|code| code.text));
    }
    let tokenized = items().map(joined_tokens);
    tokenized.filter(|item| !item.is_empty()).chain(codes).collect()
}

/// The tokens of a growing document. It contains a clause exactly if an engine would find the clause in the same items.
#[derive(Clone, Debug, Default)]
pub struct TokenizedText {
    /// A space precedes and follows each token. Items are two spaces apart, so that no phrase spans them.
    tokens: String,
}

impl TokenizedText {
    /// Adds an item, such as a message.
    pub fn push(&mut self, item: &str) {
        for tokens in tokenize_items(&[item]) {
            self.tokens.extend([" ", &tokens, " "]);
        }
    }

    /// Returns the size of the tokens in bytes.
    pub fn bytes(&self) -> usize {
        self.tokens.len()
    }

    /// Returns whether an item matches the clause. It takes time in proportion to [`Self::bytes`].
    pub fn contains(&self, clause: &ClauseMatcher) -> bool {
        self.tokens.contains(&clause.prefix) && clause.forms.iter().any(|form| self.tokens.contains(form))
    }
}

/// A [`Clause`] that is prepared for [`TokenizedText::contains`].
#[derive(Clone, Debug)]
pub struct ClauseMatcher {
    /// The substrings of which one must occur.
    forms: Vec<String>,
    /// What all forms begin with. One search for it rules out most texts.
    prefix: String,
}

impl From<&Clause> for ClauseMatcher {
    fn from(clause: &Clause) -> Self {
        let mut forms = Vec::new();
        for spelling in clause.spellings() {
            let end = match spelling {
                Clause::Phrase { is_prefix: true, .. } => "",
                _ => " ",
            };
            forms.push(format!(" {}{end}", spelling.tokens().join(" ")));
            if let Clause::Word { inflections, .. } = spelling {
                forms.extend(inflections.iter().map(|form| format!(" {form} ")));
            }
        }
        let mut prefix = forms.first().cloned().unwrap_or_default();
        while !forms.iter().all(|form| form.starts_with(&prefix)) {
            prefix.pop();
        }
        Self { forms, prefix }
    }
}
