//! Compares forecasts with simple baselines on a recorded history, one week at a time.

use std::io::Write;
use std::path::PathBuf;

use anyhow::{Context, ensure};
use jiff::tz::TimeZone;
use planning::forecast::{
    self, ForecastAdjustment, ForecastAdjustmentKind, ForecastInterval, ForecastOptions, HistoryImport, VolumeHistory,
};
use planning::{Control, LocalDate};
use routing::ids::Channel;

const EPOCH: LocalDate = LocalDate(jiff::civil::date(1970, 1, 1));
const DAY_MS: u64 = 86_400_000;
const METHODS: [&str; 4] = [
    "last week",
    "mean of four weeks",
    "median total × mean profile",
    "kaiwa",
];

/// The arguments of `kaiwa-bench plan forecast`.
#[derive(Debug, clap::Args)]
pub(crate) struct ForecastArgs {
    /// A CSV file of interval counts or contacts, as for `kaiwa plan forecast`, with local times without an offset
    file: PathBuf,
    /// The first day of the first tested week [default: as early as the history allows]
    #[arg(long)]
    from: Option<LocalDate>,
    /// The number of weeks to test [default: all complete weeks]
    #[arg(long)]
    weeks: Option<usize>,
    /// The weeks of history that each forecast sees
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u16).range(4..=70))]
    history_weeks: u16,
    /// How many weeks ahead to forecast
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=18))]
    ahead: u16,
    /// The length of an interval in minutes: 15 or 30
    #[arg(long, default_value_t = 30)]
    interval: u16,
    /// Holidays, separated by commas. The baselines do not use them
    #[arg(long, value_delimiter = ',')]
    holidays: Vec<LocalDate>,
    /// Do not score days without contacts, for a file that omits days
    #[arg(long)]
    skip_empty_days: bool,
}

/// A quotient of two sums.
#[derive(Clone, Copy, Default)]
struct Share(f64, f64);

impl Share {
    fn add_error(&mut self, predicted: f64, actual: f64) {
        *self = Self(self.0 + (predicted - actual).abs(), self.1 + actual);
    }

    fn add_hit(&mut self, lower: u32, upper: u32, actual: f64) {
        let hit = (f64::from(lower)..=f64::from(upper)).contains(&actual);
        *self = Self(self.0 + f64::from(hit), self.1 + 1.0);
    }

    fn percent(self) -> f64 {
        100.0 * self.0 / self.1
    }
}

#[derive(Default)]
struct Scores {
    intervals: [Share; METHODS.len()],
    days: [Share; METHODS.len()],
    coverage: [Share; 2],
    /// The error after noon, without and with the reforecast.
    afternoon: [Share; 2],
    /// The error of the history's mean handle time, and of the forecast one.
    handle_time: [Share; 2],
    handle_coverage: [Share; 2],
}

/// Prints the comparison. Returns whether kaiwa beats the simple method and both volume intervals cover within 3 points.
pub(crate) fn run(args: &ForecastArgs) -> anyhow::Result<bool> {
    let csv = std::fs::read_to_string(&args.file).with_context(|| format!("cannot read {}", args.file.display()))?;
    let import = HistoryImport {
        zone: TimeZone::UTC,
        queue: "all".into(),
        channel: Channel("voice".into()),
    };
    let mut scores = Scores::default();
    for history in forecast::read_history(&csv, &import)? {
        ensure!(
            history.interval_minutes <= args.interval,
            "the file's intervals are longer than --interval"
        );
        let earliest = history.observations[0].start_ms / DAY_MS + 7 * u64::from(args.history_weeks + args.ahead - 1);
        let first = args.from.map_or(earliest, |date| date.days_since(EPOCH) as u64);
        let weeks = (first..history.until_ms.div_ceil(DAY_MS) - 6)
            .step_by(7)
            .take(args.weeks.unwrap_or(usize::MAX));
        for first_day in weeks {
            scores.add_week(args, &history, first_day)?;
        }
    }
    ensure!(
        scores.days[0].1 > 0.0,
        "the file has no complete week after the history"
    );
    let mut out = std::io::stdout().lock();
    writeln!(out, "| Method | WAPE per interval | WAPE per day |\n|---|---|---|")?;
    for ((name, interval), day) in METHODS.iter().zip(scores.intervals).zip(scores.days) {
        writeln!(out, "| {name} | {:.1}% | {:.1}% |", interval.percent(), day.percent())?;
    }
    let [in_80, in_95] = scores.coverage.map(Share::percent);
    writeln!(
        out,
        "\nCoverage: {in_80:.1}% in the 80% interval, {in_95:.1}% in the 95% interval"
    )?;
    let [before, after] = scores.afternoon.map(Share::percent);
    writeln!(
        out,
        "WAPE after noon: {before:.1}% as forecast, {after:.1}% as reforecast at noon"
    )?;
    if scores.handle_time[0].1 > 0.0 {
        let [mean, own] = scores.handle_time.map(Share::percent);
        writeln!(
            out,
            "WAPE of handle time: {mean:.1}% for the history's mean, {own:.1}% for kaiwa"
        )?;
        let [in_80, in_95] = scores.handle_coverage.map(Share::percent);
        writeln!(
            out,
            "Coverage of handle time: {in_80:.1}% in the 80% interval, {in_95:.1}% in the 95% interval"
        )?;
    }
    let [.., simple, own] = scores.intervals.map(Share::percent);
    Ok(own < simple && (in_80 - 80.0).abs() <= 3.0 && (in_95 - 95.0).abs() <= 3.0)
}

