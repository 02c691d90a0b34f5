//! An HTTP/1.1 listener with connection limits and timeouts.
//!
//! ```text
//!   accept ──► free slot? ──► headers ──► handler ──► response ──► idle ──► headers …
//!                 │              └──► WebSocket upgrade ──► hello ──► authenticated
//!                 └── no: evict an idle connection, or respond with 429
//! ```
//!
//! Reading headers, writing a response and idling each have a timeout. Once a WebSocket is authenticated, the timeouts
//! of [`crate::websocket`] apply instead.
//!
//! Connections are counted from the moment they are accepted, and enough file descriptors are reserved for storage and
//! for links between nodes. The total size of unread responses is also limited. Above that limit, the connection whose
//! response has waited longest is closed.
//!
//! Large headers, request bodies and WebSocket frames share a [`BodyBudget`]. Handlers share a [`Workload`].
//!
//! HTTP/2 is not supported, because its multiplexing would need separate limits.

mod https;
mod metered_body;
mod proxies;
mod slots;
mod stream;
#[cfg(test)]
mod tests;
mod threads;
mod unread_body;

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::os::fd::AsRawFd;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::{Method, Request, Response, StatusCode, header};
use axum::response::IntoResponse;
use cluster::descriptors::Descriptors;
use engine::http::body_budget::{BodyBudget, BodyCharge};
use engine::http::client_address::ClientAddress;
use futures::future::BoxFuture;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use runtime::config::LimitSettings;
use runtime::limits::{HEAD_MAX_BYTES, REJECTED_CONNECTIONS_MAX};
use runtime::metrics;
use runtime::problem::Problem;
use runtime::workload::Workload;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::task::JoinError;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

use self::slots::connection_state::{ConnectionDeadlines, ConnectionState};
use self::slots::{ConnectionSlot, ConnectionSlots};
use self::stream::{Connection, Stream};
use self::unread_body::UnreadBody;

pub use self::slots::connection_state::ClientInfo;
pub use crate::listener::https::TlsCertificateStore;
pub use crate::listener::proxies::TrustedProxies;
pub use crate::listener::threads::ClientThreads;

/// The only route whose handler runs on its connection's thread.
pub(crate) const WEBSOCKET_PATH: &str = "/v1/ws";
/// The delay after a failed `accept`, for example when the process is out of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);
/// Extra time added to the idle timeout so that a reverse proxy closes an idle connection before this server does.
/// Otherwise, the proxy could send a request on a connection that was just closed.
const PROXY_IDLE_MARGIN: Duration = Duration::from_secs(15);
/// The time that a rejected client has to read the error response.
const REJECTION_TIMEOUT: Duration = Duration::from_secs(1);

/// The connection limits and timeouts of an HTTP listener.
#[derive(Clone, Debug)]
pub struct ListenerLimits {
    /// The listener's name in metrics and logs, such as `api` or `admin`.
    pub name: &'static str,
    /// The maximum number of open connections.
    pub connections: u64,
    /// The maximum number of connections from one IPv4 address or IPv6 /64 network, or `None` for no limit.
    pub per_address: Option<u64>,
    /// The trusted reverse proxies. Their WebSocket connections count toward the client address in `X-Forwarded-For`.
    pub proxies: TrustedProxies,
    /// The exclusive upper bound on the file descriptor of a client connection. Connections at or above it are closed
    /// immediately, which reserves descriptors for storage and cluster traffic.
    pub descriptors_end: u64,
    /// The timeout for receiving a request's headers. It also applies to the TLS handshake.
    pub head: Duration,
    /// The maximum idle time between two requests on a connection.
    pub idle: Duration,
    /// The maximum time that writing a response may make no progress.
    pub write: Duration,
    /// The maximum total size of responses that clients have not yet read, in bytes.
    pub max_buffered_response_bytes: usize,
}

