//! Converts the HTML and the placeholders of other help desks.

use std::sync::LazyLock;

use anyhow::{Result, ensure};
use htmd::element_handler::Handlers;
use htmd::options::{BulletListMarker, NestingDepthLimit, Options};
use htmd::{Element, HtmlToMarkdown};
use regex::{Captures, Regex};

use super::json::Id;
use super::output::{Skip, Warnings};
use crate::record::{Attachment, CannedResponse, Content, Message, Record, Translation};

static CONVERTER: LazyLock<HtmlToMarkdown> = LazyLock::new(|| {
    let options = Options {
        bullet_list_marker: BulletListMarker::Dash,
        ul_bullet_spacing: 1,
        ol_number_spacing: 1,
        pad_table_cells: false,
        bare_pre_as_code_block: true,
        nesting_depth_limit: NestingDepthLimit::Error(64),
        ..Options::default()
    };
    HtmlToMarkdown::builder()
        .options(options)
        .skip_tags(vec!["head", "script", "style", "title"])
        // Without these, a struck price looks valid and 10² becomes 102.
        .add_handler(
            vec!["s", "del", "strike"],
            |handlers: &dyn Handlers, element: &Element<'_>| {
                let content = handlers.walk_children(element.node, element.context).content;
                Some(
                    match content.trim() {
                        "" => content,
                        words => content.replacen(words, &format!("~~{words}~~"), 1),
                    }
                    .into(),
                )
            },
        )
        .add_handler(vec!["sup"], |handlers: &dyn Handlers, element: &Element<'_>| {
            Some(format!("^{}", handlers.walk_children(element.node, element.context).content).into())
        })
        .build()
});
static IMAGE: LazyLock<Regex> = LazyLock::new(|| pattern(r#"(?i)<img\b[^<>]*?\ssrc=(?:"([^"]*)"|'([^']*)')[^<>]*>"#));
static EMBED: LazyLock<Regex> =
    LazyLock::new(|| pattern(r#"(?i)<(?:iframe|video|source)\b[^<>]*?\ssrc="(?:https?:)?(//[^"<>]*)"[^<>]*>"#));
static TABLE: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?i)<table\b"));
static TABLE_TAG: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?i)<(/?)(table|tr|th|td)\b"));
static LINE_BREAK: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?i)<br\b[^<>]*>[ \t\r\n]+"));
static BOLD: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?i)</?(?:b|strong)\b[^<>]*>"));
/// Liquid's `{{ name | filter }}` and `{% tag %}`, and Zammad's `#{name}`.
static PLACEHOLDER: LazyLock<Regex> = LazyLock::new(|| pattern(r"\{\{([^{}]*)\}\}|\{%([^{}]*)%\}|#\{([^{}]+)\}"));

pub(super) fn pattern(source: &str) -> Regex {
    Regex::new(source).expect("the pattern is a valid literal")
}

/// Converts an HTML body to a message, whose other fields have their defaults.
///
/// Messages cannot show remote images, so those on the web become links. Readers attach the others.
pub(super) fn message(html: &str) -> Message {
    let html = IMAGE.replace_all(html, |image: &Captures<'_>| {
        let (_, [source]) = image.extract();
        match source.starts_with("http") && !source.contains('"') {
            true => format!(r#" <a href="{source}">image</a> "#),
            false => String::new(),
        }
    });
    // Messages cannot show tables either, and emails use them for layout.
    let markdown = (!TABLE.is_match(&html)).then(|| to_markdown(&html)).flatten();
    Message {
        markdown: markdown.is_some(),
        text: markdown.unwrap_or_else(|| mail::html::to_text(&html)),
        ..Message::default()
    }
}

