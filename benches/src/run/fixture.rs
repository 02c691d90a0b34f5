//! Starts or connects to the cluster under test and creates the scenario's tenants.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use futures::{StreamExt, TryStreamExt};
use local_cluster::{LocalCluster, LocalOptions, NodeSetup};
use policy::settings::{AgentBody, PolicyBody};
use policy::tenant_file::{Existing, TenantFile};
use protocol::token::Role;
use reqwest::{Method, StatusCode};
use routing::ids::{QueueId, TenantId};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::access::{self, RAISED_LIMITS};
use crate::scenario::{Scenario, tenants};

/// The number of tenant shards in a local cluster, not counting the metadata shard.
pub(crate) const SHARDS: u32 = 4;
/// The maximum number of concurrent admin API requests.
const CALLS_AT_ONCE: usize = 16;
/// How long an admin API request is retried while the cluster is unavailable.
const REPEATED_FOR: Duration = Duration::from_secs(30);
const REPEATED_EVERY: Duration = Duration::from_millis(100);
/// How long a node may take to shut down before it is killed. An instrumented node writes its profile only if it exits.
pub(crate) const STOPPED_WITHIN: Duration = Duration::from_secs(10);

/// Returns a sentence for reports that describes the durability guarantees of a local cluster with `nodes` nodes.
fn durability(nodes: u64) -> String {
    let number = if nodes == 3 {
        "three".to_owned()
    } else {
        nodes.to_string()
    };
    format!(
        "writes are acknowledged after fdatasync on a majority of {number} nodes and apply on the leader; transcripts \
         (sled) are synced before their log entries are purged; nodes communicate over TLS; no guarantees are relaxed"
    )
}

/// The cluster that a test runs against.
pub(crate) enum TargetCluster {
    /// A local cluster that is started on the loopback interface for this run.
    Own { binary: PathBuf, dir: PathBuf, nodes: u64 },
    /// An external cluster that is already running.
    Target {
        urls: Vec<String>,
        admins: Vec<String>,
        key: String,
        tenant_prefix: String,
    },
}

/// A tenant created for a run, with the key that signs its tokens.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Tenant {
    /// The index of the tenant's definition in [`Scenario::tenants`].
    pub plan: usize,
    pub id: TenantId,
    /// The tenant's queue IDs, by queue name.
    pub queues: BTreeMap<String, QueueId>,
    kid: String,
    secret: String,
}

impl Tenant {
    /// Issues a token for `subject` with the given role, valid for 48 hours.
    ///
    /// # Errors
    ///
    /// Returns an error if the token cannot be signed.
    pub(crate) fn token(&self, role: Role, subject: &str) -> Result<String> {
        access::token(self.id, &self.kid, &self.secret, role, subject)
    }
}

/// A running cluster with the scenario's tenants.
pub(crate) struct RunFixture {
    /// The local cluster, or `None` if the cluster is external.
    pub local: Option<LocalCluster>,
    pub urls: Vec<String>,
    /// The base URLs of the nodes' admin APIs, which also serve `/metrics`.
    pub admins: Vec<String>,
    key: String,
    http: reqwest::Client,
    pub tenants: Vec<Tenant>,
    /// A description of the cluster's durability guarantees, for reports.
    pub durability: String,
    /// The cluster's data directory, or `None` if the cluster is external.
    pub data: Option<PathBuf>,
    /// The addresses on which the nodes accept email over LMTP. Empty if the cluster is external.
    pub(crate) mail: Vec<SocketAddr>,
}

impl RunFixture {
    /// Starts or connects to the cluster and creates the scenario's tenants. `nonce` makes their names unique to this
    /// run.
    ///
    /// # Errors
    ///
    /// Returns an error if the local cluster fails to start or a tenant cannot be created.
    pub(crate) async fn set(place: &TargetCluster, scenario: &Scenario, nonce: u32) -> Result<Self> {
        Self::with_config(place, scenario, nonce, RAISED_LIMITS).await
    }

