//! Computes the impact of one fault from the timing of the messages around it.

use std::collections::BTreeMap;

use local_cluster::ledger::Side;
use serde::Serialize;

use super::InjectedFault;
use crate::modes::pairs::MessageTiming;
use crate::modes::series::{Span, longest_gap_us, median, normal_after_us, owed, quantile};

/// The length of the intervals over which p99 latency is computed, in microseconds.
const INTERVAL_US: u64 = 100_000;
/// The minimum time after a fault during which delayed messages count toward the fault's impact, in microseconds. A
/// minimum is needed because a brief stall may not affect p99 latency at all.
const DIP_LEAST_US: u64 = 1_000_000;
/// How long before a fault the charts start, in microseconds.
const BEFORE_US: u64 = 2_000_000;
const AFTER_US: u64 = 10_000_000;
/// Latency counts as normal while the p99 is at most this many times the p99 before the fault.
const NORMAL: u64 = 2;

/// The impact of a fault on one shard, in milliseconds.
#[derive(Clone, Debug, Serialize)]
pub(super) struct ShardDip {
    /// The time from the fault to the first acknowledgment of a message sent after it, or `None` if there was none.
    pub next_ack_ms: Option<f64>,
    /// The time from the fault until a newly sent message was acknowledged, for clients connected to the surviving
    /// nodes. `None` if none was.
    pub others_next_ack_ms: Option<f64>,
    /// The time from the fault until a newly sent message was acknowledged, for clients that were connected to the
    /// failed node. `None` if none was.
    pub own_next_ack_ms: Option<f64>,
    /// The longest time without an acknowledgment after the fault.
    pub gap_ms: f64,
}

/// The impact of a fault on all shards that the failed node led. `gap_ms` and the `*next_ack_ms` fields hold the worst
/// value among those shards.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Dip {
    pub node: u64,
    pub at_s: f64,
    pub shards: BTreeMap<u32, ShardDip>,
    pub next_ack_ms: Option<f64>,
    pub others_next_ack_ms: Option<f64>,
    pub own_next_ack_ms: Option<f64>,
    pub gap_ms: f64,
    pub p99_before_ms: f64,
    /// The time from the fault until p99 latency returned to normal and stayed there. `None` if it had not recovered by
    /// the end of the fault's observation period.
    pub normal_ms: Option<f64>,
    /// The time from the fault until p99 latency returned to normal for clients connected to the surviving nodes.
    /// `None` if it did not recover.
    pub others_normal_ms: Option<f64>,
    /// The total extra time that messages spent waiting for acknowledgment because of the fault, in message-seconds. It
    /// covers the period until latency recovered and excludes the usual waiting time.
    pub dip_message_s: f64,
    /// The time from the fault until the node was running again and had caught up, in seconds.
    pub back_s: f64,
}

fn ms(us: u64) -> f64 {
    us as f64 / 1e3
}

/// Returns the largest value, or `None` if any value is `None` (unbounded) or there are no values.
fn worst(values: impl Iterator<Item = Option<f64>>) -> Option<f64> {
    values.reduce(|a, b| Some(a?.max(b?))).flatten()
}

