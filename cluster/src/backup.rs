//! Backups: what a shard holds as one stream of pieces, and a data folder made of such streams.
//!
//! ```text
//!   head ──► rows written since the last backup* ──► state* ──► end          each piece with its length and checksum
//! ```
//!
//! Rows are what grows: a stream has those that were written after an index, so that the next one begins where it ended. The state is
//! small, and whole in each. Taken from a snapshot, a stream has everything that was acknowledged in the shard before it was asked
//! for, and disturbs nobody.
//!
//! Restored is offline, node by node, into empty folders: rows of all streams, the state of the last, the new cluster's members. Then the
//! nodes are started, and elect leaders as after a restart.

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
use crate::environment::Environment;
use crate::error::StartError;
use crate::identity::{self, Identity};
use crate::limits::SNAPSHOT_CHUNK_BYTES;
use crate::raft::log::vote_bytes;
use crate::raft::machine::{SnapshotFile, index_of, position_of, read_head, write_head};
use crate::raft::{SnapshotMeta, StoredMembership, Vote, all_voters};
use crate::shards::Shards;
use crate::state_machine::{ShardId, SnapshotWriter};
use crate::status::ClusterId;
use crate::storage::{self, RowStore, flushed};
use crate::transport::{NodeId, PeerAddress};
use crate::version::Versions;

const MAGIC: &[u8; 8] = b"kaiwa-bk";
const HEAD: u8 = 1;
const ROWS: u8 = 2;
const STATE: u8 = 3;
const END: u8 = 4;
/// A piece is a chunk, or a page of rows, which may be one row longer.
const CHUNK_MAX_BYTES: usize = 64 << 20;
/// For everything that was acknowledged to be applied here.
const BARRIER: Duration = Duration::from_secs(30);

/// What a stream holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupInfo {
    /// The cluster that it is of.
    pub cluster: ClusterId,
    /// The shard.
    pub shard: ShardId,
    /// Rows written after this index; 0: all.
    pub after: u64,
    /// The state as of this index, and rows up to it.
    pub index: u64,
    /// When it was taken, Unix milliseconds.
    pub at_ms: u64,
}

/// Why a shard is not backed up.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// This node has no replica of it that is open.
    #[error("this node has no open replica of shard {0}: ask another")]
    NoReplica(ShardId),
    /// Nobody confirms what was acknowledged.
    #[error(transparent)]
    Read(#[from] crate::error::ReadError),
    /// There is no snapshot of now.
    #[error("shard {0}: no snapshot: {1}")]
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
    /// Everything that was acknowledged in the shard before this call, as pieces of a stream; rows only of what was written after `after`.
    /// An error in the stream ends it, and so does a receiver that is dropped.
    pub async fn back_up(
        &self,
        shard: ShardId,
        after: u64,
    ) -> Result<(BackupInfo, mpsc::Receiver<io::Result<Bytes>>), BackupError> {
        let replica = self.replica(shard).ok_or(BackupError::NoReplica(shard))?;
        let cluster = self.cluster_id().ok_or(BackupError::NoReplica(shard))?;
        let acknowledged = self.read_barrier(shard, BARRIER).await?;
        let no_snapshot = |why: String| BackupError::NoSnapshot(shard, why);
        let snapshot = replica.fresh_snapshot(acknowledged).await.map_err(no_snapshot)?;
        let SnapshotFile::Stored { position } = snapshot.snapshot else {
            return Err(no_snapshot("it is not published".to_owned()));
        };
        let content = replica.links.snapshots.open(position);
        let content = content.map_err(|error| no_snapshot(error.to_string()))?;
        let about = BackupInfo {
            cluster,
            shard,
            after,
            index: position.index,
            at_ms: self.now_ms(shard),
        };
        let (pieces, stream) = mpsc::channel(4);
        let (rows, format, told) = (self.rows(), self.format(), about.clone());
        tokio::task::spawn_blocking(move || {
            let mut give = |piece: Bytes| {
                pieces
                    .blocking_send(Ok(piece))
                    .map_err(|_| io::ErrorKind::BrokenPipe.into())
            };
            if let Err(error) = write_all(&*rows, format, &told, content, &mut give) {
                // Who stopped listening is no error.
                let _ = pieces.blocking_send(Err(error));
            }
        });
        Ok((about, stream))
    }
}

