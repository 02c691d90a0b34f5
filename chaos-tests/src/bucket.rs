//! An S3-compatible bucket in memory that fails on demand. It implements what the archive uses, and checks no signatures.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::Result;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Path, Query, State};
use axum::http::header::{CONTENT_LENGTH, CONTENT_RANGE, ETAG, LAST_MODIFIED, RANGE};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{any, get};
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// The name of the bucket.
pub const NAME: &str = "archive";

/// How a [`Bucket`] fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// Every request fails with 500.
    Errors,
    /// Every request waits until the failure ends.
    Hangs,
    /// Writes fail with 507. Other requests succeed.
    Full,
    /// Writes and deletions take effect, but the client receives 504.
    LosesAcknowledgments,
}

struct Shared {
    objects: Mutex<BTreeMap<String, Bytes>>,
    failure: watch::Sender<Option<Failure>>,
    affected: AtomicU64,
}

/// A running bucket. Dropping this value stops it.
pub struct Bucket {
    endpoint: String,
    shared: Arc<Shared>,
    task: JoinHandle<()>,
}

impl Bucket {
    /// Starts an empty bucket on a free port of `address`.
    ///
    /// # Errors
    /// Returns an error if it cannot listen.
    pub async fn start(address: IpAddr) -> Result<Self> {
        let shared = Arc::new(Shared {
            objects: Mutex::default(),
            failure: watch::Sender::new(None),
            affected: AtomicU64::new(0),
        });
        let listener = TcpListener::bind((address, 0)).await?;
        let endpoint = format!("http://{}", listener.local_addr()?);
        let router = axum::Router::new()
            .route(&format!("/{NAME}"), get(list))
            .route(&format!("/{NAME}/{{*key}}"), any(object))
            .layer(DefaultBodyLimit::disable())
            .with_state(shared.clone());
        let task = tokio::spawn(async move {
            if let Err(error) = axum::serve(listener, router).await {
                tracing::error!(%error, "the simulated bucket failed");
            }
        });
        Ok(Self { endpoint, shared, task })
    }

    /// Returns the URL of the S3 API.
    pub fn endpoint(&self) -> &str {
        &self.endpoint
    }

    /// Starts a failure, or ends it if `failure` is `None`.
    pub fn set_failure(&self, failure: Option<Failure>) {
        self.shared.failure.send_replace(failure);
    }

    /// Returns the number of requests that failures have affected so far.
    pub fn affected(&self) -> u64 {
        self.shared.affected.load(Ordering::Relaxed)
    }

    /// Returns the keys of all objects.
    pub fn keys(&self) -> Vec<String> {
        self.shared.objects.lock().keys().cloned().collect()
    }
}

