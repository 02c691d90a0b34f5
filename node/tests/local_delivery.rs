//! Checks that a node delivers messages from its own replica, and that it sends its clients away if that stalls.

use std::time::{Duration, Instant};

use protocol::frames::close;
use protocol::token::Role;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;

use super::real_nodes::{Nodes, PLAIN, Socket, TENANT, TIMEOUT, token};

/// The sockets in these tests answer pings only while they are read.
const NO_IDLE_TIMEOUT: (&str, &str) = ("KAIWA_LIMITS__IDLE_TIMEOUT_MS", "600000");
/// The size of the messages that [`pushed_bytes`] sends, in total.
const BURST_BYTES: usize = 32_000;

/// Waits until `node` takes the tenant's messages from `source`.
pub(super) async fn wait_for_source(nodes: &Nodes, node: u64, source: &str) {
    let (label, until) = (format!("source=\"{source}\""), Instant::now() + 2 * TIMEOUT);
    while nodes.metrics(node).await.sum("kaiwa_delivery_source", &label) < 1.0 {
        assert!(Instant::now() < until, "{source}\n{}", nodes.cluster.log_tail(node));
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Repeats an indicator until it arrives. One that is sent before the leader knows both subscriptions is lost.
pub(super) async fn relay(from: &mut Socket, to: &mut Socket, indicator: &Value) {
    let until = Instant::now() + TIMEOUT;
    let is_same = |frame: &Value| {
        ["type", "activity"]
            .iter()
            .all(|&field| frame[field] == indicator[field])
    };
    loop {
        from.send(indicator).await;
        let arrived = async { while !is_same(&to.frame().await) {} };
        if timeout(Duration::from_millis(250), arrived).await.is_ok() {
            return;
        }
        assert!(Instant::now() < until, "{indicator} does not arrive");
    }
}

async fn total(nodes: &Nodes, ids: &[u64], name: &str, label: &str) -> f64 {
    let mut total = 0.0;
    for &node in ids {
        let metrics = nodes.metrics(node).await;
        assert!(metrics.has(name), "{name}");
        total += metrics.sum(name, label);
    }
    total
}

async fn set_failpoint(nodes: &Nodes, node: u64, name: &str, actions: &str) {
    let (path, body) = (format!("/v1/admin/failpoints/{name}"), json!({ "actions": actions }));
    nodes
        .cluster
        .admin(node, Method::PUT, &path, Some(&body))
        .await
        .unwrap();
}

/// Returns the leader of the tenant's shard in a cluster of three, and its followers.
async fn roles(nodes: &Nodes) -> (u64, [u64; 2]) {
    let leader = nodes.leader(1).await;
    (leader, [leader % 3 + 1, (leader + 1) % 3 + 1])
}

async fn connect_customer(nodes: &Nodes, node: u64, name: &str) -> Socket {
    Socket::greeted(&nodes.cluster, node, &token("k", Role::Customer, name)).await
}

/// Starts a conversation, and returns its ID once the customer has received its state and its first message.
async fn start(customer: &mut Socket) -> Value {
    let start = json!({"v": 1, "id": 1, "type": "start", "number": 1, "message": {"text": "hello"}});
    customer.send(&start).await;
    let started = async {
        let (mut conversation, mut has_state) = (Value::Null, false);
        while conversation.is_null() || !has_state {
            let frame = customer.frame().await;
            assert_ne!(frame["type"], "error", "{frame}");
            has_state |= frame["type"] == "conversation";
            if frame["content"]["kind"] == "message" {
                conversation = frame["conversation"].clone();
            }
        }
        conversation
    };
    timeout(TIMEOUT, started).await.expect("the conversation arrives")
}

/// Returns the next frame that is `wanted`.
async fn next_frame(socket: &mut Socket, wanted: fn(&Value) -> bool) -> Value {
    let found = async {
        loop {
            let frame = socket.frame().await;
            assert_ne!(frame["type"], "error", "{frame}");
            if wanted(&frame) {
                return frame;
            }
        }
    };
    timeout(TIMEOUT, found).await.expect("the frame arrives")
}

/// Returns the text of the next message.
async fn next_message(socket: &mut Socket) -> Value {
    let entry = next_frame(socket, |frame| frame["content"]["kind"] == "message").await;
    entry["content"]["body"]["text"].clone()
}

/// A conversation that its customer and a supervisor follow.
struct Chat {
    conversation: Value,
    customer: Socket,
    supervisor: Socket,
    commands: u64,
}

impl Chat {
    async fn start(nodes: &Nodes, [of_customer, of_supervisor]: [u64; 2], name: &str) -> Self {
        let mut customer = connect_customer(nodes, of_customer, name).await;
        let conversation = start(&mut customer).await;
        let boss = token("k", Role::Supervisor, "boss");
        let mut supervisor = Socket::greeted(&nodes.cluster, of_supervisor, &boss).await;
        let follow = json!({"v": 1, "id": 1, "type": "follow", "conversation": conversation, "cursor": 0});
        supervisor.send(&follow).await;
        assert_eq!(next_message(&mut supervisor).await, "hello");
        Self {
            conversation,
            customer,
            supervisor,
            commands: 1,
        }
    }

    /// Sends a message from the customer, and returns its body.
    async fn send(&mut self, text: &str) -> Value {
        self.commands += 1;
        let (number, conversation) = (self.commands, &self.conversation);
        let body = json!({ "text": format!("{number} {text}") });
        let message = json!({"v": 1, "id": number, "type": "message", "number": number, "conversation": conversation, "body": body});
        self.customer.send(&message).await;
        body
    }

    /// Keeps the shard's log growing until its node closes `socket`, and returns the close code.
    async fn send_until_closed(&mut self, socket: &mut Socket) -> u16 {
        let traffic = async {
            let (mut ticks, until) = (
                tokio::time::interval(Duration::from_millis(200)),
                Instant::now() + TIMEOUT,
            );
            while Instant::now() < until {
                ticks.tick().await;
                self.send("traffic").await;
            }
        };
        tokio::select! {
            code = socket.close_code() => code,
            () = traffic => panic!("the socket stays open"),
        }
    }

    /// Sends a message, and checks that it is the next one that both sockets receive.
    async fn say(&mut self, text: &str) {
        let body = self.send(text).await;
        for socket in [&mut self.customer, &mut self.supervisor] {
            assert_eq!(next_message(socket).await, body["text"]);
        }
    }

    /// Waits until the current leader relays the customer's typing, and therefore knows both subscriptions.
    async fn wait_for_registration(&mut self) {
        let typing = json!({"v": 1, "type": "typing", "conversation": self.conversation, "typing": true});
        relay(&mut self.customer, &mut self.supervisor, &typing).await;
    }
}

/// Returns the bytes on the three nodes' links for live updates while the customer sends [`BURST_BYTES`].
async fn pushed_bytes(nodes: &Nodes, chat: &mut Chat) -> usize {
    let (name, label) = ("kaiwa_link_bytes_total", "purpose=\"fan_out\"");
    let before = total(nodes, &[1, 2, 3], name, label).await;
    for _ in 0..4 {
        chat.say(&"x".repeat(BURST_BYTES / 4)).await;
    }
    (total(nodes, &[1, 2, 3], name, label).await - before) as usize
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_pushes_messages_to_replicas_only_until_the_upgrade_is_finalized() {
    let environment = [NO_IDLE_TIMEOUT, ("FAILPOINTS", "versions::enable=return")];
    let nodes = Nodes::with_tenant_in(3, PLAIN, &environment).await;
    let (_, followers) = roles(&nodes).await;
    let mut chat = Chat::start(&nodes, followers, "eve").await;
    wait_for_source(&nodes, followers[0], "leader").await;
    let bytes = pushed_bytes(&nodes, &mut chat).await;
    assert!(bytes > BURST_BYTES, "{bytes}");

    for node in 1..=3 {
        set_failpoint(&nodes, node, "versions::enable", "off").await;
    }
    for node in followers {
        wait_for_source(&nodes, node, "local").await;
    }
    chat.wait_for_registration().await;
    let bytes = pushed_bytes(&nodes, &mut chat).await;
    assert!(bytes < BURST_BYTES, "{bytes}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failover_makes_no_socket_read_again() {
    let mut nodes = Nodes::with_tenant_in(3, PLAIN, &[NO_IDLE_TIMEOUT]).await;
    let (leader, followers) = roles(&nodes).await;
    let mut chat = Chat::start(&nodes, followers, "eve").await;
    for node in followers {
        wait_for_source(&nodes, node, "local").await;
    }
    chat.wait_for_registration().await;
    let before = total(&nodes, &followers, "kaiwa_subscription_resyncs_total", "").await;

    nodes.cluster.kill(leader).unwrap();
    chat.say("during the failover").await;
    chat.wait_for_registration().await;
    chat.say("after the failover").await;
    let after = total(&nodes, &followers, "kaiwa_subscription_resyncs_total", "").await;
    assert_eq!(after, before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn following_a_new_conversation_needs_no_read_barrier() {
    const CUSTOMERS: u32 = 40;
    let nodes = Nodes::with_tenant_in(3, PLAIN, &[NO_IDLE_TIMEOUT]).await;
    let (_, [node, _]) = roles(&nodes).await;
    let mut customers = Vec::new();
    for number in 0..CUSTOMERS {
        customers.push(connect_customer(&nodes, node, &format!("customer{number}")).await);
    }
    let mut first = connect_customer(&nodes, node, "first").await;
    start(&mut first).await;
    wait_for_source(&nodes, node, "local").await;

    let before = total(&nodes, &[node], "kaiwa_read_barriers_total", "").await;
    for customer in &mut customers {
        start(customer).await;
    }
    let barriers = total(&nodes, &[node], "kaiwa_read_barriers_total", "").await - before;
    // Each start reads the routing rules, and background workers also read. Following would add one barrier each.
    assert!(barriers < f64::from(2 * CUSTOMERS), "{barriers}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_that_precede_a_close_are_delivered() {
    let nodes = Nodes::with_tenant_in(1, PLAIN, &[NO_IDLE_TIMEOUT]).await;
    let mut chat = Chat::start(&nodes, [1; 2], "eve").await;
    // The later messages still wait for the first when the node reads the close frame.
    let bodies = [chat.send("a").await, chat.send("b").await, chat.send("c").await];
    chat.customer.close().await;
    for body in bodies {
        assert_eq!(next_message(&mut chat.supervisor).await, body["text"]);
    }
}

/// Starts three nodes. Returns them with the leader of the tenant's shard, and a node that leads no shard.
async fn nodes_to_stall() -> (Nodes, u64, u64) {
    let nodes = Nodes::with_tenant_in(3, PLAIN, &[NO_IDLE_TIMEOUT]).await;
    // The balancer must not make the stalled node a leader.
    let disable = ["cluster", "balance", "--disable"];
    nodes.cluster.kaiwa(1, &disable).await.unwrap();
    let (leader, followers) = roles(&nodes).await;
    let metadata_leader = nodes.leader(0).await;
    let follower = followers.into_iter().find(|node| *node != metadata_leader).unwrap();
    (nodes, leader, follower)
}

async fn accepts_connections(nodes: &Nodes, node: u64) -> bool {
    let url = nodes.cluster.api_url(node).unwrap().replace("http", "ws");
    Socket::connected(format!("{url}/v1/ws")).await.is_ok()
}

/// Waits until a gauge of the tenant's shard is 0 on `node`.
async fn wait_for_zero(nodes: &Nodes, node: u64, gauge: &str) {
    let until = Instant::now() + TIMEOUT;
    while total(nodes, &[node], gauge, "shard=\"1\"").await > 0.0 {
        assert!(Instant::now() < until, "{gauge}\n{}", nodes.cluster.log_tail(node));
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_follower_delivers_nothing_after_a_revocation() {
    let (nodes, leader, node) = nodes_to_stall().await;
    let mut chat = Chat::start(&nodes, [leader, node], "eve").await;
    let boss = token("k", Role::Supervisor, "boss");
    let (_, me) = nodes.call(Method::GET, "me", &boss, None).await;
    let id = me["agent"]["id"].as_str().unwrap();
    let path = format!("/v1/admin/tenants/{TENANT}/agents/{id}?force=true");
    wait_for_source(&nodes, node, "local").await;

    set_failpoint(&nodes, node, "store::stall", "return").await;
    let demoted = json!({"name": "boss", "role": "agent"});
    nodes
        .cluster
        .admin(leader, Method::PUT, &path, Some(&demoted))
        .await
        .unwrap();
    chat.send("secret").await;
    assert_eq!(next_message(&mut chat.customer).await, "2 secret");
    let closed = async {
        loop {
            match chat.supervisor.next().await {
                Message::Close(frame) => return u16::from(frame.expect("a close code").code),
                Message::Text(text) => assert!(!text.as_str().contains("secret"), "{text:?}"),
                _ => {}
            }
        }
    };
    let code = timeout(TIMEOUT, closed).await.expect("the socket is closed");
    assert_eq!(code, close::TRY_AGAIN);
    assert!(!accepts_connections(&nodes, node).await);

    set_failpoint(&nodes, node, "store::stall", "off").await;
    let until = Instant::now() + TIMEOUT;
    while !accepts_connections(&nodes, node).await {
        assert!(Instant::now() < until, "{}", nodes.cluster.log_tail(node));
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    start(&mut connect_customer(&nodes, node, "fay").await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_with_a_hung_disk_sends_its_clients_away() {
    let (nodes, leader, follower) = nodes_to_stall().await;
    let mut chat = Chat::start(&nodes, [follower; 2], "eve").await;
    let mut stranded = connect_customer(&nodes, leader, "fay").await;
    start(&mut stranded).await;

    set_failpoint(&nodes, leader, "log::stall", "return").await;
    assert_eq!(chat.send_until_closed(&mut stranded).await, close::TRY_AGAIN);
    assert!(!accepts_connections(&nodes, leader).await);
    assert!(accepts_connections(&nodes, follower).await);
    wait_for_zero(&nodes, leader, "kaiwa_raft_is_leader").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_with_a_hung_disk_sends_its_customers_away() {
    let (nodes, leader, follower) = nodes_to_stall().await;
    let mut chat = Chat::start(&nodes, [leader; 2], "eve").await;
    let mut stranded = connect_customer(&nodes, follower, "fay").await;

    set_failpoint(&nodes, follower, "log::stall", "return").await;
    assert_eq!(chat.send_until_closed(&mut stranded).await, close::TRY_AGAIN);
    assert!(!accepts_connections(&nodes, follower).await);
    start(&mut connect_customer(&nodes, leader, "fay").await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_with_a_hung_disk_refuses_a_revoked_api_key() {
    let (nodes, leader, follower) = nodes_to_stall().await;
    let key = json!({"name": "crm", "scopes": ["conversations:read"]});
    let issued = nodes.admin(Method::POST, "api-keys", Some(key)).await;
    let url = format!("{}/v1/me", nodes.cluster.api_url(follower).unwrap());
    let is_refused = async || {
        let request = nodes.http.get(&url).bearer_auth(issued["secret"].as_str().unwrap());
        let body: Value = request.send().await.unwrap().json().await.unwrap();
        body["code"] == "not_ready" || body["code"] == "api_key_invalid"
    };
    assert!(!is_refused().await);

    set_failpoint(&nodes, follower, "log::stall", "return").await;
    let id = issued["api_key"]["id"].as_str().unwrap();
    let path = format!("/v1/admin/tenants/{TENANT}/api-keys/{id}");
    nodes.cluster.admin(leader, Method::DELETE, &path, None).await.unwrap();
    let until = Instant::now() + 2 * TIMEOUT;
    while !is_refused().await {
        assert!(Instant::now() < until, "{}", nodes.cluster.log_tail(follower));
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}
