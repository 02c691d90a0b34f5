//! Generates the intended send time and the sender of each message. The schedule is independent of the cluster's
//! responses.

use std::time::Duration;

use clap::ValueEnum;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

/// The distribution of message send times.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Arrivals {
    /// Independent arrivals, with exponentially distributed intervals and random senders
    Poisson,
    /// Evenly spaced arrivals, with senders taking turns
    Constant,
}

/// A scheduled message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Planned {
    /// The intended send time, relative to the start of the run.
    pub at: Duration,
    /// The index of the sender, in `0..senders`.
    pub sender: usize,
}

/// An iterator over a run's scheduled messages in time order. The same arguments always produce the same schedule.
pub(crate) struct Schedule {
    arrivals: Arrivals,
    rate: f64,
    senders: usize,
    end_s: f64,
    rng: SmallRng,
    at_s: f64,
    count: u64,
}

impl Schedule {
    /// Creates a schedule that lasts for `length`, with `rate` messages per second shared among all `senders`.
    pub(crate) fn new(arrivals: Arrivals, rate: f64, senders: usize, length: Duration, seed: u64) -> Self {
        Self {
            arrivals,
            rate,
            senders,
            end_s: length.as_secs_f64(),
            rng: SmallRng::seed_from_u64(seed),
            at_s: 0.0,
            count: 0,
        }
    }
}

impl Iterator for Schedule {
    type Item = Planned;

    fn next(&mut self) -> Option<Planned> {
        let sender = match self.arrivals {
            Arrivals::Poisson => {
                // 1 - u is in (0, 1], so its logarithm is finite.
                self.at_s += -(1.0 - self.rng.random::<f64>()).ln() / self.rate;
                self.rng.random_range(0..self.senders)
            }
            Arrivals::Constant => {
                // Compute from the count so that rounding errors do not accumulate.
                self.at_s = self.count as f64 / self.rate;
                (self.count % self.senders as u64) as usize
            }
        };
        self.count += 1;
        (self.at_s < self.end_s).then(|| Planned {
            at: Duration::from_secs_f64(self.at_s),
            sender,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schedule(arrivals: Arrivals, seed: u64) -> Vec<Planned> {
        Schedule::new(arrivals, 1_000.0, 20, Duration::from_secs(10), seed).collect()
    }

    #[test]
    fn same_seed_produces_same_schedule() {
        assert_eq!(schedule(Arrivals::Poisson, 7), schedule(Arrivals::Poisson, 7));
        assert_ne!(schedule(Arrivals::Poisson, 7), schedule(Arrivals::Poisson, 8));
    }

    #[test]
    fn constant_arrivals_are_evenly_spaced() {
        let planned = schedule(Arrivals::Constant, 1);
        assert_eq!(planned.len(), 10_000);
        for (n, planned) in planned.iter().enumerate() {
            let expected = Duration::from_millis(n as u64);
            assert!(
                planned.at.abs_diff(expected) < Duration::from_micros(1),
                "{n}: {planned:?}"
            );
            assert_eq!(planned.sender, n % 20);
        }
    }

    #[test]
    fn poisson_arrivals_have_expected_rate_and_variance() {
        let planned = schedule(Arrivals::Poisson, 3);
        // Allow five standard deviations (100 each).
        assert!(planned.len().abs_diff(10_000) < 500, "{}", planned.len());
        assert!(planned.windows(2).all(|pair| pair[0].at <= pair[1].at));
        let gaps: Vec<f64> = planned.windows(2).map(|p| (p[1].at - p[0].at).as_secs_f64()).collect();
        let mean = gaps.iter().sum::<f64>() / gaps.len() as f64;
        let variance = gaps.iter().map(|gap| (gap - mean).powi(2)).sum::<f64>() / gaps.len() as f64;
        let variation = variance.sqrt() / mean; // 1 for exponential gaps, 0 for equal ones
        assert!((0.9..1.1).contains(&variation), "{variation}");
        for sender in 0..20 {
            let sent = planned.iter().filter(|planned| planned.sender == sender).count();
            assert!(sent.abs_diff(500) < 120, "sender {sender}: {sent}");
        }
    }
}
