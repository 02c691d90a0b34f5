//! Parses what people type into a search box.

use serde::{Deserialize, Serialize};

use super::inflection::inflections;
use super::spelling::{other_spellings, phone_numbers};
use super::tokenizer::{Token, tokenize};

/// The characters that open or close a phrase. Keyboards and input methods substitute the others for `"`.
const QUOTES: [char; 5] = ['"', '“', '”', '„', '＂'];

const ASTERISKS: [char; 2] = ['*', '＊'];

/// Parsed search text. A document matches if every clause matches somewhere in it. The default matches everything.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TextQuery {
    clauses: Vec<Clause>,
    /// Whether anything was typed. Text without words, such as `???`, matches nothing instead of everything.
    has_input: bool,
}

/// A part of a [`TextQuery`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Clause {
    /// An unquoted word.
    Word {
        /// The word as it was typed, normalized.
        word: String,
        /// The other forms that match too.
        inflections: Vec<String>,
    },
    /// Tokens that must be adjacent and in order, within one message.
    Phrase {
        /// The tokens. There is at least one.
        tokens: Vec<String>,
        /// Whether the last token matches every word that starts with it.
        is_prefix: bool,
    },
    /// The ways to write an unquoted term, any of which matches. The first is what was typed.
    Spellings(Vec<Clause>),
}

impl TextQuery {
    /// Parses search text. Everything is a literal word, except for balanced quotes, which make a phrase, and a
    /// trailing `*`, which makes a prefix. A compound such as `A-1001` and a run of Japanese characters are phrases too.
    pub fn parse(input: &str) -> Self {
        let parts: Vec<&str> = input.split(QUOTES).collect();
        let mut clauses = Vec::new();
        for (index, part) in parts.iter().enumerate() {
            let mut tokens = tokenize(part);
            match parts.get(index + 1) {
                Some(rest) if index % 2 == 1 => {
                    let is_prefix = ends_with_asterisk(part, &tokens) || rest.starts_with(ASTERISKS);
                    clauses.extend(phrase(&tokens, is_prefix));
                }
                _ => {
                    // Outside of quotes, punctuation separates terms.
                    tokens.retain(|token| !token.is_break());
                    let numbers = phone_numbers(part, &tokens);
                    for group in tokens.chunk_by(|left, right| is_compound(part, left, right)) {
                        clauses.extend(term(part, group, &numbers));
                    }
                }
            }
        }
        let has_input = !input.trim().is_empty();
        Self { clauses, has_input }
    }

    /// Returns the query that has only this clause.
    pub fn from_clause(clause: Clause) -> Self {
        Self {
            clauses: vec![clause],
            has_input: true,
        }
    }

    /// Returns whether the text was blank, so that the query matches every document.
    pub fn is_empty(&self) -> bool {
        !self.has_input
    }

    /// Returns the clauses, in the order in which they were typed.
    pub fn clauses(&self) -> &[Clause] {
        &self.clauses
    }
}

impl Clause {
    /// Returns the tokens as they were typed.
    pub fn tokens(&self) -> &[String] {
        match self {
            Self::Word { word, .. } => std::slice::from_ref(word),
            Self::Phrase { tokens, .. } => tokens,
            Self::Spellings(all) => all.first().map(Self::tokens).unwrap_or_default(),
        }
    }

    /// Returns the clause's spellings, starting with the one that was typed.
    pub(crate) fn spellings(&self) -> &[Self] {
        match self {
            Self::Spellings(all) => all,
            _ => std::slice::from_ref(self),
        }
    }

    /// Returns the number of tokens in the longest match at the start of `text`, if there is one.
    pub(super) fn match_length(&self, text: &[Token]) -> Option<usize> {
        let is_match = match self {
            Self::Word { word, inflections } => text
                .first()
                .is_some_and(|first| first.text == *word || inflections.contains(&first.text)),
            Self::Phrase { tokens, is_prefix } => tokens.iter().enumerate().all(|(index, expected)| {
                text.get(index).is_some_and(|token| {
                    token.text == *expected
                        || (*is_prefix && index + 1 == tokens.len() && token.text.starts_with(expected.as_str()))
                })
            }),
            Self::Spellings(all) => return all.iter().filter_map(|spelling| spelling.match_length(text)).max(),
        };
        is_match.then_some(self.tokens().len())
    }
}

