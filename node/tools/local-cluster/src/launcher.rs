//! Starts and controls the node processes.
//!
//! Each node is a real `kaiwa serve` with its own configuration file, certificate, ports and data directory. Dropping the
//! [`LocalCluster`] kills the nodes. If this process is killed instead, the nodes stop because their standard input closes.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use cluster::transport::NodeId;
use cluster::transport::certificates;
use routing::ids::TenantId;
use serde_json::{Value, json};

use cluster::{ports, private};
use protocol::status::StatusBody;

use crate::scrape::Scrape;

/// The timeout for scraping `/metrics`. It is short because a healthy node responds immediately.
const METRICS_TIMEOUT: Duration = Duration::from_secs(2);

/// At the level `info`, openraft logs every heartbeat, which pushes the cause of a failure out of the quoted log.
const DEFAULT_LOG_FILTER: &str =
    "info,openraft=error,chunked_wal=warn,raft_log=warn,rmcp=off,tantivy::indexer::segment_manager=error";

/// Options for [`LocalCluster::start`].
#[derive(Clone, Debug)]
pub struct LocalOptions {
    /// The path of the `kaiwa` executable that the nodes run.
    pub binary: PathBuf,
    /// The directory for configuration, certificates, logs and data.
    pub dir: PathBuf,
    /// The number of nodes. Their IDs start at 1.
    pub nodes: u64,
    /// The base for port numbers, or `None` to pick free ports. Node n uses base + n for peers, base + 100 + n for the
    /// public API and base + 200 + n for the admin API.
    pub port_base: Option<u16>,
    /// The number of tenant shards, excluding the metadata shard.
    pub shards: u32,
    /// The value of each node's `log.filter` setting, such as `info`.
    pub log: String,
    /// TOML that is appended to every node's configuration.
    pub more: String,
    /// Whether the public API uses HTTPS. Clients must then trust [`LocalCluster::authority_file`].
    pub https: bool,
    /// Per-node overrides keyed by node ID, for example to use a network namespace or another disk.
    pub places: BTreeMap<u64, NodeSetup>,
}

impl LocalOptions {
    /// Returns options for a cluster with one tenant shard on free ports. `nodes` is the number of nodes.
    pub fn new(binary: impl Into<PathBuf>, dir: impl Into<PathBuf>, nodes: u64) -> Self {
        Self {
            binary: binary.into(),
            dir: dir.into(),
            nodes,
            port_base: None,
            shards: 1,
            log: DEFAULT_LOG_FILTER.to_owned(),
            more: String::new(),
            https: false,
            places: BTreeMap::new(),
        }
    }
}

/// The address, data directory and launch settings of one node process.
#[derive(Clone, Debug)]
pub struct NodeSetup {
    /// The address that the node listens on.
    pub address: IpAddr,
    /// The data directory. Defaults to a subdirectory of the cluster's directory.
    pub data: Option<PathBuf>,
    /// A command prefix such as `ip netns exec n1` or `valgrind`. It must `exec` its arguments, so that signals reach the node.
    pub launcher: Vec<OsString>,
    /// Additional environment variables for the node process.
    pub environment: BTreeMap<String, OsString>,
}

impl Default for NodeSetup {
    fn default() -> Self {
        Self {
            address: Ipv4Addr::LOCALHOST.into(),
            data: None,
            launcher: Vec::new(),
            environment: BTreeMap::new(),
        }
    }
}

impl NodeSetup {
    /// Returns whether the node listens on its own non-loopback address. Such a node can use fixed ports without
    /// conflicts.
    fn is_elsewhere(&self) -> bool {
        !self.address.is_loopback()
    }
}

/// The TCP ports that one node listens on.
#[derive(Clone, Copy, Debug)]
pub struct Ports {
    /// The port for connections from other nodes.
    pub cluster: u16,
    /// The port of the public REST and WebSocket API.
    pub api: u16,
    /// The port of the admin API, health checks and metrics.
    pub admin: u16,
}

struct LocalNode {
    ports: Ports,
    place: NodeSetup,
    child: Option<Child>,
}

/// The file in a cluster's directory that holds its encryption key. It is generated unless it exists.
pub const ENCRYPTION_KEY_FILE: &str = "encryption.key";

/// A cluster of child processes, with a client for their admin APIs.
pub struct LocalCluster {
    options: LocalOptions,
    admin_key: String,
    nodes: BTreeMap<u64, LocalNode>,
    http: reqwest::Client,
}

