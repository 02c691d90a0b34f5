//! History from CSV files. A file replaces earlier imports only in the period that it covers.

use std::collections::BTreeMap;
use std::ops::Range;

use engine::service::records::{Batch, Collection, RecordStore};
use jiff::tz::TimeZone;
use planning::forecast::{HistoryImport, VolumeHistory, VolumeObservation, read_history};
use routing::ids::{Channel, Millis, QueueId};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::compute::REQUEST_SLOTS;
use crate::period::{self, date_at, midnight_ms};
use crate::planner::Planner;
use crate::settings;
use crate::workspace::Workspace;

pub(crate) const INDEX: Collection<Vec<Coverage>> = Collection::new("workforce.imports");
const INDEX_KEY: &str = "index";
/// The observations of each series, by its position in the index.
pub(crate) const OBSERVATIONS: Collection<Vec<VolumeObservation>> = Collection::new("workforce.imported_history");
const SERIES_MAX: usize = 200;
const PERIODS_MAX: usize = 100;
/// The most observations of all series together. It bounds the memory that an import or a forecast needs.
const OBSERVATIONS_MAX: usize = 2_000_000;
/// The longest time without rows that a file still covers, so that a mistyped year cannot replace the time in between.
const GAP_MAX_MS: Millis = 14 * 86_400_000;
/// How far in the future a row may start. It allows for an export that includes the rest of today.
const FUTURE_MAX_MS: Millis = 86_400_000;

/// A CSV file of past traffic.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct VolumeImportRequest {
    /// The file's content. It has a row per interval (`start`, `contacts`) or per contact (`arrival`), and optionally
    /// the columns `queue`, `channel` and `handle_seconds`.
    csv: String,
    /// The IANA time zone of times without an offset. The default is the planning time zone.
    time_zone: Option<String>,
    /// The name of the queue, for a file without that column.
    #[schema(max_length = 64)]
    queue: Option<String>,
    /// The channel, for a file without that column. The default is `voice`.
    channel: Option<Channel>,
}

/// The imported history of one queue on one channel.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ImportedSeries {
    /// The queue's name.
    queue: String,
    /// The channel.
    channel: Channel,
    /// The start of the first day, in Unix milliseconds.
    from_ms: u64,
    /// The end of the history (exclusive), in Unix milliseconds.
    until_ms: u64,
    /// The number of contacts.
    contacts: u64,
}

/// The extent of the imports of one queue and channel.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Coverage {
    queue: QueueId,
    channel: Channel,
    /// The longest interval of any of the files.
    pub interval_minutes: u16,
    /// The start of one such interval. Local hours need not start with those of UTC.
    origin_ms: Millis,
    /// Disjoint periods, in order.
    pub periods: Vec<Range<Millis>>,
    contacts: u64,
    observations: usize,
}

impl Coverage {
    fn empty(queue: QueueId, channel: Channel) -> Self {
        Self {
            queue,
            channel,
            interval_minutes: 15,
            origin_ms: 0,
            periods: Vec::new(),
            contacts: 0,
            observations: 0,
        }
    }

    pub(super) fn contains(&self, at_ms: Millis) -> bool {
        self.periods.iter().any(|period| period.contains(&at_ms))
    }

    pub(super) fn interval_start(&self, at_ms: Millis) -> Millis {
        let length_ms = u64::from(self.interval_minutes) * 60_000;
        at_ms.saturating_sub((at_ms + length_ms - self.origin_ms % length_ms) % length_ms)
    }