    /// Like [`Self::set`], but a local cluster's nodes get the TOML sections in `config` instead of raised limits.
    ///
    /// # Errors
    ///
    /// Returns an error if the local cluster fails to start or a tenant cannot be created.
    pub(crate) async fn with_config(
        place: &TargetCluster,
        scenario: &Scenario,
        nonce: u32,
        config: &str,
    ) -> Result<Self> {
        let mut stage = Self::without_tenants(place, config).await?;
        let prefix = match place {
            TargetCluster::Own { .. } => "bench",
            TargetCluster::Target { tenant_prefix, .. } => tenant_prefix.as_str(),
        };
        let wanted: Vec<(usize, String)> = scenario
            .tenants
            .iter()
            .enumerate()
            .flat_map(|(at, plan)| (0..plan.count).map(move |n| (at, format!("{}-{n}", plan.name))))
            .map(|(at, name)| (at, format!("{prefix}-{nonce:08x}-{name}")))
            .collect();
        let many = wanted.len() > 1;
        let made = futures::stream::iter(wanted.into_iter().enumerate())
            .map(|(n, (plan, name))| stage.make_tenant(scenario, plan, n, name, many))
            .buffered(CALLS_AT_ONCE)
            .try_collect()
            .await?;
        stage.tenants = made;
        Ok(stage)
    }

    /// Starts or connects to the cluster. A local cluster's nodes get the TOML sections in `config`.
    ///
    /// # Errors
    ///
    /// Returns an error if the local cluster fails to start.
    pub(crate) async fn without_tenants(place: &TargetCluster, config: &str) -> Result<Self> {
        let trimmed =
            |urls: &[String]| -> Vec<String> { urls.iter().map(|url| url.trim_end_matches('/').to_owned()).collect() };
        match place {
            TargetCluster::Own { binary, dir, nodes } => Self::own(binary, dir, *nodes, config).await,
            TargetCluster::Target { urls, admins, key, .. } => Ok(Self {
                local: None,
                urls: trimmed(urls),
                admins: trimmed(admins),
                key: key.clone(),
                http: client()?,
                tenants: Vec::new(),
                durability: "unknown (external cluster)".to_owned(),
                data: None,
                mail: Vec::new(),
            }),
        }
    }

    async fn own(binary: &Path, dir: &Path, nodes: u64, config: &str) -> Result<Self> {
        let mail = (0..nodes).map(|_| cluster::ports::reserve());
        let mail: Vec<SocketAddr> = mail.collect::<std::io::Result<_>>()?;
        let takes_mail = |address: &SocketAddr| NodeSetup {
            environment: [("KAIWA_NODE__LMTP_LISTEN".to_owned(), address.to_string().into())].into(),
            ..NodeSetup::default()
        };
        let options = LocalOptions {
            shards: SHARDS,
            log: "warn".to_owned(),
            more: config.to_owned(),
            places: (1..).zip(mail.iter().map(takes_mail)).collect(),
            ..LocalOptions::new(binary, dir, nodes)
        };
        let cluster = crate::access::start_unthrottled(options)
            .await
            .context("failed to start the local cluster")?;
        let admins = cluster
            .ids()
            .into_iter()
            .map(|id| cluster.admin_url(id))
            .collect::<Result<_>>()?;
        Ok(Self {
            urls: cluster.api_urls(),
            admins,
            key: cluster.admin_key().to_owned(),
            http: client()?,
            tenants: Vec::new(),
            durability: durability(nodes),
            data: Some(dir.to_owned()),
            mail,
            local: Some(cluster),
        })
    }

    /// Creates a tenant with its routing policy, signing key and agents.
    async fn make_tenant(
        &self,
        scenario: &Scenario,
        plan: usize,
        number: usize,
        name: String,
        many: bool,
    ) -> Result<Tenant> {
        // UUIDv7 makes the IDs sort by creation time.
        let id = TenantId(uuid::Uuid::now_v7().as_u128());
        let file = |secret: &str| tenants::tenant_file(scenario, plan, &name, &name, secret);
        let tenant = self
            .create_tenant(number % self.admins.len(), id, &name, file, many)
            .await?;
        Ok(Tenant { plan, ..tenant })
    }

