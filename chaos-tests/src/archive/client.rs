//! The requests of the archive's workload. Each is repeated until its outcome is known.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use local_cluster::LocalCluster;
use protocol::token::Role;
use reqwest::{Method, StatusCode};
use routing::ids::TenantId;
use serde_json::{Value, json};

use super::record::{Message, Record, TAG};
use crate::world::{SUPERVISOR, token_of};

pub(super) const TENANT: TenantId = TenantId(0xa4c1);
pub(super) const KID: &str = "archive";
const RETRY_DELAY: Duration = Duration::from_millis(100);

struct Response {
    status: StatusCode,
    body: Value,
    /// Whether an earlier attempt had an unknown outcome.
    was_retried: bool,
}

impl Response {
    /// Returns the body of a successful response. A retry may also have one of the statuses in `if_done`, which mean that
    /// an earlier attempt succeeded.
    fn acknowledged(self, what: &str, if_done: &[u16]) -> Result<Value> {
        let is_done = self.was_retried && if_done.contains(&self.status.as_u16());
        ensure!(
            self.status.is_success() || is_done,
            "{what}: {}: {}",
            self.status,
            self.body
        );
        Ok(self.body)
    }
}

#[derive(Clone)]
pub(super) struct Client {
    http: reqwest::Client,
    urls: Vec<String>,
    /// Counts attempts, so that they go to each node in turn.
    attempts: Arc<AtomicUsize>,
    /// An API key that can erase data.
    api_key: String,
}

impl Client {
    pub(super) fn new(urls: Vec<String>, api_key: &str) -> Result<Self> {
        Ok(Self {
            http: reqwest::Client::builder().timeout(Duration::from_secs(15)).build()?,
            urls,
            attempts: Arc::default(),
            api_key: api_key.to_owned(),
        })
    }

    /// Returns a client that uses only the node at `url`.
    pub(super) fn for_node(&self, url: String) -> Self {
        Self {
            urls: vec![url],
            ..self.clone()
        }
    }

    /// Sends a request until a node responds with a final status. `number` is that of the idempotency key, if any.
    async fn call(
        &self,
        token: &str,
        method: Method,
        path: &str,
        body: Option<&Value>,
        number: Option<u64>,
    ) -> Response {
        let mut was_retried = false;
        loop {
            let url = &self.urls[self.attempts.fetch_add(1, Ordering::Relaxed) % self.urls.len()];
            let mut request = self.http.request(method.clone(), format!("{url}/v1/{path}"));
            if let Some(body) = body {
                request = request.json(body);
            }
            if let Some(number) = number {
                request = request.header("idempotency-key", format!("1-{number}"));
            }
            if let Ok(response) = request.bearer_auth(token).send().await
                && let status = response.status()
                // A node that has just started may not know the tenant's keys yet.
                && !matches!(status.as_u16(), 401 | 429 | 500..)
                && let Ok(body) = response.json().await
            {
                return Response {
                    status,
                    body,
                    was_retried,
                };
            }
            was_retried = true;
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Sends the customer's next command.
    async fn command(&self, record: &mut Record, path: &str, body: &Value) -> Response {
        record.requests += 1;
        let token = token_of(TENANT, KID, Role::Customer, &record.customer());
        self.call(&token, Method::POST, path, Some(body), Some(record.requests))
            .await
    }

    /// Starts a conversation with one message.
    pub(super) async fn start(&self, number: usize) -> Result<Record> {
        let mut record = Record {
            number,
            ..Record::default()
        };
        let body = json!({ "message": { "text": next_text(&record) } });
        let started = self.command(&mut record, "conversations", &body).await;
        let started = started.acknowledged("starting a conversation", &[])?;
        let id = started["receipt"]["conversation"].as_str();
        id.context("the receipt has no conversation")?
            .clone_into(&mut record.id);
        add_message(&mut record, &started["receipt"])?;
        Ok(record)
    }

    /// Sends a message, which reopens the conversation if it is closed, and then closes the conversation.
    pub(super) async fn write_and_close(&self, record: &mut Record) -> Result<()> {
        let (path, body) = (
            format!("conversations/{}/messages", record.id),
            json!({ "body": { "text": next_text(record) } }),
        );
        let receipt = self.command(record, &path, &body).await.acknowledged(&path, &[])?;
        add_message(record, &receipt)?;
        let path = format!("conversations/{}/close", record.id);
        let closed = self.command(record, &path, &json!({})).await;
        closed.acknowledged(&path, &[]).map(drop)
    }

    pub(super) async fn tag(&self, record: &mut Record) -> Result<()> {
        let (path, body) = (format!("conversations/{}/tags", record.id), json!({ "add": [TAG] }));
        let token = token_of(TENANT, KID, Role::Supervisor, SUPERVISOR);
        let tagged = self.call(&token, Method::PATCH, &path, Some(&body), None).await;
        tagged.acknowledged(&path, &[])?;
        record.is_tagged = true;
        Ok(())
    }

    /// Removes the marker from the message at `index`.
    pub(super) async fn redact(&self, record: &mut Record, index: usize) -> Result<()> {
        let message = &mut record.messages[index];
        let path = format!("conversations/{}/entries/{}/redact", record.id, message.seq);
        let body = json!({ "substrings": [message.marker] });
        let redacted = self.call(&self.api_key, Method::POST, &path, Some(&body), None).await;
        redacted.acknowledged(&path, &[409, 422])?;
        message.is_redacted = true;
        Ok(())
    }

    pub(super) async fn erase(&self, record: &mut Record) -> Result<()> {
        let path = format!("conversations/{}", record.id);
        let erased = self.call(&self.api_key, Method::DELETE, &path, None, None).await;
        erased.acknowledged(&path, &[404])?;
        record.is_erased = true;
        Ok(())
    }

    /// Reads the transcript, and describes what is wrong with it. It reads as the customer, because a staff member's read
    /// writes an audit record.
    pub(super) async fn check_transcript(&self, record: &Record) -> Option<String> {
        let path = format!("conversations/{}/entries?limit=500", record.id);
        let token = token_of(TENANT, KID, Role::Customer, &record.customer());
        let page = self.call(&token, Method::GET, &path, None, None).await;
        record.wrong_transcript(page.status, &page.body)
    }

    /// Reads the transcript, searches the index of `node` for each marker, and describes what is wrong.
    pub(super) async fn check(&self, record: &Record, cluster: &LocalCluster, node: u64) -> Vec<String> {
        let mut wrong = Vec::from_iter(self.check_transcript(record).await);
        for message in &record.messages {
            let path = format!("/v1/admin/tenants/{TENANT}/conversations?text={}", message.marker);
            let page = loop {
                match cluster.admin(node, Method::GET, &path, None).await {
                    Ok(page) if page["incomplete"] == false => break page,
                    _ => tokio::time::sleep(RETRY_DELAY).await,
                }
            };
            wrong.extend(record.wrong_search(message, &page));
        }
        wrong
    }
}

fn next_text(record: &Record) -> String {
    format!("Where is parcel {} now?", record.next_marker())
}

fn add_message(record: &mut Record, receipt: &Value) -> Result<()> {
    record.messages.push(Message {
        marker: record.next_marker(),
        seq: receipt["seq"].as_u64().context("the receipt has no sequence number")?,
        is_redacted: false,
    });
    Ok(())
}
