//! Lets the queries of one request or watch share read barriers.
//!
//! A completed barrier proves that the local replica has everything that was committed before the barrier began. A
//! later query therefore needs none of its own, unless it must also reflect what was committed since then.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use cluster::state_machine::ShardId;
use parking_lot::Mutex;
use tokio::time::Instant;

/// The age up to which a barrier is shared. It limits how stale a replica that is cut off from its leader can be.
const STALENESS_MAX: Duration = Duration::from_secs(1);

tokio::task_local! {
    /// The time before which every acknowledged command must be visible to this task's queries, if there is one.
    static REQUIRED: Cell<Option<Instant>>;
}

/// Runs `reads`, whose queries reflect every command that was acknowledged before this call or that they sent. They
/// need only one read barrier together. Tasks that they spawn are not affected.
pub fn as_of_now<F: Future>(reads: F) -> impl Future<Output = F::Output> {
    REQUIRED.scope(Cell::new(Some(Instant::now())), reads)
}

/// Runs `reads`, whose queries may be up to a second stale. They need no read barrier on a node that is in use.
pub fn recent<F: Future>(reads: F) -> impl Future<Output = F::Output> {
    REQUIRED.scope(Cell::new(None), reads)
}

/// Makes the current task's further queries reflect the command that has just returned.
pub(crate) fn after_command() {
    // Outside a scope, every query has its own barrier.
    let _ = REQUIRED.try_with(|required| required.set(Some(Instant::now())));
}

/// The start of the latest read barrier that has completed on each local replica.
#[derive(Default)]
pub(crate) struct Barriers(Mutex<BTreeMap<ShardId, Instant>>);

impl Barriers {
    pub(crate) fn completed(&self, shard: ShardId, started: Instant) {
        let mut all = self.0.lock();
        let latest = all.entry(shard).or_insert(started);
        *latest = started.max(*latest);
    }

    /// Returns whether the current task may read the shard's replica without another barrier.
    pub(crate) fn is_fresh(&self, shard: ShardId) -> bool {
        let Ok(required) = REQUIRED.try_with(Cell::get) else {
            return false;
        };
        // A barrier that began at the same tick of the clock may have begun earlier.
        let suffices = |started: &Instant| Some(*started) > required && started.elapsed() < STALENESS_MAX;
        self.0.lock().get(&shard).is_some_and(suffices)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const SHARD: ShardId = ShardId(1);
    const TICK: Duration = Duration::from_millis(1);

    #[tokio::test(start_paused = true)]
    async fn request_shares_only_barriers_that_began_after_it_and_its_commands() {
        let barriers = Barriers::default();
        let before = Instant::now();
        as_of_now(async {
            barriers.completed(SHARD, before);
            assert!(!barriers.is_fresh(SHARD));
            advance(TICK).await;
            barriers.completed(SHARD, Instant::now());
            assert!(barriers.is_fresh(SHARD));
            assert!(!barriers.is_fresh(ShardId(2)));
            after_command();
            assert!(!barriers.is_fresh(SHARD));
        })
        .await;
        assert!(!barriers.is_fresh(SHARD), "outside a scope");
    }

    #[tokio::test(start_paused = true)]
    async fn recent_reads_need_a_barrier_every_second() {
        let barriers = Barriers::default();
        barriers.completed(SHARD, Instant::now());
        advance(STALENESS_MAX - TICK).await;
        assert!(recent(async { barriers.is_fresh(SHARD) }).await);
        advance(TICK).await;
        assert!(!recent(async { barriers.is_fresh(SHARD) }).await);
    }
}
