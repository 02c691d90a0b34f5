//! Simulates packet loss, delay, duplication and reordering on a one-way network link. This module performs no I/O: the
//! caller passes in the current time and receives each packet's delivery time.

use std::time::{Duration, Instant};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};

use super::Line;

/// The packet loss, duplication, reordering, delay and bandwidth limit to simulate on a one-way network link. The
/// default injects no faults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Disturbance {
    /// The probability that a packet is dropped, in thousandths.
    pub loss_permille: u16,
    /// The probability that a packet is delivered twice, in thousandths.
    pub duplicate_permille: u16,
    /// The probability that a packet is held back so that later packets overtake it, in thousandths.
    pub reorder_permille: u16,
    /// The extra delay of a packet that is held back for reordering, in milliseconds.
    pub reorder_ms: u32,
    /// The base delay of every packet, in milliseconds.
    pub delay_ms: u32,
    /// The maximum random deviation from `delay_ms` in either direction, in milliseconds. Jitter does not reorder
    /// packets.
    pub jitter_ms: u32,
    /// The bandwidth limit in KiB per second, or 0 for no limit.
    pub rate_kib_s: u32,
    /// The maximum number of packets in flight. Further packets are dropped and counted as overflow.
    pub queue_packets: u32,
}

impl Default for Disturbance {
    fn default() -> Self {
        Self {
            loss_permille: 0,
            duplicate_permille: 0,
            reorder_permille: 0,
            reorder_ms: 10,
            delay_ms: 0,
            jitter_ms: 0,
            rate_kib_s: 0,
            queue_packets: 2048,
        }
    }
}

/// Counts of the packets that the fault-injecting router received, delivered and dropped on one network link, in one
/// direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LineCounters {
    /// The number of packets that the router received from the sender.
    pub received: u64,
    /// The number of packets delivered, including duplicates.
    pub passed: u64,
    /// The total size of the delivered packets in bytes.
    pub passed_bytes: u64,
    /// The number of packets dropped by random loss.
    pub lost: u64,
    /// The number of packets dropped because the queue was full.
    pub overflowed: u64,
    /// The number of packets that were not forwarded immediately.
    pub delayed: u64,
    /// The number of packets that were sent twice.
    pub duplicated: u64,
    /// The number of packets delivered after a packet that was sent later.
    pub reordered: u64,
    /// The number of packets that could not be written to the receiver's TUN device.
    pub refused: u64,
}

/// The decision to drop, deliver or duplicate one packet.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct PacketOutcome {
    /// The packet's sequence number on its link, starting at 1.
    pub number: u64,
    /// The delivery time, or `None` if the packet is dropped.
    pub due: Option<Instant>,
    /// Whether the packet is delivered twice, with the copy immediately after the original.
    pub twice: bool,
}

pub(super) struct LineState {
    random: ChaCha8Rng,
    disturbance: Disturbance,
    /// The number of packets in flight.
    waiting: u32,
    last_due: Option<Instant>,
    /// The time at which a rate-limited link finishes transmitting its backlog.
    busy_until: Option<Instant>,
    passed_max: u64,
    tally: LineCounters,
}

impl LineState {
    pub(super) fn new((from, to): Line, seed: u64) -> Self {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        random.set_stream(u64::from(from.octet()) << 8 | u64::from(to.octet()));
        Self {
            random,
            disturbance: Disturbance::default(),
            waiting: 0,
            last_due: None,
            busy_until: None,
            passed_max: 0,
            tally: LineCounters::default(),
        }
    }

    pub(super) fn disturb(&mut self, disturbance: Disturbance) {
        self.busy_until = None; // discard the backlog of the previous rate limit
        self.disturbance = disturbance;
    }

    pub(super) fn counters(&self) -> LineCounters {
        self.tally
    }

    /// Decides whether and when the next packet is delivered.
    ///
    /// Every packet consumes the same number of random values, which keeps runs reproducible. A packet's random choices
    /// depend only on the seed, its sequence number and the link's current fault settings.
    pub(super) fn decide(&mut self, now: Instant, bytes: usize) -> PacketOutcome {
        let [loss, duplicate, reorder, jitter] = std::array::from_fn(|_| self.random.next_u32());
        self.tally.received += 1;
        let number = self.tally.received;
        let how = &self.disturbance;
        let lost = happens(loss, how.loss_permille);
        let twice = happens(duplicate, how.duplicate_permille);
        let room = how.queue_packets.saturating_sub(self.waiting);
        if lost || room < 1 + u32::from(twice) {
            *(if lost {
                &mut self.tally.lost
            } else {
                &mut self.tally.overflowed
            }) += 1;
            let (due, twice) = (None, false);
            return PacketOutcome { number, due, twice };
        }
        let sent = self.sent_at(now, bytes);
        let how = &self.disturbance;
        let mut due = (sent + delay(how, jitter)).max(self.last_due.unwrap_or(now));
        if happens(reorder, how.reorder_permille) {
            due += millis(how.reorder_ms); // later packets do not wait for this one
        } else {
            self.last_due = Some(due);
        }
        self.waiting += 1 + u32::from(twice);
        self.tally.delayed += u64::from(due > now);
        self.tally.duplicated += u64::from(twice);
        PacketOutcome {
            number,
            due: Some(due),
            twice,
        }
    }

    /// Records that a packet was delivered or, if `accepted` is false, rejected by the receiver's device.
    pub(super) fn went_out(&mut self, number: u64, bytes: usize, accepted: bool) {
        self.waiting -= 1;
        if !accepted {
            self.tally.refused += 1;
            return;
        }
        self.tally.passed += 1;
        self.tally.passed_bytes += bytes as u64;
        self.tally.reordered += u64::from(number < self.passed_max);
        self.passed_max = self.passed_max.max(number);
    }

