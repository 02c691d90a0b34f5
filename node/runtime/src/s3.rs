//! A client for S3-compatible object stores, used for backups and attachments.

use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use backon::{ExponentialBuilder, Retryable};
use bytes::Bytes;
use reqwest::{Method, RequestBuilder, Response, Url, header};
use rusty_s3::actions::{CompleteMultipartUpload, CreateMultipartUpload, ListObjectsV2};
use rusty_s3::{Bucket, S3Action, UrlStyle};

pub use rusty_s3::Credentials;

/// How long a presigned URL is valid.
const SIGNATURE_TTL: Duration = Duration::from_secs(3_600);
/// The part size of a multipart upload. It is increased if the upload would exceed [`PARTS_MAX`] parts.
const PART_BYTES: u64 = 64 << 20;
const PARTS_MAX: u64 = 9_000;
/// The delay before the first retry. It doubles with each further retry.
const INITIAL_BACKOFF: Duration = Duration::from_millis(500);

/// The timeouts and retry limit for requests to an object store.
#[derive(Clone, Copy, Debug)]
pub struct S3Timeouts {
    /// The maximum number of attempts for a request that fails with a network error or a 5xx status.
    pub tries: u32,
    /// The timeout for establishing a connection.
    pub connect: Duration,
    /// The timeout for each read of a response.
    pub answer: Duration,
}

/// A failed request to the object store.
#[derive(Debug, thiserror::Error)]
#[error("{why}")]
struct S3Error {
    why: String,
    /// The S3 error code, such as `NoSuchKey`, or an empty string if there is none.
    code: String,
    /// Whether the same request may succeed later.
    is_transient: bool,
}

/// A client for the objects under one key prefix in an S3-compatible bucket. It retries transient failures with
/// backoff.
pub struct S3 {
    bucket: Bucket,
    credentials: Credentials,
    /// The key prefix, which is either empty or ends with a slash.
    prefix: String,
    http: reqwest::Client,
    patience: S3Timeouts,
}

impl S3 {
    /// Creates an S3 client. `place` is a bucket name with an optional key prefix, such as `bucket` or `bucket/prefix`.
    /// `url` is the store's endpoint and defaults to Amazon S3 in `region`.
    ///
    /// # Errors
    /// Fails if the endpoint is not a valid URL or the HTTP client cannot be initialized.
    pub fn new(
        place: &str,
        url: Option<&str>,
        region: &str,
        credentials: Credentials,
        patience: S3Timeouts,
    ) -> Result<Self> {
        let (bucket, prefix) = place.split_once('/').unwrap_or((place, ""));
        let prefix = prefix.trim_matches('/');
        let url = url.map_or_else(|| format!("https://s3.{region}.amazonaws.com"), str::to_owned);
        let address = Url::parse(&url).with_context(|| url.clone())?;
        Ok(Self {
            bucket: Bucket::new(address, UrlStyle::Path, bucket.to_owned(), region.to_owned())
                .map_err(|error| anyhow!("{url}: {error}"))?,
            credentials,
            prefix: if prefix.is_empty() {
                String::new()
            } else {
                format!("{prefix}/")
            },
            http: reqwest::Client::builder()
                .connect_timeout(patience.connect)
                .read_timeout(patience.answer)
                .build()?,
            patience,
        })
    }

    /// Sends a request, retrying transient failures with backoff. `range` is the value of the `Range` header.
    async fn call(
        &self,
        method: Method,
        url: impl Fn() -> Url,
        body: impl Into<Bytes>,
        range: Option<String>,
    ) -> Result<Response, S3Error> {
        let body: Bytes = body.into();
        let attempt = || {
            let mut request = self.http.request(method.clone(), url()).body(body.clone());
            if let Some(range) = &range {
                request = request.header(header::RANGE, range);
            }
            self.send(request)
        };
        let backoff = ExponentialBuilder::new()
            .with_min_delay(INITIAL_BACKOFF)
            .with_max_times(self.patience.tries.saturating_sub(1) as usize);
        attempt.retry(backoff).when(|refusal| refusal.is_transient).await
    }

    async fn send(&self, request: RequestBuilder) -> Result<Response, S3Error> {
        let store = self.bucket.base_url().origin().ascii_serialization();
        let response = request.send().await.map_err(|error| S3Error {
            // The URL is signed, so it must not appear in the error.
            why: format!("{store}: {:#}", anyhow::Error::from(error.without_url())),
            code: String::new(),
            is_transient: true,
        })?;
        let status = response.status();
        if status.is_success() {
            return Ok(response);
        }
        let text = response.text().await.unwrap_or_default();
        Err(S3Error {
            why: format!(
                "{store} returned {status}: {}",
                within("Message", &text).unwrap_or(&text)
            ),
            code: within("Code", &text).unwrap_or_default().to_owned(),
            is_transient: status.is_server_error(),
        })
    }

    /// Lists all objects under the prefix as `(name, size in bytes)` pairs. Names are relative to the prefix.
    ///
    /// # Errors
    /// Fails if the store is unreachable, rejects the request or returns an invalid listing.
    pub async fn list(&self) -> Result<Vec<(String, u64)>> {
        self.list_under("").await
    }

