//! Opening an encrypted, authenticated XML stream.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use jid::BareJid;
use minidom::Element;
use sasl::client::Mechanism;
use sasl::client::mechanisms::{Plain, Scram};
use sasl::common::scram::{Sha1, Sha256};
use sasl::common::{ChannelBinding, Credentials};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, Take};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{self, ClientConfig, RootCertStore};

use super::ns;
use super::{bare_jid, stanza};
use crate::transport::Transport;
use crate::{Failure, Settings, SettingsError};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum size of a stanza, in bytes. It is above the limits of common servers.
pub(super) const STANZA_MAX_BYTES: usize = 2 << 20;
/// The maximum nesting of elements. Deeper ones are dropped.
pub(super) const DEPTH_MAX: usize = 32;
/// The nesting at which a stanza counts as unreadable.
const DEPTH_UNREADABLE: usize = 256;
/// The maximum work that a server may ask for in SCRAM. Common servers ask for 4,096 or 10,000 iterations.
const SCRAM_ITERATIONS_MAX: u32 = 100_000;

/// The server and the credentials of an account.
pub(super) struct Login {
    pub(super) jid: BareJid,
    password: String,
    /// The JID's domain, for which the certificate must be valid even if `host` differs.
    server_name: ServerName<'static>,
    host: String,
    port: u16,
    uses_direct_tls: bool,
    /// The authorities to trust instead of the system's.
    roots: Option<RootCertStore>,
}

impl Login {
    pub(super) fn new(settings: &Settings) -> Result<Self, SettingsError> {
        let invalid_jid = || SettingsError::new("jid", "it must have the form `user@example.com`");
        let jid = bare_jid(&settings.required("jid")?).filter(|jid| jid.node().is_some());
        let jid = jid.ok_or_else(invalid_jid)?;
        let domain = url::Host::parse(jid.domain().as_str())
            .map_err(|_| invalid_jid())?
            .to_string();
        let uses_direct_tls = match settings.get("tls") {
            Some("direct") => true,
            Some("starttls") | None => false,
            Some(_) => return Err(SettingsError::new("tls", "it must be `starttls` or `direct`")),
        };
        let port = settings.get("port").map(str::parse).transpose();
        let port = port.map_err(|_| SettingsError::new("port", "it must be a number up to 65535"))?;
        Ok(Self {
            jid,
            password: settings.required("password")?,
            host: settings.get("host").unwrap_or(&domain).to_owned(),
            server_name: ServerName::try_from(domain).map_err(|_| invalid_jid())?,
            port: port.unwrap_or(if uses_direct_tls { 5223 } else { 5222 }),
            uses_direct_tls,
            roots: settings.get("ca_certificate").map(parse_roots).transpose()?,
        })
    }

