//! What chats cost the real row store, and on which thread they are read.

use std::collections::BTreeSet;
use std::sync::Arc;

use cluster::codec;
use cluster::socket_threads;
use cluster::state_machine::{Batch, ShardId, StateMachine};
use cluster::storage::RowStore;
use cluster::storage::rows::{RowsOpened, SledRows};
use futures::FutureExt;
use protocol::access::RightsVersion;
use routing::command::{Author, Body, Command, Reader, VERSION};
use routing::event::Receipt;
use routing::ids::{ConversationId, QueueId, Seq, TenantId};
use routing::rejection::Rejection;
use routing::settings::QueueSettings;

use super::applied_events::EventFeed;
use super::state_machine::{ShardStateMachine, SharedState};
use super::tables::ENTRIES;
use crate::query::{Entries, ReadPool};
use crate::samples::start_chat;

const TENANT: TenantId = TenantId(1);
const SHARD: ShardId = ShardId(1);
const CHATS: u128 = 20;

/// A replica with open chats.
struct Chats {
    machine: ShardStateMachine,
    state: SharedState,
    rows: Arc<SledRows>,
    index: u64,
    _dir: tempfile::TempDir,
}

impl Chats {
    fn start(log_version: u16) -> Self {
        let (dir, state, queue) = (tempfile::tempdir().unwrap(), SharedState::default(), QueueId(3));
        let Ok(RowsOpened::Ready(rows)) = SledRows::open(dir.path()) else {
            panic!("failed to open the row store");
        };
        rows.set_log_version(log_version);
        let mut chats = Self {
            machine: ShardStateMachine::new(state.clone(), EventFeed::default(), RightsVersion::default()),
            state,
            rows: Arc::new(rows),
            index: 0,
            _dir: dir,
        };
        chats.apply(Command::PutTenant { name: "t".to_owned() });
        chats.apply(Command::InitializeKeys { seed: [7; 16] });
        let settings = QueueSettings::named("q");
        chats.apply(Command::PutQueue { queue, settings });
        for id in 1..=CHATS {
            chats.apply(start_chat(
                ConversationId(id),
                &format!("c{id}"),
                queue,
                BTreeSet::new(),
            ));
        }
        chats.rows.barrier(SHARD, chats.index).unwrap();
        chats
    }

    fn apply(&mut self, command: Command) {
        self.index += 1;
        let applied = self.machine.apply(Batch {
            index: self.index,
            term: 1,
            at_ms: self.index,
            version: VERSION,
            commands: &[crate::engine::encoded(TENANT, None, command, VERSION).unwrap()],
        });
        let applied = applied.unwrap();
        let reply: Result<Receipt, Rejection> = codec::decode(&applied.replies[0], 1 << 20).unwrap();
        reply.unwrap();
        self.rows.write(SHARD, self.index, applied.rows).unwrap();
    }

    fn last_seq(&self, conversation: ConversationId) -> Seq {
        let state = self.state.read();
        state.tenant(TENANT).unwrap().last_seq(conversation).unwrap()
    }

    /// Writes a message and a read receipt in each chat, and waits until the store has them.
    fn talk(&mut self) {
        for conversation in (1..=CHATS).map(ConversationId) {
            let (media_type, text) = ("text/plain".to_owned(), "Where is my parcel?".to_owned());
            self.apply(Command::PostMessage {
                conversation,
                author: Author::Customer,
                body: Body { media_type, text },
            });
            self.apply(Command::MarkRead {
                conversation,
                reader: Reader::Customer,
                seq: self.last_seq(conversation),
            });
        }
        self.rows.barrier(SHARD, self.index).unwrap();
    }
}

#[test]
fn messages_and_read_receipts_write_no_sled_key() {
    const ROUNDS: u64 = 10;
    let keys_written = |log_version| {
        let mut chats = Chats::start(log_version);
        let before = chats.rows.sled_keys_written();
        (0..ROUNDS).for_each(|_| chats.talk());
        let (entries, _) = chats.rows.count(SHARD, ENTRIES, &[]).unwrap();
        assert!(entries >= ROUNDS * CHATS as u64);
        chats.rows.sled_keys_written() - before
    };
    assert_eq!(keys_written(VERSION), 0);
    assert!(keys_written(cluster::version::FIRST) >= ROUNDS * CHATS as u64);
}

#[test]
fn a_socket_thread_reads_a_transcript_itself_only_if_it_is_in_memory() {
    // The first entries are in sled, and the later ones in the memtable.
    let (mut chats, conversation) = (Chats::start(cluster::version::FIRST), ConversationId(1));
    chats.talk();
    let in_sled = chats.last_seq(conversation);
    chats.rows.set_log_version(VERSION);
    chats.talk();
    let last = chats.last_seq(conversation);
    let reader = ReadPool::default().reader(chats.state.clone(), chats.rows.clone(), SHARD);
    let mut builder = tokio::runtime::Builder::new_current_thread();
    socket_threads::mark(&mut builder);
    let runtime = builder.max_blocking_threads(1).build().unwrap();
    let reads = runtime.spawn(async move {
        let read = |after| {
            let query = Entries {
                conversation,
                after,
                limit: 100,
            };
            Box::pin(reader.query(TENANT, query))
        };
        let (release, is_released) = std::sync::mpsc::channel::<()>();
        let _only_blocking_thread = tokio::task::spawn_blocking(move || is_released.recv());
        let recent = read(in_sled)
            .now_or_never()
            .expect("the read should need no other thread");
        assert_eq!(recent.unwrap().len() as u64, last - in_sled);
        let mut whole = read(0);
        assert!((&mut whole).now_or_never().is_none());
        drop(release);
        assert_eq!(whole.await.unwrap().len() as u64, last);
    });
    runtime.block_on(reads).unwrap();
}

#[test]
fn an_expensive_request_reads_a_transcript_that_is_not_in_memory() {
    let (mut chats, conversation) = (Chats::start(cluster::version::FIRST), ConversationId(1));
    chats.talk();
    let last = chats.last_seq(conversation);
    let reader = ReadPool::default().reader(chats.state.clone(), chats.rows.clone(), SHARD);
    let start = |builder: &mut tokio::runtime::Builder| {
        socket_threads::mark(builder.worker_threads(1))
            .enable_all()
            .build()
            .unwrap()
    };
    let requests = start(&mut tokio::runtime::Builder::new_multi_thread());
    let normal = requests.handle().clone();
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let expensive = start(builder.on_thread_start(move || cluster::task::delegate_to(normal.clone())));
    let query = Entries {
        conversation,
        after: 0,
        limit: 100,
    };
    let read = expensive.spawn(async move { Box::pin(reader.query(TENANT, query)).await });
    assert_eq!(requests.block_on(read).unwrap().unwrap().len() as u64, last);
}