impl Default for ListenerLimits {
    /// Returns limits suitable for a small server on the loopback interface.
    fn default() -> Self {
        Self {
            name: "page",
            connections: 1_000,
            per_address: None,
            proxies: TrustedProxies::default(),
            descriptors_end: u64::MAX,
            head: Duration::from_secs(10),
            idle: Duration::from_secs(60),
            write: Duration::from_secs(10),
            max_buffered_response_bytes: 64 << 20,
        }
    }
}

impl ListenerLimits {
    /// Returns the limits of the public listener.
    ///
    /// If the process has too few file descriptors for the configured number of connections, this lowers the connection
    /// limit and logs a warning.
    pub fn public(limits: &LimitSettings, proxies: TrustedProxies, descriptors: Descriptors) -> Self {
        let possible = descriptors.for_clients();
        if possible < limits.connections {
            tracing::warn!(
                connections = possible,
                configured = limits.connections,
                descriptors = descriptors.limit,
                "the open file limit is too low for `limits.connections`; raise the hard limit (LimitNOFILE=, \
                 --ulimit nofile=, ulimit -Hn)"
            );
        }
        Self {
            name: "api",
            connections: limits.connections.min(possible),
            per_address: (limits.connections_per_address > 0).then_some(limits.connections_per_address),
            proxies,
            descriptors_end: descriptors.client_fd_ceiling(),
            head: Duration::from_millis(limits.handshake_timeout_ms),
            idle: Duration::from_millis(limits.idle_timeout_ms) + PROXY_IDLE_MARGIN,
            write: Duration::from_millis(limits.write_timeout_ms),
            max_buffered_response_bytes: usize::try_from(limits.max_buffered_response_bytes).unwrap_or(usize::MAX),
        }
    }

    /// Returns the limits of the admin listener. Its connections are counted separately, so it stays reachable when the
    /// public listener is full.
    pub fn admin(limits: &LimitSettings, descriptors: Descriptors) -> Self {
        Self {
            name: "admin",
            connections: limits.admin_connections.min(descriptors.for_admins()),
            per_address: None,
            descriptors_end: descriptors.admin_fd_ceiling(),
            ..Self::public(limits, TrustedProxies::default(), Descriptors::UNLIMITED)
        }
    }
}

/// The state shared by all connections of a listener.
struct ListenerState {
    name: &'static str,
    slots: Arc<ConnectionSlots>,
    bodies: BodyBudget,
    proxies: TrustedProxies,
    https: Option<TlsCertificateStore>,
    descriptors_end: u64,
    deadlines: ConnectionDeadlines,
    turned_away: AtomicUsize,
    http: http1::Builder,
    router: TowerToHyperService<Router>,
    /// The runtime on which request handlers start, and their costs, if connections have other threads.
    handlers: Option<(Handle, Arc<Workload>)>,
    stop: CancellationToken,
    tasks: TaskTracker,
}

/// A TCP listener with optional TLS.
pub struct Listener {
    tcp: TcpListener,
    https: Option<TlsCertificateStore>,
    threads: Vec<Handle>,
    workload: Option<Arc<Workload>>,
}

impl Listener {
    /// Wraps a bound TCP listener. Clients must use TLS if `https` provides a certificate.
    pub fn new(tcp: TcpListener, https: Option<TlsCertificateStore>) -> Self {
        Self {
            tcp,
            https,
            threads: Vec::new(),
            workload: None,
        }
    }

    /// Assigns the connections to `threads` in turn. Request handlers still start on the runtime that accepts connections.
    pub fn on(self, threads: &ClientThreads) -> Self {
        Self {
            threads: threads.connections(),
            workload: Some(Workload::new(threads.low_priority().clone())),
            ..self
        }
    }
}

impl From<TcpListener> for Listener {
    fn from(tcp: TcpListener) -> Self {
        Self::new(tcp, None)
    }
}

