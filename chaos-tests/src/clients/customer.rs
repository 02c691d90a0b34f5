//! A simulated customer that repeatedly starts a conversation, sends twelve more messages and closes it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use client::{Client, ClientEvents};
use protocol::frames::Ack;
use routing::ids::ConversationId;
use serde_json::{Value, json};

use super::{Pace, ask, post, record};
use crate::client_log::SharedClientLog;
use crate::history::{By, Input, Operation, Outcome, Output, Recorder};

/// The timeout for sending a message over REST. After a timeout, the outcome is unknown.
const POST_TIMEOUT: Duration = Duration::from_millis(1_500);
const TURNS: u64 = 12;

pub(super) fn subject(number: usize) -> String {
    format!("customer-{number}")
}

pub(super) struct Customer {
    pub(super) number: usize,
    pub(super) client: Client,
    pub(super) client_log: SharedClientLog,
    pub(super) recorder: Recorder,
    pub(super) writing: Arc<AtomicBool>,
    pub(super) texts: AtomicU64,
    pub(super) pace: Pace,
    pub(super) rest: Rest,
}

impl Customer {
    pub(super) async fn read(self: Arc<Self>, mut events: ClientEvents) {
        let name = format!("customer {}", self.number);
        while let Some(event) = events.recv().await {
            self.client_log.lock().await.record_customer_event(&name, &event);
        }
    }

    fn next_text(&self) -> String {
        let n = self.texts.fetch_add(1, Ordering::Relaxed);
        format!("customer {} says {n}", self.number)
    }

    pub(super) async fn write(self: Arc<Self>) {
        tokio::time::sleep(Duration::from_millis(10 * self.number as u64)).await;
        while self.writing.load(Ordering::Relaxed) {
            let text = self.next_text();
            self.client_log.lock().await.ledger.sent(text.clone());
            let call = self.recorder.now();
            let Ok(ack) = self.client.start(BTreeMap::new(), Some(&text)).await else {
                tokio::time::sleep(Duration::from_millis(500)).await;
                continue;
            };
            let Some(conversation) = ack.conversation else { continue };
            self.recorder.record(Operation {
                client: subject(self.number).into(),
                call,
                returned: Some(self.recorder.now()),
                input: post(conversation, &text, By::Customer),
                outcome: Outcome::Done(Output::Ack {
                    seq: ack.seq,
                    epoch: None,
                }),
            });
            {
                let mut client_log = self.client_log.lock().await;
                client_log.conversations.insert(conversation, self.number);
                client_log.customer_message_acknowledged(text, (conversation, ack.seq.unwrap_or(0)));
            }
            self.chat(conversation).await;
        }
    }

    async fn chat(&self, conversation: ConversationId) {
        let between_ms = self.pace.between.as_millis() as u64;
        for turn in 0..TURNS {
            let more_ms = (self.number as u64 * 37 + turn * 131) % between_ms;
            tokio::time::sleep(Duration::from_millis(between_ms + more_ms)).await;
            if !self.writing.load(Ordering::Relaxed) {
                return;
            }
            self.say(conversation, turn).await;
        }
        let close = Input::Close {
            conversation: conversation.to_string().into(),
            by: By::Customer,
        };
        let pending = self.recorder.call(subject(self.number), close);
        // The conversation may already be closed.
        if let Ok(Ack { seq: Some(seq), .. }) = record(pending, self.client.close_conversation(conversation)).await {
            let client_log = self.client_log.lock().await;
            client_log.deliveries.lock().ended.insert((conversation, seq));
        }
    }

    async fn say(&self, conversation: ConversationId, turn: u64) {
        let text = self.next_text();
        self.client_log.lock().await.ledger.sent(text.clone());
        let pending = self
            .recorder
            .call(subject(self.number), post(conversation, &text, By::Customer));
        let one_in = self.pace.rest_one_in;
        if one_in > 0 && (turn + self.number as u64).is_multiple_of(one_in) {
            let posted = self.rest.post(conversation, &text, turn as usize).await;
            match &posted {
                PostOutcome::At(seq) => pending.done(Output::Ack {
                    seq: Some(*seq),
                    epoch: None,
                }),
                PostOutcome::Refused(code) => pending.refused(code.clone()),
                PostOutcome::Unknown => pending.unknown(),
            }
            let mut client_log = self.client_log.lock().await;
            match posted {
                PostOutcome::At(seq) => client_log.customer_message_acknowledged(text, (conversation, seq)),
                PostOutcome::Refused(_) => client_log.ledger.rejected(text),
                PostOutcome::Unknown => {}
            }
            return;
        }
        let ack = self.client.message(conversation, text.clone());
        let client_log = self.client_log.clone();
        let answered = async move {
            let result = record(pending, ack).await;
            let mut client_log = client_log.lock().await;
            match result {
                Ok(ack) => client_log.customer_message_acknowledged(text, (conversation, ack.seq.unwrap_or(0))),
                refused => client_log.answered(text, conversation, refused),
            }
        };
        if turn.is_multiple_of(3) {
            answered.await;
        } else {
            tokio::spawn(answered);
        }
    }
}

/// The outcome of sending a message over REST.
enum PostOutcome {
    At(u64),
    Refused(String),
    Unknown,
}

/// A REST client that does not retry a request once it has been sent.
pub(super) struct Rest {
    http: reqwest::Client,
    urls: Vec<String>,
    token: String,
}

impl Rest {
    pub(super) fn new(urls: Vec<String>, token: String) -> Self {
        let http = reqwest::Client::builder().timeout(POST_TIMEOUT);
        Self {
            http: http.build().expect("failed to build the HTTP client"),
            urls,
            token,
        }
    }

    async fn post(&self, conversation: ConversationId, text: &str, turn: usize) -> PostOutcome {
        let request = |url: &str| {
            self.http
                .post(format!("{url}/v1/conversations/{conversation}/messages"))
                .bearer_auth(&self.token)
                .json(&json!({"body": {"text": text}}))
        };
        let urls = self.urls.iter().cycle().skip(turn).take(self.urls.len());
        let response = match ask(urls, request).await {
            None => return PostOutcome::Refused("not_connected".into()),
            Some(Err(_)) => return PostOutcome::Unknown,
            Some(Ok(response)) => response,
        };
        let status = response.status();
        let Ok(body) = response.json::<Value>().await else {
            return PostOutcome::Unknown;
        };
        match (status.is_success(), body["seq"].as_u64()) {
            (true, Some(seq)) => PostOutcome::At(seq),
            (true, None) => PostOutcome::Unknown,
            (false, _) => match body["code"].as_str() {
                Some("outcome_unknown") | None => PostOutcome::Unknown,
                Some(code) => PostOutcome::Refused(code.to_owned()),
            },
        }
    }
}
