//! An HTTP client for a node's admin API.

use std::fmt;
use std::io::Write;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::{Duration, Instant};

use clap::Args;
use reqwest::{Certificate, ClientBuilder, Method, StatusCode};
use runtime::config::NodeSettings;
use serde::Deserialize;
use serde_json::Value;

use super::CliError;

/// The timeout of an admin request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(600);
/// Stands in for no timeout, which a single request cannot specify.
const NO_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 3_600);
/// How long a streamed download, such as a backup, may receive nothing. Its total time is not limited.
const DOWNLOAD_IDLE_TIMEOUT: Duration = Duration::from_secs(300);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long an idempotent request is retried after temporary errors, for example during a leader election.
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_INTERVAL: Duration = Duration::from_millis(300);

/// The command-line options that specify the URL and key of a node's admin API.
#[derive(Clone, Debug, Args)]
pub(super) struct AdminArgs {
    /// URL of a node's admin API
    #[arg(
        long,
        value_name = "URL",
        env = "KAIWA_ADMIN_URL",
        default_value = "http://127.0.0.1:9000"
    )]
    pub admin: String,
    #[command(flatten)]
    pub key: KeyArg,
}

/// The option that supplies the admin API key. Its `Debug` output hides the key.
#[derive(Clone, Args)]
pub(super) struct KeyArg {
    /// Admin API key. Prefer the environment variable, because other users of the machine can see command-line
    /// arguments
    #[arg(long, value_name = "KEY", env = "KAIWA_ADMIN_KEY", hide_env_values = true)]
    pub key: Option<String>,
}

impl fmt::Debug for KeyArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.key.is_some() {
            "KeyArg(redacted)"
        } else {
            "KeyArg(none)"
        })
    }
}

/// An error response from the admin API.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ApiError {
    pub(super) status: u16,
    pub(super) code: String,
    detail: String,
    errors: Vec<FieldError>,
    /// The delay from the `Retry-After` header, if the response had one.
    #[serde(skip)]
    retry_after: Option<Duration>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct FieldError {
    pointer: String,
    detail: String,
}

impl ApiError {
    /// Returns the stable error code, such as `unknown_tenant`.
    pub(crate) fn code(&self) -> &str {
        &self.code
    }

    /// Returns how long to wait before retrying, or `None` if the response had no `Retry-After` header.
    pub(crate) fn retry_after(&self) -> Option<Duration> {
        self.retry_after
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "request failed: {} ({}, {})", self.detail, self.code, self.status)?;
        for error in self.errors.iter().filter(|error| error.detail != self.detail) {
            write!(f, "\n  {}: {}", error.pointer, error.detail)?;
        }
        Ok(())
    }
}

/// A client for one node's admin API.
pub(super) struct Admin {
    url: String,
    key: String,
    http: reqwest::Client,
    timeout: Duration,
}

impl Admin {
    pub(super) fn new(args: &AdminArgs) -> Result<Self, CliError> {
        let url = args.admin.trim_end_matches('/').to_owned();
        if !["http://", "https://"].iter().any(|scheme| url.starts_with(scheme)) {
            return Err(CliError::Usage(format!(
                "invalid admin URL `{url}`: expected http://host:port or https://host:port"
            )));
        }
        let Some(key) = args.key.key.clone().filter(|key| !key.is_empty()) else {
            return Err(CliError::Usage(
                "an admin API key is required: set KAIWA_ADMIN_KEY or pass --key".to_owned(),
            ));
        };
        let http = private_authorities()?
            .into_iter()
            .fold(reqwest::Client::builder(), ClientBuilder::add_root_certificate)
            .timeout(REQUEST_TIMEOUT)
            .connect_timeout(CONNECT_TIMEOUT)
            .no_proxy()
            // Loading the system's root certificates takes longer than most requests, so skip it for plain HTTP.
            .tls_built_in_root_certs(url.starts_with("https://"))
            .build();
        Ok(Self {
            url,
            key,
            http: http.map_err(anyhow::Error::from)?,
            timeout: REQUEST_TIMEOUT,
        })
    }

