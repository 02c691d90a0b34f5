//! Node configuration, read from one TOML file and overridden by environment variables.
//!
//! Each setting is declared once in [`settings`], with its type, default and description. That table drives the parser,
//! the output of `kaiwa config default` and `docs/reference/configuration.md`. Validation reports all errors at once,
//! each with its location and a suggested fix.

mod archive;
pub mod embeddings;
mod key_source;
pub mod kinds;
pub mod reference;
pub mod search;
pub mod settings;
pub mod site;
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

pub use self::archive::{
    AnalyticsSettings, ArchiveSettings, BACKUP_KEY_MIN_BYTES, LogArchiveSettings, S3_SCHEME, S3Options,
};
use self::settings::{SECTIONS, SETTINGS, Setting};
use crate::egress::Allowlist;
use crate::wrapping::{StorageKey, WrappingKeys};

/// The `[cluster]` settings, which must be the same on all nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterSettings {
    /// The Raft heartbeat interval and election timeouts.
    pub raft: RaftTimeouts,
    /// The number of log entries between snapshots of a shard.
    pub snapshot_entries: u64,
    /// The total size of the commands between snapshots of a shard, in bytes.
    pub snapshot_log_bytes: u64,
    /// The number of log entries to keep before the second-newest snapshot. They let a lagging follower catch up
    /// without a snapshot transfer.
    pub retained_log_entries: u64,
    /// The default number of tenant shards, excluding the metadata shard. It is used only when the cluster is
    /// initialized.
    pub shard_count: u32,
    /// The delay before the cluster automatically enables a new Raft log format, in seconds. It starts once all nodes
    /// support the format. If 0, an operator must finalize the upgrade.
    pub auto_upgrade_after_s: u64,
    /// How often each shard's replicas are checked for identical state, in seconds. A value of 0 disables the check.
    pub consistency_check_interval_s: u64,
    /// The maximum time that erased data may remain in logs and snapshots, in seconds. A value of 0 means no deadline.
    /// See [`cluster::config::Config::erasure_deadline`].
    pub erasure_deadline_s: u64,
    /// How long a node must be unreachable before its replicas are recreated on other nodes, in seconds.
    pub replace_after_s: u64,
}

/// The PEM files with which a node serves HTTPS to clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpsFiles {
    /// The path of the certificate chain, which starts with the server's own certificate.
    pub certificate: PathBuf,
    /// The path of the certificate's private key.
    pub key: PathBuf,
}

/// The `[node]` settings, which are specific to one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSettings {
    /// The node's ID, which is unique in the cluster and never reused.
    pub id: NodeId,
    /// The directory for Raft logs, snapshots and the key-value store.
    pub data_dir: PathBuf,
    /// The address on which the node accepts connections from other nodes.
    pub cluster_listen: SocketAddr,
    /// The address that other nodes use to connect to this node.
    pub cluster_advertise: PeerAddress,
    /// The node's failure domain, such as a data center or rack. Empty if not set.
    pub zone: String,
    /// Whether the node replicates every shard without voting. See [`cluster::config::Config::non_voting`].
    pub non_voting: bool,
    /// Extra addresses for reaching other nodes, by node ID. They are tried in addition to the addresses stored in the
    /// cluster.
    pub cluster_peers: BTreeMap<NodeId, PeerAddress>,
    /// The address on which the node serves the REST API, WebSockets and web pages.
    pub api_listen: SocketAddr,
    /// The address on which the node accepts email over LMTP, or `None` to disable LMTP.
    pub lmtp_listen: Option<SocketAddr>,
    /// The public URL of the node's API, without a trailing slash. It is announced to clients and other nodes.
    pub api_advertise: String,
    /// The certificate and key for HTTPS, or `None` to serve plain HTTP, for example behind a proxy that terminates
    /// TLS.
    pub api_https: Option<HttpsFiles>,
    /// The networks of the reverse proxies whose `X-Forwarded-For` header is trusted.
    pub trusted_proxies: Vec<IpNet>,
    /// The address on which the node serves the admin API, metrics and health checks.
    pub admin_listen: SocketAddr,
    /// Whether `admin_listen` serves HTTPS, with the certificate in `api_https`.
    pub admin_tls: bool,
    /// How long a stopping node may spend moving its work and clients to other nodes, in seconds.
    pub drain_timeout_s: u64,
    /// The directory of the operator's translations, if any.
    pub translations_dir: Option<PathBuf>,
}

