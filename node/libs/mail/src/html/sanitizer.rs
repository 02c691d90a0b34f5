//! Rewrites a document so that sanitizing loses nothing visible, and then sanitizes it with ammonia.

use std::sync::LazyLock;

use ammonia::{Builder, UrlRelative};
use dom_query::{Document, NodeRef};

use super::css;
use super::quotes::QUOTE_ATTRIBUTE;
use super::urls::{InlineImages, LINK_SCHEMES, Resolver};

/// Elements whose content a mail client does not display.
const INVISIBLE: &[&str] = &[
    "script", "style", "title", "template", "noembed", "xml", "meta", "link", "base",
];
const ATTRIBUTES: &[&str] = &[
    "align",
    "background",
    "bgcolor",
    "border",
    "cellpadding",
    "cellspacing",
    "class",
    "clear",
    "color",
    "dir",
    "face",
    "height",
    "hidden",
    "hspace",
    "id",
    "nowrap",
    "size",
    "style",
    "type",
    "valign",
    "vspace",
    "width",
];

static SANITIZER: LazyLock<Builder<'static>> = LazyLock::new(|| {
    let mut builder = Builder::default();
    builder
        .add_tags(["address", "big", "font", "main", "section", "tfoot"])
        .add_generic_attributes(ATTRIBUTES)
        .add_generic_attributes([QUOTE_ATTRIBUTE])
        .add_tag_attributes("li", ["value"])
        .add_tag_attribute_values("table", "role", ["presentation"])
        .rm_tag_attributes("blockquote", ["cite"])
        .url_schemes(LINK_SCHEMES.into_iter().chain(["cid", "data"]).collect())
        .url_relative(UrlRelative::Deny)
        .set_tag_attribute_value("a", "target", "_blank");
    builder
});

/// Removes invisible elements, replaces interactive ones, and filters URLs and styles. Returns the filtered style sheet.
///
/// No comment or raw text element remains, so ammonia finds no markup that this pass has not seen.
pub(super) fn prepare(document: &Document, base: Option<&str>, images: &mut InlineImages<'_>) -> String {
    let nodes = document.root().descendants();
    let declared = nodes
        .iter()
        .filter(|node| node.has_name("base"))
        .find_map(|node| node.attr("href"));
    let mut urls = Resolver::new(declared.as_deref().or(base), images);
    let mut style_sheet = String::new();
    for node in nodes.iter().filter(|node| !node.is_text()) {
        let name = node.node_name().unwrap_or_default();
        if &*name == "style"
            && node
                .attr("media")
                .is_none_or(|media| ["", "all", "screen"].contains(&&*media))
        {
            style_sheet += &css::filter_style_sheet(&node.immediate_text(), &mut urls);
        }
        if !node.is_element() || INVISIBLE.contains(&&*name) {
            node.remove_from_parent();
            continue;
        }
        replace_element(node, &name);
        node.remove_attr(QUOTE_ATTRIBUTE);
        if !node.has_name("img") {
            node.remove_attr("src");
        }
        let attributes = node.attrs();
        // Starting afresh also removes duplicates, such as `xlink:href` beside `href`.
        node.remove_attrs(&["href", "src", "background", "style"]);
        for attribute in &attributes {
            let filtered = match &*attribute.name.local {
                "href" => urls.link(&attribute.value),
                "src" | "background" => urls.image(&attribute.value),
                "style" => Some(css::filter_declarations(&attribute.value, &mut urls)),
                _ => None,
            };
            if let Some(value) = filtered.filter(|value| !value.is_empty()) {
                node.set_attr(&attribute.name.local, &value);
            }
        }
    }
    style_sheet
}

/// Turns an element that ammonia would remove into one that shows the same information.
fn replace_element(node: &NodeRef<'_>, name: &str) {
    match name {
        "body" => {
            let colors = [("bgcolor", "background-color"), ("text", "color")];
            let colors = colors
                .iter()
                .filter_map(|(name, property)| Some(format!("{property}:{};", node.attr(name)?)));
            node.set_attr("style", &(colors.collect::<String>() + &node.attr_or("style", "")));
        }
        "xmp" | "plaintext" | "listing" | "textarea" => node.rename("pre"),
        "form" | "fieldset" | "legend" | "option" | "noscript" | "noframes" => node.rename("div"),
        "button" | "label" | "select" | "svg" | "math" => node.rename("span"),
        "dir" | "menu" => node.rename("ul"),
        "input" => {
            node.rename("span");
            node.set_text(match node.attr_or("type", "").to_ascii_lowercase().as_str() {
                "hidden" | "password" => String::new(),
                "checkbox" | "radio" => if node.has_attr("checked") { "☑ " } else { "☐ " }.to_owned(),
                _ => format!(" {} ", node.attr_or("value", "")),
            });
        }
        "iframe" | "video" | "audio" | "source" | "embed" | "area" => {
            let target = node.attr("src").or_else(|| node.attr("href"));
            node.rename("span");
            node.remove_all_attrs();
            if let Some(target) = target.filter(|url| url.starts_with("https://") || url.starts_with("http://")) {
                let link = node.tree.new_element("a");
                link.set_attr("href", &target);
                link.set_text(format!(" {target} "));
                node.prepend_child(&link);
            }
        }
        _ => {}
    }
}

/// Returns the sanitized body of a [prepared](prepare) document, preceded by its style sheet.
pub(super) fn clean(document: &Document, style_sheet: &str) -> String {
    let body = document.body().unwrap_or_else(|| document.html_root());
    if let Some(direction) = document.html_root().attr("dir").filter(|_| !body.has_attr("dir")) {
        body.set_attr("dir", &direction);
    }
    body.retain_attrs(&["class", "dir", "id", "lang", "style"]);
    body.rename("div");
    let html = SANITIZER.clean(&if body.attrs().is_empty() {
        body.inner_html()
    } else {
        body.html()
    });
    if style_sheet.is_empty() {
        html.to_string()
    } else {
        format!("<style>{style_sheet}</style>{html}")
    }
}
