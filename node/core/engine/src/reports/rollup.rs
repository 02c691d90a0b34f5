//! Rollups: archived report rows with their sums over longer spans, so that any period takes few blocks.
//!
//! A *daily* rollup holds the rows of one UTC day that were written up to its log index, summed by quarter hour, hour,
//! six hours and day. Rows with a later index are the *overlay*. They are read from the table until the day is sealed
//! again.
//!
//! A *summary* holds the sums of the daily rollups in 32 days, by 8 and by 32 days. It names those rollups, and is
//! ignored unless they are still the current ones.
//!
//! A block holds consecutive spans of one family and length. Its key ends with the start of its last span.

use std::collections::{BTreeMap, BTreeSet};

use cluster::storage::Eviction;
use routing::ids::Millis;
use routing::platform::archive::{ArchiveObject, Catalog, ObjectId, ObjectKind};
use routing::report::{Metrics, QUARTER_HOUR_MS, RowKey, Subject};
use runtime::error::EngineError;

use super::source::{Blocks, Source, decode, each_row, encode_block, internal, read_block};
use crate::store::report_rows::{DAY_MS, Family, PackedRow, pack};
use crate::store::tables::{REPORTS, read_plain, report_key, report_position, report_prefix};

const HOUR_MS: Millis = 3_600_000;
/// The period of a summary.
pub(crate) const SUMMARY_MS: Millis = 32 * DAY_MS;
/// The length of a span at each level. Each divides the next.
const SPANS: [Millis; 6] = [QUARTER_HOUR_MS, HOUR_MS, 6 * HOUR_MS, DAY_MS, 8 * DAY_MS, SUMMARY_MS];
const DAY_LEVEL: usize = 3;
const SUMMARY_LEVEL: usize = 5;
/// The uncompressed size after which a block takes no further span.
const BLOCK_BYTES: usize = 128 << 10;
/// The key of the block that lists the rollups from which a summary was built.
const SOURCES_KEY: u128 = 0;

fn block_key(family: Family, level: usize, last_ms: Millis) -> u128 {
    (u128::from(family as u8) << 72) | ((level as u128) << 64) | u128::from(last_ms)
}

/// The rollups in a catalog, by the start of their period.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Rollups {
    pub days: BTreeMap<Millis, ArchiveObject>,
    pub summaries: BTreeMap<Millis, ArchiveObject>,
    /// Objects that a newer one of the same period supersedes. Two leaders can seal a period at the same time.
    pub superseded: Vec<ObjectId>,
}

impl Rollups {
    /// Returns the rollups that overlap a period.
    pub(crate) fn of(catalog: &Catalog, period: (Millis, Millis)) -> Self {
        let mut all = Self::default();
        for object in catalog.iter() {
            let ObjectKind::Reports { from_ms, until_ms } = object.kind else {
                continue;
            };
            if until_ms <= period.0 || from_ms >= period.1 {
                continue;
            }
            let periods = match until_ms - from_ms {
                DAY_MS => &mut all.days,
                _ => &mut all.summaries,
            };
            match periods.get(&from_ms) {
                Some(other) if other.index > object.index => all.superseded.push(object.id),
                _ => all
                    .superseded
                    .extend(periods.insert(from_ms, object.clone()).map(|old| old.id)),
            }
        }
        all
    }

    /// Returns the daily rollups in the summary period that starts at `from_ms`.
    pub(crate) fn days_of(&self, from_ms: Millis) -> impl Iterator<Item = (Millis, &ArchiveObject)> {
        let days = self.days.range(from_ms..from_ms + SUMMARY_MS);
        days.map(|(day_ms, object)| (*day_ms, object))
    }

    /// Returns the log index up to which a day is sealed, or 0.
    pub(crate) fn sealed_index(&self, day_ms: Millis) -> u64 {
        self.days.get(&day_ms).map_or(0, |object| object.index)
    }

    /// Returns the summary that starts at `from_ms`, unless one of its days was sealed after it.
    fn current_summary(&self, source: &dyn Source, from_ms: Millis) -> Result<Option<&ArchiveObject>, EngineError> {
        let Some(summary) = self.summaries.get(&from_ms) else {
            return Ok(None);
        };
        let sources: Vec<ObjectId> = read_block(source, summary, SOURCES_KEY)?;
        let days = self.days_of(from_ms).map(|(_, object)| object.id);
        Ok(days.eq(sources).then_some(summary))
    }
}

/// The rows that a reader wants.
pub(super) struct Selection<'a> {
    pub family: Family,
    /// The start of the first quarter hour.
    pub from_ms: Millis,
    /// Quarter hours that start before this time are included.
    pub until_ms: Millis,
    /// Returns the group of a quarter hour. A sum is used only if all of its quarter hours are in one group.
    pub group_of: &'a dyn Fn(Millis) -> Option<Millis>,
}

