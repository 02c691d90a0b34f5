//! Converts formatted messages (CommonMark with strikethrough) for channels that cannot show Markdown.

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd, html};

/// The media type of a formatted message.
pub const MEDIA_TYPE: &str = "text/markdown";

const LINK_SCHEMES: [&str; 4] = ["https://", "http://", "mailto:", "tel:"];

/// Parses a message. Raw HTML becomes text, every line break is kept, and images and links with other schemes than
/// [`LINK_SCHEMES`] are reduced to their labels. Images whose URL `keeps_image` accepts are exempt.
fn parse(markdown: &str, keeps_image: impl Fn(&str) -> bool) -> impl Iterator<Item = Event<'_>> {
    let mut kept_links = Vec::new();
    Parser::new_ext(markdown, Options::ENABLE_STRIKETHROUGH).filter_map(move |event| match event {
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

/// Renders a message as plain text. Lists keep their markers, and a link's URL follows its label in parentheses.
pub fn to_text(markdown: &str) -> String {
    let mut text = String::new();
    // The next number of each open list, and the URL and label offset of each open link.
    let (mut lists, mut links) = (Vec::new(), Vec::new());
    let end_line = |text: &mut String, breaks: &str| {
        text.truncate(text.trim_end_matches('\n').len());
        text.push_str(breaks);
    };
    for event in parse(markdown, |_| false) {
        match event {
            Event::Text(part) | Event::Code(part) => text.push_str(&part),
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
            Event::Start(Tag::Link { dest_url, .. }) => links.push((dest_url, text.len())),
            Event::End(TagEnd::Link) => {
                let Some((url, start)) = links.pop() else { continue };
                let label = &text[start..];
                let is_shown = |scheme: &&str| url.strip_prefix(*scheme) == Some(label);
                if *url != *label && !LINK_SCHEMES.iter().any(is_shown) {
                    text.extend([" (", &url, ")"]);
                }
            }
            _ => {}
        }
    }
    text.truncate(text.trim_end().len());
    text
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
    fn html_has_only_formatting_and_web_links() {
        assert_eq!(
            to_html("*a* <u>b</u> [c](ftp://shop.example) ![d](https://shop.example/d.png) [e](https://shop.example)"),
            "<p><em>a</em> &lt;u&gt;b&lt;/u&gt; c d <a href=\"https://shop.example\">e</a></p>\n"
        );
    }
}
