//! Executes one run of the message benchmark: sends the scheduled messages, waits for their acknowledgment and
//! delivery, and samples CPU time and metrics before and after.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures::future::try_join_all;
use local_cluster::Scrape;
use local_cluster::ledger::Side;
use tokio::task::JoinHandle;

use super::connection::OutgoingMessage;
use super::fixture::{Current, MessageFixture, Observations, Pair, SharedRecorders};
use super::recorder::{MessageId, Outcome, Recorder, Window};
use super::schedule::{Arrivals, Schedule};
use crate::machine::{CpuTimes, Memory, load_average};
use crate::modes::series::{Growth, HOUR_S};

/// How far the cluster may fall behind, in seconds of traffic. The run is aborted if more messages than that are
/// awaiting acknowledgment or delivery.
const BEHIND_MAX_S: f64 = 3.0;
/// How long the sender may keep sending after the schedule ends. If it takes longer, the run is aborted.
const LATE_MAX: Duration = Duration::from_secs(2);
/// The maximum time to wait for outstanding messages after the last one is sent.
const SETTLING: Duration = Duration::from_secs(30);
/// The interval between samples of the nodes' memory use.
const MEMORY_EVERY: Duration = Duration::from_secs(5);
/// Above this rate, in messages per second, the sender wakes at most once per [`TICK`] and sends in batches. Waking for
/// each message would cost more than sending it. The added delay counts toward the measured latency.
const TICKS_ABOVE: f64 = 10_000.0;
const TICK: Duration = Duration::from_millis(1);

/// The parameters of one benchmark run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Plan {
    /// The run number, starting at 1.
    pub run: u64,
    /// Messages per second, summed over both directions.
    pub rate: f64,
    /// Whether each sender keeps one message in flight instead of following a schedule. `rate`, `arrivals` and `seed`
    /// then have no effect.
    pub is_closed_loop: bool,
    /// The warm-up time before the measurement starts.
    pub warm_up: Duration,
    /// The duration of the measurement.
    pub length: Duration,
    /// The distribution of message send times.
    pub arrivals: Arrivals,
    /// The random seed for the message schedule.
    pub seed: u64,
    /// The length of each message's text, in bytes.
    pub bytes: usize,
}

/// The results of one benchmark run.
pub(super) struct Run {
    /// The parameters that the run used.
    pub plan: Plan,
    /// The latencies, message counts and delivery faults.
    pub outcome: Outcome,
    /// The number of disconnects and of gaps in received sequence numbers during this run.
    pub noted: Observations,
    /// Whether the run was aborted because the cluster or the sender fell too far behind the schedule.
    pub broken_off: bool,
    /// The actual duration of the measurement, in seconds.
    pub measured_s: f64,
    /// The CPU time used during the measurement. The first process is the load generator, followed by the nodes.
    pub cpu: CpuTimes,
    /// Each node's metrics before and after the measurement, ordered by node ID.
    pub metrics: Vec<(Scrape, Scrape)>,
    /// The machine's load averages before and after the run.
    pub load: (String, String),
    /// Each node's memory growth during the measurement, ordered by node ID.
    pub memory: Vec<Growth>,
    /// The ID of the node that led the tenant's shard at the end of the run.
    pub leader: u64,
}

impl Run {
    /// Returns whether no message was lost, duplicated, misordered, unanswered or rejected, and no sequence gap
    /// occurred.
    pub(super) fn correct(&self) -> bool {
        self.outcome.faults.count() == 0 && self.noted.gaps == 0 && self.outcome.refused.is_empty()
    }

    /// Checks whether the load generator was the bottleneck, because it sent messages late or used most of the CPU
    /// time. Returns a description of the problem, or `None`.
    pub(super) fn generator_limited(&self) -> Option<String> {
        let lag_ms = self.outcome.lag_us.value_at_quantile(0.99) as f64 / 1e3;
        let ack_ms = self.outcome.ack_us.value_at_quantile(0.99) as f64 / 1e3;
        if lag_ms > 5.0 && lag_ms > ack_ms / 5.0 {
            return Some(format!("messages were sent late (p99 schedule lag {lag_ms:.1} ms)"));
        }
        let all: f64 = self.cpu.processes.iter().sum();
        let own = self.cpu.processes.first().copied().unwrap_or(0.0);
        (own > all / 2.0).then(|| format!("it used {:.0} % of the run's CPU time", own / all * 100.0))
    }
}

