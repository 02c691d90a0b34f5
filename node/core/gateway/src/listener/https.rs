//! TLS termination for the public listener, for deployments without a TLS proxy.

use std::io;
use std::sync::Arc;

use cluster::transport::tls::{Identity, TlsError};
use parking_lot::RwLock;
use runtime::config::HttpsFiles;
use rustls::ServerConfig;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

/// The content type of a TLS handshake record, which is the first byte of every TLS connection.
const HANDSHAKE: u8 = 22;

/// The listener's TLS certificate and private key, replaceable at run time. Clones share the same certificate.
#[derive(Clone)]
pub struct TlsCertificateStore {
    loaded: Arc<RwLock<Loaded>>,
}

struct Loaded {
    acceptor: TlsAcceptor,
    not_after_unix: i64,
}

impl TlsCertificateStore {
    /// Loads the certificate chain and private key from PEM files.
    ///
    /// # Errors
    /// Returns an error if a file is missing or invalid, or if the key does not match the certificate.
    pub fn load(files: &HttpsFiles) -> Result<Self, TlsError> {
        Ok(Self {
            loaded: Arc::new(RwLock::new(read(files)?)),
        })
    }

    /// Swaps this store's certificate with that of `other`. Existing connections are not affected.
    pub fn take(&self, other: &Self) {
        std::mem::swap(&mut *self.loaded.write(), &mut *other.loaded.write());
    }

    /// Returns the certificate's expiry time in seconds since the Unix epoch.
    pub fn not_after_unix(&self) -> i64 {
        self.loaded.read().not_after_unix
    }

    /// Performs the TLS handshake. If the client is not using TLS, the inner `Err` returns the stream with its input
    /// unread.
    pub(super) async fn accept(&self, tcp: TcpStream) -> io::Result<Result<TlsStream<TcpStream>, TcpStream>> {
        let mut first = [0];
        if tcp.peek(&mut first).await? == 1 && first[0] != HANDSHAKE {
            return Ok(Err(tcp));
        }
        let acceptor = self.loaded.read().acceptor.clone();
        acceptor.accept(tcp).await.map(Ok)
    }
}

fn read(files: &HttpsFiles) -> Result<Loaded, TlsError> {
    let identity = Identity::load(&files.certificate, &files.key)?;
    let mut config = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(identity.chain, identity.key)?;
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(Loaded {
        acceptor: TlsAcceptor::from(Arc::new(config)),
        not_after_unix: identity.not_after_unix,
    })
}
