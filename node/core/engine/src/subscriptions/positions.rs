//! Sends queue positions and estimated waits to the sockets that follow a waiting conversation.
//!
//! One task per node and tenant asks the leader for all positions that are due, in batches and without a read barrier.
//! A new follower is served at once, and the others once per `TICK`. The leader keeps no state for this, so a failover
//! or a tenant's move only fails a batch, which is repeated at the next tick.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use foldhash::HashMap;
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use protocol::conversation::Waiting as Status;
use routing::ids::{ConversationId, TenantId};
use runtime::error::EngineError;
use runtime::limits::{WAIT_STATUS_INTERVAL_MAX, WAIT_STATUS_INTERVAL_MIN};
use runtime::metrics;
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};

use super::Push;
use super::inbox::Inbox;
use crate::executor::{CommandExecutor, StaleReads};
use crate::query::{QueuePosition, QueuePositions};

const TICK: Duration = Duration::from_secs(1);
/// The most conversations in one request. A new follower waits for at most one such request before its own.
const BATCH_MAX: usize = 1_024;
/// The most concurrent requests to a leader that must be asked for each conversation separately.
const SINGLE_REQUESTS_MAX: usize = 32;

type Statuses = HashMap<ConversationId, Status>;

/// The sockets on this node that receive [`Push::Position`]. Clones share the same registry.
#[derive(Clone, Default)]
pub struct PositionFollowers(Arc<Mutex<HashMap<TenantId, TenantFollowers>>>);

#[derive(Default)]
struct TenantFollowers {
    conversations: HashMap<ConversationId, Waiting>,
    /// Each of `conversations` with its [`Waiting::due`].
    schedule: BTreeSet<(Option<Instant>, ConversationId)>,
    last_number: u64,
    joined: Arc<Notify>,
    poller: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Waiting {
    /// The time of the next lookup. `None` comes before any time.
    due: Option<Instant>,
    followers: Vec<Follower>,
}

struct Follower {
    number: u64,
    to: Inbox,
    sent: Option<Status>,
}

/// A guard for a socket's subscription to a queue position. Dropping it unsubscribes.
pub struct FollowingPosition {
    registry: PositionFollowers,
    tenant: TenantId,
    conversation: ConversationId,
    number: u64,
}

impl Drop for FollowingPosition {
    fn drop(&mut self) {
        if let Some(followers) = self.registry.0.lock().get_mut(&self.tenant) {
            followers.remove(self.conversation, self.number);
        }
    }
}

impl PositionFollowers {
    /// Sends a conversation's queue position and estimated wait to `to` as soon as possible, and again when they have
    /// changed, until the returned guard is dropped. Nothing is sent while the conversation is not waiting.
    pub fn follow(
        &self,
        core: Arc<dyn CommandExecutor>,
        tenant: TenantId,
        conversation: ConversationId,
        to: Inbox,
    ) -> FollowingPosition {
        let mut tenants = self.0.lock();
        let followers = tenants.entry(tenant).or_default();
        let number = followers.add(conversation, to);
        if followers.poller.as_ref().is_none_or(JoinHandle::is_finished) {
            let poller = self.clone().poll(StaleReads(core), tenant, followers.joined.clone());
            followers.poller = Some(runtime::task::spawn(poller));
        }
        FollowingPosition {
            registry: self.clone(),
            tenant,
            conversation,
            number,
        }
    }

    async fn poll(self, core: StaleReads, tenant: TenantId, joined: Arc<Notify>) {
        let mut tick = Instant::now();
        while let Some(batch) = self.due(tenant, tick) {
            if batch.is_empty() {
                let _ = timeout_at(tick + TICK, joined.notified()).await;
            } else {
                let found = look_up(&core, tenant, &batch).await;
                metrics::sockets::positions_requested(batch.len(), found.is_ok());
                let found =
                    found.inspect_err(|error| tracing::debug!(%tenant, %error, "failed to read queue positions"));
                if let Some(followers) = self.0.lock().get_mut(&tenant) {
                    followers.deliver(&batch, &found.unwrap_or_default(), tick);
                }
                // A local answer may never have been pending.
                tokio::task::yield_now().await;
            }
            if tick.elapsed() >= TICK {
                tick = Instant::now();
            }
        }
    }

