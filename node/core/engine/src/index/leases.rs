//! Keeps the checkpoints that this node has offered, for as long as they are read.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use runtime::error::EngineError;
use search::{Checkpoint, SearchError};

/// How long a checkpoint stays readable after its last use. A backup uploads a whole file between two reads.
const LEASE_TIME: Duration = Duration::from_secs(600);
/// The number of checkpoints that are kept. A new one replaces the one that has been unused for longest.
const LEASES_MAX: usize = 16;

/// The offered checkpoints, each with the time of its last use.
#[derive(Default)]
pub(crate) struct Leases(Mutex<BTreeMap<u32, (Arc<Checkpoint>, Instant)>>);

impl Leases {
    /// Returns the number of the new lease.
    pub(super) fn add(&self, checkpoint: Checkpoint) -> u32 {
        let mut all = self.0.lock();
        let oldest = all.iter().min_by_key(|(_, (_, used))| *used).map(|(lease, _)| *lease);
        if let Some(oldest) = oldest.filter(|_| all.len() >= LEASES_MAX) {
            all.remove(&oldest);
        }
        // A counter would repeat after a restart.
        let lease: u32 = rand::random();
        all.insert(lease, (Arc::new(checkpoint), Instant::now()));
        lease
    }

    fn renew(&self, lease: u32) -> Option<Arc<Checkpoint>> {
        let mut all = self.0.lock();
        let (checkpoint, used) = all.get_mut(&lease)?;
        *used = Instant::now();
        Some(Arc::clone(checkpoint))
    }

    /// Returns the chunk at `offset` of the file at position `file` in a checkpoint's manifest.
    pub(crate) async fn read(&self, lease: u32, file: u32, offset: u64) -> Result<Vec<u8>, EngineError> {
        let checkpoint = self.renew(lease).ok_or(EngineError::SearchUnavailable)?;
        checkpoint.read(file as usize, offset).await.map_err(unavailable)
    }

    /// Releases the checkpoints that are no longer read, and with them the files that were deleted since.
    pub(crate) fn expire(&self) {
        self.0.lock().retain(|_, (_, used)| used.elapsed() < LEASE_TIME);
    }
}

pub(super) fn unavailable(error: SearchError) -> EngineError {
    tracing::warn!(%error, "failed to provide a checkpoint of the search index");
    EngineError::SearchUnavailable
}
