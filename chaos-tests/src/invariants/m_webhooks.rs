//! Invariant M: a webhook receives every event at least once, and in order within each conversation.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};

use super::Coverage;
use crate::oracle::Evidence;

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    let (Some(received), Some(feed)) = (&evidence.received, evidence.feeds.values().next()) else {
        return Ok(Coverage::NotApplicable("the run uses no webhooks".into()));
    };
    let entries = feed.iter().filter_map(|line| Some((line.number, line.entry?.0)));
    let whose: BTreeMap<u64, _> = entries.collect();
    let (mut seen, mut last) = (BTreeSet::new(), BTreeMap::new());
    for number in received {
        let Some(conversation) = whose.get(number) else {
            continue;
        };
        if !seen.insert(*number) {
            continue;
        }
        let before = last.insert(conversation, *number).unwrap_or(0);
        ensure!(
            before < *number,
            "{conversation}: the webhook received event {number} after event {before}"
        );
    }
    let missing: Vec<_> = whose.keys().filter(|number| !seen.contains(number)).take(5).collect();
    ensure!(
        missing.is_empty(),
        "the webhook never received events {missing:?}, out of {} in total",
        whose.len()
    );
    Ok(Coverage::At(seen.len() as u64))
}
