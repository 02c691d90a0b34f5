//! Configuration of a node: one TOML file, with environment variables over it.
//!
//! Each setting is declared once, with its doc, kind and default, in [`settings`]; the file that `kaiwa config default`
//! prints, the reference in `docs/reference/configuration.md` and the reading itself all come from that table. `[cluster]` is what
//! all nodes of a cluster must share; the rest is the node's own. A mistake never hides another: all are reported at
//! once, each with what was given, where, and what would be right.

pub mod kinds;
pub mod reference;
pub mod settings;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster::config::RaftTimeouts;
use cluster::transport::tls::TlsFiles;
use cluster::transport::{NodeId, PeerAddress};
use ipnet::IpNet;
use policy::toml_input::{self, InputError, InputErrors, InputLocation, Item, RawValue, Table};
use tracing_subscriber::EnvFilter;

use self::settings::{SECTIONS, SETTINGS, Setting};

/// What all nodes of a cluster share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterSettings {
    /// Times of the Raft protocol.
    pub raft: RaftTimeouts,
    /// A snapshot after so many entries.
    pub snapshot_entries: u64,
    /// Entries kept behind a snapshot.
    pub retained_log_entries: u64,
    /// Shards beside the directory, used once, when the cluster is made and nobody says how many it is to have.
    pub shard_count: u32,
    /// A version that all nodes read is switched on after so long, seconds; 0: by an operator.
    pub auto_upgrade_after_s: u64,
    /// Between two comparisons of whole states, seconds; 0: none.
    pub consistency_check_interval_s: u64,
    /// See [`cluster::config::Config::erasure_deadline`]; 0: some day.
    pub erasure_deadline_s: u64,
    /// What a node held that is silent for so long is held by others, seconds.
    pub replace_after_s: u64,
}

/// The certificate that clients are shown, and its key (PEM).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpsFiles {
    /// The certificate itself comes first, then those that vouch for it.
    pub certificate: PathBuf,
    /// Its key.
    pub key: PathBuf,
}

/// What is one node's own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSettings {
    /// The node's number.
    pub id: NodeId,
    /// Folder for logs, snapshots and rows.
    pub data_dir: PathBuf,
    /// Where the links of other nodes are accepted.
    pub cluster_listen: SocketAddr,
    /// What other nodes connect to.
    pub cluster_advertise: PeerAddress,
    /// What fails together with this node, by name; empty: nothing in particular.
    pub zone: String,
    /// Where to look for other nodes, beside what the cluster knows.
    pub cluster_peers: BTreeMap<NodeId, PeerAddress>,
    /// Where clients are accepted: REST, WebSocket, pages.
    pub api_listen: SocketAddr,
    /// Where a mail server brings mail, by LMTP.
    pub lmtp_listen: Option<SocketAddr>,
    /// Public URL of the API, without a slash at the end; told to clients and to other nodes.
    pub api_advertise: String,
    /// `None`: clients are spoken to without TLS, or a proxy in front has it.
    pub api_https: Option<HttpsFiles>,
    /// Proxies in front, whose word is believed on where clients come from.
    pub trusted_proxies: Vec<IpNet>,
    /// Where administration is accepted: admin REST, metrics, health.
    pub admin_listen: SocketAddr,
    /// Longest time of a drain, seconds.
    pub drain_timeout_s: u64,
}

/// Who may call the API, and how it is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthSettings {
    /// Keys of the admin API.
    pub admin_keys: Vec<AdminKey>,
    /// The `aud` that tokens must name.
    pub audience: String,
    /// The `iss` that tokens may name; empty: any, or none.
    pub issuers: Vec<String>,
    /// Leeway on `exp` and `nbf`, seconds.
    pub leeway_s: u64,
    /// Origins of pages that may open a WebSocket, beside the node's own; `*` for any.
    pub allowed_origins: Vec<String>,
}

/// A key of the admin API. Its `Debug` does not show the key.
#[derive(Clone, PartialEq, Eq)]
pub struct AdminKey {
    /// Who uses it; the name in audit and in commands.
    pub name: String,
    /// The secret.
    pub key: String,
}

impl fmt::Debug for AdminKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AdminKey")
            .field("name", &self.name)
            .field("key", &"[redacted]")
            .finish()
    }
}

