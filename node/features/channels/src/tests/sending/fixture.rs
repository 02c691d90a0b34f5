//! An email conversation on the in-memory backend, which runs no delivery loop.

use lettre::Message;
use policy::resources::EmailService;
use routing::conversation::channels::DeliveryState;
use serde_json::{Value, json};
use testing::{AIKO, OWN_TENANT, TestNode, TestResponse, agent, supervisor};
use text::markdown;

use crate::email::compose::Composer;
use crate::email::inbound::{IngestResult, ingest};
use crate::email::mailboxes::TenantMailbox;
use crate::email::outgoing;
use crate::message::{OutboundEmail, OutboundMessage};

pub(super) const MAILBOX: &str = "support@shop.example";
pub(super) const HANA: &str = "hana@example.org";

/// A conversation that Hana started with a copy to Max, and that is assigned to Aiko.
pub(super) struct Thread {
    pub rig: TestNode,
    pub id: String,
    settings: EmailService,
}

impl Thread {
    pub(super) async fn new(settings: Value) -> Self {
        // An hour ago, so that no email waits for more files.
        Self::begun_at(runtime::clock::now_ms() - 3_600_000, settings).await
    }

    /// Starts the thread at `at_ms`. Copies expire by the real clock.
    pub(super) async fn begun_at(at_ms: u64, settings: Value) -> Self {
        let rig = crate::tests::rig().await;
        rig.node.began_ms.store(at_ms, std::sync::atomic::Ordering::Relaxed);
        Self::on(rig, settings).await
    }

    /// Returns a web chat of the customer `ann` instead, which is assigned to Aiko.
    pub(super) async fn chat(settings: Value) -> Self {
        let mut thread = Self::empty(crate::tests::rig().await, settings).await;
        thread.id = thread.rig.assigned_conversation().await.0;
        thread
    }

    async fn empty(rig: TestNode, mut settings: Value) -> Self {
        settings["address"] = json!(MAILBOX);
        if settings["smtp"].is_null() {
            settings["smtp"] = json!("smtp://127.0.0.1:9");
        }
        rig.resource("channel", "account", json!({"channel": "email", "email": settings}))
            .await
            .ok();
        Self {
            rig,
            id: String::new(),
            settings: serde_json::from_value(settings).unwrap(),
        }
    }

    pub(super) async fn on(rig: TestNode, settings: Value) -> Self {
        let mut thread = Self::empty(rig, settings).await;
        let headers = "Cc: max@example.org\r\nMessage-ID: <1@example.org>\r\nReferences: <0@example.org>\r\n";
        thread.receive(HANA, headers, "Where is <it>?").await;
        let page = thread.rig.get("/v1/conversations", &supervisor()).await.ok();
        thread.id = page["conversations"][0]["conversation"].as_str().unwrap().to_owned();
        let path = format!("/v1/conversations/{}", thread.id);
        thread
            .rig
            .call("PATCH", &path, &supervisor(), json!({"assignee": AIKO}))
            .await
            .ok();
        thread
    }

    pub(super) async fn receive(&self, from: &str, headers: &str, text: &str) {
        let raw = format!("{headers}From: {from}\r\nTo: {MAILBOX}\r\nSubject: Order 7\r\n\r\n{text}");
        self.deliver(MAILBOX, from, &raw).await;
    }

    /// Delivers a bounce of the email `id` to the address `to`.
    pub(super) async fn bounce(&self, to: &str, id: &str) {
        let raw = format!(
            "From: MAILER-DAEMON@mx.example\nContent-Type: multipart/report; boundary=b\n\n\
             --b\nContent-Type: text/plain\n\nFor {to} about {id}\n\
             --b\nContent-Type: message/delivery-status\n\nReporting-MTA: dns; mx.example\n\n\
             Final-Recipient: rfc822; {HANA}\nAction: failed\nDiagnostic-Code: smtp; no room\n\n\
             --b\nContent-Type: text/rfc822-headers\n\nMessage-ID: {id}\n\n--b--\n"
        );
        self.deliver(to, "", &raw.replace('\n', "\r\n")).await;
    }

    async fn deliver(&self, to: &str, from: &str, raw: &str) {
        let mailboxes = TenantMailbox::list(&self.rig.state, OWN_TENANT).await.unwrap();
        let result = ingest(&self.rig.state, &mailboxes[0], (to, from), raw.as_bytes()).await;
        assert!(matches!(result, IngestResult::Accepted));
    }

