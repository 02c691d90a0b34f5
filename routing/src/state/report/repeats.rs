//! Emits the marks from which repeat contacts are found, and counts those that were found. See [`crate::platform::repeats`].

use std::collections::BTreeMap;
use std::sync::Arc;

use super::ReportFold;
use crate::event::{Event, Receipt};
use crate::limits;
use crate::platform::repeats::{Mark, RepeatBatch, RepeatProgress};
use crate::rejection::Rejection;
use crate::report::{Metrics, RowKey, Subject, quarter_hour_of};
use crate::state::draft::Draft;
use crate::state::rows::conversation::Conversation;
use crate::state::rows::tenant::Tenant;
use crate::state::validate;

impl Tenant {
    /// Returns how far the tenant's repeat contacts have been counted.
    pub fn repeat_progress(&self) -> RepeatProgress {
        self.stored.report.repeats
    }

    /// Returns the time after a resolution during which a new contact counts as a repeat, in milliseconds.
    pub fn fcr_window_ms(&self) -> u64 {
        match self.stored.routing.fcr_window_ms {
            0 => limits::FCR_WINDOW_MS,
            given => given,
        }
    }
}

impl ReportFold<'_> {
    pub(super) fn mark(&mut self, row: &Conversation, mark: Mark) {
        self.emitted.push(Event::Marked {
            conversation: row.id,
            customer: self.keys.customer(&row.customer),
            at_ms: self.at_ms,
            mark,
        });
    }
}

/// Counts each repeat in the interval of the resolution that it followed.
pub(crate) fn count_repeats(d: &mut Draft<'_>, batch: &RepeatBatch) -> Result<Receipt, Rejection> {
    let (expected, current) = (batch.expected, d.stored().report.repeats.batches);
    if expected != current {
        return Err(Rejection::StaleVersion { expected, current });
    }
    validate::at_most("number of repeats", batch.repeats.len(), limits::REPEATS_BATCH_MAX)?;
    validate::within("checked", batch.checked, d.stored().feed.last)?;
    let mut rows: BTreeMap<RowKey, Metrics> = BTreeMap::new();
    for (id, resolution) in &batch.repeats {
        validate::channel(&resolution.channel)?;
        let queue = Subject::Queue {
            queue: resolution.queue,
            channel: resolution.channel.clone(),
        };
        let agent = resolution.agent.map(|agent| Subject::Agent {
            agent,
            channel: resolution.channel.clone(),
        });
        let quarter_ms = quarter_hour_of(id.at_ms);
        for subject in [queue].into_iter().chain(agent) {
            rows.entry(RowKey { quarter_ms, subject }).or_default().work.repeated += 1;
        }
        d.emit(Event::RepeatCounted(*id));
    }
    for (key, metrics) in rows {
        let metrics = Arc::new(metrics);
        d.emit(Event::ReportClosed { key, metrics });
    }
    d.changes.repeats = Some(RepeatProgress {
        batches: current + 1,
        checked: batch.checked,
    });
    Ok(d.receipt())
}
