//! Server-sent events and long polling, for networks that block WebSockets.
//!
//! These routes only move frames into and out of a pipe. The task that serves a WebSocket serves the pipe's other end,
//! so both have the same handshake, limits and timeouts. Any node accepts a request, and forwards it to the node that
//! holds the connection. `docs/reference/http-transports.md` specifies the requests.

mod registry;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderName, HeaderValue, Method, StatusCode, header};
use axum::middleware::map_response;
use axum::response::sse::{Event, Sse};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use engine::http::audit::audited;
use engine::http::client_address::ClientAddress;
use engine::http::input::whole;
use engine::service::abuse::Client;
use futures::future::Either;
use futures::{StreamExt, stream};
use protocol::limits::FRAME_MAX_BYTES;
use runtime::metrics;
use runtime::problem::Problem;
use runtime::shutdown::{CLOSE_TIMEOUT, ShutdownSignal};
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;
use tokio::time::Instant;
use tower_http::cors::{Any, CorsLayer};

use self::registry::{ConnectionId, Registry};
pub use self::registry::{Outcome, PipeOperation};
pub use super::pipe::{Batch, Refusal};
use super::pipe::{Pipe, PipeSocket, WINDOW_BYTES};
use super::{Gateway, socket};
use crate::listener::ClientInfo;

/// The longest wait of a poll. Many proxies end a silent request after 30 seconds.
const POLL_WAIT_MS: u64 = 15_000;
/// The longest time between two events. Clients use it to detect a proxy that buffers the stream.
const EVENT_INTERVAL_MS: u64 = 4_000;
/// The age at which a stream ends. The client's next request acknowledges the frames.
const STREAM_LIFETIME: Duration = Duration::from_secs(20);
const SEND_MAX_FRAMES: usize = 256;
const RECEIVE_MAX_BYTES: usize = 1 << 10;

