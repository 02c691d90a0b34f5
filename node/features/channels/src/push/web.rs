//! Web Push (RFC 8030, 8291 and 8292), for customers and staff.
//!
//! The browser supplies the endpoint URL, so requests are sent only to the push services in `allowed_endpoints`.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::{Algorithm, EncodingKey, Header, encode};
use policy::resources::PushService;
use protocol::token::unix_now_s;
use reqwest::{Method, RequestBuilder, Url};
use runtime::egress::{Egress, EgressError};
use serde::Serialize;
use web_push_native::p256::elliptic_curve::sec1::ToSec1Point;
use web_push_native::p256::pkcs8::EncodePrivateKey;
use web_push_native::p256::{PublicKey, SecretKey};
use web_push_native::{Auth, WebPushBuilder};

use super::notification::TTL_S;
use crate::Account;
use crate::channel::SendResult;

/// The lifetime of a VAPID token, in seconds. Push services reject tokens that are valid for more than 24 hours.
const SIGNATURE_TTL_S: u64 = 12 * 3_600;
/// How long a push service keeps a notification that [rings](WebPayload::rings), in seconds.
const RINGING_TTL_S: u64 = 30;

/// What a service worker receives. It must fit into 4 kB of JSON.
#[derive(Serialize)]
pub struct WebPayload<'a> {
    /// The notification's title.
    pub title: &'a str,
    /// The notification's text.
    pub body: &'a str,
    /// The page to open.
    pub url: Option<&'a str>,
    /// The key by which notifications replace each other, which makes it safe to send one twice.
    pub tag: &'a str,
    /// Whether it needs an answer within seconds. It then wakes the device, or is dropped instead of arriving late.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub rings: bool,
}

/// A Web Push client with one VAPID key.
pub struct WebPush {
    key: EncodingKey,
    public: String,
    contact: String,
    allowed_endpoints: Vec<String>,
    egress: Egress,
}

#[derive(Serialize)]
struct VapidClaims<'a> {
    aud: &'a str,
    exp: u64,
    sub: &'a str,
}

fn secret(private: &str) -> Result<SecretKey, String> {
    let wrong = "the VAPID private key is invalid: generate one with `npx web-push generate-vapid-keys`";
    let bytes = URL_SAFE_NO_PAD.decode(private.trim().trim_end_matches('='));
    SecretKey::from_slice(&bytes.map_err(|_| wrong)?).map_err(|_| wrong.to_owned())
}

/// Generates a VAPID private key, in base64url.
pub fn generate_key() -> String {
    loop {
        let private = URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>());
        // About one value in four billion is not a P-256 scalar.
        if secret(&private).is_ok() {
            return private;
        }
    }
}

/// Returns whether `p256dh` and `auth` are the keys of a browser's subscription.
pub fn are_valid_keys(p256dh: &str, auth: &str) -> bool {
    browser_keys(p256dh, auth).is_some()
}

fn browser_keys(p256dh: &str, auth: &str) -> Option<(PublicKey, Auth)> {
    let decoded = |text: &str| URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok();
    let auth: Auth = decoded(auth)?.try_into().ok()?;
    Some((PublicKey::from_sec1_bytes(&decoded(p256dh)?).ok()?, auth))
}

/// Derives the VAPID public key that browsers need in order to subscribe. Both `private` and the result are
/// base64url-encoded.
///
/// # Errors
/// Returns an error if `private` is not a valid P-256 private key.
pub fn public_key(private: &str) -> Result<String, String> {
    let point = secret(private)?.public_key().to_sec1_point(false);
    Ok(URL_SAFE_NO_PAD.encode(point.as_bytes()))
}

impl WebPush {
    /// Creates the client of a push account. Fails if the VAPID key is missing or malformed.
    pub(super) fn for_account(key: &str, config: &PushService, account: &Account) -> Result<Self, String> {
        let private = account
            .secrets
            .get(key)
            .ok_or("the secret that holds the VAPID private key for Web Push was not found")?;
        let (contact, allowed) = (config.contact.clone(), config.allowed_endpoints.clone());
        Self::new(private, contact.unwrap_or_default(), allowed, account.egress.clone())
    }

    /// Creates a client. `contact` is a `mailto:` or `https://` URL for the operators of push services.
    ///
    /// # Errors
    /// Returns an error if `private` is not a P-256 private key in base64url.
    pub fn new(private: &str, contact: String, allowed_endpoints: Vec<String>, egress: Egress) -> Result<Self, String> {
        let der = secret(private)?.to_pkcs8_der().map_err(|error| error.to_string())?;
        Ok(Self {
            key: EncodingKey::from_ec_der(der.as_bytes()),
            public: public_key(private)?,
            contact,
            allowed_endpoints,
            egress,
        })
    }

    /// Returns the VAPID public key with which browsers subscribe, in base64url.
    pub fn public_key(&self) -> &str {
        &self.public
    }

    /// Returns whether `endpoint` is the URL of an allowed push service.
    pub fn allows(&self, endpoint: &str) -> bool {
        endpoint.parse().is_ok_and(|url| self.is_known_push_service(&url))
    }

    /// Returns whether `endpoint` matches `allowed_endpoints`. The browser controls the URL, so wildcards are matched
    /// against its parsed origin, and URLs with credentials are rejected.
    fn is_known_push_service(&self, endpoint: &Url) -> bool {
        let host = endpoint.origin().ascii_serialization() + "/";
        let is = |known: &String| match known.split_once('*') {
            Some((begin, end)) => host.strip_prefix(begin).is_some_and(|rest| rest.ends_with(end)),
            None => Url::parse(known).is_ok_and(|known| endpoint.as_str().starts_with(known.as_str())),
        };
        let is_plain = endpoint.username().is_empty() && endpoint.password().is_none();
        is_plain && self.allowed_endpoints.iter().any(is)
    }

