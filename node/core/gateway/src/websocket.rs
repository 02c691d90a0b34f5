//! The WebSocket endpoint: authentication, commands, subscriptions and resumable delivery.
//!
//! ```text
//!   socket ── connection ──┬── commands ── engine
//!     │           │        └── delivery (cursors) ── engine queries
//!   outbound ─────┘                 ▲
//!                          engine pushes (best effort)
//! ```
//!
//! Each connection runs in its own task. The engine's pushes can be lost, so a connection detects gaps and reads the
//! missing entries. The client receives each entry once and in order. A client that reads too slowly is disconnected
//! and resumes from its cursors.
//!
//! The task wakes only for input, a push or one of its own deadlines. What must be checked regularly is checked once per
//! node: revocations by `access_monitor`, and queue positions by [`engine::subscriptions::positions`].
//!
//! Where WebSockets are blocked, [`fallback`] carries the same frames in HTTP requests.
//!
//! This module makes no routing decisions and holds no state that must survive a node failure.

mod access_monitor;
mod admission;
pub mod backend;
pub mod connection;
pub mod delivery;
pub mod fallback;
mod large_frames;
pub mod node;
pub mod outbound;
mod pipe;
mod socket;
#[cfg(test)]
mod tests;
mod wake_filter;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::ws::WebSocketUpgrade;
use axum::extract::{FromRequestParts, Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use engine::http::audit::audited;
use engine::http::client_address::ClientAddress;
use engine::service::abuse::Client;
use futures::future::Either;
use protocol::frames::{SUBPROTOCOL, TOKEN_PROTOCOL_PREFIX};
use protocol::limits::FRAME_MAX_BYTES;
use runtime::budgets::Budgets;
use runtime::config::NodeConfig;
use runtime::problem::Problem;
use runtime::rate_limit::RateLimiter;
use runtime::shutdown::ShutdownSignal;

use self::access_monitor::AccessMonitor;
use self::admission::ConnectionAdmission;
use self::backend::GatewayBackend;
use crate::cors::AllowedOrigins;
use crate::listener::{ClientInfo, WEBSOCKET_PATH};

/// The limits and timeouts of the WebSocket endpoint.
#[derive(Clone, Debug)]
pub struct GatewaySettings {
    /// The web origins that may connect in addition to the cluster's own. `*` allows any origin.
    pub allowed_origins: Vec<String>,
    /// The maximum number of connections that one customer, agent or administrator may have to this node.
    pub connections_per_principal: u64,
    /// The per-principal rate limiter for incoming frames. The REST API applies the same limits.
    pub rates: RateLimiter,
    /// The budgets of anonymous visitors. The REST API charges the same ones.
    pub budgets: Budgets,
    /// The time that a client has to send a `hello` frame and authenticate.
    pub handshake: Duration,
    /// How long a client may be silent before it is disconnected. The server sends pings during this time.
    pub idle: Duration,
    /// The maximum time that writing to a socket may make no progress.
    pub write: Duration,
    /// The maximum number of bytes queued for one socket before the client is disconnected as too slow.
    pub max_buffered_socket_bytes: usize,
}

impl From<&NodeConfig> for GatewaySettings {
    fn from(config: &NodeConfig) -> Self {
        let limits = &config.limits;
        Self {
            allowed_origins: config.auth.browser_origins(),
            connections_per_principal: limits.connections_per_principal,
            rates: RateLimiter::new(limits.rate_per_principal, limits.burst_per_principal),
            budgets: Budgets::new(config),
            handshake: Duration::from_millis(limits.handshake_timeout_ms),
            idle: Duration::from_millis(limits.idle_timeout_ms),
            write: Duration::from_millis(limits.write_timeout_ms),
            max_buffered_socket_bytes: usize::try_from(limits.max_buffered_socket_bytes).unwrap_or(usize::MAX),
        }
    }
}

impl Default for GatewaySettings {
    fn default() -> Self {
        Self {
            allowed_origins: Vec::new(),
            connections_per_principal: 64,
            rates: RateLimiter::new(100, 200),
            budgets: Budgets::default(),
            handshake: Duration::from_secs(5),
            idle: Duration::from_secs(60),
            write: Duration::from_secs(10),
            max_buffered_socket_bytes: 4 << 20,
        }
    }
}

/// The state shared by all WebSocket connections of a node.
pub(crate) struct Gateway {
    backend: Arc<dyn GatewayBackend>,
    settings: GatewaySettings,
    admission: ConnectionAdmission,
    access: AccessMonitor,
    origins: AllowedOrigins,
}

impl Gateway {
    fn new(backend: Arc<dyn GatewayBackend>, settings: GatewaySettings) -> Arc<Self> {
        let nodes = Arc::clone(&backend);
        Arc::new(Self {
            origins: AllowedOrigins::new(&settings.allowed_origins, move || nodes.all_nodes()),
            backend,
            settings,
            admission: ConnectionAdmission::default(),
            access: AccessMonitor::default(),
        })
    }

    fn check_accepting(&self) -> Result<(), Problem> {
        if !self.backend.is_site_serving() {
            let detail = "this node's site is not serving; connect to another node";
            return Err(Problem::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "site_unavailable",
                detail,
            ));
        }
        if self.backend.draining() {
            let detail = "this node is draining; connect to another node";
            return Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "draining", detail));
        }
        if self.backend.has_stalled_replica() {
            let detail = "a replica on this node has stalled; connect to another node";
            return Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not_ready", detail));
        }
        Ok(())
    }

    /// Returns the request's origin if it is not in the allowlist. It is then accepted only if the token names it.
    fn unlisted_origin(&self, headers: &HeaderMap) -> Option<String> {
        let origin = headers.get(header::ORIGIN).and_then(|origin| origin.to_str().ok());
        (!self.origins.allow(headers)).then(|| origin.unwrap_or_default().to_owned())
    }
}

