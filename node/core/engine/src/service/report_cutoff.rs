//! The time before which a tenant's report data has expired. Routes use it to say so instead of reporting zeros.

use axum::http::StatusCode;
use routing::ids::{Millis, TenantId};
use runtime::clock::written;
use runtime::problem::Problem;

use super::AppState;
use super::records::{Batch, Collection, KeyRange};
use crate::query::REPORT_CUTOFF_COLLECTION;

const CUTOFF: Collection<bool> = Collection::new(REPORT_CUTOFF_COLLECTION);

/// Returns the start of the first UTC day whose report data has not expired, or 0 if none has.
///
/// # Errors
/// Fails if the cluster is unavailable.
pub async fn get(state: &AppState, tenant: TenantId) -> Result<Millis, Problem> {
    let keys = state.records(tenant).keys(CUTOFF, KeyRange::all()).await?;
    Ok(keys.first().and_then(|(key, _)| key.parse().ok()).unwrap_or(0))
}

/// Moves the cutoff forward to `cutoff_ms`, but never back. The archive's workers then remove the data.
///
/// # Errors
/// Returns `stale_version` if the cutoff has changed meanwhile. Also fails if the cluster is unavailable.
pub async fn advance(state: &AppState, tenant: TenantId, cutoff_ms: Millis) -> Result<(), Problem> {
    let (store, mut batch) = (state.records(tenant), Batch::default());
    batch.expect_revision(CUTOFF, store.revision(CUTOFF).await?);
    for (key, _) in store.keys(CUTOFF, KeyRange::all()).await? {
        if key.parse::<Millis>().is_ok_and(|stored_ms| stored_ms >= cutoff_ms) {
            return Ok(());
        }
        batch.delete(CUTOFF, &key);
    }
    batch.put(CUTOFF, &cutoff_ms.to_string(), &true);
    store.commit(batch).await.map(drop)
}

/// Checks that the report data from `from_ms` on has not expired.
///
/// # Errors
/// Returns `report_data_expired` (410) if some has. Also fails if the cluster is unavailable.
pub async fn require_from(state: &AppState, tenant: TenantId, from_ms: Millis) -> Result<(), Problem> {
    match get(state, tenant).await? {
        cutoff_ms if from_ms < cutoff_ms => Err(expired(cutoff_ms)),
        _ => Ok(()),
    }
}

/// Returns the error for a request for report data from before `cutoff_ms`.
pub fn expired(cutoff_ms: Millis) -> Problem {
    let detail = format!(
        "the retention policy has removed the report data from before {}; choose a later period",
        written(cutoff_ms)
    );
    Problem::new(StatusCode::GONE, "report_data_expired", detail)
}
