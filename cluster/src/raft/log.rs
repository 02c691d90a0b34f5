//! Implements openraft's log storage traits on top of a [`LogEngine`].

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage};
use openraft::{LogState, OptionalSend};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::entry::CommandBatch;
use super::failure::FailureSlot;
use super::{CommittedLeaderId, Entry, LogId, Payload, TypeConfig, Vote};
use crate::codec;
use crate::known_bugs::is_injected;
use crate::limits::{FRAME_MAX_BYTES, READ_MAX_BYTES};
use crate::storage::flush_times::FlushTimes;
use crate::storage::{LogEngine, LogPosition, OnFlushed};

/// The schema version of the entry payloads and votes stored in the log engine.
const SCHEMA: u16 = 1;
/// The number by which the encoding identifies [`Payload::Normal`].
const BATCH_VARIANT: u32 = 1;
/// The number of entries to read from the log engine at a time when filling an append request.
const READ_STEP: u64 = 16;

/// The highest term in which this replica has voted or accepted a leader, including a vote that is still being saved.
/// Clones share the same value.
#[derive(Clone, Default)]
pub(crate) struct Promised(Arc<AtomicU64>);

impl Promised {
    /// Returns the highest term in which this replica has voted or accepted a leader.
    ///
    /// The value is updated before a vote is saved, and peers get a response only after it is saved. It is therefore
    /// never lower than a term that this replica has reported to a peer.
    pub(crate) fn term(&self) -> u64 {
        self.0.load(Ordering::SeqCst)
    }

    fn raise(&self, term: u64) {
        self.0.fetch_max(term, Ordering::SeqCst);
    }
}

#[derive(Clone)]
pub(crate) struct LogStore {
    engine: Arc<dyn LogEngine>,
    /// A cached copy of the saved vote, whose term and candidate are durable. openraft reads it before every log read
    /// for replication.
    vote: Arc<Mutex<Option<Vote>>>,
    promised: Promised,
    failure: FailureSlot,
    times: FlushTimes,
    /// The index after the last entry that this clone has read for a follower.
    read_until: u64,
    /// See [`Stores::in_use`](super::machine::Stores::in_use). It must be dropped after `engine`, whose drop unlocks the log.
    _in_use: Arc<()>,
}

impl LogStore {
    pub(crate) fn new(
        engine: Arc<dyn LogEngine>,
        failure: FailureSlot,
        times: FlushTimes,
        in_use: Arc<()>,
    ) -> io::Result<Self> {
        let vote = match engine.state()?.vote {
            Some(bytes) => Some(decode_vote(&bytes)?),
            None => None,
        };
        let promised = Promised::default();
        promised.raise(vote.map_or(0, |vote| vote.leader_id.term));
        Ok(Self {
            engine,
            vote: Arc::new(Mutex::new(vote)),
            promised,
            failure,
            times,
            read_until: 0,
            _in_use: in_use,
        })
    }

    pub(crate) fn promised(&self) -> Promised {
        self.promised.clone()
    }

    fn read(&self, from: u64, until: u64) -> io::Result<Vec<Entry>> {
        if from >= until {
            return Ok(Vec::new());
        }
        let found = self.engine.read(from, until);
        let entries = found.and_then(|found| found.into_iter().map(decode_entry).collect());
        self.failure.note(entries)
    }
}

pub(super) fn position(id: LogId) -> LogPosition {
    LogPosition {
        term: id.leader_id.term,
        leader: 0,
        index: id.index,
    }
}

pub(crate) fn log_id(position: LogPosition) -> LogId {
    LogId {
        leader_id: CommittedLeaderId::new(position.term),
        index: position.index,
    }
}

/// Encodes a vote in its on-disk format.
pub(crate) fn vote_bytes(vote: &Vote) -> Bytes {
    codec::encode(&(SCHEMA, vote))
}

/// Decodes a stored vote and returns its term.
pub(crate) fn term_of_vote(bytes: &[u8]) -> io::Result<u64> {
    Ok(decode_vote(bytes)?.leader_id.term)
}

/// Encodes the payload of a log entry in its on-disk format.
pub(crate) fn entry_bytes(payload: &Payload) -> Bytes {
    codec::encode(&(SCHEMA, payload))
}

