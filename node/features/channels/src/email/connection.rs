//! Connections to the SMTP and IMAP servers that tenants configure.

use std::fmt::{Debug, Display};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll, ready};

use lettre::transport::smtp::client::AsyncTokioStream;
use protocol::mailbox::{MailboxError, MailboxErrorCode as Code};
use reqwest::Url;
use runtime::egress::{Egress, EgressError};
use runtime::template_secrets::check_destination;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::TlsConnector;

use crate::Account;

static TLS: LazyLock<Result<Arc<ClientConfig>, rustls::Error>> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    let config = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(Arc::new(config))
});

/// How a connection is encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encryption {
    None,
    /// STARTTLS if the server offers it.
    Opportunistic,
    /// STARTTLS, or no connection.
    Required,
    /// TLS from the first byte.
    Implicit,
}

/// The address of an SMTP or IMAP server.
#[derive(Debug)]
pub(super) struct MailServer {
    /// A lowercase name, or an IP address without brackets.
    pub host: String,
    pub port: u16,
    pub encryption: Encryption,
    /// The URL's path without slashes, which for SMTP is the name to send in `EHLO`.
    pub path: String,
}

impl MailServer {
    /// Parses a URL of the form `(smtp|imap)[s]://HOST[:PORT][/PATH][?tls=required|opportunistic|none]`.
    pub(super) fn parse(url: &str, has_credentials: bool) -> Result<Self, MailboxError> {
        let invalid = |reason: &str| Code::InvalidSettings.because(format!("the mail server's URL {reason}"));
        let url = Url::parse(url).map_err(|_| invalid("is invalid"))?;
        let host = url.host_str().ok_or_else(|| invalid("has no host"))?;
        let host = host.trim_matches(['[', ']']).to_lowercase();
        let is_loopback = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
        let encryption = match url.query() {
            _ if url.scheme().ends_with('s') => Encryption::Implicit,
            Some("tls=required") => Encryption::Required,
            Some("tls=opportunistic") => Encryption::Opportunistic,
            Some("tls=none") => Encryption::None,
            Some(_) => return Err(invalid("takes only `tls=required`, `tls=opportunistic` or `tls=none`")),
            None if is_loopback => Encryption::None,
            // Otherwise an attacker could strip STARTTLS and read the password.
            None if has_credentials => Encryption::Required,
            None => Encryption::Opportunistic,
        };
        let default_port = match (url.scheme(), encryption) {
            ("imap", _) => 143,
            ("imaps", _) => 993,
            ("smtp", Encryption::None) => 25,
            ("smtp", _) => 587,
            ("smtps", _) => 465,
            _ => return Err(invalid("has an unknown scheme")),
        };
        Ok(Self {
            host,
            port: url.port().unwrap_or(default_port),
            encryption,
            path: url.path().trim_matches('/').to_owned(),
        })
    }
}

/// Returns the value of the account's secret `name`. Fails unless the secret may be sent to `url`.
pub(super) fn secret_for(account: &Account, name: &str, url: &str) -> Result<String, MailboxError> {
    let secret = account.secret_resource(name);
    let secret = secret.ok_or_else(|| Code::InvalidSettings.because("a secret of the mailbox was not found"))?;
    check_destination(&secret, url).map_err(|reason| Code::InvalidSettings.because(reason))?;
    Ok(secret.value)
}

/// Describes a failure to negotiate TLS.
pub(super) fn tls_failed(error: impl Display) -> MailboxError {
    // The error can list every name in the server's certificate.
    Code::TlsFailed.because(format!("TLS failed: {:.300}", error.to_string()))
}

trait Transport: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin> Transport for T {}

/// A connection that fails once the server has sent too much, because the protocol libraries buffer whole responses.
#[derive(Debug)]
pub(super) struct MailConnection {
    transport: Box<dyn Transport>,
    peer: SocketAddr,
    remaining_bytes: usize,
}

impl MailConnection {
    /// Connects to a permitted address of `server`, which may then send `max_bytes`.
    pub(super) async fn open(egress: &Egress, server: &MailServer, max_bytes: usize) -> Result<Self, MailboxError> {
        let MailServer { host, port, .. } = server;
        let failed =
            |reason: String| Code::ConnectionFailed.because(format!("cannot connect to {host}:{port}: {reason}"));
        let socket = egress.connect(host, *port).await.map_err(|error| match error {
            EgressError::Refused(_) => Code::DestinationNotAllowed.because(error.to_string()),
            _ => failed(error.to_string()),
        })?;
        // The libraries write a command in several pieces, each of which would wait for a delayed ACK.
        socket.set_nodelay(true).map_err(|error| failed(error.to_string()))?;
        let connection = Self {
            peer: socket.peer_addr().map_err(|error| failed(error.to_string()))?,
            transport: Box::new(socket),
            remaining_bytes: max_bytes,
        };
        match server.encryption {
            Encryption::Implicit => connection.start_tls(host).await,
            _ => Ok(connection),
        }
    }

    /// Negotiates TLS. The certificate must be valid for `host`.
    pub(super) async fn start_tls(mut self, host: &str) -> Result<Self, MailboxError> {
        let name = ServerName::try_from(host.to_owned()).map_err(tls_failed)?;
        let connector = TlsConnector::from(Arc::clone(TLS.as_ref().map_err(tls_failed)?));
        self.transport = Box::new(connector.connect(name, self.transport).await.map_err(tls_failed)?);
        Ok(self)
    }

    /// Lets the server send `max_bytes` from now on.
    pub(super) fn set_read_limit(&mut self, max_bytes: usize) {
        self.remaining_bytes = max_bytes;
    }
}

impl AsyncRead for MailConnection {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.remaining_bytes == 0 {
            return Poll::Ready(Err(io::Error::other("the mail server sent too much data")));
        }
        let before = buf.filled().len();
        ready!(Pin::new(&mut self.transport).poll_read(cx, buf))?;
        self.remaining_bytes = self.remaining_bytes.saturating_sub(buf.filled().len() - before);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for MailConnection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.transport).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.transport).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.transport).poll_shutdown(cx)
    }
}

impl AsyncTokioStream for MailConnection {
    fn peer_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.peer)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    #[test]
    fn credentials_require_tls_unless_the_url_opts_out() {
        let encryption = |url: &str| MailServer::parse(url, true).ok().map(|server| server.encryption);
        assert_eq!(encryption("imap://mail.example"), Some(Encryption::Required));
        assert_eq!(encryption("smtp://mail.example:25"), Some(Encryption::Required));
        assert_eq!(encryption("imap://mail.example?tls=none"), Some(Encryption::None));
        assert_eq!(encryption("smtp://mail.example?tsl=required"), None);
    }

    #[tokio::test]
    async fn an_oversized_response_fails_the_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = MailServer::parse(&format!("imap://{}", listener.local_addr().unwrap()), true).unwrap();
        let egress = Egress::allowing_loopback();
        let mut connection = MailConnection::open(&egress, &server, 10).await.unwrap();
        let (mut socket, _) = listener.accept().await.unwrap();
        socket.write_all(&[b'a'; 100]).await.unwrap();
        drop(socket);
        let error = connection.read_to_end(&mut Vec::new()).await.unwrap_err();
        assert!(error.to_string().contains("too much"), "{error}");
    }
}
