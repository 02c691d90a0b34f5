//! What becomes of a file that people send, where operators say so: clamd looks at it, and its bytes go to an S3 compatible store.
//!
//! ```text
//!   upload ─► parts in the cluster ─► scan ─► object in the store ─► FinishFile { elsewhere: true }, with which the parts go
//! ```
//!
//! A node may die anywhere on the way. The upload is whole in the cluster until it is finished, so its sender has another node do all of it
//! again; the name of an object follows from its file, and the second one takes the place of the first. If the sender does not come back,
//! [`orphans`] removes it.

mod feature;
pub mod orphans;
pub mod routes;
pub mod scanner;
pub mod store;
#[cfg(test)]
mod tests;

pub use self::feature::FilesFeature;

use std::time::Duration;

use runtime::config::FileSettings;
use runtime::error::EngineError;
use runtime::limits::FILE_CONCURRENCY;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use crate::scanner::Scanner;
use crate::store::FileStore;

/// Whoever waits longer for others' files is told to come back.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(20);

/// Where files of this node go.
pub struct FileService {
    /// Looks at each before anybody gets it.
    pub scanner: Option<Scanner>,
    /// Has their bytes instead of the cluster.
    pub store: Option<FileStore>,
    permits: Semaphore,
}

impl FileService {
    /// As the configuration has it.
    ///
    /// # Errors
    /// The store has no address that can be used.
    pub fn new(settings: &FileSettings) -> anyhow::Result<Self> {
        Ok(Self {
            scanner: Scanner::new(settings),
            store: FileStore::new(settings)?,
            permits: Semaphore::new(FILE_CONCURRENCY),
        })
    }

    /// Waits until there is memory for a whole file. `None`: nobody wants one as a whole.
    ///
    /// # Errors
    /// Too many others wait, for a scanner or a store that is slow.
    pub async fn acquire_permit(&self) -> Result<Option<SemaphorePermit<'_>>, EngineError> {
        if self.scanner.is_none() && self.store.is_none() {
            return Ok(None);
        }
        let turn = timeout(PERMIT_TIMEOUT, self.permits.acquire()).await;
        let retry_after_ms = PERMIT_TIMEOUT.as_millis() as u64;
        let turn = turn.map_err(|_| EngineError::Overloaded { retry_after_ms })?;
        Ok(turn.ok())
    }
}
