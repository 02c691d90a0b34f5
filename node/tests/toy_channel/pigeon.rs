//! A channel driver for an imaginary provider. `docs/developers/adding-a-channel.md` shows this file.

use std::time::Duration;

use async_trait::async_trait;
use channels::Account;
use channels::channel::Channel;
use channels::channel::ChannelConfig;
use channels::channel::SendResult;
use channels::channel::WebhookError;
use channels::channel::WebhookPayload;
use channels::channel::WebhookRequest;
use channels::message::OutboundMessage;
use channels::message::{ContentSupport, InboundMessage};
use serde::Deserialize;
use serde_json::json;
use subtle::ConstantTimeEq;

/// The account's `driver.options`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PigeonConfig {
    url: String,
    max_chars: Option<usize>,
}

impl ChannelConfig for PigeonConfig {
    fn build(&self, account: &Account) -> Result<Box<dyn Channel>, String> {
        let client = reqwest::Client::builder().timeout(Duration::from_secs(15)).build();
        Ok(Box::new(Pigeon {
            client: client.map_err(|error| error.to_string())?,
            url: self.url.clone(),
            max_chars: self.max_chars,
            token: account.secret("token")?.to_owned(),
        }))
    }

    fn required_secrets(&self) -> &'static [&'static str] {
        &["token"]
    }

    fn normalize_address(&self, address: String) -> String {
        address.to_lowercase()
    }
}

struct Pigeon {
    client: reqwest::Client,
    url: String,
    max_chars: Option<usize>,
    token: String,
}

/// The body of the provider's webhook request.
#[derive(Deserialize)]
struct Letter {
    id: String,
    from: String,
    text: String,
}

#[async_trait]
impl Channel for Pigeon {
    fn content(&self) -> ContentSupport {
        ContentSupport {
            text_max_chars: self.max_chars,
            ..ContentSupport::default()
        }
    }

    fn parse_webhook(&self, request: &WebhookRequest<'_>) -> Result<WebhookPayload, WebhookError> {
        let token = request.headers.get("x-token").ok_or(WebhookError::BadSignature)?;
        if !bool::from(token.as_bytes().ct_eq(self.token.as_bytes())) {
            return Err(WebhookError::BadSignature);
        }
        let letter: Letter =
            serde_json::from_slice(request.body).map_err(|error| WebhookError::Malformed(error.to_string()))?;
        let message = InboundMessage {
            id: letter.id,
            from: letter.from,
            text: letter.text,
            continues_latest: true,
            ..InboundMessage::default()
        };
        Ok(WebhookPayload {
            messages: vec![(message, Vec::new())],
            ..WebhookPayload::default()
        })
    }

    async fn send(&self, message: &OutboundMessage) -> SendResult {
        let body = json!({"token": self.token, "to": &*message.to.address, "text": message.text});
        match self.client.post(&self.url).json(&body).send().await {
            Ok(response) if response.status().is_success() => SendResult::Accepted(None),
            Ok(response) if response.status().is_client_error() => SendResult::Rejected(response.status().to_string()),
            Ok(response) => SendResult::Unknown(response.status().to_string()),
            Err(error) if error.is_connect() => SendResult::Retry(error.without_url().to_string(), 0),
            Err(error) => SendResult::Unknown(error.without_url().to_string()),
        }
    }
}
