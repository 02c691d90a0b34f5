//! XMPP, as a client that is signed in to an ordinary account (RFC 6120 and RFC 6121).
//!
//! A server stores messages for an account that is offline, but bounces those for a component (XEP-0114) that is
//! restarting. That makes an account the safer choice during a failover, although servers throttle accounts more.

mod connect;
mod inbound;
mod ns;
mod session;
mod stanza;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use jid::{BareJid, Jid};
use parking_lot::Mutex;
use protocol::messaging::ChatMedia;
use tokio::net::TcpStream;

use self::connect::Login;
use crate::inbound::{Webhook, WebhookError, WebhookRequest};
use crate::outbound::{ContentSupport, FileDelivery, FileRule, LengthUnit, Markup, Outbound, PartContent};
use crate::transport::{self, Request, Response, Transport, is_service_url, segment};
use crate::{
    AccountInfo, Adapter, AddressKind, Capabilities, Download, EventSink, Failure, Field, FieldKind, InboundKind,
    Service, Settings, SettingsError, signature,
};

/// The time for a whole download, including redirects. It is short because the sender chooses the server.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) static SERVICE: Service = Service {
    id: "xmpp",
    title: "XMPP",
    channel: "xmpp",
    hosts: &[],
    fields: &[
        Field::new("jid", FieldKind::Text),
        Field::new("password", FieldKind::Secret),
        Field::new("host", FieldKind::Text).advanced(),
        Field::new("port", FieldKind::Text).advanced(),
        Field::new("tls", FieldKind::Text).or("starttls").advanced(),
        Field::new("ca_certificate", FieldKind::Text).advanced(),
    ],
    capabilities: Capabilities {
        address_kind: AddressKind::Opaque,
        receives: &[
            InboundKind::Media,
            InboundKind::Location,
            InboundKind::Form,
            InboundKind::Reaction,
            InboundKind::Edit,
            InboundKind::Deletion,
            InboundKind::Quote,
            InboundKind::Status,
        ],
        media_max_bytes: 25 << 20,
        sends: ContentSupport {
            // Servers must accept stanzas of 10,000 bytes.
            text_max: Some(8_000),
            length_unit: LengthUnit::Bytes,
            markup: Markup::Styling,
            files: FileDelivery::Url,
            file_rules: &[FileRule {
                media_type: "",
                max_bytes: u64::MAX,
            }],
            ..ContentSupport::TEXT
        },
        idempotent: false,
        reply_window_hours: None,
        templates: false,
        registers_webhook: false,
        uses_connection: true,
    },
    normalize_address: |_, address| bare_jid(address).map_or_else(|| address.to_owned(), BareJid::into_inner),
    build: Xmpp::build,
};

/// Parses an address or an `xmpp:` URI, normalizes it and removes the resource, which names a device.
fn bare_jid(address: &str) -> Option<BareJid> {
    let address = address.trim();
    Jid::new(address.strip_prefix("xmpp:").unwrap_or(address))
        .ok()
        .map(Jid::into_bare)
}

/// Returns kaiwa's ID for a stanza in the chat with `customer`. Customers choose their own IDs, and must not be able to
/// refer to the messages of other chats.
fn message_id(customer: &BareJid, stanza_id: &str) -> String {
    signature::content_id(&format!("{customer}/{stanza_id}"))
}

struct Xmpp {
    transport: Arc<dyn Transport>,
    login: Login,
    /// The latest session, which may have ended.
    session: Mutex<Option<session::Handle>>,
}

impl Xmpp {
    fn build(settings: &Settings, transport: Arc<dyn Transport>) -> Result<Box<dyn Adapter>, SettingsError> {
        Ok(Box::new(Self {
            transport,
            login: Login::new(settings)?,
            session: Mutex::default(),
        }))
    }
}

#[async_trait]
impl Adapter for Xmpp {
    fn parse_webhook(&self, _request: &WebhookRequest<'_>) -> Result<Webhook, WebhookError> {
        Err(WebhookError::Unsupported)
    }

    async fn send(&self, message: &Outbound) -> Result<Option<String>, Failure> {
        let Some(to) = bare_jid(&message.to) else {
            return Err(Failure::permanent("the recipient is not a valid XMPP address"));
        };
        let id = &message.idempotency_key;
        let stanza = match &message.part.content {
            PartContent::Text { text, .. } => stanza::chat_message(&to, id, text, None),
            // Clients show a file inline only if the body is exactly its URL.
            PartContent::File(file) => stanza::chat_message(&to, id, &file.url, Some(file)),
            _ => return Err(Failure::permanent("XMPP can send only text and files")),
        };
        let session = self.session.lock().clone().ok_or_else(session::disconnected)?;
        let id = message_id(&to, id);
        session.send(id.clone(), stanza).await?;
        Ok(Some(id))
    }

    async fn download(&self, media: &ChatMedia) -> Result<Download, Failure> {
        let (transport, max_bytes) = (HttpsOnly(&*self.transport), SERVICE.capabilities.media_max_bytes);
        let download = transport::download_public(&transport, "the file's server", &media.source, max_bytes);
        let result = tokio::time::timeout(DOWNLOAD_TIMEOUT, download).await;
        let result = result.unwrap_or_else(|_| Err(Failure::retry("the file's server did not respond in time")));
        // Retries would let any sender keep the download queue busy with a server of their own.
        match is_service_url(&media.source, "", &[&format!(".{}", self.login.jid.domain())]) {
            true => result,
            false => result.map_err(|failure| Failure::Permanent(failure.to_string())),
        }
    }

    async fn check(&self) -> Result<AccountInfo, Failure> {
        // This binds no resource, so it neither replaces the running session nor receives its messages.
        self.login.connect(&*self.transport).await?;
        let jid = &self.login.jid;
        let user = jid.node().map(|node| segment(node.as_str())).unwrap_or_default();
        Ok(AccountInfo {
            name: jid.to_string(),
            handle: Some(jid.to_string()),
            chat_url: Some(format!("xmpp:{user}@{}?message", jid.domain())),
            discovered: Vec::new(),
        })
    }

    async fn listen(&self, sink: &dyn EventSink) -> Failure {
        match self.login.connect(&*self.transport).await {
            Ok(connection) => session::run(connection, &self.login.jid, &self.session, sink).await,
            Err(failure) => failure,
        }
    }
}

/// A transport for URLs that customers choose. Requiring a valid certificate, also after a redirect, keeps them from
/// the plain HTTP services on private addresses that the egress policy permits for other purposes.
struct HttpsOnly<'a>(&'a dyn Transport);

#[async_trait]
impl Transport for HttpsOnly<'_> {
    async fn send(&self, request: Request) -> Result<Response, Failure> {
        match request.url.starts_with("https://") {
            true => self.0.send(request).await,
            false => Err(Failure::permanent("the file's URL does not use HTTPS")),
        }
    }

    async fn connect(&self, host: &str, port: u16) -> Result<TcpStream, Failure> {
        self.0.connect(host, port).await
    }
}