/// Limits of the edge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LimitSettings {
    /// Client connections in all.
    pub connections: u64,
    /// Client connections from one address; 0: no limit of their own.
    pub connections_per_address: u64,
    /// Connections to the admin listener.
    pub admin_connections: u64,
    /// WebSocket connections of one principal.
    pub connections_per_principal: u64,
    /// Requests and commands of one principal, per second.
    pub rate_per_principal: u64,
    /// How many of them may come at once.
    pub burst_per_principal: u64,
    /// Deadline of a handshake, milliseconds.
    pub handshake_timeout_ms: u64,
    /// A connection that says nothing for so long is closed, milliseconds.
    pub idle_timeout_ms: u64,
    /// Deadline of one write to a socket, milliseconds.
    pub write_timeout_ms: u64,
    /// Bytes that may wait for one socket.
    pub max_buffered_socket_bytes: u64,
    /// Bytes of HTTP answers that may wait for their readers, in all.
    pub max_buffered_response_bytes: u64,
}

/// A text that is not shown, by its `Debug` neither.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[redacted]")
    }
}

/// What becomes of files that people send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileSettings {
    /// `bucket` or `bucket/prefix` of an S3 compatible store; `None`: they are kept in the cluster.
    pub bucket: Option<String>,
    /// Where the store is, unless it is Amazon's.
    pub endpoint_url: Option<String>,
    /// The store's region.
    pub region: String,
    /// Who we are there.
    pub access_key: Option<String>,
    /// What proves it.
    pub secret_key: Option<Secret>,
    /// A host and a port, or the path of a socket; `None`: nothing is scanned.
    pub clamd: Option<String>,
    /// Files are taken while it does not answer.
    pub clamd_fail_open: bool,
}

/// How the log of the process is written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogSettings {
    /// Levels per module, in the syntax of tracing's `EnvFilter`.
    pub filter: String,
    /// How.
    pub format: LogFormat,
}

/// Where traces go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TracingSettings {
    /// The collector; `None`: nothing is recorded.
    pub otlp_url: Option<String>,
    /// Of so many messages one is recorded.
    pub sample_one_in: u64,
}

/// Format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// For people.
    Text,
    /// One JSON object per line.
    Json,
}

/// The whole configuration of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeConfig {
    /// `[cluster]`: all nodes share it.
    pub cluster: ClusterSettings,
    /// `[node]`.
    pub node: NodeSettings,
    /// `[tls]`; `None` only where `insecure_plaintext = true` was written.
    pub tls: Option<TlsFiles>,
    /// `[auth]`.
    pub auth: AuthSettings,
    /// `[limits]`.
    pub limits: LimitSettings,
    /// `[files]`.
    pub files: FileSettings,
    /// `[log]`.
    pub log: LogSettings,
    /// `[tracing]`.
    pub tracing: TracingSettings,
    /// Every setting as it was given, as TOML; secrets are left out.
    pub given: BTreeMap<String, String>,
}

/// Everything that is wrong with a configuration.
#[derive(Clone, Debug)]
pub struct ConfigErrors {
    /// The file, or what stands for it.
    pub source: String,
    /// Every mistake.
    pub mistakes: Vec<InputError>,
}

impl fmt::Display for ConfigErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let noun = if self.mistakes.len() == 1 {
            "mistake"
        } else {
            "mistakes"
        };
        write!(f, "{}: {} {noun}", self.source, self.mistakes.len())?;
        self.mistakes.iter().try_for_each(|mistake| write!(f, "\n  {mistake}"))
    }
}

impl std::error::Error for ConfigErrors {}

impl NodeConfig {
    /// Reads `path`, with the environment of this process over it.
    pub fn load(path: &Path) -> Result<Self, ConfigErrors> {
        let source = path.display().to_string();
        match std::fs::read_to_string(path) {
            Ok(text) => Self::parse(&source, &text, std::env::vars()),
            Err(error) => {
                let mut mistakes = InputErrors::default();
                mistakes.add(InputLocation::File, "", format!("cannot be read: {error}"), "");
                Err(ConfigErrors {
                    source,
                    mistakes: mistakes.into_sorted(),
                })
            }
        }
    }