fn write_all(
    rows: &dyn RowStore,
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

/// The file's end is damage here; other errors say more of themselves.
fn cut(error: io::Error) -> io::Error {
    match error.kind() {
        io::ErrorKind::UnexpectedEof => damaged("it is cut short"),
        _ => error,
    }
}

/// The pieces of a stream after its head, each checked.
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
                "this is no backup of kaiwa, or an encrypted one without its key",
            ));
        }
        let mut pieces = Self { from, is_over: false };
        let Some((HEAD, head)) = pieces.read()? else {
            return Err(damaged("it has no head"));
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

    /// The next piece; `None` after the last. A stream that just stops is damaged.
    fn read(&mut self) -> io::Result<Option<(u8, Vec<u8>)>> {
        if self.is_over {
            return Ok(None);
        }
        let mut piece = vec![0; 5];
        self.from.read_exact(&mut piece).map_err(cut)?;
        let length = u32::from_le_bytes([piece[1], piece[2], piece[3], piece[4]]) as usize;
        if length > CHUNK_MAX_BYTES {
            return Err(damaged("a piece is too long"));
        }
        piece.resize(5 + length, 0);
        self.from.read_exact(&mut piece[5..]).map_err(cut)?;
        let mut sum = [0; 4];
        self.from.read_exact(&mut sum).map_err(cut)?;
        if u32::from_le_bytes(sum) != crc32fast::hash(&piece) {
            return Err(damaged("a checksum is wrong"));
        }
        let kind = piece[0];
        if kind == END {
            self.is_over = true;
            return Ok(None);
        }
        Ok(Some((kind, piece.split_off(5))))
    }
}

/// The state in a stream, as the shard's snapshot writer wrote it. For small ones: it is held in memory.
///
/// # Errors
/// As for [`verify`].
pub fn state_of(from: impl Read, format: u16, reads: Versions) -> io::Result<Vec<u8>> {
    let (_, mut pieces) = ChunkReader::begin(from, format)?;
    let mut state = Vec::new();
    while let Some((kind, body)) = pieces.read()? {
        if kind == STATE {
            state.extend_from_slice(&body);
        }
    }
    let mut rest = &state[..];
    read_head(&mut rest, reads)?;
    Ok(rest.to_vec())
}

/// Reads a stream to its end, and says what it holds.
///
/// # Errors
/// It cannot be read, is damaged, or is cut short. [`io::ErrorKind::Unsupported`] if its data format is not `format`.
pub fn verify(from: impl Read, format: u16) -> io::Result<BackupInfo> {
    let (about, mut pieces) = ChunkReader::begin(from, format)?;
    while pieces.read()?.is_some() {}
    Ok(about)
}

/// The streams of each shard, in the order in which they were taken.
pub type Streams = BTreeMap<ShardId, Vec<Box<dyn Read + Send>>>;

/// What is restored of a backup, where that is not all.
pub trait Part: Send + Sync + 'static {
    /// Tells it from every other part: clusters that are restored of two are not one.
    fn id(&self) -> u128;
    /// Whether the row belongs to it.
    fn has_row(&self, shard: ShardId, table: u8, key: &[u8]) -> bool;
    /// Reads what a shard's snapshot writer wrote, and writes the same without what does not belong to it.
    ///
    /// # Errors
    /// Either side fails, or it is no such state.
    fn state(&self, shard: ShardId, whole: &mut dyn Read, part: &mut dyn Write) -> io::Result<()>;
}

/// Why a data folder was not made. What is there then must be removed before the next attempt.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The node has one already.
    #[error("the data folder belongs to a cluster already: restore into an empty one")]
    NotEmpty,
    /// Nodes and streams do not fit.
    #[error("{0}")]
    Invalid(String),
    /// A stream or the disk.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The folder does not open.
    #[error(transparent)]
    Open(#[from] StartError),
}

