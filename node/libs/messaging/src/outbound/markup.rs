//! Renders any range of a formatted text in a service's [`Markup`], with escapes and balanced delimiters.

use std::ops::Range;

use text::markdown::{self, Span, Style};

use super::Markup;

/// A text and the formatting that its markup can express.
pub(super) struct Document {
    pub text: String,
    spans: Vec<Span>,
    markup: Markup,
}

impl Document {
    pub(super) fn plain(text: String, markup: Markup) -> Self {
        let spans = Vec::new();
        Self { text, spans, markup }
    }

    pub(super) fn from_markdown(source: &str, markup: Markup) -> Self {
        let (text, mut spans) = markdown::to_spans(source, matches!(markup, Markup::Slack | Markup::TelegramHtml));
        spans.retain(|span| can_express(markup, &text, span));
        Self { text, spans, markup }
    }

    /// Renders a range of the text. A longer range with the same start is never rendered shorter.
    pub(super) fn render(&self, range: Range<usize>) -> String {
        let overlaps = |span: &&Span| span.range.start < range.end && span.range.end > range.start;
        let mut upcoming = self.spans.iter().filter(overlaps).peekable();
        let (mut active, mut open): (Vec<&Span>, Vec<&Span>) = Default::default();
        let (mut output, mut space) = (String::new(), String::new());
        for (offset, character) in self.text[range.clone()].char_indices() {
            let at = range.start + offset;
            active.retain(|span| at < span.range.end);
            while let Some(span) = upcoming.next_if(|span| span.range.start <= at) {
                if active.iter().all(|outer| outer.style != span.style) {
                    active.push(span);
                }
            }
            // A delimiter has no effect next to whitespace, so whitespace waits until the delimiters are closed.
            if character.is_whitespace() && active.iter().all(|span| span.style != Style::CodeBlock) {
                space.push(character);
                continue;
            }
            let unchanged = match space.contains('\n') && self.markup != Markup::TelegramHtml {
                // Inline formatting ends with its line.
                true => 0,
                false => (open.iter().zip(&active))
                    .take_while(|(old, new)| old.style == new.style)
                    .count(),
            };
            self.close(&open[unchanged..], &mut output);
            output += &space;
            space.clear();
            for span in &active[unchanged..] {
                output += &opening(self.markup, &span.style);
            }
            open.clone_from(&active);
            push_escaped(self.markup, character, &mut output);
        }
        self.close(&open, &mut output);
        output
    }

    fn close(&self, spans: &[&Span], output: &mut String) {
        output.extend(spans.iter().rev().map(|span| delimiters(self.markup, &span.style).1));
    }
}

/// Returns whether the service would show the span as formatting, and not as stray delimiters.
fn can_express(markup: Markup, text: &str, span: &Span) -> bool {
    match (markup, &span.style) {
        (Markup::Plain, _) => false,
        (Markup::TelegramHtml, _) | (_, Style::Link(_)) => true,
        (Markup::Styling | Markup::Slack, style) => {
            let is_in_word = text[..span.range.start].ends_with(char::is_alphanumeric)
                || text[span.range.end..].starts_with(char::is_alphanumeric);
            !is_in_word && !text[span.range.clone()].contains(delimiters(markup, style).0.trim())
        }
    }
}

fn delimiters(markup: Markup, style: &Style) -> (&'static str, &'static str) {
    match (markup, style) {
        (Markup::TelegramHtml, Style::Bold) => ("<b>", "</b>"),
        (Markup::TelegramHtml, Style::Italic) => ("<i>", "</i>"),
        (Markup::TelegramHtml, Style::Struck) => ("<s>", "</s>"),
        (Markup::TelegramHtml, Style::Code) => ("<code>", "</code>"),
        (Markup::TelegramHtml, Style::CodeBlock) => ("<pre>", "</pre>"),
        (Markup::TelegramHtml, Style::Link(_)) => ("<a href=\"", "</a>"),
        (_, Style::Bold) => ("*", "*"),
        (_, Style::Italic) => ("_", "_"),
        (_, Style::Struck) => ("~", "~"),
        (_, Style::Code) => ("`", "`"),
        (_, Style::CodeBlock) => ("```\n", "\n```"),
        (_, Style::Link(_)) => ("<", ">"),
    }
}

fn opening(markup: Markup, style: &Style) -> String {
    let mut output = delimiters(markup, style).0.to_owned();
    if let Style::Link(url) = style {
        for character in url.replace('"', "%22").replace('|', "%7C").replace(' ', "%20").chars() {
            push_escaped(markup, character, &mut output);
        }
        output += if markup == Markup::TelegramHtml { "\">" } else { "|" };
    }
    output
}

fn push_escaped(markup: Markup, character: char, output: &mut String) {
    match (markup, character) {
        (Markup::Slack | Markup::TelegramHtml, '&') => *output += "&amp;",
        (Markup::Slack | Markup::TelegramHtml, '<') => *output += "&lt;",
        (Markup::Slack | Markup::TelegramHtml, '>') => *output += "&gt;",
        _ => output.push(character),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn render(source: &str, markup: Markup) -> String {
        let document = Document::from_markdown(source, markup);
        document.render(0..document.text.len())
    }

    #[test]
    fn each_markup_has_its_own_syntax_and_escapes() {
        let source = "**R&D *now*** ~~old~~ `a<b` [shop](https://shop.example/?a=1&b=\"|)";
        for (markup, expected) in [
            (Markup::Plain, "R&D now old a<b shop (https://shop.example/?a=1&b=\"|)"),
            (
                Markup::Styling,
                "*R&D _now_* ~old~ `a<b` shop (https://shop.example/?a=1&b=\"|)",
            ),
            (
                Markup::Slack,
                "*R&amp;D _now_* ~old~ `a&lt;b` <https://shop.example/?a=1&amp;b=%22%7C|shop>",
            ),
            (
                Markup::TelegramHtml,
                "<b>R&amp;D <i>now</i></b> <s>old</s> <code>a&lt;b</code> <a href=\"https://shop.example/?a=1&amp;b=%22%7C\">shop</a>",
            ),
        ] {
            assert_eq!(render(source, markup), expected);
        }
    }

    #[test]
    fn blocks_keep_their_layout() {
        let source = "# A **title**\n\n- **one\n  two**\n\n```\n  x < 1\n```\n\n[Call](tel:+15550100)";
        assert_eq!(
            render(source, Markup::Styling),
            "*A title*\n\n- *one*\n*two*\n\n```\n  x < 1\n```\n\nCall (tel:+15550100)"
        );
        assert_eq!(
            render(source, Markup::TelegramHtml),
            "<b>A title</b>\n\n- <b>one\ntwo</b>\n\n<pre>  x &lt; 1</pre>\n\nCall (tel:+15550100)"
        );
    }

    #[test]
    fn formatting_that_would_show_its_delimiters_is_dropped() {
        assert_eq!(render("これは**重要**です", Markup::Styling), "これは重要です");
        assert_eq!(render("*snake_case*", Markup::Slack), "snake_case");
    }

    #[test]
    fn text_cannot_inject_markup() {
        assert_eq!(
            render("a <!channel> <b>", Markup::Slack),
            "a &lt;!channel&gt; &lt;b&gt;"
        );
        let plain = Document::plain("**<i>**".to_owned(), Markup::TelegramHtml);
        assert_eq!(plain.render(0..7), "**&lt;i&gt;**");
    }
}
