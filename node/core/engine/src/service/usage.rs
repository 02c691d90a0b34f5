//! Counts how often each shared canned response and macro is used.
//!
//! The counts are a [counter](crate::counters) of the resource, so they are deleted with it and name nobody.

use std::collections::BTreeMap;

use routing::ids::{Millis, TenantId};
use routing::settings::resources::{CheckpointSlot, ResourceId};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};

use super::AppState;
use crate::{counters, query};

/// The number of days that count, including today.
const DAYS: u64 = 30;
const DAY_MS: u64 = 86_400_000;

/// The number of uses by UTC day since the Unix epoch.
#[derive(Default, Serialize, Deserialize)]
struct DailyUses(BTreeMap<u64, u64>);

impl DailyUses {
    fn add(&mut self, now_ms: Millis) {
        let today = now_ms / DAY_MS;
        self.0.retain(|day, _| day + DAYS > today);
        *self.0.entry(today).or_default() += 1;
    }

    fn recent(&self, now_ms: Millis) -> u64 {
        let first = (now_ms / DAY_MS + 1).saturating_sub(DAYS);
        self.0.range(first..).map(|(_, uses)| uses).sum()
    }
}

/// Counts one use of a resource.
///
/// # Errors
/// Returns `unknown_resource` (404) if it does not exist. Also fails if the cluster is unavailable or overloaded.
pub async fn count(state: &AppState, tenant: TenantId, resource: &ResourceId) -> Result<(), Problem> {
    let now_ms = now_ms();
    let add = move |uses: &mut DailyUses| {
        uses.add(now_ms);
        true
    };
    counters::change(&*state.backend, tenant, resource, add).await?;
    Ok(())
}

/// Returns the uses of the last 30 days for each resource of a kind, by name.
///
/// # Errors
/// Fails if the cluster is unavailable.
pub async fn recent(state: &AppState, tenant: TenantId, kind: &str) -> Result<BTreeMap<String, u64>, Problem> {
    let (kind, now_ms, mut all) = (kind.to_owned(), now_ms(), BTreeMap::new());
    for (name, _) in state.query(tenant, query::ResourceHeads { kind: kind.clone() }).await? {
        let id = ResourceId {
            kind: kind.clone(),
            name: name.clone(),
        };
        // It may have been deleted meanwhile.
        if let Some(stored) = state
            .query(tenant, query::Checkpoint(id, CheckpointSlot::Progress))
            .await?
        {
            let uses: DailyUses = serde_json::from_str(&stored.content).unwrap_or_default();
            all.insert(name, uses.recent(now_ms));
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_use_counts_for_thirty_days_and_is_then_dropped() {
        let mut uses = DailyUses::default();
        for day in [100, 100, 101] {
            uses.add(day * DAY_MS);
        }
        let recent = [130 * DAY_MS - 1, 130 * DAY_MS, 131 * DAY_MS].map(|now_ms| uses.recent(now_ms));
        assert_eq!(recent, [3, 1, 0]);
        uses.add(130 * DAY_MS);
        assert_eq!(uses.0, BTreeMap::from([(101, 1), (130, 1)]));
    }
}