impl Drop for Bucket {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Shared {
    /// Responds with the result of `handle`, unless the current failure interferes.
    async fn respond(&self, method: &Method, handle: impl FnOnce() -> Response) -> Response {
        let is_write = *method == Method::PUT;
        let failure = *self.failure.borrow();
        let failure = failure.filter(|failure| match failure {
            Failure::Errors | Failure::Hangs => true,
            Failure::Full => is_write,
            Failure::LosesAcknowledgments => is_write || *method == Method::DELETE,
        });
        let Some(failure) = failure else { return handle() };
        self.affected.fetch_add(1, Ordering::Relaxed);
        match failure {
            Failure::Errors => error(StatusCode::INTERNAL_SERVER_ERROR, "InternalError"),
            Failure::Full => error(StatusCode::INSUFFICIENT_STORAGE, "InsufficientStorage"),
            Failure::Hangs => {
                let mut changes = self.failure.subscribe();
                // The sender is part of `self`, so the channel cannot close.
                let _ = changes.wait_for(|now| *now != Some(Failure::Hangs)).await;
                handle()
            }
            Failure::LosesAcknowledgments => {
                handle();
                error(StatusCode::GATEWAY_TIMEOUT, "GatewayTimeout")
            }
        }
    }
}

fn error(status: StatusCode, code: &str) -> Response {
    (status, format!("<Error><Code>{code}</Code></Error>")).into_response()
}

async fn object(
    State(shared): State<Arc<Shared>>,
    Path(key): Path<String>,
    method: Method,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let handle = || {
        let mut objects = shared.objects.lock();
        if method == Method::PUT {
            objects.insert(key, body);
            [(ETAG, "\"0\"")].into_response()
        } else if method == Method::DELETE {
            objects.remove(&key);
            StatusCode::NO_CONTENT.into_response()
        } else {
            match objects.get(&key) {
                Some(bytes) => read(bytes, &headers),
                None => error(StatusCode::NOT_FOUND, "NoSuchKey"),
            }
        }
    };
    shared.respond(&method, handle).await
}

/// Returns an object, or the part of it that a header `Range: bytes=FIRST-LAST` selects.
fn read(bytes: &Bytes, headers: &HeaderMap) -> Response {
    let metadata = |length: usize| {
        [
            (ETAG, "\"0\"".to_owned()),
            (LAST_MODIFIED, "Thu, 01 Jan 2026 00:00:00 GMT".to_owned()),
            (CONTENT_LENGTH, length.to_string()),
        ]
    };
    let Some(range) = headers.get(RANGE) else {
        return (metadata(bytes.len()), bytes.clone()).into_response();
    };
    let parse = || {
        let (first, last) = range.to_str().ok()?.strip_prefix("bytes=")?.split_once('-')?;
        let first: usize = first.parse().ok()?;
        let last = last.parse::<usize>().ok()?.min(bytes.len().checked_sub(1)?);
        (first <= last).then_some((first, last))
    };
    let Some((first, last)) = parse() else {
        return error(StatusCode::RANGE_NOT_SATISFIABLE, "InvalidRange");
    };
    let range = [(CONTENT_RANGE, format!("bytes {first}-{last}/{}", bytes.len()))];
    let part = bytes.slice(first..=last);
    (StatusCode::PARTIAL_CONTENT, metadata(part.len()), range, part).into_response()
}

/// Responds to `ListObjectsV2` with a single page.
async fn list(State(shared): State<Arc<Shared>>, Query(query): Query<BTreeMap<String, String>>) -> Response {
    let handle = || {
        let prefix = query.get("prefix").map_or("", String::as_str);
        let (mut contents, mut prefixes) = (String::new(), BTreeSet::new());
        for (key, bytes) in shared.objects.lock().iter() {
            let Some(rest) = key.strip_prefix(prefix) else { continue };
            match rest.split_once('/').filter(|_| query.contains_key("delimiter")) {
                Some((name, _)) => {
                    prefixes.insert(format!("<CommonPrefixes><Prefix>{prefix}{name}/</Prefix></CommonPrefixes>"));
                }
                None => contents.push_str(&format!(
                    "<Contents><Key>{key}</Key><Size>{}</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>",
                    bytes.len()
                )),
            }
        }
        let prefixes: String = prefixes.into_iter().collect();
        format!("<ListBucketResult>{contents}{prefixes}</ListBucketResult>").into_response()
    };
    shared.respond(&Method::GET, handle).await
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[tokio::test]
    async fn only_a_lost_acknowledgment_stores_the_object() {
        let bucket = Bucket::start(Ipv4Addr::LOCALHOST.into()).await.unwrap();
        let (http, url) = (reqwest::Client::new(), format!("{}/{NAME}/a/b", bucket.endpoint()));
        for (failure, status, objects) in [
            (Failure::Errors, 500, 0),
            (Failure::Full, 507, 0),
            (Failure::LosesAcknowledgments, 504, 1),
        ] {
            bucket.set_failure(Some(failure));
            let response = http.put(&url).body("hello").send().await.unwrap();
            assert_eq!((response.status().as_u16(), bucket.keys().len()), (status, objects));
        }
        let part = http.get(&url).header("range", "bytes=1-99").send().await.unwrap();
        assert_eq!(part.headers()["content-range"], "bytes 1-4/5");
        assert_eq!(part.text().await.unwrap(), "ello");
        assert_eq!(bucket.affected(), 3);
    }
}
