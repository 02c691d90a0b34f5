//! Collects a shard's commands into batches. Each batch becomes one log entry with one timestamp.
//!
//! - A command is proposed immediately if no batch is in flight. Otherwise commands accumulate, so that small batches
//!   do not flood the log.
//! - Routing decisions and timers have priority, but leave half of each batch to waiting clients.
//! - Client groups are served round-robin, so none can starve another.
//! - The queue is bounded, and a rejected caller receives a retry delay.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use openraft::errors::ClientWriteError;
use openraft::impls::ProgressResponder;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::clock::ShardClock;
use crate::limits::{
    BATCH_MAX_BYTES, BATCH_MAX_COMMANDS, BATCH_MIN_COMMANDS, COMMAND_MAX_BYTES, PROPOSER_QUEUE, PROPOSER_QUEUE_BYTES,
    PROPOSER_RESERVED,
};
use crate::raft::Raft;
use crate::raft::entry::CommandBatch;
use crate::raft::frames::{Lane, ProposeResponse, Proposed, pack};
use crate::raft::machine::AppliedMark;
use crate::scheduling::yield_now;
use crate::state_machine::ShardId;
use crate::transport::{NodeId, Reply};

/// The retry delay suggested to callers when the queue is full.
const RETRY_AFTER_MS: u64 = 100;

struct Waiting {
    command: Bytes,
    deadline: Instant,
    answer: Answer,
}

/// Where to send the response to a proposed command. If this is dropped without a response, the caller is told that the
/// outcome is unknown.
pub(crate) enum Answer {
    /// A channel to a caller on this node.
    Here(oneshot::Sender<ProposeResponse>),
    /// A position in the combined response to a bundle of commands that another node forwarded. Holds the shared list
    /// of responses and this command's index in it. The forwarding node enforces the deadline.
    InBundle(Arc<BundleReplies>, usize),
}

/// Collects the responses to a bundle of commands that another node forwarded. They are sent as one message when this
/// is dropped, which happens once no command is pending.
pub(crate) struct BundleReplies {
    shard: ShardId,
    answers: Mutex<Vec<ProposeResponse>>,
    reply: Option<Reply>,
}

impl Drop for BundleReplies {
    fn drop(&mut self) {
        if let Some(reply) = self.reply.take() {
            reply.send(pack(self.shard, self.answers.get_mut()));
        }
    }
}

/// Waits for the response to a command that was proposed on this node (see [`Answer::Here`]). Returns `Unknown` if the
/// deadline passes or the sender is dropped.
pub(crate) async fn answer_within(deadline: Instant, answered: oneshot::Receiver<ProposeResponse>) -> ProposeResponse {
    match tokio::time::timeout_at(deadline, answered).await {
        Ok(Ok(answer)) => answer,
        Ok(Err(_)) | Err(_) => ProposeResponse::Unknown,
    }
}

impl Answer {
    /// Returns one response destination for each command in a bundle that another node forwarded.
    pub(crate) fn of_bundle(shard: ShardId, commands: usize, reply: Reply) -> impl Iterator<Item = Self> {
        let all = Arc::new(BundleReplies {
            shard,
            answers: Mutex::new(vec![ProposeResponse::Unknown; commands]),
            reply: Some(reply),
        });
        (0..commands).map(move |place| Self::InBundle(all.clone(), place))
    }

    pub(crate) fn send(self, answer: ProposeResponse) {
        match self {
            // The caller may have stopped waiting.
            Self::Here(to) => _ = to.send(answer),
            Self::InBundle(all, place) => all.answers.lock()[place] = answer,
        }
    }
}

#[derive(Default)]
struct Queues {
    decisions: VecDeque<Waiting>,
    groups: BTreeMap<u64, VecDeque<Waiting>>,
    /// The client groups (typically tenants) that have queued commands, in round-robin order.
    turns: VecDeque<u64>,
    commands: usize,
    bytes: usize,
    closed: bool,
}

impl Queues {
    fn push(&mut self, group: u64, lane: Lane, waiting: Waiting) {
        self.commands += 1;
        self.bytes += waiting.command.len();
        match lane {
            Lane::Decision => self.decisions.push_back(waiting),
            Lane::Client => {
                let queue = self.groups.entry(group).or_default();
                if queue.is_empty() {
                    self.turns.push_back(group);
                }
                queue.push_back(waiting);
            }
        }
    }