impl LocalCluster {
    /// Creates missing certificates, starts every node, initializes a new cluster and waits until it is ready.
    ///
    /// # Errors
    ///
    /// Fails if a file cannot be written, or a node exits or is not ready in time. The error then quotes the node's log.
    pub async fn start(options: LocalOptions) -> Result<Self> {
        private::create_directory(&options.dir)
            .with_context(|| format!("cannot create the directory {}", options.dir.display()))?;
        let admin_key = load_or_create_secret(&options.dir.join("admin.key"))?;
        load_or_create_secret(&options.dir.join(ENCRYPTION_KEY_FILE))?;
        let http = reqwest::Client::builder().timeout(Duration::from_secs(30)).build()?;
        let nodes = options.nodes;
        let mut cluster = Self {
            options,
            admin_key,
            nodes: BTreeMap::new(),
            http,
        };
        if !cluster.authority_file().exists() {
            certificates::make_authority(&cluster.certificates()).context("cannot create the certificate authority")?;
        }
        for id in 1..=nodes {
            cluster.prepare(id)?;
            cluster.start_node(id)?;
        }
        // Under valgrind, startup can take more than 30 seconds.
        cluster.wait_live(Duration::from_secs(120)).await?;
        cluster.init().await?;
        cluster.wait_ready(Duration::from_secs(60)).await?;
        Ok(cluster)
    }

    /// Starts a new non-voting node with the launch settings of node 1, adds it through that node, and waits until all
    /// nodes are ready.
    ///
    /// # Errors
    ///
    /// Fails if the node cannot start, is refused, or is not ready in time.
    pub async fn add_non_voting(&mut self, id: u64) -> Result<()> {
        let mut place = self.node(1)?.place.clone();
        place.data = None;
        place
            .environment
            .insert("KAIWA_NODE__NON_VOTING".to_owned(), "true".into());
        self.set_place(id, place);
        self.prepare(id)?;
        self.start_node(id)?;
        self.wait_live(Duration::from_secs(120)).await?;
        let body = json!({"id": id, "address": self.cluster_address(id)?.to_string()});
        self.admin(1, reqwest::Method::POST, "/v1/admin/cluster/nodes", Some(&body))
            .await?;
        self.wait_ready(Duration::from_secs(60)).await
    }

    /// Assigns ports to a node and writes its certificate and configuration file, without starting it.
    ///
    /// # Errors
    ///
    /// Fails if no valid ports are available, or if the certificate or configuration file cannot be written.
    pub fn prepare(&mut self, id: u64) -> Result<()> {
        let place = self.options.places.get(&id).cloned().unwrap_or_default();
        let ports = match self.options.port_base {
            _ if place.is_elsewhere() => Ports {
                cluster: 7_000,
                api: 8_000,
                admin: 9_000,
            },
            Some(base) => {
                let at = |offset: u64| {
                    u16::try_from(u64::from(base) + offset + id)
                        .context("the port base is too high: a port would exceed 65535")
                };
                Ports {
                    cluster: at(0)?,
                    api: at(100)?,
                    admin: at(200)?,
                }
            }
            None => free_ports()?,
        };
        let certificates = self.certificates();
        if !certificates.join(format!("node-{id}.pem")).exists() {
            certificates::issue_node(&certificates, NodeId(id), &[place.address.to_string()])
                .with_context(|| format!("cannot issue a certificate for node {id}"))?;
        }
        private::write_file(&self.config_file(id), &self.config(id, ports, &place))?;
        let child = None;
        self.nodes.insert(id, LocalNode { ports, place, child });
        Ok(())
    }

    /// Replaces a node's certificate and key files with newly issued ones.
    ///
    /// # Errors
    ///
    /// Fails if the node is unknown or the files cannot be replaced.
    pub fn renew_certificate(&self, id: u64) -> Result<()> {
        let address = self.node(id)?.place.address.to_string();
        for kind in ["pem", "key"] {
            fs::remove_file(self.certificates().join(format!("node-{id}.{kind}")))?;
        }
        certificates::issue_node(&self.certificates(), NodeId(id), &[address])?;
        Ok(())
    }