/// Returns the clause for an unquoted term, which is consecutive tokens of `text`. `numbers` are the
/// [`phone_numbers`] in `text`.
fn term(text: &str, group: &[Token], numbers: &[Token]) -> Option<Clause> {
    let typed = match (group, ends_with_asterisk(text, group)) {
        ([token], false) => Clause::Word {
            word: token.text.clone(),
            inflections: inflections(&token.text),
        },
        (_, is_prefix) => phrase(group, is_prefix)?,
    };
    let is_prefix = matches!(typed, Clause::Phrase { is_prefix: true, .. });
    let spellings = other_spellings(text, group, is_prefix).into_iter();
    let mut others: Vec<Clause> = spellings.map(|tokens| Clause::Phrase { tokens, is_prefix }).collect();

    // Every term of `03 1234 5678` also matches the joined number. The query then finds either that number or all of
    // the terms, which may be unrelated numbers.
    let (start, end) = (group.first()?.range.start, group.last()?.range.end);
    for number in numbers {
        if number.range.start <= start && end <= number.range.end {
            let number = std::slice::from_ref(number);
            let joined = phrase(number, ends_with_asterisk(text, number))?;
            if !others.contains(&joined) {
                others.push(joined);
            }
        }
    }
    if others.is_empty() {
        return Some(typed);
    }
    Some(Clause::Spellings([typed].into_iter().chain(others).collect()))
}

fn phrase(tokens: &[Token], is_prefix: bool) -> Option<Clause> {
    let last = tokens.last()?;
    Some(Clause::Phrase {
        tokens: tokens.iter().map(|token| token.text.clone()).collect(),
        // A phrase of single characters already matches the start of a longer word.
        is_prefix: is_prefix && !last.is_character(),
    })
}

/// Returns whether an asterisk directly follows the last token.
fn ends_with_asterisk(text: &str, tokens: &[Token]) -> bool {
    tokens
        .last()
        .is_some_and(|last| text[last.range.end..].starts_with(ASTERISKS))
}

/// Returns whether two consecutive tokens were typed as one term.
fn is_compound(text: &str, left: &Token, right: &Token) -> bool {
    // Tokens that come from the same character overlap.
    let gap = text.get(left.range.end..right.range.start).unwrap_or_default();
    if left.is_character() || right.is_character() {
        // These scripts separate terms with punctuation alone.
        gap.is_empty()
    } else {
        !gap.contains(|character: char| character.is_whitespace() || matches!(character, '、' | '。'))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn describe_clause(clause: &Clause) -> String {
        match clause {
            Clause::Word { word, .. } => word.clone(),
            Clause::Phrase { tokens, is_prefix } => {
                format!("[{}{}]", tokens.join(" "), if *is_prefix { "*" } else { "" })
            }
            Clause::Spellings(all) => all.iter().map(describe_clause).collect::<Vec<_>>().join("|"),
        }
    }

    fn describe(input: &str) -> String {
        let query = TextQuery::parse(input);
        query
            .clauses()
            .iter()
            .map(describe_clause)
            .collect::<Vec<_>>()
            .join(" ")
    }

    #[test]
    fn only_quotes_and_trailing_asterisks_are_syntax() {
        for (input, expected) in [
            ("I can't log in", "i [can t] log in"),
            ("order: 123", "order 123"),
            ("a AND (b OR -c)", "a and b or c"),
            (r#"my "credit card" bill"#, "my [credit card] bill"),
            ("“credit card”", "[credit card]"),
            (r#"a 27" monitor"#, "a 27 monitor"),
            (r#""a b" "c d"#, "[a b] c d"),
            ("ref* *fund 2*3 * x", "[ref*] fund [2 3] x"),
            (r#""credit ca*" "debit ca"*"#, "[credit ca*] [debit ca*]"),
            ("A-1001 ann@example.com", "[a 1001]|[a1001] [ann example com]"),
            ("東京都　返品、交換*", "[東 京 都] [返 品] [交 換]"),
            (r#""返品、交換""#, "[返 品 。 交 換]"),
            (r#""" *"#, ""),
        ] {
            assert_eq!(describe(input), expected, "{input}");
        }
    }

    #[test]
    fn only_blank_text_is_empty() {
        assert!(TextQuery::parse(" \n").is_empty());
        assert!(!TextQuery::parse("???").is_empty());
    }
}