fn decode_vote(bytes: &[u8]) -> io::Result<Vote> {
    match codec::decode::<(u16, Vote)>(bytes, 1024) {
        Ok((SCHEMA, vote)) => Ok(vote),
        Ok((schema, _)) => Err(unreadable(format!("vote with unknown schema version {schema}"))),
        Err(error) => Err(unreadable(format!("vote: {error}"))),
    }
}

pub(crate) fn decode_entry((position, bytes): (LogPosition, Bytes)) -> io::Result<Entry> {
    // A batch, which nearly every entry is, shares the stored bytes instead of copying them.
    if let Ok((SCHEMA, BATCH_VARIANT, batch)) = codec::decode_borrowed::<(u16, u32, &[u8])>(&bytes) {
        return Ok(Entry {
            log_id: log_id(position),
            payload: Payload::Normal(CommandBatch::from(bytes.slice_ref(batch))),
        });
    }
    match codec::decode::<(u16, Payload)>(&bytes, FRAME_MAX_BYTES) {
        Ok((SCHEMA, payload)) => Ok(Entry {
            log_id: log_id(position),
            payload,
        }),
        Ok((schema, _)) => Err(unreadable(format!(
            "entry {} with unknown schema version {schema}",
            position.index
        ))),
        Err(error) => Err(unreadable(format!("entry {}: {error}", position.index))),
    }
}

/// Returns the timestamp of the first entry among `indexes` that has one, in Unix milliseconds.
pub(crate) fn timestamp_of(log: &dyn LogEngine, indexes: impl Iterator<Item = u64>) -> io::Result<Option<u64>> {
    for index in indexes {
        if let Some(stored) = log.read(index, index + 1)?.pop()
            && let Payload::Normal(batch) = decode_entry(stored)?.payload
        {
            return Ok(batch.decode().map(|(at_ms, _)| at_ms));
        }
    }
    Ok(None)
}

fn stopped() -> io::Error {
    io::Error::other("the Raft log's storage engine has stopped")
}

fn unreadable(what: String) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("cannot decode the Raft log's {what}"),
    )
}

