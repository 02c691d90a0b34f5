//! Tests of a new leader's search for the end of a follower's log.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::net::SocketAddr;

use openraft::raft::StreamAppendError;
use parking_lot::Mutex;
use tokio::sync::broadcast;

use super::*;
use crate::environment::Spool;
use crate::raft::{Entry, Payload, node_at};
use crate::state_machine::SnapshotWriter;
use crate::storage::LogPosition;
use crate::storage::simulated::{DiskBehavior, SimulatedDisk};
use crate::transport::{LinkEvent, PeerAddress};

const SHARD: ShardId = ShardId(1);
/// The term of every entry.
const TERM: u64 = 1;
/// The index of the last entry that the leader has applied.
const APPLIED: u64 = 2_000;

/// Has no snapshots, and spools to nowhere.
pub(in crate::raft) struct NoFiles;

impl Spool for io::Sink {
    fn read(&mut self) -> io::Result<Box<dyn Read + '_>> {
        Ok(Box::new(io::empty()))
    }
}

impl SnapshotFiles for NoFiles {
    fn publish(&self, _: LogPosition, _: u64, _: SnapshotWriter) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn newest(&self) -> io::Result<Option<LogPosition>> {
        Ok(None)
    }

    fn open(&self, _: LogPosition) -> io::Result<Box<dyn Read + Send>> {
        Err(io::ErrorKind::NotFound.into())
    }

    fn spool(&self) -> io::Result<Box<dyn Spool>> {
        Ok(Box::new(io::sink()))
    }
}

/// A transport that answers like a follower whose log ends at `last_index`.
struct FakeFollower {
    last_index: AtomicU64,
    /// The frame kind of each call so far.
    calls: Mutex<Vec<u16>>,
}

impl Transport for FakeFollower {
    fn node(&self) -> NodeId {
        NodeId(1)
    }

    fn call(
        &self,
        _: NodeId,
        _: Purpose,
        frame: u16,
        body: Bytes,
        _: Duration,
    ) -> BoxFuture<'static, Result<Bytes, CallError>> {
        self.calls.lock().push(frame);
        let request = match frame {
            kind::APPEND => unpack::<(u64, Append)>(&body).unwrap().1.1,
            _ => unpack::<Append>(&body).unwrap().1,
        };
        let prev = request.prev_log_id.unwrap();
        let answer: StreamAppendResult<TypeConfig> = if prev.index <= self.last_index.load(Ordering::Relaxed) {
            Ok(Some(request.entries.last().map_or(prev, |entry| entry.log_id)))
        } else {
            Err(StreamAppendError::Conflict(prev))
        };
        Box::pin(std::future::ready(Ok(pack(SHARD, &answer))))
    }

    fn send(&self, to: NodeId, _: Purpose, _: u16, _: Bytes) -> Result<(), CallError> {
        Err(CallError::Refused(to))
    }

    fn set_peers(&self, _: BTreeMap<NodeId, PeerAddress>) {}

    fn probe(&self, _: NodeId) -> BoxFuture<'static, Result<u64, CallError>> {
        Box::pin(std::future::pending())
    }

    fn watch(&self) -> broadcast::Receiver<LinkEvent> {
        broadcast::channel(1).1
    }
}

fn id(index: u64) -> LogId {
    let leader_id = CommittedLeaderId::new(TERM);
    LogId { leader_id, index }
}

/// Returns a new leader's client for a follower whose log ends at `last_index`, and that follower.
async fn connect(last_index: u64) -> (Peer, Arc<FakeFollower>) {
    let follower = Arc::new(FakeFollower {
        last_index: AtomicU64::new(last_index),
        calls: Mutex::default(),
    });
    let mark = AppliedMark {
        index: APPLIED,
        term: TERM,
        ..AppliedMark::default()
    };
    let mut links = Links {
        shard: SHARD,
        transport: follower.clone(),
        rows: Arc::new(SimulatedDisk::new(0, DiskBehavior::default()).open_rows()),
        missing_rows: Default::default(),
        snapshots: Arc::new(NoFiles),
        blocking: Blocking::Inline,
        streams: Arc::default(),
        mark: watch::channel(mark).1,
        announced: Arc::default(),
        followers: Followers::new(SHARD),
    };
    let address: PeerAddress = SocketAddr::from(([127, 0, 0, 1], 2)).into();
    let peer = links.new_client(2, &node_at(&address)).await;
    (peer, follower)
}

/// Sends the entry at `index` in a stream of its own, as openraft does for each step of the search.
async fn step(peer: &mut Peer, index: u64) -> StreamAppendResult<TypeConfig> {
    let request = Append {
        vote: Vote::new_committed(TERM + 1, 1),
        prev_log_id: Some(id(index - 1)),
        entries: vec![Entry {
            log_id: id(index),
            payload: Payload::Blank,
        }],
        leader_commit: None,
    };
    let option = RPCOption::new(Duration::from_secs(1));
    let mut answers = peer.stream_append(stream::iter([request]), option).await.unwrap();
    answers.next().await.unwrap().unwrap()
}

#[tokio::test]
async fn steps_are_answered_locally_only_until_one_goes_to_the_follower() {
    let (mut peer, follower) = connect(APPLIED).await;
    for index in [1_000, 1_500, 1_750, APPLIED] {
        assert_eq!(step(&mut peer, index).await, Ok(Some(id(index))));
    }
    assert_eq!(*follower.calls.lock(), [kind::HEARTBEAT]);
    assert_eq!(step(&mut peer, APPLIED + 1).await, Ok(Some(id(APPLIED + 1))));
    assert_eq!(*follower.calls.lock(), [kind::HEARTBEAT, kind::APPEND]);
    // A local answer would hide that the follower has lost its log.
    follower.last_index.store(0, Ordering::Relaxed);
    assert_eq!(step(&mut peer, 1_000).await, Err(StreamAppendError::Conflict(id(999))));
}

#[tokio::test]
async fn follower_without_the_applied_entry_answers_every_step() {
    let (mut peer, follower) = connect(1_200).await;
    assert_eq!(step(&mut peer, 1_000).await, Ok(Some(id(1_000))));
    assert_eq!(
        step(&mut peer, 1_500).await,
        Err(StreamAppendError::Conflict(id(1_499)))
    );
    assert_eq!(*follower.calls.lock(), [kind::HEARTBEAT, kind::APPEND, kind::APPEND]);
}
