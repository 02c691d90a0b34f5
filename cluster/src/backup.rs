//! Online backup of a shard, and offline restore of a data directory.
//!
//! A backup is a stream of chunks, each with a length and a checksum:
//!
//! ```text
//!   header ──► rows written since the previous backup* ──► state* ──► end
//! ```
//!
//! Rows in the key-value store are the bulk of the data, so they are backed up incrementally, starting after a given
//! log index. The shard's in-memory state is small, so every stream includes all of it. A backup is read from a
//! snapshot and does not block writes. It contains every command that was acknowledged before the backup was requested.
//!
//! Each node is restored separately, into an empty directory. It receives the rows of all streams, the state of the
//! last stream and the new cluster's membership. The nodes then start and elect leaders as they would after a restart.
//! A point-in-time restore first [replays](Replay) the archived log on top of the last stream.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use xxhash_rust::xxh3::xxh3_128;

use crate::codec;
use crate::config::Config;
use crate::environment::{Environment, SnapshotFiles, Spool};
use crate::error::StartError;
use crate::identity::{self, Identity};
use crate::limits::{BACKUP_NICE, SNAPSHOT_CHUNK_BYTES};
use crate::log_archive::{Replay, Timeline};
use crate::raft::log::{log_id, vote_bytes};
use crate::raft::machine::{Head, SnapshotFile, index_of, position_of, read_head, write_head};
use crate::raft::{SnapshotMeta, StoredMembership, Vote, all_voters};
use crate::scheduling::yield_to_foreground;
use crate::shards::Shards;
use crate::state_machine::{ShardId, SnapshotWriter};
use crate::status::ClusterId;
use crate::storage::{self, LogPosition, RowPin, RowStore, flushed};
use crate::transport::{NodeId, PeerAddress};
use crate::version::Versions;

const MAGIC: &[u8; 8] = b"kaiwa-bk";
const HEAD: u8 = 1;
const ROWS: u8 = 2;
const STATE: u8 = 3;
const END: u8 = 4;
/// Maximum size of one chunk of a backup stream, in bytes. It is generous because a page of exported rows can exceed
/// [`SNAPSHOT_CHUNK_BYTES`].
const CHUNK_MAX_BYTES: usize = 64 << 20;
/// How long a backup waits for the local replica to apply all acknowledged commands before failing.
const BARRIER: Duration = Duration::from_secs(30);

/// The header of a backup stream, which identifies the shard and the range of log indexes that it covers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupInfo {
    /// The cluster that was backed up, and the branch of its history.
    pub timeline: Timeline,
    /// The shard that was backed up.
    pub shard: ShardId,
    /// The Raft log index at which an incremental backup starts, or 0 for a full backup. Only key-value rows written
    /// after this index are included.
    pub after: u64,
    /// The index of the last log entry whose effects the backup includes.
    pub index: u64,
    /// The time of the backup, in Unix milliseconds.
    pub at_ms: u64,
    /// The timestamp of the last log entry that the backup includes, in Unix milliseconds, or 0 if there is none.
    pub last_entry_ms: u64,
}

/// An error that prevented a shard's backup from starting.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// This node has no open replica of the shard.
    #[error("this node has no open replica of shard {0}: take the backup from another node")]
    NoReplica(ShardId),
    /// The replica could not confirm that it has applied all acknowledged commands.
    #[error(transparent)]
    Read(#[from] crate::error::ReadError),
    /// An up-to-date snapshot of the shard could not be created or opened. Holds the shard and the cause.
    #[error("shard {0}: cannot take a snapshot for the backup: {1}")]
    NoSnapshot(ShardId, String),
}

fn piece(kind: u8, body: &[u8]) -> Bytes {
    let mut piece = Vec::with_capacity(body.len() + 9);
    piece.push(kind);
    piece.extend_from_slice(&(body.len() as u32).to_le_bytes());
    piece.extend_from_slice(body);
    piece.extend_from_slice(&crc32fast::hash(&piece).to_le_bytes());
    piece.into()
}

