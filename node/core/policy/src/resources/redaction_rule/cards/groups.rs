//! Splits text into groups of digits, in any script, and classifies the separators between them.

use unicode_general_category::{GeneralCategory, get_general_category};

/// The maximum number of spaces and quote marks between two groups of one number.
const SPACES_MAX: usize = 8;
/// The maximum number of line breaks between two groups of one number.
const LINE_BREAKS_MAX: usize = 2;

/// A separator that can occur within a number.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Link {
    /// Spaces, possibly around a punctuation mark.
    Space,
    /// A line break, possibly with punctuation, indentation or the quote prefix of an email.
    Line,
    Dash,
    Dot,
    Slash,
}

/// A run of digits. Invisible characters do not interrupt it.
#[derive(Clone, Copy)]
pub(super) struct Group {
    pub start: usize,
    pub end: usize,
    /// The number of digits.
    pub length: usize,
    /// The separator before this group, or `None` if other text precedes it.
    pub link: Option<Link>,
}

/// A position in the groups of a text. Copy it to look ahead.
#[derive(Clone, Copy)]
pub(super) struct Groups<'a> {
    text: &'a str,
    position: usize,
}

impl<'a> Groups<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { text, position: 0 }
    }

    pub(super) fn digits_of(&self, group: &Group) -> impl Iterator<Item = u32> {
        self.text[group.start..group.end].chars().filter_map(digit)
    }
}

impl Iterator for Groups<'_> {
    type Item = Group;

    fn next(&mut self) -> Option<Group> {
        let rest = &self.text[self.position..];
        let gap = &rest[..rest.find(|c| digit(c).is_some())?];
        let start = self.position + gap.len();
        let link = if self.position == 0 { None } else { link(gap) };
        let mut length = 0;
        for (at, c) in self.text[start..].char_indices() {
            if digit(c).is_some() {
                length += 1;
                self.position = start + at + c.len_utf8();
            } else if !is_invisible(c) {
                break;
            }
        }
        let end = self.position;
        Some(Group {
            start,
            end,
            length,
            link,
        })
    }
}

/// Returns the value of a decimal digit of any script.
pub(super) fn digit(c: char) -> Option<u32> {
    let is_decimal = |c: char| get_general_category(c) == GeneralCategory::DecimalNumber;
    if c.is_ascii() {
        return c.to_digit(10);
    }
    // Unicode encodes decimal digits in contiguous runs from 0 to 9.
    let preceding = (0..u32::from(c)).rev().map_while(char::from_u32);
    is_decimal(c).then(|| preceding.take_while(|c| is_decimal(*c)).count() as u32 % 10)
}

/// Returns whether `c` is a zero-width character, a soft hyphen or a direction mark.
fn is_invisible(c: char) -> bool {
    get_general_category(c) == GeneralCategory::Format
}

fn link(gap: &str) -> Option<Link> {
    let (mut mark, mut spaces, mut lines) = (None, 0, 0);
    for c in gap.chars().filter(|c| *c != '\r' && !is_invisible(*c)) {
        match c {
            '\n' => lines += 1,
            '>' if lines > 0 => spaces += 1,
            _ if c.is_whitespace() => spaces += 1,
            _ if mark.is_some() => return None,
            '.' | '．' | '・' | '･' | '·' => mark = Some(Link::Dot),
            '/' | '／' => mark = Some(Link::Slash),
            // Japanese input methods turn the hyphen key into a long vowel mark.
            'ー' | 'ｰ' | '−' => mark = Some(Link::Dash),
            _ if get_general_category(c) == GeneralCategory::DashPunctuation => mark = Some(Link::Dash),
            _ => return None,
        }
        if spaces > SPACES_MAX || lines > LINE_BREAKS_MAX {
            return None;
        }
    }
    match (lines, spaces) {
        (0, 0) => mark.or(Some(Link::Space)),
        (0, _) => Some(Link::Space),
        _ => Some(Link::Line),
    }
}
