//! Connections to the SMTP and IMAP servers that tenants configure.

use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll, ready};

use lettre::transport::smtp::client::AsyncTokioStream;
use runtime::egress::{Egress, EgressError};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::TlsConnector;

static TLS: LazyLock<Result<Arc<ClientConfig>, rustls::Error>> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    let config = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(Arc::new(config))
});

trait Transport: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin> Transport for T {}

/// A connection that fails once the server has sent too much, because the protocol libraries buffer whole responses.
#[derive(Debug)]
pub(super) struct MailConnection {
    transport: Box<dyn Transport>,
    peer: SocketAddr,
    remaining_bytes: usize,
}

fn unreachable_server(error: impl ToString) -> EgressError {
    EgressError::Unreachable(error.to_string())
}

impl MailConnection {
    /// Connects to a permitted address of `host`. With `implicit_tls`, the certificate must be valid for `host`.
    pub(super) async fn open(
        egress: &Egress,
        (host, port): (&str, u16),
        implicit_tls: bool,
        max_bytes: usize,
    ) -> Result<Self, EgressError> {
        let socket = egress.connect(host, port).await?;
        let peer = socket.peer_addr().map_err(unreachable_server)?;
        let transport: Box<dyn Transport> = if implicit_tls {
            let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned());
            let name = name.map_err(|error| EgressError::Invalid(error.to_string()))?;
            let connector = TlsConnector::from(Arc::clone(TLS.as_ref().map_err(unreachable_server)?));
            Box::new(connector.connect(name, socket).await.map_err(unreachable_server)?)
        } else {
            Box::new(socket)
        };
        Ok(Self {
            transport,
            peer,
            remaining_bytes: max_bytes,
        })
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

    #[tokio::test]
    async fn an_oversized_response_fails_the_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = ("127.0.0.1", listener.local_addr().unwrap().port());
        let egress = Egress::allowing_loopback();
        let mut connection = MailConnection::open(&egress, server, false, 10).await.unwrap();
        let (mut socket, _) = listener.accept().await.unwrap();
        socket.write_all(&[b'a'; 100]).await.unwrap();
        drop(socket);
        let error = connection.read_to_end(&mut Vec::new()).await.unwrap_err();
        assert!(error.to_string().contains("too much"), "{error}");
    }
}