fn to_markdown(html: &str) -> Option<String> {
    let html = EMBED.replace_all(html, r#"<p><a href="https:$1">https:$1</a></p>$0"#);
    // htmd does not escape a line that starts with white space, so "5." would become a list item and be renumbered.
    let html = with_header_rows(&LINE_BREAK.replace_all(&html, "<br>"));
    let markdown = CONVERTER.convert(html.as_str()).ok()?;
    // CommonMark cannot express bold punctuation next to a letter, which is common in Japanese.
    if markdown.contains("**") && text::markdown::to_text(&markdown).contains("**") {
        return CONVERTER.convert(BOLD.replace_all(&html, "").as_ref()).ok();
    }
    Some(markdown)
}

/// Makes the first row of each table its only header. htmd drops header cells in other rows.
fn with_header_rows(html: &str) -> String {
    let mut row = 0;
    let html = TABLE_TAG.replace_all(html, |tag: &Captures<'_>| {
        match (&tag[1], tag[2].to_lowercase().as_str()) {
            ("", "table") => row = 0,
            ("", "tr") => row += 1,
            (slash, "th" | "td") => return format!("<{slash}{}", if row == 1 { "th" } else { "td" }),
            _ => {}
        }
        tag[0].to_owned()
    });
    html.into_owned()
}

/// Removes the images from `html` for whose source `take` returns `true`.
pub(super) fn remove_images(html: &str, mut take: impl FnMut(&str) -> bool) -> String {
    let rest = IMAGE.replace_all(html, |image: &Captures<'_>| {
        let (element, [source]) = image.extract();
        if take(&source.replace("&amp;", "&")) {
            String::new()
        } else {
            element.to_owned()
        }
    });
    rest.into_owned()
}

/// Returns an attachment to download. Its name defaults to the last segment of the URL's path.
pub(super) fn download(url: String, name: Option<String>, media_type: Option<String>) -> Attachment {
    let name = name.unwrap_or_else(|| {
        let path = url.split(['?', '#']).next().unwrap_or_default();
        let segment = path.rsplit('/').next().unwrap_or_default();
        percent_encoding::percent_decode_str(segment)
            .decode_utf8_lossy()
            .into_owned()
    });
    Attachment {
        name,
        media_type,
        content: Content::Url(url),
    }
}

/// Returns a `Message-ID` without its angle brackets.
pub(super) fn bare_message_id(id: &str) -> String {
    id.trim_matches(['<', '>', ' ']).to_owned()
}

pub(super) fn has_content(message: &Message) -> bool {
    !message.text.trim().is_empty() || !message.attachments.is_empty()
}

pub(super) fn html_translation(title: String, html: &str, warnings: &mut Warnings) -> Translation {
    let text = to_markdown(html).unwrap_or_else(|| text::markdown::escape(&mail::html::to_text(html)));
    translation(title, text, warnings)
}

pub(super) fn translation(title: String, text: String, warnings: &mut Warnings) -> Translation {
    if !text::markdown::image_urls(&text).is_empty() {
        warnings.push("the article's images were not copied; upload them again".to_owned());
    }
    Translation { title, text }
}

/// The objects in a product's placeholders that stand for the customer and the agent.
pub(super) struct Placeholders {
    pub(super) customer: &'static [&'static str],
    pub(super) agent: &'static [&'static str],
}

impl Placeholders {
    /// Returns a canned response. A placeholder that kaiwa lacks becomes `[its name]`, for the agent to fill in.
    pub(super) fn canned_response(&self, id: Id, title: String, text: &str, warnings: &mut Warnings) -> Result<Record> {
        ensure!(!text.trim().is_empty(), Skip("it has no reply text"));
        let text = PLACEHOLDER.replace_all(text.trim(), |found: &Captures<'_>| {
            let (placeholder, [expression]) = found.extract();
            let name = expression.split('|').next().unwrap_or_default().trim();
            let (object, field) = name.rsplit_once('.').unwrap_or(("", name));
            let is_name = matches!(
                field.replace(['_', '\\'], "").as_str(),
                "name" | "fullname" | "firstname" | "lastname"
            );
            if is_name && self.customer.contains(&object) {
                "{{ customer }}".to_owned()
            } else if is_name && self.agent.contains(&object) {
                "{{ agent }}".to_owned()
            } else {
                warnings.push(format!(
                    "the placeholder {placeholder} has no equivalent and became [{name}]"
                ));
                format!("[{name}]")
            }
        });
        // A first name followed by a last name is one name.
        let text = text
            .replace("{{ customer }} {{ customer }}", "{{ customer }}")
            .replace("{{ agent }} {{ agent }}", "{{ agent }}");
        Ok(Record::CannedResponse(CannedResponse { id: id.0, title, text }))
    }
}
