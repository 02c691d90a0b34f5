//! Doors: how strangers come in by HTTP, and how long they may stay without saying or reading anything.
//!
//! ```text
//!   accept ──► a place? ──► head ──► handler ──► answer ──► idle ──► head …        each step has its deadline
//!                 │           └────────► WebSocket: greeting ──► settled; from here on the gateway has deadlines of its own
//!                 └── no: whoever has been silent longest goes, or the newcomer is told 429
//! ```
//!
//! A connection costs a descriptor from the moment it is accepted, whatever it says later. So it is counted there, and accepting
//! stops before the descriptors that storage and the links between nodes need. Answers that nobody reads are memory: when too
//! many wait, the one that has waited longest is given up.
//!
//! HTTP/1.1 alone is spoken: what HTTP/2 allows on one connection would need limits of its own.

mod https;
mod proxies;
mod slots;
mod stream;
#[cfg(test)]
mod tests;
mod threads;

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
use axum::http::{Request, Response, StatusCode, header};
use axum::response::IntoResponse;
use cluster::descriptors::Descriptors;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use runtime::config::LimitSettings;
use runtime::limits::{HEAD_MAX_BYTES, REJECTED_CONNECTIONS_MAX};
use runtime::metrics;
use runtime::problem::Problem;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::slots::connection_state::{ConnectionDeadlines, ConnectionState};
use self::slots::{ConnectionSlot, ConnectionSlots};
use self::stream::{Connection, Stream};

pub use self::slots::connection_state::ClientInfo;
pub use crate::listener::https::TlsCertificateStore;
pub use crate::listener::proxies::TrustedProxies;
pub use crate::listener::threads::ClientThreads;

/// Pause after the system had no descriptor for a new connection.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);
/// Proxies in front keep connections for a minute, as we do: theirs must end first, or they send a request to one that has just ended.
const PROXY_IDLE_MARGIN: Duration = Duration::from_secs(15);
/// How long one who is turned away may take to hear why.
const REJECTION_TIMEOUT: Duration = Duration::from_secs(1);

/// Limits of one listener.
#[derive(Clone, Debug)]
pub struct ListenerLimits {
    /// Label of metrics.
    pub name: &'static str,
    /// Connections in all.
    pub connections: u64,
    /// Connections from one address; `None`: as many as there are in all.
    pub per_address: Option<u64>,
    /// Their connections are those of the clients whom they name.
    pub proxies: TrustedProxies,
    /// A connection whose descriptor has this number or a higher one is not taken.
    pub descriptors_end: u64,
    /// Until a request's head is there.
    pub head: Duration,
    /// Between two requests.
    pub idle: Duration,
    /// Nothing of an answer could be written for so long.
    pub write: Duration,
    /// Bytes of answers that may wait for their readers, in all.
    pub max_buffered_response_bytes: usize,
}

