//! The plain text of Telegram's formatted and rich messages.

use serde_json::Value;

use crate::json::Lenient;

/// Returns the text, caption or rich text of a message. The target of a link follows its label in parentheses.
pub(super) fn plain(message: &Value) -> String {
    let parts = [
        with_links(&message["text"], &message["entities"]),
        with_links(&message["caption"], &message["caption_entities"]),
        blocks(&message["rich_message"]["blocks"]),
    ];
    join(parts, "\n")
}

fn with_links(text: &Value, entities: &Value) -> String {
    let link = |entity: &Value| {
        let end = entity["offset"].integer()?.checked_add(entity["length"].integer()?)?;
        Some((end, entity["url"].text()?))
    };
    let mut links: Vec<_> = entities.list().iter().filter_map(link).collect();
    links.sort();
    let mut links = links.into_iter().peekable();
    let (mut plain, mut position) = (String::new(), 0);
    for character in text.as_str().unwrap_or_default().chars() {
        plain.push(character);
        // Entities count UTF-16 code units.
        position += character.len_utf16() as u64;
        while let Some((_, url)) = links.next_if(|(end, _)| *end <= position) {
            plain += &format!(" ({url})");
        }
    }
    links.fold(plain, |plain, (_, url)| format!("{plain} ({url})"))
}

fn blocks(blocks: &Value) -> String {
    join(blocks.list().iter().map(block), "\n")
}

/// Renders a block or a list item by its keys rather than its type, so that a new type keeps its text.
fn block(block: &Value) -> String {
    let row = |row: &Value| row.list().iter().map(inline).collect::<Vec<_>>().join(" | ");
    let checkbox = match (block["has_checkbox"] == true, block["is_checked"] == true) {
        (false, _) => "",
        (true, false) => "☐",
        (true, true) => "☑",
    };
    let lines = [
        inline(&block["summary"]),
        inline(block),
        blocks(&block["blocks"]),
        blocks(&block["items"]),
        join(block["cells"].list().iter().map(row), "\n"),
        join(block["buttons"].list().iter().map(inline), " | "),
        inline(&block["caption"]),
        inline(&block["caption"]["credit"]),
        inline(&block["credit"]),
    ];
    join([inline(&block["label"]), checkbox.to_owned(), join(lines, "\n")], " ")
}

fn inline(text: &Value) -> String {
    match text {
        Value::String(text) => text.clone(),
        Value::Array(parts) => parts.iter().map(inline).collect(),
        Value::Object(_) => {
            let label: String = ["text", "alternative_text", "expression", "button"]
                .map(|key| inline(&text[key]))
                .concat();
            let target = ["url", "email_address", "phone_number"]
                .into_iter()
                .find_map(|key| text[key].text());
            match target {
                Some(target) if target != label => format!("{label} ({target})"),
                _ => label,
            }
        }
        _ => String::new(),
    }
}

fn join(parts: impl IntoIterator<Item = String>, separator: &str) -> String {
    parts
        .into_iter()
        .filter(|part| !part.is_empty())
        .collect::<Vec<_>>()
        .join(separator)
}
