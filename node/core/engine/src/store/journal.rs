//! Collects what happens to a tenant while it is copied to another shard.
//!
//! A journal exists only in the memory of the coordinator's replica. If it is lost, the move rolls back.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use routing::ids::{Millis, TenantId};
use serde::{Deserialize, Serialize};

/// The size at which a journal is given up, because the target does not keep up with the tenant.
const JOURNAL_MAX_BYTES: usize = 128 << 20;

/// An item of the stream from the source of a move to its target.
#[derive(Debug, Serialize, Deserialize)]
pub enum Record {
    /// A snapshot of the tenant. It comes first.
    State(Bytes),
    /// The table, key and value of a row. A deleted row has no value.
    Row(u8, Bytes, Option<Bytes>),
    /// A command that the source accepted after the snapshot.
    Command {
        /// The index of its entry in the source's log.
        index: u64,
        /// The source's time, in Unix milliseconds.
        at_ms: Millis,
        /// The source's log version.
        version: u16,
        /// The command as it is in the log, and so encrypted if it is confidential.
        command: Bytes,
        /// The encoded receipt, which the target must reproduce.
        receipt: Bytes,
    },
    /// The source has frozen the tenant. It comes last.
    Frozen {
        /// The index of the freeze in the source's log.
        index: u64,
        /// The source's time, in Unix milliseconds.
        at_ms: Millis,
        /// The source's log version.
        version: u16,
        /// The number of the tenant's last event, which the target must have reached.
        feed_end: u64,
    },
}

impl Record {
    /// Returns the approximate size in bytes.
    pub(crate) fn bytes(&self) -> usize {
        32 + match self {
            Self::State(bytes) | Self::Command { command: bytes, .. } => bytes.len(),
            Self::Row(_, key, value) => key.len() + value.as_ref().map_or(0, Bytes::len),
            Self::Frozen { .. } => 0,
        }
    }
}

/// The records of one move that have not been sent yet. Recording ends when it is dropped.
pub(crate) struct Journal {
    pub epoch: u64,
    pending: Mutex<Pending>,
}

#[derive(Default)]
struct Pending {
    records: VecDeque<Record>,
    bytes: usize,
    failure: Option<&'static str>,
}

impl Journal {
    pub(super) fn push(&self, record: Record) {
        let mut pending = self.pending.lock();
        if pending.bytes > JOURNAL_MAX_BYTES {
            drop(pending);
            self.fail("the tenant changes faster than it can be copied");
        } else if pending.failure.is_none() {
            pending.bytes += record.bytes();
            pending.records.push_back(record);
        }
    }

    pub(super) fn fail(&self, reason: &'static str) {
        *self.pending.lock() = Pending {
            failure: Some(reason),
            ..Pending::default()
        };
    }

    /// Returns the size of the pending records, or the reason why some are missing.
    pub(crate) fn bytes(&self) -> anyhow::Result<usize> {
        let pending = self.pending.lock();
        pending
            .failure
            .map_or(Ok(pending.bytes), |reason| Err(anyhow::anyhow!(reason)))
    }

    /// Removes about `max_bytes` of the oldest records.
    pub(crate) fn take(&self, max_bytes: usize) -> Vec<Record> {
        let (mut pending, mut taken) = (self.pending.lock(), Vec::new());
        let rest = pending.bytes.saturating_sub(max_bytes);
        while pending.bytes > rest
            && let Some(record) = pending.records.pop_front()
        {
            pending.bytes -= record.bytes();
            taken.push(record);
        }
        taken
    }
}

/// The open journals of one replica. Clones share them.
#[derive(Clone, Default)]
pub struct Journals(Arc<Mutex<BTreeMap<TenantId, Weak<Journal>>>>);

impl Journals {
    /// Starts recording. Call this while holding the state's lock, so that the journal continues exactly that state.
    pub(crate) fn open(&self, tenant: TenantId, epoch: u64) -> Arc<Journal> {
        let journal = Arc::new(Journal {
            epoch,
            pending: Mutex::default(),
        });
        let replaced = self.0.lock().insert(tenant, Arc::downgrade(&journal));
        if let Some(replaced) = replaced.as_ref().and_then(Weak::upgrade) {
            replaced.fail("another move of the tenant has started");
        }
        journal
    }

    pub(super) fn all(&self) -> BTreeMap<TenantId, Arc<Journal>> {
        let mut open = BTreeMap::new();
        self.0.lock().retain(|tenant, journal| {
            open.extend(journal.upgrade().map(|journal| (*tenant, journal)));
            journal.strong_count() > 0
        });
        open
    }
}
