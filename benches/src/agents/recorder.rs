//! Keeps a generator's time, and attributes its latencies, bytes and errors to the measurement windows.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use local_cluster::ledger::Faults;
use routing::ids::{ConversationId, Seq};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::plan::{Period, Role, Window};
use crate::run::record::{Count, Measure, PackedRecord, Record};

/// Bytes of TCP payload, which include TLS, as the client sees them.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Traffic {
    pub socket: Transfer,
    pub http: Transfer,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Transfer {
    pub received: u64,
    pub sent: u64,
}

impl Transfer {
    pub(super) fn add(&mut self, other: Self) {
        self.received += other.received;
        self.sent += other.sent;
    }

    pub(super) fn total(self) -> u64 {
        self.received + self.sent
    }
}

/// What the clients did during one window.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Tally {
    pub bytes: BTreeMap<Role, Traffic>,
    /// The payload bytes that agents received, by frame type. Those of `watch_update` are also divided by topic.
    #[serde(default)]
    pub frame_bytes: BTreeMap<String, u64>,
    /// The HTTP requests by route, including retries.
    pub requests: BTreeMap<Role, BTreeMap<String, u64>>,
    /// The errors by code, including those that a retry overcame.
    pub errors: BTreeMap<String, u64>,
    /// The number of operations that were timed.
    pub operations: u64,
    /// The number of operations that were refused or never answered.
    pub failures: u64,
}

impl Tally {
    pub(super) fn add(&mut self, other: &Self) {
        let add = |ours: &mut BTreeMap<String, u64>, theirs: &BTreeMap<String, u64>| {
            for (name, count) in theirs {
                *ours.entry(name.clone()).or_default() += count;
            }
        };
        for (role, traffic) in &other.bytes {
            let ours = self.bytes.entry(*role).or_default();
            ours.socket.add(traffic.socket);
            ours.http.add(traffic.http);
        }
        for (role, routes) in &other.requests {
            add(self.requests.entry(*role).or_default(), routes);
        }
        add(&mut self.frame_bytes, &other.frame_bytes);
        add(&mut self.errors, &other.errors);
        self.operations += other.operations;
        self.failures += other.failures;
    }
}

/// A generator's measurements, with one element per window.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Outcome {
    pub windows: Vec<(PackedRecord, Tally)>,
    pub faults: Faults,
    /// The messages that `faults` counts as lost.
    pub missing: Vec<MissingMessage>,
}

/// An acknowledged message that has not reached both sides.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct MissingMessage {
    pub customer: String,
    pub conversation: ConversationId,
    pub seq: Seq,
    pub text: String,
}

/// An operation in progress. Unless it is finished or canceled, it counts as unanswered at the end of the run.
#[derive(Debug)]
#[must_use]
pub(super) struct Timer(u64);

/// The measurements of one generator. An operation belongs to the window in which it was intended to start.
pub(super) struct Recorder {
    windows: Vec<Window>,
    /// The start of the warm-up, or `None` during the setup.
    start: Cell<Option<Instant>>,
    measured: RefCell<Vec<(Record, Tally)>>,
    running: RefCell<HashMap<u64, (Measure, Instant)>>,
    timers: Cell<u64>,
    faults: RefCell<Faults>,
    missing: RefCell<Vec<MissingMessage>>,
}

impl Recorder {
    pub(super) fn new(windows: Vec<Window>) -> Self {
        let empty = |window: &Window| (Record::in_part(0, window.length.as_micros() as u64), Tally::default());
        Self {
            measured: RefCell::new(windows.iter().map(empty).collect()),
            windows,
            start: Cell::default(),
            running: RefCell::default(),
            timers: Cell::default(),
            faults: RefCell::default(),
            missing: RefCell::default(),
        }
    }

    pub(super) fn start_at(&self, start: Instant) {
        self.start.set(Some(start));
    }

    /// Returns the window of `period` and the time at which it begins, if the run has started and has such a window.
    pub(super) fn window(&self, period: Period) -> Option<(Instant, Window)> {
        let window = self.windows.iter().find(|window| window.period == period)?;
        Some((self.start.get()? + window.from, *window))
    }

    /// Returns the end of the last window, if the run has started.
    pub(super) fn end(&self) -> Option<Instant> {
        Some(self.start.get()? + self.windows.last()?.until())
    }

    /// Waits until an action is due. Never returns if that is after the end of the run.
    pub(super) async fn until(&self, due: Instant) {
        match self.end().is_some_and(|end| due >= end) {
            true => std::future::pending().await,
            false => tokio::time::sleep_until(due).await,
        }
    }

    /// Waits until `delay` after the end of the run. Never returns if the run has not started.
    pub(super) async fn after_end(&self, delay: Duration) {
        match self.end() {
            Some(end) => tokio::time::sleep_until(end + delay).await,
            None => std::future::pending().await,
        }
    }

    /// Calls `record` with the measurements of the window that contains `at`, and the microseconds since it began.
    fn within(&self, at: Instant, record: impl FnOnce(&mut Record, &mut Tally, u64)) {
        let Some(elapsed) = self.start.get().and_then(|start| at.checked_duration_since(start)) else {
            return;
        };
        let contains = |window: &Window| (window.from..window.until()).contains(&elapsed);
        if let Some(index) = self.windows.iter().position(contains) {
            let (latencies, tally) = &mut self.measured.borrow_mut()[index];
            let at_us = (elapsed - self.windows[index].from).as_micros() as u64;
            record(latencies, tally, at_us);
        }
    }