/// Returns a router that serves WebSockets at `GET /v1/ws`, and the fallback transports under `/v1/connections`.
pub fn router(backend: Arc<dyn GatewayBackend>, settings: GatewaySettings) -> Router {
    let gateway = Gateway::new(backend, settings);
    let upgrades: Router = Router::new()
        .route(WEBSOCKET_PATH, audited("none", get(upgrade)))
        .with_state(Arc::clone(&gateway));
    upgrades.merge(fallback::router(gateway))
}

async fn upgrade(State(gateway): State<Arc<Gateway>>, request: Request) -> Response {
    cluster::fail_point!("gateway::upgrade");
    let (mut parts, _) = request.into_parts();
    if let Err(problem) = gateway.check_accepting() {
        return problem.into_response();
    }
    let unlisted_origin = gateway.unlisted_origin(&parts.headers);
    let place = gateway.admission.place(parts.extensions.remove::<ClientInfo>());
    let client = Client::new(gateway.settings.budgets.clone(), ClientAddress::of(&parts.extensions).0);
    let token = token_of(&parts.headers);
    let shutdown = ShutdownSignal::new(parts.extensions.get());
    match WebSocketUpgrade::from_request_parts(&mut parts, &()).await {
        Ok(upgrade) => upgrade
            .protocols([SUBPROTOCOL])
            // This buffer lives as long as the socket, so it is small. The listener's stream reads ahead for bursts.
            .read_buffer_size(512)
            .write_buffer_size(32 << 10)
            .max_write_buffer_size(2 * FRAME_MAX_BYTES)
            // Slightly oversized frames are read so that `socket` can answer them with an error.
            .max_message_size(2 * FRAME_MAX_BYTES)
            .max_frame_size(2 * FRAME_MAX_BYTES)
            .on_upgrade(move |socket| {
                socket::serve(
                    gateway,
                    Either::Left(socket),
                    token,
                    place,
                    unlisted_origin,
                    shutdown,
                    client,
                )
            }),
        Err(rejection) => Problem::new(rejection.status(), "websocket_expected", rejection.body_text()).into_response(),
    }
}

/// Extracts the token from `Sec-WebSocket-Protocol: kaiwa.v1, token.<jwt>`, the only WebSocket header that browser
/// scripts can set.
fn token_of(headers: &HeaderMap) -> Option<String> {
    headers
        .get_all(header::SEC_WEBSOCKET_PROTOCOL)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .find_map(|protocol| protocol.trim().strip_prefix(TOKEN_PROTOCOL_PREFIX).map(str::to_owned))
}
