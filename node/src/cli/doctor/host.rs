//! The checks of this machine, which work while its node is down.

use std::net::UdpSocket;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use ::cluster::format::check_data_dir;
use ::cluster::limits::disk_low_bytes;
use ::cluster::private::is_world_readable;
use ::cluster::recovery::{missing_files, stored_identity};
use ::cluster::transport::tls::{certificate_expiry_unix, verify_chain};
use ::policy::toml_input::{self, InputErrors, RawValue, Table};
use futures::future::join_all;
use gateway::listener::TlsCertificateStore;
use routing::command::FORMAT;
use runtime::config::kinds::Kind;
use runtime::config::{NodeConfig, settings};
use rustix::fs::Access;
use tokio::net::TcpStream;

use super::report::{Check, CheckFindings, Findings};
use super::thresholds::{FREE_DISK_SPACE, certificate_expiry};

/// The file beside the configuration from which the systemd unit reads variables.
const ENVIRONMENT_FILE: &str = "environment";
const DISK_FREE_MIN_PERCENT: u64 = 10;

/// Runs the checks, and returns the configuration if it is valid.
pub(super) fn check(file: &Path, findings: &mut Findings) -> Option<NodeConfig> {
    let (config, table) = match load(file) {
        Ok(loaded) => loaded,
        Err(error) => {
            let remedy = "Correct the file, and run this command with the node's user and environment variables.";
            findings
                .of(Check::Configuration)
                .error("the configuration cannot be loaded", remedy)
                .detail(error);
            return None;
        }
    };
    configuration(&config, findings.of(Check::Configuration));
    wrapping_key(&config, findings.of(Check::Configuration));
    exposed_secrets(file, &table, &config, findings.of(Check::Permissions));
    data_permissions(&config.node.data_dir, findings.of(Check::Permissions));
    certificates(&config, findings.of(Check::Certificates));
    storage(&config, findings);
    disk(&config.node.data_dir, findings.of(Check::Disk));
    Some(config)
}

fn load(file: &Path) -> Result<(NodeConfig, Table), String> {
    let text = fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))?;
    let environment_file = file.with_file_name(ENVIRONMENT_FILE);
    let assignments = match fs::read_to_string(&environment_file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        result => result.map_err(|error| format!("{}: {error}", environment_file.display()))?,
    };
    let defaults = assignments
        .lines()
        .filter_map(assignment)
        .filter(|(name, _)| std::env::var_os(name).is_none());
    let config = NodeConfig::parse(&file.display().to_string(), &text, defaults.chain(std::env::vars()));
    let config = config.map_err(|errors| errors.to_string())?;
    Ok((config, toml_input::parse(&text, &mut InputErrors::default())))
}

/// Parses `NAME=value`, where the value may be quoted.
fn assignment(line: &str) -> Option<(String, String)> {
    let (name, value) = line.split_once('=')?;
    let (name, value) = (name.trim(), value.trim());
    let unquoted = ['"', '\'']
        .into_iter()
        .find_map(|quote| value.strip_prefix(quote)?.strip_suffix(quote));
    (!name.starts_with(['#', ';'])).then(|| (name.to_owned(), unquoted.unwrap_or(value).to_owned()))
}

fn configuration(config: &NodeConfig, found: &mut CheckFindings) {
    let node = &config.node;
    if config.auth.admin_keys.is_empty() {
        found.error("no admin key is configured", "Add a key to `auth.admin_keys`.");
    }
    if config.encryption_keys.is_empty() {
        found
            .warning("no encryption key is configured", "Set `encryption.keys` on all nodes.")
            .runbook("KaiwaSecretsNotEncrypted");
    }
    if config.tls.is_none() && !node.cluster_listen.ip().is_loopback() {
        found.warning(
            "traffic between nodes is neither encrypted nor authenticated",
            "Create certificates with `kaiwa cluster certs`, and set them in `[tls]`.",
        );
    }
    for (name, address) in [
        ("cluster", node.cluster_listen),
        ("api", node.api_listen),
        ("admin", node.admin_listen),
    ] {
        // Binding the TCP port itself could keep a starting node from getting it.
        if let Err(error) = UdpSocket::bind((address.ip(), 0)) {
            found
                .error(
                    format!("`node.{name}_listen` is not an address of this machine"),
                    "Use an address of one of this machine's interfaces.",
                )
                .detail(format!("{address}: {error}"));
        }
    }
}

