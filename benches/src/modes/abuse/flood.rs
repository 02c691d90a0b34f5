//! Anonymous widget visitors who ignore every refusal.
//!
//! The visitors take turns. In a visit, one gets a token, opens a socket, starts a conversation, posts a message and
//! announces an upload that never follows. It keeps its token and socket for later visits.

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use anyhow::{Context, Result};
use protocol::frames::{ClientFrame, ServerFrame, Text, web_chat};
use routing::ids::{ConversationId, TenantId};
use serde::Serialize;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use crate::modes::raw::{self, ConnectOptions, Reasons, Socket};

/// The name of the widget that the visitors use.
pub(super) const WIDGET: &str = "flood";
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
const MESSAGE: &str = "This message is part of a load test.";
const UPLOAD_BYTES: &str = "1024";

/// One request of a visit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Step {
    Token,
    Socket,
    Conversation,
    Message,
    Upload,
}

/// Why a request was not accepted.
#[derive(Debug)]
enum Rejection {
    /// The node responded with this error code.
    Refused(String),
    /// There was no usable response.
    Failed(String),
}

/// The outcomes of a set of requests.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Counts {
    pub sent: u64,
    pub accepted: u64,
    /// The requests that a node answered with an error.
    pub refused: u64,
    /// The requests that timed out or whose connection broke.
    pub failed: u64,
    /// The refused and failed requests, by reason.
    pub reasons: Reasons,
}

impl Counts {
    fn record(&mut self, outcome: &Result<(), Rejection>) {
        self.sent += 1;
        let (count, reason) = match outcome {
            Ok(()) => (&mut self.accepted, None),
            Err(Rejection::Refused(code)) => (&mut self.refused, Some(code)),
            Err(Rejection::Failed(reason)) => (&mut self.failed, Some(reason)),
        };
        *count += 1;
        if let Some(reason) = reason {
            *self.reasons.entry(reason.clone()).or_default() += 1;
        }
    }
}

impl std::fmt::Display for Counts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{} sent, {} accepted, {} refused, {} failed",
            self.sent, self.accepted, self.refused, self.failed
        )
    }
}

/// What the visitors did in one period.
#[derive(Debug, Default, Serialize)]
pub(super) struct FloodPeriod {
    pub requests: Counts,
    /// The requests that were due but not sent, because every visitor was waiting for a response.
    pub skipped: u64,
    /// The sockets that the visitors held at the end of the period.
    pub sockets: usize,
}

struct Visitor {
    url: String,
    tenant: TenantId,
    source: Ipv4Addr,
    http: reqwest::Client,
    token: Option<String>,
    socket: Option<Box<Socket>>,
    conversation: Option<ConversationId>,
    /// The number of requests so far, which also numbers the visitor's commands.
    requests: u64,
    next: Step,
}

/// A visitor who has finished a request, with that request and its outcome.
type Finished = (Visitor, Step, Result<(), Rejection>);

impl Visitor {
    /// Returns the first step after `done` that is both possible and needed, or `None` at the end of a visit.
    fn step_after(&self, done: Option<Step>) -> Option<Step> {
        let (token, socket, conversation) = (self.token.is_some(), self.socket.is_some(), self.conversation.is_some());
        let steps = [
            (Step::Token, !token),
            (Step::Socket, token && !socket),
            (Step::Conversation, socket),
            (Step::Message, socket && conversation),
            (Step::Upload, conversation),
        ];
        let found = steps.into_iter().find(|(step, due)| *due && Some(*step) > done);
        found.map(|(step, _)| step)
    }

    fn restart_visit(&mut self) {
        self.next = self.step_after(None).unwrap_or(Step::Token);
    }

    async fn act(mut self) -> Finished {
        self.requests += 1;
        let step = self.next;
        let outcome = timeout(RESPONSE_TIMEOUT, self.request(step)).await;
        let outcome = outcome.unwrap_or_else(|_| Err(Rejection::Failed("timed out".to_owned())));
        (self, step, outcome)
    }