    /// Reads `text`, with `environment` over it. `source` names the text in errors.
    pub fn parse(
        source: &str,
        text: &str,
        environment: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, ConfigErrors> {
        let environment: Vec<(String, String)> = environment.into_iter().collect();
        let mut mistakes = InputErrors::default();
        let table = toml_input::parse(text, &mut mistakes);
        let mut draft = Draft::new(&environment);
        draft.read_table(&table, &mut mistakes);
        draft.read_environment(&mut mistakes);
        let config = draft.finish(&mut mistakes);
        match config {
            Some(config) if mistakes.is_empty() => Ok(config),
            _ => Err(ConfigErrors {
                source: source.to_owned(),
                mistakes: mistakes.into_sorted(),
            }),
        }
    }

    /// What the cluster layer needs of it.
    pub fn to_cluster_config(&self) -> cluster::config::Config {
        let unless_0 = |seconds| (seconds > 0).then(|| Duration::from_secs(seconds));
        cluster::config::Config {
            node: self.node.id,
            data_dir: self.node.data_dir.clone(),
            listen: self.node.cluster_listen,
            advertise: self.node.cluster_advertise.clone(),
            peer_addresses: self.node.cluster_peers.clone(),
            tls: self.tls.clone(),
            raft: self.cluster.raft.clone(),
            snapshot_entries: self.cluster.snapshot_entries,
            retained_log_entries: self.cluster.retained_log_entries,
            format: routing::command::FORMAT,
            reads: crate::next_format::supported_versions(),
            auto_upgrade_after: unless_0(self.cluster.auto_upgrade_after_s),
            consistency_check_interval: unless_0(self.cluster.consistency_check_interval_s),
            erasure_deadline: unless_0(self.cluster.erasure_deadline_s),
        }
    }
}

/// A configuration while it is read: defaults first, then the file, then the environment.
pub struct Draft<'a> {
    /// Being filled.
    pub config: NodeConfig,
    /// `[tls]` as written.
    pub tls: TlsDraft,
    /// `cluster_advertise` as written.
    pub cluster_advertise: Option<PeerAddress>,
    /// `api_advertise` as written.
    pub api_advertise: Option<String>,
    /// `api_tls_cert_file` and `api_tls_key_file` as written.
    pub api_https: (Option<PathBuf>, Option<PathBuf>),
    /// Variables, for `key_env`.
    pub environment: &'a [(String, String)],
    given: Vec<(&'static Setting, InputLocation)>,
}

/// `[tls]` as written.
#[derive(Clone, Debug, Default)]
pub struct TlsDraft {
    /// Authority.
    pub authority: Option<PathBuf>,
    /// Certificate.
    pub certificate: Option<PathBuf>,
    /// Key.
    pub key: Option<PathBuf>,
    /// Said in as many words.
    pub insecure_plaintext: bool,
}

impl<'a> Draft<'a> {
    fn new(environment: &'a [(String, String)]) -> Self {
        let mut draft = Self {
            config: settings::blank(),
            tls: TlsDraft::default(),
            cluster_advertise: None,
            api_advertise: None,
            api_https: (None, None),
            environment,
            given: Vec::new(),
        };
        for setting in SETTINGS {
            if let Some(value) = toml_input::parse_value(setting.default) {
                // A test reads every default by this very path, so none of them can be refused here.
                let _ = (setting.kind).read(&value, &mut draft);
                draft.config.given.insert(setting.path(), setting.default.to_owned());
            }
        }
        draft
    }

    fn read_table(&mut self, table: &Table, mistakes: &mut InputErrors) {
        for (section, (line, item)) in table {
            let Some((known, _)) = SECTIONS.iter().find(|(name, _)| name == section) else {
                let names = SECTIONS.iter().map(|(name, _)| *name);
                mistakes.add(
                    InputLocation::Line(*line),
                    section,
                    "unknown section",
                    toml_input::suggestion(section, names),
                );
                continue;
            };
            let RawValue::Table(keys) = &item.value else {
                let wrong = format!("{} is not a section", item.value.describe());
                mistakes.add(InputLocation::Line(*line), section, wrong, format!("write `[{known}]`"));
                continue;
            };
            for (key, (line, item)) in keys {
                self.read_key(section, key, *line, item, mistakes);
            }
        }
    }

    fn read_key(&mut self, section: &str, key: &str, line: usize, item: &Item, mistakes: &mut InputErrors) {
        let path = format!("{section}.{key}");
        let place = InputLocation::Line(line);
        if let Some(new) = settings::renamed(section, key) {
            mistakes.add(place, &path, "this key was renamed", format!("use `{}`", new.path()));
            return;
        }
        match settings::find(section, key) {
            Some(setting) => self.set(setting, &item.value, place, mistakes),
            None => mistakes.add(place, &path, "unknown key", settings::suggest(section, key)),
        }
    }

