//! The cost of giving an agent one more conversation, for the least-slowdown assignment method.
//!
//! Let h(k) be an agent's mean handle time with k concurrent conversations ([`HandleTimes`]). Those conversations take
//! k × h(k) of customer time in total, so one more adds (k + 1) × h(k + 1) − k × h(k). The agent with the smallest
//! increase is chosen.
//!
//! A concurrency level without observations uses the nearest observed level below it, or else above it. For an agent
//! without any observations, the increase is the queue's mean handle time. Such agents rank as average, and the one
//! with the fewest conversations goes first.

use crate::ids::Millis;
use crate::view::{HandleTimes, SPEED_LEVELS};

/// The offset that lets a signed change in handle time be stored as an unsigned sort key. The change can be negative
/// because measurements are noisy.
const ZERO: u64 = 1 << 62;

/// An agent's sort key for the least-slowdown assignment method, where smaller is better.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Slowdown {
    /// Whether any handle times have been observed for the agent.
    pub(super) observed: bool,
    /// The increase in total handle time if the agent takes one more conversation, in milliseconds plus [`ZERO`]. It is
    /// 0 if the agent has no measured handle times.
    pub(super) part: u64,
    /// The agent's number of concurrent conversations.
    pub(super) held: u32,
}

impl Slowdown {
    /// The smallest key of an agent with measured handle times. All agents without measurements sort before it.
    pub(super) const FIRST_OBSERVED: Self = Self {
        observed: true,
        part: 0,
        held: 0,
    };

    pub(super) fn of(speeds: &HandleTimes, held: u32) -> Self {
        let time = |level: u32| match handle_ms(speeds, level) {
            Some(ms) => Some(i128::from(level) * i128::from(ms)),
            None => (level == 0).then_some(0),
        };
        let added = (time(held.saturating_add(1)).zip(time(held))).map(|(with, without)| with - without);
        Self {
            observed: added.is_some(),
            part: added.map_or(0, key),
            held,
        }
    }
}

/// Returns the sort key for an agent without measured handle times, based on the queue's mean handle time.
pub(super) fn unobserved(queue_handle_ms: Millis) -> u64 {
    key(i128::from(queue_handle_ms))
}

/// Decodes a sort key into the increase in total handle time from one more conversation, in milliseconds. Returns 0 for
/// the key 0, which marks an agent without measured handle times.
pub(super) fn added_ms(part: u64) -> i64 {
    if part == 0 {
        return 0;
    }
    (i128::from(part) - i128::from(ZERO)) as i64
}

fn key(added_ms: i128) -> u64 {
    let bound = i128::from(ZERO - 1);
    (added_ms.clamp(-bound, bound) + i128::from(ZERO)) as u64
}

fn handle_ms(speeds: &HandleTimes, level: u32) -> Option<Millis> {
    let at = usize::try_from(level.checked_sub(1)?).map_or(SPEED_LEVELS, |at| at + 1);
    let (lower, higher) = speeds.handle_ms.split_at(at.min(SPEED_LEVELS));
    let observed = |ms: &&Millis| **ms > 0;
    let nearest = lower.iter().rev().find(observed).or(higher.iter().find(observed));
    nearest.copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn speeds(handle_ms: &[u64]) -> HandleTimes {
        let mut speeds = HandleTimes::default();
        speeds.handle_ms[..handle_ms.len()].copy_from_slice(handle_ms);
        speeds
    }

    fn added(speeds: &HandleTimes, held: u32) -> i64 {
        added_ms(Slowdown::of(speeds, held).part)
    }

    #[test]
    fn added_time_includes_delay_to_other_conversations() {
        let known = speeds(&[100, 120, 150]);
        assert_eq!(added(&known, 0), 100);
        assert_eq!(added(&known, 1), 140);
        assert_eq!(added(&known, 2), 210);
        // Level 4 has no observations, so level 3 is used.
        assert_eq!(added(&known, 3), 150);
        assert_eq!(added(&known, 100), 150);
    }

    #[test]
    fn unobserved_level_uses_nearest_lower_then_higher_level() {
        let gaps = speeds(&[0, 80, 0, 200]);
        assert_eq!(added(&gaps, 0), 80);
        assert_eq!(added(&gaps, 1), 80);
        assert_eq!(added(&gaps, 2), 80);
        assert_eq!(added(&gaps, 3), 4 * 200 - 3 * 80);
        // This agent is faster with two conversations than with one.
        assert_eq!(added(&speeds(&[300, 100]), 1), -100);
    }

    #[test]
    fn unobserved_agent_uses_queue_handle_time() {
        let unknown = Slowdown::of(&HandleTimes::default(), 3);
        assert!(!unknown.observed && unknown.held == 3);
        assert_eq!(added_ms(unobserved(250)), 250);
        assert!(unobserved(u64::MAX) > unobserved(1) && added(&speeds(&[u64::MAX]), 5) > 0);
    }
}
