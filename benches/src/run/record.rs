//! Latency histograms and event counts, recorded per interval and for the whole measurement period.
//!
//! A latency sample belongs to the interval in which the operation was *scheduled* to start. A stall therefore shows up
//! when it happened, not when the cluster recovered.
//!
//! Records from several load generators are merged by adding their histograms. Percentiles are never averaged.

use std::collections::{BTreeMap, VecDeque};

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use hdrhistogram::Histogram;
use hdrhistogram::serialization::{Deserializer, Serializer, V2Serializer};
use serde::{Deserialize, Serialize};

/// The number of recent reporting intervals that keep a full histogram and can still accept samples. Older intervals
/// keep only summary statistics.
const OPEN_INTERVALS: usize = 120;
/// The maximum number of reporting intervals in a run. A long run uses longer intervals to stay within this limit.
const INTERVALS_MAX: u64 = 1_800;

/// A latency metric recorded during a load test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Measure {
    /// The time from a message's intended send time to its acknowledgment.
    MessageAck,
    /// The time from a message's intended send time to its delivery to the other participant.
    MessageDelivery,
    /// The time from a conversation's intended start to the acknowledgment of `StartConversation`.
    StartAck,
    /// The time from a conversation's intended start until an agent receives the offer. Recorded only if an agent was
    /// available and the queue was empty.
    StartOffer,
    /// The time from when an agent was scheduled to accept an offer until the agent is notified of the assignment.
    OfferAssigned,
    /// The time from a conversation's intended start to its first assignment. Excludes customers who abandoned.
    Wait,
    /// The time from losing a connection to reconnecting.
    Reconnect,
    /// How late the load generator performed a scheduled action.
    Lag,
    /// How late a timer fired on the load generator's Tokio runtime. High values mean that the generator is short of
    /// CPU.
    Runtime,
    /// The time until a conversation list or the views' counts arrive, as a response or as a watch's first update. This
    /// and the following metrics are recorded only by `kaiwa-bench agents`.
    List,
    /// The time from a message's intended send time until the assignee's watched list shows it.
    ListUpdate,
    /// The time until the results of a search arrive.
    Search,
    /// The time until any other HTTP request is answered, or any other watch has its first update.
    Request,
}

/// Each latency metric with its JSON key and display label, in the order of the [`Measure`] variants.
pub(crate) const MEASURES: [(Measure, &str, &str); 13] = [
    (Measure::MessageAck, "message_ack", "message acknowledgment"),
    (Measure::MessageDelivery, "message_delivery", "message delivery"),
    (Measure::StartAck, "start_ack", "conversation start acknowledgment"),
    (Measure::StartOffer, "start_offer", "start to offer (agent available)"),
    (
        Measure::OfferAssigned,
        "offer_assigned",
        "offer acceptance to assignment",
    ),
    (Measure::Wait, "wait", "wait time of answered customers"),
    (Measure::Reconnect, "reconnect", "time to reconnect"),
    (Measure::Lag, "schedule_lag", "generator schedule lag"),
    (Measure::Runtime, "runtime_lag", "generator timer lag"),
    (Measure::List, "list", "list"),
    (Measure::ListUpdate, "list_update", "message to watched list"),
    (Measure::Search, "search", "search"),
    (Measure::Request, "request", "other request"),
];

/// A kind of event that is counted per interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Count {
    /// Arriving customers, counted at their intended arrival time.
    Arrivals,
    /// Customers answered within the service level threshold, counted at their intended arrival time.
    InTarget,
    /// Customers who left before being answered, counted at their intended arrival time.
    Abandoned,
    /// Sent messages, counted at their intended send time.
    Messages,
    /// Acknowledged messages, counted when the acknowledgment arrives.
    Acknowledged,
    /// Assigned conversations, counted when the agent receives the assignment.
    Assigned,
    /// Closed conversations, counted when the close is acknowledged.
    Closed,
}

