//! The network access of adapters. The node implements [`Transport`] under its egress policy.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use http::{HeaderMap, Method};
use serde_json::Value;
use tokio::net::TcpStream;
use url::Url;

use crate::adapter::{Download, Failure};

/// The size of the largest file that kaiwa can store, in bytes. It caps every download.
pub const MEDIA_MAX_BYTES: u64 = 128 << 20;
const TIMEOUT: Duration = Duration::from_secs(15);
/// The timeout of a request that uploads or downloads a file.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(120);
const RESPONSE_MAX_BYTES: u64 = 4 << 20;
const REDIRECTS_MAX: usize = 5;
/// The maximum length of a service's own explanation in a failure, in bytes.
const EXPLANATION_MAX_BYTES: usize = 300;

/// The means by which an adapter reaches its service.
#[async_trait]
pub trait Transport: Send + Sync {
    /// Sends a request and reads the response, whatever its status. Redirects are not followed.
    ///
    /// # Errors
    /// Returns [`Failure::Retry`] if nothing was sent, [`Failure::Unknown`] if no complete response arrived, and
    /// [`Failure::Permanent`] if the address is not permitted or the response is too large.
    async fn send(&self, request: Request) -> Result<Response, Failure>;

    /// Opens a TCP connection.
    ///
    /// # Errors
    /// Returns [`Failure::Retry`] if the host is unreachable, and [`Failure::Permanent`] if it is not permitted.
    async fn connect(&self, host: &str, port: u16) -> Result<TcpStream, Failure>;
}

/// An HTTP request. It does not implement `Debug`, because it contains credentials.
#[derive(Clone)]
pub struct Request {
    /// The method.
    pub method: Method,
    /// The URL, including the query.
    pub url: String,
    /// The headers, with lowercase names.
    pub headers: Vec<(&'static str, String)>,
    /// The body.
    pub body: Body,
    /// The timeout for the request and the whole response.
    pub timeout: Duration,
    /// The maximum size of the response body, in bytes.
    pub response_max_bytes: u64,
}

/// The body of a [`Request`].
#[derive(Clone)]
pub enum Body {
    /// The exact bytes. A header gives their media type.
    Bytes(Bytes),
    /// The fields of a `multipart/form-data` body.
    Multipart(Vec<FormField>),
}

/// A field of a `multipart/form-data` body.
#[derive(Clone)]
pub struct FormField {
    /// The field's name.
    pub name: &'static str,
    /// The file name and media type, if the field is a file.
    pub file: Option<(String, String)>,
    /// The value.
    pub content: Bytes,
}

impl FormField {
    pub(crate) fn text(name: &'static str, value: impl Into<String>) -> Self {
        Self {
            name,
            file: None,
            content: value.into().into(),
        }
    }

    pub(crate) fn file(name: &'static str, file: &crate::outbound::OutboundFile) -> Self {
        Self {
            name,
            file: Some((file.name.clone(), file.media_type.clone())),
            content: file.content.clone(),
        }
    }
}

impl Request {
    pub(crate) fn new(method: Method, url: impl Into<String>) -> Self {
        Self {
            method,
            url: url.into(),
            headers: Vec::new(),
            body: Body::Bytes(Bytes::new()),
            timeout: TIMEOUT,
            response_max_bytes: RESPONSE_MAX_BYTES,
        }
    }

    pub(crate) fn get(url: impl Into<String>) -> Self {
        Self::new(Method::GET, url)
    }

    pub(crate) fn post(url: impl Into<String>) -> Self {
        Self::new(Method::POST, url)
    }

    /// Appends parameters to the URL.
    pub(crate) fn query(mut self, parameters: &[(&str, &str)]) -> Self {
        self.url.push(if self.url.contains('?') { '&' } else { '?' });
        self.url += &url_encode(parameters);
        self
    }

    pub(crate) fn header(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }

    pub(crate) fn bearer(self, token: &str) -> Self {
        self.header("authorization", format!("Bearer {token}"))
    }

    pub(crate) fn json(self, body: &Value) -> Self {
        self.with_body("application/json; charset=utf-8", body.to_string().into())
    }

    pub(crate) fn form(self, fields: &[(&str, &str)]) -> Self {
        self.with_body("application/x-www-form-urlencoded", url_encode(fields).into())
    }

    /// Uploads a file as the whole body.
    pub(crate) fn upload(mut self, media_type: &str, content: Bytes) -> Self {
        self.timeout = TRANSFER_TIMEOUT;
        self.with_body(media_type, content)
    }

    pub(crate) fn multipart(mut self, fields: Vec<FormField>) -> Self {
        (self.body, self.timeout) = (Body::Multipart(fields), TRANSFER_TIMEOUT);
        self
    }

