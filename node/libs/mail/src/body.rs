//! Combines the body parts of an email into one text and one HTML fragment.

use std::collections::HashSet;

use crate::extract::{Content, Extracted};
use crate::html::{self, Budget, InlineImages, Purpose};
use crate::message::Attachment;
use crate::phrases::Phrases;

/// The longest plain text that can be a placeholder for the HTML.
const PLACEHOLDER_MAX_BYTES: usize = 600;
/// Words of placeholders such as "Your client cannot display HTML".
const PLACEHOLDER_WORDS: Phrases = Phrases("html|browser|client|mime|view|display|plain");
/// The number of words that are compared between two alternatives.
const COMPARED_WORDS_MAX: usize = 20_000;

/// A body, or a piece of one.
#[derive(Default)]
pub(crate) struct Body {
    pub(crate) text: String,
    pub(crate) html: Option<String>,
    /// The web addresses that `html` links to.
    links: Vec<String>,
}

impl Body {
    fn is_empty(&self) -> bool {
        self.text.is_empty() && self.html.is_none()
    }
}

/// Renders the body, and marks the attachments that it displays. HTML that is too complex to display is attached.
pub(crate) fn render(parts: &mut Extracted, purpose: Purpose) -> Body {
    let mut renderer = Renderer {
        images: InlineImages::new(&mut parts.attachments, &parts.locations),
        budget: Budget::default(),
        purpose,
        unrendered: Vec::new(),
    };
    let main = renderer.content(&parts.body);
    let tnef = renderer.sequence(&parts.tnef_bodies);
    let mut body = if tnef.is_empty() {
        main
    } else if main.html.is_none() && (covers(&tnef.text, &main.text) || covers(&main.text, &tnef.text)) {
        choose(main.text, tnef)
    } else {
        join(vec![main, tnef])
    };
    if let Some(fallback) = parts.fallback.as_ref().filter(|_| body.is_empty()) {
        body = renderer.content(fallback);
    }
    let unrendered = renderer.unrendered;
    parts.attachments.extend(unrendered);
    body
}

struct Renderer<'a> {
    images: InlineImages<'a>,
    budget: Budget,
    purpose: Purpose,
    unrendered: Vec<Attachment>,
}

impl Renderer<'_> {
    fn content(&mut self, content: &Content) -> Body {
        match content {
            Content::Empty | Content::Image(_) => Body::default(),
            Content::Plain(text) => Body {
                text: text.trim_start_matches('\n').trim_end().to_owned(),
                ..Body::default()
            },
            Content::Html { source, base } => self.html(source, base.as_deref()),
            Content::Sequence(contents) => self.sequence(contents),
            Content::Alternatives(contents) => {
                // Two alternatives of one type are really a body and a footer, so both are kept.
                let bodies = contents.iter().map(|content| self.content(content));
                let (mut rich, mut plain): (Vec<_>, Vec<_>) = bodies.partition(|body| body.html.is_some());
                rich.dedup_by(|a, b| a.html == b.html);
                plain.dedup_by(|a, b| a.text == b.text);
                choose(join(plain).text, join(rich))
            }
        }
    }

    fn html(&mut self, source: &str, base: Option<&str>) -> Body {
        match html::render(source, base, self.purpose, &mut self.images, &mut self.budget) {
            Some(rendered) if rendered.is_blank => Body::default(),
            Some(rendered) => Body {
                text: rendered.text,
                html: Some(rendered.html),
                links: rendered.links,
            },
            None => {
                // The byte order mark overrides a charset that the HTML itself declares.
                let content = format!("\u{feff}{source}").into_bytes();
                self.unrendered
                    .push(Attachment::new(Some("message.html"), "text/html", content));
                Body {
                    text: html::strip_tags(source),
                    ..Body::default()
                }
            }
        }
    }

    fn sequence(&mut self, contents: &[Content]) -> Body {
        let mut bodies: Vec<Body> = contents.iter().map(|content| self.content(content)).collect();
        // Apple Mail ends the HTML part before each image, and starts a new one after it.
        if bodies.iter().any(|body| body.html.is_some()) {
            for (body, content) in bodies.iter_mut().zip(contents) {
                if let Content::Image(index) = content {
                    body.html = self.images.display_once(*index);
                }
            }
        }
        join(bodies)
    }
}

fn join(mut bodies: Vec<Body>) -> Body {
    bodies.retain(|body| !body.is_empty());
    let has_html = bodies.iter().any(|body| body.html.is_some());
    let mut joined = Body {
        html: has_html.then(String::new),
        ..Body::default()
    };
    for body in bodies {
        if let Some(html) = &mut joined.html {
            *html += &body.html.unwrap_or_else(|| html::from_text(&body.text));
        }
        if !joined.text.is_empty() && !body.text.is_empty() {
            joined.text.push('\n');
        }
        joined.text += &body.text;
        joined.links.extend(body.links);
    }
    joined
}

/// Combines two alternatives. The text is the sender's plain version, unless that leaves something out.
fn choose(plain: String, rich: Body) -> Body {
    if rich.text.is_empty() {
        return Body { text: plain, ..rich };
    }
    let mut known: HashSet<&str> = urls(&plain).collect();
    let missing: Vec<&String> = rich
        .links
        .iter()
        .filter(|link| urls(link).any(|url| known.insert(url)))
        .collect();
    let is_complete = covers(&plain, &rich.text);
    let is_excerpt = (!is_complete || !missing.is_empty()) && covers(&rich.text, &plain);
    let is_short = !is_complete && plain.len() <= PLACEHOLDER_MAX_BYTES;
    let is_placeholder = is_short
        && plain
            .to_lowercase()
            .split(|c: char| !c.is_ascii_alphabetic())
            .any(|word| PLACEHOLDER_WORDS.includes(word));
    let is_markup = ["</html>", "</div>", "</p>", "<br"]
        .iter()
        .any(|tag| plain.contains(tag) && !rich.text.contains(tag));
    if plain.is_empty() || is_excerpt || is_placeholder || is_markup {
        return rich;
    }
    // Either a placeholder in another language, or a different message.
    if is_short && rich.text.len() > 2 * plain.len() {
        return Body {
            text: plain + "\n\n" + &rich.text,
            ..rich
        };
    }
    let text = missing.into_iter().fold(plain, |text, link| text + "\n<" + link + ">");
    Body { text, ..rich }
}

/// Returns the web addresses in `text`, without the punctuation around them.
fn urls(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| c.is_whitespace() || "<>\"".contains(c));
    words.filter_map(|word| Some(word[word.find("http")?..].trim_end_matches(['.', ',', ')', ']'])))
}

/// Returns whether `text` has at least four fifths of the words in `other`.
fn covers(text: &str, other: &str) -> bool {
    fn words(text: &str) -> HashSet<&str> {
        text.split(|c: char| !c.is_alphanumeric())
            .filter(|word| !word.is_empty())
            .take(COMPARED_WORDS_MAX)
            .collect()
    }
    let wanted = words(other);
    wanted.intersection(&words(text)).count() * 5 >= wanted.len() * 4
}
