//! Collects a shard's commands into batches. Each batch becomes one log entry with one timestamp.
//!
//! - A quiet shard proposes a command immediately. While a batch is in flight, commands accumulate, so that small
//!   batches do not flood the log.
//! - Routing decisions and timers have priority, but leave half of each batch to waiting clients.
//! - Client groups are served round-robin, so none can starve another.
//! - The queue is bounded, and a rejected caller receives a retry delay.
//!
//! The next batch is proposed by a caller that adds commands, or by Raft as it commits the previous one. The new entry
//! then tells the followers of that commit, which saves them a frame.
//!
//! # Gathering
//!
//! A log entry costs more than a command, so a steady stream is gathered into fewer entries, as with PostgreSQL's
//! `commit_delay`. After a commit, the next batch waits for [`GATHER_COMMANDS`] commands, for at most [`GATHER_MAX`].
//! Waiting for a number of commands gives a lower mean delay than a fixed interval with as many entries, and delays
//! nothing under heavy load. Three rules avoid a wait that cannot pay off:
//!
//! - It happens only while client commands usually arrive before the previous batch commits. That is not the case on a
//!   quiet shard, or for a client that waits for each response.
//! - It is for no more commands than were just pending together, so a few such clients can always end it.
//! - A routing decision or a timer ends it at once.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use openraft::errors::ClientWriteError;
use openraft::impls::ProgressResponder;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout_at};

use crate::clock::ShardClock;
use crate::limits::{
    BATCH_MAX_BYTES, BATCH_MAX_COMMANDS, BATCH_MIN_COMMANDS, COMMAND_MAX_BYTES, GATHER_COMMANDS, GATHER_MAX,
    PROPOSER_QUEUE, PROPOSER_QUEUE_BYTES, PROPOSER_RESERVED,
};
use crate::raft::Raft;
use crate::raft::entry::CommandBatch;
use crate::raft::frames::{Lane, ProposeResponse, Proposed};
use crate::raft::machine::AppliedMark;
use crate::state_machine::ShardId;
use crate::task::run_inline;
use crate::transport::NodeId;

/// The retry delay suggested to callers when the queue is full.
const RETRY_AFTER_MS: u64 = 100;
/// The value of [`Queues::overlaps`] from which commands are gathered.
const STEADY_OVERLAPS: u8 = 4;

struct Waiting {
    command: Bytes,
    deadline: Instant,
    answer: Answer,
}

/// A callback that receives the responses to a bundle of commands, in their order.
pub(crate) type Respond = Box<dyn FnOnce(Vec<ProposeResponse>) + Send + Sync>;

/// A command's position in the response to its bundle. If this is dropped without a response, the caller learns that
/// the outcome is unknown. The bundle's sender enforces the deadline.
pub(crate) struct Answer(Arc<BundleResponses>, usize);

/// Collects the responses to a bundle. They are sent when this is dropped, which happens once no command is pending.
struct BundleResponses {
    responses: Mutex<Vec<ProposeResponse>>,
    respond: Option<Respond>,
}

impl Drop for BundleResponses {
    fn drop(&mut self) {
        if let Some(respond) = self.respond.take() {
            respond(std::mem::take(self.responses.get_mut()));
        }
    }
}

impl Answer {
    /// Returns one response destination for each command in a bundle.
    pub(crate) fn of_bundle(commands: usize, respond: Respond) -> impl Iterator<Item = Self> {
        let all = Arc::new(BundleResponses {
            responses: Mutex::new(vec![ProposeResponse::Unknown; commands]),
            respond: Some(respond),
        });
        (0..commands).map(move |place| Self(all.clone(), place))
    }

    pub(crate) fn send(self, response: ProposeResponse) {
        self.0.responses.lock()[self.1] = response;
    }
}

