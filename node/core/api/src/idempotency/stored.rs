//! Runs a request under a lease, and stores its response for retries.

use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::{StatusCode, response};
use axum::middleware::Next;
use axum::response::Response;
use engine::http::caller::bearer;
use engine::service::abuse::Client;
use engine::service::credentials::ACCESS_TOKEN_PREFIX;
use engine::service::records::{Batch, RecordStore, retry_on_conflict};
use engine::service::request_key::RequestKey;
use runtime::clock::now_ms;
use runtime::metrics;
use runtime::problem::Problem;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use super::fingerprint::{ContentHash, hash};
use super::modes::{Mode, may_describe_contacts};
use super::record::{CONTACT_PREFIX, Progress, REQUESTS, RequestRecord, StoredResponse};
use super::{KeyedRequest, replayed, result_unavailable, reused};

/// How long a duplicate watches a running attempt before it concludes that the attempt's node has failed. It does not
/// compare timestamps, because an outage of the cluster also keeps a healthy node from renewing its lease.
const LEASE: Duration = Duration::from_secs(4);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
/// The age of a lease at which it has ended without being watched, in milliseconds.
const ABANDONED_AFTER_MS: u64 = 20_000;
/// How long a duplicate waits for the response of a running attempt.
const WAIT_MAX: Duration = Duration::from_secs(6);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const RESPONSE_MAX_BYTES: usize = 256 << 10;

/// One attempt to carry out a request.
struct Attempt {
    id: u64,
    request: KeyedRequest,
    mode: Mode,
    records: RecordStore,
    record_key: String,
    content: Option<ContentHash>,
    /// Whether an OAuth token is calling a route that returns an API key's secret, which would outlive the token.
    is_token_for_secret: bool,
}

/// Returns the stored response to the request, or carries it out.
pub(super) async fn run(
    keyed: KeyedRequest,
    mode: Mode,
    mut request: Request,
    next: Next,
) -> Result<Response, Problem> {
    // The request that starts a resumable upload has no content.
    let has_content = mode == Mode::Upload && !request.headers().contains_key("tus-resumable");
    let content = has_content.then(ContentHash::default);
    if let Some(content) = &content {
        request = content.observe(request);
    }
    let prefix = if may_describe_contacts(keyed.route.as_str()) {
        CONTACT_PREFIX
    } else {
        ""
    };
    let caller = cluster::codec::encode(&(keyed.identity.principal(), keyed.key.instance));
    let is_token = bearer(request.headers()).is_some_and(|bearer| bearer.starts_with(ACCESS_TOKEN_PREFIX));
    let attempt = Attempt {
        is_token_for_secret: is_token && keyed.route.as_str().contains("/api-keys"),
        id: rand::random(),
        records: keyed.state.records(keyed.identity.tenant),
        record_key: format!("{prefix}{:016x}{:016x}", keyed.key.instance, hash([&caller[..]])),
        request: keyed,
        mode,
        content,
    };
    let work = async move {
        match attempt.claim().await {
            Ok(Some(sealed)) => attempt.replay(&sealed, request).await,
            Ok(None) => attempt.execute(request, next).await,
            Err(problem) => {
                // A client that is still sending would see a reset connection instead of the error.
                if let Some(content) = &attempt.content {
                    let _ = content.drain(request).await;
                }
                Err(problem)
            }
        }
    };
    // A client that disconnects will retry, so its attempt must run to the end.
    let client = Client::current().ok_or_else(Problem::internal)?;
    runtime::workload::spawn(client.scope(work))
        .await
        .map_err(|_| Problem::internal())?
}

