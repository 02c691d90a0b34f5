//! A node with one tenant and an embedding model.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use clap::Args;
use local_cluster::{LocalCluster, LocalOptions};
use protocol::token::Role;
use reqwest::RequestBuilder;
use routing::ids::TenantId;
use serde::Deserialize;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::access::{self, RAISED_LIMITS};

pub(super) const NODE: u64 = 1;
pub(super) const ENGLISH_MODEL: &str = "sentence-transformers/all-MiniLM-L6-v2";

const TENANT: TenantId = TenantId(0x0193_0000_0000_7000_8000_0000_0000_00a1);
const KID: &str = "bench-1";
const SECRET: &str = "a secret for measurements only, of more than 32 bytes";
const BATCH_ARTICLES: usize = 25;
const INDEXING_TIMEOUT: Duration = Duration::from_secs(3_600);

#[derive(Debug, Args)]
pub(super) struct NodeArgs {
    /// Path of the `kaiwa` binary. Defaults to the one next to this program
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// Directory for downloaded models
    #[arg(long, value_name = "DIR", default_value = "target/tools/models")]
    download_dir: PathBuf,
}

#[derive(Debug, Deserialize)]
pub(super) struct Hit {
    pub name: String,
    pub confidence: f64,
    pub confident: bool,
}

pub(super) struct Node {
    pub cluster: LocalCluster,
    http: reqwest::Client,
    _directory: TempDir,
}

impl Node {
    pub(super) async fn start(args: &NodeArgs, model: Option<&str>) -> Result<Self> {
        let directory = tempfile::tempdir()?;
        let downloads = std::path::absolute(&args.download_dir)?;
        // With the long timeout, a busy machine cannot make a search fall back to keywords.
        let embeddings = model.map(|model| {
            format!("[embeddings]\nmodel = {model:?}\ndownload_dir = {downloads:?}\ntimeout_ms = 60000\n")
        });
        let cluster = LocalCluster::start(LocalOptions {
            log: "warn".to_owned(),
            more: format!("{RAISED_LIMITS}{}", embeddings.unwrap_or_default()),
            ..LocalOptions::new(crate::messages::binary(args.binary.as_deref())?, directory.path(), 1)
        })
        .await?;
        let file = directory.path().join("tenant.toml");
        let tenant = format!(
            "[tenant]\nname = \"Retrieval\"\n[[key]]\nkid = {KID:?}\nalgorithm = \"HS256\"\nsecret = {SECRET:?}\n\
             [[queue]]\nname = \"support\"\n[[rule]]\nname = \"all\"\nwhen = \"true\"\nqueues = [\"support\"]\n"
        );
        std::fs::write(&file, tenant)?;
        cluster.load_tenant(&file, TENANT)?;
        // Idle connections are dropped before the node drops them.
        let http = reqwest::Client::builder()
            .no_proxy()
            .pool_idle_timeout(Duration::from_secs(4))
            .build()?;
        Ok(Self {
            cluster,
            http,
            _directory: directory,
        })
    }

    /// Sends a POST request with `body`, or else a GET request, to a route of the tenant's admin API.
    pub(super) async fn admin(&self, path: &str, body: Option<Value>) -> Result<Value> {
        let url = format!("{}/v1/admin/tenants/{TENANT}/{path}", self.cluster.admin_url(NODE)?);
        let request = match body {
            Some(body) => self.http.post(url).json(&body),
            None => self.http.get(url),
        };
        send(request.bearer_auth(self.cluster.admin_key())).await
    }

    pub(super) async fn post_as_customer(&self, customer: &str, path: &str, body: Value) -> Result<Value> {
        let token = access::token(TENANT, KID, SECRET, Role::Customer, customer)?;
        let url = format!("{}{path}", self.cluster.api_url(NODE)?);
        send(self.http.post(url).bearer_auth(token).json(&body)).await
    }

    /// Publishes articles, given as `[name, language, title, text]`, and waits until they are indexed.
    pub(super) async fn publish(&self, articles: &[[String; 4]]) -> Result<()> {
        for batch in articles.chunks(BATCH_ARTICLES) {
            let changes = Vec::from_iter(batch.iter().map(|[name, language, title, text]| {
                let resource = json!({ "title": { language: title }, "text": { language: text } });
                json!({ "kind": "article", "name": name, "resource": resource })
            }));
            self.admin("resources", Some(json!({ "changes": changes }))).await?;
        }
        let started = Instant::now();
        loop {
            let status = self.admin("articles/index", None).await?;
            match status["state"].as_str() {
                Some("ready" | "disabled") => return Ok(()),
                Some("failed") => bail!("the model failed: {}", status["error"]),
                _ => ensure!(started.elapsed() < INDEXING_TIMEOUT, "indexing timed out: {status}"),
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// Returns the three best articles, whether or not they reach the threshold.
    pub(super) async fn search(&self, text: &str, language: &str) -> Result<Vec<Hit>> {
        let body = json!({ "text": text, "language": language, "scope": "ranked" });
        let mut response = self.post_as_customer("reader", "/v1/articles/search", body).await?;
        Ok(serde_json::from_value(response["articles"].take())?)
    }
}

async fn send(request: RequestBuilder) -> Result<Value> {
    let response = request.send().await?;
    let (status, path) = (response.status(), response.url().path().to_owned());
    let body = response.text().await?;
    ensure!(status.is_success(), "{path} returned {status}: {body}");
    Ok(serde_json::from_str(&body)?)
}