    /// Signs in, without binding a resource.
    pub(super) async fn connect(&self, transport: &dyn Transport) -> Result<Connection<'static>, Failure> {
        let connection = async {
            let mut tcp = transport.connect(&self.host, self.port).await?;
            tcp.set_nodelay(true).map_err(connection_failed)?;
            if !self.uses_direct_tls {
                self.request_tls(&mut tcp).await?;
            }
            let mut tls = self.encrypt(tcp).await?;
            self.authenticate(&mut tls).await?;
            Connection::open(tls, &self.jid).await
        };
        let connection = tokio::time::timeout(CONNECT_TIMEOUT, connection).await;
        connection.map_err(|_| Failure::retry("the XMPP server did not respond in time"))?
    }

    async fn request_tls(&self, tcp: &mut TcpStream) -> Result<(), Failure> {
        let (mut stream, features) = Connection::start(tcp, &self.jid).await?;
        if !features.has_child("starttls", ns::TLS) {
            return Err(Failure::account(
                "the XMPP server does not offer TLS; install a certificate on it",
            ));
        }
        match stream
            .exchange(Element::bare("starttls", ns::TLS))
            .await?
            .is("proceed", ns::TLS)
        {
            true => Ok(()),
            false => Err(Failure::retry("the XMPP server did not start TLS")),
        }
    }

    async fn encrypt(&self, tcp: TcpStream) -> Result<TlsStream<TcpStream>, Failure> {
        let roots = match &self.roots {
            Some(roots) => roots.clone(),
            None => system_roots().await,
        };
        let mut config = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()
            .expect("ring supports the default versions")
            .with_root_certificates(roots)
            .with_no_client_auth();
        if self.uses_direct_tls {
            config.alpn_protocols = vec![b"xmpp-client".to_vec()];
        }
        let tls = TlsConnector::from(Arc::new(config))
            .connect(self.server_name.clone(), tcp)
            .await;
        tls.map_err(|error| match error.get_ref().and_then(|error| error.downcast_ref()) {
            Some(rustls::Error::InvalidCertificate(reason)) => Failure::Account(format!(
                "the XMPP server's certificate is not valid ({reason}); renew it, or enter its authority's certificate"
            )),
            _ => connection_failed(error),
        })
    }

    pub(super) async fn authenticate(&self, io: impl AsyncRead + AsyncWrite + Send) -> Result<(), Failure> {
        let (mut stream, features) = Connection::start(io, &self.jid).await?;
        let mut mechanism = self.mechanism(&features)?;
        let initial = mechanism.initial();
        let mut reply = stream
            .exchange(stanza::sasl("auth", mechanism.name(), &initial))
            .await?;
        if reply.is("challenge", ns::SASL) {
            let challenge = sasl_data(&reply)?;
            check_iterations(&challenge)?;
            let response = mechanism.response(&challenge).map_err(|_| interrupted())?;
            reply = stream.exchange(stanza::sasl("response", "", &response)).await?;
        }
        if reply.is("failure", ns::SASL) && !reply.has_child("temporary-auth-failure", ns::SASL) {
            return Err(Failure::account(
                "the XMPP server rejected the address or password; enter new ones in the channel's settings",
            ));
        }
        match reply.is("success", ns::SASL) {
            true => mechanism.success(&sasl_data(&reply)?).map_err(|_| interrupted()),
            false => Err(interrupted()),
        }
    }

    /// Returns the strongest mechanism that the server offers.
    fn mechanism(&self, features: &Element) -> Result<Box<dyn Mechanism + Send>, Failure> {
        fn create<M: Mechanism + Send + 'static>(login: &Login) -> Option<Box<dyn Mechanism + Send>> {
            let credentials = Credentials::default()
                .with_username(login.jid.node()?.as_str())
                .with_password(&login.password)
                .with_channel_binding(ChannelBinding::None);
            Some(Box::new(M::from_credentials(credentials).ok()?))
        }
        let offered = features
            .get_child("mechanisms", ns::SASL)
            .into_iter()
            .flat_map(Element::children);
        let offered: Vec<String> = offered.map(Element::text).collect();
        [
            create::<Scram<Sha256>>(self),
            create::<Scram<Sha1>>(self),
            create::<Plain>(self),
        ]
        .into_iter()
        .flatten()
        .find(|mechanism| offered.iter().any(|name| name.trim() == mechanism.name()))
        .ok_or_else(|| Failure::account("the XMPP server must offer SCRAM or PLAIN authentication"))
    }
}

fn sasl_data(element: &Element) -> Result<Vec<u8>, Failure> {
    match element.text().trim() {
        "=" => Ok(Vec::new()),
        text => BASE64_STANDARD.decode(text).map_err(|_| interrupted()),
    }
}

fn check_iterations(challenge: &[u8]) -> Result<(), Failure> {
    let challenge = String::from_utf8_lossy(challenge);
    let mut counts = challenge.split(',').filter_map(|field| field.strip_prefix("i="));
    match counts.all(|count| {
        count
            .parse()
            .is_ok_and(|count| (1..=SCRAM_ITERATIONS_MAX).contains(&count))
    }) {
        true => Ok(()),
        false => Err(Failure::account(format!(
            "the XMPP server must ask for at most {SCRAM_ITERATIONS_MAX} SCRAM iterations"
        ))),
    }
}

