//! The Apple Push Notification service (APNs), with token authentication over HTTP/2.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jsonwebtoken::{Algorithm, EncodingKey, Header, encode};
use parking_lot::Mutex;
use policy::resources::ApnsSettings;
use protocol::token::unix_now_s;
use reqwest::Method;
use runtime::egress::Http2Client;
use serde_json::json;
use web_push_native::p256::SecretKey;
use web_push_native::p256::pkcs8::DecodePrivateKey;

use super::notification::{Notification, TTL_S};
use super::request::{self, base_url, check_destination, describe, error_code, secret};
use crate::Account;
use crate::channel::SendResult;

/// The age at which a provider token is replaced, in seconds. Apple requires between 20 and 60 minutes.
const TOKEN_RENEWAL_S: u64 = 30 * 60;

pub(super) struct Apns {
    tokens: ProviderTokens,
    bundle_id: String,
    production_url: String,
    /// An error if the key's secret is restricted to production.
    sandbox_url: Result<String, String>,
    /// Apple binds a connection to the first team and key that use it, so accounts cannot share one.
    client: Http2Client,
}

impl Apns {
    /// Fails if the key is missing or malformed, or may not be used with the production server.
    pub(super) fn new(settings: &ApnsSettings, account: &Account) -> Result<Self, String> {
        let production_url = base_url(settings.api_url.as_deref(), "https://api.push.apple.com");
        let sandbox_url = base_url(settings.sandbox_url.as_deref(), "https://api.sandbox.push.apple.com");
        check_destination(account, &settings.key, &production_url)?;
        Ok(Self {
            tokens: ProviderTokens::new(secret(account, &settings.key)?, &settings.key_id, &settings.team_id)?,
            bundle_id: settings.bundle_id.clone(),
            production_url,
            sandbox_url: check_destination(account, &settings.key, &sandbox_url).map(|()| sandbox_url),
            client: account.egress.http2_client(),
        })
    }

    /// Sends a notification. `device` is hexadecimal, which was checked when it was registered.
    pub(super) async fn send(
        &self,
        device: &str,
        sandbox: bool,
        notification: &Notification<'_>,
    ) -> Result<(), SendResult> {
        let server = match sandbox {
            true => self.sandbox_url.clone().map_err(SendResult::AddressGone)?,
            false => self.production_url.clone(),
        };
        let now_s = unix_now_s();
        let token = self.tokens.get(now_s).map_err(SendResult::AccountError)?;
        let payload = json!({
            "aps": {
                "alert": { "title": notification.title, "body": notification.body },
                "sound": "default",
                "thread-id": notification.conversation,
            },
            "kaiwa_conversation": notification.conversation,
        });
        let post = self
            .client
            .request(Method::POST, &format!("{server}/3/device/{device}"));
        let post = post.map(|post| {
            post.header("authorization", format!("bearer {token}"))
                .header("apns-topic", self.bundle_id.as_str())
                .header("apns-push-type", "alert")
                .header("apns-priority", "10")
                .header("apns-expiration", (now_s + TTL_S).to_string())
                .header("apns-collapse-id", notification.conversation.as_str())
                .json(&payload)
        });
        let response = request::send("APNs", post).await?;
        match response.status {
            200 => Ok(()),
            status => Err(classify(
                status,
                error_code(&response.body["reason"]).unwrap_or_default(),
                sandbox,
            )),
        }
    }
}

/// Classifies an error response. What a customer can cause by registering a wrong device is never an account error.
fn classify(status: u16, reason: &str, sandbox: bool) -> SendResult {
    let explain = |text: &str| format!("{text} ({})", describe(status, reason));
    match (status, reason) {
        (410, _) => SendResult::AddressGone(explain("the customer's app is no longer registered with APNs")),
        (_, "BadDeviceToken") => SendResult::AddressGone(explain(
            "the device token is invalid, or belongs to the other APNs environment",
        )),
        (_, "DeviceTokenNotForTopic") => {
            SendResult::AddressGone(explain("the device token belongs to an app with another bundle ID"))
        }
        (403, _) if sandbox => SendResult::AddressGone(explain("the APNs sandbox does not accept the signing key")),
        (_, "ExpiredProviderToken") => SendResult::AccountError(explain(
            "APNs rejected a current token as expired: check the server's clock",
        )),
        (408 | 429 | 500..600, _) | (_, "IdleTimeout") => SendResult::Retry(explain("APNs is busy or unavailable"), 0),
        (403, _) => SendResult::AccountError(explain(
            "APNs rejected the credentials: check the signing key, the key ID and the team ID",
        )),
        (_, "BadTopic" | "MissingTopic" | "TopicDisallowed") => {
            SendResult::AccountError(explain("APNs rejected the bundle ID"))
        }
        _ => SendResult::Rejected(explain("APNs rejected the notification")),
    }
}

/// Signs and caches the JSON Web Tokens that authenticate requests.
struct ProviderTokens {
    key: EncodingKey,
    key_id: String,
    team_id: String,
    /// The current token and its time of issue in Unix seconds.
    current: Mutex<Option<(String, u64)>>,
}

impl ProviderTokens {
    fn new(p8: &str, key_id: &str, team_id: &str) -> Result<Self, String> {
        // PEM parsers require line breaks, which a key often loses on its way through an environment variable.
        let encoded: String = p8.split("-----").nth(2).unwrap_or(p8).split_whitespace().collect();
        let der = STANDARD.decode(encoded).ok();
        let der = der.filter(|der| SecretKey::from_pkcs8_der(der).is_ok());
        let der = der.ok_or("the APNs signing key is invalid: use the contents of the `.p8` file from Apple")?;
        Ok(Self {
            key: EncodingKey::from_ec_der(&der),
            key_id: key_id.to_owned(),
            team_id: team_id.to_owned(),
            current: Mutex::new(None),
        })
    }

    fn get(&self, now_s: u64) -> Result<String, String> {
        let mut current = self.current.lock();
        if let Some((token, issued_s)) = &*current
            && now_s.abs_diff(*issued_s) < TOKEN_RENEWAL_S
        {
            return Ok(token.clone());
        }
        let mut header = Header::new(Algorithm::ES256);
        header.kid = Some(self.key_id.clone());
        let token = encode(&header, &json!({ "iss": self.team_id, "iat": now_s }), &self.key)
            .map_err(|error| format!("failed to sign the APNs token: {error}"))?;
        *current = Some((token.clone(), now_s));
        Ok(token)
    }
}

#[cfg(test)]
mod tests {
    use web_push_native::p256::pkcs8::EncodePrivateKey;

    use super::*;

    #[test]
    fn a_token_is_replaced_after_20_minutes_and_before_60() {
        let der = SecretKey::from_slice(&[7; 32]).unwrap().to_pkcs8_der().unwrap();
        let tokens = ProviderTokens::new(&STANDARD.encode(der.as_bytes()), "KEY", "TEAM").unwrap();
        let at = |minute: u64| tokens.get(minute * 60).unwrap();
        let first = at(1_000);
        assert_eq!(at(1_020), first);
        let second = at(1_055);
        assert_ne!(second, first);
        assert_eq!(at(1_075), second);
        assert_ne!(at(900), second, "the clock was set back");
        assert!(ProviderTokens::new("AAAA", "KEY", "TEAM").is_err());
    }

    #[test]
    fn a_sandbox_device_cannot_mark_a_production_key_as_failing() {
        let result = |sandbox| classify(403, "BadEnvironmentKeyInToken", sandbox);
        assert!(matches!(result(true), SendResult::AddressGone(_)));
        assert!(matches!(result(false), SendResult::AccountError(_)));
    }
}
