//! Reads untrusted XML within limits, with the SAML library's parser. It refuses a DTD.

use saml_rs::xml::XmlLimits;
use saml_rs::xml::dom::{self, Node};

/// The limits of a response and of metadata. They leave room for about a thousand groups.
pub(super) const LIMITS: XmlLimits = XmlLimits {
    max_bytes: 256 << 10,
    max_depth: 32,
    max_nodes: 4_000,
    max_attributes_per_element: 32,
    max_attribute_value_bytes: 4 << 10,
    max_text_bytes: 128 << 10,
};

/// Returns the root element of a document.
pub(super) fn parse(text: &str) -> Result<Node, String> {
    // Microsoft's providers start their metadata with a byte order mark.
    let document = dom::parse_with_limits(text.trim_start_matches('\u{feff}'), LIMITS);
    document
        .map(|document| document.root)
        .map_err(|error| error.to_string().chars().take(300).collect())
}

/// Returns the elements with a local name, among `root` and all its descendants.
pub(super) fn find_all<'a>(root: &'a Node, name: &str) -> Vec<&'a Node> {
    let mut found = Vec::new();
    if root.local_name == name {
        found.push(root);
    }
    for child in &root.children {
        found.extend(find_all(child, name));
    }
    found
}
