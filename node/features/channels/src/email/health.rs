//! Records whether a mailbox can receive and send.

use std::time::Duration;

use protocol::mailbox::{MailboxError, MailboxFailure, MailboxHealth};
use runtime::clock::now_ms;
use tokio::time::timeout;

use super::state::MailboxStore;

/// The precision of the times of the last emails, which limits a busy mailbox to one write per minute.
const ACTIVITY_PRECISION_MS: u64 = 60_000;
const RECORD_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug)]
pub(super) enum Direction {
    Receiving,
    Sending,
}

/// What an attempt showed about one direction of a mailbox.
pub(super) enum Observation {
    /// The server accepted the credentials.
    Connected,
    /// An email was received or sent.
    Transferred,
    Failed(MailboxError),
}

impl Observation {
    /// Updates `health`, and returns whether it changed.
    fn apply(&self, health: &mut MailboxHealth, direction: Direction, now_ms: u64) -> bool {
        let before = health.clone();
        let (failure, last_ms) = match direction {
            Direction::Receiving => (&mut health.receiving, &mut health.last_received_ms),
            Direction::Sending => (&mut health.sending, &mut health.last_sent_ms),
        };
        *failure = match self {
            Self::Failed(error) => Some(MailboxFailure {
                code: error.code,
                reason: error.reason.clone(),
                since_ms: failure.as_ref().map_or(now_ms, |failure| failure.since_ms),
            }),
            Self::Connected | Self::Transferred => None,
        };
        if matches!(self, Self::Transferred) && last_ms.is_none_or(|last_ms| last_ms + ACTIVITY_PRECISION_MS <= now_ms)
        {
            *last_ms = Some(now_ms);
        }
        *health != before
    }
}

/// Records an observation if it changes the mailbox's health. Errors are ignored, because the next attempt records again.
pub(super) async fn record(store: &MailboxStore, direction: Direction, observation: Observation) {
    let now_ms = now_ms();
    let write = async {
        // A node's updates of one mailbox run one at a time, whereas reads do not.
        if !observation.apply(&mut store.read().await?.health, direction, now_ms) {
            return Ok(false);
        }
        store
            .update(|state| observation.apply(&mut state.health, direction, now_ms))
            .await
    };
    let is_changed = matches!(timeout(RECORD_TIMEOUT, write).await, Ok(Ok(true)));
    if is_changed && let Observation::Failed(error) = &observation {
        tracing::warn!(tenant = %store.tenant, account = store.account.name, ?direction, %error, "a mailbox is failing");
    }
}

#[cfg(test)]
mod tests {
    use protocol::mailbox::MailboxErrorCode;

    use super::*;

    #[test]
    fn a_failure_keeps_its_start_until_its_own_direction_works() {
        let mut health = MailboxHealth::default();
        let failed = |reason: &str| Observation::Failed(MailboxErrorCode::ConnectionFailed.because(reason));
        assert!(failed("refused").apply(&mut health, Direction::Receiving, 1));
        assert!(!failed("refused").apply(&mut health, Direction::Receiving, 2));
        assert!(failed("timed out").apply(&mut health, Direction::Receiving, 3));
        assert!(Observation::Transferred.apply(&mut health, Direction::Sending, 4));
        assert!(!Observation::Transferred.apply(&mut health, Direction::Sending, 5));
        assert_eq!(health.receiving.as_ref().unwrap().since_ms, 1);
        assert!(Observation::Connected.apply(&mut health, Direction::Receiving, 6));
        assert_eq!((health.receiving, health.last_received_ms), (None, None));
    }
}
