//! Shared helpers for tests with real nodes: a local cluster, a test tenant, tokens and WebSockets.

use std::path::Path;
use std::time::{Duration, Instant};

use futures::{SinkExt, StreamExt};
use local_cluster::{LocalCluster, LocalOptions, NodeSetup, Scrape};
use protocol::token::{Grant, Role, SigningKey, issue_token, unix_now_s};
use reqwest::Method;
use routing::ids::TenantId;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::{self, Message};
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream, connect_async};

pub(crate) const TENANT: TenantId = TenantId(0x0193_0000_0000_7000_8000_0000_0000_0001);
/// The HS256 secret of every signing key in these tests.
pub(crate) const SECRET: &str = "a secret for tests only, of more than 32 bytes";
/// The timeout for operations that normally finish quickly. It is generous to tolerate a busy machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

/// The environment variable for nodes that are made to panic. A debug build takes seconds to symbolize its first
/// backtrace, which blocks the runtime and causes an election.
pub(crate) const NO_BACKTRACES: (&str, &str) = ("RUST_BACKTRACE", "0");

/// A tenant file with one key, one queue and a supervisor.
pub(crate) const PLAIN: &str = r#"
[tenant]
name = "plain"

[[key]]
kid = "k"
algorithm = "HS256"
secret = "a secret for tests only, of more than 32 bytes"

[[queue]]
name = "general"

[fallback]
queues = ["general"]

[[agent]]
name = "boss"
queues = []
role = "supervisor"
channels = { web_chat = { concurrent_max = 1 } }
"#;

/// A local cluster and its temporary directory. The nodes stop when this value is dropped.
pub(crate) struct Nodes {
    pub cluster: LocalCluster,
    pub http: reqwest::Client,
    _folder: TempDir,
}

/// Returns the options for a cluster of `nodes` nodes that run the binary under test in `dir`.
pub(crate) fn options(dir: &Path, nodes: u64) -> LocalOptions {
    options_with(dir, nodes, NodeSetup::default())
}

/// Works like [`options`], with the launch settings `place` for every node.
fn options_with(dir: &Path, nodes: u64, mut place: NodeSetup) -> LocalOptions {
    // With the default timeouts, a stall of 300 ms on a busy machine causes an election.
    for (bound, ms) in [("MIN", "1000"), ("MAX", "1400")] {
        let name = format!("KAIWA_CLUSTER__ELECTION_{bound}_MS");
        place.environment.insert(name, ms.into());
    }
    let binary = std::env::var_os("KAIWA_BIN").unwrap_or(env!("CARGO_BIN_EXE_kaiwa").into());
    LocalOptions {
        places: (1..=nodes).map(|id| (id, place.clone())).collect(),
        ..LocalOptions::new(binary, dir, nodes)
    }
}

impl Nodes {
    /// Starts a cluster of `nodes` nodes without a tenant.
    pub(crate) async fn start(nodes: u64) -> Self {
        Self::configured(nodes, "").await
    }

    /// Starts a cluster of `nodes` nodes with the TOML text `more` added to each node's configuration.
    async fn configured(nodes: u64, more: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let options = LocalOptions {
            more: more.to_owned(),
            ..options(dir.path(), nodes)
        };
        Self {
            cluster: LocalCluster::start(options).await.unwrap(),
            http: reqwest::Client::new(),
            _folder: dir,
        }
    }

    /// Starts a cluster and loads the tenant file text `file` as [`TENANT`].
    pub(crate) async fn with_tenant(nodes: u64, file: &str) -> Self {
        Self::with_tenant_and(nodes, file, "").await
    }

    /// Starts a cluster like [`Self::with_tenant`], with the TOML text `more` added to each node's configuration.
    pub(crate) async fn with_tenant_and(nodes: u64, file: &str, more: &str) -> Self {
        let started = Self::configured(nodes, more).await;
        let path = started._folder.path().join("tenant.toml");
        std::fs::write(&path, file).unwrap();
        started.cluster.load_tenant(&path, TENANT).unwrap();
        started
    }

    /// Starts a cluster like [`Self::with_tenant`], with extra environment variables for each node.
    pub(crate) async fn with_tenant_in(nodes: u64, file: &str, environment: &[(&str, &str)]) -> Self {
        let environment = environment.iter();
        let environment = environment.map(|(name, value)| ((*name).to_owned(), value.into()));
        let place = NodeSetup {
            environment: environment.collect(),
            ..NodeSetup::default()
        };
        Self::with_tenant_on(nodes, file, place).await
    }