/// Each event counter with its JSON key, in the order of the [`Count`] variants.
pub(crate) const COUNTS: [(Count, &str); 7] = [
    (Count::Arrivals, "arrivals"),
    (Count::InTarget, "in_target"),
    (Count::Abandoned, "abandoned"),
    (Count::Messages, "messages"),
    (Count::Acknowledged, "acknowledged"),
    (Count::Assigned, "assigned"),
    (Count::Closed, "closed"),
];

/// Summary statistics of a latency histogram, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Summary {
    pub count: u64,
    pub mean_ms: f64,
    pub p50_ms: f64,
    pub p90_ms: f64,
    pub p99_ms: f64,
    pub p999_ms: f64,
    pub max_ms: f64,
}

impl From<&Histogram<u64>> for Summary {
    fn from(histogram: &Histogram<u64>) -> Self {
        let ms = |quantile| histogram.value_at_quantile(quantile) as f64 / 1e3;
        Self {
            count: histogram.len(),
            mean_ms: histogram.mean() / 1e3,
            p50_ms: ms(0.5),
            p90_ms: ms(0.9),
            p99_ms: ms(0.99),
            p999_ms: ms(0.999),
            max_ms: histogram.max() as f64 / 1e3,
        }
    }
}

/// The statistics of one reporting interval.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Interval {
    /// The start of the interval, in seconds since the start of the run.
    pub at_s: f64,
    /// The interval's latency summaries, by metric name.
    pub measures: BTreeMap<String, Summary>,
    /// The interval's event counts, by counter name.
    pub counts: BTreeMap<String, u64>,
    /// The number of waiting conversations at the end of the interval, as counted by the generator.
    pub waiting: u64,
    /// The number of conversations that count against the agents' capacity at the end of the interval.
    pub busy: u64,
}

/// Histograms by metric name, serialized in the HdrHistogram V2 format and encoded as base64.
pub(crate) type Packed = BTreeMap<String, String>;

/// One generator's data for an interval, with full histograms so that it can be merged with others.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct PackedInterval {
    histograms: Packed,
    counts: BTreeMap<String, u64>,
    waiting: u64,
    busy: u64,
}

/// A generator's measurements in serializable form, for sending to the coordinator.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct PackedRecord {
    interval_us: u64,
    whole: Packed,
    intervals: Vec<PackedInterval>,
    totals: BTreeMap<String, u64>,
}

impl PackedRecord {
    /// Returns the summary of `measure` for the whole measurement period.
    ///
    /// # Errors
    ///
    /// Returns an error if the serialized histogram is invalid.
    pub(crate) fn whole(&self, measure: Measure) -> Result<Summary> {
        let mut sum = histogram();
        add_packed(&mut sum, &self.whole, MEASURES[measure as usize].1)?;
        Ok((&sum).into())
    }

    /// Returns the total of `count` for the whole measurement period.
    pub(crate) fn total(&self, count: Count) -> u64 {
        self.totals.get(COUNTS[count as usize].1).copied().unwrap_or(0)
    }

    /// Returns the start time in seconds and the summary of `measure` for each interval that has samples.
    ///
    /// # Errors
    ///
    /// Returns an error if a serialized histogram is invalid.
    pub(crate) fn over_time(&self, measure: Measure) -> Result<Vec<(f64, Summary)>> {
        let name = MEASURES[measure as usize].1;
        let mut found = Vec::new();
        for (n, interval) in self.intervals.iter().enumerate() {
            let mut sum = histogram();
            add_packed(&mut sum, &interval.histograms, name)?;
            if !sum.is_empty() {
                found.push((n as f64 * self.interval_us as f64 / 1e6, (&sum).into()));
            }
        }
        Ok(found)
    }
}

/// Serializes a histogram in the HdrHistogram V2 format and encodes it as base64.
pub(crate) fn pack(histogram: &Histogram<u64>) -> String {
    let mut bytes = Vec::new();
    V2Serializer::new()
        .serialize(histogram, &mut bytes)
        .expect("writing to a Vec cannot fail");
    BASE64.encode(bytes)
}

