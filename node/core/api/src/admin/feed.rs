//! Serves a tenant's event feed, an ordered log of events that can be replayed. Clients read it from any node by long
//! polling, server-sent events or WebSocket. All three use the same cursors.

use std::convert::Infallible;
use std::time::Duration;

use axum::Extension;
use axum::extract::State;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::extract::ws::{CloseFrame, Message, WebSocket, WebSocketUpgrade};
use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use engine::feed::{FeatureEventTypes, Feed, FeedEvent, wants};
use engine::http::caller::Administrator;
use engine::http::input::{PathParams, QueryParams, page_limit};
use engine::http::stream_access::StreamAccess;
use engine::query::{self, FeedPage};
use engine::{AppState, routes};
use futures::stream;
use protocol::frames::close;
use protocol::limits::PAGE_MAX;
use routing::ids::TenantId;
use runtime::problem::Problem;
use runtime::shutdown::{CLOSE_TIMEOUT, Shutdown, ShutdownSignal, close_for, finish_close};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout, timeout_at};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

/// How long to pause before reading the feed again if the wait for new events fails, for example during a failover.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// How often the feed is read even if no new events are announced. If the node is partitioned from the cluster, the
/// read fails and the client reconnects to another node.
const LIVENESS_INTERVAL: Duration = Duration::from_secs(5);
/// The longest time that a request can wait for new events, in seconds.
const WAIT_MAX_S: u64 = 60;
/// How long a request may spend skipping events that do not match its type filter. A request that asks to wait longer
/// can scan until its own deadline.
const SEARCH_MAX: Duration = Duration::from_secs(10);
/// How long a request waits for the first metadata entry of a restored cluster.
const TIMELINE_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum size of a WebSocket message from the client. Such messages are ignored, but must be buffered first.
const CLIENT_MESSAGE_MAX_BYTES: usize = 4 << 10;
/// The header that a server-sent events client sends when it reconnects. It contains the ID of the last event that the
/// client received.
const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");

/// Returns the admin routes that serve the event feed.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(feed))
}

/// The position, page size and filter for reading the event feed.
#[derive(Clone, Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct FeedParams {
    /// The cursor after which to start. Use the `next` value of the previous page, the `id` of an event, or `latest` to
    /// receive only new events. If omitted, reading starts at the oldest retained event.
    pub after: Option<String>,
    /// The maximum number of events to return, from 1 to 500. Defaults to 100.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
    /// How long to wait for new events if there are none, in seconds. Defaults to 0.
    #[param(minimum = 0, maximum = 60)]
    pub wait_s: u64,
    /// A comma-separated list of event types to return. A prefix such as `conversation` matches all types in that
    /// group.
    #[param(example = "conversation.message,resource")]
    pub types: Option<String>,
}

/// A page of events from a tenant's event feed.
#[derive(Debug, Serialize, ToSchema)]
pub struct FeedPageBody {
    /// The events, oldest first.
    pub events: Vec<FeedEvent>,
    /// The cursor to pass as `after` to read the next page.
    pub next: String,
}

/// One client's position in a tenant's feed, with its type filter and page size.
struct FeedReader {
    state: AppState,
    access: StreamAccess,
    types: Vec<String>,
    limit: usize,
    feed: Feed,
    after: u64,
}