fn wrapping_key(config: &NodeConfig, found: &mut CheckFindings) {
    match config.wrapping_keys.check(&config.node.data_dir) {
        Ok(None) => {}
        Ok(Some([stored, current])) => {
            let remedy = "Reload the node's configuration before you retire that key.";
            found
                .warning("an earlier wrapping key still protects the data directory", remedy)
                .detail(format!("{stored} is in use, and {current} is current"));
        }
        Err(error) => {
            let remedy = "Check `encryption.wrapping_key`, and that this user can reach the key.";
            found
                .error("the data directory cannot be unlocked", remedy)
                .detail(format!("{error:#}"));
        }
    }
}

fn exposed_secrets(file: &Path, table: &Table, config: &NodeConfig, found: &mut CheckFindings) {
    let mut files = files_with_secrets(file, table);
    files.push(file.with_file_name(ENVIRONMENT_FILE));
    files.extend(config.tls.iter().map(|tls| tls.key.clone()));
    files.extend(config.node.api_https.iter().map(|https| https.key.clone()));
    // The empty string matches any content.
    for exposed in files.iter().filter(|file| is_world_readable(file, [""])) {
        found
            .error(
                "every local user can read a file that contains secrets",
                "Run `chmod o=` on the file, and replace the secrets if others may have read them.",
            )
            .detail(exposed.display());
    }
}

/// Returns the key files that the configuration names, and `file` itself if it contains a secret.
fn files_with_secrets(file: &Path, table: &Table) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for setting in settings::SETTINGS {
        let value = table
            .get(setting.section)
            .and_then(|(_, section)| field(&section.value, setting.key));
        match (&setting.kind, value) {
            (Kind::Secret(_), Some(_)) => files.push(file.to_owned()),
            (Kind::Keys(..), Some(RawValue::List(keys))) => {
                files.extend(keys.iter().filter_map(|key| match field(&key.value, "key_file") {
                    Some(RawValue::Text(path)) => Some(PathBuf::from(path)),
                    _ => field(&key.value, "key").map(|_| file.to_owned()),
                }));
            }
            (Kind::Source(_), Some(source)) => {
                if let Some(RawValue::Text(path)) = field(source, "file").or(field(source, "token_file")) {
                    files.push(PathBuf::from(path));
                }
            }
            _ => {}
        }
    }
    files
}

fn field<'a>(value: &'a RawValue, name: &str) -> Option<&'a RawValue> {
    let RawValue::Table(table) = value else { return None };
    table.get(name).map(|(_, item)| &item.value)
}

/// Returns `dir`, or the directory in which the node would create it.
fn nearest_existing(dir: &Path) -> &Path {
    dir.ancestors().find(|dir| dir.exists()).unwrap_or(Path::new("."))
}

fn data_permissions(dir: &Path, found: &mut CheckFindings) {
    if let Err(error) = rustix::fs::access(nearest_existing(dir), Access::WRITE_OK | Access::EXEC_OK) {
        found
            .error(
                "this user cannot write to the data directory",
                "Run this command as the node's user. If you did, correct the directory's owner or mount options.",
            )
            .detail(format!("{}: {error}", dir.display()));
    }
    let Ok(directory) = fs::metadata(dir) else { return };
    if directory.mode() & 0o007 != 0 {
        found
            .warning(
                "every local user can access the data directory",
                "Run `chmod o=` on it.",
            )
            .detail(dir.display());
    }
    // The root of a volume belongs to root, and so does its `lost+found`.
    let is_foreign = |entry: &fs::DirEntry| {
        entry.file_name() != "lost+found" && entry.metadata().is_ok_and(|entry| entry.uid() != directory.uid())
    };
    if directory.uid() != 0
        && let Some(entry) = fs::read_dir(dir).into_iter().flatten().flatten().find(is_foreign)
    {
        found
            .error(
                "the data directory contains files of another user, as after a restore by root",
                "Give the directory to the node's user with `chown -R`.",
            )
            .detail(entry.path().display());
    }
}

fn certificates(config: &NodeConfig, found: &mut CheckFindings) {
    if let Some(files) = &config.tls {
        let expiry = certificate_expiry_unix(config.node.id, files);
        if let Ok(expiry) = &expiry {
            certificate_expiry("`tls.cert_file`", *expiry, found);
        }
        if let Err(error) = expiry.and_then(|_| verify_chain(files)) {
            found
                .error(
                    "the files in `[tls]` cannot authenticate this node",
                    "Issue a certificate for this node's ID from the cluster's CA with `kaiwa cluster certs`.",
                )
                .detail(error);
        }
    }
    match config.node.api_https.as_ref().map(TlsCertificateStore::load) {
        Some(Ok(https)) => certificate_expiry("`node.api_tls_cert_file`", https.not_after_unix(), found),
        Some(Err(error)) => {
            found
                .error(
                    "the HTTPS certificate cannot be loaded",
                    "Correct `node.api_tls_cert_file` and `node.api_tls_key_file`.",
                )
                .detail(error);
        }
        None => {}
    }
}

