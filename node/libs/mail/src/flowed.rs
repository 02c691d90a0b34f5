//! Joins the soft-wrapped lines of `format=flowed` text (RFC 3676).

const SIGNATURE_SEPARATOR: &str = "-- ";

/// Returns `text` with one line per paragraph. `delete_space` is the `DelSp` parameter.
pub(crate) fn unwrap(text: &str, delete_space: bool) -> String {
    let mut output = String::with_capacity(text.len());
    // The quote depth of the previous line, if it continues.
    let mut open = None;
    for (index, line) in text.lines().enumerate() {
        let content = line.trim_start_matches('>');
        let depth = line.len() - content.len();
        let content = content.strip_prefix(' ').unwrap_or(content);
        if open != Some(depth) || content == SIGNATURE_SEPARATOR || content.is_empty() {
            output.extend((index > 0).then_some('\n'));
            output += &line[..depth];
            output.extend((depth > 0 && !content.is_empty()).then_some(' '));
        }
        let continued = content.strip_suffix(' ').filter(|_| content != SIGNATURE_SEPARATOR);
        output += continued.filter(|_| delete_space).unwrap_or(content);
        open = continued.map(|_| depth);
    }
    output
}
