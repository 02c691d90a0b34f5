//! Test helpers for configuration resources and channel accounts.

use serde_json::{Value, json};

use crate::{OWN_TENANT, TestNode, TestResponse};

impl TestNode {
    /// Creates or replaces a configuration resource of [`OWN_TENANT`] through the admin API.
    pub async fn resource(&self, kind: &str, name: &str, body: Value) -> TestResponse {
        let path = format!("/v1/admin/tenants/{OWN_TENANT}/resources/{kind}/{name}");
        self.admin("PUT", &path, Some(body)).await
    }

    /// Adds a Japanese voice line to [`OWN_TENANT`], which allows callbacks to the calling codes 81 and 1.
    pub async fn with_voice_line(&self) {
        self.resource("secret", "line", json!({"value": "the-secret-of-the-voice-line"}))
            .await
            .ok();
        let line = json!({"secret": "line", "country": "JP", "bridge_url": "http://127.0.0.1:9", "allowed_destinations": ["+81", "+1"]});
        self.resource("voice_line", "line", line).await.ok();
    }

    /// Adds an HTTP channel account named `pigeon` to [`OWN_TENANT`]. The node must include the channels feature.
    pub async fn with_pigeons(&self) {
        self.resource("secret", "key", json!({"value": "the-gateway-secret"}))
            .await
            .ok();
        let pigeon = json!({"channel": "web_chat", "http": {
            "secrets": {"key": "key"}, "country": "81",
            "signature": {"header": "?key", "algorithm": "secret", "secret": "key"},
            "receive": {"id": "event.id", "from": "event.from", "text": "event.text"},
            "send": {"url": "'http://127.0.0.1/'", "body": "{'to': to, 'text': text}"},
        }});
        self.resource("channel", "pigeon", pigeon).await.ok();
    }

    /// Delivers an inbound message to the `pigeon` channel account and asserts that it is accepted. `id` is the
    /// provider's message ID.
    pub async fn writes(&self, id: u32, from: &str, text: &str) {
        let path = format!("/v1/channels/{OWN_TENANT}/pigeon?key=the-gateway-secret&id={id}&from={from}&text={text}");
        let got = Self::send(&self.public, Self::request("GET", &path, None, None)).await;
        assert_eq!(got.status, 200, "{got:?}");
    }
}