    /// Lets requests take any time, for operations that the server ends when they make no progress.
    pub(super) fn without_timeout(mut self) -> Self {
        self.timeout = NO_TIMEOUT;
        self
    }

    /// Limits the time of each request.
    pub(super) fn with_timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Sends one `GET` request and deserializes the response.
    pub(super) async fn get<T: serde::de::DeserializeOwned>(&self, path: &str) -> Result<T, CliError> {
        read(self.call(Method::GET, path, None).await?)
    }

    pub(super) fn url(&self) -> &str {
        &self.url
    }

    /// Sends one request and returns the JSON response, or `Null` if the response has no body.
    pub(super) async fn call(&self, method: Method, path: &str, body: Option<&Value>) -> Result<Value, CliError> {
        self.call_as(method, path, body, None).await
    }

    /// Sends one request like [`Self::call`], with an optional idempotency key. The
    /// cluster executes requests with the same key only once.
    pub(super) async fn call_as(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
        key: Option<&str>,
    ) -> Result<Value, CliError> {
        let mut request = self
            .http
            .request(method, format!("{}{path}", self.url))
            .timeout(self.timeout)
            .bearer_auth(&self.key);
        if let Some(body) = body {
            request = request.json(body);
        }
        if let Some(key) = key {
            request = request.header("idempotency-key", key);
        }
        self.send(request).await
    }

    /// Sends one `POST` request with a body that is not JSON, and returns the JSON response.
    pub(super) async fn post(&self, path: &str, media_type: &str, body: Vec<u8>) -> Result<Value, CliError> {
        let request = self.http.post(format!("{}{path}", self.url)).bearer_auth(&self.key);
        self.send(request.header("content-type", media_type).body(body)).await
    }

    async fn send(&self, request: reqwest::RequestBuilder) -> Result<Value, CliError> {
        let answer = request.send().await.map_err(|error| self.unreachable(&error))?;
        let status = answer.status();
        let retry_after = answer.headers().get("retry-after");
        let retry_after = retry_after.and_then(|value| value.to_str().ok()?.parse().ok().map(Duration::from_secs));
        let text = answer.text().await.map_err(|error| self.unreachable(&error))?;
        if status.is_success() {
            if text.is_empty() {
                return Ok(Value::Null);
            }
            return serde_json::from_str(&text).map_err(|error| {
                CliError::Failed(anyhow::anyhow!(
                    "the response from {} is not valid JSON: {error}",
                    self.url
                ))
            });
        }
        Err(CliError::Refused(ApiError {
            retry_after,
            ..refusal(status, &text)
        }))
    }

    /// Streams the response to a GET request into the writer `to`, and returns the writer.
    pub(super) async fn download<W: Write>(&self, path: &str, mut to: W) -> Result<W, CliError> {
        let request = self.http.get(format!("{}{path}", self.url)).bearer_auth(&self.key);
        // A request can override the client's timeout, but cannot remove it.
        let request = request.timeout(Duration::from_secs(u32::MAX.into()));
        let mut answer = self.unless_idle(request.send()).await?;
        let status = answer.status();
        if !status.is_success() {
            let text = answer.text().await.map_err(|error| self.unreachable(&error))?;
            return Err(CliError::Refused(refusal(status, &text)));
        }
        while let Some(part) = self.unless_idle(answer.chunk()).await? {
            to.write_all(&part).map_err(anyhow::Error::from)?;
        }
        Ok(to)
    }

    async fn unless_idle<T>(&self, step: impl Future<Output = reqwest::Result<T>>) -> Result<T, CliError> {
        match tokio::time::timeout(DOWNLOAD_IDLE_TIMEOUT, step).await {
            Ok(result) => result.map_err(|error| self.unreachable(&error)),
            Err(_) => Err(CliError::Unreachable {
                url: self.url.clone(),
                reason: format!("it sent nothing for {} s", DOWNLOAD_IDLE_TIMEOUT.as_secs()),
            }),
        }
    }

