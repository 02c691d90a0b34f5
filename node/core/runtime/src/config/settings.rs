//! The table that declares every node setting, with its type, default and description.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use cluster::config::RaftTimeouts;
use cluster::transport::NodeId;
use policy::toml_input;

use super::kinds::{ADMIN_KEY_MIN_BYTES, Kind};
use super::{
    AuthSettings, ClusterSettings, FileSettings, LimitSettings, LogFormat, LogSettings, NodeConfig, NodeSettings,
    TracingSettings,
};
use crate::egress::Allowlist;

/// The declaration of one node setting.
pub struct Setting {
    /// The name of the TOML section that contains the setting.
    pub section: &'static str,
    /// The setting's key within its section.
    pub key: &'static str,
    /// The setting's value type, including the function that stores a parsed value.
    pub kind: Kind,
    /// The default value in TOML syntax, or an empty string if there is none.
    pub default: &'static str,
    /// Whether the setting is required.
    pub needed: bool,
    /// The description shown in the default configuration file and the configuration reference.
    pub doc: &'static str,
}

/// The full name of the setting that holds the secret keys for the admin API.
pub const ADMIN_KEYS: &str = "auth.admin_keys";

/// The full name of the setting that holds the operator's encryption keys.
pub const ENCRYPTION_KEYS: &str = "encryption.keys";

/// The full names of the settings that hold the current and the previous wrapping keys.
pub const WRAPPING_KEYS: [&str; 2] = ["encryption.wrapping_key", "encryption.previous_wrapping_keys"];

/// The sections of the configuration file as `(name, description)` pairs, in file order.
pub const SECTIONS: &[(&str, &str)] = &[
    ("cluster", "Replication settings, which must be the same on all nodes."),
    ("node", "This node's identity, storage and network addresses."),
    (
        "site",
        "A standby site for disaster recovery. Leave this section empty in a cluster without one.",
    ),
    (
        "tls",
        "Mutual TLS for connections between nodes. Create the files with `kaiwa cluster certs`.",
    ),
    (
        "auth",
        "API authentication. The keys that verify tenants' tokens are stored in the cluster, not in this file.",
    ),
    (
        "limits",
        "Limits on client connections and requests. Excess load is rejected and counted in metrics.",
    ),
    (
        "quotas",
        "Default quotas for tenants that have none of their own. These settings must be the same on all nodes.",
    ),
    ("encryption", "Encryption at rest. All nodes need the same keys."),
    (
        "abuse",
        "Budgets of anonymous visitors on this node. Each lists the limits per visitor, per client address and per \
         tenant. 0 means no limit.",
    ),
    (
        "files",
        "Storage and virus scanning of attachments. These settings must be the same on all nodes.",
    ),
    (
        "archive",
        "Long-term storage of closed conversations and reports. Either all nodes use the same bucket, or each uses a \
         directory.",
    ),
    (
        "analytics",
        "Continuous export of all tenants' facts as Parquet files. These settings must be the same on all nodes.",
    ),
    (
        "log_archive",
        "Continuous archiving of the Raft log, for point-in-time restore. These settings must be the same on all nodes.",
    ),
    (
        "egress",
        "Outbound requests to addresses that tenants configure. These settings must be the same on all nodes.",
    ),
    (
        "mail",
        "The mail server for invitations and password resets. Without one, administrators copy the links.",
    ),
    (
        "search",
        "The search engine, which is embedded unless OpenSearch is configured. These settings must be the same on all \
         nodes.",
    ),
    (
        "embeddings",
        "The embedding model, which lets article search and intent labels match by meaning. Use the same model on all \
         nodes.",
    ),
    ("log", "Log output. Logs never contain message bodies or tokens."),
    (
        "tracing",
        "OpenTelemetry tracing of message delivery, exported with OTLP over HTTP. Traces never contain message bodies.",
    ),
];

