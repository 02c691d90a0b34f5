//! Calls of X's API: authorization and errors.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use oauth1_request::{Builder, HMAC_SHA1, HmacSha1, ParameterList, Token};
use serde_json::Value;

use super::TITLE;
use crate::json::Lenient;
use crate::transport::{Request, Response, Transport};
use crate::{Failure, Settings, SettingsError};

/// The prefixes of the headers that describe each rate limit.
const RATE_LIMITS: [&str; 3] = ["x-rate-limit", "x-user-limit-24hour", "x-app-limit-24hour"];

pub(super) struct Api {
    pub(super) transport: Arc<dyn Transport>,
    pub(super) api_url: String,
    version: String,
    token: Token,
}

impl Api {
    pub(super) fn new(settings: &Settings, transport: Arc<dyn Transport>) -> Result<Self, SettingsError> {
        Ok(Self {
            transport,
            version: settings.api_version()?,
            api_url: settings.api_url("https://api.x.com")?,
            token: Token::from_parts(
                settings.required("api_key")?,
                settings.required("api_secret")?,
                settings.required("access_token")?,
                settings.required("access_token_secret")?,
            ),
        })
    }

    pub(super) fn consumer_secret(&self) -> &str {
        self.token.client.secret()
    }

    pub(super) fn url(&self, path: &str) -> String {
        format!("{}/{}/{path}", self.api_url, self.version)
    }

    pub(super) fn authorize(&self, request: Request) -> Request {
        sign(Builder::with_token(self.token.as_ref(), HMAC_SHA1), request)
    }

    /// Sends a request on behalf of the account, and returns the response's `data`.
    pub(super) async fn call(&self, request: Request) -> Result<Value, Failure> {
        Ok(self.send(self.authorize(request)).await?["data"].take())
    }

    /// Sends a request that already has credentials, and returns the response's body.
    pub(super) async fn send(&self, request: Request) -> Result<Value, Failure> {
        let response = self.transport.send(request).await?;
        let body = response.json();
        if response.is_success() && (body.get("data").is_some() || body["errors"].list().is_empty()) {
            return Ok(body);
        }
        Err(failure(
            &response,
            jiff::Timestamp::now().as_millisecond().unsigned_abs(),
        ))
    }

    /// Returns the app's bearer token. X returns the existing token if there is one.
    pub(super) async fn app_token(&self) -> Result<String, Failure> {
        let credentials = BASE64.encode(format!("{}:{}", self.token.client.identifier(), self.consumer_secret()));
        let request = Request::post(format!("{}/oauth2/token", self.api_url))
            .header("authorization", format!("Basic {credentials}"))
            .form(&[("grant_type", "client_credentials")]);
        let token = self.send(request).await?["access_token"].text();
        token.ok_or_else(|| Failure::retry("X returned no bearer token"))
    }
}

/// Adds an OAuth 1.0a signature. It covers the query, but not a JSON or multipart body.
pub(super) fn sign(mut builder: Builder<'_, HmacSha1, &str>, request: Request) -> Request {
    let (url, query) = request.url.split_once('?').unwrap_or((&request.url, ""));
    let parameters: ParameterList<_, _> = form_urlencoded::parse(query.as_bytes()).collect();
    let authorization = builder
        .version(true)
        .authorize(request.method.as_str(), url, &parameters);
    request.header("authorization", authorization)
}

pub(super) fn failure(response: &Response, now_ms: u64) -> Failure {
    let body = response.json();
    let first = &body["errors"][0];
    let explanation = [&first["message"], &first["detail"], &body["detail"]]
        .into_iter()
        .find_map(Value::as_str);
    let problem = body["type"].as_str().or(first["type"].as_str()).unwrap_or_default();
    match (response.status, problem.rsplit('/').next().unwrap_or_default()) {
        (402, _) | (_, "usage-capped") => {
            Failure::account("the X app has used up its credits or its usage cap; add credits in the Developer Console")
        }
        (_, "oauth1-permissions" | "client-forbidden" | "unsupported-authentication") => Failure::Account(
            "the X app may not use this API; give it the Direct Messages permission, then regenerate the access token"
                .to_owned(),
        ),
        (429, _) => Failure::Retry {
            reason: "X's rate limit was reached".to_owned(),
            after_ms: reset_ms(response).saturating_sub(now_ms).max(response.retry_after_ms()),
        },
        _ => response.failure(TITLE, explanation),
    }
}

/// Returns the time at which the last of the exhausted rate limits resets, in Unix milliseconds, or 0.
fn reset_ms(response: &Response) -> u64 {
    let number = |limit: &str, name: &str| response.header(&format!("{limit}-{name}"))?.parse::<u64>().ok();
    let exhausted = RATE_LIMITS
        .iter()
        .filter(|limit| number(limit, "remaining").unwrap_or(0) == 0);
    let seconds = exhausted.filter_map(|limit| number(limit, "reset")).max();
    seconds.unwrap_or(0).saturating_mul(1_000)
}
