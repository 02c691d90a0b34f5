//! Finds the highest load that the cluster can sustain within a given limit. The search raises the rate until a run
//! fails, bisects the last interval, and confirms the result with repeated runs.

/// The factor by which the rate increases until a run fails.
const STEP: f64 = 1.5;
/// The precision of the search. Bisection stops once the lowest failing rate divided by the highest passing rate is at
/// most this value.
const CLOSE_ENOUGH: f64 = 1.1;
/// The number of additional consecutive passing runs needed to confirm a rate.
const CONFIRMATIONS: u32 = 2;
/// The lowest rate to try. If the search would go lower, it ends without a result.
const RATE_MIN: f64 = 1.0;

/// The state of a search for the highest rate that meets a limit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Search {
    /// The rate to use for the next run.
    pub next: f64,
    /// The highest rate that met the limit.
    good: Option<f64>,
    /// The lowest rate that violated the limit.
    bad: Option<f64>,
    /// The number of repeat runs that have passed at the rate `good`, not counting the first.
    confirmed: u32,
}

impl Search {
    /// Starts a search whose first run uses `rate`.
    pub(crate) fn from(rate: f64) -> Self {
        Self {
            next: rate,
            good: None,
            bad: None,
            confirmed: 0,
        }
    }

    /// Records whether the run at `next` met the limit, and chooses the next rate.
    pub(crate) fn learn(&mut self, good: bool) {
        match (good, self.good == Some(self.next)) {
            (true, true) => self.confirmed += 1,
            (true, false) => {
                self.good = Some(self.next);
                self.confirmed = 0;
            }
            // The earlier pass at this rate was chance. Continue below it.
            (false, true) => {
                self.bad = Some(self.next);
                self.good = None;
            }
            (false, false) => self.bad = Some(self.next),
        }
        self.next = match (self.good, self.bad) {
            (Some(good), Some(bad)) if bad / good <= CLOSE_ENOUGH => good,
            (Some(good), Some(bad)) => (good * bad).sqrt(),
            (Some(good), None) => good * STEP,
            (None, Some(bad)) => bad / CLOSE_ENOUGH.powi(2),
            (None, None) => self.next,
        };
    }

    /// Returns `None` while the search continues, `Some(Some(rate))` once a rate is confirmed, or `Some(None)` if no
    /// rate met the limit.
    pub(crate) fn ended(&self) -> Option<Option<f64>> {
        if self.confirmed >= CONFIRMATIONS {
            return Some(self.good);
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
        let mut search = Search::from(from);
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
    fn no_rate_is_found_when_every_run_fails() {
        assert_eq!(search(100.0, |_, _| false).0, None);
    }
}