/// The `[auth]` settings, which control how API callers are authenticated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthSettings {
    /// The API keys that grant access to the admin API.
    pub admin_keys: Vec<AdminKey>,
    /// The `aud` claim that every token must have.
    pub audience: String,
    /// The accepted values of a token's `iss` claim. If empty, the claim is not checked.
    pub issuers: Vec<String>,
    /// The clock skew tolerated when checking a token's `exp` and `nbf` claims, in seconds.
    pub leeway_s: u64,
    /// The web origins that may call the API and open WebSockets, in addition to the nodes' own. `*` allows any origin.
    pub allowed_origins: Vec<String>,
    /// The URL at which staff reach the cluster, without a trailing slash. Defaults to `node.api_advertise`.
    pub public_url: String,
}

impl AuthSettings {
    /// Returns the configured origins from which browsers may send bearer tokens. They include `public_url`, because a
    /// page that was served there connects to any node.
    pub fn browser_origins(&self) -> Vec<String> {
        let origins = self.allowed_origins.iter().chain([&self.public_url]);
        origins.filter(|origin| !origin.is_empty()).cloned().collect()
    }
}

/// A named key for the admin API or for encryption. Its `Debug` output redacts the secret.
#[derive(Clone, PartialEq, Eq)]
pub struct AdminKey {
    /// The key's name, which identifies the administrator in the audit log and in the commands that they submit.
    pub name: String,
    /// The secret that the administrator presents to authenticate.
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

/// The `[limits]` settings, which bound client connections, request rates and buffers on one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LimitSettings {
    /// The maximum number of client connections, both HTTP and WebSocket.
    pub connections: u64,
    /// The maximum number of client connections from one IP address. 0 disables this limit.
    pub connections_per_address: u64,
    /// The maximum number of connections to the admin listener.
    pub admin_connections: u64,
    /// The maximum number of WebSocket connections per customer or agent.
    pub connections_per_principal: u64,
    /// The sustained number of requests and commands allowed per second for each customer or agent.
    pub rate_per_principal: u64,
    /// The number of requests and commands that one customer or agent may send in a burst.
    pub burst_per_principal: u64,
    /// The timeout for receiving a request's headers or a WebSocket's `hello`, in milliseconds.
    pub handshake_timeout_ms: u64,
    /// The time after which an idle connection is closed, in milliseconds.
    pub idle_timeout_ms: u64,
    /// The timeout for one write to a client's socket, in milliseconds.
    pub write_timeout_ms: u64,
    /// The maximum number of outgoing bytes buffered for one WebSocket.
    pub max_buffered_socket_bytes: u64,
    /// The maximum number of HTTP response bytes buffered for all clients together.
    pub max_buffered_response_bytes: u64,
}

/// The limits of anonymous traffic on one resource. 0 means no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Allowance {
    /// The limit for one visitor.
    pub visitor: u32,
    /// The limit for a tenant's visitors from one IPv4 address or IPv6 /64 network.
    pub address: u32,
    /// The limit for all visitors of a tenant.
    pub tenant: u32,
}

/// The `[abuse]` settings, which bound what anonymous visitors can consume on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AbuseSettings {
    /// The networks to which no budget applies.
    pub exempt: Vec<IpNet>,
    /// How many days ahead a visitor may schedule a conversation. 0 disables this limit.
    pub schedule_max_days: u64,
    /// Open WebSocket connections.
    pub connections: Allowance,
    /// REST requests and WebSocket frames.
    pub requests_per_minute: Allowance,
    /// Tokens for new visitors.
    pub tokens_per_hour: Allowance,
    /// Conversations started.
    pub conversations_per_hour: Allowance,
    /// Conversations scheduled for later.
    pub scheduled_per_hour: Allowance,
    /// Callback requests.
    pub callbacks_per_hour: Allowance,
    /// Messages and other changes to conversations.
    pub messages_per_minute: Allowance,
    /// KiB of message text.
    pub message_kib_per_hour: Allowance,
    /// KiB of conversation attributes.
    pub attribute_kib_per_hour: Allowance,
    /// Uploads started.
    pub uploads_per_hour: Allowance,
    /// KiB of uploads.
    pub upload_kib_per_day: Allowance,
    /// Article searches.
    pub searches_per_minute: Allowance,
    /// Article votes, ratings, survey responses and orders.
    pub feedback_per_hour: Allowance,
    /// Language model calls for first messages.
    pub model_calls_per_hour: Allowance,
    /// Invalid tokens and keys.
    pub auth_failures_per_minute: Allowance,
}

