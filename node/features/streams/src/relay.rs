//! A SOCKS5 relay (RFC 1928) on the loopback interface that applies the egress policy to the Kafka client.
//!
//! The client connects to whatever addresses a broker advertises, and a proxy is its only hook for connections. TLS
//! passes through the relay, which reaches nothing that a tenant's webhook could not.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::timeout;

use crate::broker::Target;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
const VERSION: u8 = 5;
const NO_AUTHENTICATION: u8 = 0;
/// The beginning of a request to connect to a host name, which is how the client sends IP addresses too.
const CONNECT_TO_NAME: [u8; 4] = [VERSION, 1, 0, 3];
/// The reply for success, with an unspecified bound address.
const CONNECTED: [u8; 10] = [VERSION, 0, 0, 1, 0, 0, 0, 0, 0, 0];

/// A running relay. Dropping it closes the listener and all connections.
pub(crate) struct Relay {
    address: SocketAddr,
    failure: Arc<Mutex<Option<String>>>,
    task: JoinHandle<()>,
}

impl Relay {
    pub(crate) async fn start(target: Arc<Target>) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let failure = Arc::new(Mutex::new(None));
        Ok(Self {
            address: listener.local_addr()?,
            task: runtime::task::spawn(serve(listener, target, Arc::clone(&failure))),
            failure,
        })
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns why the latest connection to a broker failed, if it did. The client sees only a closed connection.
    pub(crate) fn take_failure(&self) -> Option<String> {
        self.failure.lock().take()
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Accepts connections. After an error, the client's next connection fails and the sink starts a new relay.
async fn serve(listener: TcpListener, target: Arc<Target>, failure: Arc<Mutex<Option<String>>>) {
    let mut connections = JoinSet::new();
    while let Ok((client, _)) = listener.accept().await {
        while connections.try_join_next().is_some() {}
        let (target, failure) = (Arc::clone(&target), Arc::clone(&failure));
        connections.spawn(async move { forward(client, &target, &failure).await.ok() });
    }
}

async fn forward(mut client: TcpStream, target: &Target, failure: &Mutex<Option<String>>) -> anyhow::Result<()> {
    let (host, port) = timeout(HANDSHAKE_TIMEOUT, read_request(&mut client)).await??;
    let connected = connect(target, &host, port).await;
    *failure.lock() = connected.as_ref().err().map(ToString::to_string);
    let mut broker = connected?;
    client.set_nodelay(true)?;
    broker.set_nodelay(true)?;
    client.write_all(&CONNECTED).await?;
    copy_bidirectional(&mut client, &mut broker).await?;
    Ok(())
}

async fn connect(target: &Target, host: &str, port: u16) -> anyhow::Result<TcpStream> {
    target.check_secrets(host)?;
    Ok(target.egress.connect(host, port).await?)
}

async fn read_request(client: &mut TcpStream) -> anyhow::Result<(String, u16)> {
    ensure!(client.read_u8().await? == VERSION, "unsupported SOCKS version");
    let _methods = read_with_length(client).await?;
    client.write_all(&[VERSION, NO_AUTHENTICATION]).await?;
    ensure!(
        client.read_u32().await?.to_be_bytes() == CONNECT_TO_NAME,
        "unsupported SOCKS request"
    );
    let host = String::from_utf8(read_with_length(client).await?)?;
    Ok((host, client.read_u16().await?))
}

async fn read_with_length(client: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; usize::from(client.read_u8().await?)];
    client.read_exact(&mut bytes).await?;
    Ok(bytes)
}