/// Computes the impact of the fault `strike` from the message timings. `shards` maps each conversation's index to its
/// shard.
pub(super) fn of(strike: &InjectedFault, messages: &[MessageTiming], shards: &[u32]) -> Dip {
    let led: Vec<&MessageTiming> = messages
        .iter()
        .filter(|message| strike.led.contains(&shards[message.pair as usize]))
        .collect();
    let spans: Vec<Span> = led.iter().map(|message| message.span()).collect();
    let (calm_us, at_us) = (strike.calm_from_us, strike.at_us);
    let mut calm: Vec<u64> = spans
        .iter()
        .filter(|span| (calm_us..at_us).contains(&span.due_us) && span.done_us < at_us)
        .map(Span::took_us)
        .collect();
    let p99_us = quantile(&mut calm, 0.99).unwrap_or(0);
    let normal_us = normal_after_us(&spans, at_us, strike.until_us, INTERVAL_US, NORMAL * p99_us);
    let others: Vec<Span> = led
        .iter()
        .filter(|message| !hit(strike, message))
        .map(|message| message.span())
        .collect();
    let others_us = normal_after_us(&others, at_us, strike.until_us, INTERVAL_US, NORMAL * p99_us);
    let over_us = normal_us.map_or(strike.until_us, |normal_us| at_us + normal_us.max(DIP_LEAST_US));
    let usual = owed(&spans, calm_us, at_us) / (at_us - calm_us).max(1) as f64;
    let dip = owed(&spans, at_us, over_us) - usual * (over_us - at_us) as f64;
    let by_shard: BTreeMap<u32, ShardDip> = strike
        .led
        .iter()
        .map(|shard| {
            let of_shard = led
                .iter()
                .copied()
                .filter(|message| shards[message.pair as usize] == *shard);
            (*shard, on_shard(strike, of_shard))
        })
        .collect();
    Dip {
        node: strike.node,
        at_s: at_us as f64 / 1e6,
        next_ack_ms: worst(by_shard.values().map(|shard| shard.next_ack_ms)),
        others_next_ack_ms: worst(by_shard.values().map(|shard| shard.others_next_ack_ms)),
        own_next_ack_ms: worst(by_shard.values().map(|shard| shard.own_next_ack_ms)),
        gap_ms: by_shard.values().map(|shard| shard.gap_ms).fold(0.0, f64::max),
        shards: by_shard,
        p99_before_ms: ms(p99_us),
        normal_ms: normal_us.map(ms),
        others_normal_ms: others_us.map(ms),
        dip_message_s: dip.max(0.0),
        back_s: (strike.back_us - at_us) as f64 / 1e6,
    }
}

/// Returns whether the message's sender was connected to the failed node.
fn hit(strike: &InjectedFault, message: &MessageTiming) -> bool {
    match (message.side, message.agent) {
        (Side::Agent, Some(agent)) => strike.agents_hit[agent as usize],
        _ => strike.customers_hit[message.pair as usize],
    }
}

/// A chart series of `(seconds since the fault, value)` points.
pub(super) type Curve = Vec<(f64, f64)>;

/// Returns two chart series for the period around a fault, with one point per 100 ms. The first is acknowledgments per
/// second. The second is p99 latency in milliseconds, grouped by scheduled send time.
pub(super) fn curves(strike: &InjectedFault, messages: &[MessageTiming]) -> (Curve, Curve) {
    let from_us = strike.at_us.saturating_sub(BEFORE_US);
    let until_us = strike.until_us.min(strike.at_us + AFTER_US);
    let intervals = ((until_us - from_us) / INTERVAL_US) as usize;
    let (mut acknowledged, mut took_us) = (vec![0.0; intervals], vec![Vec::new(); intervals]);
    let at = |us: u64| Some((us.checked_sub(from_us)? / INTERVAL_US) as usize);
    for span in messages.iter().map(MessageTiming::span) {
        if let Some(count) = at(span.done_us).and_then(|at| acknowledged.get_mut(at)) {
            *count += 1e6 / INTERVAL_US as f64;
        }
        if let Some(taken) = at(span.due_us).and_then(|at| took_us.get_mut(at)) {
            taken.push(span.took_us());
        }
    }
    let second = |at: usize| (from_us + at as u64 * INTERVAL_US) as f64 / 1e6 - strike.at_us as f64 / 1e6;
    let rates = acknowledged.into_iter().enumerate().map(|(n, rate)| (second(n), rate));
    let p99s = took_us
        .iter_mut()
        .enumerate()
        .filter_map(|(n, taken)| Some((second(n), ms(quantile(taken, 0.99)?))));
    (rates.collect(), p99s.collect())
}

fn on_shard<'a>(strike: &InjectedFault, messages: impl Iterator<Item = &'a MessageTiming> + Clone) -> ShardDip {
    let until_us = strike.until_us;
    let after = messages
        .clone()
        .filter(|message| message.sent_us >= strike.done_us && message.done_us < until_us);
    let next = |which: &dyn Fn(&MessageTiming) -> bool| {
        let first = after
            .clone()
            .filter(|message| which(message))
            .map(|message| message.done_us)
            .min();
        first.map(|done_us| ms(done_us - strike.at_us))
    };
    ShardDip {
        next_ack_ms: next(&|_| true),
        others_next_ack_ms: next(&|message| !hit(strike, message)),
        own_next_ack_ms: next(&|message| hit(strike, message)),
        gap_ms: ms(longest_gap_us(
            messages.map(|message| message.done_us),
            strike.at_us,
            until_us,
        )),
    }
}

