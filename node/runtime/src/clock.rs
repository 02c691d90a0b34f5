//! The time of day, for the edges of the node. `routing` has no clock: its moments come with the log.
//!
//! A node of a cluster goes on from the time that the nodes agreed on last, so that tokens end, and ids are dated, at the same
//! time on every node, and a clock that jumps sends nobody away before the next look at it.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::RwLock;
use routing::ids::Millis;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use uuid::{NoContext, Timestamp, Uuid};

/// What the nodes agreed on, and when.
type ClockAnchor = Option<(Millis, Instant)>;

static ANCHOR: RwLock<ClockAnchor> = RwLock::new(None);

/// Goes on from this time; see [`cluster::shards::Shards::cluster_time`].
pub fn agreed(time: ClockAnchor) {
    *ANCHOR.write() = time;
}

/// Unix milliseconds; 0 on a host whose clock stands before 1970.
pub fn now_ms() -> Millis {
    let plain = || SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, millis);
    extrapolate(*ANCHOR.read(), Instant::now()).unwrap_or_else(plain)
}

/// By RFC 3339, in UTC. What is no date stays a number.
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

/// A number for something new, dated by this clock (UUIDv7).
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
    fn it_goes_on_from_what_was_agreed() {
        let at = Instant::now();
        assert_eq!(extrapolate(None, at), None);
        assert_eq!(
            extrapolate(Some((7_000, at)), at + Duration::from_millis(250)),
            Some(7_250)
        );
        assert_eq!(extrapolate(Some((7_000, at + Duration::from_secs(1))), at), Some(7_000));
    }

    #[test]
    fn ids_carry_their_date() {
        let id = dated(1_795_233_600_123);
        assert_eq!(id >> 80, 1_795_233_600_123);
        assert_eq!((id >> 76) & 0xf, 7);
        assert_ne!(id, dated(1_795_233_600_123));
    }
}