/// Serves HTTP requests with `router` until `stop` is canceled, then waits for in-flight requests to complete.
///
/// This function does not close or wait for upgraded WebSocket connections.
pub fn serve(
    listener: Listener,
    router: Router,
    limits: ListenerLimits,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let Listener {
            tcp: listener,
            https,
            threads,
            workload,
        } = listener;
        let here = Handle::current();
        let mut http = http1::Builder::new();
        // Timeouts are enforced in `watch`. hyper's header timeout would also close idle keep-alive connections.
        http.header_read_timeout(None).max_buf_size(HEAD_MAX_BYTES);
        let listener_state = Arc::new(ListenerState {
            name: limits.name,
            slots: ConnectionSlots::new(&limits),
            bodies: BodyBudget::default(),
            proxies: limits.proxies,
            https,
            descriptors_end: limits.descriptors_end,
            deadlines: ConnectionDeadlines {
                head: limits.head,
                idle: limits.idle,
                write: limits.write,
            },
            turned_away: AtomicUsize::new(0),
            http,
            router: TowerToHyperService::new(router),
            handlers: workload.map(|workload| (here.clone(), workload)),
            stop,
            tasks: TaskTracker::new(),
        });
        let (mut threads, mut failing) = (threads.iter().cycle(), false);
        loop {
            let thread = threads.next().unwrap_or(&here);
            let accept = std::future::poll_fn(|context| {
                // A socket is polled by the runtime that is current when it is accepted.
                let _thread = thread.enter();
                listener.poll_accept(context)
            });
            let accepted = tokio::select! {
                biased;
                () = listener_state.stop.cancelled() => break,
                accepted = accept => accepted,
            };
            match accepted {
                Ok((tcp, from)) => {
                    failing = false;
                    listener_state.enter(tcp, from, thread);
                }
                Err(error) if is_client_error(&error) => {}
                Err(error) => {
                    if !std::mem::replace(&mut failing, true) {
                        tracing::warn!(listener = listener_state.name, %error, "failed to accept a connection; retrying");
                    }
                    listener_state.slots.evict_idle();
                    sleep(ACCEPT_RETRY_DELAY).await;
                }
            }
        }
        drop(listener);
        listener_state.tasks.close();
        listener_state.tasks.wait().await;
    })
}

/// Returns whether an `accept` error affects only one connection, such as a client that has already disconnected.
fn is_client_error(error: &io::Error) -> bool {
    use io::ErrorKind as Kind;
    matches!(
        error.kind(),
        Kind::ConnectionAborted | Kind::ConnectionReset | Kind::ConnectionRefused | Kind::Interrupted
    )
}

impl ListenerState {
    fn enter(self: &Arc<Self>, tcp: TcpStream, from: SocketAddr, thread: &Handle) {
        // The OS assigns the lowest free descriptor, so all lower numbers are in use.
        let refused = if tcp.as_raw_fd() as u64 >= self.descriptors_end {
            self.slots.evict_idle();
            "descriptors"
        } else {
            let address = Some(from.ip()).filter(|address| !self.proxies.has(*address));
            match self.slots.take(address) {
                Ok(slot) => {
                    let connection = Arc::clone(self).handle_connection(tcp, from, slot);
                    self.tasks.spawn_on(connection, thread);
                    return;
                }
                Err(limit) => limit,
            }
        };
        metrics::rate_limited(refused);
        // An error response briefly holds a descriptor, and TLS makes it more expensive, so only some clients get one.
        if refused == "descriptors" || self.https.is_some() {
            return;
        }
        if self.turned_away.fetch_add(1, Ordering::Relaxed) < REJECTED_CONNECTIONS_MAX {
            let listener_state = Arc::clone(self);
            self.tasks.spawn(async move {
                let _ = timeout(REJECTION_TIMEOUT, reject(tcp, overloaded_response())).await;
                listener_state.turned_away.fetch_sub(1, Ordering::Relaxed);
            });
        } else {
            self.turned_away.fetch_sub(1, Ordering::Relaxed);
        }
    }

