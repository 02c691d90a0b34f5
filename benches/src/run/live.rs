//! State shared between a running simulation and its progress display.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

use local_cluster::ledger::Faults;

use super::record::{MEASURES, Measure, Packed, Summary};

/// The latency metrics that the live display shows.
pub(crate) const SHOWN: [Measure; 7] = [
    Measure::MessageAck,
    Measure::MessageDelivery,
    Measure::StartAck,
    Measure::StartOffer,
    Measure::OfferAssigned,
    Measure::Lag,
    Measure::Runtime,
];
/// The number of past intervals stored for the live display's charts.
const HISTORY: usize = 600;
const NOT_REQUESTED: u64 = u64::MAX;

/// Shared flags for stopping a run early or aborting it.
#[derive(Debug)]
pub(crate) struct Control {
    stop_at_us: AtomicU64,
    aborted: AtomicBool,
}

impl Default for Control {
    fn default() -> Self {
        Self {
            stop_at_us: AtomicU64::new(NOT_REQUESTED),
            aborted: AtomicBool::new(false),
        }
    }
}

impl Control {
    /// Requests that no new load be generated after `at_us`, in microseconds since the start of the run. Pass 0 to stop
    /// now. The run still waits for outstanding responses and produces a report.
    pub(crate) fn stop_at(&self, at_us: u64) {
        self.stop_at_us.fetch_min(at_us, Ordering::Relaxed);
    }

    /// Returns the earliest requested stop time in microseconds since the start of the run, or `None` if no stop was
    /// requested.
    pub(crate) fn stops_at(&self) -> Option<u64> {
        Some(self.stop_at_us.load(Ordering::Relaxed)).filter(|at_us| *at_us != NOT_REQUESTED)
    }

    /// Aborts the run immediately, without a report.
    pub(crate) fn abort(&self) {
        self.aborted.store(true, Ordering::Relaxed);
    }

    /// Returns whether the run has been aborted.
    pub(crate) fn aborted(&self) -> bool {
        self.aborted.load(Ordering::Relaxed)
    }
}

/// The live statistics of one generator in a distributed run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Generator {
    pub name: String,
    /// Whether the generator runs on the coordinator's machine.
    pub here: bool,
    /// The generator's CPU usage in the last second, in cores.
    pub cpu: f64,
    /// The generator's resident memory, in MiB.
    pub mib: f64,
    /// How late the load generator performed its scheduled actions in the last reporting interval.
    pub lag: Option<Summary>,
}

/// The live statistics of a run: the last complete interval and the running totals.
#[derive(Clone, Debug, Default)]
pub(crate) struct Live {
    pub started: Option<Instant>,
    pub scenario: String,
    pub at_s: f64,
    /// The start of the measurement period, in seconds since the start of the run.
    pub from_s: f64,
    /// The planned end of the measurement period, in seconds since the start of the run.
    pub until_s: f64,
    /// When the run stopped generating load and began waiting for outstanding responses. `None` until then.
    pub settling: Option<Instant>,
    /// The maximum time to wait for outstanding responses, in seconds.
    pub settle_s: f64,
    /// The length of a reporting interval, in seconds.
    pub interval_s: f64,
    pub arrivals: u64,
    pub assigned: u64,
    pub messages: u64,
    pub acknowledged: u64,
    /// Latency summaries for the last interval, indexed by [`Measure`].
    pub last: [Option<Summary>; MEASURES.len()],
    /// Latency summaries for the measurement period so far, indexed by [`Measure`]. They are updated only while the
    /// full-screen dashboard is active.
    pub so_far: [Option<Summary>; MEASURES.len()],
    /// Whether the full-screen dashboard is active.
    pub watched: bool,
    pub waiting: u64,
    /// The number of waiting conversations according to the nodes' metrics, if available.
    pub queue_depth: Option<f64>,
    pub busy: u64,
    /// The total number of conversations that all agents can handle at once.
    pub places: u64,
    /// The number of customers who have arrived and not yet left.
    pub present: u64,
    /// The running totals of arrivals, customers answered within the service level threshold, abandonments and
    /// messages.
    pub totals: [u64; 4],
    pub faults: Faults,
    pub refused: u64,
    pub ticks: u64,
    /// The counts of customer arrivals, assignments, sent messages and acknowledged messages for each recent reporting
    /// interval, oldest first.
    pub history: VecDeque<[u64; 4]>,
    /// The CPU usage in cores and the memory in MiB of each process. The nodes come first, and this process comes last.
    pub processes: Vec<(f64, f64)>,
    /// Statistics for each generator. Empty unless the run is distributed.
    pub generators: Vec<Generator>,
    /// The last interval's serialized histograms, for the coordinator. Empty unless this process is a generator in a
    /// distributed run.
    pub packed: Packed,
}

impl Live {
    /// Returns the summary of `measure` for the last interval, or `None` if it had no samples.
    pub(crate) fn last(&self, measure: Measure) -> Option<Summary> {
        self.last[measure as usize]
    }

    /// Marks the current interval as complete and appends its counts to the history.
    pub(crate) fn ticked(&mut self) {
        self.ticks += 1;
        let counts = [self.arrivals, self.assigned, self.messages, self.acknowledged];
        self.history.push_back(counts);
        if self.history.len() > HISTORY {
            self.history.pop_front();
        }
    }
}
