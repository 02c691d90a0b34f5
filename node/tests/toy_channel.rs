//! Tests that a channel driver defined outside the server can receive and send messages on a real node.
//!
//! The `kaiwa` binary does not include this driver. The test therefore starts its own executable as the node, and that
//! process registers the driver before running the server.

mod pigeon;

use std::path::PathBuf;

use axum::routing::post;
use axum::{Json, Router};
use channels::registry::Driver;
use channels::registry::register;
use local_cluster::NodeSetup;
use protocol::token::Role;
use reqwest::Method;
use runtime::config::NodeConfig;
use serde_json::{Value, json};
use server::StopCondition;
use server::run;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::time::timeout;

use self::pigeon::PigeonConfig;
use super::real_nodes::{Nodes, PLAIN, TENANT, TIMEOUT, token};

const TEST_NAME: &str = "toy_channel::a_registered_driver_is_validated_receives_and_sends";
/// The environment variable with the node's configuration file. It is set only in the node's process.
const NODE_CONFIG: &str = "TOY_NODE_CONFIG";

/// Returns launch settings that start this test executable as the node, instead of `kaiwa serve --config FILE`.
fn node_setup() -> NodeSetup {
    let script = format!(r#"export {NODE_CONFIG}="$3"; exec "$TOY_NODE_PROGRAM" --exact {TEST_NAME} --nocapture"#);
    let program = std::env::current_exe().unwrap();
    let mut setup = NodeSetup {
        launcher: vec!["sh".into(), "-c".into(), script.into()],
        ..NodeSetup::default()
    };
    setup.environment.insert("TOY_NODE_PROGRAM".to_owned(), program.into());
    // The server expects the stack of a main thread, and a test's thread has less.
    setup.environment.insert("RUST_MIN_STACK".to_owned(), "8388608".into());
    setup
}

async fn run_node(file: PathBuf) {
    // Not `pigeon`: a reader who follows the guide adds a built-in driver with that name.
    register(Driver::new::<PigeonConfig>("test_pigeon")).unwrap();
    let config = NodeConfig::load(&file).unwrap();
    runtime::logging::install(&config.log).unwrap();
    Box::pin(run(config, file, StopCondition { stdin_closes: true }))
        .await
        .unwrap();
}

/// Saves a channel account named `loft` with the given `driver` settings, and returns the HTTP status and response
/// body.
async fn save_account(nodes: &Nodes, driver: Value) -> (u16, Value) {
    let admin = nodes.cluster.admin_url(1).unwrap();
    let url = format!("{admin}/v1/admin/tenants/{TENANT}/resources/channel/loft");
    let request = nodes.http.put(url).bearer_auth(nodes.cluster.admin_key());
    let account = json!({"channel": "pigeon", "driver": driver});
    let response = request.json(&account).send().await.unwrap();
    (response.status().as_u16(), response.json().await.unwrap())
}

async fn webhook_status(nodes: &Nodes, token: &str, body: &Value) -> u16 {
    let url = format!("{}/v1/channels/{TENANT}/loft", nodes.cluster.api_url(1).unwrap());
    let request = nodes.http.post(url).header("x-token", token).json(body);
    request.send().await.unwrap().status().as_u16()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_registered_driver_is_validated_receives_and_sends() {
    if let Some(file) = std::env::var_os(NODE_CONFIG) {
        return run_node(file.into()).await;
    }
    let (sender, mut sent) = mpsc::unbounded_channel();
    let record = move |Json(body): Json<Value>| async move { sender.send(body).unwrap() };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/send", listener.local_addr().unwrap());
    let router: Router = Router::new().route("/send", post(record));
    let provider = tokio::spawn(async move { axum::serve(listener, router).await });

    let greeting = "name = \"general\"\ngreeting = \"Thank you for writing.\"";
    let tenant_file = PLAIN.replace("name = \"general\"", greeting);
    let nodes = Nodes::with_tenant_on(1, &tenant_file, node_setup()).await;
    let secret = json!({"value": "coo"});
    nodes.admin(Method::PUT, "resources/secret/loft", Some(secret)).await;

    let refusals = [
        (json!({"name": "owl"}), "unknown_driver", "/driver/name", "test_pigeon"),
        (
            json!({"name": "email"}),
            "invalid_value",
            "/driver",
            "built-in channel type",
        ),
        (
            json!({"name": "test_pigeon", "options": {"url": 7}}),
            "invalid_value",
            "/driver/options",
            "url",
        ),
        (
            json!({"name": "test_pigeon", "options": {"url": url}}),
            "invalid_value",
            "/driver/secrets",
            "token",
        ),
    ];
    for (driver, code, pointer, hint) in refusals {
        let (status, problem) = save_account(&nodes, driver).await;
        assert_eq!(status, 422, "{problem}");
        assert_eq!(problem["code"], code, "{problem}");
        assert_eq!(problem["errors"][0]["pointer"], pointer, "{problem}");
        assert!(problem.to_string().contains(hint), "{problem}");
    }
    let driver = json!({"name": "test_pigeon", "options": {"url": url, "max_chars": 12}, "secrets": {"token": "loft"}});
    let (status, saved) = save_account(&nodes, driver).await;
    assert_eq!(status, 200, "{saved}");

    let letter = json!({"id": "1", "from": "HANA", "text": "Where is my order?"});
    assert_eq!(webhook_status(&nodes, "wrong", &letter).await, 401);
    assert_eq!(webhook_status(&nodes, "coo", &json!({})).await, 400);
    assert_eq!(webhook_status(&nodes, "coo", &letter).await, 200);

    let boss = token("k", Role::Supervisor, "boss");
    let (_, page) = nodes.call(Method::GET, "conversations", &boss, None).await;
    let conversation = &page["conversations"][0];
    assert_eq!(conversation["customer"], "channel:pigeon:hana", "{page}");
    let path = format!(
        "conversations/{}/entries",
        conversation["conversation"].as_str().unwrap()
    );
    let (_, entries) = nodes.call(Method::GET, &path, &boss, None).await;
    assert!(entries.to_string().contains("Where is my order?"), "{entries}");

    // The queue's greeting is the reply. It is split because of `max_chars`.
    for text in ["Thank you", "for writing."] {
        let body = timeout(TIMEOUT, sent.recv()).await.unwrap().unwrap();
        assert_eq!(body, json!({"token": "coo", "to": "hana", "text": text}));
    }
    provider.abort();
}

#[test]
fn the_guide_shows_the_tested_driver() {
    let source = include_str!("toy_channel/pigeon.rs");
    let after_imports = &source[source.find("\n///").unwrap()..];
    assert!(include_str!("../../docs/developers/adding-a-channel.md").contains(after_imports));
}