/// The counters at one edge of the measurement window.
struct Sample {
    cpu: CpuTimes,
    /// When the CPU times were read.
    at: Instant,
    metrics: Vec<Scrape>,
}

/// Samples the processes during a run, on a thread and a runtime of its own. In an overload, each step of a request
/// would otherwise wait behind thousands of the clients' tasks.
struct Observer {
    /// A client that no other runtime has used, because a connection stays on the runtime that opened it.
    http: reqwest::Client,
    admin_urls: Vec<String>,
    /// The load generator, followed by the nodes.
    pids: Vec<u32>,
}

impl Observer {
    fn new(stage: &MessageFixture) -> Result<Self> {
        let admin_urls = stage.cluster.ids().into_iter().map(|id| stage.cluster.admin_url(id));
        Ok(Self {
            http: crate::run::fixture::client()?,
            admin_urls: admin_urls.collect::<Result<_>>()?,
            pids: [std::process::id()].into_iter().chain(stage.pids()).collect(),
        })
    }

    /// Blocks until the window has ended. Returns the samples at its edges, and each node's memory growth.
    fn watch(&self, from: Instant, length: Duration) -> Result<(Sample, Sample, Vec<Growth>)> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(futures::future::try_join3(
            self.sample(from),
            self.sample(from + length),
            watch_memory(&self.pids[1..], from, length),
        ))
    }

    async fn sample(&self, due: Instant) -> Result<Sample> {
        tokio::time::sleep_until(due.into()).await;
        let (cpu, at) = (CpuTimes::now(&self.pids)?, Instant::now());
        let metrics = try_join_all(self.admin_urls.iter().map(|url| self.scrape(url))).await?;
        Ok(Sample { cpu, at, metrics })
    }

    async fn scrape(&self, admin_url: &str) -> Result<Scrape> {
        let response = self.http.get(format!("{admin_url}/metrics")).send().await?;
        Ok(Scrape::parse(&response.error_for_status()?.text().await?))
    }
}

/// Samples the resident memory of each process for `length`, starting at `from`, and returns its growth.
async fn watch_memory(pids: &[u32], from: Instant, length: Duration) -> Result<Vec<Growth>> {
    let mut seen = vec![Vec::new(); pids.len()];
    let every = MEMORY_EVERY.min(length / 2);
    let mut at = Duration::ZERO;
    while at < length {
        tokio::time::sleep_until((from + at).into()).await;
        for (points, pid) in seen.iter_mut().zip(pids) {
            points.push((at.as_secs_f64() / HOUR_S, Memory::of(*pid)?.rss_kib / 1024.0));
        }
        at += every;
    }
    Ok(seen.iter().map(|points| Growth::of(points)).collect())
}

/// Starts recording and sending the messages of `plan`. Returns the start of the schedule and the sender's task, which
/// yields `true` if it aborted the run. Ending the recording stops the sender.
pub(crate) fn begin(pairs: &Arc<Vec<Pair>>, board: &SharedRecorders, plan: Plan) -> (Instant, JoinHandle<bool>) {
    let window = Window {
        from_us: plan.warm_up.as_micros() as u64,
        until_us: (plan.warm_up + plan.length).as_micros() as u64,
    };
    // Start after a short delay so that the first messages are not late.
    let started = Instant::now() + Duration::from_millis(20);
    let mut recorder = Recorder::new(pairs.len(), window);
    recorder.is_closed_loop = plan.is_closed_loop;
    board.begin(Current {
        run: plan.run,
        started,
        recorder,
    });
    let sender = Sender {
        pairs: Arc::clone(pairs),
        board: board.clone(),
        plan,
        started,
    };
    let send = move || match plan.is_closed_loop {
        true => sender.send_first(),
        false => sender.send_all(),
    };
    (started, tokio::task::spawn_blocking(send))
}