impl Default for ListenerLimits {
    /// For a page on loopback.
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
    /// Of the public listener: what is configured, as far as the system allows it.
    pub fn public(limits: &LimitSettings, proxies: TrustedProxies, descriptors: Descriptors) -> Self {
        let possible = descriptors.for_clients();
        if possible < limits.connections {
            tracing::warn!(
                connections = possible,
                configured = limits.connections,
                descriptors = descriptors.limit,
                "the system allows fewer open files than `limits.connections` needs: raise its hard limit (LimitNOFILE=, \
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

    /// Of the admin listener: it has places of its own, also when the public one is full.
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

/// One listener, and what is counted of it.
struct ListenerState {
    name: &'static str,
    slots: Arc<ConnectionSlots>,
    proxies: TrustedProxies,
    https: Option<TlsCertificateStore>,
    descriptors_end: u64,
    deadlines: ConnectionDeadlines,
    turned_away: AtomicUsize,
    http: http1::Builder,
    router: TowerToHyperService<Router>,
    stop: CancellationToken,
    tasks: TaskTracker,
}

/// Where connections come in, and whether they speak TLS.
pub struct Listener {
    tcp: TcpListener,
    https: Option<TlsCertificateStore>,
}

impl Listener {
    /// With TLS if there is a certificate.
    pub fn new(tcp: TcpListener, https: Option<TlsCertificateStore>) -> Self {
        Self { tcp, https }
    }
}

impl From<TcpListener> for Listener {
    fn from(tcp: TcpListener) -> Self {
        Self::new(tcp, None)
    }
}

/// Serves `router` until `stop`; then ends when the last request has its answer. WebSockets are left to whoever serves them.
pub async fn serve(listener: impl Into<Listener>, router: Router, limits: ListenerLimits, stop: CancellationToken) {
    let Listener { tcp: listener, https } = listener.into();
    let mut http = http1::Builder::new();
    // The deadlines are ours: hyper has one for heads alone, which would also end a connection that is kept for later.
    http.header_read_timeout(None).max_buf_size(HEAD_MAX_BYTES);
    let listener_state = Arc::new(ListenerState {
        name: limits.name,
        slots: ConnectionSlots::new(&limits),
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
        stop,
        tasks: TaskTracker::new(),
    });
    let mut failing = false;
    loop {
        let accepted = tokio::select! {
            biased;
            () = listener_state.stop.cancelled() => break,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((tcp, from)) => {
                failing = false;
                listener_state.enter(tcp, from);
            }
            Err(error) if is_client_error(&error) => {}
            Err(error) => {
                if !std::mem::replace(&mut failing, true) {
                    tracing::warn!(listener = listener_state.name, %error, "connections cannot be accepted; it is tried again");
                }
                listener_state.slots.evict_idle();
                sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
    drop(listener);
    listener_state.tasks.close();
    listener_state.tasks.wait().await;
}

/// It was gone before it was accepted.
fn is_client_error(error: &io::Error) -> bool {
    use io::ErrorKind as Kind;
    matches!(
        error.kind(),
        Kind::ConnectionAborted | Kind::ConnectionReset | Kind::ConnectionRefused | Kind::Interrupted
    )
}

impl ListenerState {
    fn enter(self: &Arc<Self>, tcp: TcpStream, from: SocketAddr) {
        // The system gives the lowest free number: with this one, all below are taken.
        let refused = if tcp.as_raw_fd() as u64 >= self.descriptors_end {
            self.slots.evict_idle();
            "descriptors"
        } else {
            let address = Some(from.ip()).filter(|address| !self.proxies.has(*address));
            match self.slots.take(address) {
                Ok(slot) => {
                    self.tasks.spawn(Arc::clone(self).handle_connection(tcp, from, slot));
                    return;
                }
                Err(limit) => limit,
            }
        };
        metrics::rate_limited(refused);
        // Telling them why costs a descriptor for a moment, and with TLS more than that: so only some are told.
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

    /// The connection as clients speak on it; `Err`: why there is none.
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
                tracing::debug!(%error, "a client and this node do not agree on TLS");
                Err("tls")
            }
        }
    }

    /// Counts a WebSocket that came through a proxy as one of the client whom the proxy names. Requests are not counted: many clients
    /// share a connection of the proxy for them.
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

    async fn handle_connection(self: Arc<Self>, tcp: TcpStream, from: SocketAddr, slot: ConnectionSlot) {
        // Small frames go out at once.
        if let Err(error) = tcp.set_nodelay(true) {
            tracing::debug!(%error, "a connection keeps its delay");
        }
        let conn_state = Arc::clone(slot.conn_state());
        let stream = match self.handshake(tcp, &conn_state).await {
            Ok(connection) => TokioIo::new(Stream::new(connection, slot)),
            Err(why) => return metrics::connection_dropped(self.name, why),
        };
        let (guest, listener_state) = (Arc::clone(&conn_state), Arc::clone(&self));
        let service = service_fn(move |request: Request<Incoming>| {
            guest.on_request();
            let answer = match listener_state.count_forwarded(from, &request, &guest) {
                Ok(()) => {
                    let mut request = request.map(Body::new);
                    let client_info = ClientInfo::new(&guest);
                    if let Some(address) = client_info.address() {
                        request
                            .extensions_mut()
                            .insert(runtime::rate_limit::ClientAddress(address));
                    }
                    request.extensions_mut().insert(client_info);
                    Either::Left(listener_state.router.call(request))
                }
                Err(limit) => {
                    metrics::rate_limited(limit);
                    Either::Right(std::future::ready(Ok(overloaded_response().into_response())))
                }
            };
            let guest = Arc::clone(&guest);
            async move {
                let answer = answer.await;
                guest.on_response();
                answer
            }
        });
        let connection = self.http.serve_connection(stream, service).with_upgrades();
        if let Some(why) = self.watch(connection, &conn_state).await {
            metrics::connection_dropped(self.name, why);
            tracing::debug!(%from, listener = self.name, why, "a connection is cut");
        }
    }

    /// Drives a connection until it is over or a WebSocket, which has its place still; tells why it must be cut, if it must.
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
            // The timer may ring too early, never too late: what happens on the way costs it nothing.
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

fn overloaded_response() -> Problem {
    Problem::new(
        StatusCode::TOO_MANY_REQUESTS,
        "too_many_connections",
        "there are too many connections",
    )
}

fn require_https() -> Problem {
    Problem::new(
        StatusCode::BAD_REQUEST,
        "https_expected",
        "this address speaks TLS: write https:// or wss://",
    )
}

/// Says why, and waits until it is read: whoever closes with a request unread takes their own answer back.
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
