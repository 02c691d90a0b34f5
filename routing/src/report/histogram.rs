//! A mergeable histogram of durations with logarithmic buckets.

use serde::{Deserialize, Serialize};

/// The number of buckets per power of two.
const STEPS: u64 = 8;
const STEPS_LOG2: u32 = STEPS.ilog2();

/// A mergeable histogram of durations in milliseconds.
///
/// Values up to 7 ms are exact. Above that, each power of two is divided into eight buckets. Percentiles are
/// overestimated by less than 12.5% and are never underestimated.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Histogram {
    /// The count for each nonempty bucket, sorted by bucket index. Long reports merge millions of buckets, which is
    /// much faster in a vector than in a map.
    classes: Vec<(u16, u64)>,
}

fn class(ms: u64) -> u16 {
    if ms < STEPS {
        return ms as u16;
    }
    let octave = ms.ilog2() - STEPS_LOG2;
    let step = (ms >> octave) - STEPS;
    ((u64::from(octave) + 1) * STEPS + step) as u16
}

/// Returns the largest value in a bucket.
fn upper_ms(class: u16) -> u64 {
    let class = u64::from(class);
    if class < STEPS {
        return class;
    }
    let (octave, step) = (class / STEPS - 1, class % STEPS);
    // Use 128 bits, because the last bucket ends at 2^64 - 1.
    let end = u128::from(STEPS + step + 1) << octave;
    u64::try_from(end - 1).unwrap_or(u64::MAX)
}

impl Histogram {
    /// Records one duration of `ms` milliseconds.
    pub fn record(&mut self, ms: u64) {
        self.merge(&[(class(ms), 1)]);
    }

    /// Adds all the samples of `other` to this histogram.
    pub fn add(&mut self, other: &Self) {
        self.merge(&other.classes);
    }

    fn merge(&mut self, classes: &[(u16, u64)]) {
        let mut at = 0;
        for &(class, n) in classes {
            while self.classes.get(at).is_some_and(|own| own.0 < class) {
                at += 1;
            }
            match self.classes.get_mut(at) {
                Some(own) if own.0 == class => own.1 += n,
                _ => self.classes.insert(at, (class, n)),
            }
        }
    }

    /// Removes the samples of `other` from this histogram.
    pub fn subtract(&mut self, other: &Self) {
        self.classes.retain_mut(|(class, n)| {
            if let Ok(at) = other.classes.binary_search_by_key(&*class, |theirs| theirs.0) {
                *n = n.saturating_sub(other.classes[at].1);
            }
            *n > 0
        });
    }

    /// Returns the total number of recorded durations.
    pub fn count(&self) -> u64 {
        self.classes.iter().map(|(_, n)| n).sum()
    }

    /// Returns whether no durations have been recorded.
    pub fn is_empty(&self) -> bool {
        self.classes.is_empty()
    }

    /// Returns the upper bound of the bucket that contains the given percentile (0 to 100), using the nearest-rank
    /// method. Returns `None` if the histogram is empty.
    pub fn percentile_ms(&self, percent: u8) -> Option<u64> {
        let count = self.count();
        let rank = (u128::from(count) * u128::from(percent)).div_ceil(100).max(1);
        let mut seen = 0u128;
        for (class, n) in &self.classes {
            seen += u128::from(*n);
            if seen >= rank {
                return Some(upper_ms(*class));
            }
        }
        None
    }

    /// Returns the nonempty buckets as (upper bound in milliseconds, count), in ascending order.
    pub fn classes(&self) -> impl Iterator<Item = (u64, u64)> + '_ {
        self.classes.iter().map(|(class, n)| (upper_ms(*class), *n))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bucket_bound_is_within_an_eighth_of_its_values() {
        let mut last = 0;
        for ms in (0..100_000u64).chain((17..64).map(|bit| 1 << bit)).chain([u64::MAX]) {
            let upper = upper_ms(class(ms));
            assert!(upper >= ms, "{ms} is in a bucket that ends at {upper}");
            assert!(
                u128::from(upper - ms) * 8 <= u128::from(ms),
                "{ms} is in a bucket that ends at {upper}"
            );
            assert!(last <= class(ms), "buckets must ascend");
            last = class(ms);
        }
    }

    #[test]
    fn percentiles_use_nearest_rank() {
        let mut waits = Histogram::default();
        assert_eq!(waits.percentile_ms(50), None);
        (1..=7).for_each(|ms| waits.record(ms));
        assert_eq!(waits.percentile_ms(50), Some(4));
        assert_eq!(waits.percentile_ms(90), Some(7));
        assert_eq!(waits.percentile_ms(0), Some(1));
        let mut twice = waits.clone();
        twice.add(&waits);
        assert_eq!((twice.count(), twice.percentile_ms(50)), (14, Some(4)));
    }
}
