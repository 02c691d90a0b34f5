//! The rules that make file system calls fail or stall, and the records of injected faults and syncs.

use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rustix::io::Errno;

/// The maximum length of the fault history and of the sync history. The oldest records are dropped first.
const RECORDS_MAX: usize = 100_000;

/// A predicate that selects the paths that a fault affects.
///
/// Paths are relative to the mount point, for example `shards/1/log/wal/r-000_000.wal`. The mount point itself is the
/// empty path.
pub type PathMatch = Arc<dyn Fn(&Path) -> bool + Send + Sync>;

/// Returns a predicate that matches every path.
pub fn any_path() -> PathMatch {
    Arc::new(|_| true)
}

/// Returns a predicate that matches the path `place` and everything below it.
pub fn under(place: impl Into<PathBuf>) -> PathMatch {
    let place = place.into();
    Arc::new(move |path| path.starts_with(&place))
}

/// An error or delay to inject into file system calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// `fsync` and `fdatasync` of files and directories fail with `EIO`, and the unsynced data is discarded.
    SyncFails,
    /// Writes, and the creation of files and directories, fail with `ENOSPC`.
    NoSpace,
    /// Writes fail with `EIO`.
    WriteFails,
    /// Reads fail with `EIO`.
    ReadFails,
    /// `fsync` and `fdatasync` are delayed by the given duration.
    SlowSync(Duration),
    /// Reads are delayed by the given duration.
    SlowRead(Duration),
}

impl Fault {
    fn strikes(self, call: Call) -> bool {
        match self {
            Self::SyncFails | Self::SlowSync(_) => call == Call::Sync,
            Self::NoSpace => matches!(call, Call::Write | Call::Make),
            Self::WriteFails => call == Call::Write,
            Self::ReadFails | Self::SlowRead(_) => call == Call::Read,
        }
    }
}

/// The number of matching calls that a fault affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Times {
    /// The fault affects only the given number of calls.
    First(u64),
    /// The fault affects every matching call until it is disarmed.
    Always,
}

/// The ID of a fault, returned by [`Faults::arm`]. It remains valid after the fault is disarmed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ArmedFault(usize);

/// A record of one fault injected into one file system call.
#[derive(Clone, Debug)]
pub struct Firing {
    /// When the fault was injected, as the time elapsed since the file system was mounted.
    pub at: Duration,
    /// The ID of the armed fault that fired.
    pub armed: ArmedFault,
    /// The error or delay that was injected.
    pub fault: Fault,
    /// The affected path, relative to the mount point.
    pub path: PathBuf,
}

/// A record of one completed sync of a file or directory.
#[derive(Clone, Debug)]
pub struct SyncRecord {
    /// The synced path, relative to the mount point.
    pub path: PathBuf,
    /// When the sync started, as the time elapsed since the file system was mounted.
    pub at: Duration,
    /// The duration of the sync, including any injected delay.
    pub took: Duration,
    /// The number of bytes that the sync wrote to the backing file. It is 0 if no data was buffered or the sync failed.
    pub bytes: u64,
    /// Whether the call was `fdatasync` rather than `fsync`.
    pub is_data_only: bool,
    /// The result of the sync. The error is usually `EIO`.
    pub result: Result<(), Errno>,
}

/// A category of file system call, used to decide which faults apply to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Call {
    Sync,
    Write,
    Make,
    Read,
}

/// The delay and error to inject into one call.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Injection {
    pub delay: Duration,
    pub error: Option<Errno>,
}

/// A handle for arming and inspecting the faults of one mount. Clones share their state.
#[derive(Clone)]
pub struct Faults {
    inner: Arc<Inner>,
}

struct Inner {
    since: Instant,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    rules: Vec<Rule>,
    firings: VecDeque<Firing>,
    syncs: VecDeque<SyncRecord>,
}

struct Rule {
    fault: Fault,
    paths: PathMatch,
    left: u64,
    fired: u64,
}

impl Faults {
    pub(super) fn new() -> Self {
        Self {
            inner: Arc::new(Inner {
                since: Instant::now(),
                state: Mutex::default(),
            }),
        }
    }

    /// Activates a fault for subsequent calls on the paths that match `paths`, and returns its ID.
    ///
    /// If several faults match a call, their delays add up. The call fails with the error of the earliest activated
    /// fault that has one.
    pub fn arm(&self, fault: Fault, times: Times, paths: PathMatch) -> ArmedFault {
        let left = match times {
            Times::First(count) => count,
            Times::Always => u64::MAX,
        };
        let mut state = self.lock();
        state.rules.push(Rule {
            fault,
            paths,
            left,
            fired: 0,
        });
        ArmedFault(state.rules.len() - 1)
    }