impl FeedReader {
    async fn new(
        state: AppState,
        access: StreamAccess,
        tenant: TenantId,
        params: &FeedParams,
        after: Option<&str>,
    ) -> Result<Self, Problem> {
        let types = params.types.as_deref().unwrap_or_default().split(',').map(str::trim);
        let types: Vec<_> = types.filter(|word| !word.is_empty()).map(str::to_owned).collect();
        for wanted in &types {
            let known = state.extension::<FeatureEventTypes>().check_filter(wanted);
            known.map_err(|detail| Problem::bad_request("bad_parameter", detail))?;
        }
        // Just after a restore, new events have no IDs yet.
        let deadline = Instant::now() + TIMELINE_TIMEOUT;
        while state.backend.metadata().restores.is_pending() {
            if Instant::now() >= deadline {
                return Err(runtime::error::EngineError::NoLeader.into());
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        let mut reader = Self {
            types,
            limit: page_limit(params.limit, PAGE_MAX)?,
            feed: state.backend.feed(tenant),
            after: 0,
            state,
            access,
        };
        let FeedPage { first, last, .. } = reader.read(u64::MAX).await?;
        // The read may have waited for a promotion.
        reader.feed.promotions = reader.state.backend.promotions();
        reader.after = match after {
            None => first - 1,
            Some("latest") => last,
            Some(cursor) => {
                let position = reader.feed.position(cursor).map_err(|_| {
                    Problem::bad_request(
                        "bad_cursor",
                        "`after` must be a page's `next` cursor, an event ID or `latest`",
                    )
                })?;
                let Some((timeline, number)) = position else {
                    return Err(reader.gone(
                        first,
                        "the event feed cursor is invalid because the cluster was restored from a backup",
                    ));
                };
                reader.check_survived(timeline, number).await?;
                if number > last {
                    return Err(Problem::bad_request(
                        "bad_cursor",
                        format!("the cursor is past the end of the event feed, whose last event is number {last}"),
                    ));
                }
                if number + 1 < first {
                    return Err(reader.gone(
                        first,
                        "the cursor is older than the event feed's retention period of seven days",
                    ));
                }
                number
            }
        };
        Ok(reader)
    }

    /// Fails if event `number` of `timeline` was lost in the promotion or restore that ended this timeline.
    async fn check_survived(&self, timeline: usize, number: u64) -> Result<(), Problem> {
        let Some(end_ms) = self.feed.ends().nth(timeline) else {
            return Ok(());
        };
        let FeedPage { first, last, .. } = self.read(u64::MAX).await?;
        // A binary search for the last event of the timeline. Event times never decrease.
        let (mut survived, mut limit) = (first - 1, last.min(number));
        while survived < limit {
            let after = survived + (limit - survived) / 2;
            let page = self
                .state
                .query(self.feed.tenant, query::Feed { after, limit: 1 })
                .await?;
            match page.items.first().is_some_and(|item| item.at_ms < end_ms) {
                true => survived = after + 1,
                false => limit = after,
            }
        }
        if number <= survived {
            return Ok(());
        }
        let lost = number - survived;
        let why = format!("the last {lost} events up to the cursor were lost in a restore or a site failover");
        Err(self.gone(survived + 1, &why))
    }

    fn gone(&self, first: u64, why: &str) -> Problem {
        let detail = format!(
            "{why}; fetch the current conversations from `/v1/admin/tenants/{}/conversations?status=open,pending,snoozed`, then resume after `{}`",
            self.feed.tenant,
            self.feed.cursor(first - 1)
        );
        Problem::new(StatusCode::GONE, "cursor_expired", detail)
    }

    async fn read(&self, after: u64) -> Result<FeedPage, Problem> {
        self.state
            .query(
                self.feed.tenant,
                query::Feed {
                    after,
                    limit: self.limit,
                },
            )
            .await
    }

    /// Returns the next matching events and advances the position. The result is empty if no event arrives by `until`,
    /// or if none of the scanned events matches the filter.
    async fn next(&mut self, until: Instant) -> Result<Vec<FeedEvent>, Problem> {
        let latest = until.max(Instant::now() + SEARCH_MAX);
        loop {
            let page = self.read(self.after).await?;
            self.access.check().await?;
            let timeline = self.feed.timeline();
            self.feed.promotions = self.state.backend.promotions();
            self.check_survived(timeline, self.after).await?;
            if let Some(first) = page.items.first().filter(|item| item.number != self.after + 1) {
                return Err(self.gone(
                    first.number,
                    "the cursor is older than the event feed's retention period of seven days",
                ));
            }
            let was_empty = page.items.is_empty();
            self.after = page.items.last().map_or(self.after, |last| last.number);
            let events = page.items.into_iter().map(|item| self.feed.event(item));
            let events: Vec<_> = events.filter(|event| wants(&self.types, &event.kind)).collect();
            let limit = if was_empty { until } else { latest };
            if !events.is_empty() || Instant::now() >= limit {
                return Ok(events);
            }
            if was_empty {
                let grown = self.state.backend.wait_for_feed(self.feed.tenant, self.after);
                let waited = tokio::select! {
                    waited = timeout_at(until.min(Instant::now() + LIVENESS_INTERVAL), grown) => waited,
                    problem = self.access.ended() => return Err(problem),
                };
                if waited == Ok(false) {
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
        }
    }
}

/// Reads a tenant's event feed.
///
/// Events use the CloudEvents format and are delivered in order, without gaps. Every node returns the same sequence,
/// even after a failover.
///
/// By default, the response is one page of events. To stream events instead, send `Accept: text/event-stream` for
/// server-sent events, or upgrade to a WebSocket to receive one text message per event.
///
/// # Errors
/// Returns `cursor_expired` if the cursor is older than the retained events, or names an event that was lost when a backup
/// was restored or a standby site was promoted. The
/// error's `detail` contains the cursor from which to resume. Returns `bad_cursor` if the cursor is malformed or beyond
/// the end of the feed, and `bad_parameter` if `limit` or `wait_s` is out of range or `types` has an unknown type.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/feed", tag = "feed",
    params(("tenant" = String, Path, description = "The ID of the tenant."), FeedParams),
    responses((status = 200, description = "A page of events, or a continuous event stream.",
        content((FeedPageBody = "application/json"), (String = "text/event-stream")))),
    extensions(("x-permission" = json!("events:read")), ("x-audit" = json!("read: read_feed")))
)]
pub async fn feed(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(params): QueryParams<FeedParams>,
    headers: HeaderMap,
    shutdown: Option<Extension<Shutdown>>,
    socket: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Result<Response, Problem> {
    if params.wait_s > WAIT_MAX_S {
        return Err(Problem::bad_request(
            "bad_parameter",
            format!("`wait_s` must be at most {WAIT_MAX_S}"),
        ));
    }
    let text = |name: HeaderName| headers.get(name).and_then(|value| value.to_str().ok());
    let after = text(LAST_EVENT_ID).or(params.after.as_deref());
    let access = StreamAccess::new(&state, admin.within(tenant), &headers);
    let mut reader = FeedReader::new(state, access, tenant, &params, after).await?;
    if let Ok(socket) = socket {
        let shutdown = ShutdownSignal::new(shutdown.as_deref());
        let socket = socket
            .max_message_size(CLIENT_MESSAGE_MAX_BYTES)
            .max_frame_size(CLIENT_MESSAGE_MAX_BYTES);
        // A new task, so that the socket does not inherit the low priority of an expensive request.
        return Ok(socket.on_upgrade(|socket| async move {
            runtime::task::spawn(serve_socket(socket, reader, shutdown));
        }));
    }
    if text(header::ACCEPT).is_some_and(|accept| accept.contains("text/event-stream")) {
        return Ok(Sse::new(events(reader))
            .keep_alive(KeepAlive::default())
            .into_response());
    }
    let events = reader.next(Instant::now() + Duration::from_secs(params.wait_s)).await?;
    let next = reader.feed.cursor(reader.after);
    Ok(axum::Json(FeedPageBody { events, next }).into_response())
}

/// Converts a tenant's event feed to a stream of server-sent events. The stream ends if a read fails. The client can
/// then resume on any node by sending `Last-Event-ID`.
fn events(reader: FeedReader) -> impl stream::Stream<Item = Result<Event, Infallible>> {
    let pages = stream::unfold(reader, |mut reader| async {
        let until = Instant::now() + Duration::from_secs(WAIT_MAX_S);
        let events = reader.next(until).await.ok()?;
        Some((events, reader))
    });
    let event = |event: FeedEvent| {
        let made = Event::default().id(&event.id).json_data(&event);
        // Serialization cannot fail, because the data is a single line of JSON.
        Ok(made.unwrap_or_default())
    };
    stream::StreamExt::flat_map(pages, move |events| stream::iter(events.into_iter().map(event)))
}

/// Streams the feed over a WebSocket, then completes the closing handshake.
async fn serve_socket(mut socket: WebSocket, reader: FeedReader, mut shutdown: ShutdownSignal) {
    let closing = tokio::select! {
        closing = send_events(&mut socket, reader) => closing,
        () = shutdown.fired() => Some((close::GOING_AWAY, "draining")),
    };
    if let Some((code, reason)) = closing {
        let reason = reason.into();
        let frame = Message::Close(Some(CloseFrame { code, reason }));
        let _ = timeout(CLOSE_TIMEOUT, socket.send(frame)).await;
    }
    finish_close(&mut socket).await;
}

/// Sends feed events over the socket. Returns `None` when the client disconnects, or a close code and reason when the
/// node has to close the socket.
async fn send_events(socket: &mut WebSocket, mut reader: FeedReader) -> Option<(u16, &'static str)> {
    loop {
        let until = Instant::now() + Duration::from_secs(WAIT_MAX_S) / 4;
        let events = tokio::select! {
            events = reader.next(until) => events,
            incoming = socket.recv() => match incoming {
                Some(Ok(Message::Close(_))) | None => return None,
                Some(Err(error)) => return close_for(error),
                Some(Ok(_)) => continue,
            },
        };
        let events = match events {
            Ok(events) => events,
            Err(problem) if problem.status < 500 => return Some((close::POLICY, problem.code)),
            Err(_) => return Some((close::TRY_AGAIN, "unavailable")),
        };
        // Send a ping when there are no events, because only a write detects a client that has silently gone away.
        let sign = events.is_empty().then(|| Message::Ping(Default::default()));
        let texts = events.iter().filter_map(|event| serde_json::to_string(event).ok());
        for message in texts.map(|text| Message::Text(text.into())).chain(sign) {
            socket.send(message).await.ok()?;
        }
    }
}
