//! A node's connection to the backup location.

use std::sync::Arc;

use anyhow::{Result, bail, ensure};
use cluster::log_archive::Timeline;
use engine::metadata::METADATA_SHARD;
use object_store::ObjectStore;
use parking_lot::Mutex;
use runtime::config::LogArchiveSettings;
use runtime::object_store::{S3_SCHEME, Timeouts};
use runtime::wrapping::WrappingKeys;
use tokio::sync::OnceCell;

use crate::location_key;
use crate::log::{self, ArchivedLog};
use crate::store::Store;

/// The location in `log_archive.url`. It is opened on first use, so a node starts while it is unavailable.
pub(crate) struct Destination {
    url: String,
    settings: LogArchiveSettings,
    wrapping_keys: WrappingKeys,
    root: OnceCell<Arc<dyn ObjectStore>>,
    /// The passphrase that belongs to the location's wrapped key, and that key.
    unwrapped: tokio::sync::Mutex<Option<(String, String)>>,
    /// The timeline that was found to own the location.
    owner: Mutex<Option<Timeline>>,
}

impl Destination {
    /// Returns `None` if the log is not archived.
    pub(crate) fn new(settings: &LogArchiveSettings, wrapping_keys: &WrappingKeys) -> Option<Self> {
        Some(Self {
            url: settings.url.clone()?,
            settings: settings.clone(),
            wrapping_keys: wrapping_keys.clone(),
            root: OnceCell::new(),
            unwrapped: tokio::sync::Mutex::default(),
            owner: Mutex::default(),
        })
    }

    /// Returns the log of `timeline`. Fails if the location is unavailable or belongs to another timeline.
    pub(crate) async fn open(&self, timeline: Timeline) -> Result<ArchivedLog> {
        let (url, s3) = (self.url.clone(), self.settings.s3.clone());
        // Creating the directory would fill the local disk while its file system is not mounted.
        ensure!(
            url.starts_with(S3_SCHEME) || tokio::fs::try_exists(&url).await?,
            "the directory {url} does not exist"
        );
        let open = move || runtime::object_store::open(&url, &s3, Timeouts::INTERACTIVE);
        let root = self
            .root
            .get_or_try_init(|| async { runtime::task::spawn_blocking(open).await? });
        let mut log = ArchivedLog {
            root: root.await?.clone(),
            secret: self.settings.backup_key.as_ref().map(|key| key.0.clone()),
            timeline,
        };
        if log.secret.is_none() {
            log.secret = self.passphrase(&log).await?;
        }
        let is_checked = *self.owner.lock() == Some(timeline);
        if !is_checked {
            check_owner(&log).await?;
            *self.owner.lock() = Some(timeline);
        }
        Ok(log)
    }

    /// Returns the passphrase of the location's wrapped key, which it creates if there is none. Returns `None` if the node
    /// has no wrapping key.
    async fn passphrase(&self, log: &ArchivedLog) -> Result<Option<String>> {
        if self.wrapping_keys.current().is_none() {
            return Ok(None);
        }
        let (store, mut unwrapped) = (Store::Bucket(log.root.clone()), self.unwrapped.lock().await);
        // The file is read every time, because a location that was emptied gets a new key.
        let stored = location_key::read(&store).await?;
        let found = match (stored, unwrapped.clone()) {
            (Some(stored), Some((passphrase, known))) if stored == known => (passphrase, stored),
            (Some(stored), _) => (self.wrapping_keys.backup_passphrase(&stored).await?, stored),
            (None, _) => {
                // This also fails if the location's backups have a passphrase of the operator's own.
                check_owner(log).await?;
                let key = self.wrapping_keys.backup_key(None).await?;
                location_key::write(&store, None, &key.wrapped).await?;
                (key.passphrase, key.wrapped)
            }
        };
        Ok(Some(unwrapped.insert(found).0.clone()))
    }
}

async fn check_owner(log: &ArchivedLog) -> Result<()> {
    let mut owners = log::timelines(&*log.root).await?;
    if owners.is_empty() {
        let store = Store::Bucket(log.root.clone());
        let mut files = store.files().await?;
        if let Some(newest) = files.remove(&METADATA_SHARD).and_then(|mut files| files.pop()) {
            owners.insert(store.header(&newest, log.secret.as_deref()).await?.timeline);
        }
    }
    match owners.first() {
        Some(owner) if !owners.contains(&log.timeline) => bail!(
            "the location belongs to timeline {owner}, but this cluster is on {}: after a restore or a site promotion, \
             set `log_archive.url` to an empty location",
            log.timeline
        ),
        _ => Ok(()),
    }
}
