//! Reads the committed log for archiving, and replays archived entries during a restore.
//!
//! The application stores the entries. With [`Config::log_archive_hold_bytes`], each replica keeps its log until the
//! application reports it as archived, so that any replica can continue after a failover.
//!
//! [`Config::log_archive_hold_bytes`]: crate::config::Config::log_archive_hold_bytes

use std::io::{self, Read};

use bytes::Bytes;
use openraft::EntryPayload;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::codec;
use crate::raft::SnapshotMeta;
use crate::raft::entry::CommandBatch;
use crate::raft::log::{decode_entry, log_id};
use crate::raft::machine::{Head, index_of, is_forced, position_of, read_head};
use crate::shards::Shards;
use crate::state_machine::{Batch, Row, ShardId, StateMachine};
use crate::status::ClusterId;
use crate::storage::{LogEngine, LogPosition, RowStore};
use crate::version::{FIRST, LOG_CUTS, Versions};

/// The number of entries that are read at a time. Appends wait meanwhile.
const READ_STEP: u64 = 16;

/// Identifies one linear history of a cluster's logs. Entries of two timelines can differ at the same index, so their
/// backups and archived logs must never be combined.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Timeline {
    /// The cluster, whose ID changes with a restore or a recovery.
    pub cluster: ClusterId,
    /// The [epoch](crate::sites), which changes with each promotion of a standby site.
    pub epoch: u64,
}

impl std::fmt::Display for Timeline {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{}", self.cluster, self.epoch)
    }
}

impl Timeline {
    /// Parses the displayed form.
    pub fn parse(text: &str) -> Option<Self> {
        let (cluster, epoch) = text.split_once('-')?;
        Some(Self {
            cluster: cluster.parse().ok()?,
            epoch: epoch.parse().ok()?,
        })
    }
}

/// A committed log entry. It is the same on every replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommittedEntry {
    /// The entry's index in the log.
    pub index: u64,
    /// The term of the leader that proposed the entry.
    pub term: u64,
    /// `None` for Raft's own entries. A restored cluster has a new membership, so their content is not needed. The
    /// entry with which a promotion or a recovery has cut the log is [`cut_marker`].
    batch: Option<CommandBatch>,
}

/// Returns a value that is not a valid batch, and has no timestamp.
fn cut_marker() -> CommandBatch {
    CommandBatch::from(Bytes::new())
}

impl CommittedEntry {
    /// Returns the leader's timestamp in Unix milliseconds, or `None` for an entry of Raft itself.
    pub fn at_ms(&self) -> Option<u64> {
        self.batch.as_ref()?.decode().map(|(at_ms, _)| at_ms)
    }

    /// Returns the total size of the entry's commands in bytes.
    pub fn bytes(&self) -> usize {
        let decoded = self.batch.as_ref().and_then(CommandBatch::decode);
        decoded.map_or(0, |(_, commands)| commands.iter().map(|command| command.len()).sum())
    }

    /// Returns a hash of the entry's position and content.
    pub fn digest(&self) -> u64 {
        xxh3_64(&codec::encode(self))
    }
}

impl Shards {
    /// Returns the timeline of this node's data, or `None` if it belongs to no cluster. A promotion can change it, so
    /// compare it before and after reading.
    pub fn timeline(&self) -> Option<Timeline> {
        Some(Timeline {
            cluster: self.cluster_id()?,
            epoch: self.site_status().map_or(0, |status| status.epoch),
        })
    }

    /// Returns consecutive applied entries of about `max_bytes` in total, starting at index `from`. If that entry has
    /// been purged, they start at the oldest one that remains. It blocks.
    ///
    /// # Errors
    ///
    /// Returns an error if this node has no open replica of the shard, or its log cannot be read.
    pub fn read_committed(&self, shard: ShardId, from: u64, max_bytes: usize) -> io::Result<Vec<CommittedEntry>> {
        let closed = || io::Error::other(format!("this node has no open replica of shard {shard}"));
        let replica = self.replica(shard).ok_or_else(closed)?;
        let mark = *replica.mark.borrow();
        let log = replica.log.upgrade().ok_or_else(closed)?;
        // Just after a snapshot is installed, the log can still hold uncommitted entries below the applied index. By
        // Raft's log matching property, it holds none if it has the applied entry itself.
        let applied = log.read(mark.index, mark.index + 1)?;
        if applied.first().is_none_or(|(position, _)| position.term != mark.term) {
            return Ok(Vec::new());
        }
        read_consecutive(&*log, from, (mark.index, mark.version), max_bytes)
    }

    /// Allows the local replica to purge its log up to `index`. A replica forgets this when it is reopened.
    pub fn set_archived(&self, shard: ShardId, index: u64) {
        if let Some(replica) = self.replica(shard) {
            replica.archived.send_modify(|known| *known = index.max(*known));
        }
    }
}

/// Returns the term of the entry before `index`, or `None` if there is none, or a later one has been purged.
fn term_before(log: &dyn LogEngine, index: u64) -> io::Result<Option<u64>> {
    let stored = log.read(index.saturating_sub(1), index)?.pop();
    let known = stored.map(|(position, _)| position).or(log.state()?.purged);
    Ok(known.filter(|known| known.index + 1 == index).map(|known| known.term))
}

