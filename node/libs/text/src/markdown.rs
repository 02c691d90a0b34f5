//! Converts formatted messages (CommonMark with strikethrough) for channels that cannot show Markdown.

use std::ops::Range;

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd, html};

/// The media type of a formatted message.
pub const MEDIA_TYPE: &str = "text/markdown";

const LINK_SCHEMES: [&str; 4] = ["https://", "http://", "mailto:", "tel:"];

/// Parses a message. Raw HTML becomes text, every line break is kept, and images and links with other schemes than
/// [`LINK_SCHEMES`] are reduced to their labels. Images whose URL `keeps_image` accepts are exempt.
fn parse(markdown: &str, keeps_image: impl Fn(&str) -> bool) -> impl Iterator<Item = Event<'_>> {
    let mut kept_links = Vec::new();
    let events = Parser::new_ext(markdown, Options::ENABLE_STRIKETHROUGH).into_offset_iter();
    events.filter_map(move |(event, source)| match event {
        Event::Start(Tag::Emphasis) | Event::End(TagEnd::Emphasis) if is_url_underscore(markdown, source.start) => {
            Some(Event::Text("_".into()))
        }
        Event::Start(Tag::Strong) | Event::End(TagEnd::Strong) if is_url_underscore(markdown, source.start) => {
            Some(Event::Text("__".into()))
        }
        Event::Html(source) | Event::InlineHtml(source) => Some(Event::Text(source)),
        Event::Start(Tag::HtmlBlock) => Some(Event::Start(Tag::Paragraph)),
        Event::End(TagEnd::HtmlBlock) => Some(Event::End(TagEnd::Paragraph)),
        Event::SoftBreak => Some(Event::HardBreak),
        Event::Start(Tag::Image { ref dest_url, .. }) => {
            let is_kept = keeps_image(dest_url);
            kept_links.push(is_kept);
            is_kept.then_some(event)
        }
        Event::Start(Tag::Link { ref dest_url, .. }) => {
            let url = dest_url.to_ascii_lowercase();
            let is_safe = LINK_SCHEMES.iter().any(|scheme| url.starts_with(scheme));
            kept_links.push(is_safe);
            is_safe.then_some(event)
        }
        Event::End(TagEnd::Link | TagEnd::Image) => kept_links.pop()?.then_some(event),
        _ => Some(event),
    })
}

/// Returns whether the byte at `offset` is an underscore in a bare URL, which CommonMark mistakes for emphasis.
fn is_url_underscore(markdown: &str, offset: usize) -> bool {
    let (before, after) = markdown.as_bytes().split_at(offset);
    // The limit keeps parsing linear.
    let recent = &before[offset.saturating_sub(512)..];
    let mut words = recent.rsplit(|byte| !byte.is_ascii_graphic() || b")>`".contains(byte));
    after.starts_with(b"_")
        && words
            .next()
            .is_some_and(|word| word.windows(3).any(|part| part == b"://"))
}

/// Renders a message as an HTML fragment that contains no scripts, styles or remote content.
pub fn to_html(markdown: &str) -> String {
    to_html_with_images(markdown, |_| false)
}

/// Like [`to_html`], but keeps the images whose URL `keeps_image` accepts.
pub fn to_html_with_images(markdown: &str, keeps_image: impl Fn(&str) -> bool) -> String {
    let mut fragment = String::new();
    html::push_html(&mut fragment, parse(markdown, keeps_image));
    fragment
}

/// Returns the URLs of a message's images, in order.
pub fn image_urls(markdown: &str) -> Vec<String> {
    let urls = parse(markdown, |_| true).filter_map(|event| match event {
        Event::Start(Tag::Image { dest_url, .. }) => Some(dest_url.to_string()),
        _ => None,
    });
    urls.collect()
}

/// Escapes the punctuation in `text`, so that Markdown shows it literally.
pub fn escape(text: &str) -> String {
    let escaped = |c: char| c.is_ascii_punctuation().then_some('\\').into_iter().chain([c]);
    text.chars().flat_map(escaped).collect()
}

/// The formatting of a [`Span`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Style {
    /// Bold text, or a heading.
    Bold,
    /// Italic text.
    Italic,
    /// Strikethrough text.
    Struck,
    /// Inline code.
    Code,
    /// A block of code.
    CodeBlock,
    /// The label of a link to this HTTP or HTTPS URL.
    Link(String),
}

/// A formatted range of a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    /// The byte offsets in the text.
    pub range: Range<usize>,
    /// The formatting.
    pub style: Style,
}

/// Renders a message as plain text. Lists keep their markers, and a link's URL follows its label in parentheses.
pub fn to_text(markdown: &str) -> String {
    to_spans(markdown, false).0
}