/// Executes one run according to `plan` and returns its results.
pub(super) async fn run(stage: &MessageFixture, plan: Plan) -> Result<Run> {
    let noted = stage.board.noted();
    let load_before = load_average();
    let observer = Observer::new(stage)?;
    let (started, sending) = begin(&stage.pairs, &stage.board, plan);
    let watching = tokio::task::spawn_blocking(move || observer.watch(started + plan.warm_up, plan.length));
    let (before, after, memory) = watching.await??;
    let broken_off = sending.await?;
    settle(&stage.board, plan.run).await;
    let current = stage
        .board
        .end()
        .context("latency recording was not started for this run")?;
    let noted_after = stage.board.noted();
    Ok(Run {
        plan,
        outcome: current.recorder.close(),
        noted: Observations {
            gaps: noted_after.gaps - noted.gaps,
            disconnects: noted_after.disconnects - noted.disconnects,
        },
        broken_off,
        measured_s: after.at.duration_since(before.at).as_secs_f64(),
        cpu: after.cpu.since(&before.cpu),
        metrics: before.metrics.into_iter().zip(after.metrics).collect(),
        load: (load_before, load_average()),
        memory,
        leader: stage.leader().await?,
    })
}

/// Sends the scheduled messages from a dedicated thread, so that other tasks cannot delay it.
struct Sender {
    pairs: Arc<Vec<Pair>>,
    board: SharedRecorders,
    plan: Plan,
    started: Instant,
}

impl Sender {
    /// Sends the first message of each sender in a closed loop, whose connections send the rest. Returns `true` if the
    /// run was aborted.
    fn send_first(self) -> bool {
        let Plan { run, bytes, .. } = self.plan;
        thread::sleep(self.started.saturating_duration_since(Instant::now()));
        for sender in 0..self.pairs.len() * 2 {
            let id = self
                .board
                .recorder(run, |recorder, now_us| recorder.sent(sender, now_us, now_us));
            let Some(id) = id else { return true };
            say(&self.pairs, run, id, bytes);
        }
        false
    }

    /// Sends each message at its scheduled time, or as soon afterward as possible. Returns `true` if the run was
    /// aborted.
    fn send_all(self) -> bool {
        let Plan { run, rate, .. } = self.plan;
        let length = self.plan.warm_up + self.plan.length;
        let senders = self.pairs.len() * 2;
        let behind_max = (rate * BEHIND_MAX_S) as usize + senders;
        let mut schedule = Schedule::new(self.plan.arrivals, rate, senders, length, self.plan.seed).peekable();
        let mut due = Vec::new();
        while let Some(first) = schedule.peek() {
            let wait = (self.started + first.at).saturating_duration_since(Instant::now());
            if !wait.is_zero() {
                thread::sleep(if rate > TICKS_ABOVE { wait.max(TICK) } else { wait });
            }
            let now = self.started.elapsed();
            while let Some(planned) = schedule.next_if(|planned| planned.at <= now) {
                due.push(planned);
            }
            let sent = self.board.recorder(run, |recorder, now_us| {
                let ids = due.drain(..).map(|planned| {
                    let intended_us = planned.at.as_micros() as u64;
                    recorder.sent(planned.sender, intended_us, now_us)
                });
                (ids.collect::<Vec<_>>(), recorder.open())
            });
            let Some((ids, open)) = sent else { return true };
            ids.into_iter()
                .for_each(|id| say(&self.pairs, run, id, self.plan.bytes));
            let late = self.started.elapsed() > length + LATE_MAX;
            if open > behind_max || late {
                return true;
            }
        }
        false
    }
}

/// Queues message `id` on the connection of the customer or agent that sends it.
pub(super) fn say(pairs: &[Pair], run: u64, id: MessageId, bytes: usize) {
    let pair = &pairs[id.sender / 2];
    let (talker, epoch) = match id.side() {
        Side::Customer => (&pair.customer, None),
        Side::Agent => (&pair.agent, Some(pair.epoch)),
    };
    let conversation = Arc::clone(&pair.conversation);
    let turn = (2 * id.number as usize + id.sender % 2).checked_rem(pair.texts.len());
    talker.say(OutgoingMessage {
        run,
        id,
        conversation,
        epoch,
        bytes,
        text: turn.map(|turn| Arc::clone(&pair.texts[turn])),
    });
}

/// Waits until the run has no messages in flight, or until [`SETTLING`] has elapsed.
pub(crate) async fn settle(board: &SharedRecorders, run: u64) {
    let until = Instant::now() + SETTLING;
    while Instant::now() < until {
        match board.recorder(run, |recorder, _| recorder.open()) {
            Some(open) if open > 0 => tokio::time::sleep(Duration::from_millis(10)).await,
            _ => return,
        }
    }
}
