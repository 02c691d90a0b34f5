//! The wire protocol between the coordinator and its generators.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::{Buf, BytesMut};
use local_cluster::ledger::{DeliveryLedger, Faults};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::run::environment::build;
use crate::run::fixture::Tenant;
use crate::run::record::{Packed, PackedRecord};
use crate::run::world::RunCounters;
use crate::run::world::event_log::EventLog;

/// The version of the coordinator protocol. Increment it whenever a frame changes.
pub(super) const PROTOCOL: u32 = 1;
/// The size of a frame's big-endian length prefix, in bytes.
const HEAD: usize = size_of::<u32>();
/// The maximum size of a frame's JSON body, in bytes.
const FRAME_MAX_BYTES: usize = 256 << 20;
/// The timeout for connecting, and for each handshake or clock synchronization step.
pub(super) const GREETING_WITHIN: Duration = Duration::from_secs(10);
/// How long a peer may be silent before the run fails. Both sides send a frame about once per second.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(20);
/// The maximum number of conversations whose message delivery records are sent in one frame.
pub(super) const ACCOUNTS_AT_ONCE: usize = 2_000;

/// The first frame from a generator, which identifies it to the coordinator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Hello {
    pub protocol: u32,
    /// The version and build profile of the generator's binary.
    pub version: String,
    pub name: String,
    /// The kernel's boot ID, used to detect processes on the same machine.
    pub machine: String,
    pub cores: usize,
    /// The hash of the generator's local scenario, or `None` if it will use the coordinator's.
    pub scenario: Option<String>,
}

/// The coordinator's description of a run, sent to each generator. The field `generator` is the recipient's index, and
/// `of` is the total number of generators.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Welcome {
    pub generator: usize,
    pub of: usize,
    pub scenario: String,
    pub text: String,
    pub hash: String,
    pub warm_up_ms: u64,
    pub length_ms: u64,
    pub seed: u64,
    pub scale: f64,
    pub nonce: u32,
    pub urls: Vec<String>,
    pub tenants: Vec<Tenant>,
}

/// A generator's progress report, with the statistics of its last interval and its resource usage.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Tick {
    /// The number of reporting intervals completed so far. If it has not changed since the previous report, this report
    /// is only a heartbeat.
    pub ticks: u64,
    pub at_s: f64,
    pub interval_s: f64,
    /// The numbers of arrivals, assignments, sent messages and acknowledged messages in the interval.
    pub counts: [u64; 4],
    pub waiting: u64,
    pub busy: u64,
    pub present: u64,
    pub totals: [u64; 4],
    pub faults: Faults,
    pub refused: u64,
    pub packed: Packed,
    pub cpu: f64,
    pub mib: f64,
    pub machine_cpu: f64,
}

/// The final results of one generator.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Outcome {
    pub agents: usize,
    pub record: PackedRecord,
    pub tally: RunCounters,
    pub event_log: EventLog,
    pub cut_us: Option<u64>,
}

/// The estimated offset between a generator's clock and the coordinator's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ClockOffset {
    /// The value to add to the generator's clock to get the coordinator's time, in microseconds.
    pub offset_us: i64,
    /// The shortest round-trip time of a ping to the coordinator, in microseconds. The error in `offset_us` is at most
    /// half of this.
    pub round_trip_us: u64,
}

/// A frame sent from a generator to the coordinator.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum FromGenerator {
    Hello(Hello),
    Ping,
    Clock(ClockOffset),
    Ready,
    Tick(Box<Tick>),
    Settled,
    Accounts {
        rows: Vec<(u32, DeliveryLedger)>,
        last: bool,
    },
    Outcome(Box<Outcome>),
    Failed {
        why: String,
    },
}

/// A frame sent from the coordinator to a generator.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum ToGenerator {
    Refused {
        why: String,
    },
    Welcome(Box<Welcome>),
    /// The reply to a ping, with its receive and send times on the coordinator's clock.
    Pong {
        received_us: u64,
        sent_us: u64,
    },
    Begin {
        at_us: u64,
    },
    /// A request to stop generating load at `at_us`, in microseconds since the start of the run.
    Stop {
        at_us: u64,
    },
    Account,
    End,
    Alive,
}

