//! The stored form of report rows.
//!
//! sled's cost grows with the number of keys, so the rows that one log entry writes are stored in batches.

use std::collections::BTreeMap;

use bytes::Bytes;
use cluster::codec;
use routing::conversation::files::Blob;
use routing::ids::{AgentId, Millis, TenantId};
use routing::report::{Metrics, RowKey, Subject};

use super::tables::{plain, report_key};

/// The length of a UTC day in milliseconds.
pub const DAY_MS: Millis = 86_400_000;
/// The size at which a batch ends. The largest row still fits in a stored value after it.
const BATCH_BYTES: usize = 32 << 10;
/// The agent in the rows of [`Family::Queues`] that sum the time of all agents.
const ALL_AGENTS: AgentId = AgentId(0);

/// A group of report rows that is stored separately, so that each report reads only one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Family {
    /// The rows of queues and channels, and the total time of all agents.
    Queues = 1,
    /// The work and time of each agent.
    Agents = 2,
    /// The rows of tags.
    Tags = 3,
    /// The rows of the intraday report.
    Load = 4,
}

impl Family {
    /// All families, in ascending order.
    pub const ALL: [Self; 4] = [Self::Queues, Self::Agents, Self::Tags, Self::Load];

    fn of(subject: &Subject) -> Self {
        match subject {
            Subject::Queue { .. }
            | Subject::Visits { .. }
            | Subject::Customers { .. }
            | Subject::RetractedQueue { .. } => Self::Queues,
            Subject::Agent { .. } | Subject::Time { .. } | Subject::RetractedAgent { .. } => Self::Agents,
            Subject::Tag { .. } => Self::Tags,
            Subject::Load { .. } => Self::Load,
        }
    }
}

/// A row's key and its encoded [`Metrics`]. A reader decodes only the metrics that pass its filters.
pub type PackedRow = (RowKey, Blob);

/// Rows and their size in bytes.
type Batch = (Vec<PackedRow>, usize);

/// Encodes a row. Also returns its approximate size in bytes.
pub fn pack(key: RowKey, metrics: &Metrics) -> (PackedRow, usize) {
    let metrics = Blob(codec::encode(metrics)[..].into());
    let bytes = codec::encode(&key).len() + metrics.0.len() + 3;
    ((key, metrics), bytes)
}

/// Collects the report rows that one log entry writes for one tenant.
#[derive(Default)]
pub struct ReportBatches {
    /// The batches of each family and day.
    batches: BTreeMap<(Family, Millis), Vec<Batch>>,
    /// The time of all agents, by interval.
    time: BTreeMap<Millis, Metrics>,
}

impl ReportBatches {
    /// Adds a row that has left the state.
    pub fn add(&mut self, key: &RowKey, metrics: &Metrics) {
        if matches!(key.subject, Subject::Time { .. }) {
            self.time.entry(key.quarter_ms).or_default().add(metrics);
        }
        self.push(Family::of(&key.subject), key.clone(), metrics);
    }

    fn push(&mut self, family: Family, key: RowKey, metrics: &Metrics) {
        let day_ms = key.quarter_ms - key.quarter_ms % DAY_MS;
        let batches = self.batches.entry((family, day_ms)).or_default();
        let (row, bytes) = pack(key, metrics);
        match batches.last_mut() {
            Some((rows, size)) if *size < BATCH_BYTES => {
                rows.push(row);
                *size += bytes;
            }
            _ => batches.push((vec![row], bytes)),
        }
    }

    /// Returns the keys and values to write to [`super::tables::REPORTS`] for log entry `index`.
    pub fn finish(mut self, tenant: TenantId, index: u64) -> Vec<(Vec<u8>, Bytes)> {
        for (quarter_ms, metrics) in std::mem::take(&mut self.time) {
            let subject = Subject::Time { agent: ALL_AGENTS };
            self.push(Family::Queues, RowKey { quarter_ms, subject }, &metrics);
        }
        let mut stored = Vec::new();
        for ((family, day_ms), batches) in self.batches {
            for (place, (rows, _)) in (0..).zip(batches) {
                stored.push((report_key(tenant, family as u8, day_ms, index, place), plain(&rows)));
            }
        }
        stored
    }
}