impl Shards {
    /// Starts a backup of `shard`, and returns its header and a stream of its bytes.
    ///
    /// The backup includes every command that was acknowledged before this call. It contains only the rows written
    /// after log index `after`, so 0 requests a full backup. The stream ends after the first I/O error. Dropping the
    /// receiver cancels the backup.
    ///
    /// # Errors
    ///
    /// Returns an error if this node has no open replica of the shard, the replica cannot catch up with the leader, or
    /// the snapshot fails.
    pub async fn back_up(
        &self,
        shard: ShardId,
        after: u64,
    ) -> Result<(BackupInfo, mpsc::Receiver<io::Result<Bytes>>), BackupError> {
        let replica = self.replica(shard).ok_or(BackupError::NoReplica(shard))?;
        let timeline = self.timeline().ok_or(BackupError::NoReplica(shard))?;
        let acknowledged = self.read_barrier(shard, BARRIER).await?;
        let no_snapshot = |why: String| BackupError::NoSnapshot(shard, why);
        let pin = self.rows().pin(shard).map_err(|error| no_snapshot(error.to_string()))?;
        // A follower can be ahead of the read index, and may have replaced or removed rows that an older state needs.
        let at_least = acknowledged.max(pin.first_index()).max(replica.mark.borrow().index);
        let snapshot = replica.fresh_snapshot(at_least).await.map_err(no_snapshot)?;
        let SnapshotFile::Stored { position } = snapshot.snapshot else {
            return Err(no_snapshot("the snapshot was not written to disk".to_owned()));
        };
        let content = replica.links.snapshots.open(position);
        let content = content.map_err(|error| no_snapshot(error.to_string()))?;
        pin.narrow(after, position.index);
        let head = replica.links.snapshots.open(position);
        let head = head.and_then(|mut content| read_head(&mut *content, Versions::up_to(replica.version())));
        let (_, _, last_entry_ms) = head.map_err(|error| no_snapshot(error.to_string()))?;
        if self.timeline() != Some(timeline) {
            return Err(no_snapshot("the site was promoted meanwhile".to_owned()));
        }
        let about = BackupInfo {
            timeline,
            last_entry_ms,
            shard,
            after,
            index: position.index,
            at_ms: self.now_ms(shard),
        };
        let (pieces, stream) = mpsc::channel(4);
        let (rows, format, header) = (self.rows(), self.format(), about.clone());
        let export = move || {
            yield_to_foreground(BACKUP_NICE);
            let mut give = |piece: Bytes| {
                pieces
                    .blocking_send(Ok(piece))
                    .map_err(|_| io::ErrorKind::BrokenPipe.into())
            };
            if let Err(error) = write_all(&*rows, pin, format, &header, content, &mut give) {
                // The receiver may have been dropped.
                let _ = pieces.blocking_send(Err(error));
            }
        };
        let thread = std::thread::Builder::new().name("backup".to_owned());
        thread.spawn(export).map_err(|error| no_snapshot(error.to_string()))?;
        Ok((about, stream))
    }
}

fn write_all(
    rows: &dyn RowStore,
    pin: RowPin,
    format: u16,
    about: &BackupInfo,
    mut content: Box<dyn Read + Send>,
    give: &mut dyn FnMut(Bytes) -> io::Result<()>,
) -> io::Result<()> {
    give(Bytes::from_static(MAGIC))?;
    give(piece(HEAD, &codec::encode(&(format, about))))?;
    let mut cursor = None;
    loop {
        let (page, next) = rows.export(about.shard, about.after, about.index, cursor, SNAPSHOT_CHUNK_BYTES)?;
        if !page.is_empty() {
            give(piece(ROWS, &page))?;
        }
        match next {
            Some(next) => cursor = Some(next),
            None => break,
        }
    }
    pin.finish(|page| give(piece(ROWS, &page)))?;
    loop {
        let mut chunk = Vec::new();
        (&mut content)
            .take(SNAPSHOT_CHUNK_BYTES as u64)
            .read_to_end(&mut chunk)?;
        if chunk.is_empty() {
            break;
        }
        give(piece(STATE, &chunk))?;
    }
    give(piece(END, &[]))
}

fn damaged(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the backup is damaged: {what}"))
}

/// Converts an unexpected end-of-file error into one that says the backup file is truncated. Other errors are returned
/// unchanged.
fn cut(error: io::Error) -> io::Error {
    match error.kind() {
        io::ErrorKind::UnexpectedEof => damaged("the file is truncated"),
        _ => error,
    }
}

/// Reads the chunks that follow a stream's header and verifies their checksums.
struct ChunkReader<R> {
    from: R,
    is_over: bool,
}

