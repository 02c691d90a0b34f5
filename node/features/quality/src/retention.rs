//! Deletes the reviews and calibrations of the conversations that started before the report cutoff.

use engine::AppState;
use engine::query::{IsHeld, dated_from};
use engine::service::records::{Batch, Collection, KeyRange};
use futures::future::BoxFuture;
use routing::ids::{ConversationId, Millis, TenantId};
use routing::platform::holds::HoldTarget;
use runtime::metrics;
use runtime::problem::Problem;

use crate::calibrations::CALIBRATIONS;
use crate::listing::PAGE_MAX;
use crate::reviews::store::{self, REVIEWS};

/// Returns the keys of the conversations that started before `cutoff_ms`.
async fn keys_before<T>(
    state: &AppState,
    tenant: TenantId,
    collection: Collection<T>,
    cutoff_ms: Millis,
) -> Result<Vec<ConversationId>, Problem> {
    let range = KeyRange::between("", dated_from(cutoff_ms).to_string());
    let keys = state.records(tenant).keys(collection, range).await?;
    Ok(keys.iter().filter_map(|(key, _)| key.parse().ok()).collect())
}

async fn is_held(state: &AppState, tenant: TenantId, id: ConversationId) -> Result<bool, Problem> {
    state.query(tenant, IsHeld(vec![HoldTarget::Conversation(id)])).await
}

/// Deletes expired reviews with their index entries. Their scores expire with the conversations' other feedback.
pub(crate) fn expire_reviews(
    state: &AppState,
    tenant: TenantId,
    cutoff_ms: Millis,
) -> BoxFuture<'_, Result<(), Problem>> {
    Box::pin(async move {
        let records = state.records(tenant);
        for ids in keys_before(state, tenant, REVIEWS, cutoff_ms).await?.chunks(PAGE_MAX) {
            let (mut batch, mut count) = (Batch::default(), 0);
            for &id in ids {
                if !is_held(state, tenant, id).await?
                    && let Some(review) = store::get(&records, id).await?
                {
                    store::stage(&mut batch, id, Some(&review), None);
                    count += 1;
                }
            }
            commit(state, tenant, batch, count).await?;
        }
        Ok(())
    })
}

/// Deletes expired calibrations.
pub(crate) fn expire_calibrations(
    state: &AppState,
    tenant: TenantId,
    cutoff_ms: Millis,
) -> BoxFuture<'_, Result<(), Problem>> {
    Box::pin(async move {
        for ids in keys_before(state, tenant, CALIBRATIONS, cutoff_ms)
            .await?
            .chunks(PAGE_MAX)
        {
            let (mut batch, mut count) = (Batch::default(), 0);
            for &id in ids {
                if !is_held(state, tenant, id).await? {
                    batch.delete(CALIBRATIONS, &id.to_string());
                    count += 1;
                }
            }
            commit(state, tenant, batch, count).await?;
        }
        Ok(())
    })
}

async fn commit(state: &AppState, tenant: TenantId, batch: Batch, count: usize) -> Result<(), Problem> {
    if count > 0 {
        state.records(tenant).commit(batch).await?;
        metrics::retention::removed("quality_records", count);
    }
    Ok(())
}
