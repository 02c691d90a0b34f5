//! A cluster of real node processes with a test tenant.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use local_cluster::{LocalCluster, LocalOptions, NodeSetup};
use protocol::token::{Grant, Role, SigningKey, issue_token, unix_now_s};
use routing::ids::TenantId;
use tempfile::TempDir;

/// The ID of the test tenant.
pub const TENANT: TenantId = TenantId(0x0193_0000_0000_7000_8000_0000_0000_0001);
/// The name of the test tenant's supervisor.
pub const SUPERVISOR: &str = "boss";
/// Node configuration that raises the rate limits, so that one supervisor can read all transcripts quickly at the end
/// of a run.
pub const READS_ALL: &str = "
[limits]
rate_per_principal = 100000
burst_per_principal = 100000
";
/// Tenant settings that evict closed conversations quickly. Faults then meet evictions and restores, and the logs stop
/// growing soon after the clients have stopped.
pub(crate) const QUICK_EVICTION: &str = r#"
[routing]
evict_after = "2s"
"#;
/// The HS256 secret that signs the access tokens of the test tenants.
pub const SECRET: &str = "a secret for tests only, of more than 32 bytes";
const KID: &str = "chaos-1";

static BINARY: OnceLock<PathBuf> = OnceLock::new();

/// Sets the path of the server binary that tests run, which [`kaiwa`] returns. Has no effect if either function was
/// already called.
pub fn use_kaiwa(binary: PathBuf) {
    // Ignore later calls, because nodes may already be running the first binary.
    let _ = BINARY.set(binary);
}

/// Returns the path of the `kaiwa` server binary. Unless [`use_kaiwa`] or `KAIWA_BIN` has set a path, the first call
/// builds the workspace and panics if the build fails.
pub fn kaiwa() -> &'static PathBuf {
    BINARY.get_or_init(|| {
        if let Some(path) = std::env::var_os("KAIWA_BIN") {
            return path.into();
        }
        // Build here so that testing only this package does not use a stale binary. Building the whole workspace with
        // its tests unifies features as `cargo test --workspace` does, which avoids a rebuild.
        let mut build = Command::new(env!("CARGO"));
        build.args(["build", "--quiet", "--workspace", "--bins", "--tests"]);
        // The variables that Cargo sets for this package's tests would make some build scripts run again.
        for (name, _) in std::env::vars_os() {
            if name
                .to_str()
                .is_some_and(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_"))
            {
                build.env_remove(name);
            }
        }
        if !cfg!(debug_assertions) {
            build.args(["--release", "--features", "kaiwa/jemalloc"]);
        }
        assert!(
            build.status().expect("failed to run cargo").success(),
            "failed to build the kaiwa binary"
        );
        let mut path = std::env::current_exe().expect("failed to find the test executable");
        while path
            .file_name()
            .is_some_and(|name| name != "debug" && name != "release")
        {
            assert!(path.pop(), "the test executable is not in a Cargo target directory");
        }
        path.join("kaiwa")
    })
}

/// Returns an access token for `subject` in `tenant` that is valid for one hour. It is signed with [`SECRET`] under the
/// key ID `kid`.
pub fn token_of(tenant: TenantId, kid: &str, role: Role, subject: &str) -> String {
    let grant = Grant::new(tenant, role, subject, unix_now_s() + 3_600);
    issue_token(kid, &SigningKey::Hs256(SECRET.to_owned()), &grant).expect("failed to sign the token")
}

/// A running cluster with the test tenant loaded. Dropping it stops the nodes.
pub struct World {
    /// The cluster's node processes.
    pub cluster: LocalCluster,
    /// The names of the tenant's agents.
    pub agents: Vec<String>,
    /// The maximum number of concurrent conversations per agent.
    pub concurrent: usize,
    /// The API URLs that clients connect to. Defaults to those of the initial nodes.
    pub urls: Vec<String>,
    /// The temporary directory that holds the cluster's files, if any. It is deleted on drop.
    _folder: Option<TempDir>,
}

/// Returns the tenant configuration for one queue that is served by all of `agents`.
fn one_queue(agents: &[String], concurrent: u16) -> String {
    let queue = r#"
[[queue]]
name = "general"
order = "strict_priority" # the default order ranks by age, which hides the known bug `queue_manager::newest_first`
offer_timeout = "2s"
reoffer_delay = "1s"
auto_away_after_timeouts = 0
wrap_up = { timed = "2s" }

[fallback]
queues = ["general"]
"#;
    let agent = |name: &String| {
        format!(
            r#"
[[agent]]
name = "{name}"
queues = ["general"]
role = "agent"
disconnect_grace = "20s"
channels = {{ web_chat = {{ concurrent_max = {concurrent} }} }}
"#
        )
    };
    QUICK_EVICTION.to_owned() + queue + &agents.iter().map(agent).collect::<String>()
}

/// Adds the tenant's name, signing key and supervisor to a partial tenant file.
fn tenant_with_keys(tenant: &str) -> String {
    format!(
        r#"
[tenant]
name = "chaos"

[[key]]
kid = "{KID}"
algorithm = "HS256"
secret = "{SECRET}"
{tenant}
[[agent]]
name = "{SUPERVISOR}"
queues = []
role = "supervisor"
channels = {{ web_chat = {{ concurrent_max = 1 }} }}
"#
    )
}

/// Returns the options for a cluster of `nodes` nodes on loopback, with all files in `dir`.
fn local(dir: &TempDir, nodes: u64) -> LocalOptions {
    // Use a low threshold, so that a short run takes snapshots and purges logs.
    let environment = BTreeMap::from([("KAIWA_CLUSTER__SNAPSHOT_ENTRIES".to_owned(), "250".into())]);
    let place = |id| {
        let environment = environment.clone();
        (
            id,
            NodeSetup {
                environment,
                ..NodeSetup::default()
            },
        )
    };
    LocalOptions {
        shards: 4,
        more: READS_ALL.to_owned(),
        places: (1..=nodes).map(place).collect(),
        ..LocalOptions::new(kaiwa(), dir.path(), nodes)
    }
}

