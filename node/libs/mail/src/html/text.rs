//! Lays out a document as lines of text.
//!
//! Every text node is written, whatever element it is in. html2text 0.17 drops table footers, captions, misplaced
//! lists and links around images without a description.

use std::sync::LazyLock;

use dom_query::{Document, NodeRef};
use regex::{Captures, Regex};

use super::dom::Event;

const BLOCKS: &[&str] = &[
    "address",
    "article",
    "aside",
    "blockquote",
    "caption",
    "center",
    "dd",
    "details",
    "div",
    "dl",
    "dt",
    "figcaption",
    "figure",
    "footer",
    "header",
    "li",
    "main",
    "nav",
    "ol",
    "p",
    "pre",
    "section",
    "summary",
    "table",
    "tr",
    "ul",
];
const PARAGRAPHS: &[&str] = &["p", "h1", "h2", "h3", "h4", "h5", "h6", "hr"];
/// Surrounds struck text.
const STRIKE: &str = "~~";
/// The number of quote or list levels that indent a line.
const INDENT_MAX: usize = 8;
/// The number of lines beyond which preformatted text is no longer split into [`Line`]s, to bound memory.
const LINES_MAX: usize = 200_000;

/// A line that has text or an image.
#[derive(Default)]
pub(super) struct Line {
    pub(super) text: String,
    /// The index of the event that started the line.
    pub(super) first_event: usize,
    /// The index of the last event that added to the line.
    pub(super) last_event: usize,
    pub(super) scope: Scope,
    pub(super) follows_blank_line: bool,
    /// Whether the text ends with a closing [`STRIKE`].
    ends_struck: bool,
}

/// What the enclosing elements say about a line.
#[derive(Clone, Copy, Default)]
pub(super) struct Scope {
    pub(super) quote_depth: usize,
    /// Whether a mail client marked the line as quoted from an earlier email.
    pub(super) is_citation: bool,
    pub(super) is_signature: bool,
    is_preformatted: bool,
    is_struck: bool,
}

#[derive(Default)]
pub(super) struct Layout {
    pub(super) lines: Vec<Line>,
    /// The targets of the web links.
    pub(super) links: Vec<String>,
}

impl Layout {
    pub(super) fn text(&self) -> String {
        let (mut text, mut previous_depth) = (String::new(), 0);
        for line in self.lines.iter().filter(|line| !line.text.trim().is_empty()) {
            let depth = line.scope.quote_depth.min(INDENT_MAX);
            if line.follows_blank_line && !text.is_empty() {
                text += &(">".repeat(depth.min(previous_depth)) + "\n");
            }
            text += &format!("{}{}\n", "> ".repeat(depth), line.text.trim_end());
            previous_depth = depth;
        }
        text.pop();
        text
    }
}

/// The separation before the next word. The widest one wins.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Gap {
    None,
    Space,
    Cell,
    #[default]
    Line,
    Paragraph,
}

#[derive(Default)]
struct Writer {
    layout: Layout,
    event: usize,
    gap: Gap,
    scopes: Vec<Scope>,
    /// The next number of each open list, or `None` for bullets.
    lists: Vec<Option<i64>>,
    /// The bullet or number for the next line.
    marker: String,
    /// The sign for the superscript or subscript that the next word starts.
    script: Option<char>,
}

