//! The distribution of a day's contacts over its slots, and the noise around it.
//!
//! A few weeks give a noisy profile for each weekday. It is therefore shrunk toward similar weekdays and neighboring
//! slots, by as much as noise explains their differences (Efron and Morris, "Data analysis using Stein's estimator", 1975).

use super::averages::{decay, ratio, ratio_of_sums};
use super::history::PastDay;

const HALF_LIFE_DAYS: f64 = 42.0;
const DAYS_MAX: usize = 112;

/// The variance of a slot's count, given the day's total: `dispersion × mean + (cv × mean)²`.
#[derive(Clone, Copy, Debug)]
pub(super) struct SlotNoise {
    pub dispersion: f64,
    pub cv: f64,
}

impl SlotNoise {
    const POISSON: Self = Self {
        dispersion: 1.0,
        cv: 0.0,
    };

    fn variance(self, mean: f64) -> f64 {
        self.dispersion * mean + (self.cv * mean).powi(2)
    }

    /// Fits the variance to pairs of expected and actual counts by iteratively reweighted least squares.
    fn fit(pairs: &[(f64, f64)]) -> Self {
        let mut noise = Self {
            dispersion: 1.0,
            cv: 0.1,
        };
        for _ in 0..12 {
            // Regresses squared error / mean on the mean. Errors are capped, so that one burst cannot widen all intervals.
            let [mut n, mut x, mut xx, mut y, mut xy] = [0.0; 5];
            for &(mean, actual) in pairs {
                let variance = noise.variance(mean);
                let (weight, squared) = (
                    (mean / variance).powi(2),
                    (actual - mean).powi(2).min(9.0 * variance) / mean,
                );
                n += weight;
                x += weight * mean;
                xx += weight * mean * mean;
                y += weight * squared;
                xy += weight * mean * squared;
            }
            let slope = ratio(n * xy - x * y, n * xx - x * x).unwrap_or(0.0).max(0.0);
            noise.dispersion = ratio(y - slope * x, n).unwrap_or(1.0).max(1.0);
            noise.cv = ratio(xy - noise.dispersion * x, xx).unwrap_or(0.0).max(0.0).sqrt();
        }
        noise
    }
}

/// The intraday profile of each weekday.
pub(super) struct Profiles {
    /// For each weekday, each slot's share of the day. All shares are zero for a weekday without contacts.
    pub shares: [Vec<f64>; 7],
    pub noise: SlotNoise,
}

impl Profiles {
    /// Fits the profiles to the latest normal days. The noise is measured by cross-validation, one week at a time.
    pub(super) fn fit(days: &[PastDay], slots: usize) -> Self {
        let days: Vec<&PastDay> = days
            .iter()
            .rev()
            .take(DAYS_MAX)
            .filter(|day| day.is_normal() && day.total > 0.0)
            .collect();
        let mut noise = SlotNoise::POISSON;
        // The shrinkage depends on the noise, and the noise on the shrinkage.
        for _ in 0..2 {
            let mut pairs = Vec::new();
            for (index, week) in days.chunks(7).enumerate().take(8) {
                let others = [&days[..index * 7], &days[index * 7 + week.len()..]].concat();
                let shares = shrunk_profiles(&others, slots, noise);
                for day in week {
                    let counts = shares[day.at.weekday]
                        .iter()
                        .zip(&day.slots)
                        .map(|(share, slot)| (share * day.total, slot.contacts));
                    pairs.extend(counts.filter(|(mean, _)| *mean >= 1.0));
                }
            }
            noise = SlotNoise::fit(&pairs);
        }
        Self {
            shares: shrunk_profiles(&days, slots, noise),
            noise,
        }
    }

    /// Returns the sum of all weekdays' profiles.
    pub(super) fn overall(&self) -> Vec<f64> {
        (0..self.shares[0].len())
            .map(|slot| self.shares.iter().map(|shares| shares[slot]).sum())
            .collect()
    }
}

/// The weighted mean profile of one weekday.
struct MeanProfile {
    shares: Vec<f64>,
    mean_total: f64,
    /// Kish's effective number of days.
    days: f64,
}

