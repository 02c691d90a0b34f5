//! Checks that a node delivers messages from its own replica, and through the leader only while it cannot.

use std::time::{Duration, Instant};

use protocol::token::Role;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::real_nodes::{Nodes, PLAIN, Socket, TIMEOUT, token};

/// The sockets in these tests answer pings only while they are read.
const NO_IDLE_TIMEOUT: (&str, &str) = ("KAIWA_LIMITS__IDLE_TIMEOUT_MS", "600000");
/// The size of the messages that [`pushed_bytes`] sends, in total.
const BURST_BYTES: usize = 32_000;
/// Two agents to add to [`PLAIN`].
const AGENTS: &str = r#"
[[agent]]
name = "ada"
queues = ["general"]
channels = { web_chat = { concurrent_max = 1 } }

[[agent]]
name = "bob"
queues = ["general"]
channels = { web_chat = { concurrent_max = 1 } }
"#;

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

/// Accepts the next offer, and returns its epoch once the agent has received the first message.
async fn accept_offer(agent: &mut Socket) -> Value {
    let offer = next_frame(agent, |frame| frame["type"] == "offered").await;
    let (conversation, epoch) = (&offer["conversation"], &offer["epoch"]);
    let accept = json!({"v": 1, "id": 2, "type": "accept", "number": 2, "conversation": conversation, "epoch": epoch});
    // Waiting for the acknowledgment would skip the entries that overtake it.
    agent.send(&accept).await;
    assert_eq!(next_message(agent).await, "hello");
    epoch.clone()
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

    /// Sends a message, and checks that it is the next one that both sockets receive.
    async fn say(&mut self, text: &str) {
        self.commands += 1;
        let (number, conversation) = (self.commands, &self.conversation);
        let body = json!({ "text": format!("{number} {text}") });
        let message = json!({"v": 1, "id": number, "type": "message", "number": number, "conversation": conversation, "body": body});
        self.customer.send(&message).await;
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
async fn chats_continue_on_a_node_whose_replica_has_stalled() {
    let nodes = Nodes::with_tenant_in(3, &format!("{PLAIN}{AGENTS}"), &[NO_IDLE_TIMEOUT]).await;
    // The balancer must not make the stalled node the leader.
    nodes
        .cluster
        .kaiwa(1, &["cluster", "balance", "--disable"])
        .await
        .unwrap();
    let (leader, [node, _]) = roles(&nodes).await;
    let mut chat = Chat::start(&nodes, [node; 2], "eve").await;
    let mut late = Socket::greeted(&nodes.cluster, node, &token("k", Role::Supervisor, "boss")).await;
    let mut ada = Socket::greeted(&nodes.cluster, leader, &token("k", Role::Agent, "ada")).await;
    let bob_token = token("k", Role::Agent, "bob");
    let mut bob = Socket::greeted(&nodes.cluster, node, &bob_token).await;
    let (_, me) = nodes.call(Method::GET, "me", &bob_token, None).await;
    let to_bob = json!({"kind": "agent", "agent": me["agent"]["id"]});
    wait_for_source(&nodes, node, "local").await;

    set_failpoint(&nodes, node, "store::stall", "return").await;
    chat.say("before the node notices").await;
    wait_for_source(&nodes, node, "stalled").await;
    // The node might not know that a caller has lost access, so it admits no new subscription.
    let follow = json!({"v": 1, "id": 1, "type": "follow", "conversation": chat.conversation, "cursor": 0});
    late.send(&follow).await;
    chat.say("through the leader").await;
    let admitted = async { while late.frame().await["type"] != "entry" {} };
    assert!(timeout(Duration::from_millis(500), admitted).await.is_err());

    // An assignment does start a subscription, although the replica knows nothing of it.
    let sign_in = json!({"v": 1, "id": 1, "type": "sign_in", "number": 1});
    ada.send(&sign_in).await;
    let epoch = accept_offer(&mut ada).await;
    bob.request(&sign_in).await;
    let transfer = json!({"v": 1, "id": 3, "type": "transfer", "number": 3, "conversation": chat.conversation, "epoch": epoch, "to": to_bob});
    ada.request(&transfer).await;
    accept_offer(&mut bob).await;
    for text in ["2 before the node notices", "3 through the leader"] {
        assert_eq!(next_message(&mut bob).await, text);
    }
    chat.say("after the transfer").await;
    assert_eq!(next_message(&mut bob).await, "4 after the transfer");

    set_failpoint(&nodes, node, "store::stall", "off").await;
    wait_for_source(&nodes, node, "local").await;
    chat.say("from the replica").await;
    assert_eq!(next_message(&mut bob).await, "5 from the replica");
}