    /// Sends an idempotent request, and retries it on status 429, 503 or 504 until [`RETRY_TIMEOUT`] has passed.
    pub(super) async fn call_until_done(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Value, CliError> {
        let end = Instant::now() + RETRY_TIMEOUT;
        loop {
            let refused = match self.call(method.clone(), path, body).await {
                Err(CliError::Refused(refused)) => refused,
                other => return other,
            };
            let passing = matches!(refused.status, 429 | 503 | 504);
            if !passing || Instant::now() > end {
                return Err(CliError::Refused(refused));
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    fn unreachable(&self, error: &reqwest::Error) -> CliError {
        // The root cause, such as `Connection refused`, is the most informative.
        let mut cause: &dyn std::error::Error = error;
        while let Some(inner) = cause.source() {
            cause = inner;
        }
        CliError::Unreachable {
            url: self.url.clone(),
            reason: cause.to_string(),
        }
    }
}

/// Returns the URL of the admin API of a node that is configured like `node`, and runs on `host`.
pub(super) fn url_on(node: &NodeSettings, host: &str) -> String {
    let scheme = if node.admin_tls { "https" } else { "http" };
    format!("{scheme}://{host}:{}", node.admin_listen.port())
}

/// Returns the URL at which a process on the same machine reaches the admin API of `node`.
pub(super) fn local_url(node: &NodeSettings) -> String {
    let mut address = node.admin_listen;
    let address = match address.ip() {
        // A certificate names the host as other machines know it.
        ip if node.admin_tls && !ip.is_loopback() => node.cluster_advertise.to_string(),
        ip => {
            match ip {
                IpAddr::V4(Ipv4Addr::UNSPECIFIED) => address.set_ip(Ipv4Addr::LOCALHOST.into()),
                IpAddr::V6(Ipv6Addr::UNSPECIFIED) => address.set_ip(Ipv6Addr::LOCALHOST.into()),
                _ => {}
            }
            address.to_string()
        }
    };
    url_on(
        node,
        address.rsplit_once(':').map_or(address.as_str(), |(host, _)| host),
    )
}

/// Returns the certificates in the PEM file that `KAIWA_ADMIN_CA` names, which are trusted beside the system's.
fn private_authorities() -> Result<Vec<Certificate>, CliError> {
    let Some(file) = std::env::var_os("KAIWA_ADMIN_CA").filter(|file| !file.is_empty()) else {
        return Ok(Vec::new());
    };
    let invalid = |why: String| CliError::Usage(format!("cannot use KAIWA_ADMIN_CA ({}): {why}", file.display()));
    let pem = std::fs::read(&file).map_err(|error| invalid(error.to_string()))?;
    let certificates = Certificate::from_pem_bundle(&pem).map_err(|error| invalid(error.to_string()))?;
    match certificates.is_empty() {
        true => Err(invalid("the file has no PEM certificate".to_owned())),
        false => Ok(certificates),
    }
}

/// Deserializes an admin API response into `T`. A failure is reported as a probable version mismatch.
pub(super) fn read<T: serde::de::DeserializeOwned>(answer: Value) -> Result<T, CliError> {
    serde_json::from_value(answer).map_err(|error| {
        CliError::Failed(anyhow::anyhow!(
            "cannot parse the node's response; the node may run a different kaiwa version: {error}"
        ))
    })
}

fn refusal(status: StatusCode, text: &str) -> ApiError {
    let parsed: Option<ApiError> = serde_json::from_str(text).ok();
    let mut refusal = parsed
        .filter(|refusal| !refusal.code.is_empty())
        .unwrap_or_else(|| ApiError {
            code: "unexpected".to_owned(),
            detail: format!(
                "the response is not a kaiwa API error: {:?}",
                text.chars().take(120).collect::<String>()
            ),
            ..ApiError::default()
        });
    refusal.status = status.as_u16();
    refusal
}
