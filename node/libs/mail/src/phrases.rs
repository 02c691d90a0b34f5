//! Lists of phrases that classify an email.

/// Lowercase phrases, separated by `|`. The methods expect [normalized](normalize) text.
#[derive(Clone, Copy)]
pub(crate) struct Phrases(pub &'static str);

impl Phrases {
    /// Returns whether `text` is one of the phrases.
    pub(crate) fn includes(self, text: &str) -> bool {
        self.0.split('|').any(|phrase| text == phrase)
    }

    /// Returns whether one of the phrases occurs in `text`.
    pub(crate) fn occur_in(self, text: &str) -> bool {
        self.0.split('|').any(|phrase| text.contains(phrase))
    }
}

/// Converts text to lowercase, with single spaces and ASCII apostrophes.
pub(crate) fn normalize(text: &str) -> String {
    single_line(text).to_lowercase().replace('’', "'")
}

/// Trims text and replaces each run of whitespace or control characters with a space.
pub(crate) fn single_line(text: &str) -> String {
    let words = text.split(|c: char| c.is_whitespace() || c.is_control());
    words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
}

/// Returns the first word of a header value in lowercase, without parameters or comments.
pub(crate) fn keyword(value: &str) -> String {
    let word = value.trim().split([' ', '\t', ';', ',', '(']).next();
    word.unwrap_or_default().to_lowercase()
}

/// Returns the longest prefix of `text` that has at most `max_bytes` bytes.
pub(crate) fn truncate(text: &str, max_bytes: usize) -> &str {
    let end = (0..=max_bytes.min(text.len())).rfind(|&end| text.is_char_boundary(end));
    &text[..end.unwrap_or(0)]
}
