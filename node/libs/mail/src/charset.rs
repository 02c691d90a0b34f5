//! Converts text to UTF-8 when its charset may be missing or wrong.

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{EUC_JP, EUC_KR, Encoding, ISO_2022_JP, SHIFT_JIS, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use mail_parser::decoders::charsets::map::charset_decoder;

/// The number of bytes that charset detection reads.
const SAMPLE_BYTES: usize = 16 << 10;

/// Decodes text that is labeled with `charset`.
///
/// The label is trusted unless the bytes contradict it. Otherwise the charset is detected. Undecodable bytes become
/// U+FFFD.
pub fn decode_text(bytes: &[u8], charset: Option<&str>) -> String {
    if let Some((encoding, _)) = Encoding::for_bom(bytes) {
        return encoding.decode(bytes).0.into_owned();
    }
    let label = charset
        .unwrap_or_default()
        .trim_matches(['"', '\'', ' '])
        .to_ascii_lowercase();
    let declared = encoding_for(&label);
    if declared == Some(UTF_16LE) || declared == Some(UTF_16BE) {
        let zeros = |offset| bytes.iter().skip(offset).step_by(2).filter(|byte| **byte == 0).count();
        let is_big_endian = declared == Some(UTF_16BE) || (label == "utf-16" && zeros(0) > zeros(1));
        // Outlook leaves this label on HTML that it has converted.
        if !bytes.contains(&0) && bytes.contains(&b' ') && std::str::from_utf8(bytes).is_ok() {
            return lossy(UTF_8, bytes);
        }
        return lossy(if is_big_endian { UTF_16BE } else { UTF_16LE }, bytes);
    }
    if label == "iso-2022-kr" {
        return decode_iso_2022_kr(bytes);
    }
    if bytes.contains(&0x1b)
        && bytes
            .windows(3)
            .any(|escape| matches!(escape, b"\x1b$B" | b"\x1b$@" | b"\x1b(I"))
    {
        return decode_iso_2022_jp(bytes);
    }
    if label.ends_with("utf-7")
        && bytes.is_ascii()
        && let Some(decode) = charset_decoder(b"utf-7")
    {
        return decode(bytes);
    }
    let strict = |encoding: &'static Encoding| encoding.decode_without_bom_handling_and_without_replacement(bytes);
    if let Ok(text) = std::str::from_utf8(bytes) {
        // Legacy text is valid UTF-8 by accident only if it is very short, like a Chinese name.
        let is_ambiguous = bytes.len() <= 8 && bytes.iter().all(|byte| (0x80..0xe0).contains(byte));
        let legacy = declared.filter(|encoding| is_ambiguous && !encoding.is_single_byte());
        return legacy.and_then(strict).map_or_else(|| text.to_owned(), String::from);
    }
    if declared.is_none()
        && label.ends_with("850")
        && let Some(decode) = charset_decoder(b"ibm850")
    {
        return decode(bytes);
    }
    let encoding = declared.unwrap_or(UTF_8);
    let text = lossy(encoding, bytes);
    if is_plausible(&text, encoding) {
        text
    } else {
        lossy(detect(bytes, encoding), bytes)
    }
}

/// Returns the name of the charset that unlabeled text most likely has, such as `Shift_JIS`.
pub fn detect_charset(bytes: &[u8]) -> &'static str {
    match Encoding::for_bom(bytes) {
        Some((encoding, _)) if encoding != UTF_8 => "UTF-16",
        _ if bytes.is_ascii() && bytes.windows(3).any(|escape| escape == b"\x1b$B") => ISO_2022_JP.name(),
        _ if std::str::from_utf8(bytes).is_ok() => UTF_8.name(),
        _ => detect(bytes, UTF_8).name(),
    }
}

