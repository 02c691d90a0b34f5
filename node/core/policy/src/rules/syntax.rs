//! Rewrites the CEL parser's errors, which list the tokens of its grammar, for the authors of rules.

/// Returns a readable form of the parser's `message`.
pub(super) fn explain(message: &str) -> String {
    let message = message.trim_start_matches("Syntax error: ");
    let (found, expected) = message.split_once(" expecting ").unwrap_or((message, ""));
    if let Some((missing, _)) = found
        .strip_prefix("missing '")
        .and_then(|rest| rest.split_once("' at "))
    {
        return format!("`{missing}` is missing");
    }
    let Some(token) = found.split_once('\'').and_then(|(_, rest)| rest.strip_suffix('\'')) else {
        return found.to_owned();
    };
    let is_unknown = found.starts_with("token recognition");
    let hint = match token.trim().to_ascii_lowercase().as_str() {
        "<eof>" => "the expression is incomplete; a value or a closing bracket is missing",
        "and" => "use `&&` instead of `and`",
        "or" => "use `||` instead of `or`",
        "contains" => "write `contains` as a method, such as `attributes.subject.contains('refund')`",
        _ if is_unknown && token.starts_with('=') => "use `==` to compare values",
        _ if is_unknown && token.starts_with(['&', '|']) => "combine conditions with `&&` or `||`",
        _ if is_unknown && token.starts_with(['\'', '"']) => {
            "the string has no closing quote, or has an invalid escape"
        }
        _ if token.starts_with(['“', '”', '‘', '’']) => "use straight quotes (' or \") around text",
        _ if found.starts_with("no viable") => {
            return format!("the expression is incomplete or invalid at `{token:.40}`");
        }
        _ if expected.contains("<EOF>") => {
            return format!("unexpected `{token:.40}`; expected an operator such as `==` or `&&`");
        }
        _ => return format!("unexpected `{token:.40}`"),
    };
    hint.to_owned()
}