impl Attempt {
    /// Takes the lease and returns `None`, or returns the sealed response of an earlier attempt.
    async fn claim(&self) -> Result<Option<String>, Problem> {
        let started = Instant::now();
        let (mut seen_version, mut seen_at) = (0, started);
        loop {
            let is_done = self.request.earlier_receipt().await?.is_some();
            let found = self.records.get(REQUESTS, &self.record_key).await?;
            let version = found.as_ref().map_or(0, |found| found.version);
            if version != seen_version {
                (seen_version, seen_at) = (version, Instant::now());
            }
            let is_free = match found
                .map(|found| found.value)
                .filter(|record| !record.is_expired(now_ms()))
            {
                None if is_done => return Err(result_unavailable()),
                None => true,
                Some(record) if record.fingerprint != self.request.key.number => return Err(reused()),
                Some(RequestRecord {
                    progress,
                    written_at_ms,
                    ..
                }) => match progress {
                    Progress::Done(sealed) => return sealed.map(Some).ok_or_else(result_unavailable),
                    Progress::Running(_)
                        if seen_at.elapsed() < LEASE && now_ms() < written_at_ms + ABANDONED_AFTER_MS =>
                    {
                        false
                    }
                    _ if self.mode == Mode::AtMostOnce => return Err(interrupted()),
                    _ => true,
                },
            };
            if is_free {
                match self.write(version, Some(Progress::Running(self.id))).await {
                    Err(problem) if problem.code == "stale_version" => {}
                    written => return written.map(|()| None),
                }
            }
            if started.elapsed() >= WAIT_MAX {
                return Err(in_use());
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn replay(&self, sealed: &str, request: Request) -> Result<Response, Problem> {
        let KeyedRequest { state, identity, .. } = &self.request;
        let json = state.backend.ensure_data_key(identity.tenant).await?.unseal(sealed)?;
        let stored: StoredResponse = serde_json::from_str(&json).map_err(|_| Problem::internal())?;
        if stored.access != self.access() || self.is_token_for_secret {
            return Err(result_unavailable());
        }
        if let Some(content) = &self.content
            && stored.content != Some(content.drain(request).await?)
        {
            return Err(reused());
        }
        stored.restore().map(replayed).ok_or_else(Problem::internal)
    }

    async fn execute(&self, request: Request, next: Next) -> Result<Response, Problem> {
        let (running, mut finished) = oneshot::channel::<()>();
        let handler = async move {
            let _running = running;
            next.run(request).await
        };
        let renewals = async {
            while timeout(RENEWAL_INTERVAL, &mut finished).await.is_err() {
                // The next renewal makes up for a failed one.
                let _ = self.update(Some(Progress::Running(self.id))).await;
            }
        };
        let (response, ()) = tokio::join!(handler, renewals);
        let (parts, body) = response.into_parts();
        let body = to_bytes(body, usize::MAX).await.map_err(|_| Problem::internal())?;
        let progress = match parts.status {
            status if status.is_success() => Some(Progress::Done(self.seal(&parts, &body).await)),
            StatusCode::INTERNAL_SERVER_ERROR | StatusCode::GATEWAY_TIMEOUT => Some(Progress::Interrupted),
            // A 502 or 503 can follow the effect, for example if another system took the request and then timed out.
            status if status.is_server_error() && self.mode == Mode::AtMostOnce => Some(Progress::Interrupted),
            // The request had no effect or is safe to repeat, so the key can be used again.
            _ => None,
        };
        let is_dropped = matches!(progress, Some(Progress::Done(None)));
        let error = self.update(progress).await.err().map(|problem| problem.detail);
        if is_dropped || error.is_some() {
            let is_too_large = error.is_none() && body.len() > RESPONSE_MAX_BYTES;
            metrics::idempotent_request(if is_too_large { "too_large" } else { "not_stored" });
            let (route, bytes) = (self.request.route.as_str(), body.len());
            tracing::warn!(route, bytes, error, "failed to store a response for retries");
        }
        Ok(Response::from_parts(parts, Body::from(body)))
    }

    /// Encrypts a response like any other secret, because it may contain one.
    async fn seal(&self, parts: &response::Parts, body: &[u8]) -> Option<String> {
        let body = str::from_utf8(body)
            .ok()
            .filter(|body| body.len() <= RESPONSE_MAX_BYTES)?;
        let headers = parts.headers.iter();
        let headers = headers.filter_map(|(name, value)| Some((name.to_string(), value.to_str().ok()?.to_owned())));
        let stored = StoredResponse {
            status: parts.status.as_u16(),
            headers: headers.collect(),
            body: body.to_owned(),
            content: self.content.as_ref().map(ContentHash::value),
            access: self.access(),
        };
        let json = serde_json::to_string(&stored).ok()?;
        self.request.state.seal(self.request.identity.tenant, &json).await.ok()
    }

    fn access(&self) -> u64 {
        let identity = &self.request.identity;
        let permissions = Vec::from_iter(identity.permissions.iter());
        hash([serde_json::json!([permissions, identity.queues]).to_string().as_bytes()])
    }

    /// Replaces or deletes the record, unless this attempt has lost its lease.
    async fn update(&self, progress: Option<Progress>) -> Result<(), Problem> {
        retry_on_conflict(|| async {
            let found = self.records.get(REQUESTS, &self.record_key).await?;
            let own = found.filter(|found| matches!(found.value.progress, Progress::Running(id) if id == self.id));
            self.write(own.ok_or_else(in_use)?.version, progress.clone()).await
        })
        .await
    }

    async fn write(&self, version: u64, progress: Option<Progress>) -> Result<(), Problem> {
        let is_done = matches!(progress, Some(Progress::Done(_)));
        let record = progress.map(|progress| RequestRecord {
            fingerprint: self.request.key.number,
            written_at_ms: now_ms(),
            progress,
        });
        let mut batch = Batch::default();
        batch.expect(REQUESTS, &self.record_key, version);
        match (record, self.request.conversation.filter(|_| is_done)) {
            (Some(record), Some(id)) => batch.put_for_conversation(REQUESTS, &self.record_key, &record, id),
            (Some(record), None) => batch.put(REQUESTS, &self.record_key, &record),
            (None, _) => batch.delete(REQUESTS, &self.record_key),
        };
        // The state remembers the request's key even after the response is erased.
        let key = if is_done { self.request.key } else { RequestKey::own() };
        let key = self.request.identity.key(key.instance, key.number);
        self.records.commit_once(batch, Some(key)).await.map(drop)
    }
}

fn in_use() -> Problem {
    let detail = "another request with this `Idempotency-Key` is in progress; retry with the same key";
    Problem {
        retry_after_ms: Some(1_000),
        ..Problem::new(StatusCode::CONFLICT, "idempotency_key_in_use", detail)
    }
}

fn interrupted() -> Problem {
    let detail = "the first attempt was interrupted and may have had its effect; check that before you use a new key";
    Problem::new(StatusCode::GONE, "idempotency_result_unavailable", detail)
}