/// Returns the encoding for a lowercase label. ASCII counts as no label, because it says nothing about 8-bit text.
pub(crate) fn encoding_for(label: &str) -> Option<&'static Encoding> {
    let number = ["cp", "windows", "ms"]
        .iter()
        .find_map(|prefix| label.strip_prefix(prefix));
    let label = match number.and_then(|number| number.trim_start_matches('-').parse::<u32>().ok()) {
        Some(932) => "shift_jis".to_owned(),
        Some(936 | 54936) => "gbk".to_owned(),
        Some(949 | 51949) => "euc-kr".to_owned(),
        Some(950) => "big5".to_owned(),
        Some(20866) => "koi8-r".to_owned(),
        Some(50220..=50222) => "iso-2022-jp".to_owned(),
        Some(51932) => "euc-jp".to_owned(),
        Some(65001) => "utf-8".to_owned(),
        Some(page @ (874 | 1250..=1258)) => format!("windows-{page}"),
        Some(page @ 28591..=28606) => format!("iso-8859-{}", page - 28590),
        _ if label.contains("ascii") || label.starts_with("ansi_x3") || label == "x-user-defined" => return None,
        _ => label.to_owned(),
    };
    let find = |label: &str| Encoding::for_label_no_replacement(label.as_bytes());
    find(&label)
        .or_else(|| find(&label.replace('_', "-")))
        .or_else(|| find(&label.replace('-', "")))
}

/// Decodes text in a Windows code page, such as 932.
pub(crate) fn decode_code_page(bytes: &[u8], code_page: u32) -> String {
    decode_text(bytes, Some(&format!("cp{code_page}")))
}

fn lossy(encoding: &'static Encoding, bytes: &[u8]) -> String {
    encoding.decode_without_bom_handling(bytes).0.into_owned()
}

/// Returns whether `text` is at most slightly damaged, rather than decoded with the wrong encoding.
fn is_plausible(text: &str, encoding: &'static Encoding) -> bool {
    let non_ascii = || text.chars().filter(|c| !c.is_ascii());
    let invalid = non_ascii()
        .filter(|c| *c == char::REPLACEMENT_CHARACTER || c.is_control())
        .count();
    // Latin-1 is many programs' default label, but Western text has more plain letters than accented ones.
    let is_other_script = encoding == WINDOWS_1252
        && non_ascii().filter(|c| c.is_alphabetic()).count() > 8 + text.bytes().filter(u8::is_ascii_alphabetic).count();
    invalid * 5 <= non_ascii().count() && !is_other_script
}

fn detect(bytes: &[u8], declared: &'static Encoding) -> &'static Encoding {
    let start = Encoding::ascii_valid_up_to(bytes).saturating_sub(16);
    let end = bytes.len().min(start + SAMPLE_BYTES);
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(&bytes[start..end], end == bytes.len());
    // A wrong label usually still has the right language.
    let region = [ISO_2022_JP, SHIFT_JIS, EUC_JP]
        .contains(&declared)
        .then_some(&b"jp"[..]);
    detector.guess(region, Utf8Detection::Allow)
}

/// Decodes each run between escape sequences separately. encoding_rs treats adjacent escape sequences as an error, and
/// joining encoded words or lines produces them.
fn decode_iso_2022_jp(bytes: &[u8]) -> String {
    let runs = bytes.chunk_by(|_, next| *next != 0x1b);
    runs.map(|run| match run {
        _ if run.is_ascii() => lossy(ISO_2022_JP, run),
        [0x1b, b'$', ..] => lossy(ISO_2022_JP, run),
        // A footer that a gateway added, or 8-bit half-width katakana.
        [0x1b, b'(', _, rest @ ..] | rest => {
            std::str::from_utf8(rest).map_or_else(|_| lossy(SHIFT_JIS, rest), String::from)
        }
    })
    .collect()
}

/// Decodes ISO-2022-KR (RFC 1557), which encoding_rs omits because browsers do.
fn decode_iso_2022_kr(bytes: &[u8]) -> String {
    let (mut euc, mut is_shifted) = (Vec::new(), false);
    for &byte in bytes {
        match byte {
            0x0e | 0x0f => is_shifted = byte == 0x0e,
            0x21..=0x7e if is_shifted => euc.push(byte | 0x80),
            _ => euc.push(byte),
        }
    }
    lossy(EUC_KR, &euc).replace("\x1b$)C", "")
}