fn interrupted() -> Failure {
    Failure::retry("the XMPP server interrupted the sign-in")
}

/// Classifies the error with which a server ends a stream.
pub(super) fn stream_error(error: &Element) -> Failure {
    match error.children().next().map_or("", Element::name) {
        "conflict" => Failure::retry("another connection to the XMPP account replaced this one"),
        "host-unknown" => Failure::account("the XMPP server does not serve the address's domain; check both"),
        condition => Failure::retry(format!("the XMPP server closed the connection ({condition:.40})")),
    }
}

fn parse_roots(pem: &str) -> Result<RootCertStore, SettingsError> {
    const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
    const END: &str = "-----END CERTIFICATE-----";
    // A single-line input removes the line breaks.
    let pem = pem
        .replace(BEGIN, &format!("\n{BEGIN}\n"))
        .replace(END, &format!("\n{END}\n"));
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(pem.as_bytes()).map_while(Result::ok));
    match roots.is_empty() {
        true => Err(SettingsError::new(
            "ca_certificate",
            "it must be a certificate in PEM format",
        )),
        false => Ok(roots),
    }
}

async fn system_roots() -> RootCertStore {
    let loaded = tokio::task::spawn_blocking(rustls_native_certs::load_native_certs).await;
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(loaded.map(|loaded| loaded.certs).unwrap_or_default());
    roots
}

pub(super) fn connection_failed(error: io::Error) -> Failure {
    Failure::retry(format!("the connection to the XMPP server failed ({})", error.kind()))
}

/// An XML stream in both directions.
pub(super) struct Connection<'io> {
    pub(super) reader: Reader<'io>,
    pub(super) writer: Writer<'io>,
}

impl<'io> Connection<'io> {
    /// Restarts the stream after authentication, and checks that the server acknowledges stanzas.
    pub(super) async fn open(io: impl AsyncRead + AsyncWrite + Send + 'io, jid: &BareJid) -> Result<Self, Failure> {
        let (stream, features) = Self::start(io, jid).await?;
        if !features.has_child("sm", ns::SM) {
            return Err(Failure::account(
                "the XMPP server must support stream management (XEP-0198); in Prosody, enable `smacks`",
            ));
        }
        Ok(stream)
    }

    /// Starts a stream, and returns it with the server's features. Each step of the sign-in has a stream of its own, so
    /// nothing that was read before TLS started is used afterward.
    async fn start(io: impl AsyncRead + AsyncWrite + Send + 'io, jid: &BareJid) -> Result<(Self, Element), Failure> {
        let (reader, writer) = tokio::io::split(io);
        let mut stream = Self {
            reader: Reader::new(reader),
            writer: Writer(Box::new(writer)),
        };
        let domain = minidom::element::escape(jid.domain().as_str().as_bytes());
        let header = format!(
            "<stream:stream xmlns='{}' xmlns:stream='{}' version='1.0' to='{}'>",
            ns::JABBER_CLIENT,
            ns::STREAM,
            String::from_utf8_lossy(&domain)
        );
        stream
            .writer
            .write_raw(header.as_bytes())
            .await
            .map_err(connection_failed)?;
        match stream.receive().await? {
            features if features.is("features", ns::STREAM) => Ok((stream, features)),
            _ => Err(interrupted()),
        }
    }

    async fn exchange(&mut self, request: Element) -> Result<Element, Failure> {
        self.writer.write(&[request]).await.map_err(connection_failed)?;
        self.receive().await
    }

    async fn receive(&mut self) -> Result<Element, Failure> {
        match self.reader.next().await.map_err(connection_failed)? {
            error if error.is("error", ns::STREAM) => Err(stream_error(&error)),
            element => Ok(element),
        }
    }
}

/// A reader of the stream's top-level elements. It limits their depth and size.
pub(super) struct Reader<'io> {
    /// The limit of the input is what remains of [`STANZA_MAX_BYTES`] for the current stanza.
    events: rxml::AsyncReader<Take<BufReader<Box<dyn AsyncRead + Send + Unpin + 'io>>>>,
    /// The number of open elements, including the stream's root.
    depth: usize,
    /// The open elements of the current stanza, up to [`DEPTH_MAX`].
    open: Vec<Element>,
}

