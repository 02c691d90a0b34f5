//! Objects of uploads that came to nothing: a node died after it had brought one to the store, and its sender did not come back. The state
//! lets go of such an upload after a day, or when it is told to; nobody can finish it then.
//!
//! Every node that has a replica looks, so that one may be away in the meantime; an object can be removed more than once.

use std::sync::Arc;
use std::time::Duration;

use engine::executor::CommandExecutor;
use engine::store::tables::FileRef;
use engine::{Engine, query};

use crate::FileService;

/// Between two looks. Uploads that are finished as they should be are seldom seen.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

/// Looks for ever, if there is a store.
pub async fn run(engine: Engine, files: Arc<FileService>) {
    let mut left_behind = OrphanedUploads::default();
    while files.store.is_some() {
        tokio::time::sleep(SWEEP_INTERVAL).await;
        left_behind.sweep(&engine, &files, engine.unfinished_files()).await;
    }
}

/// Uploads that were whole and not finished at the last look, and what could not be removed then.
#[derive(Default)]
pub struct OrphanedUploads(Vec<FileRef>);

impl OrphanedUploads {
    /// Removes what the store has of those that are not among them any more, and are no file now.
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
        (answer, _) => answer.is_ok(),
    }
}
