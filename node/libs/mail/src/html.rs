//! Sanitizes HTML email and converts it to text.
//!
//! Sanitized HTML still has style sheets and remote images. Display it only in a sandboxed frame whose content security
//! policy decides which images load.

mod css;
mod dom;
mod quotes;
mod sanitizer;
mod text;
mod urls;

pub(crate) use self::dom::Budget;
pub(crate) use self::quotes::Purpose;
pub(crate) use self::text::strip_tags;
pub(crate) use self::urls::InlineImages;

/// Returns a fragment that looks like the document `html`, without scripts, forms, frames or positioned elements.
///
/// Links open in a new tab. The elements of trailing quoted history get the attribute `data-quote`. HTML that is too
/// large or too deeply nested is reduced to its text.
pub fn sanitize(html: &str) -> String {
    let rendered = render(
        html,
        None,
        Purpose::Reply,
        &mut InlineImages::default(),
        &mut Budget::default(),
    );
    rendered.map_or_else(|| from_text(&strip_tags(html)), |rendered| rendered.html)
}

/// Returns every word and link of the document `html` as unwrapped plain text.
///
/// Links become `label <address>`, table cells are separated by ` | `, and quoted lines start with `>`. An exponent
/// becomes `10^2`, and struck text `~~50~~`.
pub fn to_text(html: &str) -> String {
    let Some(document) = dom::parse(html, &mut Budget::default()) else {
        return strip_tags(html);
    };
    sanitizer::prepare(&document, None, &mut InlineImages::default());
    text::layout(&dom::events(document.root())).text()
}

/// The displayable forms of one HTML part.
pub(crate) struct Rendered {
    pub(crate) html: String,
    pub(crate) text: String,
    /// The web addresses that the part links to.
    pub(crate) links: Vec<String>,
    /// Whether the part has neither text nor images.
    pub(crate) is_blank: bool,
}

/// Renders an HTML part, or returns `None` if it exceeds `budget`.
pub(crate) fn render(
    source: &str,
    base: Option<&str>,
    purpose: Purpose,
    images: &mut InlineImages<'_>,
    budget: &mut Budget,
) -> Option<Rendered> {
    let document = dom::parse(source, budget)?;
    let style_sheet = sanitizer::prepare(&document, base, images);
    let events = dom::events(document.root());
    let layout = text::layout(&events);
    quotes::mark(&events, &layout.lines, purpose);
    let html = sanitizer::clean(&document, &style_sheet);
    Some(Rendered {
        is_blank: layout.lines.is_empty() && !html.contains("cid:"),
        html,
        text: layout.text(),
        links: layout.links,
    })
}

/// Returns HTML that displays `text` as it is.
pub(crate) fn from_text(text: &str) -> String {
    let escaped = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    format!("<div style=\"white-space:pre-wrap\">{escaped}</div>")
}