/// Makes the data folder of one node of a new cluster. All nodes are restored from the same streams, with the same `nodes` and the same
/// `part`; `None`: everything.
pub fn restore(
    config: &Config,
    nodes: &BTreeMap<NodeId, PeerAddress>,
    streams: Streams,
    part: Option<Arc<dyn Part>>,
) -> Result<ClusterId, RestoreError> {
    if !nodes.contains_key(&config.node) {
        return Err(RestoreError::Invalid(format!(
            "node {} is not among the nodes",
            config.node
        )));
    }
    if !streams.contains_key(&ShardId(0)) {
        return Err(RestoreError::Invalid(
            "the directory, shard 0, is not in the backup".to_owned(),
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
    for (shard, streams) in begun {
        last.push(restore_shard(
            config,
            &environment,
            shard,
            nodes,
            streams,
            part.clone(),
        )?);
    }
    // The same on all nodes, and another than before: who still runs in the old cluster is not let in.
    let cluster = ClusterId(xxh3_128(&codec::encode(&(&last, nodes, part.map(|part| part.id())))));
    // The last step: a folder without it is no node.
    identity.set(identity::Membership {
        node: config.node,
        cluster,
        shards,
        nodes: nodes.clone(),
        remote_shards: BTreeSet::new(),
    })?;
    Ok(cluster)
}

fn restore_shard(
    config: &Config,
    environment: &Environment,
    shard: ShardId,
    nodes: &BTreeMap<NodeId, PeerAddress>,
    streams: Vec<(BackupInfo, ChunkReader<impl Read>)>,
    part: Option<Arc<dyn Part>>,
) -> Result<BackupInfo, RestoreError> {
    let (rows, snapshots) = (&environment.rows, (environment.open_snapshots)(shard)?);
    let mut found: Option<(BackupInfo, _)> = None;
    for (about, mut pieces) in streams {
        let before = found.as_ref().map_or(0, |(before, _)| before.index);
        let follows = about.shard == shard && about.after <= before && about.index >= before;
        if !follows
            || found
                .as_ref()
                .is_some_and(|(before, _)| before.cluster != about.cluster)
        {
            let (after, index) = (about.after, about.index);
            let why =
                format!("shard {shard}: a backup of {after} to {index} does not follow on one that ends at {before}");
            return Err(RestoreError::Invalid(why));
        }
        let mut state = snapshots.spool()?;
        while let Some((kind, body)) = pieces.read()? {
            match kind {
                ROWS => match &part {
                    None => rows.import(shard, &body)?,
                    Some(part) => {
                        let belongs = |table, key: &[u8]| part.has_row(shard, table, key);
                        rows.import(shard, &storage::rows_that(shard, &body, belongs)?)?;
                    }
                },
                STATE => state.write_all(&body)?,
                _ => return Err(damaged("a piece of an unknown kind").into()),
            }
        }
        found = Some((about, state));
    }
    let Some((about, mut state)) = found else {
        return Err(RestoreError::Invalid(format!("shard {shard} has no backup")));
    };
    rows.barrier(shard, about.index)?;
    let (version, meta, at_ms) = read_head(&mut *state.read()?, config.reads)?;
    if index_of(&meta) != about.index {
        return Err(damaged("its state is of another index").into());
    }
    let position = position_of(&meta);
    // Above all terms that any entry has, so that the first leader's are newer.
    let vote = vote_bytes(&Vote::new(position.term + 1, config.node.0));
    let log = (environment.open_log)(shard)?;
    flushed(|done| log.save_vote(vote, done))?;
    let last_membership = StoredMembership::new(meta.last_log_id, all_voters(nodes)?);
    let meta = SnapshotMeta {
        last_membership,
        ..meta
    };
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
    // Its digest is known when it is read.
    snapshots.publish(position, 0, write)?;
    Ok(about)
}
