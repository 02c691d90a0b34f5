//! The workload and the final check of invariant R.
//!
//! In a tenant of its own, one client starts and closes conversations, each message with a unique marker word. Another
//! reads closed conversations, and tags, reopens, redacts or erases them. Both repeat every request until it is
//! acknowledged, so the expected content of each conversation is known exactly.

mod client;
mod record;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use reqwest::Method;
use routing::ids::TenantId;
use serde_json::json;
use tokio::task::JoinSet;

use self::client::{Client, KID, TENANT};
use self::record::{Record, TAG};
use crate::bucket::{self, Bucket};
use crate::platform::Found;
use crate::world::{QUICK_EVICTION, SECRET, SUPERVISOR, World};

/// The value of `cluster.erasure_deadline_s`. Segments are rewritten, and replaced objects deleted, after a quarter of it.
pub(crate) const ERASURE_DEADLINE_S: &str = "24";
const START_INTERVAL: Duration = Duration::from_millis(400);
const EDIT_INTERVAL: Duration = Duration::from_millis(300);
/// How long the clients may take to finish their requests, and a node to answer those about one conversation.
const TIMEOUT: Duration = Duration::from_secs(90);
/// The number of conversations that the final check examines at once.
const CONCURRENT_CHECKS: usize = 8;

/// Where the nodes keep their archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArchiveKind {
    /// In each node's data directory.
    Directory,
    /// In a [`Bucket`].
    Bucket,
}

/// Returns node configuration that seals conversations every two seconds.
pub(crate) fn node_settings(bucket: Option<&Bucket>) -> String {
    let settings = "[archive]\nseal_after_s = 2\n".to_owned();
    let Some(bucket) = bucket else { return settings };
    format!(
        "{settings}url = \"s3://{}/kaiwa\"\nendpoint_url = \"{}\"\naccess_key = \"chaos\"\nsecret_key = \"chaos\"\n",
        bucket::NAME,
        bucket.endpoint()
    )
}

/// Returns the complete objects of the workload's tenant in a node's data directory.
pub(crate) fn local_objects(data: PathBuf) -> BTreeSet<PathBuf> {
    let files = std::fs::read_dir(data.join(format!("archive/{TENANT}")));
    let files = files.into_iter().flatten().flatten();
    // An unfinished write has a `#` in its name.
    let complete = files.filter(|file| !file.file_name().to_string_lossy().contains('#'));
    complete.map(|file| file.path()).collect()
}

/// The data for invariant R.
#[derive(Clone, Debug, Default)]
pub struct ArchiveEvidence {
    /// The number of markers that were checked, and the wrong responses.
    pub found: Found,
    /// The lowest number of the workload's conversations that any node had in its archive at the end.
    pub archived: u64,
    /// The highest number of the workload's transcript rows that any node still had outside its archive at the end.
    pub rows_left: u64,
}

#[derive(Default)]
struct Shared {
    /// The closed conversations, oldest first. Only the editor changes them.
    records: Mutex<Vec<Record>>,
    wrong: Mutex<Vec<String>>,
    is_stopped: AtomicBool,
    only_erases: AtomicBool,
    erasures: AtomicU64,
}

/// The running workload. Dropping this value stops it.
pub struct ArchiveWorkload {
    client: Client,
    shared: Arc<Shared>,
    tasks: JoinSet<Result<()>>,
    evidence: ArchiveEvidence,
}

impl ArchiveWorkload {
    /// The ID of the workload's tenant.
    pub const TENANT: TenantId = TENANT;

    /// Creates the tenant and starts the clients.
    ///
    /// # Errors
    /// Returns an error if the tenant, its tag or its API key cannot be created.
    pub async fn start(world: &World, seed: u64) -> Result<Self> {
        let tenant = format!(
            r#"
[tenant]
name = "archive"
{QUICK_EVICTION}
[[key]]
kid = "{KID}"
algorithm = "HS256"
secret = "{SECRET}"
[[queue]]
name = "general"
[fallback]
queues = ["general"]
[[agent]]
name = "{SUPERVISOR}"
queues = []
role = "supervisor"
channels = {{ web_chat = {{ concurrent_max = 1 }} }}
"#
        );
        let (cluster, admin) = (&world.cluster, format!("/v1/admin/tenants/{TENANT}"));
        let file = cluster.config_file(1).with_file_name("archive.toml");
        std::fs::write(&file, tenant)?;
        cluster.load_tenant(&file, TENANT)?;
        let tag = format!("{admin}/resources/tag/{TAG}");
        cluster.admin(1, Method::PUT, &tag, Some(&json!({}))).await?;
        let scopes = json!({ "name": "privacy", "scopes": ["data:erase", "conversations:read"] });
        let key = cluster
            .admin(1, Method::POST, &format!("{admin}/api-keys"), Some(&scopes))
            .await?;
        let key = key["secret"].as_str().context("the API key has no secret")?;
        let (client, shared) = (Client::new(cluster.api_urls(), key)?, Arc::new(Shared::default()));
        let mut tasks = JoinSet::new();
        tasks.spawn(start_conversations(client.clone(), shared.clone()));
        tasks.spawn(edit_conversations(client.clone(), shared.clone(), seed));
        Ok(Self {
            client,
            shared,
            tasks,
            evidence: ArchiveEvidence::default(),
        })
    }

    /// Sets whether every edit is an erasure or a redaction.
    pub fn set_only_erasing(&self, only_erases: bool) {
        self.shared.only_erases.store(only_erases, Ordering::Relaxed);
    }

