//! Reads histories from CSV files and writes forecasts to them.

use std::collections::BTreeMap;

use jiff::tz::TimeZone;
use routing::ids::{Channel, Millis};

use super::calendar::{MINUTE_MS, timestamp};
use super::input::{CONTACTS_MAX, HANDLE_SECONDS_MAX, VolumeHistory, VolumeObservation};
use super::output::SeriesForecast;
use crate::csv_input::{CsvError, CsvReader, CsvRow};
use crate::csv_output::{CsvWriter, csv_time};

const SERIES_MAX: usize = 1_000;

/// The values that a history file may leave out.
#[derive(Clone, Debug)]
pub struct HistoryImport {
    /// The time zone of times without an offset.
    pub zone: TimeZone,
    /// The queue of rows that name none.
    pub queue: String,
    /// The channel of rows that name none.
    pub channel: Channel,
}

/// Reads a history, and returns one series per queue and channel, ordered by name.
///
/// A file of interval counts has the columns `start` and `contacts`. The length of its intervals is detected and must
/// divide an hour. A contact log has the column `arrival` and one row per contact. Both may have `queue`, `channel`
/// and `handle_seconds`, or `talk_seconds` and `wrap_up_seconds` instead. An empty or zero handle time is unknown.
/// Other columns are ignored, and rows may be in any order.
///
/// # Errors
///
/// Returns the first line with a missing column, an invalid value or a repeated interval.
pub fn read_history(csv: &str, import: &HistoryImport) -> Result<Vec<VolumeHistory>, CsvError> {
    let mut reader = CsvReader::new(csv)?;
    let columns = Columns::find(&reader)?;
    let mut series: BTreeMap<(String, String), BTreeMap<Millis, VolumeObservation>> = BTreeMap::new();
    while let Some(row) = reader.next_row()? {
        let key = (
            name(row, columns.queue, &import.queue)?,
            name(row, columns.channel, &import.channel.0)?,
        );
        columns.add(row, &import.zone, series.entry(key).or_default())?;
        if series.len() > SERIES_MAX {
            return Err(row.error(format!(
                "the file has more than {SERIES_MAX} combinations of queue and channel"
            )));
        }
    }
    let starts = || series.values().flat_map(BTreeMap::keys).copied();
    let whole_file = |message: &str| CsvError {
        line: 2,
        message: message.to_owned(),
    };
    let last_ms = starts()
        .max()
        .ok_or_else(|| whole_file("the file has no rows after its header"))?;
    let minute = |at_ms| {
        let local = import.zone.to_datetime(timestamp(at_ms));
        local.hour() as u16 * 60 + local.minute() as u16
    };
    let all_multiples = |length: &u16| starts().all(|at_ms| minute(at_ms) % length == 0);
    let is_counts = columns.contacts.is_some();
    if is_counts && starts().any(|at_ms| at_ms != last_ms) && all_multiples(&1440) {
        return Err(whole_file(
            "the file has daily totals; use intervals of at most 60 minutes",
        ));
    }
    let source_minutes = [60, 30, 20, 15, 12, 10, 6, 5, 4, 3, 2]
        .into_iter()
        .find(all_multiples)
        .filter(|_| is_counts)
        .unwrap_or(1);
    let interval_minutes = [15, 30]
        .into_iter()
        .find(|length| length % source_minutes == 0)
        .unwrap_or(60);
    let floor = |at_ms: Millis| at_ms - Millis::from(minute(at_ms) % interval_minutes) * MINUTE_MS;
    let histories = series.into_iter().map(|((queue, channel), rows)| {
        let mut merged = BTreeMap::new();
        for (at_ms, row) in rows {
            accumulate(
                &mut merged,
                VolumeObservation {
                    start_ms: floor(at_ms),
                    ..row
                },
            );
        }
        VolumeHistory {
            queue,
            channel: Channel(channel),
            interval_minutes,
            until_ms: floor(last_ms) + Millis::from(interval_minutes) * MINUTE_MS,
            observations: merged.into_values().collect(),
        }
    });
    Ok(histories.collect())
}

struct Columns {
    time: usize,
    /// Absent in a contact log.
    contacts: Option<usize>,
    queue: Option<usize>,
    channel: Option<usize>,
    handle: Option<usize>,
    wrap_up: Option<usize>,
}

