//! Signs and sends webhook requests according to Standard Webhooks 1.0.0 (<https://www.standardwebhooks.com>).

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use hmac::{Hmac, Mac};
use policy::resources::{Secret, Webhook, WebhookHeader};
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};
use reqwest::{Method, RequestBuilder, Response, StatusCode, header};
use routing::ids::TenantId;
use runtime::clock::now_ms;
use runtime::egress::{Egress, EgressError};
use runtime::http_client::TokenSource;
use runtime::limits::WEBHOOK_RESPONSE_TIMEOUT;
use runtime::template_secrets::check_destination;
use sha2::{Digest, Sha256};
use tokio::time::timeout;

use crate::{DeliveryOutcome, OutboundEvent};

type SigningKey = Hmac<Sha256>;

/// A webhook's URL, signing keys and credentials.
pub(super) struct WebhookEndpoint {
    egress: Egress,
    url: String,
    keys: Vec<SigningKey>,
    /// The custom headers, or the reason why they cannot be sent, which the webhook's status then shows.
    headers: Result<HeaderMap, String>,
    oauth: Option<TokenSource>,
    /// Whether the body is an array of events.
    is_batched: bool,
}

impl WebhookEndpoint {
    pub(super) fn new(
        egress: &Egress,
        tenant: TenantId,
        webhook: &Webhook,
        secret: impl Fn(&str) -> anyhow::Result<Secret>,
    ) -> anyhow::Result<Self> {
        let mut headers = Vec::new();
        for header in &webhook.headers {
            let secret = header.secret.as_deref().map(&secret).transpose()?;
            let parsed = custom_header(header, secret.as_ref(), &webhook.url);
            headers.push(parsed.map_err(|reason| format!("the header `{}` cannot be sent: {reason}", header.name)));
        }
        let oauth = match &webhook.oauth {
            Some(client) => Some(TokenSource::new(egress, tenant, client, secret(&client.client_secret)?)),
            None => None,
        };
        let secrets = webhook
            .secrets
            .iter()
            .map(|name| secret(name))
            .collect::<Result<Vec<_>, _>>()?;
        let keys: Option<Vec<_>> = secrets.iter().map(Secret::bytes).collect();
        // Fail instead of sending unsigned requests.
        let keys = keys.ok_or_else(|| anyhow::anyhow!("a webhook secret is not in the `whsec_…` format"))?;
        Ok(Self {
            egress: egress.clone(),
            url: webhook.url.clone(),
            headers: headers.into_iter().collect(),
            oauth,
            is_batched: webhook.batch_size.is_some(),
            keys: keys
                .iter()
                .map(|bytes| SigningKey::new_from_slice(bytes))
                .collect::<Result<_, _>>()?,
        })
    }

    pub(super) async fn send(&self, events: &[Arc<OutboundEvent>]) -> DeliveryOutcome {
        match self.post(events).await {
            Ok(response) => classify_response(response.status(), response.headers().get(header::RETRY_AFTER)),
            Err(error) if error.is_permanent() => DeliveryOutcome::Refused(error.to_string()),
            Err(error) => DeliveryOutcome::Unavailable(error.to_string(), 0),
        }
    }

    async fn post(&self, events: &[Arc<OutboundEvent>]) -> Result<Response, EgressError> {
        let (media_type, (id, body)) = match events {
            [event] if !self.is_batched => (
                "application/cloudevents+json; charset=utf-8",
                (event.id.clone(), event.body.clone()),
            ),
            _ => ("application/cloudevents-batch+json; charset=utf-8", batch(events)),
        };
        let at_s = now_ms() / 1_000;
        let request = self
            .egress
            .request(Method::POST, &self.url)?
            .timeout(WEBHOOK_RESPONSE_TIMEOUT)
            .headers(self.headers.clone().map_err(EgressError::Invalid)?)
            .header(header::CONTENT_TYPE, media_type)
            .header("webhook-id", &id)
            .header("webhook-timestamp", at_s)
            .header("webhook-signature", signatures(&self.keys, &id, at_s, &body))
            .body(body);
        let Some(oauth) = &self.oauth else {
            return Ok(request.send().await?);
        };
        // Waiting for a token must not keep an event in flight for longer than a plain request can.
        let sent = timeout(WEBHOOK_RESPONSE_TIMEOUT, Box::pin(oauth.send(request))).await;
        let (response, _) = sent.map_err(|_| EgressError::NoResponse("the request timed out".to_owned()))??;
        Ok(response)
    }
}