    pub(super) fn path(&self, route: &str) -> String {
        format!("/v1/conversations/{}/{route}", self.id)
    }

    pub(super) async fn try_post(&self, route: &str, body: Value) -> TestResponse {
        self.rig.post(&self.path(route), &agent("aiko"), body).await
    }

    /// Returns the new entry's sequence number.
    pub(super) async fn post(&self, route: &str, body: Value) -> u64 {
        self.try_post(route, body).await.ok()["seq"].as_u64().unwrap()
    }

    pub(super) async fn grants(&self) -> Value {
        self.rig.get(&self.path("grants"), &agent("aiko")).await.ok()["grants"].clone()
    }

    /// Revokes the conversation's first grant, which must be for copies to `address`.
    pub(super) async fn revoke(&self, address: &str) {
        let grant = &self.grants().await[0];
        assert_eq!((&grant["kind"], &grant["name"]), (&json!("copy"), &json!(address)));
        let path = self.path(&format!("grants/{}", grant["id"].as_str().unwrap()));
        self.rig.call("DELETE", &path, &agent("aiko"), json!({})).await.ok();
    }

    pub(super) async fn upload(&self, query: &str, content: &[u8]) -> Value {
        self.upload_to(&self.id, &agent("aiko"), query, content).await
    }

    pub(super) async fn upload_to(&self, id: &str, token: &str, query: &str, content: &[u8]) -> Value {
        let path = format!("/v1/conversations/{id}/files?{query}");
        let response = testing::uploads::send(&self.rig, "POST", &path, token, &[], content).await;
        assert_eq!(response.status(), 201);
        serde_json::from_slice(&axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap()).unwrap()
    }

    pub(super) async fn draft(&self, query: &str) -> Value {
        self.rig
            .get(&self.path(&format!("emails/draft?{query}")), &agent("aiko"))
            .await
            .ok()
    }

    pub(super) async fn contents(&self) -> Vec<Value> {
        let page = self.rig.get(&self.path("entries"), &supervisor()).await.ok();
        page["entries"]
            .as_array()
            .unwrap()
            .iter()
            .map(|entry| entry["content"].clone())
            .collect()
    }

    pub(super) async fn last_email(&self) -> Value {
        self.contents()
            .await
            .into_iter()
            .rfind(|content| content["kind"] == "email")
            .unwrap()
    }

    /// Returns the entries in the outbox.
    pub(super) fn unsent(&self) -> Vec<u64> {
        let state = self.rig.node.state.read();
        let (tenant, id) = (state.tenant(OWN_TENANT).unwrap(), self.id.parse().unwrap());
        (1..100)
            .filter(|seq| matches!(tenant.route(id, *seq), DeliveryState::Unsent(_)))
            .collect()
    }

    /// Returns an entry as the delivery loop would pass it on.
    pub(super) async fn message(&self, seq: u64) -> OutboundMessage {
        let contents = self.contents().await;
        let body = &contents[seq as usize - 1]["body"];
        let text = body["text"].as_str().unwrap_or_default();
        let mut message = OutboundMessage {
            conversation: self.id.parse().unwrap(),
            seq,
            ..OutboundMessage::example(HANA, text)
        };
        message.content.is_markdown = body["media_type"] == markdown::MEDIA_TYPE;
        message
    }

    pub(super) async fn prepare(&self, message: &OutboundMessage) -> Option<OutboundEmail> {
        outgoing::prepare(&self.rig.state, OWN_TENANT, message).await.unwrap()
    }

    pub(super) fn compose(&self, message: &OutboundMessage, email: &OutboundEmail) -> Message {
        Composer::new(&self.settings, "")
            .unwrap()
            .compose(message, email)
            .unwrap()
    }

    /// Returns the email that leaves for an entry, if any.
    pub(super) async fn send(&self, seq: u64) -> Option<Message> {
        let message = self.message(seq).await;
        Some(self.compose(&message, &self.prepare(&message).await?))
    }
}

pub(super) fn parse(mail: &Message) -> mail::Message {
    mail::parse(&mail.formatted()).unwrap()
}

pub(super) fn envelope(mail: &Message) -> Vec<String> {
    mail.envelope().to().iter().map(ToString::to_string).collect()
}