    /// Returns the number of acknowledged erasures and redactions.
    pub fn erasures(&self) -> u64 {
        self.shared.erasures.load(Ordering::Relaxed)
    }

    /// Stops the clients, and waits until their last requests are acknowledged.
    ///
    /// # Errors
    /// Returns an error if that takes too long, or if a client panicked.
    pub async fn stop(&mut self) -> Result<()> {
        self.shared.is_stopped.store(true, Ordering::Relaxed);
        let late = "R: a request of the archive's workload was never acknowledged";
        while let Some(ended) = tokio::time::timeout(TIMEOUT, self.tasks.join_next())
            .await
            .context(late)?
        {
            if let Err(error) = ended? {
                self.shared.wrong.lock().push(format!("{error:#}"));
            }
        }
        Ok(())
    }

    /// Seals everything, and waits until every running node has removed the transcripts from its database. The checks
    /// that follow can then only succeed by reading the archive.
    ///
    /// # Errors
    /// Returns an error if a node does not report its disk usage.
    pub async fn seal(&mut self, world: &mut World) -> Result<()> {
        let (path, nodes) = (
            format!("/v1/admin/tenants/{TENANT}/disk-usage"),
            world.cluster.running(),
        );
        let deadline = tokio::time::Instant::now() + TIMEOUT;
        loop {
            let (mut archived, mut rows_left) = (u64::MAX, 0);
            for node in &nodes {
                let usage = world.cluster.admin(*node, Method::GET, &path, None).await?;
                let records = |kind: &str| {
                    usage[kind]["records"]
                        .as_u64()
                        .context("the disk usage has no `records`")
                };
                archived = archived.min(records("archived_conversations")?);
                rows_left = records("entries")?.max(rows_left);
            }
            if rows_left == 0 || tokio::time::Instant::now() > deadline {
                (self.evidence.archived, self.evidence.rows_left) = (archived, rows_left);
                return Ok(());
            }
            let node = *nodes.first().context("no node is running")?;
            let (seal, body) = ("/v1/admin/archive/seal", json!({}));
            if let Err(error) = world.cluster.admin(node, Method::POST, seal, Some(&body)).await {
                tracing::warn!("failed to seal: {error:#}");
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    }

    /// Reads every conversation from every running node, and searches each node for every marker. Returns the results of
    /// this and all earlier checks.
    ///
    /// # Errors
    /// Returns an error if a node keeps failing a request.
    pub async fn check(&mut self, world: &mut World) -> Result<ArchiveEvidence> {
        let records = self.shared.records.lock().clone();
        for node in world.cluster.running() {
            let (cluster, client) = (&world.cluster, &self.client.for_node(world.cluster.api_url(node)?));
            let checks = records.iter().map(|record| async move {
                let wrong = tokio::time::timeout(TIMEOUT, client.check(record, cluster, node)).await;
                let late = || format!("R: node {node} keeps failing to read or to find {}", record.id);
                let wrong = wrong.with_context(late)?.into_iter();
                anyhow::Ok(Vec::from_iter(wrong.map(|wrong| format!("node {node}: {wrong}"))))
            });
            let checks = futures::stream::iter(checks).buffer_unordered(CONCURRENT_CHECKS);
            let wrong = checks.try_concat().await?;
            self.shared.wrong.lock().extend(wrong);
            self.evidence.found.read += records.iter().map(|record| record.messages.len() as u64).sum::<u64>();
        }
        self.evidence.found.wrong = self.shared.wrong.lock().clone();
        Ok(self.evidence.clone())
    }
}

/// Starts and closes conversations. This needs nothing from the archive, so it continues while that is unavailable.
async fn start_conversations(client: Client, shared: Arc<Shared>) -> Result<()> {
    for number in (0..).take_while(|_| !shared.is_stopped.load(Ordering::Relaxed)) {
        let mut record = client.start(number).await?;
        client.write_and_close(&mut record).await?;
        shared.records.lock().push(record);
        tokio::time::sleep(START_INTERVAL).await;
    }
    Ok(())
}

/// Reads and changes random closed conversations, whether they are in memory, in the database or in a segment.
async fn edit_conversations(client: Client, shared: Arc<Shared>, seed: u64) -> Result<()> {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    while !shared.is_stopped.load(Ordering::Relaxed) {
        tokio::time::sleep(EDIT_INTERVAL).await;
        let count = shared.records.lock().len();
        if count == 0 {
            continue;
        }
        let index = rng.random_range(0..count);
        let mut record = shared.records.lock()[index].clone();
        let wrong = client.check_transcript(&record).await;
        shared.wrong.lock().extend(wrong);
        if record.is_erased {
            continue;
        }
        let choices = if shared.only_erases.load(Ordering::Relaxed) {
            2
        } else {
            6
        };
        let message = rng.random_range(0..record.messages.len());
        match rng.random_range(0..choices) {
            0 => {
                client.erase(&mut record).await?;
                shared.erasures.fetch_add(1, Ordering::Relaxed);
            }
            1 if !record.messages[message].is_redacted => {
                client.redact(&mut record, message).await?;
                shared.erasures.fetch_add(1, Ordering::Relaxed);
            }
            2 if !record.is_tagged => client.tag(&mut record).await?,
            3 => client.write_and_close(&mut record).await?,
            _ => {}
        }
        shared.records.lock()[index] = record;
    }
    Ok(())
}
