//! Reads and archives agents' presence changes.
//!
//! An object holds one UTC day: a block per hour, and each agent's last change up to the end of the day. Changes carry
//! the state's time, which never goes back, so a sealed day gets no more of them and days are sealed in order.

use std::collections::BTreeMap;

use cluster::storage::Eviction;
use routing::ids::{AgentId, Millis};
use routing::platform::archive::{ArchiveObject, Catalog, ObjectId, ObjectKind};
use routing::view::Presence;
use runtime::error::EngineError;
use runtime::limits::{PRESENCES_BEFORE_MS, REPORT_PAGE};

use super::source::{Blocks, Source, each_row, encode_block, internal, read_block};
use crate::store::report_rows::DAY_MS;
use crate::store::tables::{PRESENCES, presence_key, read_plain};

const HOUR_MS: Millis = 3_600_000;
/// The key of the block with each agent's last change. The other keys are the starts of hours.
const LAST_CHANGES_KEY: u128 = u128::MAX;

/// An agent, a time and the agent's new presence.
pub(crate) type Change = (AgentId, Millis, Presence);

/// Returns the sealed days by their start. If two leaders sealed a day, both objects are equal.
fn sealed_days(catalog: &Catalog) -> BTreeMap<Millis, &ArchiveObject> {
    let days = catalog.iter().filter_map(|object| match object.kind {
        ObjectKind::Presence { from_ms, .. } => Some((from_ms, object)),
        _ => None,
    });
    days.collect()
}

/// Returns the time before which all changes are in the archive.
fn sealed_until_ms(catalog: &Catalog) -> Millis {
    sealed_days(catalog)
        .last_key_value()
        .map_or(0, |(day_ms, _)| day_ms + DAY_MS)
}

fn key(source: &dyn Source, at_ms: Millis) -> Vec<u8> {
    presence_key(source.tenant(), at_ms, AgentId(0), 0)
}

/// Returns the first `limit` changes in a period, oldest first.
pub(crate) fn changes(
    source: &dyn Source,
    (from_ms, until_ms): (Millis, Millis),
    limit: usize,
) -> Result<Vec<Change>, EngineError> {
    // Rows leave the table only after their day is in the catalog, so read the table until the catalog stays the same.
    let mut catalog = source.current_catalog()?;
    let recent = loop {
        let sealed_ms = sealed_until_ms(&catalog);
        let (mut from, until) = (key(source, from_ms.max(sealed_ms)), key(source, until_ms));
        let mut recent = Vec::new();
        while recent.len() < limit {
            let page = source.rows(PRESENCES, &from, &until, REPORT_PAGE.min(limit - recent.len()))?;
            let Some((last, _)) = page.last() else { break };
            from = [last.as_slice(), &[0]].concat();
            for (_, row) in &page {
                recent.push(read_plain::<Change>(row).map_err(internal)?);
            }
        }
        catalog = source.current_catalog()?;
        if sealed_until_ms(&catalog) == sealed_ms {
            break recent;
        }
    };
    let overlaps = |start_ms: Millis, span_ms: Millis| start_ms < until_ms && start_ms + span_ms > from_ms;
    let mut all: Vec<Change> = Vec::new();
    for (day_ms, object) in sealed_days(&catalog) {
        for hour_ms in (day_ms..day_ms + DAY_MS).step_by(HOUR_MS as usize) {
            if all.len() < limit && overlaps(hour_ms, HOUR_MS) {
                let hour: Vec<Change> = read_block(source, object, hour_ms.into())?;
                all.extend(
                    hour.into_iter()
                        .filter(|change| (from_ms..until_ms).contains(&change.1)),
                );
            }
        }
    }
    all.extend(recent);
    all.truncate(limit);
    Ok(all)
}

/// Returns each agent's last change before `at_ms`, oldest first. It looks back [`PRESENCES_BEFORE_MS`].
pub(crate) fn last_changes(source: &dyn Source, at_ms: Millis) -> Result<Vec<Change>, EngineError> {
    let catalog = source.current_catalog()?;
    let oldest_ms = at_ms.saturating_sub(PRESENCES_BEFORE_MS);
    let mut days = sealed_days(&catalog).into_iter();
    let (mut all, from_ms): (Vec<Change>, Millis) = match days.rfind(|(day_ms, _)| day_ms + DAY_MS <= at_ms) {
        Some((day_ms, object)) => (read_block(source, object, LAST_CHANGES_KEY)?, day_ms + DAY_MS),
        None => (Vec::new(), 0),
    };
    all.extend(changes(source, (from_ms.max(oldest_ms), at_ms), usize::MAX)?);
    let recent = all.into_iter().filter(|change| change.1 >= oldest_ms);
    let last: BTreeMap<AgentId, Change> = recent.map(|change| (change.0, change)).collect();
    let mut last: Vec<Change> = last.into_values().collect();
    last.sort_by_key(|change| change.1);
    Ok(last)
}

/// Builds the object of the oldest day that has changes in the table, if that day ends by `until_ms`. Returns the
/// day's start, its number of changes and the blocks.
pub(crate) fn seal_next(source: &dyn Source, until_ms: Millis) -> Result<Option<(Millis, usize, Blocks)>, EngineError> {
    let sealed_ms = sealed_until_ms(&*source.current_catalog()?);
    let unsealed = (key(source, sealed_ms), key(source, until_ms - until_ms % DAY_MS));
    let Some((_, first)) = source.rows(PRESENCES, &unsealed.0, &unsealed.1, 1)?.pop() else {
        return Ok(None);
    };
    let (_, first_ms, _) = read_plain::<Change>(&first).map_err(internal)?;
    let day_ms = first_ms - first_ms % DAY_MS;
    let mut hours: BTreeMap<Millis, Vec<Change>> = BTreeMap::new();
    let day = (key(source, day_ms), key(source, day_ms + DAY_MS));
    each_row(source, PRESENCES, day, |_, row| {
        let change = read_plain::<Change>(row).map_err(internal)?;
        hours.entry(change.1 - change.1 % HOUR_MS).or_default().push(change);
        Ok(())
    })?;
    let mut blocks = Blocks::new();
    for (hour_ms, hour) in &hours {
        blocks.push((u128::from(*hour_ms), encode_block(hour)?));
    }
    blocks.push((LAST_CHANGES_KEY, encode_block(&last_changes(source, day_ms + DAY_MS)?)?));
    let is_complete = sealed_until_ms(&*source.current_catalog()?) == sealed_ms;
    let count = hours.values().map(Vec::len).sum();
    Ok(is_complete.then_some((day_ms, count, blocks)))
}

/// Returns the oldest rows in the table that are on a sealed day, each with that day's object.
pub(crate) fn replaced_rows(source: &dyn Source) -> Result<Vec<(ObjectId, Eviction)>, EngineError> {
    let catalog = source.current_catalog()?;
    let (days, until) = (sealed_days(&catalog), key(source, sealed_until_ms(&catalog)));
    let mut replaced = Vec::new();
    for (prefix, row) in source.rows(PRESENCES, &key(source, 0), &until, REPORT_PAGE)? {
        let (_, at_ms, _) = read_plain::<Change>(&row).map_err(internal)?;
        if let Some(object) = days.get(&(at_ms - at_ms % DAY_MS)) {
            let row = Eviction {
                table: PRESENCES,
                prefix,
                // A sealed day gets no more changes, but a move between shards writes its rows again.
                up_to_index: u64::MAX,
            };
            replaced.push((object.id, row));
        }
    }
    Ok(replaced)
}