/// Like [`to_text`], and also returns the formatting. The spans are nested, not empty, and ordered by their start.
///
/// If `has_links` is set, the URL of a web link is in a [`Style::Link`] instead of the text.
pub fn to_spans(markdown: &str, has_links: bool) -> (String, Vec<Span>) {
    let mut text = String::new();
    let mut spans: Vec<Span> = Vec::new();
    // The next number of each open list, and the index of each open span.
    let (mut lists, mut open) = (Vec::new(), Vec::new());
    let end_line = |text: &mut String, breaks: &str| {
        text.truncate(text.trim_end_matches('\n').len());
        text.push_str(breaks);
    };
    for event in parse(markdown, |_| false) {
        if let Some(style) = opened_style(&event) {
            open.push(spans.len());
            let range = text.len()..text.len();
            spans.push(Span { range, style });
        }
        if let Event::Text(part) | Event::Code(part) = &event {
            text.push_str(part);
        }
        if closes_style(&event)
            && let Some(index) = open.pop()
        {
            close_span(&mut spans[index], &mut text, has_links);
        }
        match event {
            Event::HardBreak => text.push('\n'),
            Event::Rule => text.push_str("---\n\n"),
            Event::Start(Tag::BlockQuote(_)) => text.push_str("> "),
            Event::Start(Tag::List(first)) => {
                if !lists.is_empty() {
                    end_line(&mut text, "\n");
                }
                lists.push(first);
            }
            Event::Start(Tag::Item) => {
                text.push_str(&"  ".repeat(lists.len().saturating_sub(1).min(8)));
                match lists.last_mut() {
                    Some(Some(number)) => {
                        text.extend([number.to_string().as_str(), ". "]);
                        *number += 1;
                    }
                    _ => text.push_str("- "),
                }
            }
            Event::End(TagEnd::Item) => end_line(&mut text, "\n"),
            Event::End(TagEnd::List(_)) => {
                lists.pop();
                end_line(&mut text, "\n\n");
            }
            Event::End(TagEnd::Paragraph | TagEnd::Heading(_) | TagEnd::CodeBlock) => end_line(&mut text, "\n\n"),
            _ => {}
        }
    }
    text.truncate(text.trim_end().len());
    for span in &mut spans {
        span.range.end = span.range.end.min(text.len());
    }
    spans.retain(|span| !span.range.is_empty());
    (text, spans)
}

fn opened_style(event: &Event<'_>) -> Option<Style> {
    Some(match event {
        Event::Start(Tag::Strong | Tag::Heading { .. }) => Style::Bold,
        Event::Start(Tag::Emphasis) => Style::Italic,
        Event::Start(Tag::Strikethrough) => Style::Struck,
        Event::Start(Tag::CodeBlock(_)) => Style::CodeBlock,
        Event::Start(Tag::Link { dest_url, .. }) => Style::Link(dest_url.to_string()),
        Event::Code(_) => Style::Code,
        _ => return None,
    })
}

fn closes_style(event: &Event<'_>) -> bool {
    use TagEnd::{CodeBlock, Emphasis, Heading, Link, Strikethrough, Strong};
    matches!(
        event,
        Event::Code(_) | Event::End(Strong | Heading(_) | Emphasis | Strikethrough | CodeBlock | Link)
    )
}

/// Ends `span` at the end of `text`. A link that cannot be a span stays empty, and its URL is appended if needed.
fn close_span(span: &mut Span, text: &mut String, has_links: bool) {
    if let Style::Link(url) = &span.style {
        let label = text.get(span.range.start..).unwrap_or_default();
        if url == label
            || LINK_SCHEMES
                .iter()
                .any(|scheme| url.strip_prefix(*scheme) == Some(label))
        {
            return;
        }
        if !has_links || !url.starts_with("http") || label.trim().is_empty() {
            text.extend([" (", url, ")"]);
            return;
        }
    }
    span.range.end = text.trim_end_matches('\n').len();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_text_keeps_structure_and_urls() {
        let markdown = "Hi **Ann**,\n2 \\* 3 &lt; 7\n\n3. Open [your order](https://shop.example/1)\n   - Sign in\n4. Pay\n\n\
                        [help@shop.example](mailto:help@shop.example)";
        assert_eq!(
            to_text(markdown),
            "Hi Ann,\n2 * 3 < 7\n\n3. Open your order (https://shop.example/1)\n  - Sign in\n4. Pay\n\nhelp@shop.example"
        );
    }

    #[test]
    fn underscores_in_a_bare_url_are_not_emphasis() {
        assert_eq!(
            to_text("_See_ https://a.example/_x_/__init__.py or __https://b.example__"),
            "See https://a.example/_x_/__init__.py or https://b.example"
        );
    }

    #[test]
    fn html_has_only_formatting_and_web_links() {
        assert_eq!(
            to_html("*a* <u>b</u> [c](ftp://shop.example) ![d](https://shop.example/d.png) [e](https://shop.example)"),
            "<p><em>a</em> &lt;u&gt;b&lt;/u&gt; c d <a href=\"https://shop.example\">e</a></p>\n"
        );
    }
}
