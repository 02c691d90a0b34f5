//! The encoding of a conversation's SLA clocks.
//!
//! Rows and views have a frozen encoding with three clocks, and only an enum can grow. The clocks of log version 2 are
//! therefore stored in a further variant of the third clock's state. Without targets they keep their defaults, and the
//! encoding is that of version 1.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{ClockState, SlaAlert, SlaClock};
use crate::ids::Millis;

type Added = [SlaClock; 2];

#[derive(Serialize, Deserialize)]
#[serde(rename = "ClockState")]
enum StoredState {
    Stopped,
    Paused,
    Running { since_ms: u64 },
    Extended(ClockState, Box<Added>),
}

#[derive(Serialize, Deserialize)]
#[serde(rename = "SlaClock")]
struct StoredClock {
    target_ms: Option<u64>,
    due_ms: Option<Millis>,
    met: u32,
    breached: u32,
    decided_at_ms: Option<Millis>,
    state: StoredState,
    counted_ms: u64,
    alert: Option<SlaAlert>,
}

impl StoredClock {
    fn new(clock: SlaClock, added: Added) -> Self {
        Self {
            target_ms: clock.target_ms,
            due_ms: clock.due_ms,
            met: clock.met,
            breached: clock.breached,
            decided_at_ms: clock.decided_at_ms,
            state: match clock.state {
                state if added != Added::default() => StoredState::Extended(state, Box::new(added)),
                ClockState::Stopped => StoredState::Stopped,
                ClockState::Paused => StoredState::Paused,
                ClockState::Running { since_ms } => StoredState::Running { since_ms },
            },
            counted_ms: clock.counted_ms,
            alert: clock.alert,
        }
    }

    fn into_clocks(self) -> (SlaClock, Added) {
        let (state, added) = match self.state {
            StoredState::Stopped => (ClockState::Stopped, Added::default()),
            StoredState::Paused => (ClockState::Paused, Added::default()),
            StoredState::Running { since_ms } => (ClockState::Running { since_ms }, Added::default()),
            StoredState::Extended(state, added) => (state, *added),
        };
        let clock = SlaClock {
            target_ms: self.target_ms,
            due_ms: self.due_ms,
            met: self.met,
            breached: self.breached,
            decided_at_ms: self.decided_at_ms,
            state,
            counted_ms: self.counted_ms,
            alert: self.alert,
        };
        (clock, added)
    }
}

pub(super) fn serialize<S: Serializer>(clocks: &[SlaClock; 5], to: S) -> Result<S::Ok, S::Error> {
    let [first, next, resolution, added @ ..] = *clocks;
    let stored = [
        StoredClock::new(first, Added::default()),
        StoredClock::new(next, Added::default()),
        StoredClock::new(resolution, added),
    ];
    stored.serialize(to)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<[SlaClock; 5], D::Error> {
    let stored = <[StoredClock; 3]>::deserialize(from)?;
    let [(first, _), (next, _), (resolution, [update, team])] = stored.map(StoredClock::into_clocks);
    Ok([first, next, resolution, update, team])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sla::ConversationSla;

    #[test]
    fn added_clocks_round_trip_and_are_absent_at_their_defaults() {
        let clock = |since_ms| SlaClock {
            target_ms: Some(since_ms + 1),
            state: ClockState::Running { since_ms },
            ..SlaClock::default()
        };
        let (mut sla, released) = (ConversationSla::default(), [1, 2, 3].map(clock));
        sla.clocks[..3].copy_from_slice(&released);
        let json = serde_json::to_value(&sla).unwrap();
        assert_eq!(json["clocks"], serde_json::to_value(released).unwrap());
        assert_eq!(serde_json::from_value::<ConversationSla>(json).unwrap(), sla);

        sla.clocks = [1, 2, 3, 4, 5].map(clock);
        let json = serde_json::to_value(&sla).unwrap();
        assert_eq!(serde_json::from_value::<ConversationSla>(json).unwrap(), sla);
    }
}
