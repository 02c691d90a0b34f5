//! `kaiwa plan forecast`.

use std::path::{Path, PathBuf};

use clap::Args;
use jiff::tz::TimeZone;
use planning::forecast::{
    ForecastAdjustment, ForecastError, ForecastInterval, ForecastMethod, ForecastOptions, HistoryImport,
    SeriesForecast, VolumeHistory, forecast, read_history, write_forecast,
};
use planning::staffing::ContactCenter;
use planning::{CsvError, CsvReader, LocalDate};
use routing::ids::Channel;
use routing::settings::CalendarSettings;
use serde::Deserialize;
use serde_json::{Value, json};

use super::files::{date_at, invalid, parse_file, read_center, time_zone, write_file, zone_name};
use super::progress::{note, with_progress};
use super::remote::{Explanation, Remote, RemoteArgs};
use crate::cli::status::table;
use crate::cli::{CliError, block_on, read_file};

/// The most days of intervals that the API returns at once.
const PAGE_DAYS: u16 = 14;
/// How far in the future a row may start. It allows for an export that includes the rest of today.
const FUTURE_MAX_MS: u64 = 86_400_000;

#[derive(Debug, Args)]
pub(in crate::cli) struct ForecastArgs {
    /// CSV file with a row per interval (`start`, `contacts`) or per contact (`arrival`), and optionally `queue`,
    /// `channel` and `handle_seconds`. With `--url`, it is optional and is imported into the tenant's planning history
    #[arg(value_name = "HISTORY", required_unless_present = "url")]
    history: Option<PathBuf>,
    /// First day, such as `2027-01-04`. The default is the day after the file ends. Required with `--url`
    #[arg(long, value_name = "DATE")]
    start: Option<LocalDate>,
    /// Number of days, up to 126
    #[arg(long, value_name = "N", default_value_t = 7)]
    days: u16,
    /// Length of an interval: 15 or 30
    #[arg(long, value_name = "MINUTES", default_value_t = 30, conflicts_with = "url")]
    interval: u16,
    /// IANA time zone of the history. The default is the tenant's, or UTC
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
    /// Queue of the rows that name none
    #[arg(long, value_name = "NAME")]
    queue: Option<String>,
    /// Channel of the rows that name none
    #[arg(long, value_name = "NAME", default_value = "voice")]
    channel: String,
    /// Method for daily totals, such as `seasonal_median`. By default, a backtest chooses it
    #[arg(long, value_name = "METHOD", value_parser = method)]
    method: Option<ForecastMethod>,
    /// Tenant file with the business hours and holidays of the queues
    #[arg(long, value_name = "FILE", conflicts_with = "url")]
    policy: Option<PathBuf>,
    /// CSV file of excluded days, holidays, campaigns and overrides
    #[arg(long, value_name = "FILE", conflicts_with = "url")]
    adjustments: Option<PathBuf>,
    /// CSV file to write
    #[arg(long, short, value_name = "FILE", default_value = "forecast.csv")]
    out: PathBuf,
    #[command(flatten)]
    remote: RemoteArgs,
}

fn method(name: &str) -> serde_json::Result<ForecastMethod> {
    serde_json::from_value(json!(name))
}

pub(super) fn run(args: &ForecastArgs) -> Result<(), CliError> {
    let (forecasts, zone) = match args.remote.client()? {
        Some(remote) => block_on(on_cluster(args, &remote))??,
        None => from_files(args)?,
    };
    summarize(&forecasts);
    write_file(&args.out, &write_forecast(&forecasts, &zone))
}