    fn read_environment(&mut self, mistakes: &mut InputErrors) {
        for (name, value) in self.environment {
            let Some((section, key)) = name.strip_prefix("KAIWA_").and_then(|rest| rest.split_once("__")) else {
                continue;
            };
            let (section, key) = (section.to_lowercase(), key.to_lowercase());
            let place = InputLocation::Env(name.clone());
            if let Some(new) = settings::renamed(&section, &key) {
                let (path, right) = (format!("{section}.{key}"), format!("use {}", new.variable()));
                mistakes.add(place, &path, "this variable was renamed", right);
                continue;
            }
            match settings::find(&section, &key) {
                Some(setting) => {
                    let value = setting.kind.from_variable(value);
                    self.set(setting, &value, place, mistakes);
                }
                None => mistakes.add(
                    place,
                    &format!("{section}.{key}"),
                    "names no setting",
                    settings::suggest(&section, &key),
                ),
            }
        }
    }

    fn set(&mut self, setting: &'static Setting, value: &RawValue, place: InputLocation, mistakes: &mut InputErrors) {
        self.given.push((setting, place.clone()));
        match setting.kind.read(value, self) {
            Ok(()) => _ = self.config.given.insert(setting.path(), setting.kind.shown(value)),
            Err(refusal) => mistakes.add(place, &setting.path(), refusal.wrong, refusal.right),
        }
    }

    /// Where a setting was written last.
    fn place_of(&self, path: &str) -> InputLocation {
        let last = self.given.iter().rev().find(|(setting, _)| setting.path() == path);
        last.map_or(InputLocation::File, |(_, place)| place.clone())
    }

    fn finish(mut self, mistakes: &mut InputErrors) -> Option<NodeConfig> {
        for setting in SETTINGS.iter().filter(|setting| setting.needed) {
            if !self.given.iter().any(|(given, _)| given.path() == setting.path()) {
                let right = format!("needed: {}", setting.kind.expected());
                mistakes.add(InputLocation::File, &setting.path(), "missing", right);
            }
        }
        self.finish_addresses(mistakes);
        self.finish_times(mistakes);
        self.finish_origins(mistakes);
        self.finish_files(mistakes);
        self.finish_tls(mistakes);
        mistakes.is_empty().then_some(self.config)
    }

    fn finish_addresses(&mut self, mistakes: &mut InputErrors) {
        let node = &mut self.config.node;
        node.api_https = match self.api_https.clone() {
            (Some(certificate), Some(key)) => Some(HttpsFiles { certificate, key }),
            (None, None) => None,
            (given, _) => {
                let missing = ["node.api_tls_cert_file", "node.api_tls_key_file"][usize::from(given.is_some())];
                mistakes.add(
                    InputLocation::File,
                    missing,
                    "missing",
                    "a certificate and its key go together",
                );
                None
            }
        };
        let scheme = ["http", "https"][usize::from(node.api_https.is_some())];
        let advertised = self.cluster_advertise.clone();
        node.cluster_advertise = advertised.unwrap_or_else(|| node.cluster_listen.into());
        node.api_advertise = self
            .api_advertise
            .clone()
            .unwrap_or_else(|| format!("{scheme}://{}", node.api_listen));
        let node = &self.config.node;
        let listens = node.cluster_listen;
        if self.cluster_advertise.is_none() && (listens.ip().is_unspecified() || listens.port() == 0) {
            let wrong = format!("other nodes cannot connect to {listens}");
            let right = "set `node.cluster_advertise` to an address and port that they can reach";
            let place = self.place_of("node.cluster_listen");
            mistakes.add(place, "node.cluster_advertise", wrong, right);
        }
        if self.api_advertise.is_none() && (node.api_listen.ip().is_unspecified() || node.api_listen.port() == 0) {
            let wrong = format!("clients cannot be sent to {}", node.api_listen);
            let right = "set `node.api_advertise` to the URL that clients use";
            mistakes.add(self.place_of("node.api_listen"), "node.api_advertise", wrong, right);
        }
        let listens = [
            ("node.cluster_listen", node.cluster_listen),
            ("node.api_listen", node.api_listen),
            ("node.admin_listen", node.admin_listen),
        ];
        for (at, (path, address)) in listens.iter().enumerate() {
            let same = listens[..at]
                .iter()
                .find(|(_, other)| other == address && address.port() != 0);
            if let Some((other, _)) = same {
                let wrong = format!("{address} is taken by `{other}`");
                mistakes.add(self.place_of(path), path, wrong, "each needs a port of its own");
            }
        }
    }