impl<R: Read> ChunkReader<R> {
    fn begin(mut from: R, format: u16) -> io::Result<(BackupInfo, Self)> {
        let mut magic = [0; 8];
        from.read_exact(&mut magic).map_err(cut)?;
        if magic != *MAGIC {
            return Err(damaged(
                "the file is not a kaiwa backup, or it is encrypted and no key was given",
            ));
        }
        let mut pieces = Self { from, is_over: false };
        let Some((HEAD, head)) = pieces.read()? else {
            return Err(damaged("the header is missing"));
        };
        let malformed = |error: codec::CodecError| damaged(&error.to_string());
        let found = codec::leading_u16(&head).map_err(malformed)?;
        if found != format {
            let why = format!(
                "the backup has data format {found}, but this build uses format {format}: only the build that took it can read it"
            );
            return Err(io::Error::new(io::ErrorKind::Unsupported, why));
        }
        let (_, about): (u16, BackupInfo) = codec::decode(&head, CHUNK_MAX_BYTES).map_err(malformed)?;
        Ok((about, pieces))
    }

    /// Returns the kind and body of the next chunk, or `None` after the end marker. A missing end marker is an error.
    fn read(&mut self) -> io::Result<Option<(u8, Vec<u8>)>> {
        if self.is_over {
            return Ok(None);
        }
        let mut piece = vec![0; 5];
        self.from.read_exact(&mut piece).map_err(cut)?;
        let length = u32::from_le_bytes([piece[1], piece[2], piece[3], piece[4]]) as usize;
        if length > CHUNK_MAX_BYTES {
            return Err(damaged("a chunk exceeds the maximum size"));
        }
        piece.resize(5 + length, 0);
        self.from.read_exact(&mut piece[5..]).map_err(cut)?;
        let mut sum = [0; 4];
        self.from.read_exact(&mut sum).map_err(cut)?;
        if u32::from_le_bytes(sum) != crc32fast::hash(&piece) {
            return Err(damaged("a chunk's checksum does not match"));
        }
        let kind = piece[0];
        if kind == END {
            self.is_over = true;
            return Ok(None);
        }
        Ok(Some((kind, piece.split_off(5))))
    }
}

/// Extracts a shard's in-memory state from a backup stream, in the form that its [`SnapshotWriter`] serialized.
///
/// The whole state is loaded into memory, so use this only for small states.
///
/// # Errors
///
/// Fails in the same cases as [`verify`], or if the state's log format version is outside the supported range `reads`.
pub fn state_of(from: impl Read, format: u16, reads: Versions) -> io::Result<Vec<u8>> {
    let state = snapshot_of(from, format, |_, _| Ok(()))?;
    let mut rest = &state[..];
    read_head(&mut rest, reads)?;
    Ok(rest.to_vec())
}

/// Runs a replay on top of the state in a backup stream, or of an empty state, without storing any rows.
///
/// `visit` gets the table, key and value of the stream's rows before the state is loaded, and those of each entry after
/// it is applied. A deleted row has no value.
///
/// # Errors
///
/// Fails in the same cases as [`state_of`], or if an entry is missing or cannot be applied.
pub fn replay_in_memory(
    base: Option<impl Read>,
    mut replay: Replay,
    format: u16,
    reads: Versions,
    mut visit: impl FnMut(u8, &[u8], Option<&[u8]>),
) -> io::Result<()> {
    let mut snapshot = None;
    if let Some(base) = base {
        snapshot = Some(snapshot_of(base, format, |shard, page| {
            storage::visit_rows(shard, page, &mut visit)
        })?);
    }
    let head = replay.run(snapshot.as_deref(), reads, None, |_, rows| {
        for row in rows {
            visit(row.table, &row.key, row.value.as_deref());
        }
        Ok(())
    });
    head.map(drop)
}

/// Returns the snapshot in a backup stream, and passes each page of rows to `rows`.
fn snapshot_of(
    from: impl Read,
    format: u16,
    mut rows: impl FnMut(ShardId, &[u8]) -> io::Result<()>,
) -> io::Result<Vec<u8>> {
    let (about, mut pieces) = ChunkReader::begin(from, format)?;
    let mut state = Vec::new();
    while let Some((kind, body)) = pieces.read()? {
        match kind {
            ROWS => rows(about.shard, &body)?,
            STATE => state.extend_from_slice(&body),
            _ => {}
        }
    }
    Ok(state)
}

