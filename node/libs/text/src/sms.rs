//! Splits text into SMS segments of 140 bytes (3GPP TS 23.038 and 23.040).
//!
//! Splitting is done here because some SMS gateways split inside a character or count lengths differently from the
//! network.

/// The basic character set of the GSM 7-bit alphabet.
const GSM7_BASIC: &str = "@£$¥èéùìòÇ\nØø\rÅåΔ_ΦΓΛΩΠΨΣΘΞÆæßÉ !\"#¤%&'()*+,-./0123456789:;<=>?¡ABCDEFGHIJKLMNOPQRSTUVWXYZÄÖÑÜ§¿abcdefghijklmnopqrstuvwxyzäöñüà";
/// The GSM 7-bit extension table. Each of these characters takes two septets.
const GSM7_EXTENDED: &str = "^{}\\[~]|€\u{c}";

/// The maximum number of segments in a multipart SMS. The limit is 127 instead of 255 because this module stores the
/// segment header as an ASCII string.
pub const PARTS_MAX: usize = 127;

/// One segment of an SMS message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// The portion of the message text that this segment carries.
    pub text: String,
    /// The User Data Header (UDH) that links the segments, with one character per byte. Empty for a single-segment
    /// message.
    pub header: String,
    /// Whether the whole message fits the GSM 7-bit alphabet. Otherwise it is measured in UTF-16 code units.
    pub seven_bits: bool,
}

/// Splits `text` into SMS segments without splitting any character. Always returns at least one segment.
///
/// `reference` identifies the message in each segment's header and should differ between consecutive messages. Only its
/// low seven bits are used.
pub fn parts(text: &str, reference: u8) -> Vec<Part> {
    let places = |c: char| match GSM7_BASIC.contains(c) {
        true => Some(1),
        false => GSM7_EXTENDED.contains(c).then_some(2),
    };
    let seven_bits = text.chars().all(|c| places(c).is_some());
    let size = |c: char| match seven_bits {
        true => places(c).unwrap_or(2),
        false => c.len_utf16(),
    };
    let (alone, each) = if seven_bits { (160, 153) } else { (70, 67) };
    let whole: usize = text.chars().map(size).sum();
    let most = if whole <= alone { alone } else { each };
    let mut texts = vec![(String::new(), 0)];
    for c in text.chars() {
        match texts.last_mut() {
            Some((part, taken)) if *taken + size(c) <= most => {
                part.push(c);
                *taken += size(c);
            }
            _ => texts.push((c.to_string(), size(c))),
        }
    }
    let of = texts.len();
    let header = |number: usize| match of {
        1 => String::new(),
        // Values below 128 encode as a single byte in UTF-8.
        _ => ['\u{5}', '\0', '\u{3}', char::from(reference & 0x7f)]
            .into_iter()
            .chain([of, number].map(|n| char::from(n.min(PARTS_MAX) as u8)))
            .collect(),
    };
    let parts = texts.into_iter().zip(1..);
    parts
        .map(|((text, _), number)| Part {
            text,
            header: header(number),
            seven_bits,
        })
        .collect()
}

/// Returns the number of SMS segments that `text` needs and the space left in the last one, in GSM septets or UTF-16
/// code units.
pub fn measure(text: &str) -> (usize, usize) {
    let parts = self::parts(text, 0);
    let (last, is_alone) = (parts.last(), parts.len() == 1);
    let room = last.map_or(0, |part| {
        let (most, taken) = match part.seven_bits {
            true => (if is_alone { 160 } else { 153 }, places(&part.text)),
            false => (if is_alone { 70 } else { 67 }, part.text.encode_utf16().count()),
        };
        most - taken.min(most)
    });
    (parts.len(), room)
}

/// Returns the length of GSM 7-bit text in septets.
fn places(text: &str) -> usize {
    text.chars()
        .map(|c| if GSM7_EXTENDED.contains(c) { 2 } else { 1 })
        .sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lengths(text: &str) -> Vec<usize> {
        parts(text, 7).iter().map(|part| part.text.chars().count()).collect()
    }

    #[test]
    fn characters_are_never_split() {
        let letters = "a".repeat(152);
        // € takes two septets, and only one is left.
        assert_eq!(lengths(&format!("{letters}€{letters}")), [152, 152, 1]);
        assert_eq!(lengths(&"a".repeat(160)), [160]);
        assert_eq!(lengths(&"a".repeat(161)), [153, 8]);
        assert_eq!(lengths(&"納".repeat(70)), [70]);
        assert_eq!(lengths(&format!("{}😀{}", "納".repeat(66), "期".repeat(10))), [66, 11]);
        assert_eq!(lengths(""), [0]);
    }

    #[test]
    fn segments_have_concatenation_headers() {
        let all = parts(&"a".repeat(200), 200);
        assert_eq!(all[1].header.as_bytes(), [5, 0, 3, 200 & 0x7f, 2, 2]);
        assert!(all[0].seven_bits);
        assert_eq!(parts("hello", 7)[0].header, "");
    }
}
