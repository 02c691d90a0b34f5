//! Finds days whose volume is far from normal.
//!
//! This is a Hampel filter (Hampel, "The influence curve and its role in robust estimation", 1974) on totals with a
//! weekly cycle. Running medians follow a lasting change of level, so only its first days can be taken for outliers.

use super::averages::{median, ratio};
use super::history::{DayPosition, MONTH_BINS, PastDay};

/// An outlier is at least this many standard deviations from normal.
const THRESHOLD: f64 = 3.5;
/// The least assumed variation between days, so that a few percent are never an outlier in a very regular series.
const DAY_CV_MIN: f64 = 0.08;
/// The standard deviation of a normal distribution, in median absolute deviations.
const MAD_SCALE: f64 = 1.4826;

/// A slot has an outage if it usually has this many contacts, but gets at most a tenth of its usual number.
const BUSY_CONTACTS: f64 = 6.0;
/// More frequent outages are taken for a season of holidays, which does not continue.
const OUTAGE_PROBABILITY_MAX: f64 = 0.1;

/// Returns the normal total at `at`: the median of that weekday nearby, scaled to the level of the surrounding days.
pub(super) fn normal_total(days: &[PastDay], at: DayPosition) -> f64 {
    let index = days.partition_point(|day| day.at.offset < at.offset);
    let around = |radius: usize| days[index.saturating_sub(radius)..days.len().min(index + radius + 1)].iter();
    let usual: [f64; 7] =
        std::array::from_fn(|weekday| median(around(34).filter(|day| day.at.weekday == weekday).map(|day| day.total)));
    let levels = around(8).filter_map(|day| ratio(day.total, usual[day.at.weekday]));
    usual[at.weekday] * median(levels)
}

/// Marks the outliers among `days`.
pub(super) fn mark_outliers(days: &mut [PastDay]) {
    let normal: Vec<f64> = days.iter().map(|day| normal_total(days, day.at)).collect();
    let deviations = days
        .iter()
        .zip(&normal)
        .filter_map(|(day, normal)| ratio((day.total - normal).abs(), *normal));
    let day_cv = DAY_CV_MIN.max(MAD_SCALE * median(deviations));
    // Anscombe's transform gives Poisson counts a variance of 1.
    let stabilized = |count: f64| 2.0 * (count + 0.375).sqrt();
    for (day, normal) in days.iter_mut().zip(normal) {
        let score = (stabilized(day.total) - stabilized(normal)) / (1.0 + day_cv * day_cv * normal).sqrt();
        day.outlier_from = (score.abs() > THRESHOLD).then_some(normal);
    }
    // A peak on the same day of most months is a billing cycle, which the methods must see.
    for bin in 0..MONTH_BINS {
        let same = days.iter_mut().filter(|day| day.at.month_bin == bin && day.total > 0.0);
        let (peaks, others): (Vec<_>, Vec<_>) =
            same.partition(|day| day.outlier_from.is_some_and(|normal| day.total > normal));
        if peaks.len() >= others.len().max(2) {
            peaks.into_iter().for_each(|day| day.outlier_from = None);
        }
    }
}

/// Marks the days on which outages cost more than a tenth of the busy slots as outliers, and returns the probability that
/// a busy slot has an outage. Unannounced closures count as outages.
pub(super) fn mark_outages(days: &mut [PastDay]) -> f64 {
    let (mut busy_total, mut silent_total) = (0.0, 0.0);
    for index in 0..days.len() {
        let day = &days[index];
        let nearby = days[index.saturating_sub(34)..days.len().min(index + 35)].iter();
        let peers: Vec<&PastDay> = nearby.filter(|peer| peer.at.weekday == day.at.weekday).collect();
        let (mut busy, mut silent) = (0.0, 0.0);
        for (slot, traffic) in day.slots.iter().enumerate() {
            let usual = median(peers.iter().map(|peer| peer.slots[slot].contacts));
            if usual >= BUSY_CONTACTS {
                busy += 1.0;
                silent += f64::from(traffic.contacts <= 0.1 * usual);
            }
        }
        busy_total += busy;
        silent_total += silent * evidence(day.total);
        if silent >= 2.0 && silent > 0.1 * busy {
            days[index].outlier_from = Some(normal_total(days, day.at)).filter(|normal| *normal > 0.0);
        }
    }
    ratio(silent_total, busy_total)
        .unwrap_or(0.0)
        .min(OUTAGE_PROBABILITY_MAX)
}

/// Accepts the busiest day of each weekday that has only outliers, which would otherwise be forecast as closed.
pub(super) fn keep_each_weekday(days: &mut [PastDay]) {
    for weekday in 0..7 {
        let same = days.iter_mut().filter(|day| day.at.weekday == weekday);
        if let Some(best) = same.max_by_key(|day| (day.is_normal(), day.total as u64)) {
            best.outlier_from = None;
        }
    }
}

/// Returns the weight of an abnormal day. One without any contact counts half, because it may only be missing from the data.
fn evidence(total: f64) -> f64 {
    if total > 0.0 { 1.0 } else { 0.5 }
}

/// Returns the probability that a day is an outlier, and the coefficient of variation of an outlier.
///
/// The prior is one outlier of 50% in 50 days, because a short history often has none by chance.
pub(super) fn outlier_risk(days: &[PastDay]) -> (f64, f64) {
    let (mut count, mut squares) = (1.0, 0.25);
    for (total, normal) in days.iter().filter_map(|day| Some((day.total, day.outlier_from?))) {
        count += evidence(total);
        squares += evidence(total) * ratio(total - normal, normal).unwrap_or(1.0).powi(2).min(1.0);
    }
    let open_days = days.iter().filter(|day| day.total > 0.0).count() as f64;
    ((count / (open_days + 50.0)).min(0.5), (squares / count).sqrt())
}