/// The starts of the spans to read, by level and by the start of the object's period.
type Plan = BTreeMap<(usize, Millis), BTreeSet<Millis>>;

impl Selection<'_> {
    /// Plans the fewest spans that cover the selected part of one span. Levels above `top` are not available.
    fn cover(&self, level: usize, from_ms: Millis, top: usize, plan: &mut Plan) {
        let last_ms = from_ms + SPANS[level] - QUARTER_HOUR_MS;
        if last_ms < self.from_ms || from_ms >= self.until_ms {
            return;
        }
        let is_inside = from_ms >= self.from_ms && last_ms < self.until_ms;
        if level <= top && is_inside && (self.group_of)(from_ms) == (self.group_of)(last_ms) {
            let period_ms = if level > DAY_LEVEL { SUMMARY_MS } else { DAY_MS };
            let spans = plan.entry((level, from_ms - from_ms % period_ms)).or_default();
            spans.insert(from_ms);
        } else if level > 0 {
            for part_ms in (from_ms..=last_ms).step_by(SPANS[level - 1] as usize) {
                self.cover(level - 1, part_ms, top, plan);
            }
        }
    }

    /// Returns the whole summary periods that the selection touches.
    fn summary_periods(&self) -> (Millis, Millis) {
        let until_ms = self.until_ms.div_ceil(SUMMARY_MS).saturating_mul(SUMMARY_MS);
        (self.from_ms - self.from_ms % SUMMARY_MS, until_ms)
    }

    /// Calls `visit` with the stored rows that were written up to log index `index`, or with sums of them. `catalog`
    /// must be that of the state at `index`.
    ///
    /// Returns `false` if a day was sealed meanwhile, so that some of its rows may have left the table. The caller must
    /// then start again from a newer state.
    pub(super) fn read(
        &self,
        source: &dyn Source,
        (index, catalog): (u64, &Catalog),
        visit: &mut dyn FnMut(PackedRow) -> Result<(), EngineError>,
    ) -> Result<bool, EngineError> {
        let rollups = Rollups::of(catalog, self.summary_periods());
        let period = (self.from_ms - self.from_ms % DAY_MS, self.until_ms);
        read_overlay(
            source,
            &rollups,
            self.family,
            period,
            index,
            &mut |row| match (self.from_ms..self.until_ms).contains(&row.0.quarter_ms) {
                true => visit(row),
                false => Ok(()),
            },
        )?;
        if Rollups::of(&*source.current_catalog()?, period).days != Rollups::of(catalog, period).days {
            return Ok(false);
        }
        let periods = rollups.days.keys().map(|day_ms| day_ms - day_ms % SUMMARY_MS);
        for from_ms in periods.collect::<BTreeSet<_>>() {
            let mut plan = Plan::new();
            self.cover(
                SUMMARY_LEVEL,
                from_ms,
                highest_level(self.family, SUMMARY_LEVEL),
                &mut plan,
            );
            let needs_summary = plan.keys().any(|(level, _)| *level > DAY_LEVEL);
            if needs_summary && rollups.current_summary(source, from_ms)?.is_none() {
                plan.clear();
                self.cover(SUMMARY_LEVEL, from_ms, DAY_LEVEL, &mut plan);
            }
            for ((level, period_ms), spans) in plan {
                let objects = if level > DAY_LEVEL {
                    &rollups.summaries
                } else {
                    &rollups.days
                };
                if let Some(object) = objects.get(&period_ms) {
                    read_spans(source, object, (self.family, level), &spans, visit)?;
                }
            }
        }
        Ok(true)
    }
}

/// Returns the highest level, up to `top`, at which a family is summed. Load is relative to its quarter hour.
fn highest_level(family: Family, top: usize) -> usize {
    if family == Family::Load { 0 } else { top }
}

/// Visits the rows in the table that no rollup covers, up to log index `index`, for the days that start in a period.
fn read_overlay(
    source: &dyn Source,
    rollups: &Rollups,
    family: Family,
    (from_ms, until_ms): (Millis, Millis),
    index: u64,
    visit: &mut dyn FnMut(PackedRow) -> Result<(), EngineError>,
) -> Result<(), EngineError> {
    let prefix = |at_ms| report_prefix(source.tenant(), family as u8, at_ms);
    each_row(source, REPORTS, (prefix(from_ms), prefix(until_ms)), |key, batch| {
        let (day_ms, written) = report_position(key).ok_or_else(|| internal("a key is too short"))?;
        if written > rollups.sealed_index(day_ms) && written <= index {
            for row in read_plain::<Vec<PackedRow>>(batch).map_err(internal)? {
                visit(row)?;
            }
        }
        Ok(())
    })
}

