//! A blocking client for the JSON APIs of help desks, with pagination and retries.

use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use reqwest::header::{ACCEPT, HeaderMap, HeaderValue};
use reqwest::{Client, Method, StatusCode, redirect};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::runtime::Runtime;
use url::{Host, Url};

use super::json;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);
/// The retries after a network or server error. With exponential backoff, they take 31 seconds.
const RETRIES_MAX: u32 = 5;
/// The longest time that one request waits for a rate limit to reset.
const RATE_LIMIT_WAIT_MAX: Duration = Duration::from_secs(3_600);

/// The address of an API and the headers of each request.
#[derive(Clone)]
pub(super) struct Endpoint {
    /// The URL that paths are relative to.
    pub(super) base: Url,
    pub(super) headers: HeaderMap,
}

impl Endpoint {
    pub(super) fn new(base: Url, headers: &[(&'static str, &str)]) -> Result<Self> {
        let is_loopback = match base.host() {
            Some(Host::Ipv4(address)) => address.is_loopback(),
            Some(Host::Ipv6(address)) => address.is_loopback(),
            host => host == Some(Host::Domain("localhost")),
        };
        ensure!(
            base.scheme() == "https" || is_loopback,
            "the API token would be sent unencrypted; use an https:// URL, or a tunnel to localhost"
        );
        ensure!(
            base.username().is_empty() && base.password().is_none(),
            "the URL must not contain credentials; set KAIWA_IMPORT_TOKEN"
        );
        let mut map = HeaderMap::from_iter([(ACCEPT, HeaderValue::from_static("application/json"))]);
        for (name, value) in headers {
            let mut value = HeaderValue::from_str(value).context("the API token contains an invalid character")?;
            value.set_sensitive(true);
            map.insert(*name, value);
        }
        Ok(Self { base, headers: map })
    }
}

/// A request that failed after all retries.
#[derive(Debug, thiserror::Error)]
#[error("{request}: {detail}")]
pub(super) struct ApiError {
    request: String,
    detail: String,
    pub(super) status: Option<StatusCode>,
}

impl ApiError {
    /// Returns whether requests for other records would fail too.
    pub(super) fn is_fatal(&self) -> bool {
        !self
            .status
            .is_some_and(|status| matches!(status.as_u16(), 400 | 403 | 404 | 410 | 422 | 500))
    }
}

/// The way to the next page of a list.
pub(super) enum Next {
    End,
    /// A URL from the response. Only its query is used, so that a response cannot direct the token elsewhere.
    Link(String),
    /// A query parameter and its value.
    Cursor(&'static str, String),
    /// The next value of `page`, until a page is empty.
    Number,
}

pub(super) struct Api {
    base: Url,
    client: Client,
    runtime: Runtime,
}

impl Api {
    pub(super) fn new(Endpoint { base, headers }: Endpoint) -> Result<Self> {
        let origin = base.origin();
        let same_origin = redirect::Policy::custom(move |attempt| {
            match attempt.url().origin() == origin && attempt.previous().len() < 5 {
                true => attempt.follow(),
                false => attempt.stop(),
            }
        });
        let client = Client::builder()
            .user_agent(concat!("kaiwa/", env!("CARGO_PKG_VERSION")))
            .default_headers(headers)
            .redirect(same_origin)
            .timeout(REQUEST_TIMEOUT)
            .build()?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        Ok(Self { base, client, runtime })
    }

    pub(super) fn url(&self, path: &str) -> Result<Url> {
        Ok(self.base.join(path)?)
    }

    /// Returns the value at a JSON pointer in the response to a GET request.
    pub(super) fn get<T: DeserializeOwned>(&self, path: &str, pointer: &str) -> Result<T> {
        let mut body = self.request(Method::GET, &self.url(path)?)?;
        let value = body.pointer_mut(pointer).map(Value::take).unwrap_or_default();
        json::parse(value).with_context(|| format!("unexpected response from {path}"))
    }

    /// Like [`Self::get`], but returns `None` if the object does not exist.
    pub(super) fn find<T: DeserializeOwned>(&self, path: &str, pointer: &str) -> Result<Option<T>> {
        match self.get(path, pointer) {
            Err(error) if is_not_found(&error) => Ok(None),
            result => result.map(Some),
        }
    }

    /// Returns the elements of the array at `pointer` on every page of a list. Pages are requested on demand.
    pub(super) fn list(&self, path: &str, pointer: &str, next: fn(&Value) -> Next) -> List<'_> {
        List {
            api: self,
            url: Some(self.url(path)),
            pointer: pointer.to_owned(),
            next,
            pages: 0,
            first_id: None,
            elements: Vec::new().into_iter(),
        }
    }

    pub(super) fn request(&self, method: Method, url: &Url) -> Result<Value, ApiError> {
        let error = |status, detail| ApiError {
            request: format!("{method} {url}"),
            detail,
            status,
        };
        let (mut retries, mut waited) = (0, Duration::ZERO);
        loop {
            let failure = match self.runtime.block_on(self.send(method.clone(), url.clone())) {
                Ok((status, _, body)) if status.is_success() => {
                    return serde_json::from_str(&body)
                        .map_err(|cause| error(None, format!("the response is not JSON ({cause}); check the URL")));
                }
                Ok((StatusCode::TOO_MANY_REQUESTS, headers, _)) if waited < RATE_LIMIT_WAIT_MAX => {
                    let delay = rate_limit_delay(&headers, jiff::Timestamp::now().as_second());
                    waited += delay;
                    std::thread::sleep(delay);
                    continue;
                }
                Ok((status, _, body)) => error(Some(status), describe(status, &body)),
                Err(cause) => error(None, format!("{:#}", anyhow::Error::new(cause.without_url()))),
            };
            if retries == RETRIES_MAX || failure.status.is_some_and(|status| !status.is_server_error()) {
                return Err(failure);
            }
            std::thread::sleep(Duration::from_secs(1 << retries));
            retries += 1;
        }
    }

    async fn send(&self, method: Method, url: Url) -> reqwest::Result<(StatusCode, HeaderMap, String)> {
        let request = match method {
            Method::GET => self.client.get(url),
            _ => self.client.request(method, url).json(&serde_json::Map::new()),
        };
        let response = request.send().await?;
        Ok((response.status(), response.headers().clone(), response.text().await?))
    }
}

pub(super) fn is_not_found(error: &anyhow::Error) -> bool {
    let status = error.downcast_ref::<ApiError>().and_then(|error| error.status);
    matches!(status, Some(StatusCode::NOT_FOUND | StatusCode::GONE))
}

fn describe(status: StatusCode, body: &str) -> String {
    let excerpt: String = body.chars().filter(|c| !c.is_control()).take(200).collect();
    match status.as_u16() {
        300..=399 => format!("{status}; the token is not sent to another host, so pass the help desk's final URL"),
        401 | 403 => format!("{status} {excerpt}; check KAIWA_IMPORT_TOKEN and its permissions"),
        _ => format!("{status} {excerpt}"),
    }
}

/// Reads `Retry-After` (seconds), or else Intercom's `X-RateLimit-Reset` (a Unix time).
pub(super) fn rate_limit_delay(headers: &HeaderMap, now_s: i64) -> Duration {
    let number = |name: &str| headers.get(name)?.to_str().ok()?.parse::<i64>().ok();
    let seconds = number("retry-after").or_else(|| Some(number("x-ratelimit-reset")?.saturating_sub(now_s)));
    Duration::from_secs(seconds.unwrap_or(10).clamp(1, 600).unsigned_abs())
}

/// The elements of a paginated list. It ends after the first error.
pub(super) struct List<'a> {
    api: &'a Api,
    url: Option<Result<Url>>,
    pointer: String,
    next: fn(&Value) -> Next,
    pages: u64,
    /// The first ID on the previous page, which reveals a server that ignores pagination.
    first_id: Option<Value>,
    elements: std::vec::IntoIter<Value>,
}

impl List<'_> {
    /// Reads the whole list.
    pub(super) fn parse<T: DeserializeOwned>(self) -> Result<Vec<T>> {
        self.map(|element| json::parse(element?)).collect()
    }