fn custom_header(
    header: &WebhookHeader,
    secret: Option<&Secret>,
    url: &str,
) -> Result<(HeaderName, HeaderValue), String> {
    let text = match secret {
        Some(secret) => check_destination(secret, url).map(|()| secret.value.as_str())?,
        None => header.value.as_deref().unwrap_or_default(),
    };
    let name = HeaderName::try_from(&header.name).map_err(|error| error.to_string())?;
    let mut value = HeaderValue::from_bytes(text.as_bytes()).map_err(|error| error.to_string())?;
    value.set_sensitive(secret.is_some());
    Ok((name, value))
}

/// Returns the `webhook-id` and the body of a batch. Two batches have the same ID only if they have the same events.
fn batch(events: &[Arc<OutboundEvent>]) -> (String, Bytes) {
    let ids: Vec<&str> = events.iter().map(|event| event.id.as_str()).collect();
    let id = format!("batch_{}", URL_SAFE_NO_PAD.encode(Sha256::digest(ids.join(","))));
    let bodies: Vec<&[u8]> = events.iter().map(|event| &event.body[..]).collect();
    let mut body = vec![b'['];
    body.extend(bodies.join(&b','));
    body.push(b']');
    (id, body.into())
}

/// Sets `body` on `request` and adds the Standard Webhooks ID, timestamp and signature headers.
///
/// Returns `None` if `secret` is not in the `whsec_…` format.
pub fn signed(request: RequestBuilder, secret: &Secret, id: &str, body: &str) -> Option<RequestBuilder> {
    let (key, at_s) = (SigningKey::new_from_slice(&secret.bytes()?).ok()?, now_ms() / 1_000);
    let request = request.header("webhook-id", id).header("webhook-timestamp", at_s);
    Some(
        request
            .header("webhook-signature", signatures(&[key], id, at_s, body.as_bytes()))
            .body(body.to_owned()),
    )
}

/// Returns the `webhook-signature` header, with one `v1,…` signature for each key. The receiver needs to verify only
/// one of them.
fn signatures(keys: &[SigningKey], id: &str, at_s: u64, body: &[u8]) -> String {
    let sign = |key: &SigningKey| {
        let mut key = key.clone();
        key.update(format!("{id}.{at_s}.").as_bytes());
        key.update(body);
        format!("v1,{}", STANDARD.encode(key.finalize().into_bytes()))
    };
    keys.iter().map(sign).collect::<Vec<_>>().join(" ")
}

fn classify_response(status: StatusCode, retry_after: Option<&HeaderValue>) -> DeliveryOutcome {
    let asked_s = retry_after.and_then(|value| value.to_str().ok()?.trim().parse::<u64>().ok());
    // Cap the delay at one day, so that a bad header cannot stall the webhook indefinitely.
    let asked_ms = asked_s.unwrap_or(0).min(86_400) * 1_000;
    match status {
        status if status.is_success() => DeliveryOutcome::Delivered,
        StatusCode::GONE => DeliveryOutcome::Gone,
        StatusCode::REQUEST_TIMEOUT
        | StatusCode::TOO_MANY_REQUESTS
        | StatusCode::BAD_GATEWAY
        | StatusCode::SERVICE_UNAVAILABLE
        | StatusCode::GATEWAY_TIMEOUT => DeliveryOutcome::Unavailable(status.to_string(), asked_ms),
        status if status.is_server_error() => DeliveryOutcome::ServerError(status.to_string()),
        status => DeliveryOutcome::Rejected(status.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks that the computed signature equals the one in the test vector of the Standard Webhooks reference
    /// libraries.
    #[test]
    fn signature_matches_the_standard_webhooks_test_vector() {
        let secret = Secret {
            hosts: Vec::new(),
            value: "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw".to_owned(),
        };
        let key = SigningKey::new_from_slice(&secret.bytes().expect("a secret")).expect("a key");
        let body = br#"{"test": 2432232314}"#;
        let signed = signatures(&[key], "msg_p5jXN8AQM9LWM0D4loKWxJek", 1_614_265_330, body);
        assert_eq!(signed, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
    }

    #[test]
    fn response_status_determines_the_delivery_outcome() {
        let later = HeaderValue::from_static("120");
        assert_eq!(
            classify_response(StatusCode::NO_CONTENT, None),
            DeliveryOutcome::Delivered
        );
        assert_eq!(classify_response(StatusCode::GONE, None), DeliveryOutcome::Gone);
        let busy = classify_response(StatusCode::TOO_MANY_REQUESTS, Some(&later));
        assert_eq!(
            busy,
            DeliveryOutcome::Unavailable("429 Too Many Requests".to_owned(), 120_000)
        );
        let failed = classify_response(StatusCode::INTERNAL_SERVER_ERROR, None);
        assert!(matches!(failed, DeliveryOutcome::ServerError(_)));
        for status in [StatusCode::FOUND, StatusCode::BAD_REQUEST] {
            assert!(
                matches!(classify_response(status, Some(&later)), DeliveryOutcome::Rejected(_)),
                "{status}"
            );
        }
    }
}
