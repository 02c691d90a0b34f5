//! Turns on out of office when approved time off begins.
//!
//! Out of office has no start time, so an approval stores a record that the tenant's leader acts on when it is due. The
//! absence then ends like any other, and an agent who returns early is not marked as absent again.

use std::time::Duration;

use engine::actors::sink::{Sink, Subscription};
use engine::service::records::{Batch, Collection, KeyRange, RecordStore, Transaction, is_conflict};
use engine::{AppState, query};
use futures::future::BoxFuture;
use routing::command::Command;
use routing::ids::{AgentId, Millis, TenantId};
use routing::platform::out_of_office;
use runtime::clock::now_ms;
use runtime::problem::Problem;

use crate::time_off::{TIME_OFF, time_key};

/// The agent, start and end of each period whose absence has not begun. Keys sort by the start.
pub(crate) const UPCOMING: Collection<(AgentId, Millis, Millis)> = Collection::new("workforce.upcoming_absences");
const ABSENCES: Collection<()> = Collection::new(out_of_office::COLLECTION);
/// The length of the shortest day. An appointment must not return an agent's conversations to their queues.
const PERIOD_MIN_MS: Millis = 23 * 3_600_000;
/// The longest sleep, because timers do not follow corrections of the clock.
const SLEEP_MAX: Duration = Duration::from_secs(600);

/// Returns the key in [`UPCOMING`] of the request `id`.
pub(crate) fn key(id: &str, start_ms: Millis) -> String {
    format!("{}/{id}", time_key(start_ms))
}

/// Returns whether approving time off for this period turns on out of office.
pub(crate) async fn applies(store: &RecordStore, (start_ms, end_ms): (Millis, Millis)) -> Result<bool, Problem> {
    let is_long = end_ms.saturating_sub(start_ms) >= PERIOD_MIN_MS;
    Ok(is_long && end_ms > now_ms() && store.supports_transactions().await?)
}

/// Adds the writes that drop the absence of the request `id`, or end it if it has begun.
pub(crate) async fn cancel(store: &RecordStore, batch: &mut Batch, id: &str) -> Result<(), Problem> {
    let Some(approved) = store.get(TIME_OFF, id).await? else {
        return Ok(());
    };
    let (agent, start_ms, end_ms) = approved.value;
    let upcoming = key(id, start_ms);
    match store.version(UPCOMING, &upcoming).await? {
        0 => batch.delete(ABSENCES, &out_of_office::key(agent, end_ms)),
        version => batch.expect(UPCOMING, &upcoming, version).delete(UPCOMING, &upcoming),
    };
    Ok(())
}

/// Begins the absences that are due, and returns the start of the next one.
pub(crate) async fn begin_due(state: &AppState, tenant: TenantId, now_ms: Millis) -> Result<Option<Millis>, Problem> {
    let store = state.records(tenant);
    while let Some(record) = store.list(UPCOMING, KeyRange::all(), 1).await?.pop() {
        let (agent, start_ms, end_ms) = record.value;
        if start_ms > now_ms {
            return Ok(Some(start_ms));
        }
        let member = state.query(tenant, query::Agent(agent)).await?;
        let used = member.filter(|_| end_ms > now_ms).map(|member| member.used);
        // Signing out would cut off a chat or a call. The absence then takes effect when the agent goes offline.
        let mut transaction = match used {
            Some(0) => Transaction::with_command(Command::SignOut { agent }),
            _ => Transaction::default(),
        };
        let batch = transaction.records.expect(UPCOMING, &record.key, record.version);
        batch.delete(UPCOMING, &record.key);
        if used.is_some() {
            batch.put(ABSENCES, &out_of_office::key(agent, end_ms), &());
        }
        let command = store.prepare(transaction).await?;
        let outcome = state.backend.command(tenant, None, command).await;
        // A conflict means that the time off was canceled in the meantime.
        if let Err(problem) = outcome.map_err(Problem::from)
            && !is_conflict(&problem)
        {
            return Err(problem);
        }
    }
    Ok(None)
}

pub(crate) struct AbsenceStarter(pub AppState);

impl Sink for AbsenceStarter {
    fn kind(&self) -> &'static str {
        "workforce_absences"
    }

    fn collection(&self) -> Option<&'static str> {
        Some(UPCOMING.name())
    }

    fn run<'a>(&'a self, subscription: &'a mut Subscription) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            while !subscription.is_stopping() {
                let seen = subscription.revision(UPCOMING.name());
                let next_ms = match begin_due(&self.0, subscription.tenant, now_ms()).await {
                    Ok(next_ms) => next_ms.unwrap_or(Millis::MAX),
                    Err(problem) if problem.code == "unknown_tenant" => break,
                    Err(problem) => anyhow::bail!("failed to turn on out of office: {}", problem.detail),
                };
                let delay = Duration::from_millis(next_ms.saturating_sub(now_ms())).min(SLEEP_MAX);
                let _ = tokio::time::timeout(delay, subscription.records_changed(UPCOMING.name(), seen)).await;
            }
            Ok(())
        })
    }
}
