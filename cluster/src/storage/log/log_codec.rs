//! The encoding of positions, entries and votes in `raft-log` records.
//!
//! `raft-log` checksums whole records, and truncates a file that ends in the middle of one. A flipped bit in a length
//! or a record type could look like such a file, and the acknowledged records after it would be silently discarded. To
//! prevent this, every position, entry and vote starts with a marker and a checksummed header. The checksum is verified
//! before any length is trusted.

use std::cmp::Ordering;
use std::io::{self, Read, Write};

use bytes::Bytes;
use raft_log::codeq::{Decode, Encode};

use super::FlushDone;
use crate::storage::LogPosition;

const POSITION_MARK: u8 = b'P';
const ENTRY_MARK: u8 = b'E';
/// The marker at the start of an encoded vote. It is long enough to make a vote at least as large as an encoded log
/// position. [`read_header`] relies on this to detect a corrupted record type.
pub(super) const VOTE_MARK: [u8; 8] = *b"kaiwa-vo";

/// Reads and verifies a fixed-size header whose last four bytes are a CRC-32 of the rest.
///
/// A header is never longer than the shortest record of another type. A corrupted type therefore causes a checksum
/// error instead of an unexpected end of file.
fn read_header<const N: usize>(mut from: impl Read, mark: &[u8], what: &str) -> io::Result<[u8; N]> {
    let mut header = [0; N];
    from.read_exact(&mut header)?;
    let stored = u32::from_be_bytes(array(&header[N - 4..]));
    if !header.starts_with(mark) || stored != crc32fast::hash(&header[..N - 4]) {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            format!("damaged {what} in the Raft log"),
        ));
    }
    Ok(header)
}

fn write_header<const N: usize>(mut to: impl Write, parts: &[&[u8]]) -> io::Result<usize> {
    let mut header = [0; N];
    let mut at = 0;
    for part in parts {
        header[at..at + part.len()].copy_from_slice(part);
        at += part.len();
    }
    debug_assert_eq!(at, N - 4);
    let checksum = crc32fast::hash(&header[..at]);
    header[at..].copy_from_slice(&checksum.to_be_bytes());
    to.write_all(&header)?;
    Ok(N)
}

fn array<const N: usize>(bytes: &[u8]) -> [u8; N] {
    let mut array = [0; N];
    array.copy_from_slice(bytes);
    array
}

fn read_bytes(mut from: impl Read, length: u32) -> io::Result<Bytes> {
    let mut bytes = vec![0; length as usize];
    from.read_exact(&mut bytes)?;
    Ok(bytes.into())
}

fn length_u32(bytes: &Bytes) -> io::Result<u32> {
    u32::try_from(bytes.len()).map_err(|_| io::Error::new(io::ErrorKind::InvalidInput, "log record exceeds 4 GiB"))
}

/// A log position, encoded in 29 bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct WalPosition(pub LogPosition);

impl Encode for WalPosition {
    fn encode<W: Write>(&self, to: W) -> io::Result<usize> {
        let LogPosition { term, leader, index } = self.0;
        let parts: [&[u8]; 4] = [
            &[POSITION_MARK],
            &term.to_be_bytes(),
            &leader.to_be_bytes(),
            &index.to_be_bytes(),
        ];
        write_header::<29>(to, &parts)
    }
}

impl Decode for WalPosition {
    fn decode<R: Read>(from: R) -> io::Result<Self> {
        let header = read_header::<29>(from, &[POSITION_MARK], "position")?;
        let number = |at: usize| u64::from_be_bytes(array(&header[at..at + 8]));
        Ok(Self(LogPosition {
            term: number(1),
            leader: number(9),
            index: number(17),
        }))
    }
}

/// The payload of a log entry.
#[derive(Clone, Debug)]
pub(super) struct WalEntry(pub Bytes);

impl Encode for WalEntry {
    fn encode<W: Write>(&self, mut to: W) -> io::Result<usize> {
        let written = write_header::<9>(&mut to, &[&[ENTRY_MARK], &length_u32(&self.0)?.to_be_bytes()])?;
        to.write_all(&self.0)?;
        Ok(written + self.0.len())
    }
}

impl Decode for WalEntry {
    fn decode<R: Read>(mut from: R) -> io::Result<Self> {
        let header = read_header::<9>(&mut from, &[ENTRY_MARK], "entry length")?;
        Ok(Self(read_bytes(from, u32::from_be_bytes(array(&header[1..5])))?))
    }
}

/// A Raft vote as stored in the log. Every flush ends with one of these records, which also numbers the flush for crash
/// recovery (see `log/torn.rs`).
///
/// `raft-log` requires votes to be ordered. The vote's bytes are opaque here, so each record carries an increasing
/// number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct WalVote {
    /// A counter of saved votes in the high bits, and a counter of log flushes in the low [`FLUSH_BITS`] bits.
    number: u64,
    pub bytes: Bytes,
}

/// The width in bits of the flush counter in a vote record. It is enough for a thousand flushes per second for 34
/// years.
const FLUSH_BITS: u32 = 40;

impl WalVote {
    /// Creates a vote record that compares greater than the previous record, `before`, and keeps its flush counter.
    pub(super) fn after(before: Option<&Self>, bytes: Bytes) -> Self {
        let (votes, flush) = before.map_or((0, 0), |vote| (vote.number >> FLUSH_BITS, vote.flush()));
        let number = (votes + 1) << FLUSH_BITS | flush;
        Self { number, bytes }
    }

    /// Returns the same vote with the flush counter incremented.
    pub(super) fn next_flush(&self) -> Self {
        Self {
            number: self.number + 1,
            bytes: self.bytes.clone(),
        }
    }

    /// Returns the number of the log flush that this record belongs to.
    pub(super) fn flush(&self) -> u64 {
        self.number & ((1 << FLUSH_BITS) - 1)
    }
}

impl PartialOrd for WalVote {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(
            self.number
                .cmp(&other.number)
                .then_with(|| self.bytes.cmp(&other.bytes)),
        )
    }
}

impl Encode for WalVote {
    fn encode<W: Write>(&self, mut to: W) -> io::Result<usize> {
        let parts: [&[u8]; 3] = [
            &VOTE_MARK,
            &self.number.to_be_bytes(),
            &length_u32(&self.bytes)?.to_be_bytes(),
        ];
        let written = write_header::<24>(&mut to, &parts)?;
        to.write_all(&self.bytes)?;
        Ok(written + self.bytes.len())
    }
}

impl Decode for WalVote {
    fn decode<R: Read>(mut from: R) -> io::Result<Self> {
        let header = read_header::<24>(&mut from, &VOTE_MARK, "vote")?;
        let number = u64::from_be_bytes(array(&header[8..16]));
        Ok(Self {
            number,
            bytes: read_bytes(from, u32::from_be_bytes(array(&header[16..20])))?,
        })
    }
}

/// The `raft-log` type configuration for a shard's log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct WalTypes;

impl raft_log::Types for WalTypes {
    type LogId = WalPosition;
    type LogPayload = WalEntry;
    type Vote = WalVote;
    type Callback = FlushDone;
    type UserData = ();

    fn log_index(position: &WalPosition) -> u64 {
        position.0.index
    }

    fn payload_size(entry: &WalEntry) -> u64 {
        entry.0.len() as u64
    }
}