impl<'io> Reader<'io> {
    pub(super) fn new(io: impl AsyncRead + Send + Unpin + 'io) -> Self {
        let options = rxml::Options {
            max_token_length: STANZA_MAX_BYTES,
            ..rxml::Options::default()
        };
        let io: Box<dyn AsyncRead + Send + Unpin + 'io> = Box::new(io);
        Self {
            events: rxml::AsyncReader::with_options(BufReader::new(io).take(STANZA_MAX_BYTES as u64), options),
            depth: 0,
            open: Vec::new(),
        }
    }

    /// Returns the next element. It is cancel safe.
    pub(super) async fn next(&mut self) -> io::Result<Element> {
        loop {
            let event = self.events.read().await;
            if self.events.inner().limit() == 0 || self.depth >= DEPTH_UNREADABLE {
                let cause = rxml::Error::RestrictedXml("stanza too large");
                return Err(io::Error::new(io::ErrorKind::InvalidData, cause));
            }
            let element = self.add(event?.ok_or(io::ErrorKind::UnexpectedEof)?)?;
            if self.open.is_empty() {
                self.events.inner_mut().set_limit(STANZA_MAX_BYTES as u64);
            }
            if let Some(element) = element {
                return Ok(element);
            }
        }
    }

    fn add(&mut self, event: rxml::Event) -> io::Result<Option<Element>> {
        match event {
            rxml::Event::StartElement(_, (namespace, name), attributes) => {
                self.depth += 1;
                if (2..=DEPTH_MAX).contains(&self.depth) {
                    let mut element = Element::bare(name.as_str(), namespace.as_str());
                    *element.attrs_mut() = attributes;
                    self.open.push(element);
                }
            }
            rxml::Event::Text(_, text) if self.depth <= DEPTH_MAX => {
                if let Some(element) = self.open.last_mut() {
                    element.append_text(text);
                }
            }
            rxml::Event::EndElement(_) => {
                self.depth -= 1;
                if self.depth < DEPTH_MAX {
                    let element = self.open.pop().ok_or(io::ErrorKind::UnexpectedEof)?;
                    match self.open.last_mut() {
                        Some(parent) => _ = parent.append_child(element),
                        None => return Ok(Some(element)),
                    }
                }
            }
            _ => {}
        }
        Ok(None)
    }

    /// Reads until the server closes the connection. Closing it earlier could discard data that was just written.
    pub(super) async fn drain(&mut self) {
        _ = tokio::io::copy(self.events.inner_mut().get_mut(), &mut tokio::io::sink()).await;
    }
}

/// Returns whether an error of [`Reader::next`] was caused by a stanza's content, and not by the connection.
pub(super) fn is_unreadable_stanza(error: &io::Error) -> bool {
    let cause = error.get_ref().and_then(|error| error.downcast_ref::<rxml::Error>());
    cause.is_some_and(|cause| !matches!(cause, rxml::Error::InvalidEof(_)))
}

pub(super) struct Writer<'io>(Box<dyn AsyncWrite + Send + Unpin + 'io>);

impl Writer<'_> {
    /// Sends the elements in one write.
    pub(super) async fn write(&mut self, elements: &[Element]) -> io::Result<()> {
        let mut bytes = Vec::new();
        for element in elements {
            element.write_to(&mut bytes).map_err(io::Error::other)?;
        }
        self.write_raw(&bytes).await
    }

    pub(super) async fn close(&mut self) -> io::Result<()> {
        self.write_raw(b"</stream:stream>").await
    }

    async fn write_raw(&mut self, bytes: &[u8]) -> io::Result<()> {
        let write = async {
            self.0.write_all(bytes).await?;
            self.0.flush().await
        };
        tokio::time::timeout(CONNECT_TIMEOUT, write).await?
    }
}