/// Visits the rows of the spans that start at the times in `spans`.
fn read_spans(
    source: &dyn Source,
    object: &ArchiveObject,
    (family, level): (Family, usize),
    spans: &BTreeSet<Millis>,
    visit: &mut dyn FnMut(PackedRow) -> Result<(), EngineError>,
) -> Result<(), EngineError> {
    let keys = source.block_keys(object)?;
    let blocks = spans.iter().filter_map(|from_ms| {
        let key = keys.get(keys.partition_point(|key| *key < block_key(family, level, *from_ms)))?;
        (*key <= block_key(family, level, Millis::MAX)).then_some(*key)
    });
    for key in blocks.collect::<BTreeSet<_>>() {
        for row in read_block::<Vec<PackedRow>>(source, object, key)? {
            if spans.contains(&row.0.quarter_ms) {
                visit(row)?;
            }
        }
    }
    Ok(())
}

/// Writes the blocks of one family and level from rows that arrive in ascending order of span.
struct LevelWriter {
    family: Family,
    level: usize,
    span_ms: Millis,
    sums: BTreeMap<Subject, Metrics>,
    rows: Vec<PackedRow>,
    bytes: usize,
    blocks: Blocks,
}

impl LevelWriter {
    fn new(family: Family, level: usize) -> Self {
        Self {
            family,
            level,
            span_ms: 0,
            sums: BTreeMap::new(),
            rows: Vec::new(),
            bytes: 0,
            blocks: Vec::new(),
        }
    }

    fn add(&mut self, key: &RowKey, metrics: &Metrics) -> Result<(), EngineError> {
        let span_ms = key.quarter_ms - key.quarter_ms % SPANS[self.level];
        if span_ms != self.span_ms {
            self.end_span(BLOCK_BYTES)?;
            self.span_ms = span_ms;
        }
        self.sums.entry(key.subject.clone()).or_default().add(metrics);
        Ok(())
    }

    /// Ends the current span, and also the block if it has reached `block_bytes`.
    fn end_span(&mut self, block_bytes: usize) -> Result<(), EngineError> {
        let quarter_ms = self.span_ms;
        for (subject, metrics) in std::mem::take(&mut self.sums) {
            let (row, bytes) = pack(RowKey { quarter_ms, subject }, &metrics);
            self.rows.push(row);
            self.bytes += bytes;
        }
        if !self.rows.is_empty() && self.bytes >= block_bytes {
            let block = encode_block(&std::mem::take(&mut self.rows))?;
            self.blocks
                .push((block_key(self.family, self.level, quarter_ms), block));
            self.bytes = 0;
        }
        Ok(())
    }
}

fn add_to_all(writers: &mut [LevelWriter], (key, metrics): &PackedRow) -> Result<(), EngineError> {
    let metrics: Metrics = decode(&metrics.0)?;
    writers.iter_mut().try_for_each(|writer| writer.add(key, &metrics))
}

fn finish_all(writers: Vec<LevelWriter>, blocks: &mut Blocks) -> Result<(), EngineError> {
    for mut writer in writers {
        writer.end_span(0)?;
        blocks.append(&mut writer.blocks);
    }
    Ok(())
}

/// Builds a day's rollup from its current one and the overlay up to log index `index`. Returns `None` if the day was
/// sealed by another leader meanwhile.
pub(crate) fn seal_day(
    source: &dyn Source,
    rollups: &Rollups,
    day_ms: Millis,
    index: u64,
) -> Result<Option<Blocks>, EngineError> {
    let (period, previous) = ((day_ms, day_ms + DAY_MS), rollups.days.get(&day_ms));
    let quarters = (period.0..period.1).step_by(QUARTER_HOUR_MS as usize).collect();
    let mut blocks = Blocks::new();
    for family in Family::ALL {
        let mut rows = Vec::new();
        let mut keep = |row: PackedRow| -> Result<(), EngineError> {
            rows.push(row);
            Ok(())
        };
        read_overlay(source, rollups, family, period, index, &mut keep)?;
        if let Some(previous) = previous {
            read_spans(source, previous, (family, 0), &quarters, &mut keep)?;
        }
        rows.sort_by_key(|row| row.0.quarter_ms);
        let levels = 0..=highest_level(family, DAY_LEVEL);
        let mut writers: Vec<_> = levels.map(|level| LevelWriter::new(family, level)).collect();
        rows.iter().try_for_each(|row| add_to_all(&mut writers, row))?;
        finish_all(writers, &mut blocks)?;
    }
    let current = Rollups::of(&*source.current_catalog()?, period);
    Ok((current.days.get(&day_ms) == previous).then_some(blocks))
}

