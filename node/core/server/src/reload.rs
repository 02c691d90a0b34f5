//! Reloads the node's configuration on SIGHUP or through the admin API.
//!
//! The file is validated as it is at startup, and an invalid file changes nothing. Certificates (for new connections),
//! admin keys, encryption keys, wrapping keys, `egress.allow`, translations and the log filter take effect immediately.
//! Other changes are reported and take effect at the next start.

use std::path::PathBuf;
use std::sync::Arc;

use cluster::scheduling::block_in_place;
use cluster::shards::Shards;
use engine::service::auth::AdminKeys;
use gateway::listener::TlsCertificateStore;
use parking_lot::Mutex;
use protocol::status::ChangeBody;
use runtime::config::NodeConfig;
use runtime::config::settings::{ADMIN_KEYS, ENCRYPTION_KEYS, SETTINGS, Setting, WRAPPING_KEYS};
use runtime::egress::Egress;
use runtime::encryption::Keyring;
use runtime::{logging, metrics};
use tokio::signal::unix::{SignalKind, signal};

const EGRESS_ALLOW: &str = "egress.allow";
const LOG_FILTER: &str = "log.filter";
const TRANSLATIONS_DIR: &str = "node.translations_dir";
const FILES_SECRET: &str = "files.secret_key";

/// Applies a changed configuration file to a running node.
pub struct Reloader {
    /// The path of the configuration file to reload.
    pub file: PathBuf,
    /// The configuration that is currently in effect.
    pub running: Mutex<NodeConfig>,
    /// The node's cluster handle, used to reload the TLS certificates for peer links.
    pub shards: Shards,
    /// The public listener's TLS certificate, or `None` if it serves plain HTTP.
    pub https: Option<TlsCertificateStore>,
    /// The keys that the admin API accepts. A reload replaces them.
    pub admin_keys: AdminKeys,
    /// The operator's encryption keys. A reload replaces them.
    pub keyring: Keyring,
    /// The client for outbound requests. A reload replaces its allowlist.
    pub egress: Egress,
}

impl Reloader {
    /// Reloads the configuration file, applies the settings that need no restart, and returns all changed settings. If
    /// `dry_run` is set, this is a dry run that applies nothing.
    ///
    /// # Errors
    ///
    /// Returns a description of the problem if the file is unreadable or invalid, a certificate or the translations
    /// cannot be loaded, or changed wrapping keys cannot unlock the data directory. The node keeps its current
    /// configuration.
    pub fn reload(&self, dry_run: bool) -> Result<Vec<ChangeBody>, String> {
        let mut running = self.running.lock();
        let done = self.read(&mut running, dry_run);
        if !dry_run {
            metrics::config_reload(["rejected", "ok"][usize::from(done.is_ok())]);
        }
        done
    }

    fn read(&self, running: &mut NodeConfig, dry_run: bool) -> Result<Vec<ChangeBody>, String> {
        let read = NodeConfig::load(&self.file).map_err(|errors| errors.to_string())?;
        let mut live = self.live();
        // Only a start encrypts a data directory.
        let is_encrypted = running.storage_key.is_some();
        live.extend(WRAPPING_KEYS.into_iter().filter(|_| is_encrypted));
        let changes = changes(running, &read, &live);
        // Load everything before applying anything. Peer certificates are loaded and applied in one step, so they come
        // last.
        let https = read.node.api_https.as_ref().filter(|_| self.https.is_some());
        let https = https
            .map(TlsCertificateStore::load)
            .transpose()
            .map_err(|error| error.to_string())?;
        if is_encrypted && read.wrapping_keys != running.wrapping_keys {
            let checked = block_in_place(|| read.wrapping_keys.check(&running.node.data_dir));
            checked.map_err(|error| format!("the data directory could not be unlocked: {error:#}"))?;
        }
        #[cfg(feature = "full")]
        let translations = block_in_place(|| crate::translations::read(read.node.translations_dir.as_deref()))
            .map_err(|error| format!("{error:#}"))?;
        if dry_run {
            return Ok(changes);
        }
        self.shards.renew_certificates().map_err(|error| error.to_string())?;
        if let (Some(running), Some(fresh)) = (&self.https, &https) {
            running.take(fresh);
        }
        logging::change_filter(&read.log.filter).map_err(|error| error.to_string())?;
        #[cfg(feature = "full")]
        crate::translations::install(translations);
        running.node.translations_dir.clone_from(&read.node.translations_dir);
        self.admin_keys.replace(&read.auth.admin_keys);
        running.auth.admin_keys.clone_from(&read.auth.admin_keys);
        self.egress.set_allowlist(read.egress.clone());
        running.egress.clone_from(&read.egress);
        self.keyring.replace(&read.encryption_keys);
        running.encryption_keys.clone_from(&read.encryption_keys);
        if is_encrypted {
            let keys = &read.wrapping_keys;
            running.wrapping_keys.set(keys.current(), keys.previous());
            // An outage of the key service must not keep a certificate or an admin key from being replaced.
            if let Err(error) = block_in_place(|| keys.unlock(&running.node.data_dir)) {
                tracing::error!("failed to wrap the storage key with the current wrapping key: {error:#}");
            }
        }
        for path in live {
            let value = read.given.get(path).cloned().unwrap_or_default();
            running.given.insert(path.to_owned(), value);
        }
        for change in &changes {
            let ChangeBody { setting, from, to, .. } = change;
            let waits = if change.requires_restart {
                "; it takes effect after a restart"
            } else {
                ""
            };
            tracing::info!(%setting, %from, %to, "a setting has changed{waits}");
        }
        tracing::info!("reloaded the configuration and applied certificates, admin keys and the log filter");
        Ok(changes)
    }