    async fn request(&mut self, step: Step) -> Result<(), Rejection> {
        let (number, token) = (self.requests, self.token.clone().unwrap_or_default());
        match (step, self.conversation) {
            (Step::Token, _) => {
                let url = format!("{}/v1/widgets/{}/{WIDGET}", self.url, self.tenant);
                let issued = call(self.http.post(url).json(&json!({}))).await?;
                self.token = issued["token"].as_str().map(str::to_owned);
            }
            (Step::Socket, _) => {
                let options = ConnectOptions {
                    url: &self.url,
                    token,
                    instance: 1,
                    source: Some(self.source),
                    receive_buffer: None,
                };
                let socket = raw::greet(&options).await.map_err(|reason| {
                    if reason.starts_with("hello: ") || reason.starts_with("upgrade: http") {
                        Rejection::Refused(reason)
                    } else {
                        Rejection::Failed(reason)
                    }
                })?;
                self.socket = Some(Box::new(socket));
            }
            (Step::Conversation, _) => {
                let frame = ClientFrame::Start {
                    number,
                    customer: None,
                    channel: web_chat(),
                    attributes: BTreeMap::new(),
                    message: Some(Text::plain(MESSAGE)),
                    schedule: None,
                    callback: None,
                };
                self.conversation = self.command(frame).await?;
            }
            (Step::Message, Some(conversation)) => {
                let frame = ClientFrame::Message {
                    number,
                    conversation,
                    body: Text::plain(MESSAGE),
                    epoch: None,
                };
                self.command(frame).await?;
            }
            (Step::Upload, Some(conversation)) => {
                let url = format!("{}/v1/conversations/{conversation}/files", self.url);
                let request = self.http.post(url).bearer_auth(token);
                let request = request.header("tus-resumable", "1.0.0");
                call(request.header("upload-length", UPLOAD_BYTES)).await?;
            }
            (Step::Message | Step::Upload, None) => return Err(Rejection::Failed("no conversation".to_owned())),
        }
        Ok(())
    }

    /// Sends a command and returns the conversation in its acknowledgment. The socket is dropped if none arrives.
    async fn command(&mut self, frame: ClientFrame) -> Result<Option<ConversationId>, Rejection> {
        let Some(mut socket) = self.socket.take() else {
            return Err(Rejection::Failed("no socket".to_owned()));
        };
        let id = self.requests;
        raw::send(&mut socket, id, frame).await.map_err(Rejection::Failed)?;
        let outcome = loop {
            match raw::next(&mut socket).await.map_err(Rejection::Failed)? {
                ServerFrame::Ack(ack) if ack.id == id => break Ok(ack.conversation),
                ServerFrame::Error(error) => break Err(Rejection::Refused(error.code)),
                _ => {}
            }
        };
        self.socket = Some(socket);
        outcome
    }
}

/// Sends an HTTP request and returns the JSON response, or `null` if it has none.
async fn call(request: reqwest::RequestBuilder) -> Result<Value, Rejection> {
    let response = request.send().await;
    let response = response.map_err(|error| Rejection::Failed(error.without_url().to_string()))?;
    let status = response.status();
    let body: Value = response.json().await.unwrap_or_default();
    if status.is_success() {
        return Ok(body);
    }
    Err(Rejection::Refused(
        body["code"].as_str().unwrap_or(status.as_str()).to_owned(),
    ))
}

/// All abusive visitors, and the outcomes of their requests so far.
pub(super) struct Flood {
    /// The visitors who are not waiting for a response. Those in the middle of a visit are at the front.
    ready: VecDeque<Visitor>,
    pub by_step: BTreeMap<Step, Counts>,
}