/// Decodes a histogram that was serialized by [`pack`].
///
/// # Errors
///
/// Returns an error if `text` is not valid base64 or does not contain a histogram.
pub(crate) fn unpack(text: &str) -> Result<Histogram<u64>> {
    let bytes = BASE64
        .decode(text)
        .context("the serialized histogram is not valid base64")?;
    Deserializer::new()
        .deserialize(&mut bytes.as_slice())
        .map_err(|error| anyhow::anyhow!("failed to decode a histogram: {error}"))
}

fn add_packed(sum: &mut Histogram<u64>, packed: &Packed, name: &str) -> Result<()> {
    if let Some(text) = packed.get(name) {
        sum.add(unpack(text)?).context("failed to merge histograms")?;
    }
    Ok(())
}

#[derive(Default)]
struct Open {
    histograms: [Option<Histogram<u64>>; MEASURES.len()],
}

impl Open {
    fn packed(&self) -> Packed {
        let named = MEASURES.iter().zip(&self.histograms);
        named
            .filter_map(|((_, name, _), histogram)| Some(((*name).to_owned(), pack(histogram.as_ref()?))))
            .collect()
    }
}

/// The latency histograms and event counts of a run. All times are in microseconds since the start of the run.
pub(crate) struct Record {
    interval_us: u64,
    /// The start of the measurement period, in microseconds since the start of the run. Only operations that were
    /// scheduled to start within the period count toward the totals.
    from_us: u64,
    /// The exclusive end of the measurement period, in microseconds since the start of the run.
    until_us: u64,
    whole: [Histogram<u64>; MEASURES.len()],
    open: VecDeque<Open>,
    closed: usize,
    intervals: Vec<Interval>,
    totals: [u64; COUNTS.len()],
    /// The serialized histograms of intervals that no longer accept samples. `None` unless this record will be merged
    /// with those of other load generators.
    packed: Option<Vec<Packed>>,
}

/// Creates an empty histogram for latencies in microseconds, with three significant digits.
pub(crate) fn histogram() -> Histogram<u64> {
    // The histogram resizes automatically, so no value is clamped.
    Histogram::new(3).expect("three significant digits is a valid precision")
}

/// Records a latency of `us` microseconds in a histogram that resizes automatically.
pub(crate) fn took(histogram: &mut Histogram<u64>, us: u64) {
    histogram.record(us).expect("the histogram resizes automatically");
}

impl Record {
    /// Creates an empty record for a measurement period from `from_us` to `until_us`, in microseconds since the start
    /// of the run.
    pub(crate) fn new(from_us: u64, until_us: u64) -> Self {
        let interval_us = (until_us.div_ceil(INTERVALS_MAX).div_ceil(1_000_000) * 1_000_000).max(1_000_000);
        Self {
            interval_us,
            from_us,
            until_us,
            whole: std::array::from_fn(|_| histogram()),
            open: VecDeque::new(),
            closed: 0,
            intervals: Vec::new(),
            totals: [0; COUNTS.len()],
            packed: None,
        }
    }

    /// Creates a record like [`Record::new`] that also retains each interval's histograms, so that it can be merged
    /// with those of other generators.
    pub(crate) fn in_part(from_us: u64, until_us: u64) -> Self {
        Self {
            packed: Some(Vec::new()),
            ..Self::new(from_us, until_us)
        }
    }

    /// Ends the measurement period at `until_us` if that is earlier than planned.
    pub(crate) fn ends_at(&mut self, until_us: u64) {
        self.until_us = self.until_us.min(until_us);
    }

    /// Returns the start and end of the measurement period, in microseconds since the start of the run.
    pub(crate) fn bounds_us(&self) -> (u64, u64) {
        (self.from_us, self.until_us)
    }

    /// Returns the length of a reporting interval in microseconds. It is always a multiple of one second.
    pub(crate) fn interval_us(&self) -> u64 {
        self.interval_us
    }

    fn measured(&self, at_us: u64) -> bool {
        (self.from_us..self.until_us).contains(&at_us)
    }

