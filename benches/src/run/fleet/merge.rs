//! Merges the results of several generators.

use anyhow::Result;
use local_cluster::ledger::DeliveryLedger;

use crate::run::record::{Measure, PackedRecord, Record};
use crate::run::world::RunCounters;
use crate::run::world::event_log::{self, EventLog};
use crate::run::world::schedule::Layout;
use crate::scenario::Scenario;

/// One generator's contribution to the results of a run.
pub(super) struct Part {
    pub record: PackedRecord,
    pub tally: RunCounters,
    pub event_log: EventLog,
}

/// The combined measurements and counters of all generators.
pub(crate) struct Merged {
    pub record: Record,
    pub tally: RunCounters,
}

/// Merges the results of all load generators into those of a single run.
///
/// `accounts` yields each conversation's record of sent and received messages, already merged across generators.
/// `plans` maps each created tenant to the index of its definition in `Scenario::tenants`. `cut_us` is the stop time if
/// the run was stopped early.
///
/// # Errors
///
/// Returns an error if a generator used a different interval length or sent an invalid histogram.
pub(super) fn merge(
    scenario: &Scenario,
    plans: &[usize],
    parts: Vec<Part>,
    accounts: impl IntoIterator<Item = DeliveryLedger>,
    cut_us: Option<u64>,
) -> Result<Merged> {
    let mut tally = RunCounters::default();
    let (mut records, mut all_books) = (Vec::new(), Vec::new());
    for part in parts {
        tally.add(part.tally);
        records.push(part.record);
        all_books.push(part.event_log);
    }
    for account in accounts {
        let mut faults = account.close();
        // The sending generator has already counted these as outstanding commands.
        faults.unanswered = 0;
        tally.faults.add(&faults);
    }
    let (refused, overtaken) = event_log::refusals(&all_books);
    tally.overtaken += overtaken;
    for (code, count) in refused {
        *tally.refused.entry(code).or_default() += count;
    }
    let from_us = scenario.warm_up_ms * 1_000;
    let until_us = from_us + scenario.length_ms * 1_000;
    let mut record = Record::new(from_us, until_us);
    if let Some(cut_us) = cut_us {
        record.ends_at(cut_us);
    }
    // Only the merged event logs show whether an agent was available when a customer arrived.
    let layout = Layout::new(scenario, plans);
    for (number, start_us) in event_log::had_room(&layout, &all_books) {
        let offered_us = all_books
            .iter()
            .filter_map(|event_log| event_log.offered.get(&number))
            .min();
        if let Some(&offered_us) = offered_us {
            record.took(Measure::StartOffer, start_us, offered_us);
        }
    }
    Ok(Merged {
        record: record.merge(&records)?,
        tally,
    })
}