/// A secret string whose `Debug` output is redacted.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[redacted]")
    }
}

/// The `[files]` settings, which control the storage and virus scanning of attachments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileSettings {
    /// The S3 location for attachments, as `bucket` or `bucket/prefix`. If `None`, they are stored in the cluster.
    pub bucket: Option<String>,
    /// The endpoint of the S3-compatible object store, or `None` for Amazon S3.
    pub endpoint_url: Option<String>,
    /// The object store's region, such as `us-east-1`.
    pub region: String,
    /// The access key ID for the object store. Required if `bucket` is set.
    pub access_key: Option<String>,
    /// The secret access key for the object store. Required if `bucket` is set.
    pub secret_key: Option<Secret>,
    /// The address of the clamd virus scanner, as `host:port` or a Unix socket path. `None` disables scanning.
    pub clamd: Option<String>,
    /// Whether files are accepted without a scan while clamd is unavailable.
    pub clamd_fail_open: bool,
}

/// The `[mail]` settings, which name the mail server for invitations and password resets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MailSettings {
    /// The `smtp://` or `smtps://` URL of the mail server, or `None` to send no account email.
    pub smtp_url: Option<String>,
    /// The sender, such as `kaiwa <no-reply@chat.example>`. Required if `smtp_url` is set.
    pub from: Option<String>,
    /// The user name for SMTP authentication.
    pub username: Option<String>,
    /// The password that belongs to `username`.
    pub password: Option<Secret>,
}

/// The `[log]` settings, which control the process's log output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogSettings {
    /// The log levels per module, in the syntax of `tracing_subscriber`'s `EnvFilter`.
    pub filter: String,
    /// The output format: plain text or JSON.
    pub format: LogFormat,
}

/// The `[tracing]` settings, which control the export of OpenTelemetry traces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TracingSettings {
    /// The base URL of the OTLP/HTTP collector, or `None` to disable tracing.
    pub otlp_url: Option<String>,
    /// The trace sampling rate: a value of N traces one in every N messages.
    pub sample_one_in: u64,
}

/// The output format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// Human-readable plain text.
    Text,
    /// One JSON object per line.
    Json,
}

/// The complete, validated configuration of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeConfig {
    /// The settings that must be the same on all nodes.
    pub cluster: ClusterSettings,
    /// The node's ID, data directory and addresses.
    pub node: NodeSettings,
    /// The node's site and the witness.
    pub site: site::SiteSettings,
    /// The files for mutual TLS between nodes, or `None` if `insecure_plaintext = true` is set.
    pub tls: Option<TlsFiles>,
    /// The settings for authenticating tokens and admin keys.
    pub auth: AuthSettings,
    /// The limits on client connections, request rates and buffers.
    pub limits: LimitSettings,
    /// The budgets of anonymous visitors.
    pub abuse: AbuseSettings,
    /// The operator's keys that protect tenants' secrets. The first one encrypts, and all of them decrypt.
    pub encryption_keys: Vec<AdminKey>,
    /// The operator's keys that protect the data directory and backups. Clones of the configuration share them.
    pub wrapping_keys: WrappingKeys,
    /// The key that encrypts the data directory. It is no setting, and is `None` before [`Self::unlock`].
    pub storage_key: Option<StorageKey>,
    /// The default quotas of tenants.
    pub quotas: crate::quotas::Quotas,
    /// The number of a tenant's erased customer IDs at which its contacts stop expiring.
    pub erased_contacts_max: u64,
    /// The settings for storing and scanning attachments.
    pub files: FileSettings,
    /// The settings for archiving closed conversations.
    pub archive: ArchiveSettings,
    /// The settings for the continuous export of Parquet files.
    pub analytics: AnalyticsSettings,
    /// The settings for archiving the Raft log.
    pub log_archive: LogArchiveSettings,
    /// The private destinations that tenants may configure (`egress.allow`).
    pub egress: Allowlist,
    /// The mail server for invitations and password resets.
    pub mail: MailSettings,
    /// The search engine.
    pub search: search::SearchSettings,
    /// The model for semantic search.
    pub embeddings: embeddings::EmbeddingSettings,
    /// The log filter and output format.
    pub log: LogSettings,
    /// The settings for exporting OpenTelemetry traces.
    pub tracing: TracingSettings,
    /// The effective value of each setting in TOML syntax, keyed by `section.key`. Defaults are included, and secrets
    /// are redacted.
    pub given: BTreeMap<String, String>,
}