/// Writes `frame` as length-prefixed JSON and flushes the stream.
///
/// # Errors
///
/// Returns an error if the frame cannot be serialized, exceeds [`FRAME_MAX_BYTES`] or cannot be written.
pub(super) async fn write<T: Serialize>(to: &mut (impl AsyncWrite + Unpin), frame: &T) -> Result<()> {
    // Use a single write. With Nagle's algorithm, the body would wait for the prefix to be acknowledged.
    let mut bytes = vec![0; HEAD];
    serde_json::to_writer(&mut bytes, frame)?;
    let length = bytes.len() - HEAD;
    ensure!(
        length <= FRAME_MAX_BYTES,
        "a frame of {length} bytes exceeds the limit of {FRAME_MAX_BYTES} bytes"
    );
    bytes[..HEAD].copy_from_slice(&(length as u32).to_be_bytes());
    to.write_all(&bytes).await?;
    to.flush().await?;
    Ok(())
}

/// A reader of length-prefixed JSON frames. Reads are cancel safe, because partial frames stay buffered.
#[derive(Debug)]
pub(super) struct Frames<R> {
    from: R,
    bytes: BytesMut,
}

impl<R: AsyncRead + Unpin> Frames<R> {
    /// Creates a frame reader over the byte stream `from`.
    pub(super) fn new(from: R) -> Self {
        Self {
            from,
            bytes: BytesMut::new(),
        }
    }

    /// Reads the next frame. Returns `None` if the peer closed the connection between frames.
    ///
    /// # Errors
    ///
    /// Returns an error if reading fails, or if the frame is too large, truncated or cannot be decoded.
    pub(super) async fn next<T: DeserializeOwned>(&mut self) -> Result<Option<T>> {
        loop {
            if let Some((head, rest)) = self.bytes.split_first_chunk::<HEAD>() {
                let length = u32::from_be_bytes(*head) as usize;
                ensure!(
                    length <= FRAME_MAX_BYTES,
                    "a frame of {length} bytes exceeds the limit of {FRAME_MAX_BYTES} bytes; the peer may not be kaiwa-bench"
                );
                if let Some(bytes) = rest.get(..length) {
                    let frame =
                        serde_json::from_slice(bytes).context("failed to decode a frame from the kaiwa-bench peer")?;
                    self.bytes.advance(HEAD + length);
                    return Ok(Some(frame));
                }
            }
            if self.from.read_buf(&mut self.bytes).await? == 0 {
                ensure!(self.bytes.is_empty(), "the connection closed in the middle of a frame");
                return Ok(None);
            }
        }
    }
}

/// Returns the kernel's boot ID, which identifies this machine until it reboots. Empty if it cannot be read.
pub(super) fn machine() -> String {
    let text = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    text.trim().to_owned()
}

/// Returns the reason to reject a generator, or `None` if it may join.
///
/// `hash` is the coordinator's scenario hash, `taken` lists the names of connected generators, and `wanted` is the
/// number of generators in the run.
pub(super) fn refusal(hello: &Hello, hash: &str, taken: &[String], wanted: usize) -> Option<String> {
    if hello.protocol != PROTOCOL {
        return Some(format!(
            "the load generator uses protocol version {}, but the coordinator uses version {PROTOCOL}; use the same kaiwa-bench build for both",
            hello.protocol
        ));
    }
    if hello.version != build() {
        return Some(format!(
            "the load generator is kaiwa-bench {}, but the coordinator is {}; use the same build for both",
            hello.version,
            build()
        ));
    }
    if let Some(theirs) = hello.scenario.as_ref().filter(|theirs| *theirs != hash) {
        return Some(format!(
            "the load generator's scenario differs from the coordinator's (hash {theirs}, expected {hash})"
        ));
    }
    if taken.len() >= wanted {
        return Some(format!("all {wanted} generators are already connected"));
    }
    let name = &hello.name;
    taken
        .contains(name)
        .then(|| format!("a load generator named {name} is already connected; choose a different --name"))
}
