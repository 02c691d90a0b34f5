//! A worker on the shard's leader that counts repeat contacts for first contact resolution. See [`routing::platform::repeats`].
//!
//! Each resolution is counted once, even if an old and a new leader run at the same time: a batch names the number of
//! batches before it, and changes the marks that it counts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::shards::Lane;
use routing::command::Command;
use routing::ids::TenantId;
use runtime::error::EngineError;

use super::leader_context::LeaderContext;
use crate::store::applied_events::EventTail;

/// The wait between passes, during which repeats gather into one command.
const INTERVAL: Duration = Duration::from_secs(3);
/// The timeout of a read barrier or a proposal.
const DEADLINE: Duration = Duration::from_secs(10);
/// The number of feed items without repeats after which the checkpoint is saved. A new leader examines them again.
const CHECKPOINT_ITEMS: u64 = 200_000;

/// Counts the repeat contacts of the shard's tenants until the future is dropped.
pub async fn run(leader: Arc<LeaderContext>) {
    let (mut cursors, mut has_more) = (BTreeMap::<TenantId, (u64, Arc<EventTail>)>::new(), false);
    loop {
        if !std::mem::take(&mut has_more) {
            tokio::time::sleep(INTERVAL).await;
        }
        let feeds: Vec<_> = {
            let state = leader.state.read();
            cursors.retain(|id, _| state.tenant(*id).is_some());
            let tenants = state.tenants();
            tenants
                .map(|(id, tenant)| (id, tenant.repeat_progress(), tenant.feed().1))
                .collect()
        };
        for (tenant, progress, last) in feeds {
            let (cursor, tail) = cursors
                .entry(tenant)
                .or_insert_with(|| (0, Arc::new(leader.feed.tail(tenant))));
            *cursor = progress.checked.max(*cursor);
            tail.advance(*cursor);
            if *cursor >= last {
                continue;
            }
            match count(&leader, tenant, progress, Arc::clone(tail), *cursor).await {
                Ok((checked, more)) => (*cursor, has_more) = (checked, has_more || more),
                Err(EngineError::NoLeader | EngineError::OutcomeUnknown | EngineError::UnknownTenant) => {}
                Err(error) => tracing::warn!(%tenant, %error, "failed to count repeat contacts; will retry"),
            }
        }
    }
}

/// Counts the repeats in a part of the feed after item `after`. Returns the part's last item, and whether more follow.
async fn count(
    leader: &LeaderContext,
    tenant: TenantId,
    progress: routing::platform::repeats::RepeatProgress,
    tail: Arc<EventTail>,
    after: u64,
) -> Result<(u64, bool), EngineError> {
    // The state is briefly ahead of the rows. After the barrier, the marks reflect every batch in `progress`.
    let barrier = leader.shards.read_barrier(leader.shard, DEADLINE).await;
    barrier.map_err(|_| EngineError::NoLeader)?;
    let reader = leader.reader.clone().with_row_barrier(leader.shards.clone());
    let scan = reader.read(tenant, move |replica| replica.find_repeats(Some(&tail), after));
    let scan = scan.await?;
    if !scan.repeats.is_empty() || scan.checked - progress.checked >= CHECKPOINT_ITEMS {
        for batch in progress.advance(scan.checked, &scan.repeats) {
            let (repeats, command) = (batch.repeats.len(), Command::CountRepeats(batch));
            let result = leader.try_propose(tenant, Lane::Client, &command, DEADLINE).await;
            let result = result.map_err(|_| EngineError::OutcomeUnknown)?;
            result.map_err(EngineError::Rejected)?;
            runtime::metrics::repeat_contacts(repeats);
        }
    }
    Ok((scan.checked, scan.has_more))
}
