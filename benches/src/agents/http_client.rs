//! One person's HTTP requests, with a browser's headers, connection pool and validators, and the SDK's retries.
//!
//! Successful responses are counted and discarded, without being decompressed or parsed.

use std::cell::RefCell;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE, ETAG, HOST, IF_NONE_MATCH, RETRY_AFTER};
use http::{HeaderName, HeaderValue, Method, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{Builder, SendRequest};
use hyper_util::rt::TokioIo;
use tokio::sync::Semaphore;
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};

use super::network::{Host, backoff};
use super::plan::HTTP_CONNECTIONS;
use super::recorder::Timer;
use super::requests::Request;

const RETRY_FOR: Duration = Duration::from_secs(15);
/// Limits the memory of connections that have received a large response.
const BUFFER_MAX_BYTES: usize = 32 << 10;
/// What Chromium adds to a request from a script.
static BROWSER_HEADERS: [(HeaderName, HeaderValue); 12] = [
    header("accept", "*/*"),
    header("accept-encoding", "gzip, deflate, br, zstd"),
    header("accept-language", "en-US,en;q=0.9"),
    header("connection", "keep-alive"),
    header("referer", "https://chat.example/inbox/mine"),
    header("sec-ch-ua", r#""Chromium";v="140", "Not=A?Brand";v="24""#),
    header("sec-ch-ua-mobile", "?0"),
    header("sec-ch-ua-platform", r#""Linux""#),
    header("sec-fetch-dest", "empty"),
    header("sec-fetch-mode", "cors"),
    header("sec-fetch-site", "same-origin"),
    header(
        "user-agent",
        "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36",
    ),
];

const fn header(name: &'static str, value: &'static str) -> (HeaderName, HeaderValue) {
    (HeaderName::from_static(name), HeaderValue::from_static(value))
}

type Connection = SendRequest<Full<Bytes>>;

/// An error response.
struct Refusal {
    status: StatusCode,
    code: String,
    retry_after: Option<Duration>,
}

pub(super) struct HttpClient {
    host: Rc<Host>,
    authorization: String,
    slots: Semaphore,
    idle: RefCell<Vec<(SocketAddr, Connection)>>,
    /// The last `ETag` of each target.
    validators: RefCell<HashMap<String, HeaderValue>>,
    /// The targets that are being refreshed, each with the refreshes that were asked for since its request was sent.
    refreshing: RefCell<HashMap<String, Vec<Timer>>>,
}

impl HttpClient {
    pub(super) fn new(host: Rc<Host>, token: &str) -> Self {
        Self {
            host,
            authorization: format!("Bearer {token}"),
            slots: Semaphore::new(HTTP_CONNECTIONS),
            idle: RefCell::default(),
            validators: RefCell::default(),
            refreshing: RefCell::default(),
        }
    }

    /// Closes the idle connections and empties the cache.
    pub(super) fn reset(&self) {
        self.idle.take();
        self.validators.take();
    }

    /// Sends a request until it succeeds or fails for good, and returns whether it succeeded. `target` is the request's
    /// with its placeholders filled in. `body` is JSON, and is ignored for `GET`.
    pub(super) async fn send(&self, request: &Request, target: &str, body: &'static str) -> bool {
        let recorder = &self.host.network.recorder;
        let key = rand::random::<u64>();
        let (mut attempt, mut deadline) = (0, None);
        loop {
            let node = self.host.node();
            recorder.requested(self.host.role, &request.route);
            let (code, delay) = match self.exchange(node, &request.method, target, body, key).await {
                Ok(None) => return true,
                Ok(Some(refusal)) => {
                    let is_temporary = matches!(refusal.status.as_u16(), 429 | 503 | 504);
                    let delay = refusal.retry_after.unwrap_or_else(|| backoff(attempt));
                    (refusal.code, is_temporary.then_some(delay))
                }
                Err(_) => {
                    self.host.avoid(node);
                    ("network".to_owned(), Some(backoff(attempt)))
                }
            };
            let code = format!("{code} ({})", request.route);
            let deadline = *deadline.get_or_insert_with(|| Instant::now() + RETRY_FOR);
            let Some(delay) = delay.filter(|delay| Instant::now() + *delay < deadline) else {
                recorder.failure(&code);
                return false;
            };
            recorder.error(&code);
            sleep(delay).await;
            attempt += 1;
        }
    }

    /// Fetches a constant target like the application after a change: if a request for it is in flight, one more follows.
    pub(super) async fn refresh(&self, request: &Request, intended: Instant) {
        let (recorder, target) = (&self.host.network.recorder, &request.target);
        let timer = recorder.begin(request.measure, intended);
        if let Some(waiting) = self.refreshing.borrow_mut().get_mut(target) {
            return waiting.push(timer);
        }
        let mut timers = vec![timer];
        while !timers.is_empty() {
            self.refreshing.borrow_mut().insert(target.clone(), Vec::new());
            let succeeded = self.send(request, target, "").await;
            for timer in timers {
                recorder.end_timer(timer, succeeded);
            }
            timers = self.refreshing.borrow_mut().remove(target).unwrap_or_default();
        }
    }

    async fn exchange(
        &self,
        node: SocketAddr,
        method: &Method,
        target: &str,
        body: &'static str,
        key: u64,
    ) -> Result<Option<Refusal>> {
        let _slot = self.slots.acquire().await?;
        let (connection, response) = loop {
            let pooled = self.take_idle(node);
            let is_reused = pooled.is_some();
            let mut connection = match pooled {
                Some(connection) => connection,
                None => Box::pin(self.connect(node)).await?,
            };
            let request = self.build(node, method, target, body, key)?;
            let response = async {
                connection.ready().await?;
                connection.send_request(request).await
            };
            match response.await {
                Ok(response) => break (connection, response),
                // The node may have closed the connection as idle. A browser then uses another at once.
                Err(_) if is_reused => {}
                Err(error) => return Err(error.into()),
            }
        };
        let (head, mut body) = response.into_parts();
        let refusal = if head.status.is_success() || head.status == StatusCode::NOT_MODIFIED {
            while body.frame().await.transpose()?.is_some() {}
            if let Some(tag) = head.headers.get(ETAG) {
                // A clone would keep the connection's whole buffer.
                let tag = HeaderValue::from_bytes(tag.as_bytes())?;
                self.validators.borrow_mut().insert(target.to_owned(), tag);
            }
            None
        } else {
            let problem: serde_json::Value =
                serde_json::from_slice(&body.collect().await?.to_bytes()).unwrap_or_default();
            let seconds = head
                .headers
                .get(RETRY_AFTER)
                .and_then(|value| value.to_str().ok()?.parse().ok());
            Some(Refusal {
                status: head.status,
                code: problem["code"].as_str().unwrap_or(head.status.as_str()).to_owned(),
                retry_after: seconds.map(Duration::from_secs),
            })
        };
        self.idle.borrow_mut().push((node, connection));
        Ok(refusal)
    }

    fn take_idle(&self, node: SocketAddr) -> Option<Connection> {
        let mut idle = self.idle.borrow_mut();
        idle.retain(|(address, connection)| *address == node && !connection.is_closed());
        idle.pop().map(|(_, connection)| connection)
    }

    async fn connect(&self, node: SocketAddr) -> Result<Connection> {
        let stream = self.host.connect(node, |traffic| &mut traffic.http).await?;
        let mut builder = Builder::new();
        let (connection, driver) = builder
            .max_buf_size(BUFFER_MAX_BYTES)
            .handshake(TokioIo::new(stream))
            .await?;
        spawn_local(driver);
        Ok(connection)
    }

    fn build(
        &self,
        node: SocketAddr,
        method: &Method,
        target: &str,
        body: &'static str,
        key: u64,
    ) -> Result<http::Request<Full<Bytes>>> {
        let mut request = http::Request::builder()
            .method(method)
            .uri(target)
            .header(HOST, node.to_string())
            .header(AUTHORIZATION, &self.authorization);
        for (name, value) in &BROWSER_HEADERS {
            request = request.header(name, value);
        }
        if method != Method::GET {
            let request = request
                .header(CONTENT_TYPE, "application/json")
                .header("idempotency-key", key);
            return Ok(request.body(Full::from(body))?);
        }
        if let Some(tag) = self.validators.borrow().get(target) {
            request = request.header(IF_NONE_MATCH, tag);
        }
        Ok(request.body(Full::default())?)
    }
}
