//! Tests that bot replies are generated and delivered on real nodes despite failures of conversation actors, the event
//! consumer and shard leaders.
//!
//! Customers send messages through an HTTP channel, a bot echoes each one, and a fake messaging provider records the
//! replies. A recorded reply proves that both the bot call and the outbound delivery happened.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::post;
use axum::{Json, Router};
use parking_lot::Mutex;
use protocol::token::Role;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use super::real_nodes::{NO_BACKTRACES, Nodes, TENANT, TIMEOUT, token};

const TENANT_FILE: &str = r#"
[tenant]
name = "effects"

[[key]]
kid = "k"
algorithm = "HS256"
secret = "a secret for tests only, of more than 32 bytes"

[[queue]]
name = "front"

[[queue]]
name = "support"

[fallback]
queues = ["front"]

[[agent]]
name = "echo"
queues = ["front"]
attributes = { bot = true }
channels = { sms = { concurrent_max = 50 } }

[[agent]]
name = "boss"
queues = []
role = "supervisor"
channels = { web_chat = { concurrent_max = 1 } }

[[secret]]
name = "bot"
value = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"

[[secret]]
name = "provider"
value = "the-gateway-secret"

[[bot]]
name = "echo"
url = "$PEER/bot"
secret = "bot"
handoff_queue = "support"
timeout = "20s"

[[channel]]
name = "texts"
channel = "sms"

[channel.http]
secrets = { key = "provider" }
signature = { header = "?key", algorithm = "secret", secret = "key" }
receive = { id = "event.id", from = "event.from", text = "event.text" }
send = { url = "'$PEER/send'", body = "{'to': to, 'text': text, 'key': key}", idempotent = $IDEMPOTENT }
"#;

const ACTIVE_ACTORS: (&str, &str) = ("kaiwa_actors", "actor_type=\"conversation\"");
const ACTOR_RESTARTS: (&str, &str) = ("kaiwa_actor_restarts_total", "actor_type=\"conversation\"");
const CONSUMER_RESTARTS: (&str, &str) = ("kaiwa_worker_restarts_total", "worker=\"event_consumer\"");
const EFFECT_PANICS: (&str, &str) = ("kaiwa_effect_panics_total", "");
const SKIPPED_LLM_CALLS: (&str, &str) = ("kaiwa_effects_skipped_total", "kind=\"assistant\"");
/// Includes the transfers that a shard supervisor requests when it exceeds its restart limit.
const REQUESTED_TRANSFERS: (&str, &str) = ("kaiwa_raft_leadership_transfers_total", "reason=\"requested\"");
const PENDING_EFFECTS: (&str, &str) = ("kaiwa_effects_pending", "");

/// The state of the fake bot and the fake provider, including the requests that they have received.
#[derive(Debug, Default)]
struct Peer {
    /// Conversation IDs by customer.
    conversations: BTreeMap<String, String>,
    /// The replies that the fake messaging provider accepted, by customer and in order of arrival.
    replies: BTreeMap<String, Vec<String>>,
    /// The idempotency keys of the accepted replies, if the provider deduplicates.
    keys: Option<BTreeSet<String>>,
    is_provider_down: bool,
    rejected: usize,
}

type SharedPeer = Arc<Mutex<Peer>>;

async fn bot(State(peer): State<SharedPeer>, Json(turn): Json<Value>) -> Json<Value> {
    let lines: Vec<&str> = turn["text"].as_str().unwrap().lines().collect();
    if let Some((customer, _)) = lines.first().and_then(|line| line.split_once('-')) {
        let conversation = turn["conversation"].as_str().unwrap().to_owned();
        peer.lock().conversations.insert(customer.to_owned(), conversation);
    }
    Json(json!({ "say": lines }))
}

async fn provider(State(peer): State<SharedPeer>, body: String) -> StatusCode {
    let message: Value = serde_json::from_str(&body).unwrap();
    let [to, text, key] = ["to", "text", "key"].map(|field| message[field].as_str().unwrap().to_owned());
    let mut peer = peer.lock();
    if peer.is_provider_down {
        peer.rejected += 1;
        return StatusCode::SERVICE_UNAVAILABLE;
    }
    if peer.keys.as_mut().is_none_or(|keys| keys.insert(key)) {
        peer.replies.entry(to).or_default().push(text);
    }
    StatusCode::OK
}

fn texts(customer: &str, numbers: Range<u32>) -> Vec<String> {
    numbers.map(|number| format!("{customer}-{number}")).collect()
}

async fn term(nodes: &Nodes, node: u64) -> u64 {
    nodes.cluster.status(node).await.unwrap().replica(1).unwrap().term
}

struct World {
    nodes: Nodes,
    /// The IDs of the nodes that are still running.
    alive: Vec<u64>,
    /// The shard's term at the start, if the provider cannot deduplicate. A later term may have interrupted a send.
    stable_term: Option<u64>,
    peer: SharedPeer,
    server: JoinHandle<()>,
}

impl Drop for World {
    fn drop(&mut self) {
        self.server.abort();
    }
}