    fn took(&mut self, waiting: &Waiting) {
        self.commands -= 1;
        self.bytes -= waiting.command.len();
    }

    fn next_client(&mut self) -> Option<Waiting> {
        let group = self.turns.pop_front()?;
        let queue = self.groups.get_mut(&group)?;
        let waiting = queue.pop_front();
        if queue.is_empty() {
            self.groups.remove(&group);
        } else {
            self.turns.push_back(group);
        }
        waiting
    }

    /// Takes the next batch of commands from the queue and rejects expired ones. Routing decisions and timers come
    /// first, but fill at most half of the batch while client commands are waiting.
    fn take_batch(&mut self, now: Instant) -> Vec<Waiting> {
        let mut batch = Vec::with_capacity(self.commands.min(BATCH_MAX_COMMANDS));
        let mut bytes = 0;
        let decisions_most = if self.turns.is_empty() {
            BATCH_MAX_COMMANDS
        } else {
            BATCH_MAX_COMMANDS / 2
        };
        while batch.len() < BATCH_MAX_COMMANDS && bytes < BATCH_MAX_BYTES - COMMAND_MAX_BYTES {
            let decision = (batch.len() < decisions_most)
                .then(|| self.decisions.pop_front())
                .flatten();
            let next = match decision {
                Some(waiting) => Some(waiting),
                None => self.next_client().or_else(|| self.decisions.pop_front()),
            };
            let Some(waiting) = next else {
                break;
            };
            self.took(&waiting);
            if waiting.deadline <= now {
                waiting.answer.send(ProposeResponse::Overloaded {
                    retry_after_ms: RETRY_AFTER_MS,
                });
                continue;
            }
            bytes += waiting.command.len();
            batch.push(waiting);
        }
        batch
    }

    fn take_all(&mut self) -> Vec<Waiting> {
        self.commands = 0;
        self.bytes = 0;
        self.turns.clear();
        let groups = std::mem::take(&mut self.groups);
        self.decisions.drain(..).chain(groups.into_values().flatten()).collect()
    }
}

/// Queues commands on a shard's leader and proposes them in batches.
pub(crate) struct Proposer {
    shard: ShardId,
    queues: Mutex<Queues>,
    arrived: Notify,
}

impl Proposer {
    pub(crate) fn new(shard: ShardId) -> Self {
        Self {
            shard,
            queues: Mutex::default(),
            arrived: Notify::new(),
        }
    }

    /// Queues a command. `answer` receives the response when the command is applied or rejected, or immediately if the
    /// queue is full.
    pub(crate) fn offer(&self, group: u64, lane: Lane, command: Bytes, deadline: Instant, answer: Answer) {
        if command.len() > COMMAND_MAX_BYTES {
            return answer.send(ProposeResponse::TooLarge);
        }
        let mut queues = self.queues.lock();
        let most = match lane {
            Lane::Client => PROPOSER_QUEUE - PROPOSER_RESERVED,
            Lane::Decision => PROPOSER_QUEUE,
        };
        let refused = if queues.closed {
            ProposeResponse::NotLeader(None)
        } else if queues.commands >= most || queues.bytes + command.len() > PROPOSER_QUEUE_BYTES {
            ProposeResponse::Overloaded {
                retry_after_ms: RETRY_AFTER_MS,
            }
        } else {
            let waiting = Waiting {
                command,
                deadline,
                answer,
            };
            queues.push(group, lane, waiting);
            drop(queues);
            self.arrived.notify_one();
            return;
        };
        drop(queues);
        answer.send(refused);
    }

    /// Returns the number of queued commands.
    pub(crate) fn pending(&self) -> usize {
        self.queues.lock().commands
    }

    /// Rejects all queued commands with `NotLeader`. None of them has been proposed.
    pub(crate) fn refuse_all(&self, leader: Option<NodeId>) {
        let all = self.queues.lock().take_all();
        for waiting in all {
            waiting.answer.send(ProposeResponse::NotLeader(leader));
        }
    }