    /// Disarms one fault. Calls that it has already affected still fail or complete late.
    pub fn disarm(&self, armed: ArmedFault) {
        if let Some(rule) = self.lock().rules.get_mut(armed.0) {
            rule.left = 0;
        }
    }

    /// Disarms every fault of this mount.
    pub fn disarm_all(&self) {
        self.lock().rules.iter_mut().for_each(|rule| rule.left = 0);
    }

    /// Returns the number of calls that the fault has affected.
    pub fn fired(&self, armed: ArmedFault) -> u64 {
        self.lock().rules.get(armed.0).map_or(0, |rule| rule.fired)
    }

    /// Returns the records of the last 100,000 injected faults, oldest first.
    pub fn firings(&self) -> Vec<Firing> {
        self.lock().firings.iter().cloned().collect()
    }

    /// Returns the records of the last 100,000 completed syncs, oldest first.
    pub fn syncs(&self) -> Vec<SyncRecord> {
        self.lock().syncs.iter().cloned().collect()
    }

    /// Returns every sync that was attempted after an earlier sync of the same path had failed.
    ///
    /// Such a retry indicates a bug: even if it succeeds, it does not recover the lost data. The process must restart
    /// instead.
    pub fn syncs_after_failure(&self) -> Vec<SyncRecord> {
        let mut failed = BTreeSet::new();
        let mut again = Vec::new();
        for sync in self.syncs() {
            if failed.contains(&sync.path) {
                again.push(sync);
            } else if sync.result.is_err() {
                failed.insert(sync.path);
            }
        }
        again
    }

    /// Returns the time elapsed since the file system was mounted. Fault and sync records use the same clock.
    pub fn now(&self) -> Duration {
        self.inner.since.elapsed()
    }

    /// Returns the delay and error to inject into a call, and records that the matching faults have fired.
    pub(super) fn judge(&self, call: Call, path: &Path) -> Injection {
        let at = self.now();
        let mut verdict = Injection::default();
        let mut state = self.lock();
        let State { rules, firings, .. } = &mut *state;
        for (number, rule) in rules.iter_mut().enumerate() {
            if rule.left == 0 || !rule.fault.strikes(call) || !(rule.paths)(path) {
                continue;
            }
            match rule.fault {
                Fault::SlowSync(delay) | Fault::SlowRead(delay) => verdict.delay += delay,
                _ if verdict.error.is_some() => continue,
                Fault::NoSpace => verdict.error = Some(Errno::NOSPC),
                Fault::SyncFails | Fault::WriteFails | Fault::ReadFails => verdict.error = Some(Errno::IO),
            }
            rule.left = rule.left.saturating_sub(u64::from(rule.left != u64::MAX));
            rule.fired += 1;
            let (armed, fault, path) = (ArmedFault(number), rule.fault, path.to_owned());
            keep(firings, Firing { at, armed, fault, path });
        }
        verdict
    }

    pub(super) fn record_sync(&self, record: SyncRecord) {
        keep(&mut self.lock().syncs, record);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.inner.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Faults {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.lock();
        let rules = state.rules.iter().map(|rule| (rule.fault, rule.left, rule.fired));
        to.debug_list().entries(rules).finish()
    }
}

fn keep<T>(records: &mut VecDeque<T>, record: T) {
    if records.len() >= RECORDS_MAX {
        records.pop_front();
    }
    records.push_back(record);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_fires_the_configured_number_of_times() {
        let faults = Faults::new();
        let log = Path::new("shards/1/log/wal/r-0.wal");
        let twice = faults.arm(Fault::SyncFails, Times::First(2), under("shards/1/log"));
        let slow = faults.arm(Fault::SlowSync(Duration::from_secs(1)), Times::Always, any_path());
        assert_eq!(faults.judge(Call::Sync, Path::new("shards/10/log")).error, None);
        assert_eq!(faults.judge(Call::Write, log).error, None);
        for expected in [Some(Errno::IO), Some(Errno::IO), None] {
            let verdict = faults.judge(Call::Sync, log);
            assert_eq!((verdict.error, verdict.delay), (expected, Duration::from_secs(1)));
        }
        assert_eq!((faults.fired(twice), faults.fired(slow)), (2, 4));
        assert_eq!(faults.firings().len(), 6);
        faults.disarm_all();
        assert_eq!(faults.judge(Call::Sync, log).delay, Duration::ZERO);
        assert_eq!(faults.fired(slow), 4);
    }
}