/// All node settings, in the order in which their sections list them.
pub const SETTINGS: &[Setting] = &[
    Setting {
        section: "cluster",
        key: "heartbeat_ms",
        kind: Kind::Integer(10, 10_000, |d, v| d.config.cluster.raft.heartbeat_ms = v),
        default: "100",
        needed: false,
        doc: "Interval between a Raft leader's heartbeats, in milliseconds. Use at least 1.5 times the longest round \
              trip between nodes.",
    },
    Setting {
        section: "cluster",
        key: "election_min_ms",
        kind: Kind::Integer(50, 60_000, |d, v| d.config.cluster.raft.election_min_ms = v),
        default: "300",
        needed: false,
        doc: "Minimum election timeout, in milliseconds. It must be at least twice `heartbeat_ms`.",
    },
    Setting {
        section: "cluster",
        key: "election_max_ms",
        kind: Kind::Integer(51, 120_000, |d, v| d.config.cluster.raft.election_max_ms = v),
        default: "400",
        needed: false,
        doc: "Maximum election timeout, in milliseconds. It must be greater than `election_min_ms`.",
    },
    Setting {
        section: "cluster",
        key: "snapshot_entries",
        kind: Kind::Integer(100, 100_000_000, |d, v| d.config.cluster.snapshot_entries = v),
        default: "20000",
        needed: false,
        doc: "Number of log entries between two snapshots of a shard.",
    },
    Setting {
        section: "cluster",
        key: "snapshot_log_bytes",
        kind: Kind::Integer(1 << 20, 1 << 40, |d, v| d.config.cluster.snapshot_log_bytes = v),
        default: "268435456",
        needed: false,
        doc: "Total size of the commands between two snapshots of a shard, in bytes. A snapshot is taken when this \
              limit or `snapshot_entries` is reached.",
    },
    Setting {
        section: "cluster",
        key: "retained_log_entries",
        kind: Kind::Integer(0, 100_000_000, |d, v| d.config.cluster.retained_log_entries = v),
        default: "5000",
        needed: false,
        doc: "Number of log entries retained before the second newest snapshot, so that a slightly lagging follower \
              does not need a snapshot.",
    },
    Setting {
        section: "cluster",
        key: "shard_count",
        kind: Kind::Integer(1, 1_024, |d, v| d.config.cluster.shard_count = v as u32),
        default: "4",
        needed: false,
        doc: "Number of tenant shards, excluding the metadata shard. It is read only when the cluster is initialized. \
              `kaiwa cluster init --shards` overrides it, and `kaiwa cluster shards` adds shards later.",
    },
    Setting {
        section: "cluster",
        key: "auto_upgrade_after_s",
        kind: Kind::Integer(0, 31_536_000, |d, v| d.config.cluster.auto_upgrade_after_s = v),
        default: "3600",
        needed: false,
        doc: "Seconds after which the cluster finalizes an upgrade automatically, counted from when all nodes run the \
              newer build. Until then, any node can be rolled back. 0: only `kaiwa cluster upgrade` finalizes it.",
    },
    Setting {
        section: "cluster",
        key: "consistency_check_interval_s",
        kind: Kind::Integer(0, 86_400, |d, v| d.config.cluster.consistency_check_interval_s = v),
        default: "600",
        needed: false,
        doc: "Seconds between comparisons of the full state of a shard's replicas. 0 disables them. Incremental \
              digests are always compared every second.",
    },
    Setting {
        section: "cluster",
        key: "erasure_deadline_s",
        kind: Kind::Integer(0, 31_536_000, |d, v| d.config.cluster.erasure_deadline_s = v),
        default: "86400",
        needed: false,
        doc: "Seconds within which erased data is removed from this node's log and snapshots. 0: \
              at the next regular compaction, which can take months on a quiet cluster.",
    },
    Setting {
        section: "cluster",
        key: "replace_after_s",
        kind: Kind::Integer(10, 31_536_000, |d, v| d.config.cluster.replace_after_s = v),
        default: "600",
        needed: false,
        doc: "Seconds for which a node must be unreachable before its replicas are recreated on other nodes. Applies \
              only if the number of replicas is limited with `kaiwa cluster replicas`.",
    },
    Setting {
        section: "node",
        key: "id",
        kind: Kind::Integer(1, i64::MAX as u64, |d, v| d.config.node.id = NodeId(v)),
        default: "",
        needed: true,
        doc: "ID of this node. It must be unique in the cluster. Never reuse the ID of a lost node.",
    },
    Setting {
        section: "node",
        key: "data_dir",
        kind: Kind::Path(|d, v| d.config.node.data_dir = v),
        default: "",
        needed: true,
        doc: "Directory for Raft logs, snapshots and the key-value store. It must not be shared with another node.",
    },
    Setting {
        section: "node",
        key: "cluster_listen",
        kind: Kind::Listen(|d, v| d.config.node.cluster_listen = v),
        default: "\"127.0.0.1:7000\"",
        needed: false,
        doc: "Address on which this node accepts connections from other nodes.",
    },
    Setting {
        section: "node",
        key: "cluster_advertise",
        kind: Kind::Advertise(|d, v| d.cluster_advertise = Some(v)),
        default: "",
        needed: false,
        doc: "Address that other nodes use to connect to this node. Defaults to `cluster_listen`. A host name is \
              resolved on each connection attempt. If the address changes, the node announces it to the cluster.",
    },
    Setting {
        section: "node",
        key: "zone",
        kind: Kind::Text(|d, v| d.config.node.zone = v),
        default: "",
        needed: false,
        doc: "Failure domain of this node, such as a data center or rack. If the number of replicas is limited with \
              `kaiwa cluster replicas`, each shard's replicas are spread across zones.",
    },
    Setting {
        section: "node",
        key: "non_voting",
        kind: Kind::Flag(|d, v| d.config.node.non_voting = v),
        default: "false",
        needed: false,
        doc: "Makes the node replicate every shard and serve clients without voting or leading. It cannot be changed \
              after the node has joined.",
    },
    Setting {
        section: "node",
        key: "cluster_peers",
        kind: Kind::Peers(|d, v| d.config.node.cluster_peers = v),
        default: "[]",
        needed: false,
        doc: "Additional addresses at which to look for other nodes. Needed only temporarily, to recover a cluster \
              that was created without host names after all of its IP addresses changed at once.",
    },
    Setting {
        section: "node",
        key: "api_listen",
        kind: Kind::Listen(|d, v| d.config.node.api_listen = v),
        default: "\"127.0.0.1:8000\"",
        needed: false,
        doc: "Address on which this node serves the REST API, WebSockets and web pages.",
    },
    Setting {
        section: "node",
        key: "api_advertise",
        kind: Kind::Url(|d, v| d.api_advertise = Some(v)),
        default: "",
        needed: false,
        doc: "Public URL of this node's API, which is announced to clients and other nodes. Defaults to `api_listen`, \
              prefixed with `http://` or, if HTTPS is enabled, `https://`.",
    },
    Setting {
        section: "node",
        key: "api_tls_cert_file",
        kind: Kind::Path(|d, v| d.api_https.0 = Some(v)),
        default: "",
        needed: false,
        doc: "Certificate chain (PEM) that enables HTTPS on `api_listen`. Not needed behind a proxy that terminates \
              TLS. Reloaded on SIGHUP.",
    },
    Setting {
        section: "node",
        key: "api_tls_key_file",
        kind: Kind::Path(|d, v| d.api_https.1 = Some(v)),
        default: "",
        needed: false,
        doc: "Private key (PEM) of `api_tls_cert_file`.",
    },
    Setting {
        section: "node",
        key: "trusted_proxies",
        kind: Kind::Networks(|d, v| d.config.node.trusted_proxies = v),
        default: "[]",
        needed: false,
        doc: "Reverse proxies in front of `api_listen`. For WebSockets from these addresses only, \
              `limits.connections_per_address` applies to the client address in `X-Forwarded-For`.",
    },
    Setting {
        section: "node",
        key: "lmtp_listen",
        kind: Kind::Listen(|d, v| d.config.node.lmtp_listen = Some(v)),
        default: "",
        needed: false,
        doc: "Address on which this node accepts email for tenants' mailboxes over LMTP. Disabled if not set. LMTP \
              has no authentication, so allow access only from your mail servers.",
    },
    Setting {
        section: "node",
        key: "admin_listen",
        kind: Kind::Listen(|d, v| d.config.node.admin_listen = v),
        default: "\"127.0.0.1:9000\"",
        needed: false,
        doc: "Address on which this node serves the admin API, `/metrics`, `/livez` and `/readyz`. Do not expose it \
              to public networks.",
    },
    Setting {
        section: "node",
        key: "admin_tls",
        kind: Kind::Flag(|d, v| d.config.node.admin_tls = v),
        default: "false",
        needed: false,
        doc: "Serves HTTPS instead of plain HTTP on `admin_listen`, with the certificate in `api_tls_cert_file`.",
    },
    Setting {
        section: "node",
        key: "drain_timeout_s",
        kind: Kind::Integer(0, 3_600, |d, v| d.config.node.drain_timeout_s = v),
        default: "20",
        needed: false,
        doc: "Maximum seconds that a stopping node spends transferring leadership and redirecting its clients.",
    },
    Setting {
        section: "node",
        key: "translations_dir",
        kind: Kind::Path(|d, v| d.config.node.translations_dir = Some(v)),
        default: "",
        needed: false,
        doc: "Directory of translations that add languages or correct the built-in ones. `kaiwa translations export` \
              creates one. It is read at startup and on each reload. Give all nodes the same files.",
    },
    Setting {
        section: "site",
        key: "name",
        kind: Kind::Text(|d, v| d.config.site.name = Some(v)),
        default: "",
        needed: false,
        doc: "Name of this node's site. Only the nodes of the active site vote. Either all nodes have a site, or none.",
    },
    Setting {
        section: "site",
        key: "witness_id",
        kind: Kind::Integer(1, i64::MAX as u64, |d, v| d.config.site.witness_id = Some(NodeId(v))),
        default: "",
        needed: false,
        doc: "The `node.id` of the witness, which runs `kaiwa witness` at a third site. It must be the same on all nodes.",
    },
    Setting {
        section: "site",
        key: "witness_address",
        kind: Kind::Advertise(|d, v| d.config.site.witness_address = Some(v)),
        default: "",
        needed: false,
        doc: "Address at which this node reaches the witness.",
    },
    Setting {
        section: "site",
        key: "lease_s",
        kind: Kind::Integer(1, 300, |d, v| d.config.site.lease_s = v),
        default: "10",
        needed: false,
        doc: "Seconds for which this node keeps serving while it reaches neither the witness nor the other site. A \
              promotion waits 10% longer. Applies only with a witness, and must be the same on all nodes.",
    },
    Setting {
        section: "tls",
        key: "ca_file",
        kind: Kind::Path(|d, v| d.tls.authority = Some(v)),
        default: "",
        needed: false,
        doc: "Certificate (PEM) of the cluster's certificate authority.",
    },
    Setting {
        section: "tls",
        key: "cert_file",
        kind: Kind::Path(|d, v| d.tls.certificate = Some(v)),
        default: "",
        needed: false,
        doc: "This node's certificate (PEM), issued for the name `node-<id>`.",
    },
    Setting {
        section: "tls",
        key: "key_file",
        kind: Kind::Path(|d, v| d.tls.key = Some(v)),
        default: "",
        needed: false,
        doc: "Private key (PEM) of `cert_file`.",
    },
    Setting {
        section: "tls",
        key: "insecure_plaintext",
        kind: Kind::Flag(|d, v| d.tls.insecure_plaintext = v),
        default: "false",
        needed: false,
        doc: "Disables TLS between nodes. Anyone who can reach the port can then read and forge cluster traffic. Use \
              it only on a loopback interface.",
    },
    Setting {
        section: "auth",
        key: "admin_keys",
        kind: Kind::Keys(ADMIN_KEY_MIN_BYTES, |d, v| d.config.auth.admin_keys = v),
        default: "[]",
        needed: false,
        doc: "Keys for the admin API. Each has a `name` and a secret of at least 16 bytes in `key`, in the environment \
              variable `key_env` or in the file `key_file`. Without a key, the admin API rejects every request.",
    },
    Setting {
        section: "auth",
        key: "audience",
        kind: Kind::Text(|d, v| d.config.auth.audience = v),
        default: "\"kaiwa\"",
        needed: false,
        doc: "Value that every token must have in its `aud` claim.",
    },
    Setting {
        section: "auth",
        key: "issuers",
        kind: Kind::Texts(|d, v| d.config.auth.issuers = v),
        default: "[]",
        needed: false,
        doc: "Accepted values of a token's `iss` claim. If the list is empty, the claim is not checked.",
    },
    Setting {
        section: "auth",
        key: "leeway_s",
        kind: Kind::Integer(0, 300, |d, v| d.config.auth.leeway_s = v),
        default: "5",
        needed: false,
        doc: "Clock skew tolerated when checking a token's `exp` and `nbf` claims, in seconds.",
    },
    Setting {
        section: "auth",
        key: "public_url",
        kind: Kind::Url(|d, v| d.config.auth.public_url = v),
        default: "",
        needed: false,
        doc: "URL at which staff open kaiwa, such as that of the load balancer. Invitation links, single sign-on and \
              passkeys use it, and session cookies require HTTPS if it does. Set the same value on every node. \
              Defaults to `node.api_advertise`.",
    },
    Setting {
        section: "auth",
        key: "allowed_origins",
        kind: Kind::Texts(|d, v| d.config.auth.allowed_origins = v),
        default: "[]",
        needed: false,
        doc: "Web origins, such as `https://shop.example`, that may call the API (CORS) and open WebSockets. The \
              origins of the cluster's nodes are always allowed. `*` allows any origin.",
    },
    Setting {
        section: "limits",
        key: "connections",
        kind: Kind::Integer(1, 10_000_000, |d, v| d.config.limits.connections = v),
        default: "100000",
        needed: false,
        doc: "Maximum number of HTTP and WebSocket connections to this node. The system's open file limit may lower \
              it. At the limit, a new connection evicts the one that has been idle the longest.",
    },
    Setting {
        section: "limits",
        key: "connections_per_address",
        kind: Kind::Integer(0, 10_000_000, |d, v| d.config.limits.connections_per_address = v),
        default: "10000",
        needed: false,
        doc: "Maximum number of client connections from one IP address or IPv6 /64 network. 0 disables this limit. A \
              reverse proxy counts as one address unless it is listed in `node.trusted_proxies`.",
    },
    Setting {
        section: "limits",
        key: "admin_connections",
        kind: Kind::Integer(1, 1_000_000, |d, v| d.config.limits.admin_connections = v),
        default: "1000",
        needed: false,
        doc: "Maximum number of connections to `admin_listen`, capped at one sixteenth of the system's open file \
              limit. They are counted separately, so the admin API stays reachable when `connections` is exhausted.",
    },
    Setting {
        section: "limits",
        key: "connections_per_principal",
        kind: Kind::Integer(1, 10_000, |d, v| d.config.limits.connections_per_principal = v),
        default: "16",
        needed: false,
        doc: "Maximum number of WebSocket connections to this node per customer or agent.",
    },
    Setting {
        section: "limits",
        key: "rate_per_principal",
        kind: Kind::Integer(1, 1_000_000, |d, v| d.config.limits.rate_per_principal = v),
        default: "50",
        needed: false,
        doc: "Rate limit for each customer or agent, in requests and commands per second.",
    },
    Setting {
        section: "limits",
        key: "burst_per_principal",
        kind: Kind::Integer(1, 1_000_000, |d, v| d.config.limits.burst_per_principal = v),
        default: "200",
        needed: false,
        doc: "Number of requests and commands that one customer or agent may send in a burst.",
    },
    Setting {
        section: "limits",
        key: "handshake_timeout_ms",
        kind: Kind::Integer(100, 600_000, |d, v| d.config.limits.handshake_timeout_ms = v),
        default: "10000",
        needed: false,
        doc: "Timeout in milliseconds for a request's headers, counted from connection setup or the first byte, and for a \
              WebSocket's hello.",
    },
    Setting {
        section: "limits",
        key: "idle_timeout_ms",
        kind: Kind::Integer(1_000, 3_600_000, |d, v| d.config.limits.idle_timeout_ms = v),
        default: "60000",
        needed: false,
        doc: "Milliseconds after which a WebSocket that sends nothing, not even a pong, is closed. Pings are sent \
              after a third of this time. For web pages that answer `ping`, the timeout is at most 12 s. An idle HTTP connection stays \
              open 15 s longer, so that a proxy in front closes it first.",
    },
    Setting {
        section: "limits",
        key: "write_timeout_ms",
        kind: Kind::Integer(100, 600_000, |d, v| d.config.limits.write_timeout_ms = v),
        default: "10000",
        needed: false,
        doc: "Timeout in milliseconds for one write to a client's socket. A client that exceeds it is disconnected as \
              a slow consumer.",
    },
    Setting {
        section: "limits",
        key: "max_buffered_socket_bytes",
        kind: Kind::Integer(65_536, 1_073_741_824, |d, v| {
            d.config.limits.max_buffered_socket_bytes = v
        }),
        default: "1048576",
        needed: false,
        doc: "Maximum bytes buffered for one WebSocket, not counting replayed history, and never less than one frame \
              (1 MiB). A client that exceeds it is disconnected as a slow consumer and resumes from its cursor.",
    },
    Setting {
        section: "limits",
        key: "max_buffered_response_bytes",
        kind: Kind::Integer(1_048_576, 1_099_511_627_776, |d, v| {
            d.config.limits.max_buffered_response_bytes = v
        }),
        default: "67108864",
        needed: false,
        doc: "Maximum bytes of HTTP responses buffered for all clients together. Beyond it, the oldest responses are \
              dropped and their connections closed.",
    },
    Setting {
        section: "quotas",
        key: "agents",
        kind: Kind::Integer(0, i64::MAX as u64, |d, v| d.config.quotas.agents = Some(v)),
        default: "",
        needed: false,
        doc: "Maximum number of agents per tenant. No quota if not set.",
    },
    Setting {
        section: "quotas",
        key: "open_conversations",
        kind: Kind::Integer(0, i64::MAX as u64, |d, v| d.config.quotas.open_conversations = Some(v)),
        default: "",
        needed: false,
        doc: "Maximum number of open conversations per tenant. No quota if not set.",
    },
    Setting {
        section: "quotas",
        key: "file_bytes",
        kind: Kind::Integer(0, i64::MAX as u64, |d, v| d.config.quotas.file_bytes = Some(v)),
        default: "",
        needed: false,
        doc: "Maximum number of bytes of files per tenant. No quota if not set.",
    },
    Setting {
        section: "quotas",
        key: "resources",
        kind: Kind::Integer(0, i64::MAX as u64, |d, v| d.config.quotas.resources = Some(v)),
        default: "",
        needed: false,
        doc: "Maximum number of configuration resources per tenant. No quota if not set.",
    },
    Setting {
        section: "quotas",
        key: "api_keys",
        kind: Kind::Integer(0, i64::MAX as u64, |d, v| d.config.quotas.api_keys = Some(v)),
        default: "",
        needed: false,
        doc: "Maximum number of API keys per tenant. No quota if not set.",
    },
    Setting {
        section: "quotas",
        key: "requests_per_second",
        kind: Kind::Integer(1, i64::MAX as u64, |d, v| d.config.quotas.requests_per_second = Some(v)),
        default: "",
        needed: false,
        doc: "Maximum number of requests and WebSocket commands per second from one tenant to this node. No quota if not set.",
    },
    Setting {
        section: "quotas",
        key: "erased_contacts",
        kind: Kind::Integer(0, i64::MAX as u64, |d, v| d.config.erased_contacts_max = v),
        default: "100000",
        needed: false,
        doc: "Number of erased customer IDs per tenant at which its retention policy stops erasing contacts. Each uses \
              about 2.8 kB of memory on every replica, permanently. Erasures on request count, but are never refused.",
    },
    Setting {
        section: "encryption",
        key: "keys",
        kind: Kind::Keys(32, |d, v| d.config.encryption_keys = v),
        default: "[]",
        needed: false,
        doc: "Keys that protect tenants' secrets. Each has a `name` and a random secret of at least 32 bytes in `key`, \
              in the environment variable `key_env` or in the file `key_file`. The first key encrypts, and all keys \
              decrypt. Without a key, anyone who can read the data directory or a backup can read the secrets. \
              Reloaded on SIGHUP.",
    },
    Setting {
        section: "encryption",
        key: "wrapping_key",
        kind: Kind::Source(|d, v| d.config.wrapping_keys.set(Some(v), d.config.wrapping_keys.previous())),
        default: "",
        needed: false,
        doc: "The key that protects the data directory and backups: a file that holds 32 random bytes as base64, a \
              command that prints them, or a key in the Transit engine of OpenBao or Vault, with an optional \
              `ca_file`. Setting it encrypts the data directory at the next start, which then always needs a \
              wrapping key. A change is applied on SIGHUP.",
    },
    Setting {
        section: "encryption",
        key: "previous_wrapping_keys",
        kind: Kind::Sources(|d, v| d.config.wrapping_keys.set(d.config.wrapping_keys.current(), v)),
        default: "[]",
        needed: false,
        doc: "Wrapping keys that only decrypt, for a rotation or for older backups. Reloaded on SIGHUP.",
    },
    Setting {
        section: "abuse",
        key: "exempt",
        kind: Kind::Networks(|d, v| d.config.abuse.exempt = v),
        default: "[]",
        needed: false,
        doc: "Client addresses to which no budget applies, such as load generators.",
    },
    Setting {
        section: "abuse",
        key: "schedule_max_days",
        kind: Kind::Integer(0, 366, |d, v| d.config.abuse.schedule_max_days = v),
        default: "7",
        needed: false,
        doc: "How many days ahead a visitor may schedule a conversation. 0 disables this limit.",
    },
    Setting {
        section: "abuse",
        key: "connections",
        kind: Kind::Allowance(|d, v| d.config.abuse.connections = v),
        default: "[16, 500, 20000]",
        needed: false,
        doc: "Open WebSocket connections. The visitors of all tenants can use half of `limits.connections`.",
    },
    Setting {
        section: "abuse",
        key: "requests_per_minute",
        kind: Kind::Allowance(|d, v| d.config.abuse.requests_per_minute = v),
        default: "[600, 1200, 60000]",
        needed: false,
        doc: "REST requests and WebSocket frames per minute. At most a twelfth of them can be sent at once.",
    },
    Setting {
        section: "abuse",
        key: "tokens_per_hour",
        kind: Kind::Allowance(|d, v| d.config.abuse.tokens_per_hour = v),
        default: "[0, 300, 30000]",
        needed: false,
        doc: "Tokens for new visitors per hour.",
    },
    Setting {
        section: "abuse",
        key: "conversations_per_hour",
        kind: Kind::Allowance(|d, v| d.config.abuse.conversations_per_hour = v),
        default: "[20, 120, 12000]",
        needed: false,
        doc: "Conversations started per hour.",
    },
    Setting {
        section: "abuse",
        key: "scheduled_per_hour",
        kind: Kind::Allowance(|d, v| d.config.abuse.scheduled_per_hour = v),
        default: "[5, 20, 1000]",
        needed: false,
        doc: "Conversations scheduled for later per hour.",
    },
    Setting {
        section: "abuse",
        key: "callbacks_per_hour",
        kind: Kind::Allowance(|d, v| d.config.abuse.callbacks_per_hour = v),
        default: "[3, 20, 1000]",
        needed: false,
        doc: "Callback requests per hour.",
    },
    Setting {
        section: "abuse",
        key: "messages_per_minute",
        kind: Kind::Allowance(|d, v| d.config.abuse.messages_per_minute = v),
        default: "[120, 1200, 30000]",
        needed: false,
        doc: "Messages and other changes to conversations per minute.",
    },
    Setting {
        section: "abuse",
        key: "message_kib_per_hour",
        kind: Kind::Allowance(|d, v| d.config.abuse.message_kib_per_hour = v),
        default: "[2048, 16384, 1048576]",
        needed: false,
        doc: "KiB of message text per hour.",
    },
    Setting {
        section: "abuse",
        key: "attribute_kib_per_hour",
        kind: Kind::Allowance(|d, v| d.config.abuse.attribute_kib_per_hour = v),
        default: "[256, 2048, 131072]",
        needed: false,
        doc: "KiB of conversation attributes per hour.",
    },
    Setting {
        section: "abuse",
        key: "uploads_per_hour",
        kind: Kind::Allowance(|d, v| d.config.abuse.uploads_per_hour = v),
        default: "[60, 300, 20000]",
        needed: false,
        doc: "Uploads started per hour.",
    },
    Setting {
        section: "abuse",
        key: "upload_kib_per_day",
        kind: Kind::Allowance(|d, v| d.config.abuse.upload_kib_per_day = v),
        default: "[102400, 512000, 16777216]",
        needed: false,
        doc: "KiB of uploads per day.",
    },
    Setting {
        section: "abuse",
        key: "searches_per_minute",
        kind: Kind::Allowance(|d, v| d.config.abuse.searches_per_minute = v),
        default: "[60, 600, 12000]",
        needed: false,
        doc: "Article searches per minute.",
    },
    Setting {
        section: "abuse",
        key: "feedback_per_hour",
        kind: Kind::Allowance(|d, v| d.config.abuse.feedback_per_hour = v),
        default: "[30, 300, 20000]",
        needed: false,
        doc: "Article votes, ratings, survey responses and orders per hour.",
    },
    Setting {
        section: "abuse",
        key: "model_calls_per_hour",
        kind: Kind::Allowance(|d, v| d.config.abuse.model_calls_per_hour = v),
        default: "[20, 60, 6000]",
        needed: false,
        doc: "Language model calls for first messages per hour.",
    },
    Setting {
        section: "abuse",
        key: "auth_failures_per_minute",
        kind: Kind::Allowance(|d, v| d.config.abuse.auth_failures_per_minute = v),
        default: "[0, 120, 0]",
        needed: false,
        doc: "Invalid tokens and keys per minute.",
    },
    Setting {
        section: "files",
        key: "bucket",
        kind: Kind::Text(|d, v| d.config.files.bucket = Some(v)),
        default: "",
        needed: false,
        doc: "Bucket of an S3-compatible object store for attachments, as `bucket` or `bucket/prefix`. If not set, \
              attachments are stored in the cluster.",
    },
    Setting {
        section: "files",
        key: "endpoint_url",
        kind: Kind::Url(|d, v| d.config.files.endpoint_url = Some(v)),
        default: "",
        needed: false,
        doc: "Endpoint of the object store. Defaults to Amazon S3 in `region`.",
    },
    Setting {
        section: "files",
        key: "region",
        kind: Kind::Text(|d, v| d.config.files.region = v),
        default: "\"us-east-1\"",
        needed: false,
        doc: "Region of the object store. Most self-hosted stores accept any value.",
    },
    Setting {
        section: "files",
        key: "access_key",
        kind: Kind::Text(|d, v| d.config.files.access_key = Some(v)),
        default: "",
        needed: false,
        doc: "Access key ID for the object store. It needs permission to read, write and delete the bucket's objects.",
    },
    Setting {
        section: "files",
        key: "secret_key",
        kind: Kind::Secret(|d, v| d.config.files.secret_key = Some(v)),
        default: "",
        needed: false,
        doc: "Secret access key that belongs to `access_key`. It is redacted in all output.",
    },
    Setting {
        section: "files",
        key: "clamd",
        kind: Kind::Text(|d, v| d.config.files.clamd = Some(v)),
        default: "",
        needed: false,
        doc: "Address of the ClamAV daemon that scans attachments for viruses, as `host:port` or the path of a Unix \
              socket. Its `StreamMaxLength` must be at least 64 MiB. If not set, attachments are not scanned.",
    },
    Setting {
        section: "files",
        key: "clamd_fail_open",
        kind: Kind::Flag(|d, v| d.config.files.clamd_fail_open = v),
        default: "false",
        needed: false,
        doc: "Accept files without a scan while clamd is unavailable. Otherwise they are rejected (`scanner_unavailable`).",
    },
    Setting {
        section: "archive",
        key: "url",
        kind: Kind::Text(|d, v| d.config.archive.url = Some(v)),
        default: "",
        needed: false,
        doc: "Location of the archive: `s3://bucket/prefix`, which all nodes share, or the \
              absolute path of a directory that belongs to this node. Defaults to `archive` in `node.data_dir`.",
    },
    Setting {
        section: "archive",
        key: "endpoint_url",
        kind: Kind::Url(|d, v| d.config.archive.s3.endpoint_url = Some(v)),
        default: "",
        needed: false,
        doc: "Endpoint of the object store. Defaults to Amazon S3 in `region`.",
    },
    Setting {
        section: "archive",
        key: "region",
        kind: Kind::Text(|d, v| d.config.archive.s3.region = v),
        default: "\"us-east-1\"",
        needed: false,
        doc: "Region of the object store. Most self-hosted stores accept any value.",
    },
    Setting {
        section: "archive",
        key: "access_key",
        kind: Kind::Text(|d, v| d.config.archive.s3.access_key = Some(v)),
        default: "",
        needed: false,
        doc: "Access key ID for the object store. It needs permission to list, read, write and delete objects.",
    },
    Setting {
        section: "archive",
        key: "secret_key",
        kind: Kind::Secret(|d, v| d.config.archive.s3.secret_key = Some(v)),
        default: "",
        needed: false,
        doc: "Secret access key that belongs to `access_key`. It is redacted in all output.",
    },
    Setting {
        section: "archive",
        key: "cache_bytes",
        kind: Kind::Integer(1_048_576, 1_099_511_627_776, |d, v| d.config.archive.cache_bytes = v),
        default: "67108864",
        needed: false,
        doc: "Maximum bytes of memory in which this node caches what it reads from the archive.",
    },
    Setting {
        section: "archive",
        key: "seal_after_s",
        kind: Kind::Integer(1, 604_800, |d, v| d.config.archive.seal_after_s = v),
        default: "3600",
        needed: false,
        doc: "Seconds after which closed conversations are sealed into a segment of the archive.",
    },
    Setting {
        section: "archive",
        key: "seal_bytes",
        kind: Kind::Integer(1_024, 1_073_741_824, |d, v| d.config.archive.seal_bytes = v),
        default: "16777216",
        needed: false,
        doc: "Bytes of closed conversations at which a segment is sealed before `seal_after_s` has passed. A larger \
              value means fewer objects, but a larger key-value store on every replica.",
    },
    Setting {
        section: "archive",
        key: "scrub_interval_s",
        kind: Kind::Integer(0, 31_536_000, |d, v| d.config.archive.scrub_interval_s = v),
        default: "604800",
        needed: false,
        doc: "Seconds between verifications of each archive object against its checksum. 0 disables them.",
    },
    Setting {
        section: "analytics",
        key: "url",
        kind: Kind::Text(|d, v| d.config.analytics.url = Some(v)),
        default: "",
        needed: false,
        doc: "Destination of the export: `s3://bucket/prefix`, or the absolute path of a directory that all nodes \
              share. Without it, files are exported only on request.",
    },
    Setting {
        section: "analytics",
        key: "endpoint_url",
        kind: Kind::Url(|d, v| d.config.analytics.s3.endpoint_url = Some(v)),
        default: "",
        needed: false,
        doc: "Endpoint of the object store. Defaults to Amazon S3 in `region`.",
    },
    Setting {
        section: "analytics",
        key: "region",
        kind: Kind::Text(|d, v| d.config.analytics.s3.region = v),
        default: "\"us-east-1\"",
        needed: false,
        doc: "Region of the object store. Most self-hosted stores accept any value.",
    },
    Setting {
        section: "analytics",
        key: "access_key",
        kind: Kind::Text(|d, v| d.config.analytics.s3.access_key = Some(v)),
        default: "",
        needed: false,
        doc: "Access key ID for the object store. It needs permission to list, read, write and delete objects.",
    },
    Setting {
        section: "analytics",
        key: "secret_key",
        kind: Kind::Secret(|d, v| d.config.analytics.s3.secret_key = Some(v)),
        default: "",
        needed: false,
        doc: "Secret access key that belongs to `access_key`. It is redacted in all output.",
    },
    Setting {
        section: "analytics",
        key: "interval_s",
        kind: Kind::Integer(1, 86_400, |d, v| d.config.analytics.interval_s = v),
        default: "3600",
        needed: false,
        doc: "Seconds between updates of a tenant's export. Each update rewrites the files of the days that changed.",
    },
    Setting {
        section: "log_archive",
        key: "url",
        kind: Kind::Text(|d, v| d.config.log_archive.url = Some(v)),
        default: "",
        needed: false,
        doc: "The location of the backups: `s3://bucket/prefix`, or the absolute path of a directory that all nodes \
              share. Without it, the log is not archived.",
    },
    Setting {
        section: "log_archive",
        key: "endpoint_url",
        kind: Kind::Url(|d, v| d.config.log_archive.s3.endpoint_url = Some(v)),
        default: "",
        needed: false,
        doc: "Endpoint of the object store. Defaults to Amazon S3 in `region`.",
    },
    Setting {
        section: "log_archive",
        key: "region",
        kind: Kind::Text(|d, v| d.config.log_archive.s3.region = v),
        default: "\"us-east-1\"",
        needed: false,
        doc: "Region of the object store. Most self-hosted stores accept any value.",
    },
    Setting {
        section: "log_archive",
        key: "access_key",
        kind: Kind::Text(|d, v| d.config.log_archive.s3.access_key = Some(v)),
        default: "",
        needed: false,
        doc: "Access key ID for the object store. It needs permission to list, read and write objects.",
    },
    Setting {
        section: "log_archive",
        key: "secret_key",
        kind: Kind::Secret(|d, v| d.config.log_archive.s3.secret_key = Some(v)),
        default: "",
        needed: false,
        doc: "Secret access key that belongs to `access_key`. It is redacted in all output.",
    },
    Setting {
        section: "log_archive",
        key: "backup_key",
        kind: Kind::Secret(|d, v| d.config.log_archive.backup_key = Some(v)),
        default: "",
        needed: false,
        doc: "The value of `KAIWA_BACKUP_KEY` that encrypts the backups. Without it or a wrapping key, the archived log is not encrypted.",
    },
    Setting {
        section: "log_archive",
        key: "interval_s",
        kind: Kind::Integer(1, 300, |d, v| d.config.log_archive.interval_s = v),
        default: "10",
        needed: false,
        doc: "Seconds between uploads of a shard's new entries. The loss of all nodes loses about this much.",
    },
    Setting {
        section: "log_archive",
        key: "hold_bytes",
        kind: Kind::Integer(1, 1 << 40, |d, v| d.config.log_archive.hold_bytes = v),
        default: "2147483648",
        needed: false,
        doc: "Size up to which a shard's log grows while the location is unavailable. Beyond it, entries are purged and \
              the archived log has a gap.",
    },
    Setting {
        section: "egress",
        key: "allow",
        kind: Kind::Destinations(|d, v| d.config.egress = v),
        default: "[]",
        needed: false,
        doc: "Networks and host names that webhooks, integrations, bots, models and mail servers may use although \
              they are not public. Every tenant can reach every port of what is listed. Reloaded on SIGHUP.",
    },
    Setting {
        section: "mail",
        key: "smtp_url",
        kind: Kind::Text(|d, v| d.config.mail.smtp_url = Some(v)),
        default: "",
        needed: false,
        doc: "URL of the mail server: `smtps://HOST` for TLS, `smtp://HOST?tls=required` for STARTTLS, or \
              `smtp://HOST` for an unencrypted local relay. A port is optional. If not set, no account email is sent.",
    },
    Setting {
        section: "mail",
        key: "from",
        kind: Kind::Text(|d, v| d.config.mail.from = Some(v)),
        default: "",
        needed: false,
        doc: "Sender of account email, such as `kaiwa <no-reply@chat.example>`. Required if `smtp_url` is set.",
    },
    Setting {
        section: "mail",
        key: "username",
        kind: Kind::Text(|d, v| d.config.mail.username = Some(v)),
        default: "",
        needed: false,
        doc: "User name for SMTP authentication.",
    },
    Setting {
        section: "mail",
        key: "password",
        kind: Kind::Secret(|d, v| d.config.mail.password = Some(v)),
        default: "",
        needed: false,
        doc: "Password that belongs to `username`. Prefer its environment variable. It is redacted in all output.",
    },
    Setting {
        section: "search",
        key: "opensearch_url",
        kind: Kind::Url(|d, v| d.config.search.opensearch_url = Some(v)),
        default: "",
        needed: false,
        doc: "URL of an OpenSearch cluster. If not set, each node keeps its own index in `search/` in its data \
              directory.",
    },
    Setting {
        section: "search",
        key: "username",
        kind: Kind::Text(|d, v| d.config.search.username = Some(v)),
        default: "",
        needed: false,
        doc: "User name for HTTP basic authentication with OpenSearch.",
    },
    Setting {
        section: "search",
        key: "password",
        kind: Kind::Secret(|d, v| d.config.search.password = Some(v)),
        default: "",
        needed: false,
        doc: "Password that belongs to `username`. Prefer its environment variable. It is redacted in all output.",
    },
    Setting {
        section: "search",
        key: "ca_file",
        kind: Kind::Path(|d, v| d.config.search.ca_file = Some(v)),
        default: "",
        needed: false,
        doc: "Certificates (PEM) of the authorities to trust for OpenSearch, instead of those of the system.",
    },
    Setting {
        section: "search",
        key: "timeout_ms",
        kind: Kind::Integer(100, 600_000, |d, v| d.config.search.timeout_ms = v),
        default: "10000",
        needed: false,
        doc: "Timeout in milliseconds for a search or a write to OpenSearch.",
    },
    Setting {
        section: "search",
        key: "shards",
        kind: Kind::Integer(1, 1_024, |d, v| d.config.search.shards = v),
        default: "1",
        needed: false,
        doc: "Number of primary shards of each tenant's OpenSearch index. A change takes effect when the index is \
              rebuilt.",
    },
    Setting {
        section: "embeddings",
        key: "model",
        kind: Kind::Text(|d, v| d.config.embeddings.model = Some(v)),
        default: "",
        needed: false,
        doc: "A Hugging Face repository such as `sentence-transformers/all-MiniLM-L6-v2`, a directory that starts \
              with `/` or `.`, or the name of a model at `url`. If not set, search matches keywords only.",
    },
    Setting {
        section: "embeddings",
        key: "download_dir",
        kind: Kind::Path(|d, v| d.config.embeddings.download_dir = Some(v)),
        default: "",
        needed: false,
        doc: "Directory for downloaded models. Nodes can share it. Defaults to `models/` in the data directory.",
    },
    Setting {
        section: "embeddings",
        key: "threads",
        kind: Kind::Integer(1, 64, |d, v| d.config.embeddings.threads = v),
        default: "1",
        needed: false,
        doc: "Number of low-priority threads that run the model and rank articles.",
    },
    Setting {
        section: "embeddings",
        key: "url",
        kind: Kind::Url(|d, v| d.config.embeddings.url = Some(v)),
        default: "",
        needed: false,
        doc: "Base URL of an OpenAI-compatible API, without `/embeddings`. If not set, the model runs in the node.",
    },
    Setting {
        section: "embeddings",
        key: "api_key",
        kind: Kind::Secret(|d, v| d.config.embeddings.api_key = Some(v)),
        default: "",
        needed: false,
        doc: "API key that is sent to `url` as a bearer token.",
    },
    Setting {
        section: "embeddings",
        key: "timeout_ms",
        kind: Kind::Integer(100, 600_000, |d, v| d.config.embeddings.timeout_ms = v),
        default: "3000",
        needed: false,
        doc: "How long a search waits for the model, in milliseconds, before it falls back to keywords.",
    },
    Setting {
        section: "log",
        key: "filter",
        kind: Kind::Filter(|d, v| d.config.log.filter = v),
        default: "\"info,openraft=error,chunked_wal=warn,raft_log=warn,rmcp=off,tantivy::indexer::segment_manager=error\"",
        needed: false,
        doc: "Default log level, followed by optional levels for crates or modules. For example, `info,gateway=debug` \
              enables debug logs for client connections. The levels are off, error, warn, info, debug and trace.",
    },
    Setting {
        section: "log",
        key: "format",
        kind: Kind::Choice(&["text", "json"], |d, v| {
            d.config.log.format = if v == "json" { LogFormat::Json } else { LogFormat::Text }
        }),
        default: "\"text\"",
        needed: false,
        doc: "Log format: `text` for human-readable lines, or `json` for one JSON object per line.",
    },
    Setting {
        section: "tracing",
        key: "otlp_url",
        kind: Kind::Url(|d, v| d.config.tracing.otlp_url = Some(v)),
        default: "",
        needed: false,
        doc: "Base URL of the OpenTelemetry collector, such as `http://127.0.0.1:4318`. Traces are sent to its \
              `/v1/traces` path. If not set, tracing is disabled.",
    },
    Setting {
        section: "tracing",
        key: "sample_one_in",
        kind: Kind::Integer(1, 1_000_000_000, |d, v| d.config.tracing.sample_one_in = v),
        default: "100",
        needed: false,
        doc: "Records one in this many messages. Nodes with the same value sample the same messages.",
    },
];

