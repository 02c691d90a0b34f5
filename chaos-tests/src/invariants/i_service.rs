//! Invariant I: timers fire on time and service recovers.
//!
//! - An offer never expires before its deadline. It may expire late by at most the run's longest outage plus one
//!   second.
//! - Every wrap-up ends.
//! - No conversation keeps waiting while an eligible agent has free capacity (checked by [`crate::watch`]).
//! - Service recovers in time after each fault (checked by [`mod@crate::run`]).

use anyhow::{Result, bail, ensure};
use routing::event::OfferOutcome;

use super::Coverage;
use crate::client_log::ClientLog;
use crate::oracle::Evidence;

/// The tolerance for late timers, in milliseconds. The duration of the run's longest outage is added to it.
const GRACE_MS: u64 = 1_000;

/// Returns the number of offers that expired.
pub(super) fn expired(client_log: &ClientLog) -> usize {
    let ended = client_log.offers.values().filter_map(|offer| offer.ended.as_ref());
    ended.filter(|(_, outcome)| *outcome == OfferOutcome::Expired).count()
}

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    let grace_ms = evidence.outage.as_millis() as u64 + GRACE_MS;
    for ((agent, id, epoch), offer) in &evidence.client_log.offers {
        let Some((at_ms, outcome)) = &offer.ended else {
            bail!("{id}: {agent}'s offer of epoch {epoch:?} never ended")
        };
        if *outcome == OfferOutcome::Expired {
            let window = offer.deadline_ms..=offer.deadline_ms + grace_ms;
            ensure!(
                window.contains(at_ms),
                "{id}: the offer expired at {at_ms}, outside the expected range {window:?}"
            );
        }
    }
    if evidence.watched.is_some() {
        // Only monitored runs wait for all wrap-ups to end.
        for (agent, left) in &evidence.client_log.wrapping_up {
            ensure!(left.is_empty(), "{agent}'s wrap-up of {left:?} never ended");
        }
    }
    Ok(Coverage::At(evidence.client_log.offers.len() as u64))
}
