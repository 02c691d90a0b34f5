//! Pure functions for analyzing time series: the size of a throughput dip, the recovery time and growth trends.

/// Latency counts as recovered after this many consecutive intervals with a normal p99. A single normal interval could
/// occur by chance.
const CALM_INTERVALS: u64 = 3;

/// A message's intended send time and acknowledgment time, in microseconds. `done_us` is `u64::MAX` if it was never
/// acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    pub due_us: u64,
    pub done_us: u64,
}

impl Span {
    /// Returns the latency from the intended send time to the acknowledgment, in microseconds.
    pub(crate) fn took_us(&self) -> u64 {
        self.done_us.saturating_sub(self.due_us)
    }
}

/// Returns the median, or `None` if `values` is empty. For an even count, it is the mean of the two middle values.
pub(crate) fn median(values: &[f64]) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let half = sorted.len() / 2;
    match sorted.len() {
        0 => None,
        n if n % 2 == 1 => Some(sorted[half]),
        _ => Some((sorted[half - 1] + sorted[half]) / 2.0),
    }
}

/// Returns the `q`-quantile (0 to 1) by the nearest-rank method, or `None` if `values` is empty. Reorders `values`.
pub(crate) fn quantile(values: &mut [u64], q: f64) -> Option<u64> {
    let at = ((values.len() as f64 * q).ceil() as usize).clamp(1, values.len().max(1)) - 1;
    (!values.is_empty()).then(|| *values.select_nth_unstable(at).1)
}

/// Returns the total time that the messages spent waiting for acknowledgment within `from_us..until_us`, in
/// message-seconds. Each message's wait starts at its scheduled send time.
pub(crate) fn owed(spans: &[Span], from_us: u64, until_us: u64) -> f64 {
    let within = |span: &Span| {
        span.done_us
            .min(until_us)
            .saturating_sub(span.due_us.max(from_us).min(until_us))
    };
    spans.iter().map(|span| within(span) as f64 / 1e6).sum()
}

/// Returns the time from `from_us` until latency recovered, in microseconds, or `None` if it did not recover before
/// `until_us`.
///
/// Messages are grouped by intended send time into intervals of `interval_us`. Recovery is the start of the first
/// [`CALM_INTERVALS`] consecutive intervals whose p99 latency is at most `limit_us`.
pub(crate) fn normal_after_us(
    spans: &[Span],
    from_us: u64,
    until_us: u64,
    interval_us: u64,
    limit_us: u64,
) -> Option<u64> {
    let intervals = until_us.saturating_sub(from_us) / interval_us;
    let mut taken: Vec<Vec<u64>> = vec![Vec::new(); intervals as usize];
    for span in spans.iter().filter(|span| span.due_us >= from_us) {
        if let Some(interval) = taken.get_mut(((span.due_us - from_us) / interval_us) as usize) {
            interval.push(span.took_us());
        }
    }
    let mut calm = 0;
    for (n, interval) in taken.iter_mut().enumerate() {
        // An interval without messages counts as normal.
        let good = quantile(interval, 0.99).is_none_or(|p99_us| p99_us <= limit_us);
        calm = if good { calm + 1 } else { 0 };
        if calm == CALM_INTERVALS {
            return Some((n as u64 + 1 - CALM_INTERVALS) * interval_us);
        }
    }
    None
}

/// Returns the length of the longest period in `from_us..until_us` that contains none of `times_us`.
pub(crate) fn longest_gap_us(times_us: impl Iterator<Item = u64>, from_us: u64, until_us: u64) -> u64 {
    let mut times: Vec<u64> = times_us.filter(|at| (from_us..until_us).contains(at)).collect();
    times.extend([from_us, until_us]);
    times.sort_unstable();
    times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(0)
}

/// The slope of a least-squares line, with its uncertainty.
#[derive(Clone, Copy, Debug, Default, PartialEq, serde::Serialize)]
pub(crate) struct Slope {
    /// The change in y per unit of x.
    pub by: f64,
    /// The standard error of the slope.
    pub error: f64,
}

