//! Pads the benchmark's messages with chat text, so that indexing and compressing them costs what it does in production.
//!
//! The text is generated once, because the load generator shares the machine with the nodes.

use std::sync::LazyLock;

use super::recorder::MessageId;
use crate::modes::history::text::Transcript;

const SOURCE_COUNT: usize = 64;
/// This makes each source about twice as long as the longest message.
const MESSAGES_PER_SOURCE: u64 = 700;
/// The distance in bytes between the first messages of conversations that share a source.
const OFFSET: usize = 7_919;

/// Long transcripts, each in one language. They need no escaping in JSON.
static SOURCES: LazyLock<Vec<String>> = LazyLock::new(|| {
    let source = |number: u64| Transcript::generate(1, number, MESSAGES_PER_SOURCE).messages.join(" ");
    (0..SOURCE_COUNT as u64).map(source).collect()
});

/// Generates the text, which would otherwise delay the first message.
pub(super) fn prepare() {
    LazyLock::force(&SOURCES);
}

/// Appends exactly `bytes` bytes of text, which depend only on the arguments.
///
/// A conversation reads on through one source, so it repeats itself only when it reaches the end.
pub(super) fn append(out: &mut String, id: MessageId, bytes: usize) {
    if bytes == 0 {
        return;
    }
    let (conversation, turn) = (id.sender / 2, 2 * id.number as usize + id.sender % 2);
    let source = SOURCES[conversation % SOURCE_COUNT].as_str();
    let from = (conversation / SOURCE_COUNT * OFFSET + turn * bytes) % (source.len() - bytes);
    let from = source.floor_char_boundary(from);
    let text = &source[from..source.floor_char_boundary(from + bytes)];
    // Fragments of words would inflate the index's vocabulary.
    let text = text.trim_matches(|c: char| c.is_ascii_alphanumeric());
    out.push_str(text);
    out.extend(std::iter::repeat_n('.', bytes - text.len()));
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use routing::limits::BODY_MAX_BYTES;

    use super::*;

    fn padding(sender: usize, number: u32, bytes: usize) -> String {
        let mut text = String::new();
        append(&mut text, MessageId { sender, number }, bytes);
        text
    }

    #[test]
    fn padding_has_the_exact_length_and_needs_no_escaping() {
        for sender in 0..2 * SOURCE_COUNT {
            for bytes in [0, 1, 2, 200, BODY_MAX_BYTES] {
                let text = padding(sender, 5, bytes);
                assert_eq!(text.len(), bytes);
                assert_eq!(serde_json::to_string(&text).unwrap().len(), bytes + 2);
            }
        }
    }

    #[test]
    fn messages_differ_and_have_many_words() {
        let texts: HashSet<String> = (0..256_usize).map(|n| padding(n % 16, n as u32 / 16, 200)).collect();
        assert_eq!(texts.len(), 256);
        let words: HashSet<&str> = texts.iter().flat_map(|text| text.split(' ')).collect();
        assert!(words.len() > 1_000, "{}", words.len());
    }
}
