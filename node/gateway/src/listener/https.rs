//! TLS of the public listener, where no proxy in front has the certificate.

use std::io;
use std::sync::Arc;

use cluster::transport::tls::{Identity, TlsError};
use parking_lot::RwLock;
use runtime::config::HttpsFiles;
use rustls::ServerConfig;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

/// The first byte of every TLS connection: a handshake record.
const HANDSHAKE: u8 = 22;

/// The certificate that clients are shown. A cheap clone.
#[derive(Clone)]
pub struct TlsCertificateStore {
    loaded: Arc<RwLock<Loaded>>,
}

struct Loaded {
    acceptor: TlsAcceptor,
    not_after_unix: i64,
}

impl TlsCertificateStore {
    /// Reads the files.
    ///
    /// # Errors
    /// One is not there or not of its kind, or they do not fit together.
    pub fn load(files: &HttpsFiles) -> Result<Self, TlsError> {
        Ok(Self {
            loaded: Arc::new(RwLock::new(read(files)?)),
        })
    }

    /// Uses what another has read, for connections from now on.
    pub fn take(&self, other: &Self) {
        std::mem::swap(&mut *self.loaded.write(), &mut *other.loaded.write());
    }

    /// When the certificate ends, seconds since 1970.
    pub fn not_after_unix(&self) -> i64 {
        self.loaded.read().not_after_unix
    }

    /// The inner `Err` gives back who speaks no TLS; what they said still waits to be read.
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
