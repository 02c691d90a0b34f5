//! Checks that every node closes a WebSocket when its user's access is revoked.

use std::time::{Duration, Instant};

use protocol::token::Role;
use reqwest::Method;
use serde_json::json;
use tokio_tungstenite::tungstenite::Message;

use super::real_nodes::{Nodes, Socket, token};

/// The deadline for closing a socket after access is revoked. It normally takes a second, but a busy machine needs
/// more.
const SOON: Duration = Duration::from_secs(5);

const POLICY: &str = r#"
[tenant]
name = "rights"

[[key]]
kid = "staff"
algorithm = "HS256"
secret = "a secret for tests only, of more than 32 bytes"

[[key]]
kid = "shop"
algorithm = "HS256"
secret = "a secret for tests only, of more than 32 bytes"

[[queue]]
name = "general"

[fallback]
queues = ["general"]

[[agent]]
name = "ada"
queues = ["general"]
channels = { web_chat = { concurrent_max = 5 } }

[[agent]]
name = "boss"
queues = []
role = "supervisor"
channels = { web_chat = { concurrent_max = 1 } }
"#;

async fn greeted(nodes: &Nodes, node: u64, kid: &str, role: Role, subject: &str) -> Socket {
    Socket::greeted(&nodes.cluster, node, &token(kid, role, subject)).await
}

pub(crate) async fn ends(mut socket: Socket, what: &str) {
    let since = Instant::now();
    loop {
        if let Message::Close(frame) = socket.next().await {
            let frame = frame.expect("the close frame has a reason");
            assert_eq!(
                (u16::from(frame.code), &*frame.reason),
                (1008, "access_ended"),
                "{what}"
            );
            break;
        }
    }
    assert!(since.elapsed() < SOON, "{what}: after {:?}", since.elapsed());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn revoking_access_closes_sockets_on_every_node() {
    let nodes = Nodes::with_tenant(3, POLICY).await;
    let agents = nodes.admin(Method::GET, "agents", None).await["agents"].clone();
    let id = |name: &str| {
        let found = agents
            .as_array()
            .unwrap()
            .iter()
            .find(|agent| agent["settings"]["name"] == name);
        found.unwrap()["id"].as_str().unwrap().to_owned()
    };
    for node in 1..=3 {
        let boss = greeted(&nodes, node, "staff", Role::Supervisor, "boss").await;
        let settings =
            |supervisor: bool| Some(json!({"name": "boss", "role": if supervisor { "supervisor" } else { "agent" }}));
        let path = format!("agents/{}", id("boss"));
        nodes.admin(Method::PUT, &path, settings(false)).await;
        ends(boss, "supervisor role revoked").await;
        nodes.admin(Method::PUT, &path, settings(true)).await;
    }
    let ada = greeted(&nodes, 2, "staff", Role::Agent, "ada").await;
    let customer = greeted(&nodes, 3, "shop", Role::Customer, "ann").await;
    let mut other = greeted(&nodes, 3, "staff", Role::Customer, "bob").await;
    nodes
        .admin(Method::DELETE, &format!("agents/{}", id("ada")), None)
        .await;
    ends(ada, "agent deleted").await;
    nodes.admin(Method::DELETE, "keys/shop", None).await;
    ends(customer, "signing key deleted").await;
    let ping = json!({"v": 1, "id": 5, "type": "ping"});
    other.send(&ping).await;
    assert_eq!(
        other.frame().await["type"],
        "pong",
        "a socket authenticated with another key must stay open"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changing_a_role_or_team_reaches_open_sockets_on_every_node() {
    let nodes = Nodes::with_tenant(3, POLICY).await;
    let role = (
        "resources/role/lead",
        json!({"permissions": ["conversations:handle", "conversations:read", "reports:read"]}),
        json!({"permissions": ["conversations:handle", "reports:read"]}),
    );
    let team = ("resources/team/tokyo", json!({}), json!({"queues": []}));
    for (path, wide, _) in [&role, &team] {
        nodes.admin(Method::PUT, path, Some(wide.clone())).await;
    }
    let lead = json!({"name": "lead", "role": "lead", "teams": ["tokyo"]});
    let agent = format!("agents/{}", routing::ids::AgentId(99));
    nodes.admin(Method::PUT, &agent, Some(lead)).await;
    for (path, wide, narrow) in [role, team] {
        let mut sockets = Vec::new();
        for node in 1..=3 {
            sockets.push(greeted(&nodes, node, "staff", Role::Supervisor, "lead").await);
        }
        nodes.admin(Method::PUT, path, Some(narrow)).await;
        for socket in sockets {
            ends(socket, path).await;
        }
        nodes.admin(Method::PUT, path, Some(wide)).await;
    }
}
