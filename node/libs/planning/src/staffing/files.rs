//! Reads a demand from CSV and writes staffing plans as CSV.

use std::collections::BTreeMap;

use jiff::tz::TimeZone;
use routing::ids::Millis;

use super::input::{Demand, DemandSeries};
use super::output::{PredictedService, StaffingPlan};
use super::validation::{DAY_S, INTERVALS_MAX, SERIES_MAX, VOLUME_MAX};
use crate::csv_input::{CsvError, CsvReader};
use crate::csv_output::{CsvWriter, csv_time};

const MINUTE_MS: u64 = 60_000;

struct Row {
    line: u64,
    volume: f64,
    handle_s: f64,
}

/// Reads a demand with the columns `start`, `contacts` and `handle_seconds`, as in a forecast file.
///
/// The optional columns `queue` and `channel` default to `default` and `voice`. Times without an offset are in `zone`.
/// Missing intervals have no contacts. The interval is the longest of 60, 30 and 15 minutes that fits all starts, or
/// 30 minutes if there is only one start.
///
/// # Errors
///
/// Returns the line of a missing column, an invalid value, or a repeated or misaligned interval.
pub fn read_demand(csv: &str, zone: &TimeZone) -> Result<Demand, CsvError> {
    let series = read_rows(csv, zone)?;
    let starts = || series.values().flat_map(BTreeMap::keys).copied();
    let error = |line, message: &str| CsvError {
        line,
        message: message.to_owned(),
    };
    let (start_ms, last_ms) = starts()
        .min()
        .zip(starts().max())
        .ok_or_else(|| error(2, "the file has no rows after its header"))?;
    let fits = |minutes: &u32| starts().all(|at_ms| (at_ms - start_ms).is_multiple_of(u64::from(*minutes) * MINUTE_MS));
    let interval_minutes = if start_ms == last_ms {
        30
    } else {
        [60, 30].into_iter().find(fits).unwrap_or(15)
    };
    let mut demand = Demand {
        start_ms,
        interval_minutes,
        series: Vec::new(),
    };
    let interval_ms = demand.interval_ms();
    let index = |at_ms: Millis| ((at_ms - start_ms) / interval_ms) as usize;
    let count = (index(last_ms) + 1).min(INTERVALS_MAX);
    for ((queue, channel), rows) in series {
        let (mut volume, mut handle_time_s) = (vec![0.0; count], vec![0.0; count]);
        for (at_ms, row) in rows {
            if demand.start_of(index(at_ms)) != at_ms {
                return Err(error(row.line, "intervals must be 15, 30 or 60 minutes apart"));
            }
            if index(at_ms) >= count {
                return Err(error(
                    row.line,
                    &format!("the file spans more than {INTERVALS_MAX} intervals"),
                ));
            }
            (volume[index(at_ms)], handle_time_s[index(at_ms)]) = (row.volume, row.handle_s);
        }
        demand.series.push(DemandSeries {
            queue,
            channel,
            volume,
            handle_time_s,
        });
    }
    Ok(demand)
}

/// The rows by queue and channel, and then by start.
type Rows = BTreeMap<(String, String), BTreeMap<Millis, Row>>;

fn read_rows(csv: &str, zone: &TimeZone) -> Result<Rows, CsvError> {
    let mut reader = CsvReader::new(csv)?;
    let start = reader.required_column(&["start"])?;
    let contacts = reader.required_column(&["contacts", "calls", "volume"])?;
    let handle = reader.required_column(&["handle_seconds", "aht"])?;
    let (queue, channel) = (reader.column(&["queue"]), reader.column(&["channel"]));
    let mut series = Rows::new();
    while let Some(row) = reader.next_row()? {
        let name = |column: Option<usize>, default| {
            column
                .map(|column| row.text(column))
                .filter(|name| !name.is_empty())
                .unwrap_or(default)
                .to_owned()
        };
        let volume = row.number(contacts, 0.0..=VOLUME_MAX)?;
        let handle_s = if volume > 0.0 {
            row.number(handle, 0.1..=DAY_S)?
        } else {
            0.0
        };
        let rows = series
            .entry((name(queue, "default"), name(channel, "voice")))
            .or_default();
        // A local time occurs twice when daylight saving time ends.
        let mut instants = [row.time(start, zone)?]
            .into_iter()
            .chain(row.occurrences(start, zone)?);
        let Some(at_ms) = instants.find(|at_ms| !rows.contains_key(at_ms)) else {
            return Err(row.error("an earlier row has the same start, queue and channel"));
        };
        rows.insert(
            at_ms,
            Row {
                line: row.line(),
                volume,
                handle_s,
            },
        );
        if series.len() > SERIES_MAX {
            return Err(row.error(format!(
                "the file has more than {SERIES_MAX} combinations of queue and channel"
            )));
        }
    }
    Ok(series)
}

fn start(plan: &StaffingPlan, interval: usize, zone: &TimeZone) -> String {
    csv_time(
        plan.start_ms + interval as u64 * u64::from(plan.interval_minutes) * MINUTE_MS,
        zone,
    )
}

/// Writes one row per skill group and interval, which is the input of scheduling. Times have the offset of `zone`.
pub fn write_requirements(plan: &StaffingPlan, zone: &TimeZone) -> String {
    let mut csv = CsvWriter::new(["start", "end", "group", "required", "with_shrinkage"]);
    for group in &plan.groups {
        for (at, (required, scheduled)) in group.required.iter().zip(&group.with_shrinkage).enumerate() {
            csv.row([
                &start(plan, at, zone),
                &start(plan, at + 1, zone),
                &group.name,
                required,
                scheduled,
            ]);
        }
    }
    csv.finish()
}

/// Writes one row per interval, with the total requirement beside Erlang C and Erlang A. Rates are fractions, and are
/// empty if there is no estimate.
pub fn write_summary(plan: &StaffingPlan, zone: &TimeZone) -> String {
    let mut csv = CsvWriter::new([
        "start",
        "contacts",
        "required",
        "with_shrinkage",
        "erlang_c",
        "erlang_a",
        "service_level",
        "service_level_low",
        "service_level_high",
        "abandonment",
        "occupancy",
        "overloaded",
    ]);
    for (at, interval) in plan.intervals.iter().enumerate() {
        let rate = |of: fn(PredictedService) -> f64| {
            interval
                .service
                .map(|service| of(service).to_string())
                .unwrap_or_default()
        };
        csv.row([
            &start(plan, at, zone),
            &interval.volume,
            &interval.required,
            &interval.with_shrinkage,
            &interval.erlang_c,
            &interval.erlang_a,
            &rate(|service| service.service_level.mean),
            &rate(|service| service.service_level.low),
            &rate(|service| service.service_level.high),
            &rate(|service| service.abandonment.mean),
            &interval.occupancy,
            &interval.overloaded,
        ]);
    }
    csv.finish()
}
