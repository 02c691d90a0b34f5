//! Records the activity and the problems of a channel account other than a mailbox.

use std::time::Duration;

use engine::AppState;
use engine::actors::leader_context::LeaderContext;
pub(crate) use protocol::channel_health::ACCOUNT_ERROR;
use protocol::channel_health::{CONNECTION_FAILED, ChannelHealth, ChannelProblem};
use routing::ids::{ConversationId, TenantId};
use runtime::cache::TtlCache;
use runtime::clock::now_ms;
use tokio::time::timeout;

use super::state::AccountStore;
use crate::truncate;

/// The precision of the recorded times, which limits a busy account to a few writes per minute.
const PRECISION_MS: u64 = 60_000;
/// The longest delay that recording adds to a webhook's response.
const RECORD_TIMEOUT: Duration = Duration::from_secs(1);
/// The code of a temporary failure to send, which ends with the next accepted message.
pub(crate) const SENDING_DELAYED: &str = "sending_delayed";
const DELIVERY_FAILED: &str = "delivery_failed";
const DETAIL_MAX_BYTES: usize = 500;

/// The observations that this node made in the last few seconds, by tenant, account and code.
#[derive(Clone, Default)]
pub(crate) struct RecentObservations(TtlCache<(TenantId, String, &'static str), ()>);

/// Something that happened to an account.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Observation<'a> {
    Received,
    Sent,
    /// A message of this conversation failed permanently. The reason can quote the customer, so it stays there.
    Undelivered(ConversationId),
    /// The state of the connection, or `None` if the account has none.
    Connection(Option<bool>),
    /// A problem's code and description, which must not contain customer data.
    Problem(&'static str, &'a str),
    /// The problem with this code no longer exists.
    Resolved(&'static str),
}

impl Observation<'_> {
    fn apply(self, health: &mut ChannelHealth, now_ms: u64) {
        let advance = |last_ms: u64| {
            if last_ms + PRECISION_MS <= now_ms {
                now_ms
            } else {
                last_ms
            }
        };
        match self {
            Self::Received => health.last_received_ms = Some(health.last_received_ms.map_or(now_ms, advance)),
            Self::Sent => {
                health.last_sent_ms = Some(health.last_sent_ms.map_or(now_ms, advance));
                Self::Resolved(ACCOUNT_ERROR).apply(health, now_ms);
                Self::Resolved(SENDING_DELAYED).apply(health, now_ms);
            }
            Self::Undelivered(conversation) => {
                Observation::Problem(
                    DELIVERY_FAILED,
                    "a message could not be delivered; its conversation shows the reason",
                )
                .apply(health, now_ms);
                // Replacing the example only with the time keeps a failing campaign from writing for every message.
                let mut problems = health.problems.iter_mut();
                if let Some(problem) =
                    problems.find(|problem| problem.code == DELIVERY_FAILED && problem.last_ms == now_ms)
                {
                    problem.conversation = Some(conversation);
                }
            }
            Self::Connection(connected) => {
                health.connected = connected;
                if connected != Some(false) {
                    Self::Resolved(CONNECTION_FAILED).apply(health, now_ms);
                }
            }
            Self::Problem(code, detail) => {
                *health = std::mem::take(health).current(now_ms);
                let detail = truncate(detail, DETAIL_MAX_BYTES).to_owned();
                match health.problems.iter_mut().find(|problem| problem.code == code) {
                    Some(problem) => (problem.detail, problem.last_ms) = (detail, advance(problem.last_ms)),
                    None => health.problems.push(ChannelProblem {
                        code: code.to_owned(),
                        detail,
                        conversation: None,
                        since_ms: now_ms,
                        last_ms: now_ms,
                    }),
                }
            }
            Self::Resolved(code) => health.problems.retain(|problem| problem.code != code),
        }
    }

    /// Records the observation if it changes the account's health. Errors are ignored, because the next occurrence
    /// records it again.
    pub(crate) async fn record(self, store: &AccountStore) {
        let now_ms = now_ms();
        let write = store.update(|state| self.apply(&mut state.channel_health, now_ms));
        let is_changed = matches!(timeout(RECORD_TIMEOUT, write).await, Ok(Ok(true)));
        if is_changed && let Self::Problem(code, detail) = self {
            tracing::warn!(tenant = %store.tenant, account = store.account.name, code, detail, "a channel account has a problem");
        }
    }

    /// Like [`Self::record`], but costs nothing if the leader's replica shows that nothing changes.
    pub(crate) async fn record_as_leader(self, store: &AccountStore, leader: &LeaderContext) {
        let before = store.read_local(leader).channel_health;
        let mut after = before.clone();
        self.apply(&mut after, now_ms());
        if after != before {
            self.record(store).await;
        }
    }

    /// Like [`Self::record`], unless this node has just recorded an observation with the same `key`.
    async fn record_throttled(self, state: &AppState, tenant: TenantId, account: &str, key: &'static str) {
        let (RecentObservations(recent), key) = (
            state.extension::<RecentObservations>(),
            (tenant, account.to_owned(), key),
        );
        if recent.get(&key).await.is_none() {
            recent.insert(key, ()).await;
            Box::pin(self.record(&AccountStore::new(state, tenant, account))).await;
        }
    }
}

/// Shows a problem on the account's page. `detail` must not contain customer data.
pub(crate) async fn record_problem(
    state: &AppState,
    tenant: TenantId,
    account: &str,
    code: &'static str,
    detail: &str,
) {
    let problem = Observation::Problem(code, detail);
    problem.record_throttled(state, tenant, account, code).await;
}

/// Records that an authentic event has arrived.
pub(crate) async fn record_inbound(state: &AppState, tenant: TenantId, account: &str) {
    Observation::Received.record_throttled(state, tenant, account, "").await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_account_error_lasts_until_a_send_and_a_warning_expires() {
        let mut health = ChannelHealth::default();
        Observation::Problem(ACCOUNT_ERROR, "expired").apply(&mut health, 1);
        Observation::Problem("invalid_event", "no sender").apply(&mut health, 1);
        let before = health.clone();
        Observation::Problem(ACCOUNT_ERROR, "expired").apply(&mut health, 2);
        assert_eq!(health, before, "a repetition needs no write");

        let next_week_ms = 7 * 24 * 3_600_000;
        Observation::Received.apply(&mut health, next_week_ms);
        assert_eq!(health.clone().current(next_week_ms).problems, before.problems[..1]);
        Observation::Sent.apply(&mut health, next_week_ms);
        assert_eq!((health.failure(), health.problems.len()), (None, 1));
    }
}
