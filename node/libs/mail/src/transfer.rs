//! Transfer encodings (RFC 2045, section 6). The decoders never fail, so one bad character cannot cost a whole part.

use std::io::BufRead;

use base64::Engine;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};

const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// Returns the offset and the bytes of each line, including its line ending.
pub(crate) fn lines(bytes: &[u8]) -> impl Iterator<Item = (usize, &[u8])> + Clone {
    let mut rest = bytes;
    std::iter::from_fn(move || {
        let start = bytes.len() - rest.len();
        let length = rest.skip_until(b'\n').ok().filter(|length| *length > 0)?;
        Some((start, &bytes[start..start + length]))
    })
}

pub(crate) fn without_line_ending(bytes: &[u8]) -> &[u8] {
    match bytes {
        [rest @ .., b'\r', b'\n'] | [rest @ .., b'\n'] | rest => rest,
    }
}

/// Returns whether a body that is labeled as Base64 starts with ordinary words instead.
pub(crate) fn is_prose(body: &[u8]) -> bool {
    let first = lines(body.trim_ascii()).next().unwrap_or_default().1.trim_ascii();
    let decoded = decode_base64(first).0;
    !is_base64(first)
        && std::str::from_utf8(&decoded).is_err()
        && lines(body).all(|(_, line)| line.len() < 60 || !is_base64(line))
}

fn is_base64(line: &[u8]) -> bool {
    line.trim_ascii().iter().all(is_base64_character)
}

fn is_base64_character(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/' | b'=')
}

/// Decodes Base64. Also returns the unencoded text that follows it, such as a mailing list's footer.
pub(crate) fn decode_base64(encoded: &[u8]) -> (Vec<u8>, &[u8]) {
    let mut symbols = Vec::with_capacity(encoded.len());
    lines(encoded).for_each(|(_, line)| symbols.extend_from_slice(line.trim_ascii()));
    if let Ok(decoded) = BASE64.decode(&symbols) {
        return (decoded, &[]);
    }
    let encoded = encoded.trim_ascii_start();
    let footer = lines(encoded)
        .zip(lines(encoded).skip(1))
        .find(|((_, previous), (_, line))| {
            let has_ended = matches!(previous.trim_ascii(), [] | [.., b'=']) || line.starts_with(b"--");
            // A line that starts like Base64 is damaged data.
            has_ended && !is_base64(&line[..line.len().min(16)])
        });
    let (encoded, footer) = encoded.split_at(footer.map_or(encoded.len(), |(_, (start, _))| start));
    symbols.clear();
    symbols.extend(encoded.iter().copied().filter(is_base64_character));
    let mut decoded = Vec::new();
    // Some senders pad every line.
    for run in symbols.split(|byte| *byte == b'=') {
        let whole = &run[..run.len() - usize::from(run.len() % 4 == 1)];
        decoded.extend(BASE64.decode(whole).unwrap_or_default());
    }
    (decoded, footer)
}

/// Decodes quoted-printable. An equals sign that starts no escape stands for itself.
pub(crate) fn decode_quoted_printable(encoded: &[u8]) -> Vec<u8> {
    let hex = |byte: &u8| char::from(*byte).to_digit(16);
    let mut decoded = Vec::with_capacity(encoded.len());
    for (_, line) in lines(encoded) {
        let line = line.trim_ascii_end().strip_suffix(b"=").unwrap_or(line);
        let mut pieces = line.split(|byte| *byte == b'=');
        decoded.extend_from_slice(pieces.next().unwrap_or_default());
        for piece in pieces {
            let (byte, rest) = match piece.first().and_then(hex).zip(piece.get(1).and_then(hex)) {
                Some((high, low)) => ((high * 16 + low) as u8, &piece[2..]),
                None => (b'=', piece),
            };
            decoded.push(byte);
            decoded.extend_from_slice(rest);
        }
    }
    decoded
}

/// Returns the file name if `line` starts a uuencoded file, as `begin 644 order.pdf` does.
pub(crate) fn uuencoded_name(line: &str) -> Option<&str> {
    let (mode, name) = line.strip_prefix("begin ")?.split_once(' ')?;
    (matches!(mode.len(), 3 | 4) && u16::from_str_radix(mode, 8).is_ok()).then(|| name.trim())
}

/// Decodes the lines that follow a uuencoded file's `begin` line. Returns the file and the number of bytes read, or
/// `None` if a line is not uuencoded.
pub(crate) fn decode_uuencoded(encoded: &[u8]) -> Option<(Vec<u8>, usize)> {
    let mut decoded = Vec::new();
    for (start, line) in lines(encoded) {
        let symbols = line.trim_ascii_end();
        if symbols == b"end" {
            return Some((decoded, start + line.len()));
        }
        if !symbols.iter().all(|byte| (b' '..=b'`').contains(byte)) {
            return None;
        }
        // A space encodes zero, and mail servers strip trailing spaces.
        let value = |at: usize| symbols.get(at).map_or(0, |byte| usize::from(byte - b' ') & 63);
        let groups = (1..)
            .step_by(4)
            .map(|at| (at..at + 4).fold(0, |bits, at| bits << 6 | value(at)));
        decoded.extend(
            groups
                .flat_map(|bits| [16, 8, 0].map(|shift| (bits >> shift) as u8))
                .take(value(0)),
        );
        // Restoring those spaces must not let a small email become a huge file.
        if decoded.len() > 4 * start + 4096 {
            return None;
        }
    }
    Some((decoded, encoded.len()))
}
