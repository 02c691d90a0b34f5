//! File attachments: resumable uploads, downloads, virus scanning with clamd, and S3-compatible object storage.
//!
//! Scanning and object storage are optional. With both configured, an upload takes this path:
//!
//! ```text
//!   upload ─► parts in the cluster ─► scan ─► object store ─► FinishFile { elsewhere: true } deletes the parts
//! ```
//!
//! A node may fail at any step. The cluster holds the complete upload until it is finished, so the client can retry
//! through another node. The object's name is derived from the file ID, so a retry overwrites the same object. If the
//! client never retries, [`orphans`] deletes the object.
//!
//! # Example
//!
//! A node creates a [`FilesFeature`] from its `[files]` settings, installs it and mounts its routes:
//!
//! ```
//! use axum::http::Extensions;
//! use engine::Feature;
//! use files::FilesFeature;
//!
//! # fn main() -> anyhow::Result<()> {
//! let mut settings = runtime::config::settings::blank().files;
//! settings.clamd = Some("127.0.0.1:3310".to_owned());
//!
//! let feature = FilesFeature::new(&settings)?;
//! feature.install(&mut Extensions::new());
//! let routes = feature.public_routes();
//! # Ok(())
//! # }
//! ```
//!
//! # Scope
//!
//! This crate does not convert files or generate thumbnails. The `routing` crate tracks upload state and quotas, and
//! the `engine` crate stores the parts that stay in the cluster.

mod audio;
mod deleted_tenants;
pub mod email;
mod email_routes;
mod eml;
pub mod erased;
mod feature;
mod import;
pub mod inbound;
pub mod orphans;
pub mod routes;
pub mod scanner;
pub mod store;
#[cfg(test)]
mod tests;
mod widget_limits;

pub use self::feature::FilesFeature;

use std::time::Duration;

use routing::conversation::files::Blob;
use routing::limits::FILE_PART_MAX_BYTES;
use runtime::config::FileSettings;
use runtime::error::EngineError;
use runtime::limits::FILE_CONCURRENCY;
use runtime::problem::Problem;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use crate::scanner::Scanner;
use crate::store::FileStore;

/// How long a request waits for permission to buffer a file in memory. After this timeout, the client is asked to
/// retry.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(20);

/// Holds a node's virus scanner and object store client, and limits how many files are buffered in memory at once.
pub struct FileService {
    /// The virus scanner that checks each upload before it can be downloaded, or `None` if scanning is disabled.
    pub scanner: Option<Scanner>,
    /// The object store for file contents, or `None` if files are stored in the cluster.
    pub store: Option<FileStore>,
    permits: Semaphore,
}

impl FileService {
    /// Creates the service from the node's `[files]` settings.
    ///
    /// # Errors
    ///
    /// Returns an error if the object store's address is invalid.
    pub fn new(settings: &FileSettings) -> anyhow::Result<Self> {
        Ok(Self {
            scanner: Scanner::new(settings),
            store: FileStore::new(settings)?,
            permits: Semaphore::new(FILE_CONCURRENCY),
        })
    }

    /// Scans a file that belongs to no conversation, if a virus scanner is configured.
    ///
    /// # Errors
    ///
    /// Returns `file_infected` (422) or `scanner_unavailable` (503).
    pub async fn scan(&self, content: &[u8]) -> Result<(), Problem> {
        let Some(scanner) = &self.scanner else {
            return Ok(());
        };
        let parts = Vec::from_iter(content.chunks(FILE_PART_MAX_BYTES).map(|part| Blob(part.into())));
        routes::verdict(scanner, &scanner.scan(&parts).await)
    }

    /// Waits for a permit to buffer a whole file in memory.
    ///
    /// Returns `None` if no scanner or object store is configured, because files then need no buffering.
    ///
    /// # Errors
    ///
    /// Returns [`EngineError::Overloaded`] if no permit becomes available within 20 seconds.
    pub async fn acquire_permit(&self) -> Result<Option<SemaphorePermit<'_>>, EngineError> {
        if self.scanner.is_none() && self.store.is_none() {
            return Ok(None);
        }
        self.wait_for_permit().await
    }

    /// Like [`Self::acquire_permit`], for work that buffers a file in every configuration.
    async fn wait_for_permit(&self) -> Result<Option<SemaphorePermit<'_>>, EngineError> {
        let turn = timeout(PERMIT_TIMEOUT, self.permits.acquire()).await;
        let retry_after_ms = PERMIT_TIMEOUT.as_millis() as u64;
        let turn = turn.map_err(|_| EngineError::Overloaded { retry_after_ms })?;
        Ok(turn.ok())
    }
}