    /// Proposes queued commands until `stop` is canceled.
    pub(crate) async fn run(
        self: Arc<Self>,
        raft: Raft,
        clock: Arc<ShardClock>,
        mark: watch::Receiver<AppliedMark>,
        stop: CancellationToken,
    ) {
        let instruments = Instruments::new(self.shard);
        let mut in_flight = FuturesUnordered::new();
        loop {
            while self.may_propose(in_flight.len()) {
                let batch = self.queues.lock().take_batch(Instant::now());
                if batch.is_empty() {
                    break;
                }
                let stamp = (mark.borrow().version, clock.now_ms());
                in_flight.push(propose(&raft, stamp, batch, &instruments).await);
            }
            tokio::select! {
                biased;
                () = stop.cancelled() => break,
                Some(_) = in_flight.next() => {}
                () = self.arrived.notified(), if in_flight.len() < BATCH_MIN_COMMANDS.len() => yield_now().await,
            }
        }
        self.queues.lock().closed = true;
        self.refuse_all(None);
        // Batches in flight are dropped, so their callers see an unknown outcome.
    }

    /// Returns whether enough commands are queued to propose another batch while `in_flight` batches are pending.
    fn may_propose(&self, in_flight: usize) -> bool {
        BATCH_MIN_COMMANDS
            .get(in_flight)
            .is_some_and(|&least| self.pending() >= least)
    }
}

struct Instruments {
    commands: metrics::Histogram,
    seconds: metrics::Histogram,
    results: BTreeMap<&'static str, metrics::Counter>,
}

impl Instruments {
    fn new(shard: ShardId) -> Self {
        let shard = || shard.to_string();
        let counter = |result| metrics::counter!("kaiwa_raft_proposals_total", "shard" => shard(), "result" => result);
        Self {
            commands: metrics::histogram!("kaiwa_raft_batch_entries", "shard" => shard(), "stage" => "propose"),
            seconds: metrics::histogram!("kaiwa_raft_commit_duration_seconds", "shard" => shard()),
            results: RESULTS.map(|result| (result, counter(result))).into(),
        }
    }
}

/// Submits a batch of commands to openraft with the given log format version and timestamp. The returned future waits
/// for the outcome and responds to every caller.
async fn propose(
    raft: &Raft,
    (version, at_ms): (u16, u64),
    batch: Vec<Waiting>,
    instruments: &Instruments,
) -> impl Future<Output = ()> {
    let entry = CommandBatch::new(version, at_ms, batch.iter().map(|waiting| &waiting.command));
    instruments.commands.record(batch.len() as f64);
    let started = Instant::now();
    let (responder, outcome) = ProgressResponder::complete_only();
    let sent = raft.client_write_ff(entry, Some(responder)).await;
    async move {
        let outcome = match sent {
            Ok(()) => outcome.await.ok(),
            Err(_) => None,
        };
        instruments.results[answer_all(batch, outcome)].increment(1);
        instruments.seconds.record(started.elapsed().as_secs_f64());
    }
}

/// The values of the `result` label of `kaiwa_raft_proposals_total`.
pub(crate) const RESULTS: [&str; 3] = ["applied", "not_leader", "unknown"];

type Outcome = openraft::raft::ClientWriteResult<crate::raft::TypeConfig>;