/// Verifies every checksum in a backup stream and returns the stream's header.
///
/// # Errors
///
/// Returns an error if the stream cannot be read, or is damaged or truncated. The error kind is
/// [`io::ErrorKind::Unsupported`] if the stream's data format is not `format`.
pub fn verify(from: impl Read, format: u16) -> io::Result<BackupInfo> {
    let (about, mut pieces) = ChunkReader::begin(from, format)?;
    while pieces.read()?.is_some() {}
    Ok(about)
}

/// Returns the header of a backup stream without reading the rest.
///
/// # Errors
///
/// Fails in the same cases as [`verify`], as far as they concern the header.
pub fn header(from: impl Read, format: u16) -> io::Result<BackupInfo> {
    ChunkReader::begin(from, format).map(|(about, _)| about)
}

/// The backup streams of each shard, oldest first.
pub type Streams = BTreeMap<ShardId, Vec<Box<dyn Read + Send>>>;

/// A filter that restores only part of a backup, such as a single tenant.
pub trait Part: Send + Sync + 'static {
    /// Returns a value that identifies this filter. It is hashed into the new cluster ID, so nodes that were restored
    /// with different filters cannot join each other.
    fn id(&self) -> u128;
    /// Returns whether the restore should include the key-value row that `shard`, `table` and `key` identify.
    fn has_row(&self, shard: ShardId, table: u8, key: &[u8]) -> bool;
    /// Returns whether [`Self::has_row`] accepts every row, so that the restore does not have to copy each page to ask.
    fn has_all_rows(&self) -> bool {
        false
    }
    /// Returns the log version that the output of [`Self::state`] needs. The restore enables it in every shard.
    fn log_version(&self) -> u16 {
        crate::version::FIRST
    }
    /// Returns the reason to refuse a shard that has enabled the given log version, if there is one.
    fn refusal(&self, _version: u16) -> Option<String> {
        None
    }
    /// Reads a shard's serialized state from `whole` and writes the selected subset to `part`, in the same format.
    ///
    /// # Errors
    ///
    /// Returns an error if reading or writing fails, or if the state cannot be decoded.
    fn state(&self, shard: ShardId, whole: &mut dyn Read, part: &mut dyn Write) -> io::Result<()>;
}

/// An error that prevented a restore. Remove any partially restored data before retrying.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The data directory already belongs to a cluster.
    #[error("the data directory already belongs to a cluster: restore into an empty directory")]
    NotEmpty,
    /// The node list omits this node, the backup streams are incomplete or out of order, or the [`Part`] refuses them.
    #[error("{0}")]
    Invalid(String),
    /// A backup stream could not be read, or the data directory could not be written.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The data directory could not be opened.
    #[error(transparent)]
    Open(#[from] StartError),
}

/// Restores backup streams into the data directory of one node of a new cluster, and returns the new cluster's ID.
///
/// `nodes` lists the new cluster's members. `part` optionally limits the restore to a subset of the data, such as one
/// tenant. Every node must be restored with the same `streams`, `nodes` and `part`.
///
/// # Errors
///
/// Returns an error if the directory already belongs to a cluster, `nodes` omits this node, shard 0 is missing, or a
/// shard's streams have a gap. Also fails if a stream is damaged or has another data format, or on an I/O error.
pub fn restore(
    config: &Config,
    nodes: &BTreeMap<NodeId, PeerAddress>,
    streams: Streams,
    part: Option<Arc<dyn Part>>,
) -> Result<ClusterId, RestoreError> {
    restore_with(config, nodes, streams, BTreeMap::new(), part, |_| Ok(()))
}

