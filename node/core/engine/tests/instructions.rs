//! Counts the CPU instructions of a message and a conversation with Callgrind, and compares them with a baseline.
//!
//! The workload has one thread and no timers or I/O, so the counts do not depend on the machine's load. It leaves out
//! sockets, Raft, the row store and the index, which `kaiwa-bench instructions` counts on a running node. To record a
//! new baseline, run `KAIWA_UPDATE=1 cargo xtask suite smoke instructions`.

use std::hint::black_box;
use std::{env, fs, process};

use bytes::Bytes;
use cluster::codec;
use cluster::state_machine::{Batch, StateMachine};
use engine::store::applied_events::{EventFeed, EventFeedUpdate};
use engine::store::log_codec;
use engine::store::log_encryption::{self, LogCipher};
use engine::store::state_machine::{ShardStateMachine, SharedState};
use futures::FutureExt;
use protocol::access::{RightsVersion, Viewer};
use protocol::frames::{Ack, ClientEnvelope, ServerFrame, TranscriptEntry, web_chat};
use routing::command::{Author, Body, Command, Explanation, IdempotencyKey, PresenceChange, Principal, VERSION};
use routing::event::{Event, Receipt};
use routing::ids::{AgentId, ConversationId, CustomerId, Epoch, QueueId, TenantId};
use routing::rejection::Rejection;
use routing::settings::{AgentSettings, ChannelCapacity, Classification, Membership, QueueSettings};

const BASELINE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/instructions.txt");
/// How far a count may exceed the baseline. It leaves room for other versions of the compiler and the C library.
const TOLERANCE_PERCENT: u64 = 15;
/// The stages in the order in which `workload` measures them.
const STAGES: [&str; 5] = [
    "conversation.assign",
    "message.parse",
    "message.encode",
    "message.apply",
    "message.deliver",
];
/// The number of conversations, and of commands in each measured log entry.
const BATCH: u64 = 32;
const TENANT: TenantId = TenantId(1);
const QUEUE: QueueId = QueueId(1);
const AGENT: AgentId = AgentId(1);

#[test]
fn counts_stay_near_the_baseline() {
    let counts = STAGES.into_iter().zip(count_instructions());
    let counts: Vec<_> = counts.collect();
    let lines = counts.iter().map(|(stage, count)| format!("{stage} {count}\n"));
    let report = lines.collect::<Vec<_>>().concat();
    eprint!("{report}");
    // The baseline is that of the `dev` profile on x86-64.
    if !cfg!(all(target_arch = "x86_64", debug_assertions)) {
        return;
    }
    if env::var_os("KAIWA_UPDATE").is_some() {
        fs::write(BASELINE, report).unwrap();
    }
    let baseline = fs::read_to_string(BASELINE).unwrap();
    for (stage, count) in counts {
        let recorded = baseline.lines().find_map(|line| line.strip_prefix(stage));
        let recorded: u64 = recorded.expect("the baseline has the stage").trim().parse().unwrap();
        assert!(
            count > 0 && 100 * count <= (100 + TOLERANCE_PERCENT) * recorded,
            "{stage} takes {count} instructions instead of {recorded}; if that is intended, rerun with KAIWA_UPDATE=1"
        );
    }
}

/// Runs `workload` under Callgrind, and returns each stage's instructions per message or conversation.
fn count_instructions() -> Vec<u64> {
    let directory = tempfile::tempdir().unwrap();
    let output = process::Command::new("valgrind")
        .args(["--tool=callgrind", "--callgrind-out-file=profile"])
        .args([
            "--toggle-collect=*::count_stage",
            "--dump-after=instructions::end_stage",
        ])
        .arg(env::current_exe().unwrap())
        .args(["--ignored", "--exact", "workload"])
        .current_dir(&directory)
        .output()
        .expect("valgrind is installed");
    assert!(output.status.success(), "{output:?}");
    let count = |dump| {
        let profile = fs::read_to_string(directory.path().join(format!("profile.{dump}"))).unwrap();
        let total = profile.lines().find_map(|line| line.strip_prefix("totals:"));
        total.unwrap().trim().parse::<u64>().unwrap() / BATCH
    };
    (1..=STAGES.len()).map(count).collect()
}

/// Callgrind counts only while this function runs.
#[inline(never)]
fn count_stage(work: &mut dyn FnMut()) {
    work();
}

/// Callgrind writes a profile whenever this function returns.
#[inline(never)]
fn end_stage() {
    black_box(());
}

fn measure(mut work: impl FnMut()) {
    count_stage(&mut work);
    end_stage();
}