    /// Creates a tenant through the node at index `node`. `file` returns its tenant file, given the secret of its
    /// signing key. Set `many` if other tenants are being created concurrently.
    ///
    /// # Errors
    ///
    /// Returns an error if the file is invalid or a request fails. The tenant may then exist in part.
    pub(crate) async fn create_tenant(
        &self,
        node: usize,
        id: TenantId,
        name: &str,
        file: impl FnOnce(&str) -> String,
        many: bool,
    ) -> Result<Tenant> {
        let kid = name.to_owned();
        let secret = format!("{:032x}{:032x}", rand::random::<u128>(), rand::random::<u128>());
        let file = TenantFile::parse(&format!("tenant file generated for {name}"), &file(&secret), [])?;
        let made = file.plan(&Existing::default())?;
        let base = format!("/v1/admin/tenants/{id}");
        self.put(node, &base, &json!({ "name": name })).await?;
        let policy = json!(PolicyBody::from(&made.policy));
        self.put(node, &format!("{base}/policy?force=true"), &policy)
            .await
            .context("failed to set the tenant's routing policy")?;
        let key = json!({ "algorithm": "HS256", "material": secret });
        self.put(node, &format!("{base}/keys/{kid}"), &key)
            .await
            .context("failed to add the tenant's signing key")?;
        let mut resources: Vec<_> = made.resources.iter().collect();
        // Other resources refer to secrets, and agents refer to teams.
        resources.sort_by_key(|(resource, _)| resource.kind != "secret");
        for (resource, body) in resources {
            let path = format!("{base}/resources/{}/{}", resource.kind, resource.name);
            self.put(node, &path, body).await?;
        }
        let agents = futures::stream::iter(&made.agents).map(|(agent, settings)| {
            let path = format!("{base}/agents/{agent}?force=true");
            let body = json!(AgentBody::from(settings));
            async move { self.put(node, &path, &body).await.context("failed to create an agent") }
        });
        agents
            .buffer_unordered(if many { 1 } else { CALLS_AT_ONCE })
            .try_collect::<()>()
            .await?;
        let queues = made
            .policy
            .queues
            .iter()
            .map(|(id, queue)| (queue.name.clone(), *id))
            .collect();
        Ok(Tenant {
            plan: 0,
            id,
            queues,
            kid,
            secret,
        })
    }

    /// Prepares an authenticated request to the admin API of the node at index `node`.
    pub(crate) fn admin(&self, node: usize, method: Method, path: &str) -> reqwest::RequestBuilder {
        self.http
            .request(method, format!("{}{path}", self.admins[node]))
            .bearer_auth(&self.key)
    }

    /// Sends an idempotent `PUT` request to the admin API of the node at index `node`, retrying transient error
    /// responses.
    ///
    /// # Errors
    ///
    /// Returns an error if the request cannot be sent, is rejected permanently, or still fails after [`REPEATED_FOR`].
    pub(crate) async fn put(&self, node: usize, path: &str, body: &Value) -> Result<()> {
        let until = Instant::now() + REPEATED_FOR;
        loop {
            let url = format!("{}{path}", self.admins[node]);
            let request = self.admin(node, Method::PUT, path).json(body);
            let answer = request.send().await.with_context(|| url.clone())?;
            let status = answer.status();
            if status.is_success() {
                return Ok(());
            }
            let text = answer.text().await.unwrap_or_default();
            let passing = matches!(status.as_u16(), 429 | 503 | 504)
                // A new tenant may not have reached this node's replica of the cluster metadata yet.
                || status == StatusCode::NOT_FOUND && text.contains("unknown_tenant");
            if !passing || Instant::now() > until {
                bail!("{url}: {status}: {text}");
            }
            tokio::time::sleep(REPEATED_EVERY).await;
        }
    }

    /// Returns the process IDs of the local cluster's nodes in node order. Empty if the cluster is external.
    pub(crate) fn pids(&self) -> Vec<u32> {
        let local = self.local.iter();
        local
            .flat_map(|local| local.ids().into_iter().filter_map(|id| local.pid(id)))
            .collect()
    }

    /// Returns a human-readable description of the cluster and its durability guarantees.
    pub(crate) fn introduction(&self) -> String {
        let place = match &self.data {
            Some(data) => format!(
                "{} local nodes, PIDs {:?}, data in {} ({})",
                self.urls.len(),
                self.pids(),
                data.display(),
                crate::machine::file_system(data)
            ),
            None => "external".to_owned(),
        };
        let urls = self.urls.join(", ");
        format!("cluster: {place} ({urls})\ndurability: {}\n", self.durability)
    }

    /// Shuts down the local cluster gracefully. Does nothing if the cluster is external.
    ///
    /// # Errors
    ///
    /// Returns an error if a node cannot be stopped.
    pub(crate) async fn end(&mut self) -> Result<()> {
        if let Some(local) = &mut self.local {
            local.stop_all(STOPPED_WITHIN).await?;
        }
        Ok(())
    }
}

/// Builds an HTTP client with a 30-second timeout that bypasses proxies.
///
/// # Errors
///
/// Returns an error if the client cannot be initialized.
pub(crate) fn client() -> Result<reqwest::Client> {
    Ok(reqwest::Client::builder()
        .timeout(Duration::from_secs(30))
        .no_proxy()
        .build()?)
}