/// Like [`restore`], but calls `complete` with the new cluster's ID before the directory joins that cluster. Use it to
/// restore data that is kept outside the shards.
///
/// `replays` holds the archived log to apply to each shard. Such a shard may have an empty list of streams.
///
/// # Errors
///
/// Fails in the same cases as [`restore`], or if a replay or `complete` fails.
pub fn restore_with(
    config: &Config,
    nodes: &BTreeMap<NodeId, PeerAddress>,
    streams: Streams,
    mut replays: BTreeMap<ShardId, Replay>,
    part: Option<Arc<dyn Part>>,
    complete: impl FnOnce(ClusterId) -> io::Result<()>,
) -> Result<ClusterId, RestoreError> {
    if !nodes.contains_key(&config.node) {
        return Err(RestoreError::Invalid(format!(
            "cannot restore on node {}: it is not in the new cluster's node list",
            config.node
        )));
    }
    if !streams.contains_key(&ShardId(0)) {
        return Err(RestoreError::Invalid(
            "shard 0 (the cluster metadata) is missing from the backup".to_owned(),
        ));
    }
    // A backup with another format is refused before the data directory is created.
    let mut begun = BTreeMap::new();
    for (shard, streams) in streams {
        let streams = streams
            .into_iter()
            .map(|stream| ChunkReader::begin(stream, config.format));
        begun.insert(shard, streams.collect::<io::Result<Vec<_>>>()?);
    }
    let environment = Environment::open(config)?;
    let identity = Identity::load(environment.identity.clone())?;
    if identity.get().is_some() {
        return Err(RestoreError::NotEmpty);
    }
    let shards: BTreeSet<ShardId> = begun.keys().copied().collect();
    let mut last = Vec::new();
    for &shard in &shards {
        identity.prepare(shard)?;
        // An interrupted restore leaves no entries, so these belong to a node that has lost its identity file.
        if (environment.open_log)(shard)?.state()?.last.is_some() {
            return Err(RestoreError::NotEmpty);
        }
    }
    for (shard, streams) in begun {
        last.push(restore_shard(
            config,
            &environment,
            shard,
            nodes,
            streams,
            replays.remove(&shard),
            part.clone(),
        )?);
    }
    if last.windows(2).any(|pair| pair[0].0 != pair[1].0) {
        return Err(RestoreError::Invalid(
            "the shards' backups belong to different clusters, or to different sides of a site promotion".to_owned(),
        ));
    }
    // The ID is the same on all restored nodes but differs from the old one, so nodes of the old cluster are rejected.
    let cluster = ClusterId(xxh3_128(&codec::encode(&(&last, nodes, part.map(|part| part.id())))));
    complete(cluster)?;
    // Write the identity last. Without it, a partially restored directory belongs to no cluster.
    identity.set(identity::Membership {
        node: config.node,
        cluster,
        shards: shards.clone(),
        nodes: nodes.clone(),
        remote_shards: BTreeSet::new(),
        sites: Default::default(),
    })?;
    // The first start would purge the logs too. Until then, nothing would show that they depend on a snapshot.
    for shard in shards {
        if let Some(position) = (environment.open_snapshots)(shard)?.newest()? {
            let log = (environment.open_log)(shard)?;
            flushed(|done| log.purge(position, done))?;
        }
    }
    Ok(cluster)
}

/// The header of a snapshot, and a temporary copy of that snapshot, which also starts with the header.
type SavedState = (Head, Box<dyn Spool>);

/// Imports the rows of a shard's streams. Returns the header and the state of the last one, if there is any.
fn import_streams(
    (rows, snapshots): (&dyn RowStore, &dyn SnapshotFiles),
    shard: ShardId,
    streams: Vec<(BackupInfo, ChunkReader<impl Read>)>,
    part: Option<&dyn Part>,
    reads: Versions,
) -> Result<Option<(BackupInfo, SavedState)>, RestoreError> {
    let mut found: Option<(BackupInfo, _)> = None;
    for (about, mut pieces) in streams {
        let before = found.as_ref().map_or(0, |(before, _)| before.index);
        let follows = about.shard == shard && about.after <= before && about.index >= before;
        if !follows
            || found
                .as_ref()
                .is_some_and(|(before, _)| before.timeline != about.timeline)
        {
            let (after, index) = (about.after, about.index);
            let why = format!(
                "cannot restore shard {shard}: the backup of log entries {after} to {index} does not continue from entry {before}; use backups of the same cluster, oldest first and without gaps"
            );
            return Err(RestoreError::Invalid(why));
        }
        // Only a stream that overlaps the previous one can hold an older version of a row. The first stream fills
        // an empty shard, which `import` does fastest.
        let import = |page: &[u8]| match found.is_some() && about.after == before {
            true => rows.import_newer(shard, page),
            false => rows.import(shard, page),
        };
        let mut state = snapshots.spool()?;
        while let Some((kind, body)) = pieces.read()? {
            match kind {
                ROWS => match part.filter(|part| !part.has_all_rows()) {
                    None => import(&body)?,
                    Some(part) => {
                        let belongs = |table, key: &[u8]| part.has_row(shard, table, key);
                        import(&storage::rows_that(shard, &body, belongs)?)?;
                    }
                },
                STATE => state.write_all(&body)?,
                _ => return Err(damaged("a chunk has an unknown type").into()),
            }
        }
        found = Some((about, state));
    }
    let Some((about, mut state)) = found else {
        return Ok(None);
    };
    rows.barrier(shard, about.index)?;
    let head = read_head(&mut *state.read()?, reads)?;
    if index_of(&head.1) != about.index {
        return Err(damaged("the log index of the saved state does not match the backup's header").into());
    }
    Ok(Some((about, (head, state))))
}