/// Returns a configuration filled with placeholders. Loading starts from it and first applies the defaults in
/// [`SETTINGS`].
pub fn blank() -> NodeConfig {
    let nowhere = SocketAddr::from(([127, 0, 0, 1], 0));
    NodeConfig {
        cluster: ClusterSettings {
            raft: RaftTimeouts::default(),
            snapshot_entries: 0,
            snapshot_log_bytes: 0,
            retained_log_entries: 0,
            shard_count: 0,
            auto_upgrade_after_s: 0,
            consistency_check_interval_s: 0,
            erasure_deadline_s: 0,
            replace_after_s: 0,
        },
        node: NodeSettings {
            id: NodeId(0),
            data_dir: PathBuf::new(),
            cluster_listen: nowhere,
            cluster_advertise: nowhere.into(),
            zone: String::new(),
            non_voting: false,
            cluster_peers: BTreeMap::new(),
            api_listen: nowhere,
            lmtp_listen: None,
            api_advertise: String::new(),
            api_https: None,
            trusted_proxies: Vec::new(),
            admin_listen: nowhere,
            admin_tls: false,
            drain_timeout_s: 0,
            translations_dir: None,
        },
        site: Default::default(),
        tls: None,
        auth: AuthSettings {
            admin_keys: Vec::new(),
            audience: String::new(),
            issuers: Vec::new(),
            leeway_s: 0,
            allowed_origins: Vec::new(),
            public_url: String::new(),
        },
        limits: LimitSettings {
            connections: 0,
            connections_per_address: 0,
            admin_connections: 0,
            connections_per_principal: 0,
            rate_per_principal: 0,
            burst_per_principal: 0,
            handshake_timeout_ms: 0,
            idle_timeout_ms: 0,
            write_timeout_ms: 0,
            max_buffered_socket_bytes: 0,
            max_buffered_response_bytes: 0,
        },
        encryption_keys: Vec::new(),
        wrapping_keys: crate::wrapping::WrappingKeys::default(),
        storage_key: None,
        quotas: crate::quotas::Quotas::default(),
        erased_contacts_max: 0,
        abuse: super::AbuseSettings::default(),
        files: FileSettings {
            bucket: None,
            endpoint_url: None,
            region: String::new(),
            access_key: None,
            secret_key: None,
            clamd: None,
            clamd_fail_open: false,
        },
        archive: super::ArchiveSettings::default(),
        analytics: super::AnalyticsSettings::default(),
        log_archive: super::LogArchiveSettings::default(),
        egress: Allowlist::default(),
        mail: super::MailSettings::default(),
        search: super::search::SearchSettings::default(),
        embeddings: super::embeddings::EmbeddingSettings::default(),
        log: LogSettings {
            filter: String::new(),
            format: LogFormat::Text,
        },
        tracing: TracingSettings {
            otlp_url: None,
            sample_one_in: 0,
        },
        given: BTreeMap::new(),
    }
}

/// Returns the declaration of the setting `section.key`, if it exists.
pub fn find(section: &str, key: &str) -> Option<&'static Setting> {
    SETTINGS
        .iter()
        .find(|setting| setting.section == section && setting.key == key)
}

/// Returns a hint for an unknown setting, such as a similar key in the same section or the same key in another section.
pub fn suggest(section: &str, key: &str) -> String {
    if !SECTIONS.iter().any(|(name, _)| *name == section) {
        return toml_input::suggestion(section, SECTIONS.iter().map(|(name, _)| *name));
    }
    if let Some(elsewhere) = SETTINGS.iter().find(|setting| setting.key == key) {
        return format!("did you mean `{}`?", elsewhere.path());
    }
    toml_input::suggestion(
        key,
        SETTINGS
            .iter()
            .filter(|s| s.section == section)
            .map(|setting| setting.key),
    )
}

impl Setting {
    /// Returns the setting's full name, as `section.key`.
    pub fn path(&self) -> String {
        format!("{}.{}", self.section, self.key)
    }
}