/// All errors found in a node's configuration.
#[derive(Clone, Debug)]
pub struct ConfigErrors {
    /// The name of the configuration's source, usually its file path.
    pub source: String,
    /// The errors, sorted by location.
    pub mistakes: Vec<InputError>,
}

impl fmt::Display for ConfigErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let noun = if self.mistakes.len() == 1 {
            "configuration error"
        } else {
            "configuration errors"
        };
        write!(f, "{}: {} {noun}", self.source, self.mistakes.len())?;
        self.mistakes.iter().try_for_each(|error| write!(f, "\n  {error}"))
    }
}

impl std::error::Error for ConfigErrors {}

impl NodeConfig {
    /// Loads the configuration file at `path` and applies overrides from the process's environment variables.
    ///
    /// # Errors
    /// Fails if the file cannot be read or the configuration is invalid. The error lists every problem found.
    pub fn load(path: &Path) -> Result<Self, ConfigErrors> {
        let source = path.display().to_string();
        match std::fs::read_to_string(path) {
            Ok(text) => Self::parse(&source, &text, std::env::vars()),
            Err(error) => {
                let mut mistakes = InputErrors::default();
                mistakes.add(
                    InputLocation::File,
                    "",
                    format!("failed to read the configuration: {error}"),
                    "",
                );
                Err(ConfigErrors {
                    source,
                    mistakes: mistakes.into_sorted(),
                })
            }
        }
    }

    /// Parses the TOML in `text` and applies overrides from the variables in `environment`. `source` names the input in
    /// error messages.
    ///
    /// # Errors
    /// Fails if the TOML is malformed, or if any setting is unknown, missing, invalid or in conflict with another. The
    /// error lists every problem found.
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

    /// Fetches [`Self::storage_key`], which opening an encrypted data directory requires. It blocks.
    ///
    /// # Errors
    /// Fails in the same cases as [`WrappingKeys::unlock`], or if it would write to a directory of another data format.
    pub fn unlock(&mut self) -> anyhow::Result<()> {
        if self.wrapping_keys.current().is_some() {
            cluster::format::check_data_dir(&self.node.data_dir, routing::command::FORMAT)?;
        }
        self.storage_key = self.wrapping_keys.unlock(&self.node.data_dir)?;
        Ok(())
    }

    /// Returns the configuration for the `cluster` crate, which handles replication and storage.
    pub fn to_cluster_config(&self) -> cluster::config::Config {
        let unless_0 = |seconds| (seconds > 0).then(|| Duration::from_secs(seconds));
        cluster::config::Config {
            node: self.node.id,
            data_dir: self.node.data_dir.clone(),
            storage_key: self.storage_key.clone(),
            listen: self.node.cluster_listen,
            advertise: self.node.cluster_advertise.clone(),
            peer_addresses: self.node.cluster_peers.clone(),
            tls: self.tls.clone(),
            site: self.site.to_cluster_config(),
            non_voting: self.node.non_voting,
            raft: self.cluster.raft.clone(),
            snapshot_entries: self.cluster.snapshot_entries,
            snapshot_log_bytes: self.cluster.snapshot_log_bytes,
            retained_log_entries: self.cluster.retained_log_entries,
            format: routing::command::FORMAT,
            reads: crate::next_format::supported_versions(),
            auto_upgrade_after: unless_0(self.cluster.auto_upgrade_after_s),
            consistency_check_interval: unless_0(self.cluster.consistency_check_interval_s),
            erasure_deadline: unless_0(self.cluster.erasure_deadline_s),
            log_archive_hold_bytes: self.log_archive.url.as_ref().map(|_| self.log_archive.hold_bytes),
        }
    }
}