fn from_files(args: &ForecastArgs) -> Result<(Vec<SeriesForecast>, TimeZone), CliError> {
    let center = args.policy.as_deref().map(read_center).transpose()?;
    let zone_name = zone_name(args.time_zone.as_deref(), center.as_ref());
    let import = HistoryImport {
        zone: time_zone(zone_name)?,
        queue: args.queue.clone().unwrap_or_else(|| "default".into()),
        channel: Channel(args.channel.clone()),
    };
    let path = args.history.as_deref().expect("clap requires a history without --url");
    let histories = parse_file(path, |csv| read_history(csv, &import))?;
    check_not_future(path, &histories, &import.zone)?;
    let adjustments = args
        .adjustments
        .as_deref()
        .map(|path| parse_file(path, |csv| read_adjustments(csv, &histories)));
    let options = ForecastOptions {
        start: args
            .start
            .unwrap_or(date_at(histories[0].until_ms - 1, &import.zone)?.plus_days(1)),
        days: args.days,
        interval_minutes: args.interval,
        time_zone: zone_name.to_owned(),
        method: args.method,
        adjustments: adjustments.transpose()?.unwrap_or_default(),
    };
    let (mut forecasts, mut skipped) = (Vec::new(), Vec::new());
    with_progress("forecasting", |control| {
        for (done, history) in histories.iter().enumerate() {
            control.report(done as f64 / histories.len() as f64).map_err(invalid)?;
            match forecast(
                history,
                business_hours(center.as_ref(), &history.queue)?,
                &options,
                control,
            ) {
                Ok(series) => forecasts.push(series),
                Err(error @ ForecastError::TooLittleHistory { .. }) => skipped.push(error.to_string()),
                Err(error) => return Err(invalid(error)),
            }
        }
        Ok(())
    })?;
    if forecasts.is_empty() {
        return Err(invalid(skipped.join("\n")));
    }
    skipped.iter().for_each(|reason| note(format!("warning: {reason}")));
    Ok((forecasts, import.zone))
}

/// Rejects a misdated row, which would extend the history with empty days.
fn check_not_future(path: &Path, histories: &[VolumeHistory], zone: &TimeZone) -> Result<(), CliError> {
    let limit_ms = jiff::Timestamp::now().as_millisecond() as u64 + FUTURE_MAX_MS;
    let mut rows = histories.iter().flat_map(|history| &history.observations);
    let Some(row) = rows.find(|row| row.start_ms > limit_ms) else {
        return Ok(());
    };
    let (path, date) = (path.display(), date_at(row.start_ms, zone)?);
    Err(invalid(format!(
        "{path}: a row is dated {date}, which is in the future; correct or remove it"
    )))
}

fn business_hours<'a>(
    center: Option<&'a ContactCenter>,
    queue: &str,
) -> Result<Option<&'a CalendarSettings>, CliError> {
    let Some(ContactCenter { policy, .. }) = center else {
        return Ok(None);
    };
    let settings = policy.queues.values().find(|settings| settings.name == queue);
    let unknown = || {
        invalid(format!(
            "the policy has no queue `{queue}`; check the `queue` column or --queue"
        ))
    };
    let calendar = settings
        .ok_or_else(unknown)?
        .calendar
        .and_then(|id| policy.calendars.get(&id));
    Ok(calendar.map(|calendar| &calendar.settings))
}

fn read_adjustments(csv: &str, histories: &[VolumeHistory]) -> Result<Vec<ForecastAdjustment>, CsvError> {
    const OPTIONAL: [&str; 7] = [
        "to",
        "name",
        "queue",
        "channel",
        "volume_percent",
        "contacts",
        "handle_seconds",
    ];
    let mut reader = CsvReader::new(csv)?;
    let (kind, from) = (reader.required_column(&["kind"])?, reader.required_column(&["from"])?);
    reader.reject_other_columns(&[&["kind", "from"], &OPTIONAL[..]].concat())?;
    let [to, name, queue, channel, percent, contacts, handle] = OPTIONAL.map(|name| reader.column(&[name]));
    let mut adjustments = Vec::new();
    while let Some(row) = reader.next_row()? {
        let filled = |column: Option<usize>| column.filter(|column| !row.text(*column).is_empty());
        let text = |column| filled(column).map(|column| row.text(column).to_owned());
        let date = |column| {
            row.text(column)
                .parse()
                .map_err(|_| row.invalid(column, "a date such as 2027-01-04"))
        };
        let number = |column| {
            filled(column)
                .map(|column| row.parse_number(column).ok_or_else(|| row.invalid(column, "a number")))
                .transpose()
        };
        let adjustment = ForecastAdjustment {
            kind: serde_json::from_value(json!(row.text(kind)))
                .map_err(|_| row.invalid(kind, "exclude, holiday, campaign or override"))?,
            name: text(name).unwrap_or_default(),
            from: date(from)?,
            to: date(filled(to).unwrap_or(from))?,
            queue: text(queue),
            channel: text(channel).map(Channel),
            volume_percent: number(percent)?,
            contacts: number(contacts)?,
            handle_seconds: number(handle)?,
        };
        adjustment.validate().map_err(|error| row.error(error.to_string()))?;
        if !histories
            .iter()
            .any(|history| adjustment.applies_to(&history.queue, &history.channel))
        {
            return Err(row.error("the history has no such queue and channel"));
        }
        adjustments.push(adjustment);
    }
    Ok(adjustments)
}

