//! Checks that what an agent receives does not depend on the size of the tenant.
//!
//! The observed agent sends what the web application sends. They have a queue of their own, because the counts of a
//! shared queue arrive in batches whose number depends on timing. The directory's names grow with the tenant, but are
//! loaded only when the page opens. `kaiwa-bench agents` measures both.

use std::collections::BTreeMap;

use futures::{StreamExt, stream};
use protocol::token::Role;
use reqwest::Method;
use serde_json::{Map, Value, json};

use super::real_nodes::{Nodes, SECRET, Socket, token};

const REQUESTS: &str = include_str!("../../benches/src/agents/requests.json");
const AGENTS_PER_TEAM: usize = 100;

/// Returns the recorded actions of an agent's phase that start with `prefix`, without it.
fn recorded(phase: &str, prefix: &str) -> Vec<String> {
    let requests: Value = serde_json::from_str(REQUESTS).unwrap();
    let actions = requests["agent"][phase].as_array().unwrap().iter();
    let matching = actions.filter_map(|action| action.as_str()?.strip_prefix(prefix));
    matching.map(str::to_owned).collect()
}

fn team_of(agent: usize) -> String {
    match agent {
        0 => "observed".to_owned(),
        _ => format!("team{}", agent / AGENTS_PER_TEAM),
    }
}

fn tenant_file(agents: usize) -> String {
    let mut file = format!(
        "[tenant]\nname = \"flat\"\n[fallback]\nqueues = [\"team0\"]\n\
         [[key]]\nkid = \"k\"\nalgorithm = \"HS256\"\nsecret = \"{SECRET}\"\n"
    );
    for agent in 0..agents {
        let team = team_of(agent);
        if agent == 0 || team != team_of(agent - 1) {
            file += &format!(
                "[[queue]]\nname = \"{team}\"\nauto_accept = true\n\
                 [[team]]\nname = \"{team}\"\nqueues = [\"{team}\"]\n\
                 [[rule]]\nname = \"{team}\"\nwhen = \"customer.startsWith('{team}-')\"\nqueues = [\"{team}\"]\n"
            );
        }
        file += &format!("[[agent]]\nname = \"agent{agent}\"\nteams = [\"{team}\"]\nqueues = [\"{team}\"]\n");
    }
    file
}

/// Returns the bytes of a value's keys and strings, plus one for any other scalar. Durations vary in their digits.
fn size(value: &Value) -> usize {
    match value {
        Value::Object(fields) => fields.iter().map(|(key, value)| key.len() + size(value)).sum(),
        Value::Array(items) => items.iter().map(size).sum(),
        Value::String(text) => text.len(),
        _ => 1,
    }
}

/// Reads frames into `frames` until one of them satisfies `is_awaited`.
async fn read_until(socket: &mut Socket, frames: &mut Vec<Value>, is_awaited: impl Fn(&Value) -> bool) {
    while !frames.iter().any(&is_awaited) {
        frames.push(socket.frame().await);
    }
}

/// Returns a watch's items after the updates in `frames`.
fn items(frames: &[Value], watch: u64) -> Map<String, Value> {
    let mut items = Map::new();
    for update in frames.iter().filter(|frame| frame["watch"] == watch) {
        items.extend(update["set"].as_object().cloned().unwrap_or_default());
        for key in update["remove"].as_array().into_iter().flatten() {
            items.remove(key.as_str().unwrap());
        }
    }
    items
}

async fn post(nodes: &Nodes, path: &str, token: &str, body: Value) -> Value {
    let (status, answer) = nodes.call(Method::POST, path, token, Some(&body)).await;
    assert!(status < 300, "{path}: {answer}");
    answer
}

/// Signs an agent in, and lets a customer write to their team. Returns the socket and the conversation's ID.
async fn sign_in_and_chat(nodes: &Nodes, agent: usize) -> (Socket, String) {
    let mut socket = Socket::greeted(&nodes.cluster, 1, &token("k", Role::Agent, &format!("agent{agent}"))).await;
    socket
        .send(&json!({"v": 1, "type": "sign_in", "id": 1, "number": 1}))
        .await;
    read_until(&mut socket, &mut Vec::new(), |frame| frame["type"] == "ack").await;
    let customer = token("k", Role::Customer, &format!("{}-{agent}", team_of(agent)));
    let started = post(nodes, "conversations", &customer, json!({"message": {"text": "Hello"}})).await;
    (socket, started["receipt"]["conversation"].as_str().unwrap().to_owned())
}