    /// Replaces the `stored` observations in the file's [`covered_periods`] with those of the file.
    fn add(&mut self, stored: &mut Vec<VolumeObservation>, file: VolumeHistory, zone: &TimeZone) {
        let Some(first_ms) = file.observations.iter().map(|one| one.start_ms).min() else {
            return;
        };
        // A file that starts on a day that is already imported continues that day.
        let from_ms = if self.contains(first_ms.saturating_sub(1)) {
            first_ms
        } else {
            midnight_ms(date_at(first_ms, zone), zone)
        };
        let covered = covered_periods(&file);
        stored.retain(|old| {
            let position = covered.partition_point(|period| period.end <= old.start_ms);
            covered.get(position).is_none_or(|period| old.start_ms < period.start)
        });
        if stored.is_empty() || file.interval_minutes > self.interval_minutes {
            (self.interval_minutes, self.origin_ms) = (file.interval_minutes, first_ms);
        }
        stored.extend(file.observations);
        self.periods.push(from_ms..first_ms);
        self.periods.extend(covered);
        self.periods = union(std::mem::take(&mut self.periods));
        self.contacts = stored.iter().map(|one| u64::from(one.contacts)).sum();
        self.observations = stored.len();
    }
}

/// Returns the time from a series' first row to the end of its file, in order, without gaps over [`GAP_MAX_MS`].
///
/// After a final gap, an empty period marks the end of the file, so that a retired queue's silence still counts.
fn covered_periods(file: &VolumeHistory) -> Vec<Range<Millis>> {
    let length_ms = u64::from(file.interval_minutes) * 60_000;
    let mut padded: Vec<Range<Millis>> = file
        .observations
        .iter()
        .map(|one| one.start_ms..one.start_ms + length_ms + GAP_MAX_MS)
        .collect();
    padded.push(file.until_ms..file.until_ms + GAP_MAX_MS);
    union(padded)
        .into_iter()
        .map(|period| period.start..period.end - GAP_MAX_MS)
        .collect()
}

/// Sorts periods, and joins those that overlap or touch.
fn union(mut periods: Vec<Range<Millis>>) -> Vec<Range<Millis>> {
    periods.sort_by_key(|period| period.start);
    periods.dedup_by(|next, kept| {
        let touches = next.start <= kept.end;
        if touches {
            kept.end = kept.end.max(next.end);
        }
        touches
    });
    periods
}

async fn index(store: &RecordStore) -> Result<(u64, Vec<Coverage>), Problem> {
    Ok(store
        .get(INDEX, INDEX_KEY)
        .await?
        .map(|record| (record.version, record.value))
        .unwrap_or_default())
}

async fn observations(store: &RecordStore, position: usize) -> Result<Vec<VolumeObservation>, Problem> {
    Ok(store
        .get(OBSERVATIONS, &position.to_string())
        .await?
        .map(|record| record.value)
        .unwrap_or_default())
}

type Imports = BTreeMap<(QueueId, Channel), (Coverage, Vec<VolumeObservation>)>;

/// Returns the imports that overlap `range`, with their observations in it.
pub(super) async fn load(workspace: &Workspace, range: &Range<Millis>) -> Result<Imports, Problem> {
    let mut imports = BTreeMap::new();
    for (position, coverage) in index(&workspace.store).await?.1.into_iter().enumerate() {
        if coverage
            .periods
            .iter()
            .any(|period| period.start.max(range.start) < period.end.min(range.end))
        {
            let mut found = observations(&workspace.store, position).await?;
            found.retain(|one| range.contains(&one.start_ms));
            imports.insert((coverage.queue, coverage.channel.clone()), (coverage, found));
        }
    }
    Ok(imports)
}

pub(crate) async fn list(workspace: &Workspace) -> Result<Vec<ImportedSeries>, Problem> {
    let describe = |coverage: Coverage| {
        Some(ImportedSeries {
            queue: workspace.queue_name(coverage.queue)?.clone(),
            from_ms: coverage.periods.first()?.start,
            until_ms: coverage.periods.last()?.end,
            contacts: coverage.contacts,
            channel: coverage.channel,
        })
    };
    Ok(index(&workspace.store)
        .await?
        .1
        .into_iter()
        .filter_map(describe)
        .collect())
}

