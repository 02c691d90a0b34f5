//! Separates an email or a MIME part into headers and body.

use crate::transfer::{lines, without_line_ending};

/// A header as it was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RawField<'a> {
    /// The name as written.
    pub name: &'a str,
    /// The bytes after the colon, trimmed but still folded.
    pub value: &'a [u8],
}

/// Returns the headers and the body. Stops reading headers after the line that exceeds `max_bytes`.
///
/// A line that is not a header starts the body, unless real headers follow it. Then it is a badly folded line.
pub(crate) fn split(raw: &[u8], max_bytes: usize) -> (Vec<RawField<'_>>, &[u8]) {
    let raw = raw.strip_prefix(b"\xef\xbb\xbf").unwrap_or(raw);
    let is_blank = |line: &[u8]| line.iter().all(|byte| matches!(byte, b'\r' | b'\n'));
    let block =
        lines(raw).take_while(|(start, line)| !is_blank(line) && *start <= max_bytes && !line.starts_with(b"--"));
    let last_common = block
        .clone()
        .filter(|(_, line)| field_name(line).is_some_and(is_common))
        .last();
    let mut fields: Vec<RawField<'_>> = Vec::new();
    let (mut value_start, mut end) = (0, 0);
    for (start, line) in block {
        let is_continued = fields.last().is_some_and(|field| {
            matches!(line[0], b' ' | b'\t') || (field.value.ends_with(b";") && line.contains(&b'='))
        });
        if let Some(name) = field_name(line) {
            fields.push(RawField {
                name: name.trim_end(),
                value: &[],
            });
            value_start = start + name.len() + 1;
        } else if !is_continued && last_common.is_none_or(|(last, _)| last < start) {
            break;
        }
        end = start + line.len();
        // Lines before the first header, such as an mbox separator, are skipped.
        if let Some(field) = fields.last_mut().filter(|_| !line.trim_ascii().is_empty()) {
            field.value = without_line_ending(&raw[value_start..end]);
        }
    }
    fields
        .iter_mut()
        .for_each(|field| field.value = field.value.trim_ascii());
    let separator = lines(&raw[end..]).next().filter(|(_, line)| is_blank(line));
    (fields, &raw[end + separator.map_or(0, |(_, line)| line.len())..])
}

/// Returns the text before the colon if `line` starts a header.
fn field_name(line: &[u8]) -> Option<&str> {
    let colon = line.iter().take(128).position(|byte| *byte == b':')?;
    let name = line[..colon].trim_ascii_end();
    let is_valid = !name.is_empty() && name.iter().all(u8::is_ascii_graphic) && !line[colon..].starts_with(b"://");
    std::str::from_utf8(&line[..colon]).ok().filter(|_| is_valid)
}

/// Returns whether `name` is a header that ordinary text is unlikely to imitate.
pub(super) fn is_common(name: &str) -> bool {
    let name = name.trim_end().to_ascii_lowercase();
    name.starts_with("content-")
        || name.starts_with("x-")
        || [
            "from",
            "to",
            "cc",
            "subject",
            "date",
            "message-id",
            "mime-version",
            "received",
        ]
        .contains(&name.as_str())
}