    /// Changes a stopped node's cluster port without informing its peers, and returns the new address.
    ///
    /// # Errors
    ///
    /// Fails if the node is unknown, no port is free, or the configuration file cannot be written.
    pub fn move_node(&mut self, id: u64) -> Result<SocketAddr> {
        let LocalNode { mut ports, place, .. } = self
            .nodes
            .remove(&id)
            .with_context(|| format!("node {id} was not found in the local cluster"))?;
        ports.cluster = match place.is_elsewhere() {
            true => ports.cluster + 1,
            false => ports::reserve()?.port(),
        };
        private::write_file(&self.config_file(id), &self.config(id, ports, &place))?;
        let child = None;
        self.nodes.insert(id, LocalNode { ports, place, child });
        self.cluster_address(id)
    }

    /// Sets the address, data directory and launch settings that a later [`LocalCluster::prepare`] uses for node `id`.
    pub fn set_place(&mut self, id: u64, place: NodeSetup) {
        self.options.places.insert(id, place);
    }

    /// Returns a mutable reference to a node's launch settings. Changes take effect the next time the node starts. The
    /// address and data directory are exceptions, because they are already in the node's configuration file.
    ///
    /// # Errors
    ///
    /// Fails if the node is unknown.
    pub fn place_mut(&mut self, id: u64) -> Result<&mut NodeSetup> {
        Ok(&mut self.node_mut(id)?.place)
    }

    fn config(&self, id: u64, ports: Ports, place: &NodeSetup) -> String {
        let dir = fs::canonicalize(&self.options.dir).unwrap_or_else(|_| self.options.dir.clone());
        let data = place.data.clone().unwrap_or_else(|| dir.join(format!("node-{id}")));
        let address = place.address;
        let Ports { cluster, api, admin } = ports;
        let (shards, log, more, key) = (
            self.options.shards,
            &self.options.log,
            &self.options.more,
            &self.admin_key,
        );
        // All test clients share a few addresses. An `[abuse]` section in `more`, or `KAIWA_ABUSE__EXEMPT`, replaces this.
        let abuse = match more.contains("[abuse]") {
            true => "",
            false => "[abuse]\nexempt = [\"127.0.0.0/8\", \"::1\"]\n\n",
        };
        let (certificate, private) = (
            dir.join(format!("certs/node-{id}.pem")),
            dir.join(format!("certs/node-{id}.key")),
        );
        let https = match self.options.https {
            true => format!("api_tls_cert_file = {certificate:?}\napi_tls_key_file = {private:?}\n"),
            false => String::new(),
        };
        format!(
            r#"# Generated for a local cluster. Run `kaiwa config reference` to list all settings.
[cluster]
shard_count = {shards}

[node]
id = {id}
data_dir = {data:?}
cluster_listen = "{address}:{cluster}"
api_listen = "{address}:{api}"
admin_listen = "{address}:{admin}"
drain_timeout_s = 6
{https}
[tls]
ca_file = {authority:?}
cert_file = {certificate:?}
key_file = {private:?}

[auth]
admin_keys = [{{ name = "local", key = "{key}" }}]

[egress]
# Test receivers listen on loopback or on the nodes' own subnet.
allow = ["127.0.0.0/8", "::1", "{address}/24"]

[encryption]
keys = [{{ name = "local", key_file = {encryption_key:?} }}]

{abuse}[log]
filter = "{log}"
{more}
"#,
            encryption_key = dir.join(ENCRYPTION_KEY_FILE),
            authority = dir.join("certs/ca.pem"),
        )
    }

    /// Starts a prepared node's process, without waiting for it to become ready.
    ///
    /// # Errors
    ///
    /// Fails if the node is unknown, its log file cannot be opened, or the process cannot be spawned.
    pub fn start_node(&mut self, id: u64) -> Result<()> {
        let log = File::options().create(true).append(true).open(self.log_file(id))?;
        let place = self.node_mut(id)?.place.clone();
        let binary = &self.options.binary;
        let mut words = place.launcher.iter().cloned().chain([binary.clone().into_os_string()]);
        let child = Command::new(words.next().context("the node's command line is empty")?)
            .args(words)
            .envs(&place.environment)
            .arg("serve")
            .arg("--config")
            .arg(self.config_file(id))
            .arg("--until-stdin-closes")
            .stdin(Stdio::piped())
            .stdout(log.try_clone()?)
            .stderr(log)
            // Use a separate process group so that Ctrl-C reaches only this process, which then stops the nodes.
            .process_group(0)
            .spawn()
            .with_context(|| format!("cannot start {}", binary.display()))?;
        self.node_mut(id)?.child = Some(child);
        Ok(())
    }