impl World {
    /// Starts a cluster on loopback and loads a tenant with one queue. `nodes` and `agents` are the numbers of nodes
    /// and agents, and `concurrent` is the number of chats that each agent can handle.
    ///
    /// # Errors
    /// Returns an error if the cluster does not start or the tenant cannot be loaded.
    pub async fn start(nodes: u64, agents: usize, concurrent: u16) -> Result<Self> {
        let dir = tempfile::tempdir()?;
        let mut world = Self::start_as(local(&dir, nodes), agents, concurrent).await?;
        world._folder = Some(dir);
        Ok(world)
    }

    /// Starts the cluster that `options` describes and loads a tenant with one queue. `agents` is the number of agents,
    /// and `concurrent` is the number of chats that each can handle. The cluster's directory is not deleted on drop.
    ///
    /// # Errors
    /// Returns an error if the cluster does not start or the tenant cannot be loaded.
    pub async fn start_as(options: LocalOptions, agents: usize, concurrent: u16) -> Result<Self> {
        let agents: Vec<String> = (0..agents).map(|n| format!("agent-{n:03}")).collect();
        let tenant = one_queue(&agents, concurrent);
        Self::open(options, agents, concurrent.into(), &tenant).await
    }

    /// Starts `nodes` nodes on loopback, and loads the queues, rules and agents from the TOML text `tenant`. The
    /// tenant's name, signing key and supervisor are added automatically.
    ///
    /// # Errors
    /// Returns an error if the cluster does not start or the tenant cannot be loaded.
    pub async fn with_tenant(nodes: u64, agents: Vec<String>, tenant: &str) -> Result<Self> {
        let dir = tempfile::tempdir()?;
        let mut world = Self::open(local(&dir, nodes), agents, usize::MAX, tenant).await?;
        world._folder = Some(dir);
        Ok(world)
    }

    async fn open(options: LocalOptions, agents: Vec<String>, concurrent: usize, tenant: &str) -> Result<Self> {
        let tenant_file = options.dir.join("tenant.toml");
        let cluster = LocalCluster::start(options).await?;
        std::fs::write(&tenant_file, tenant_with_keys(tenant))?;
        cluster.load_tenant(&tenant_file, TENANT)?;
        Ok(Self {
            urls: cluster.api_urls(),
            cluster,
            agents,
            concurrent,
            _folder: None,
        })
    }

    /// Returns an access token for `subject` in the test tenant.
    pub fn token(&self, role: Role, subject: &str) -> String {
        token_of(TENANT, KID, role, subject)
    }

    /// Waits until the test tenant's shard has a running leader, and returns that node's ID.
    ///
    /// # Errors
    /// Returns an error if there is no such leader within 20 seconds.
    pub async fn leader(&mut self) -> Result<u64> {
        self.leader_of(1).await
    }

    pub(crate) async fn leader_of(&mut self, shard: u32) -> Result<u64> {
        let until = Instant::now() + Duration::from_secs(20);
        loop {
            for id in self.cluster.running() {
                let Ok(status) = self.cluster.status(id).await else {
                    continue;
                };
                if let Some(leader) = status.leader(shard)
                    && self.cluster.running().contains(&leader)
                {
                    return Ok(leader);
                }
            }
            if Instant::now() > until {
                bail!("shard {shard} did not elect a leader within 20 s");
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits until no Raft log has grown for three seconds, which indicates that pending offers, wrap-ups and other
    /// timers have finished.
    ///
    /// # Errors
    /// Returns an error if a node's status cannot be read, or if the logs are still growing after the timeout `within`.
    pub async fn wait_quiet(&mut self, within: Duration) -> Result<()> {
        const QUIET: Duration = Duration::from_secs(3);
        let until = Instant::now() + within;
        let (mut last, mut since) = (None, Instant::now());
        while last.is_none() || since.elapsed() < QUIET {
            let mut indexes = Vec::new();
            for node in self.cluster.running() {
                let shards = self.cluster.status(node).await?.shards;
                indexes.extend(shards.iter().map(|shard| (node, shard.shard, shard.last_index)));
            }
            if last.as_ref() != Some(&indexes) {
                (last, since) = (Some(indexes), Instant::now());
            }
            if Instant::now() > until {
                bail!("the Raft logs are still growing after {within:?}");
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Ok(())
    }

    /// Waits until all running replicas of each shard report the same state digest at the same log index.
    ///
    /// # Errors
    /// Returns an error if a node's status cannot be read, two digests differ at the same index, or the replicas do not
    /// converge before the timeout `within`.
    pub async fn wait_equal(&mut self, within: Duration) -> Result<()> {
        let until = Instant::now() + within;
        loop {
            let mut seen: BTreeMap<u32, BTreeMap<u64, BTreeSet<String>>> = BTreeMap::new();
            for id in self.cluster.running() {
                for shard in self.cluster.status(id).await?.shards {
                    let at = seen.entry(shard.shard).or_default().entry(shard.digest_index);
                    at.or_default().insert(shard.digest);
                }
            }
            if seen
                .values()
                .flat_map(BTreeMap::values)
                .any(|digests| digests.len() > 1)
            {
                bail!("replicas have different digests at the same log index: {seen:?}");
            }
            if !seen.is_empty() && seen.values().all(|indexes| indexes.len() == 1) {
                return Ok(());
            }
            if Instant::now() > until {
                bail!("the replicas did not reach the same log index within {within:?}: {seen:?}");
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}
