//! A test-only log format that lets one binary play both builds of a rolling upgrade.
//!
//! In the next format every command begins with a marker byte, so the current build cannot decode it. A process selects a
//! build with the environment variable `FAILPOINTS`:
//!
//! | `FAILPOINTS` | The process behaves like |
//! |---|---|
//! | `format::next_build=return` | the next release, which reads `VERSION + 1` and uses the next format once that version is enabled |
//! | `format::unversioned_change=return` | a faulty release, which uses the next format without a new version |
//!
//! In a build without [failpoints](cluster::failpoints), both switches are compiled out and this module changes nothing.

use std::io::{self, Read};
use std::sync::Arc;

use bytes::Bytes;
use cluster::codec::CodecError;
use cluster::state_machine::{Applied, Batch, SnapshotWriter, StateMachine, Validator};
use cluster::version::Versions;
use routing::command::VERSION;

/// The byte that prefixes commands in the simulated future log format. It is not a valid log codec schema or
/// `MetadataCommand` tag, so the current build cannot decode them.
const MARKER: u8 = 250;

/// Returns the log format version that activates the simulated future format, or `None` unless a test has enabled the
/// simulation.
fn since() -> Option<u16> {
    cluster::fail_point!("format::next_build", |_| Some(VERSION + 1));
    cluster::fail_point!("format::unversioned_change", |_| Some(VERSION));
    None
}

/// Returns the versions of the replicated log's format that this process can read. The newest is [`VERSION`], or one
/// more if a test makes the process simulate the next release.
pub fn supported_versions() -> Versions {
    Versions::up_to(since().unwrap_or(VERSION))
}

/// Converts a command to the simulated future log format that upgrade tests use. Returns it unchanged unless that
/// format is active.
///
/// The closure `on` must return the format version that the cluster has enabled.
pub fn encode(command: Bytes, on: impl FnOnce() -> u16) -> Bytes {
    match since() {
        Some(since) if on() >= since => [&[MARKER], &command[..]].concat().into(),
        _ => command,
    }
}

/// Wraps a state machine so that it can decode the simulated future log format that upgrade tests use. Outside those
/// tests, returns `inner` unchanged.
pub fn wrap(inner: Box<dyn StateMachine>) -> Box<dyn StateMachine> {
    match since() {
        Some(since) => Box::new(NextFormat { inner, since }),
        None => inner,
    }
}

struct NextFormat {
    inner: Box<dyn StateMachine>,
    since: u16,
}

impl StateMachine for NextFormat {
    fn apply(&mut self, batch: Batch<'_>) -> Result<Applied, CodecError> {
        let unmarked = |command: &Bytes| command.slice(usize::from(command.starts_with(&[MARKER]))..);
        let commands: Vec<Bytes> = batch.commands.iter().map(unmarked).collect();
        self.inner.apply(Batch {
            version: batch.version.min(VERSION),
            commands: &commands,
            ..batch
        })
    }

    fn validator(&self) -> Validator {
        let (inner, since) = (self.inner.validator(), self.since);
        Arc::new(move |command| match command {
            [MARKER, unmarked @ ..] => inner(unmarked).map(|_| since),
            _ => inner(command),
        })
    }

    fn digest(&self) -> u64 {
        self.inner.digest()
    }

    fn snapshot(&mut self) -> SnapshotWriter {
        self.inner.snapshot()
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        self.inner.restore(from)
    }

    fn restored_at(&mut self, index: u64) {
        self.inner.restored_at(index);
    }

    fn log_was_cut(&mut self) {
        self.inner.log_was_cut();
    }
}
