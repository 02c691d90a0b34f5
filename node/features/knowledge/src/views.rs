//! Counts how often customers open each article.
//!
//! A node collects views in memory, and adds them to the articles' records in batches. A node that stops loses those
//! that it has not written.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engine::AppState;
use engine::service::records::{Batch, Collection, RecordStore, retry_on_conflict};
use parking_lot::Mutex;
use routing::ids::TenantId;
use runtime::problem::Problem;

/// The number of views by article name.
pub(crate) const VIEWS: Collection<u64> = Collection::new("knowledge.views");

const WRITE_INTERVAL: Duration = Duration::from_secs(10);
const BATCH_ARTICLES: usize = 32;

type Counts = BTreeMap<String, u64>;

/// The views that this node has not written yet.
#[derive(Clone, Default)]
pub(crate) struct Pending(Arc<Mutex<BTreeMap<TenantId, Counts>>>);

/// Notes a view of the article `name`, which must exist.
pub(crate) fn note(state: &AppState, tenant: TenantId, name: &str) {
    let pending = state.extension::<Pending>();
    let mut tenants = pending.0.lock();
    *tenants.entry(tenant).or_default().entry(name.to_owned()).or_default() += 1;
}

async fn add(records: &RecordStore, counts: &[(String, u64)]) -> Result<u64, Problem> {
    let mut batch = Batch::default();
    for (name, count) in counts {
        let stored = records.get(VIEWS, name).await?;
        let (version, earlier) = stored.map_or((0, 0), |record| (record.version, record.value));
        batch.expect(VIEWS, name, version);
        batch.put(VIEWS, name, &(earlier + count));
    }
    records.commit(batch).await
}

async fn write(state: &AppState, tenant: TenantId, counts: Counts) -> Result<(), Problem> {
    let (records, counts) = (state.records(tenant), Vec::from_iter(counts));
    if records.supports_transactions().await? {
        for some in counts.chunks(BATCH_ARTICLES) {
            retry_on_conflict(|| add(&records, some)).await?;
        }
    }
    Ok(())
}

/// Writes this node's views.
pub(crate) async fn flush(state: &AppState) {
    let tenants = std::mem::take(&mut *state.extension::<Pending>().0.lock());
    for (tenant, counts) in tenants {
        // A write with an unknown outcome is not repeated, because it could count twice.
        if let Err(problem) = Box::pin(write(state, tenant, counts)).await {
            tracing::warn!(%tenant, code = problem.code, "failed to count article views");
        }
    }
}

pub(crate) async fn run(state: AppState) {
    loop {
        tokio::time::sleep(WRITE_INTERVAL).await;
        flush(&state).await;
    }
}