/// The test above runs this one under Callgrind.
#[test]
#[ignore = "cargo xtask suite smoke"]
fn workload() {
    let mut shard = Shard::with_agent();
    let (agent, epoch) = (AGENT, Epoch(1));
    measure(|| {
        shard.run(conversations().map(start));
        shard.run(conversations().map(|conversation| Command::Offer {
            conversation,
            agent,
            explanation: Explanation::default(),
        }));
        shard.run(conversations().map(|conversation| Command::AcceptOffer {
            conversation,
            agent,
            epoch,
        }));
    });
    // The first message of each side does not take the fast path.
    shard.run(messages(Author::Customer));
    shard.run(messages(Author::Agent { agent, epoch }));

    let (conversation, text) = (ConversationId(1), "a".repeat(200));
    let frame = format!(
        r#"{{"v":1,"type":"message","id":1,"number":1,"conversation":"{conversation}","body":{{"text":"{text}"}}}}"#
    );
    measure(|| (0..BATCH).for_each(|_| assert!(ClientEnvelope::parse(black_box(&frame)).is_ok())));

    let (mut commands, mut receipts) = (Vec::new(), Vec::new());
    measure(|| commands = shard.encode(messages(Author::Customer)));
    shard.feed.open();
    measure(|| receipts = shard.apply(&commands));

    let Some(EventFeedUpdate::Batches(batches)) = shard.feed.take().now_or_never() else {
        panic!("the messages have no events");
    };
    measure(|| {
        let acks = receipts.iter().map(|receipt| ServerFrame::Ack(Ack::of(1, receipt)));
        let entries = batches[0].events.iter().filter_map(|one| match &one.event {
            Event::Entry(entry) => TranscriptEntry::of(entry, Viewer::Staff).map(ServerFrame::Entry),
            _ => None,
        });
        let frames: Vec<_> = acks.chain(entries).map(|frame| frame.to_text()).collect();
        assert_eq!(black_box(frames).len() as u64, 2 * BATCH);
    });
}

fn conversations() -> impl Iterator<Item = ConversationId> {
    (1..=BATCH).map(|number| ConversationId(u128::from(number) << 80))
}

fn start(conversation: ConversationId) -> Command {
    Command::StartConversation {
        conversation,
        channel: web_chat(),
        customer: CustomerId(conversation.to_string()),
        attributes: Default::default(),
        tags: Default::default(),
        classification: Classification {
            queues: vec![QUEUE],
            ..Classification::default()
        },
        message: None,
        schedule: None,
        callback: None,
    }
}

fn messages(author: Author) -> impl Iterator<Item = Command> {
    conversations().map(move |conversation| Command::PostMessage {
        conversation,
        author: author.clone(),
        body: Body {
            media_type: "text/plain".to_owned(),
            text: "a".repeat(200),
        },
    })
}

/// One replica without a log.
struct Shard {
    machine: ShardStateMachine,
    state: SharedState,
    feed: EventFeed,
    index: u64,
}

impl Shard {
    /// Creates a tenant with an agent who has room for all conversations.
    fn with_agent() -> Self {
        let (state, feed) = (SharedState::default(), EventFeed::default());
        let mut shard = Self {
            machine: ShardStateMachine::new(state.clone(), feed.clone(), RightsVersion::default()),
            state,
            feed,
            index: 0,
        };
        let mut settings = AgentSettings {
            name: "aiko".to_owned(),
            queues: [(QUEUE, Membership::default())].into(),
            ..AgentSettings::default()
        };
        let capacity = ChannelCapacity {
            concurrent_max: BATCH as u16,
            cost: 1,
            exclusive: false,
            interruptible: false,
        };
        settings.capacity.total = BATCH as u32;
        settings.capacity.channels = [(web_chat(), capacity)].into();
        shard.run([
            Command::PutTenant { name: "t".to_owned() },
            Command::InitializeKeys { seed: [7; 16] },
            Command::PutQueue {
                queue: QUEUE,
                settings: QueueSettings::named("q"),
            },
            Command::PutAgent { agent: AGENT, settings },
            Command::SignIn {
                agent: AGENT,
                presence: PresenceChange::Available,
            },
        ]);
        shard
    }

    /// Encodes commands as a proposer does.
    fn encode(&self, commands: impl IntoIterator<Item = Command>) -> Vec<Bytes> {
        let log_key = self.state.read().tenant(TENANT).and_then(|of| of.keys().log_key());
        let cipher = log_key.map(|key| LogCipher::new(TENANT, &key));
        cipher.iter().for_each(LogCipher::enable_compact);
        let encode = |(number, command)| match &cipher {
            Some(cipher) if log_encryption::is_confidential(&command) => {
                let principal = match &command {
                    Command::PostMessage {
                        author: Author::Customer,
                        ..
                    } => Principal::Customer(CustomerId("hana".to_owned())),
                    _ => Principal::Agent(AGENT),
                };
                let key = IdempotencyKey {
                    principal,
                    instance: 1,
                    number,
                };
                cipher.encode(Some(key), command)
            }
            _ => log_codec::encode(TENANT, None, command).unwrap(),
        };
        (self.index * BATCH..).zip(commands).map(encode).collect()
    }

    /// Validates commands as the leader does, and applies them as one log entry.
    fn apply(&mut self, commands: &[Bytes]) -> Vec<Receipt> {
        let validate = self.machine.validator();
        assert!(commands.iter().all(|command| validate(command).is_ok()));
        self.index += 1;
        let batch = Batch {
            index: self.index,
            term: 1,
            at_ms: self.index,
            version: VERSION,
            commands,
        };
        let replies = self.machine.apply(batch).unwrap().replies;
        let decode = |reply: &Bytes| codec::decode::<Result<Receipt, Rejection>>(reply, 1 << 20).unwrap();
        replies.iter().map(|reply| decode(reply).unwrap()).collect()
    }

    fn run(&mut self, commands: impl IntoIterator<Item = Command>) {
        self.apply(&self.encode(commands));
    }
}
