//! Deletes objects that abandoned uploads leave in the object store.
//!
//! An object is orphaned if a node fails after writing it and the client never retries. The replicated state discards
//! such an upload when it is canceled or after one day. From then on, the upload cannot be finished.
//!
//! Every node with a replica runs the cleanup, so it does not depend on any one node. Deleting an object is idempotent.

use std::sync::Arc;
use std::time::Duration;

use engine::executor::CommandExecutor;
use engine::store::tables::FileRef;
use engine::{Engine, query};

use crate::FileService;

/// The interval between checks for orphaned objects. Normal uploads finish quickly, so a check rarely finds one in
/// progress.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

/// Deletes orphaned objects from the object store once a minute. Returns immediately if no store is configured.
pub async fn run(engine: Engine, files: Arc<FileService>) {
    let mut left_behind = OrphanedUploads::default();
    while files.store.is_some() {
        tokio::time::sleep(SWEEP_INTERVAL).await;
        left_behind.sweep(&engine, &files, engine.unfinished_files()).await;
    }
}

/// Tracks uploads that may leave an orphaned object in the object store. An upload is tracked if it was fully received
/// but unfinished at the last check, or if its cleanup failed.
#[derive(Default)]
pub struct OrphanedUploads(Vec<FileRef>);

impl OrphanedUploads {
    /// Deletes the stored object of each tracked upload that was canceled or has expired. A failed deletion is retried
    /// by the next call.
    ///
    /// `unfinished` lists the uploads that are now fully received but not finished. They are tracked until the next
    /// call.
    pub async fn sweep(&mut self, core: &dyn CommandExecutor, files: &FileService, unfinished: Vec<FileRef>) {
        let before = std::mem::replace(&mut self.0, unfinished);
        for whose in before {
            if !self.0.contains(&whose) && !is_settled(core, files, &whose).await {
                self.0.push(whose);
            }
        }
    }
}

async fn is_settled(core: &dyn CommandExecutor, files: &FileService, whose: &FileRef) -> bool {
    match (core.query(whose.tenant, query::File(whose.file)).await, &files.store) {
        (Ok(None), Some(store)) => store.remove(whose).await.is_ok(),
        (Err(runtime::error::EngineError::UnknownTenant), _) => true,
        (answer, _) => answer.is_ok(),
    }
}
