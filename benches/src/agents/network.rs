//! Opens TLS connections to the nodes, and counts their bytes.

use std::cell::Cell;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use anyhow::Result;
use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, SignatureScheme};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpSocket, TcpStream};
use tokio_rustls::TlsConnector;

use super::plan::Role;
use super::recorder::{Recorder, Traffic, Transfer};

pub(super) type Stream = tokio_rustls::client::TlsStream<Metered>;

/// The cluster, as a generator's clients reach it.
pub(super) struct Network {
    nodes: Vec<SocketAddr>,
    tls: TlsConnector,
    pub recorder: Rc<Recorder>,
}

impl Network {
    /// # Errors
    ///
    /// Fails if TLS cannot be configured.
    pub(super) fn new(nodes: Vec<SocketAddr>, recorder: Rc<Recorder>) -> Result<Self> {
        let mut config = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(Unverified))
            .with_no_client_auth();
        // People would otherwise resume each other's sessions, and skip the handshake's signature.
        config.resumption = Resumption::disabled();
        Ok(Self {
            nodes,
            tls: TlsConnector::from(Arc::new(config)),
            recorder,
        })
    }
}

/// Accepts any certificate. The nodes are local child processes, and checking two signatures for each of the thousands
/// of connections after a failover would take seconds from them.
#[derive(Debug)]
struct Unverified;

impl ServerCertVerifier for Unverified {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let provider = rustls::crypto::ring::default_provider();
        provider.signature_verification_algorithms.supported_schemes()
    }
}

/// One person's computer. It has its own address, and uses one node until that fails.
pub(super) struct Host {
    pub network: Rc<Network>,
    pub role: Role,
    source: Ipv4Addr,
    node: Cell<usize>,
}

impl Host {
    /// `number` selects the loopback address and the first node.
    pub(super) fn new(network: Rc<Network>, role: Role, number: usize) -> Self {
        Self {
            source: crate::modes::raw::source(number),
            node: Cell::new(number % network.nodes.len()),
            network,
            role,
        }
    }

    pub(super) fn node_count(&self) -> u32 {
        self.network.nodes.len() as u32
    }

    pub(super) fn node(&self) -> SocketAddr {
        self.network.nodes[self.node.get()]
    }

    /// Moves to another node, unless a concurrent failure of `node` has done so. The choice depends on the host, so that
    /// the clients of a failed node spread out as they would behind a load balancer.
    pub(super) fn avoid(&self, node: SocketAddr) {
        let count = self.network.nodes.len();
        if self.node() == node && count > 1 {
            let step = 1 + self.source.to_bits() as usize / count % (count - 1);
            self.node.set((self.node.get() + step) % count);
        }
    }

    /// Connects to `node`, and counts the connection's bytes in that `part` of the role's traffic.
    pub(super) async fn connect(
        &self,
        node: SocketAddr,
        part: fn(&mut Traffic) -> &mut Transfer,
    ) -> io::Result<Stream> {
        let socket = TcpSocket::new_v4()?;
        socket.bind((self.source, 0).into())?;
        let tcp = socket.connect(node).await?;
        tcp.set_nodelay(true)?;
        let metered = Metered {
            tcp,
            recorder: Rc::clone(&self.network.recorder),
            role: self.role,
            part,
        };
        self.network.tls.connect(node.ip().into(), metered).await
    }
}

/// Returns the delay before a retry, like the TypeScript SDK: exponential backoff with full jitter, up to 3 s.
pub(super) fn backoff(attempt: u32) -> Duration {
    Duration::from_millis((50 << attempt.min(6)).min(3_000)).mul_f64(rand::random())
}

/// A TCP stream that reports its bytes to the recorder.
pub(super) struct Metered {
    tcp: TcpStream,
    recorder: Rc<Recorder>,
    role: Role,
    part: fn(&mut Traffic) -> &mut Transfer,
}

impl Metered {
    fn count(&self, received: usize, sent: usize) {
        let (received, sent) = (received as u64, sent as u64);
        self.recorder
            .transferred(self.role, self.part, Transfer { received, sent });
    }
}

impl AsyncRead for Metered {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.tcp).poll_read(cx, buffer))?;
        self.count(buffer.filled().len() - before, 0);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Metered {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[io::IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let sent = ready!(Pin::new(&mut self.tcp).poll_write_vectored(cx, slices))?;
        self.count(0, sent);
        Poll::Ready(Ok(sent))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_shutdown(cx)
    }
}