/// A wait for a larger batch.
#[derive(Clone, Copy)]
struct Gathering {
    commands: usize,
    until: Instant,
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
    /// The number of proposed batches that are not committed yet.
    uncommitted: usize,
    /// The number of proposed batches that are not applied yet.
    unapplied: usize,
    /// Whether a thread is proposing batches. There is only one, so that they stay in order.
    is_proposing: bool,
    /// Rises with each commit that finds client commands queued, and falls with every other. It stays between 0 and
    /// twice [`STEADY_OVERLAPS`].
    overlaps: u8,
    gathering: Option<Gathering>,
    /// Notified when `gathering` or `closed` changes.
    timer: Arc<Notify>,
}

impl Queues {
    /// Queues a command, or responds at once if the queue is full.
    fn offer(&mut self, group: u64, lane: Lane, waiting: Waiting) {
        let most = match lane {
            Lane::Client | Lane::Deferred => PROPOSER_QUEUE - PROPOSER_RESERVED,
            Lane::Decision => PROPOSER_QUEUE,
        };
        let refused = if waiting.command.len() > COMMAND_MAX_BYTES {
            ProposeResponse::TooLarge
        } else if self.closed {
            ProposeResponse::NotLeader(None)
        } else if self.commands >= most || self.bytes + waiting.command.len() > PROPOSER_QUEUE_BYTES {
            ProposeResponse::Overloaded {
                retry_after_ms: RETRY_AFTER_MS,
            }
        } else {
            return self.push(group, lane, waiting);
        };
        waiting.answer.send(refused);
    }

    /// Returns whether enough commands are queued to propose another batch. One batch may be applied while the next is
    /// replicated, but more count as in flight, so that a slow state machine fills the queue instead of the log.
    fn may_propose(&self) -> bool {
        let in_flight = self.uncommitted.max(self.unapplied.saturating_sub(1));
        let has_enough = BATCH_MIN_COMMANDS
            .get(in_flight)
            .is_some_and(|&least| self.commands >= least);
        let is_gathered = self.gathering.is_none_or(|wait| self.commands >= wait.commands);
        has_enough && (is_gathered || !self.decisions.is_empty())
    }

    fn client_commands(&self) -> usize {
        self.commands - self.decisions.len()
    }

    /// Takes the next batch if it is due, and counts it as in flight. Also returns its number of client commands.
    fn start_batch(&mut self) -> Option<(Vec<Waiting>, usize)> {
        if !self.may_propose() {
            return None;
        }
        if self.gathering.take().is_some() {
            self.timer.notify_one();
        }
        let before = self.client_commands();
        let batch = self.take_batch(Instant::now());
        if batch.is_empty() {
            return None;
        }
        self.uncommitted += 1;
        self.unapplied += 1;
        Some((batch, before - self.client_commands()))
    }

    /// Records the commit of a batch with this many client commands, and decides whether the next one waits for more.
    /// No client has seen the batch yet, so the queued commands do not depend on it.
    fn committed(&mut self, client_commands: usize) {
        self.uncommitted -= 1;
        let queued = self.client_commands();
        self.overlaps = match queued {
            0 => self.overlaps.saturating_sub(1),
            _ => (self.overlaps + 1).min(2 * STEADY_OVERLAPS),
        };
        let commands = (client_commands + queued).min(GATHER_COMMANDS);
        if self.overlaps >= STEADY_OVERLAPS && commands > queued.max(1) && self.gathering.is_none() {
            let until = Instant::now() + GATHER_MAX;
            self.gathering = Some(Gathering { commands, until });
            self.timer.notify_one();
        }
    }

    fn close(&mut self) {
        self.closed = true;
        self.timer.notify_one();
    }