/// A node configuration that is still being loaded. Defaults are applied first, then the file, then environment
/// variables.
pub struct Draft<'a> {
    /// The settings that have been read so far.
    pub config: NodeConfig,
    /// The `[tls]` section, before validation.
    pub tls: TlsDraft,
    /// The value of `node.cluster_advertise`, if it was set explicitly.
    pub cluster_advertise: Option<PeerAddress>,
    /// The value of `node.api_advertise`, if it was set explicitly.
    pub api_advertise: Option<String>,
    /// The values of `node.api_tls_cert_file` and `node.api_tls_key_file`, in that order, if they were set.
    pub api_https: (Option<PathBuf>, Option<PathBuf>),
    /// The environment variables as `(name, value)` pairs. They override settings and supply admin keys that are
    /// configured with `key_env`.
    pub environment: &'a [(String, String)],
    given: Vec<(&'static Setting, InputLocation)>,
}

/// The `[tls]` section of the configuration, before validation.
#[derive(Clone, Debug, Default)]
pub struct TlsDraft {
    /// The path of the cluster's CA certificate (`tls.ca_file`).
    pub authority: Option<PathBuf>,
    /// The path of the node's certificate (`tls.cert_file`).
    pub certificate: Option<PathBuf>,
    /// The path of the node's private key (`tls.key_file`).
    pub key: Option<PathBuf>,
    /// Whether TLS between nodes was explicitly disabled.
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
                // A test verifies that every default is valid.
                let _ = (setting.kind).read(&value, &mut draft);
                draft.config.given.insert(setting.path(), setting.default.to_owned());
            }
        }
        draft
    }

    fn read_table(&mut self, table: &Table, errors: &mut InputErrors) {
        for (section, (line, item)) in table {
            let Some((known, _)) = SECTIONS.iter().find(|(name, _)| name == section) else {
                let names = SECTIONS.iter().map(|(name, _)| *name);
                errors.add(
                    InputLocation::Line(*line),
                    section,
                    "unknown section",
                    toml_input::suggestion(section, names),
                );
                continue;
            };
            let RawValue::Table(keys) = &item.value else {
                let wrong = format!("{} is not a section", item.value.describe());
                errors.add(InputLocation::Line(*line), section, wrong, format!("write `[{known}]`"));
                continue;
            };
            for (key, (line, item)) in keys {
                self.read_key(section, key, *line, item, errors);
            }
        }
    }

    fn read_key(&mut self, section: &str, key: &str, line: usize, item: &Item, errors: &mut InputErrors) {
        let path = format!("{section}.{key}");
        let place = InputLocation::Line(line);
        match settings::find(section, key) {
            Some(setting) => self.set(setting, &item.value, place, errors),
            None => errors.add(place, &path, "unknown key", settings::suggest(section, key)),
        }
    }

    fn read_environment(&mut self, errors: &mut InputErrors) {
        for (name, value) in self.environment {
            let Some((section, key)) = name.strip_prefix("KAIWA_").and_then(|rest| rest.split_once("__")) else {
                continue;
            };
            let (section, key) = (section.to_lowercase(), key.to_lowercase());
            let place = InputLocation::Env(name.clone());
            match settings::find(&section, &key) {
                Some(setting) => {
                    let value = setting.kind.from_variable(value);
                    self.set(setting, &value, place, errors);
                }
                None => errors.add(
                    place,
                    &format!("{section}.{key}"),
                    "unknown setting",
                    settings::suggest(&section, &key),
                ),
            }
        }
    }

    fn set(&mut self, setting: &'static Setting, value: &RawValue, place: InputLocation, errors: &mut InputErrors) {
        self.given.push((setting, place.clone()));
        match setting.kind.read(value, self) {
            Ok(()) => _ = self.config.given.insert(setting.path(), setting.kind.shown(value)),
            Err(refusal) => errors.add(place, &setting.path(), refusal.wrong, refusal.right),
        }
    }

    /// Returns where the setting `path` was last set, such as a line of the file or an environment variable, for use in
    /// error messages.
    fn place_of(&self, path: &str) -> InputLocation {
        let last = self.given.iter().rev().find(|(setting, _)| setting.path() == path);
        last.map_or(InputLocation::File, |(_, place)| place.clone())
    }

    fn finish(mut self, errors: &mut InputErrors) -> Option<NodeConfig> {
        for setting in SETTINGS.iter().filter(|setting| setting.needed) {
            if !self.given.iter().any(|(given, _)| given.path() == setting.path()) {
                let right = format!("this setting is required and must be {}", setting.kind.expected());
                errors.add(InputLocation::File, &setting.path(), "missing", right);
            }
        }
        self.finish_addresses(errors);
        self.finish_site(errors);
        self.finish_times(errors);
        self.finish_origins(errors);
        self.finish_files(errors);
        self.finish_archive(errors);
        if let Some(url) = &self.config.analytics.url {
            self.check_store("analytics", url, &self.config.analytics.s3, errors);
        }
        self.finish_log_archive(errors);
        self.finish_mail(errors);
        self.finish_search(errors);
        self.finish_embeddings(errors);
        self.finish_tls(errors);
        errors.is_empty().then_some(self.config)
    }

    fn finish_addresses(&mut self, errors: &mut InputErrors) {
        let node = &mut self.config.node;
        node.api_https = match self.api_https.clone() {
            (Some(certificate), Some(key)) => Some(HttpsFiles { certificate, key }),
            (None, None) => None,
            (given, _) => {
                let missing = ["node.api_tls_cert_file", "node.api_tls_key_file"][usize::from(given.is_some())];
                errors.add(
                    InputLocation::File,
                    missing,
                    "missing",
                    "HTTPS requires both the certificate and its private key",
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
        if self.config.auth.public_url.is_empty() {
            self.config.auth.public_url = self.config.node.api_advertise.clone();
        }
        let node = &self.config.node;
        if node.admin_tls && node.api_https.is_none() {
            let right = "set `node.api_tls_cert_file` and `node.api_tls_key_file`, which both listeners use";
            let place = self.place_of("node.admin_tls");
            errors.add(place, "node.admin_tls", "there is no certificate", right);
        }
        let listens = node.cluster_listen;
        if self.cluster_advertise.is_none() && (listens.ip().is_unspecified() || listens.port() == 0) {
            let wrong = format!("other nodes cannot connect to {listens}");
            let right = "set `node.cluster_advertise` to an address and port that they can reach";
            let place = self.place_of("node.cluster_listen");
            errors.add(place, "node.cluster_advertise", wrong, right);
        }
        if self.api_advertise.is_none() && (node.api_listen.ip().is_unspecified() || node.api_listen.port() == 0) {
            let wrong = format!("clients cannot connect to {}", node.api_listen);
            let right = "set `node.api_advertise` to the URL that clients use";
            errors.add(self.place_of("node.api_listen"), "node.api_advertise", wrong, right);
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
                let wrong = format!("{address} is already used by `{other}`");
                errors.add(self.place_of(path), path, wrong, "give each listener its own port");
            }
        }
    }

    fn finish_times(&self, errors: &mut InputErrors) {
        let raft = &self.config.cluster.raft;
        if raft.election_min_ms < 2 * raft.heartbeat_ms {
            errors.add(
                self.place_of("cluster.election_min_ms"),
                "cluster.election_min_ms",
                format!(
                    "{} ms is too short for a heartbeat interval of {} ms",
                    raft.election_min_ms, raft.heartbeat_ms
                ),
                "set it to at least twice `heartbeat_ms`, preferably three times",
            );
        }
        if raft.election_max_ms <= raft.election_min_ms {
            errors.add(
                self.place_of("cluster.election_max_ms"),
                "cluster.election_max_ms",
                format!(
                    "{} ms is not greater than `election_min_ms` ({} ms)",
                    raft.election_max_ms, raft.election_min_ms
                ),
                "increase it, because nodes choose a random timeout between the two values",
            );
        }
    }

    /// Reports each entry of `auth.allowed_origins` that can never match a request. A browser's `Origin` header
    /// contains only the scheme, host and port.
    fn finish_origins(&self, errors: &mut InputErrors) {
        for origin in &self.config.auth.allowed_origins {
            let host = origin.split_once("://").map(|(_, host)| host);
            if origin != "*" && host.is_none_or(|host| host.is_empty() || host.contains(['/', '?', '#'])) {
                let path = "auth.allowed_origins";
                let right =
                    "use only a scheme, host and optional port, such as `https://shop.example`, or `*` for any origin";
                errors.add(self.place_of(path), path, format!("`{origin}` is not an origin"), right);
            }
        }
    }

    fn finish_files(&self, errors: &mut InputErrors) {
        let files = &self.config.files;
        let keys = [
            ("files.access_key", files.access_key.is_some()),
            ("files.secret_key", files.secret_key.is_some()),
        ];
        for (path, _) in keys.iter().filter(|(_, given)| files.bucket.is_some() && !given) {
            errors.add(
                InputLocation::File,
                path,
                "missing",
                "this setting is required when `files.bucket` is set",
            );
        }
        let has_port = |at: &String| at.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
        if let Some(clamd) = files.clamd.as_ref().filter(|at| !at.starts_with('/') && !has_port(at)) {
            let (path, right) = (
                "files.clamd",
                "use a host and port, such as \"127.0.0.1:3310\", or the absolute path of a Unix socket",
            );
            errors.add(
                self.place_of(path),
                path,
                format!("`{clamd}` is not a valid clamd address"),
                right,
            );
        }
    }

    fn finish_archive(&self, errors: &mut InputErrors) {
        let archive = &self.config.archive;
        let keys = [
            ("archive.access_key", archive.s3.access_key.is_some()),
            ("archive.secret_key", archive.s3.secret_key.is_some()),
        ];
        for (path, _) in keys.iter().filter(|(_, given)| archive.is_bucket() && !given) {
            let hint = "this setting is required when `archive.url` names a bucket";
            errors.add(InputLocation::File, path, "missing", hint);
        }
        if !archive.is_bucket() && archive.url.as_ref().is_some_and(|url| !url.starts_with('/')) {
            let path = "archive.url";
            let hint = "use `s3://bucket/prefix` or the absolute path of a directory";
            errors.add(self.place_of(path), path, "not a bucket or a directory", hint);
        }
    }

    /// Checks the `url` of a section, and that a bucket has credentials.
    fn check_store(&self, section: &str, url: &str, s3: &S3Options, errors: &mut InputErrors) {
        let path = format!("{section}.url");
        if url.starts_with(S3_SCHEME) {
            let keys = [
                ("access_key", s3.access_key.is_some()),
                ("secret_key", s3.secret_key.is_some()),
            ];
            for (key, _) in keys.iter().filter(|(_, given)| !given) {
                let hint = format!("this setting is required when `{path}` names a bucket");
                errors.add(
                    InputLocation::File,
                    format!("{section}.{key}").as_str(),
                    "missing",
                    hint.as_str(),
                );
            }
        } else if !url.starts_with('/') {
            let hint = "use `s3://bucket/prefix` or the absolute path of a directory";
            errors.add(self.place_of(&path), path.as_str(), "not a bucket or a directory", hint);
        }
    }

    fn finish_log_archive(&self, errors: &mut InputErrors) {
        let settings = &self.config.log_archive;
        let Some(url) = &settings.url else { return };
        self.check_store("log_archive", url, &settings.s3, errors);
        if (settings.backup_key.as_ref()).is_some_and(|key| key.0.len() < BACKUP_KEY_MIN_BYTES) {
            let path = "log_archive.backup_key";
            let hint = "use at least 32 random bytes, such as the output of `openssl rand -hex 32`";
            errors.add(self.place_of(path), path, "too short", hint);
        }
        // A compaction waits a sixteenth of the deadline for the archive, which must be several intervals.
        if (1..settings.interval_s * 64).contains(&self.config.cluster.erasure_deadline_s) {
            let path = "log_archive.interval_s";
            let hint =
                "use at most 1/64 of `cluster.erasure_deadline_s`, or entries are purged before they are archived";
            errors.add(self.place_of(path), path, "too long", hint);
        }
    }

    fn finish_search(&self, errors: &mut InputErrors) {
        let (missing, given) = match (&self.config.search.username, &self.config.search.password) {
            (Some(_), None) => ("search.password", "search.username"),
            (None, Some(_)) => ("search.username", "search.password"),
            _ => return,
        };
        let hint = format!("it is required if `{given}` is set");
        errors.add(self.place_of(given), missing, "missing", hint);
    }

    fn finish_embeddings(&self, errors: &mut InputErrors) {
        let settings = &self.config.embeddings;
        let (missing, given) = match (&settings.model, &settings.url, &settings.api_key) {
            (None, Some(_), _) => ("embeddings.model", "embeddings.url"),
            (_, None, Some(_)) => ("embeddings.url", "embeddings.api_key"),
            _ => return,
        };
        let hint = format!("it is required if `{given}` is set");
        errors.add(self.place_of(given), missing, "missing", hint);
    }

    fn finish_mail(&self, errors: &mut InputErrors) {
        let mail = &self.config.mail;
        let required = [
            (
                "mail.from",
                mail.from.is_some(),
                "mail.smtp_url",
                mail.smtp_url.is_some(),
            ),
            (
                "mail.username",
                mail.username.is_some(),
                "mail.password",
                mail.password.is_some(),
            ),
            (
                "mail.password",
                mail.password.is_some(),
                "mail.username",
                mail.username.is_some(),
            ),
        ];
        for (path, is_set, other, is_other_set) in required {
            if is_other_set && !is_set {
                let hint = format!("this setting is required when `{other}` is set");
                errors.add(InputLocation::File, path, "missing", hint);
            }
        }
        // The URL is not redacted in output, so it must not contain credentials.
        let is_valid = |url: &str| (url.starts_with("smtp://") || url.starts_with("smtps://")) && !url.contains('@');
        if mail.smtp_url.as_deref().is_some_and(|url| !is_valid(url)) {
            let path = "mail.smtp_url";
            let hint = "use a URL without credentials, such as \"smtps://mail.example\"";
            errors.add(self.place_of(path), path, "not a valid SMTP URL", hint);
        }
    }

    fn finish_tls(&mut self, errors: &mut InputErrors) {
        let tls = self.tls.clone();
        let files = [
            ("ca_file", &tls.authority),
            ("cert_file", &tls.certificate),
            ("key_file", &tls.key),
        ];
        let any = files.iter().any(|(_, file)| file.is_some());
        if tls.insecure_plaintext {
            if any {
                errors.add(
                    self.place_of("tls.insecure_plaintext"),
                    "tls.insecure_plaintext",
                    "plaintext mode conflicts with the configured TLS files",
                    "remove either this setting or the TLS file settings",
                );
            }
            return;
        }
        for (key, _) in files.iter().filter(|(_, file)| file.is_none()) {
            let right =
                "create the files with `kaiwa cluster certs`, or set `insecure_plaintext = true` to disable TLS";
            errors.add(InputLocation::File, &format!("tls.{key}"), "missing", right);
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

/// Validates a log filter, such as `info,gateway::websocket=debug`.
///
/// # Errors
/// Returns a message if the filter has invalid syntax or an unknown log level.
pub fn check_filter(filter: &str) -> Result<(), String> {
    const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];
    for part in filter.split(',').map(str::trim).filter(|part| !part.is_empty()) {
        // `EnvFilter` treats an unknown bare word as a module name, which would hide a misspelled level.
        let level = part.rsplit_once('=').map_or(part, |(_, level)| level);
        let lone_module = !part.contains('=') && part.contains("::");
        if !lone_module && !LEVELS.contains(&level.to_lowercase().as_str()) {
            return Err(format!(
                "{level:?} is not a log level (off, error, warn, info, debug, trace)"
            ));
        }
    }
    EnvFilter::try_new(filter)
        .map(|_| ())
        .map_err(|error| error.to_string())
}
