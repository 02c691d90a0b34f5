//! The plain text of Slack's `mrkdwn` and blocks.

use serde_json::Value;

use crate::json::Lenient;

/// Resolves links, mentions, escapes and emoji. Styles such as `*bold*` stay as the customer typed them.
pub(super) fn plain(text: &Value) -> Option<String> {
    let mut rest = text.as_str().filter(|text| !text.is_empty())?;
    let mut plain = String::new();
    while let Some((before, after)) = rest.split_once('<')
        && let Some((inner, after)) = after.split_once('>')
    {
        plain += &with_emoji(before);
        plain += &reference(inner);
        rest = after;
    }
    plain += &with_emoji(rest);
    Some(plain.replace("&lt;", "<").replace("&gt;", ">").replace("&amp;", "&"))
}

/// Renders what stands between angle brackets: `TARGET` or `TARGET|LABEL`.
fn reference(inner: &str) -> String {
    let (target, label) = inner.split_once('|').unwrap_or((inner, ""));
    let bare = ["mailto:", "tel:", "https://", "http://"]
        .into_iter()
        .find_map(|scheme| target.strip_prefix(scheme));
    match (target.split_at_checked(1), label) {
        (Some(("!", name)), "") => format!("@{name}"),
        (_, "") => target.strip_prefix("mailto:").unwrap_or(target).to_owned(),
        (Some((sigil @ ("@" | "#"), _)), _) => format!("{sigil}{label}"),
        (Some(("!", _)), _) => label.to_owned(),
        _ if label == target || Some(label) == bare => label.to_owned(),
        _ => format!("{label} ({target})"),
    }
}

fn with_emoji(mut rest: &str) -> String {
    let mut text = String::new();
    while let Some((before, after)) = rest.split_once(':') {
        text += before;
        // Colons within a word, as in `a:b:c`, are not a shortcode.
        let code = after
            .split_once(':')
            .filter(|_| !text.ends_with(|c: char| c.is_ascii_alphanumeric()));
        let (replacement, after) = code
            .and_then(|(name, after)| Some((emoji(name)?, after)))
            .unwrap_or((":", after));
        text += replacement;
        rest = after;
    }
    text + rest
}

fn emoji(name: &str) -> Option<&'static str> {
    Some(match name {
        "skin-tone-2" => "\u{1f3fb}",
        "skin-tone-3" => "\u{1f3fc}",
        "skin-tone-4" => "\u{1f3fd}",
        "skin-tone-5" => "\u{1f3fe}",
        "skin-tone-6" => "\u{1f3ff}",
        _ => emojis::get_by_shortcode(name)?.as_str(),
    })
}

/// Returns the emoji of a reaction, or `:NAME:` for a custom one.
pub(super) fn reaction(name: &str) -> String {
    with_emoji(&format!(":{name}:"))
}

/// Returns the text of blocks, one line for each block or table row.
pub(super) fn blocks(blocks: &Value) -> Option<String> {
    let lines = blocks.list().iter().map(element).filter(|line| !line.is_empty());
    lines.reduce(|text, line| format!("{text}\n{line}"))
}

/// Renders a block or one of its elements.
pub(super) fn element(value: &Value) -> String {
    let join = |items: &Value, separator| items.list().iter().map(element).collect::<Vec<_>>().join(separator);
    let string = |key: &str| value[key].text().unwrap_or_default();
    match value["type"].as_str().unwrap_or_default() {
        "mrkdwn" => plain(&value["text"]).unwrap_or_default(),
        "link" => reference(&format!("{}|{}", string("url"), string("text"))),
        "user" => format!("@{}", string("user_id")),
        "channel" => format!("#{}", string("channel_id")),
        "broadcast" => format!("@{}", string("range")),
        "emoji" => reaction(&string("name")),
        "table" => value["rows"]
            .list()
            .iter()
            .map(|row| join(row, " | "))
            .collect::<Vec<_>>()
            .join("\n"),
        "rich_text_section" | "rich_text_quote" | "rich_text_preformatted" => join(&value["elements"], ""),
        _ if value["text"].is_string() => string("text"),
        _ if value.is_object() => {
            let parts = [
                element(&value["text"]),
                join(&value["fields"], "\n"),
                join(&value["elements"], "\n"),
            ];
            parts
                .into_iter()
                .filter(|part| !part.is_empty())
                .collect::<Vec<_>>()
                .join("\n")
        }
        _ => String::new(),
    }
}