fn storage(config: &NodeConfig, findings: &mut Findings) {
    let dir = &config.node.data_dir;
    if let Err(error) = check_data_dir(dir, FORMAT) {
        findings
            .of(Check::Storage)
            .error(
                format!("this build, with data format {FORMAT}, cannot use the data directory"),
                "Check that this user can read the directory, and run the build that wrote it.",
            )
            .detail(error);
        return;
    }
    match stored_identity(dir) {
        Ok(Some(stored)) if stored.node != config.node.id => {
            findings.of(Check::Storage).error(
                format!(
                    "the data directory belongs to node {}, not {}",
                    stored.node, config.node.id
                ),
                "Correct `node.id` or `node.data_dir`.",
            );
        }
        Ok(_) => files(dir, findings),
        Err(error) => {
            findings.of(Check::Storage)
                .error(
                    "the data directory's identity file cannot be read",
                    "Check that this user can read it. If it and its copy are damaged, empty the data directory. A node \
                     with peers is then repaired from them, and a single node needs `kaiwa restore`.",
                )
                .detail(error)
                .runbook("KaiwaDataCorruption");
        }
    }
    if let Ok(reason) = fs::read_to_string(dir.join(server::STORAGE_FAILED)) {
        findings
            .of(Check::Storage)
            .error(
                "a storage failure stopped the node",
                "Check the disk, and then start the node. It repairs damaged files from its peers.",
            )
            .detail(reason)
            .runbook("KaiwaStorageErrors");
    }
}

/// Reports the files that a stopped node lacks. The check stays skipped for a running node, unless that node responds.
fn files(dir: &Path, findings: &mut Findings) {
    let Some(result) = missing_files(dir).transpose() else {
        return;
    };
    let found = findings.of(Check::Storage);
    match result {
        Ok(missing) if missing.is_empty() => {
            found.scope =
                Some("only the presence of the main files was checked; the node verifies the rest when it runs");
        }
        Ok(missing) => {
            found
                .error(
                    "files of the data directory are missing or damaged",
                    "If they were moved or are not mounted, put them back. Otherwise, start the node: it repairs what \
                     its logs or peers still have, or says what to do. See \"Repair\" in docs/operators/storage.md.",
                )
                .detail(Vec::from_iter(missing.iter().map(ToString::to_string)).join("\n"))
                .runbook("KaiwaDataCorruption");
        }
        Err(error) => {
            found
                .error(
                    "the data directory cannot be read",
                    "Run this command as the node's user.",
                )
                .detail(error);
        }
    }
}

fn disk(dir: &Path, found: &mut CheckFindings) {
    let space = match rustix::fs::statvfs(nearest_existing(dir)) {
        Ok(space) => space,
        Err(error) => {
            found
                .error(
                    "the free disk space cannot be determined",
                    "Check that the data volume is mounted.",
                )
                .detail(error);
            return;
        }
    };
    let [free, total] = [space.f_bavail, space.f_blocks].map(|blocks| blocks.saturating_mul(space.f_frsize));
    let summary = format!("the data volume has {} of {} MiB free", free >> 20, total >> 20);
    if free < disk_low_bytes(total) {
        found.error(summary, FREE_DISK_SPACE).runbook("KaiwaDiskFillingUp");
    } else if free < total / 100 * DISK_FREE_MIN_PERCENT {
        found.warning(summary, FREE_DISK_SPACE).runbook("KaiwaDiskFillingUp");
    }
    if space.f_favail < space.f_files / 100 * DISK_FREE_MIN_PERCENT {
        found.warning(
            format!("the data volume has {} free inodes", space.f_favail),
            FREE_DISK_SPACE,
        );
    }
}

/// Opens a TCP connection to each peer that the data directory lists. A running node reports on its own links instead.
pub(super) async fn connect_to_peers(config: &NodeConfig, timeout: Duration, findings: &mut Findings) {
    let Ok(Some(mut stored)) = stored_identity(&config.node.data_dir) else {
        return;
    };
    stored.nodes.remove(&stored.node);
    let attempts = stored
        .nodes
        .values()
        .map(|address| tokio::time::timeout(timeout, TcpStream::connect(address.to_string())));
    let results = join_all(attempts).await;
    let found = findings.of(Check::Peers);
    for ((node, address), result) in stored.nodes.iter().zip(results) {
        if let Err(error) = result.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            found
                .error(
                    format!("this machine cannot connect to node {node}"),
                    "Start that node, or check DNS and the firewall for its cluster port.",
                )
                .detail(format!("{address}: {error}"))
                .runbook("KaiwaNodeDown");
        }
    }
}
