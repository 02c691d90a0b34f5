//! Finds the highest load that the cluster can sustain within a given limit. The search raises the rate until a run
//! fails, bisects the last interval, and confirms the result with repeated runs.

/// The default ratio of the lowest failing rate to the highest passing rate at which bisection stops.
const CLOSE_ENOUGH: f64 = 1.1;
/// The lowest rate to try. If the search would go lower, it ends without a result.
pub(crate) const RATE_MIN: f64 = 1.0;

/// The parameters of a [`Search`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct SearchOptions {
    /// The factor by which the rate changes until one rate has passed and another has failed.
    pub step: f64,
    /// The ratio of the lowest failing rate to the highest passing rate at which bisection stops.
    pub precision: f64,
    /// The number of additional passing runs needed to confirm a rate.
    pub confirmations: usize,
    /// The number of failed runs per rate that are attributed to noise and repeated.
    pub retries: usize,
    /// The highest rate to try.
    pub rate_max: f64,
}

impl Default for SearchOptions {
    fn default() -> Self {
        Self {
            step: 1.5,
            precision: CLOSE_ENOUGH,
            confirmations: 2,
            retries: 0,
            rate_max: f64::INFINITY,
        }
    }
}

/// An exponential search (Bentley and Yao, 1976) for the highest rate that meets a limit.
///
/// The bounds are derived from all runs so far, so the search backtracks if a rate fails its confirmation.
#[derive(Clone, Debug)]
pub(crate) struct Search {
    /// The rate to use for the next run.
    pub next: f64,
    options: SearchOptions,
    /// The rate of each run, and whether it passed.
    runs: Vec<(f64, bool)>,
}

impl Search {
    /// Starts a search with the default options whose first run uses `rate`.
    pub(crate) fn from(rate: f64) -> Self {
        Self::new(rate, SearchOptions::default())
    }

    /// Starts a search whose first run uses `rate`, or the highest permitted rate if that is lower.
    pub(crate) fn new(rate: f64, options: SearchOptions) -> Self {
        Self {
            next: rate.min(options.rate_max),
            options,
            runs: Vec::new(),
        }
    }

    fn count(&self, rate: f64, passed: bool) -> usize {
        self.runs.iter().filter(|run| **run == (rate, passed)).count()
    }

    /// Returns the lowest rate that has failed more often than the retries allow.
    pub(crate) fn lowest_failing(&self) -> Option<f64> {
        let rates = self.runs.iter().map(|run| run.0);
        rates
            .filter(|rate| self.count(*rate, false) > self.options.retries)
            .reduce(f64::min)
    }

    /// Returns the highest rate below [`Self::lowest_failing`] that has passed, whether or not it is confirmed.
    pub(crate) fn highest_passing(&self) -> Option<f64> {
        let failing = self.lowest_failing().unwrap_or(f64::INFINITY);
        let passing = self.runs.iter().filter(|(rate, passed)| *passed && *rate < failing);
        passing.map(|run| run.0).reduce(f64::max)
    }

    /// Records whether the run at `next` met the limit, and chooses the next rate.
    pub(crate) fn learn(&mut self, passed: bool) {
        self.runs.push((self.next, passed));
        // A failure that is retried moves neither bound, so the same rate is chosen again.
        self.next = match (self.highest_passing(), self.lowest_failing()) {
            (Some(good), Some(bad)) if bad / good <= self.options.precision => good,
            (Some(good), Some(bad)) => (good * bad).sqrt(),
            (Some(good), None) => (good * self.options.step).min(self.options.rate_max),
            (None, Some(bad)) => bad / self.options.step,
            (None, None) => self.next,
        };
    }

    /// Returns `None` while the search continues, `Some(Some(rate))` once a rate is confirmed, or `Some(None)` if no
    /// rate met the limit.
    pub(crate) fn ended(&self) -> Option<Option<f64>> {
        if self.count(self.next, true) > self.options.confirmations {
            return Some(Some(self.next));
        }
        (self.next < RATE_MIN).then_some(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a search in which `good(n, rate)` decides whether run `n` passes. Returns the rate found and the number of
    /// runs.
    fn search(from: f64, good: impl Fn(u32, f64) -> bool) -> (Option<f64>, u32) {
        finish(Search::from(from), good)
    }

    fn finish(mut search: Search, good: impl Fn(u32, f64) -> bool) -> (Option<f64>, u32) {
        for n in 0..100 {
            if let Some(found) = search.ended() {
                return (found, n);
            }
            search.learn(good(n, search.next));
        }
        panic!("the search did not end within 100 runs");
    }

    #[test]
    fn search_converges_from_below_and_above() {
        for from in [10.0, 900.0, 1_100.0, 5_000.0] {
            let (found, runs) = search(from, |_, rate| rate <= 1_000.0);
            let found = found.unwrap();
            assert!(
                (1_000.0 / CLOSE_ENOUGH..=1_000.0).contains(&found),
                "from {from}: {found}"
            );
            assert!(runs <= 20, "from {from}: {runs} runs");
        }
    }

    #[test]
    fn single_lucky_run_is_not_confirmed() {
        // A rate of 1,500 passes once by chance.
        let (found, _) = search(1_000.0, |n, rate| rate <= 1_000.0 || (n == 1 && rate == 1_500.0));
        assert!((800.0..=1_000.0).contains(&found.unwrap()), "{found:?}");
    }

    #[test]
    fn with_a_retry_no_single_outlier_changes_the_result() {
        let options = SearchOptions {
            retries: 1,
            ..SearchOptions::default()
        };
        for outlier in 0..20 {
            let (found, _) = finish(Search::new(100.0, options), |n, rate| {
                (rate <= 1_000.0) != (n == outlier)
            });
            assert!(
                (1_000.0 / CLOSE_ENOUGH..=1_000.0).contains(&found.unwrap()),
                "run {outlier}: {found:?}"
            );
        }
    }

    #[test]
    fn the_highest_permitted_rate_is_confirmed_and_never_exceeded() {
        let options = SearchOptions {
            rate_max: 200.0,
            ..SearchOptions::default()
        };
        for (from, runs) in [(100.0, 5), (900.0, 3)] {
            assert_eq!(finish(Search::new(from, options), |_, _| true), (Some(200.0), runs));
        }
    }

    #[test]
    fn no_rate_is_found_when_every_run_fails() {
        assert_eq!(search(100.0, |_, _| false).0, None);
    }
}
