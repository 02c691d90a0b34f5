//! J: the queue's order holds. There is one queue, first come, first served: who came earlier is asked for earlier, by the stamps of the log
//! (the first offers only: who is offered again is older than the rest). The leaders' samplers look at the bound on overtaking in
//! every state, and the simulation of `routing` after every command.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use routing::ids::{ConversationId, Epoch, Millis};

use super::Coverage;
use crate::oracle::Evidence;

/// An offer may be refused by the state (its agent has just gone, or another leader was quicker) and is then made again at once, after
/// those that were decided with it.
const MADE_AGAIN_MS: Millis = 500;

/// Returns the longest gap between two transcript entries, clipped to `from_ms..to_ms`. A refused offer cannot be repeated while
/// the log is stalled by an election, a slow disk or a busy machine.
fn longest_stall_ms(stamps: &BTreeSet<Millis>, from_ms: Millis, to_ms: Millis) -> Millis {
    let (mut longest_ms, mut previous_ms) = (0, from_ms);
    for stamp in stamps.range(from_ms..) {
        if previous_ms >= to_ms {
            break;
        }
        longest_ms = longest_ms.max(to_ms.min(*stamp) - previous_ms);
        previous_ms = *stamp;
    }
    longest_ms
}

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    if evidence.watched.is_none() {
        return Ok(Coverage::NotApplicable(
            "there is more than one queue, or nobody watched".into(),
        ));
    }
    let mut first_offers: BTreeMap<ConversationId, Millis> = BTreeMap::new();
    for ((_, id, epoch), offer) in &evidence.client_log.offers {
        if *epoch == Epoch(1) {
            let at_ms = first_offers.entry(*id).or_insert(offer.at_ms);
            *at_ms = offer.at_ms.min(*at_ms);
        }
    }
    let came = |id: &ConversationId| evidence.first().get(id)?.first().map(|line| line.at_ms);
    let mut in_order: Vec<(Millis, Millis, ConversationId)> = first_offers
        .iter()
        .filter_map(|(id, offered_ms)| Some((came(id)?, *offered_ms, *id)))
        .collect();
    in_order.sort_unstable();
    let stamps: BTreeSet<Millis> = evidence.first().values().flatten().map(|line| line.at_ms).collect();
    let mut latest: Option<(Millis, Millis, ConversationId)> = None;
    for (came_ms, offered_ms, id) in &in_order {
        if let Some((before_ms, before_offered_ms, before)) = latest {
            ensure!(
                *came_ms == before_ms
                    || *offered_ms + MADE_AGAIN_MS + longest_stall_ms(&stamps, *offered_ms, before_offered_ms)
                        >= before_offered_ms,
                "{id} came at {came_ms} and was offered at {offered_ms}; {before} had come at {before_ms}, and was offered only at \
                 {before_offered_ms}"
            );
        }
        if latest.is_none_or(|(_, highest, _)| *offered_ms >= highest) {
            latest = Some((*came_ms, *offered_ms, *id));
        }
    }
    Ok(Coverage::At(in_order.len() as u64))
}
