//! Firebase Cloud Messaging (FCM): the HTTP v1 API, with the OAuth 2.0 grant for service accounts (RFC 7523).

use std::time::{Duration, Instant};

use jsonwebtoken::{Algorithm, EncodingKey, Header, encode};
use policy::resources::FcmSettings;
use protocol::token::unix_now_s;
use reqwest::Method;
use runtime::egress::Egress;
use runtime::http_client::HttpResponse;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::notification::{Notification, TTL_S};
use super::request::{self, base_url, check_destination, describe, error_code, secret};
use crate::Account;
use crate::channel::SendResult;

const SCOPE: &str = "https://www.googleapis.com/auth/firebase.messaging";
/// The audience of an assertion. Google expects it even from old key files that name another token endpoint.
const AUDIENCE: &str = "https://oauth2.googleapis.com/token";
/// The longest lifetime of an assertion and of an access token, in seconds.
const TOKEN_TTL_S: u64 = 3_600;
/// How long a failure to get an access token is reused, so that waiting notifications do not each repeat the request.
const TOKEN_FAILURE_TTL: Duration = Duration::from_secs(2);
/// The delay that Google asks for after HTTP 429 without `Retry-After`.
const QUOTA_DELAY_MS: u64 = 60_000;
const INSTALLATION_ID_LENGTH: usize = 22;

/// The fields of a service account's key file.
#[derive(Deserialize)]
struct ServiceAccount {
    project_id: String,
    private_key_id: Option<String>,
    private_key: String,
    client_email: String,
    token_uri: String,
}

struct CachedToken {
    result: Result<String, SendResult>,
    until: Instant,
}

pub(super) struct Fcm {
    credentials: ServiceAccount,
    key: EncodingKey,
    url: String,
    android_channel: Option<String>,
    token: Mutex<Option<CachedToken>>,
    egress: Egress,
}

impl Fcm {
    /// Fails if the key file is missing or malformed, or may not be used with the servers.
    pub(super) fn new(settings: &FcmSettings, account: &Account) -> Result<Self, String> {
        // The parsers' own errors could quote the secret.
        let invalid = "the FCM service account is invalid: use its JSON key file, and not `google-services.json`";
        let name = &settings.service_account;
        let credentials: ServiceAccount = serde_json::from_str(secret(account, name)?).map_err(|_| invalid)?;
        let key = EncodingKey::from_rsa_pem(credentials.private_key.as_bytes()).map_err(|_| invalid)?;
        let server = base_url(settings.api_url.as_deref(), "https://fcm.googleapis.com");
        let url = format!("{server}/v1/projects/{}/messages:send", credentials.project_id);
        check_destination(account, name, &url)?;
        check_destination(account, name, &credentials.token_uri)?;
        Ok(Self {
            credentials,
            key,
            url,
            android_channel: settings.android_channel.clone(),
            token: Mutex::new(None),
            egress: account.egress.clone(),
        })
    }

    pub(super) async fn send(&self, device: &str, notification: &Notification<'_>) -> Result<(), SendResult> {
        let body = self.body(device, notification);
        let token = self.access_token(None).await?;
        let mut response = self.post(&token, &body).await?;
        if response.status == 401 && code_of(&response) != "THIRD_PARTY_AUTH_ERROR" {
            let renewed = self.access_token(Some(&token)).await?;
            response = self.post(&renewed, &body).await?;
        }
        match response.status {
            200 => Ok(()),
            _ => Err(classify(&response)),
        }
    }

    async fn post(&self, token: &str, body: &Value) -> Result<HttpResponse, SendResult> {
        let post = self.egress.request(Method::POST, &self.url);
        request::send("FCM", post.map(|post| post.bearer_auth(token).json(body))).await
    }

    fn body(&self, device: &str, notification: &Notification<'_>) -> Value {
        let conversation = &notification.conversation;
        let mut android = json!({ "tag": conversation, "sound": "default" });
        if let Some(channel) = &self.android_channel {
            android["channel_id"] = json!(channel);
        }
        // Google has deprecated registration tokens, which are much longer, in favor of installation IDs.
        let target = if device.len() == INSTALLATION_ID_LENGTH {
            "fid"
        } else {
            "token"
        };
        json!({ "message": {
            target: device,
            "notification": { "title": notification.title, "body": notification.body },
            "data": { "kaiwa_conversation": conversation },
            "android": { "priority": "high", "ttl": format!("{TTL_S}s"), "notification": android },
            // iOS apps can use FCM too.
            "apns": {
                "headers": { "apns-collapse-id": conversation, "apns-expiration": (unix_now_s() + TTL_S).to_string() },
                "payload": { "aps": { "sound": "default", "thread-id": conversation } },
            },
        }})
    }

    /// Returns the cached access token, or a new one if that is about to expire or is the one that FCM has `rejected`.
    async fn access_token(&self, rejected: Option<&str>) -> Result<String, SendResult> {
        let mut cached = self.token.lock().await;
        if let Some(CachedToken { result, until }) = &*cached
            && Instant::now() < *until
            && !result.as_ref().is_ok_and(|token| Some(token.as_str()) == rejected)
        {
            return result.clone();
        }
        let (result, usable_for) = match self.request_token().await {
            Ok((token, lifetime)) => (Ok(token), lifetime * 9 / 10),
            Err(failure) => (Err(failure), TOKEN_FAILURE_TTL),
        };
        *cached = Some(CachedToken {
            result: result.clone(),
            until: Instant::now() + usable_for,
        });
        result
    }