fn check_size(index: &[Coverage]) -> Result<(), Problem> {
    let excess = if index.len() > SERIES_MAX {
        format!("{SERIES_MAX} pairs of queue and channel")
    } else if index.iter().map(|coverage| coverage.observations).sum::<usize>() > OBSERVATIONS_MAX {
        format!("{OBSERVATIONS_MAX} intervals")
    } else if index.iter().any(|coverage| coverage.periods.len() > PERIODS_MAX) {
        format!("{PERIODS_MAX} separate periods")
    } else {
        return Ok(());
    };
    let detail = format!("the imported history would have more than {excess}; delete it and import less");
    Err(Problem::unprocessable("too_large", detail))
}

fn check_not_future(file: &[VolumeHistory], zone: &TimeZone) -> Result<(), Problem> {
    let limit_ms = now_ms() + FUTURE_MAX_MS;
    let mut rows = file.iter().flat_map(|series| &series.observations);
    let Some(row) = rows.find(|one| one.start_ms > limit_ms) else {
        return Ok(());
    };
    let date = date_at(row.start_ms, zone);
    let detail = format!("a row is dated {date}, which is in the future; correct or remove it");
    Err(Problem::invalid("invalid_csv", "/csv", detail))
}

/// Imports a whole file, or nothing.
pub(crate) async fn import(
    planner: &Planner,
    workspace: &Workspace,
    request: VolumeImportRequest,
) -> Result<(), Problem> {
    let zone = match request.time_zone {
        Some(name) => period::time_zone(&name).map_err(|problem| problem.at("/time_zone"))?,
        None => period::time_zone(&settings::time_zone(&workspace.state, workspace.tenant).await?)?,
    };
    let defaults = HistoryImport {
        zone: zone.clone(),
        queue: request.queue.unwrap_or_default(),
        channel: request.channel.unwrap_or_else(|| Channel("voice".to_owned())),
    };
    let file = REQUEST_SLOTS
        .run(workspace.tenant, move || read_history(&request.csv, &defaults))
        .await?;
    let file = file.map_err(|error| Problem::invalid("invalid_csv", "/csv", error.to_string()))?;
    check_not_future(&file, &zone)?;
    let (version, mut index) = index(&workspace.store).await?;
    let (mut batch, mut names) = (Batch::default(), Vec::new());
    for series in file {
        if series.queue.is_empty() {
            return Err(Problem::invalid(
                "invalid_csv",
                "/queue",
                "the file has rows without a queue; choose a queue for them",
            ));
        }
        let queue = workspace.queue_id(&series.queue)?;
        names.push(format!("{}/{}", series.queue, series.channel.0));
        let known = index
            .iter()
            .position(|known| known.queue == queue && known.channel == series.channel);
        let position = known.unwrap_or_else(|| {
            index.push(Coverage::empty(queue, series.channel.clone()));
            index.len() - 1
        });
        let mut stored = observations(&workspace.store, position).await?;
        index[position].add(&mut stored, series, &zone);
        check_size(&index)?;
        let encode = move || {
            batch.put(OBSERVATIONS, &position.to_string(), &stored);
            batch
        };
        batch = REQUEST_SLOTS.run(workspace.tenant, encode).await?;
    }
    batch.expect(INDEX, INDEX_KEY, version).put(INDEX, INDEX_KEY, &index);
    planner
        .commit(batch, "import_volume_history", &names.join(", "))
        .await
        .map(drop)
}

pub(crate) async fn delete_all(planner: &Planner) -> Result<(), Problem> {
    let ((version, index), mut batch) = (index(&planner.store).await?, Batch::default());
    batch.expect(INDEX, INDEX_KEY, version).delete(INDEX, INDEX_KEY);
    for position in 0..index.len() {
        batch.delete(OBSERVATIONS, &position.to_string());
    }
    planner
        .commit(batch, "delete_volume_history", "imports")
        .await
        .map(drop)
}
