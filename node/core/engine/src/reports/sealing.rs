//! Decides which rollups and presence objects are due, and which rows they have replaced.

use std::collections::BTreeSet;

use cluster::storage::Eviction;
use routing::ids::Millis;
use routing::platform::archive::{ArchiveObject, ObjectId, ObjectKind};
use runtime::error::EngineError;

use super::presence;
use super::rollup::{self, Rollups, SUMMARY_MS};
use super::source::{Blocks, Source};
use crate::store::report_rows::DAY_MS;

/// How long after its end a day is first sealed. By then its rows have left the state.
const SEAL_AFTER_MS: Millis = 2 * 3_600_000;
/// The number of batches in a day's overlay at which it is sealed again after [`RESEAL_AFTER_MS`]. A smaller overlay
/// waits for a day.
const OVERLAY_BATCHES: usize = 128;
/// Repeat contacts add a tiny batch to each recent day every few seconds, and rebuilding a busy day takes seconds.
const RESEAL_AFTER_MS: Millis = 3_600_000;
/// The size of a day's overlay at which it is sealed again at once, as during an import.
const OVERLAY_BYTES: usize = 256 << 10;
const ALL_TIME: (Millis, Millis) = (0, Millis::MAX);

/// An object to publish.
pub(crate) struct Sealed {
    pub kind: ObjectKind,
    /// The log index up to which the object covers rows.
    pub index: u64,
    /// The number of blocks of a daily rollup, of days in a summary, or of presence changes.
    pub items: usize,
    pub blocks: Blocks,
    /// The objects that it replaces.
    pub replaces: Vec<ObjectId>,
}

fn rollups(source: &dyn Source) -> Result<Rollups, EngineError> {
    Ok(Rollups::of(&*source.current_catalog()?, ALL_TIME))
}

fn rollup_of(period: (Millis, Millis), index: u64, blocks: Blocks, previous: Option<&ArchiveObject>) -> Sealed {
    let (from_ms, until_ms) = period;
    Sealed {
        kind: ObjectKind::Reports { from_ms, until_ms },
        index,
        items: blocks.len(),
        blocks,
        replaces: previous.map(|object| object.id).into_iter().collect(),
    }
}

/// Returns the starts of the days to seal, newest first. The table must have all rows up to log index `index`.
pub(crate) fn due_days(source: &dyn Source, index: u64, now_ms: Millis) -> Result<Vec<Millis>, EngineError> {
    let rollups = rollups(source)?;
    let until_ms = now_ms.saturating_sub(SEAL_AFTER_MS) / DAY_MS * DAY_MS;
    let sizes = rollup::overlay_sizes(source, &rollups, until_ms, index, OVERLAY_BATCHES)?;
    let due = sizes.into_iter().rev().filter(|(day_ms, (batches, bytes))| {
        let wait_ms = if *batches >= OVERLAY_BATCHES {
            RESEAL_AFTER_MS
        } else {
            DAY_MS
        };
        let previous = rollups.days.get(day_ms);
        *bytes >= OVERLAY_BYTES || previous.is_none_or(|object| object.sealed_at_ms + wait_ms <= now_ms)
    });
    Ok(due.map(|(day_ms, _)| day_ms).collect())
}

/// Builds a day's rollup up to log index `index`. Returns `None` if another leader has done so.
pub(crate) fn day(source: &dyn Source, day_ms: Millis, index: u64) -> Result<Option<Sealed>, EngineError> {
    let rollups = rollups(source)?;
    if rollups.sealed_index(day_ms) >= index {
        return Ok(None);
    }
    let blocks = rollup::seal_day(source, &rollups, day_ms, index)?;
    Ok(blocks.map(|blocks| rollup_of((day_ms, day_ms + DAY_MS), index, blocks, rollups.days.get(&day_ms))))
}

/// Builds a summary that is missing or older than one of its days, if there is one.
pub(crate) fn next_summary(source: &dyn Source) -> Result<Option<Sealed>, EngineError> {
    let rollups = rollups(source)?;
    let periods: BTreeSet<Millis> = rollups.days.keys().map(|day_ms| day_ms - day_ms % SUMMARY_MS).collect();
    for from_ms in periods {
        let days = rollups.days_of(from_ms).map(|(_, object)| object.index);
        let (index, previous) = (days.max().unwrap_or(0), rollups.summaries.get(&from_ms));
        // The index and the number of days identify a summary's sources without reading it.
        let items = rollups.days_of(from_ms).count();
        if previous.is_none_or(|summary| (summary.index, summary.items as usize) != (index, items)) {
            let blocks = rollup::summarize(source, &rollups, from_ms)?;
            let summary = rollup_of((from_ms, from_ms + SUMMARY_MS), index, blocks, previous);
            return Ok(Some(Sealed { items, ..summary }));
        }
    }
    Ok(None)
}

/// Builds the presence object of the next day that has ended. `at_ms` is the time of the state, and the table must have
/// all rows of earlier times, which were written up to log index `index`.
pub(crate) fn next_presence(source: &dyn Source, index: u64, at_ms: Millis) -> Result<Option<Sealed>, EngineError> {
    let sealed = presence::seal_next(source, at_ms)?;
    Ok(sealed.map(|(from_ms, items, blocks)| Sealed {
        kind: ObjectKind::Presence {
            from_ms,
            until_ms: from_ms + DAY_MS,
        },
        index,
        items,
        blocks,
        replaces: Vec::new(),
    }))
}

/// Returns the rollups that a newer one of the same period has made obsolete.
pub(crate) fn superseded(source: &dyn Source) -> Result<Vec<ObjectId>, EngineError> {
    Ok(rollups(source)?.superseded)
}

/// Returns some of the rows that objects have replaced, each with its object. Returns none once all are removed.
pub(crate) fn replaced_rows(source: &dyn Source) -> Result<Vec<(ObjectId, Eviction)>, EngineError> {
    let mut rows = rollup::replaced_rows(source, &rollups(source)?)?;
    rows.extend(presence::replaced_rows(source)?);
    Ok(rows)
}