    /// Returns the next batch of conversations that are due at `tick`. Unregisters the tenant and returns `None` if it
    /// has no followers left.
    fn due(&self, tenant: TenantId, tick: Instant) -> Option<Vec<ConversationId>> {
        let mut tenants = self.0.lock();
        let schedule = &tenants.get(&tenant)?.schedule;
        if schedule.is_empty() {
            tenants.remove(&tenant);
            return None;
        }
        let due = schedule.iter().take_while(|(due, _)| *due <= Some(tick));
        Some(due.take(BATCH_MAX).map(|(_, conversation)| *conversation).collect())
    }
}

impl TenantFollowers {
    fn add(&mut self, conversation: ConversationId, to: Inbox) -> u64 {
        self.last_number += 1;
        let (number, sent) = (self.last_number, None);
        let waiting = self.conversations.entry(conversation).or_default();
        waiting.followers.push(Follower { number, to, sent });
        self.schedule.remove(&(waiting.due.take(), conversation));
        self.schedule.insert((None, conversation));
        self.joined.notify_one();
        number
    }

    fn remove(&mut self, conversation: ConversationId, number: u64) {
        let Some(waiting) = self.conversations.get_mut(&conversation) else {
            return;
        };
        waiting.followers.retain(|follower| follower.number != number);
        if waiting.followers.is_empty() {
            self.schedule.remove(&(waiting.due, conversation));
            self.conversations.remove(&conversation);
        }
    }

    /// Pushes the statuses that have changed, and schedules the next lookup of each conversation in `batch`.
    fn deliver(&mut self, batch: &[ConversationId], found: &Statuses, tick: Instant) {
        for &conversation in batch {
            let Some(waiting) = self.conversations.get_mut(&conversation) else {
                continue;
            };
            let status = found.get(&conversation);
            // Without a status, either the request failed or the queue manager has not seen the conversation yet.
            let due = Some(tick + status.map_or(TICK, refresh_interval));
            self.schedule.remove(&(waiting.due, conversation));
            self.schedule.insert((due, conversation));
            waiting.due = due;
            let Some(&status) = status else { continue };
            for follower in &mut waiting.followers {
                if follower.sent.replace(status) != Some(status) {
                    follower.to.put(Push::Position(conversation, status));
                }
            }
        }
    }
}

async fn look_up(
    core: &dyn CommandExecutor,
    tenant: TenantId,
    batch: &[ConversationId],
) -> Result<Statuses, EngineError> {
    match core.query(tenant, QueuePositions(batch.to_vec())).await {
        Ok(found) => {
            let statuses = found.into_iter().map(|(conversation, status, staffed)| {
                let staffed = Some(staffed);
                (
                    conversation,
                    Status {
                        staffed,
                        ..status.into()
                    },
                )
            });
            Ok(statuses.collect())
        }
        // The leader may run release 1.0.
        Err(EngineError::NotSwitchedOn { .. }) => {
            let ask = |conversation| async move {
                let status = core.query(tenant, QueuePosition { conversation }).await?;
                Ok::<_, EngineError>(status.map(|status| (conversation, Status::from(status))))
            };
            let requests: Vec<_> = batch.iter().copied().map(ask).collect();
            let answers = stream::iter(requests).buffer_unordered(SINGLE_REQUESTS_MAX);
            let answers: Vec<_> = answers.try_collect().await?;
            Ok(answers.into_iter().flatten().collect())
        }
        Err(error) => Err(error),
    }
}

/// Returns a tenth of the median estimated wait, clamped to a fixed range.
fn refresh_interval(status: &Status) -> Duration {
    let tenth_ms = status.p50_ms.unwrap_or(0) / 10;
    Duration::from_millis(tenth_ms).clamp(WAIT_STATUS_INTERVAL_MIN, WAIT_STATUS_INTERVAL_MAX)
}

#[cfg(test)]
mod tests {
    use routing::command::WaitEstimate;

    use super::*;
    use crate::query::WaitStatus;

    #[test]
    fn long_waits_are_refreshed_less_often() {
        let of = |p50_ms: Option<u64>| {
            let estimate = p50_ms.map(|p50_ms| WaitEstimate { p50_ms, p90_ms: p50_ms });
            refresh_interval(&WaitStatus { position: 3, estimate }.into())
        };
        assert_eq!(of(Some(0)), WAIT_STATUS_INTERVAL_MIN);
        assert_eq!(of(Some(200_000)), Duration::from_secs(20));
        assert_eq!(of(Some(u64::MAX)), WAIT_STATUS_INTERVAL_MAX);
        assert_eq!(of(None), WAIT_STATUS_INTERVAL_MIN);
    }
}