/// Returns the median of each measurement over all faults. A missing value counts as infinite, and an infinite median
/// is returned as `None`.
pub(super) fn medians(dips: &[Dip]) -> BTreeMap<&'static str, Option<f64>> {
    let metric = |of: fn(&Dip) -> Option<f64>| {
        let values: Vec<f64> = dips.iter().map(|dip| of(dip).unwrap_or(f64::INFINITY)).collect();
        median(&values).filter(|median| median.is_finite())
    };
    BTreeMap::from([
        ("next_ack_ms", metric(|dip| dip.next_ack_ms)),
        ("others_next_ack_ms", metric(|dip| dip.others_next_ack_ms)),
        ("own_next_ack_ms", metric(|dip| dip.own_next_ack_ms)),
        ("gap_ms", metric(|dip| Some(dip.gap_ms))),
        ("p99_before_ms", metric(|dip| Some(dip.p99_before_ms))),
        ("normal_ms", metric(|dip| dip.normal_ms)),
        ("others_normal_ms", metric(|dip| dip.others_normal_ms)),
        ("dip_message_s", metric(|dip| Some(dip.dip_message_s))),
        ("back_s", metric(|dip| Some(dip.back_s))),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::sampler::Sample;

    #[test]
    fn fault_impact_is_computed_from_message_timings() {
        // Two conversations, on shards 1 and 2, each send a message every 10 ms. The fault occurs at 2 s. Shard 1
        // recovers at 2.2 s and shard 2 at 2.3 s.
        let strike = InjectedFault {
            node: 3,
            calm_from_us: 1_000_000,
            at_us: 2_000_000,
            done_us: 2_001_000,
            back_us: 4_000_000,
            until_us: 5_000_000,
            led: vec![1, 2],
            customers_hit: vec![false, true],
            agents_hit: Vec::new(),
            sample: Sample::default(),
        };
        let messages: Vec<MessageTiming> = (0..600)
            .flat_map(|n| [(n, 0), (n, 1)])
            .map(|(n, pair)| {
                let due_us = n * 10_000;
                let again_us = if pair == 0 { 2_200_000 } else { 2_300_000 };
                let done_us = if due_us + 2_000 < 2_000_000 {
                    due_us + 2_000
                } else {
                    (due_us + 2_000).max(again_us)
                };
                MessageTiming {
                    pair,
                    side: Side::Customer,
                    agent: None,
                    due_us,
                    sent_us: due_us,
                    done_us,
                    seen_us: done_us,
                }
            })
            .collect();
        let dip = of(&strike, &messages, &[1, 2]);
        let next: Vec<_> = dip.shards.values().map(|shard| shard.next_ack_ms).collect();
        assert_eq!(next, [Some(200.0), Some(300.0)]);
        assert_eq!(
            (dip.next_ack_ms, dip.shards[&2].own_next_ack_ms),
            (Some(300.0), Some(300.0))
        );
        // No client of shard 1 was on the failed node, and every client of shard 2 was.
        assert_eq!((dip.others_next_ack_ms, dip.own_next_ack_ms), (None, None));
        assert_eq!((dip.p99_before_ms, dip.normal_ms, dip.back_s), (2.0, Some(300.0), 2.0));
        // 20 messages wait 0.1 s on average, and 30 wait 0.15 s.
        assert!((dip.dip_message_s - 6.5).abs() < 0.3, "{}", dip.dip_message_s);
        let (rates, p99s) = curves(&strike, &messages);
        let at = |curve: &Curve, second: f64| curve.iter().find(|(x, _)| (x - second).abs() < 1e-6).unwrap().1;
        assert_eq!((at(&rates, -1.0).round(), at(&rates, 0.1).round()), (200.0, 0.0));
        assert_eq!((at(&p99s, -1.0), at(&p99s, 0.0)), (2.0, 300.0));
        assert_eq!(medians(&[dip.clone(), dip.clone()])["normal_ms"], Some(300.0));
        assert_eq!(medians(&[dip])["others_next_ack_ms"], None);
    }
}