impl Scores {
    /// Forecasts and scores the week from `first_day`, which counts days since 1970.
    fn add_week(&mut self, args: &ForecastArgs, history: &VolumeHistory, first_day: u64) -> anyhow::Result<()> {
        let origin = first_day - 7 * u64::from(args.ahead - 1);
        let oldest = origin.saturating_sub(7 * u64::from(args.history_weeks));
        let known = between(history, oldest * DAY_MS, origin * DAY_MS);
        let holiday = |date: &LocalDate| ForecastAdjustment::new(ForecastAdjustmentKind::Holiday, *date);
        let options = ForecastOptions {
            start: EPOCH.plus_days(first_day as i32),
            days: 7,
            interval_minutes: args.interval,
            time_zone: String::new(),
            method: None,
            adjustments: args.holidays.iter().map(holiday).collect(),
        };
        let series = forecast::forecast(&known, None, &options, &Control::default())?;
        let slots = series.intervals.len() / 7;
        for (day, intervals) in (first_day..).zip(series.intervals.chunks(slots)) {
            let actual = counts(history, day, slots);
            if args.skip_empty_days && actual.iter().all(|count| *count == 0.0) {
                continue;
            }
            let same_weekday = (oldest..origin).rev().filter(|past| past % 7 == day % 7);
            let past: Vec<Vec<f64>> = same_weekday.map(|past| counts(&known, past, slots)).collect();
            self.add_day(&past, intervals, &actual);
            let morning = between(history, day * DAY_MS, day * DAY_MS + DAY_MS / 2);
            let update = forecast::reforecast(&series, &morning).context("the forecast lacks a day")?;
            for (slot, updated) in (slots / 2..).zip(update.intervals) {
                self.afternoon[0].add_error(intervals[slot].contacts.expected, actual[slot]);
                self.afternoon[1].add_error(updated.contacts.expected, actual[slot]);
            }
        }
        let (known_handled, known_seconds) = handle_totals(&known);
        for interval in &series.intervals {
            if let Some(predicted) = interval.handle_seconds {
                let end_ms = interval.start_ms + DAY_MS / slots as u64;
                let (handled, seconds) = handle_totals(&between(history, interval.start_ms, end_ms));
                self.handle_time[0].add_error(handled * known_seconds / known_handled, seconds);
                self.handle_time[1].add_error(handled * predicted, seconds);
                if let Some(own) = interval.handle_bounds.filter(|_| handled > 0.0) {
                    self.handle_coverage[0].add_hit(own.lower_80, own.upper_80, seconds / handled);
                    self.handle_coverage[1].add_hit(own.lower_95, own.upper_95, seconds / handled);
                }
            }
        }
        Ok(())
    }

    /// Scores one day. `past` has the counts of the same weekday, newest first.
    fn add_day(&mut self, past: &[Vec<f64>], intervals: &[ForecastInterval], actual: &[f64]) {
        let mean = |days: &[Vec<f64>]| -> Vec<f64> {
            (0..actual.len())
                .map(|slot| days.iter().map(|day| day[slot]).sum::<f64>() / days.len() as f64)
                .collect()
        };
        let usual = mean(past);
        let mut totals: Vec<f64> = past.iter().map(|day| day.iter().sum()).collect();
        totals.sort_by(f64::total_cmp);
        let median = f64::midpoint(totals[(totals.len() - 1) / 2], totals[totals.len() / 2]);
        let scale = median / usual.iter().sum::<f64>().max(f64::MIN_POSITIVE);
        let simple = usual.iter().map(|count| count * scale).collect();
        let own = intervals.iter().map(|interval| interval.contacts.expected).collect();
        for (method, predicted) in [mean(&past[..1]), mean(&past[..4]), simple, own].iter().enumerate() {
            self.days[method].add_error(predicted.iter().sum(), actual.iter().sum());
            for (predicted, actual) in predicted.iter().zip(actual) {
                self.intervals[method].add_error(*predicted, *actual);
            }
        }
        for slot in (0..actual.len()).filter(|slot| usual[*slot] >= 3.0) {
            let own = intervals[slot].contacts;
            self.coverage[0].add_hit(own.lower_80, own.upper_80, actual[slot]);
            self.coverage[1].add_hit(own.lower_95, own.upper_95, actual[slot]);
        }
    }
}

/// Returns a part of a history whose observations are in order.
fn between(history: &VolumeHistory, from_ms: u64, until_ms: u64) -> VolumeHistory {
    let index = |at_ms| history.observations.partition_point(|seen| seen.start_ms < at_ms);
    VolumeHistory {
        queue: history.queue.clone(),
        channel: history.channel.clone(),
        interval_minutes: history.interval_minutes,
        until_ms,
        observations: history.observations[index(from_ms)..index(until_ms)].to_vec(),
    }
}

fn counts(history: &VolumeHistory, day: u64, slots: usize) -> Vec<f64> {
    let mut counts = vec![0.0; slots];
    for seen in between(history, day * DAY_MS, (day + 1) * DAY_MS).observations {
        counts[(seen.start_ms % DAY_MS * slots as u64 / DAY_MS) as usize] += f64::from(seen.contacts);
    }
    counts
}

fn handle_totals(history: &VolumeHistory) -> (f64, f64) {
    let all = history.observations.iter();
    all.fold((0.0, 0.0), |sums, seen| {
        (sums.0 + f64::from(seen.handled), sums.1 + seen.total_handle_seconds)
    })
}
