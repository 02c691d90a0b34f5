//! Deletes stored responses when they expire or may describe an erased contact.

use std::time::Duration;

use engine::AppState;
use engine::actors::sink::{Sink, Subscription};
use engine::service::records::{Batch, KeyRange, RecordStore, retry_on_conflict};
use futures::future::BoxFuture;
use routing::ids::{Millis, TenantId};
use routing::platform::records::{RecordHead, TOTAL_MAX_BYTES};
use runtime::clock::now_ms;
use runtime::problem::Problem;

use super::record::{CONTACT_PREFIX, Progress, REQUESTS};

const SWEEP_INTERVAL: Duration = Duration::from_secs(300);
/// The number of responses that a sweep keeps. Other features share the tenant's limit on records.
pub const RESPONSES_MAX: usize = 100_000;
/// The total size of the responses that a sweep keeps.
pub const RESPONSES_MAX_BYTES: u64 = TOTAL_MAX_BYTES / 16;
const DELETE_BATCH: usize = 200;
/// The number of responses that an erasure holds in memory at a time.
const ERASE_BATCH: usize = 100;

/// Deletes a tenant's expired responses on its leader.
pub(crate) struct ResponseExpiry(pub AppState);

impl Sink for ResponseExpiry {
    fn kind(&self) -> &'static str {
        "response_expiry"
    }

    fn collection(&self) -> Option<&'static str> {
        Some(REQUESTS.name())
    }

    fn run<'a>(&'a self, subscription: &'a mut Subscription) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let records = self.0.records(subscription.tenant);
            while subscription.sleep(SWEEP_INTERVAL).await {
                let swept = retry_on_conflict(|| delete_expired_responses(&records, now_ms())).await;
                swept.map_err(|problem| anyhow::anyhow!(problem.detail))?;
            }
            Ok(())
        })
    }
}

/// Deletes the stored responses that have expired at `at_ms`, and the oldest ones beyond the limit.
///
/// # Errors
/// Returns `stale_version` if one of their keys was used again meanwhile. Also fails if the cluster is unavailable.
pub async fn delete_expired_responses(records: &RecordStore, at_ms: Millis) -> Result<(), Problem> {
    let mut keys = records.all_heads(REQUESTS, KeyRange::all()).await?;
    // Versions increase with time.
    keys.sort_unstable_by_key(|(_, head)| head.version);
    let mut count = keys.len() - count_within_limits(keys.iter().rev().map(|(_, head)| head.value.bytes));
    while let Some((key, _)) = keys.get(count)
        && records
            .get(REQUESTS, key)
            .await?
            .is_none_or(|record| record.value.is_expired(at_ms))
    {
        count += 1;
    }
    delete(records, &keys[..count]).await
}

/// Returns how many responses can be kept, given their sizes in bytes, newest first.
pub fn count_within_limits(sizes: impl Iterator<Item = u64>) -> usize {
    let mut total = 0;
    let fits = |size: &u64| {
        total += *size;
        total <= RESPONSES_MAX_BYTES
    };
    sizes.take(RESPONSES_MAX).take_while(fits).count()
}

/// Deletes every stored response that may describe a contact. It is not recorded which contacts they describe.
pub(crate) async fn erase_contact_responses(state: &AppState, tenant: TenantId) -> Result<(), Problem> {
    let records = state.records(tenant);
    let mut range = KeyRange::prefix(CONTACT_PREFIX);
    loop {
        let last = retry_on_conflict(|| erase_page(&records, range.clone())).await?;
        match last {
            Some(key) => range = range.after(key),
            None => return Ok(()),
        }
    }
}

/// Erases the first responses in `range`, and returns the last key, or `None` if the range is empty.
async fn erase_page(records: &RecordStore, range: KeyRange) -> Result<Option<String>, Problem> {
    let (mut batch, mut last) = (Batch::default(), None);
    for mut record in records.list(REQUESTS, range, ERASE_BATCH).await? {
        batch.expect(REQUESTS, &record.key, record.version);
        if matches!(record.value.progress, Progress::Done(_)) {
            batch.delete(REQUESTS, &record.key);
        } else {
            // Only this record keeps a retry from running again. Without its lease, the attempt stores no response.
            record.value.progress = Progress::Interrupted;
            batch.put(REQUESTS, &record.key, &record.value);
        }
        last = Some(record.key);
    }
    if last.is_some() {
        records.commit(batch).await?;
    }
    Ok(last)
}

async fn delete(records: &RecordStore, keys: &[(String, RecordHead)]) -> Result<(), Problem> {
    for chunk in keys.chunks(DELETE_BATCH) {
        let mut batch = Batch::default();
        for (key, head) in chunk {
            batch.expect(REQUESTS, key, head.version).delete(REQUESTS, key);
        }
        records.commit(batch).await?;
    }
    Ok(())
}