    fn request(
        &self,
        endpoint: &str,
        p256dh: &str,
        auth: &str,
        payload: &WebPayload<'_>,
    ) -> Result<RequestBuilder, String> {
        let (theirs, auth) = browser_keys(p256dh, auth).ok_or("the push subscription is invalid")?;
        let url: Url = endpoint.parse().map_err(|_| "the push endpoint is not a valid URL")?;
        let endpoint = endpoint.parse().map_err(|_| "the push subscription is invalid")?;
        let (ttl_s, urgency) = match payload.rings {
            true => (RINGING_TTL_S, "high"),
            false => (TTL_S, "normal"),
        };
        let builder = WebPushBuilder::new(endpoint, theirs, auth).with_valid_duration(Duration::from_secs(ttl_s));
        let json = serde_json::json!(payload).to_string();
        let request = builder.build(json.as_bytes()).map_err(|error| error.to_string())?;
        let claims = VapidClaims {
            aud: &url.origin().ascii_serialization(),
            exp: unix_now_s() + SIGNATURE_TTL_S,
            sub: &self.contact,
        };
        let signed = encode(&Header::new(Algorithm::ES256), &claims, &self.key).map_err(|error| error.to_string())?;
        let (parts, body) = request.into_parts();
        let request = self.egress.request(Method::POST, url.as_str());
        Ok(request
            .map_err(|error| error.to_string())?
            .headers(parts.headers)
            .header("urgency", urgency)
            .header(
                reqwest::header::AUTHORIZATION,
                format!("vapid t={signed}, k={}", self.public),
            )
            .body(body))
    }

    /// Makes one attempt to notify the browser with this subscription.
    ///
    /// # Errors
    /// Returns `AddressGone` if the subscription should be removed, `Retry` after a temporary failure, and otherwise
    /// `Rejected`.
    pub async fn send(
        &self,
        endpoint: &str,
        p256dh: &str,
        auth: &str,
        payload: &WebPayload<'_>,
    ) -> Result<(), SendResult> {
        if !self.allows(endpoint) {
            let reason = "the push service is not in `allowed_endpoints`";
            return Err(SendResult::AddressGone(reason.to_owned()));
        }
        let request = self
            .request(endpoint, p256dh, auth, payload)
            .map_err(SendResult::AddressGone)?;
        let answer = match request.send().await.map_err(EgressError::from) {
            Ok(answer) => answer,
            Err(error) if error.is_permanent() => return Err(SendResult::AddressGone(error.to_string())),
            // A retry is safe, because the browser replaces a notification that has the same tag.
            Err(error) => return Err(SendResult::Retry(error.to_string(), 0)),
        };
        Err(match answer.status().as_u16() {
            200..300 => return Ok(()),
            404 | 410 => SendResult::AddressGone("the push subscription has expired or was canceled".to_owned()),
            // The subscription may belong to a previous VAPID key. Removing it lets later replies fall back to email.
            status @ (400 | 401 | 403) => SendResult::AddressGone(format!("the push service returned HTTP {status}")),
            status @ (408 | 429 | 500..600) => SendResult::Retry(format!("the push service returned HTTP {status}"), 0),
            status => SendResult::Rejected(format!("the push service returned HTTP {status}")),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use policy::resources::ChannelAccount;
    use serde_json::json;

    use super::*;

    #[test]
    fn public_key_is_derived_and_endpoints_are_restricted() {
        let account: ChannelAccount = serde_json::from_value(json!({
            "channel": "web_chat",
            "push": { "key": "vapid", "contact": "mailto:web@shop.example", "title": "Shop" },
        }))
        .unwrap();
        let private = URL_SAFE_NO_PAD.encode([7; 32]);
        let account = Account {
            store: None,
            secret_hosts: Default::default(),
            webhook_url: String::new(),
            name: "push".to_owned(),
            settings: account,
            secrets: BTreeMap::from([("vapid".to_owned(), private.clone())]),
            egress: Egress::default(),
        };
        let pusher = WebPush::for_account("vapid", account.settings.push.as_ref().unwrap(), &account).unwrap();
        assert_eq!(pusher.public, public_key(&private).unwrap());
        assert_eq!(URL_SAFE_NO_PAD.decode(&pusher.public).unwrap().len(), 65);
        assert!(public_key("too short").is_err());
        assert_ne!(
            public_key(&generate_key()).unwrap(),
            public_key(&generate_key()).unwrap()
        );

        for known in [
            "https://fcm.googleapis.com/fcm/send/x",
            "https://wns2-par02p.notify.windows.com/w/?token=x",
        ] {
            assert!(pusher.is_known_push_service(&known.parse().unwrap()), "{known}");
        }
        for other in [
            "http://127.0.0.1:9200/",
            "https://fcm.googleapis.com.example/x",
            "https://x@127.0.0.1/.notify.windows.com/",
            "https://evil.example/a.notify.windows.com/",
            "https://x@evil.notify.windows.com/",
            "https://10.0.0.5:9200?x.notify.windows.com/",
            "https://10.0.0.5#x.notify.windows.com/",
            "https://a.notify.windows.com:9200/",
        ] {
            assert!(!pusher.is_known_push_service(&other.parse().unwrap()), "{other}");
        }
    }
}
