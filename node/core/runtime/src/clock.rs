//! The wall clock for all code except the replicated state machine, which uses only timestamps from the log.
//!
//! A node takes the last time that the cluster agreed on and adds the time elapsed since. Token expiry and ID
//! timestamps are therefore consistent across nodes, and a jump of the system clock does not disconnect clients.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::RwLock;
use routing::ids::Millis;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use uuid::{NoContext, Timestamp, Uuid};

/// The cluster time in Unix milliseconds, and the instant at which it was measured.
type ClockAnchor = Option<(Millis, Instant)>;

static ANCHOR: RwLock<ClockAnchor> = RwLock::new(None);

/// Synchronizes [`now_ms`] with the time that the cluster's nodes agreed on. Pass `None` to fall back to the system
/// clock.
///
/// The value comes from [`cluster::shards::Shards::cluster_time`].
pub fn agreed(time: ClockAnchor) {
    *ANCHOR.write() = time;
}

/// Returns the current time in milliseconds since the Unix epoch.
///
/// Uses the cluster time if it is known. Otherwise uses the system clock, and returns 0 if that is set before 1970.
pub fn now_ms() -> Millis {
    let plain = || SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, millis);
    extrapolate(*ANCHOR.read(), Instant::now()).unwrap_or_else(plain)
}

/// Formats Unix milliseconds as an RFC 3339 timestamp in UTC. An out-of-range value is formatted as a plain number.
pub fn written(at_ms: Millis) -> String {
    let at = OffsetDateTime::from_unix_timestamp_nanos(i128::from(at_ms) * 1_000_000).ok();
    let text = at.and_then(|at| at.format(&Rfc3339).ok());
    text.unwrap_or_else(|| at_ms.to_string())
}

fn extrapolate(agreed: ClockAnchor, now: Instant) -> Option<Millis> {
    agreed.map(|(ms, at)| ms.saturating_add(millis(now.saturating_duration_since(at))))
}

fn millis(duration: Duration) -> Millis {
    Millis::try_from(duration.as_millis()).unwrap_or(Millis::MAX)
}

/// Generates a unique ID, as a UUIDv7 with the timestamp of [`now_ms`].
pub fn new_id() -> u128 {
    dated(now_ms())
}

fn dated(at_ms: Millis) -> u128 {
    let at = Duration::from_millis(at_ms);
    Uuid::new_v7(Timestamp::from_unix(NoContext, at.as_secs(), at.subsec_nanos())).as_u128()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_is_extrapolated_from_the_anchor() {
        let at = Instant::now();
        assert_eq!(extrapolate(None, at), None);
        assert_eq!(
            extrapolate(Some((7_000, at)), at + Duration::from_millis(250)),
            Some(7_250)
        );
        assert_eq!(extrapolate(Some((7_000, at + Duration::from_secs(1))), at), Some(7_000));
    }

    #[test]
    fn ids_contain_their_timestamp() {
        let id = dated(1_795_233_600_123);
        assert_eq!(id >> 80, 1_795_233_600_123);
        assert_eq!((id >> 76) & 0xf, 7);
        assert_ne!(id, dated(1_795_233_600_123));
    }
}
