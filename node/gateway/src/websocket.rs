//! Connections: WebSocket, resume cursors, fan-out, limits.
//!
//! ```text
//!   socket ── connection ──┬── requests ── engine          one task per connection; nothing of it is shared
//!     │           │        └── delivery (cursors) ── engine: queries
//!   outbound ─────┘                 ▲
//!                                  hub: pushes, at most once
//! ```
//!
//! The hub may lose things, a connection may not: it passes on each entry once and in order, and reads what a push did not
//! bring. A reader who does not keep up is cut off, and comes back with its cursors. Absent on purpose: any decision, any
//! state that would be missed when the node dies.

mod admission;
pub mod backend;
pub mod connection;
pub mod delivery;
pub mod node;
pub mod outbound;
mod socket;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::ws::WebSocketUpgrade;
use axum::extract::{FromRequestParts, Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use protocol::frames::{SUBPROTOCOL, TOKEN_PROTOCOL_PREFIX};
use protocol::limits::FRAME_MAX_BYTES;
use runtime::config::NodeConfig;
use runtime::problem::Problem;
use runtime::rate_limit::RateLimiter;
use runtime::shutdown::ShutdownSignal;

use self::admission::ConnectionAdmission;
use self::backend::GatewayBackend;
use crate::cors::AllowedOrigins;
use crate::listener::ClientInfo;

/// What of the configuration the gateway needs.
#[derive(Clone, Debug)]
pub struct GatewaySettings {
    /// Origins of pages that may connect, beside the node's own; `*` for any.
    pub allowed_origins: Vec<String>,
    /// Connections of one principal.
    pub connections_per_principal: u64,
    /// Frames of each principal; REST has the same.
    pub rates: RateLimiter,
    /// Until the hello is there and good.
    pub handshake: Duration,
    /// Silence of the other side (pings go out in between).
    pub idle: Duration,
    /// Nothing could be written for so long.
    pub write: Duration,
    /// Bytes that may wait for one socket.
    pub max_buffered_socket_bytes: usize,
}

impl From<&NodeConfig> for GatewaySettings {
    fn from(config: &NodeConfig) -> Self {
        let limits = &config.limits;
        Self {
            allowed_origins: config.auth.allowed_origins.clone(),
            connections_per_principal: limits.connections_per_principal,
            rates: RateLimiter::new(limits.rate_per_principal, limits.burst_per_principal),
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
            handshake: Duration::from_secs(5),
            idle: Duration::from_secs(60),
            write: Duration::from_secs(10),
            max_buffered_socket_bytes: 4 << 20,
        }
    }
}

/// What all connections of a node share.
pub(crate) struct Gateway {
    backend: Arc<dyn GatewayBackend>,
    settings: GatewaySettings,
    admission: ConnectionAdmission,
    origins: AllowedOrigins,
}

/// `GET /v1/ws`.
pub fn router(backend: Arc<dyn GatewayBackend>, settings: GatewaySettings) -> Router {
    let nodes = Arc::clone(&backend);
    let origins = AllowedOrigins::new(&settings.allowed_origins, move || nodes.all_nodes());
    let gateway = Arc::new(Gateway {
        origins,
        backend,
        settings,
        admission: ConnectionAdmission::default(),
    });
    Router::new().route("/v1/ws", get(upgrade)).with_state(gateway)
}

async fn upgrade(State(gateway): State<Arc<Gateway>>, request: Request) -> Response {
    fail::fail_point!("gateway::upgrade");
    let (mut parts, _) = request.into_parts();
    if gateway.backend.draining() {
        let detail = "this node drains; connect to another";
        return Problem::new(StatusCode::SERVICE_UNAVAILABLE, "draining", detail).into_response();
    }
    // Of a page that only a token can let in.
    let stranger = (!gateway.origins.allow(&parts.headers)).then(|| {
        let origin = parts
            .headers
            .get(header::ORIGIN)
            .and_then(|origin| origin.to_str().ok());
        origin.unwrap_or_default().to_owned()
    });
    let place = gateway.admission.place(parts.extensions.remove::<ClientInfo>());
    let token = token_of(&parts.headers);
    let shutdown = ShutdownSignal::new(parts.extensions.get());
    match WebSocketUpgrade::from_request_parts(&mut parts, &()).await {
        Ok(upgrade) => upgrade
            .protocols([SUBPROTOCOL])
            // Kept as long as the socket is; what comes in bulk is read ahead by the door.
            .read_buffer_size(512)
            .write_buffer_size(32 << 10)
            .max_write_buffer_size(2 * FRAME_MAX_BYTES)
            // What is a little too long is read, to be refused; see `socket`.
            .max_message_size(2 * FRAME_MAX_BYTES)
            .max_frame_size(2 * FRAME_MAX_BYTES)
            .on_upgrade(move |socket| socket::serve(gateway, socket, token, place, stranger, shutdown)),
        Err(rejection) => Problem::new(rejection.status(), "websocket_expected", rejection.body_text()).into_response(),
    }
}

/// `Sec-WebSocket-Protocol: kaiwa.v1, token.<jwt>`: the one header that a page can set.
fn token_of(headers: &HeaderMap) -> Option<String> {
    headers
        .get_all(header::SEC_WEBSOCKET_PROTOCOL)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .find_map(|protocol| protocol.trim().strip_prefix(TOKEN_PROTOCOL_PREFIX).map(str::to_owned))
}