    /// Starts a cluster in which every node uses the launch settings `place`, and loads the tenant file text `file`.
    pub(crate) async fn with_tenant_on(nodes: u64, file: &str, place: NodeSetup) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let options = options_with(dir.path(), nodes, place);
        let path = dir.path().join("tenant.toml");
        std::fs::write(&path, file).unwrap();
        let cluster = LocalCluster::start(options).await.unwrap();
        cluster.load_tenant(&path, TENANT).unwrap();
        Self {
            cluster,
            http: reqwest::Client::new(),
            _folder: dir,
        }
    }

    /// Returns the directory that contains the nodes' configuration and data.
    pub(crate) fn dir(&self) -> &Path {
        self._folder.path()
    }

    /// Waits until node 1 knows the leader of `shard`, and returns the leader's ID.
    pub(crate) async fn leader(&self, shard: u32) -> u64 {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if let Some(leader) = self.cluster.status(1).await.unwrap().leader(shard) {
                return leader;
            }
            assert!(Instant::now() < deadline, "shard {shard} has no leader");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Returns a node's metrics. Unlike [`LocalCluster::metrics`], this waits for a node that is slow to respond.
    pub(crate) async fn metrics(&self, node: u64) -> Scrape {
        let url = format!("{}/metrics", self.cluster.admin_url(node).unwrap());
        let response = self.http.get(url).timeout(TIMEOUT).send().await.unwrap();
        Scrape::parse(&response.error_for_status().unwrap().text().await.unwrap())
    }

    /// Sends an admin API request to node 1 and returns the response body. `path` is relative to the URL of [`TENANT`].
    /// Panics if the request fails.
    pub(crate) async fn admin(&self, method: Method, path: &str, body: Option<Value>) -> Value {
        let path = format!("/v1/admin/tenants/{TENANT}/{path}");
        self.cluster.admin(1, method, &path, body.as_ref()).await.unwrap()
    }

    /// Sends a public API request to node 1, and returns the response status and JSON body. `path` is relative to
    /// `/v1/`.
    pub(crate) async fn call(&self, method: Method, path: &str, token: &str, body: Option<&Value>) -> (u16, Value) {
        let url = format!("{}/v1/{path}", self.cluster.api_url(1).unwrap());
        let request = self.http.request(method, url).bearer_auth(token);
        let request = body.into_iter().fold(request, |request, body| request.json(body));
        let answer = request.send().await.unwrap();
        (answer.status().as_u16(), answer.json().await.unwrap())
    }
}

/// Returns a token for [`TENANT`] that is valid for one hour and signed with the key `kid`.
pub(crate) fn token(kid: &str, role: Role, subject: &str) -> String {
    let grant = Grant::new(TENANT, role, subject, unix_now_s() + 3_600);
    issue_token(kid, &SigningKey::Hs256(SECRET.to_owned()), &grant).unwrap()
}

/// A WebSocket connection to a node. Its read methods panic on timeout.
pub(crate) struct Socket(WebSocketStream<MaybeTlsStream<TcpStream>>);

impl Socket {
    pub(crate) async fn connected(request: impl IntoClientRequest + Unpin) -> tungstenite::Result<Self> {
        connect_async(request).await.map(|(socket, _)| Self(socket))
    }

    pub(crate) async fn greeted(cluster: &LocalCluster, node: u64, token: &str) -> Self {
        let url = cluster.api_url(node).unwrap().replace("http", "ws");
        let mut socket = Self::connected(format!("{url}/v1/ws")).await.unwrap();
        let hello = json!({"v": 1, "type": "hello", "token": token, "instance": 1});
        socket.send(&hello).await;
        let answer = socket.frame().await;
        assert_eq!(answer["type"], "welcome", "{answer}");
        socket
    }

    pub(crate) async fn send(&mut self, frame: &Value) {
        self.0.send(Message::text(frame.to_string())).await.unwrap();
    }

    /// Sends a frame and returns its acknowledgment, skipping other frames. Panics if an error arrives.
    pub(crate) async fn request(&mut self, frame: &Value) -> Value {
        self.send(frame).await;
        let acknowledged = async {
            loop {
                let answer = self.frame().await;
                assert_ne!(answer["type"], "error", "{answer}");
                if answer["type"] == "ack" && answer["id"] == frame["id"] {
                    return answer;
                }
            }
        };
        let ack = tokio::time::timeout(TIMEOUT, acknowledged).await;
        ack.expect("the frame is acknowledged in time")
    }

    pub(crate) async fn next(&mut self) -> Message {
        let next = tokio::time::timeout(TIMEOUT, self.0.next()).await;
        next.expect("a frame arrives in time")
            .expect("the socket is open")
            .expect("the frame is valid")
    }

    /// Sends a close frame with code 1000.
    pub(crate) async fn close(&mut self) {
        let (code, reason) = (1000.into(), "".into());
        let frame = tungstenite::protocol::CloseFrame { code, reason };
        self.0.close(Some(frame)).await.unwrap();
    }

    /// Reads up to the node's close frame, checks that the connection then ends cleanly, and returns the close code.
    pub(crate) async fn close_code(&mut self) -> u16 {
        loop {
            if let Message::Close(frame) = self.next().await {
                let end = tokio::time::timeout(TIMEOUT, self.0.next()).await;
                assert!(matches!(end, Ok(None)), "{end:?}");
                return frame.expect("a close code").code.into();
            }
        }
    }

    /// Returns the next text frame as JSON, skipping other frames.
    pub(crate) async fn frame(&mut self) -> Value {
        loop {
            if let Message::Text(text) = self.next().await {
                return serde_json::from_str(&text).unwrap();
            }
        }
    }
}
