//! Parses address lists (RFC 5322, section 3.4), including the malformed ones that scripts and old clients write.

use crate::header::decode_words;
use crate::message::{Mailbox, Message};

impl Message {
    /// Returns the mailboxes in all headers called `name` (case-insensitive).
    pub fn mailboxes(&self, name: &str) -> Vec<Mailbox> {
        self.raw_headers(name).flat_map(parse_mailboxes).collect()
    }
}

/// Returns the mailboxes in an unfolded header value, such as `Ann <ann@example.net>, ben@example.net`.
///
/// Names are decoded after the list is split, so an encoded name cannot pose as the address beside it.
pub fn parse_mailboxes(value: &str) -> Vec<Mailbox> {
    // Some scripts encode the whole header, including the address.
    let value = if value.contains(['@', '<']) {
        value.to_owned()
    } else {
        decode_words(value)
    };
    let symbols = scan(&value);
    let has_group = symbols.iter().any(|symbol| symbol.is(';'));
    let is_space_separated = value.split(' ').all(|word| word.contains('@')) && !value.contains('<');
    let mut mailboxes = Vec::new();
    let (mut start, mut has_address, mut is_bracketed) = (0, false, false);
    for (at, symbol) in symbols
        .iter()
        .enumerate()
        .filter(|(_, symbol)| symbol.context == Context::Plain)
    {
        match symbol.character {
            '<' => (has_address, is_bracketed) = (true, true),
            '>' => is_bracketed = false,
            '@' => has_address = true,
            _ if is_bracketed => {}
            ':' if has_group && !has_address => start = at + 1,
            ' ' if !is_space_separated => {}
            // Before any address, a comma is part of an unquoted name such as `Lee, Ann`.
            ',' | ';' | ' ' if has_address || at == start => {
                mailboxes.extend(mailbox(&symbols[start..at]));
                (start, has_address) = (at + 1, false);
            }
            _ => {}
        }
    }
    mailboxes.extend(mailbox(&symbols[start..]));
    mailboxes
}

#[derive(Clone, Copy, PartialEq)]
enum Context {
    Plain,
    Quoted,
    Comment,
}

/// A character of a header, after quotation marks and backslashes are removed.
#[derive(Clone, Copy)]
struct Symbol {
    character: char,
    context: Context,
}

impl Symbol {
    fn is(&self, delimiter: char) -> bool {
        self.context == Context::Plain && self.character == delimiter
    }
}

fn scan(value: &str) -> Vec<Symbol> {
    let (mut symbols, mut depth, mut is_quoted) = (Vec::new(), 0_usize, false);
    let mut characters = value.chars();
    while let Some(mut character) = characters.next() {
        let context = match is_quoted {
            true => Context::Quoted,
            false if depth > 0 || character == '(' => Context::Comment,
            false => Context::Plain,
        };
        match character {
            '\\' if context != Context::Plain => character = characters.next().unwrap_or(character),
            '"' if depth == 0 => {
                is_quoted = !is_quoted;
                continue;
            }
            '(' if !is_quoted => depth += 1,
            ')' if depth > 0 => depth -= 1,
            _ => {}
        }
        symbols.push(Symbol { character, context });
    }
    // The only address is inside quotes or a comment, which is probably unclosed.
    if value.contains('@') && !symbols.iter().any(|symbol| symbol.is('@')) {
        symbols.retain(|symbol| !matches!(symbol.character, '(' | ')'));
        symbols.iter_mut().for_each(|symbol| symbol.context = Context::Plain);
    }
    symbols
}

fn mailbox(symbols: &[Symbol]) -> Option<Mailbox> {
    let find = |from: usize, delimiter| (from..symbols.len()).find(|at| symbols[*at].is(delimiter));
    let rfind = |to: usize, delimiter| symbols[..to].iter().rposition(|symbol| symbol.is(delimiter));
    let sign = rfind(symbols.len(), '@');
    let (start, end) = match (rfind(sign.unwrap_or(symbols.len()), '<'), sign) {
        (Some(open), _) => (open + 1, find(open, '>')),
        (None, Some(sign)) => (rfind(sign, ' ').map_or(0, |space| space + 1), find(sign, ' ')),
        (None, None) => (0, None),
    };
    let inside = &symbols[start..end.unwrap_or(symbols.len())];
    // Skips an obsolete source route, or `mailto:`.
    let inside = inside.rsplit(|symbol| symbol.is(':')).next()?;
    let is_address = |symbol: &&Symbol| symbol.context != Context::Comment && !(sign.is_some() && symbol.is(' '));
    let address = text(inside.iter().filter(is_address))
        .trim()
        .trim_end_matches(['>', '.'])
        .to_lowercase();
    let address = match strip_pair(&address, '\'', '\'').rsplit_once('@') {
        Some(("", _)) => return None,
        Some((local, domain)) if local.contains(|c| " \"(),:;<>@[\\]".contains(c)) => {
            format!("\"{}\"@{domain}", local.replace('\\', "\\\\").replace('"', "\\\""))
        }
        Some((local, domain)) => format!("{local}@{domain}"),
        None if address.is_empty() || address.contains([' ', ';', ',']) => return None,
        None => address,
    };
    let phrase = text(symbols[..start].iter().filter(|symbol| !symbol.is('<')));
    let comment = text(symbols.iter().filter(|symbol| symbol.context == Context::Comment));
    let name = match phrase.trim_matches([' ', ',', ';']) {
        "" => decode_words(strip_pair(&comment, '(', ')')),
        phrase => decode_words(phrase),
    };
    let name = strip_pair(strip_pair(&name, '"', '"'), '\'', '\'').trim();
    Some(Mailbox {
        name: (!name.is_empty()).then(|| name.to_owned()),
        address,
    })
}

fn text<'a>(symbols: impl Iterator<Item = &'a Symbol>) -> String {
    symbols.map(|symbol| symbol.character).collect()
}

fn strip_pair(text: &str, open: char, close: char) -> &str {
    text.strip_prefix(open)
        .and_then(|rest| rest.strip_suffix(close))
        .unwrap_or(text)
}
