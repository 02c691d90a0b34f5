//! The elements that the adapter sends.

use base64::prelude::{BASE64_STANDARD, Engine};
use jid::BareJid;
use minidom::{Element, ElementBuilder};
use sha1::{Digest, Sha1};

use super::ns;
use crate::outbound::OutboundFile;

pub(super) const REPLY: &str = "urn:xmpp:reply:0";
pub(super) const RETRACT: &str = "urn:xmpp:message-retract:1";
/// The name of the session. Because every node uses the same one, a new leader's session replaces the old leader's.
const RESOURCE: &str = "kaiwa";
/// The extensions that customers' clients may use, in the sorted order that XEP-0115 requires.
const FEATURES: [&str; 10] = [
    ns::CAPS,
    ns::DISCO_INFO,
    ns::OOB,
    ns::DISPLAYED_MARKERS,
    ns::MESSAGE_CORRECT,
    RETRACT,
    ns::PING,
    ns::REACTIONS,
    ns::RECEIPTS,
    REPLY,
];

/// Starts an element. Attributes with an empty value are left out.
fn element(name: &str, namespace: &str, attributes: &[(&'static str, &str)]) -> ElementBuilder {
    let attributes = attributes.iter().filter(|(_, value)| !value.is_empty());
    attributes.fold(Element::builder(name, namespace), |element, (name, value)| {
        element.attr((*name).try_into().expect("a valid XML name"), *value)
    })
}

/// Creates an element with text, without the characters that XML cannot represent.
fn text_element(name: &str, namespace: &str, text: &str) -> ElementBuilder {
    let is_valid = |c: &char| matches!(c, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..);
    element(name, namespace, &[]).append(text.chars().filter(is_valid).collect::<String>())
}

/// Returns the requests that bind the resource, enable acknowledgments and ask for offline messages.
///
/// Resumption is not enabled. Another node could not resume the session, and the server would hold messages for it.
pub(super) fn session_start() -> [Element; 3] {
    let bind = element("bind", ns::BIND, &[]).append(text_element("resource", ns::BIND, RESOURCE));
    let description = format!("client/bot//kaiwa<{}<", FEATURES.join("<"));
    let version = BASE64_STANDARD.encode(Sha1::digest(description));
    let capabilities = element(
        "c",
        ns::CAPS,
        &[("hash", "sha-1"), ("node", "urn:kaiwa"), ("ver", &version)],
    );
    [
        element("iq", ns::JABBER_CLIENT, &[("type", "set"), ("id", "bind")])
            .append(bind)
            .build(),
        Element::bare("enable", ns::SM),
        element("presence", ns::JABBER_CLIENT, &[]).append(capabilities).build(),
    ]
}

/// Returns a step of the authentication. Only the first names its `mechanism`.
pub(super) fn sasl(name: &str, mechanism: &str, data: &[u8]) -> Element {
    element(name, ns::SASL, &[("mechanism", mechanism)])
        .append(BASE64_STANDARD.encode(data))
        .build()
}

pub(super) fn ack_request() -> Element {
    Element::bare("r", ns::SM)
}

pub(super) fn ack(handled: u32) -> Element {
    element("a", ns::SM, &[("h", &handled.to_string())]).build()
}

pub(super) fn chat_message(to: &BareJid, id: &str, body: &str, file: Option<&OutboundFile>) -> Element {
    let file = file.map(|file| {
        element("x", ns::OOB, &[])
            .append(text_element("url", ns::OOB, &file.url))
            .append(text_element("desc", ns::OOB, &file.name))
    });
    element(
        "message",
        ns::JABBER_CLIENT,
        &[("type", "chat"), ("to", to.as_str()), ("id", id)],
    )
    .append(text_element("body", ns::JABBER_CLIENT, body))
    .append_all(file)
    .append(element("request", ns::RECEIPTS, &[]))
    .append(element("markable", ns::DISPLAYED_MARKERS, &[]))
    .build()
}

/// Returns the answer that a stanza asks for: a delivery receipt, the approval of a subscription, or a query's result.
pub(super) fn answer(stanza: &Element) -> Option<Element> {
    let [from, id, kind] = ["from", "id", "type"].map(|name| stanza.attr(name).unwrap_or_default());
    let answer = match (stanza.name(), kind) {
        ("message", "chat" | "normal" | "") if stanza.has_child("request", ns::RECEIPTS) && !id.is_empty() => element(
            "message",
            ns::JABBER_CLIENT,
            &[("type", kind), ("to", from)],
        )
        .append(element("received", ns::RECEIPTS, &[("id", id)])),
        ("presence", "subscribe") => element("presence", ns::JABBER_CLIENT, &[("type", "subscribed"), ("to", from)]),
        ("iq", "get" | "set") => {
            let (kind, payload) = match stanza.children().next() {
                Some(query) if query.is("ping", ns::PING) => ("result", None),
                Some(query) if query.is("query", ns::DISCO_INFO) => ("result", Some(features(query))),
                _ => {
                    let condition = element("service-unavailable", ns::XMPP_STANZAS, &[]);
                    (
                        "error",
                        Some(element("error", ns::JABBER_CLIENT, &[("type", "cancel")]).append(condition)),
                    )
                }
            };
            element("iq", ns::JABBER_CLIENT, &[("type", kind), ("to", from), ("id", id)]).append_all(payload)
        }
        _ => return None,
    };
    // The server would close the connection for an answer that repeats a huge ID, and then redeliver the request.
    (id.len() <= 1_024).then(|| answer.build())
}

fn features(query: &Element) -> ElementBuilder {
    element(
        "query",
        ns::DISCO_INFO,
        &[(
            "node",
            query
                .attr("node")
                .filter(|node| node.len() <= 1_024)
                .unwrap_or_default(),
        )],
    )
    .append(element(
        "identity",
        ns::DISCO_INFO,
        &[("category", "client"), ("type", "bot"), ("name", "kaiwa")],
    ))
    .append_all(FEATURES.map(|feature| element("feature", ns::DISCO_INFO, &[("var", feature)])))
}
