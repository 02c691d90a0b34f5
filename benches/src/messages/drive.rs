//! One run: sends by the schedule, waits until everything is settled, and looks at the machine before and after.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use local_cluster::Scrape;
use local_cluster::ledger::Side;

use super::connection::OutgoingMessage;
use super::fixture::{Current, MessageFixture, Observations, Pair, SharedRecorders};
use super::recorder::{MessageId, Outcome, Recorder, Window};
use super::schedule::{Arrivals, Schedule};
use crate::machine::{CpuTimes, Memory, load_average};
use crate::modes::series::{Growth, HOUR_S};

/// Messages that are not settled when a run gives up, in seconds of its rate.
const BEHIND_MAX_S: f64 = 3.0;
/// A sender that is so late at the end gives up.
const LATE_MAX: Duration = Duration::from_secs(2);
/// After the last message, until all are settled.
const SETTLING: Duration = Duration::from_secs(30);
/// Between two looks at the memory of the nodes.
const MEMORY_EVERY: Duration = Duration::from_secs(5);
/// Above so many messages a second the sender wakes once in a [`TICK`] at most: waking would cost more than sending. What a message waits
/// for that counts as its latency.
const TICKS_ABOVE: f64 = 10_000.0;
const TICK: Duration = Duration::from_millis(1);

/// A run to make.
#[derive(Clone, Copy, Debug)]
pub(super) struct Plan {
    /// Number of the run, from 1.
    pub run: u64,
    /// Messages per second, both ways together.
    pub rate: f64,
    /// Before anything is measured.
    pub warm_up: Duration,
    /// That is measured.
    pub length: Duration,
    /// How arrivals are spread.
    pub arrivals: Arrivals,
    /// Of the schedule.
    pub seed: u64,
    /// Of a message's text.
    pub bytes: usize,
}

/// What came of it.
pub(super) struct Run {
    /// As planned.
    pub plan: Plan,
    /// Latencies, counts, faults.
    pub outcome: Outcome,
    /// Gaps and ended connections in this run.
    pub noted: Observations,
    /// The schedule was broken off: too much was not settled.
    pub broken_off: bool,
    /// Of the measured time, in seconds.
    pub measured_s: f64,
    /// CPU in that time: this process first, then the nodes.
    pub cpu: CpuTimes,
    /// The nodes' metrics around that time, by number of the node from 1.
    pub metrics: Vec<(Scrape, Scrape)>,
    /// Load averages before and after.
    pub load: (String, String),
    /// Memory of the nodes in the measured time, in order.
    pub memory: Vec<Growth>,
    /// The leader of the tenant's shard.
    pub leader: u64,
}

impl Run {
    /// Nothing was lost, doubled, misordered, left without an answer or refused.
    pub(super) fn correct(&self) -> bool {
        self.outcome.faults.count() == 0 && self.noted.gaps == 0 && self.outcome.refused.is_empty()
    }

    /// Whether the generator, rather than the cluster, set the numbers; and why.
    pub(super) fn generator_limited(&self) -> Option<String> {
        let lag_ms = self.outcome.lag_us.value_at_quantile(0.99) as f64 / 1e3;
        let ack_ms = self.outcome.ack_us.value_at_quantile(0.99) as f64 / 1e3;
        if lag_ms > 5.0 && lag_ms > ack_ms / 5.0 {
            return Some(format!("messages were sent late: p99 of the lag is {lag_ms:.1} ms"));
        }
        let all: f64 = self.cpu.processes.iter().sum();
        let own = self.cpu.processes.first().copied().unwrap_or(0.0);
        (own > all / 2.0).then(|| format!("it used {:.0} % of the run's CPU", own / all * 100.0))
    }
}

async fn scrape(stage: &MessageFixture) -> Result<Vec<Scrape>> {
    let mut scrapes = Vec::new();
    for id in stage.cluster.ids() {
        scrapes.push(stage.cluster.metrics(id).await?);
    }
    Ok(scrapes)
}