/// Starts the watches of an open inbox, waits for their items, and returns the number of each topic's watch.
async fn open_inbox(socket: &mut Socket, frames: &mut Vec<Value>) -> BTreeMap<String, u64> {
    let mut watches = BTreeMap::new();
    for (watch, action) in (1..).zip(recorded("open_inbox", "frame watch ")) {
        let (topic, query) = action.split_once('?').unwrap_or((&action, ""));
        let params: BTreeMap<&str, &str> = query.split('&').filter_map(|pair| pair.split_once('=')).collect();
        let frame =
            json!({"v": 1, "type": "watch", "id": 10 + watch, "watch": watch, "topic": topic, "params": params});
        socket.send(&frame).await;
        read_until(socket, frames, |frame| frame["watch"] == watch).await;
        watches.insert(topic.to_owned(), watch);
    }
    watches
}

/// Returns the bytes that one agent receives during a chat, by topic or request, while all others sign in and chat.
async fn received(nodes: &Nodes, agents: usize) -> BTreeMap<String, usize> {
    let (mut socket, chat) = sign_in_and_chat(nodes, 0).await;
    read_until(&mut socket, &mut Vec::new(), |frame| frame["type"] == "entry").await;
    let mut frames = Vec::new();
    let watches = open_inbox(&mut socket, &mut frames).await;
    let (list, views) = (watches["conversations"], watches["views"]);
    // The versions of the settings are opaque, so their length may vary.
    frames.retain(|frame| frame["watch"] == list || frame["watch"] == views);

    let colleagues = stream::iter(1..agents).map(|agent| sign_in_and_chat(nodes, agent));
    tokio::select! {
        _ = colleagues.buffer_unordered(16).count() => {}
        () = read_until(&mut socket, &mut frames, |_| false) => {}
    }

    let mut bytes = BTreeMap::new();
    let (agent, customer) = (
        token("k", Role::Agent, "agent0"),
        token("k", Role::Customer, "observed-0"),
    );
    for phase in [
        "accept_offer",
        "switch_chat",
        "receive_message",
        "send_message",
        "resolve",
    ] {
        for request in recorded(phase, "GET /v1/") {
            let path = request
                .replace("{conversation}", &chat)
                .replace("{customer}", "observed-0");
            let (status, body) = nodes.call(Method::GET, &path, &agent, None).await;
            assert_eq!(status, 200, "{path}: {body}");
            bytes.insert(request, size(&body));
        }
    }
    // The updates for the end of the chat include any change that was still waiting to be sent.
    post(nodes, &format!("conversations/{chat}/close"), &customer, json!({})).await;
    let counts = items(&frames, views);
    assert_eq!(
        (&counts["mine"], items(&frames, list).len()),
        (&json!(1), 2),
        "{frames:?}"
    );
    while items(&frames, list).contains_key(&chat) || items(&frames, views).values().any(|count| *count == 1) {
        frames.push(socket.frame().await);
    }

    // The chat's own frames race with those updates, and how items are divided among updates depends on timing.
    for frame in frames.iter().filter(|frame| frame["conversation"] != chat) {
        let (name, size) = match watches.iter().find(|(_, watch)| frame["watch"] == **watch) {
            Some((topic, _)) => (
                topic.clone(),
                ["set", "remove"]
                    .iter()
                    .filter_map(|part| frame.get(part))
                    .map(size)
                    .sum(),
            ),
            None => (frame["type"].to_string(), size(frame)),
        };
        *bytes.entry(name).or_default() += size;
    }
    bytes
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bytes_per_agent_are_the_same_at_100_and_1000_agents() {
    // Loading a tenant and stopping a node block this thread, so neither may happen while a socket has a deadline.
    let small = Nodes::with_tenant(1, &tenant_file(100)).await;
    let large = Nodes::with_tenant(1, &tenant_file(1_000)).await;
    let (small, large) = tokio::join!(received(&small, 100), received(&large, 1_000));
    assert_eq!(small, large);
}
