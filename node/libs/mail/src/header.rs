//! Decodes the values of headers.

use std::sync::LazyLock;

use regex::Regex;

use crate::charset::{decode_text, encoding_for};
use crate::transfer::{decode_base64, decode_quoted_printable};

/// An RFC 2047 encoded word, with an optional language (RFC 2231, section 5).
static ENCODED_WORD: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"=\?([^?* ]*)(?:\*[a-zA-Z-]*)?\?([bBqQ])\?([^?]*(?:\?+[^?=]+)*?\?*?)\?=").expect("a valid pattern")
});

/// Unfolds and decodes the value of an unstructured header. Detects the charset of unencoded 8-bit text.
pub fn decode_header(value: &[u8]) -> String {
    decode_words(&unfold(value, None))
}

/// Converts a header's value to one line of text. `charset` is the charset of the email's body, which senders of
/// unencoded 8-bit headers normally use for both.
pub(crate) fn unfold(value: &[u8], charset: Option<&str>) -> String {
    let charset = charset.filter(|label| {
        encoding_for(&label.to_ascii_lowercase()).is_some_and(|encoding| encoding.output_encoding() == encoding)
    });
    let line: Vec<u8> = value
        .iter()
        .copied()
        .filter(|byte| !matches!(byte, b'\r' | b'\n'))
        .collect();
    single_line(&decode_text(line.trim_ascii(), charset))
}

/// Decodes RFC 2047 encoded words. Adjacent words in the same charset are joined first, because senders may split them
/// within a character.
pub(crate) fn decode_words(value: &str) -> String {
    if !value.contains("=?") {
        return single_line(value);
    }
    let (mut text, mut end) = (String::new(), 0);
    let (mut pending, mut pending_charset) = (Vec::new(), "");
    for word in ENCODED_WORD.captures_iter(value) {
        let (_, [charset, encoding, encoded]) = word.extract();
        let range = word.get_match().range();
        let between = &value[end..range.start];
        // Whitespace between encoded words is ignored (section 6.2).
        let is_adjacent = between.trim_ascii().is_empty();
        if !is_adjacent || !charset.eq_ignore_ascii_case(pending_charset) {
            text += &decode_text(&std::mem::take(&mut pending), Some(pending_charset));
        }
        if !is_adjacent {
            text += between;
        }
        pending.extend(match encoding {
            "b" | "B" => decode_base64(encoded.as_bytes()).0,
            _ => decode_quoted_printable(encoded.replace('_', "=20").as_bytes()),
        });
        (pending_charset, end) = (charset, range.end);
    }
    single_line(&(text + &decode_text(&pending, Some(pending_charset)) + &value[end..]))
}

/// Replaces control characters, so that a decoded value cannot add a header when it is copied into a reply.
pub(crate) fn single_line(text: &str) -> String {
    text.replace(char::is_control, " ").trim().to_owned()
}

/// Returns the message IDs in a header, adding angle brackets if the sender left them out.
pub(crate) fn message_ids(value: &str) -> Vec<String> {
    let ids: Vec<&str> = if value.contains('<') {
        value
            .split('<')
            .skip(1)
            .filter_map(|rest| rest.split('>').next())
            .collect()
    } else {
        value
            .split([' ', ',', '>'])
            .filter(|word| word.contains('@') || *word == value)
            .collect()
    };
    // Some clients fold a header in the middle of an ID.
    let ids = ids
        .into_iter()
        .map(|id| id.replace(' ', ""))
        .filter(|id| !id.is_empty());
    ids.map(|id| format!("<{id}>")).collect()
}

/// Converts a `Date` header to milliseconds since the Unix epoch.
pub(crate) fn date_ms(value: &str) -> Option<u64> {
    let date = mail_parser::DateTime::parse_rfc822(&format!("{value}\n")).filter(|date| date.is_valid())?;
    u64::try_from(date.to_timestamp()).ok()?.checked_mul(1000)
}