fn pids(stage: &MessageFixture) -> Vec<u32> {
    let nodes = stage.cluster.ids().into_iter().filter_map(|id| stage.cluster.pid(id));
    [std::process::id()].into_iter().chain(nodes).collect()
}

/// The machine and the nodes at a time.
async fn look(stage: &MessageFixture, at: Instant) -> Result<(CpuTimes, Vec<Scrape>, Instant)> {
    tokio::time::sleep_until(at.into()).await;
    Ok((CpuTimes::now(&pids(stage))?, scrape(stage).await?, Instant::now()))
}

/// Looks at the memory of processes until `length` after `from`.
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

/// Makes a run.
pub(super) async fn run(stage: &MessageFixture, plan: Plan) -> Result<Run> {
    let window = Window {
        from_us: plan.warm_up.as_micros() as u64,
        until_us: (plan.warm_up + plan.length).as_micros() as u64,
    };
    let noted = stage.board.noted();
    let load_before = load_average();
    // A little later, so that the first messages are not late.
    let started = Instant::now() + Duration::from_millis(20);
    stage.board.begin(Current {
        run: plan.run,
        started,
        recorder: Recorder::new(stage.pairs.len(), window),
    });
    let over = Arc::new(AtomicBool::new(false));
    let sender = Sender {
        pairs: Arc::clone(&stage.pairs),
        board: stage.board.clone(),
        plan,
        started,
        over: Arc::clone(&over),
    };
    let sending = tokio::task::spawn_blocking(move || sender.send_all());
    let before = look(stage, started + plan.warm_up).await?;
    let memory = watch_memory(&pids(stage)[1..], started + plan.warm_up, plan.length).await?;
    let after = look(stage, started + plan.warm_up + plan.length).await?;
    over.store(true, Ordering::Relaxed);
    let broken_off = sending.await?;
    settle(stage, plan.run).await;
    let current = stage.board.end().context("the run has an account")?;
    let noted_after = stage.board.noted();
    Ok(Run {
        plan,
        outcome: current.recorder.close(),
        noted: Observations {
            gaps: noted_after.gaps - noted.gaps,
            disconnects: noted_after.disconnects - noted.disconnects,
        },
        broken_off,
        measured_s: after.2.duration_since(before.2).as_secs_f64(),
        cpu: after.0.since(&before.0),
        metrics: before.1.into_iter().zip(after.1).collect(),
        load: (load_before, load_average()),
        memory,
        leader: stage.leader().await?,
    })
}

/// Has a thread of its own, so that nothing but the machine makes it late.
struct Sender {
    pairs: Arc<Vec<Pair>>,
    board: SharedRecorders,
    plan: Plan,
    started: Instant,
    /// The measured time is over.
    over: Arc<AtomicBool>,
}

impl Sender {
    /// Sends every message at its time, or as soon after it as this thread gets to it. `true`: broken off.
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
            let late = self.over.load(Ordering::Relaxed) && self.started.elapsed() > length + LATE_MAX;
            if open > behind_max || late {
                return true;
            }
        }
        false
    }
}

/// Has the message's sender say it.
pub(super) fn say(pairs: &[Pair], run: u64, id: MessageId, bytes: usize) {
    let pair = &pairs[id.sender / 2];
    let (talker, epoch) = match id.side() {
        Side::Customer => (&pair.customer, None),
        Side::Agent => (&pair.agent, Some(pair.epoch)),
    };
    let conversation = Arc::clone(&pair.conversation);
    talker.say(OutgoingMessage {
        run,
        id,
        conversation,
        epoch,
        bytes,
    });
}

/// Waits until no message of the run is on its way, or for too long.
pub(super) async fn settle(stage: &MessageFixture, run: u64) {
    let until = Instant::now() + SETTLING;
    while Instant::now() < until {
        match stage.board.recorder(run, |recorder, _| recorder.open()) {
            Some(open) if open > 0 => tokio::time::sleep(Duration::from_millis(10)).await,
            _ => return,
        }
    }
}