    fn finish_times(&self, mistakes: &mut InputErrors) {
        let raft = &self.config.cluster.raft;
        if raft.election_min_ms < 2 * raft.heartbeat_ms {
            mistakes.add(
                self.place_of("cluster.election_min_ms"),
                "cluster.election_min_ms",
                format!(
                    "{} ms, with a heartbeat of {} ms",
                    raft.election_min_ms, raft.heartbeat_ms
                ),
                "at least two heartbeats must fit, better three",
            );
        }
        if raft.election_max_ms <= raft.election_min_ms {
            mistakes.add(
                self.place_of("cluster.election_max_ms"),
                "cluster.election_max_ms",
                format!(
                    "{} ms is not above `election_min_ms`, {} ms",
                    raft.election_max_ms, raft.election_min_ms
                ),
                "nodes draw between the two, so there must be room",
            );
        }
    }

    /// Browsers send scheme, host and port: anything else would never be met.
    fn finish_origins(&self, mistakes: &mut InputErrors) {
        for origin in &self.config.auth.allowed_origins {
            let host = origin.split_once("://").map(|(_, host)| host);
            if origin != "*" && host.is_none_or(|host| host.is_empty() || host.contains(['/', '?', '#'])) {
                let path = "auth.allowed_origins";
                let right =
                    "write it as browsers do, `https://shop.example` or `http://127.0.0.1:8080`, or `*` for any";
                mistakes.add(self.place_of(path), path, format!("`{origin}` is not an origin"), right);
            }
        }
    }

    fn finish_files(&self, mistakes: &mut InputErrors) {
        let files = &self.config.files;
        let keys = [
            ("files.access_key", files.access_key.is_some()),
            ("files.secret_key", files.secret_key.is_some()),
        ];
        for (path, _) in keys.iter().filter(|(_, given)| files.bucket.is_some() && !given) {
            mistakes.add(InputLocation::File, path, "missing", "a store lets nobody in without");
        }
        let has_port = |at: &String| at.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
        if let Some(clamd) = files.clamd.as_ref().filter(|at| !at.starts_with('/') && !has_port(at)) {
            let (path, right) = (
                "files.clamd",
                "write \"127.0.0.1:3310\", or the whole path of its socket",
            );
            mistakes.add(self.place_of(path), path, format!("clamd is not at `{clamd}`"), right);
        }
    }

    fn finish_tls(&mut self, mistakes: &mut InputErrors) {
        let tls = self.tls.clone();
        let files = [
            ("ca_file", &tls.authority),
            ("cert_file", &tls.certificate),
            ("key_file", &tls.key),
        ];
        let any = files.iter().any(|(_, file)| file.is_some());
        if tls.insecure_plaintext {
            if any {
                mistakes.add(
                    self.place_of("tls.insecure_plaintext"),
                    "tls.insecure_plaintext",
                    "links cannot be both plaintext and secured by certificates",
                    "remove it, or the files",
                );
            }
            return;
        }
        for (key, _) in files.iter().filter(|(_, file)| file.is_none()) {
            let right = "make the files with `kaiwa cluster certs`, or write `insecure_plaintext = true` to do without";
            mistakes.add(InputLocation::File, &format!("tls.{key}"), "missing", right);
        }
        if let TlsDraft {
            authority: Some(authority),
            certificate: Some(certificate),
            key: Some(key),
            ..
        } = tls
        {
            self.config.tls = Some(TlsFiles {
                authority,
                certificate,
                key,
            });
        }
    }
}

/// Checks a filter; the error says what is wrong with which part.
pub fn check_filter(filter: &str) -> Result<(), String> {
    const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];
    for part in filter.split(',').map(str::trim).filter(|part| !part.is_empty()) {
        // `EnvFilter` takes a lone word as a module; a misspelt level must not pass as one.
        let level = part.rsplit_once('=').map_or(part, |(_, level)| level);
        let lone_module = !part.contains('=') && part.contains("::");
        if !lone_module && !LEVELS.contains(&level.to_lowercase().as_str()) {
            return Err(format!(
                "{level:?} is not a level (off, error, warn, info, debug, trace)"
            ));
        }
    }
    EnvFilter::try_new(filter)
        .map(|_| ())
        .map_err(|error| error.to_string())
}
