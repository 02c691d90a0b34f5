//! The operator's wrapping key, which is not stored with the data that it protects.
//!
//! ```text
//!   wrapping key ─┬─► a data directory's storage key ──► logs, snapshots, rows, search index, vector cache
//!                 └─► a backup location's key ──► backups and the archived log
//! ```
//!
//! Those two kinds of keys are random, never change, and are stored wrapped beside their data. A rotation wraps them again
//! and touches no data. A wrapped key is one line: the wrapping key's *version*, a space and the ciphertext.

mod source;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::path::Path;
use std::sync::Arc;
use std::thread;

use anyhow::{Context, Result, anyhow, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cluster::private::create_directory;
use cluster::recovery::diverged_dirs;
pub use cluster::storage::encryption::{self as at_rest, StorageKey};
use cluster::storage::encryption::{KEY_BYTES, key_files};
use futures::future::BoxFuture;
use parking_lot::RwLock;

pub use self::source::{KeySource, Transit};
use crate::metrics;

type Key = [u8; KEY_BYTES];

/// The purposes keep a node from unwrapping a storage key for a caller that asks for a backup's key.
const STORAGE: &[u8] = b"kaiwa storage key";
const BACKUP: &[u8] = b"kaiwa backup key";

/// Returns the version of the wrapping key that has wrapped a key, such as `transit:kaiwa:v2`.
pub fn version(wrapped: &str) -> &str {
    wrapped.split_once(' ').map_or("", |(version, _)| version)
}

/// The key of a backup location.
pub struct BackupKey {
    /// The passphrase that encrypts the location's files.
    pub passphrase: String,
    /// The same key, wrapped with the current wrapping key.
    pub wrapped: String,
}

/// The configured wrapping keys. The current one wraps, and all of them unwrap. Clones share the list.
#[derive(Clone, Debug, Default)]
pub struct WrappingKeys(Arc<RwLock<(Option<KeySource>, Vec<KeySource>)>>);

impl PartialEq for WrappingKeys {
    fn eq(&self, other: &Self) -> bool {
        self.current() == other.current() && self.previous() == other.previous()
    }
}

impl Eq for WrappingKeys {}

impl WrappingKeys {
    /// Returns `encryption.wrapping_key`.
    pub fn current(&self) -> Option<KeySource> {
        self.0.read().0.clone()
    }

    /// Returns `encryption.previous_wrapping_keys`.
    pub fn previous(&self) -> Vec<KeySource> {
        self.0.read().1.clone()
    }

    /// Replaces the keys of all clones.
    pub fn set(&self, current: Option<KeySource>, previous: Vec<KeySource>) {
        *self.0.write() = (current, previous);
    }

    /// Returns the storage key of a data directory, or `None` without a wrapping key. It creates the key if the directory
    /// has none, and wraps it again if the wrapping key has changed. It blocks.
    ///
    /// # Errors
    /// Fails if the directory needs a key that is not configured, or if a key source fails. Nothing is changed then.
    pub fn unlock(&self, dir: &Path) -> Result<Option<StorageKey>> {
        let context = || format!("cannot unlock the data directory {}", dir.display());
        self.try_unlock(dir).with_context(context)
    }

    fn try_unlock(&self, dir: &Path) -> Result<Option<StorageKey>> {
        if self.current().is_none() {
            // Opening the storage reports an unreadable directory.
            if key_files::needed_key(dir).is_ok_and(|id| id.is_some()) {
                let stored = key_files::read(dir)?.unwrap_or_default();
                bail!(
                    "it needs the wrapping key `{}`, but `encryption.wrapping_key` is not set",
                    version(&stored)
                );
            }
            return Ok(None);
        }
        create_directory(dir)?;
        // Two processes must not each create a key.
        let lock = File::open(dir)?;
        lock.lock()?;
        let stored = key_files::read(dir)?;
        let (key, wrapped) = block_on(Box::pin(self.open(STORAGE, stored.as_deref())))?;
        key_files::write(dir, &wrapped)?;
        if stored.as_ref() != Some(&wrapped) {
            tracing::info!(version = version(&wrapped), "wrapped the storage key");
        }
        if let Some(stored) = &stored {
            metrics::wrapping_key(version(stored), false);
        }
        metrics::wrapping_key(version(&wrapped), true);
        let key = StorageKey::new(&key);
        // These have copies of the same key, which a retired wrapping key would still unwrap.
        for aside in diverged_dirs(dir) {
            if key_files::needed_key(&aside).is_ok_and(|id| id == Some(key.id()))
                && let Err(error) = key_files::write(&aside, &wrapped)
            {
                tracing::error!(path = %aside.display(), %error, "failed to wrap the key of diverged data again");
            }
        }
        Ok(Some(key))
    }

    /// Checks that [`Self::unlock`] would succeed, without changing anything. Returns the stored and the current version
    /// of the wrapping key if it would wrap the storage key again. It blocks.
    ///
    /// # Errors
    /// Fails in the same cases as [`Self::unlock`].
    pub fn check(&self, dir: &Path) -> Result<Option<[String; 2]>> {
        if self.current().is_none() {
            return self.try_unlock(dir).map(|_| None);
        }
        let stored = key_files::read(dir)?;
        let (_, wrapped) = block_on(Box::pin(self.open(STORAGE, stored.as_deref())))?;
        let outdated = stored.filter(|stored| *stored != wrapped);
        Ok(outdated.map(|stored| [version(&stored).to_owned(), version(&wrapped).to_owned()]))
    }

    /// Returns the key of a backup location that has `stored`, or a new key if it has none.
    ///
    /// # Errors
    /// Fails if there is no wrapping key, if none unwraps `stored`, or if a key source fails.
    pub fn backup_key<'a>(&'a self, stored: Option<&'a str>) -> BoxFuture<'a, Result<BackupKey>> {
        Box::pin(async move {
            let (key, wrapped) = self.open(BACKUP, stored).await?;
            let passphrase = STANDARD.encode(key);
            Ok(BackupKey { passphrase, wrapped })
        })
    }

    /// Returns the passphrase of a backup location that has `stored`. A previous key is enough for that.
    ///
    /// # Errors
    /// Fails if no wrapping key unwraps `stored`.
    pub fn backup_passphrase<'a>(&'a self, stored: &'a str) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move { Ok(STANDARD.encode(self.unwrap_with_any(BACKUP, stored).await?.0)) })
    }

    /// Returns the key in `stored` or a new one, and its form under the current wrapping key.
    async fn open(&self, purpose: &[u8], stored: Option<&str>) -> Result<(Key, String)> {
        let current = self.current().context("`encryption.wrapping_key` is not set")?;
        let (key, is_current): (Key, bool) = match stored {
            Some(stored) => self.unwrap_with_any(purpose, stored).await?,
            None => (rand::random(), false),
        };
        let failed = || format!("cannot wrap a key with {current}");
        let wrapped = current.wrap(purpose, &key).await.with_context(failed)?;
        if let Some(stored) = stored.filter(|stored| is_current && version(stored) == version(&wrapped)) {
            return Ok((key, stored.to_owned()));
        }
        // A token that may only encrypt, or a command that prints a new key each time, would lose the data.
        let again = current.unwrap_key(purpose, &wrapped).await;
        let again = again.with_context(|| format!("{current} cannot unwrap what it has wrapped"))?;
        ensure!(again == key, "{current} returns another key than it has wrapped");
        Ok((key, wrapped))
    }

    /// Returns the key, and whether the current wrapping key has unwrapped it.
    async fn unwrap_with_any(&self, purpose: &[u8], stored: &str) -> Result<(Key, bool)> {
        let (current, mut failures) = (self.current(), Vec::new());
        let sources: Vec<KeySource> = current.clone().into_iter().chain(self.previous()).collect();
        for source in sources {
            match source.unwrap_key(purpose, stored).await {
                Ok(key) => return Ok((key, current.as_ref() == Some(&source))),
                Err(error) => failures.push(format!("{source}: {error:#}")),
            }
        }
        if failures.is_empty() {
            failures.push("none is set".to_owned());
        }
        bail!(
            "it needs the wrapping key `{}` in `encryption.wrapping_key` or `encryption.previous_wrapping_keys` ({})",
            version(stored),
            failures.join("; ")
        )
    }
}

/// Runs `work` on a runtime of its own, so that the caller may or may not be on one.
fn block_on(work: BoxFuture<'_, Result<(Key, String)>>) -> Result<(Key, String)> {
    let run = move || -> Result<(Key, String)> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(work)
    };
    let outcome = thread::scope(|scope| scope.spawn(run).join());
    outcome.map_err(|_| anyhow!("a key source has panicked"))?
}
