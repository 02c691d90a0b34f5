//! The failure detector for bridges.
//!
//! A bridge loses its calls only to a bridge whose heartbeats kept arriving for a whole lease while its own did not. An
//! outage of the cluster silences all bridges alike, so it never moves a call.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use engine::service::records::Record;

use crate::bridges::{BridgeRecord, BridgeState, LEASE_MS};

const LEASE: Duration = Duration::from_millis(LEASE_MS);
/// The longest pause between heartbeats that still counts as uninterrupted.
const GAP_MAX: Duration = Duration::from_secs(4);

struct Observed {
    version: u64,
    last: Instant,
    uninterrupted_since: Instant,
    is_ready: bool,
    lacks_carrier: bool,
    calls: u64,
}

/// The heartbeats that this leader has observed, by instance ID.
#[derive(Default)]
pub(super) struct Liveness(BTreeMap<String, Observed>);

impl Liveness {
    pub(super) fn observe(&mut self, records: &[Record<BridgeRecord>], now: Instant) {
        let before = std::mem::take(&mut self.0);
        for record in records.iter().filter(|record| !record.value.stopped) {
            let status = &record.value.status;
            let reported = u64::from(status.callers) + u64::from(status.callbacks);
            let (last, uninterrupted_since, calls) = match before.get(&status.instance) {
                Some(old) if old.version == record.version => (old.last, old.uninterrupted_since, old.calls),
                Some(old) if now - old.last <= GAP_MAX => (now, old.uninterrupted_since, reported),
                _ => (now, now, reported),
            };
            let observed = Observed {
                version: record.version,
                last,
                uninterrupted_since,
                is_ready: record.value.state() == BridgeState::Ready && now - last <= GAP_MAX,
                lacks_carrier: status.checks.carrier == Some(false),
                calls,
            };
            self.0.insert(status.instance.clone(), observed);
        }
    }

    /// Returns the instance that must take a call from `owner`, if any, and adds the call to its load.
    pub(super) fn successor(&mut self, owner: Option<&str>) -> Option<String> {
        // An owner that is not listed has stopped or restarted, so there is nothing to wait for.
        let silent_since = owner.and_then(|owner| Some(self.0.get(owner)?.last));
        let candidates = self.0.iter_mut().filter(|(_, bridge)| {
            bridge.is_ready
                && silent_since.is_none_or(|since| bridge.last >= since.max(bridge.uninterrupted_since) + LEASE)
        });
        let (instance, bridge) = candidates.min_by_key(|(_, bridge)| (bridge.lacks_carrier, bridge.calls))?;
        bridge.calls += 1;
        Some(instance.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the detector after `seconds`, in which `beats` says whether a bridge sent a heartbeat in a given second.
    fn after(seconds: u64, beats: impl Fn(&str, u64) -> bool) -> Liveness {
        let mut records = ["a", "b"].map(|name| {
            let mut value = BridgeRecord {
                seen_ms: u64::MAX,
                ..BridgeRecord::default()
            };
            value.status.instance = name.to_owned();
            (value.status.checks.kamailio, value.status.checks.rtpengine) = (Some(true), Some(true));
            Record {
                key: name.to_owned(),
                version: 0,
                value,
            }
        });
        let (mut liveness, start) = (Liveness::default(), Instant::now());
        for second in 0..=seconds {
            for record in &mut records {
                record.version += u64::from(beats(&record.key, second));
            }
            liveness.observe(&records, start + Duration::from_secs(second));
        }
        liveness
    }

    #[test]
    fn silent_bridge_keeps_its_calls_for_one_lease() {
        let beats = |name: &str, second| name == "b" || second <= 5;
        assert_eq!(after(14, beats).successor(Some("a")), None);
        assert_eq!(after(15, beats).successor(Some("a")).as_deref(), Some("b"));
        assert_eq!(after(15, beats).successor(Some("b")), None);
    }

    #[test]
    fn lease_starts_over_after_a_cluster_outage() {
        let beats = |name: &str, second| second <= 5 || (name == "b" && second >= 60);
        assert_eq!(after(59, beats).successor(None), None);
        assert_eq!(after(69, beats).successor(Some("a")), None);
        assert_eq!(after(70, beats).successor(Some("a")).as_deref(), Some("b"));
    }

    #[test]
    fn calls_of_a_stopped_bridge_are_spread_at_once() {
        let mut liveness = after(0, |_, _| true);
        let chosen = [(); 3].map(|()| liveness.successor(Some("stopped")).unwrap());
        assert_eq!(chosen, ["a", "b", "a"]);
    }
}