/// Returns a flush callback for log operations that openraft does not wait for. The callback records any error, which
/// stops the replica.
fn unawaited(what: &'static str, failure: FailureSlot) -> OnFlushed {
    Box::new(move |result| {
        if let Err(error) = failure.note(result) {
            tracing::error!(%error, what, "log engine failed");
        }
    })
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, io::Error> {
        let from = match range.start_bound() {
            Bound::Included(&from) => from,
            Bound::Excluded(&before) => before + 1,
            Bound::Unbounded => 0,
        };
        let until = match range.end_bound() {
            Bound::Included(&last) => last + 1,
            Bound::Excluded(&until) => until,
            Bound::Unbounded => u64::MAX,
        };
        self.read(from, until)
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(*self.vote.lock())
    }

    /// Reads the entries in `start..end`, stopping at about [`READ_MAX_BYTES`] so that an append always fits in a
    /// frame.
    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, io::Error> {
        // A read that does not continue the previous one is a probe, for which the follower needs no more than one entry.
        let end = if start == self.read_until {
            end
        } else {
            end.min(start + 1)
        };
        let mut entries = Vec::new();
        let mut bytes = 0;
        let mut from = start;
        while from < end && bytes < READ_MAX_BYTES {
            let until = end.min(from + READ_STEP);
            for found in self.failure.note(self.engine.read(from, until))? {
                bytes += found.1.len();
                entries.push(self.failure.note(decode_entry(found))?);
                if bytes >= READ_MAX_BYTES {
                    break;
                }
            }
            from = until;
        }
        self.read_until = start + entries.len() as u64;
        Ok(entries)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let state = self.failure.note(self.engine.state())?;
        Ok(LogState {
            last_purged_log_id: state.purged.map(log_id),
            last_log_id: state.last.map(log_id),
        })
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        self.promised.raise(vote.leader_id.term);
        if is_injected("cluster::vote_not_durable") {
            *self.vote.lock() = Some(*vote);
            return Ok(());
        }
        let bytes = vote_bytes(vote);
        // After an election, the leader and its voters save the same vote again as committed. That promises nothing new,
        // and the log makes it durable before any entry of the term, so replication need not wait for it.
        let before = *self.vote.lock();
        if before.is_some_and(|before| !before.committed && before.leader_id == vote.leader_id) {
            let flushed = self.times.measured(unawaited("vote", self.failure.clone()));
            self.failure.note(self.engine.save_vote(bytes, flushed))?;
            *self.vote.lock() = Some(*vote);
            return Ok(());
        }
        let (done, flushed) = oneshot::channel();
        let saved = self.engine.save_vote(
            bytes,
            self.times.measured(Box::new(move |result| {
                let _ = done.send(result);
            })),
        );
        self.failure.note(saved)?;
        let flushed = flushed.await.unwrap_or_else(|_| Err(stopped()));
        self.failure.note(flushed)?;
        *self.vote.lock() = Some(*vote);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        self.failure.note(self.engine.save_committed(committed.map(position)))
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        let state = self.failure.note(self.engine.state())?;
        // The commit index can be ahead of the locally flushed log, so cap it at the last local entry.
        Ok(state.committed.min(state.last).map(log_id))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries = entries
            .into_iter()
            .map(|entry| (position(entry.log_id), entry_bytes(&entry.payload)))
            .collect();
        let failure = self.failure.clone();
        let flushed: OnFlushed = Box::new(move |result| callback.io_completed(failure.note(result)));
        self.failure
            .note(self.engine.append(entries, self.times.measured(flushed)))
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> Result<(), io::Error> {
        let flushed = unawaited("truncate", self.failure.clone());
        self.failure
            .note(self.engine.truncate_after(last_log_id.map(position), flushed))
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), io::Error> {
        let flushed = unawaited("purge", self.failure.clone());
        self.failure.note(self.engine.purge(position(log_id), flushed))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::net::SocketAddr;

    use futures::FutureExt;

    use super::*;
    use crate::raft::all_voters;
    use crate::state_machine::ShardId;
    use crate::storage::simulated::{DiskBehavior, SimulatedDisk};
    use crate::transport::{NodeId, PeerAddress};

    const POSITION: LogPosition = LogPosition {
        term: 3,
        leader: 0,
        index: 7,
    };

    fn batch() -> Payload {
        let commands = [Bytes::from_static(b"command")];
        Payload::Normal(CommandBatch::new(1, 9, commands.iter()))
    }

    #[test]
    fn every_kind_of_payload_round_trips() {
        let address: PeerAddress = SocketAddr::from(([127, 0, 0, 1], 1)).into();
        let members = all_voters(&BTreeMap::from([(NodeId(1), address)])).unwrap();
        for payload in [Payload::Blank, batch(), Payload::Membership(members)] {
            let entry = decode_entry((POSITION, entry_bytes(&payload))).unwrap();
            assert_eq!(entry.log_id, log_id(POSITION));
            assert_eq!(entry.payload, payload);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_outcome_of_a_durable_vote_is_saved_without_waiting() {
        let votes = [
            (Vote::new_committed(2, 1), false),
            (Vote::new_committed(2, 3), true),
            (Vote::new_committed(3, 1), true),
            (Vote::new(3, 1), true),
        ];
        for (vote, must_wait) in votes {
            let disk = SimulatedDisk::new(1, DiskBehavior::default());
            let engine = Arc::new(disk.open_log(ShardId(1)).unwrap());
            let (failure, times) = (FailureSlot::default(), FlushTimes::default());
            let mut store = LogStore::new(engine.clone(), failure, times, Arc::default()).unwrap();
            store.save_vote(&Vote::new(2, 1)).await.unwrap();
            assert_eq!(store.save_vote(&vote).now_or_never().is_none(), must_wait, "{vote:?}");
            assert_eq!(engine.state().unwrap().vote, Some(vote_bytes(&vote)));
        }
    }

    #[test]
    fn decoded_batch_shares_the_stored_bytes() {
        let stored = entry_bytes(&batch());
        let Payload::Normal(decoded) = decode_entry((POSITION, stored.clone())).unwrap().payload else {
            panic!("the entry is not a batch");
        };
        let (_, commands) = decoded.decode().unwrap();
        assert!(stored.as_ptr_range().contains(&commands[0].as_ptr()));
    }
}
