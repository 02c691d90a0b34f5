//! Deletes the files of erased and purged conversations, and releases their share of the tenant's storage quota.
//!
//! Such files are already unreadable, because their keys are gone. The shard's leader looks for them whenever a
//! tenant's keys change, and when it becomes the leader, so a failover leaves none behind.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use engine::executor::CommandExecutor;
use engine::shared_bucket::may_delete_shared;
use engine::store::tables::FileRef;
use engine::{Engine, query};
use routing::command::Command;
use routing::conversation::files::StoredFile;
use routing::ids::TenantId;
use routing::platform::keys::Keys;
use tokio::time::Instant;

use crate::FileService;

/// The interval between checks for changed keys.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The delay before an incomplete cleanup is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(60);

/// The last cleanup of a tenant's files.
struct Cleanup {
    /// The tenant's keys when the cleanup began.
    keys: Weak<Keys>,
    /// When to repeat the cleanup, if it was incomplete.
    retry_at: Option<Instant>,
}

/// Deletes the files of erased conversations on the shards that this node leads, until the future is dropped.
pub async fn run(engine: Engine, files: Arc<FileService>) {
    let mut cleanups: HashMap<TenantId, Cleanup> = HashMap::new();
    loop {
        runtime::ticks::sleep_to_tick(CHECK_INTERVAL).await;
        let mut previous = std::mem::take(&mut cleanups);
        for (tenant, keys) in engine.led_tenant_keys() {
            let is_current =
                |last: &Cleanup| last.keys.ptr_eq(&keys) && last.retry_at.is_none_or(|at| Instant::now() < at);
            if let Some(last) = previous.remove(&tenant).filter(is_current) {
                cleanups.insert(tenant, last);
                continue;
            }
            let result = delete_erased_files(&engine, &files, tenant, || may_delete_shared(&engine, tenant)).await;
            if let Err(error) = &result {
                let why = format!("{error:#}");
                tracing::warn!(%tenant, why, "failed to delete the files of erased conversations; will retry");
            }
            let retry_at = result.is_err().then(|| Instant::now() + RETRY_DELAY);
            cleanups.insert(tenant, Cleanup { keys, retry_at });
        }
    }
}

/// Deletes all files of a tenant's erased conversations from the cluster and from the object store.
///
/// `may_delete_objects` is called before each batch of deletions from the object store, and can postpone them.
///
/// # Errors
///
/// Returns an error if the cluster or the object store is unavailable, or if deletions were postponed. The next call
/// deletes the remaining files.
pub async fn delete_erased_files<F: Future<Output = bool>>(
    core: &dyn CommandExecutor,
    service: &FileService,
    tenant: TenantId,
    may_delete_objects: impl Fn() -> F,
) -> anyhow::Result<()> {
    let (mut after, mut store_error) = (None, None);
    loop {
        let page = core.query(tenant, query::ErasedFiles { after }).await?;
        let has_objects = service.store.is_some() && !page.files.is_empty();
        if has_objects && store_error.is_none() && !may_delete_objects().await {
            store_error = Some(anyhow::anyhow!("the standby site has not received the erasure"));
        }
        let mut files = Vec::new();
        for file in page.files {
            if store_error.is_none() {
                store_error = delete_object(service, tenant, file).await.err();
            }
            // A file in the object store stays listed until its object is gone.
            if store_error.is_none() || file.bytes > 0 {
                files.push(file);
            }
        }
        if !files.is_empty() {
            core.command(tenant, None, Command::ReleaseFiles { files }).await?;
        }
        after = page.next;
        if after.is_none() {
            return store_error.map_or(Ok(()), Err);
        }
    }
}

/// Deletes a file's object. A file in the cluster can have one too, if the write to the store timed out.
async fn delete_object(service: &FileService, tenant: TenantId, stored: StoredFile) -> anyhow::Result<()> {
    let Some(store) = &service.store else {
        anyhow::ensure!(
            stored.bytes > 0,
            "a file is in an object store, but this node has none configured"
        );
        return Ok(());
    };
    let whose = FileRef {
        tenant,
        conversation: stored.conversation,
        file: stored.file,
    };
    store.remove_erased(&whose).await
}