    /// Performs the TLS handshake if TLS is enabled. On failure, returns the metric label that explains why the
    /// connection was dropped.
    async fn handshake(&self, tcp: TcpStream, conn_state: &ConnectionState) -> Result<Connection, &'static str> {
        let Some(https) = &self.https else {
            return Ok(Either::Left(tcp));
        };
        let accepted = tokio::select! {
            accepted = timeout(self.deadlines.head, https.accept(tcp)) => accepted.map_err(|_| "header_timeout")?,
            () = conn_state.evicted() => return Err("evicted"),
            () = self.stop.cancelled() => return Err("stopped"),
        };
        match accepted {
            Ok(Ok(stream)) => Ok(Either::Right(Box::new(stream))),
            Ok(Err(tcp)) => {
                let _ = timeout(REJECTION_TIMEOUT, reject(tcp, require_https())).await;
                Err("tls")
            }
            Err(error) => {
                tracing::debug!(%error, "TLS handshake with a client failed");
                Err("tls")
            }
        }
    }

    /// Applies the per-address connection limit to a WebSocket from a trusted proxy, using the forwarded client
    /// address. Ordinary HTTP requests are exempt, because many clients share one proxy connection.
    fn count_forwarded<B>(
        &self,
        from: SocketAddr,
        request: &Request<B>,
        conn_state: &ConnectionState,
    ) -> Result<(), &'static str> {
        if !request.headers().contains_key(header::UPGRADE) || !self.proxies.has(from.ip()) {
            return Ok(());
        }
        match self.proxies.client(request.headers()) {
            Some(client) => self.slots.count(conn_state, client),
            None => Ok(()),
        }
    }

    /// Runs the handler of a request. Dropping the future cancels it.
    fn respond(&self, request: Request<Body>) -> impl Future<Output = Result<Response<Body>, Infallible>> + use<> {
        // A WebSocket's task starts on its handler's thread, which must be the one that polls the socket.
        let is_upgrade = request.method() == Method::GET && request.uri().path() == WEBSOCKET_PATH;
        let response = self.router.call(request);
        let Some((handlers, workload)) = self.handlers.as_ref().filter(|_| !is_upgrade) else {
            return Either::Left(response);
        };
        let task = AbortOnDropHandle::new(handlers.spawn(workload.run(Box::pin(response))));
        Either::Right(async move {
            match task.await.map_err(JoinError::try_into_panic) {
                Ok(response) => response,
                Err(Ok(panic)) => std::panic::resume_unwind(panic),
                // The runtime is shutting down, and this connection's is next.
                Err(Err(_)) => std::future::pending().await,
            }
        })
    }

    async fn handle_connection(self: Arc<Self>, tcp: TcpStream, from: SocketAddr, slot: ConnectionSlot) {
        // Disable Nagle's algorithm so that small frames are sent immediately.
        if let Err(error) = tcp.set_nodelay(true) {
            tracing::debug!(%error, "failed to set TCP_NODELAY");
        }
        let conn_state = Arc::clone(slot.conn_state());
        // A proxy's connections carry the headers of all clients, and the proxy limits them.
        conn_state.charge_to((!self.proxies.has(from.ip())).then(|| self.bodies.open(from.ip())));
        let stream = match self.handshake(tcp, &conn_state).await {
            Ok(connection) => TokioIo::new(Stream::new(connection, slot)),
            Err(why) => return metrics::connection_dropped(self.name, why),
        };
        let (guest, listener_state) = (Arc::clone(&conn_state), Arc::clone(&self));
        let service = service_fn(move |request: Request<Incoming>| {
            guest.on_request();
            let (mut request, unread) = UnreadBody::track(request);
            let address = listener_state.proxies.resolve(from.ip(), request.headers());
            let charge = metered_body::meter(&mut request, &listener_state.bodies, address);
            let answer = match listener_state.count_forwarded(from, &request, &guest) {
                Ok(()) => {
                    request.extensions_mut().insert(ClientAddress(address));
                    request.extensions_mut().insert(ClientInfo::new(&guest));
                    Either::Left(listener_state.respond(request))
                }
                Err(limit) => {
                    metrics::rate_limited(limit);
                    Either::Right(std::future::ready(Ok(overloaded_response().into_response())))
                }
            };
            let guest = Arc::clone(&guest);
            async move {
                let mut response = answer.await?;
                // A handler cannot tell a refused body from a broken one. A partial upload still reports its progress.
                let refusal = charge.as_ref().and_then(BodyCharge::refusal);
                if let Some(refusal) = refusal.filter(|_| !response.status().is_success()) {
                    response = refusal.into_response();
                }
                if response.status() == StatusCode::SWITCHING_PROTOCOLS {
                    guest.charge_to(charge.filter(BodyCharge::is_anonymous));
                }
                let response = unread.drain_or_close(response).await;
                guest.on_response();
                Ok::<_, Infallible>(response)
            }
        });
        let connection = self.http.serve_connection(stream, service).with_upgrades();
        if let Some(why) = self.watch(connection, &conn_state).await {
            metrics::connection_dropped(self.name, why);
            tracing::debug!(%from, listener = self.name, why, "connection dropped");
        }
    }

    /// Serves a connection until it closes or is upgraded to a WebSocket. An upgraded connection still counts toward
    /// the connection limits.
    ///
    /// If the connection timed out or was evicted, returns the reason as a metric label.
    async fn watch<S>(
        &self,
        connection: http1::UpgradeableConnection<TokioIo<Stream>, S>,
        conn_state: &ConnectionState,
    ) -> Option<&'static str>
    where
        S: Service<Request<Incoming>, Response = Response<Body>>,
        S::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let mut connection = pin!(connection);
        let mut stop = pin!(self.stop.cancelled());
        let mut timer = pin!(sleep_until(Instant::now() + self.deadlines.head));
        let mut stopping = false;
        std::future::poll_fn(move |context| {
            if !stopping && stop.as_mut().poll(context).is_ready() {
                stopping = true;
                connection.as_mut().graceful_shutdown();
            }
            if connection.as_mut().poll(context).is_ready() {
                return Poll::Ready(conn_state.is_evicted().then_some("evicted"));
            }
            if conn_state.is_evicted() {
                return Poll::Ready(Some("evicted"));
            }
            // The timer may fire early but never late, so a deadline that moves later needs no reset.
            while let Some((due, why)) = conn_state.due(&self.deadlines) {
                if timer.is_elapsed() && due <= Instant::now() {
                    return Poll::Ready(Some(why));
                }
                if timer.is_elapsed() || due < timer.deadline() {
                    timer.as_mut().reset(due);
                }
                if timer.as_mut().poll(context).is_pending() {
                    break;
                }
            }
            Poll::Pending
        })
        .await
    }
}