struct Fallback {
    gateway: Arc<Gateway>,
    registry: Registry,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SendRequest<'a> {
    connection: String,
    offset: u64,
    #[serde(borrow)]
    frames: Vec<&'a RawValue>,
    #[serde(default)]
    close: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ReceiveRequest {
    connection: String,
    cursor: u64,
    wait: Option<bool>,
}

pub(super) fn router(gateway: Arc<Gateway>) -> Router {
    let registry = Registry::new(Arc::clone(&gateway.backend));
    // As with a WebSocket, any page can try to connect, and the handshake checks its origin. Cookies are never read.
    let cors = CorsLayer::new()
        .allow_origin(Any)
        .allow_methods([Method::GET, Method::POST])
        .allow_headers([header::CONTENT_TYPE]);
    Router::new()
        .route("/v1/connections", audited("none", get(check).post(open)))
        .route("/v1/connections/send", audited("none", post(send)))
        .route("/v1/connections/receive", audited("none", post(receive)))
        .route_layer(map_response(forbid_caching))
        .route_layer(cors)
        .with_state(Arc::new(Fallback { gateway, registry }))
}

async fn forbid_caching(mut response: Response) -> Response {
    let value = HeaderValue::from_static("no-store, no-transform");
    response.headers_mut().insert(header::CACHE_CONTROL, value);
    response
}

/// Lets a client tell a blocked WebSocket from an unavailable node.
async fn check(State(fallback): State<Arc<Fallback>>) -> Result<StatusCode, Problem> {
    fallback.gateway.check_accepting()?;
    Ok(StatusCode::NO_CONTENT)
}

async fn open(State(fallback): State<Arc<Fallback>>, request: Request) -> Result<Response, Problem> {
    metrics::fallback_request("open", false);
    let gateway = &fallback.gateway;
    let (parts, body) = request.into_parts();
    let body = whole(body, FRAME_MAX_BYTES, gateway.settings.handshake).await?;
    gateway.check_accepting()?;
    let pipe = Pipe::new(parse::<&RawValue>(&body)?.get());
    let address = ClientAddress::of(&parts.extensions).0;
    let slot = parts.extensions.get::<ClientInfo>().map(|info| info.reserve(address));
    let slot = slot.transpose().map_err(|limit| {
        metrics::rate_limited(limit);
        crate::listener::overloaded_response()
    })?;
    let registration = fallback.registry.insert(Arc::clone(&pipe));
    let id = registration.id;
    runtime::task::spawn(socket::serve(
        Arc::clone(gateway),
        Either::Right(PipeSocket::new(Arc::clone(&pipe), (registration, slot))),
        None,
        gateway.admission.place(None),
        gateway.unlisted_origin(&parts.headers),
        ShutdownSignal::new(parts.extensions.get()),
        Client::new(gateway.settings.budgets.clone(), address),
    ));
    let batch = pipe.receive(0, 0, gateway.settings.handshake + CLOSE_TIMEOUT).await?;
    Ok(json_response(&batch, Some(id)))
}

async fn send(State(fallback): State<Arc<Fallback>>, request: Request) -> Result<StatusCode, Problem> {
    let body = whole(
        request.into_body(),
        2 * FRAME_MAX_BYTES,
        fallback.gateway.settings.write,
    )
    .await?;
    let request: SendRequest<'_> = parse(&body)?;
    if request.frames.len() > SEND_MAX_FRAMES {
        let detail = format!("a request can carry at most {SEND_MAX_FRAMES} frames");
        return Err(Problem::invalid("too_large", "/frames", detail));
    }
    let id = ConnectionId::parse(&request.connection).ok_or(Refusal::Gone)?;
    metrics::fallback_request("send", fallback.registry.is_remote(id));
    let operation = PipeOperation::Send {
        offset: request.offset,
        frames: request.frames.iter().map(|frame| frame.get().to_owned()).collect(),
        close: request.close,
    };
    fallback.registry.run(id, operation).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn receive(State(fallback): State<Arc<Fallback>>, request: Request) -> Result<Response, Problem> {
    let (parts, body) = request.into_parts();
    let accept = parts.headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
    let streams = accept.is_some_and(|accept| accept.contains("text/event-stream"));
    let body = whole(body, RECEIVE_MAX_BYTES, fallback.gateway.settings.handshake).await?;
    let request: ReceiveRequest = parse(&body)?;
    let id = ConnectionId::parse(&request.connection).ok_or(Refusal::Gone)?;
    metrics::fallback_request(if streams { "stream" } else { "poll" }, fallback.registry.is_remote(id));
    let mut reader = Reader {
        fallback,
        id,
        number: rand::random(),
        cursor: request.cursor,
        bytes: 0,
        is_closed: false,
    };
    let waits = !streams && request.wait.unwrap_or(true);
    let batch = reader.read(true, if waits { POLL_WAIT_MS } else { 0 }).await?;
    Ok(if streams {
        reader.into_events(batch)
    } else {
        json_response(&batch, None)
    })
}

/// The position of one `receive` request in its connection's frames.
struct Reader {
    fallback: Arc<Fallback>,
    id: ConnectionId,
    number: u64,
    cursor: u64,
    /// The size of the frames read so far, none of which is acknowledged.
    bytes: usize,
    is_closed: bool,
}

impl Reader {
    async fn read(&mut self, acknowledge: bool, wait_ms: u64) -> Result<Batch, Refusal> {
        let operation = PipeOperation::Receive {
            reader: self.number,
            cursor: self.cursor,
            acknowledge,
            wait_ms,
        };
        let batch = self
            .fallback
            .registry
            .run(self.id, operation)
            .await?
            .ok_or(Refusal::Gone)?;
        self.cursor = batch.cursor;
        self.bytes += batch.frames.iter().map(String::len).sum::<usize>();
        self.is_closed = batch.closed.is_some();
        Ok(batch)
    }

    /// Streams `first` and the following batches. A refusal ends the stream, and the client's next request reports it.
    fn into_events(self, first: Batch) -> Response {
        let ends_at = Instant::now() + STREAM_LIFETIME;
        let rest = stream::unfold(self, move |mut reader: Self| async move {
            if reader.is_closed || reader.bytes >= WINDOW_BYTES || Instant::now() >= ends_at {
                return None;
            }
            let batch = reader.read(false, EVENT_INTERVAL_MS).await.ok()?;
            Some((batch, reader))
        });
        let batches = stream::iter([first]).chain(rest);
        let events = batches.map(|batch| Ok::<_, Infallible>(Event::default().data(to_json(&batch, None))));
        ([(HeaderName::from_static("x-accel-buffering"), "no")], Sse::new(events)).into_response()
    }
}

/// Parses a body whatever its content type, so that browsers can send `text/plain` and skip the CORS preflight.
fn parse<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, Problem> {
    serde_json::from_slice(body).map_err(|error| {
        let detail = format!("the request body is invalid: {error}");
        if error.is_data() {
            Problem::unprocessable("invalid_value", detail)
        } else {
            Problem::bad_request("malformed_json", detail)
        }
    })
}

/// Serializes a batch without parsing its frames again.
fn to_json(batch: &Batch, id: Option<ConnectionId>) -> String {
    let mut text = format!(r#"{{"cursor":{},"frames":[{}]"#, batch.cursor, batch.frames.join(","));
    if let Some(id) = id {
        text.push_str(&format!(r#","connection":"{id}""#));
    }
    if let Some((code, reason)) = &batch.closed {
        text.push_str(&format!(r#","closed":{}"#, json!({"code": code, "reason": reason})));
    }
    text.push('}');
    text
}

fn json_response(batch: &Batch, id: Option<ConnectionId>) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], to_json(batch, id)).into_response()
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Gone => Problem::not_found("unknown_connection", "the connection has ended; open a new one"),
            Refusal::OutOfSequence => Problem::new(
                StatusCode::CONFLICT,
                "out_of_sequence",
                "the request skips frames, or a later request has replaced it",
            ),
            Refusal::Busy => {
                metrics::rate_limited("fallback_requests");
                Problem::new(
                    StatusCode::TOO_MANY_REQUESTS,
                    "rate_limited",
                    "too many requests; try again later",
                )
            }
        }
    }
}