    fn interval(&mut self, at_us: u64) -> usize {
        let at = (at_us / self.interval_us) as usize;
        while self.intervals.len() <= at {
            let at_s = self.intervals.len() as f64 * self.interval_us as f64 / 1e6;
            self.intervals.push(Interval {
                at_s,
                ..Interval::default()
            });
            self.open.push_back(Open::default());
        }
        while self.open.len() > OPEN_INTERVALS {
            self.close_first();
        }
        at
    }

    fn close_first(&mut self) {
        let Some(open) = self.open.pop_front() else { return };
        let interval = &mut self.intervals[self.closed];
        for ((_, name, _), histogram) in MEASURES.iter().zip(&open.histograms) {
            if let Some(histogram) = histogram {
                interval.measures.insert((*name).to_owned(), histogram.into());
            }
        }
        if let Some(packed) = &mut self.packed {
            packed.push(open.packed());
        }
        self.closed += 1;
    }

    /// Records the time from `intended_us` to `until_us` as a sample of `measure`, in the interval that contains
    /// `intended_us`.
    pub(crate) fn took(&mut self, measure: Measure, intended_us: u64, until_us: u64) {
        let us = until_us.saturating_sub(intended_us);
        if self.measured(intended_us) {
            self.whole[measure as usize]
                .record(us)
                .expect("the histogram resizes automatically");
        }
        let at = self.interval(intended_us);
        // If the interval is already closed, the sample counts only toward the totals.
        if let Some(open) = at.checked_sub(self.closed).and_then(|at| self.open.get_mut(at)) {
            let histogram = open.histograms[measure as usize].get_or_insert_with(histogram);
            histogram.record(us).expect("the histogram resizes automatically");
        }
    }

    /// Counts one event of kind `count` at time `at_us`.
    pub(crate) fn count(&mut self, count: Count, at_us: u64) {
        if self.measured(at_us) {
            self.totals[count as usize] += 1;
        }
        let at = self.interval(at_us);
        *self.intervals[at]
            .counts
            .entry(COUNTS[count as usize].1.to_owned())
            .or_default() += 1;
    }

    /// Sets the number of waiting conversations, and the number that agents are handling (`busy`), for the interval
    /// that contains `at_us`.
    pub(crate) fn level(&mut self, at_us: u64, waiting: u64, busy: u64) {
        let at = self.interval(at_us);
        (self.intervals[at].waiting, self.intervals[at].busy) = (waiting, busy);
    }

    /// Returns the summary of `measure` for the measurement period so far.
    pub(crate) fn whole(&self, measure: Measure) -> Summary {
        (&self.whole[measure as usize]).into()
    }

    /// Returns the total of `count` for the measurement period so far.
    pub(crate) fn total(&self, count: Count) -> u64 {
        self.totals[count as usize]
    }

    /// Returns the summary of `measure` for the interval that contains `at_us`. Returns `None` if the interval has no
    /// samples or its histogram has already been discarded.
    pub(crate) fn at(&self, measure: Measure, at_us: u64) -> Option<Summary> {
        let at = ((at_us / self.interval_us) as usize).checked_sub(self.closed)?;
        self.open.get(at)?.histograms[measure as usize].as_ref().map(Into::into)
    }

    /// Serializes the histograms of `measures` for the interval that contains `at_us`. The result is empty unless that
    /// interval is recent enough to still accept samples.
    pub(crate) fn packed_at(&self, measures: &[Measure], at_us: u64) -> Packed {
        let at = ((at_us / self.interval_us) as usize).checked_sub(self.closed);
        let Some(open) = at.and_then(|at| self.open.get(at)) else {
            return Packed::new();
        };
        let packed = |measure: &Measure| {
            let at = *measure as usize;
            Some((MEASURES[at].1.to_owned(), pack(open.histograms[at].as_ref()?)))
        };
        measures.iter().filter_map(packed).collect()
    }