    /// Sends SIGKILL to a node, if it is running, and waits until the process has exited.
    ///
    /// # Errors
    ///
    /// Fails if the node is unknown or its process cannot be killed.
    pub fn kill(&mut self, id: u64) -> Result<()> {
        if let Some(mut child) = self.node_mut(id)?.child.take() {
            child.kill()?;
            child.wait()?;
        }
        Ok(())
    }

    /// Sends SIGKILL to all nodes at once and waits until they have exited.
    ///
    /// # Errors
    ///
    /// Fails if a process cannot be killed.
    pub fn kill_all(&mut self) -> Result<()> {
        for node in self.nodes.values_mut() {
            if let Some(child) = &mut node.child {
                child.kill()?;
            }
        }
        let ids: Vec<u64> = self.nodes.keys().copied().collect();
        ids.into_iter().try_for_each(|id| self.kill(id))
    }

    /// Stops a node gracefully by closing its standard input, and waits until it exits.
    ///
    /// # Errors
    ///
    /// Fails if the node is unknown or does not exit within 30 seconds. In the latter case, it is killed.
    pub async fn stop(&mut self, id: u64) -> Result<()> {
        let Some(mut child) = self.node_mut(id)?.child.take() else {
            return Ok(());
        };
        drop(child.stdin.take());
        let until = Instant::now() + Duration::from_secs(30);
        while child.try_wait()?.is_none() {
            if Instant::now() > until {
                child.kill()?;
                bail!("node {id} did not stop within 30 s");
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    }

    /// Stops all nodes gracefully and waits until they exit. Nodes that are still running after the timeout `within`
    /// are killed.
    ///
    /// # Errors
    ///
    /// Fails if a remaining process cannot be killed.
    pub async fn stop_all(&mut self, within: Duration) -> Result<()> {
        for node in self.nodes.values_mut() {
            if let Some(child) = &mut node.child {
                drop(child.stdin.take());
            }
        }
        let until = Instant::now() + within;
        while !self.running().is_empty() && Instant::now() < until {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        self.kill_all()
    }

    /// Returns the IDs of the nodes whose processes are running.
    pub fn running(&mut self) -> Vec<u64> {
        let alive = |node: &mut LocalNode| node.child.as_mut().is_some_and(|c| matches!(c.try_wait(), Ok(None)));
        self.nodes
            .iter_mut()
            .filter_map(|(id, node)| alive(node).then_some(*id))
            .collect()
    }

    /// Returns the IDs of all prepared nodes, whether or not they are running.
    pub fn ids(&self) -> Vec<u64> {
        self.nodes.keys().copied().collect()
    }

    /// Returns the ports that a node listens on.
    ///
    /// # Errors
    ///
    /// Fails if the node is unknown.
    pub fn ports(&self, id: u64) -> Result<Ports> {
        Ok(self.node(id)?.ports)
    }

    /// Returns a node's process ID, or `None` if the node is unknown, not yet started, or has been stopped.
    pub fn pid(&self, id: u64) -> Option<u32> {
        self.nodes.get(&id)?.child.as_ref().map(Child::id)
    }

    fn node(&self, id: u64) -> Result<&LocalNode> {
        self.nodes
            .get(&id)
            .with_context(|| format!("node {id} was not found in the local cluster"))
    }

    /// Returns the base URL of a node's public API.
    ///
    /// # Errors
    ///
    /// Fails if the node is unknown.
    pub fn api_url(&self, id: u64) -> Result<String> {
        Ok(self.api_url_of(self.node(id)?))
    }

    /// Returns the base URLs of the public APIs of all prepared nodes.
    pub fn api_urls(&self) -> Vec<String> {
        self.nodes.values().map(|node| self.api_url_of(node)).collect()
    }

    fn api_url_of(&self, node: &LocalNode) -> String {
        let scheme = if self.options.https { "https" } else { "http" };
        format!("{scheme}://{}:{}", node.place.address, node.ports.api)
    }

    /// Returns the path of the PEM certificate of the authority that issued the nodes' certificates.
    pub fn authority_file(&self) -> PathBuf {
        self.certificates().join("ca.pem")
    }

    /// Returns the base URL of a node's admin API.
    ///
    /// # Errors
    ///
    /// Fails if the node is unknown.
    pub fn admin_url(&self, id: u64) -> Result<String> {
        let node = self.node(id)?;
        Ok(format!("http://{}:{}", node.place.address, node.ports.admin))
    }

    /// Returns the API key that every node's admin API accepts.
    pub fn admin_key(&self) -> &str {
        &self.admin_key
    }

    /// Returns the address on which a node accepts connections from other nodes.
    ///
    /// # Errors
    ///
    /// Fails if the node is unknown.
    pub fn cluster_address(&self, id: u64) -> Result<SocketAddr> {
        let node = self.node(id)?;
        Ok((node.place.address, node.ports.cluster).into())
    }

    /// Calls a node's admin API and returns the JSON body, or `Null` if there is none.
    ///
    /// # Errors
    ///
    /// Fails if the node is unreachable or the status is not 2xx.
    pub async fn admin(&self, id: u64, method: reqwest::Method, path: &str, body: Option<&Value>) -> Result<Value> {
        let url = format!("{}{path}", self.admin_url(id)?);
        let mut request = self.http.request(method.clone(), &url).bearer_auth(&self.admin_key);
        if let Some(body) = body {
            request = request.json(body);
        }
        let response = request
            .send()
            .await
            .with_context(|| format!("the request {method} {url} failed"))?;
        let status = response.status();
        let text = response.text().await?;
        if !status.is_success() {
            bail!("{method} {path} failed with status {status}: {text}");
        }
        Ok(serde_json::from_str(&text).unwrap_or(Value::Null))
    }

    /// Returns the cluster status as reported by one node.
    ///
    /// # Errors
    ///
    /// Fails if the node is unreachable or returns an error or an invalid response.
    pub async fn status(&self, id: u64) -> Result<StatusBody> {
        let status = self
            .admin(id, reqwest::Method::GET, "/v1/admin/cluster/status", None)
            .await?;
        serde_json::from_value(status).context("cannot parse the cluster status")
    }

    /// Fetches and parses a node's Prometheus metrics.
    ///
    /// # Errors
    ///
    /// Fails if the node is unknown, does not respond within two seconds, or returns an error status.
    pub async fn metrics(&self, id: u64) -> Result<Scrape> {
        let url = format!("{}/metrics", self.admin_url(id)?);
        let response = self.http.get(url).timeout(METRICS_TIMEOUT).send().await?;
        Ok(Scrape::parse(&response.error_for_status()?.text().await?))
    }

    /// Loads a tenant configuration file by running `kaiwa tenant load` against node 1.
    ///
    /// # Errors
    ///
    /// Fails if the command cannot be run or exits with an error.
    pub fn load_tenant(&self, file: &Path, tenant: TenantId) -> Result<()> {
        let mut load = self.command(1)?;
        load.args(["tenant", "load"]).arg(file);
        stdout_of(load.args(["--tenant", &tenant.to_string()]).output()?).context("cannot load the tenant")?;
        Ok(())
    }

    /// Returns a `kaiwa` command that is configured to use a node's admin API.
    fn command(&self, id: u64) -> Result<Command> {
        let mut command = Command::new(&self.options.binary);
        command.env("KAIWA_ADMIN_URL", self.admin_url(id)?);
        command.env("KAIWA_ADMIN_KEY", self.admin_key());
        // Fail points can select the log format, which commands such as `restore` must share with the node.
        command.envs(self.node(id)?.place.environment.get_key_value("FAILPOINTS"));
        Ok(command)
    }

    /// Runs the `kaiwa` CLI against a node and returns its standard output.
    ///
    /// # Errors
    ///
    /// Fails with the standard error output if the exit code is not 0.
    pub async fn kaiwa(&self, id: u64, arguments: &[&str]) -> Result<String> {
        let mut command = self.command(id)?;
        command.args(arguments);
        let output = tokio::task::spawn_blocking(move || command.output()).await??;
        stdout_of(output).with_context(|| format!("kaiwa {}", arguments.join(" ")))
    }

    /// Initializes the cluster unless it already exists.
    async fn init(&mut self) -> Result<()> {
        if self.status(1).await?.cluster.is_some() {
            return Ok(());
        }
        let nodes: Vec<Value> = (1..=self.options.nodes)
            .map(|id| Ok(json!({"id": id, "address": self.cluster_address(id)?.to_string()})))
            .collect::<Result<_>>()?;
        let body = json!({"nodes": nodes, "shards": self.options.shards});
        // On a busy machine the request can time out. A retry continues the initialization.
        let until = Instant::now() + Duration::from_secs(60);
        while let Err(error) = self
            .admin(1, reqwest::Method::POST, "/v1/admin/cluster/init", Some(&body))
            .await
        {
            if Instant::now() > until {
                return Err(error.context("cannot initialize the cluster"));
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        Ok(())
    }

    /// Requests a health endpoint of node `id`. The error includes the response body, which says why a node is not ready.
    async fn check_health(&self, id: u64, path: &str) -> Result<()> {
        let request = self.http.get(format!("{}{path}", self.admin_url(id)?));
        let response = request.timeout(Duration::from_secs(2)).send().await?;
        let status = response.status();
        if !status.is_success() {
            bail!("{status}: {}", response.text().await?);
        }
        Ok(())
    }

    /// Waits until every started node passes its `/livez` check.
    ///
    /// # Errors
    ///
    /// Fails if a node exits or the timeout `within` expires. The error quotes the node's log.
    pub async fn wait_live(&mut self, within: Duration) -> Result<()> {
        self.wait_for("/livez", within).await
    }

    /// Waits until every started node passes its `/readyz` check.
    ///
    /// # Errors
    ///
    /// Fails if a node exits or the timeout `within` expires. The error quotes the node's log.
    pub async fn wait_ready(&mut self, within: Duration) -> Result<()> {
        self.wait_for("/readyz", within).await
    }

    async fn wait_for(&mut self, path: &str, within: Duration) -> Result<()> {
        let until = Instant::now() + within;
        for id in self
            .nodes
            .iter()
            .filter(|(_, n)| n.child.is_some())
            .map(|(id, _)| *id)
            .collect::<Vec<_>>()
        {
            while let Err(error) = self.check_health(id, path).await {
                if !self.running().contains(&id) {
                    bail!(
                        "node {id} exited unexpectedly; last lines of {}:\n{}",
                        self.log_file(id).display(),
                        self.log_tail(id)
                    );
                }
                if Instant::now() > until {
                    bail!(
                        "node {id} did not pass the health check {path} within {within:?} ({error:#}); last lines of its log:\n{}",
                        self.log_tail(id)
                    );
                }
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
        Ok(())
    }

    /// Returns the last 30 lines of a node's log, or an empty string if the log cannot be read.
    pub fn log_tail(&self, id: u64) -> String {
        let log = fs::read_to_string(self.log_file(id)).unwrap_or_default();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(30)..].join("\n")
    }

    /// Returns the path of the file that receives a node's standard output and standard error.
    pub fn log_file(&self, id: u64) -> PathBuf {
        self.options.dir.join(format!("node-{id}.log"))
    }

    /// Returns the path of a node's configuration file.
    pub fn config_file(&self, id: u64) -> PathBuf {
        self.options.dir.join(format!("node-{id}.toml"))
    }

    fn certificates(&self) -> PathBuf {
        self.options.dir.join("certs")
    }

    fn node_mut(&mut self, id: u64) -> Result<&mut LocalNode> {
        self.nodes
            .get_mut(&id)
            .with_context(|| format!("node {id} was not found in the local cluster"))
    }
}

impl Drop for LocalCluster {
    fn drop(&mut self) {
        // Best effort. The nodes may have exited already.
        let _ = self.kill_all();
    }
}

/// Reads a secret from `file`. If the file does not exist, generates a 256-bit hexadecimal secret and writes it there.
///
/// # Errors
///
/// Fails if the file cannot be read or created.
pub fn load_or_create_secret(file: &Path) -> io::Result<String> {
    match fs::read_to_string(file) {
        Ok(secret) => Ok(secret.trim().to_owned()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let secret = format!("{:032x}{:032x}", rand::random::<u128>(), rand::random::<u128>());
            private::write_file(file, &secret)?;
            Ok(secret)
        }
        Err(error) => Err(error),
    }
}

/// Returns a finished command's standard output. If the command failed, returns an error that contains its standard
/// error output.
fn stdout_of(output: Output) -> Result<String> {
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => bail!("{}", String::from_utf8_lossy(&output.stderr)),
    }
}

fn free_ports() -> io::Result<Ports> {
    Ok(Ports {
        cluster: ports::reserve()?.port(),
        api: ports::reserve()?.port(),
        admin: ports::reserve()?.port(),
    })
}
