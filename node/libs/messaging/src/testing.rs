//! A scripted service for the adapters' unit tests.

use std::collections::VecDeque;
use std::sync::Arc;

use async_trait::async_trait;
use http::{HeaderMap, HeaderName};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::net::TcpStream;

use crate::inbound::{ChatEvent, Event, Webhook, WebhookError, WebhookRequest};
use crate::outbound::{LastInbound, Outbound, Part, PartContent};
use crate::transport::{Body, Request, Response, Transport};
use crate::{Adapter, Failure, Service};

/// The value of every secret that a test does not set.
pub(crate) const SECRET: &str = "0123456789abcdef0123456789abcdef";
pub(crate) const WEBHOOK_URL: &str = "https://support.example/v1/channels/ten_1/main";
/// The time of every request and attempt.
pub(crate) const NOW_MS: u64 = 1_800_000_000_000;

/// A transport that records requests and returns prepared responses in order.
#[derive(Default)]
pub(crate) struct FakeService {
    responses: Mutex<VecDeque<Response>>,
    requests: Mutex<Vec<Request>>,
}

#[async_trait]
impl Transport for FakeService {
    async fn send(&self, request: Request) -> Result<Response, Failure> {
        let response = self.responses.lock().pop_front();
        let response = response.unwrap_or_else(|| panic!("unexpected request to {}", request.url));
        self.requests.lock().push(request);
        Ok(response)
    }

    async fn connect(&self, host: &str, port: u16) -> Result<TcpStream, Failure> {
        let stream = TcpStream::connect((host, port)).await;
        stream.map_err(|error| Failure::retry(error.to_string()))
    }
}

impl FakeService {
    /// Prepares the next response.
    pub(crate) fn respond(&self, status: u16, body: impl ToString) {
        self.respond_with(status, &[], body);
    }

    pub(crate) fn respond_with(&self, status: u16, headers: &[(&str, &str)], body: impl ToString) {
        self.responses.lock().push_back(Response {
            status,
            headers: header_map(headers),
            body: body.to_string().into(),
        });
    }

    /// Returns the requests since the previous call.
    pub(crate) fn requests(&self) -> Vec<Request> {
        std::mem::take(&mut self.requests.lock())
    }
}

impl Request {
    pub(crate) fn header_value(&self, name: &str) -> Option<&str> {
        let header = self.headers.iter().find(|(key, _)| *key == name);
        header.map(|(_, value)| value.as_str())
    }

    /// Returns a JSON body, or the fields of a form as an object. A file's value is its name.
    pub(crate) fn body_value(&self) -> Value {
        match &self.body {
            Body::Bytes(bytes) => {
                serde_json::from_slice(bytes).unwrap_or_else(|_| form_urlencoded::parse(bytes).collect())
            }
            Body::Multipart(fields) => {
                let values = fields.iter().map(|field| match &field.file {
                    Some((name, _)) => (field.name, name.clone()),
                    None => (field.name, String::from_utf8_lossy(&field.content).into_owned()),
                });
                values.collect()
            }
        }
    }
}

fn header_map(headers: &[(&str, &str)]) -> HeaderMap {
    let parse = |(name, value): &(&str, &str)| (name.parse::<HeaderName>().unwrap(), value.parse().unwrap());
    headers.iter().map(parse).collect()
}

/// Builds an adapter with `values`, and [`SECRET`] for the other required secrets.
pub(crate) fn adapter(service: &Service, values: &[(&str, &str)]) -> (Box<dyn Adapter>, Arc<FakeService>) {
    let secrets = service
        .fields
        .iter()
        .filter(|field| field.is_required && field.kind.is_secret());
    let values = secrets.map(|field| (field.key, SECRET)).chain(values.iter().copied());
    let settings = service.settings(
        values.map(|(key, value)| (key.to_owned(), value.to_owned())),
        WEBHOOK_URL,
    );
    let fake = Arc::new(FakeService::default());
    (service.adapter(&settings, fake.clone()).unwrap(), fake)
}

/// Passes a webhook request to an adapter.
pub(crate) fn deliver(
    adapter: &dyn Adapter,
    query: &str,
    headers: &[(&str, &str)],
    body: &str,
) -> Result<Webhook, WebhookError> {
    adapter.parse_webhook(&WebhookRequest {
        query,
        headers: &header_map(headers),
        body: body.as_bytes(),
        now_ms: NOW_MS,
    })
}

/// Returns the only event of a webhook, which must be a chat event.
#[track_caller]
pub(crate) fn only_chat_event(webhook: Webhook) -> ChatEvent {
    match &webhook.events[..] {
        [Event::Chat(event)] => event.clone(),
        events => panic!("expected one chat event, found {events:?}"),
    }
}

/// Returns an agent's reply in one part, ten minutes after the customer wrote.
pub(crate) fn reply(to: &str, content: PartContent) -> Outbound {
    Outbound {
        to: to.to_owned(),
        idempotency_key: "00000000-0000-4000-8000-00000000002a".to_owned(),
        part: Part {
            number: 1,
            count: 1,
            content,
        },
        is_automatic: false,
        last_inbound: Some(LastInbound {
            at_ms: NOW_MS - 600_000,
            reply_context: None,
        }),
        now_ms: NOW_MS,
    }
}

/// Returns text content.
pub(crate) fn text(text: &str, choices: &[&str]) -> PartContent {
    PartContent::Text {
        text: text.to_owned(),
        choices: choices.iter().map(|choice| (*choice).to_owned()).collect(),
    }
}