/// Applies the archived log to `base`, or to an empty shard, and returns the resulting state.
fn replay_onto(
    (rows, snapshots): (&dyn RowStore, &dyn SnapshotFiles),
    shard: ShardId,
    (mut base, mut replay): (Option<SavedState>, Replay),
    part: Option<&dyn Part>,
    reads: Versions,
) -> io::Result<SavedState> {
    let snapshot = base.as_mut().map(|(_, state)| state.read()).transpose()?;
    let mut head = replay.run(snapshot, reads, Some(rows), |index, mut written| {
        written.retain(|row| part.is_none_or(|part| part.has_row(shard, row.table, &row.key)));
        match written.is_empty() {
            true => Ok(()),
            false => rows.write(shard, index, written),
        }
    })?;
    // A snapshot needs a position, even that of a shard without commands.
    head.1.last_log_id.get_or_insert(log_id(LogPosition {
        term: 1,
        leader: 0,
        index: 1,
    }));
    rows.barrier(shard, index_of(&head.1))?;
    let mut state = snapshots.spool()?;
    let mut out = io::BufWriter::new(&mut state);
    write_head(&head, &mut out)?;
    replay.machine.snapshot()(&mut out)?;
    out.flush()?;
    drop(out);
    Ok((head, state))
}

/// Returns the timeline, the log index and the time in Unix milliseconds that the shard was restored to.
fn restore_shard(
    config: &Config,
    environment: &Environment,
    shard: ShardId,
    nodes: &BTreeMap<NodeId, PeerAddress>,
    streams: Vec<(BackupInfo, ChunkReader<impl Read>)>,
    replay: Option<Replay>,
    part: Option<Arc<dyn Part>>,
) -> Result<(Timeline, u64, u64), RestoreError> {
    let snapshots = (environment.open_snapshots)(shard)?;
    // An interrupted restore may have left rows, and a snapshot of a later time.
    // The snapshot goes first, because a snapshot without its rows counts as lost data.
    snapshots.remove_all()?;
    environment.rows.clear(shard)?;
    let stores = (&*environment.rows, &*snapshots);
    let base = import_streams(stores, shard, streams, part.as_deref(), config.reads)?;
    let invalid = |why: &str| RestoreError::Invalid(format!("{why} for shard {shard}"));
    let (timeline, restored_ms, ((version, meta, at_ms), mut state)) = match (base, replay) {
        (None, None) => return Err(invalid("the backup contains no data")),
        (Some((about, state)), None) => (about.timeline, about.at_ms, state),
        (Some((about, _)), Some(replay)) if about.timeline != replay.timeline => {
            return Err(invalid("the backup and the archived log belong to different clusters"));
        }
        (base, Some(replay)) => {
            let (timeline, until_ms) = (replay.timeline, replay.until_ms);
            let source = (base.map(|(_, state)| state), replay);
            let state = replay_onto(stores, shard, source, part.as_deref(), config.reads)?;
            (timeline, until_ms, state)
        }
    };
    if let Some(why) = part.as_ref().and_then(|part| part.refusal(version)) {
        return Err(RestoreError::Invalid(why));
    }
    let position = position_of(&meta);
    // Use a term above that of any restored entry, so that the first leader's entries are newer.
    let vote = vote_bytes(&Vote::new(position.term + 1, config.node.0));
    let log = (environment.open_log)(shard)?;
    flushed(|done| log.save_vote(vote, done))?;
    let last_membership = StoredMembership::new(meta.last_log_id, all_voters(nodes)?);
    let meta = SnapshotMeta {
        last_membership,
        ..meta
    };
    let version = part.as_ref().map_or(version, |part| version.max(part.log_version()));
    let head = (version, meta, at_ms);
    let reads = config.reads;
    let write: SnapshotWriter = Box::new(move |out| {
        let mut content = state.read()?;
        read_head(&mut *content, reads)?;
        write_head(&head, out)?;
        match part {
            None => io::copy(&mut *content, out).map(drop),
            Some(part) => part.state(shard, &mut *content, out),
        }
    });
    // The digest is computed when the snapshot is loaded.
    snapshots.publish(position, 0, write)?;
    Ok((timeline, position.index, restored_ms))
}
