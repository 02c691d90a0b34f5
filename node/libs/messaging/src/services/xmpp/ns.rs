//! The XML namespaces of the XMPP registry (<https://xmpp.org/registrar/namespaces.html>) that the adapter uses.

pub(super) const JABBER_CLIENT: &str = "jabber:client"; // RFC 6120
pub(super) const STREAM: &str = "http://etherx.jabber.org/streams"; // RFC 6120
pub(super) const TLS: &str = "urn:ietf:params:xml:ns:xmpp-tls"; // RFC 6120
pub(super) const SASL: &str = "urn:ietf:params:xml:ns:xmpp-sasl"; // RFC 6120
pub(super) const BIND: &str = "urn:ietf:params:xml:ns:xmpp-bind"; // RFC 6120
pub(super) const XMPP_STANZAS: &str = "urn:ietf:params:xml:ns:xmpp-stanzas"; // RFC 6120
pub(super) const DATA_FORMS: &str = "jabber:x:data"; // XEP-0004
pub(super) const DISCO_INFO: &str = "http://jabber.org/protocol/disco#info"; // XEP-0030
pub(super) const OOB: &str = "jabber:x:oob"; // XEP-0066
pub(super) const CHATSTATES: &str = "http://jabber.org/protocol/chatstates"; // XEP-0085
pub(super) const CAPS: &str = "http://jabber.org/protocol/caps"; // XEP-0115
pub(super) const NICK: &str = "http://jabber.org/protocol/nick"; // XEP-0172
pub(super) const RECEIPTS: &str = "urn:xmpp:receipts"; // XEP-0184
pub(super) const SM: &str = "urn:xmpp:sm:3"; // XEP-0198
pub(super) const PING: &str = "urn:xmpp:ping"; // XEP-0199
pub(super) const DELAY: &str = "urn:xmpp:delay"; // XEP-0203
pub(super) const MESSAGE_CORRECT: &str = "urn:xmpp:message-correct:0"; // XEP-0308
pub(super) const DISPLAYED_MARKERS: &str = "urn:xmpp:chat-markers:0"; // XEP-0333
pub(super) const JINGLE_MESSAGE: &str = "urn:xmpp:jingle-message:0"; // XEP-0353
pub(super) const SID: &str = "urn:xmpp:sid:0"; // XEP-0359
pub(super) const REACTIONS: &str = "urn:xmpp:reactions:0"; // XEP-0444
