//! Checks that a node without a replica of a tenant's shard serves that tenant like any other node.

use std::time::Instant;

use protocol::token::Role;
use reqwest::Method;
use serde_json::json;

use super::api_parity::{TENANT, whole_conversation};
use super::local_delivery::{relay, wait_for_source};
use super::permissions::ends;
use super::real_nodes::{Nodes, PLAIN, Socket, TIMEOUT, token};
use super::watches::Watcher;

/// Waits until exactly the nodes in `wanted` have a replica of the tenant's shard.
async fn held_by(nodes: &Nodes, wanted: &[u64]) {
    let until = Instant::now() + 2 * TIMEOUT;
    loop {
        let mut held = Vec::new();
        for id in 1..=4 {
            // A node may have been stopped.
            if let Ok(status) = nodes.cluster.status(id).await
                && status
                    .replica(1)
                    .is_some_and(|replica| replica.closed.is_none() && replica.voters == wanted)
            {
                held.push(id);
            }
        }
        if held == wanted {
            return;
        }
        assert!(Instant::now() < until, "replicas are on {held:?}, expected {wanted:?}");
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
}

/// Checks that the inbox's frames and views work on node 1.
async fn inbox_is_live(nodes: &Nodes, conversation: &str) {
    nodes
        .admin(
            Method::PUT,
            &format!("agents/agt_{:032x}", 77),
            Some(json!({"name": "kim", "role": "supervisor"})),
        )
        .await;
    let (kim, bert) = (token("k", Role::Supervisor, "kim"), token("k", Role::Agent, "bert"));
    let mut watcher = Socket::greeted(&nodes.cluster, 1, &kim).await;
    watcher.send(&json!({"v": 1, "type": "watch_inbox"})).await;
    while watcher.frame().await["type"] != "inbox_changed" {}

    let mut mentions = Watcher::new(nodes, 1, &bert, &[("views", json!({}))]).await;

    let (_, directory) = nodes.call(Method::GET, "directory", &kim, None).await;
    let note = json!({"body": {"text": "Yours?"}, "mentions": [directory["agents"][1]["agent"]]});
    nodes
        .call(
            Method::POST,
            &format!("conversations/{conversation}/notes"),
            &kim,
            Some(&note),
        )
        .await;
    while watcher.frame().await["conversations"] != true {}
    mentions.until(0, |views| views["mentions"] == 1).await;
    let (_, page) = nodes
        .call(Method::GET, "conversations?mentioned=me&status=open", &bert, None)
        .await;
    assert_eq!(page["conversations"][0]["preview"]["text"], "Yours?", "{page}");

    let mut colleague = Socket::greeted(&nodes.cluster, 2, &bert).await;
    for socket in [&mut watcher, &mut colleague] {
        socket
            .send(&json!({"v": 1, "type": "follow", "conversation": conversation, "cursor": 0}))
            .await;
        loop {
            let frame = socket.frame().await;
            if frame["type"] == "entry" && frame["conversation"] == conversation {
                break;
            }
        }
    }
    wait_for_source(nodes, 1, "leader").await;
    wait_for_source(nodes, 2, "local").await;
    let viewing = json!({"v": 1, "type": "viewing", "conversation": conversation, "activity": "replying"});
    relay(&mut watcher, &mut colleague, &viewing).await;
    relay(&mut colleague, &mut watcher, &viewing).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_without_a_replica_serves_the_tenant() {
    let nodes = Nodes::with_tenant(4, TENANT).await;
    let output = nodes.cluster.kaiwa(1, &["cluster", "replicas", "3"]).await.unwrap();
    assert!(output.contains("3 nodes"), "{output}");
    held_by(&nodes, &[2, 3, 4]).await;
    let mut nodes = whole_conversation(nodes).await;

    let agents = nodes.admin(Method::GET, "agents", None).await["agents"].clone();
    let sue = agents
        .as_array()
        .unwrap()
        .iter()
        .find(|agent| agent["settings"]["name"] == "sue");
    let path = format!("agents/{}", sue.unwrap()["id"].as_str().unwrap());
    let boss = Socket::greeted(&nodes.cluster, 1, &token("k", Role::Supervisor, "sue")).await;
    nodes
        .admin(Method::PUT, &path, Some(json!({"name": "sue", "role": "agent"})))
        .await;
    ends(boss, "supervisor role revoked on a remote shard").await;

    // Redaction rules must apply on node 1, although it has no replica to read them from.
    let mask = json!({ "pattern": "secret" });
    let path = format!(
        "/v1/admin/tenants/{}/resources/redaction_rule/secrets",
        super::real_nodes::TENANT
    );
    nodes.cluster.admin(2, Method::PUT, &path, Some(&mask)).await.unwrap();
    let start = json!({ "message": { "text": "a secret" } });
    let eve = token("k", Role::Customer, "eve");
    let (_, begun) = nodes.call(Method::POST, "conversations", &eve, Some(&start)).await;
    let path = format!(
        "conversations/{}/entries",
        begun["receipt"]["conversation"].as_str().unwrap()
    );
    let (_, transcript) = nodes.call(Method::GET, &path, &eve, None).await;
    assert_eq!(
        transcript["entries"][0]["content"]["body"]["text"], "a ***",
        "{transcript}"
    );

    let inbox = inbox_is_live(&nodes, begun["receipt"]["conversation"].as_str().unwrap());
    tokio::time::timeout(2 * TIMEOUT, inbox)
        .await
        .expect("the inbox frames arrive");

    // Node 1 has no replica, so its feed readers wait on the leader.
    let latest = nodes.admin(Method::GET, "feed?after=latest", None).await;
    let cursor = latest["next"].as_str().unwrap();
    let feed = |wait_s: u64| format!("feed?after={cursor}&types=resource&wait_s={wait_s}");
    let (short_poll, long_poll) = (feed(1), feed(20));
    assert_eq!(nodes.admin(Method::GET, &short_poll, None).await["events"], json!([]));
    let (page, _) = tokio::join!(
        nodes.admin(Method::GET, &long_poll, None),
        nodes.admin(Method::DELETE, "resources/redaction_rule/secrets", None),
    );
    assert_eq!(page["events"][0]["subject"], "redaction_rule/secrets", "{page}");

    let backup = nodes.dir().join("backup").display().to_string();
    let alone = nodes
        .cluster
        .kaiwa(1, &["backup", "create", &backup])
        .await
        .unwrap_err();
    assert!(
        format!("{alone:#}").contains("not stored on any of the given nodes"),
        "{alone:#}"
    );
    let all: Vec<String> = (1..=4).map(|id| nodes.cluster.admin_url(id).unwrap()).collect();
    let output = nodes
        .cluster
        .kaiwa(1, &["backup", "create", &backup, "--admin", &all.join(",")])
        .await
        .unwrap();
    assert!(output.contains("shard 1: entries 0 to"), "{output}");

    let unknown = nodes.cluster.kaiwa(1, &["cluster", "remove-node", "9"]).await;
    let output = format!("{:#}", unknown.unwrap_err());
    assert!(output.contains("members: 1, 2, 3, 4"), "{output}");

    // The replicas of a removed node are first moved to other nodes.
    let output = nodes.cluster.kaiwa(1, &["cluster", "remove-node", "3"]).await.unwrap();
    assert!(output.contains("was removed from the cluster"), "{output}");
    // Repeating a removal succeeds.
    nodes.cluster.kaiwa(1, &["cluster", "remove-node", "3"]).await.unwrap();
    nodes.cluster.kill(3).unwrap();
    held_by(&nodes, &[1, 2, 4]).await;
    let ann = token("k", Role::Customer, "ann");
    let (status, conversations) = nodes.call(Method::GET, "conversations", &ann, None).await;
    // She has the original chat, and the one that was split off it.
    assert!(
        status == 200 && conversations["conversations"].as_array().unwrap().len() == 2,
        "{conversations}"
    );
}

/// An upgrade is finalized one shard at a time, and a node without a replica does not see the tenant's shard do it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_a_replica_takes_calls_while_an_upgrade_is_half_finalized() {
    const LINE: &str = r#"
        [[secret]]
        name = "line"
        value = "the secret of the voice line"
        [[voice_line]]
        name = "main"
        secret = "line"
        country = "81"
        bridge_url = "http://127.0.0.1:9"
    "#;
    let environment = [
        ("FAILPOINTS", "versions::enable=return"),
        ("KAIWA_EGRESS__ALLOW", "127.0.0.0/8"),
    ];
    let nodes = Nodes::with_tenant_in(4, &format!("{}{LINE}", super::real_nodes::PLAIN), &environment).await;
    let version_of = async |shard| nodes.cluster.status(2).await.unwrap().replica(shard).unwrap().version;
    nodes.cluster.kaiwa(1, &["cluster", "replicas", "3"]).await.unwrap();
    held_by(&nodes, &[2, 3, 4]).await;
    assert_eq!([version_of(0).await, version_of(1).await], [2, 1]);

    let path = format!("voice-lines/{}/main/calls", super::real_nodes::TENANT);
    let report = async |body| {
        let (status, plan) = nodes
            .call(Method::POST, &path, "the secret of the voice line", Some(&body))
            .await;
        assert_eq!(status, 200, "{plan}");
        plan
    };
    for call in ["before", "after"] {
        let plan = report(json!({"call": call, "bridge": "a", "caller": "up"})).await;
        assert_eq!(plan["stage"], "wait", "{plan}");
        let hang_up = json!({"call": call, "bridge": "a", "conversation": plan["conversation"], "caller": "hung_up"});
        assert_eq!(report(hang_up).await["stage"], "over");
        for node in 1..=4 {
            let (path, off) = ("/v1/admin/failpoints/versions::enable", json!({"actions": "off"}));
            nodes.cluster.admin(node, Method::PUT, path, Some(&off)).await.unwrap();
        }
        // The cluster completes the upgrade without waiting for an operator or for its timer.
        let until = Instant::now() + 2 * TIMEOUT;
        while version_of(1).await != 2 {
            assert!(Instant::now() < until, "the tenant's shard stays at version 1");
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
    }
}

/// Starts a conversation through `node`, and returns the customer's socket once it has received the queue position.
async fn join_queue(nodes: &Nodes, node: u64, position: u64) -> Socket {
    let customer = token("k", Role::Customer, &format!("customer{position}"));
    let mut socket = Socket::greeted(&nodes.cluster, node, &customer).await;
    let start = json!({"v": 1, "id": 1, "type": "start", "number": 1, "message": {"text": "hello"}});
    socket.send(&start).await;
    loop {
        let frame = socket.frame().await;
        if frame["type"] == "waiting" {
            assert_eq!(frame["position"], position, "{frame}");
            return socket;
        }
    }
}

/// Returns the number of read barriers on all nodes while they look up `lookups` more queue positions.
async fn barriers_during(nodes: &Nodes, lookups: u64) -> f64 {
    let totals = async || {
        let (mut barriers, mut lookups) = (0.0, 0.0);
        for node in 1..=4 {
            let metrics = nodes.metrics(node).await;
            assert!(metrics.has("kaiwa_read_barriers_total"));
            barriers += metrics.sum("kaiwa_read_barriers_total", "");
            lookups += metrics.sum("kaiwa_queue_position_lookups_total", r#"outcome="ok""#);
        }
        (barriers, lookups)
    };
    let (before, until) = (totals().await, Instant::now() + TIMEOUT);
    loop {
        let now = totals().await;
        if now.1 - before.1 >= lookups as f64 {
            return now.0 - before.0;
        }
        assert!(Instant::now() < until, "the positions are not refreshed");
        tokio::time::sleep(std::time::Duration::from_millis(200)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_customers_cause_no_read_barrier_on_any_node() {
    const CUSTOMERS: u64 = 60;
    // The customers do not answer pings.
    let nodes = Nodes::with_tenant_in(4, PLAIN, &[("KAIWA_LIMITS__IDLE_TIMEOUT_MS", "600000")]).await;
    nodes.cluster.kaiwa(1, &["cluster", "replicas", "3"]).await.unwrap();
    held_by(&nodes, &[2, 3, 4]).await;

    // Background workers also read, so compare two rounds of lookups for one customer with two for many.
    let mut sockets = vec![join_queue(&nodes, 1, 1).await];
    let with_one = barriers_during(&nodes, 2).await;
    for position in 2..=CUSTOMERS {
        sockets.push(join_queue(&nodes, 1 + position % 4, position).await);
    }
    let with_many = barriers_during(&nodes, 2 * CUSTOMERS).await;
    // A barrier for each lookup on only one of the nodes would add 30.
    assert!(
        with_many < with_one + 20.0,
        "{with_one} with one customer, {with_many} with all"
    );
}
