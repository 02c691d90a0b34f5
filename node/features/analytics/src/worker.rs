//! The continuous export, which runs for the tenants whose shards this node leads.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, anyhow};
use engine::{AppState, Engine};
use futures::TryStreamExt;
use futures::future::BoxFuture;
use object_store::ObjectStore;
use object_store::buffered::BufWriter;
use object_store::prefix::PrefixStore;
use routing::ids::TenantId;
use runtime::metrics;
use runtime::problem::Problem;
use tokio::time::{Instant, sleep};

use crate::changes::{AnalyticsChanges, changes};
use crate::export::Exporter;
use crate::sync::{Source, SyncOptions, SyncReport, sync};
use crate::table::{AnalyticsTable, parse_day};

const TICK: Duration = Duration::from_secs(1);
/// The longest delay before a failed export is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(60);

fn failed(problem: Problem) -> anyhow::Error {
    anyhow!("{} ({})", problem.detail, problem.code)
}

impl Source for Exporter {
    fn changes<'a>(&'a self, cursor: Option<&'a str>) -> BoxFuture<'a, Result<AnalyticsChanges>> {
        Box::pin(async move { changes(self, cursor).await.map_err(failed) })
    }

    fn copy<'a>(
        &'a self,
        table: AnalyticsTable,
        day: Option<&'a str>,
        to: &'a mut BufWriter,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let mut content = self.file(table, day.and_then(parse_day).unwrap_or(0)).map_err(failed)?;
            while let Some(part) = content.try_next().await.map_err(failed)? {
                to.put(part).await?;
            }
            Ok(())
        })
    }
}

/// When a tenant's last complete export began, or else when this node became its leader, and when the next one is due.
#[derive(Clone, Copy)]
struct Schedule {
    exported: Instant,
    due: Instant,
}

/// Updates the schedules to cover the tenants that this node leads, and publishes the lag.
fn refresh(engine: &Engine, schedules: &mut BTreeMap<TenantId, Schedule>) {
    let (earlier, now) = (std::mem::take(schedules), Instant::now());
    for (tenant, _) in engine.led_tenant_keys() {
        let new = Schedule {
            exported: now,
            due: now,
        };
        schedules.insert(tenant, earlier.get(&tenant).copied().unwrap_or(new));
    }
    let lags = schedules.values().map(|schedule| schedule.exported.elapsed());
    metrics::analytics::lag(lags.max().unwrap_or_default());
}

/// Runs until the future is dropped.
pub(crate) async fn run((engine, state, store, interval): (Engine, AppState, Arc<dyn ObjectStore>, Duration)) {
    let mut schedules: BTreeMap<TenantId, Schedule> = BTreeMap::new();
    loop {
        refresh(&engine, &mut schedules);
        let next = schedules.iter().map(|(tenant, schedule)| (schedule.due, *tenant)).min();
        let Some((_, tenant)) = next.filter(|(due, _)| *due <= Instant::now()) else {
            sleep(TICK).await;
            continue;
        };
        let began = Instant::now();
        // A former leader stops, so that it does not replace its successor's files with older ones.
        let deposed = async {
            while schedules.contains_key(&tenant) {
                sleep(TICK).await;
                refresh(&engine, &mut schedules);
            }
        };
        let result = tokio::select! {
            result = export(&state, &store, tenant) => result,
            () = deposed => continue,
        };
        metrics::analytics::exported(result.is_ok());
        if let Err(error) = &result {
            tracing::warn!(%tenant, error = format!("{error:#}"), "the analytics export failed; will retry");
        }
        if let Some(schedule) = schedules.get_mut(&tenant) {
            match result {
                Ok(_) => (schedule.exported, schedule.due) = (began, began + interval),
                Err(_) => schedule.due = Instant::now() + interval.min(RETRY_DELAY),
            }
        }
    }
}

async fn export(state: &AppState, store: &Arc<dyn ObjectStore>, tenant: TenantId) -> Result<SyncReport> {
    let store: Arc<dyn ObjectStore> = Arc::new(PrefixStore::new(Arc::clone(store), tenant.to_string()));
    let (state, from, until) = (state.clone(), None, None);
    sync(
        &Exporter { state, tenant },
        &store,
        &SyncOptions { tenant, from, until },
    )
    .await
}