    /// Records the time from `intended` until now.
    pub(super) fn took(&self, measure: Measure, intended: Instant) {
        let took_us = intended.elapsed().as_micros() as u64;
        self.within(intended, |record, _, at_us| {
            record.took(measure, at_us, at_us + took_us)
        });
    }

    pub(super) fn begin(&self, measure: Measure, intended: Instant) -> Timer {
        let id = self.timers.replace(self.timers.get() + 1);
        self.running.borrow_mut().insert(id, (measure, intended));
        self.within(intended, |_, tally, _| tally.operations += 1);
        Timer(id)
    }

    /// Ends an operation, and records its latency if it `succeeded`.
    pub(super) fn end_timer(&self, timer: Timer, succeeded: bool) {
        let running = self.running.borrow_mut().remove(&timer.0);
        if let Some((measure, intended)) = running.filter(|_| succeeded) {
            self.took(measure, intended);
        }
    }

    pub(super) fn finish(&self, timer: Timer) {
        self.end_timer(timer, true);
    }

    pub(super) fn cancel(&self, timer: Timer) {
        self.end_timer(timer, false);
    }

    /// Returns whether no operation is in progress.
    pub(super) fn is_idle(&self) -> bool {
        self.running.borrow().is_empty()
    }

    pub(super) fn count(&self, count: Count) {
        self.within(Instant::now(), |record, _, at_us| record.count(count, at_us));
    }

    pub(super) fn transferred(&self, role: Role, part: fn(&mut Traffic) -> &mut Transfer, bytes: Transfer) {
        self.within(Instant::now(), |_, tally, _| {
            part(tally.bytes.entry(role).or_default()).add(bytes);
        });
    }

    /// Counts a frame if an agent received it.
    pub(super) fn received(&self, role: Role, kind: &str, frame: &str) {
        if role != Role::Agent {
            return;
        }
        self.within(Instant::now(), |_, tally, _| match tally.frame_bytes.get_mut(kind) {
            Some(bytes) => *bytes += frame.len() as u64,
            None => drop(tally.frame_bytes.insert(kind.to_owned(), frame.len() as u64)),
        });
    }

    pub(super) fn requested(&self, role: Role, route: &str) {
        self.within(Instant::now(), |_, tally, _| {
            *tally
                .requests
                .entry(role)
                .or_default()
                .entry(route.to_owned())
                .or_default() += 1;
        });
    }

    /// Counts an error after which the client tries again.
    pub(super) fn error(&self, code: &str) {
        self.within(Instant::now(), |_, tally, _| {
            *tally.errors.entry(code.to_owned()).or_default() += 1;
        });
    }

    /// Counts an operation that has failed for good. Outside the windows, it counts in the previous or the first one:
    /// a page that failed to open would otherwise make the run cheaper without anyone noticing.
    pub(super) fn failure(&self, code: &str) {
        self.failure_at(Instant::now(), code);
    }

    fn failure_at(&self, at: Instant, code: &str) {
        let has_begun = |window: &Window| self.start.get().is_some_and(|start| start + window.from <= at);
        let index = self.windows.iter().rposition(has_begun).unwrap_or(0);
        let (_, tally) = &mut self.measured.borrow_mut()[index];
        *tally.errors.entry(code.to_owned()).or_default() += 1;
        tally.failures += 1;
    }

    pub(super) fn add_faults(&self, faults: &Faults) {
        self.faults.borrow_mut().add(faults);
    }

    pub(super) fn add_missing(&self, messages: Vec<MissingMessage>) {
        self.missing.borrow_mut().extend(messages);
    }

    /// Ends the measurement. An unanswered operation counts with the time that it has taken so far, so that leaving it
    /// out cannot improve a percentile.
    pub(super) fn close(&self) -> Outcome {
        for (measure, intended) in self.running.take().into_values() {
            self.took(measure, intended);
            self.failure_at(intended, &format!("unanswered ({measure:?})"));
        }
        let empty = || (Record::in_part(0, 1), Tally::default());
        let mut measured = self.measured.borrow_mut();
        let windows = measured.iter_mut().map(|window| std::mem::replace(window, empty()));
        Outcome {
            windows: windows.map(|(record, tally)| (record.pack(), tally)).collect(),
            faults: self.faults.take(),
            missing: self.missing.take(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agents::plan::windows;

    #[test]
    fn operations_count_from_their_intended_time_in_its_window() {
        // The windows are 1 to 3 s and 8 to 10 s, and it is now 20 s.
        let recorder = Recorder::new(windows([Period::Steady, Period::Surge].into_iter(), 1_000, 2_000));
        recorder.failure("during the setup");
        let start = Instant::now() - Duration::from_secs(20);
        recorder.start_at(start);
        let begin = |at_s| recorder.begin(Measure::List, start + Duration::from_secs(at_s));
        for at_s in [0, 2, 4] {
            recorder.finish(begin(at_s));
        }
        recorder.cancel(begin(1));
        assert!(recorder.is_idle());
        let _unanswered = begin(9);

        let outcome = recorder.close();
        let [(steady, first), (surge, second)] = &outcome.windows[..] else {
            panic!("expected two windows");
        };
        let [steady, surge] = [steady, surge].map(|record| record.whole(Measure::List).unwrap());
        assert_eq!((steady.count, surge.count), (1, 1));
        assert!(steady.max_ms >= 18_000.0 && surge.max_ms >= 11_000.0);
        assert_eq!(Vec::from_iter(first.errors.keys()), ["during the setup"]);
        assert_eq!(Vec::from_iter(second.errors.keys()), ["unanswered (List)"]);
    }
}
