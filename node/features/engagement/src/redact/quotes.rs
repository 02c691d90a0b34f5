//! Removes redacted text from an email that quotes it.

use super::{COPY_MIN_BYTES, remove_with};

/// Replaces `parts` in `text`, even if they were rewrapped, and truncates the result to `max_bytes`. A single line of a
/// part is replaced only in lines that start with `>`, because greetings and signatures also recur outside quotes.
pub(super) fn remove_quotes(text: &str, parts: &[String], max_bytes: usize) -> String {
    // For each byte of `letters`, its offset in `text` and whether its line is a quote.
    let (mut letters, mut offsets, mut quoted) = (String::new(), Vec::<usize>::new(), Vec::new());
    let mut start = 0;
    for line in text.split_inclusive('\n') {
        for (at, letter) in line.match_indices(char::is_alphanumeric) {
            letters.push_str(letter);
            offsets.extend(start + at..start + at + letter.len());
        }
        quoted.resize(letters.len(), line.trim_start().starts_with('>'));
        start += line.len();
    }
    let mut hidden = vec![false; text.len()];
    let lines = parts.iter().flat_map(|part| part.lines()).map(|line| (line, false));
    for (part, is_whole) in parts.iter().map(|part| (part.as_str(), true)).chain(lines) {
        let part = part.replace(|c: char| !c.is_alphanumeric(), "");
        if part.len() < COPY_MIN_BYTES {
            continue;
        }
        for (at, _) in letters.match_indices(part.as_str()) {
            if is_whole || quoted[at] {
                hidden[offsets[at]..=offsets[at + part.len() - 1]].fill(true);
            }
        }
    }
    remove_with(text, parts, hidden, max_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rewrapped_and_partial_quotes_are_removed() {
        let parts = ["My code is 暗証\nRegards".to_owned()];
        for (text, expected) in [
            ("Regards\n> My code\n> is 暗証", "Regards\n> [redacted]"),
            ("Sent: My code\nis 暗証 Regards", "Sent: [redacted]"),
        ] {
            assert_eq!(remove_quotes(text, &parts, 100), expected);
        }
    }
}