    /// Finalizes all reporting intervals and serializes the measurements for sending to the coordinator.
    pub(crate) fn pack(mut self) -> PackedRecord {
        while !self.open.is_empty() {
            self.close_first();
        }
        let whole = Open {
            histograms: self.whole.map(|histogram| (!histogram.is_empty()).then_some(histogram)),
        };
        let packed = self.packed.unwrap_or_default();
        let intervals = self.intervals.into_iter().zip(packed);
        PackedRecord {
            interval_us: self.interval_us,
            whole: whole.packed(),
            intervals: intervals
                .map(|(interval, histograms)| PackedInterval {
                    histograms,
                    counts: interval.counts,
                    waiting: interval.waiting,
                    busy: interval.busy,
                })
                .collect(),
            totals: COUNTS
                .iter()
                .zip(self.totals)
                .map(|((_, name), total)| ((*name).to_owned(), total))
                .collect(),
        }
    }

    /// Adds the load generators' measurements in `parts` to this record. `self` is the coordinator's record, which
    /// holds the samples that no single generator could compute.
    ///
    /// # Errors
    ///
    /// Returns an error if a record has a different interval length or contains an invalid histogram.
    pub(crate) fn merge(mut self, parts: &[PackedRecord]) -> Result<Self> {
        for part in parts {
            ensure!(
                part.interval_us == self.interval_us,
                "a load generator used a different interval length than the coordinator"
            );
            for (n, (_, name, _)) in MEASURES.iter().enumerate() {
                add_packed(&mut self.whole[n], &part.whole, name)?;
            }
            for (n, (_, name)) in COUNTS.iter().enumerate() {
                self.totals[n] += part.totals.get(*name).copied().unwrap_or(0);
            }
        }
        let length = parts.iter().map(|part| part.intervals.len()).max().unwrap_or(0);
        if let Some(last) = length.checked_sub(1) {
            // Extend this record to cover every generator's intervals.
            self.interval(last as u64 * self.interval_us);
        }
        // Merge one interval at a time, because the histograms of a long run do not all fit in memory.
        for at in 0..self.intervals.len() {
            let mut open = if at < self.closed {
                Open::default()
            } else {
                self.open.pop_front().unwrap_or_default()
            };
            let interval = &mut self.intervals[at];
            for part in parts.iter().filter_map(|part| part.intervals.get(at)) {
                for ((_, name, _), histogram) in MEASURES.iter().zip(&mut open.histograms) {
                    if part.histograms.contains_key(*name) {
                        add_packed(histogram.get_or_insert_with(self::histogram), &part.histograms, name)?;
                    }
                }
                for (name, count) in &part.counts {
                    *interval.counts.entry(name.clone()).or_default() += count;
                }
                interval.waiting += part.waiting;
                interval.busy += part.busy;
            }
            for ((_, name, _), histogram) in MEASURES.iter().zip(&open.histograms) {
                if let Some(histogram) = histogram {
                    interval.measures.insert((*name).to_owned(), histogram.into());
                }
            }
        }
        self.closed = self.intervals.len();
        self.open.clear();
        Ok(self)
    }

    /// Returns the value of `count` in the interval that contains `at_us`.
    pub(crate) fn counted(&self, count: Count, at_us: u64) -> u64 {
        let interval = self.intervals.get((at_us / self.interval_us) as usize);
        interval
            .and_then(|interval| interval.counts.get(COUNTS[count as usize].1))
            .copied()
            .unwrap_or(0)
    }

