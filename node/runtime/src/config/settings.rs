//! Every setting, declared once: section, key, kind, default, doc, and where its value goes.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use cluster::config::RaftTimeouts;
use cluster::transport::NodeId;
use policy::toml_input;

use super::kinds::Kind;
use super::{
    AuthSettings, ClusterSettings, FileSettings, LimitSettings, LogFormat, LogSettings, NodeConfig, NodeSettings,
    TracingSettings,
};

/// One setting.
pub struct Setting {
    /// Its section.
    pub section: &'static str,
    /// Its key.
    pub key: &'static str,
    /// Its kind, and where its value goes.
    pub kind: Kind,
    /// Its default, as TOML; empty: none.
    pub default: &'static str,
    /// It must be written.
    pub needed: bool,
    /// What it is for.
    pub doc: &'static str,
}

/// The setting with secrets in it.
pub const ADMIN_KEYS: &str = "auth.admin_keys";

/// Sections, in the order of the file.
pub const SECTIONS: &[(&str, &str)] = &[
    ("cluster", "What all nodes of a cluster must share."),
    ("node", "What is this node's own."),
    (
        "tls",
        "Mutual TLS on the links between nodes. `kaiwa cluster certs` makes the files.",
    ),
    (
        "auth",
        "Who may call the API. Keys of tenants' tokens are kept in the cluster, not here.",
    ),
    (
        "limits",
        "Limits of the edge. What is beyond them is refused and counted, never queued without bound.",
    ),
    (
        "files",
        "Files that people send in conversations: where they are kept, and what looks at them. The same on all nodes.",
    ),
    (
        "log",
        "The log of the process. Message bodies and tokens are in no line of it.",
    ),
    (
        "tracing",
        "Traces of messages, from one socket to the others, for a collector that takes OTLP over HTTP. No body is in them.",
    ),
];

