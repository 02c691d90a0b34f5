//! Socket traits that let the transport run over real or simulated TCP.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};

use crate::descriptors::Descriptors;

/// The receiving half of a stream.
pub type ReadHalf = Box<dyn AsyncRead + Send + Unpin>;
/// The sending half of a stream.
pub type WriteHalf = Box<dyn AsyncWrite + Send + Unpin>;

/// A connected, bidirectional byte stream.
pub trait Socket: AsyncRead + AsyncWrite + Send + Sync + Unpin {
    /// Disables Nagle's algorithm and, where the system supports it, closes the connection if sent data remains
    /// unacknowledged for `dead_after`.
    ///
    /// # Errors
    ///
    /// Returns an error if a socket option cannot be set.
    fn configure(&self, dead_after: Duration) -> io::Result<()>;
    /// Splits the stream into halves that can be used concurrently. Dropping the write half shuts down that direction.
    fn split(self: Box<Self>) -> (ReadHalf, WriteHalf);
}

/// A socket that accepts inbound connections.
pub trait Listener: Send + Sync + 'static {
    /// Returns the address that the listener is bound to, including the assigned port if port 0 was requested.
    ///
    /// # Errors
    ///
    /// Returns an error if the system cannot report the address.
    fn local_addr(&self) -> io::Result<SocketAddr>;
    /// Waits for the next inbound connection and returns it with its remote address.
    ///
    /// # Errors
    ///
    /// Returns an error if the connection cannot be accepted, for example because the process has run out of file
    /// descriptors.
    fn accept(&self) -> BoxFuture<'_, io::Result<(Box<dyn Socket>, SocketAddr)>>;
}

/// A network implementation that creates listeners and outbound connections.
pub trait Sockets: Send + Sync + 'static {
    /// Binds a listener to the address `at`. Peers can connect as soon as this returns. Must be called within a Tokio
    /// runtime.
    ///
    /// # Errors
    ///
    /// Returns an error if the address cannot be bound, for example because it is in use.
    fn listen(&self, at: SocketAddr) -> io::Result<Box<dyn Listener>>;
    /// Opens a connection to the address `to`.
    ///
    /// # Errors
    ///
    /// Returns an error if the connection fails. Implementations must use [`io::ErrorKind::ConnectionRefused`] only if
    /// no process is listening at the address.
    fn connect(&self, to: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Socket>>>;
    /// Resolves a host name to one or more socket addresses.
    ///
    /// # Errors
    ///
    /// Returns an error if the name cannot be resolved. The default implementation always fails with
    /// [`io::ErrorKind::Unsupported`].
    fn look_up(&self, _host: String, _port: u16) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        std::future::ready(Err(io::ErrorKind::Unsupported.into())).boxed()
    }
}

/// The [`Sockets`] implementation that uses the operating system's TCP stack.
pub(super) struct SystemSockets;

impl Sockets for SystemSockets {
    fn listen(&self, at: SocketAddr) -> io::Result<Box<dyn Listener>> {
        let listener = Descriptors::current().above_clients(std::net::TcpListener::bind(at)?);
        listener.set_nonblocking(true)?;
        Ok(Box::new(TcpListener::from_std(listener)?))
    }

    fn connect(&self, to: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Socket>>> {
        async move {
            let tcp = TcpStream::connect(to).await?;
            // On Linux, a socket that connects to an unused local port in the ephemeral range can connect to itself.
            if tcp.local_addr().ok() == tcp.peer_addr().ok() {
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            Ok(Box::new(tcp) as Box<dyn Socket>)
        }
        .boxed()
    }

    fn look_up(&self, host: String, port: u16) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        async move {
            let mut found: Vec<_> = tokio::net::lookup_host((host.as_str(), port)).await?.collect();
            // Try IPv4 first, because most clusters listen on it.
            found.sort_by_key(SocketAddr::is_ipv6);
            if found.is_empty() {
                return Err(io::Error::new(
                    io::ErrorKind::NotFound,
                    "the host name did not resolve to any address",
                ));
            }
            Ok(found)
        }
        .boxed()
    }
}

impl Listener for TcpListener {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        Self::local_addr(self)
    }

    fn accept(&self) -> BoxFuture<'_, io::Result<(Box<dyn Socket>, SocketAddr)>> {
        async {
            let (tcp, from) = Self::accept(self).await?;
            let tcp = TcpStream::from_std(Descriptors::current().above_clients(tcp.into_std()?))?;
            Ok((Box::new(tcp) as Box<dyn Socket>, from))
        }
        .boxed()
    }
}

impl Socket for TcpStream {
    /// Sets the socket options, including TCP keepalive. Keepalive lets the kernel detect dead peers independently of
    /// the transport's pings.
    fn configure(&self, dead_after: Duration) -> io::Result<()> {
        self.set_nodelay(true)?;
        let socket = socket2::SockRef::from(self);
        let keepalive = socket2::TcpKeepalive::new()
            .with_time(Duration::from_secs(1))
            .with_interval(Duration::from_secs(1))
            .with_retries(3);
        socket.set_tcp_keepalive(&keepalive)?;
        #[cfg(target_os = "linux")]
        socket.set_tcp_user_timeout(Some(dead_after))?;
        #[cfg(not(target_os = "linux"))]
        let _ = dead_after;
        Ok(())
    }

    fn split(self: Box<Self>) -> (ReadHalf, WriteHalf) {
        let (reader, writer) = self.into_split();
        (Box::new(reader), Box::new(writer))
    }
}