impl Flood {
    /// Spreads `visitors` evenly over the nodes at `urls` and over `addresses` loopback source addresses.
    pub(super) fn new(urls: &[String], tenant: TenantId, visitors: usize, addresses: usize) -> Result<Self> {
        let clients = (0..addresses.min(visitors)).map(|number| {
            reqwest::Client::builder()
                .local_address(IpAddr::V4(raw::source(number)))
                // Visitors do not share connections.
                .pool_max_idle_per_host(0)
                // Loading the system's certificates for thousands of clients would take minutes.
                .tls_built_in_root_certs(false)
                .no_proxy()
                .build()
        });
        let clients: Vec<reqwest::Client> = clients.collect::<Result<_, _>>()?;
        let ready = (0..visitors).map(|number| {
            // Each address uses every node, because nodes count their budgets separately.
            let (address, round) = (number % clients.len(), number / clients.len());
            Visitor {
                url: urls[(address + round) % urls.len()].trim_end_matches('/').to_owned(),
                tenant,
                source: raw::source(address),
                http: clients[address].clone(),
                token: None,
                socket: None,
                conversation: None,
                requests: 0,
                next: Step::Token,
            }
        });
        Ok(Self {
            ready: ready.collect(),
            by_step: BTreeMap::new(),
        })
    }

    /// Returns the number of visitors who have sent a request.
    pub(super) fn active(&self) -> usize {
        self.ready.iter().filter(|visitor| visitor.requests > 0).count()
    }

    /// Sends `rate` requests per second for `length`, regardless of the responses. Then waits for the outstanding ones
    /// and closes all sockets.
    pub(super) async fn run(&mut self, rate: f64, length: Duration) -> Result<FloodPeriod> {
        let (started, mut period) = (Instant::now(), FloodPeriod::default());
        let mut in_flight: JoinSet<Finished> = JoinSet::new();
        for number in 0..(rate * length.as_secs_f64()) as u64 {
            sleep_until(started + Duration::from_secs_f64(number as f64 / rate)).await;
            while let Some(finished) = in_flight.try_join_next() {
                self.finish(finished.context("a visitor panicked")?, &mut period);
            }
            match self.ready.pop_front() {
                Some(visitor) => drop(in_flight.spawn(visitor.act())),
                None => period.skipped += 1,
            }
        }
        while let Some(finished) = in_flight.join_next().await {
            self.finish(finished.context("a visitor panicked")?, &mut period);
        }
        for visitor in &mut self.ready {
            period.sockets += usize::from(visitor.socket.take().is_some());
            visitor.restart_visit();
        }
        Ok(period)
    }

    fn finish(&mut self, (mut visitor, step, outcome): Finished, period: &mut FloodPeriod) {
        period.requests.record(&outcome);
        self.by_step.entry(step).or_default().record(&outcome);
        if let Some(next) = visitor.step_after(Some(step)) {
            visitor.next = next;
            self.ready.push_front(visitor);
        } else {
            visitor.restart_visit();
            self.ready.push_back(visitor);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn flood(visitors: usize, addresses: usize) -> Flood {
        let urls = ["http://a", "http://b", "http://c"].map(str::to_owned);
        Flood::new(&urls, TenantId(1), visitors, addresses).unwrap()
    }

    #[test]
    fn every_address_uses_every_node() {
        let flood = flood(18, 6);
        let pairs: BTreeSet<_> = flood
            .ready
            .iter()
            .map(|visitor| (visitor.source, &visitor.url))
            .collect();
        assert_eq!(pairs.len(), 18);
    }

    #[test]
    fn a_visit_continues_until_a_prerequisite_is_refused() {
        let (mut flood, mut period) = (flood(2, 1), FloodPeriod::default());
        let mut first = flood.ready.pop_front().unwrap();
        first.token = Some("token".to_owned());
        flood.finish((first, Step::Token, Ok(())), &mut period);
        let first = flood.ready.pop_front().unwrap();
        assert_eq!(first.next, Step::Socket);
        let refused = Err(Rejection::Refused("too_many_connections".to_owned()));
        flood.finish((first, Step::Socket, refused), &mut period);
        let next: Vec<Step> = flood.ready.iter().map(|visitor| visitor.next).collect();
        assert_eq!(next, [Step::Token, Step::Socket]);
        assert_eq!(period.requests.to_string(), "2 sent, 1 accepted, 1 refused, 0 failed");
    }
}
