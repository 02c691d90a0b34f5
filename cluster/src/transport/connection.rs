//! Establishes connections between nodes. The TCP connect, the TLS handshake and the exchange of hello frames share one
//! timeout.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use metrics::{Counter, counter};
use parking_lot::RwLock;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

use super::frame::{Frame, FrameError, FrameReader, FrameType, Hello, HelloError, PURPOSE_PROBE, purpose_from_u8};
use super::sockets::{ReadHalf, Socket, Sockets, WriteHalf};
use super::tls::TlsContext;
use crate::transport::{NodeId, PeerAddress, Purpose};
use crate::version::UNRECORDED;

/// The start of the error message that old builds send when they reject a handshake because of a data format mismatch.
/// These builds use format [`UNRECORDED`].
const UNRECORDED_REFUSAL: &[u8] = b"the peer speaks protocols";

/// The timeouts and retry intervals of a link to a peer.
#[derive(Clone, Copy, Debug)]
pub(super) struct LinkTimeouts {
    /// The time limit for the TCP connect, the TLS handshake and the hello exchange combined.
    pub handshake: Duration,
    /// The interval between liveness checks. The connecting side sends a ping on every second or third check, unless
    /// other frames and their replies make it unnecessary.
    pub tick: Duration,
    /// The connection is closed after this many consecutive liveness checks without data from the peer.
    ///
    /// Counting checks instead of elapsed time prevents a suspended process from declaring its peers dead when it
    /// resumes.
    pub silent_ticks: u32,
    /// The initial delay between connection attempts.
    pub backoff_min: Duration,
    /// The maximum delay between connection attempts.
    pub backoff_max: Duration,
    /// How long a graceful close waits to send the remaining frames and for the peer to disconnect.
    pub farewell: Duration,
}

impl LinkTimeouts {
    /// Returns how long sent data may remain unacknowledged before the peer is considered dead.
    fn dead_after(&self) -> Duration {
        self.tick * self.silent_ticks
    }
}

impl Default for LinkTimeouts {
    fn default() -> Self {
        Self {
            handshake: Duration::from_secs(2),
            tick: Duration::from_millis(500),
            silent_ticks: 6,
            backoff_min: Duration::from_millis(20),
            backoff_max: Duration::from_secs(1),
            farewell: Duration::from_millis(500),
        }
    }
}

/// What the local node needs to perform handshakes: its IDs, the nodes allowed to connect, its TLS settings and the
/// socket implementation.
pub(super) struct Identity {
    pub node: NodeId,
    pub format: u16,
    pub incarnation: u64,
    pub cluster: RwLock<Option<[u8; 16]>>,
    /// The nodes that may connect. `None` admits any node, although with TLS it still needs a certificate from the
    /// cluster's CA.
    pub admitted: RwLock<Option<BTreeSet<NodeId>>>,
    pub tls: Option<TlsContext>,
    pub sockets: Arc<dyn Sockets>,
}

impl Identity {
    pub(super) fn new(
        node: NodeId,
        format: u16,
        incarnation: u64,
        tls: Option<TlsContext>,
        sockets: Arc<dyn Sockets>,
    ) -> Self {
        Self {
            node,
            format,
            incarnation,
            cluster: RwLock::new(None),
            admitted: RwLock::new(None),
            tls,
            sockets,
        }
    }

    /// Returns whether `node` may connect to the local node.
    pub(super) fn admits(&self, node: NodeId) -> bool {
        self.admitted
            .read()
            .as_ref()
            .is_none_or(|admitted| admitted.contains(&node))
    }

    fn hello(&self, purpose: u8) -> Hello {
        Hello {
            cluster: *self.cluster.read(),
            node: self.node.0,
            incarnation: self.incarnation,
            purpose,
        }
    }

    /// Returns `true` if the peer's cluster ID equals the local one, or if either ID is not set yet.
    pub(super) fn same_cluster(&self, theirs: Option<[u8; 16]>) -> bool {
        match (*self.cluster.read(), theirs) {
            (Some(ours), Some(theirs)) => ours == theirs,
            _ => true,
        }
    }
}

/// A connection to a peer that has completed the handshake.
pub(super) struct Connection {
    pub reader: FrameReader<ReadHalf>,
    pub writer: WriteHalf,
    pub peer: Hello,
}

