//! Converts WeChat's XML to JSON values, so that it is read as leniently as other services' payloads.

use quick_xml::Reader;
use quick_xml::escape::resolve_xml_entity;
use quick_xml::events::Event;
use serde_json::{Map, Value};

/// The maximum nesting of elements. The envelope is parsed before it is authenticated.
pub(super) const DEPTH_MAX: usize = 16;

#[derive(Default)]
struct Element {
    text: String,
    children: Map<String, Value>,
}

/// Returns the children of the root element as an object, or `None` if the document is malformed.
///
/// An element without children becomes a string, and repeated elements become an array. Attributes are dropped, and
/// entities that the document declares are not expanded.
pub(super) fn parse(document: &[u8]) -> Option<Value> {
    let document = String::from_utf8_lossy(document);
    let mut reader = Reader::from_str(&document);
    reader.config_mut().expand_empty_elements = true;
    let mut open: Vec<Element> = Vec::new();
    loop {
        match (reader.read_event().ok()?, open.last_mut()) {
            (Event::Start(_), _) => {
                open.push(Element::default());
                if open.len() > DEPTH_MAX {
                    return None;
                }
            }
            (Event::End(tag), _) => {
                let Element { text, children } = open.pop()?;
                let Some(parent) = open.last_mut() else {
                    return Some(children.into());
                };
                let value = if children.is_empty() {
                    text.into()
                } else {
                    children.into()
                };
                let name = String::from_utf8_lossy(tag.name().as_ref()).into_owned();
                match parent.children.entry(name).or_insert(Value::Null) {
                    slot @ Value::Null => *slot = value,
                    Value::Array(values) => values.push(value),
                    first => *first = vec![first.take(), value].into(),
                }
            }
            (Event::Text(text), Some(element)) => element.text += &text.decode().ok()?,
            (Event::CData(text), Some(element)) => element.text += &text.decode().ok()?,
            (Event::GeneralRef(reference), Some(element)) => match reference.resolve_char_ref().ok()? {
                Some(character) => element.text.push(character),
                None => element.text += resolve_xml_entity(&reference.decode().ok()?)?,
            },
            (Event::Eof, _) => return None,
            _ => {}
        }
    }
}
