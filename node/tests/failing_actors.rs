//! Injects actor panics and stalled threads into real nodes, and checks that waiting conversations are still routed.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use client::{Client, ClientEvent, ClientEvents};
use protocol::frames::{ClientFrame, ServerFrame};
use protocol::token::Role;
use reqwest::Method;
use routing::ids::ConversationId;
use routing::view::Presence;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::real_nodes::{NO_BACKTRACES, Nodes, Socket, TIMEOUT, token};

const POLICY: &str = r#"
[tenant]
name = "failing"

[[key]]
kid = "k"
algorithm = "HS256"
secret = "a secret for tests only, of more than 32 bytes"

[[queue]]
name = "general"
offer_timeout = "30s"

[fallback]
queues = ["general"]

[[agent]]
name = "ada"
queues = ["general"]
channels = { web_chat = { concurrent_max = 50 } }

[[agent]]
name = "boss"
queues = []
role = "supervisor"
channels = { web_chat = { concurrent_max = 1 } }
"#;

/// The environment variable that makes nodes log each change of presence.
const PRESENCE_LOG: (&str, &str) = ("KAIWA_LOG__FILTER", "warn,engine::actors::presence=debug");

struct World {
    nodes: Nodes,
    clients: u64,
}

impl World {
    async fn start(nodes: u64) -> Self {
        let nodes = Nodes::with_tenant_in(nodes, POLICY, &[NO_BACKTRACES]).await;
        Self { nodes, clients: 0 }
    }

    fn client(&mut self, role: Role, subject: &str) -> (Client, ClientEvents) {
        self.clients += 1;
        Client::connect(self.nodes.cluster.api_urls(), token("k", role, subject), self.clients)
    }

    async fn fail(&self, node: u64, point: &str, actions: &str) {
        let path = format!("/v1/admin/failpoints/{point}");
        let body = json!({ "actions": actions });
        self.nodes
            .cluster
            .admin(node, Method::PUT, &path, Some(&body))
            .await
            .unwrap();
    }

    async fn conversation(&self, id: ConversationId) -> Value {
        let path = format!("conversations/{id}");
        let boss = token("k", Role::Supervisor, "boss");
        self.nodes.call(Method::GET, &path, &boss, None).await.1
    }

