//! Decodes the values of email headers.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use encoding_rs::{Encoding, ISO_2022_JP, SHIFT_JIS};

/// Decodes RFC 2047 encoded words. Adjacent words in the same charset are joined first, because senders may split them
/// within a character.
pub(super) fn decode_encoded_words(value: &[u8]) -> String {
    // Older Japanese clients put raw ISO-2022-JP or Shift_JIS in headers.
    let text = match std::str::from_utf8(value) {
        Ok(text) if text.contains("\x1b$") => ISO_2022_JP.decode(value).0.into_owned(),
        Ok(text) => text.to_owned(),
        Err(_) => SHIFT_JIS.decode(value).0.into_owned(),
    };
    let (mut out, mut rest) = (String::new(), text.as_str());
    let mut last: Option<(&'static Encoding, Vec<u8>)> = None;
    while let Some(begin) = rest.find("=?") {
        let between = &rest[..begin];
        let mut parts = rest[begin + 2..].splitn(4, '?');
        let (charset, how, word, after) = (parts.next(), parts.next(), parts.next(), parts.next());
        let found = charset
            .zip(how)
            .zip(word)
            .zip(after)
            .and_then(|(((charset, how), word), after)| {
                let charset = charset.split('*').next().unwrap_or(charset);
                let encoding = Encoding::for_label(charset.as_bytes())?;
                let bytes = match how {
                    "B" | "b" => STANDARD
                        .decode(
                            word.trim_end_matches('=').to_owned()
                                + &"=".repeat((4 - word.trim_end_matches('=').len() % 4) % 4),
                        )
                        .ok()?,
                    "Q" | "q" => strip_quotes(word),
                    _ => return None,
                };
                Some((encoding, bytes, after.strip_prefix('=')?))
            });
        let Some((encoding, bytes, after)) = found else {
            flush(&mut last, &mut out);
            out.push_str(&rest[..begin + 2]);
            rest = &rest[begin + 2..];
            continue;
        };
        match &mut last {
            // Whitespace between encoded words is ignored (RFC 2047, section 6.2).
            Some((known, all)) if *known == encoding && between.trim().is_empty() => {
                // Each word ends by switching back to ASCII, and the decoder treats two consecutive escape sequences as
                // an error.
                if encoding == ISO_2022_JP
                    && bytes.starts_with(b"\x1b")
                    && [b"\x1b(B", b"\x1b(J"].iter().any(|back| all.ends_with(*back))
                {
                    all.truncate(all.len() - 3);
                }
                all.extend(bytes);
            }
            _ => {
                let is_neighbour = last.is_some() && between.trim().is_empty();
                flush(&mut last, &mut out);
                out.push_str(if is_neighbour { "" } else { between });
                last = Some((encoding, bytes));
            }
        }
        rest = after;
    }
    flush(&mut last, &mut out);
    out.push_str(rest);
    out
}

fn flush(last: &mut Option<(&'static Encoding, Vec<u8>)>, out: &mut String) {
    if let Some((encoding, bytes)) = last.take() {
        out.push_str(&encoding.decode(&bytes).0);
    }
}

fn strip_quotes(word: &str) -> Vec<u8> {
    let (mut bytes, mut rest) = (Vec::new(), word.as_bytes());
    while let Some((first, after)) = rest.split_first() {
        let code = after
            .get(..2)
            .and_then(|code| u8::from_str_radix(std::str::from_utf8(code).ok()?, 16).ok());
        match (first, code) {
            (b'=', Some(byte)) => {
                bytes.push(byte);
                rest = &after[2..];
                continue;
            }
            (b'_', _) => bytes.push(b' '),
            (other, _) => bytes.push(*other),
        }
        rest = after;
    }
    bytes
}
