//! Invariant J: conversations are offered in queue order.
//!
//! The test tenant has one FIFO queue, so conversations must get their first offers in order of arrival, according to
//! the log's timestamps. Repeated offers are ignored.
//!
//! The limit on how far one conversation may overtake another is checked elsewhere: periodically on shard leaders, and
//! after every command in the `routing` simulation.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use routing::ids::{ConversationId, Epoch, Millis};

use super::Coverage;
use crate::oracle::Evidence;

/// The tolerance for out-of-order offers, in milliseconds. It is needed because the state machine may reject an offer,
/// for example if the agent just signed out. The retry then comes after the other offers in the same batch.
const RETRY_MS: Millis = 500;

/// How often an offer may miss a batch. A leader whose lease has expired refuses it, and it is queued again behind
/// newer offers. By then its agent may have disconnected, so that the state machine rejects it too.
const RETRIES: usize = 2;

/// Returns how long an offer's retries may have taken between `from_ms` and `to_ms`, in milliseconds.
///
/// A gap between the transcript timestamps `stamps` is a time in which the cluster was stalled, for example by an
/// election or a slow commit. Each retry may have waited for one of the longest gaps.
fn tolerance_ms(stamps: &BTreeSet<Millis>, from_ms: Millis, to_ms: Millis) -> Millis {
    let (mut gaps, mut previous_ms) = (Vec::new(), from_ms);
    for stamp in stamps.range(from_ms..) {
        if previous_ms >= to_ms {
            break;
        }
        gaps.push(to_ms.min(*stamp) - previous_ms);
        previous_ms = *stamp;
    }
    gaps.sort_unstable();
    RETRY_MS + gaps.iter().rev().take(RETRIES).sum::<Millis>()
}

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    if evidence.watched.is_none() {
        return Ok(Coverage::NotApplicable(
            "the run has several queues or does not monitor the nodes".into(),
        ));
    }
    let mut first_offers: BTreeMap<ConversationId, Millis> = BTreeMap::new();
    for ((_, id, epoch), offer) in &evidence.client_log.offers {
        if *epoch == Epoch(1) {
            let at_ms = first_offers.entry(*id).or_insert(offer.at_ms);
            *at_ms = offer.at_ms.min(*at_ms);
        }
    }
    let arrival_of = |id: &ConversationId| evidence.first().get(id)?.first().map(|line| line.at_ms);
    let mut in_order: Vec<(Millis, Millis, ConversationId)> = first_offers
        .iter()
        .filter_map(|(id, offered_ms)| Some((arrival_of(id)?, *offered_ms, *id)))
        .collect();
    in_order.sort_unstable();
    let stamps: BTreeSet<Millis> = evidence.first().values().flatten().map(|line| line.at_ms).collect();
    let mut latest: Option<(Millis, Millis, ConversationId)> = None;
    for (arrived_ms, offered_ms, id) in &in_order {
        if let Some((before_ms, before_offered_ms, before)) = latest {
            ensure!(
                *arrived_ms == before_ms
                    || *offered_ms + tolerance_ms(&stamps, *offered_ms, before_offered_ms) >= before_offered_ms,
                "{id} arrived at {arrived_ms} and was offered at {offered_ms}, but {before} arrived at {before_ms} and \
                 was not offered until {before_offered_ms}"
            );
        }
        if latest.is_none_or(|(_, highest, _)| *offered_ms >= highest) {
            latest = Some((*arrived_ms, *offered_ms, *id));
        }
    }
    Ok(Coverage::At(in_order.len() as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The times are from a rolling upgrade on a saturated machine.
    #[test]
    fn a_late_offer_is_tolerated_only_while_commits_are_slow() {
        let (overtaken_ms, offered_ms) = (13_598, 14_755);
        let is_tolerated = |stamps| overtaken_ms + tolerance_ms(&stamps, overtaken_ms, offered_ms) >= offered_ms;
        assert!(is_tolerated([12_614, 13_598, 13_938, 14_401, 14_755, 14_911].into()));
        assert!(!is_tolerated((12_000..16_000).step_by(250).collect()));
    }
}