    /// Finalizes the record and returns `(intervals, latency summaries, event totals)`. The summaries and totals cover
    /// the measurement period and are keyed by name.
    pub(crate) fn close(mut self) -> (Vec<Interval>, BTreeMap<String, Summary>, BTreeMap<String, u64>) {
        while !self.open.is_empty() {
            self.close_first();
        }
        let whole = MEASURES
            .iter()
            .zip(&self.whole)
            .filter(|(_, histogram)| !histogram.is_empty());
        let whole = whole
            .map(|((_, name, _), histogram)| ((*name).to_owned(), histogram.into()))
            .collect();
        let totals = COUNTS
            .iter()
            .zip(self.totals)
            .map(|((_, name), total)| ((*name).to_owned(), total))
            .collect();
        (self.intervals, whole, totals)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_tables_match_variant_order() {
        for (n, (measure, ..)) in MEASURES.iter().enumerate() {
            assert_eq!(*measure as usize, n);
        }
        for (n, (count, _)) in COUNTS.iter().enumerate() {
            assert_eq!(*count as usize, n);
        }
    }

    #[test]
    fn latency_is_recorded_in_its_intended_interval() {
        let mut record = Record::new(1_000_000, 10_000_000);
        record.took(Measure::MessageAck, 500_000, 600_000); // Warm-up: excluded from the totals.
        record.took(Measure::MessageAck, 2_900_000, 7_900_000);
        record.took(Measure::MessageAck, 7_000_000, 7_001_000);
        record.count(Count::Messages, 2_900_000);
        let (intervals, whole, totals) = record.close();
        assert_eq!(
            (whole["message_ack"].count, whole["message_ack"].max_ms.round()),
            (2, 5_001.0)
        ); // Rounded to the histogram's precision.
        assert_eq!(intervals[0].measures["message_ack"].count, 1);
        assert_eq!(intervals[2].measures["message_ack"].p50_ms.round(), 5_001.0);
        assert!(intervals[3].measures.is_empty());
        assert_eq!((totals["messages"], intervals[2].counts["messages"]), (1, 1));
    }

    #[test]
    fn sample_for_closed_interval_counts_toward_totals() {
        let mut record = Record::new(0, 1_000_000_000);
        record.took(Measure::Wait, 0, 5_000);
        record.took(Measure::Wait, 900_000_000, 900_005_000);
        record.took(Measure::Wait, 0, 5_000);
        let (intervals, whole, _) = record.close();
        assert_eq!((intervals[0].measures["wait"].count, whole["wait"].count), (1, 3));
    }

    #[test]
    fn long_runs_have_longer_intervals() {
        assert_eq!(Record::new(0, 60_000_000).interval_us(), 1_000_000);
        assert_eq!(Record::new(0, 7_200_000_000).interval_us(), 4_000_000);
    }

    #[test]
    fn merged_records_equal_a_single_record() {
        let took = [
            (0, 1_500_000, 1_501_000),
            (1, 1_600_000, 1_690_000),
            (0, 5_000_000, 5_002_000),
        ];
        let mut alone = Record::new(1_000_000, 400_000_000);
        let mut parts = [(); 2].map(|()| Record::in_part(1_000_000, 400_000_000));
        for (generator, intended_us, until_us) in took {
            for record in [&mut alone, &mut parts[generator]] {
                record.took(Measure::MessageAck, intended_us, until_us);
                record.count(Count::Messages, intended_us);
                record.level(intended_us, 2, 1);
            }
        }
        // This metric is derived by the coordinator.
        let mut whole = Record::new(1_000_000, 400_000_000);
        for record in [&mut alone, &mut whole] {
            record.took(Measure::StartOffer, 200_000_000, 200_004_000);
        }
        // A much later sample closes the first intervals, whose data must survive the merge.
        for record in [&mut alone, &mut parts[1]] {
            record.took(Measure::Wait, 390_000_000, 390_500_000);
        }
        let wired = parts.map(|part| {
            let text = serde_json::to_string(&part.pack()).unwrap();
            serde_json::from_str::<PackedRecord>(&text).unwrap()
        });
        assert_eq!(wired[1].whole(Measure::MessageAck).unwrap().count, 1);
        assert_eq!(wired[0].total(Count::Messages), 2);
        assert_eq!(wired[0].over_time(Measure::MessageAck).unwrap().len(), 2);
        let (intervals, measures, counts) = whole.merge(&wired).unwrap().close();
        let (as_intervals, as_measures, as_counts) = alone.close();
        assert_eq!((&measures, &counts), (&as_measures, &as_counts));
        assert_eq!(intervals.len(), as_intervals.len());
        for (interval, as_interval) in intervals.iter().zip(&as_intervals) {
            assert_eq!(interval.measures, as_interval.measures, "at {} s", interval.at_s);
            assert_eq!(interval.counts, as_interval.counts, "at {} s", interval.at_s);
        }
        assert_eq!(intervals[1].waiting, 4, "the sum of both generators");
        assert_eq!(intervals[1].measures["message_ack"].max_ms.round(), 90.0);
    }
}
