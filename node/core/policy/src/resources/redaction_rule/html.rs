//! Edits the text that an HTML document displays, even where tags or character references interrupt it.

use std::ops::Range;

use mail_parser::decoders::html::add_html_token;

/// The elements that separate the text before them from the text after them.
const BLOCKS: [&str; 11] = ["blockquote", "br", "div", "h1", "h2", "h3", "li", "p", "td", "th", "tr"];
/// The maximum length in bytes of a character reference.
const REFERENCE_MAX_BYTES: usize = 34;

/// Splits `html` into tags, comments, character references and characters, each with the character that it displays.
fn tokens(html: &str) -> impl Iterator<Item = (&str, Option<char>)> {
    let (mut rest, mut last) = (html, '\n');
    std::iter::from_fn(move || {
        let first = rest.chars().next()?;
        let after = &rest[first.len_utf8()..];
        let through = |end: &str| rest.find(end).map_or(rest.len(), |at| at + end.len());
        let (length, shown) = match first {
            '<' if after.starts_with("!--") => (through("-->"), None),
            '<' if after.starts_with(|c: char| c.is_ascii_alphabetic() || c == '/' || c == '!') => {
                let mut words = after
                    .trim_start_matches('/')
                    .split(|c: char| !c.is_ascii_alphanumeric());
                let name = words.next().unwrap_or_default();
                let is_block = BLOCKS.iter().any(|block| name.eq_ignore_ascii_case(block));
                (through(">"), (is_block && last != '\n').then_some('\n'))
            }
            '&' => reference(rest).map_or((1, Some('&')), |(length, shown)| (length, Some(shown))),
            _ if first.is_ascii_whitespace() => (1, (!last.is_ascii_whitespace()).then_some(' ')),
            _ => (first.len_utf8(), Some(first)),
        };
        let (source, remaining) = rest.split_at(length);
        (rest, last) = (remaining, shown.unwrap_or(last));
        Some((source, shown))
    })
}

/// Decodes the character reference at the start of `html`, and returns its length and character.
fn reference(html: &str) -> Option<(usize, char)> {
    let length = html.bytes().take(REFERENCE_MAX_BYTES).position(|byte| byte == b';')? + 1;
    let mut decoded = String::new();
    add_html_token(&mut decoded, &html.as_bytes()[..length], false);
    let shown = decoded.chars().next().filter(|_| decoded != html[..length])?;
    Some((length, shown))
}

/// Replaces the ranges that `find` returns for the displayed text, and keeps the markup.
pub(super) fn replace(html: &mut String, find: impl Fn(&str) -> Vec<Range<usize>>, replacement: &str) {
    let ranges = find(&tokens(html).filter_map(|(_, shown)| shown).collect::<String>());
    if ranges.is_empty() {
        return;
    }
    let replacement = replacement.replace('&', "&amp;").replace('<', "&lt;");
    let (mut edited, mut position, mut ranges) = (String::new(), 0, ranges.into_iter().peekable());
    for (source, shown) in tokens(html) {
        let Some(shown) = shown else {
            edited.push_str(source);
            continue;
        };
        while ranges.next_if(|range| range.end <= position).is_some() {}
        let range = ranges.peek().filter(|range| range.start <= position);
        if range.is_some_and(|range| range.start == position) {
            edited.push_str(&replacement);
        }
        let is_tag = source.len() > 1 && source.starts_with('<');
        if range.is_none() || is_tag {
            edited.push_str(source);
        }
        position += shown.len_utf8();
    }
    *html = edited;
}