pub(crate) fn overloaded_response() -> Problem {
    Problem::new(
        StatusCode::TOO_MANY_REQUESTS,
        "too_many_connections",
        "too many open connections; retry later",
    )
}

fn require_https() -> Problem {
    Problem::new(
        StatusCode::BAD_REQUEST,
        "https_expected",
        "this port requires TLS; use https:// or wss://",
    )
}

/// Writes an error response and reads until the client closes. Closing with unread input would reset the connection,
/// and the client could lose the response.
async fn reject(mut tcp: TcpStream, problem: Problem) -> io::Result<()> {
    let (head, body) = problem.into_response().into_parts();
    let body = to_bytes(body, HEAD_MAX_BYTES).await.unwrap_or_default();
    let mut answer = format!("HTTP/1.1 {}\r\n", head.status).into_bytes();
    for (name, value) in &head.headers {
        answer.extend([name.as_str().as_bytes(), b": ", value.as_bytes(), b"\r\n"].concat());
    }
    answer.extend(format!("content-length: {}\r\nconnection: close\r\n\r\n", body.len()).into_bytes());
    answer.extend(body);
    tcp.write_all(&answer).await?;
    tcp.shutdown().await?;
    let mut unread = [0; 1_024];
    while tcp.read(&mut unread).await? > 0 {}
    Ok(())
}