/// `last` is the applied index, and `version` the log version that is enabled there.
fn read_consecutive(
    log: &dyn LogEngine,
    from: u64,
    (last, version): (u64, u16),
    max_bytes: usize,
) -> io::Result<Vec<CommittedEntry>> {
    let mut next = from.max(log.state()?.purged.map_or(0, |purged| purged.index + 1));
    let (mut entries, mut bytes) = (Vec::new(), 0);
    while next <= last && bytes < max_bytes {
        let step = log.read(next, (next + READ_STEP).min(last + 1))?;
        // A purge has overtaken this read.
        if step.first().is_none_or(|(position, _)| position.index != next) {
            break;
        }
        for (position, stored) in step {
            bytes += stored.len();
            let batch = match decode_entry((position, stored))?.payload {
                EntryPayload::Normal(batch) => Some(batch),
                EntryPayload::Membership(_) if version >= LOG_CUTS => term_before(log, position.index)?
                    .is_some_and(|previous| is_forced(previous, position.term))
                    .then(cut_marker),
                EntryPayload::Blank | EntryPayload::Membership(_) => None,
            };
            let (index, term) = (position.index, position.term);
            entries.push(CommittedEntry { index, term, batch });
            next = index + 1;
        }
    }
    Ok(entries)
}

/// The archived entries that a restore applies to one shard, after its backup if it has one.
pub struct Replay {
    /// The timeline of the entries.
    pub timeline: Timeline,
    /// An empty state machine for the shard.
    pub machine: Box<dyn StateMachine>,
    /// The entries in ascending order. Those that were already applied are skipped.
    pub entries: Box<dyn Iterator<Item = io::Result<CommittedEntry>>>,
    /// The replay stops before the first entry with a later timestamp, in Unix milliseconds.
    pub until_ms: u64,
    /// The application's own entries, which follow the archived ones.
    pub epilogue: Option<Epilogue>,
}

/// Entries that a restore adds to the end of a [`Replay`]. They must be the same on all nodes.
pub struct Epilogue {
    /// The timestamp of the entries, in Unix milliseconds.
    pub at_ms: u64,
    /// The source of the entries.
    pub next: NextCommands,
}

/// Returns the commands of an [`Epilogue`]'s next entry, or an empty list at the end. The state machine and the given
/// row store have all earlier entries.
pub type NextCommands = Box<dyn FnMut(&dyn RowStore) -> io::Result<Vec<Bytes>>>;

impl Replay {
    /// Loads `snapshot`, applies the entries that follow it, and passes each entry's index and rows to `write`. Returns
    /// the snapshot header of the resulting state. The epilogue runs only if `write` fills a `store`.
    pub(crate) fn run(
        &mut self,
        snapshot: Option<impl Read>,
        reads: Versions,
        store: Option<&dyn RowStore>,
        mut write: impl FnMut(u64, Vec<Row>) -> io::Result<()>,
    ) -> io::Result<Head> {
        let (mut version, mut meta, mut at_ms) = (FIRST, SnapshotMeta::default(), 0);
        if let Some(mut snapshot) = snapshot {
            (version, meta, at_ms) = read_head(&mut snapshot, reads)?;
            self.machine.restore(&mut snapshot)?;
        }
        self.machine.restored_at(index_of(&meta));
        let invalid = |why: String| io::Error::new(io::ErrorKind::InvalidData, why);
        let (mut next, mut was_cut) = (index_of(&meta) + 1, false);
        for entry in &mut self.entries {
            let CommittedEntry { index, term, batch } = entry?;
            if index < next {
                continue;
            }
            if index > next {
                return Err(invalid(format!("the archived log lacks entry {next}")));
            }
            next += 1;
            // The final position is that of a batch, so it does not depend on how far the archive has grown.
            let Some(batch) = batch else { continue };
            if batch == cut_marker() {
                was_cut = true;
                continue;
            }
            let malformed = || invalid(format!("archived log entry {index} is not a valid command batch"));
            let batch_version = batch.version().ok_or_else(malformed)?;
            reads.must_include(batch_version)?;
            let (stamp_ms, commands) = batch.decode().ok_or_else(malformed)?;
            if stamp_ms > self.until_ms {
                break;
            }
            if std::mem::take(&mut was_cut) && version >= LOG_CUTS {
                self.machine.log_was_cut();
            }
            // As in a running replica, neither value goes backward.
            (version, at_ms) = (batch_version.max(version), stamp_ms.max(at_ms));
            let applied = self.machine.apply(Batch {
                index,
                term,
                at_ms,
                version,
                commands: &commands,
            });
            let applied = applied.map_err(|error| invalid(format!("archived log entry {index}: {error}")))?;
            write(index, applied.rows)?;
            meta.last_log_id = Some(log_id(LogPosition { term, leader: 0, index }));
        }
        while let (Some(epilogue), Some(store)) = (&mut self.epilogue, store) {
            let commands = (epilogue.next)(store)?;
            if commands.is_empty() {
                break;
            }
            let (index, term) = (index_of(&meta) + 1, position_of(&meta).term.max(1));
            at_ms = at_ms.max(epilogue.at_ms);
            let applied = self.machine.apply(Batch {
                index,
                term,
                at_ms,
                version,
                commands: &commands,
            });
            write(index, applied.map_err(|error| invalid(error.to_string()))?.rows)?;
            meta.last_log_id = Some(log_id(LogPosition { term, leader: 0, index }));
        }
        Ok((version, meta, at_ms))
    }
}