    fn with_body(mut self, media_type: &str, body: Bytes) -> Self {
        self.body = Body::Bytes(body);
        self.header("content-type", media_type)
    }
}

fn url_encode(pairs: &[(&str, &str)]) -> String {
    let mut encoder = form_urlencoded::Serializer::new(String::new());
    encoder.extend_pairs(pairs).finish()
}

/// Percent-encodes one segment of a URL's path. Use it for every ID that comes from an event or an address.
pub(crate) fn segment(value: &str) -> String {
    const RESERVED: &percent_encoding::AsciiSet = &percent_encoding::NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'_')
        .remove(b'.');
    percent_encoding::utf8_percent_encode(value, RESERVED).to_string()
}

/// An HTTP response.
#[derive(Clone, Debug)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The headers.
    pub headers: HeaderMap,
    /// The body.
    pub body: Bytes,
}

impl Response {
    pub(crate) fn is_success(&self) -> bool {
        (200..300).contains(&self.status)
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// Returns the body as a JSON object, or `null` if it is something else. Mutable indexing panics for other values.
    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body)
            .map(Value::Object)
            .unwrap_or_default()
    }

    /// Returns the delay that `Retry-After` asks for in milliseconds, or 0.
    pub(crate) fn retry_after_ms(&self) -> u64 {
        let seconds = self
            .header("retry-after")
            .and_then(|value| value.trim().parse::<u64>().ok());
        seconds.unwrap_or(0).saturating_mul(1_000)
    }

    /// Classifies a failed response by its status. `explanation` is the service's own error message.
    ///
    /// Call this for errors whose code the adapter does not know.
    pub(crate) fn failure(&self, service: &str, explanation: Option<&str>) -> Failure {
        let status = self.status;
        let reason = format!("{service} returned HTTP {status}");
        match status {
            401 => Failure::Account(format!(
                "{service} rejected the credentials; enter new ones in the channel's settings"
            )),
            429 | 503 => Failure::Retry {
                reason,
                after_ms: self.retry_after_ms(),
            },
            // A gateway may fail after the service accepted the request.
            408 | 500.. => Failure::Unknown(reason),
            _ => Failure::Permanent(match explanation {
                Some(text) => format!(
                    "{service}: {}",
                    &text[..text.floor_char_boundary(EXPLANATION_MAX_BYTES)]
                ),
                None => reason,
            }),
        }
    }
}

/// Returns whether a URL from an event or a response may receive the account's credentials. It must be on the origin
/// of `api_url`, or use HTTPS on one of `hosts`, in which a leading dot includes subdomains.
pub(crate) fn is_service_url(url: &str, api_url: &str, hosts: &[&str]) -> bool {
    let Ok(url) = Url::parse(url) else { return false };
    let host = url.host_str().unwrap_or_default();
    let is_listed = |listed: &&str| match listed.strip_prefix('.') {
        Some(domain) => host == domain || host.ends_with(listed),
        None => host == *listed,
    };
    Url::parse(api_url).is_ok_and(|api| api.origin() == url.origin())
        || (url.scheme() == "https" && hosts.iter().any(is_listed))
}

/// Sends a request for a file and follows redirects. Headers are not passed on to another origin.
pub(crate) async fn fetch(
    transport: &dyn Transport,
    mut request: Request,
    max_bytes: u64,
) -> Result<Response, Failure> {
    (request.timeout, request.response_max_bytes) = (TRANSFER_TIMEOUT, max_bytes.min(MEDIA_MAX_BYTES));
    for _ in 0..=REDIRECTS_MAX {
        let response = transport.send(request.clone()).await.map_err(Failure::repeatable)?;
        let location = response
            .header("location")
            .filter(|_| (300..400).contains(&response.status));
        let (Some(location), Ok(current)) = (location, Url::parse(&request.url)) else {
            return Ok(response);
        };
        let Ok(next) = current.join(location) else { break };
        if next.origin() != current.origin() {
            request.headers.clear();
        }
        request.url = next.into();
    }
    Err(Failure::Permanent(
        "the file's URL redirects too often, or to an invalid URL".to_owned(),
    ))
}

/// Downloads a file with [`fetch`], and classifies a failure by its status.
pub(crate) async fn download(
    transport: &dyn Transport,
    service: &str,
    request: Request,
    max_bytes: u64,
) -> Result<Download, Failure> {
    let response = fetch(transport, request, max_bytes).await?;
    match response.status {
        200 => Ok(Download {
            content: response.body,
            name: None,
        }),
        // The service is still converting the file.
        202 => Err(Failure::retry(format!("{service} is still preparing the file"))),
        _ => Err(response.failure(service, None).repeatable()),
    }
}

/// Downloads a file that needs no credentials, so a refusal says nothing about the account.
pub(crate) async fn download_public(
    transport: &dyn Transport,
    service: &str,
    url: &str,
    max_bytes: u64,
) -> Result<Download, Failure> {
    match download(transport, service, Request::get(url), max_bytes).await {
        Err(Failure::Account(_)) => Err(Failure::permanent("the file requires a password")),
        result => result,
    }
}