impl World {
    async fn start(is_idempotent: bool) -> Self {
        Self::with_nodes(3, is_idempotent).await
    }

    async fn with_nodes(count: u64, is_idempotent: bool) -> Self {
        let peer = SharedPeer::default();
        peer.lock().keys = is_idempotent.then(BTreeSet::new);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let routes = Router::new().route("/bot", post(bot)).route("/send", post(provider));
        let routes = routes.with_state(peer.clone());
        let server = tokio::spawn(async move { axum::serve(listener, routes).await.unwrap() });
        let file = TENANT_FILE
            .replace("$PEER", &url)
            .replace("$IDEMPOTENT", &is_idempotent.to_string());
        let nodes = Nodes::with_tenant_in(count, &file, &[NO_BACKTRACES]).await;
        let alive = nodes.cluster.ids();
        let stable_term = (!is_idempotent).then_some(term(&nodes, alive[0]).await);
        Self {
            nodes,
            alive,
            stable_term,
            peer,
            server,
        }
    }

    /// Sends one inbound message from `customer` for each number in `numbers`. Each is retried until the cluster
    /// accepts it, as a real messaging provider would do.
    async fn write(&self, customer: &str, numbers: Range<u32>) {
        let node = self.nodes.cluster.api_url(self.alive[0]).unwrap();
        for text in texts(customer, numbers) {
            let url = format!(
                "{node}/v1/channels/{TENANT}/texts?key=the-gateway-secret&id={text}&from={customer}&text={text}"
            );
            let is_accepted = async || self.nodes.http.get(&url).send().await.unwrap().status().is_success();
            self.wait(&text, is_accepted).await;
        }
    }

