//! Forecasts the average handle time as a level times factors for the weekday and the time of day.

use super::averages::{decay, ratio, ratio_of_sums};
use super::history::{PastDay, SlotTraffic};
use super::output::HandleTimeBounds;

const LEVEL_HALF_LIFE_DAYS: f64 = 14.0;
const FACTOR_HALF_LIFE_DAYS: f64 = 56.0;
/// The number of contacts at which a factor is trusted by half (Bühlmann, "Experience rating and credibility", 1967).
/// It assumes that single handle times vary by 100% and true factors by 7%.
const CREDIBILITY_CONTACTS: f64 = 200.0;
/// The standard normal quantiles that enclose 80% and 95%.
const Z_80: f64 = 1.2816;
const Z_95: f64 = 1.96;

pub(super) struct HandleTimeModel {
    level: f64,
    weekdays: [f64; 7],
    slots: Vec<f64>,
}

impl HandleTimeModel {
    /// Fits the model to the normal days. Returns `None` if they have no handle times.
    pub(super) fn fit(days: &[PastDay], slots: usize) -> Option<Self> {
        let last = days.last()?.at.offset;
        let weighted = |half_life_days: f64| {
            let normal = days.iter().filter(|day| day.is_normal());
            normal.map(move |day| (day, decay(last - day.at.offset, half_life_days)))
        };
        // A term is the actual handle time, and the number of contacts scaled by the factors that are known so far.
        let term = |slot: &SlotTraffic, weight: f64, factor: f64| {
            (weight * slot.total_handle_seconds, weight * slot.handled * factor)
        };
        let day_term = |day: &PastDay, weight: f64, factors: &[f64]| {
            let terms = day
                .slots
                .iter()
                .zip(factors)
                .map(|(slot, factor)| term(slot, weight, *factor));
            terms.fold((0.0, 0.0), |sums, term| (sums.0 + term.0, sums.1 + term.1))
        };
        let ones = vec![1.0; slots];
        let mean = ratio_of_sums(weighted(FACTOR_HALF_LIFE_DAYS).map(|(day, weight)| day_term(day, weight, &ones)));
        let mean = mean.filter(|mean| *mean > 0.0)?;
        let factor = |terms: &mut dyn Iterator<Item = (f64, f64)>| {
            ratio_of_sums(terms.chain([(CREDIBILITY_CONTACTS * mean, CREDIBILITY_CONTACTS)]))
                .map_or(1.0, |own| own / mean)
        };
        let slots: Vec<f64> = (0..slots)
            .map(|slot| {
                factor(&mut weighted(FACTOR_HALF_LIFE_DAYS).map(|(day, weight)| term(&day.slots[slot], weight, 1.0)))
            })
            .collect();
        let weekdays: [f64; 7] = std::array::from_fn(|weekday| {
            let same = weighted(FACTOR_HALF_LIFE_DAYS).filter(|(day, _)| day.at.weekday == weekday);
            factor(&mut same.map(|(day, weight)| day_term(day, weight, &slots)))
        });
        let level = ratio_of_sums(weighted(LEVEL_HALF_LIFE_DAYS).map(|(day, weight)| {
            let (seconds, contacts) = day_term(day, weight, &slots);
            (seconds, contacts * weekdays[day.at.weekday])
        }))?;
        Some(Self { level, weekdays, slots })
    }

    pub(super) fn seconds(&self, weekday: usize, slot: usize) -> f64 {
        self.level * self.weekdays[weekday] * self.slots[slot]
    }
}

/// The average of `n` handle times is taken as lognormal, with a log variance of `shared + per_contact / n`.
pub(super) struct HandleTimeNoise {
    shared: f64,
    per_contact: f64,
}

impl HandleTimeNoise {
    /// Regresses the squared log residuals of the normal days on `1 / n`. Returns `None` if there are none.
    pub(super) fn fit(days: &[PastDay], model: &HandleTimeModel) -> Option<Self> {
        let mut points = Vec::new();
        for day in days.iter().filter(|day| day.is_normal()) {
            for (slot, seen) in day.slots.iter().enumerate() {
                let residual = (seen.total_handle_seconds / seen.handled / model.seconds(day.at.weekday, slot)).ln();
                if residual.is_finite() {
                    points.push((seen.handled, residual.powi(2)));
                }
            }
        }
        // Weighting by contacts keeps the erratic residuals of quiet intervals from dominating.
        let mean_inverse = ratio_of_sums(points.iter().map(|&(n, _)| (1.0, n)))?;
        let mean_square = ratio_of_sums(points.iter().map(|&(n, square)| (n * square, n)))?;
        let slope = ratio_of_sums(points.iter().map(|&(n, square)| {
            let distance = 1.0 / n - mean_inverse;
            (n * distance * (square - mean_square), n * distance.powi(2))
        }));
        let per_contact = slope.unwrap_or(0.0).max(0.0).min(ratio(mean_square, mean_inverse)?);
        Some(Self {
            shared: (mean_square - per_contact * mean_inverse).max(0.0),
            per_contact,
        })
    }

    /// Returns the bounds around a mean of `seconds`, or `None` if no `contacts` are expected.
    pub(super) fn bounds(&self, seconds: f64, contacts: f64) -> Option<HandleTimeBounds> {
        // An average exists only if at least one contact arrives, so this is the mean of a zero-truncated Poisson count.
        let count = ratio(contacts, -(-contacts).exp_m1())?;
        let variance = self.shared + self.per_contact / count;
        let quantile = |z: f64| (seconds * (z * variance.sqrt() - variance / 2.0).exp()).round() as u32;
        Some(HandleTimeBounds {
            lower_80: quantile(-Z_80),
            upper_80: quantile(Z_80),
            lower_95: quantile(-Z_95),
            upper_95: quantile(Z_95),
        })
    }
}
