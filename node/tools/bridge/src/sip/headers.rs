//! Lenient access to SIP header values. Carriers deviate from the grammar too often for strict parsing.

use rsipstack::sip::headers::make_header;
use rsipstack::sip::{Header, Headers};

/// The SIP extensions that a peer may require.
pub(super) const EXTENSIONS: [&str; 2] = ["timer", "100rel"];
/// The maximum length of a SIP user name or phone number, in bytes.
const USER_MAX: usize = 64;

pub(super) fn header(name: &str, value: impl ToString) -> Header {
    make_header(name, value.to_string())
}

/// Returns the headers that announce the methods and extensions that the bridge supports.
pub(super) fn capabilities() -> Vec<Header> {
    vec![
        header("Allow", "INVITE,ACK,BYE,CANCEL,OPTIONS,UPDATE,PRACK,INFO,REFER,NOTIFY"),
        header("Supported", EXTENSIONS.join(",")),
    ]
}

/// Looks up headers by their case-insensitive long name.
pub(super) trait Fields {
    fn values(&self, name: &'static str) -> impl Iterator<Item = &str>;

    /// Returns the first header's value, or an empty string.
    fn value(&self, name: &'static str) -> &str {
        self.values(name).next().unwrap_or_default()
    }

    /// Returns the comma-separated items of all headers with this name.
    fn list(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.values(name).flat_map(|value| split(value, ','))
    }

    fn lists(&self, name: &'static str, item: &str) -> bool {
        self.list(name).any(|other| other.eq_ignore_ascii_case(item))
    }

    /// Returns the number at the start of a header such as `CSeq` or `Session-Expires`.
    fn number(&self, name: &'static str) -> Option<u32> {
        self.value(name).split([';', ' ', '\t']).next()?.parse().ok()
    }
}

impl Fields for Headers {
    fn values(&self, name: &'static str) -> impl Iterator<Item = &str> {
        let named = self
            .iter()
            .filter(move |header| header.name().eq_ignore_ascii_case(name));
        named.map(Header::value)
    }
}

/// Returns a pattern that matches `separator` outside of quotes and angle brackets.
fn unquoted(separator: char) -> impl FnMut(char) -> bool {
    let (mut closing, mut is_escaped) = (None, false);
    move |letter| {
        match (closing, letter) {
            _ if is_escaped => is_escaped = false,
            (None, _) if letter == separator => return true,
            (None, '"') => closing = Some('"'),
            (None, '<') => closing = Some('>'),
            (Some('"'), '\\') => is_escaped = true,
            (Some(end), _) if end == letter => closing = None,
            _ => {}
        }
        false
    }
}

fn split(value: &str, separator: char) -> impl Iterator<Item = &str> {
    let items = value.split(unquoted(separator)).map(str::trim);
    items.filter(|item| !item.is_empty())
}

/// Returns a `;name=value` parameter of a header value or a bare URI.
pub(super) fn parameter<'v>(value: &'v str, name: &str) -> Option<&'v str> {
    let mut pairs = split(value, ';').skip(1).filter_map(|pair| pair.split_once('='));
    let (_, found) = pairs.find(|(other, _)| other.trim().eq_ignore_ascii_case(name))?;
    found.trim().trim_matches('"').split(['@', '?']).next()
}

pub(super) fn tag(address: &str) -> Option<&str> {
    parameter(address, "tag")
}

/// Returns the URI in an address such as `"Hana" <sip:+8190@host>;tag=1`.
pub(super) fn uri_in(address: &str) -> &str {
    let uri = match address.split_once(unquoted('<')) {
        Some((_, rest)) => rest.split('>').next(),
        None => address.split(';').next(),
    };
    uri.unwrap_or_default().trim()
}

/// Returns the display name in an address, or an empty string.
pub(super) fn name_in(address: &str) -> String {
    let name = address.split_once(unquoted('<')).unwrap_or_default().0.trim();
    let inner = name.strip_prefix('"').and_then(|name| name.strip_suffix('"'));
    inner.unwrap_or(name).trim().replace('\\', "")
}

/// Returns the longest prefix of a user name or phone number that is safe to put in a SIP header.
pub(super) fn user(given: &str) -> String {
    let given = given.replace("%2B", "+").replace("%2b", "+").replace(['(', ')'], "");
    let is_safe = |letter: &char| letter.is_ascii_alphanumeric() || "+-_.".contains(*letter);
    given.chars().take_while(is_safe).take(USER_MAX).collect()
}

/// Returns the user name or phone number in an address, or an empty string.
pub(super) fn user_in(address: &str) -> String {
    match uri_in(address).split_once(':') {
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("tel") || rest.contains('@') => user(rest),
        _ => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_part_is_extracted_without_unsafe_characters() {
        assert_eq!(user_in("\"<sip:1@x>\" <sip:%2B8190;cpc=ordinary@host>;tag=1"), "+8190");
        assert_eq!(user_in("tel:+81-90"), "+81-90");
        assert_eq!(user_in("<sip:10.20.30.40>"), "");
        assert_eq!(user("aiko\r\nRoute: x"), "aiko");
    }

    #[test]
    fn separators_inside_quotes_and_brackets_are_ignored() {
        let first = r#""Sato, \"H\";tag=1" <sip:a,b@host;tag=2> ; TAG = 3"#;
        let list = format!("{first}, <tel:1>");
        assert_eq!(split(&list, ',').collect::<Vec<_>>(), [first, "<tel:1>"]);
        assert_eq!((tag(first), name_in(first).as_str()), (Some("3"), "Sato, \"H\";tag=1"));
    }
}