impl Columns {
    fn find(reader: &CsvReader) -> Result<Self, CsvError> {
        const CONTACTS: &[&str] = &["contacts", "calls", "volume", "offered", "count"];
        let time = reader.required_column(&["arrival", "start", "timestamp", "time"])?;
        // A misspelled count column must not turn each interval into a single contact.
        let contacts = match reader.column(&["arrival"]) {
            Some(_) => reader.column(CONTACTS),
            None => {
                Some(
                    reader.required_column(CONTACTS).map_err(|error| CsvError {
                        message:
                            "the header needs a `contacts` column, or an `arrival` column if each row is one contact"
                                .into(),
                        ..error
                    })?,
                )
            }
        };
        let handle = reader.column(&["handle_seconds", "handle_s", "aht"]);
        Ok(Self {
            time,
            contacts,
            queue: reader.column(&["queue"]),
            channel: reader.column(&["channel"]),
            handle: handle.or(reader.column(&["talk_seconds", "talk_s"])),
            wrap_up: reader
                .column(&["wrap_up_seconds", "wrap_up_s"])
                .filter(|_| handle.is_none()),
        })
    }

    fn add(
        &self,
        row: CsvRow,
        zone: &TimeZone,
        series: &mut BTreeMap<Millis, VolumeObservation>,
    ) -> Result<(), CsvError> {
        let (start_ms, contacts) = match self.contacts {
            None => {
                let at_ms = row.time(self.time, zone)?;
                (at_ms - at_ms % (15 * MINUTE_MS), 1)
            }
            Some(column) => {
                let contacts = row.number(column, 0.0..=CONTACTS_MAX)?;
                if contacts.fract() != 0.0 {
                    return Err(row.invalid(column, "a whole number"));
                }
                let occurrences = row.occurrences(self.time, zone)?;
                if occurrences.is_empty() && contacts == 0.0 {
                    // Exports with a fixed number of rows per day list the hour that daylight saving time skips.
                    return Ok(());
                }
                if row.time(self.time, zone)? % MINUTE_MS != 0 {
                    return Err(row.invalid(self.time, "an interval that starts on a whole minute"));
                }
                let unused = occurrences.into_iter().find(|at_ms| !series.contains_key(at_ms));
                let repeated = || row.error("an earlier row has the same start, queue and channel");
                (unused.ok_or_else(repeated)?, contacts as u32)
            }
        };
        let seconds = |column| {
            row.optional_number(column, 0.0..=HANDLE_SECONDS_MAX)
                .map(Option::unwrap_or_default)
        };
        let handle_seconds = seconds(self.handle)?;
        let handled = if handle_seconds > 0.0 { contacts } else { 0 };
        let total_handle_seconds = (handle_seconds + seconds(self.wrap_up)?) * f64::from(handled);
        accumulate(
            series,
            VolumeObservation {
                start_ms,
                contacts,
                handled,
                total_handle_seconds,
            },
        );
        Ok(())
    }
}

fn name(row: CsvRow, column: Option<usize>, default: &str) -> Result<String, CsvError> {
    match column.map(|column| (column, row.text(column))) {
        None | Some((_, "")) if default.is_empty() => Err(row.error("the row needs a `queue` and a `channel`")),
        None | Some((_, "")) => Ok(default.to_owned()),
        Some((column, name)) if name.len() > routing::limits::NAME_MAX_BYTES => Err(row.invalid(
            column,
            format!("a name of at most {} bytes", routing::limits::NAME_MAX_BYTES),
        )),
        Some((_, name)) => Ok(name.to_owned()),
    }
}

fn accumulate(series: &mut BTreeMap<Millis, VolumeObservation>, more: VolumeObservation) {
    let sum = series.entry(more.start_ms).or_default();
    sum.start_ms = more.start_ms;
    sum.contacts = sum.contacts.saturating_add(more.contacts);
    sum.handled = sum.handled.saturating_add(more.handled);
    sum.total_handle_seconds += more.total_handle_seconds;
}

/// Writes forecasts as CSV, with one row per series and interval. Times have the offset of `zone`.
pub fn write_forecast(forecasts: &[SeriesForecast], zone: &TimeZone) -> String {
    let mut csv = CsvWriter::new([
        "start",
        "queue",
        "channel",
        "contacts",
        "handle_seconds",
        "lower_80",
        "upper_80",
        "lower_95",
        "upper_95",
        "handle_lower_80",
        "handle_upper_80",
        "handle_lower_95",
        "handle_upper_95",
    ]);
    for series in forecasts {
        for interval in &series.intervals {
            let contacts = interval.contacts;
            let handle_bounds = interval
                .handle_bounds
                .map(|own| [own.lower_80, own.upper_80, own.lower_95, own.upper_95].map(|bound| bound.to_string()))
                .unwrap_or_default();
            csv.row([
                &csv_time(interval.start_ms, zone),
                &series.queue,
                &series.channel.0,
                &contacts.expected,
                &interval
                    .handle_seconds
                    .map(|seconds| format!("{seconds:.1}"))
                    .unwrap_or_default(),
                &contacts.lower_80,
                &contacts.upper_80,
                &contacts.lower_95,
                &contacts.upper_95,
                &handle_bounds[0],
                &handle_bounds[1],
                &handle_bounds[2],
                &handle_bounds[3],
            ]);
        }
    }
    csv.finish()
}