    /// Returns when a packet of `bytes` bytes finishes transmitting under the link's bandwidth limit. The link stays
    /// busy until then.
    fn sent_at(&mut self, now: Instant, bytes: usize) -> Instant {
        let rate = u64::from(self.disturbance.rate_kib_s) * 1024;
        let Some(nanos) = (bytes as u64 * 1_000_000_000).checked_div(rate) else {
            return now;
        };
        let begin = self.busy_until.map_or(now, |until| until.max(now));
        let end = begin + Duration::from_nanos(nanos);
        self.busy_until = Some(end);
        end
    }
}

fn happens(drawn: u32, permille: u16) -> bool {
    u64::from(drawn) * 1000 < u64::from(permille) << 32
}

/// Converts the random number `drawn` into a packet delay, uniformly distributed between `delay_ms - jitter_ms` and
/// `delay_ms + jitter_ms`.
fn delay(how: &Disturbance, drawn: u32) -> Duration {
    let width_us = u64::from(how.jitter_ms) * 2_000;
    let above_us = (u64::from(drawn) * width_us) >> 32;
    (millis(how.delay_ms) + Duration::from_micros(above_us)).saturating_sub(millis(how.jitter_ms))
}

fn millis(ms: u32) -> Duration {
    Duration::from_millis(u64::from(ms))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lab::net::Host;

    const LINE: Line = (Host::Node(1), Host::Node(2));

    fn line(seed: u64, disturbance: Disturbance) -> LineState {
        let mut line = LineState::new(LINE, seed);
        line.disturb(disturbance);
        line
    }

    /// Sends `many` packets one millisecond apart. Returns the delay of each packet, or `None` if it was dropped.
    fn packet_delays(line: &mut LineState, many: u32) -> Vec<Option<Duration>> {
        let begin = Instant::now();
        let mut out = Vec::new();
        let late = (0..many).map(|n| {
            let now = begin + millis(n);
            let outcome = line.decide(now, 1000);
            out.extend(outcome.due.map(|due| (due, outcome.number)));
            if outcome.twice {
                out.extend(outcome.due.map(|due| (due, outcome.number)));
            }
            outcome.due.map(|due| due - now)
        });
        let late = late.collect();
        out.sort();
        for (_, number) in out {
            line.went_out(number, 1000, true);
        }
        late
    }

    #[test]
    fn seed_determines_packet_outcomes() {
        let how = Disturbance {
            loss_permille: 100,
            delay_ms: 30,
            jitter_ms: 20,
            ..Disturbance::default()
        };
        let once = packet_delays(&mut line(7, how.clone()), 500);
        assert_eq!(once, packet_delays(&mut line(7, how.clone()), 500));
        assert_ne!(once, packet_delays(&mut line(8, how.clone()), 500));
        let mut back = LineState::new((LINE.1, LINE.0), 7);
        back.disturb(how);
        assert_ne!(
            once,
            packet_delays(&mut back, 500),
            "each direction must have its own random sequence"
        );
    }

    #[test]
    fn fault_rates_and_delays_match_configuration() {
        let how = Disturbance {
            loss_permille: 100,
            duplicate_permille: 50,
            delay_ms: 30,
            jitter_ms: 20,
            queue_packets: u32::MAX,
            ..Disturbance::default()
        };
        let mut line = line(1, how);
        let late: Vec<_> = packet_delays(&mut line, 10_000).into_iter().flatten().collect();
        let counters = line.counters();
        assert!((900..1100).contains(&counters.lost), "{counters:?}");
        assert!((400..520).contains(&counters.duplicated), "{counters:?}");
        assert_eq!(counters.passed, 10_000 - counters.lost + counters.duplicated);
        assert_eq!(
            (counters.reordered, counters.overflowed, line.waiting),
            (0, 0, 0),
            "jitter must not reorder packets"
        );
        let (least, most) = (late.iter().min().unwrap(), late.iter().max().unwrap());
        assert!(*least >= millis(10) && *most <= millis(50), "{least:?} to {most:?}");
    }

    #[test]
    fn held_back_packets_are_reordered() {
        let how = Disturbance {
            reorder_permille: 100,
            reorder_ms: 5,
            ..Disturbance::default()
        };
        let mut line = line(1, how);
        packet_delays(&mut line, 1000);
        let counters = line.counters();
        assert!((60..140).contains(&counters.reordered), "{counters:?}");
        assert_eq!(counters.passed, 1000);
    }

    #[test]
    fn rate_limit_paces_packets_and_full_queue_drops_them() {
        let how = Disturbance {
            rate_kib_s: 100,
            queue_packets: 10,
            ..Disturbance::default()
        };
        let mut line = line(1, how);
        let now = Instant::now();
        let outcomes: Vec<_> = (0..20).map(|_| line.decide(now, 1024)).collect();
        let due: Vec<_> = outcomes
            .iter()
            .filter_map(|outcome| outcome.due.map(|due| due - now))
            .collect();
        let even: Vec<_> = (1..=10).map(|n| millis(10) * n).collect();
        assert_eq!(due, even, "each KiB takes 10 ms, and the queue holds ten packets");
        assert_eq!(line.counters().overflowed, 10);
    }

    #[test]
    fn undisturbed_link_adds_no_delay() {
        let mut line = line(1, Disturbance::default());
        assert!(
            packet_delays(&mut line, 100)
                .iter()
                .all(|late| *late == Some(Duration::ZERO))
        );
        assert_eq!(line.counters().delayed, 0);
    }
}