/// All settings, in the order of the file.
pub const SETTINGS: &[Setting] = &[
    Setting {
        section: "cluster",
        key: "heartbeat_ms",
        kind: Kind::Integer(10, 10_000, |d, v| d.config.cluster.raft.heartbeat_ms = v),
        default: "100",
        needed: false,
        doc: "Time between a leader's heartbeats, in milliseconds.",
    },
    Setting {
        section: "cluster",
        key: "election_min_ms",
        kind: Kind::Integer(50, 60_000, |d, v| d.config.cluster.raft.election_min_ms = v),
        default: "300",
        needed: false,
        doc: "Lower end of the election timeout, in milliseconds; at least two heartbeats.",
    },
    Setting {
        section: "cluster",
        key: "election_max_ms",
        kind: Kind::Integer(51, 120_000, |d, v| d.config.cluster.raft.election_max_ms = v),
        default: "400",
        needed: false,
        doc: "Upper end of the election timeout, in milliseconds.",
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
        doc: "Shards beside the directory. Used once, by the node that is asked to make the cluster, unless `kaiwa cluster init --shards` says \
              otherwise; it cannot be changed later.",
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
        doc: "Seconds within which erased data (`docs/administrators/privacy.md`) is removed from this node's log and snapshots. 0: \
              at the next regular compaction, which can take months on a quiet cluster.",
    },
    Setting {
        section: "cluster",
        key: "replace_after_s",
        kind: Kind::Integer(10, 31_536_000, |d, v| d.config.cluster.replace_after_s = v),
        default: "600",
        needed: false,
        doc: "Where not every node holds every shard (`kaiwa cluster replicas`), others take over what a node held that has been silent for \
              so long, in seconds.",
    },
    Setting {
        section: "node",
        key: "id",
        kind: Kind::Integer(1, i64::MAX as u64, |d, v| d.config.node.id = NodeId(v)),
        default: "",
        needed: true,
        doc: "The node's number, from 1, unique for ever within the cluster: that of a lost node is never used again.",
    },
    Setting {
        section: "node",
        key: "data_dir",
        kind: Kind::Path(|d, v| d.config.node.data_dir = v),
        default: "",
        needed: true,
        doc: "Folder for logs, snapshots and rows. It belongs to this node alone.",
    },
    Setting {
        section: "node",
        key: "cluster_listen",
        kind: Kind::Listen(|d, v| d.config.node.cluster_listen = v),
        default: "\"127.0.0.1:7000\"",
        needed: false,
        doc: "Where the links of other nodes are accepted.",
    },
    Setting {
        section: "node",
        key: "cluster_advertise",
        kind: Kind::Advertise(|d, v| d.cluster_advertise = Some(v)),
        default: "",
        needed: false,
        doc: "What other nodes connect to; `cluster_listen` if not set. A host name is looked up at each connect. When the cluster knows this \
              node at another address, it is told.",
    },
    Setting {
        section: "node",
        key: "zone",
        kind: Kind::Text(|d, v| d.config.node.zone = v),
        default: "",
        needed: false,
        doc: "What fails together with this node: a data centre, a rack. Where not every node holds every shard (`kaiwa cluster replicas`), \
              the replicas of each are spread over zones.",
    },
    Setting {
        section: "node",
        key: "cluster_peers",
        kind: Kind::Peers(|d, v| d.config.node.cluster_peers = v),
        default: "[]",
        needed: false,
        doc: "Where to look for other nodes, `[\"2=10.0.0.5:7000\"]`: for a cluster that was made without host names, when all its addresses \
              have changed at once. Not needed otherwise, nor afterwards.",
    },
    Setting {
        section: "node",
        key: "api_listen",
        kind: Kind::Listen(|d, v| d.config.node.api_listen = v),
        default: "\"127.0.0.1:8000\"",
        needed: false,
        doc: "Where clients are accepted: REST, WebSocket and the pages.",
    },
    Setting {
        section: "node",
        key: "api_advertise",
        kind: Kind::Url(|d, v| d.api_advertise = Some(v)),
        default: "",
        needed: false,
        doc: "URL of this node's API as clients see it, told to them and to other nodes; `http://` (or `https://`) and `api_listen` if \
              not set.",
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
        doc: "Proxies in front of `api_listen`. Where a WebSocket comes from is then what their `X-Forwarded-For` says, for \
              `limits.connections_per_address`; nobody else is believed.",
    },
    Setting {
        section: "node",
        key: "lmtp_listen",
        kind: Kind::Listen(|d, v| d.config.node.lmtp_listen = Some(v)),
        default: "",
        needed: false,
        doc: "Where a mail server brings mail for the tenants' mailboxes, by LMTP (`127.0.0.1:2424`). Nobody signs in there: keep it for your mail servers.",
    },
    Setting {
        section: "node",
        key: "admin_listen",
        kind: Kind::Listen(|d, v| d.config.node.admin_listen = v),
        default: "\"127.0.0.1:9000\"",
        needed: false,
        doc: "Where administration is accepted: admin REST, `/metrics`, `/livez`, `/readyz`. Keep it off public networks.",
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
        doc: "Runs the links without TLS: whoever reaches the port can read and forge everything. For loopback only.",
    },
    Setting {
        section: "auth",
        key: "admin_keys",
        kind: Kind::AdminKeys(|d, v| d.config.auth.admin_keys = v),
        default: "[]",
        needed: false,
        doc: "Keys of the admin API: `[{ name = \"ops\", key_env = \"KAIWA_OPS_KEY\" }]`, or `key` with the secret itself \
              (16 bytes or more). Without one, the admin API refuses every call.",
    },
    Setting {
        section: "auth",
        key: "audience",
        kind: Kind::Text(|d, v| d.config.auth.audience = v),
        default: "\"kaiwa\"",
        needed: false,
        doc: "The `aud` that every token must name.",
    },
    Setting {
        section: "auth",
        key: "issuers",
        kind: Kind::Texts(|d, v| d.config.auth.issuers = v),
        default: "[]",
        needed: false,
        doc: "The `iss` that tokens may name. Empty: `iss` is not looked at.",
    },
    Setting {
        section: "auth",
        key: "leeway_s",
        kind: Kind::Integer(0, 300, |d, v| d.config.auth.leeway_s = v),
        default: "5",
        needed: false,
        doc: "Leeway on a token's `exp` and `nbf` for clocks that differ, in seconds.",
    },
    Setting {
        section: "auth",
        key: "allowed_origins",
        kind: Kind::Texts(|d, v| d.config.auth.allowed_origins = v),
        default: "[]",
        needed: false,
        doc: "Origins of pages that may open a WebSocket and call the API, beside those of the cluster's nodes (`[\"https://shop.example\"]`); `*` for any.",
    },
    Setting {
        section: "limits",
        key: "connections",
        kind: Kind::Integer(1, 10_000_000, |d, v| d.config.limits.connections = v),
        default: "100000",
        needed: false,
        doc: "Client connections of this node in all, HTTP and WebSocket, counted when they are accepted; fewer, if the system allows \
              fewer open files. When all are taken, a newcomer gets the place of whoever has been silent longest.",
    },
    Setting {
        section: "limits",
        key: "connections_per_address",
        kind: Kind::Integer(0, 10_000_000, |d, v| d.config.limits.connections_per_address = v),
        default: "10000",
        needed: false,
        doc: "Client connections from one IP address, or one IPv6 network (/64). 0: no such limit. A proxy in front is one address, unless \
              `node.trusted_proxies` names it.",
    },
    Setting {
        section: "limits",
        key: "admin_connections",
        kind: Kind::Integer(1, 1_000_000, |d, v| d.config.limits.admin_connections = v),
        default: "1000",
        needed: false,
        doc: "Connections to `admin_listen`. They have places of their own, also when clients have taken all of theirs. At most \
              a sixteenth of the open files that the system allows.",
    },
    Setting {
        section: "limits",
        key: "connections_per_principal",
        kind: Kind::Integer(1, 10_000, |d, v| d.config.limits.connections_per_principal = v),
        default: "16",
        needed: false,
        doc: "WebSocket connections of one customer or agent to this node.",
    },
    Setting {
        section: "limits",
        key: "rate_per_principal",
        kind: Kind::Integer(1, 1_000_000, |d, v| d.config.limits.rate_per_principal = v),
        default: "50",
        needed: false,
        doc: "Requests and commands of one customer or agent per second.",
    },
    Setting {
        section: "limits",
        key: "burst_per_principal",
        kind: Kind::Integer(1, 1_000_000, |d, v| d.config.limits.burst_per_principal = v),
        default: "200",
        needed: false,
        doc: "How many of them may come at once.",
    },
    Setting {
        section: "limits",
        key: "handshake_timeout_ms",
        kind: Kind::Integer(100, 600_000, |d, v| d.config.limits.handshake_timeout_ms = v),
        default: "10000",
        needed: false,
        doc: "Timeout in milliseconds for a request's headers, counted from the connect or the first byte, and for a \
              WebSocket's hello.",
    },
    Setting {
        section: "limits",
        key: "idle_timeout_ms",
        kind: Kind::Integer(1_000, 3_600_000, |d, v| d.config.limits.idle_timeout_ms = v),
        default: "60000",
        needed: false,
        doc: "Milliseconds after which a WebSocket that sends nothing, not even a pong, is closed. Pings are sent \
              after a third of this time. A page that answers `ping` has at most 12 s. An idle HTTP connection stays \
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
        section: "files",
        key: "bucket",
        kind: Kind::Text(|d, v| d.config.files.bucket = Some(v)),
        default: "",
        needed: false,
        doc: "A bucket of an S3 compatible store, or `bucket/prefix`: files are kept there. Without it they are kept in the cluster.",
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
        doc: "The store's region; most stores of one's own take any.",
    },
    Setting {
        section: "files",
        key: "access_key",
        kind: Kind::Text(|d, v| d.config.files.access_key = Some(v)),
        default: "",
        needed: false,
        doc: "Who this node is to the store: it has to read, write and delete objects of the bucket.",
    },
    Setting {
        section: "files",
        key: "secret_key",
        kind: Kind::Secret(|d, v| d.config.files.secret_key = Some(v)),
        default: "",
        needed: false,
        doc: "The secret of `access_key`. It is never shown.",
    },
    Setting {
        section: "files",
        key: "clamd",
        kind: Kind::Text(|d, v| d.config.files.clamd = Some(v)),
        default: "",
        needed: false,
        doc: "Where clamd scans files for viruses before anybody gets them: a host and a port, or the path of its socket. Its `StreamMaxLength` has \
              to be 10 MiB or more. Without it nothing is scanned.",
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
        section: "log",
        key: "filter",
        kind: Kind::Filter(|d, v| d.config.log.filter = v),
        default: "\"info,openraft=error,chunked_wal=warn,raft_log=warn\"",
        needed: false,
        doc: "Levels, for all and per module: `info,gateway::websocket=debug`. Levels: off, error, warn, info, debug, trace.",
    },
    Setting {
        section: "log",
        key: "format",
        kind: Kind::Choice(&["text", "json"], |d, v| {
            d.config.log.format = if v == "json" { LogFormat::Json } else { LogFormat::Text }
        }),
        default: "\"text\"",
        needed: false,
        doc: "`text` for people, `json` for machines; one line each.",
    },
    Setting {
        section: "tracing",
        key: "otlp_url",
        kind: Kind::Url(|d, v| d.config.tracing.otlp_url = Some(v)),
        default: "",
        needed: false,
        doc: "The collector: `http://127.0.0.1:4318`. Traces are sent to `/v1/traces` there. Without it nothing is recorded.",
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

/// What a draft starts from, before the defaults of the table are put into it.
pub fn blank() -> NodeConfig {
    let nowhere = SocketAddr::from(([127, 0, 0, 1], 0));
    NodeConfig {
        cluster: ClusterSettings {
            raft: RaftTimeouts::default(),
            snapshot_entries: 0,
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
            cluster_peers: BTreeMap::new(),
            api_listen: nowhere,
            lmtp_listen: None,
            api_advertise: String::new(),
            api_https: None,
            trusted_proxies: Vec::new(),
            admin_listen: nowhere,
            drain_timeout_s: 0,
        },
        tls: None,
        auth: AuthSettings {
            admin_keys: Vec::new(),
            audience: String::new(),
            issuers: Vec::new(),
            leeway_s: 0,
            allowed_origins: Vec::new(),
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
        files: FileSettings {
            bucket: None,
            endpoint_url: None,
            region: String::new(),
            access_key: None,
            secret_key: None,
            clamd: None,
            clamd_fail_open: false,
        },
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

/// Settings that were renamed: the section, the old key and the new key.
pub const RENAMED: &[(&str, &str, &str)] = &[
    ("cluster", "keep_entries", "retained_log_entries"),
    ("cluster", "upgrade_after_s", "auto_upgrade_after_s"),
    ("cluster", "checkpoint_s", "consistency_check_interval_s"),
    ("cluster", "forgotten_within_s", "erasure_deadline_s"),
    ("node", "api_certificate", "api_tls_cert_file"),
    ("node", "api_key", "api_tls_key_file"),
    ("node", "drain_s", "drain_timeout_s"),
    ("tls", "authority", "ca_file"),
    ("tls", "certificate", "cert_file"),
    ("tls", "key", "key_file"),
    ("limits", "handshake_ms", "handshake_timeout_ms"),
    ("limits", "idle_ms", "idle_timeout_ms"),
    ("limits", "write_ms", "write_timeout_ms"),
    ("limits", "outbound_bytes", "max_buffered_socket_bytes"),
    ("limits", "unread_bytes", "max_buffered_response_bytes"),
    ("files", "store_url", "endpoint_url"),
    ("files", "take_unscanned", "clamd_fail_open"),
    ("tracing", "one_in", "sample_one_in"),
];

/// Returns the setting that replaced `section.key`, if that key was renamed.
pub fn renamed(section: &str, key: &str) -> Option<&'static Setting> {
    let (_, _, new) = RENAMED.iter().find(|row| (row.0, row.1) == (section, key))?;
    find(section, new)
}

/// The setting of that name.
pub fn find(section: &str, key: &str) -> Option<&'static Setting> {
    SETTINGS
        .iter()
        .find(|setting| setting.section == section && setting.key == key)
}

/// What to say of an unknown key: the nearest of its section, or of another section.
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
    /// `section.key`.
    pub fn path(&self) -> String {
        format!("{}.{}", self.section, self.key)
    }

    /// The variable that overrides it.
    pub fn variable(&self) -> String {
        format!("KAIWA_{}__{}", self.section.to_uppercase(), self.key.to_uppercase())
    }
}
