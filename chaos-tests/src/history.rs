//! The history of client operations that [`crate::linearizability`] checks.
//!
//! Each operation has an input, an outcome, and the times of its call and return. A history is stored as JSON Lines in
//! call order, so the history of a failed run can be inspected, reduced by hand and checked again.
//!
//! An operation has one of three outcomes:
//!
//! - *Done*: it took effect between its call and its return.
//! - *Refused*: it had no effect.
//! - *Unknown*: no response arrived. It may take effect at any time after the call, or never.
//!
//! Operations that are still in flight are recorded as unknown, so a history is also valid in the middle of a run.

use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

mod request;

pub use request::{AssignedConversation, By, Input, Name, ObservedEntry, Output, Phase, Presence};

/// The outcome of a client operation, as the client observed it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome<O> {
    /// The operation succeeded with this response.
    Done(O),
    /// The operation was rejected with this error code and had no effect.
    Refused(String),
    /// No response arrived. The operation may take effect at any time after the call, or never.
    Unknown,
}

/// A client request with its timing and outcome, as recorded for the linearizability check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation<I = Input, O = Output> {
    /// The name of the client that made the request.
    pub client: Name,
    /// The time at which the request was sent, relative to the start of the run.
    #[serde(rename = "call_ns", with = "nanoseconds")]
    pub call: Duration,
    /// The time at which the response arrived or the client gave up, relative to the start of the run. `None` while the
    /// request is in flight. Ignored if the outcome is unknown.
    #[serde(rename = "return_ns", with = "maybe_nanoseconds", default)]
    pub returned: Option<Duration>,
    /// The request that the client sent.
    pub input: I,
    /// Whether the request succeeded, was rejected or got no response.
    pub outcome: Outcome<O>,
}

impl<I, O> Operation<I, O> {
    /// Returns the time by which the operation must have taken effect, which is when it returned. Returns `None` if its
    /// outcome or return time is unknown.
    pub fn ends(&self) -> Option<Duration> {
        match self.outcome {
            Outcome::Unknown => None,
            // Without a return time, the operation may have taken effect at any time after the call.
            _ => self.returned,
        }
    }
}

/// The client operations of a run, ordered by call time.
pub type History = Vec<Operation>;

/// A thread-safe recorder of client operations. Clones are cheap and share the same history.
#[derive(Clone, Debug)]
pub struct Recorder {
    start: Instant,
    operations: Arc<Mutex<History>>,
}

impl Default for Recorder {
    fn default() -> Self {
        Self::since(Instant::now())
    }
}

impl Recorder {
    /// Creates an empty recorder that measures times from now.
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates an empty recorder that measures times from `start`, so that several recorders can share a time base.
    pub fn since(start: Instant) -> Self {
        Self {
            start,
            operations: Arc::default(),
        }
    }

    /// Returns the time that has elapsed since the start of the run.
    pub fn now(&self) -> Duration {
        self.start.elapsed()
    }

    /// Records that `client` is sending a request now, and returns a handle for recording the outcome. Dropping the
    /// handle leaves the outcome unknown.
    pub fn call(&self, client: impl Into<Name>, input: Input) -> Pending {
        let (client, call) = (client.into(), self.now());
        let mut operations = self.lock();
        operations.push(Operation {
            client,
            call,
            returned: None,
            input,
            outcome: Outcome::Unknown,
        });
        Pending {
            recorder: self.clone(),
            index: operations.len() - 1,
        }
    }

    /// Records a completed operation. Use this when the input depends on the response, such as the ID of a new
    /// conversation.
    pub fn record(&self, operation: Operation) {
        self.lock().push(operation);
    }

    /// Returns the number of recorded operations, including those still in flight.
    pub fn len(&self) -> usize {
        self.lock().len()
    }

    /// Returns whether no operation has been recorded.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns a copy of the operations recorded so far, ordered by call time.
    pub fn history(&self) -> History {
        let mut history = self.lock().clone();
        history.sort_by_key(|operation| operation.call);
        history
    }

    fn lock(&self) -> MutexGuard<'_, History> {
        // A panic cannot leave a partially written operation, so poisoning is ignored.
        self.operations.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn settle(&self, index: usize, outcome: Outcome<Output>) {
        let returned = Some(self.now());
        if let Some(operation) = self.lock().get_mut(index) {
            (operation.returned, operation.outcome) = (returned, outcome);
        }
    }
}

/// A handle for recording the outcome of an operation that is in flight.
#[derive(Debug)]
#[must_use = "dropping the handle leaves the operation's outcome unknown"]
pub struct Pending {
    recorder: Recorder,
    index: usize,
}

impl Pending {
    /// Records that the operation succeeded with the response `output`.
    pub fn done(self, output: Output) {
        self.recorder.settle(self.index, Outcome::Done(output));
    }

    /// Records that the operation was rejected and had no effect. For the error code `outcome_unknown`, call
    /// [`Pending::unknown`] instead.
    pub fn refused(self, code: impl Into<String>) {
        self.recorder.settle(self.index, Outcome::Refused(code.into()));
    }

    /// Records that the client gave up without learning whether the operation took effect.
    pub fn unknown(self) {
        self.recorder.settle(self.index, Outcome::Unknown);
    }
}

/// Writes a history to `path` as JSON Lines, with one operation per line.
///
/// # Errors
/// Returns an error if the file cannot be created or written.
pub fn write(history: &[Operation], path: &Path) -> io::Result<()> {
    let mut file = BufWriter::new(File::create(path)?);
    for operation in history {
        serde_json::to_writer(&mut file, operation)?;
        file.write_all(b"\n")?;
    }
    file.flush()
}

/// Reads a history from a JSON Lines file and sorts it by call time. Empty lines are skipped.
///
/// # Errors
/// Returns an error if the file cannot be read, or if a line is not a valid operation. The message gives the line
/// number.
pub fn read(path: &Path) -> io::Result<History> {
    let lines = BufReader::new(File::open(path)?).lines();
    let mut history = History::new();
    for (number, line) in lines.enumerate() {
        let line = line?;
        if line.trim().is_empty() {
            continue;
        }
        let operation = serde_json::from_str(&line).map_err(|error| {
            let why = format!("line {}: {error}", number + 1);
            io::Error::new(io::ErrorKind::InvalidData, why)
        })?;
        history.push(operation);
    }
    history.sort_by_key(|operation| operation.call);
    Ok(history)
}

mod nanoseconds {
    use super::{Deserialize, Duration};
    use serde::{Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(time: &Duration, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_u64(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
        u64::deserialize(from).map(Duration::from_nanos)
    }
}

mod maybe_nanoseconds {
    use super::{Deserialize, Duration};
    use serde::{Deserializer, Serialize, Serializer};

    pub(super) fn serialize<S: Serializer>(time: &Option<Duration>, to: S) -> Result<S::Ok, S::Error> {
        let nanoseconds = time.map(|time| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX));
        nanoseconds.serialize(to)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Duration>, D::Error> {
        Ok(Option::<u64>::deserialize(from)?.map(Duration::from_nanos))
    }
}

#[cfg(test)]
mod tests;
