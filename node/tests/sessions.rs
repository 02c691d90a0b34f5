//! Checks that sessions survive a failover, and that a revocation reaches the sockets of other nodes.

use std::time::{Duration, Instant};

use reqwest::header::{COOKIE, SET_COOKIE};
use reqwest::{Method, RequestBuilder, Response, StatusCode};
use serde_json::{Value, json};

use super::permissions::ends;
use super::real_nodes::{Nodes, Socket, TENANT};

const POLICY: &str = r#"
[tenant]
name = "sessions"

[[queue]]
name = "general"

[fallback]
queues = ["general"]
"#;
const EMAIL: &str = "ada@example.org";
const PASSWORD: &str = "quartz lantern meadow 71 drifts";

fn request(nodes: &Nodes, node: u64, method: Method, path: &str) -> RequestBuilder {
    let url = format!("{}/v1/{path}", nodes.cluster.api_url(node).unwrap());
    nodes.http.request(method, url)
}

/// Sends a request, and repeats it while the cluster is electing a leader.
async fn send(request: RequestBuilder) -> Response {
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        let response = request.try_clone().unwrap().send().await.unwrap();
        if response.status() != StatusCode::SERVICE_UNAVAILABLE || Instant::now() > deadline {
            return response;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

async fn json_of(request: RequestBuilder) -> Value {
    send(request).await.error_for_status().unwrap().json().await.unwrap()
}

/// Invites a person, signs them in on node 1, and returns their session cookie.
async fn sign_in(nodes: &Nodes) -> String {
    let invitation = json!({"email": EMAIL, "name": "ada", "role": "agent"});
    let invited = nodes.admin(Method::POST, "invitations", Some(invitation)).await;
    let token = invited["url"].as_str().unwrap().rsplit(['=', '#']).next().unwrap();
    let accept = request(nodes, 1, Method::POST, "invitations/accept");
    let accepted = send(accept.json(&json!({"token": token, "password": PASSWORD}))).await;
    accepted.error_for_status().unwrap();
    let credentials = json!({"workspace": TENANT, "email": EMAIL, "password": PASSWORD});
    let response = send(request(nodes, 1, Method::POST, "login/password").json(&credentials)).await;
    let response = response.error_for_status().unwrap();
    let set_cookie = response.headers()[SET_COOKIE].to_str().unwrap();
    set_cookie.split(';').next().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_survives_a_failover_and_signing_out_closes_its_socket_on_another_node() {
    let mut nodes = Nodes::with_tenant(3, POLICY).await;
    let cookie = sign_in(&nodes).await;
    let leader = nodes.leader(0).await;
    nodes.cluster.kill(leader).unwrap();
    let others = Vec::from_iter(nodes.cluster.ids().into_iter().filter(|id| *id != leader));

    let get_session = |node| request(&nodes, node, Method::GET, "session").header(COOKIE, &cookie);
    let session = json_of(get_session(others[0])).await;
    assert_eq!(session["email"], EMAIL);
    let post = |node, path: &str| {
        request(&nodes, node, Method::POST, path)
            .header(COOKIE, &cookie)
            .header("x-csrf-token", session["csrf_token"].as_str().unwrap())
    };
    let issued = json_of(post(others[1], "session/token")).await;
    let socket = Socket::greeted(&nodes.cluster, others[1], issued["token"].as_str().unwrap()).await;
    assert_eq!(send(post(others[0], "logout")).await.status(), StatusCode::NO_CONTENT);
    ends(socket, "signed out on another node").await;
    assert_eq!(send(get_session(others[1])).await.status(), StatusCode::UNAUTHORIZED);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn revoking_an_api_key_closes_its_socket_on_another_node() {
    let nodes = Nodes::with_tenant(3, POLICY).await;
    let body = json!({"name": "crm", "scopes": ["conversations:read"]});
    let issued = nodes.admin(Method::POST, "api-keys", Some(body)).await;
    let socket = Socket::greeted(&nodes.cluster, 2, issued["secret"].as_str().unwrap()).await;
    let path = format!("api-keys/{}", issued["api_key"]["id"].as_str().unwrap());
    nodes.admin(Method::DELETE, &path, None).await;
    ends(socket, "API key revoked").await;
}