    /// Returns the names of the settings that take effect without a restart.
    fn live(&self) -> Vec<&'static str> {
        let https = ["node.api_tls_cert_file", "node.api_tls_key_file"];
        let https = https.into_iter().filter(|_| self.https.is_some());
        [EGRESS_ALLOW, LOG_FILTER, ADMIN_KEYS, ENCRYPTION_KEYS, TRANSLATIONS_DIR]
            .into_iter()
            .chain(https)
            .collect()
    }
}

/// Reloads the configuration each time the process receives SIGHUP. Failed reloads are logged.
pub async fn on_hangup(reloader: Arc<Reloader>) {
    let mut hangups = match signal(SignalKind::hangup()) {
        Ok(hangups) => hangups,
        Err(error) => {
            return tracing::error!(%error, "failed to install the SIGHUP handler; use the admin API to reload the configuration");
        }
    };
    while hangups.recv().await.is_some() {
        if let Err(why) = reloader.reload(false) {
            tracing::error!(%why, "failed to reload the configuration; the previous configuration remains in effect");
        }
    }
}

fn changes(running: &NodeConfig, read: &NodeConfig, live: &[&str]) -> Vec<ChangeBody> {
    let value = |of: &NodeConfig, path: &str| of.given.get(path).cloned().unwrap_or_default();
    let settings = SETTINGS.iter().map(Setting::path).map(|setting| ChangeBody {
        from: value(running, &setting),
        to: value(read, &setting),
        requires_restart: !live.contains(&setting.as_str()),
        setting,
    });
    // Report that a secret changed without showing its value.
    let other_keys = running.auth.admin_keys != read.auth.admin_keys;
    let other_secret = running.files.secret_key != read.files.secret_key;
    let hidden = [
        (ADMIN_KEYS, other_keys),
        (FILES_SECRET, other_secret),
        (
            "archive.secret_key",
            running.archive.s3.secret_key != read.archive.s3.secret_key,
        ),
        (
            "log_archive.secret_key",
            running.log_archive.s3.secret_key != read.log_archive.s3.secret_key,
        ),
        (
            "log_archive.backup_key",
            running.log_archive.backup_key != read.log_archive.backup_key,
        ),
        ("mail.password", running.mail.password != read.mail.password),
        (ENCRYPTION_KEYS, running.encryption_keys != read.encryption_keys),
        (
            WRAPPING_KEYS[0],
            running.wrapping_keys.current() != read.wrapping_keys.current(),
        ),
        (
            WRAPPING_KEYS[1],
            running.wrapping_keys.previous() != read.wrapping_keys.previous(),
        ),
    ];
    let is_other = |change: &ChangeBody| change.from != change.to || hidden.contains(&(&change.setting, true));
    settings.filter(is_other).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use runtime::config::reference;

    #[test]
    fn changes_are_reported_without_secrets() {
        let keys = |name: &str, key: &str| format!("[{{ name = \"{name}\", key = \"{key}\" }}]");
        let read = |keys: String, filter: &str, connections: &str| {
            let environment = [
                ("KAIWA_AUTH__ADMIN_KEYS", keys.as_str()),
                ("KAIWA_LOG__FILTER", filter),
                ("KAIWA_LIMITS__CONNECTIONS", connections),
            ];
            let environment = environment.map(|(name, value)| (name.to_owned(), value.to_owned()));
            NodeConfig::parse("test", &reference::default_file(), environment).unwrap()
        };
        let before = read(keys("ops", "0123456789abcdef"), "info", "1000");
        let live = [LOG_FILTER, ADMIN_KEYS];
        assert_eq!(changes(&before, &before, &live), []);
        let change = |setting: &str, from: &str, to: &str, requires_restart| ChangeBody {
            setting: setting.to_owned(),
            from: from.to_owned(),
            to: to.to_owned(),
            requires_restart,
        };
        assert_eq!(
            changes(
                &before,
                &read(keys("ops", "another key of ops"), "debug", "2000"),
                &live
            ),
            [
                change("auth.admin_keys", r#"["ops"]"#, r#"["ops"]"#, false),
                change("limits.connections", "1000", "2000", true),
                change("log.filter", r#""info""#, r#""debug""#, false),
            ]
        );
    }
}