    fn push(&mut self, group: u64, lane: Lane, waiting: Waiting) {
        self.commands += 1;
        self.bytes += waiting.command.len();
        match lane {
            Lane::Decision => self.decisions.push_back(waiting),
            Lane::Client | Lane::Deferred => {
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

/// Waits until a [`Gathering`] times out, and ends it. Returns `false` once the queue is closed.
async fn gathering_timed_out(queues: &Mutex<Queues>) -> bool {
    let changed = queues.lock().timer.clone();
    loop {
        let gathering = {
            let mut queues = queues.lock();
            if queues.closed {
                return false;
            }
            if queues.gathering.take_if(|wait| wait.until <= Instant::now()).is_some() {
                return true;
            }
            queues.gathering
        };
        match gathering {
            Some(wait) => _ = timeout_at(wait.until, changed.notified()).await,
            None => changed.notified().await,
        }
    }
}

/// Queues commands on a shard's leader and proposes them in batches.
pub(crate) struct Proposer {
    queues: Mutex<Queues>,
    raft: Raft,
    clock: Arc<ShardClock>,
    mark: watch::Receiver<AppliedMark>,
    instruments: Instruments,
}

impl Proposer {
    pub(crate) fn new(shard: ShardId, raft: Raft, clock: Arc<ShardClock>, mark: watch::Receiver<AppliedMark>) -> Self {
        Self {
            queues: Mutex::default(),
            raft,
            clock,
            mark,
            instruments: Instruments::new(shard),
        }
    }

    /// Queues a command for the next call of [`Self::propose`]. `answer` receives the response when the command is
    /// applied or rejected, or immediately if the queue is full.
    pub(crate) fn offer(&self, group: u64, lane: Lane, command: Bytes, deadline: Instant, answer: Answer) {
        let waiting = Waiting {
            command,
            deadline,
            answer,
        };
        self.queues.lock().offer(group, lane, waiting);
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

    /// Rejects all queued and future commands.
    pub(crate) fn close(&self) {
        self.queues.lock().close();
        self.refuse_all(None);
    }

    /// Proposes the commands that have waited in vain for others. Runs until [`Self::close`] is called.
    pub(crate) async fn run_timer(self: Arc<Self>) {
        while gathering_timed_out(&self.queues).await {
            self.propose();
        }
    }

    /// Proposes the batches that are due.
    pub(crate) fn propose(self: &Arc<Self>) {
        self.propose_after(|_| {});
    }

    fn propose_after(self: &Arc<Self>, change: impl FnOnce(&mut Queues)) {
        let mut queues = self.queues.lock();
        change(&mut queues);
        if std::mem::replace(&mut queues.is_proposing, true) {
            return;
        }
        while let Some((batch, client_commands)) = queues.start_batch() {
            MutexGuard::unlocked(&mut queues, || {
                run_inline(self.clone().replicate(batch, client_commands))
            });
        }
        queues.is_proposing = false;
    }

    /// Submits a batch to openraft, waits for the outcome and responds to every caller.
    async fn replicate(self: Arc<Self>, batch: Vec<Waiting>, client_commands: usize) {
        let (version, commands) = (self.mark.borrow().version, batch.iter().map(|waiting| &waiting.command));
        let entry = CommandBatch::new(version, self.clock.now_ms(), commands);
        self.instruments.commands.record(batch.len() as f64);
        let started = Instant::now();
        let (responder, committed, applied) = ProgressResponder::new();
        // After any failure the responder is dropped, which ends both waits.
        let _ = self.raft.client_write_ff(entry, Some(responder)).await;
        let _ = committed.await;
        self.propose_after(|queues| queues.committed(client_commands));
        let result = answer_all(batch, applied.await.ok());
        self.instruments.results[result].increment(1);
        self.instruments.seconds.record(started.elapsed().as_secs_f64());
        self.propose_after(|queues| queues.unapplied -= 1);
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
    use futures::FutureExt;
    use tokio::sync::oneshot;

    use super::*;

    type Responses = oneshot::Receiver<Vec<ProposeResponse>>;

    fn filled(commands: &[(u64, Lane, &'static [u8])]) -> Queues {
        let (mut queues, later) = (Queues::default(), Instant::now() + std::time::Duration::from_secs(60));
        for &(group, lane, command) in commands {
            offer(&mut queues, group, lane, command, later);
        }
        queues
    }

    fn offer(queues: &mut Queues, group: u64, lane: Lane, command: &'static [u8], deadline: Instant) -> Responses {
        let (respond, responses) = oneshot::channel();
        let answer = Answer::of_bundle(1, Box::new(|all| drop(respond.send(all)))).next();
        let waiting = Waiting {
            command: Bytes::from_static(command),
            deadline,
            answer: answer.unwrap(),
        };
        queues.offer(group, lane, waiting);
        responses
    }

    fn batch(queues: &mut Queues) -> Vec<Bytes> {
        let batch = queues.take_batch(Instant::now());
        batch.into_iter().map(|waiting| waiting.command).collect()
    }

    #[tokio::test]
    async fn groups_take_turns_and_decisions_go_first() {
        let mut queues = filled(&[
            (7, Lane::Client, b"a1"),
            (7, Lane::Client, b"a2"),
            (7, Lane::Client, b"a3"),
            (9, Lane::Client, b"b1"),
            (0, Lane::Decision, b"d"),
        ]);
        assert_eq!(batch(&mut queues), ["d", "a1", "b1", "a2", "a3"]);
        assert_eq!(queues.commands, 0);
    }

    #[tokio::test]
    async fn decisions_leave_clients_half_of_a_batch() {
        let mut commands = vec![(0, Lane::Decision, &b"d"[..]); 1000];
        commands.extend(vec![(1, Lane::Client, &b"c"[..]); 1000]);
        let mut queues = filled(&commands);
        let batch = batch(&mut queues);
        assert_eq!(batch.len(), BATCH_MAX_COMMANDS);
        assert_eq!(
            batch.iter().filter(|command| &command[..] == b"c").count(),
            BATCH_MAX_COMMANDS / 2
        );
    }

    #[tokio::test]
    async fn full_client_queue_still_accepts_decisions() {
        let commands = vec![(1, Lane::Client, &b"c"[..]); PROPOSER_QUEUE - PROPOSER_RESERVED];
        let mut queues = filled(&commands);
        let later = Instant::now() + std::time::Duration::from_secs(60);
        let mut refused = |lane| offer(&mut queues, 2, lane, b"x", later).try_recv().ok();
        let overloaded = Some(vec![ProposeResponse::Overloaded { retry_after_ms: 100 }]);
        assert_eq!(refused(Lane::Client), overloaded);
        for _ in 0..PROPOSER_RESERVED {
            // The command is queued, so there is no response yet. Dropping the receiver is harmless.
            assert_eq!(refused(Lane::Decision), None);
        }
        assert_eq!(refused(Lane::Decision), overloaded);
    }

    #[tokio::test]
    async fn small_batches_wait_while_others_are_in_flight() {
        let may_propose = |commands, uncommitted, unapplied| {
            let mut queues = filled(&vec![(1, Lane::Client, &b"c"[..]); commands]);
            (queues.uncommitted, queues.unapplied) = (uncommitted, unapplied);
            queues.may_propose()
        };
        assert!(may_propose(10, 0, 0) && may_propose(10, 1, 1) && !may_propose(10, 2, 2));
        assert!(
            may_propose(1, 0, 1) && !may_propose(1, 0, 2),
            "one batch may be applied"
        );
        let most = BATCH_MIN_COMMANDS.len();
        assert!((0..most).all(|in_flight| may_propose(256, in_flight, in_flight)));
        assert!(!may_propose(256, most, most) && !may_propose(256, 0, most + 1));
        assert!(!may_propose(0, 0, 0), "the queue is empty");
    }

    fn arrive(queues: &mut Queues, lane: Lane, commands: usize) {
        for _ in 0..commands {
            drop(offer(queues, 1, lane, b"c", Instant::now() + 100 * GATHER_MAX));
        }
    }

    /// Proposes, commits and applies a batch, during which `overlapping` client commands arrive. Returns its size, or
    /// `None` if no batch is due.
    fn commit(queues: &mut Queues, overlapping: usize) -> Option<usize> {
        let (batch, client_commands) = queues.start_batch()?;
        arrive(queues, Lane::Client, overlapping);
        queues.committed(client_commands);
        queues.unapplied -= 1;
        Some(batch.len())
    }

    /// Returns a queue that has one command and waits for a second.
    fn gathering() -> Queues {
        let mut queues = filled(&[(1, Lane::Client, b"c")]);
        for _ in 0..STEADY_OVERLAPS {
            assert_eq!(commit(&mut queues, 1), Some(1));
        }
        assert!(!queues.may_propose());
        queues
    }

    #[tokio::test(start_paused = true)]
    async fn steady_stream_is_gathered_but_heavy_load_does_not_wait() {
        let (mut queues, mut sizes) = (gathering(), Vec::new());
        for _ in 0..100 {
            arrive(&mut queues, Lane::Client, 1);
            sizes.extend(commit(&mut queues, 2));
        }
        assert_eq!(sizes[..3], [2, 4, 6]);
        assert!(sizes[3..].iter().all(|&size| size == GATHER_COMMANDS), "{sizes:?}");
        arrive(&mut queues, Lane::Client, 100);
        assert!((0..20).all(|_| commit(&mut queues, 100).is_some()));
    }

    #[tokio::test(start_paused = true)]
    async fn client_that_awaits_each_response_is_not_delayed_by_occasional_others() {
        let mut queues = Queues::default();
        for round in 0..100 {
            arrive(&mut queues, Lane::Client, 1);
            assert!(commit(&mut queues, usize::from(round % 3 == 0)).is_some(), "{round}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn two_clients_that_await_each_response_need_no_timeout() {
        let mut queues = gathering();
        arrive(&mut queues, Lane::Client, 1);
        for _ in 0..20 {
            assert_eq!(commit(&mut queues, 0), Some(2));
            arrive(&mut queues, Lane::Client, 2);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn decision_ends_the_wait_and_is_not_waited_for() {
        let mut queues = gathering();
        arrive(&mut queues, Lane::Client, 1);
        assert_eq!(commit(&mut queues, 3), Some(2));
        arrive(&mut queues, Lane::Decision, 1);
        assert_eq!(commit(&mut queues, 1), Some(4));
        assert_eq!(queues.gathering.map(|wait| wait.commands), Some(4));
    }

    #[tokio::test(start_paused = true)]
    async fn timer_ends_the_wait_and_stops_with_the_queue() {
        let (queues, started) = (Arc::new(Mutex::new(Queues::default())), Instant::now());
        let shared = queues.clone();
        let timer = crate::task::spawn(async move { gathering_timed_out(&shared).await });
        // The timer must notice a wait that begins while it sleeps.
        tokio::task::yield_now().await;
        arrive(&mut queues.lock(), Lane::Client, 1);
        assert!((0..STEADY_OVERLAPS).all(|_| commit(&mut queues.lock(), 1).is_some()));
        assert!(timeout_at(started + 2 * GATHER_MAX, timer).await.unwrap().unwrap());
        assert!(started.elapsed() >= GATHER_MAX);
        assert_eq!(commit(&mut queues.lock(), 0), Some(1));

        let mut timer = std::pin::pin!(gathering_timed_out(&queues));
        assert_eq!(timer.as_mut().now_or_never(), None);
        queues.lock().close();
        assert_eq!(timer.now_or_never(), Some(false));
    }

    #[tokio::test]
    async fn batch_and_command_size_limits_are_enforced() {
        let big: &'static [u8] = &[7; COMMAND_MAX_BYTES];
        let mut queues = filled(&[(1, Lane::Client, big), (1, Lane::Client, big), (1, Lane::Client, big)]);
        let first: usize = batch(&mut queues).iter().map(Bytes::len).sum();
        assert!(first <= BATCH_MAX_BYTES);
        let later = Instant::now() + std::time::Duration::from_secs(60);
        let too_large: &'static [u8] = &[0; COMMAND_MAX_BYTES + 1];
        let refused = offer(&mut queues, 2, Lane::Client, too_large, later).await;
        assert_eq!(refused, Ok(vec![ProposeResponse::TooLarge]));
    }

    #[tokio::test]
    async fn expired_command_is_not_proposed() {
        let mut queues = Queues::default();
        let answer = offer(&mut queues, 1, Lane::Client, b"x", Instant::now());
        assert!(batch(&mut queues).is_empty());
        assert!(matches!(
            answer.await.unwrap()[..],
            [ProposeResponse::Overloaded { .. }]
        ));
    }
}