impl Slope {
    /// Returns whether the slope exceeds `limit` by more than two standard errors.
    pub(crate) fn surely_above(&self, limit: f64) -> bool {
        self.by - 2.0 * self.error > limit
    }
}

/// Fits a least-squares line through the means of `blocks` consecutive groups of points. Returns `None` if there are
/// too few points.
///
/// Averaging reduces the correlation between neighboring samples, which would otherwise understate the error.
pub(crate) fn slope(points: &[(f64, f64)], blocks: usize) -> Option<Slope> {
    if points.len() < blocks || blocks < 3 {
        return None;
    }
    let mean = |of: &[f64]| of.iter().sum::<f64>() / of.len() as f64;
    let start = |block: usize| block * points.len() / blocks;
    let means: Vec<(f64, f64)> = (0..blocks)
        .map(|block| &points[start(block)..start(block + 1)])
        .map(|block| {
            let (x, y): (Vec<f64>, Vec<f64>) = block.iter().copied().unzip();
            (mean(&x), mean(&y))
        })
        .collect();
    let (xs, ys): (Vec<f64>, Vec<f64>) = means.iter().copied().unzip();
    let (x_mean, y_mean) = (mean(&xs), mean(&ys));
    let spread: f64 = xs.iter().map(|x| (x - x_mean).powi(2)).sum();
    if spread <= 0.0 {
        return None;
    }
    let by = means.iter().map(|(x, y)| (x - x_mean) * (y - y_mean)).sum::<f64>() / spread;
    let left: f64 = means
        .iter()
        .map(|(x, y)| (y - y_mean - by * (x - x_mean)).powi(2))
        .sum();
    let error = (left / (blocks - 2) as f64 / spread).sqrt();
    Some(Slope { by, error })
}

/// The number of groups that samples are averaged into before a trend line is fitted.
pub(crate) const BLOCKS: usize = 20;
/// Seconds per hour. Memory and disk growth are reported per hour.
pub(crate) const HOUR_S: f64 = 3_600.0;

/// The growth of one process's resident memory during the measurement.
#[derive(Clone, Copy, Debug, serde::Serialize)]
pub(crate) struct Growth {
    /// The resident memory at the start of the measurement, in MiB.
    pub first_mib: f64,
    /// The resident memory at the end of the measurement, in MiB.
    pub last_mib: f64,
    /// The growth rate in MiB per hour, or `None` if there are too few samples. It covers only the second half of the
    /// measurement, because caches fill during the first.
    pub mib_per_hour: Option<Slope>,
}

impl Growth {
    /// Computes the memory growth from `(hours, MiB)` samples in time order.
    pub(crate) fn of(points: &[(f64, f64)]) -> Self {
        Self {
            first_mib: points.first().map_or(0.0, |(_, mib)| *mib),
            last_mib: points.last().map_or(0.0, |(_, mib)| *mib),
            mib_per_hour: slope(&points[points.len() / 2..], BLOCKS),
        }
    }
}

impl std::fmt::Display for Growth {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let slope = an_hour(self.mib_per_hour);
        write!(
            f,
            "{:.0} → {:.0} MiB, trend in the second half: {slope}",
            self.first_mib, self.last_mib
        )
    }
}

