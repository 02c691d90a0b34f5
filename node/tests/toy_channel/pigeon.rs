//! A channel driver for an imaginary provider. `docs/developers/adding-a-channel.md` shows this file.

use channels::Account;
use channels::channel::inbound::{Chat, ChatEvent, Event, Webhook, WebhookError, WebhookRequest};
use channels::channel::outbound::{ContentSupport, Part, PartContent};
use channels::channel::{Channel, ChannelConfig, SendResult};
use channels::message::OutboundMessage;
use futures::future::BoxFuture;
use protocol::messaging::{ChatAction, ChatMessage};
use reqwest::Method;
use runtime::egress::{Egress, EgressError};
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
        Ok(Box::new(Pigeon {
            egress: account.egress.clone(),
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
    egress: Egress,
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

impl Channel for Pigeon {
    fn content(&self) -> ContentSupport {
        ContentSupport {
            text_max: self.max_chars,
            ..ContentSupport::TEXT
        }
    }

    fn parse_webhook(&self, request: &WebhookRequest<'_>) -> Result<Webhook, WebhookError> {
        let token = request.headers.get("x-token").ok_or(WebhookError::BadSignature)?;
        if !bool::from(token.as_bytes().ct_eq(self.token.as_bytes())) {
            return Err(WebhookError::BadSignature);
        }
        let letter: Letter = serde_json::from_slice(request.body)
            .map_err(|_| WebhookError::Malformed("the body is not a letter".to_owned()))?;
        let event = ChatEvent {
            id: letter.id,
            account: None,
            chat: Chat::with(letter.from.to_lowercase()),
            at_ms: None,
            reply_context: None,
            action: ChatAction::Message {
                message: ChatMessage::text(letter.text),
            },
        };
        Ok(vec![Event::Chat(event)].into())
    }

    fn send<'a>(&'a self, message: &'a OutboundMessage, part: &'a Part) -> BoxFuture<'a, SendResult> {
        Box::pin(async move {
            let PartContent::Text { text, .. } = &part.content else {
                return SendResult::Rejected("a pigeon carries only text".to_owned());
            };
            let body = json!({"token": self.token, "to": &*message.to.address, "text": text});
            let response = match self.egress.request(Method::POST, &self.url) {
                Ok(request) => request.json(&body).send().await.map_err(EgressError::from),
                Err(error) => Err(error),
            };
            match response {
                Ok(response) if response.status().is_success() => SendResult::Accepted(None),
                Ok(response) if response.status().is_client_error() => {
                    SendResult::Rejected(response.status().to_string())
                }
                Ok(response) => SendResult::Unknown(response.status().to_string()),
                Err(error) if error.is_permanent() => SendResult::Rejected(error.to_string()),
                Err(EgressError::Unreachable(reason)) => SendResult::Retry(reason, 0),
                Err(error) => SendResult::Unknown(error.to_string()),
            }
        })
    }
}
