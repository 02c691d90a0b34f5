//! Finds the KPIs and presence changes whose retention period has ended.

use cluster::storage::Eviction;
use routing::ids::{AgentId, Millis};
use routing::platform::archive::{Catalog, ObjectId, ObjectKind, UPDATE_OBJECTS_MAX};
use runtime::error::EngineError;
use runtime::limits::REPORT_PAGE;

use super::rollup::stored_days;
use super::source::Source;
use crate::store::report_rows::{DAY_MS, Family};
use crate::store::tables::{PRESENCES, REPORTS, presence_key, report_prefix};

/// Presence is kept one day longer, because that day has the status with which each agent began the next.
fn presence_cutoff_ms(cutoff_ms: Millis) -> Millis {
    cutoff_ms.saturating_sub(DAY_MS)
}

/// Returns the next objects to remove from the catalog, given the start of the first day to keep.
pub(crate) fn objects(catalog: &Catalog, cutoff_ms: Millis) -> Vec<ObjectId> {
    let (mut days, mut summaries, mut expired) = (Vec::new(), Vec::new(), Vec::new());
    for object in catalog.iter() {
        match object.kind {
            ObjectKind::Reports { from_ms, until_ms } if from_ms < cutoff_ms => match until_ms - from_ms {
                DAY_MS => days.push((from_ms, object.id)),
                _ => summaries.push((from_ms..until_ms, object.id)),
            },
            ObjectKind::Presence { from_ms, .. } if from_ms < presence_cutoff_ms(cutoff_ms) => expired.push(object.id),
            _ => {}
        }
    }
    // A summary that includes an expired day goes before that day, and is built again from the days that remain.
    summaries.retain(|(period, _)| period.end <= cutoff_ms || days.iter().any(|(day_ms, _)| period.contains(day_ms)));
    let rollups = summaries.into_iter().map(|(_, id)| id);
    let rollups = rollups.chain(days.into_iter().map(|(_, id)| id));
    rollups.chain(expired).take(UPDATE_OBJECTS_MAX).collect()
}

/// Returns some of the expired rows, given the start of the first day to keep. Returns none once all are removed.
pub(crate) fn rows(source: &dyn Source, cutoff_ms: Millis) -> Result<Vec<Eviction>, EngineError> {
    let mut expired = Vec::new();
    if cutoff_ms == 0 {
        return Ok(expired);
    }
    let all_versions = |table: u8, prefix: Vec<u8>| Eviction {
        table,
        prefix,
        up_to_index: u64::MAX,
    };
    for family in Family::ALL {
        for (day_ms, _) in stored_days(source, family, cutoff_ms)? {
            expired.push(all_versions(
                REPORTS,
                report_prefix(source.tenant(), family as u8, day_ms),
            ));
        }
    }
    let [from, until] =
        [0, presence_cutoff_ms(cutoff_ms)].map(|at_ms| presence_key(source.tenant(), at_ms, AgentId(0), 0));
    for (key, _) in source.rows(PRESENCES, &from, &until, REPORT_PAGE)? {
        expired.push(all_versions(PRESENCES, key));
    }
    Ok(expired)
}
