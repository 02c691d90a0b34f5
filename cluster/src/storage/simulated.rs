//! An in-memory disk for deterministic simulation. Only flushed data is guaranteed to survive a simulated crash.
//!
//! The disk can be slow, full or damaged, and its flushes can fail. Checksums are not simulated, but damage is reported
//! on open, as the real engines do.
//!
//! It uses no threads and no real clock. An fsync is a Tokio sleep with a seeded duration, so with paused time a run
//! depends only on its seed.

mod disk_log;
mod disk_rows;
mod hooked_rows;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

use self::disk_log::LogFile;
pub use self::disk_log::SimulatedLog;
use self::disk_rows::RowFile;
pub use self::disk_rows::SimulatedRows;
pub use self::hooked_rows::{HookedRows, RowAccess};
use super::StorageError;
use crate::state_machine::ShardId;

/// The latency and fault settings of a simulated disk.
#[derive(Clone, Debug)]
pub struct DiskBehavior {
    /// The minimum duration of an fsync, in microseconds.
    pub fsync_min_us: u64,
    /// The maximum duration of an fsync, in microseconds.
    pub fsync_max_us: u64,
    /// Whether writes are acknowledged before they are flushed. Tests inject this fault to prove that the simulation
    /// detects it.
    pub acknowledge_before_flush: bool,
}

impl Default for DiskBehavior {
    fn default() -> Self {
        Self {
            fsync_min_us: 100,
            fsync_max_us: 2_000,
            acknowledge_before_flush: false,
        }
    }
}

/// The simulated disk of one node. Clones share the same disk.
#[derive(Clone)]
pub struct SimulatedDisk {
    disk: Arc<Mutex<Disk>>,
}

struct Disk {
    behavior: DiskBehavior,
    random: SmallRng,
    /// The number of crashes so far. A log or row store that was opened before the latest crash is invalid.
    lives: u64,
    /// Whether flushes fail. After a failed flush, the affected log or row store rejects further writes.
    fail_flushes: bool,
    /// Whether the disk is full.
    full: bool,
    /// The number of log flushes and writes that failed because of an injected fault.
    failures: u64,
    logs: BTreeMap<ShardId, LogFile>,
    rows: RowFile,
}

impl Disk {
    fn fsync_time(&mut self) -> Duration {
        let DiskBehavior {
            fsync_min_us,
            fsync_max_us,
            ..
        } = self.behavior;
        Duration::from_micros(self.random.random_range(fsync_min_us..=fsync_max_us.max(fsync_min_us)))
    }
}

impl SimulatedDisk {
    /// Creates an empty disk whose random behavior is determined by `seed`.
    pub fn new(seed: u64, behavior: DiskBehavior) -> Self {
        let disk = Disk {
            behavior,
            random: SmallRng::seed_from_u64(seed),
            lives: 0,
            fail_flushes: false,
            full: false,
            failures: 0,
            logs: BTreeMap::new(),
            rows: RowFile::default(),
        };
        Self {
            disk: Arc::new(Mutex::new(disk)),
        }
    }

    /// Opens a shard's log on this disk. Its flushes run on the current Tokio runtime.
    ///
    /// # Errors
    ///
    /// Returns [`StorageError::DamagedLog`] if [`Self::damage_log`] was called for the shard.
    pub fn open_log(&self, shard: ShardId) -> Result<SimulatedLog, StorageError> {
        SimulatedLog::open(self.disk.clone(), shard)
    }

    /// Opens the row store on this disk. Call [`Self::quarantine_damaged_rows`] first if it may be damaged.
    pub fn open_rows(&self) -> SimulatedRows {
        SimulatedRows::open(self.disk.clone())
    }

    /// Simulates a power failure that loses all unflushed data. Logs and row stores that were opened earlier return
    /// errors and never run their pending callbacks.
    pub fn crash(&self) {
        self.crash_keeping(|_, _| 0);
    }

    /// Simulates a power failure like [`Self::crash`], except that a random prefix of the unflushed records survives.
    /// An append may be partially kept.
    pub fn crash_torn(&self) {
        self.crash_keeping(|random, waiting| random.random_range(0..=waiting));
    }

    fn crash_keeping(&self, kept: impl Fn(&mut SmallRng, usize) -> usize) {
        let mut disk = self.disk.lock();
        let Disk {
            random,
            logs,
            rows,
            lives,
            ..
        } = &mut *disk;
        *lives += 1;
        for log in logs.values_mut() {
            log.crash(|waiting| kept(random, waiting));
        }
        rows.crash(|waiting| kept(random, waiting));
    }

    /// Sets whether flushes fail. After a failed flush, a log rejects writes until the next simulated crash.
    pub fn fail_flushes(&self, fail: bool) {
        self.disk.lock().fail_flushes = fail;
    }

    /// Sets whether the disk is full. After running out of space, a log rejects writes until the next simulated crash.
    pub fn fill(&self, full: bool) {
        self.disk.lock().full = full;
    }

    /// Returns whether the disk is simulating a lack of space.
    pub fn is_full(&self) -> bool {
        self.disk.lock().full
    }

    /// Returns the number of log flushes and writes that have failed because of an injected fault.
    pub fn failures(&self) -> u64 {
        self.disk.lock().failures
    }

    /// Marks a shard's log as damaged, so that it can no longer be opened.
    pub fn damage_log(&self, shard: ShardId) {
        self.disk.lock().logs.entry(shard).or_default().damage();
    }

    /// Replaces a shard's log with an empty one. It must not be open.
    pub fn empty_log(&self, shard: ShardId) {
        self.disk.lock().logs.insert(shard, LogFile::default());
    }

    /// Marks the row store as damaged.
    pub fn damage_rows(&self) {
        self.disk.lock().rows.damage();
    }

    /// Empties the row store if it is damaged, and returns whether it was.
    pub fn quarantine_damaged_rows(&self) -> bool {
        self.disk.lock().rows.quarantine_if_damaged()
    }

    /// Replaces the disk's latency and fault settings.
    pub fn set_behavior(&self, behavior: DiskBehavior) {
        self.disk.lock().behavior = behavior;
    }
}

#[cfg(test)]
mod tests;
