//! Excerpts with highlighted matches.

use std::collections::BTreeSet;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::parser::TextQuery;
use super::spelling::joined_codes;
use super::tokenizer::{Token, tokenize};

/// The most context before an excerpt's first match, in characters.
const LEADING_CHARS: usize = 40;

/// The most text from the start of an excerpt's first match, in characters, unless that match is longer.
const TRAILING_CHARS: usize = 120;

/// The maximum number of excerpts from one text.
const EXCERPTS_MAX: usize = 3;

const ELLIPSIS: char = '…';

/// A part of a text that contains matches.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Excerpt {
    /// The original text, with `…` where it was cut.
    pub text: String,
    /// The byte ranges of the matches in `text`. They are in order and do not overlap.
    pub highlights: Vec<Range<usize>>,
    /// How many of the query's clauses match in this excerpt. Use it to choose among the excerpts of several messages.
    pub clauses: usize,
}

impl Excerpt {
    /// Returns the highlights in UTF-16 code units, which is how JavaScript indexes strings.
    pub fn utf16_highlights(&self) -> Vec<Range<usize>> {
        let offset = |at: usize| self.text.get(..at).map_or(0, |text| text.encode_utf16().count());
        self.highlights
            .iter()
            .map(|range| offset(range.start)..offset(range.end))
            .collect()
    }
}

/// Returns up to three excerpts of `text` in which a clause of the query matches. Those with the most clauses come
/// first.
pub fn excerpts(query: &TextQuery, text: &str) -> Vec<Excerpt> {
    let tokens = tokenize(text);
    let mut matches = Vec::new();
    for (start, first) in tokens.iter().enumerate() {
        for (index, clause) in query.clauses().iter().enumerate() {
            let length = clause.match_length(&tokens[start..]);
            if let Some(last) = length.and_then(|length| tokens[start..start + length].last()) {
                matches.push((first.range.start..last.range.end, index));
            }
        }
    }
    for code in joined_codes(text, &tokens) {
        for (index, clause) in query.clauses().iter().enumerate() {
            if clause.match_length(std::slice::from_ref(&code)).is_some() {
                matches.push((code.range.clone(), index));
            }
        }
    }
    matches.sort_by_key(|(range, _)| range.start);

    let mut found = Vec::new();
    let mut rest = matches.as_slice();
    while let Some((first, _)) = rest.first() {
        let mut window = window(text, &tokens, first);
        let (inside, after) = rest.split_at(rest.partition_point(|(range, _)| range.start < window.end));
        window.end = inside.iter().map(|(range, _)| range.end).fold(window.end, usize::max);
        found.push(excerpt(text, window, inside));
        rest = after;
    }
    found.sort_by_key(|excerpt| std::cmp::Reverse(excerpt.clauses));
    found.truncate(EXCERPTS_MAX);
    found
}

/// Returns the range of text to show around a match. It does not cut through a token.
fn window(text: &str, tokens: &[Token], first: &Range<usize>) -> Range<usize> {
    let start = match text[..first.start].char_indices().nth_back(LEADING_CHARS) {
        Some((limit, _)) => tokens
            .get(tokens.partition_point(|token| token.range.start <= limit))
            .map_or(first.start, |token| token.range.start),
        None => 0,
    };
    let end = match text[first.start..].char_indices().nth(TRAILING_CHARS) {
        Some((length, _)) => tokens[..tokens.partition_point(|token| token.range.end <= first.start + length)]
            .last()
            .map_or(first.end, |token| token.range.end),
        None => text.len(),
    };
    start..end.max(first.end)
}

fn excerpt(text: &str, window: Range<usize>, matches: &[(Range<usize>, usize)]) -> Excerpt {
    let mut shown = String::new();
    if window.start > 0 {
        shown.push(ELLIPSIS);
    }
    let shift = shown.len();
    shown.push_str(&text[window.clone()]);
    if window.end < text.len() {
        shown.push(ELLIPSIS);
    }
    let mut highlights: Vec<Range<usize>> = Vec::new();
    for (range, _) in matches {
        let range = range.start - window.start + shift..range.end - window.start + shift;
        match highlights.last_mut() {
            Some(last) if range.start <= last.end => last.end = last.end.max(range.end),
            _ => highlights.push(range),
        }
    }
    Excerpt {
        text: shown,
        highlights,
        clauses: matches.iter().map(|(_, clause)| clause).collect::<BTreeSet<_>>().len(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn marked(query: &str, text: &str) -> Vec<String> {
        let mark = |mut excerpt: Excerpt| {
            for range in excerpt.highlights.iter().rev() {
                excerpt.text.insert(range.end, ']');
                excerpt.text.insert(range.start, '[');
            }
            excerpt.text
        };
        excerpts(&TextQuery::parse(query), text).into_iter().map(mark).collect()
    }

    #[test]
    fn highlights_the_original_text() {
        assert_eq!(
            marked("can't refund", "I CAN’T get refunds."),
            ["I [CAN’T] get [refunds]."]
        );
        assert_eq!(marked("ガイド", "京都のｶﾞｲﾄﾞです"), ["京都の[ｶﾞｲﾄﾞ]です"]);
        assert_eq!(marked("東京都", "東京から京都、東京都へ"), ["東京から京都、[東京都]へ"]);
        assert_eq!(marked(r#""a b" "b c" de*"#, "a b c, Déjà"), ["[a b c], [Déjà]"]);
        assert!(marked("10010", "100010").is_empty());
    }

    #[test]
    fn highlights_other_spellings_in_full() {
        for (query, expected) in [
            ("09012345678 call", "Dial [090-1234-5678] to [call]"),
            ("09012345678", "電話は[０９０ー１２３４ー５６７８]です"),
            ("090-1234-5678", "Dial [09012345678]."),
            ("ORD12345", "[ORD-12345]-2, not ORD-123456"),
            ("ORD-12345", "[ord12345]"),
            ("ORD123*", "[ORD-12345]"),
            ("4155550132", "Dial +[1 (415) 555-0132]."),
            ("03 1234 5678", "Dial [0312345678]."),
            ("サーバ", "[サーバー]と[サーバ]"),
            ("サーバー", "[サーバー]と[サーバ]"),
        ] {
            assert_eq!(marked(query, &expected.replace(['[', ']'], "")), [expected]);
        }
    }

    #[test]
    fn cuts_long_text_between_words_and_ranks_excerpts() {
        let filler = "filler ".repeat(50);
        let found = marked("red car", &format!("{filler}red {filler}red car {filler}"));
        assert_eq!(found.len(), 2);
        assert!(found[0].contains("[red] [car]"), "{found:?}");
        for excerpt in found {
            assert!(
                excerpt.starts_with("…filler ") && excerpt.ends_with(" filler…"),
                "{excerpt}"
            );
        }
    }

    #[test]
    fn converts_highlights_to_utf16() {
        let found = excerpts(&TextQuery::parse("café tea"), "🙂 café tea");
        assert_eq!(found[0].utf16_highlights(), [3..7, 8..11]);
    }
}