pub(super) fn layout(events: &[Event<'_>]) -> Layout {
    let mut writer = Writer::default();
    for (index, event) in events.iter().enumerate() {
        writer.event = index;
        match event {
            Event::Enter(node) if node.is_text() => writer.text(&node.text()),
            Event::Enter(node) if node.is_element() => writer.enter(node),
            Event::Leave(node) if node.is_element() => writer.leave(node),
            _ => {}
        }
    }
    writer.layout
}

impl Writer {
    fn scope(&self) -> Scope {
        self.scopes.last().copied().unwrap_or_default()
    }

    fn current_line(&self) -> &str {
        self.layout.lines.last().map_or("", |line| &line.text)
    }

    fn separate(&mut self, gap: Gap) {
        self.gap = self.gap.max(gap);
    }

    fn line_break(&mut self) {
        self.gap = if self.gap >= Gap::Line {
            Gap::Paragraph
        } else {
            Gap::Line
        };
    }

    fn write(&mut self, word: &str) {
        if self.gap >= Gap::Line {
            let line = Line {
                text: std::mem::take(&mut self.marker),
                first_event: self.event,
                last_event: self.event,
                scope: self.scope(),
                follows_blank_line: self.gap == Gap::Paragraph,
                ends_struck: false,
            };
            self.layout.lines.push(line);
            self.gap = Gap::None;
        }
        let is_struck = self.scope().is_struck;
        let Some(line) = self.layout.lines.last_mut() else {
            return;
        };
        line.last_event = self.event;
        if !word.is_empty() {
            let continues_strike = is_struck && line.ends_struck;
            if continues_strike {
                line.text.truncate(line.text.len() - STRIKE.len());
            }
            line.text += match std::mem::replace(&mut self.gap, Gap::None) {
                Gap::Space if !line.text.is_empty() => " ",
                Gap::Cell if !line.text.is_empty() => " | ",
                _ => "",
            };
            if is_struck && !continues_strike {
                line.text += STRIKE;
            }
            line.text.extend(self.script.take().filter(|_| is_quantity(word)));
            line.text += word;
            if is_struck {
                line.text += STRIKE;
            }
            line.ends_struck = is_struck;
        }
    }

    fn text(&mut self, text: &str) {
        if self.scope().is_preformatted {
            for (index, line) in text
                .splitn(LINES_MAX.saturating_sub(self.layout.lines.len()) + 1, '\n')
                .enumerate()
            {
                if index > 0 {
                    self.line_break();
                }
                if line.trim().is_empty() {
                    self.separate(if line.is_empty() { Gap::None } else { Gap::Space });
                } else {
                    self.write(line);
                }
            }
            return;
        }
        // Outlook writes a blank line as a paragraph with a no-break space.
        if text == "\u{a0}" && self.gap == Gap::Line {
            self.gap = Gap::Paragraph;
        }
        for (index, word) in text.split(|c: char| c.is_whitespace() && c != '\u{3000}').enumerate() {
            if index > 0 {
                self.separate(Gap::Space);
            }
            // Newsletters pad their preview text with invisible characters.
            if !word
                .chars()
                .all(|c| matches!(c, '\u{ad}' | '\u{34f}' | '\u{200b}'..='\u{200d}' | '\u{feff}'))
            {
                self.write(word);
            }
        }
    }

    fn enter(&mut self, node: &NodeRef<'_>) {
        let (name, style) = (node.node_name().unwrap_or_default(), node.attr_or("style", ""));
        let (class, mut scope) = (node.attr_or("class", ""), self.scope());
        let number = |attribute| node.attr(attribute).and_then(|value| value.parse::<i64>().ok());
        self.separate(gap_around(node));
        // Gmail and Apple Mail indent text with a `blockquote` that has no border.
        let is_blockquote = &*name == "blockquote";
        let is_citation = class.contains("yahoo_quoted")
            || (is_blockquote && (class.contains("_quote") || node.attr_or("type", "").eq_ignore_ascii_case("cite")));
        scope.quote_depth += usize::from(is_citation || (is_blockquote && !style.contains("border:none")));
        scope.is_citation |= is_citation;
        scope.is_signature |= class.contains("signature");
        scope.is_preformatted |= &*name == "pre" || style.contains("white-space:pre");
        scope.is_struck |= matches!(&*name, "del" | "s" | "strike") || style.contains("line-through");
        self.scopes.push(scope);
        match &*name {
            "br" => self.line_break(),
            "ol" => self.lists.push(number("start").or(Some(1))),
            "ul" => self.lists.push(None),
            "li" => {
                self.marker = "  ".repeat(self.lists.len().saturating_sub(1).min(INDENT_MAX));
                if let Some(Some(next)) = self.lists.last_mut() {
                    let value = number("value").unwrap_or(*next);
                    self.marker += &format!("{value}. ");
                    *next = value.saturating_add(1);
                } else {
                    self.marker += "- ";
                }
            }
            "img" => {
                self.write("");
                let description = node.attr_or("alt", "");
                if !description.trim().is_empty() {
                    self.text(&format!("[{}]", description.trim()));
                }
            }
            "sup" => self.script = Some('^'),
            // `101<sub>2</sub>` must not read as 1012, but H2O is clear.
            "sub" if self.current_line().ends_with(char::is_numeric) => self.script = Some('_'),
            _ => {}
        }
    }

    fn leave(&mut self, node: &NodeRef<'_>) {
        match &*node.node_name().unwrap_or_default() {
            "ol" | "ul" => _ = self.lists.pop(),
            "li" => self.marker.clear(),
            "sup" | "sub" => self.script = None,
            "a" => self.link(&node.attr_or("href", "")),
            _ => {}
        }
        self.scopes.pop();
        self.separate(gap_around(node));
    }

    fn link(&mut self, target: &str) {
        if target.starts_with("http") {
            self.layout.links.push(target.to_owned());
        }
        let address = target.trim_start_matches("mailto:").trim_start_matches("tel:");
        if !self.current_line().ends_with(address) {
            let gap = self.gap;
            self.separate(Gap::Space);
            self.write(&format!("<{target}>"));
            self.gap = gap;
        }
    }
}

/// Returns whether a superscript or subscript is a number or a variable, unlike the ending of "1st" or a trademark sign.
fn is_quantity(word: &str) -> bool {
    word.starts_with(char::is_numeric) || word.starts_with(['-', '−', '+']) || matches!(word, "k" | "n" | "x" | "y")
}

fn gap_around(node: &NodeRef<'_>) -> Gap {
    let (name, style) = (node.node_name().unwrap_or_default(), node.attr_or("style", ""));
    match &*name {
        "br" => Gap::None,
        "td" | "th" => Gap::Cell,
        // Outlook makes every line a paragraph without margins.
        "p" if node.attr_or("class", "").contains("Mso") => Gap::Line,
        name if PARAGRAPHS.contains(&name) => Gap::Paragraph,
        name if BLOCKS.contains(&name) || (name != "img" && style.contains("display:block")) => Gap::Line,
        "img" | "rt" | "del" | "s" | "strike" => Gap::Space,
        _ if style.contains("display:inline-") || style.contains("display:table") => Gap::Space,
        _ => Gap::None,
    }
}

/// Returns the words and links of HTML that is too complex to parse. Takes linear time.
pub(crate) fn strip_tags(html: &str) -> String {
    static MARKUP: LazyLock<Regex> = LazyLock::new(|| {
        let invisible = r"<!--.*?(?:-->|\z)|<style.*?(?:</style>|\z)|<script.*?(?:</script>|\z)";
        let tag = r#"<[/!]?([a-z][a-z0-9]*)(?:[^<>]*?href=["']?(https?:[^"'<> ]+))?[^<>]*>"#;
        Regex::new(&format!("(?is){invisible}|{tag}")).expect("a valid pattern")
    });
    let text = MARKUP.replace_all(html, |found: &Captures<'_>| {
        let name = found
            .get(1)
            .map(|name| name.as_str().to_ascii_lowercase())
            .unwrap_or_default();
        match found.get(2) {
            Some(link) => format!(" <{}> ", link.as_str()),
            None if ["", "a", "b", "em", "font", "i", "span", "strong", "u"].contains(&name.as_str()) => String::new(),
            None => "\n".to_owned(),
        }
    });
    // Without tags, the parser only decodes character references.
    let text = Document::from(
        text.replace('<', "&lt;")
            .replace(|c: char| c.is_control() && c != '\n', " "),
    )
    .text();
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    lines.flat_map(|line| ["\n", line]).skip(1).collect()
}