/// An error establishing a connection with a peer.
#[derive(Debug, thiserror::Error)]
pub(super) enum ConnectError {
    #[error("connection refused: no process is listening at the address")]
    ConnectionRefused,
    #[error("TCP connection failed: {0}")]
    Tcp(#[source] std::io::Error),
    #[error("TLS handshake failed: {0}")]
    Tls(#[source] std::io::Error),
    #[error("invalid peer certificate: {0}")]
    Certificate(String),
    #[error("timed out while establishing the connection to the peer")]
    Deadline,
    #[error("the peer closed the connection during the handshake")]
    NoHello,
    #[error(transparent)]
    Hello(#[from] HelloError),
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("the peer's handshake is invalid: expected a Hello frame, but received a {0:?} frame")]
    NotHello(FrameType),
    #[error("the peer rejected the connection: {0}")]
    Refused(String),
    #[error("the nodes belong to different clusters")]
    OtherCluster,
    #[error("node {0} is not a member of the cluster")]
    NotAdmitted(NodeId),
    #[error("expected node {wanted} at this address, but node {found} answered: check the node addresses")]
    OtherNode { wanted: NodeId, found: NodeId },
    #[error("the peer requested an unknown connection type ({0}): check that both nodes run compatible builds")]
    Purpose(u8),
}

/// Connects to `peer` and performs the handshake, which verifies its node ID, cluster and data format.
pub(super) async fn dial(
    identity: &Identity,
    times: &LinkTimeouts,
    peer: NodeId,
    address: &PeerAddress,
    purpose: u8,
) -> Result<Connection, ConnectError> {
    let connect = async {
        let tcp = connect(&*identity.sockets, address)
            .await
            .map_err(|error| match error.kind() {
                ErrorKind::ConnectionRefused => ConnectError::ConnectionRefused,
                _ => ConnectError::Tcp(error),
            })?;
        tcp.configure(times.dead_after()).map_err(ConnectError::Tcp)?;
        let (reader, mut writer): (ReadHalf, WriteHalf) = match &identity.tls {
            None => tcp.split(),
            Some(tls) => split(tls.connect(peer, tcp).await.map_err(ConnectError::Tls)?),
        };
        let mut reader = FrameReader::new(reader);
        say(&mut writer, identity.hello(purpose).to_frame(identity.format))
            .await
            .map_err(FrameError::Io)?;
        let hello = read_hello(&mut reader, identity.format).await?;
        check(identity, &hello)?;
        if hello.node != peer.0 {
            return Err(ConnectError::OtherNode {
                wanted: peer,
                found: NodeId(hello.node),
            });
        }
        reader.trust();
        Ok(Connection {
            reader,
            writer,
            peer: hello,
        })
    };
    timeout(times.handshake, connect)
        .await
        .unwrap_or(Err(ConnectError::Deadline))
}

/// Resolves `to` and connects to the first address that accepts. If none does, returns the last error.
async fn connect(sockets: &dyn Sockets, to: &PeerAddress) -> std::io::Result<Box<dyn Socket>> {
    let addresses = match to {
        PeerAddress::At(address) | PeerAddress::NonVotingAt(address) => vec![*address],
        PeerAddress::Named(host, port) | PeerAddress::NonVotingNamed(host, port) => {
            sockets.look_up(host.clone(), *port).await?
        }
    };
    let mut last = std::io::Error::from(ErrorKind::NotFound);
    for address in addresses {
        match sockets.connect(address).await {
            Ok(socket) => return Ok(socket),
            Err(error) => last = error,
        }
    }
    Err(last)
}

/// Performs the handshake on an inbound connection. If the peer is rejected, sends it the reason before closing.
pub(super) async fn accept(
    identity: &Identity,
    times: &LinkTimeouts,
    tcp: Box<dyn Socket>,
) -> Result<Connection, ConnectError> {
    let answer = async {
        tcp.configure(times.dead_after()).map_err(ConnectError::Tcp)?;
        let mut certified = None;
        let (reader, mut writer): (ReadHalf, WriteHalf) = match &identity.tls {
            None => tcp.split(),
            Some(tls) => {
                let stream = tls.accept(tcp).await.map_err(ConnectError::Tls)?;
                let (_, session) = stream.get_ref();
                certified = Some(super::tls::names(session.peer_certificates()).map_err(ConnectError::Certificate)?);
                split(stream)
            }
        };
        let mut reader = FrameReader::new(reader);
        match greet(identity, &mut reader, certified.as_deref()).await {
            Ok(hello) => {
                say(&mut writer, identity.hello(hello.purpose).to_frame(identity.format))
                    .await
                    .map_err(FrameError::Io)?;
                reader.trust();
                Ok(Connection {
                    reader,
                    writer,
                    peer: hello,
                })
            }
            Err(error) => {
                let answer = match &error {
                    // The peer then detects the mismatch itself, and need not parse a message.
                    ConnectError::Hello(HelloError::Format { .. }) => Hello::format_only(identity.format),
                    other => refusal(other),
                };
                // Best effort, because the peer may already have disconnected.
                let _ = say(&mut writer, answer).await;
                let _ = writer.shutdown().await;
                Err(error)
            }
        }
    };
    timeout(times.handshake, answer)
        .await
        .unwrap_or(Err(ConnectError::Deadline))
}

async fn greet(
    identity: &Identity,
    reader: &mut FrameReader<ReadHalf>,
    certified: Option<&[String]>,
) -> Result<Hello, ConnectError> {
    let hello = read_hello(reader, identity.format).await?;
    check(identity, &hello)?;
    if hello.purpose != PURPOSE_PROBE && purpose_from_u8(hello.purpose).is_none() {
        return Err(ConnectError::Purpose(hello.purpose));
    }
    if let Some(names) = certified {
        let wanted = super::tls::node_name(NodeId(hello.node));
        if !names.contains(&wanted) {
            return Err(ConnectError::Certificate(format!(
                "issued for {names:?}, but the peer claims to be {wanted}"
            )));
        }
    }
    // Checked after the certificate, so that membership is not revealed to unauthenticated peers.
    if !identity.admits(NodeId(hello.node)) {
        return Err(ConnectError::NotAdmitted(NodeId(hello.node)));
    }
    Ok(hello)
}

fn check(identity: &Identity, hello: &Hello) -> Result<(), ConnectError> {
    if identity.same_cluster(hello.cluster) {
        Ok(())
    } else {
        Err(ConnectError::OtherCluster)
    }
}

async fn read_hello(reader: &mut FrameReader<ReadHalf>, ours: u16) -> Result<Hello, ConnectError> {
    let frame = reader.read_frame().await?.ok_or(ConnectError::NoHello)?;
    match frame.frame_type {
        FrameType::Hello => Ok(Hello::from_body(frame.body, ours)?),
        FrameType::Refused if frame.body.starts_with(UNRECORDED_REFUSAL) => {
            let theirs = UNRECORDED;
            Err(HelloError::Format { theirs, ours }.into())
        }
        FrameType::Refused => Err(ConnectError::Refused(reason(&frame))),
        other => Err(ConnectError::NotHello(other)),
    }
}

/// Builds the `Refused` frame that tells a peer why its connection is being closed.
pub(super) fn refusal(error: &dyn std::fmt::Display) -> Frame {
    Frame::control(FrameType::Refused, 0, shortened(error.to_string()))
}

/// Returns the reason in a `Refused` or `Failed` frame, truncated to 512 bytes.
pub(super) fn reason(frame: &Frame) -> String {
    shortened(String::from_utf8_lossy(&frame.body).into_owned())
}

fn shortened(mut text: String) -> String {
    const REASON_MAX_BYTES: usize = 512;
    text.truncate(text.floor_char_boundary(REASON_MAX_BYTES));
    text
}

async fn say(writer: &mut WriteHalf, frame: Frame) -> std::io::Result<()> {
    writer.write_all(&frame.to_bytes()).await?;
    writer.flush().await
}

fn split(stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> (ReadHalf, WriteHalf) {
    let (reader, writer) = tokio::io::split(stream);
    (Box::new(reader), Box::new(writer))
}

/// Returns the metric that counts the bytes transferred for one kind of traffic. `direction` is `in` or `out`.
pub(super) fn byte_counter(purpose: Purpose, direction: &'static str) -> Counter {
    counter!("kaiwa_link_bytes_total", "purpose" => purpose.name(), "direction" => direction)
}