/// Builds the summary of the period that starts at `from_ms`.
pub(crate) fn summarize(source: &dyn Source, rollups: &Rollups, from_ms: Millis) -> Result<Blocks, EngineError> {
    let sources: Vec<ObjectId> = rollups.days_of(from_ms).map(|(_, object)| object.id).collect();
    let mut blocks = vec![(SOURCES_KEY, encode_block(&sources)?)];
    for family in Family::ALL {
        let levels = DAY_LEVEL + 1..=highest_level(family, SUMMARY_LEVEL);
        let mut writers: Vec<_> = levels.map(|level| LevelWriter::new(family, level)).collect();
        if writers.is_empty() {
            continue;
        }
        for (day_ms, object) in rollups.days_of(from_ms) {
            let day = BTreeSet::from([day_ms]);
            read_spans(source, object, (family, DAY_LEVEL), &day, &mut |row| {
                add_to_all(&mut writers, &row)
            })?;
        }
        finish_all(writers, &mut blocks)?;
    }
    Ok(blocks)
}

/// Returns the days before `until_ms` on which a family has rows in the table, each with its lowest log index.
pub(super) fn stored_days(
    source: &dyn Source,
    family: Family,
    until_ms: Millis,
) -> Result<Vec<(Millis, u64)>, EngineError> {
    let prefix = |day_ms| report_prefix(source.tenant(), family as u8, day_ms);
    let (mut days, mut from_ms) = (Vec::new(), 0);
    while let Some((first, _)) = source.rows(REPORTS, &prefix(from_ms), &prefix(until_ms), 1)?.pop() {
        let (day_ms, index) = report_position(&first).ok_or_else(|| internal("a key is too short"))?;
        days.push((day_ms, index));
        from_ms = day_ms + DAY_MS;
    }
    Ok(days)
}

/// Returns the starts of the days with stored KPIs, and whether each got rows at log index `since` or later.
pub(crate) fn changed_days(source: &dyn Source, since: u64) -> Result<BTreeMap<Millis, bool>, EngineError> {
    let mut days: BTreeMap<Millis, bool> = BTreeMap::new();
    for family in [Family::Queues, Family::Agents] {
        for (day_ms, _) in stored_days(source, family, Millis::MAX)? {
            let key = |index: u64| report_key(source.tenant(), family as u8, day_ms, index, 0);
            *days.entry(day_ms).or_default() |= !source.rows(REPORTS, &key(since), &key(u64::MAX), 1)?.is_empty();
        }
    }
    for (day_ms, object) in Rollups::of(&*source.current_catalog()?, (0, Millis::MAX)).days {
        *days.entry(day_ms).or_default() |= object.index >= since;
    }
    Ok(days)
}

/// Returns the number and total bytes of the batches of each day before `until_ms` that are in the overlay up to log
/// index `index`. Counting stops at `most` batches per day and family.
pub(crate) fn overlay_sizes(
    source: &dyn Source,
    rollups: &Rollups,
    until_ms: Millis,
    index: u64,
    most: usize,
) -> Result<BTreeMap<Millis, (usize, usize)>, EngineError> {
    let mut sizes: BTreeMap<Millis, (usize, usize)> = BTreeMap::new();
    for family in Family::ALL {
        for (day_ms, _) in stored_days(source, family, until_ms)? {
            let after = |index: u64| report_key(source.tenant(), family as u8, day_ms, index + 1, 0);
            let found = source.rows(REPORTS, &after(rollups.sealed_index(day_ms)), &after(index), most)?;
            if !found.is_empty() {
                let (batches, bytes) = sizes.entry(day_ms).or_default();
                *batches += found.len();
                *bytes += found.iter().map(|(_, batch)| batch.len()).sum::<usize>();
            }
        }
    }
    Ok(sizes)
}

/// Returns the rows in the table that a daily rollup covers, each with that rollup.
pub(crate) fn replaced_rows(source: &dyn Source, rollups: &Rollups) -> Result<Vec<(ObjectId, Eviction)>, EngineError> {
    let mut replaced = Vec::new();
    for family in Family::ALL {
        for (day_ms, index) in stored_days(source, family, Millis::MAX)? {
            if let Some(object) = rollups.days.get(&day_ms).filter(|object| object.index >= index) {
                let rows = Eviction {
                    table: REPORTS,
                    prefix: report_prefix(source.tenant(), family as u8, day_ms),
                    up_to_index: object.index,
                };
                // A move between shards writes rows again, so only their keys still tell that the rollup covers them.
                let copied = Eviction {
                    table: REPORTS,
                    prefix: [&rows.prefix[..], &index.to_be_bytes()].concat(),
                    up_to_index: u64::MAX,
                };
                replaced.extend([(object.id, rows), (object.id, copied)]);
            }
        }
    }
    Ok(replaced)
}