/// Formats a growth rate in MiB per hour with a margin of two standard errors, which is about a 95% confidence
/// interval.
pub(crate) fn an_hour(slope: Option<Slope>) -> String {
    slope.map_or_else(
        || "-".to_owned(),
        |slope| format!("{:+.1} ± {:.1} MiB per hour", slope.by, 2.0 * slope.error),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns one message every 10 ms for 4 s, each acknowledged after 2 ms, except that the cluster stalls from 1 s
    /// to 1.5 s.
    fn with_a_dip() -> Vec<Span> {
        let done = |due_us: u64| {
            if due_us >= 1_000_000 {
                (due_us + 2_000).max(1_500_000)
            } else {
                due_us + 2_000
            }
        };
        let due = (0..400).map(|n| n * 10_000);
        due.map(|due_us| Span {
            due_us,
            done_us: done(due_us),
        })
        .collect()
    }

    #[test]
    fn dip_area_equals_total_waiting_time() {
        let spans = with_a_dip();
        // Fifty messages are due during the 0.5 s stall. Each waits 0.25 s on average, plus half a step.
        let area = owed(&spans, 1_000_000, 2_000_000);
        let normal = owed(&spans, 0, 1_000_000);
        assert!((normal - 100.0 * 0.002).abs() < 1e-9, "{normal}");
        assert!((area - (50.0 * 0.255 + 50.0 * 0.002)).abs() < 0.01, "{area}");
        let never = [Span {
            due_us: 0,
            done_us: u64::MAX,
        }];
        assert_eq!(owed(&never, 1_000_000, 3_000_000), 2.0);
        assert_eq!(owed(&never, 0, 0), 0.0);
    }

    #[test]
    fn recovery_requires_consecutive_normal_intervals() {
        let mut spans = with_a_dip();
        let after = |spans: &[Span], until_us| normal_after_us(spans, 1_000_000, until_us, 100_000, 4_000);
        assert_eq!(after(&spans, 4_000_000), Some(500_000));
        assert_eq!(after(&spans, 1_700_000), None, "the window is too short");
        // A latency spike within the next few intervals postpones the recovery.
        spans[160].done_us += 50_000;
        assert_eq!(after(&spans, 4_000_000), Some(700_000));
        let calm: Vec<Span> = with_a_dip()
            .into_iter()
            .filter(|span| span.due_us < 1_000_000)
            .collect();
        assert_eq!(normal_after_us(&calm, 500_000, 1_000_000, 100_000, 4_000), Some(0));
    }

    #[test]
    fn longest_gap_includes_window_boundaries() {
        let spans = with_a_dip();
        let done = || spans.iter().map(|span| span.done_us);
        assert_eq!(longest_gap_us(done(), 1_000_000, 3_000_000), 500_000);
        assert_eq!(longest_gap_us(std::iter::empty(), 5, 9), 4);
    }

    #[test]
    fn medians_and_quantiles() {
        assert_eq!(median(&[]), None);
        assert_eq!(median(&[3.0, 1.0, 2.0]), Some(2.0));
        assert_eq!(median(&[4.0, 1.0, 2.0, 3.0]), Some(2.5));
        let mut hundred: Vec<u64> = (1..=100).rev().collect();
        assert_eq!(quantile(&mut hundred, 0.99), Some(99));
        assert_eq!(quantile(&mut [7], 0.5), Some(7));
        assert_eq!(quantile(&mut [], 0.5), None);
    }

    #[test]
    fn trend_includes_the_points_that_do_not_fill_a_group() {
        let late_growth = Vec::from_iter((0..30).map(|n| (f64::from(n), f64::from(n.max(20)))));
        let trend = slope(&late_growth, 20).unwrap();
        assert!(trend.surely_above(0.1), "{trend:?}");
    }

    #[test]
    fn trend_is_distinguished_from_noise() {
        // The same noise, without and with a trend.
        let noise = |n: usize| ((n * 7_919) % 101) as f64 / 10.0;
        let flat: Vec<(f64, f64)> = (0..400).map(|n| (n as f64, 100.0 + noise(n))).collect();
        let growing: Vec<(f64, f64)> = flat.iter().map(|(x, y)| (*x, y + 0.05 * x)).collect();
        let (flat, growing) = (slope(&flat, 20).unwrap(), slope(&growing, 20).unwrap());
        assert!(!flat.surely_above(0.01), "{flat:?}");
        assert!(growing.surely_above(0.04) && !growing.surely_above(0.06), "{growing:?}");
        assert_eq!(slope(&[(0.0, 1.0)], 20), None);
        let line: Vec<(f64, f64)> = (0..40).map(|n| (n as f64, 3.0 * n as f64)).collect();
        let exact = slope(&line, 20).unwrap();
        assert!((exact.by - 3.0).abs() < 1e-9 && exact.error < 1e-9);
    }
}
