//! Calls of WeChat's API: access tokens and error codes.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use http::Method;
use serde_json::json;
use tokio::sync::Mutex;

use super::{MEDIA_MAX_BYTES, TITLE};
use crate::json::Lenient;
use crate::transport::{self, Request, Response, Transport};
use crate::{Failure, Settings, SettingsError};

const TOKEN_LIFETIME_MAX_SECONDS: u64 = 7_200;
/// WeChat issues the next token during the last five minutes of the current one.
const TOKEN_MARGIN_SECONDS: u64 = 240;

pub(super) struct Api {
    pub(super) transport: Arc<dyn Transport>,
    pub(super) app_id: String,
    app_secret: String,
    api_url: String,
    token: Mutex<Option<AccessToken>>,
}

pub(super) struct AccessToken {
    value: String,
    renew_at: Instant,
}

impl Api {
    pub(super) fn new(settings: &Settings, transport: Arc<dyn Transport>) -> Result<Self, SettingsError> {
        Ok(Self {
            transport,
            app_id: settings.required("app_id")?,
            app_secret: settings.required("app_secret")?,
            api_url: settings.api_url("https://api.weixin.qq.com")?,
            token: Mutex::default(),
        })
    }

    pub(super) fn url(&self, path: &str) -> String {
        format!("{}/cgi-bin/{path}", self.api_url)
    }

    /// Sends a request with an access token, and repeats it once if WeChat rejects the token. A `GET` is a download.
    pub(super) async fn call(&self, request: Request) -> Result<Response, Failure> {
        let mut rejected = None;
        loop {
            let token = self.token(rejected.as_deref()).await?;
            let request = request.clone().query(&[("access_token", &token)]);
            let response = match request.method {
                Method::GET => transport::fetch(&*self.transport, request, MEDIA_MAX_BYTES).await?,
                _ => self.transport.send(request).await?,
            };
            if rejected.is_some() || !matches!(response.json()["errcode"].as_i64(), Some(40001 | 40014 | 42001)) {
                return outcome(response);
            }
            rejected = Some(token);
        }
    }

    async fn token(&self, rejected: Option<&str>) -> Result<String, Failure> {
        let mut cached = self.token.lock().await;
        let is_usable = |token: &&AccessToken| Instant::now() < token.renew_at && Some(&*token.value) != rejected;
        match cached.as_ref().filter(is_usable) {
            Some(token) => Ok(token.value.clone()),
            None => Ok(cached.insert(self.request_token().await?).value.clone()),
        }
    }

    /// Asks for the account's current token. Unlike `/cgi-bin/token`, `stable_token` without `force_refresh` does not
    /// invalidate the token that other nodes hold.
    pub(super) async fn request_token(&self) -> Result<AccessToken, Failure> {
        let body = json!({ "grant_type": "client_credential", "appid": self.app_id, "secret": self.app_secret });
        let response = self
            .transport
            .send(Request::post(self.url("stable_token")).json(&body))
            .await;
        let body = match response.and_then(outcome) {
            Ok(response) => response.json(),
            // The refusal has nothing to do with the message that needed the token.
            Err(Failure::Permanent(reason)) => return Err(Failure::Account(reason)),
            Err(failure) => return Err(failure.repeatable()),
        };
        let lifetime = body["expires_in"]
            .integer()
            .unwrap_or(0)
            .min(TOKEN_LIFETIME_MAX_SECONDS);
        Ok(AccessToken {
            value: (body["access_token"].text()).ok_or_else(|| Failure::retry("WeChat returned no access token"))?,
            renew_at: Instant::now() + Duration::from_secs(lifetime.saturating_sub(TOKEN_MARGIN_SECONDS)),
        })
    }
}

/// Returns a successful response. WeChat reports errors with HTTP 200 and a nonzero `errcode`, also instead of a file.
fn outcome(response: Response) -> Result<Response, Failure> {
    if !response.is_success() {
        return Err(response.failure(TITLE, None));
    }
    let body = response.json();
    let explanation = body["errmsg"].as_str().unwrap_or_default();
    Err(match body["errcode"].as_i64() {
        None | Some(0) => return Ok(response),
        Some(-1) => Failure::retry("WeChat is busy"),
        Some(40014 | 42001) => Failure::retry("WeChat rejected a new access token"),
        Some(45011) => Failure::Retry {
            reason: "WeChat's limit of requests per minute was reached".to_owned(),
            after_ms: 60_000,
        },
        Some(40001 | 40013 | 40125 | 40243) => {
            Failure::account("WeChat rejected the AppID or AppSecret; enter new ones in the channel's settings")
        }
        Some(40164 | 61004) => {
            let address = explanation
                .split([' ', ','])
                .find_map(|word| word.parse::<IpAddr>().ok());
            let address = address.map(|address| format!(" {address}")).unwrap_or_default();
            Failure::Account(format!(
                "WeChat refused the IP address{address}; add the public address of every node to the account's IP allowlist"
            ))
        }
        Some(89503 | 89506 | 89507) => {
            Failure::account("the WeChat account's administrator must approve this IP address in WeChat")
        }
        Some(45009) => {
            Failure::account("the WeChat account's daily API quota is used up; reset it in WeChat's console")
        }
        Some(48001 | 48004 | 50002) => {
            Failure::account("the WeChat account may not use this API; check that it is verified and not restricted")
        }
        Some(40003) => Failure::permanent("WeChat does not know this customer"),
        Some(40007) => Failure::permanent("WeChat no longer has the file"),
        Some(43004) => Failure::permanent("the customer does not follow the WeChat account"),
        Some(45015) => Failure::permanent("WeChat's reply window has closed, or the customer unfollowed the account"),
        Some(45047) => Failure::permanent("WeChat accepts no more replies until the customer writes again"),
        Some(48002) => Failure::permanent("the customer has turned off messages from the WeChat account"),
        Some(code) => response.failure(TITLE, Some(&format!("error {code}: {explanation}"))),
    })
}
