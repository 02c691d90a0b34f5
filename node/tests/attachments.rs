//! Tests attachments on real nodes with an S3-compatible store (SeaweedFS, from conda-forge's `seaweedfs`) and a virus
//! scanner (Debian's `clamav-daemon`). `cargo xtask suite storage` installs both and runs these ignored tests.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::{StreamExt, TryStreamExt, stream};
use object_store::ObjectStore;
use protocol::token::Role;
use reqwest::{Method, StatusCode};
use runtime::config::Secret;
use runtime::object_store::{S3Options, Timeouts};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::real_nodes::{Nodes, TIMEOUT, token};
use super::tenant_files::file;

const BUCKET: &str = "files/ours";
const KEY: &str = "kaiwa";
const SECRET: &str = "a secret of the store";

/// A child process that is killed when this value is dropped.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Polls `is_so` until it returns `true`. Panics with the description `what` on timeout.
async fn until(what: &str, mut is_so: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + 2 * TIMEOUT;
    while !is_so().await {
        assert!(Instant::now() < deadline, "timed out waiting until {what}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

struct Store {
    folder: TempDir,
    /// The ports of the four SeaweedFS servers (S3, master, volume and filer), as an HTTP port followed by a gRPC port
    /// for each.
    ports: Vec<u16>,
    running: Option<Running>,
}

impl Store {
    async fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let keys = json!([{ "accessKey": KEY, "secretKey": SECRET }]);
        let may = ["Admin", "Read", "Write", "List"];
        let identities = json!({ "identities": [{ "name": "kaiwa", "credentials": keys, "actions": may }] });
        fs::write(folder.path().join("s3.json"), identities.to_string()).unwrap();
        fs::create_dir(folder.path().join("data")).unwrap();
        let ports = (0..8).map(|_| cluster::ports::reserve().unwrap().port()).collect();
        let mut store = Self {
            folder,
            ports,
            running: None,
        };
        store.run().await;
        let bucket = format!("http://127.0.0.1:{}/buckets/files/", store.ports[6]);
        let http = reqwest::Client::new();
        until("the bucket exists", async || {
            let made = http.post(&bucket).send().await;
            made.is_ok_and(|answer| answer.status().is_success())
        })
        .await;
        store
    }

    /// Starts or restarts SeaweedFS, and waits until it responds.
    async fn run(&mut self) {
        let parts = ["s3", "master", "volume", "filer"]
            .into_iter()
            .zip(self.ports.chunks(2));
        let ports = parts.flat_map(|(part, ports)| {
            let [port, second] = ports else { unreachable!() };
            [format!("-{part}.port={port}"), format!("-{part}.port.grpc={second}")]
        });
        let log = File::create(self.folder.path().join("log")).unwrap();
        let started = Command::new("weed")
            .args(["server", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-dir=data", "-s3"])
            .args(["-s3.config=s3.json", "-s3.port.iceberg=0"])
            .arg("-master.volumeSizeLimitMB=64")
            .args(ports)
            .current_dir(self.folder.path())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn();
        self.running = Some(Running(started.unwrap()));
        let status = format!("{}/status", self.url());
        until("the store responds", async || reqwest::get(&status).await.is_ok()).await;
    }

    fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.ports[0])
    }

    fn settings(&self) -> String {
        let url = self.url();
        format!(
            "[files]\nbucket = \"{BUCKET}\"\nendpoint_url = \"{url}\"\naccess_key = \"{KEY}\"\nsecret_key = \"{SECRET}\"\n"
        )
    }

    fn client(&self) -> Arc<dyn ObjectStore> {
        let options = S3Options {
            endpoint_url: Some(self.url()),
            access_key: Some(KEY.to_owned()),
            secret_key: Some(Secret(SECRET.to_owned())),
            ..S3Options::default()
        };
        runtime::object_store::open(&format!("s3://{BUCKET}"), &options, Timeouts::BATCH).unwrap()
    }
}

async fn object_names(store: &Arc<dyn ObjectStore>) -> Vec<String> {
    let names = store.list(None).map_ok(|object| object.location.to_string());
    names.try_collect().await.unwrap()
}

/// A test customer with an open conversation, who uploads and downloads files.
struct Ann {
    http: reqwest::Client,
    token: String,
    conversation: String,
}

impl Ann {
    async fn begins(nodes: &Nodes) -> Self {
        let token = token("ours", Role::Customer, "ann");
        let (status, begun) = nodes
            .call(Method::POST, "conversations", &token, Some(&json!({})))
            .await;
        assert_eq!(status, 201, "{begun}");
        Self {
            http: reqwest::Client::new(),
            token,
            conversation: begun["receipt"]["conversation"].as_str().unwrap().to_owned(),
        }
    }

    fn request(&self, method: Method, url: String) -> reqwest::RequestBuilder {
        let request = self.http.request(method, url).timeout(TIMEOUT);
        request.bearer_auth(&self.token).header("tus-resumable", "1.0.0")
    }

    /// Uploads `content` to the node at the URL `node` in a single request, and returns the response status and body.
    async fn sends(&self, node: &str, content: Vec<u8>) -> (StatusCode, Value) {
        let url = format!("{node}/v1/conversations/{}/files", self.conversation);
        let sent = self.http.post(url).bearer_auth(&self.token).body(content).send().await;
        let sent = sent.unwrap();
        (sent.status(), sent.json().await.unwrap())
    }

    /// Creates a resumable (tus) upload of `bytes` bytes, and returns its path.
    async fn announces(&self, node: &str, bytes: usize) -> String {
        let url = format!("{node}/v1/conversations/{}/files", self.conversation);
        let begun = self
            .request(Method::POST, url)
            .header("upload-length", bytes)
            .send()
            .await;
        let begun = begun.unwrap().error_for_status().unwrap();
        begun.headers()["location"].to_str().unwrap().to_owned()
    }

    /// Sends `content` to the resumable upload at `path`, retrying until all of it is acknowledged. Each retry goes to
    /// the next node in `nodes`.
    async fn uploads(&self, nodes: &[String], path: &str, content: &[u8]) {
        let mut tried = 0;
        until("the upload is complete", async || {
            let url = format!("{}{path}", nodes[tried % nodes.len()]);
            tried += 1;
            let Ok(state) = self.request(Method::HEAD, url.clone()).send().await else {
                return false;
            };
            let Some(offset) = state.headers().get("upload-offset") else {
                return false;
            };
            let offset: usize = offset.to_str().unwrap().parse().unwrap();
            if offset == content.len() {
                return true;
            }
            let rest = self.request(Method::PATCH, url).header("upload-offset", offset);
            let sent = rest.body(content[offset..].to_vec()).send().await;
            sent.is_ok_and(|answer| answer.status().is_success())
        })
        .await;
    }

    async fn gets(&self, node: &str, path: &str) -> (StatusCode, Vec<u8>) {
        let got = self.request(Method::GET, format!("{node}{path}")).send().await.unwrap();
        (got.status(), got.bytes().await.unwrap().to_vec())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "replicates 10 MB in a debug build: cargo xtask suite storage"]
async fn started_download_completes_without_quorum() {
    let mut nodes = Nodes::with_tenant(3, &file("\"support\"")).await;
    let (ann, node) = (Ann::begins(&nodes).await, nodes.cluster.api_url(1).unwrap());
    // The file is larger than the socket buffers, so the download is still in progress when the other nodes are killed.
    let content: Vec<u8> = (0..10_u32 << 20).map(|at| (at / 7) as u8).collect();
    let (status, sent) = ann.sends(&node, content.clone()).await;
    assert_eq!(status, 201, "{sent}");
    let url = format!("{node}/v1/files/{}", sent["file"].as_str().unwrap());
    // The deadline applies to each read. The time for the whole file depends on how busy the machine is.
    let http = reqwest::Client::builder().read_timeout(TIMEOUT).build().unwrap();
    let mut got = http.get(url).bearer_auth(&ann.token).send().await.unwrap();
    let mut read = got.chunk().await.unwrap().unwrap().to_vec();
    nodes.cluster.kill(2).unwrap();
    nodes.cluster.kill(3).unwrap();
    while let Some(some) = got.chunk().await.unwrap() {
        read.extend_from_slice(&some);
    }
    assert!(read == content);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: cargo xtask suite storage"]
async fn files_are_stored_once_despite_node_and_store_failures() {
    let mut store = Store::start().await;
    let mut nodes = Nodes::with_tenant_and(3, &file("\"support\""), &store.settings()).await;
    let ann = Ann::begins(&nodes).await;
    let urls = nodes.cluster.api_urls();
    let content = |number: usize| -> Vec<u8> { (0..300_000 + number).map(|at| (at * number / 7) as u8).collect() };
    let mut files = Vec::new();
    for number in 1..=24 {
        let content = content(number);
        files.push((ann.announces(&urls[0], content.len()).await, content));
    }

    // Kill a node after some files have reached the store, while others are still being uploaded.
    let client = store.client();
    let uploads = files.iter().map(|(path, content)| ann.uploads(&urls, path, content));
    let uploading = stream::iter(uploads).buffer_unordered(4).count();
    let killing = async {
        let some = async || object_names(&client).await.len() >= 5;
        until("some files are in the store", some).await;
        nodes.cluster.kill(1).unwrap();
        object_names(&client).await.len()
    };
    let (_, before) = tokio::join!(uploading, killing);
    assert!(before < files.len(), "all uploads finished before the node was killed");

    let wanted: BTreeSet<&str> = files.iter().filter_map(|(path, _)| path.rsplit('/').next()).collect();
    let objects = object_names(&client).await;
    let names: BTreeSet<&str> = objects.iter().filter_map(|name| name.rsplit('/').next()).collect();
    assert_eq!((names, objects.len()), (wanted.clone(), files.len()));
    let url = format!("{}/v1/conversations/{}/entries", urls[1], ann.conversation);
    let entries = ann.request(Method::GET, url).send().await.unwrap();
    let entries: Value = entries.json().await.unwrap();
    let entries = entries["entries"].as_array().unwrap().iter();
    let attached: Vec<&str> = entries.filter_map(|entry| entry["content"]["file"].as_str()).collect();
    assert_eq!(
        (BTreeSet::from_iter(attached.iter().copied()), attached.len()),
        (wanted, files.len())
    );
    for (path, content) in &files {
        assert!(
            ann.gets(&urls[1], path).await == (StatusCode::OK, content.clone()),
            "{path}"
        );
    }

    // Now stop the object store.
    store.running = None;
    let (path, content) = &files[0];
    let (status, reply) = ann.gets(&urls[1], path).await;
    let reply: Value = serde_json::from_slice(&reply).unwrap();
    assert_eq!(
        (status.as_u16(), &reply["code"]),
        (503, &json!("file_store_unavailable"))
    );
    let (status, sent) = ann.sends(&urls[2], b"meanwhile".to_vec()).await;
    assert_eq!(status, 201, "{sent}");
    let meanwhile = format!("/v1/files/{}", sent["file"].as_str().unwrap());
    assert_eq!(
        ann.gets(&urls[1], &meanwhile).await.1,
        b"meanwhile",
        "the cluster must serve a file that is not in the store yet"
    );
    store.run().await;
    until("the store serves the file again", async || {
        ann.gets(&urls[1], path).await == (StatusCode::OK, content.clone())
    })
    .await;
}

/// Starts `clamd` in `dir` with a database that contains one test signature.
async fn clamd(dir: &Path) -> Running {
    let signature: String = b"a worm in an apple".iter().map(|byte| format!("{byte:02x}")).collect();
    let database = dir.join("signatures");
    fs::create_dir(&database).unwrap();
    fs::write(database.join("test.ndb"), format!("Test.Worm:0:*:{signature}\n")).unwrap();
    let socket = dir.join("clamd");
    let (database, at) = (database.display(), socket.display());
    let settings = format!("Foreground yes\nLocalSocket {at}\nDatabaseDirectory {database}\n");
    let file = dir.join("clamd.conf");
    fs::write(&file, settings).unwrap();
    let log = File::create(dir.join("clamd.log")).unwrap();
    let started = Command::new("clamd")
        .arg(format!("--config-file={}", file.display()))
        .stdout(log.try_clone().unwrap())
        .stderr(log)
        .spawn();
    let running = Running(started.unwrap());
    until("clamd listens", async || socket.exists()).await;
    running
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ClamAV: cargo xtask suite storage"]
async fn infected_file_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let scanner = clamd(dir.path()).await;
    let settings = format!("[files]\nclamd = \"{}\"\n", dir.path().join("clamd").display());
    let nodes = Nodes::with_tenant_and(1, &file("\"support\""), &settings).await;
    let (ann, node) = (Ann::begins(&nodes).await, nodes.cluster.api_url(1).unwrap());
    // Use a file of the maximum size, and then put the signature at its very end.
    let mut large = vec![7; 10 << 20];
    assert_eq!(ann.sends(&node, large.clone()).await.0, 201);
    let worm = b"a worm in an apple";
    let end = large.len() - worm.len();
    large[end..].copy_from_slice(worm);
    let (status, reply) = ann.sends(&node, large).await;
    assert_eq!((status.as_u16(), &reply["code"]), (422, &json!("file_infected")));
    assert!(reply["detail"].as_str().unwrap().contains("Test.Worm"), "{reply}");

    drop(scanner);
    let (status, reply) = ann.sends(&node, b"good".to_vec()).await;
    assert_eq!((status.as_u16(), &reply["code"]), (503, &json!("scanner_unavailable")));
    let _again = {
        fs::remove_dir_all(dir.path().join("signatures")).unwrap();
        clamd(dir.path()).await
    };
    until("uploads are accepted again", async || {
        ann.sends(&node, b"good".to_vec()).await.0 == 201
    })
    .await;
}