#[derive(Deserialize)]
struct SeriesList<T> {
    series: Vec<T>,
    #[serde(default)]
    warnings: Vec<Explanation>,
}

#[derive(Deserialize)]
struct SeriesIntervals {
    queue: String,
    channel: Channel,
    intervals: Vec<ForecastInterval>,
}

async fn on_cluster(args: &ForecastArgs, remote: &Remote) -> Result<(Vec<SeriesForecast>, TimeZone), CliError> {
    let start = args.start.ok_or_else(|| invalid("--start is required with --url"))?;
    if let Some(path) = &args.history {
        let import =
            json!({"csv": read_file(path)?, "time_zone": args.time_zone, "queue": args.queue, "channel": args.channel});
        remote.post::<Value>("history/import", &import).await?;
        note(format!("imported {}", path.display()));
    }
    let request = json!({"start": start, "days": args.days, "method": args.method});
    let (stored, mut result) = remote
        .create::<SeriesList<SeriesForecast>>("forecasts", request)
        .await?;
    for offset in (0..args.days).step_by(PAGE_DAYS.into()) {
        let [from, to] =
            [offset, args.days.min(offset + PAGE_DAYS) - 1].map(|days| stored.start.plus_days(days.into()));
        let page: SeriesList<SeriesIntervals> = remote
            .get(&format!("forecasts/{}/intervals?from={from}&to={to}", stored.id))
            .await?;
        for series in &mut result.series {
            let same = page
                .series
                .iter()
                .find(|part| part.queue == series.queue && part.channel == series.channel);
            let part = same.ok_or_else(|| {
                anyhow::anyhow!("queue `{}` was renamed or removed during the download", series.queue)
            })?;
            series.intervals.extend(&part.intervals);
        }
    }
    result
        .warnings
        .iter()
        .for_each(|warning| note(format!("warning: {}", warning.detail)));
    Ok((result.series, time_zone(&stored.time_zone)?))
}

fn summarize(forecasts: &[SeriesForecast]) {
    let row = |series: &SeriesForecast| {
        let score = series.backtest.iter().find(|score| score.method == series.method);
        vec![
            series.queue.clone(),
            series.channel.0.clone(),
            format!(
                "{:.0}",
                series.days.iter().map(|day| day.contacts.expected).sum::<f64>()
            ),
            json!(series.method).as_str().unwrap_or_default().to_owned(),
            score.map_or_else(String::new, |score| format!("{:.1}%", 100.0 * score.wape)),
        ]
    };
    let rows: Vec<Vec<String>> = forecasts.iter().map(row).collect();
    note(
        table(
            &["QUEUE", "CHANNEL", "CONTACTS", "METHOD", "DAILY BACKTEST ERROR"],
            &rows,
        )
        .trim_end(),
    );
    for series in forecasts {
        let name = format!("queue `{}`, channel `{}`", series.queue, series.channel.0);
        let outliers: Vec<String> = series.outliers.iter().map(|outlier| outlier.date.to_string()).collect();
        if !outliers.is_empty() {
            note(format!(
                "note: {name}: outliers to exclude or mark as holidays: {}",
                outliers.join(", ")
            ));
        }
        if series
            .days
            .iter()
            .any(|day| day.contacts.expected > 0.0 && day.handle_seconds.is_none())
        {
            note(format!(
                "warning: {name}: staffing needs a handle time; add `handle_seconds` to the history or an override"
            ));
        }
    }
}