    async fn wait(&self, what: &str, is_done: impl AsyncFn() -> bool) {
        let deadline = Instant::now() + 3 * TIMEOUT;
        while !is_done().await {
            assert!(Instant::now() < deadline, "timed out: {what}\n{:#?}", self.peer.lock());
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    fn replies(&self, customer: &str) -> Vec<String> {
        self.peer.lock().replies.get(customer).cloned().unwrap_or_default()
    }

    /// Returns the number of replies that the transcript shows as undelivered because a failover interrupted them.
    async fn interrupted(&self, customer: &str) -> usize {
        let Some(stable_term) = self.stable_term else { return 0 };
        let conversation = self.peer.lock().conversations.get(customer).cloned();
        let Some(conversation) = conversation else { return 0 };
        if term(&self.nodes, self.alive[0]).await == stable_term {
            return 0;
        }
        let path = format!("conversations/{conversation}/entries");
        let boss = token("k", Role::Supervisor, "boss");
        let (_, page) = self.nodes.call(Method::GET, &path, &boss, None).await;
        let entries = page["entries"].as_array().into_iter().flatten();
        entries.filter(|entry| entry["content"]["unconfirmed"] == true).count()
    }

    /// Waits for `count` replies, and asserts that they echo the customer's messages once each and in order.
    ///
    /// A busy machine can cause an election at any time. A reply that was being sent to a provider that cannot
    /// deduplicate is then not sent again, so it may be missing if the transcript reports it as undelivered.
    async fn assert_echoed(&self, customer: &str, count: u32) {
        let expected = texts(customer, 0..count);
        let is_complete = async || self.interrupted(customer).await + self.replies(customer).len() >= expected.len();
        self.wait(customer, is_complete).await;
        let replies = self.replies(customer);
        let in_order = Vec::from_iter(expected.into_iter().filter(|text| replies.contains(text)));
        assert_eq!(replies, in_order);
    }

    async fn set_failpoint(&self, name: &str, actions: &str) {
        let (path, body) = (format!("/v1/admin/failpoints/{name}"), json!({ "actions": actions }));
        for node in &self.alive {
            self.nodes
                .cluster
                .admin(*node, Method::PUT, &path, Some(&body))
                .await
                .unwrap();
        }
    }

    /// Returns the sum of a metric over the live nodes.
    async fn metric(&self, (name, label): (&str, &str)) -> u64 {
        let mut sum = 0.0;
        for node in &self.alive {
            sum += self.nodes.metrics(*node).await.sum(name, label);
        }
        sum as u64
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_turn_and_delivery_happens_once_and_in_order_while_actors_and_the_consumer_fail() {
    let world = World::start(false).await;
    let customers: Vec<String> = ('a'..='j').map(|letter| format!("customer{letter}")).collect();
    world.set_failpoint("actors::conversation", "15%panic").await;
    world.set_failpoint("actors::effect", "15%panic").await;
    for round in 0..4 {
        let restarts = world.metric(CONSUMER_RESTARTS).await;
        for (index, customer) in customers.iter().enumerate() {
            world.write(customer, 3 * round..3 * (round + 1)).await;
            if index == customers.len() / 2 {
                world.set_failpoint("workers::event_consumer", "1*panic").await;
            }
        }
        world
            .wait("the consumer to fail", async || {
                world.metric(CONSUMER_RESTARTS).await > restarts
            })
            .await;
    }
    for customer in &customers {
        world.assert_echoed(customer, 12).await;
    }
    assert!(world.metric(ACTOR_RESTARTS).await > 0);
    assert!(world.metric(EFFECT_PANICS).await > 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_conversation_that_keeps_failing_affects_no_other_and_catches_up() {
    let world = World::start(false).await;
    for customer in ["ann", "bob", "eve"] {
        world.write(customer, 0..1).await;
        world.assert_echoed(customer, 1).await;
    }
    let transfers = world.metric(REQUESTED_TRANSFERS).await;
    let conversations = world.peer.lock().conversations.clone();
    let failpoints = [
        format!("actors::conversation::{}", conversations["ann"]),
        format!("actors::effect::{}", conversations["bob"]),
    ];
    for failpoint in &failpoints {
        world.set_failpoint(failpoint, "panic").await;
    }
    world.write("ann", 1..3).await;
    world.write("bob", 1..3).await;

    // Twice the shard's restart budget.
    let has_failed = async || world.metric(ACTOR_RESTARTS).await > 20 && world.metric(EFFECT_PANICS).await > 20;
    world.wait("repeated failures", has_failed).await;
    world.write("eve", 1..6).await;
    world.assert_echoed("eve", 6).await;
    // The leader may still change: the cluster rebalances leadership after 30 seconds.
    assert_eq!(world.metric(REQUESTED_TRANSFERS).await, transfers);
    assert_eq!((world.replies("ann").len(), world.replies("bob").len()), (1, 1));

    for failpoint in &failpoints {
        world.set_failpoint(failpoint, "off").await;
    }
    world.assert_echoed("ann", 3).await;
    world.assert_echoed("bob", 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_actor_is_passivated_and_pending_effects_reactivate_it_after_a_failover() {
    let mut world = World::start(true).await;
    world.write("ann", 0..1).await;
    world.assert_echoed("ann", 1).await;
    world
        .wait("activation", async || world.metric(ACTIVE_ACTORS).await == 1)
        .await;
    world
        .wait("passivation", async || world.metric(ACTIVE_ACTORS).await == 0)
        .await;
    assert_eq!(world.metric(PENDING_EFFECTS).await, 0);

    // Leave one delivery and one bot turn pending.
    world.peer.lock().is_provider_down = true;
    world.write("ann", 1..2).await;
    world
        .wait("a failed delivery", async || world.peer.lock().rejected > 0)
        .await;
    world.set_failpoint("actors::effect", "panic").await;
    world.write("ann", 2..3).await;
    world
        .wait("a pending effect", async || world.metric(PENDING_EFFECTS).await > 0)
        .await;

    let leader = world.nodes.leader(1).await;
    world.nodes.cluster.kill(leader).unwrap();
    world.alive.retain(|node| *node != leader);
    world.peer.lock().is_provider_down = false;
    world.set_failpoint("actors::effect", "off").await;
    world.assert_echoed("ann", 3).await;
    world
        .wait("reactivation", async || world.metric(ACTIVE_ACTORS).await == 1)
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_node_retries_a_refused_delivery_after_a_graceful_restart() {
    let mut world = World::with_nodes(1, false).await;
    // The restart begins a new term, but must interrupt nothing.
    world.stable_term = None;
    world.peer.lock().is_provider_down = true;
    world.write("ann", 0..1).await;
    world
        .wait("a failed delivery", async || world.peer.lock().rejected > 0)
        .await;

    world.nodes.cluster.stop(1).await.unwrap();
    world.peer.lock().is_provider_down = false;
    world.nodes.cluster.start_node(1).unwrap();
    world.assert_echoed("ann", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn skipped_llm_calls_are_counted() {
    let world = World::start(false).await;
    let nodes = &world.nodes;
    let provider = json!({ "url": "http://127.0.0.1:9/v1", "model": "none" });
    nodes
        .admin(Method::PUT, "resources/llm_provider/local", Some(provider))
        .await;
    let assistant = json!({ "llm_provider": "local", "summaries": true });
    nodes
        .admin(Method::PUT, "resources/assistant/ours", Some(assistant))
        .await;
    world.write("ann", 0..1).await;
    world.assert_echoed("ann", 1).await;
    world.set_failpoint("actors::effect", "panic").await;

    // Closing a conversation triggers a summary.
    let close = format!("conversations/{}/close", world.peer.lock().conversations["ann"]);
    nodes.admin(Method::POST, &close, Some(json!({}))).await;
    world
        .wait("a skipped call", async || world.metric(SKIPPED_LLM_CALLS).await > 0)
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_bot_is_signed_out() {
    let world = World::start(false).await;
    let agents_with = async |presence: &str| {
        let page = world.nodes.admin(Method::GET, "agents", None).await;
        let agents = page["agents"].as_array().unwrap().iter();
        agents.filter(|agent| agent["presence"] == presence).count()
    };
    world
        .wait("the sign-in", async || agents_with("available").await == 1)
        .await;
    world.nodes.admin(Method::DELETE, "resources/bot/echo", None).await;
    // The supervisor never signs in.
    world
        .wait("the sign-out", async || agents_with("offline").await == 2)
        .await;
}