impl MeanProfile {
    /// Averages those of `days`, newest first, that fall on `weekday`.
    fn new(days: &[&PastDay], weekday: usize, slots: usize) -> Option<Self> {
        let (mut counts, mut weights, mut squares) = (vec![0.0; slots], 0.0, 0.0);
        for day in days.iter().filter(|day| day.at.weekday == weekday) {
            let weight = decay(days[0].at.offset - day.at.offset, HALF_LIFE_DAYS);
            weights += weight;
            squares += weight * weight;
            for (count, slot) in counts.iter_mut().zip(&day.slots) {
                *count += weight * slot.contacts;
            }
        }
        Some(Self {
            mean_total: ratio(counts.iter().sum(), weights)?,
            days: weights * weights / squares,
            shares: normalized(counts),
        })
    }

    /// Returns the variance of the estimate of a slot whose true share is `share`.
    fn variance(&self, share: f64, noise: SlotNoise) -> f64 {
        noise.variance(share * self.mean_total) / (self.mean_total.powi(2) * self.days)
    }

    /// Returns whether `slot` is empty for a reason other than chance. Chance explains an empty slot on a weekday with
    /// few contacts, and a gap of up to two hours between slots that average fewer than two contacts.
    fn is_closed(&self, slot: usize) -> bool {
        let slots = self.shares.len();
        if self.shares[slot] > 0.0 || self.mean_total * self.days <= 10.0 * slots as f64 {
            return false;
        }
        let gap_max = slots / 12;
        let mean = |at: usize| self.shares[at % slots] * self.mean_total;
        let before = (1..=gap_max).find(|&step| mean(slot + slots - step) > 0.0);
        let after = (1..=gap_max).find(|&step| mean(slot + step) > 0.0);
        before.zip(after).is_none_or(|(before, after)| {
            before + after - 1 > gap_max || mean(slot + slots - before).max(mean(slot + after)) >= 2.0
        })
    }

    /// Returns the weight of `other` in this weekday's profile: up to 1 if they differ only by noise.
    fn similarity(&self, other: &Self, noise: SlotNoise) -> f64 {
        let chi_squares = self.shares.iter().zip(&other.shares).filter_map(|(own, theirs)| {
            let share = f64::midpoint(*own, *theirs);
            Some((
                ratio(
                    (own - theirs).powi(2),
                    self.variance(share, noise) + other.variance(share, noise),
                )?,
                1.0,
            ))
        });
        let excess = (ratio_of_sums(chi_squares).unwrap_or(0.0) - 1.0).max(0.0);
        (other.mean_total / self.mean_total).min(1.0) / (1.0 + 2.0 * excess).powi(2)
    }
}

fn shrunk_profiles(days: &[&PastDay], slots: usize, noise: SlotNoise) -> [Vec<f64>; 7] {
    let means: [Option<MeanProfile>; 7] = std::array::from_fn(|weekday| MeanProfile::new(days, weekday, slots));
    means.each_ref().map(|own| {
        let Some(own) = own else { return vec![0.0; slots] };
        let peers: Vec<(&MeanProfile, f64)> = means
            .iter()
            .flatten()
            .map(|peer| (peer, own.similarity(peer, noise)))
            .collect();
        let weights: f64 = peers.iter().map(|(_, weight)| weight).sum();
        let pool = |slot: usize| {
            let pooled = peers
                .iter()
                .map(|(peer, weight)| peer.shares[slot] * weight)
                .sum::<f64>()
                / weights;
            // A clear difference, such as an earlier closing time, is kept.
            let differs = (pooled - own.shares[slot]).powi(2) > 9.0 * own.variance(pooled, noise);
            let closed = own.is_closed(slot);
            if differs || closed { own.shares[slot] } else { pooled }
        };
        let pooled: Vec<f64> = (0..slots).map(pool).collect();
        let mut smoothed = pooled.clone();
        for (window, share) in pooled
            .windows(3)
            .zip(&mut smoothed[1..])
            .filter(|(_, share)| **share > 0.0)
        {
            let gap = f64::midpoint(window[0], window[2]) - *share;
            let tolerance = 4.0 * own.variance(*share, noise) / weights;
            *share += 0.5 * gap * tolerance / (tolerance + gap * gap);
        }
        normalized(smoothed)
    })
}

fn normalized(values: Vec<f64>) -> Vec<f64> {
    let sum = values.iter().sum();
    values
        .into_iter()
        .map(|value| ratio(value, sum).unwrap_or(0.0))
        .collect()
}