    fn fetch(&mut self, mut url: Url) -> Result<()> {
        let mut page = self.api.request(Method::GET, &url)?;
        let next = (self.next)(&page);
        let Some(Value::Array(elements)) = page.pointer_mut(&self.pointer).map(Value::take) else {
            bail!(
                "GET {url}: the response has no list at `{}`; check the URL and --from",
                self.pointer
            );
        };
        let first_id = elements.first().and_then(|first| first.get("id")).cloned();
        let is_repeat = first_id.is_some() && first_id == self.first_id;
        let is_empty = elements.is_empty();
        (self.first_id, self.elements) = (first_id, elements.into_iter());
        self.pages += 1;
        match next {
            Next::End => return Ok(()),
            Next::Number if is_empty => return Ok(()),
            _ if is_repeat => bail!("GET {url}: the server returned the previous page again"),
            Next::Number => set_parameter(&mut url, "page", &(self.pages + 1).to_string()),
            Next::Cursor(name, value) => set_parameter(&mut url, name, &value),
            Next::Link(link) => url.set_query(link.split_once('?').map(|(_, query)| query)),
        }
        self.url = Some(Ok(url));
        Ok(())
    }
}

impl Iterator for List<'_> {
    type Item = Result<Value>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(element) = self.elements.next() {
                return Some(Ok(element));
            }
            if let Err(error) = self.url.take()?.and_then(|url| self.fetch(url)) {
                return Some(Err(error));
            }
        }
    }
}

fn set_parameter(url: &mut Url, name: &str, value: &str) {
    let others: Vec<_> = url.query_pairs().into_owned().filter(|(key, _)| key != name).collect();
    url.query_pairs_mut()
        .clear()
        .extend_pairs(others)
        .append_pair(name, value);
}