    /// Lists the objects whose names start with `start`, like [`Self::list`].
    ///
    /// # Errors
    /// Fails if the store is unreachable, rejects the request or returns an invalid listing.
    pub async fn list_under(&self, start: &str) -> Result<Vec<(String, u64)>> {
        let prefix = format!("{}{start}", self.prefix);
        let (mut found, mut next) = (Vec::new(), None::<String>);
        loop {
            let url = || {
                let mut list = self.bucket.list_objects_v2(Some(&self.credentials));
                list.with_prefix(prefix.as_str());
                if let Some(token) = &next {
                    list.with_continuation_token(token.as_str());
                }
                list.sign(SIGNATURE_TTL)
            };
            let answer = self.call(Method::GET, url, "", None).await?.text().await?;
            let page = ListObjectsV2::parse_response(&answer)?;
            found.extend(page.contents.iter().filter_map(|object| {
                // Keys in the listing are URL-encoded.
                let name = object.key.replace("%2F", "/");
                let name = name.strip_prefix(&self.prefix)?.to_owned();
                Some((name, object.size.unwrap_or(0)))
            }));
            next = page.next_continuation_token;
            if next.is_none() {
                return Ok(found);
            }
        }
    }

    /// Starts downloading an object and returns the response, or `None` if the object does not exist.
    ///
    /// `bytes` optionally selects the non-empty byte range `(start, end)`, where `end` is exclusive.
    ///
    /// # Errors
    /// Fails if the store is unreachable or rejects the request.
    pub async fn get(&self, name: &str, bytes: Option<(u64, u64)>) -> Result<Option<Response>> {
        let name = format!("{}{name}", self.prefix);
        let url = || {
            self.bucket
                .get_object(Some(&self.credentials), &name)
                .sign(SIGNATURE_TTL)
        };
        let range = bytes.map(|(from, until)| format!("bytes={from}-{}", until - 1));
        match self.call(Method::GET, url, "", range).await {
            Ok(answer) => Ok(Some(answer)),
            Err(refusal) if refusal.code == "NoSuchKey" => Ok(None),
            Err(refusal) => Err(refusal.into()),
        }
    }

    /// Uploads an object, replacing any object with the same name.
    ///
    /// # Errors
    /// Fails if the store is unreachable or rejects the request. The object may have been stored anyway.
    pub async fn put(&self, name: &str, object: Bytes) -> Result<()> {
        let name = format!("{}{name}", self.prefix);
        let url = || {
            self.bucket
                .put_object(Some(&self.credentials), &name)
                .sign(SIGNATURE_TTL)
        };
        self.call(Method::PUT, url, object, None).await?;
        Ok(())
    }

    /// Deletes an object. Succeeds if the object does not exist.
    ///
    /// # Errors
    /// Fails if the store is unreachable or rejects the request.
    pub async fn remove(&self, name: &str) -> Result<()> {
        let name = format!("{}{name}", self.prefix);
        let url = || {
            self.bucket
                .delete_object(Some(&self.credentials), &name)
                .sign(SIGNATURE_TTL)
        };
        match self.call(Method::DELETE, url, "", None).await {
            Err(refusal) if refusal.code != "NoSuchKey" => Err(refusal.into()),
            _ => Ok(()),
        }
    }

    /// Uploads the local file `from` with a multipart upload. The object becomes visible only when it is complete.
    ///
    /// # Errors
    /// Fails if the file cannot be read, or if the store is unreachable or rejects a request.
    pub async fn put_file(&self, name: &str, from: &Path) -> Result<()> {
        let (name, credentials) = (format!("{}{name}", self.prefix), Some(&self.credentials));
        let mut file = File::open(from)?;
        let part_bytes = PART_BYTES.max(file.metadata()?.len().div_ceil(PARTS_MAX));
        let url = || {
            self.bucket
                .create_multipart_upload(credentials, &name)
                .sign(SIGNATURE_TTL)
        };
        let answer = self.call(Method::POST, url, "", None).await?.text().await?;
        let upload = CreateMultipartUpload::parse_response(&answer)?;
        let upload = upload.upload_id();

        let send = async {
            let mut marks = Vec::new();
            loop {
                let mut part = Vec::new();
                (&mut file).take(part_bytes).read_to_end(&mut part)?;
                if part.is_empty() && !marks.is_empty() {
                    break;
                }
                let number = u16::try_from(marks.len() + 1)?;
                let url = || {
                    self.bucket
                        .upload_part(credentials, &name, number, upload)
                        .sign(SIGNATURE_TTL)
                };
                let answer = self.call(Method::PUT, url, part, None).await?;
                let mark = answer
                    .headers()
                    .get(header::ETAG)
                    .context("the object store returned no ETag for an uploaded part")?;
                marks.push(mark.to_str()?.to_owned());
            }
            let complete = || {
                let marks = marks.iter().map(String::as_str);
                CompleteMultipartUpload::new(&self.bucket, credentials, &name, upload, marks)
            };
            let url = || complete().sign(SIGNATURE_TTL);
            let answer = self.call(Method::POST, url, complete().body(), None).await?;
            let answer = answer.text().await?;
            // S3 may send status 200 before the upload completes, and then report an error in the body.
            ensure!(
                !answer.contains("<Error>"),
                "the object store failed to complete the upload of {name}: {}",
                within("Message", &answer).unwrap_or(&answer)
            );
            Ok(())
        };
        let sent: Result<()> = send.await;
        if sent.is_err() {
            let url = || {
                self.bucket
                    .abort_multipart_upload(credentials, &name, upload)
                    .sign(SIGNATURE_TTL)
            };
            let _ = self.call(Method::DELETE, url, "", None).await;
        }
        sent
    }
}

/// Returns the text of the first `tag` element in an XML error response.
fn within<'a>(tag: &str, answer: &'a str) -> Option<&'a str> {
    let (_, rest) = answer.split_once(&format!("<{tag}>"))?;
    rest.split_once(&format!("</{tag}>")).map(|(text, _)| text)
}