fn answer_all(batch: Vec<Waiting>, outcome: Option<Outcome>) -> &'static str {
    let (answer, result) = match outcome {
        Some(Ok(written)) => {
            let index = written.log_id.index;
            for (waiting, reply) in batch.into_iter().zip(written.data.0) {
                waiting.answer.send(ProposeResponse::Done(Proposed { index, reply }));
            }
            return "applied";
        }
        // openraft returns this error before it appends anything.
        Some(Err(ClientWriteError::ForwardToLeader(to))) => {
            (ProposeResponse::NotLeader(to.leader_id.map(NodeId)), "not_leader")
        }
        Some(Err(_)) | None => (ProposeResponse::Unknown, "unknown"),
    };
    for waiting in batch {
        waiting.answer.send(answer.clone());
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    type Answers = Vec<oneshot::Receiver<ProposeResponse>>;

    fn filled(commands: &[(u64, Lane, &'static [u8])]) -> (Proposer, Answers) {
        let proposer = Proposer::new(ShardId(1));
        let later = Instant::now() + std::time::Duration::from_secs(60);
        let offer = |&(group, lane, bytes): &(u64, Lane, &'static [u8])| offer(&proposer, group, lane, bytes, later);
        let answers = commands.iter().map(offer).collect();
        (proposer, answers)
    }

    fn offer(
        proposer: &Proposer,
        group: u64,
        lane: Lane,
        command: &'static [u8],
        deadline: Instant,
    ) -> oneshot::Receiver<ProposeResponse> {
        let (answer, answered) = oneshot::channel();
        proposer.offer(group, lane, Bytes::from_static(command), deadline, Answer::Here(answer));
        answered
    }

    fn batch(proposer: &Proposer) -> Vec<Bytes> {
        proposer
            .queues
            .lock()
            .take_batch(Instant::now())
            .into_iter()
            .map(|waiting| waiting.command)
            .collect()
    }

    #[tokio::test]
    async fn groups_take_turns_and_decisions_go_first() {
        let (proposer, _answers) = filled(&[
            (7, Lane::Client, b"a1"),
            (7, Lane::Client, b"a2"),
            (7, Lane::Client, b"a3"),
            (9, Lane::Client, b"b1"),
            (0, Lane::Decision, b"d"),
        ]);
        assert_eq!(batch(&proposer), ["d", "a1", "b1", "a2", "a3"]);
        assert_eq!(proposer.pending(), 0);
    }

    #[tokio::test]
    async fn decisions_leave_clients_half_of_a_batch() {
        let mut commands = vec![(0, Lane::Decision, &b"d"[..]); 1000];
        commands.extend(vec![(1, Lane::Client, &b"c"[..]); 1000]);
        let (proposer, _answers) = filled(&commands);
        let batch = batch(&proposer);
        assert_eq!(batch.len(), BATCH_MAX_COMMANDS);
        assert_eq!(
            batch.iter().filter(|command| &command[..] == b"c").count(),
            BATCH_MAX_COMMANDS / 2
        );
    }

    #[tokio::test]
    async fn full_client_queue_still_accepts_decisions() {
        let commands = vec![(1, Lane::Client, &b"c"[..]); PROPOSER_QUEUE - PROPOSER_RESERVED];
        let (proposer, _answers) = filled(&commands);
        let later = Instant::now() + std::time::Duration::from_secs(60);
        let refused = |lane| offer(&proposer, 2, lane, b"x", later).try_recv().ok();
        let overloaded = Some(ProposeResponse::Overloaded { retry_after_ms: 100 });
        assert_eq!(refused(Lane::Client), overloaded);
        for _ in 0..PROPOSER_RESERVED {
            // The command is queued, so there is no response yet. Dropping the receiver is harmless.
            assert_eq!(refused(Lane::Decision), None);
        }
        assert_eq!(refused(Lane::Decision), overloaded);
    }

    #[tokio::test]
    async fn small_batches_wait_while_others_are_in_flight() {
        let (proposer, _answers) = filled(&[(1, Lane::Client, &b"c"[..]); 10]);
        let may: Vec<_> = (0..10).map(|in_flight| proposer.may_propose(in_flight)).collect();
        assert_eq!(
            may,
            [true, true, false, false, false, false, false, false, false, false]
        );
        let (proposer, _answers) = filled(&[(1, Lane::Client, &b"c"[..]); 256]);
        assert!((0..BATCH_MIN_COMMANDS.len()).all(|in_flight| proposer.may_propose(in_flight)));
        assert!(
            !proposer.may_propose(BATCH_MIN_COMMANDS.len()),
            "the in-flight limit is reached"
        );
        assert!(!Proposer::new(ShardId(1)).may_propose(0), "the queue is empty");
    }

    #[tokio::test]
    async fn batch_and_command_size_limits_are_enforced() {
        let big: &'static [u8] = &[7; COMMAND_MAX_BYTES];
        let (proposer, _answers) = filled(&[(1, Lane::Client, big), (1, Lane::Client, big), (1, Lane::Client, big)]);
        let first: usize = batch(&proposer).iter().map(Bytes::len).sum();
        assert!(first <= BATCH_MAX_BYTES);
        let later = Instant::now() + std::time::Duration::from_secs(60);
        let too_large: &'static [u8] = &[0; COMMAND_MAX_BYTES + 1];
        let refused = offer(&proposer, 2, Lane::Client, too_large, later).await;
        assert_eq!(refused, Ok(ProposeResponse::TooLarge));
    }

    #[tokio::test]
    async fn expired_command_is_not_proposed() {
        let proposer = Proposer::new(ShardId(1));
        let answer = offer(&proposer, 1, Lane::Client, b"x", Instant::now());
        assert!(batch(&proposer).is_empty());
        assert!(matches!(answer.await, Ok(ProposeResponse::Overloaded { .. })));
    }
}
