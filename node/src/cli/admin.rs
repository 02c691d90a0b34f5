//! Calls to the admin API of a node.

use std::fmt;
use std::io::Write;
use std::time::{Duration, Instant};

use clap::Args;
use reqwest::{Method, StatusCode};
use serde::Deserialize;
use serde_json::Value;

use super::CliError;

/// Membership changes copy state; everything else is quick.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(600);
/// A backup may be large.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(24 * 3_600);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a call that may be repeated is repeated while the cluster has no leader.
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_INTERVAL: Duration = Duration::from_millis(300);

/// Which node is asked, and as whom.
#[derive(Clone, Debug, Args)]
pub(super) struct AdminArgs {
    /// Admin address of a node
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

/// The key of the admin API.
#[derive(Clone, Args)]
pub(super) struct KeyArg {
    /// Key of the admin API; in KAIWA_ADMIN_KEY it is not seen by others on this machine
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

/// What a node said instead of doing it.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ApiError {
    status: u16,
    code: String,
    detail: String,
    errors: Vec<FieldError>,
    /// When to ask again, if the same may then go well.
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
    /// The stable code.
    pub(crate) fn code(&self) -> &str {
        &self.code
    }

    /// When to ask again, if the same may then go well.
    pub(crate) fn retry_after(&self) -> Option<Duration> {
        self.retry_after
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "refused: {} ({}, {})", self.detail, self.code, self.status)?;
        for error in self.errors.iter().filter(|error| error.detail != self.detail) {
            write!(f, "\n  {}: {}", error.pointer, error.detail)?;
        }
        Ok(())
    }
}

/// A node's admin API.
pub(super) struct Admin {
    url: String,
    key: String,
    http: reqwest::Client,
}

impl Admin {
    pub(super) fn new(args: &AdminArgs) -> Result<Self, CliError> {
        let url = args.admin.trim_end_matches('/').to_owned();
        if !["http://", "https://"].iter().any(|scheme| url.starts_with(scheme)) {
            return Err(CliError::Usage(format!(
                "`{url}` is not an admin address: it is written http://host:port"
            )));
        }
        let Some(key) = args.key.key.clone().filter(|key| !key.is_empty()) else {
            return Err(CliError::Usage(
                "a key of the admin API is needed: set KAIWA_ADMIN_KEY, or give --key".to_owned(),
            ));
        };
        let http = reqwest::Client::builder()
            .timeout(REQUEST_TIMEOUT)
            .connect_timeout(CONNECT_TIMEOUT)
            .no_proxy()
            // The machine's certificates take longer to read than most calls.
            .tls_built_in_root_certs(url.starts_with("https://"))
            .build();
        Ok(Self {
            url,
            key,
            http: http.map_err(anyhow::Error::from)?,
        })
    }

    pub(super) fn url(&self) -> &str {
        &self.url
    }

    /// One call; `Null` for an answer without a body.
    pub(super) async fn call(&self, method: Method, path: &str, body: Option<&Value>) -> Result<Value, CliError> {
        self.call_as(method, path, body, None).await
    }

    /// The same; whatever is called so with one key (`<instance>-<number>`) is done once.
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
            .bearer_auth(&self.key);
        if let Some(body) = body {
            request = request.json(body);
        }
        if let Some(key) = key {
            request = request.header("idempotency-key", key);
        }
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
                CliError::Failed(anyhow::anyhow!("{} gave an answer that is not JSON: {error}", self.url))
            });
        }
        Err(CliError::Refused(ApiError {
            retry_after,
            ..refusal(status, &text)
        }))
    }

    /// Writes an answer of any length as it comes, and gives back where to.
    pub(super) async fn download<W: Write>(&self, path: &str, mut to: W) -> Result<W, CliError> {
        let request = self.http.get(format!("{}{path}", self.url)).bearer_auth(&self.key);
        let request = request.timeout(DOWNLOAD_TIMEOUT);
        let mut answer = request.send().await.map_err(|error| self.unreachable(&error))?;
        let status = answer.status();
        if !status.is_success() {
            let text = answer.text().await.map_err(|error| self.unreachable(&error))?;
            return Err(CliError::Refused(refusal(status, &text)));
        }
        while let Some(part) = answer.chunk().await.map_err(|error| self.unreachable(&error))? {
            to.write_all(&part).map_err(anyhow::Error::from)?;
        }
        Ok(to)
    }

    /// A call that changes nothing when it is repeated: repeated while there is no leader, or too much waits.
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
        // The innermost cause says most: `Connection refused`.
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

/// What a node answered, as this program knows it.
pub(super) fn read<T: serde::de::DeserializeOwned>(answer: Value) -> Result<T, CliError> {
    serde_json::from_value(answer)
        .map_err(|error| CliError::Failed(anyhow::anyhow!("the node speaks another version: {error}")))
}

fn refusal(status: StatusCode, text: &str) -> ApiError {
    let parsed: Option<ApiError> = serde_json::from_str(text).ok();
    let mut refusal = parsed
        .filter(|refusal| !refusal.code.is_empty())
        .unwrap_or_else(|| ApiError {
            code: "unexpected".to_owned(),
            detail: format!(
                "the answer is not one of kaiwa's: {:?}",
                text.chars().take(120).collect::<String>()
            ),
            ..ApiError::default()
        });
    refusal.status = status.as_u16();
    refusal
}