    async fn wait(&self, id: ConversationId, what: &str, is_so: impl Fn(&Value) -> bool) {
        let until = Instant::now() + TIMEOUT;
        loop {
            let now = self.conversation(id).await;
            if is_so(&now) {
                return;
            }
            assert!(
                Instant::now() < until,
                "{what}: {now}\n{}",
                self.nodes.cluster.log_tail(1)
            );
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Returns how many times actors of type `actor_type` have restarted on `node`.
    async fn restarts(&self, node: u64, actor_type: &str) -> u64 {
        self.metric(node, "kaiwa_actor_restarts_total", actor_type).await
    }

    /// Returns how many times the nodes have logged `message`.
    fn logged(&self, message: &str) -> usize {
        let cluster = &self.nodes.cluster;
        let log = |node| std::fs::read_to_string(cluster.log_file(node)).unwrap();
        cluster
            .ids()
            .into_iter()
            .map(|node| log(node).matches(message).count())
            .sum()
    }

    async fn wait_for_log(&self, message: &str, times: usize) {
        let until = Instant::now() + TIMEOUT;
        while self.logged(message) < times {
            assert!(Instant::now() < until, "{message}\n{}", self.nodes.cluster.log_tail(1));
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    async fn metric(&self, node: u64, name: &str, actor_type: &str) -> u64 {
        let scrape = self.nodes.metrics(node).await;
        scrape.sum(name, &format!("actor_type=\"{actor_type}\"")) as u64
    }
}

fn offered(view: &Value) -> bool {
    view["phase"] == "offered"
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn routing_continues_after_each_actor_panics_once() {
    let mut world = World::start(1).await;
    let (ada, _ada_hears) = world.client(Role::Agent, "ada");
    ada.sign_in().await.unwrap();
    for (point, actor_type) in [
        ("actors::queue_manager", "queue_manager"),
        ("actors::conversation", "conversation"),
        ("actors::agent", "agent"),
        ("actors::supervisor", "supervisor"),
        ("actors::fan_out", "supervisor"),
    ] {
        let before = world.restarts(1, actor_type).await;
        world.fail(1, point, "1*panic").await;
        let (customer, _hears) = world.client(Role::Customer, &format!("of {point}"));
        let begun = customer.start(BTreeMap::new(), Some("hello")).await.unwrap();
        let id = begun.conversation.unwrap();
        if point == "actors::agent" {
            // Send the agent actor a message, so that it reaches the failpoint.
            ada.break_connection();
        }
        world.wait(id, point, offered).await;
        let until = Instant::now() + TIMEOUT;
        while world.restarts(1, actor_type).await == before {
            assert!(Instant::now() < until, "the failpoint {point} never fired");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        customer.close();
        // The customer's disconnect must be detected regardless of which actor failed.
        world
            .wait(id, "the customer to be gone", |view| view["customer_present"] == false)
            .await;
    }
    // The agent's presence lease survived all failures, so the agent still receives offers.
    let (customer, _hears) = world.client(Role::Customer, "the last");
    let begun = customer.start(BTreeMap::new(), None).await.unwrap();
    world.wait(begun.conversation.unwrap(), "the last", offered).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn customer_disconnect_is_detected_despite_an_actor_panic() {
    let mut world = World::start(1).await;
    let (customer, _hears) = world.client(Role::Customer, "cus");
    let begun = customer.start(BTreeMap::new(), Some("hello")).await.unwrap();
    let id = begun.conversation.unwrap();
    world
        .wait(id, "the customer to be there", |view| view["customer_present"] == true)
        .await;
    // Once the actor exists, its next message is the disconnect, which triggers the panic.
    let until = Instant::now() + TIMEOUT;
    while world.metric(1, "kaiwa_actors", "conversation").await == 0 {
        assert!(Instant::now() < until, "the conversation actor did not start");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    world.fail(1, "actors::conversation", "1*panic").await;
    customer.close();
    world
        .wait(id, "the customer to be gone", |view| view["customer_present"] == false)
        .await;
    assert_eq!(world.restarts(1, "conversation").await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn crash_loop_is_bounded_and_transfers_leadership() {
    for point in ["actors::queue_manager", "actors::supervisor"] {
        let mut world = World::start(3).await;
        let (ada, _ada_hears) = world.client(Role::Agent, "ada");
        ada.sign_in().await.unwrap();
        let bad = world.nodes.leader(1).await;
        let actor_type = point.trim_start_matches("actors::");
        world.fail(bad, point, "panic").await;
        let (customer, _hears) = world.client(Role::Customer, "cus");
        let begun = customer.start(BTreeMap::new(), Some("hello")).await.unwrap();
        world.wait(begun.conversation.unwrap(), point, offered).await;
        // The failing node may have made the offer before it transferred leadership.
        let until = Instant::now() + TIMEOUT;
        while world.nodes.leader(1).await == bad {
            assert!(Instant::now() < until, "{point}: leadership was not transferred");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        // On a follower, only the shard supervisor keeps failing: up to ten times, then once every five seconds.
        let restarts = world.restarts(bad, actor_type).await;
        assert!((1..=40).contains(&restarts), "{restarts}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_client_thread_does_not_block_commits_or_offers() {
    let nodes = Nodes::with_tenant_in(3, POLICY, &[("TOKIO_WORKER_THREADS", "1")]).await;
    let world = World { nodes, clients: 0 };
    let (cluster, leader) = (&world.nodes.cluster, world.nodes.leader(1).await);
    // Block the leader's only thread for client connections.
    world.fail(leader, "gateway::upgrade", "pause").await;
    let url = format!("{}/v1/ws", cluster.api_url(leader).unwrap());
    let stuck = reqwest::Client::new().get(url).timeout(Duration::from_secs(1));
    assert!(stuck.send().await.unwrap_err().is_timeout());

    let other = vec![cluster.api_url(leader % 3 + 1).unwrap()];
    let (ada, _ada_hears) = Client::connect(other.clone(), token("k", Role::Agent, "ada"), 1);
    ada.sign_in().await.unwrap();
    let (customer, _hears) = Client::connect(other, token("k", Role::Customer, "cus"), 2);
    customer.start(BTreeMap::new(), None).await.unwrap();
    let until = Instant::now() + TIMEOUT;
    let decided = async || {
        let scrape = world.nodes.metrics(leader).await;
        scrape.sum("kaiwa_assign_decisions_total", "policy=\"offer\"") > 0.0
    };
    while !decided().await {
        assert!(Instant::now() < until, "no offer\n{}", cluster.log_tail(leader));
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    world.fail(leader, "gateway::upgrade", "off").await;
}

/// Waits for the next frame for which `pick` returns `Some`, and returns that value.
async fn next_frame<T>(events: &mut ClientEvents, what: &str, pick: impl Fn(ServerFrame) -> Option<T>) -> T {
    let found = async {
        loop {
            match events.recv().await.expect("the client runs") {
                ClientEvent::Frame(frame) => {
                    if let Some(picked) = pick(frame) {
                        return picked;
                    }
                }
                ClientEvent::Connected { .. } => {}
                other => panic!("waiting for {what}: {other:?}"),
            }
        }
    };
    timeout(TIMEOUT, found).await.expect(what)
}

/// Connects an agent, waits for the initial state snapshot, and then signs the agent in. This order ensures that each
/// offer arrives as its own frame instead of inside the snapshot.
async fn sign_in(world: &mut World, name: &str) -> (Client, ClientEvents) {
    let (agent, mut events) = world.client(Role::Agent, name);
    next_frame(&mut events, "the snapshot", |frame| {
        matches!(frame, ServerFrame::Snapshot { .. }).then_some(())
    })
    .await;
    agent.sign_in().await.unwrap();
    (agent, events)
}

async fn next_offer(events: &mut ClientEvents) -> ConversationId {
    next_frame(events, "an offer", |frame| match frame {
        ServerFrame::Offered { conversation, .. } => Some(conversation),
        _ => None,
    })
    .await
}

/// A test customer's conversation. It tracks the sequence numbers of acknowledged messages and of received transcript
/// entries, to detect lost or duplicate messages.
struct Chat {
    customer: Client,
    events: ClientEvents,
    conversation: ConversationId,
    acknowledged: Vec<u64>,
    received: Vec<u64>,
}

impl Chat {
    async fn start(world: &mut World, subject: &str) -> Self {
        let (customer, events) = world.client(Role::Customer, subject);
        let started = customer.start(BTreeMap::new(), None).await.unwrap();
        Self {
            customer,
            events,
            conversation: started.conversation.unwrap(),
            acknowledged: Vec::new(),
            received: Vec::new(),
        }
    }

    /// Sends messages until `is_done` returns `true`, at most ten per second to stay below the rate limit.
    async fn write_until(&mut self, what: &str, is_done: impl AsyncFn() -> bool) {
        let (until, mut pace) = (
            Instant::now() + TIMEOUT,
            tokio::time::interval(Duration::from_millis(100)),
        );
        loop {
            pace.tick().await;
            let ack = self.customer.message(self.conversation, what).await.unwrap();
            self.acknowledged.push(ack.seq.unwrap());
            if is_done().await {
                return;
            }
            assert!(Instant::now() < until, "timed out waiting for {what}");
        }
    }

    /// Asserts that each acknowledged message was delivered exactly once and in order, over one connection.
    async fn assert_all_delivered(&mut self) {
        while self.received.last() < self.acknowledged.last() {
            let seq = next_frame(&mut self.events, "an entry", |frame| match frame {
                ServerFrame::Entry(entry) => Some(entry.seq),
                _ => None,
            });
            self.received.push(seq.await);
        }
        let mut messages = self.received.clone();
        messages.retain(|seq| self.acknowledged.contains(seq));
        assert_eq!(messages, self.acknowledged);
    }
}

/// Returns the names of the background workers that are running on node 1.
async fn running_workers(world: &World) -> Vec<String> {
    let url = format!("{}/metrics", world.nodes.cluster.admin_url(1).unwrap());
    let text = world.nodes.http.get(url).send().await.unwrap().text().await.unwrap();
    let running = text.lines().filter_map(|line| {
        let (name, count) = line
            .strip_prefix("kaiwa_workers_running{worker=\"")?
            .split_once("\"} ")?;
        (count != "0").then(|| name.to_owned())
    });
    running.collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failing_workers_fail_readiness_until_they_recover_and_lose_no_message() {
    let mut world = World::start(1).await;
    let (_ada, mut ada_events) = sign_in(&mut world, "ada").await;
    let mut chat = Chat::start(&mut world, "steady").await;
    assert_eq!(next_offer(&mut ada_events).await, chat.conversation);

    // Taken from the node, so that a new worker is covered without a change here.
    let workers = running_workers(&world).await;
    for expected in ["announce", "retention", "shard_events", "subscriptions"] {
        assert!(workers.iter().any(|name| name == expected), "{expected}: {workers:?}");
    }
    let not_ready = async || {
        let ready = world.nodes.cluster.admin(1, Method::GET, "/readyz", None).await;
        ready.err().map(|error| error.to_string())
    };
    chat.write_until("readiness", async || not_ready().await.is_none())
        .await;

    for name in &workers {
        world.fail(1, &format!("workers::{name}"), "panic").await;
    }
    chat.write_until("every worker to show in /readyz", async || {
        let reasons = not_ready().await.unwrap_or_default();
        workers
            .iter()
            .all(|name| reasons.contains(&format!("worker {name} keeps failing")))
    })
    .await;
    let scrape = world.nodes.metrics(1).await;
    for name in &workers {
        let label = format!("worker=\"{name}\"");
        assert!(scrape.sum("kaiwa_workers_failing", &label) >= 1.0, "{name}");
        assert!(scrape.sum("kaiwa_worker_restarts_total", &label) >= 3.0, "{name}");
        world.fail(1, &format!("workers::{name}"), "off").await;
    }
    chat.write_until("recovery", async || not_ready().await.is_none()).await;
    chat.assert_all_delivered().await;

    let later = Chat::start(&mut world, "later").await;
    // The first offer may have timed out and been repeated by now.
    while next_offer(&mut ada_events).await != later.conversation {}
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failing_agent_actor_loses_no_offer_and_disturbs_nothing_else() {
    let mut world = World::start(1).await;
    let (_ada, mut ada_events) = sign_in(&mut world, "ada").await;
    let mut chat = Chat::start(&mut world, "steady").await;
    assert_eq!(next_offer(&mut ada_events).await, chat.conversation);

    world.fail(1, "actors::agent", "panic").await;
    // The actor fails on the report of a new connection, which is repeated after each restart.
    let _second_tab = world.client(Role::Agent, "ada");
    chat.write_until("a restart", async || world.restarts(1, "agent").await >= 1)
        .await;
    let mut waiting = Vec::new();
    for subject in ["first", "second", "third"] {
        let customer = Chat::start(&mut world, subject).await;
        world.wait(customer.conversation, subject, offered).await;
        waiting.push(customer);
    }
    chat.write_until("four restarts", async || world.restarts(1, "agent").await >= 4)
        .await;
    chat.assert_all_delivered().await;

    for customer in &waiting {
        assert_eq!(next_offer(&mut ada_events).await, customer.conversation);
    }
    world.fail(1, "actors::agent", "off").await;
    for actor_type in ["supervisor", "queue_manager", "conversation"] {
        assert_eq!(world.restarts(1, actor_type).await, 0, "{actor_type}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_and_offers_that_the_leader_fails_to_push_still_arrive() {
    // With log version 1, a node depends on the leader's pushes.
    let environment = [NO_BACKTRACES, ("FAILPOINTS", "versions::enable=return")];
    let nodes = Nodes::with_tenant_in(1, POLICY, &environment).await;
    let mut world = World { nodes, clients: 0 };
    let (_ada, mut ada_events) = sign_in(&mut world, "ada").await;
    let mut chat = Chat::start(&mut world, "steady").await;
    assert_eq!(next_offer(&mut ada_events).await, chat.conversation);

    world.fail(1, "actors::fan_out", "1*panic").await;
    chat.write_until("one message", async || true).await;
    chat.assert_all_delivered().await;
    let later = Chat::start(&mut world, "later").await;
    assert_eq!(next_offer(&mut ada_events).await, later.conversation);
    assert_eq!(world.restarts(1, "supervisor").await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queue_manager_that_falls_behind_restarts_alone() {
    let mut world = World::start(1).await;
    let (_ada, mut ada_events) = sign_in(&mut world, "ada").await;
    world.fail(1, "actors::queue_manager_full", "1*return").await;
    let chat = Chat::start(&mut world, "missed").await;
    assert_eq!(next_offer(&mut ada_events).await, chat.conversation);
    assert_eq!(world.restarts(1, "queue_manager").await, 1);
    assert_eq!(world.logged("became leader; starting actors"), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn people_who_return_while_their_absence_is_being_recorded_are_present() {
    let nodes = Nodes::with_tenant_in(1, POLICY, &[PRESENCE_LOG]).await;
    let mut world = World { nodes, clients: 0 };
    let (ada, mut ada_events) = sign_in(&mut world, "ada").await;
    let chat = Chat::start(&mut world, "cus").await;
    let id = chat.conversation;
    assert_eq!(next_offer(&mut ada_events).await, id);
    // The first change is the customer's connection.
    world.wait_for_log("recorded a change of presence", 1).await;

    world.fail(1, "actors::propose", "return").await;
    ada.close();
    chat.customer.close();
    world.wait_for_log("recording a change of presence", 3).await;
    let (_ada, mut ada_events) = world.client(Role::Agent, "ada");
    let (customer, mut customer_events) = world.client(Role::Customer, "cus");
    customer.say(ClientFrame::Follow {
        conversation: id,
        cursor: 0,
    });
    world.wait_for_log("waits for the previous one", 2).await;
    next_frame(&mut ada_events, "the snapshot", |frame| {
        matches!(frame, ServerFrame::Snapshot { .. }).then_some(())
    })
    .await;
    let is_present = |frame| match frame {
        ServerFrame::Conversation(view) => Some(view.customer_present),
        _ => None,
    };
    assert!(next_frame(&mut customer_events, "the conversation", is_present).await);

    world.fail(1, "actors::propose", "off").await;
    for expected in [false, true] {
        let found = |frame| is_present(frame).filter(|is_present| *is_present == expected);
        next_frame(&mut customer_events, "the customer's presence", found).await;
    }
    for expected in [true, false] {
        next_frame(&mut ada_events, "the agent's presence", |frame| match frame {
            ServerFrame::Presence { presence, .. } => {
                (matches!(presence, Presence::Disconnected { .. }) == expected).then_some(())
            }
            _ => None,
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_customers_whose_connections_ended_with_the_leader_become_absent() {
    let nodes = Nodes::with_tenant_in(3, POLICY, &[PRESENCE_LOG]).await;
    let mut world = World { nodes, clients: 0 };
    let (rest, start) = (token("k", Role::Customer, "rest"), json!({"channel": "web_chat"}));
    let (_, begun) = world
        .nodes
        .call(Method::POST, "conversations", &rest, Some(&start))
        .await;
    let never_connected = begun["receipt"]["conversation"].as_str().unwrap();
    let leader = world.nodes.leader(1).await;
    let survivor = leader % 3 + 1;
    let urls = vec![world.nodes.cluster.api_url(survivor).unwrap()];
    let (customer, _events) = Client::connect(urls, token("k", Role::Customer, "stays"), 1);
    let begun = customer.start(BTreeMap::new(), Some("hello")).await.unwrap();
    let stays = &begun.conversation.unwrap().to_string();
    // A `Client` would discover the other nodes, and reconnect.
    let mut socket = Socket::greeted(&world.nodes.cluster, leader, &token("k", Role::Customer, "lost")).await;
    let start = json!({"v": 1, "type": "start", "id": 1, "number": 1, "message": {"text": "hello"}});
    let ack = socket.request(&start).await;
    let lost = ack["conversation"].as_str().unwrap();
    world.wait_for_log("recorded a change of presence", 2).await;

    world.nodes.cluster.kill(leader).unwrap();
    let url = world.nodes.cluster.api_url(survivor).unwrap();
    let boss = token("k", Role::Supervisor, "boss");
    // Returns `None` while the shard has no leader.
    let is_present = async |id: &str| {
        let request = world.nodes.http.get(format!("{url}/v1/conversations/{id}"));
        let response = request.bearer_auth(&boss).send().await.unwrap();
        let view: Value = response.json().await.unwrap();
        view["customer_present"].as_bool()
    };
    let until = Instant::now() + TIMEOUT;
    while is_present(lost).await != Some(false) {
        assert!(Instant::now() < until, "{}", world.nodes.cluster.log_tail(survivor));
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(is_present(stays).await, Some(true));
    assert_eq!(is_present(never_connected).await, Some(true));
}

/// A node that is slow to start sees such connections, because clients give up a handshake after a few seconds.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_brief_connection_does_not_shorten_the_time_to_reconnect_after_a_restart() {
    const GRACE: Duration = Duration::from_secs(6);
    let nodes = Nodes::with_tenant_in(1, POLICY, &[PRESENCE_LOG]).await;
    let mut world = World { nodes, clients: 0 };
    let tokens = [token("k", Role::Agent, "ada"), token("k", Role::Customer, "cus")];
    let mut ada = Socket::greeted(&world.nodes.cluster, 1, &tokens[0]).await;
    ada.request(&json!({"v": 1, "type": "sign_in", "id": 1, "number": 1}))
        .await;
    let mut customer = Socket::greeted(&world.nodes.cluster, 1, &tokens[1]).await;
    let start = json!({"v": 1, "type": "start", "id": 1, "number": 1, "message": {"text": "hello"}});
    let id = customer.request(&start).await["conversation"].clone();
    world.wait_for_log("recorded a change of presence", 1).await;

    world.nodes.cluster.kill(1).unwrap();
    let changes = world.logged("recorded a change of presence");
    let restarted_at = Instant::now();
    world.nodes.cluster.start_node(1).unwrap();
    world.nodes.cluster.wait_ready(TIMEOUT).await.unwrap();
    let mut ada = Socket::greeted(&world.nodes.cluster, 1, &tokens[0]).await;
    let mut customer = Socket::greeted(&world.nodes.cluster, 1, &tokens[1]).await;
    let follow = json!({"v": 1, "type": "follow", "id": 1, "conversation": id, "cursor": 0});
    customer.send(&follow).await;
    // The node reports the agent no later than the customer.
    let until = Instant::now() + TIMEOUT;
    while world.metric(1, "kaiwa_actors", "conversation").await == 0 {
        assert!(Instant::now() < until, "the conversation actor did not start");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    ada.close().await;
    customer.close().await;

    world.wait_for_log("recorded a change of presence", changes + 1).await;
    assert!(restarted_at.elapsed() >= GRACE, "{}", world.nodes.cluster.log_tail(1));
    world.wait_for_log("recorded a change of presence", changes + 2).await;
}