    /// Returns a new access token and its lifetime.
    async fn request_token(&self) -> Result<(String, Duration), SendResult> {
        let now_s = unix_now_s();
        let mut header = Header::new(Algorithm::RS256);
        header.kid.clone_from(&self.credentials.private_key_id);
        let claims = json!({
            "iss": self.credentials.client_email,
            "scope": SCOPE,
            "aud": AUDIENCE,
            "iat": now_s,
            "exp": now_s + TOKEN_TTL_S,
        });
        let assertion = encode(&header, &claims, &self.key).map_err(|_| {
            SendResult::AccountError("the private key of the FCM service account is invalid".to_owned())
        })?;
        let form = [
            ("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer"),
            ("assertion", assertion.as_str()),
        ];
        let post = self.egress.request(Method::POST, &self.credentials.token_uri);
        let response = request::send("Google's token service", post.map(|post| post.form(&form))).await?;
        let detail = describe(response.status, error_code(&response.body["error"]).unwrap_or_default());
        match (response.status, response.body["access_token"].as_str()) {
            (200, Some(token)) => {
                let lifetime_s = response.body["expires_in"].as_u64().unwrap_or(TOKEN_TTL_S);
                Ok((token.to_owned(), Duration::from_secs(lifetime_s.min(TOKEN_TTL_S))))
            }
            (200 | 408 | 429 | 500..600, _) => Err(SendResult::Retry(
                format!("Google's token service is unavailable ({detail})"),
                response.retry_after_ms,
            )),
            _ => Err(SendResult::AccountError(format!(
                "Google rejected the FCM service account: check its key and the server's clock ({detail})"
            ))),
        }
    }
}

fn details(response: &HttpResponse) -> impl Iterator<Item = &Value> {
    response.body["error"]["details"].as_array().into_iter().flatten()
}

/// Returns FCM's own error code, or else the general one of Google's APIs.
fn code_of(response: &HttpResponse) -> &str {
    let own = details(response).find_map(|detail| error_code(&detail["errorCode"]));
    own.or(error_code(&response.body["error"]["status"]))
        .unwrap_or_default()
}

/// Returns whether `INVALID_ARGUMENT` refers to the device token. FCM uses the same code for a malformed message.
fn blames_token(response: &HttpResponse) -> bool {
    let mut violations = details(response)
        .filter_map(|detail| detail["fieldViolations"].as_array())
        .flatten();
    let message = response.body["error"]["message"].as_str().unwrap_or_default();
    message.contains("registration token")
        || violations.any(|violation| matches!(violation["field"].as_str(), Some("message.token" | "message.fid")))
}

/// Classifies an error response. The status alone never removes a device, because a wrong project also yields 404.
fn classify(response: &HttpResponse) -> SendResult {
    let code = code_of(response);
    let explain = |text: &str| format!("{text} ({})", describe(response.status, code));
    match (response.status, code) {
        (_, "UNREGISTERED") => SendResult::AddressGone(explain("the customer's app is no longer registered with FCM")),
        (_, "SENDER_ID_MISMATCH") => {
            SendResult::AddressGone(explain("the device token belongs to another Firebase project"))
        }
        (400, _) if blames_token(response) => SendResult::AddressGone(explain("FCM rejected the device token")),
        (_, "THIRD_PARTY_AUTH_ERROR") => {
            SendResult::AccountError(explain("the Firebase project has no valid APNs key for its iOS app"))
        }
        (401 | 403 | 404, _) => SendResult::AccountError(explain(
            "FCM denied access: check that its API is enabled and that the service account may send",
        )),
        (429, _) if response.retry_after_ms == 0 => SendResult::Retry(explain("FCM is busy"), QUOTA_DELAY_MS),
        (408 | 429 | 500..600, _) => SendResult::Retry(explain("FCM is busy or unavailable"), response.retry_after_ms),
        _ => SendResult::Rejected(explain("FCM rejected the notification")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result(status: u16, error: Value) -> SendResult {
        classify(&HttpResponse {
            status,
            retry_after_ms: 0,
            body: json!({ "error": error }),
        })
    }

    #[test]
    fn a_device_is_removed_only_if_the_error_is_about_it() {
        let invalid = |field: &str| result(400, json!({ "details": [{ "fieldViolations": [{ "field": field }] }] }));
        assert!(matches!(invalid("message.token"), SendResult::AddressGone(_)));
        assert!(matches!(invalid("message.android.ttl"), SendResult::Rejected(_)));
        let unregistered = json!({ "status": "NOT_FOUND", "details": [{ "errorCode": "UNREGISTERED" }] });
        assert!(matches!(result(404, unregistered), SendResult::AddressGone(_)));
        assert!(matches!(
            result(404, json!({ "status": "NOT_FOUND" })),
            SendResult::AccountError(_)
        ));
    }

    #[test]
    fn a_reason_quotes_nothing_but_a_code() {
        let expected = SendResult::Retry("FCM is busy (HTTP 429)".to_owned(), 60_000);
        assert_eq!(result(429, json!({ "status": "too many for device:1" })), expected);
    }
}
