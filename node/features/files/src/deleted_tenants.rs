//! Deletes the objects of deleted tenants from the object store. Every node does so, and again after a restart.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use engine::Engine;
use engine::shared_bucket::may_delete_shared;

use crate::FileService;

const INTERVAL: Duration = Duration::from_secs(10);

/// Runs until the future is dropped. Returns immediately if no store is configured.
pub(crate) async fn run(engine: Engine, files: Arc<FileService>) {
    let Some(store) = &files.store else { return };
    let (mut empty, mut postponed) = (BTreeSet::new(), BTreeSet::new());
    loop {
        tokio::time::sleep(INTERVAL).await;
        let metadata = engine.metadata();
        for &tenant in metadata.deleted.keys() {
            if empty.contains(&tenant) {
                continue;
            }
            if !may_delete_shared(&engine, tenant).await {
                if postponed.insert(tenant) {
                    tracing::info!(%tenant, "postponed removing a deleted tenant's files: another site may need them");
                }
                continue;
            }
            match store.remove_tenant(tenant).await {
                Ok(0) => _ = empty.insert(tenant),
                Ok(objects) => tracing::info!(%tenant, objects, "removed a deleted tenant's files"),
                Err(error) => tracing::warn!(%tenant, %error, "failed to remove a deleted tenant's files; will retry"),
            }
        }
    }
}
